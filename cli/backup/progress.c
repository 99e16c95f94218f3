/* Cancellation, progress, throttling and output (progress.h). */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "cli/backup/backup_private.h"
#include "cli/core/wait.h"

#define SECOND_NS UINT64_C(1000000000)
#define JSON_SIZE_MAX (256 << 20)
#define REDRAW_NS (SECOND_NS / 5)
#define BURST_NS (SECOND_NS / 10) /* how much unused time a throttled transfer may make up for */
#define ERASE_LINE "\r\033[K"

/* The life of a command. */

static atomic_int caught_signal;

static void on_signal(int number)
{
    caught_signal = number;
}

void cli_backup_begin(struct cli_backup_job *job, const struct cli_options *options)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGALRM};
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)(SA_RESTART | SA_RESETHAND)};
    for (size_t i = 0; i < BASE_COUNT(numbers); i++) {
        struct sigaction previous;
        sigaction(numbers[i], NULL, &previous);
        if (numbers[i] == SIGALRM || previous.sa_handler != SIG_IGN) /* as under nohup */
            sigaction(numbers[i], &action, NULL);
    }
    signal(SIGXFSZ, SIG_IGN); /* a file size limit is then reported like a full disk */
    alarm(options->timeout_s);
    *job = (struct cli_backup_job){.options = options};
    base_buf_init(&job->text, JSON_SIZE_MAX);
    base_json_writer_init(&job->json, &job->text);
    base_json_open_object(&job->json, NULL);
}

int cli_backup_end(struct cli_backup_job *job, int rc, struct base_err *err)
{
    backup_lock_release(job->lock);
    backup_objects_close(job->dest);
    backup_keys_wipe(&job->keys);
    if (rc != BASE_OK)
        base_json_str(&job->json, "error", base_err_message(err, rc));
    base_json_close_object(&job->json);
    const int json_rc = base_json_finish(&job->json);
    if (job->options->json && json_rc == BASE_OK)
        printf("%.*s\n", BASE_SLICE_ARG(job->text));
    else if (job->options->json && rc == BASE_OK)
        rc = base_err_explain(err, json_rc, "print the result");
    base_buf_fini(&job->text);
    return rc == BASE_OK ? CLI_OK : cli_fail(err);
}

int cli_backup_check_cancelled(struct base_err *err)
{
    const int number = caught_signal;
    return number == 0 ? BASE_OK
                       : base_err_set(err, BASE_E_INTERRUPTED, "%s",
                                      number == SIGALRM ? "--timeout has expired" : "interrupted");
}

/* Progress. */

static struct {
    const char *verb; /* NULL between phases */
    uint64_t total_bytes, bytes_per_s;
    pthread_mutex_t mutex; /* protects the members below */
    uint64_t done_bytes, began_ns, shown_ns;
    uint64_t due_ns; /* when the rate allows the bytes so far to have been transferred */
} phase = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static void show_progress(uint64_t now_ns)
{
    char done[16], total[16], rate[16];
    const double elapsed_s = (double)(now_ns - phase.began_ns) / 1e9;
    fprintf(stderr, ERASE_LINE "%s: %s of %s, %s/s", phase.verb,
            cli_backup_format_size(phase.done_bytes, done),
            cli_backup_format_size(phase.total_bytes, total),
            cli_backup_format_size((uint64_t)((double)phase.done_bytes / elapsed_s), rate));
}

static int advance(struct backup_meter *meter, uint64_t bytes, struct base_err *err)
{
    (void)meter;
    pthread_mutex_lock(&phase.mutex);
    const uint64_t now_ns = cli_now_ns();

    phase.done_bytes += bytes;
    if (phase.bytes_per_s > 0) {
        if (phase.due_ns + BURST_NS < now_ns)
            phase.due_ns = now_ns - BURST_NS;
        phase.due_ns += (uint64_t)((double)bytes * 1e9 / (double)phase.bytes_per_s);
    }
    const uint64_t wait_ns = phase.due_ns > now_ns ? phase.due_ns - now_ns : 0;

    if (now_ns - phase.shown_ns >= REDRAW_NS) {
        phase.shown_ns = now_ns;
        if (isatty(STDERR_FILENO))
            show_progress(now_ns);
    }
    pthread_mutex_unlock(&phase.mutex);

    return backup_sleep(wait_ns, cli_backup_check_cancelled, err);
}

static void expect(struct backup_meter *meter, uint64_t total_bytes)
{
    (void)meter;
    phase.total_bytes = total_bytes;
}

struct backup_meter cli_progress_meter = {advance, expect};

void cli_progress_begin(const char *verb, uint64_t total_bytes)
{
    cli_progress_end();
    phase.verb = verb;
    phase.total_bytes = total_bytes;
    phase.done_bytes = 0;
    phase.began_ns = phase.shown_ns = phase.due_ns = cli_now_ns();
}

void cli_progress_end(void)
{
    if (phase.verb && isatty(STDERR_FILENO))
        fputs(ERASE_LINE, stderr);
    phase.verb = NULL;
}

int cli_backup_parse_throttle(const struct cli_command *command, const char *text)
{
    char *end;
    const double mib = strtod(text, &end);
    if (end == text || *end || !(mib == 0 || (mib >= 0.01 && mib <= 1e6)))
        return cli_usage(command,
                         "--throttle must be 0 or a number of MiB per second from 0.01 to 1000000, "
                         "not \"%s\"",
                         text);
    phase.bytes_per_s = (uint64_t)(mib * (1 << 20));
    return CLI_OK;
}

/* Output. */

void cli_backup_print_notice(const char *fmt, ...)
{
    char text[2 * BASE_ERR_TEXT_SIZE];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    fprintf(stderr, "%sringlet: %s\n", isatty(STDERR_FILENO) ? ERASE_LINE : "", text);
}

const char *cli_backup_format_size(uint64_t bytes, char text[16])
{
    static const char units[][4] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double value = (double)bytes;
    size_t unit = 0;
    for (; value >= 1024; unit++)
        value /= 1024;
    const uint16_t tenths = (uint16_t)(value * 10 + 0.5);
    if (unit == 0)
        snprintf(text, 16, "%d B", tenths / 10);
    else
        snprintf(text, 16, "%d.%d %.3s", tenths / 10, tenths % 10, units[unit]);
    return text;
}

const char *cli_backup_format_time(int64_t time_us, char text[32])
{
    const time_t seconds = (time_t)(time_us / 1000000);
    struct tm tm;
    if (!gmtime_r(&seconds, &tm) || strftime(text, 32, "%Y-%m-%dT%H:%M:%SZ", &tm) == 0)
        text[0] = 0;
    return text;
}
