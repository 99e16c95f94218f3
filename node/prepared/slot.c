/* The format and the locks of the slot (slot.h). */
#include "node/prepared/slot.h"

#include <errno.h>
#include <fcntl.h>

#include "base/checksum.h"
#include "base/scoped.h"
#include "net/fork.h"
#include "node/core/core.h"
#include "node/os/os.h"

enum { STATE_SIZE = 1, FRAME_SIZE = 16 };
/* A slot of this size keeps its blocks, so that its syncs change no metadata. */
enum { KEPT_SIZE = 16384 };

int nodei_slot_open(const struct node *node, int flags, struct base_file **out,
                    struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    snprintf(path, NODE_PATH_LEN_MAX, "%s/" NODEI_SLOT_NAME, node->dir);

    net_block_forks();
    const int rc = base_fs_open(node_posix_fs(), path, flags, out, err);
    if (rc == BASE_OK)
        net_close_on_fork(nodei_file_get_descriptor(*out));
    net_unblock_forks();
    return rc;
}

/* Reads the part at `offset` into the empty buffer `out`, unless its checksum is wrong. */
static int read_part(struct base_file *slot, uint64_t offset, uint64_t seed, struct base_buf *out,
                     struct base_err *err)
{
    uint8_t frame[FRAME_SIZE] = {0};
    uint64_t size;
    size_t got;
    BASE_TRY(base_file_size(slot, &size, err));
    BASE_TRY(base_file_read(slot, offset, frame, sizeof frame, &got, err));

    const uint64_t len = base_get_le64(frame);
    if (!len || len > size)
        return BASE_OK;
    if (base_buf_reserve(out, len) != BASE_OK)
        return base_err_no_memory(err, "read the prepared transaction");

    BASE_TRY(base_file_read(slot, offset + sizeof frame, out->data, len, &got, err));
    if (base_checksum_seeded(out->data, got, seed) == base_get_le64(frame + 8))
        out->len = got;
    return BASE_OK;
}

/* Writes a part. `bytes` begins with room for its frame. */
static int write_part(struct base_file *slot, uint64_t offset, uint64_t seed,
                      struct base_buf *bytes, struct base_err *err)
{
    BASE_TRY(base_err_explain(err, base_buf_end(bytes), "prepare the transaction"));

    const size_t len = bytes->len - FRAME_SIZE;
    base_put_le64(bytes->data, len);
    base_put_le64(bytes->data + 8, base_checksum_seeded(bytes->data + FRAME_SIZE, len, seed));
    return base_file_write(slot, offset, bytes->data, bytes->len, err);
}

static int write_state(struct base_file *slot, enum nodei_slot_state state, struct base_err *err)
{
    return base_file_write(slot, 0, &(uint8_t){(uint8_t)state}, STATE_SIZE, err);
}

int nodei_slot_read_intent(struct base_file *slot, struct nodei_intent *out, struct base_err *err)
{
    size_t got;
    *out = (struct nodei_intent){.bytes.len_max = SIZE_MAX / 2};
    BASE_TRY(base_file_read(slot, 0, &out->state, STATE_SIZE, &got, err));
    BASE_TRY(read_part(slot, STATE_SIZE, 0, &out->bytes, err));

    struct base_reader in = base_reader(base_buf_view(&out->bytes));
    if (!base_get_u64le(&in, &out->id) || !base_get_bytes(&in, &out->file) ||
        !base_get_bytes(&in, &out->changes))
        out->id = out->state = 0;
    return BASE_OK;
}

int nodei_slot_write_intent(struct base_file *slot, uint64_t id, const char *file,
                            struct base_slice changes, struct base_err *err)
{
    BASE_AUTO_BUF(bytes, SIZE_MAX / 2);
    base_buf_add(&bytes, (uint8_t[FRAME_SIZE]){0}, FRAME_SIZE);
    base_buf_add_le64(&bytes, id);
    base_buf_add_bytes(&bytes, base_slice_str(file));
    base_buf_add_bytes(&bytes, changes);

    BASE_TRY(write_state(slot, NODEI_SLOT_FREE, err));
    return write_part(slot, STATE_SIZE, 0, &bytes, err);
}

static uint64_t get_writes_offset(const struct nodei_intent *intent)
{
    return STATE_SIZE + FRAME_SIZE + intent->bytes.len;
}

int nodei_slot_read_writes(struct base_file *slot, const struct nodei_intent *intent,
                           struct base_buf *out, struct base_err *err)
{
    return read_part(slot, get_writes_offset(intent), intent->id, out, err);
}

int nodei_slot_prepare(struct base_file *slot, const struct nodei_intent *intent,
                       struct base_slice head, struct base_slice rest, struct base_err *err)
{
    BASE_AUTO_BUF(bytes, SIZE_MAX / 2);
    base_buf_add(&bytes, (uint8_t[FRAME_SIZE]){0}, FRAME_SIZE);
    base_buf_add_slice(&bytes, head);
    base_buf_add_slice(&bytes, rest);

    BASE_TRY(write_part(slot, get_writes_offset(intent), intent->id, &bytes, err));
    return nodei_slot_set_state(slot, NODEI_SLOT_PREPARED, err);
}

int nodei_slot_set_state(struct base_file *slot, enum nodei_slot_state state, struct base_err *err)
{
    static const uint8_t zeros[KEPT_SIZE];
    uint64_t size;
    BASE_TRY(base_file_size(slot, &size, err));

    /* Rows that are deleted later must not remain here. */
    if (state == NODEI_SLOT_FREE && size > KEPT_SIZE)
        BASE_TRY(base_file_truncate(slot, size = KEPT_SIZE, err));
    if (state == NODEI_SLOT_FREE)
        BASE_TRY(base_file_write(slot, 0, zeros, size, err));
    else
        BASE_TRY(write_state(slot, state, err));
    return base_file_sync(slot, err);
}

static struct flock describe_lock(uint64_t byte)
{
    return (struct flock){
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = (off_t)byte, .l_len = 1};
}

int nodei_slot_lock(struct base_file *slot, uint64_t byte, struct base_err *err)
{
    struct flock lock = describe_lock(byte);
    if (fcntl(nodei_file_get_descriptor(slot), F_OFD_SETLK, &lock) == 0)
        return BASE_OK;
    if (errno != EAGAIN && errno != EACCES)
        return base_err_errno(err, "lock", NODEI_SLOT_NAME);
    return base_err_set(err, BASE_E_BUSY,
                        "database is locked by the COMMIT of another connection; try again");
}

bool nodei_slot_is_locked(struct base_file *slot, uint64_t byte)
{
    struct flock lock = describe_lock(byte);
    return fcntl(nodei_file_get_descriptor(slot), F_OFD_GETLK, &lock) != 0 ||
           lock.l_type != F_UNLCK;
}
