/* Requests to the leader (model/database/messages.h), and the connection's lease.
 *
 * 1. A lease counts from before its request was sent, on a clock that runs during a suspension.
 * 2. A lease is dropped before any request declares it ended, and its ID is never used again. A
 *    reply for an earlier ID grants nothing. */
#include "features/pages/protocol/protocol_private.h"

/* The lease. */

static uint64_t get_lease_time_ns(const struct pages_config *config)
{
    return config->lease_clock ? base_clock_mono(config->lease_clock).ns : 0;
}

/* Makes the request end the lease, and ask for the next one if `asks` is set. If `id` is not 0, it
 * does so only if that is still the lease's ID. Returns true if that ends a lease. */
static bool replace_lease(struct pagesi_head *head, uint64_t id, bool asks,
                          struct model_db_request *request)
{
    struct pagesi_lease *lease = head->lease;
    pthread_mutex_lock(&lease->mutex);
    const bool is_current = !id || id == lease->id, was_held = is_current && lease->until_ns;
    if (is_current) {
        request->ended_lease = lease->id++;
        request->lease = asks && head->config->lease_clock ? lease->id : 0;
        if (request->kind == MODEL_DB_READ)
            request->waited_ns = lease->trip_ns;
        lease->until_ns = 0;
        lease->is_watched = false;
    }
    pthread_mutex_unlock(&lease->mutex);
    return was_held;
}

static void accept_lease(struct pagesi_head *head, const struct model_db_request *request,
                         uint64_t sent_ns, uint64_t elapsed_ns)
{
    struct pagesi_lease *lease = head->lease;
    const uint64_t lease_ns = pagesi_min(head->reply.lease_ns, elapsed_ns + MODEL_DB_LEASE_NS_MAX);

    pthread_mutex_lock(&lease->mutex);
    lease->trip_ns = elapsed_ns - pagesi_min(head->reply.held_ns, elapsed_ns);
    if (lease_ns && request->lease == lease->id) {
        /* Safeguard NO_NESTED_LEASE: The reader counts its lease from before it sent the request,
         * so that the lease ends no later than the leader's. */
        lease->until_ns = sent_ns + model_db_shorten_lease(lease_ns);
        if (request->kind != MODEL_DB_WATCH)
            lease->commit_id = head->state.tip.commit_id;
    }
    pthread_mutex_unlock(&lease->mutex);
}

bool pagesi_use_lease(struct pages_connection *db, bool needs_watch)
{
    struct pagesi_lease *lease = &db->lease;
    const uint64_t now_ns = get_lease_time_ns(&db->config);

    pthread_mutex_lock(&lease->mutex);
    const bool is_valid = now_ns < lease->until_ns && !db->head.is_replaced &&
                          lease->commit_id == db->snapshot.tip.commit_id &&
                          lease->commit_id == db->head.state.tip.commit_id;
    const bool starts_watch = is_valid && needs_watch && !lease->is_watched;
    lease->is_watched |= starts_watch;
    lease->used_ns = now_ns;
    pthread_mutex_unlock(&lease->mutex);

    /* Without a task that can answer a recall, the lease would hold up the next commit. */
    struct pages_host *host = db->config.host;
    if (starts_watch && host->ops->schedule(host, PAGES_TASK_KEEP_LEASE, 0, NULL) != BASE_OK)
        pagesi_release_lease(&db->head, 0);
    return is_valid;
}

void pagesi_release_lease(struct pagesi_head *head, uint64_t id)
{
    struct model_db_request request = {.kind = MODEL_DB_WATCH};
    if (replace_lease(head, id, false, &request))
        (void)!pagesi_call_leader(head, &request, NULL, NULL);
}

uint64_t pagesi_keep_lease(struct pagesi_head *head)
{
    struct pagesi_lease *lease = head->lease;
    const uint64_t now_ns = get_lease_time_ns(head->config);

    pthread_mutex_lock(&lease->mutex);
    const uint64_t id = lease->id, commit_id = lease->commit_id;
    const bool is_watched = lease->is_watched;
    const uint64_t trip_ns = lease->trip_ns;
    const bool is_used = now_ns < lease->used_ns + pagesi_max(MODEL_DB_LEASE_NS, 4 * trip_ns);
    pthread_mutex_unlock(&lease->mutex);
    if (!is_watched)
        return PAGES_NEVER;

    struct model_db_request request = {MODEL_DB_WATCH, id, .after = commit_id,
                                       .wait_ns = MODEL_DB_LEASE_NS, .waited_ns = trip_ns};
    if (!is_used || pagesi_call_leader(head, &request, NULL, NULL) != BASE_OK ||
        !head->reply.lease_ns)
        pagesi_release_lease(head, id);
    return 0;
}

/* Requests. */

static int take_reply(struct pagesi_head *head, const struct model_db_request *request,
                      struct base_slice bytes, const struct pages_head_read *rows,
                      struct base_err *err)
{
    struct base_reader in = base_reader(bytes);
    struct base_slice words;
    int rc = BASE_E_CORRUPT;
    if (base_get_raw(&in, sizeof head->reply, &words)) {
        memcpy(&head->reply, words.data, words.len);
        rc = request->kind == MODEL_DB_WATCH ? BASE_OK : pagesi_take_rows(head, in, rows);
    }

    /* If the registers seem wrong, a read of the head itself finds out why. */
    if (rc == BASE_OK)
        return rc;
    return base_err_set(err, request->kind == MODEL_DB_SWAP ? BASE_E_UNKNOWN : BASE_E_BUSY,
                        "the reply of the database's leader is unusable");
}

int pagesi_call_leader(struct pagesi_head *head, struct model_db_request *request,
                       const struct pages_head_read *rows, struct base_err *err)
{
    struct pages_store *store = head->store;
    const struct pages_config *config = head->config;
    head->is_kept = false;
    if (!store->ops->call_leader || head->is_salvaging || head->new_id || head->is_replaced)
        return BASE_E_BUSY;

    if (request->kind != MODEL_DB_WATCH && request->slot == MODEL_DB_SLOT_STATE) {
        const bool asks = request->kind == MODEL_DB_READ || request->kind == MODEL_DB_SWAP;
        (void)replace_lease(head, 0, asks, request);
    }
    request->ticket = head->ticket;
    request->distrusts_clock = !config->lease_clock;

    struct base_buf reply;
    base_buf_init(&reply, SIZE_MAX / 2);
    const uint64_t sent_ns = pagesi_now_ns(config), lease_start_ns = get_lease_time_ns(config);
    int rc = store->ops->call_leader(store, request, &reply, err);
    if (rc == BASE_OK)
        rc = take_reply(head, request, base_buf_view(&reply), rows, err);
    base_buf_fini(&reply);
    if (rc == BASE_E_BUSY)
        base_err_clear(err);
    BASE_TRY(rc);

    const uint64_t elapsed_ns = pagesi_now_ns(config) - sent_ns;
    if (request->kind != MODEL_DB_WATCH)
        head->read_ns = sent_ns + pagesi_min(head->reply.held_ns, elapsed_ns);
    if (request->kind == MODEL_DB_SWAP)
        head->swap_ns = elapsed_ns;
    if (request->kind >= MODEL_DB_AWAIT)
        head->is_unclaimed = head->keeps_ticket;
    head->is_kept = true;
    accept_lease(head, request, lease_start_ns, elapsed_ns);
    return BASE_OK;
}

int pagesi_report_to_leader(struct pagesi_head *head)
{
    return pagesi_call_leader(head, &(struct model_db_request){.kind = MODEL_DB_LEAVE}, NULL, NULL);
}

static void receive_names(void *ctx, unsigned slot, struct base_slice data)
{
    if (slot == MODEL_DB_SLOT_NAMES)
        base_buf_add(ctx, data.data, data.len);
}

int pages_list_writers(struct pages_connection *db, struct base_buf *names,
                       char leader[MODEL_DB_NAME_SIZE], struct base_err *err)
{
    struct model_db_request request = {.kind = MODEL_DB_LIST};
    BASE_AUTO_BUF(waiting, SIZE_MAX / 2);
    const struct pages_head_read rows = {.on_row = receive_names, .ctx = &waiting};

    int rc = pagesi_call_leader(&db->head, &request, &rows, NULL);
    if (rc != BASE_OK)
        rc = pagesi_read_registers(&db->head, err);
    for (size_t i = 0; rc == BASE_OK && i < pagesi_count_writers(&db->head); i++)
        base_buf_add(names, pagesi_get_writer(&db->head, i)->client, MODEL_DB_NAME_SIZE);

    const size_t address_len = waiting.len % MODEL_DB_NAME_SIZE;
    waiting.len -= address_len;
    memset(leader, 0, MODEL_DB_NAME_SIZE);
    if (address_len)
        memcpy(leader, waiting.data + waiting.len, address_len);

    base_buf_record(names, base_buf_end(&waiting));
    base_buf_add_slice(names, base_buf_view(&waiting));
    return base_buf_end(names) == BASE_OK ? rc : base_err_no_memory(err, NULL);
}
