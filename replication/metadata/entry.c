/* Encoding of a sequence of metadata log entries, as used in messages and in the results of the
 * metadata store port. Each entry is a varint epoch followed by length-prefixed bytes. */
#include "replication/replication.h"

int repl_entry_put(struct base_buf *out, uint64_t epoch, struct base_slice entry)
{
    size_t start = out->len;
    base_buf_add_varint(out, epoch);
    base_buf_add_bytes(out, entry);
    return base_buf_end_or_undo(out, start);
}

bool repl_entry_get(struct base_reader *in, uint64_t *epoch, struct base_slice *entry)
{
    *entry = (struct base_slice){0};
    return base_get_varint(in, epoch) && base_get_bytes(in, entry) &&
           entry->len <= REPL_ENTRY_SIZE_MAX;
}
