/* The program: runs each seed in a process of its own, so that a seed depends on nothing before it and may crash. A seed that fails
 * is run once more with its history, which must take the same course. */
#include <errno.h>
#include <ftw.h>
#include <getopt.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "tests/fssim/mutants.h"
#include "tests/fssim/scene.h"
#include "tests/scratch.h"

#define HISTORY_LINES 40
#define SEED_CPU_MAX_S 60
#define MUTANT_SEEDS_MAX 3000
#define SEEDS_FOR_COVERAGE 1000 /* from so many on, each situation must have been met */

static const char usage[] = "usage: fssim [-n SEEDS] [-s SCENE] [-m MUTANT] [-k] [-l LINES] [-v] [FIRST-SEED]\n"
                            "       fssim -M\n"
                            "  -M  look for each mutant\n"
                            "  -k  go on after a failure, and print one line for each\n"
                            "  -l  the length of the history of a failure\n"
                            "  -v  print everything that happens, including each FUSE request\n";

static struct {
    uint64_t first_seed, n_seeds;
    const char *scene;
    unsigned history_lines;
    bool verbose, keeps_going, all_mutants;
    char directory[256], store_directory[280];
} run = {.first_seed = 1, .n_seeds = 1, .history_lines = HISTORY_LINES};

static void play(void *unused)
{
    scenes_play(run.store_directory, run.scene);
}

static int remove_file(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    return remove(path);
}

static bool passes(uint64_t seed, struct outcome *outcome, unsigned history_lines, bool verbose)
{
    int status = -1;
    pid_t pid;

    *outcome = (struct outcome){0};
    fflush(stdout);
    pid = fork();
    if (pid == 0) {
        setrlimit(RLIMIT_CPU, &(struct rlimit){SEED_CPU_MAX_S, SEED_CPU_MAX_S + 1});
        world_run(seed, outcome, history_lines, verbose, play);
        fflush(stdout);
        _exit(0);
    }
    if (pid < 0 || waitpid(pid, &status, 0) < 0)
        snprintf(outcome->failure, sizeof(outcome->failure), "cannot run a process: %s", strerror(errno));
    else if (status != 0 && outcome->failure[0] == '\0')
        snprintf(outcome->failure, sizeof(outcome->failure), "the process has ended with status %#x", (unsigned)status);
    nftw(run.store_directory, remove_file, 4, FTW_DEPTH | FTW_PHYS);
    return status == 0;
}

/* Returns whether the seed takes the same course again. */
static bool replays(uint64_t seed, struct outcome *outcome)
{
    const struct outcome first = *outcome;

    passes(seed, outcome, run.history_lines, run.verbose);
    if (outcome->course == first.course && strcmp(outcome->failure, first.failure) == 0)
        return true;
    printf("fssim: seed %llu takes another course when it is run again\n", (unsigned long long)seed);
    *outcome = first;
    return false;
}

static bool report_situations(const uint64_t met[N_SITUATIONS])
{
#define SITUATION_NAME(name) #name,
    static const char *const names[] = {SITUATIONS(SITUATION_NAME)};
    bool complete = true;

    printf("fssim:");
    for (size_t i = 0; i < N_SITUATIONS; i++)
        printf(" %s %llu", names[i], (unsigned long long)met[i]);
    printf("\n");
    for (size_t i = 0; i < N_SITUATIONS; i++) {
        if (met[i] == 0 && run.n_seeds >= SEEDS_FOR_COVERAGE && run.scene == NULL) {
            printf("fssim: no seed has met the situation %s\n", names[i]);
            complete = false;
        }
    }
    return complete;
}

static bool run_seeds(struct outcome *outcome)
{
    uint64_t met[N_SITUATIONS] = {0}, n_failed = 0;

    for (uint64_t n = 0; n < run.n_seeds; n++) {
        const uint64_t seed = run.first_seed + n;
        const bool passed = passes(seed, outcome, 0, false);

        for (size_t i = 0; i < N_SITUATIONS; i++)
            met[i] += outcome->met[i];
        if ((passed ? n % 100 == 0 : !run.keeps_going) && !replays(seed, outcome))
            return false;
        if (passed)
            continue;
        n_failed++;
        printf("fssim: seed %llu FAILED: %s\n", (unsigned long long)seed, outcome->failure);
        if (!run.keeps_going) {
            printf("fssim: replay it with: make fssim SEED=%llu%s%s\n", (unsigned long long)seed, run.scene != NULL ? " SCENE=" : "",
                   run.scene != NULL ? run.scene : "");
            return false;
        }
    }
    printf("fssim: %llu seeds in all, from %llu on, %llu of them with a fault\n", (unsigned long long)run.n_seeds,
           (unsigned long long)run.first_seed, (unsigned long long)n_failed);
    return report_situations(met) && n_failed == 0;
}

/* A mutant counts as found only by a seed that passes without it. */
static bool find_mutant(const struct mutant *m, struct outcome *outcome)
{
    run.scene = m->scene;
    for (uint64_t seed = 1; seed <= MUTANT_SEEDS_MAX; seed++) {
        struct outcome with_mutant;

        mutant_choose(m);
        if (passes(seed, outcome, 0, false))
            continue;
        with_mutant = *outcome;
        mutant_choose(NULL);
        if (passes(seed, outcome, 0, false)) {
            printf("fssim: mutant %s found by seed %llu of scene %s: %s\n", m->name, (unsigned long long)seed, m->scene,
                   with_mutant.failure);
            return true;
        }
    }
    printf("fssim: mutant %s survived %d seeds\n", m->name, MUTANT_SEEDS_MAX);
    return false;
}

static bool find_mutants(struct outcome *outcome)
{
    bool all_found = true;

    for (size_t i = 0; mutant_at(i) != NULL; i++)
        all_found = find_mutant(mutant_at(i), outcome) && all_found;
    return all_found;
}

static bool parse_mutant(const char *name)
{
    for (size_t i = 0; mutant_at(i) != NULL; i++) {
        if (strcmp(mutant_at(i)->name, name) == 0) {
            mutant_choose(mutant_at(i));
            return true;
        }
    }
    fprintf(stderr, "fssim: there is no mutant %s\n", name);
    return false;
}

static bool parse_number(const char *text, uint64_t *ret_number)
{
    char *end;

    *ret_number = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && *end == '\0';
}

static bool parse_arguments(int argc, char **argv)
{
    uint64_t lines = HISTORY_LINES;
    bool valid = true;

    for (int option; valid && (option = getopt(argc, argv, "n:s:m:l:kvM")) != -1;) {
        switch (option) {
        case 'n': valid = parse_number(optarg, &run.n_seeds); break;
        case 'l': valid = parse_number(optarg, &lines) && lines <= 100000; break;
        case 's': run.scene = optarg; break;
        case 'm': valid = parse_mutant(optarg); break;
        case 'M': run.all_mutants = true; break;
        case 'k': run.keeps_going = true; break;
        case 'v': run.verbose = true; break;
        default: valid = false;
        }
    }
    run.history_lines = (unsigned)lines;
    return valid && (optind == argc || (optind == argc - 1 && parse_number(argv[optind], &run.first_seed)));
}

int main(int argc, char **argv)
{
    struct outcome *outcome = mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    bool passed;

    if (!parse_arguments(argc, argv)) {
        fputs(usage, stderr);
        return 2;
    }
    snprintf(run.directory, sizeof(run.directory), "%s/quorumfs-fssim.XXXXXX", scratch_parent());
    if (outcome == MAP_FAILED || mkdtemp(run.directory) == NULL) {
        perror("fssim: cannot prepare a directory for the store");
        return 2;
    }
    snprintf(run.store_directory, sizeof(run.store_directory), "%s/store", run.directory);
    passed = run.all_mutants ? find_mutants(outcome) : run_seeds(outcome);
    rmdir(run.directory);
    return passed ? 0 : 1;
}
