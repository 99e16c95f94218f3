/* Tests the node's log output. Without these tests, one repeated message could fill the disk, or a
 * log collector could receive an incomplete JSON object. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/json.h"
#include "cli/log.h"
#include "tests/lib/ck.h"

static struct base_log log_;
static char said[1 << 16];

/* Calls `speak` and captures its stderr output in `said`. */
static void listen_to(void (*speak)(void))
{
    char path[] = "/tmp/ringlet-log-XXXXXX";
    int fd = mkstemp(path), before = dup(STDERR_FILENO);
    ck_assert_int_ge(fd, 0);
    fflush(stderr);
    dup2(fd, STDERR_FILENO);
    speak();
    fflush(stderr);
    dup2(before, STDERR_FILENO);
    ssize_t n = pread(fd, said, sizeof said - 1, 0);
    said[n > 0 ? n : 0] = 0;
    close(fd);
    close(before);
    unlink(path);
}

static size_t count(const char *word)
{
    size_t n = 0;
    for (const char *at = said; (at = strstr(at, word)) != NULL; at++)
        n++;
    return n;
}

static void repeat(void)
{
    cli_log_init(&log_);
    for (int i = 0; i < 1000; i++)
        base_log_of(BASE_LOG_OF_node, &log_, BASE_LOG_WARN, "peer %d does not answer", i);
    base_log_of(BASE_LOG_OF_node, &log_, BASE_LOG_ERROR, "something else");
    cli_log_flush();
}

TEST(repeated_messages_are_summarized)
{
    listen_to(repeat);
    ck_assert_uint_eq(count("WARN  peer "), 10);
    ck_assert_uint_eq(count("ERROR something else\n"), 1);
    ck_assert_uint_eq(
        count("WARN  suppressed 990 similar lines in 60 s: peer 999 does not answer\n"), 1);
}

static void trace(void)
{
    struct base_err err;
    cli_log_init(&log_);
    ck_ok(base_log_set(&log_, BASE_SLICE_LIT("ROOT"), BASE_SLICE_LIT("TRACE"), &err), err);
    for (int i = 0; i < 100; i++)
        base_log_of(BASE_LOG_OF_node, &log_, BASE_LOG_TRACE, "decision %d", i);
}

TEST(trace_messages_are_not_rate_limited)
{
    listen_to(trace);
    ck_assert_uint_eq(count("decision "), 100);
}

static void quote(void)
{
    cli_log_init(&log_);
    base_log_of(BASE_LOG_OF_node, &log_, BASE_LOG_WARN, "a \"name\"\n and \\ more");
}

TEST(json)
{
    ck_assert(!cli_log_set_format("xml"));
    ck_assert(cli_log_set_format("json"));
    listen_to(quote);
    struct base_buf text;
    base_buf_init(&text, 1000);
    ck_assert_int_eq(base_json_get_string(base_slice_str(said), "message", &text), BASE_OK);
    ck_assert_uint_eq(text.len, strlen("a \"name\"\n and \\ more"));
    base_buf_reset(&text);
    ck_assert_int_eq(base_json_get_string(base_slice_str(said), "level", &text), BASE_OK);
    ck_assert_mem_eq(text.data, "WARN", 4);
    ck_assert_uint_eq(count("\n"), 1);
    base_buf_fini(&text);
}
