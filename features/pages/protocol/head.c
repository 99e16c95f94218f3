/* Requests to the head, and the policy for repeating requests.
 *
 * 1. The registers in a struct pagesi_head are valid, and agree with each other if it is complete,
 *    except during a salvage.
 * 2. The version of its state never decreases. A state that has gone back belongs to another
 *    history, and the head then refuses all further requests. A local read proves no such thing. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define BACKOFF_MIN_NS (PAGESI_MS / 4)
#define BACKOFF_DOUBLINGS 9
#define IMPATIENT_RETRIES_MAX 3

int pagesi_report_damage(const char *what, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT,
                        "%s is missing or corrupt; `ringlet db salvage` finds the newest complete "
                        "commit, or you can restore a backup",
                        what);
}

int pagesi_report_lost_turn(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "the writer has lost its turn, because it was paused or cut off from the "
                        "cluster, or an operator ended it; nothing was committed to this "
                        "database, so run the transaction again");
}

int pagesi_report_replaced(struct pagesi_head *head, struct base_err *err)
{
    head->is_replaced = true;
    return base_err_set(err, BASE_E_CLOSED,
                        "the database has been dropped or restored since this connection first "
                        "used it; open it again");
}

int pagesi_sleep(const struct pages_config *config, uint64_t ns, struct base_err *err)
{
    if (config->host->ops->sleep(config->host, ns))
        return BASE_OK;
    return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
}

void pagesi_note_failed_read(struct pagesi_head *head)
{
    if (!head->store->deadline_ns)
        head->store->deadline_ns = pagesi_now_ns(head->config) + head->config->limits->retry_ns;
}

bool pagesi_should_retry(struct pagesi_head *head, struct pagesi_retry *retry, int *rc,
                         struct base_err *err)
{
    const struct pages_config *config = head->config;
    if (*rc == BASE_OK || (*rc != BASE_E_UNAVAILABLE && *rc != BASE_E_OVERLOADED &&
                           *rc != BASE_E_CONDITION && base_err_outcome(*rc) != BASE_OUTCOME_MAYBE))
        return false;

    if (retry->count == 0)
        retry->deadline_ns = head->store->deadline_ns
                                 ? head->store->deadline_ns
                                 : pagesi_now_ns(config) + config->limits->retry_ns;
    const bool is_refused =
        head->is_impatient && *rc == BASE_E_UNAVAILABLE && retry->count >= IMPATIENT_RETRIES_MAX;
    if (!head->retries || is_refused || pagesi_now_ns(config) > retry->deadline_ns) {
        *rc =
            base_err_set(err, BASE_E_UNAVAILABLE,
                         "requests to the cluster keep failing; ordinary tables need a majority of "
                         "their replicas across all data centres, so check the nodes and their "
                         "disks, and try again (the last request reported: %s)",
                         base_err_message(err, *rc));
        return false;
    }

    const uint64_t backoff_ns = BACKOFF_MIN_NS << pagesi_min(retry->count++, BACKOFF_DOUBLINGS);
    base_err_clear(err);
    *rc = pagesi_sleep(config, base_random_u64(config->host->random) % backoff_ns, err);
    return *rc == BASE_OK;
}

int pagesi_prepare_write(struct pagesi_head *head, struct base_err *err)
{
    struct pagesi_retry retry = {0};
    int rc;
    if (head->is_replaced)
        return pagesi_report_replaced(head, err);

    do
        rc = head->store->ops->prepare_write(head->store, err);
    while (pagesi_should_retry(head, &retry, &rc, err));
    return rc;
}

int pagesi_get_server_time(struct pagesi_head *head, uint64_t *now_ms, struct base_err *err)
{
    struct pagesi_retry retry = {0};
    int rc;
    do
        rc = head->store->ops->get_time(head->store, now_ms, err);
    while (pagesi_should_retry(head, &retry, &rc, err));
    return rc;
}

static void *get_register(struct pagesi_head *head, enum model_db_slot slot)
{
    void *const registers[MODEL_DB_SLOT_LOG] = {&head->state, &head->waitlist, &head->history};
    return registers[slot];
}

/* The response to a read, before it has been checked. */
struct response {
    const struct pages_head_read *read;
    struct pagesi_head found;
    int rc; /* of the first register that could not be decoded */
};

static void receive_row(void *ctx, unsigned slot, struct base_slice data)
{
    struct response *response = ctx;
    const struct pages_head_read *read = response->read;

    if (slot < read->register_count && response->rc == BASE_OK)
        response->rc = model_db_register_decode(slot, data, get_register(&response->found, slot));
    else if (slot >= read->log_slot && slot - read->log_slot < read->log_count)
        read->on_row(read->ctx, slot, data);
}

/* Returns VERSION, CORRUPT or CLOSED if the response would break an invariant. */
static int check_response(const struct pagesi_head *head, const struct response *response)
{
    const struct model_db_state *state = &response->found.state;
    const struct model_db_waitlist *waitlist = &response->found.waitlist;
    BASE_TRY(response->rc);

    if (state->version < head->state.version || state->tip.sequence < head->state.tip.sequence ||
        (head->state.version && state->database_id != head->state.database_id &&
         state->database_id != head->new_id))
        return BASE_E_CLOSED;
    if (head->is_salvaging)
        return BASE_OK;
    if (!state->version && head->store->is_unchecked)
        return BASE_E_CORRUPT;

    if (response->read->register_count == MODEL_DB_SLOT_LOG &&
        (!model_db_queues_agree(state, waitlist) ||
         response->found.history.horizon > state->tip.base.sequence ||
         response->found.history.purged > state->tip.base.sequence ||
         response->found.history.sweep_to > state->tip.base.record.chunk))
        return BASE_E_CORRUPT;
    return BASE_OK;
}

/* Returns a read that passes its rows to a new response. */
static struct pages_head_read begin_response(const struct pagesi_head *head,
                                             const struct pages_head_read *read,
                                             struct response *response)
{
    struct pages_head_read request = *read;
    request.on_row = receive_row;
    request.ctx = response;

    memset(response, 0, sizeof *response);
    response->read = read;
    response->found.read_ns = pagesi_now_ns(head->config);
    response->found.history.retention_s = PAGES_RETENTION_DEFAULT_S;
    return request;
}

static void adopt_response(struct pagesi_head *head, const struct response *response)
{
    head->read_ns = response->found.read_ns;
    head->state = response->found.state;
    head->is_complete = response->read->register_count == MODEL_DB_SLOT_LOG;
    if (head->is_complete) {
        head->waitlist = response->found.waitlist;
        head->history = response->found.history;
    }
}

static int request_rows(struct pagesi_head *head, const struct pages_head_read *read,
                        struct response *response, struct base_err *err)
{
    const uint64_t outer_deadline_ns = head->store->deadline_ns;
    struct pagesi_retry retry = {0};
    int rc;
    do {
        const struct pages_head_read request = begin_response(head, read, response);
        rc = head->store->ops->read_head(head->store, &request, err);
        if (rc != BASE_OK)
            pagesi_note_failed_read(head);
    } while (pagesi_should_retry(head, &retry, &rc, err));

    head->store->deadline_ns = outer_deadline_ns;
    return rc == BASE_E_CLOSED ? pagesi_report_replaced(head, err) : rc;
}

int pagesi_read_head(struct pagesi_head *head, struct pages_head_read read, struct base_err *err)
{
    BASE_SCOPED(struct response, response, 1, err);
    if (head->is_replaced)
        return pagesi_report_replaced(head, err);
    BASE_TRY(request_rows(head, &read, response, err));

    /* The local replicas may be behind the connection, which then keeps the state that it has. */
    if (head->store->is_local && check_response(head, response) == BASE_E_CLOSED)
        return BASE_OK;

    /* A quorum's merged rows can be from different moments, so only SERIAL proves a fault. */
    if (check_response(head, response) != BASE_OK && !read.is_serial) {
        read.is_serial = true;
        BASE_TRY(request_rows(head, &read, response, err));
    }

    const int rc = check_response(head, response);
    if (rc == BASE_E_CLOSED)
        return pagesi_report_replaced(head, err);
    if (rc == BASE_E_VERSION)
        return base_err_set(err, rc, "the database has a newer format; upgrade Ringlet");
    if (rc != BASE_OK)
        return pagesi_report_damage("the head of the database", err);

    adopt_response(head, response);
    if (!head->store->is_local)
        head->latency_ns =
            pagesi_min(pagesi_now_ns(head->config) - head->read_ns,
                       head->latency_ns ? head->latency_ns * 5 / 4 + 1 : PAGES_NEVER);
    return BASE_OK;
}

int pagesi_take_rows(struct pagesi_head *head, struct base_reader in,
                     const struct pages_head_read *rows)
{
    BASE_SCOPED(struct response, response, 1, NULL);
    struct pages_head_read read = rows ? *rows : (struct pages_head_read){0};
    read.register_count = read.log_slot = MODEL_DB_SLOT_LOG;
    read.log_count = rows ? MODEL_DB_LOG_COMMITS_MAX + 1 : 0;

    (void)begin_response(head, &read, response);
    while (base_reader_left(&in) > 0) {
        uint64_t slot;
        struct base_slice data;
        if (!base_get_varint(&in, &slot) || !base_get_bytes(&in, &data) ||
            slot > MODEL_DB_SLOT_NAMES)
            return BASE_E_CORRUPT;
        receive_row(response, (unsigned)slot, data);
    }

    BASE_TRY(check_response(head, response));
    adopt_response(head, response);
    return BASE_OK;
}

int pagesi_read_registers(struct pagesi_head *head, struct base_err *err)
{
    return pagesi_read_head(head, (struct pages_head_read){.register_count = MODEL_DB_SLOT_LOG},
                            err);
}

int pagesi_swap(struct pagesi_head *head, enum model_db_slot slot, void *value,
                struct base_slice commit, struct base_err *err)
{
    static const size_t sizes[MODEL_DB_SLOT_LOG] = {sizeof head->state, sizeof head->waitlist,
                                                    sizeof head->history};
    BASE_SCOPED(uint8_t, expected, MODEL_DB_REGISTER_BYTES_MAX, err);
    BASE_SCOPED(uint8_t, data, MODEL_DB_REGISTER_BYTES_MAX, err);
    void *current = get_register(head, slot);
    if (head->is_replaced)
        return pagesi_report_replaced(head, err);

    base_put_le64(value, base_get_le64(current) + 1);
    const struct pages_swap swap = {.slot = slot,
                                    .expected = model_db_register_encode(slot, current, expected),
                                    .data = model_db_register_encode(slot, value, data),
                                    .log_slot =
                                        MODEL_DB_SLOT_LOG + model_db_count_logged(&head->state.tip),
                                    .log_data = commit,
                                    .fills_log = base_slice_equal(commit, PAGESI_ERASED)};
    struct model_db_request request = {
        .kind = MODEL_DB_SWAP,
        .slot = slot,
        .wait_ns = head->keeps_ticket
                       ? MODEL_DB_LEASE_NS + pagesi_min(head->swap_ns, 1000 * PAGESI_MS)
                       : 0,
        .expected = swap.expected,
        .data = swap.data,
        .commit = commit};
    const int rc = swap.fills_log ? BASE_E_BUSY : pagesi_call_leader(head, &request, NULL, err);
    if (rc != BASE_E_BUSY)
        return rc;

    BASE_TRY(head->store->ops->swap(head->store, &swap, err));

    memcpy(current, value, sizes[slot]);
    return BASE_OK;
}
