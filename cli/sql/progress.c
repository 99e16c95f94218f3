/* Progress indicator for long-running statements (sql_private.h). It supports one statement at a
 * time. */
#include <pthread.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "cli/sql/sql_private.h"
#include "vtab/extension.h"

static struct {
    pthread_mutex_t lock; /* protects the other fields and the progress line */
    pthread_cond_t ended;
    pthread_t thread;
    struct cli_sql *sql;            /* NULL if no statement is running */
    struct vtab_row_counts *counts; /* those of the connection of `sql` */
    bool shown;
} progress = {.lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

static void erase_progress_line(void)
{
    if (progress.shown)
        fputs("\r\033[K", stderr);
    progress.shown = false;
}

/* Appends a count to the progress line, unless it is 0. Counts only grow, so each line covers the
 * previous one. */
static void print_count(unsigned long long rows, const char *action)
{
    if (rows)
        fprintf(stderr, ", %llu row%s %s", rows, rows == 1 ? "" : "s", action);
}

static void *run_progress_thread(void *arg)
{
    struct timespec next;
    (void)arg;

    clock_gettime(CLOCK_REALTIME, &next);
    pthread_mutex_lock(&progress.lock);

    for (unsigned seconds = 0; progress.sql; seconds++) {
        if (seconds > 1) {
            fprintf(stderr, "\r%u s", seconds);
            print_count(progress.counts->read, "read");
            print_count(progress.counts->written, "written");
            print_count(progress.sql->row_count, "returned");
            progress.shown = true;
        }
        next.tv_sec++;
        while (progress.sql && pthread_cond_timedwait(&progress.ended, &progress.lock, &next) == 0)
            ;
    }

    erase_progress_line();
    pthread_mutex_unlock(&progress.lock);
    return NULL;
}

void cli_sql_progress_begin(struct cli_sql *sql)
{
    sql->row_count = 0;
    if (!isatty(STDERR_FILENO))
        return;

    progress.counts = vtab_get_row_counts(sql->db);
    progress.counts->read = progress.counts->written = 0;
    progress.sql = sql;
    if (pthread_create(&progress.thread, NULL, run_progress_thread, NULL) != 0)
        progress.sql = NULL;
}

void cli_sql_progress_pause(void)
{
    pthread_mutex_lock(&progress.lock);
    erase_progress_line();
    pthread_mutex_unlock(&progress.lock);
}

void cli_sql_progress_end(void)
{
    pthread_mutex_lock(&progress.lock);
    bool is_running = progress.sql != NULL;
    progress.sql = NULL;
    pthread_cond_signal(&progress.ended);
    pthread_mutex_unlock(&progress.lock);
    if (is_running)
        pthread_join(progress.thread, NULL);
}
