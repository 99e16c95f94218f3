/* Checking a database, and salvaging one whose replicas have lost data
 * (docs/design/ordinary-tables.md#salvage).
 *
 * 1. An object counts as lost only if every replica has responded without it.
 * 2. The search follows no link between checkpoints, because any record may be lost. It reads all
 *    chunks, and recognizes records and archives by their checksums.
 * 3. A salvaged commit is one checkpoint and the commits that a chain of parent IDs joins to it.
 * 4. No object is deleted before a complete copy of that commit has been committed. */
#include <inttypes.h>

#include "features/pages/protocol/protocol_private.h"

enum {
    SCAN_CHUNKS = 16, /* in one request */
    SCAN_GAP = 4096,  /* the empty chunks after which the search ends, unless the head has more */
    FINDINGS_MAX = 1 << 24,
    CHECK_ATTEMPTS = 3,
};

/* Checking. */

/* Reads all blocks of the snapshot. It begins with *block, and leaves there the one that failed. */
static int read_blocks(struct pages_connection *db, uint32_t *block, struct base_err *err)
{
    const uint32_t count = pagesi_count_blocks(db->snapshot.size);
    for (uint32_t i = 0; i < count; i++, ++*block) {
        struct pagesi_entry *entry;
        *block = *block < count ? *block : 0;
        BASE_TRY(pagesi_sleep(&db->config, 0, err));
        BASE_TRY(pagesi_get_block(db, *block, &entry, err));
        pagesi_cache_release(db->config.cache, entry);
    }
    return BASE_OK;
}

/* Loads the records and the archives of the retained checkpoints. */
static int read_history(struct pages_connection *db, struct base_err *err)
{
    for (struct model_db_link link = db->snapshot.tip.base;
         link.sequence >= pages_get_oldest(db);) {
        struct pagesi_entry *entry;
        BASE_TRY(pagesi_load_checkpoint(&db->head, link, &entry, err));
        struct pagesi_wanted archive = {pagesi_get_record(entry)->archive,
                                        pagesi_position(PAGESI_ARCHIVE, 0), NULL};
        link = pagesi_get_record(entry)->earlier[0];
        pagesi_cache_release(db->config.cache, entry);

        if (archive.ref.chunk && link.sequence >= db->head.history.horizon) {
            BASE_TRY(pagesi_load(&db->head, link.sequence, &archive, 1, &entry, err));
            pagesi_cache_discard(db->config.cache, entry);
        }
    }
    return BASE_OK;
}

int pages_check(struct pages_connection *db, bool includes_history, struct base_err *err)
{
    int rc = BASE_E_STALE;
    for (int i = 0; rc == BASE_E_STALE && i < CHECK_ATTEMPTS; i++) {
        BASE_TRY(pagesi_poll(db, MODEL_DB_SLOT_LOG, 0, err));
        BASE_TRY(pages_begin_again(db, err));
        rc = read_blocks(db, &(uint32_t){0}, err);
    }
    BASE_TRY(rc);

    rc = includes_history ? read_history(db, err) : BASE_OK;
    return rc == BASE_E_STALE ? BASE_OK : rc; /* the rest has just expired */
}

/* Searching. */

/* A record, an archive, a row of the log or the state. It proves that commit `parent` has the ID
 * `parent_id`, and that no earlier upload became one of the commits from there to `last`. */
struct finding {
    struct model_db_ref ref; /* for a row of the head, the chunk is UINT64_MAX */
    enum pagesi_kind kind;
    uint64_t parent, parent_id, last;
};

struct search {
    struct pages_connection *db;
    struct finding *findings; /* sorted by chunk once the scan has ended */
    size_t count, capacity;
    bool is_out_of_memory;
    uint32_t lost_block; /* the next candidate probably lacks it too */
};

static void add_finding(struct search *search, struct finding finding)
{
    if (search->count < FINDINGS_MAX &&
        base_array_reserve((void **)&search->findings, &search->capacity, search->count + 1,
                           sizeof finding) == BASE_OK)
        search->findings[search->count++] = finding;
    else
        search->is_out_of_memory = true;
}

/* Extends a finding by the next commit of a log, which may be malformed. */
static void note_commit(struct finding *finding, struct base_slice bytes)
{
    struct pagesi_commit header;
    if (bytes.len < sizeof header)
        return;

    memcpy(&header, bytes.data, sizeof header);
    if (!finding->last) {
        finding->parent = header.sequence - 1;
        finding->parent_id = header.parent_id;
    }
    finding->last = header.sequence;
}

static void examine_object(void *ctx, const struct pages_object *object)
{
    struct search *search = ctx;
    struct pagesi_head *head = &search->db->head;
    struct finding finding = {.ref = object->ref, .kind = PAGESI_ARCHIVE};
    struct pagesi_checkpoint record = {0};
    head->state.last_chunk = pagesi_max(head->state.last_chunk, object->ref.chunk);
    if (object->data.len >= sizeof record)
        memcpy(&record, object->data.data, sizeof record);

    if (pagesi_checkpoint_decode(&record, object->data.len,
                                 (struct model_db_link){record.sequence, object->ref}) &&
        pagesi_is_intact(head, pagesi_position(PAGESI_CHECKPOINT, 0), object)) {
        finding = (struct finding){object->ref, PAGESI_CHECKPOINT, record.earlier[0].sequence,
                                   record.earlier[0].record.checksum, record.sequence};
    } else if (!pagesi_has_lost_id(head) &&
               pagesi_is_intact(head, pagesi_position(PAGESI_ARCHIVE, 0), object)) {
        struct base_slice bytes;
        for (struct base_reader in = base_reader(object->data); base_get_bytes(&in, &bytes);)
            note_commit(&finding, bytes);
    }

    if (finding.last)
        add_finding(search, finding);
}

/* Lists the findings of the head and of every replica's chunks. The head may be outdated, so this
 * raises the connection's copy of `last_chunk` to the last chunk that exists. */
static int scan(struct search *search, struct base_err *err)
{
    struct pages_connection *db = search->db;
    struct pagesi_head *head = &db->head;
    const struct model_db_tip *tip = &head->state.tip;
    const struct model_db_ref in_head = {UINT64_MAX, 0};
    BASE_TRY(pagesi_poll(db, MODEL_DB_SLOT_LOG, MODEL_DB_LOG_COMMITS_MAX, err));
    head->state.last_chunk = pagesi_max(head->state.last_chunk, head->history.sweep_to);

    if (tip->base.record.chunk)
        add_finding(search, (struct finding){in_head, PAGESI_COMMIT, tip->base.sequence,
                                             tip->base.record.checksum, tip->sequence});
    for (unsigned i = 0; i < MODEL_DB_LOG_COMMITS_MAX; i++) {
        const struct pagesi_entry *row = db->incoming.commits[i];
        struct finding finding = {.ref = in_head, .kind = PAGESI_COMMIT};
        if (row) {
            note_commit(&finding, base_slice(row->data, row->len));
            add_finding(search, finding);
        }
    }

    for (uint64_t first = 1; first <= head->state.last_chunk + SCAN_GAP; first += SCAN_CHUNKS) {
        struct model_db_ref refs[SCAN_CHUNKS];
        for (unsigned i = 0; i < SCAN_CHUNKS; i++)
            refs[i] = (struct model_db_ref){first + i, 0};

        struct pages_fetch fetch = {refs, SCAN_CHUNKS, 1, examine_object, search, .is_whole = true};
        for (; fetch.replica <= head->store->ops->count_replicas(head->store); fetch.replica++) {
            struct pagesi_retry retry = {0};
            int rc;
            do
                rc = head->store->ops->fetch(head->store, &fetch, err);
            while (pagesi_should_retry(head, &retry, &rc, err));
            BASE_TRY(rc);
        }
    }

    if (search->count > 1)
        qsort(search->findings, search->count, sizeof *search->findings, pagesi_compare_refs);
    return search->is_out_of_memory ? base_err_no_memory(err, NULL) : BASE_OK;
}

/* Moves the snapshot to `base` and through all that remains of its log, up to `point`. Returns
 * CORRUPT unless that commit is complete. An earlier one of the log would lack the same block. */
static int try_checkpoint(struct search *search, struct model_db_link base,
                          struct pages_point point, struct pages_loss *loss, struct base_err *err)
{
    struct pages_connection *db = search->db;
    struct pagesi_wanted archive = {.position = pagesi_position(PAGESI_ARCHIVE, 0)};
    loss->is_confirmed = base.sequence == 0;

    /* A writer that lost its turn may have left a complete upload. */
    for (size_t i = 0; i < search->count; i++) {
        const struct finding *f = &search->findings[i];
        if (f->ref.chunk <= base.record.chunk || base.sequence - f->parent > f->last - f->parent)
            continue;
        if (f->parent != base.sequence || f->parent_id != base.record.checksum)
            return BASE_E_CORRUPT;

        loss->is_confirmed = true;
        archive.ref = f->kind == PAGESI_ARCHIVE ? f->ref : archive.ref;
    }

    struct pagesi_entry *log = NULL;
    if (archive.ref.chunk)
        BASE_TRY(pagesi_load(&db->head, base.sequence, &archive, 1, &log, err));
    const int rc = pagesi_replay(
        db, base, log ? base_slice(log->data, log->len) : BASE_SLICE_LIT(""), point, err);
    pagesi_cache_discard(db->config.cache, log);
    BASE_TRY(rc);

    for (unsigned i = model_db_count_logged(&db->snapshot.tip); i < MODEL_DB_LOG_COMMITS_MAX; i++) {
        const struct pagesi_entry *row = db->incoming.commits[i];
        const struct pagesi_commit *header = row ? (const void *)row->data : NULL;
        if (!row || header->parent_id != db->snapshot.tip.commit_id ||
            header->sequence > point.sequence)
            break;
        BASE_TRY(pagesi_replay_commit(db, base_slice(row->data, row->len), err));
    }

    const uint64_t found = db->snapshot.tip.sequence;
    if (found == 0 || (point.sequence != PAGES_NEWEST && found != point.sequence))
        return BASE_E_CORRUPT;
    return read_blocks(db, &search->lost_block, err);
}

int pages_find_complete(struct pages_connection *db, uint64_t sequence, struct pages_loss *out,
                        struct base_err *err)
{
    struct search search = {.db = db};
    const struct pages_point point = {.sequence = sequence};
    db->head.is_salvaging = true;
    pagesi_drop_incoming(db);
    pagesi_reset_snapshot(db, (struct model_db_link){0}, NULL);

    int rc = scan(&search, err);
    out->latest = pagesi_max(db->head.state.tip.sequence, db->head.history.horizon);
    for (const struct finding *f = search.findings; f && f < search.findings + search.count; f++)
        out->latest = pagesi_max(out->latest, f->last - (f->kind == PAGESI_CHECKPOINT));

    /* The candidates are the records from the newest on, and then the empty database. */
    rc = rc == BASE_OK ? BASE_E_CORRUPT : rc;
    for (size_t i = search.count; rc == BASE_E_CORRUPT && i-- > 0;) {
        const struct finding *f = &search.findings[i];
        if (f->kind == PAGESI_CHECKPOINT && f->last <= sequence)
            rc = try_checkpoint(&search, (struct model_db_link){f->last, f->ref}, point, out, err);
    }
    if (rc == BASE_E_CORRUPT)
        rc = try_checkpoint(&search, (struct model_db_link){0}, point, out, err);

    free(search.findings);
    out->latest = pagesi_max(out->latest, db->snapshot.tip.sequence);
    if (rc != BASE_E_CORRUPT)
        return rc;
    if (sequence == PAGES_NEWEST)
        return base_err_set(err, rc,
                            "the cluster holds no commit in full; restore a backup, or copy the "
                            "tables that can still be read, and then drop the table "
                            "ringlet_db_head to begin an empty database");
    return base_err_set(err, rc,
                        "the cluster does not hold commit %" PRIu64
                        " in full; choose another, or run `ringlet db salvage` without --commit",
                        sequence);
}

/* Starting a new history. */

/* Makes one attempt to move the state to `tip`, and then the horizon. */
static int cut_off(struct pagesi_head *head, const struct pagesi_head *examined,
                   struct model_db_tip tip, struct base_err *err)
{
    BASE_TRY(pagesi_read_registers(head, err));
    if (memcmp(&head->state.tip, &tip, sizeof tip) != 0 &&
        memcmp(&head->state.tip, &examined->state.tip, sizeof tip) != 0)
        return base_err_set(err, BASE_E_CONFLICT,
                            "the database has changed during the salvage; stop the programs that "
                            "write to it, and repeat the command");

    struct model_db_state state = {
        .database_id = head->state.database_id ? head->state.database_id : PAGESI_LOST_ID,
        .tip = tip,
        .last_chunk = pagesi_max(head->state.last_chunk, examined->state.last_chunk),
        .admitted = head->waitlist.version};
    struct model_db_history history = {.retention_s = head->history.retention_s,
                                       .horizon = tip.sequence};
    BASE_TRY(pagesi_swap(head, MODEL_DB_SLOT_STATE, &state, BASE_SLICE_LIT(""), err));
    return pagesi_swap(head, MODEL_DB_SLOT_HISTORY, &history, BASE_SLICE_LIT(""), err);
}

int pages_begin_salvage(struct pages_connection *db, const struct pages_connection *found,
                        const struct pages_loss *loss, struct base_err *err)
{
    /* This checkpoint has no record, so no other client can read it or commit after it. */
    const struct model_db_link gap = {.sequence = loss->latest};
    struct pagesi_head *head = &db->head;
    struct pagesi_retry retry = {0};
    int rc;
    BASE_TRY(pagesi_prepare_write(head, err));

    head->is_salvaging = true;
    do
        rc = cut_off(head, &found->head, (struct model_db_tip){gap.sequence, 0, gap}, err);
    while (pagesi_should_retry(head, &retry, &rc, err));
    head->is_salvaging = false;
    BASE_TRY(rc);

    head->new_id = base_random_u64(db->config.host->random) | 1;
    pagesi_reset_snapshot(db, gap, NULL);
    return pages_lock(db, NULL, NULL, err);
}
