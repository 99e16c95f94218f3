/* The log of `ringlet node`, with one line of text or JSON per event on stderr. A repeated message
 * is printed a few times per minute and then only counted, so that errors such as a full disk do
 * not flood the log. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/json.h"
#include "cli/log.h"

/* At most LINES_MAX messages of each kind are printed per window. DEBUG and TRACE messages were
 * explicitly requested and are never suppressed. */
enum { WINDOW_S = 60, LINES_MAX = 10, KINDS = 64 };

/* Rate limit state for messages that differ only in their digits. */
struct kind {
    uint64_t hash;         /* 0 if the slot is free */
    time_t window_start_s; /* start of the window, in monotonic seconds */
    /* The messages in this window: all of them, and those that were suppressed. */
    unsigned lines, suppressed;
    enum base_log_level level;
    char text[120]; /* start of the last suppressed message */
};
static struct {
    pthread_mutex_t mutex;
    struct kind kinds[KINDS];
    bool json, to_journal;
} state = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static const char *const level_names[] = {"ERROR", "WARN", "INFO", "DEBUG", "TRACE"};

/* Returns true if stderr is connected to the systemd journal, which adds its own timestamps. The
 * variable alone proves nothing, because a child with a redirected stderr inherits it. */
static bool is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long device, inode;
    struct stat st;
    return stream && sscanf(stream, "%llu:%llu", &device, &inode) == 2 &&
           fstat(STDERR_FILENO, &st) == 0 && st.st_dev == device && st.st_ino == inode;
}

/* Writes one message to stderr in the selected format. */
static void put_line(enum base_log_level level, const char *text)
{
    struct timespec now;
    struct tm utc;
    char time[40];

    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &utc);
    size_t len = strftime(time, sizeof time, "%Y-%m-%dT%H:%M:%S", &utc);
    snprintf(time + len, sizeof time - len, ".%03ldZ", now.tv_nsec / 1000000);

    if (!state.json) {
        if (state.to_journal)
            fprintf(stderr, "%-5s %s\n", level_names[level], text);
        else
            fprintf(stderr, "%s %-5s %s\n", time, level_names[level], text);
        return;
    }

    BASE_AUTO_BUF(line, (size_t)1 << 16);
    if (base_buf_printf(&line, "{\"time\": \"%s\", \"level\": \"%s\", \"message\": ", time,
                        level_names[level]) == BASE_OK &&
        base_json_put_string(&line, base_slice_str(text)) == BASE_OK)
        fprintf(stderr, "%.*s}\n", BASE_SLICE_ARG(base_buf_view(&line)));
}

/* Ends the window of `k`: prints the number of suppressed messages, if any, and frees the slot. */
static void flush_suppressed(struct kind *k)
{
    char text[200];
    if (k->suppressed) {
        snprintf(text, sizeof text, "suppressed %u similar lines in %d s: %s", k->suppressed,
                 WINDOW_S, k->text);
        put_line(k->level, text);
    }
    k->hash = 0;
}

/* Returns a nonzero hash of a message without its digits. */
static uint64_t hash_without_digits(const char *text)
{
    char kept[1001];
    size_t n = 0;
    for (; *text && n < sizeof kept; text++)
        if (*text < '0' || *text > '9')
            kept[n++] = *text;
    return base_checksum(kept, n) | 1;
}

/* Returns the slot for `hash`. A new kind takes a free slot or evicts the oldest one. */
static struct kind *find_rate_limit_slot(uint64_t hash, time_t now)
{
    struct kind *oldest = state.kinds;
    for (struct kind *k = state.kinds; k < state.kinds + KINDS; k++) {
        if (k->hash && now - k->window_start_s >= WINDOW_S)
            flush_suppressed(k);
        if (k->hash == hash)
            return k;
        if (!k->hash || (oldest->hash && k->window_start_s < oldest->window_start_s))
            oldest = k;
    }
    if (oldest->hash)
        flush_suppressed(oldest);
    *oldest = (struct kind){.hash = hash, .window_start_s = now};
    return oldest;
}

static void write_log(struct base_log *log, enum base_log_level level, const char *text)
{
    struct timespec now;
    (void)log;
    clock_gettime(CLOCK_MONOTONIC, &now);
    pthread_mutex_lock(&state.mutex);
    struct kind *k = level >= BASE_LOG_DEBUG
                         ? NULL
                         : find_rate_limit_slot(hash_without_digits(text), now.tv_sec);
    if (k && ++k->lines > LINES_MAX) {
        k->suppressed++;
        k->level = level;
        snprintf(k->text, sizeof k->text, "%s", text);
    } else {
        put_line(level, text);
    }
    pthread_mutex_unlock(&state.mutex);
}

bool cli_log_set_format(const char *name)
{
    state.json = strcmp(name, "json") == 0;
    return state.json || strcmp(name, "text") == 0;
}

void cli_log_init(struct base_log *log)
{
    state.to_journal = is_journal();
    base_log_init(log, BASE_LOG_INFO, write_log);
}

void cli_log_flush(void)
{
    pthread_mutex_lock(&state.mutex);
    for (struct kind *k = state.kinds; k < state.kinds + KINDS; k++)
        if (k->hash)
            flush_suppressed(k);
    pthread_mutex_unlock(&state.mutex);
}
