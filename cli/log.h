/* The log of `ringlet node`, written to stderr. There is one per process, and it is thread-safe. */
#ifndef CLI_LOG_H
#define CLI_LOG_H

#include "base/log.h"

/* Selects the format, "text" or "json". Returns false for any other name. */
bool cli_log_set_format(const char *name);
/* Initializes `log` to write to stderr at level INFO. */
void cli_log_init(struct base_log *log);
void cli_log_flush(void); /* Prints the pending counts of suppressed messages. */

#endif
