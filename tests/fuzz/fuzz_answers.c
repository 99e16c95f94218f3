/* Fuzz target: responses and events on the driver's control connection (features/driver/client/),
 * which carry the cluster metadata. The metadata is then used to route requests, which must never
 * go to a nonexistent node.
 *
 * The input is a sequence of protocol v4 messages. In the first byte of each, the low three bits
 * select the query (7 means an event) and the bit with value 8 marks an error. Two bytes of body
 * length and the body follow. */
#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "features/driver/client/control.h"
#include "tests/fuzz/fuzz_lib.h"

enum { VERSION = 4, EVENT = 7 };

static void put_messages(struct base_slice in, int fd)
{
    struct base_buf out;
    base_buf_init(&out, 1u << 20);
    while (in.len >= 3) {
        size_t len = base_get_be16(in.data + 1);
        uint8_t question = in.data[0] & 7, opcode = question == EVENT ? CQL_OPCODE_EVENT
                                                    : in.data[0] & 8  ? CQL_OPCODE_ERROR
                                                    : question == 0   ? CQL_OPCODE_READY
                                                                      : CQL_OPCODE_RESULT;
        uint8_t header[CQL_WIRE_HEADER_LEN] = {VERSION | 0x80, 0, 0, 0, opcode};
        len = len < in.len - 3 ? len : in.len - 3;
        base_put_be16(
            header + 2,
            (uint16_t)(question == EVENT ? UINT16_MAX : DRIVER_CALL_STREAM_MAX + 1 + question));
        base_put_be32(header + 5, (uint32_t)len);
        require(base_buf_put(&out, header, sizeof header) == BASE_OK &&
                base_buf_put(&out, in.data + 3, len) == BASE_OK);
        in = base_slice(in.data + 3 + len, in.len - 3 - len);
    }
    /* Bytes that do not fit in the socket simulate a truncated response. */
    if (out.len && send(fd, out.data, out.len, MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
        require(errno == EAGAIN);
    shutdown(fd, SHUT_WR);
    base_buf_fini(&out);
}

static void use(struct driver_cluster *cluster)
{
    static const int64_t tokens[] = {INT64_MIN, -1, 0, INT64_MAX};
    uint16_t down[8];
    for (size_t i = 0; i < cluster->host_count; i++)
        driver_host_on_connected(&cluster->hosts[i]);
    for (size_t i = 0; i < BASE_COUNT(tokens); i++) {
        struct driver_query_plan route = {.token = tokens[i], .has_token = true};
        if (cluster->metadata && cluster->metadata->keyspace_count)
            route.keyspace =
                cluster->metadata->keyspaces[i % cluster->metadata->keyspace_count].name;
        for (size_t host; (host = driver_cluster_next_host(cluster, &route)) != DRIVER_NO_HOST;)
            require(host < cluster->host_count && cluster->hosts[host].is_up);
        require(driver_cluster_list_fallback_hosts(cluster, &route, down, BASE_COUNT(down)) <=
                BASE_COUNT(down));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct driver_connection cql = {.config.host = "127.0.0.1", .version = VERSION};
    struct driver_control control;
    struct driver_cluster cluster;
    struct driver_control_event news = {0};
    struct base_err err = {0};
    int fds[2];
    require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
    cql.fd = fds[0];
    cql_wire_in_init(&cql.in, true, 1u << 20);
    cql_wire_out_init(&cql.out, true, 1u << 20);
    base_buf_init(&cql.received, 1u << 24);
    cql.in.version = cql.out.version = VERSION;
    driver_cluster_init(&cluster);
    require(driver_cluster_add_host(&cluster, "127.0.0.1", 9042, &err) == BASE_OK);
    driver_host_on_connected(&cluster.hosts[0]);

    driver_control_begin(&control, &cql, 0, 1);
    put_messages(base_slice(data, size), fds[1]);
    /* The loop ends because the other side of the socket is shut down. */
    for (uint64_t now_ms = 1; news.kind != DRIVER_EVENT_CONNECTION_LOST; now_ms += 700) {
        driver_control_next(&control, now_ms, &news, &err);
        if (news.kind == DRIVER_EVENT_METADATA &&
            driver_cluster_set_metadata(&cluster, 0, news.metadata, &err) != BASE_OK)
            require(err.text[0]);
        use(&cluster);
    }
    require(err.code && err.text[0]);
    driver_cluster_fini(&cluster);
    driver_close(driver_control_end(&control));
    close(fds[1]);
    return 0;
}
