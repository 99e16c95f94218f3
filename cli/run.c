/* `ringlet run`, which executes a command with the library of bindings/preload/ preloaded. */
#include <dlfcn.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/command_table.h"

/* These exit codes are those of env(1). */
enum { RUN_FAILED = 125, RUN_NOT_EXECUTABLE = 126, RUN_NOT_FOUND = 127 };

/* Stores the absolute path of the library. Returns false if it cannot be loaded. */
static bool find_library(char path[PATH_MAX])
{
    char name[PATH_MAX + sizeof "-run.so"];
    snprintf(name, sizeof name, "%s-run.so", cli_find_extension(path));
    void *library = dlopen(name, RTLD_NOW);
    if (!library)
        library = dlopen(CLI_LIBRARY_DIRECTORY "/ringlet-run.so", RTLD_NOW);

    struct link_map *map;
    return library && dlinfo(library, RTLD_DI_LINKMAP, &map) == 0 && realpath(map->l_name, path);
}

/* Appends `item` to the list in an environment variable. The dynamic linker ignores the duplicates
 * that nested commands add. Returns false if there is no memory. */
static bool append(const char *variable, const char *item)
{
    const char *old = getenv(variable);
    char *entry;
    return asprintf(&entry, "%s=%s%s%s", variable, old ? old : "", old && *old ? ":" : "", item) >
               0 &&
           putenv(entry) == 0;
}

/* Opens the file that execvp() would execute. Returns -1 if there is none. */
static int open_program(const char *name)
{
    const int flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK;
    if (strchr(name, '/'))
        return open(name, flags);

    for (const char *at = getenv("PATH") ? getenv("PATH") : "/bin:/usr/bin";; at++) {
        char path[PATH_MAX];
        const int len = (int)strcspn(at, ":");
        snprintf(path, sizeof path, "%.*s%s%s", len, at, len ? "/" : "", name);
        if (access(path, X_OK) == 0)
            return open(path, flags);
        if (!*(at += len))
            return -1;
    }
}

/* Returns why the program cannot open links, as the predicate of a sentence, or NULL. */
static const char *find_obstacle(int fd)
{
    ElfW(Ehdr) header;
    ElfW(Phdr) segment;
    struct stat st;
    if (pread(fd, &header, sizeof header, 0) != sizeof header || fstat(fd, &st) != 0 ||
        memcmp(header.e_ident, ELFMAG, SELFMAG) != 0)
        return NULL;
    if (header.e_phentsize != sizeof segment)
        return "is built for another processor";
    if (((st.st_mode & S_ISUID) && st.st_uid != getuid()) ||
        ((st.st_mode & S_ISGID) && st.st_gid != getgid()))
        return "changes its user or group when it starts";

    for (size_t i = 0; i < header.e_phnum; i++) {
        char loader[PATH_MAX] = "";
        if (pread(fd, &segment, sizeof segment, (off_t)(header.e_phoff + i * sizeof segment)) > 0 &&
            segment.p_type == PT_INTERP &&
            pread(fd, loader, sizeof loader - 1, (off_t)segment.p_offset) > 0)
            return strstr(loader, "ld-musl") ? "uses musl instead of glibc" : NULL;
    }
    return "is statically linked";
}

/* The program still runs, because it may only start the one that opens a link. */
static void warn_about_program(const char *name)
{
    const int fd = open_program(name);
    const char *obstacle = find_obstacle(fd);
    if (obstacle)
        warnx("warning: %s %s, so it cannot open links, and will report that \"file is not a "
              "database\"; run an ordinary build that is dynamically linked with glibc",
              name, obstacle);
    close(fd);
}

int cli_run(const struct cli_options *options, const struct cli_command *command, int argc,
            char **argv)
{
    if (argc > 0 && strcmp(argv[0], "--") == 0)
        argv++;
    else if (argc > 0 && argv[0][0] == '-')
        return cli_unknown_option(command, argv[0]);
    if (!argv[0])
        return cli_usage(command, "run requires a command");
    if (options->has_secret_file_argument || options->ssl)
        return cli_usage(command, "run takes credentials only from the environment");

    char path[PATH_MAX], *preloaded = path;
    if (!find_library(path))
        errx(RUN_FAILED, "cannot load ringlet-run.so; install it beside ringlet.so");
    if (strpbrk(path, ":;"))
        errx(RUN_FAILED, "%s: install Ringlet in a path without ':' and ';'", path);

    /* A space separates the items of LD_PRELOAD, but not those of the search path. */
    if (strchr(path, ' ')) {
        preloaded = basename(path);
        preloaded[-1] = '\0';
    }

    /* AddressSanitizer would stop a program in which any library precedes its own. */
    if (!append("LD_PRELOAD", preloaded) || !append("ASAN_OPTIONS", "verify_asan_link_order=0") ||
        (preloaded != path && !append("LD_LIBRARY_PATH", path)))
        err(RUN_FAILED, "cannot set the environment");

    warn_about_program(argv[0]);
    execvp(argv[0], argv);
    err(errno == ENOENT ? RUN_NOT_FOUND : RUN_NOT_EXECUTABLE, "%s", argv[0]);
}
