/* Read snapshots (lsm/read/snapshot.h). A snapshot is a sequence number, as in LevelDB, together
 * with the versions that its tables have replaced since it was taken.
 *
 * A change holds store->change_lock shared while it becomes visible, and first advances
 * store->sequence by at least its number of mutations. A snapshot takes that lock exclusively and
 * raises store->floor to store->sequence. Each memtable shard counts its mutations by itself, but
 * continues from the floor if it is behind.
 *
 * Invariants:
 *  1. No shard's sequence number exceeds store->sequence. A snapshot's number is therefore at least
 *     that of every earlier mutation, and below that of every later one, in all shards and tables.
 *  2. A snapshot that has no pin for a table reads the table's present version. The pin is added
 *     under table->lock, before that version is replaced. */
#include "lsm/read/snapshot.h"

#include "base/assert_locked.h"
#include "lsm/read/read_private.h"
#include "lsm/store_private.h"

/* The state that a table had at a snapshot. */
struct pin {
    struct pin *next;
    uint64_t table_number; /* lsm_table.number; the table itself may have been freed */
    struct lsmi_version *version;
    bool is_suspended, is_fenced;
};

struct lsm_read_snapshot {
    atomic_int refs;
    uint64_t seq;
    struct lsmi_snapshots *owner;
    _Atomic(struct pin *) pins; /* grows at its head under owner->lock, and is read without it */
    atomic_bool lacks_pin;      /* a pin could not be allocated */
    LIST_ENTRY(lsm_read_snapshot) link;
};

/* The snapshots of a store. This outlives the store if any of them does. */
struct lsmi_snapshots {
    pthread_mutex_t lock;    /* a leaf lock */
    struct lsm_store *store; /* NULL once the store is closing */
    LIST_HEAD(, lsm_read_snapshot) live, spare;
    size_t refs; /* one for the store and one for each live snapshot */
};

struct lsmi_snapshots *lsmi_snapshots_new(struct lsm_store *store)
{
    struct lsmi_snapshots *all = calloc(1, sizeof *all);
    if (!all)
        return NULL;

    pthread_mutex_init(&all->lock, NULL);
    all->store = store;
    all->refs = 1;
    return all;
}

/* Drops a reference and releases all->lock. */
static void unlock_and_release(struct lsmi_snapshots *all)
{
    BASE_ASSERT_LOCKED(&all->lock);

    const bool is_last = --all->refs == 0;
    pthread_mutex_unlock(&all->lock);
    if (BASE_LIKELY(!is_last))
        return;

    for (struct lsm_read_snapshot *s; (s = LIST_FIRST(&all->spare)); free(s))
        LIST_REMOVE(s, link);
    pthread_mutex_destroy(&all->lock);
    free(all);
}

void lsmi_snapshots_release(struct lsmi_snapshots *all)
{
    if (!all)
        return;

    pthread_mutex_lock(&all->lock);
    unlock_and_release(all);
}

static void free_pins(struct pin *pin)
{
    for (struct pin *next; pin; pin = next) {
        next = pin->next;
        lsmi_version_release(pin->version);
        free(pin);
    }
}

void lsmi_snapshots_close(struct lsmi_snapshots *all)
{
    struct lsm_read_snapshot *s;

    pthread_mutex_lock(&all->lock);
    all->store = NULL;
    LIST_FOREACH (s, &all->live, link)
        free_pins(atomic_exchange(&s->pins, NULL));
    pthread_mutex_unlock(&all->lock);
}

/* Taking and releasing. */

/* Raises the floor above all changes so far, and returns with store->snapshots->lock held. A
 * deferred group is partly applied, so it is completed first. Returns false, without the lock, if
 * that runs out of memory. */
static bool lock_at_boundary(struct lsm_store *store)
{
    pthread_mutex_t *lock = &store->snapshots->lock;

    pthread_mutex_lock(lock);
    while (store->floor != atomic_load(&store->sequence) || atomic_load(&store->has_unapplied)) {
        pthread_mutex_unlock(lock);
        if (!lsmi_read_apply_deferred_writes(store))
            return false;

        pthread_rwlock_wrlock(&store->change_lock);
        pthread_mutex_lock(lock);
        const bool is_complete = !atomic_load(&store->has_unapplied);
        if (is_complete)
            store->floor = atomic_load(&store->sequence);
        pthread_rwlock_unlock(&store->change_lock);
        if (is_complete)
            break;
    }
    return true;
}

int lsm_read_snapshot_take(struct lsm_store *store, struct lsm_read_snapshot **out,
                           struct base_err *err)
{
    struct lsmi_snapshots *all = store->snapshots;

    *out = NULL;
    if (!lock_at_boundary(store))
        return base_err_no_memory(err, "take a snapshot");

    struct lsm_read_snapshot *s = LIST_FIRST(&all->spare);
    if (s)
        LIST_REMOVE(s, link);
    else
        s = malloc(sizeof *s);
    if (s) {
        *s = (struct lsm_read_snapshot){.refs = 1, .seq = store->floor, .owner = all};
        LIST_INSERT_HEAD(&all->live, s, link);
        all->refs++;
    }
    pthread_mutex_unlock(&all->lock);

    *out = s;
    return s ? BASE_OK : base_err_no_memory(err, "take a snapshot");
}

struct lsm_read_snapshot *lsm_read_snapshot_acquire(struct lsm_read_snapshot *s)
{
    if (s)
        atomic_fetch_add_explicit(&s->refs, 1, memory_order_relaxed);
    return s;
}

void lsm_read_snapshot_release(struct lsm_read_snapshot *s)
{
    if (!s || atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) > 1)
        return;

    /* Freeing the pins may delete files, so it follows the unlock. It counts as a job, for which
     * lsm_close waits. */
    struct lsmi_snapshots *all = s->owner;
    pthread_mutex_lock(&all->lock);
    struct lsm_store *store = all->store;
    struct pin *pins = atomic_load(&s->pins);
    if (BASE_UNLIKELY(pins != NULL))
        atomic_fetch_add(&store->jobs, 1);
    LIST_REMOVE(s, link);
    LIST_INSERT_HEAD(&all->spare, s, link);
    unlock_and_release(all);

    if (BASE_UNLIKELY(pins != NULL)) {
        free_pins(pins);
        lsmi_job_done(store);
    }
}

/* The state of a table. */

static const struct pin *find_pin(struct lsm_read_snapshot *s, const struct lsm_table *table)
{
    const struct pin *pin = atomic_load(&s->pins);
    while (pin && pin->table_number != table->number)
        pin = pin->next;
    return pin;
}

static void add_pin(struct lsm_read_snapshot *s, struct lsm_table *table)
{
    struct pin *pin = malloc(sizeof *pin);
    if (!pin) {
        atomic_store(&s->lacks_pin, true);
        return;
    }

    *pin = (struct pin){.next = atomic_load(&s->pins),
                        .table_number = table->number,
                        .version = table->version,
                        .is_suspended = atomic_load(&table->is_suspended),
                        .is_fenced = table->is_fenced};
    atomic_fetch_add(&pin->version->refs, 1);
    atomic_store(&s->pins, pin);
}

void lsmi_snapshots_pin_table(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsmi_snapshots *all = table->store->snapshots;
    struct lsm_read_snapshot *s;

    pthread_mutex_lock(&all->lock);
    LIST_FOREACH (s, &all->live, link)
        if (all->store && !find_pin(s, table))
            add_pin(s, table);
    pthread_mutex_unlock(&all->lock);
}

bool lsm_read_snapshot_is_current(struct lsm_read_snapshot *s, struct lsm_table *table)
{
    return s->owner == table->store->snapshots && atomic_load(&table->changed_seq) <= s->seq;
}

int lsmi_snapshot_get_state(struct lsm_read_snapshot *s, struct lsm_table *table,
                            struct lsmi_table_state *state, struct base_err *err)
{
    const char *name = table->desc->desc.name;

    if (BASE_UNLIKELY(s->owner != table->store->snapshots))
        return base_err_set(err, BASE_E_CONFLICT,
                            "read %s: the store was reopened after the transaction began; run the "
                            "transaction again",
                            name);
    if (BASE_UNLIKELY(table->number > s->seq) && !lsm_read_snapshot_is_current(s, table))
        return base_err_set(err, BASE_E_CONFLICT,
                            "read %s: the table was created and written after the transaction "
                            "began; run the transaction again",
                            name);

    const struct pin *pin = find_pin(s, table);
    state->seq = s->seq;
    if (BASE_LIKELY(!pin))
        return atomic_load(&s->lacks_pin) ? base_err_no_memory(err, "keep a snapshot") : BASE_OK;

    /* The old version may lack rows, and nothing records any more which ones. */
    if (pin->is_fenced && !table->is_fenced)
        return base_err_set(err, BASE_E_CONFLICT,
                            "read %s: the table had corrupt data when the transaction began; run "
                            "the transaction again",
                            name);

    state->version = pin->version;
    state->is_suspended = pin->is_suspended;
    return BASE_OK;
}
