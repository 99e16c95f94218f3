/* The slow-query log (slow_log.h). Overload makes every query slow, so the number of lines is
 * limited, as in Cassandra's MonitoringTask. */
#include "node/core/slow_log.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/fs.h"
#include "base/json.h"
#include "base/log.h"
#include "node/core/core.h"

enum { LINES_PER_PERIOD = 50, FILE_SIZE_MAX = 1 << 20 };
#define PERIOD_NS UINT64_C(5000000000)

void nodei_set_slow_timeout(struct node *node, uint64_t timeout_ns)
{
    atomic_store(&node->shared_state->slow_timeout, timeout_ns + 1);
}

uint64_t node_get_slow_timeout(const struct node *node)
{
    const uint64_t shared = node->shared_state->slow_timeout;
    return shared ? shared - 1 : node->settings.slow_query_log_timeout_ns;
}

bool node_admit_slow_line(struct node *node, enum node_slow_kind kind, uint64_t *omitted)
{
    struct nodei_line_limit *limit = &node->slow_limits[kind];
    const uint64_t period = base_clock_mono(node->clock).ns / PERIOD_NS;

    if (atomic_exchange(&limit->period, period) != period)
        limit->count = 0;
    if (limit->count++ >= LINES_PER_PERIOD) {
        limit->omitted++;
        return false;
    }

    *omitted = atomic_exchange(&limit->omitted, 0);
    return true;
}

void node_name_process(int pid, char name[NODE_PROCESS_NAME_SIZE])
{
    char host[65] = "";
    (void)gethostname(host, sizeof host);
    snprintf(name, NODE_PROCESS_NAME_SIZE, "%.64s:%d", host, pid);
}

/* Several processes share the file, so it is opened for each line. A full file replaces the
 * previous full one. */
static void append_to_file(const char *dir, const char *text)
{
    char path[NODE_PATH_LEN_MAX], old_path[NODE_PATH_LEN_MAX + 2], date[32];
    int fd;

    snprintf(path, sizeof path, "%s/" NODE_SLOW_LOG_FILE, dir);
    if (node_open_file(path, O_RDWR | O_CREAT | O_APPEND, &fd, NULL) != BASE_OK)
        return;

    strftime(date, sizeof date, "%FT%TZ", gmtime_r(&(time_t){time(NULL)}, &(struct tm){0}));
    dprintf(fd, "%s %s\n", date, text);

    snprintf(old_path, sizeof old_path, "%s.1", path);
    if (lseek(fd, 0, SEEK_END) >= FILE_SIZE_MAX)
        (void)!base_fs_rename(node_posix_fs(), path, old_path, NULL);
    close(fd);
}

void node_write_slow_line(struct node *node, const char *client, struct base_slice line)
{
    char self[NODE_PROCESS_NAME_SIZE], note[64] = "", text[1000];
    uint64_t omitted = 0;

    if (!node_get_slow_timeout(node) ||
        (client && !node_admit_slow_line(node, NODE_SLOW_RELAYED, &omitted)))
        return;

    node_name_process(getpid(), self);
    if (omitted)
        snprintf(note, sizeof note, " (%" PRIu64 " lines of clients were not logged)", omitted);
    snprintf(text, sizeof text, "SQL from %s%s: %.*s", client ? client : self, note,
             BASE_SLICE_ARG(line));

    /* A client must not be able to forge a line, or to make a log in JSON invalid. */
    const bool is_utf8 = base_utf8_valid(base_slice_str(text));
    for (uint8_t *at = (uint8_t *)text; *at; at++)
        if (*at < ' ' || (*at > '~' && !is_utf8))
            *at = '?';

    if (node->log)
        base_log_of(BASE_LOG_OF_node, node->log, BASE_LOG_INFO, "%s", text);
    else if (!node->coordinator_only && !node->temporary && !atomic_load(&node->is_reader))
        append_to_file(node->dir, text);
}
