/* Verified reads of immutable objects. An object reaches the cache or the caller only if it has the
 * checksum of its reference, so any one replica can serve it. */
#include "base/checksum.h"
#include "features/pages/protocol/protocol_private.h"

int pagesi_compare_refs(const void *a, const void *b)
{
    const struct model_db_ref *x = a, *y = b;
    if (x->chunk != y->chunk)
        return x->chunk < y->chunk ? -1 : 1;
    return (x->checksum > y->checksum) - (x->checksum < y->checksum);
}

static uint64_t get_seed(const struct pagesi_head *head, uint64_t position)
{
    return (head->new_id ? head->new_id : head->state.database_id) + position;
}

uint64_t pagesi_compute_checksum(const struct pagesi_head *head, uint64_t position,
                                 const void *data, size_t len)
{
    return base_checksum_seeded(data, len, get_seed(head, position));
}

bool pagesi_is_intact(const struct pagesi_head *head, uint64_t position,
                      const struct pages_object *object)
{
    return pagesi_has_lost_id(head) ||
           pagesi_compute_checksum(head, position, object->data.data, object->data.len) ==
               object->ref.checksum;
}

struct pagesi_key pagesi_make_key(const struct pagesi_head *head, uint64_t position,
                                  uint64_t checksum)
{
    return (struct pagesi_key){head->config->cache_scope, get_seed(head, position), checksum};
}

struct fetch {
    struct pagesi_head *head;
    uint64_t checkpoint;
    const struct pagesi_wanted *wanted; /* sorted */
    size_t count;
    bool has_arrived[PAGES_PREFETCH_MAX];

    struct pagesi_wanted required;
    struct pagesi_entry *result;
    bool has_wrong_copy, is_out_of_memory;
};

static void receive_object(void *ctx, const struct pages_object *object)
{
    struct fetch *fetch = ctx;
    const struct pagesi_head *head = fetch->head;
    const struct base_slice data = object->data;
    const struct pagesi_wanted *wanted =
        bsearch(&object->ref, fetch->wanted, fetch->count, sizeof *wanted, pagesi_compare_refs);
    if (!wanted || fetch->has_arrived[wanted - fetch->wanted])
        return;

    if (!pagesi_is_intact(head, wanted->position, object)) {
        fetch->has_wrong_copy = true;
        return;
    }

    struct pagesi_entry *entry = pagesi_entry_new(data.data, data.len);
    if (!entry) {
        fetch->is_out_of_memory = true;
        return;
    }

    fetch->has_arrived[wanted - fetch->wanted] = true;
    pagesi_cache_insert(head->config->cache,
                        pagesi_make_key(head, wanted->position, wanted->ref.checksum), entry);
    if (memcmp(wanted, &fetch->required, offsetof(struct pagesi_wanted, pin)) == 0)
        fetch->result = entry;
    else if (wanted->pin)
        *wanted->pin = entry;
    else
        pagesi_cache_release(head->config->cache, entry);
}

/* Requests the objects that have not arrived. Errors do not count once the required one has. */
static int query_replica(struct fetch *fetch, unsigned replica, struct base_err *err)
{
    struct pages_store *store = fetch->head->store;
    struct model_db_ref refs[PAGES_PREFETCH_MAX];
    struct pages_fetch request = {refs, 0, replica, receive_object, fetch, false};

    for (size_t i = 0; i < fetch->count; i++) {
        const struct model_db_ref *ref = &fetch->wanted[i].ref;
        if (!fetch->has_arrived[i] && ref->chunk && ref->chunk <= fetch->head->state.last_chunk &&
            (i == 0 || pagesi_compare_refs(ref, &fetch->wanted[i - 1]) != 0))
            refs[request.count++] = *ref;
    }

    const int rc = request.count ? store->ops->fetch(store, &request, err) : BASE_OK;
    if (fetch->result)
        return BASE_OK;
    if (rc != BASE_OK)
        pagesi_note_failed_read(fetch->head);
    return fetch->is_out_of_memory ? base_err_no_memory(err, NULL) : rc;
}

/* Returns STALE if the collector may have deleted the objects. */
static int check_horizon(const struct fetch *fetch, struct base_err *err)
{
    BASE_TRY(pagesi_read_registers(fetch->head, err));
    if (fetch->head->history.horizon <= fetch->checkpoint)
        return BASE_OK;

    return base_err_set(err, BASE_E_STALE,
                        "snapshot too old: the transaction has outlasted the history of %u s or a "
                        "purge; run it again, or raise PRAGMA ringlet_history",
                        (unsigned)fetch->head->history.retention_s);
}

/* Tries any replica and then each in turn. Reports damage only if all of them have responded. */
static int query_replicas(struct fetch *fetch, struct base_err *err)
{
    struct pages_store *store = fetch->head->store;
    int failure = query_replica(fetch, 0, err);
    for (unsigned n = 1; !fetch->result && n <= store->ops->count_replicas(store); n++) {
        const int rc = query_replica(fetch, n, failure == BASE_OK ? err : NULL);
        if (failure == BASE_OK)
            failure = rc;
    }

    /* The store may be unable to choose a replica. A quorum includes one that has the object, but
     * its read repair could spread a wrong copy. */
    if (!fetch->result && failure == BASE_OK && !fetch->has_wrong_copy)
        failure = query_replica(fetch, PAGES_FETCH_QUORUM, err);
    if (fetch->result)
        return BASE_OK;

    /* If the head is unavailable too, the first failure is the better message. */
    struct base_err own = {0};
    const int rc = fetch->head->is_salvaging ? BASE_OK : check_horizon(fetch, &own);
    if (rc != BASE_OK && (rc != BASE_E_UNAVAILABLE || failure == BASE_OK))
        return base_err_set(err, rc, "%s", own.text);
    return failure != BASE_OK ? failure : pagesi_report_damage("every copy of a page", err);
}

int pagesi_load(struct pagesi_head *head, uint64_t checkpoint, struct pagesi_wanted *wanted,
                size_t count, struct pagesi_entry **out, struct base_err *err)
{
    BASE_ASSERT(count >= 1 && count <= PAGES_PREFETCH_MAX);
    *out = pagesi_cache_find(head->config->cache,
                             pagesi_make_key(head, wanted->position, wanted->ref.checksum));
    if (*out)
        return BASE_OK;

    struct fetch fetch = {head, checkpoint, wanted, count, .required = *wanted};
    qsort(wanted, count, sizeof *wanted, pagesi_compare_refs);

    struct pagesi_retry retry = {0};
    int rc;
    do
        rc = query_replicas(&fetch, err);
    while (pagesi_should_retry(head, &retry, &rc, err));

    head->store->deadline_ns = 0;
    *out = fetch.result;
    return rc;
}

const struct pagesi_checkpoint *pagesi_get_record(const struct pagesi_entry *entry)
{
    static const struct pagesi_checkpoint empty;
    return entry ? (const void *)entry->data : &empty;
}

int pagesi_load_checkpoint(struct pagesi_head *head, struct model_db_link link,
                           struct pagesi_entry **out, struct base_err *err)
{
    struct pagesi_wanted wanted = {link.record, pagesi_position(PAGESI_CHECKPOINT, 0), NULL};
    BASE_TRY(pagesi_load(head, link.sequence, &wanted, 1, out, err));
    if (pagesi_checkpoint_decode((*out)->data, (*out)->len, link))
        return BASE_OK;

    pagesi_cache_discard(head->config->cache, *out);
    *out = NULL;
    return pagesi_report_damage("the record of a checkpoint", err);
}

int pagesi_find_checkpoint(struct pagesi_head *head, struct model_db_link from, uint64_t sequence,
                           struct pagesi_entry **out, struct base_err *err)
{
    BASE_ASSERT(sequence >= 1 && sequence <= from.sequence);
    for (;;) {
        BASE_TRY(pagesi_load_checkpoint(head, from, out, err));
        const struct model_db_link *earlier = pagesi_get_record(*out)->earlier;
        if (earlier[0].sequence < sequence)
            return BASE_OK;

        /* Follow the longest link that does not pass the target. */
        for (unsigned i = 0; i < PAGESI_SKIP_LEVELS && earlier[i].sequence >= sequence; i++)
            from = earlier[i];
        pagesi_cache_release(head->config->cache, *out);
    }
}
