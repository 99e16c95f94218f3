/* Progress indicator for long-running statements (sql_private.h). It supports one statement at a
 * time. */
#include <pthread.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "cli/sql/sql_private.h"

static struct {
    pthread_mutex_t lock; /* protects the other fields and the progress line */
    pthread_cond_t ended;
    pthread_t thread;
    struct cli_sql *sql; /* NULL if no statement is running */
    bool shown;
} progress = {.lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

static void erase_progress_line(void)
{
    if (progress.shown)
        fputs("\r\033[K", stderr);
    progress.shown = false;
}

static void *run_progress_thread(void *arg)
{
    struct timespec next;
    (void)arg;

    clock_gettime(CLOCK_REALTIME, &next);
    pthread_mutex_lock(&progress.lock);

    for (unsigned seconds = 0; progress.sql; seconds++) {
        if (seconds > 1) {
            fprintf(stderr, "\r%u s, %llu rows", seconds,
                    (unsigned long long)progress.sql->row_count);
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
