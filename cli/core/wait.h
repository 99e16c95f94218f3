/* Messages and the time limit of a command that waits. Only the main thread may call these
 * functions, and waits cannot be nested. */
#ifndef CLI_CORE_WAIT_H
#define CLI_CORE_WAIT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct cli_options;

/* Returns the monotonic time. Any thread may call it. */
uint64_t cli_now_ns(void);

/* Makes the signal `number` set cli_interrupted. `flags` are those of sigaction(2). */
void cli_catch_signal(int number, int flags);
extern atomic_bool cli_interrupted;
/* Returns cli_interrupted. It is the callback for sessions and connections, on any thread. */
bool cli_is_interrupted(void *unused);

/* Begins a wait for `what`, such as "repair on 10.0.0.1:7000". `outcome` is a clause that tells the
 * user whether the operation continues without this program. Both texts are copied.
 *
 * Until cli_wait_end(), SIGALRM is in use, and the program reports these events on stderr:
 *  - After a few seconds, it says what it is waiting for, unless --json was given.
 *  - When --timeout expires, it prints `outcome` and exits with CLI_FAILED.
 *  - On SIGINT or SIGTERM, it prints `outcome` and is then terminated by that signal. */
void cli_wait_begin(const struct cli_options *options, const char *what, const char *outcome);
/* Ends the wait and restores the previous handling of the signals. */
void cli_wait_end(void);

/* Applies --timeout, if it was given, to the rest of the program, for a command that reports its
 * progress and handles SIGINT itself. The time of earlier waits counts towards the limit. `what`
 * and `outcome` are as for cli_wait_begin(). No wait may be in progress or begin afterwards. */
void cli_limit_time(const struct cli_options *options, const char *what, const char *outcome);

#endif
