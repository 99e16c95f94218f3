/* The strategies that read one part, which is a row, a partition or a scan (scan.c).
 *
 * From the second xFilter of an execution on, a read of a local snapshot stays open after its run.
 * The next run moves it to its own partition, which costs much less than a new read. */
#include "vtab/read/cursor.h"

bool vtabi_partition_next_command(struct cursor *c, size_t *position, struct part_read *part)
{
    const struct vtabi_request *request = &c->request;
    if (*position == request->part_count || (!request->whole_partitions && !request->range_count))
        return false;

    const struct vtabi_key_span *span = &request->parts[(*position)++];
    vtabi_part_init_command(c, part);
    part->cmd.pkey = base_slice(request->keys.data + span->at, span->pkey_len);
    if (!request->whole_partitions)
        part->cmd.slices = (struct model_slices){request->ranges, request->range_count};
    return true;
}

/* Opens the part, unless it has been read or can have no rows. */
static inline int open_part(struct cursor *c, struct base_err *err)
{
    struct vtabi_single *s = &c->single;
    if (!c->reader->next_command(c, &s->position, &s->part))
        return BASE_OK;

    if (s->pinned)
        vtabi_single_unpin(c);
    s->part.cmd.keeps_pins = c->execution.filter_calls > 1 && c->strategy == c->reader;
    BASE_TRY(vtabi_part_open(c, &s->part, err));
    c->part = &s->part;
    return BASE_OK;
}

/* The session checks that the schema and the owner are those of the earlier runs, so the result
 * needs no check of its own. */
bool vtabi_single_move(struct cursor *c)
{
    const struct vtabi_request *request = &c->request;
    struct vtabi_single *s = &c->single;
    const struct model_slices slices =
        request->whole_partitions ? c->cmd.slices
                                  : (struct model_slices){request->ranges, request->range_count};
    if (request->part_count != 1 || !slices.count || c->cmd.filter_count)
        return false;

    const struct vtabi_key_span *span = request->parts;
    const struct base_slice pkey = base_slice(request->keys.data + span->at, span->pkey_len);
    c->cmd.row_limit = vtabi_cursor_get_row_limit(c);
    if (!node_read_move(s->pinned, pkey, slices, c->cmd.reversed, c->cmd.row_limit)) {
        vtabi_single_unpin(c);
        return false;
    }

    s->part.read = s->pinned;
    s->pinned = NULL;
    s->position = 1;
    c->part = &s->part;
    return true;
}

static inline void close_part(struct cursor *c)
{
    struct node_read *read = vtabi_part_end(c);
    c->single.has_row = false;
    if (c->single.part.cmd.keeps_pins && read && node_read_is_pinned(read))
        c->single.pinned = read;
    else
        vtabi_site_release_read(c->site, read);
}

int vtabi_single_fetch(struct cursor *c, struct base_err *err)
{
    if (!c->part && BASE_UNLIKELY(c->cmd.is_transactional_lookup))
        BASE_TRY(vtabi_parts_look_up(c, c->single.position == 0, open_part, err));
    else if (!c->part)
        BASE_TRY(open_part(c, err));

    if (c->part) {
        BASE_TRY(vtabi_part_fetch(c, err));
        if ((c->single.has_row = c->row.live.pkey.len > 0))
            return BASE_OK;
        close_part(c);
    }
    return vtabi_parts_finish(c, err);
}

/* A snapshot need not be asked for the end after the only row. */
int vtabi_single_fetch_row(struct cursor *c, struct base_err *err)
{
    if (!c->single.has_row)
        return vtabi_single_fetch(c, err);

    close_part(c);
    return vtabi_parts_finish(c, err);
}

void vtabi_single_stop(struct cursor *c)
{
    c->single.position = 0;
    if (c->part)
        close_part(c);
}

void vtabi_single_unpin(struct cursor *c)
{
    vtabi_site_release_read(c->site, c->single.pinned);
    c->single.pinned = NULL;
}
