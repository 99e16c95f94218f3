/* The codec of requests for change logs (messages.h). */
#include "replication/cdc/messages.h"

#include "ring/members.h"

enum { FLAG_OMITTED = 0x80 };

/* Appends an ID and then `count` varints, which is how most items begin. */
static int put_fields(struct base_buf *out, struct base_uuid id, const uint64_t *numbers,
                      size_t count)
{
    BASE_TRY(base_buf_put(out, id.bytes, sizeof id.bytes));
    for (size_t i = 0; i < count; i++)
        BASE_TRY(base_buf_put_varint(out, numbers[i]));
    return BASE_OK;
}

int repl_log_request_put(struct base_buf *out, const struct repl_log_request *request)
{
    const uint8_t head[] = {(uint8_t)request->verb, request->flags};
    const uint64_t numbers[] = {request->position, request->size_max, request->window_ns};
    BASE_TRY(base_buf_put(out, head, sizeof head));
    BASE_TRY(put_fields(out, request->table_id, NULL, 0));
    BASE_TRY(put_fields(out, request->log_id, numbers, BASE_COUNT(numbers)));
    return base_buf_put_bytes(out, request->piece);
}

bool repl_log_request_get(struct base_slice bytes, struct repl_log_request *request)
{
    struct base_reader in = base_reader(bytes);
    uint8_t verb;
    *request = (struct repl_log_request){0};
    if (!base_get_u8(&in, &verb) || verb < REPL_LOG_MEMBERS || verb > REPL_LOG_ADOPT)
        return false;
    request->verb = (enum repl_log_verb)verb;
    return base_get_u8(&in, &request->flags) &&
           request->flags <= (REPL_LOG_READ_LARGE | REPL_LOG_READ_VERIFY) &&
           base_get_uuid(&in, &request->table_id) && base_get_uuid(&in, &request->log_id) &&
           base_get_varint(&in, &request->position) && base_get_varint(&in, &request->size_max) &&
           request->size_max <= REPL_LOG_PAGE_BYTES_MAX &&
           base_get_varint(&in, &request->window_ns) &&
           request->window_ns <= REPL_LOG_WINDOW_NS_MAX && base_get_bytes(&in, &request->piece) &&
           !base_reader_left(&in);
}

int repl_log_cluster_put(struct base_buf *out, const struct repl_log_cluster *cluster)
{
    BASE_TRY(base_buf_put_varint(out, cluster->former_member_count));
    return base_buf_put_varint(out, cluster->member_count);
}

bool repl_log_cluster_get(struct base_reader *in, struct repl_log_cluster *cluster)
{
    return base_get_varint(in, &cluster->former_member_count) &&
           base_get_varint(in, &cluster->member_count) && cluster->member_count > 0 &&
           cluster->member_count <= RING_MEMBERS_MAX;
}

int repl_log_member_put(struct base_buf *out, const struct repl_log_member *member)
{
    const uint64_t state = member->state;
    BASE_TRY(put_fields(out, member->host_id, &state, 1));
    return base_buf_put_bytes(out, member->address);
}

bool repl_log_member_get(struct base_reader *in, struct repl_log_member *member)
{
    uint8_t state;
    if (!base_get_uuid(in, &member->host_id) || !base_get_u8(in, &state) ||
        state > REPL_LOG_MEMBER_GONE)
        return false;
    member->state = (enum repl_log_member_state)state;
    return base_get_bytes(in, &member->address) && member->address.len <= RING_ADDRESS_LEN_MAX;
}

enum { FLAG_ADOPTED = 1, FLAG_INCOMPLETE = 2 };

int repl_log_info_put(struct base_buf *out, const struct repl_log_info *info)
{
    const unsigned flags =
        (info->is_adopted ? FLAG_ADOPTED : 0u) | (info->is_incomplete ? FLAG_INCOMPLETE : 0u);
    const uint64_t numbers[] = {flags, info->floor, info->end, info->truncated_epoch,
                                info->raised_epoch};
    return put_fields(out, info->id, numbers, BASE_COUNT(numbers));
}

bool repl_log_info_get(struct base_reader *in, struct repl_log_info *info)
{
    uint8_t flags;
    if (!base_get_uuid(in, &info->id) || !base_get_u8(in, &flags) ||
        flags > (FLAG_ADOPTED | FLAG_INCOMPLETE))
        return false;
    info->is_adopted = flags & FLAG_ADOPTED;
    info->is_incomplete = flags & FLAG_INCOMPLETE;
    return base_get_varint(in, &info->floor) && base_get_varint(in, &info->end) &&
           base_get_varint(in, &info->truncated_epoch) &&
           base_get_varint(in, &info->raised_epoch) && info->floor <= info->end &&
           info->end <= INT64_MAX;
}

int repl_log_change_put(struct base_buf *out, const struct repl_log_change *change)
{
    const uint64_t numbers[] = {change->position, change->truncated_epoch, change->epoch};
    BASE_TRY(base_buf_put_u8(
        out, (uint8_t)((unsigned)change->kind | (change->is_omitted ? FLAG_OMITTED : 0u))));
    BASE_TRY(put_fields(out, change->id, numbers, BASE_COUNT(numbers)));
    return !change->is_omitted ? base_buf_put_bytes(out, change->bytes) : BASE_OK;
}

bool repl_log_change_get(struct base_reader *in, struct repl_log_change *change)
{
    uint8_t kind;
    if (!base_get_u8(in, &kind) || (kind & ~FLAG_OMITTED) > REPL_LOG_SCHEMA)
        return false;
    *change = (struct repl_log_change){.kind = (enum repl_log_change_kind)(kind & ~FLAG_OMITTED),
                                       .is_omitted = kind & FLAG_OMITTED};
    return base_get_uuid(in, &change->id) && base_get_varint(in, &change->position) &&
           change->position <= INT64_MAX && base_get_varint(in, &change->truncated_epoch) &&
           base_get_varint(in, &change->epoch) &&
           (change->is_omitted || base_get_bytes(in, &change->bytes));
}

int repl_log_recent_id_put(struct base_buf *out, const struct repl_log_recent_id *recent)
{
    return put_fields(out, recent->id, &recent->position, 1);
}

bool repl_log_recent_id_get(struct base_reader *in, struct repl_log_recent_id *recent)
{
    return base_get_uuid(in, &recent->id) && base_get_varint(in, &recent->position);
}
