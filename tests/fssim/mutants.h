/* mutants.h - deliberate faults of the front end, each of which the simulation must find.
 *
 * Process: the simulation; a seed's process inherits the choice.
 * Thread:  one. */
#ifndef TESTS_FSSIM_MUTANTS_H
#define TESTS_FSSIM_MUTANTS_H

#include <stddef.h>

struct mutant {
    const char *name;
    const char *scene; /* the one in which it is looked for */
};

/* Returns NULL after the last one. */
const struct mutant *mutant_at(size_t index);
/* NULL chooses the front end as it is. */
void mutant_choose(const struct mutant *m);

#endif
