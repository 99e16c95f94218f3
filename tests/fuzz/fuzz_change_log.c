/* Fuzz target: a change log, with checksums disabled. The input is used as a piece of a handover,
 * and as one copy of a state file followed by a segment. A log that opens must return changes in
 * order or report corruption. It must also accept a trim and an append, and return that change. */
#include "lsm/cdc/log.h"
#include "tests/fuzz/checksum_off.h"
#include "tests/fuzz/fuzz_lib.h"

static int check_change(void *ctx, const struct lsm_change *change)
{
    uint64_t *last = ctx;
    require(change->position > *last);
    *last = change->position;
    (void)lsm_change_get_id(change); /* reads all of its bytes */
    return BASE_OK;
}

/* Reads the log from its floor, and returns whether the end was reached. */
static bool read_log(struct lsmi_change_log *log)
{
    for (uint64_t last = log->saved.floor; last != log->saved.last;) {
        const uint64_t before = last;
        const int rc = lsmi_change_log_read(log, last, 100, check_change, &last, NULL);
        if (rc == BASE_E_CORRUPT)
            return false;
        require(rc == BASE_OK && last > before && last <= log->saved.last);
    }
    return true;
}

static void adopt_piece(const struct lsmi_change_config *config, struct base_slice bytes)
{
    struct lsmi_change_piece piece;
    if (lsmi_change_piece_decode(bytes, &piece, NULL) != BASE_OK)
        return;
    struct lsmi_change_log *log = lsmi_change_log_new(config, piece.table_id, piece.log_id);
    const int rc = lsmi_change_log_adopt(log, &piece, NULL);
    require(rc == BASE_OK ? read_log(log) : rc == BASE_E_STALE);
    require(lsmi_change_log_remove(log, NULL) == BASE_OK);
    lsmi_change_log_free(log);
}

static void use_log(struct lsmi_change_log *log)
{
    struct base_buf bytes;
    uint64_t next;
    (void)read_log(log);
    require(lsmi_change_log_read_recent_ids(log, log->saved.last, 1000, &bytes, NULL) == BASE_OK);
    base_buf_reset(&bytes);
    const int rc = lsmi_change_log_export(log, 0, 100, &bytes, &next, NULL);
    require(rc == BASE_OK || rc == BASE_E_CORRUPT);
    require(lsmi_change_log_trim(log, UINT64_MAX, 1000, NULL) == BASE_OK);
    const struct lsm_change change = {LSM_CHANGE_SCHEMA, log->state.last + 1, 0, 1,
                                      BASE_SLICE_LIT("text")};
    base_buf_reset(&bytes);
    require(base_buf_reserve(&bytes, LSMI_CHANGE_OVERHEAD_MAX + change.bytes.len) == BASE_OK);
    lsmi_change_put(&bytes, log->state.last, &change);
    require(lsmi_change_log_append(log, base_buf_view(&bytes), NULL) == BASE_OK);
    require(lsmi_change_log_save(log, NULL) == BASE_OK && read_log(log));
    base_buf_fini(&bytes);
}

static void open_files(const struct lsmi_change_config *config, struct base_slice bytes)
{
    char path[LSMI_CHANGE_PATH_MAX];
    struct lsmi_change_log *log =
        lsmi_change_log_new(config, (struct base_uuid){{1}}, (struct base_uuid){{2}});
    require(lsmi_change_log_prepare(log, NULL) == BASE_OK);
    lsmi_change_log_get_path(log, "STATE", path);
    put_file(config->fs, path, bytes.data, LSMI_CHANGE_STATE_SIZE);
    lsmi_change_segment_get_path(log, &(struct lsmi_change_segment){0}, path);
    put_file(config->fs, path, bytes.data + LSMI_CHANGE_STATE_SIZE,
             bytes.len - LSMI_CHANGE_STATE_SIZE);
    lsmi_change_log_free(log);
    require(lsmi_change_logs_open(config, &log, NULL) == BASE_OK && log);
    if (log->is_durable)
        use_log(log);
    lsmi_change_logs_free(log);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_fs *disk = sim_fs_new(1);
    const struct lsmi_change_config config = {
        .fs = sim_fs_port(disk), .root = "cdc", .segment_size = 512};
    adopt_piece(&config, base_slice(data, size));
    if (size >= LSMI_CHANGE_STATE_SIZE)
        open_files(&config, base_slice(data, size));
    sim_fs_free(disk);
    return 0;
}
