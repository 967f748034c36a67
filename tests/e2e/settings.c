/* settings FLAG...: prints the settings that quorumfsd would run with, as words "--name=value" that each end in a zero byte.
 * If quorumfsd would refuse the flags, prints why and ends with status 2. */
#include "daemon/config.h"

int main(int argc, char **argv)
{
    char text[LOG_LINE_BYTES];
    struct config c;

    if (config_parse(argc - 1, argv + 1, &c, text, sizeof(text)) < 0) {
        puts(text);
        return 2;
    }
    for (size_t i = 0; i < c.n_words; i++)
        printf("%s%c", c.words[i], '\0');
    config_fini(&c);
    return 0;
}
