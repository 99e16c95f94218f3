/* Join prefetching. The lookups that runahead.c predicts are read in batches. The batch size starts
 * small and doubles, so that a statement with a LIMIT wastes few reads. One batch is consumed while
 * the next is in flight.
 *
 * A lookup is the partition and clustering range that one xFilter call requests. Runahead is a
 * second execution of a running statement that predicts the lookups of a join (prefetch.h).
 *
 * 1. Prefetched rows are returned only for the lookup for which they were read.
 * 2. The connection must see its own writes, so a batch is discarded if the connection has written
 *    since the batch was requested.
 * 3. A batch holds at most BATCH_BYTES_MAX bytes of rows. The cursor reads larger partitions
 *    itself, row by row.
 * 4. No state outlives its statement: closing a cursor discards it. Where SQLite reopens a
 *    subquery's cursor for each row, cursor.c passes the state to the new cursor. */
#include "vtab/prefetch.h"

#include "base/schema/schema.h"

enum {
    READS_MAX = 16,            /* concurrent reads per batch */
    READ_LOOKUPS_MAX = 64,     /* lookups per read */
    BATCH_LOOKUPS_MAX = 1024,  /* lookups per batch */
    LIMIT_MAX = 16,            /* largest LIMIT for which partitions are read together */
    BATCH_BYTES_MAX = 4 << 20, /* bytes of rows */
    MISPREDICTIONS_MAX = 3,    /* prefetching stops after this many wrong predictions */
    /* A runahead predicts PREDICTIONS_FACTOR times the number of lookups so far, and at least
     * PREDICTIONS_MIN. */
    PREDICTIONS_MIN = 64,
    PREDICTIONS_FACTOR = 16,
    STEPS_MIN = 1000, /* rows that a runahead may always rescan */
    STEPS_PER_US = 2, /* approximate rate at which SQLite scans rows */
};

/* One lookup of a batch and the location of its rows. */
struct result {
    struct vtabi_lookup lookup;
    size_t at, end; /* byte offsets in the batch's `rows` */
    bool complete;  /* all rows of the lookup are stored; otherwise the cursor reads them itself */
};

struct batch {
    size_t first, count;    /* range of predicted lookups */
    struct result *results; /* sorted, one per distinct lookup */
    size_t result_count, cap;
    struct read {
        struct node_read *read;
        struct base_read cmd;
        struct base_buf row_keys;
        struct base_range ranges[READ_LOOKUPS_MAX];
        size_t first, count; /* range of `results` */
        bool open;
    } reads[READS_MAX];
    /* Each row is stored as a length-prefixed clustering key, row and static row, followed by their
     * total size as a le32. */
    struct base_buf rows;
    bool backwards;       /* rows are in clustering order but must be returned in reverse */
    uint64_t write_count; /* the host's write_count when the batch was requested */
    int consistency;
};

struct vtabi_prefetch {
    struct vtabi_lookups lookups; /* the predicted lookups */
    size_t next;                  /* index of the next expected lookup */
    bool ended;                   /* the predicted lookups are the statement's last */
    unsigned mispredictions;
    size_t window; /* most lookups in the next batch */
    /* `current_batch` is the batch being consumed and `next_batch` the one in flight. Both point
     * into `batches`. */
    struct batch batches[2], *current_batch, *next_batch;
    const struct result *result; /* the result being returned */
    struct base_reader rows;     /* the rows of `result` that have not been returned yet */
    int64_t last_lookup_us;      /* time of the latest lookup */
    uint64_t since_runahead_us, runahead_us; /* time since the latest runahead, and its duration */
};

static void batch_close(struct batch *batch)
{
    for (size_t i = 0; i < READS_MAX; i++) {
        if (batch->reads[i].open)
            node_read_close(batch->reads[i].read);
        batch->reads[i].open = false;
    }
    batch->count = 0;
}

static void discard_predictions(struct vtabi_prefetch *prefetch)
{
    batch_close(prefetch->current_batch);
    batch_close(prefetch->next_batch);
    prefetch->lookups.count = prefetch->next = 0;
    prefetch->ended = false;
}

void vtabi_prefetch_free(struct vtabi_prefetch *prefetch)
{
    if (!prefetch)
        return;
    discard_predictions(prefetch);
    for (size_t i = 0; i < BASE_COUNT(prefetch->batches); i++) {
        struct batch *batch = &prefetch->batches[i];
        for (size_t k = 0; k < READS_MAX; k++) {
            node_read_free(batch->reads[k].read);
            base_buf_fini(&batch->reads[k].row_keys);
        }
        free(batch->results);
        base_buf_fini(&batch->rows);
    }
    vtabi_lookups_fini(&prefetch->lookups);
    free(prefetch);
}

static struct vtabi_prefetch *prefetch_new(void)
{
    struct vtabi_prefetch *prefetch = calloc(1, sizeof *prefetch);
    if (!prefetch)
        return NULL;
    for (size_t i = 0; i < BASE_COUNT(prefetch->batches); i++) {
        base_buf_init(&prefetch->batches[i].rows, 2 * (size_t)BATCH_BYTES_MAX);
        for (size_t k = 0; k < READS_MAX; k++)
            base_buf_init(&prefetch->batches[i].reads[k].row_keys, VTABI_BUF_MAX);
    }
    prefetch->current_batch = &prefetch->batches[0];
    prefetch->next_batch = &prefetch->batches[1];
    prefetch->window = 2;
    return prefetch;
}

/* Issuing reads. */

static bool is_same_range(const struct base_range *a, const struct base_range *b)
{
    return base_slice_equal(a->lo, b->lo) && base_slice_equal(a->hi, b->hi);
}

/* Orders by clustering range and then by partition key, so that lookups of the same range are
 * adjacent. */
static int compare_results(const void *a, const void *b)
{
    const struct vtabi_lookup *x = &((const struct result *)a)->lookup;
    const struct vtabi_lookup *y = &((const struct result *)b)->lookup;
    int c = base_slice_compare(x->range.lo, y->range.lo);
    if (c == 0)
        c = base_slice_compare(x->range.hi, y->range.hi);
    return c ? c : base_slice_compare(x->pkey, y->pkey);
}

/* Fills the batch with one entry per distinct lookup, in sorted order. */
static int list_distinct_lookups(struct vtabi_prefetch *prefetch, struct batch *batch)
{
    void *results = batch->results;
    size_t n = 0, kept = 0;
    int rc = base_array_reserve(&results, &batch->cap, batch->count, sizeof *batch->results);
    batch->results = results;
    if (rc != BASE_OK)
        return rc;
    for (size_t i = 0; i < batch->count; i++) {
        struct vtabi_lookup lookup = vtabi_lookup_at(&prefetch->lookups, batch->first + i);
        if (lookup.pkey.len)
            batch->results[n++] = (struct result){.lookup = lookup};
    }
    if (n > 1)
        qsort(batch->results, n, sizeof *batch->results, compare_results);
    for (size_t i = 0; i < n; i++)
        if (kept == 0 || compare_results(&batch->results[kept - 1], &batch->results[i]) != 0)
            batch->results[kept++] = batch->results[i];
    batch->result_count = kept;
    return BASE_OK;
}

/* Returns true if the lookup selects a single row. */
static bool is_single_row_lookup(const struct result *result)
{
    const struct base_range *range = &result->lookup.range;
    return range->lo.len && base_slice_equal(range->lo, range->hi);
}

/* Returns how many of the batch's lookups, starting at `first`, one read can fetch. A read covers
 * either the same range of several partitions or several rows of one partition. */
static size_t count_combinable(const struct batch *batch,
                               const struct vtabi_filter_call *filter_call, size_t first)
{
    const struct result *group = &batch->results[first];
    size_t left = batch->result_count - first, n = 1;
    size_t keys = node_max_keys_per_read(filter_call->session, filter_call->schema);
    keys = keys < READ_LOOKUPS_MAX ? keys : READ_LOOKUPS_MAX;
    bool limited = filter_call->cmd->row_limit != UINT64_MAX;
    /* Reads with a LIMIT are combined only if it is small, and not in a write transaction, whose
     * buffered writes may hide some of the fetched rows. */
    if (limited &&
        (filter_call->cmd->row_limit > LIMIT_MAX || filter_call->table->link->joined_count))
        return 1;
    while (n < keys && n < left && is_same_range(&group[n].lookup.range, &group->lookup.range))
        n++;
    if (n > 1)
        return n; /* A read of several partitions has one range, so it cannot take other rows. */
    while (n < READ_LOOKUPS_MAX && n < left && !limited &&
           base_slice_equal(group[n].lookup.pkey, group->lookup.pkey) &&
           is_single_row_lookup(&group[n - 1]) && is_single_row_lookup(&group[n]))
        n++;
    return n;
}

/* Starts one read for `count` lookups, beginning at `first`. */
static int read_begin(struct batch *batch, struct read *read,
                      const struct vtabi_filter_call *filter_call, size_t first, size_t count,
                      struct base_err *err)
{
    const struct result *results = &batch->results[first];
    bool partitions =
        count > 1 && !base_slice_equal(results[0].lookup.pkey, results[1].lookup.pkey);
    int rc = BASE_OK;
    read->first = first;
    read->count = count;
    read->cmd = *filter_call->cmd;
    read->cmd.values = false; /* the batch stores rows in encoded form */
    read->cmd.reversed &= !batch->backwards;
    for (size_t i = 0; i < count; i++)
        read->ranges[i] = results[i].lookup.range;
    read->cmd.slices = (struct base_slices){read->ranges, partitions ? 1 : count};
    base_buf_reset(&read->row_keys);
    for (size_t i = 0; rc == BASE_OK && partitions && i < count; i++) {
        rc = base_buf_put_bytes(&read->row_keys, results[i].lookup.pkey);
        if (rc == BASE_OK)
            rc = base_buf_put_u8(&read->row_keys, 0); /* an empty ckey selects the partition */
    }
    if (rc != BASE_OK)
        return base_err_no_memory(err, "join");
    if (partitions) {
        read->cmd.row_keys = base_buf_view(&read->row_keys);
        read->cmd.partition_row_limit = read->cmd.row_limit;
        read->cmd.row_limit = UINT64_MAX;
    } else {
        read->cmd.pkey = results->lookup.pkey;
    }
    rc = node_read_open(filter_call->session, filter_call->schema, &read->cmd,
                        filter_call->consistency, &read->read, err);
    read->open = rc == BASE_OK;
    return rc;
}

/* Starts the reads for the predicted lookups from `first` on. The batch covers up to `window`
 * lookups, and shrinks until it needs no more concurrent reads than node_max_concurrent_reads()
 * allows. */
static int batch_begin(struct vtabi_prefetch *prefetch, struct batch *batch,
                       const struct vtabi_filter_call *filter_call, size_t first,
                       struct base_err *err)
{
    size_t left = prefetch->lookups.count - first,
           reads = node_max_concurrent_reads(filter_call->session);
    size_t done = 0;
    reads = reads < READS_MAX ? reads : READS_MAX;
    batch_close(batch);
    batch->first = first;
    batch->count = prefetch->window < left ? prefetch->window : left;
    batch->write_count = filter_call->table->host->write_count;
    batch->consistency = filter_call->consistency;
    batch->backwards = filter_call->cmd->reversed && filter_call->cmd->row_limit == UINT64_MAX;
    base_buf_reset(&batch->rows);
    for (;; batch->count = batch->count / 2 > reads ? batch->count / 2 : reads) {
        size_t needed = 0;
        if (list_distinct_lookups(prefetch, batch) != BASE_OK)
            return base_err_no_memory(err, "join");
        for (size_t i = 0; i < batch->result_count; i += count_combinable(batch, filter_call, i))
            needed++;
        if (needed <= reads)
            break;
    }
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && done < batch->result_count; i++) {
        rc = read_begin(batch, &batch->reads[i], filter_call, done,
                        count_combinable(batch, filter_call, done), err);
        done += batch->reads[i].count;
    }
    if (rc != BASE_OK)
        batch_close(batch);
    return rc;
}

/* Collecting results. */

static int store_row(struct batch *batch, const struct base_live_row *row)
{
    size_t at = batch->rows.len;
    int rc = base_buf_put_bytes(&batch->rows, row->ckey);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&batch->rows, row->row);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&batch->rows, row->static_row);
    return rc == BASE_OK ? base_buf_put_le32(&batch->rows, (uint32_t)(batch->rows.len - at)) : rc;
}

/* Returns a negative number if the row precedes the lookup's range, 0 if it is within it, and a
 * positive number if it follows the range or marks the end of the read. */
static int compare_row(const struct base_live_row *row, const struct vtabi_lookup *lookup)
{
    int c = row->pkey.len ? base_slice_compare(row->pkey, lookup->pkey) : 1;
    if (c || row->ckey.len == 0)
        return c;
    if (base_slice_compare(row->ckey, lookup->range.lo) < 0)
        return -1;
    return lookup->range.hi.len && base_slice_compare(row->ckey, lookup->range.hi) > 0;
}

/* Stores a read's rows in the batch, in the order of its lookups. If the batch fills up, the
 * lookups that are still incomplete are left to the cursor. */
static int collect_read(struct batch *batch, struct read *read, struct base_err *err)
{
    size_t i = read->first, end = read->first + read->count;
    struct base_live_row row;
    batch->results[i].at = batch->results[i].end = batch->rows.len;
    while (i < end && batch->rows.len < BATCH_BYTES_MAX) {
        int c = 1, rc = node_read_next(read->read, &row, err);
        if (rc != BASE_OK)
            return rc;
        while (i < end && (c = compare_row(&row, &batch->results[i].lookup)) > 0) {
            batch->results[i].complete = true;
            if (++i < end)
                batch->results[i].at = batch->results[i].end = batch->rows.len;
        }
        /* Skip the end marker, and rows that no lookup asked for. The read can include such rows if
         * this transaction has written them to other partitions. */
        if (c)
            continue;
        if (store_row(batch, &row) != BASE_OK)
            break;
        batch->results[i].end = batch->rows.len;
    }
    return BASE_OK;
}

/* Waits for the batch's reads, stores their rows, and chooses the size of the next batch. */
static int batch_collect(struct vtabi_prefetch *prefetch, struct batch *batch, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; i < READS_MAX; i++) {
        struct read *read = &batch->reads[i];
        if (!read->open)
            continue;
        if (rc == BASE_OK)
            rc = collect_read(batch, read, err);
        node_read_close(read->read);
        read->open = false;
    }
    size_t incomplete = 0;
    for (size_t i = 0; i < batch->result_count; i++)
        incomplete += !batch->results[i].complete;
    if (2 * incomplete > batch->result_count)
        prefetch->mispredictions =
            MISPREDICTIONS_MAX; /* partitions are too large, so stop prefetching */
    /* Double the size of the next batch, as far as its rows are likely to fit. */
    size_t fit = BATCH_BYTES_MAX / 2 / (batch->rows.len / batch->count + 1) + 1;
    prefetch->window =
        prefetch->window * 2 < BATCH_LOOKUPS_MAX ? prefetch->window * 2 : BATCH_LOOKUPS_MAX;
    if (prefetch->window > fit)
        prefetch->window = fit;
    return rc;
}

/* Returns true if the batch covers predicted lookup `at` and is still valid: the connection has not
 * written since, and the consistency level is the same. */
static bool batch_can_serve(const struct batch *batch, size_t at,
                            const struct vtabi_filter_call *filter_call)
{
    return at >= batch->first && at < batch->first + batch->count &&
           batch->write_count == filter_call->table->host->write_count &&
           batch->consistency == filter_call->consistency;
}

/* Selects the rows for predicted lookup `at`. If the current batch does not cover it, switches to a
 * batch that does and starts the one after that. */
static int result(struct vtabi_prefetch *prefetch, size_t at,
                  const struct vtabi_filter_call *filter_call, bool *prefetched,
                  struct base_err *err)
{
    int rc = BASE_OK;
    if (!batch_can_serve(prefetch->current_batch, at, filter_call)) {
        struct batch *batch = prefetch->next_batch;
        prefetch->next_batch = prefetch->current_batch;
        prefetch->current_batch = batch;
        if (!batch_can_serve(batch, at, filter_call))
            rc = batch_begin(prefetch, batch, filter_call, at, err);
        size_t next = batch->first + batch->count;
        batch_close(prefetch->next_batch);
        if (rc == BASE_OK && next < prefetch->lookups.count)
            rc = batch_begin(prefetch, prefetch->next_batch, filter_call, next, err);
        if (rc == BASE_OK)
            rc = batch_collect(prefetch, batch, err);
        if (rc != BASE_OK) {
            discard_predictions(prefetch);
            return rc;
        }
    }
    const struct result wanted = {.lookup = vtabi_lookup_at(&prefetch->lookups, at)};
    prefetch->result =
        bsearch(&wanted, prefetch->current_batch->results, prefetch->current_batch->result_count,
                sizeof *prefetch->current_batch->results, compare_results);
    *prefetched = prefetch->result && prefetch->result->complete;
    if (*prefetched)
        prefetch->rows =
            base_reader(base_slice(prefetch->current_batch->rows.data + prefetch->result->at,
                                   prefetch->result->end - prefetch->result->at));
    return BASE_OK;
}

/* Prediction. */

static uint64_t elapsed_us(int64_t from_us, int64_t to_us)
{
    return to_us > from_us ? (uint64_t)(to_us - from_us) : 0;
}

/* Runs ahead to predict the next lookups. Does nothing if less time has passed since the previous
 * runahead than that runahead took, so that predicting takes at most about half of the statement's
 * time. */
static void predict_lookups(struct vtabi_prefetch *prefetch,
                            const struct vtabi_filter_call *filter_call,
                            const struct vtabi_lookup *lookup)
{
    bool too_early, ended = false;
    size_t wanted = filter_call->number * PREDICTIONS_FACTOR;
    if (prefetch->since_runahead_us < prefetch->runahead_us)
        return;
    int64_t start_us = node_wall_us();
    bool found = vtabi_run_ahead(filter_call->table, filter_call->idx_num, filter_call->idx_str,
                                 filter_call->number, lookup,
                                 wanted > PREDICTIONS_MIN ? wanted : PREDICTIONS_MIN,
                                 STEPS_MIN + prefetch->since_runahead_us * STEPS_PER_US,
                                 &prefetch->lookups, &ended, &too_early);
    if (!found)
        discard_predictions(prefetch);
    if (!found && too_early)
        return;
    prefetch->since_runahead_us = 0;
    prefetch->runahead_us = elapsed_us(start_us, node_wall_us());
    prefetch->ended = ended;
    if (!found)
        prefetch->mispredictions =
            MISPREDICTIONS_MAX; /* the statement cannot be predicted, so stop trying */
}

int vtabi_prefetch_lookup(struct vtabi_prefetch **prefetch_io,
                          const struct vtabi_filter_call *filter_call, bool *prefetched,
                          struct base_err *err)
{
    struct vtabi_prefetch *prefetch = *prefetch_io;
    struct vtabi_lookup lookup;
    int64_t now_us = node_wall_us();
    *prefetched = false;
    if (!prefetch && !(*prefetch_io = prefetch = prefetch_new()))
        return base_err_no_memory(err, "join");
    if (prefetch->mispredictions == MISPREDICTIONS_MAX)
        return BASE_OK;
    prefetch->since_runahead_us +=
        elapsed_us(prefetch->last_lookup_us ? prefetch->last_lookup_us : now_us, now_us);
    prefetch->last_lookup_us = now_us;
    vtabi_lookup_from_request(filter_call->request, &lookup);
    if (prefetch->next < prefetch->lookups.count) {
        const struct vtabi_lookup expected = vtabi_lookup_at(&prefetch->lookups, prefetch->next);
        if (vtabi_lookup_compare(&expected, &lookup) != 0) {
            prefetch->mispredictions++;
            discard_predictions(prefetch);
        }
    }
    if (prefetch->next == prefetch->lookups.count && !prefetch->ended) {
        discard_predictions(prefetch);
        predict_lookups(prefetch, filter_call, &lookup);
    }
    if (prefetch->next == prefetch->lookups.count)
        return BASE_OK;
    size_t at = prefetch->next++;
    return lookup.pkey.len ? result(prefetch, at, filter_call, prefetched, err) : BASE_OK;
}

void vtabi_prefetch_next(struct vtabi_prefetch *prefetch, struct base_live_row *out)
{
    struct base_reader *rows = &prefetch->rows, last = *rows;
    uint32_t len;
    *out = (struct base_live_row){0};
    if (base_reader_left(rows) == 0)
        return;
    if (prefetch->current_batch->backwards) {
        last.p = rows->end - sizeof len - base_get_le32(rows->end - sizeof len);
        rows->end = last.p;
        rows = &last;
    }
    if (base_get_bytes(rows, &out->ckey) && base_get_bytes(rows, &out->row) &&
        base_get_bytes(rows, &out->static_row) && base_get_u32le(rows, &len))
        out->pkey = prefetch->result->lookup.pkey;
}
