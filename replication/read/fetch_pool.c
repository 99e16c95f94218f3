/* Free lists of fetches and contacts. Idle objects keep their buffers for the next read.
 *
 * A burst lengthens the lists, and each buffer grows to the largest page that it has held. The
 * lists are therefore emptied periodically, or their memory would keep rising. */
#include "model/type/key.h"
#include "replication/gossip/gossip.h"
#include "replication/read/read_private.h"
#include "ring/members.h"

#define KEEP_BYTES_MAX ((size_t)64 << 10)
#define KEEP_NS (UINT64_C(60) * 1000000000)

/* Empties the buffer, and frees its memory if that is too large to keep in the free list. */
static void reset_idle_buf(struct base_buf *buf)
{
    base_buf_reset(buf);
    base_buf_free_if_large(buf, KEEP_BYTES_MAX);
}

int repli_position_set(struct repli_position *position, struct base_slice pkey,
                       struct base_slice ckey)
{
    struct base_buf *keys = &position->keys;
    position->pkey = position->ckey = (struct base_slice){0};
    BASE_TRY(model_row_key_set(keys, pkey, ckey));
    position->pkey = base_slice(keys->data, pkey.len);
    position->ckey = base_slice(keys->data ? keys->data + pkey.len : NULL, ckey.len);
    return BASE_OK;
}

struct repli_contact *repli_contact_acquire(struct repl *repl)
{
    struct repli_contact *c = repl->reads->contacts;
    if (c) {
        repl->reads->contacts = c->next;
        return c;
    }
    c = calloc(1, sizeof *c);
    if (c) {
        base_buf_init(&c->page, REPLI_BODY_SIZE_MAX);
        base_buf_init(&c->repair, REPLI_BODY_SIZE_MAX);
        base_buf_init(&c->omissions, REPLI_FRAME_SIZE_MAX);
    }
    return c;
}

void repli_contact_cancel(struct repl *repl, struct repli_contact *c)
{
    if (c->call.pending) {
        repli_snitch_observe_at_least(repl, c->peer.host_id, repli_now(repl) - c->sent_ns);
        repli_call_cancel(repl, &c->call);
    }
    if (c->local)
        repli_replica_read_cancel(c->local);
    c->local = NULL;
    if (c->local_write)
        c->local_write->contact = NULL;
    c->local_write = NULL;
}

void repli_fetch_release_contacts(struct repli_fetch *f)
{
    struct repl *repl = f->repl;
    while (f->contacts) {
        struct repli_contact *c = f->contacts;
        f->contacts = c->next;
        repli_contact_cancel(repl, c);
        reset_idle_buf(&c->page);
        reset_idle_buf(&c->repair);
        reset_idle_buf(&c->omissions);
        c->next = repl->reads->contacts;
        repl->reads->contacts = c;
    }
}

struct repli_fetch *repli_fetch_acquire(struct repl *repl)
{
    struct repli_fetch *f = repl->reads->fetches;
    if (f) {
        repl->reads->fetches = f->next;
        f->next = NULL;
        f->distant_count = 0;
        f->suspect_rows = f->row_page_count = 0;
        return f;
    }

    f = calloc(1, sizeof *f);
    if (!f)
        return NULL;

    f->repl = repl;
    base_buf_init(&f->page, REPLI_BODY_SIZE_MAX);
    base_buf_init(&f->merged, REPLI_BODY_SIZE_MAX);
    base_buf_init(&f->body, REPLI_FRAME_SIZE_MAX);
    base_buf_init(&f->horizon, REPLI_FRAME_SIZE_MAX);
    base_buf_init(&f->agreed_upto, MODEL_CKEY_LEN_MAX);
    base_buf_init(&f->row_keys, REPLI_FRAME_SIZE_MAX / 2);
    base_buf_init(&f->row_keys_end.keys, REPLI_FRAME_SIZE_MAX);
    return f;
}

void repli_fetch_stop(struct repli_fetch *f)
{
    repli_fetch_release_contacts(f);
    repli_timer_disarm(f->repl, &f->timer);
    repli_timer_disarm(f->repl, &f->speculation);
    ring_state_release(f->ring);
    f->ring = NULL;
    base_buf_reset(&f->body);
    if (f->basis.chunks)
        model_page_basis_fini(&f->basis);
    f->request.signature = (struct base_slice){0};
    f->is_repeat = f->is_basis_previous = false;
    f->phase = REPLI_FETCH_FINISHED;
}

void repli_fetch_release(struct repli_fetch *f)
{
    repli_fetch_stop(f);

    f->phase = REPLI_FETCH_IDLE;
    f->needs_step = f->expects_mismatch = false;
    f->done = NULL;
    f->compare = NULL;
    f->memory = NULL;
    f->move = NULL;
    f->salvage_count = f->required_max = 0;
    f->each_dc = f->is_splittable = f->is_compared = f->omits_replicas = false;

    reset_idle_buf(&f->page);
    reset_idle_buf(&f->merged);
    reset_idle_buf(&f->horizon);
    reset_idle_buf(&f->row_keys);
    repli_read_pools_free_later(f->repl);

    if (f->is_stepping)
        return; /* fetch_step() adds it to the free list before returning */
    f->next = f->repl->reads->fetches;
    f->repl->reads->fetches = f;
}

void repli_read_pools_free(struct repl *repl)
{
    struct repli_reads *reads = repl->reads;
    repli_timer_disarm(repl, &reads->pools_timer);

    while (reads->replica_reads) {
        struct repli_replica_read *r = reads->replica_reads;
        reads->replica_reads = r->next;
        base_arena_fini(&r->arena);
        base_buf_fini(&r->page);
        base_buf_fini(&r->omissions);
        free(r);
    }

    while (reads->fetches) {
        struct repli_fetch *f = reads->fetches;
        reads->fetches = f->next;
        base_buf_fini(&f->page);
        base_buf_fini(&f->merged);
        base_buf_fini(&f->body);
        base_buf_fini(&f->horizon);
        base_buf_fini(&f->agreed_upto);
        base_buf_fini(&f->row_keys);
        base_buf_fini(&f->row_keys_end.keys);
        free(f->members);
        free(f->filters);
        free(f->columns);
        free(f);
    }

    while (reads->contacts) {
        struct repli_contact *c = reads->contacts;
        reads->contacts = c->next;
        base_buf_fini(&c->page);
        base_buf_fini(&c->repair);
        base_buf_fini(&c->omissions);
        free(c);
    }
}

static void on_pools_timer(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    repli_read_pools_free(repl);
}

void repli_read_pools_free_later(struct repl *repl)
{
    if (!repli_timer_is_armed(&repl->reads->pools_timer))
        repli_timer_start(repl, &repl->reads->pools_timer, on_pools_timer, KEEP_NS);
}
