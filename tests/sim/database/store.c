/* See store.h. A request travels, takes effect at one instant, and travels back. */
#include "tests/sim/database/store.h"

#include "features/pages/protocol/format.h"

/* A write, with its own copy of the arguments. */
struct dbs_write {
    enum { SWAP, PUT, DELETE_OBJECTS, DELETE_CHUNKS } kind;
    struct pages_swap swap;
    struct pages_object *objects; /* a deletion uses only their keys */
    size_t count;
    /* These are set once it has timed out. */
    struct dbs_store *store;
    struct dbs_write *next;
    struct cluster_event event;
};

static struct dbs_store *get_store(struct pages_store *port)
{
    return BASE_CONTAINER(port, struct dbs_store, cluster.store);
}

static bool draw_permille(struct dbs_store *store, unsigned permille)
{
    return rng_below(&store->w->rng, 1000) < permille;
}

static unsigned draw_replica(struct dbs_store *store)
{
    return 1 + (unsigned)rng_below(&store->w->rng, DBS_REPLICAS);
}

/* The tables. */

static struct base_slice copy_slice(struct base_slice data)
{
    if (!data.len)
        return (struct base_slice){0};
    return base_slice(memcpy(dbs_allocate(data.len), data.data, data.len), data.len);
}

static void free_slice(struct base_slice data)
{
    free((void *)(uintptr_t)data.data);
}

static void assign_slice(struct base_slice *target, struct base_slice data)
{
    free_slice(*target);
    *target = copy_slice(data);
}

static struct dbs_object *add_object(struct dbs_tables *tables, struct model_db_ref ref,
                                     struct base_slice data, unsigned absent_from)
{
    struct dbs_object **bucket = &tables->objects[ref.chunk % DBS_BUCKETS];
    struct dbs_object *object = dbs_allocate(sizeof *object + data.len);
    *object = (struct dbs_object){
        .next = *bucket, .ref = ref, .absent_from = absent_from, .len = data.len};
    memcpy(object->data, data.data, data.len);
    *bucket = object;
    return object;
}

static struct dbs_object *find_object(const struct dbs_tables *tables, struct model_db_ref ref)
{
    struct dbs_object *object = tables->objects[ref.chunk % DBS_BUCKETS];
    while (object && (object->ref.chunk != ref.chunk || object->ref.checksum != ref.checksum))
        object = object->next;
    return object;
}

static void remove_objects(struct dbs_tables *tables, struct model_db_ref ref, bool whole_chunk)
{
    for (struct dbs_object **link = &tables->objects[ref.chunk % DBS_BUCKETS]; *link;) {
        struct dbs_object *object = *link;
        if (object->ref.chunk == ref.chunk &&
            (whole_chunk || object->ref.checksum == ref.checksum)) {
            *link = object->next;
            free(object);
        } else {
            link = &object->next;
        }
    }
}

/* Applying writes. */

static int apply_swap(struct dbs_store *store, const struct pages_swap *swap)
{
    struct base_slice *head = store->tables.head;
    const bool skips_condition = store->canary == DBS_CANARY_UNCONDITIONAL && swap->log_data.len;
    if (!base_slice_equal(head[swap->slot], swap->expected) && !skips_condition)
        return BASE_E_CONDITION;

    trace_add(&store->w->trace, "swapped", "", store->w->now_ns, swap->slot, swap->data);
    if (swap->slot == MODEL_DB_SLOT_STATE)
        assign_slice(&store->previous_state, head[MODEL_DB_SLOT_STATE]);
    assign_slice(&head[swap->slot], swap->data);
    for (unsigned slot = MODEL_DB_SLOT_LOG; swap->fills_log && slot < DBS_SLOTS; slot++)
        assign_slice(&head[slot], swap->log_data);
    if (swap->log_data.len && !swap->fills_log)
        assign_slice(&head[swap->log_slot], swap->log_data);

    if (store->canary == DBS_CANARY_FALSE_REFUSAL && swap->log_data.len && draw_permille(store, 50))
        return BASE_E_NOMEM;
    return BASE_OK;
}

static void apply_put(struct dbs_store *store, const struct pages_object *object)
{
    if (object->ref.chunk > store->tables.last_chunk)
        store->tables.last_chunk = object->ref.chunk;

    /* A replica that is down cannot be part of the quorum. */
    unsigned absent_from = 0;
    if (store->is_bad_replica_down)
        absent_from = store->bad_replica;
    else if ((store->failure_permille || store->bad_replica) && draw_permille(store, 200))
        absent_from = draw_replica(store);

    remove_objects(&store->tables, object->ref, false);
    add_object(&store->tables, object->ref, object->data, absent_from)->is_after_sweep =
        object->ref.chunk <= store->tables.swept_chunk;
}

static int apply(struct dbs_store *store, const struct dbs_write *write, bool is_partial)
{
    if (write->kind == SWAP)
        return apply_swap(store, &write->swap);

    for (size_t i = 0; i < write->count; i++) {
        if (is_partial && draw_permille(store, 300))
            continue;
        if (write->kind != PUT && write->objects[i].ref.chunk > store->tables.swept_chunk)
            store->tables.swept_chunk = write->objects[i].ref.chunk;

        if (write->kind == PUT)
            apply_put(store, &write->objects[i]);
        else if (write->kind == DELETE_OBJECTS || store->canary != DBS_CANARY_NO_SWEEP)
            remove_objects(&store->tables, write->objects[i].ref, write->kind == DELETE_CHUNKS);
    }
    return BASE_OK;
}

static struct dbs_write *new_write(unsigned kind, size_t count)
{
    struct dbs_write *write = dbs_allocate(sizeof *write);
    write->kind = kind;
    write->objects = dbs_allocate(count * sizeof *write->objects);
    write->count = count;
    return write;
}

static void free_write(struct dbs_write *write)
{
    if (write->store) {
        struct dbs_write **link = &write->store->late_writes;
        while (*link != write)
            link = &(*link)->next;
        *link = write->next;
        cluster_cancel(write->store->w, &write->event);
    }

    free_slice(write->swap.expected);
    free_slice(write->swap.data);
    free_slice(write->swap.log_data);
    for (size_t i = 0; i < write->count; i++)
        free_slice(write->objects[i].data);
    free(write->objects);
    free(write);
}

static void apply_late(struct cluster_world *w, struct cluster_event *event)
{
    struct dbs_write *write = BASE_CONTAINER(event, struct dbs_write, event);
    trace_add(&w->trace, "late", "", w->now_ns, write->kind, (struct base_slice){0});
    apply(write->store, write, true);
    free_write(write);
}

/* A round of Paxos may find an unfinished proposal and complete it, but need not. */
static void complete_some_swaps(struct dbs_store *store)
{
    for (struct dbs_write *write = store->late_writes, *next; write; write = next) {
        next = write->next;
        if (write->kind == SWAP && draw_permille(store, 300))
            apply_late(store->w, &write->event);
    }
}

/* Requests. */

static void travel(struct dbs_store *store)
{
    dbs_sleep(store->w, store->delay_min_ns + cluster_draw_ns(store->w, store->delay_max_ns));
}

/* Delivers a request. Returns the error with which it is going to end, or BASE_OK. */
static int deliver(struct dbs_store *store)
{
    static const int errors[] = {BASE_E_UNAVAILABLE, BASE_E_OVERLOADED, BASE_E_TIMEOUT,
                                 BASE_E_UNKNOWN, BASE_E_IO};
    const unsigned generation = store->cluster.generation;
    travel(store);

    if (generation != store->cluster.generation)
        return BASE_E_UNAVAILABLE;
    if (store->w->now_ns < store->outage_until_ns || draw_permille(store, store->failure_permille))
        return errors[rng_below(&store->w->rng, BASE_COUNT(errors))];
    return BASE_OK;
}

static int respond(struct dbs_store *store, int rc, struct base_err *err)
{
    if (rc == BASE_E_TIMEOUT)
        dbs_sleep(store->w, cluster_draw_ns(store->w, 3 * CLUSTER_S));
    travel(store);
    return base_err_explain(err, rc, "simulated store");
}

/* Takes the time of the coordinator's requests to the replicas. */
static void ask_replicas(struct dbs_store *store, unsigned round_trips)
{
    for (unsigned i = 0; store->has_duels && i < 2 * round_trips; i++)
        travel(store);
}

/* Models the default Paxos of Apache Cassandra. A swap prepares, reads and proposes. If another has
 * prepared meanwhile, it sleeps for up to 100 ms and starts again, for at most a second. */
static int win_duel(struct dbs_store *store)
{
    for (const uint64_t end_ns = store->w->now_ns + CLUSTER_S; store->w->now_ns < end_ns;) {
        const uint64_t ballot = ++store->ballot;
        ask_replicas(store, 2);
        const bool is_preempted = ballot != store->ballot;
        ask_replicas(store, 1);
        if (!is_preempted)
            return BASE_OK;
        dbs_sleep(store->w, rng_below(&store->w->rng, 100 * CLUSTER_MS));
    }
    return BASE_E_UNKNOWN;
}

/* Performs and frees a write. One of unknown outcome is applied now, later or never. */
static int submit(struct dbs_store *store, struct dbs_write *write, struct base_err *err)
{
    int rc = deliver(store);
    if (rc == BASE_OK && write->kind == SWAP && store->has_duels &&
        (rc = win_duel(store)) != BASE_OK && !draw_permille(store, 20)) {
        free_write(write); /* few of the losers have had a proposal accepted */
        return respond(store, rc, err);
    }

    const bool needs_space =
        write->kind == PUT || (write->swap.log_data.len && !write->swap.fills_log);
    if (rc == BASE_OK && needs_space && store->w->now_ns < store->full_until_ns) {
        if (write->kind == PUT)
            apply(store, write, true);
        free_write(write);
        rc = BASE_E_NOSPACE;
    } else if (rc == BASE_OK) {
        if (write->kind == SWAP)
            complete_some_swaps(store);
        rc = apply(store, write, false);
        ask_replicas(store, write->kind != SWAP || rc == BASE_OK);
        free_write(write);
    } else if (base_err_outcome(rc) != BASE_OUTCOME_MAYBE || draw_permille(store, 250)) {
        free_write(write);
    } else {
        const uint64_t late_max_ns = draw_permille(store, 400) ? 0 : store->late_max_ns;
        write->store = store;
        write->next = store->late_writes;
        store->late_writes = write;
        cluster_post(store->w, &write->event, NULL, cluster_draw_ns(store->w, late_max_ns),
                     apply_late);
    }
    return respond(store, rc, err);
}

static int swap(struct pages_store *port, const struct pages_swap *request, struct base_err *err)
{
    struct dbs_write *write = new_write(SWAP, 0);
    write->swap = *request;
    write->swap.expected = copy_slice(request->expected);
    write->swap.data = copy_slice(request->data);
    write->swap.log_data = copy_slice(request->log_data);
    return submit(get_store(port), write, err);
}

static int put(struct pages_store *port, const struct pages_object *objects, size_t count,
               struct base_err *err)
{
    struct dbs_write *write = new_write(PUT, count);
    for (size_t i = 0; i < count; i++)
        write->objects[i] = (struct pages_object){objects[i].ref, copy_slice(objects[i].data)};
    return submit(get_store(port), write, err);
}

static int delete_objects(struct pages_store *port, const struct model_db_ref *refs, size_t count,
                          struct base_err *err)
{
    struct dbs_write *write = new_write(DELETE_OBJECTS, count);
    for (size_t i = 0; i < count; i++)
        write->objects[i].ref = refs[i];
    return submit(get_store(port), write, err);
}

static int delete_chunks(struct pages_store *port, uint64_t first, size_t count,
                         struct base_err *err)
{
    struct dbs_write *write = new_write(DELETE_CHUNKS, count);
    for (size_t i = 0; i < count; i++)
        write->objects[i].ref.chunk = first + i;
    return submit(get_store(port), write, err);
}

/* Returns a copy for a response. A damaged copy is truncated, or has a flipped bit. */
static struct base_slice copy_for_response(struct dbs_store *store, struct base_slice data,
                                           bool is_damaged)
{
    struct rng *rng = &store->w->rng;
    uint8_t *copy = memcpy(dbs_allocate(data.len), data.data, data.len);
    if (is_damaged || draw_permille(store, store->damage_permille)) {
        if (rng_one_in(rng, 4) && data.len > 1)
            data.len = 1 + rng_below(rng, data.len - 1);
        else
            copy[rng_below(rng, data.len)] ^= (uint8_t)(1u << rng_below(rng, 8));
    }
    return base_slice(copy, data.len);
}

static void return_row(struct dbs_store *store, const struct pages_head_read *read, unsigned slot)
{
    struct base_slice row = store->tables.head[slot];
    if (store->canary == DBS_CANARY_STALE_HEAD && slot == MODEL_DB_SLOT_STATE &&
        draw_permille(store, 20))
        row = store->previous_state;
    if (!row.len)
        return;

    row = copy_for_response(store, row, false);
    read->on_row(read->ctx, slot, row);
    free_slice(row);
}

static int read_head(struct pages_store *port, const struct pages_head_read *read,
                     struct base_err *err)
{
    struct dbs_store *store = get_store(port);
    int rc = deliver(store);
    if (rc == BASE_OK && read->is_serial && store->has_duels)
        rc = win_duel(store);
    else
        ask_replicas(store, 1);
    if (read->is_serial)
        complete_some_swaps(store);

    for (unsigned slot = 0; rc == BASE_OK && slot < read->register_count; slot++)
        return_row(store, read, slot);

    /* The log may come in several pages, between which it can change. */
    const unsigned end = read->log_slot + read->log_count;
    for (unsigned slot = read->log_slot; rc == BASE_OK && slot < end && slot < DBS_SLOTS; slot++) {
        return_row(store, read, slot);
        if (store->failure_permille && rng_one_in(&store->w->rng, 4 * read->log_count))
            rc = deliver(store);
    }
    return respond(store, rc, err);
}

/* The bad replica has lost half of its objects and damaged the others. In a quorum, a damaged copy
 * wins against an intact one, as it may if their timestamps are equal. */
static void return_object(struct dbs_store *store, const struct pages_fetch *fetch,
                          unsigned replica, const struct dbs_object *object)
{
    const bool is_quorum = replica == PAGES_FETCH_QUORUM;
    const bool reads_bad_replica = is_quorum ? store->bad_replica && !store->is_bad_replica_down
                                             : replica == store->bad_replica;
    const bool is_lost = reads_bad_replica && object->ref.checksum % 2;
    if (!is_quorum && (is_lost || replica == object->absent_from))
        return;

    const struct base_slice data = copy_for_response(store, base_slice(object->data, object->len),
                                                     reads_bad_replica && !is_lost);
    fetch->on_object(fetch->ctx, &(struct pages_object){object->ref, data});
    free_slice(data);
}

static int fetch(struct pages_store *port, const struct pages_fetch *request, struct base_err *err)
{
    struct dbs_store *store = get_store(port);
    const int rc = deliver(store);
    unsigned replica = request->replica ? request->replica : draw_replica(store);
    if (store->canary == DBS_CANARY_ONE_REPLICA)
        replica = 1;
    if (store->is_bad_replica_down && replica == store->bad_replica)
        return respond(store, BASE_E_UNAVAILABLE, err);

    for (size_t i = 0; request->is_whole && rc == BASE_OK && i < request->count; i++) {
        const uint64_t chunk = request->refs[i].chunk;
        for (struct dbs_object *o = store->tables.objects[chunk % DBS_BUCKETS]; o; o = o->next)
            if (o->ref.chunk == chunk)
                return_object(store, request, replica, o);
    }

    /* The response starts anywhere, and sometimes has objects that were not requested. */
    const size_t start = rng_below(&store->w->rng, request->count + 1);
    for (size_t i = 0; i < (rc == BASE_OK ? request->count : start); i++) {
        struct dbs_object *object =
            find_object(&store->tables, request->refs[(start + i) % request->count]);
        if (!object)
            continue;
        object->was_fetched = true;
        return_object(store, request, replica, object);
        if (object->next && draw_permille(store, store->failure_permille))
            return_object(store, request, replica, object->next);
    }
    return respond(store, rc, err);
}

static unsigned count_replicas(struct pages_store *port)
{
    (void)port;
    return DBS_REPLICAS;
}

static int get_time(struct pages_store *port, uint64_t *now_ms, struct base_err *err)
{
    struct dbs_store *store = get_store(port);
    const int rc = deliver(store);
    const uint64_t speed = store->canary == DBS_CANARY_FAST_CLOCK ? 100 : 1;
    *now_ms = rc == BASE_OK ? DBS_TIME_ORIGIN_MS + speed * store->w->now_ns / CLUSTER_MS : 0;
    if (rc == BASE_OK && store->w->now_ns < store->ahead_until_ns)
        *now_ms += DBS_CLOCK_JUMP_MS;
    return respond(store, rc, err);
}

/* The store as a whole. */

struct dbs_store *dbs_store_new(struct cluster_world *w)
{
    static const struct pages_store_ops ops = {
        .read_head = read_head,
        .swap = swap,
        .count_replicas = count_replicas,
        .fetch = fetch,
        .put = put,
        .delete_objects = delete_objects,
        .delete_chunks = delete_chunks,
        .get_time = get_time,
    };
    struct dbs_store *store = dbs_allocate(sizeof *store);
    store->cluster.store.ops = &ops;
    store->w = w;
    store->delay_min_ns = 20000;
    store->delay_max_ns = CLUSTER_MS;
    return store;
}

static void clear(struct dbs_store *store)
{
    while (store->late_writes)
        free_write(store->late_writes);
    for (size_t i = 0; i < DBS_SLOTS; i++)
        free_slice(store->tables.head[i]);
    for (size_t i = 0; i < DBS_BUCKETS; i++)
        while (store->tables.objects[i])
            remove_objects(&store->tables, store->tables.objects[i]->ref, true);
}

void dbs_store_free(struct dbs_store *store)
{
    clear(store);
    free_slice(store->previous_state);
    free(store);
}

struct dbs_tables *dbs_store_back_up(const struct dbs_store *store)
{
    struct dbs_tables *backup = dbs_allocate(sizeof *backup);
    backup->last_chunk = store->tables.last_chunk;
    backup->swept_chunk = store->tables.swept_chunk;

    for (size_t i = 0; i < DBS_SLOTS; i++)
        backup->head[i] = copy_slice(store->tables.head[i]);
    for (size_t i = 0; i < DBS_BUCKETS; i++)
        for (const struct dbs_object *o = store->tables.objects[i]; o; o = o->next)
            add_object(backup, o->ref, base_slice(o->data, o->len), o->absent_from)
                ->is_after_sweep = o->is_after_sweep;
    return backup;
}

void dbs_store_restore(struct dbs_store *store, struct dbs_tables *backup)
{
    trace_add(&store->w->trace, "restore", "", store->w->now_ns, 0, (struct base_slice){0});
    clear(store);
    store->tables = *backup;
    store->cluster.generation++;
    free(backup);
}

/* Sets `was_fetched` in a node of the map and in its descendants. */
static void mark_map(struct dbs_store *store, unsigned level, struct model_db_ref ref)
{
    struct dbs_object *object = find_object(&store->tables, ref);
    if (!object)
        return;

    object->was_fetched = true;
    for (size_t at = 0; level > PAGESI_BLOCK && at < object->len; at += sizeof ref) {
        memcpy(&ref, object->data + at, sizeof ref);
        mark_map(store, level - 1, ref);
    }
}

void dbs_store_lose_history(struct dbs_store *store, unsigned permille)
{
    struct model_db_state state;
    struct pagesi_checkpoint record;
    if (model_db_register_decode(MODEL_DB_SLOT_STATE, store->tables.head[MODEL_DB_SLOT_STATE],
                                 &state) != BASE_OK ||
        !state.tip.base.sequence)
        return;

    struct dbs_object *latest = find_object(&store->tables, state.tip.base.record);
    memcpy(&record, latest->data, sizeof record);
    dbs_store_forget_fetches(store);
    latest->was_fetched = true;
    mark_map(store, PAGESI_ROOT, record.root);

    for (size_t i = 0; i < DBS_BUCKETS; i++) {
        for (struct dbs_object *o = store->tables.objects[i], *next; o; o = next) {
            next = o->next;
            if (!o->was_fetched && o->ref.chunk <= latest->ref.chunk &&
                draw_permille(store, permille))
                remove_objects(&store->tables, o->ref, false);
        }
    }
}

void dbs_store_lose_objects(struct dbs_store *store, uint64_t first, uint64_t last,
                            unsigned permille)
{
    for (size_t i = 0; i < DBS_BUCKETS; i++) {
        for (struct dbs_object *o = store->tables.objects[i], *next; o; o = next) {
            next = o->next;
            if (o->ref.chunk >= first && o->ref.chunk <= last && draw_permille(store, permille))
                remove_objects(&store->tables, o->ref, false);
        }
    }
}

void dbs_store_set_row(struct dbs_store *store, unsigned slot, struct base_slice data)
{
    assign_slice(&store->tables.head[slot], data);
}

void dbs_store_forget_fetches(struct dbs_store *store)
{
    for (size_t i = 0; i < DBS_BUCKETS; i++)
        for (struct dbs_object *o = store->tables.objects[i]; o; o = o->next)
            o->was_fetched = false;
}

const struct dbs_object *dbs_store_find_unfetched(const struct dbs_store *store,
                                                  uint64_t last_chunk, bool ignores_late)
{
    for (size_t i = 0; i < DBS_BUCKETS; i++)
        for (const struct dbs_object *o = store->tables.objects[i]; o; o = o->next)
            if (!o->was_fetched && o->ref.chunk <= last_chunk &&
                !(ignores_late && o->is_after_sweep))
                return o;
    return NULL;
}
