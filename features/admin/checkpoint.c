/* The checkpoint command, whose steps `ringlet backup` and ringlet_backup() run on each node. */
#include "features/admin/admin_private.h"
#include "features/admin/monitor.h"
#include "node/client.h"

static int end_checkpoint(struct admini_call *call, const char *id, bool is_backed_up)
{
    BASE_TRY(backup_checkpoint_end(call->node, id, call->err));
    return is_backed_up ? backup_set_last_backup_s(call->node, node_now_s(call->node), call->err)
                        : BASE_OK;
}

/* Returns -1 unless the text is a number of at most `digits_max` digits. */
static int64_t parse_seconds(const char *text, size_t digits_max)
{
    const size_t len = strspn(text, "0123456789");
    return len == 0 || len > digits_max || text[len] ? -1 : strtoll(text, NULL, 10);
}

/* `interval` is NULL unless the backup is a point of a continuous one. With it, 0 seconds mean that
 * the follower has failed to store its first point. */
static int record_backup(struct admini_call *call, const char *seconds, const char *interval)
{
    int64_t time_s = parse_seconds(seconds, 18),
            interval_s = interval ? parse_seconds(interval, 9) : 0;
    if (time_s < 0 || interval_s < 0)
        return base_err_set(
            call->err, BASE_E_SYNTAX,
            "record requires seconds since 1970, and optionally an interval in seconds");

    /* Neither number may postpone the alerts. */
    const int64_t now_s = node_now_s(call->node);
    time_s = time_s < now_s ? time_s : now_s;
    interval_s = interval_s < BACKUP_INTERVAL_MAX_S ? interval_s : BACKUP_INTERVAL_MAX_S;

    /* An interval below a second may have been rounded down. */
    if (interval)
        BASE_TRY(
            admini_record_following(call->node, time_s, interval_s ? interval_s : 1, call->err));
    return time_s || !interval ? backup_set_last_backup_s(call->node, time_s, call->err) : BASE_OK;
}

int admini_unfollow(struct admini_call *call)
{
    BASE_TRY(admini_read_ring(call));
    return admini_record_following(call->node, 0, 0, call->err);
}

int admini_checkpoint(struct admini_call *call)
{
    /* The command line sends options before operands. */
    const size_t first = call->arg_count > 2 && call->args[0][0] == '-';
    const char *step = call->args[first], *id = call->args[first + 1];
    const char *flag = call->arg_count > 2 ? call->args[first ? 0 : 2] : NULL;
    uint64_t epoch = 0;

    if (strcmp(step, "write") == 0 && !flag)
        return backup_checkpoint_write(call->node, id, &call->json, call->err);

    const bool marks = strcmp(step, "mark") == 0, begins = marks || strcmp(step, "begin") == 0;
    if (begins && (!flag || strcmp(flag, "--hold") == 0))
        BASE_TRY(backup_checkpoint_begin(call->node, id,
                                         marks ? BACKUP_CHECKPOINT_MARK : BACKUP_CHECKPOINT_FILES,
                                         flag != NULL, &epoch, call->err));
    else if (strcmp(step, "flush") == 0 && !flag)
        BASE_TRY(admini_flush_all(call));
    else if (strcmp(step, "resume") == 0 && !flag)
        BASE_TRY(backup_checkpoint_resume(call->node, id, call->err));
    else if (strcmp(step, "renew") == 0 && !flag)
        BASE_TRY(backup_checkpoint_renew(call->node, id, call->err));
    else if (strcmp(step, "end") == 0 && (!flag || strcmp(flag, "--backed-up") == 0))
        BASE_TRY(end_checkpoint(call, id, flag != NULL));
    else if (strcmp(step, "record") == 0)
        BASE_TRY(record_backup(call, id, flag));
    else
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "unknown step or flag; see `ringlet help checkpoint`");

    base_json_open_object(&call->json, NULL);
    admini_put_str(call, "checkpoint", id);
    if (begins)
        admini_put_u64(call, "epoch", epoch);
    const uint64_t delay_ms = backup_get_hold_delay_ns(call->node) / 1000000;
    if (delay_ms > 0)
        admini_put_u64(call, "hold_delay_ms", delay_ms);
    base_json_close_object(&call->json);
    return BASE_OK;
}
