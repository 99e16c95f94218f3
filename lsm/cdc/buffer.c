/* Moves a table's buffered changes to its log (lsm/cdc/capture.h).
 *
 * The buffers may hold more than the disk can take, so they must be able to leave in parts. A part
 * ends at a mark, because a replay can only resume between two commit log records. */
#include "base/assert_locked.h"
#include "lsm/cdc/capture.h"

enum { MARKS_PER_BUFFER = 128 };

void lsmi_capture_add_mark(const struct lsmi_changes *changes, struct lsmi_capture *c,
                           uint64_t captured_upto)
{
    /* If memory runs out, the part only becomes larger. */
    if (c->unmarked_bytes < changes->buffer_size_max / MARKS_PER_BUFFER ||
        base_array_reserve((void **)&c->marks, &c->mark_cap, c->mark_count + 1, sizeof *c->marks) !=
            BASE_OK)
        return;
    c->marks[c->mark_count++] = (struct lsmi_capture_mark){c->last, captured_upto, c->schema};
    c->unmarked_bytes = 0;
}

/* Returns the first mark at which at least `size_min` sealed bytes end, or else `end`, and sets
 * *size to the number of bytes before it. */
static struct lsmi_capture_mark find_part(struct lsmi_changes *changes, struct lsmi_capture *c,
                                          const struct lsmi_capture_mark *end, size_t size_min,
                                          size_t *size)
{
    struct base_reader in = base_reader(base_buf_view(&c->sealed));
    struct lsm_change change = {.position = c->log->state.last};
    struct lsmi_capture_mark found = *end;
    *size = c->sealed.len;

    pthread_mutex_lock(&changes->capture_lock);
    for (size_t i = 0; i < c->mark_count && c->marks[i].position < end->position; i++) {
        while (change.position < c->marks[i].position &&
               lsmi_change_get(&in, change.position, &change))
            ;
        if (change.position == c->marks[i].position &&
            c->sealed.len - base_reader_left(&in) >= size_min) {
            found = c->marks[i];
            *size = c->sealed.len - base_reader_left(&in);
            break;
        }
    }
    pthread_mutex_unlock(&changes->capture_lock);
    return found;
}

/* Removes the first `size` sealed bytes, which end at `mark` and which the log's state covers. */
static void release_part(struct lsmi_changes *changes, struct lsmi_capture *c,
                         const struct lsmi_capture_mark *mark, size_t size)
{
    struct lsmi_change_log *log = c->log;
    log->state.schema = mark->schema;
    if (log->state.captured_upto < mark->captured_upto)
        log->state.captured_upto = mark->captured_upto;
    log->is_unsaved = true;

    c->sealed.len -= size;
    if (c->sealed.len)
        memmove(c->sealed.data, c->sealed.data + size, c->sealed.len);
    lsmi_changes_count_space(changes);
    atomic_fetch_sub(&changes->buffered_bytes, size);

    size_t kept = 0;
    pthread_mutex_lock(&changes->capture_lock);
    for (size_t i = 0; i < c->mark_count; i++)
        if (c->marks[i].position > mark->position)
            c->marks[kept++] = c->marks[i];
    c->mark_count = kept;
    pthread_mutex_unlock(&changes->capture_lock);
}

static int append_part(struct lsmi_changes *changes, struct lsmi_capture *c,
                       const struct lsmi_capture_mark *mark, size_t size, struct base_err *err)
{
    BASE_TRY(lsmi_change_log_append(c->log, base_slice(c->sealed.data, size), err));
    release_part(changes, c, mark, size);
    return BASE_OK;
}

static void discard_older_half(struct lsmi_changes *changes, struct lsmi_capture *c,
                               const struct lsmi_capture_mark *end)
{
    size_t size;
    const struct lsmi_capture_mark mark = find_part(changes, c, end, c->sealed.len / 2, &size);
    lsmi_change_log_raise_floor(c->log, mark.position);
    atomic_fetch_add(&changes->discarded_bytes, size);
    release_part(changes, c, &mark, size);
}

int lsmi_capture_append(struct lsmi_changes *changes, struct lsmi_capture *c,
                        const struct lsmi_capture_mark *end, bool is_urgent, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&changes->io_lock);

    int rc;
    while ((rc = append_part(changes, c, end, c->sealed.len, err)) == BASE_E_NOSPACE) {
        const bool is_useful = lsmi_changes_count_discardable(changes) >= c->sealed.len;
        const int discarded =
            is_useful || is_urgent ? lsmi_changes_discard_oldest(changes, NULL) : BASE_E_NOTFOUND;
        if (discarded == BASE_E_NOTFOUND && is_urgent && !atomic_load(&c->may_block))
            discard_older_half(changes, c, end);
        else if (discarded != BASE_OK)
            break;
        base_err_clear(err);
    }

    /* Append as many parts as still fit. The result remains NOSPACE. */
    while (rc == BASE_E_NOSPACE) {
        size_t size;
        const struct lsmi_capture_mark mark = find_part(changes, c, end, 1, &size);
        if (size == c->sealed.len || append_part(changes, c, &mark, size, NULL) != BASE_OK)
            break;
    }
    return rc;
}
