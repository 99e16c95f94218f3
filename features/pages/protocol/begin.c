/* Taking a snapshot: reads the state, and follows the log from the connection's previous snapshot.
 *
 * 1. A row of the log counts only if the chain of parent IDs leads from the state to it. Rows that
 *    an earlier log has left behind, or that a later one has overwritten, are thus ignored.
 * 2. Each snapshot of a connection descends from the previous one, as far as the history reaches.
 *    SQLite needs that, because it validates its own caches with mere counters. */
#include "features/pages/protocol/protocol_private.h"

#define EXPECTED_COMMITS_MAX 16u
#define ATTEMPTS_MAX 100

/* Stores a reference in db->incoming. */
static void set_incoming(struct pages_connection *db, unsigned index, struct pagesi_entry *commit)
{
    struct pagesi_incoming *incoming = &db->incoming;
    pagesi_cache_release(db->config.cache, incoming->commits[index]);
    incoming->commits[index] = commit;

    if (index < incoming->from || incoming->to == 0)
        incoming->from = index;
    if (index >= incoming->to)
        incoming->to = index + 1;
}

void pagesi_drop_incoming(struct pages_connection *db)
{
    struct pagesi_incoming *incoming = &db->incoming;
    for (unsigned i = incoming->from; i < incoming->to; i++)
        set_incoming(db, i, NULL);
    incoming->sequence = incoming->from = incoming->to = 0;
}

struct log_read {
    struct pages_connection *db;
    bool is_out_of_memory;
};

static void receive_commit(void *ctx, unsigned slot, struct base_slice data)
{
    struct log_read *read = ctx;
    struct pages_connection *db = read->db;
    if (slot >= MODEL_DB_SLOT_NAMES || data.len < sizeof(struct pagesi_commit) ||
        data.len > MODEL_DB_COMMIT_BYTES_MAX)
        return;

    const uint64_t sequence = base_get_le64(data.data + offsetof(struct pagesi_commit, sequence));
    if (sequence <= db->snapshot.tip.sequence)
        return;

    struct pagesi_entry *commit = pagesi_entry_new(data.data, data.len);
    read->is_out_of_memory |= !commit;
    set_incoming(db, slot - MODEL_DB_SLOT_LOG, commit);
    db->incoming.sequence = pagesi_max(db->incoming.sequence, sequence);
}

/* Reads the registers, and `count` commits of the log from index `first` into db->incoming. */
static int read_log(struct pages_connection *db, struct pages_head_read request, uint64_t first,
                    unsigned count, struct base_err *err)
{
    struct log_read read = {db, false};
    first = pagesi_min(first, MODEL_DB_LOG_COMMITS_MAX);
    request.log_slot = MODEL_DB_SLOT_LOG + (unsigned)first;
    request.log_count = (unsigned)pagesi_min(count, MODEL_DB_LOG_COMMITS_MAX - first);
    request.on_row = receive_commit;
    request.ctx = &read;

    BASE_TRY(pagesi_read_head(&db->head, request, err));
    return read.is_out_of_memory ? base_err_no_memory(err, NULL) : BASE_OK;
}

int pagesi_poll(struct pages_connection *db, unsigned register_count, unsigned commit_count,
                struct base_err *err)
{
    const uint64_t base = db->head.state.tip.base.sequence;
    const uint64_t known = pagesi_max(db->snapshot.tip.sequence, db->incoming.sequence);
    return read_log(db, (struct pages_head_read){.register_count = register_count},
                    pagesi_max(known, base) - base, commit_count, err);
}

int pagesi_poll_leader(struct pages_connection *db, struct model_db_request request,
                       struct base_err *err)
{
    /* A new connection probably finds the log in the process's cache. Missing rows are read
     * later. */
    struct log_read read = {db, false};
    request.after = pagesi_max(db->snapshot.tip.sequence, db->incoming.sequence);
    return pagesi_call_leader(&db->head, &request,
                              &(struct pages_head_read){.on_row = receive_commit, .ctx = &read},
                              err);
}

/* Returns the index of the first commit in the tip's log that the snapshot lacks. */
static unsigned find_first_new(const struct pages_connection *db, const struct model_db_tip *tip)
{
    return (unsigned)(pagesi_max(db->snapshot.tip.sequence, tip->base.sequence) -
                      tip->base.sequence);
}

/* Verifies the incoming commits up to `tip`, and fills gaps from the cache. Sets *parent_id to the
 * parent of the oldest. Returns false if one is missing. */
static bool verify_chain(struct pages_connection *db, const struct model_db_tip *tip,
                         uint64_t *parent_id)
{
    const uint64_t position = pagesi_position(PAGESI_COMMIT, 0);
    *parent_id = tip->commit_id;

    for (unsigned i = model_db_count_logged(tip); i-- > find_first_new(db, tip);) {
        const struct pagesi_key key = pagesi_make_key(&db->head, position, *parent_id);
        struct pagesi_entry *cached = pagesi_cache_find(db->config.cache, key);
        if (cached)
            set_incoming(db, i, cached);

        struct pagesi_entry *commit = db->incoming.commits[i];
        if (!commit || commit->len < sizeof(struct pagesi_commit))
            return false;
        if (!cached) {
            if (pagesi_compute_checksum(&db->head, position, commit->data, commit->len) !=
                *parent_id)
                return false;
            pagesi_cache_insert(db->config.cache, key, commit);
        }
        *parent_id = base_get_le64(commit->data + offsetof(struct pagesi_commit, parent_id));
    }
    return true;
}

/* Sets *tip to the head's commit or a later one, and completes the incoming commits up to it. */
static int load_log(struct pages_connection *db, struct model_db_tip *tip, uint64_t *parent_id,
                    struct base_err *err)
{
    unsigned reads = 0;
    for (*tip = db->head.state.tip; !verify_chain(db, tip, parent_id);) {
        if (tip->base.sequence != db->head.state.tip.base.sequence) {
            /* A checkpoint has intervened, so the rows may have been overwritten. */
            *tip = db->head.state.tip;
            reads = 0;
            continue;
        }
        if (reads == 2)
            return pagesi_report_damage("a commit in the log", err);

        /* In Apache Cassandra, a read can find a state whose commit has not reached a quorum yet.
         * SERIAL completes that write. */
        const struct pages_head_read request = {MODEL_DB_SLOT_LOG, .is_serial = reads++ > 0};
        const unsigned first = find_first_new(db, tip);
        BASE_TRY(read_log(db, request, first, model_db_count_logged(tip) - first, err));
    }
    return BASE_OK;
}

/* Looks up the ID of a commit at or before the checkpoint `base`. */
static int find_archived_id(struct pages_connection *db, struct model_db_link base,
                            uint64_t sequence, uint64_t *id, struct base_err *err)
{
    struct pagesi_entry *entry;
    BASE_TRY(pagesi_find_checkpoint(&db->head, base, sequence, &entry, err));

    const struct pagesi_checkpoint *record = pagesi_get_record(entry);
    *id = record->sequence == sequence
              ? entry->key.checksum
              : record->commit_ids[sequence - record->earlier[0].sequence - 1];
    pagesi_cache_release(db->config.cache, entry);
    return BASE_OK;
}

int pagesi_find_successor(struct pages_connection *db, uint64_t *id, struct base_err *err)
{
    const uint64_t sequence = db->snapshot.tip.sequence + 1;
    struct model_db_tip tip;
    uint64_t parent_id;
    BASE_TRY(load_log(db, &tip, &parent_id, err));
    BASE_ASSERT(tip.sequence >= sequence);

    if (sequence <= tip.base.sequence)
        return find_archived_id(db, tip.base, sequence, id, err);
    *id = db->incoming.commits[find_first_new(db, &tip)]->key.checksum;
    return BASE_OK;
}

/* Moves the snapshot to a later checkpoint. */
static int skip_to_checkpoint(struct pages_connection *db, struct model_db_link base,
                              struct base_err *err)
{
    const struct model_db_tip *previous = &db->snapshot.tip;
    uint64_t id = previous->commit_id;
    if (previous->sequence > 0) {
        const int rc = find_archived_id(db, base, previous->sequence, &id, err);
        if (rc != BASE_OK && rc != BASE_E_STALE && rc != BASE_E_CORRUPT)
            return rc;
    }
    if (id != previous->commit_id)
        return pagesi_report_replaced(&db->head, err);

    struct pagesi_entry *record;
    BASE_TRY(pagesi_load_checkpoint(&db->head, base, &record, err));
    pagesi_reset_snapshot(db, base, record);
    return BASE_OK;
}

/* Moves the snapshot to the head's commit, or to a later one. */
static int catch_up(struct pages_connection *db, struct base_err *err)
{
    struct pagesi_snapshot *snapshot = &db->snapshot;
    struct model_db_tip tip;
    uint64_t parent_id;
    BASE_TRY(load_log(db, &tip, &parent_id, err));

    if (tip.base.sequence > snapshot->tip.sequence)
        BASE_TRY(skip_to_checkpoint(db, tip.base, err));
    if (parent_id != snapshot->tip.commit_id || tip.base.sequence != snapshot->tip.base.sequence)
        return pagesi_report_replaced(&db->head, err);

    for (unsigned i = find_first_new(db, &tip); i < model_db_count_logged(&tip); i++) {
        const int rc = pagesi_prepare_append(snapshot, db->incoming.commits[i]);
        if (rc == BASE_E_NOMEM)
            return base_err_no_memory(err, NULL);
        if (rc != BASE_OK)
            return pagesi_report_damage("a commit in the log", err);

        pagesi_append_commit(snapshot, db->incoming.commits[i]);
        db->incoming.commits[i] = NULL;
    }
    return BASE_OK;
}

int pages_begin_again(struct pages_connection *db, struct base_err *err)
{
    const uint64_t previous = db->snapshot.tip.sequence;
    BASE_ASSERT(!db->turn.is_locked);

    /* A checkpoint can expire while the client is paused. The head then shows a newer one. */
    int rc = BASE_E_STALE;
    for (int i = 0; rc == BASE_E_STALE && i < ATTEMPTS_MAX; i++)
        rc = catch_up(db, err);
    pagesi_drop_incoming(db);

    const uint64_t found = previous ? db->snapshot.tip.sequence - previous : 0;
    db->incoming.expected = (unsigned)pagesi_min(pagesi_max(2 * found, db->incoming.expected / 2),
                                                 EXPECTED_COMMITS_MAX);
    return rc;
}

int pages_begin(struct pages_connection *db, struct base_err *err)
{
    const unsigned register_count = db->has_written ? MODEL_DB_SLOT_LOG : 1;
    db->has_written = db->has_given_up = false;
    if ((db->is_vouched_for = pagesi_use_lease(db, true)))
        return BASE_OK;

    /* If the leader fails, the replicas may still be able to answer. */
    const struct model_db_request request = {.kind = MODEL_DB_READ};
    db->is_vouched_for = db->config.lease_clock && pagesi_poll_leader(db, request, NULL) == BASE_OK;
    if (!db->is_vouched_for)
        BASE_TRY(pagesi_poll(db, register_count, db->incoming.expected, err));

    const int rc = pages_begin_again(db, err);
    if (rc != BASE_OK || !pagesi_use_lease(db, true))
        pagesi_release_lease(&db->head, 0);
    return rc;
}

int pages_try_begin(struct pages_connection *db, struct base_err *err)
{
    db->head.is_impatient = true;
    const int rc = pages_begin(db, err);
    db->head.is_impatient = false;
    return rc;
}

int pages_begin_local(struct pages_connection *db, struct base_err *err)
{
    db->is_vouched_for = false;
    db->head.store->is_local = db->head.is_impatient = true;
    if (pagesi_poll(db, 1, db->incoming.expected, NULL) != BASE_OK)
        return BASE_E_NOTFOUND;
    return pages_begin_again(db, err);
}

void pages_end_local(struct pages_connection *db)
{
    db->head.store->is_local = db->head.is_impatient = false;
}

bool pages_has_lease(struct pages_connection *db)
{
    return pagesi_use_lease(db, false);
}
