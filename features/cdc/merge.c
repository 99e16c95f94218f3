/* A k-way merge of change logs that removes duplicates (docs/design/feeds.md).
 *
 * Invariants:
 *  1. `cursor` is the state after the current change, and `before` the state before it.
 *  2. Every change at or before a position of `cursor` has been delivered, is a copy of one that
 *     has, or was removed by a TRUNCATE that has.
 *  3. During a pass, each source that has unread changes has the first of them as its head, and no
 *     head is redundant. A cursor thus lies behind the other replicas' copies of its change.
 *  4. After an error, the next call begins a new pass from `cursor`. */
#include "features/cdc/merge.h"

#include "base/checksum.h"
#include "features/cdc/gaps.h"
#include "features/cdc/id_window.h"
#include "lsm/cdc/changes.h"
#include "model/row/mutation.h"

enum {
    /* Pages start small, because a consumer may want only a few changes, and then grow. */
    FIRST_PAGE_BYTES = 32 << 10,
    PAGE_BYTES_MIN = 4 << 10,
    PAGE_BYTES_MAX = 1 << 20,
    ALL_PAGES_BYTES = 16 << 20,
    ID_FETCHES_MAX = 4, /* concurrent requests for recent IDs, of up to 7 MiB each */
    SKIPPED_IDS_MAX = 1 << 19,
    RESTARTS_MAX = 3,
};

/* A log that the current pass reads. */
struct source {
    const struct cdci_survey_log *log;
    struct cdci_cursor_log *entry;
    struct base_buf page;
    struct base_reader rest; /* the part of `page` after the head */
    struct repl_log_change head;
    bool has_head;
    uint8_t flags;       /* of the next request */
    uint64_t page_bytes; /* likewise */
};

struct cdci_merge {
    struct cdci_survey survey;
    struct cdci_cursor cursor, before;
    bool is_unpositioned; /* opened without a cursor, and nothing has been returned */
    bool is_in_pass;
    uint64_t goal; /* the pass ends when no head is at or before this position */
    struct source *sources;
    size_t source_count;
    struct cdci_id_window window;
    bool has_window; /* `window` has the IDs that precede the cursor */
    bool has_change; /* the last call returned a change, which is described below */
    struct base_uuid change_id;
    struct base_buf change_bytes;
};

static void end_pass(struct cdci_merge *m)
{
    for (size_t i = 0; i < m->source_count; i++)
        base_buf_fini(&m->sources[i].page);
    free(m->sources);
    m->sources = NULL;
    m->source_count = 0;
    m->is_in_pass = false;
}

/* Sources. */

static bool is_reachable(const struct cdci_merge *m, const struct source *s)
{
    return m->survey.members[s->log->member].rc == BASE_OK;
}

static void set_position(struct source *s, uint64_t position)
{
    s->entry->position = position;
    s->entry->is_finished = s->log->info.is_adopted && position >= s->log->info.end;
}

/* Makes the next change of the page the head, unless it lies beyond the end of the pass. */
static void take_head(struct source *s)
{
    s->has_head = repl_log_change_get(&s->rest, &s->head) && s->head.position <= s->log->info.end;
    if (!s->has_head && s->page.cap > 2 * s->page_bytes)
        base_buf_fini(&s->page);
}

static void advance_source(struct source *s)
{
    set_position(s, s->head.position);
    take_head(s);
}

static bool is_valid_change(const struct cdci_merge *m, const struct repl_log_change *change)
{
    struct model_mutation mutation;
    if (change->kind != REPL_LOG_MUTATION || change->is_omitted)
        return true;
    struct base_reader in = base_reader(change->bytes);
    return model_mutation_decode(&in, &mutation) && !base_reader_left(&in) &&
           model_mutation_check(&mutation) &&
           base_uuid_equal(mutation.table_id, m->survey.table_id);
}

/* Returns whether the page continues the log, and has the change that was asked for. */
static bool is_valid_page(const struct cdci_merge *m, const struct source *s)
{
    if (!s->page.len)
        return false;
    struct base_reader in = base_reader(base_buf_view(&s->page));
    struct repl_log_change change;
    for (uint64_t last = s->entry->position; base_reader_left(&in); last = change.position) {
        if (!repl_log_change_get(&in, &change) || change.position <= last ||
            !is_valid_change(m, &change))
            return false;
        if (last == s->entry->position && (change.position > s->log->info.end ||
                                           (change.is_omitted && s->flags & REPL_LOG_READ_LARGE)))
            return false;
    }
    return true;
}

/* A member whose log cannot be read counts as unreachable for the rest of the pass. */
static int accept_page(struct cdci_merge *m, struct source *s, int rc, struct base_err *err)
{
    if (rc == BASE_E_STALE)
        return cdci_gaps_report(s->flags & REPL_LOG_READ_VERIFY
                                    ? "they were trimmed or discarded, or a change log was "
                                      "restored from an older copy"
                                    : CDCI_GAP_TRIMMED,
                                err);

    if (rc != BASE_OK || !is_valid_page(m, s)) {
        cdci_survey_mark_unreachable(&m->survey, s->log->member, rc ? rc : BASE_E_CORRUPT,
                                     rc ? base_buf_view(&s->page)
                                        : BASE_SLICE_LIT("it returned malformed changes"));
        return cdci_gaps_check_reachable(&m->cursor, &m->survey, err);
    }

    s->flags = 0;
    s->page_bytes *= 2;
    s->rest = base_reader(base_buf_view(&s->page));
    take_head(s);
    return BASE_OK;
}

static bool needs_page(const struct cdci_merge *m, const struct source *s)
{
    return !s->has_head && s->entry->position < s->log->info.end && is_reachable(m, s);
}

/* Fetches a page for each source that needs one. */
static int fetch_pages(struct cdci_merge *m, struct base_err *err)
{
    struct cdci_survey_calls batch = {0};
    for (size_t i = 0; i < m->source_count; i++) {
        struct source *s = &m->sources[i];
        if (!needs_page(m, s))
            continue;

        uint64_t limit = ALL_PAGES_BYTES / m->source_count;
        limit = limit < PAGE_BYTES_MIN   ? PAGE_BYTES_MIN
                : limit > PAGE_BYTES_MAX ? PAGE_BYTES_MAX
                                         : limit;
        s->page_bytes = s->page_bytes < limit ? s->page_bytes : limit;

        const struct repl_log_request request = {.verb = REPL_LOG_READ,
                                                 .flags = s->flags,
                                                 .log_id = s->log->info.id,
                                                 .position = s->entry->position,
                                                 .size_max = s->page_bytes};
        cdci_survey_add_call(&m->survey, &batch, s->log->member, request, &s->page);
    }

    int rc = cdci_survey_run_calls(&m->survey, &batch, err);
    for (size_t i = 0; rc == BASE_OK && i < batch.count; i++)
        rc = accept_page(m, BASE_CONTAINER(batch.calls[i].response, struct source, page),
                         batch.calls[i].rc, err);
    cdci_survey_calls_fini(&batch);
    return rc;
}

/* Duplicates. */

/* A single log needs no window. One that is unreachable may return with copies, but the window can
 * then be loaded again. */
static bool needs_window(const struct cdci_merge *m)
{
    return m->source_count > 1;
}

/* A node that applies several epochs at once logs a schema change with the last of them, so the
 * epoch alone does not identify the change. The result is never 0. */
static uint64_t hash_definition(const struct repl_log_change *change)
{
    return (uint32_t)base_checksum(change->bytes.data, change->bytes.len) | 1;
}

static bool is_redundant(const struct cdci_merge *m, const struct repl_log_change *change)
{
    switch (change->kind) {
    case REPL_LOG_TRUNCATE:
        return m->cursor.has_delivered && change->truncated_epoch <= m->cursor.truncated_epoch;
    case REPL_LOG_SCHEMA:
        return m->cursor.has_delivered &&
               (change->epoch <= m->cursor.schema_epoch ||
                (!change->is_omitted && hash_definition(change) == m->cursor.definition_hash));
    case REPL_LOG_MUTATION:
        break;
    }
    return change->truncated_epoch < m->cursor.truncated_epoch ||
           (needs_window(m) && cdci_id_window_has(&m->window, change->id));
}

static bool has_change_for_pass(const struct cdci_merge *m, size_t member)
{
    for (const struct source *s = m->sources; s < m->sources + m->source_count; s++)
        if (s->log->member == member && s->has_head && s->head.position <= m->goal)
            return true;
    return false;
}

/* A member whose disk is full counts as unreachable once the pass has read what is on that disk.
 * Until then its end says nothing about the progress of the cursor. */
static int check_progress(struct cdci_merge *m, struct base_err *err)
{
    bool is_complete = true;
    for (size_t i = 0; i < m->survey.cluster.member_count; i++) {
        const struct cdci_survey_member *member = &m->survey.members[i];
        is_complete &= !member->is_incomplete;
        if (!member->is_incomplete || member->rc != BASE_OK || has_change_for_pass(m, i))
            continue;
        cdci_survey_mark_unreachable(
            &m->survey, i, BASE_E_UNAVAILABLE,
            BASE_SLICE_LIT("later changes wait in memory because the disk of cdc_raw_directory is "
                           "full; read with a lower LIMIT and trim, or free space"));
        BASE_TRY(cdci_gaps_check_reachable(&m->cursor, &m->survey, err));
    }
    if (is_complete)
        cdci_gaps_note_progress(&m->cursor, &m->survey);
    return BASE_OK;
}

/* Establishes invariant 3. */
static int skip_redundant(struct cdci_merge *m, struct base_err *err)
{
    for (;;) {
        bool is_page_needed = false;
        for (size_t i = 0; i < m->source_count; i++) {
            struct source *s = &m->sources[i];
            while (s->has_head && is_redundant(m, &s->head))
                advance_source(s);
            is_page_needed |= needs_page(m, s);
        }
        if (!is_page_needed)
            return check_progress(m, err);
        BASE_TRY(fetch_pages(m, err));
    }
}

/* The state of load_window(). A change that was skipped is known to the consumer only through its
 * copy of the table, which has the change for certain only if a quorum of logs has it. The IDs of
 * such changes are therefore counted before they enter the window. */
struct window_load {
    uint64_t oldest, newest; /* positions */
    size_t next_source;
    struct skipped_id {
        struct base_uuid id;
        uint64_t log_key;
    } * skipped;
    size_t skipped_count, skipped_cap;
};

static int compare_skipped_ids(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(struct skipped_id));
}

static int add_recent_ids(struct cdci_merge *m, struct window_load *load, uint64_t log_key,
                          struct base_slice response)
{
    struct base_reader in = base_reader(response);
    int rc = BASE_OK;
    for (struct repl_log_recent_id recent; rc == BASE_OK && repl_log_recent_id_get(&in, &recent);) {
        if (recent.position > m->cursor.skipped_position)
            rc = cdci_id_window_add(&m->window, recent.id, load->newest);
        else if (load->skipped_count < SKIPPED_IDS_MAX &&
                 (rc = base_array_reserve((void **)&load->skipped, &load->skipped_cap,
                                          load->skipped_count + 1, sizeof *load->skipped)) ==
                     BASE_OK)
            load->skipped[load->skipped_count++] = (struct skipped_id){recent.id, log_key};
    }
    return rc;
}

static int add_skipped_ids(struct cdci_merge *m, struct window_load *load)
{
    if (load->skipped_count)
        qsort(load->skipped, load->skipped_count, sizeof *load->skipped, compare_skipped_ids);
    for (size_t i = 0, log_count = 0; i < load->skipped_count; i++) {
        const struct skipped_id *s = &load->skipped[i];
        if (i == 0 || !base_uuid_equal(s->id, s[-1].id))
            log_count = 1;
        else
            log_count += s->log_key != s[-1].log_key;
        if (log_count >= m->survey.quorum)
            BASE_TRY(cdci_id_window_add(&m->window, s->id, load->newest));
    }
    return BASE_OK;
}

/* Adds the recent IDs of up to ID_FETCHES_MAX further sources. A member that fails to return its
 * IDs only causes duplicates. */
static int fetch_recent_ids(struct cdci_merge *m, struct window_load *load, struct base_err *err)
{
    struct cdci_survey_calls batch = {0};
    while (load->next_source < m->source_count && batch.count < ID_FETCHES_MAX) {
        const struct source *s = &m->sources[load->next_source++];
        const uint64_t position = s->entry->position, span_ns = position - load->oldest;
        if (position <= load->oldest || !is_reachable(m, s))
            continue;

        const struct repl_log_request request = {
            .verb = REPL_LOG_RECENT_IDS,
            .log_id = s->log->info.id,
            .position = position,
            .window_ns = span_ns < CDCI_RECENT_IDS_NS ? span_ns : CDCI_RECENT_IDS_NS};
        cdci_survey_add_call(&m->survey, &batch, s->log->member, request, NULL);
    }

    int rc = cdci_survey_run_calls(&m->survey, &batch, err);
    for (size_t i = 0; rc == BASE_OK && i < batch.count; i++) {
        const struct base_slice ids = base_buf_view(batch.calls[i].response);
        if (batch.calls[i].rc == BASE_OK && ids.len &&
            add_recent_ids(m, load, cdci_cursor_get_key(batch.requests[i].log_id), ids) != BASE_OK)
            rc = base_err_no_memory(err, NULL);
    }
    cdci_survey_calls_fini(&batch);
    return rc;
}

/* Loads the IDs that precede the cursor, unless there is nothing to compare them with. */
static int load_window(struct cdci_merge *m, struct base_err *err)
{
    uint64_t first_head = UINT64_MAX;
    m->has_window &= needs_window(m);

    for (size_t i = 0; i < m->source_count; i++)
        if (m->sources[i].has_head && m->sources[i].head.position < first_head)
            first_head = m->sources[i].head.position;
    if (m->has_window || !needs_window(m) || first_head == UINT64_MAX)
        return BASE_OK;

    /* A copy that a slow replica has yet to report may be older than every head. */
    struct window_load load = {
        .oldest = first_head > CDCI_RECENT_IDS_NS ? first_head - CDCI_RECENT_IDS_NS : 0,
        .newest = first_head};
    int rc = BASE_OK;
    while (rc == BASE_OK && load.next_source < m->source_count)
        rc = fetch_recent_ids(m, &load, err);

    if (rc == BASE_OK && add_skipped_ids(m, &load) != BASE_OK)
        rc = base_err_no_memory(err, NULL);
    free(load.skipped);
    m->has_window = rc == BASE_OK;
    return rc;
}

/* Beginning a pass. */

static int reconcile_cursor(struct cdci_merge *m, struct base_err *err)
{
    struct cdci_feed_port *port = m->survey.port;
    return cdci_gaps_reconcile(&m->cursor, &m->survey, port->get_wall_ns(port), err);
}

static struct cdci_cursor_log *get_entry(const struct cdci_merge *m, size_t log)
{
    return cdci_cursor_find(&m->cursor, cdci_cursor_get_key(m->survey.logs[log].info.id));
}

/* Sets the goal of the pass to the latest end of any log. The members report their ends at
 * different moments, so one of them may have a write whose predecessor the others have not
 * reported. A second listing includes those predecessors, which the merge then puts first. */
static int set_goal(struct cdci_merge *m, struct base_err *err)
{
    bool has_unread = false;
    m->goal = 0;
    for (size_t i = 0; i < m->survey.log_count; i++) {
        const uint64_t end = m->survey.logs[i].info.end;
        has_unread |= get_entry(m, i)->position < end;
        m->goal = end > m->goal ? end : m->goal;
    }
    if (!has_unread || m->survey.cluster.member_count == 1)
        return BASE_OK;
    BASE_TRY(cdci_survey_list_logs(&m->survey, err));
    return reconcile_cursor(m, err);
}

static int open_sources(struct cdci_merge *m, struct base_err *err)
{
    BASE_ASSERT(!m->sources); /* the previous pass has ended */
    if (!(m->sources = calloc(m->survey.log_count + 1, sizeof *m->sources)))
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < m->survey.log_count; i++) {
        if (cdci_survey_is_copy(&m->survey, i))
            continue;
        struct source *s = &m->sources[m->source_count++];
        s->log = &m->survey.logs[i];
        s->entry = get_entry(m, i);
        s->page_bytes = FIRST_PAGE_BYTES;
        /* With a larger quorum, other logs have the changes that a restore has removed. */
        s->flags = m->cursor.quorum == 1 ? REPL_LOG_READ_VERIFY : 0;
        base_buf_init(&s->page, SIZE_MAX / 2);
        set_position(s, s->entry->position);
    }
    return BASE_OK;
}

static int begin_pass(struct cdci_merge *m, struct base_err *err)
{
    BASE_TRY(cdci_survey_take(&m->survey, err));
    BASE_TRY(reconcile_cursor(m, err));
    BASE_TRY(set_goal(m, err));
    BASE_TRY(open_sources(m, err));
    BASE_TRY(fetch_pages(m, err));
    BASE_TRY(load_window(m, err));
    m->is_in_pass = true;
    return skip_redundant(m, err);
}

/* Delivering changes. */

static bool is_partially_delivered(const struct cdci_merge *m, struct base_uuid id)
{
    return m->cursor.partial_events && base_uuid_equal(m->cursor.partial_id, id);
}

static bool precedes(const struct repl_log_change *a, const struct repl_log_change *b)
{
    if (a->truncated_epoch != b->truncated_epoch)
        return a->truncated_epoch < b->truncated_epoch;
    if ((a->kind == REPL_LOG_TRUNCATE) != (b->kind == REPL_LOG_TRUNCATE))
        return a->kind == REPL_LOG_TRUNCATE;
    return a->position < b->position;
}

/* Returns the source whose head comes next, or NULL if the pass is complete. */
static struct source *choose_source(struct cdci_merge *m)
{
    struct source *first = NULL;
    bool is_complete = true;
    for (size_t i = 0; i < m->source_count; i++) {
        struct source *s = &m->sources[i];
        if (!s->has_head)
            continue;
        if (is_partially_delivered(m, s->head.id))
            return s;
        is_complete &= s->head.position > m->goal;
        if (!first || precedes(&s->head, &first->head))
            first = s;
    }
    return is_complete ? NULL : first;
}

/* Returns the TRUNCATE that precedes `next`. A log that was created later does not have it. */
static struct repl_log_change make_truncate(const struct repl_log_change *next)
{
    const uint64_t epoch = next->truncated_epoch;
    const struct lsm_change change = {
        .kind = LSM_CHANGE_TRUNCATE, .truncated_epoch = epoch, .epoch = epoch};
    return (struct repl_log_change){.kind = REPL_LOG_TRUNCATE,
                                    .id = lsm_change_get_id(&change),
                                    .position = next->position,
                                    .truncated_epoch = epoch,
                                    .epoch = epoch};
}

/* Makes the source's head the current change, or the TRUNCATE that is missing before it. */
static int deliver_head(struct cdci_merge *m, struct source *s, struct cdc_change *out,
                        struct base_err *err)
{
    static const enum cdc_change_kind kinds[] = {[REPL_LOG_MUTATION] = CDC_CHANGE_MUTATION,
                                                 [REPL_LOG_TRUNCATE] = CDC_CHANGE_TRUNCATE,
                                                 [REPL_LOG_SCHEMA] = CDC_CHANGE_SCHEMA};
    struct cdci_cursor *cursor = &m->cursor;
    BASE_ASSERT(s->has_head);

    const bool lacks_truncate = cursor->has_delivered && s->head.kind != REPL_LOG_TRUNCATE &&
                                s->head.truncated_epoch > cursor->truncated_epoch;
    const struct repl_log_change change = lacks_truncate ? make_truncate(&s->head) : s->head;

    base_buf_reset(&m->change_bytes);
    if (cdci_cursor_copy(&m->before, cursor) != BASE_OK ||
        base_buf_put_slice(&m->change_bytes, change.bytes) != BASE_OK ||
        (change.kind == REPL_LOG_MUTATION && needs_window(m) &&
         cdci_id_window_add(&m->window, change.id, change.position) != BASE_OK))
        return base_err_no_memory(err, NULL);

    *out = (struct cdc_change){
        .kind = kinds[change.kind],
        .id = change.id,
        .captured_us = (int64_t)(change.position / 1000),
        .epoch = change.epoch,
        .truncated_epoch = change.truncated_epoch,
        .bytes = base_buf_view(&m->change_bytes),
        .events_delivered = is_partially_delivered(m, change.id) ? cursor->partial_events : 0,
    };

    m->has_change = true;
    m->change_id = change.id;
    cursor->has_delivered = true;
    cursor->partial_events = 0;
    if (change.truncated_epoch > cursor->truncated_epoch)
        cursor->truncated_epoch = change.truncated_epoch;
    if (change.kind == REPL_LOG_SCHEMA) {
        cursor->schema_epoch = change.epoch;
        cursor->definition_hash = hash_definition(&change);
    }

    if (!lacks_truncate)
        advance_source(s);
    /* The change is delivered regardless. The next pass meets the error again. */
    if (skip_redundant(m, NULL) != BASE_OK)
        end_pass(m);
    return BASE_OK;
}

static int fetch_change(struct cdci_merge *m, struct cdc_change *out, struct base_err *err)
{
    int rc = m->is_in_pass ? BASE_OK : begin_pass(m, err);
    while (rc == BASE_OK) {
        struct source *s = choose_source(m);
        if (!s)
            break;
        if (!s->head.is_omitted)
            return deliver_head(m, s, out, err);
        s->has_head = false;
        s->flags = REPL_LOG_READ_LARGE;
        rc = skip_redundant(m, err);
    }
    end_pass(m);
    return rc;
}

int cdci_merge_next(struct cdci_merge *m, struct cdc_change *change, struct base_err *err)
{
    *change = (struct cdc_change){.kind = CDC_CHANGE_END};
    m->has_change = false;
    int rc = fetch_change(m, change, err);
    /* The oldest changes may be discarded while a new consumer is looking for them. */
    for (int i = 0; rc == BASE_E_STALE && m->is_unpositioned && i < RESTARTS_MAX; i++) {
        cdci_cursor_fini(&m->cursor);
        base_err_clear(err);
        rc = fetch_change(m, change, err);
    }
    if (rc != BASE_OK)
        end_pass(m);
    m->is_unpositioned &= rc != BASE_OK;
    return rc;
}

int cdci_merge_skip_to_end(struct cdci_merge *m, uint64_t schema_epoch, struct base_err *err)
{
    struct cdci_cursor *cursor = &m->cursor;
    BASE_ASSERT(!m->is_in_pass);
    cdci_cursor_fini(cursor);

    struct cdci_feed_port *port = m->survey.port;
    BASE_TRY(cdci_survey_take(&m->survey, err));
    BASE_TRY(cdci_gaps_start(cursor, &m->survey, true, port->get_wall_ns(port), err));

    for (size_t i = 0; i < m->survey.log_count; i++) {
        struct source s = {.log = &m->survey.logs[i], .entry = get_entry(m, i)};
        const struct repl_log_info *log = &s.log->info;
        if (!cdci_survey_is_copy(&m->survey, i))
            set_position(&s, log->end);
        if (log->end > cursor->skipped_position)
            cursor->skipped_position = log->end;
        if (log->truncated_epoch > cursor->truncated_epoch)
            cursor->truncated_epoch = log->truncated_epoch;
    }

    cursor->has_delivered = true;
    cursor->schema_epoch = schema_epoch;
    m->is_unpositioned = false;
    return BASE_OK;
}

int cdci_merge_put_cursor(const struct cdci_merge *m, uint64_t events_delivered,
                          struct base_buf *out)
{
    if (!m->has_change || events_delivered == UINT64_MAX)
        return cdci_cursor_encode(&m->cursor, m->survey.table_id, out);
    struct cdci_cursor partial = m->before;
    partial.partial_id = m->change_id;
    partial.partial_events = events_delivered;
    return cdci_cursor_encode(&partial, m->survey.table_id, out);
}

int cdci_merge_open(struct cdci_feed_port *port, struct base_uuid table_id,
                    struct base_slice cursor, struct cdci_merge **out, struct base_err *err)
{
    struct cdci_merge *m = calloc(1, sizeof *m);
    *out = NULL;
    if (!m)
        return base_err_no_memory(err, NULL);
    cdci_survey_init(&m->survey, port, table_id);
    base_buf_init(&m->change_bytes, SIZE_MAX / 2);
    m->is_unpositioned = !cursor.len;
    const int rc = cdci_cursor_decode(cursor, table_id, &m->cursor, err);
    if (rc == BASE_OK)
        *out = m;
    else
        cdci_merge_close(m);
    return rc;
}

void cdci_merge_close(struct cdci_merge *m)
{
    if (!m)
        return;
    end_pass(m);
    cdci_survey_fini(&m->survey);
    cdci_cursor_fini(&m->cursor);
    cdci_cursor_fini(&m->before);
    cdci_id_window_fini(&m->window);
    base_buf_fini(&m->change_bytes);
    free(m);
}
