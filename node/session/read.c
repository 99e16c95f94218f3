/* Session reads. Merges the backend's stream with the open transaction's writes and returns live
 * rows through model_rows.
 *
 * A point read allocates nothing once its node_read has been used: closing releases the pins of the
 * store's stream but keeps its memory, and opening reuses it. No lock shared with other sessions is
 * taken; session.c explains how the table is kept alive.
 *
 * Interrupts are checked every ROWS_PER_POLL rows. Token range scans and filters can skip any
 * number of rows, so they read through a wrapper source that also checks every ITEMS_PER_POLL
 * items. A batch counts as ITEMS_PER_BATCH rows or items. */
#include "node/session/read.h"
#include "lsm/dead_ranges/gaps.h"
#include "lsm/lsm.h"
#include "model/columnar/vectors.h"
#include "model/page/command.h"
#include "model/row/index_terms.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/buffer/lookup.h"
#include "node/checked/held_reads.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/serial/conflict/conflict.h"
#include "node/serial/isolation.h"
#include "node/session/reuse.h"
#include "node/session/session.h"

#define ROWS_PER_POLL 256
#define ITEMS_PER_POLL 1024
#define ITEMS_PER_BATCH 64
#define SMALL_READS_MIN 8 /* consecutive small results after which a group may be large */

/* Interrupt checks. */

static int report_interrupt(struct base_err *err)
{
    return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
}

/* Counts `n` items, and checks for an interrupt after every ITEMS_PER_POLL. */
static inline bool poll_interrupt(struct node_read *read, uint32_t n)
{
    if (BASE_LIKELY((read->item_count += n) < ITEMS_PER_POLL))
        return false;
    read->item_count = 0;
    return nodei_interrupted(read->session);
}

static int poll_partition(struct model_source *src, struct model_partition *out,
                          struct base_err *err)
{
    struct node_read *read = BASE_CONTAINER(src, struct node_read, poll);
    if (poll_interrupt(read, 1))
        return report_interrupt(err);
    return read->stream.source->ops->partition(read->stream.source, out, err);
}

static int poll_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct node_read *read = BASE_CONTAINER(src, struct node_read, poll);
    if (poll_interrupt(read, 1))
        return report_interrupt(err);
    BASE_TRY(read->stream.source->ops->next(read->stream.source, out, err));
    if (BASE_LIKELY(!read->seeks_gap) ||
        (out->kind != MODEL_ITEM_ROW && out->kind != MODEL_ITEM_END))
        return BASE_OK;

    const struct nodei_txn *txn = &read->session->txn;
    read->seeks_gap = false;
    if (read->gaps_version == txn->gaps_version)
        lsm_gaps_add(txn->gaps, &read->whole,
                     out->kind == MODEL_ITEM_ROW ? out->ckey : (struct base_slice){0});
    return BASE_OK;
}

static int poll_batch(struct model_source *src, const struct model_batch_limits *limits,
                      struct model_batch *out, struct base_err *err)
{
    struct node_read *read = BASE_CONTAINER(src, struct node_read, poll);
    struct model_source *source = read->stream.source;
    *out = (struct model_batch){0};
    if (!source->ops->batch || read->seeks_gap)
        return BASE_OK;
    const int rc = source->ops->batch(source, limits, out, err);
    if (out->begin < out->end && poll_interrupt(read, ITEMS_PER_BATCH))
        return report_interrupt(err);
    return rc;
}

static int poll_span(struct model_source *src, uint32_t rows_max, struct model_span *out,
                     struct base_err *err)
{
    struct node_read *read = BASE_CONTAINER(src, struct node_read, poll);
    struct model_source *source = read->stream.source;
    *out = (struct model_span){0};
    if (poll_interrupt(read, ITEMS_PER_BATCH))
        return report_interrupt(err);

    /* A transaction must record only the rows that it has consumed. Spans also need the order of
     * tokens, which Cassandra does not promise for every table. */
    const bool may_span = !read->seeks_gap && (!read->recorder || read->cmd.takes_batches) &&
                          !node_is_cql_only(read->session->node);
    return source->ops->span && may_span ? source->ops->span(source, rows_max, out, err) : BASE_OK;
}

static void ignore_close(struct model_source *src)
{
    (void)src; /* the node_read owns the stream */
}

static const struct model_source_ops poll_ops = {.partition = poll_partition,
                                                 .next = poll_next,
                                                 .close = ignore_close,
                                                 .batch = poll_batch,
                                                 .span = poll_span};

/* Opening, reading and closing. */

static void free_stream(struct node_read *read)
{
    nodei_stream_fini(&read->stream);
    if (read->has_page)
        base_buf_fini(&read->page);
    read->has_page = false;
}

/* Frees the recorder, whose source must have been closed. */
static void end_recording(struct node_read *read)
{
    if (BASE_UNLIKELY(read->recorder != NULL))
        nodei_recorder_free(read->recorder);
    read->recorder = read->stream.recorder = NULL;
}

int nodei_txn_has_written(struct node_session *session, struct base_uuid table_id,
                          bool *has_written, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_partition written = {0};
    struct model_source *own = NULL;
    int rc = BASE_OK;
    cmd.table_id = table_id;
    cmd.slices = model_slices_all;
    if (session->read_scope == NODE_READS_TRANSACTION)
        rc = nodei_txn_open_source(session, &cmd, &own, err);
    if (own) {
        rc = own->ops->partition(own, &written, err);
        own->ops->close(own);
    }
    *has_written = rc == BASE_OK && written.pkey.len > 0;
    return rc;
}

/* Returns INVALID if a materialized view cannot be read now. Views are updated at commit, so inside
 * BEGIN a view would not show the transaction's own writes to its base table, and the read is
 * rejected if there are any. A statement outside BEGIN does not expect to see its own writes. A
 * view of a transactional table cannot be read inside a transaction at all. */
static int check_view_readable(struct node_session *session, const struct model_table *view,
                               struct base_err *err)
{
    bool has_written = false;
    BASE_TRY(nodei_reject_unvalidated_read(session, view, "a materialized view", err));
    BASE_TRY(nodei_txn_has_written(session, view->view->table_id, &has_written, err));
    if (!has_written)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "cannot read a materialized view after this transaction has written to its "
                        "base table; read the view first, or commit");
}

int nodei_read_prepare(struct node_read *read, struct base_err *err)
{
    struct node *node = read->session->node;
    BASE_TRY(nodei_backend_wait(node->backend, node, read->session, err));
    if (BASE_UNLIKELY(read->table->view != NULL))
        BASE_TRY(check_view_readable(read->session, read->table, err));

    /* A stream that was inherited across fork() belongs to the parent's store, whose threads do not
 * exist here. Abandon it without closing it. */
    const struct node_backend *backend = node->backend;
    if (read->age != node->age)
        read->stream = (struct node_stream){0};
    else if (read->backend != backend) /* the store has changed owners since the last read */
        free_stream(read);

    read->backend = backend;
    read->age = node->age;
    read->has_page = read->stream.values = false;
    read->stream.txn = NULL;
    read->stream.raw = read->flags & NODEI_READ_RAW;
    read->stream.ignores_snapshot = read->flags & NODEI_READ_VIRTUAL;
    read->cmd.live_only = false; /* an attempt through the previous owner may have set it */
    if (read->cmd.now_s == 0)
        read->cmd.now_s = node_now_s(node);
    return BASE_OK;
}

/* Omits the ranges that the transaction has emptied, so that it does not pass all the rows that it
 * has taken from a queue whenever it reads the next. Other writers cannot fill those ranges
 * unnoticed: a standalone store has the snapshot, and a cluster's commit checks them. */
static void skip_gaps(struct node_read *read)
{
    struct node_session *session = read->session;
    const struct nodei_txn_state *state = session->serial.txn_state;
    struct model_read *cmd = &read->cmd;
    if (!cmd->pkey.len || cmd->slices.count != 1 || cmd->rank || cmd->row_keys.len ||
        !read->table->clustering_count || model_command_names_rows(cmd) || session->commit ||
        !(state || nodei_recorder_keeps_range(read->recorder)))
        return;

    struct model_slices slices;
    const uint64_t snapshot = state ? state->snapshot_number + state->commit_number : 0;
    base_arena_reset(&read->arena);
    if (!nodei_txn_skip_gaps(session, cmd, snapshot, &read->arena, &slices))
        return;

    cmd->no_index = true; /* an index would omit live rows */
    read->whole = *cmd;
    cmd->slices = slices;
    read->is_narrowed = read->seeks_gap = true;
    read->gaps_version = session->txn.gaps_version;
}

int nodei_read_from_backend(struct node_read *read, struct base_err *err)
{
    struct node_session *session = read->session;
    const struct model_table *table = read->table;
    struct node_stream *stream = &read->stream;
    struct model_read *cmd = &read->cmd;

    if (BASE_UNLIKELY(session->txn.count > 0) && !(read->flags & NODEI_READ_COMMITTED)) {
        /* The store's indexes lack the transaction's writes, so a lookup combines the two. */
        if (!node_is_cql_only(session->node) && nodei_may_look_up(table, cmd)) {
            free_stream(read);
            stream->recorder = read->recorder;
            BASE_TRY(nodei_open_lookup(session, table, cmd, read->consistency, stream, err));
            if ((read->has_page = stream->source != NULL))
                return BASE_OK;
        }

        stream->txn = &session->txn;
        if (!read->is_narrowed)
            skip_gaps(read);
        BASE_TRY(nodei_choose_read_shift(session, table, cmd, read->consistency, &stream->shift_us,
                                         err));
    }
    return read->backend->read(session, table, cmd, read->consistency, stream, err);
}

void nodei_read_from_page(struct node_read *read, struct base_buf page, struct model_source *rows)
{
    free_stream(read);
    read->page = page;
    read->has_page = true;
    read->stream.source = rows;
}

int node_read_open(struct node_session *session, const struct model_table *table,
                   const struct model_read *cmd, int consistency, struct node_read **read_io,
                   struct base_err *err)
{
    return nodei_read_open(session, table, cmd, consistency, 0, NULL, read_io, err);
}

int node_read_open_with_trail(struct node_session *session, const struct model_table *table,
                              const struct model_read *cmd, int consistency,
                              struct node_trail **trail, struct node_read **read_io,
                              struct base_err *err)
{
    return nodei_read_open(session, table, cmd, consistency, 0, trail, read_io, err);
}

/* Returns true if the store could move the read, which has just been opened, to another key. */
static bool can_pin(const struct node_read *read)
{
    return read->backend == &nodei_backend_local && !read->stream.txn && !read->has_page &&
           !read->table->view && read->cmd.pkey.len && !read->cmd.filter_count;
}

/* Begins the rows of read->cmd, whose stream is open. */
static inline void open_rows(struct node_read *read, const struct model_table *table)
{
    const struct model_read *cmd = read->is_narrowed ? &read->whole : &read->cmd;
    const bool may_skip = cmd->pkey.len == 0 || cmd->filter_count > 0 || read->is_narrowed;
    model_rows_open(&read->rows, cmd, table, may_skip ? &read->poll : read->stream.source);
    read->is_lookup = read->tracks_expiry && cmd->pkey.len &&
                      (!table->clustering_count || model_command_names_rows(cmd));
    read->row_count = read->tracks_expiry ? ROWS_PER_POLL : 0;
}

int nodei_read_open(struct node_session *session, const struct model_table *table,
                    const struct model_read *cmd, int consistency, unsigned flags,
                    struct node_trail **trail, struct node_read **read_io, struct base_err *err)
{
    struct node_read *read = *read_io;
    BASE_TRY(node_begin_request(session, err));
    BASE_TRY(nodei_check_consistency(consistency, false, err));
    BASE_ASSERT(!read || (read->session == session && !read->open));
    BASE_ASSERT(base_uuid_equal(cmd->table_id, table->id));

    if (!read) {
        read = calloc(1, sizeof *read);
        if (!read)
            return base_err_no_memory(err, "read");
        read->session = session;
        read->poll.ops = &poll_ops;
        *read_io = read;
    }

    read->table = table;
    read->consistency = consistency;
    read->flags = flags;
    read->trail = trail;
    read->tracks_expiry = read->is_outdated = read->is_narrowed = read->seeks_gap = false;
    read->cmd = *cmd;
    /* A table that is copied by INSERT ... SELECT would otherwise fill the whole cache. */
    read->cmd.spares_cache = session->txn.open && !cmd->pkey.len;

    const struct node_backend *backend = session->node->backend;
    const int rc = nodei_get_protocol(session)->open_read(read, err);
    if (rc != BASE_OK) {
        end_recording(read);
        if (rc == BASE_E_CLOSED && backend != session->node->backend)
            return nodei_read_open(session, table, cmd, consistency, flags, trail, read_io, err);
        return base_err_wrap(err, rc, "read %.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                             BASE_SLICE_ARG(table->name));
    }

    open_rows(read, table);
    read->is_pinned =
        cmd->keeps_pins && can_pin(read) && nodei_mark_isolation(session, &read->mark);
    read->open = true;
    session->open_reads++;

    if (BASE_LIKELY(!read->is_outdated))
        return BASE_OK;

    node_read_close(read);
    return nodei_read_open(session, table, cmd, consistency, flags, trail, read_io, err);
}

/* Returns true if the read was opened by the parent process, before a fork. */
static bool is_inherited(const struct node_read *read)
{
    return read->age != read->session->node->age;
}

bool node_read_is_pinned(const struct node_read *read)
{
    return read->is_pinned;
}

bool node_read_move(struct node_read *read, struct base_slice pkey, struct model_slices slices,
                    bool reversed, uint64_t row_limit)
{
    struct node_session *session = read->session;
    struct node *node = session->node;
    const struct model_table *table = read->rows.table;
    struct model_read *cmd = &read->cmd;
    BASE_ASSERT(read->open && read->is_pinned);

    if (node->backend != read->backend || is_inherited(read) || node->forked ||
        node->must_reconnect || nodei_get_protocol(session) != &nodei_protocol_serial ||
        cmd->epoch != node_schema_epoch(node))
        return false;

    cmd->pkey = pkey;
    cmd->slices = slices;
    cmd->reversed = reversed;
    cmd->row_limit = row_limit;
    if (!nodei_repeat_isolated_read(session, table, cmd, &read->mark) ||
        lsm_read_move(read->stream.source, cmd, NULL) != BASE_OK)
        return false;

    /* Without filters and pages, the rows have allocated nothing that would have to be freed. */
    open_rows(read, table);
    return true;
}

__attribute__((noinline)) static int fetch_recorded(struct node_read *read,
                                                    struct model_live_row *row,
                                                    struct model_vectors *vectors,
                                                    struct base_err *err)
{
    BASE_TRY(vectors ? model_vectors_next(vectors, &read->rows, row, err)
                     : model_rows_next(&read->rows, row, err));
    return nodei_recorder_advance(read->recorder, row, err);
}

static inline int fetch(struct node_read *read, struct model_live_row *row,
                        struct model_vectors *vectors, struct base_err *err)
{
    if (read->stream.values)
        return read->backend->next(&read->stream, row, err);
    if (BASE_UNLIKELY(read->recorder != NULL))
        return fetch_recorded(read, row, vectors, err);
    return vectors ? model_vectors_next(vectors, &read->rows, row, err)
                   : model_rows_next(&read->rows, row, err);
}

/* This is not inlined, so that the rows between two checks need no stack frame. */
__attribute__((noinline)) static int check_and_fetch(struct node_read *read,
                                                     struct model_live_row *row,
                                                     struct model_vectors *vectors,
                                                     struct base_err *err)
{
    BASE_ASSERT(read->open);
    *row = (struct model_live_row){0};
    if (is_inherited(read))
        return base_err_set(err, BASE_E_CLOSED,
                            "this statement began before the process was forked: run it again");
    read->row_count = 0;
    if (!read->tracks_expiry)
        return nodei_interrupted(read->session) ? report_interrupt(err)
                                                : fetch(read, row, vectors, err);

    /* Every row comes this way, so the interrupt check must count them itself. */
    read->row_count = ROWS_PER_POLL;
    if (poll_interrupt(read, vectors ? ITEMS_PER_POLL / ITEMS_PER_BATCH : 1))
        return report_interrupt(err);

    BASE_TRY(fetch(read, row, vectors, err));
    nodei_note_expiry(read->session, read->is_lookup,
                      model_find_next_expiry(row, vectors, read->cmd.now_s));
    return BASE_OK;
}

int node_read_next_or_batch(struct node_read *read, struct model_live_row *row,
                            struct model_vectors *vectors, struct base_err *err)
{
    if (vectors && vectors->count) {
        read->row_count += ITEMS_PER_BATCH - 1;
        vectors->count = 0;
    }
    if (BASE_UNLIKELY(!read->open || is_inherited(read) || ++read->row_count >= ROWS_PER_POLL))
        return check_and_fetch(read, row, vectors, err);
    return fetch(read, row, vectors, err);
}

int node_read_next(struct node_read *read, struct model_live_row *row, struct base_err *err)
{
    return node_read_next_or_batch(read, row, NULL, err);
}

void node_read_reject_row(struct node_read *read, const struct model_live_row *row)
{
    /* A merge with the transaction's writes takes stored rows ahead of the reader. */
    if (read->recorder && !read->stream.txn && !read->has_page)
        nodei_recorder_reject(read->recorder, row->ckey);
}

const struct model_index *node_find_index(const struct node *node, const struct model_table *table,
                                          const struct model_filter *filter)
{
    return node->backend->find_index ? node->backend->find_index(table, filter)
                                     : model_index_find(table, filter);
}

unsigned node_max_concurrent_reads(const struct node_session *session)
{
    return session->node->backend->reads_ahead;
}

void node_read_group_begin(struct node_session *session)
{
    BASE_ASSERT(!session->backend.read_group.is_open);
    session->backend.read_group.is_open = true;
}

void node_read_group_end(struct node_session *session)
{
    session->backend.read_group.is_open = false;
    nodei_hold_group(session);

    /* Another thread may have found a new owner meanwhile. The reads then start when needed. */
    const struct node_backend *backend = session->node->backend;
    if (session->backend.read_group.first && backend->submit_reads)
        backend->submit_reads(session);
}

unsigned node_max_grouped_reads(const struct node_session *session, const struct model_table *table)
{
    const struct nodei_read_group *group = &session->backend.read_group;
    return group->small_count >= SMALL_READS_MIN && base_uuid_equal(group->table_id, table->id)
               ? NODE_GROUPED_READS_MAX
               : node_max_concurrent_reads(session);
}

size_t node_keys_per_read(const struct node_session *session, const struct model_table *table,
                          size_t count)
{
    const struct node_backend *backend = session->node->backend;
    if (!backend->keys_ahead || table->partition_key_count > 1 || table->options.transactional)
        return 1;
    /* Spread the keys over all concurrent reads, because their partitions may be wide. */
    const size_t share = (count + backend->reads_ahead - 1) / backend->reads_ahead;
    return share < backend->keys_ahead ? share : backend->keys_ahead;
}

bool node_read_count_tombstones(const struct node_read *read, uint64_t *count)
{
    const struct node *node = read->session->node;
    if (is_inherited(read) || read->has_page || node_is_cql_only(node))
        return false;

    if (!read->stream.pages) {
        *count += lsm_read_count_tombstones(read->stream.source);
        return true;
    }

    /* A replica or a directory's owner tells how many it has left out of a partition. */
    *count += read->stream.pages->dead.tombstones;
    return !read->cmd.filter_count;
}

void node_read_close(struct node_read *read)
{
    if (!read || !read->open)
        return;
    read->open = false;

    if (node_is_forked(read->session->node))
        return;
    if (is_inherited(read)) {
        end_recording(read);
        return;
    }

    read->rows.source = NULL; /* the stream is kept for reuse */
    model_rows_close(&read->rows);
    if (read->has_page)
        free_stream(read);
    else
        read->backend->release_stream(&read->stream);

    end_recording(read);
    BASE_ASSERT(read->session->open_reads > 0);
    read->session->open_reads--;
}

void node_read_free(struct node_read *read)
{
    if (!read || node_is_forked(read->session->node))
        return;
    node_read_close(read);
    if (!is_inherited(read))
        free_stream(read);
    base_arena_fini(&read->arena);
    free(read);
}
