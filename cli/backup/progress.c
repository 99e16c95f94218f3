/* Cancellation, progress, throttling and output (backup_private.h). */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "cli/backup/backup_private.h"
#include "cli/core/wait.h"

#define SECOND_NS UINT64_C(1000000000)
#define POLL_NS (SECOND_NS / 20)
#define REDRAW_NS (SECOND_NS / 5)
#define BURST_NS (SECOND_NS / 10) /* how much unused time a throttled transfer may make up for */
#define ERASE_LINE "\r\033[K"

/* Cancellation. */

static atomic_int caught_signal;

static void on_signal(int number)
{
    caught_signal = number;
}

void cli_backup_catch_signals(const struct cli_options *options)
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
}

int cli_backup_check_cancelled(struct base_err *err)
{
    const int number = caught_signal;
    return number == 0 ? BASE_OK
                       : base_err_set(err, BASE_E_INTERRUPTED, "%s",
                                      number == SIGALRM ? "--timeout has expired" : "interrupted");
}

int cli_backup_sleep(uint64_t duration_ns, struct base_err *err)
{
    const uint64_t end_ns = cli_now_ns() + duration_ns;
    for (uint64_t now_ns; !caught_signal && (now_ns = cli_now_ns()) < end_ns;) {
        const uint64_t step_ns = end_ns - now_ns < POLL_NS ? end_ns - now_ns : POLL_NS;
        nanosleep(&(struct timespec){.tv_nsec = (long)step_ns}, NULL);
    }
    return cli_backup_check_cancelled(err);
}

/* Progress. */

static void show_progress(const struct cli_progress *p, uint64_t now_ns)
{
    char done[16], total[16], rate[16];
    const double elapsed_s = (double)(now_ns - p->began_ns) / 1e9;
    fprintf(stderr, ERASE_LINE "%s: %s of %s, %s/s", p->verb,
            cli_backup_format_size(p->done_bytes, done),
            cli_backup_format_size(p->total_bytes, total),
            cli_backup_format_size((uint64_t)((double)p->done_bytes / elapsed_s), rate));
}

static int advance(struct backup_meter *meter, uint64_t bytes, struct base_err *err)
{
    struct cli_progress *p = BASE_CONTAINER(meter, struct cli_progress, meter);
    pthread_mutex_lock(&p->mutex);
    const uint64_t now_ns = cli_now_ns();
    p->done_bytes += bytes;
    if (p->bytes_per_s > 0) {
        if (p->due_ns + BURST_NS < now_ns)
            p->due_ns = now_ns - BURST_NS;
        p->due_ns += (uint64_t)((double)bytes * 1e9 / (double)p->bytes_per_s);
    }
    const uint64_t wait_ns = p->due_ns > now_ns ? p->due_ns - now_ns : 0;
    if (now_ns - p->shown_ns >= REDRAW_NS) {
        p->shown_ns = now_ns;
        if (isatty(STDERR_FILENO))
            show_progress(p, now_ns);
    }
    pthread_mutex_unlock(&p->mutex);
    return cli_backup_sleep(wait_ns, err);
}

static void expect(struct backup_meter *meter, uint64_t total_bytes)
{
    BASE_CONTAINER(meter, struct cli_progress, meter)->total_bytes = total_bytes;
}

void cli_progress_begin(struct cli_progress *progress, const char *verb, uint64_t total_bytes,
                        uint64_t bytes_per_s)
{
    const uint64_t now_ns = cli_now_ns();
    *progress = (struct cli_progress){.meter = {advance, expect},
                                      .verb = verb,
                                      .total_bytes = total_bytes,
                                      .bytes_per_s = bytes_per_s,
                                      .began_ns = now_ns,
                                      .shown_ns = now_ns,
                                      .due_ns = now_ns};
    pthread_mutex_init(&progress->mutex, NULL);
}

void cli_progress_end(struct cli_progress *progress)
{
    if (isatty(STDERR_FILENO))
        fputs(ERASE_LINE, stderr);
    pthread_mutex_destroy(&progress->mutex);
}

int cli_backup_parse_throttle(const struct cli_command *command, const char *text,
                              uint64_t *bytes_per_s)
{
    char *end;
    const double mib = strtod(text, &end);
    if (end == text || *end || !(mib == 0 || (mib >= 0.01 && mib <= 1e6)))
        return cli_usage(command,
                         "--throttle must be 0 or a number of MiB per second from 0.01 to 1000000, "
                         "not \"%s\"",
                         text);
    *bytes_per_s = (uint64_t)(mib * (1 << 20));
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

int cli_backup_print_json(struct base_json_writer *json, struct base_err *err)
{
    const int rc = base_json_finish(json);
    if (rc == BASE_OK)
        printf("%.*s\n", BASE_SLICE_ARG(*json->out));
    base_buf_fini(json->out);
    return rc == BASE_OK ? rc
                         : base_err_set(err, rc, "print the result: %s", base_err_describe(rc));
}
