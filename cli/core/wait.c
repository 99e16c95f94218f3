/* Waiting (wait.h). The messages are formatted in advance, because signal handlers print them. */
#include "cli/core/wait.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/core/command.h"
#include "node/client.h"

enum { NOTICE_AFTER_S = 5, MESSAGE_SIZE = 1024 };

static const int signals[] = {SIGALRM, SIGINT, SIGTERM};

static struct {
    char notice[MESSAGE_SIZE], timed_out[MESSAGE_SIZE], interrupted[MESSAGE_SIZE];
    volatile sig_atomic_t is_notice_next; /* the next alarm is for the notice, not the timeout */
    unsigned after_notice_s;              /* from the notice to the timeout; 0 if there is none */
    uint64_t began_ns;                    /* when the current wait began */
    double waited_s;                      /* the total length of the waits that have ended */
    struct sigaction previous[BASE_COUNT(signals)];
} state;

static void print_message(const char *text)
{
    (void)!write(STDERR_FILENO, text, strlen(text));
}

static void on_signal(int number)
{
    const int saved_errno = errno;
    if (number != SIGALRM) {
        print_message(state.interrupted);
        signal(number, SIG_DFL);
        raise(number); /* so that a calling shell script stops too */
    } else if (state.is_notice_next) {
        state.is_notice_next = false;
        print_message(state.notice);
        alarm(state.after_notice_s);
    } else {
        print_message(state.timed_out);
        _exit(CLI_FAILED);
    }
    errno = saved_errno;
}

static const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

static void format_messages(unsigned timeout_s, const char *what, const char *outcome)
{
    const char *erase = isatty(STDERR_FILENO) ? "\r\033[K" : ""; /* removes a progress line */
    snprintf(state.notice, MESSAGE_SIZE, "%sringlet: waiting for %s\n", erase, what);
    snprintf(state.timed_out, MESSAGE_SIZE, "%sringlet: timed out after %u s waiting for %s; %s\n",
             erase, timeout_s, what, outcome);
    snprintf(state.interrupted, MESSAGE_SIZE, "%sringlet: interrupted while waiting for %s; %s\n",
             erase, what, outcome);
}

uint64_t cli_now_ns(void)
{
    return node_get_monotonic_ns(false);
}

void cli_wait_begin(const struct cli_options *options, const char *what, const char *outcome)
{
    const unsigned timeout_s = options->timeout_s;
    format_messages(timeout_s, what, outcome);
    state.began_ns = cli_now_ns();
    state.is_notice_next = !options->json && (timeout_s == 0 || timeout_s > NOTICE_AFTER_S);
    state.after_notice_s = timeout_s > NOTICE_AFTER_S ? timeout_s - NOTICE_AFTER_S : 0;
    for (size_t i = 0; i < BASE_COUNT(signals); i++) {
        sigaction(signals[i], NULL, &state.previous[i]);
        /* A shell starts its background jobs with SIGINT ignored. */
        if (signals[i] == SIGALRM || state.previous[i].sa_handler != SIG_IGN)
            sigaction(signals[i], &action, NULL);
    }
    alarm(state.is_notice_next ? NOTICE_AFTER_S : timeout_s);
}

void cli_wait_end(void)
{
    alarm(0);
    state.waited_s += (double)(cli_now_ns() - state.began_ns) / 1e9;
    for (size_t i = 0; i < BASE_COUNT(signals); i++)
        sigaction(signals[i], &state.previous[i], NULL);
}

void cli_limit_time(const struct cli_options *options, const char *what, const char *outcome)
{
    const unsigned timeout_s = options->timeout_s, waited_s = (unsigned)state.waited_s;
    if (timeout_s == 0)
        return;
    format_messages(timeout_s, what, outcome);
    state.is_notice_next = false;
    sigaction(SIGALRM, &action, NULL);
    alarm(timeout_s > waited_s ? timeout_s - waited_s : 1);
}

atomic_bool cli_interrupted;

static void note_interrupt(int number)
{
    (void)number;
    cli_interrupted = true;
}

void cli_catch_signal(int number, int flags)
{
    sigaction(number, &(struct sigaction){.sa_handler = note_interrupt, .sa_flags = flags}, NULL);
}

bool cli_is_interrupted(void *unused)
{
    (void)unused;
    return cli_interrupted;
}
