/* Memoization and batched key access for the inner side of a nested-loop join (lookups.h).
 *
 * 1. A result or a prefetched read is found by its whole read command. A wrong prediction can
 *    therefore waste a read, but cannot change a row.
 * 2. A prefetched read is an ordinary read that was opened early. Its rows are recorded for COMMIT,
 *    and its error is reported, only when SQLite asks for it.
 * 3. Nothing outlives a change of node_get_read_version(), of the transaction or of the schema. A
 *    remembered row is thus always one whose first read is still on record.
 * 4. Without a snapshot, a result that could lack a new row serves only the outer rows that had
 *    arrived before it was requested. A child that was written after its parent so finds it.
 * 5. Each guess spends credit, and each one that is used earns more. That bounds the wasted reads
 *    by a multiple of the useful ones. */
#include "vtab/read/lookups.h"

#include "base/checksum.h"
#include "base/container/hash_table.h"
#include "model/type/key.h"
#include "vtab/connection/txn.h"
#include "vtab/search/search.h"

#define MEMORY_MAX ((size_t)8 << 20)        /* for all results of a cursor */
#define SMALL_RESULT_MAX ((size_t)32 << 10) /* see struct vtabi_result */
#define GROUP_BYTES_MAX ((size_t)2 << 20)   /* the expected size of a group's first pages */
#define SMALL_PAGE_BYTES 4096               /* a larger page costs more than its round trip */
#define KEY_BYTES_MAX 8192                  /* a longer command is executed as usual */
#define PARTS_MAX 16                        /* so is a longer IN, which has its own groups */
#define INDEX_GROUP_MAX 32                  /* each lookup in an index may involve every node */
#define ROWS_PER_LISTED_KEY 32              /* more, on average, make a list too wasteful */
#define ROWS_PER_GUESS 32                   /* outer rows that a forecast may examine */

/* Credit. Every lookup that misses earns 1, so that prefetching is eventually tried again. */
enum { GUESS_COST = 8, GUESSES_MIN = 4, CREDIT_MAX = 4 * NODE_GROUPED_READS_MAX * GUESS_COST };

struct vtabi_saved_row {
    struct vtabi_saved_row *next;
    struct model_live_row live;
};

/* The first rows of a read, as far as SQLite has fetched them. Copying must not slow a read that is
 * never repeated, so the first attempt gives up at a batch or at SMALL_RESULT_MAX. */
struct vtabi_result {
    struct base_hash_entry entry;
    struct base_slice key;
    struct vtabi_saved_row *first;
    bool is_complete;
    enum { FIRST_ATTEMPT, SECOND_ATTEMPT, TOO_LARGE } stage;
    size_t size_bytes, size_bytes_max;
    uint64_t requested_at, received_at; /* see node_get_read_clock() */
};

struct prefetch {
    uint64_t hash;
    struct base_slice key; /* empty once the cursor has taken the read */
    struct model_read *cmd;
    struct node_read *read;               /* NULL if it has not been opened */
    struct vtabi_saved_row *first, *last; /* the result of fetch_list(), which has no read */
};

struct vtabi_lookups {
    uint64_t version, trail_version; /* under which the reads were made (rule 3) */
    int mode;
    struct base_arena arena;
    struct base_hash_table results;
    size_t abandoned_count; /* of the attempts to copy them */
    struct base_buf key;    /* of the command that is being looked up */
    uint64_t hash;

    /* The latest group. Its guesses begin at `first_guess`, and those from `next` on come after the
     * latest one that was used. The arena has the keys and the commands. */
    struct prefetch group[NODE_GROUPED_READS_MAX];
    size_t count, first_guess, next;
    struct base_arena group_arena;
    uint64_t requested_at, received_at;
    size_t page_bytes; /* the average size of its first pages */
    bool has_strayed;  /* the previous lookup was not predicted */
    bool avoids_lists; /* fetch_list() has failed, or met large partitions */

    int credit;
    /* The number of unused guesses less that of used ones, with more weight on recent groups.
     * If it was positive before this group, further tables are not prefetched for its rows. */
    int waste;
    bool is_doubtful;
    struct vtabi_forecast forecast;
};

static void discard_group(struct cursor *c)
{
    struct vtabi_lookups *l = c->lookups;
    for (; l->count; l->count--)
        vtabi_site_release_read(c->site, l->group[l->count - 1].read);
    l->next = 0;
    base_arena_reset(&l->group_arena);
}

void vtabi_lookups_free(struct cursor *c)
{
    struct vtabi_lookups *l = c->lookups;
    discard_group(c);
    vtabi_forecast_fini(&l->forecast, c->site->host);
    base_arena_fini(&l->group_arena);
    base_arena_fini(&l->arena);
    base_buf_fini(&l->key);
    free(l);
    c->lookups = NULL;
}

/* Validity. */

static bool has_changed(const struct cursor *c)
{
    return c->lookups->version != node_get_read_version(c->site->session, c->binding->table);
}

/* Enforces rule 3 and the limit on memory. The cursor has no open part. */
static void discard_outdated(struct cursor *c)
{
    struct vtabi_lookups *l = c->lookups;
    vtabi_txn_discard_ended_reads(c->site->host);
    const int mode = sqlite3_get_autocommit(c->site->host->db) << 2 | c->route.has_snapshot << 1 |
                     c->cmd.prefers_own_writes;
    if (has_changed(c) || mode != l->mode)
        discard_group(c);
    else if (l->trail_version == node_trail_get_version(c->execution.trail) &&
             l->arena.size_bytes < MEMORY_MAX)
        return;

    base_arena_reset(&l->arena);
    l->results = (struct base_hash_table){.arena = &l->arena};
    l->version = node_get_read_version(c->site->session, c->binding->table);
    l->trail_version = node_trail_get_version(c->execution.trail);
    l->abandoned_count = 0;
    l->mode = mode;
}

uint64_t vtabi_lookups_get_arrival(const struct cursor *c)
{
    const struct part_read *part = c->part;
    if (!part)
        return c->execution.ranked_at;
    return part->read ? node_read_get_arrival(part->read) : part->result->received_at;
}

/* Tests rule 4. If the source of the arguments is unknown, any cursor may be the outer one. */
static bool is_after_outer_row(const struct cursor *c, uint64_t requested_at)
{
    const uint64_t source = c->lookups->forecast.source_plan_id;
    for (const struct cursor *o = c->site->host->cursors; o && !c->route.has_snapshot;
         o = o->next_open)
        if (vtabi_cursor_may_drive(o, c) && o->site == c->site &&
            (!source || o->plan.id == source) && vtabi_lookups_get_arrival(o) > requested_at)
            return false;
    return true;
}

/* Returns true if the result, which may be NULL, can stand for the start of a read. */
static bool is_usable(const struct cursor *c, const struct vtabi_result *r)
{
    if (r && r->first && vtabi_cursor_looks_up_rows(c) && c->request.range_count <= 1)
        return true;
    return r && (r->first || r->is_complete) && is_after_outer_row(c, r->requested_at);
}

/* Finding a command. */

/* Encodes all that can differ between the commands of a cursor. Returns false if it cannot. */
static bool set_key(struct cursor *c, const struct model_read *cmd)
{
    struct base_buf *key = &c->lookups->key;
    const uint64_t head[] = {c->plan.id, cmd->row_limit,
                             cmd->slices.count << 16 |
                                 (uint16_t)(c->route.consistency << 1 | cmd->reversed)};
    base_buf_reset(key);
    base_buf_add(key, head, sizeof head);
    base_buf_add_bytes(key, cmd->pkey);

    for (size_t i = 0; i < cmd->slices.count; i++) {
        base_buf_add_bytes(key, cmd->slices.ranges[i].lo);
        base_buf_add_bytes(key, cmd->slices.ranges[i].hi);
    }
    for (size_t i = 0; i < cmd->filter_count; i++) {
        base_buf_add_varint(key, (uint64_t)cmd->filters[i].column << 8 | cmd->filters[i].op);
        base_buf_add_bytes(key, cmd->filters[i].operand);
    }

    c->lookups->hash = base_checksum(key->data, key->len);
    return base_buf_end(key) == BASE_OK && !cmd->row_keys.len && !cmd->rank;
}

static struct vtabi_result *find_result(const struct vtabi_lookups *l)
{
    BASE_HASH_FOREACH_MATCH (struct vtabi_result, r, &l->results, l->hash, entry)
        if (base_slice_equal(r->key, base_buf_view(&l->key)))
            return r;
    return NULL;
}

static struct prefetch *find_prefetch(const struct cursor *c)
{
    struct vtabi_lookups *l = c->lookups;
    for (struct prefetch *p = l->group; p < l->group + l->count; p++)
        if (p->hash == l->hash && base_slice_equal(p->key, base_buf_view(&l->key)))
            return is_after_outer_row(c, l->requested_at) ? p : NULL;
    return NULL;
}

/* Prefetching. */

/* Makes *bytes point to a copy in the arena. Returns false if memory is exhausted. */
static bool retain(struct base_arena *arena, struct base_slice *bytes)
{
    return !bytes->len || base_arena_copy(arena, *bytes, bytes) == BASE_OK;
}

static bool retain_row(struct base_arena *arena, struct model_live_row *row)
{
    return retain(arena, &row->pkey) && retain(arena, &row->static_row) &&
           retain(arena, &row->ckey) && retain(arena, &row->row);
}

/* Returns NULL if memory is exhausted. */
static struct vtabi_saved_row *copy_row(struct base_arena *arena, const struct model_live_row *live)
{
    struct vtabi_saved_row *saved = base_arena_alloc(arena, sizeof *saved);
    if (saved)
        *saved = (struct vtabi_saved_row){.live = *live};
    return saved && retain_row(arena, &saved->live) ? saved : NULL;
}

/* Returns a copy that does not depend on xFilter's arguments, or NULL if memory is exhausted. */
static struct model_read *copy_command(struct base_arena *arena, const struct model_read *from)
{
    struct model_read *cmd = base_arena_alloc(arena, sizeof *cmd);
    struct model_range *ranges = base_arena_alloc(arena, from->slices.count * sizeof *ranges);
    struct model_filter *filters = base_arena_alloc(arena, from->filter_count * sizeof *filters);
    if (!cmd || !ranges || !filters)
        return NULL;
    *cmd = *from;
    cmd->slices.ranges = ranges;
    cmd->filters = filters;
    cmd->values = false;

    bool is_copied = retain(arena, &cmd->pkey);
    for (size_t i = 0; i < cmd->slices.count; i++) {
        ranges[i] = from->slices.ranges[i];
        is_copied &= retain(arena, &ranges[i].lo) && retain(arena, &ranges[i].hi);
    }
    for (size_t i = 0; i < cmd->filter_count; i++) {
        filters[i] = from->filters[i];
        is_copied &= retain(arena, &filters[i].operand);
    }
    return is_copied ? cmd : NULL;
}

/* Adds the commands of the prepared scan to the group, unless their results are known. */
static void add_commands(struct cursor *c)
{
    struct vtabi_lookups *l = c->lookups;
    struct part_read part;
    size_t position = 0;
    while (l->count < BASE_COUNT(l->group) && c->reader->next_command(c, &position, &part)) {
        if (!set_key(c, &part.cmd) || is_usable(c, find_result(l)) || find_prefetch(c))
            continue;
        struct prefetch p = {l->hash, base_buf_view(&l->key),
                             .cmd = copy_command(&l->group_arena, &part.cmd)};
        if (p.cmd && retain(&l->group_arena, &p.key))
            l->group[l->count++] = p;
    }
}

/* Opens the reads of the group, and waits for their first pages, so that none keeps a connection.
 * Returns only an error of the current lookup. */
static int fetch_group(struct cursor *c, struct base_err *err)
{
    struct vtabi_lookups *l = c->lookups;
    size_t opened = 0, size_bytes = 0;
    int rc = BASE_OK;

    node_read_group_begin(c->site->session);
    while (opened < l->count &&
           (rc = vtabi_cursor_open_read(c, l->group[opened].cmd, &l->group[opened].read, err)) ==
               BASE_OK)
        opened++;
    node_read_group_end(c->site->session);

    /* The reads after a failed one are dropped, because each might wait for its own timeout. So are
     * those for which no memory is left. */
    size_t len = 1;
    for (l->count = 0; l->count < opened && len && size_bytes < MEMORY_MAX; size_bytes += len)
        len = node_read_await(l->group[l->count++].read);
    for (size_t i = l->count; i < opened; i++)
        vtabi_site_release_read(c->site, l->group[i].read);
    l->page_bytes = size_bytes / (opened ? l->count : 1);

    /* After a conflict the session may have given up its snapshot, so that cannot be ignored. */
    if (opened < l->first_guess || rc == BASE_E_CONFLICT)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

/* Over plain CQL, one SELECT can fetch many partitions if their key has one column. The cursor
 * notes the values for COMMIT itself there, so rule 2 holds. */
static bool uses_list(const struct cursor *c)
{
    const struct model_table *table = c->binding->table;
    return c->plan.kind == VTABI_PLAN_PARTITION && !table->static_count &&
           !c->lookups->avoids_lists && c->lookups->page_bytes <= SMALL_PAGE_BYTES &&
           node_keys_per_read(c->site->session, table, NODE_GROUPED_READS_MAX) > 1;
}

static int compare_keys(const void *a, const void *b)
{
    return base_slice_compare((*(struct prefetch *const *)a)->cmd->pkey,
                              (*(struct prefetch *const *)b)->cmd->pkey);
}

/* Returns the one slice that all reads of the group have, or else the whole partition. */
static struct model_slices get_common_slice(const struct vtabi_lookups *l)
{
    static const struct model_range all = {0};
    const struct model_range *first = l->group[0].cmd->slices.ranges;
    for (const struct prefetch *p = l->group; p < l->group + l->count; p++)
        if (p->cmd->slices.count != 1 || !base_slice_equal(p->cmd->slices.ranges->lo, first->lo) ||
            !base_slice_equal(p->cmd->slices.ranges->hi, first->hi))
            return (struct model_slices){&all, 1};
    return l->group[0].cmd->slices;
}

/* Adds a row, which follows the earlier ones, to the result of `p` if that selects it. Returns
 * false if the group has no memory left. */
static bool add_listed_row(struct base_arena *arena, struct prefetch *p,
                           const struct model_live_row *row)
{
    if (!model_slices_contain(&p->cmd->slices, row->ckey))
        return true;
    struct vtabi_saved_row *saved = arena->size_bytes < MEMORY_MAX ? copy_row(arena, row) : NULL;
    if (!saved)
        return false;

    if (p->cmd->reversed || !p->first) {
        saved->next = p->first;
        p->first = p->last = saved;
    } else {
        p->last = p->last->next = saved;
    }
    return true;
}

/* Fetches the rows of the group with one read. After a failure the group is empty. */
static void fetch_list(struct cursor *c)
{
    struct vtabi_lookups *l = c->lookups;
    struct prefetch *sorted[NODE_GROUPED_READS_MAX];
    for (size_t i = 0; i < l->count; i++)
        sorted[i] = &l->group[i];
    qsort(sorted, l->count, sizeof *sorted, compare_keys);

    struct base_buf keys;
    base_buf_init_in_arena(&keys, &l->group_arena, GROUP_BYTES_MAX);
    for (size_t i = 0; i < l->count; i++) {
        if (i && compare_keys(&sorted[i - 1], &sorted[i]) == 0)
            continue;
        base_buf_add_bytes(&keys, sorted[i]->cmd->pkey);
        base_buf_add_u8(&keys, 0);
    }

    struct model_read cmd = c->cmd;
    struct node_read *read = NULL;
    struct model_live_row row = {0};
    struct base_err err = {0};
    cmd.row_keys = base_buf_view(&keys);
    cmd.slices = get_common_slice(l);
    cmd.row_limit = ROWS_PER_LISTED_KEY * l->count;
    cmd.filter_count = 0;
    cmd.reversed = cmd.values = false;
    bool is_ok =
        base_buf_end(&keys) == BASE_OK && vtabi_cursor_open_read(c, &cmd, &read, &err) == BASE_OK;

    for (size_t i = 0, row_count = 0;
         is_ok && (is_ok = node_read_next(read, &row, &err) == BASE_OK) && row.pkey.len;) {
        is_ok = ++row_count < cmd.row_limit;
        while (i < l->count && base_slice_compare(sorted[i]->cmd->pkey, row.pkey) < 0)
            i++;
        for (size_t k = i;
             is_ok && k < l->count && base_slice_equal(sorted[k]->cmd->pkey, row.pkey); k++)
            is_ok = add_listed_row(&l->group_arena, sorted[k], &row);
    }

    vtabi_site_release_read(c->site, read);
    l->page_bytes = l->group_arena.size_bytes / NODE_GROUPED_READS_MAX;
    l->received_at = node_get_read_clock(c->site->session);
    l->avoids_lists = !is_ok;
    if (!is_ok)
        l->count = 0;
}

/* Returns how many reads the next group may have. */
static size_t choose_group_size(const struct cursor *c)
{
    const struct vtabi_lookups *l = c->lookups;
    size_t size = c->plan.kind == VTABI_PLAN_SCAN ? INDEX_GROUP_MAX : NODE_GROUPED_READS_MAX;
    if (node_is_cql_only(c->site->node) && !uses_list(c)) /* each read needs a connection */
        size = node_max_concurrent_reads(c->site->session);
    if (l->page_bytes > GROUP_BYTES_MAX / size)
        size = 1 + GROUP_BYTES_MAX / l->page_bytes;

    const size_t affordable = 1 + (size_t)l->credit / GUESS_COST;
    return size < affordable ? size : affordable;
}

/* Returns the credit that a used guess earns, which reflects what a group saves. */
static int get_reward(const struct cursor *c)
{
    if (c->lookups->page_bytes > SMALL_PAGE_BYTES || c->plan.kind == VTABI_PLAN_SCAN)
        return 2 * GUESS_COST;
    return (c->route.has_snapshot || (node_is_cql_only(c->site->node) && !uses_list(c)) ? 3 : 4) *
           GUESS_COST;
}

/* Fetches the prepared scan together with the predicted ones, if that seems worthwhile. */
static int prefetch(struct cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct vtabi_lookups *l = c->lookups;
    struct vtabi_forecast *f = &l->forecast;
    l->credit = l->credit < CREDIT_MAX ? l->credit + 1 : CREDIT_MAX;
    if (l->credit < GUESSES_MIN * GUESS_COST) {
        f->prefers_history |= f->is_from_source;
        f->position = f->coming.len;
        l->is_doubtful = true;
        return BASE_OK;
    }

    /* One stray lookup, as for a row that the transaction has inserted, does not end a group. */
    const size_t size = choose_group_size(c);
    f->work = 0;
    const bool is_predicted = vtabi_forecast_seek(f);
    l->has_strayed = !is_predicted && !l->has_strayed && l->next < l->count;
    if (l->has_strayed)
        return BASE_OK;

    discard_group(c);
    if (!is_predicted || f->position == f->coming.len)
        vtabi_forecast_renew(f, c, size * ROWS_PER_GUESS);
    l->requested_at = node_get_read_clock(c->site->session);
    add_commands(c);
    l->first_guess = l->count;

    /* A guess passes through the same conversions and checks as a real lookup. */
    const int consistency = c->route.consistency;
    sqlite3_value *guess[VTABI_LOOKUP_ARGUMENTS_MAX];
    for (int i = 0; i < argc; i++)
        guess[i] = argv[i];
    for (size_t at = f->position;
         l->count < size && vtabi_forecast_next(f, c->site->host, &at, guess);)
        if (vtabi_cursor_prepare(c, argc, guess, err) == BASE_OK &&
            c->route.consistency == consistency)
            add_commands(c);
    base_err_clear(err);
    BASE_TRY(vtabi_cursor_prepare(c, argc, argv, err));

    const int guess_count = (int)(l->count - l->first_guess);
    l->credit -= guess_count * GUESS_COST;
    l->is_doubtful = l->waste > 0;
    l->waste = l->waste / 2 + guess_count;

    if (!guess_count) {
        l->credit -= 2 + (int)(f->work / GUESS_COST); /* such a search must not be repeated often */
        l->count = 0;
    } else if (uses_list(c)) {
        fetch_list(c);
    } else {
        return fetch_group(c, err);
    }
    return BASE_OK;
}

int vtabi_lookups_begin(struct cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    if (c->plan.kind == VTABI_PLAN_KEY || (c->ranked && !vtabi_ranked_is_small_lookup(c)) ||
        c->search || c->request.part_count > PARTS_MAX || argc > VTABI_LOOKUP_ARGUMENTS_MAX ||
        !node_may_reuse_reads(c->site->session, c->binding->table))
        return BASE_OK;

    struct vtabi_lookups *l = c->lookups;
    if (!l) {
        if (!(l = c->lookups = calloc(1, sizeof *l)))
            return base_err_no_memory(err, NULL);
        base_arena_init(&l->arena);
        base_arena_init(&l->group_arena);
        base_buf_init(&l->key, KEY_BYTES_MAX);
        vtabi_forecast_init(&l->forecast);
        l->results.arena = &l->arena;
        l->credit = GUESSES_MIN * GUESS_COST + GUESS_COST / 2;
    }
    discard_outdated(c);

    struct part_read part;
    const bool is_new = !c->plan.is_full_scan && c->reader->next_command(c, &(size_t){0}, &part) &&
                        set_key(c, &part.cmd) && !is_usable(c, find_result(l));
    if (is_new)
        vtabi_forecast_observe(&l->forecast, c->plan.id, argc, argv);
    if (is_new && !find_prefetch(c))
        BASE_TRY(prefetch(c, argc, argv, err));

    c->run.uses_lookups = true;
    return BASE_OK;
}

/* Reading. */

/* Returns an empty result for the current key, or NULL if memory is exhausted. */
static struct vtabi_result *add_result(struct vtabi_lookups *l)
{
    struct vtabi_result *r = base_arena_zalloc(&l->arena, sizeof *r);
    if (!r || base_arena_copy(&l->arena, base_buf_view(&l->key), &r->key) != BASE_OK)
        return NULL;

    r->size_bytes_max = SMALL_RESULT_MAX;
    base_hash_insert(&l->results, &r->entry, l->hash);
    return r;
}

int vtabi_lookups_open(struct cursor *c, struct part_read *part, struct base_err *err)
{
    struct vtabi_lookups *l = c->lookups;
    if (has_changed(c) || !set_key(c, &part->cmd))
        return vtabi_cursor_open_read(c, &part->cmd, &part->read, err);

    struct vtabi_result *r = part->result = find_result(l);
    part->read = NULL;
    part->last = NULL;
    if (is_usable(c, r))
        return BASE_OK;
    if (!r && !(r = add_result(l)))
        return base_err_no_memory(err, NULL);

    struct prefetch *p = find_prefetch(c);
    r->first = NULL;
    r->is_complete = false;

    /* If most results are large, the first attempt begins at its limit. */
    const bool expects_large =
        2 * l->abandoned_count > l->results.count && r->stage == FIRST_ATTEMPT;
    r->size_bytes = expects_large ? SMALL_RESULT_MAX : 0;
    r->requested_at = p ? l->requested_at : node_get_read_clock(c->site->session);
    part->result = r->stage == TOO_LARGE ? NULL : r;
    part->cmd.values &= r->stage != SECOND_ATTEMPT;
    if (!p)
        return vtabi_cursor_open_read(c, &part->cmd, &part->read, err);

    if (!(part->read = p->read)) {
        struct vtabi_saved_row **tail = &r->first;
        for (const struct vtabi_saved_row *at = p->first; at; at = at->next, tail = &(*tail)->next)
            if (!(*tail = copy_row(&l->arena, &at->live)))
                return base_err_no_memory(err, NULL);
        r->is_complete = true;
        r->received_at = l->received_at;
        part->result = r;
    }

    *p = (struct prefetch){0};
    l->next = (size_t)(p - l->group) + 1;
    l->has_strayed = false;
    if (l->next > l->first_guess) {
        l->credit += get_reward(c);
        l->waste -= 2;
    }
    return BASE_OK;
}

/* Returns the link to the saved row that follows the part's current one. */
static struct vtabi_saved_row **get_tail(const struct part_read *part)
{
    return part->last ? &part->last->next : &part->result->first;
}

/* Appends a row to the part's result, or else empties the result and leaves it. */
static void save_row(struct cursor *c, struct part_read *part, const struct model_live_row *live)
{
    struct base_arena *arena = &c->lookups->arena;
    struct vtabi_result *r = part->result;
    struct vtabi_saved_row *saved;
    const bool is_encoded = !c->row.vectors.count && !live->values;
    r->size_bytes +=
        sizeof *saved + live->pkey.len + live->static_row.len + live->ckey.len + live->row.len;

    if (is_encoded && r->size_bytes <= r->size_bytes_max && arena->size_bytes < 2 * MEMORY_MAX &&
        (saved = copy_row(arena, live))) {
        *get_tail(part) = saved;
        part->last = saved;
        return;
    }

    /* Batches from the owner of a store are faster than many saved rows. */
    if (!c->row.vectors.count || !c->route.has_snapshot)
        r->size_bytes_max = MEMORY_MAX / 2;
    r->stage = r->stage == FIRST_ATTEMPT ? SECOND_ATTEMPT : TOO_LARGE;
    c->lookups->abandoned_count++;
    r->first = NULL;
    part->result = NULL;
}

/* Returns true if row `a` comes after row `b` in the cursor's reads. */
static bool follows(const struct cursor *c, const struct model_live_row *a,
                    const struct model_live_row *b)
{
    const int order = base_slice_compare(a->pkey, b->pkey);
    return (order ? order : base_slice_compare(a->ckey, b->ckey) * (c->cmd.reversed ? -1 : 1)) > 0;
}

/* Continues a part with a real read, from the row after the saved one that it has returned last. */
static int resume(struct cursor *c, struct part_read *part, struct model_live_row *live,
                  struct base_err *err)
{
    *get_tail(part) = NULL;
    part->result->is_complete = part->cmd.values = false;
    part->cmd.row_limit = UINT64_MAX; /* there may be new rows to skip */
    BASE_TRY(vtabi_cursor_open_read(c, &part->cmd, &part->read, err));

    do
        BASE_TRY(node_read_next(part->read, live, err));
    while (live->pkey.len && part->last && !follows(c, live, &part->last->live));
    return BASE_OK;
}

int vtabi_lookups_next(struct cursor *c, struct part_read *part, struct model_live_row *live,
                       struct base_err *err)
{
    struct vtabi_result *r = part->result;
    struct vtabi_saved_row *next = *get_tail(part);
    const bool takes_batches =
        c->run.accepts_batches && r->stage == FIRST_ATTEMPT && r->size_bytes > SMALL_PAGE_BYTES;

    if (part->read) {
        BASE_TRY(
            node_read_next_or_batch(part->read, live, takes_batches ? &c->row.vectors : NULL, err));
    } else if (next ? has_changed(c) : !r->is_complete) {
        BASE_TRY(resume(c, part, live, err));
    } else {
        *live = next ? next->live : (struct model_live_row){0};
        part->last = next;
        return BASE_OK;
    }

    r->received_at = node_read_get_arrival(part->read);
    r->is_complete = !live->pkey.len;
    if (live->pkey.len)
        save_row(c, part, live);
    return BASE_OK;
}

/* The coming rows of an outer cursor. */

uint32_t vtabi_lookups_get_varying(const struct cursor *c)
{
    return c->run.uses_lookups ? c->lookups->forecast.varying : 0;
}

struct peek {
    const struct cursor *cursor;
    struct model_live_row current; /* the rows up to this key are skipped, unless it is empty */
    node_peek_fn *visit;
    void *ctx;
    bool wants_more;
};

static bool pass_row(void *ctx, const struct model_live_row *row)
{
    struct peek *p = ctx;
    if (p->wants_more && (!p->current.pkey.len || follows(p->cursor, row, &p->current)))
        p->wants_more = p->visit(p->ctx, row);
    return p->wants_more;
}

void vtabi_lookups_peek(struct cursor *c, node_peek_fn *visit, void *ctx)
{
    struct peek p = {.cursor = c, .visit = visit, .ctx = ctx, .wants_more = true};
    if (c->ranked) {
        vtabi_ranked_peek(c->ranked, visit, ctx);
        return;
    }

    struct base_buf *key = &c->row.image;
    base_buf_reset(key);
    if (vtabi_row_put_key(&c->row, key, NULL) != BASE_OK)
        return;
    p.current.pkey = base_slice(key->data, model_pkey_len(base_buf_view(key)));
    p.current.ckey = base_slice(key->data + p.current.pkey.len, key->len - p.current.pkey.len);

    for (const struct part_read *part = c->part; p.wants_more && part;
         part = part->next, p.current.pkey.len = 0) {
        if (part->read && !node_read_peek(part->read, pass_row, &p))
            return; /* each further read might wait for its own timeout */

        const struct vtabi_saved_row *saved = part->read ? NULL : *get_tail(part);
        while (saved && pass_row(&p, &saved->live))
            saved = saved->next;
    }

    const struct vtabi_lookups *l = c->lookups;
    if (!l || l->is_doubtful)
        return;
    for (size_t i = l->next; p.wants_more && i < l->count; i++) {
        if (l->group[i].read)
            node_read_peek(l->group[i].read, pass_row, &p);
        for (const struct vtabi_saved_row *at = l->group[i].first; at && pass_row(&p, &at->live);)
            at = at->next;
    }
}
