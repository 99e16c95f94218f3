/* Lifecycle, rate limit and statistics of the streaming subsystem. README.md describes how a range
 * moves. */
#include "replication/streaming/streaming.h"
#include "replication/replication.h"
#include "replication/streaming/streaming_private.h"

static int streaming_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    repl->streaming = calloc(1, sizeof *repl->streaming);
    if (!repl->streaming)
        return base_err_no_memory(err, "streaming");
    repli_range_streamer_open(repl);
    return repli_blocks_open(repl, err);
}

static void streaming_on_epoch(struct repl *repl)
{
    if (!repl->streaming)
        return;
    repli_range_streamer_on_epoch(repl);
    repli_finalize_on_epoch(repl);
    repli_decommission_on_epoch(repl);
}

static void streaming_close(struct repl *repl)
{
    if (!repl->streaming)
        return;
    repli_range_streamer_close(repl);
    repli_blocks_close(repl);
    repli_finalize_close(repl);
    repli_decommission_close(repl);
    free(repl->streaming);
    repl->streaming = NULL;
}

void repl_set_stream_rate(struct repl *repl, uint64_t bytes_s)
{
    repl->config.stream_bytes_s = bytes_s;
}

uint64_t repl_stream_rate(const struct repl *repl)
{
    return repl->config.stream_bytes_s;
}

void repl_streaming_get(const struct repl *repl, struct repl_streaming_stats *out)
{
    *out = repl->streaming ? repl->streaming->stats : (struct repl_streaming_stats){0};
}

size_t repl_streams_get(const struct repl *repl, struct repl_stream *out, size_t max)
{
    size_t count = repl->streaming ? repli_blocks_list_incoming(repl, out, max) : 0;
    return repl->streaming ? count + repli_blocks_list_outgoing(repl, out + count, max - count) : 0;
}

const struct repli_subsystem repli_streaming_subsystem = {
    .open = streaming_open,
    .start = streaming_on_epoch,
    .on_epoch = streaming_on_epoch,
    .close = streaming_close,
    .handle = repli_blocks_handle,
};
