#include "store/mdb_error.h"

#include <errno.h>
#include <lmdb.h>

int err_from_mdb(int mdb_rc)
{
    switch (mdb_rc) {
    case 0:
        return 0;
    case MDB_NOTFOUND:
        return -ENOENT;
    case MDB_MAP_FULL:
        return -EFBIG;
    case MDB_TXN_FULL:
        return -EOVERFLOW;
    case MDB_PAGE_NOTFOUND:
    case MDB_CORRUPTED:
    case MDB_INVALID:
    case MDB_INCOMPATIBLE: /* flags of a table or row that are never written */
    case MDB_CURSOR_FULL:  /* the pages form a cycle */
    case MDB_PAGE_FULL:
    case MDB_VERSION_MISMATCH: /* of LMDB's own format; a newer format of the rows is told by the row "format" */
    case MDB_KEYEXIST: /* only of an append out of order: the table is not what its state says */
        return -EUCLEAN;
    case MDB_READERS_FULL:
        return -EUSERS;
    case MDB_MAP_RESIZED:
        return -ESTALE;
    case MDB_BAD_VALSIZE:
    case MDB_BAD_TXN:
    case MDB_BAD_DBI:
        return -EINVAL;
    default:
        return mdb_rc > 0 ? -mdb_rc : -EIO; /* LMDB hands on positive errno */
    }
}
