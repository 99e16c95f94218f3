/* See cluster_wire.h. A link transmits one segment at a time, and takes its connections in turn. */
#include "tests/sim/cluster_wire.h"

/* All but the segment size are the defaults of net/internode/. */
enum {
    QUEUE_BYTES_MAX = 16 << 20,
    GATHER_BYTES = 64 << 10,
    POSTS_MAX = 8,
    DEFAULT_TIMEOUT_MS = 10000,
    FRAME_HEADER_BYTES = 64,
    SEGMENT_BYTES = 4096,
};

struct queue {
    struct cw_frame *first, *last;
};

/* One direction of a POST's connection. It is on its link's list while it has frames. */
struct stream {
    struct post *post;
    struct link *link;
    struct queue frames;
    TAILQ_ENTRY(stream) turn;
};

struct link {
    struct cluster_event segment_end;
    uint64_t bytes_s, latency_ns;
    size_t segment_bytes; /* of the first stream, which is transmitting */
    TAILQ_HEAD(, stream) streams;
};

struct post {
    struct cluster_event end;
    struct cw_lane *lane;
    uint64_t number;
    struct stream requests, replies;
    size_t awaited_count; /* requests that the receiver has neither answered nor dropped */
    bool is_held;         /* it does not count against POSTS_MAX */
    LIST_ENTRY(post) in_lane;
};

struct cw_lane {
    struct cluster_event flush;
    size_t from, to;
    struct queue waiting;
    size_t waiting_bytes;
    LIST_HEAD(, post) posts;
    unsigned post_count; /* excluding those that are held */
};

struct cw_wires {
    struct link *links;    /* [from * node_count + to] */
    struct cw_lane *lanes; /* [(from * node_count + to) * REPL_LANE_COUNT + lane] */
    uint64_t posts, sent_bytes;
};

static void push(struct queue *queue, struct cw_frame *frame)
{
    frame->next = NULL;
    *(queue->first ? &queue->last->next : &queue->first) = frame;
    queue->last = frame;
}

static struct cw_frame *pop(struct queue *queue)
{
    struct cw_frame *frame = queue->first;
    queue->first = frame->next;
    return frame;
}

static size_t get_size(const struct cw_frame *frame)
{
    return FRAME_HEADER_BYTES + frame->message->body.len;
}

/* Links. */

/* Node i is in data centre i % dcs, so the first node of a data centre can stand for all. */
static struct link *find_link(struct cluster_world *w, size_t from, size_t to)
{
    const size_t dcs = w->options.dcs;
    return from % dcs == to % dcs ? &w->wires->links[from * w->node_count + to]
                                  : &w->wires->links[from % dcs * w->node_count + to % dcs];
}

static void end_segment(struct cluster_world *w, struct cluster_event *event);
static void end_post(struct cluster_world *w, struct cluster_event *event);

static void start_segment(struct cluster_world *w, struct link *link)
{
    const struct stream *stream = TAILQ_FIRST(&link->streams);
    if (!stream || cluster_is_posted(&link->segment_end))
        return;

    const size_t unsent = stream->frames.first->unsent_bytes;
    link->segment_bytes = unsent < SEGMENT_BYTES ? unsent : SEGMENT_BYTES;
    cluster_post(w, &link->segment_end, NULL, link->segment_bytes * CLUSTER_S / link->bytes_s,
                 end_segment);
}

/* Lets the POST end once its last bytes have reached the sender, if nothing else is to come. */
static void end_post_if_complete(struct cluster_world *w, struct post *post)
{
    if (post->awaited_count || post->requests.frames.first || post->replies.frames.first)
        return;
    cluster_cancel(w, &post->end);
    cluster_post(w, &post->end, NULL, post->replies.link->latency_ns, end_post);
}

static void end_segment(struct cluster_world *w, struct cluster_event *event)
{
    struct link *link = BASE_CONTAINER(event, struct link, segment_end);
    struct stream *stream = TAILQ_FIRST(&link->streams);
    w->wires->sent_bytes += link->segment_bytes;
    stream->frames.first->unsent_bytes -= link->segment_bytes;
    while (stream->frames.first && !stream->frames.first->unsent_bytes)
        cluster_on_transmitted(w, pop(&stream->frames));

    TAILQ_REMOVE(&link->streams, stream, turn);
    if (stream->frames.first)
        TAILQ_INSERT_TAIL(&link->streams, stream, turn);
    end_post_if_complete(w, stream->post);
    start_segment(w, link);
}

static void append(struct stream *stream, struct cw_frame *frame)
{
    if (!stream->frames.first)
        TAILQ_INSERT_TAIL(&stream->link->streams, stream, turn);
    push(&stream->frames, frame);
}

static void abandon_stream(struct cluster_world *w, struct stream *stream)
{
    struct link *link = stream->link;
    if (!stream->frames.first)
        return;

    if (TAILQ_FIRST(&link->streams) == stream)
        cluster_cancel(w, &link->segment_end);
    TAILQ_REMOVE(&link->streams, stream, turn);
    while (stream->frames.first)
        cluster_on_abandoned(w, pop(&stream->frames));
    start_segment(w, link);
}

/* Lanes. */

static struct cw_frame *dequeue(struct cw_lane *lane)
{
    lane->waiting_bytes -= get_size(lane->waiting.first);
    return pop(&lane->waiting);
}

/* Drops the expired requests at the head of the queue. Returns false if none remains. */
static bool has_waiting(struct cluster_world *w, struct cw_lane *lane)
{
    while (lane->waiting.first && lane->waiting.first->deadline_ns <= w->now_ns)
        cluster_on_abandoned(w, dequeue(lane));
    return lane->waiting.first != NULL;
}

static void start_post(struct cluster_world *w, struct cw_lane *lane)
{
    struct post *post = cluster_must(calloc(1, sizeof *post));
    *post = (struct post){.lane = lane,
                          .number = ++w->wires->posts,
                          .requests = {post, find_link(w, lane->from, lane->to)},
                          .replies = {post, find_link(w, lane->to, lane->from)}};

    /* The first frame is charged for all, because the receiver waits for the whole body. */
    uint64_t deadline_ns = 0;
    size_t bytes = 0;
    do {
        struct cw_frame *frame = dequeue(lane);
        frame->lane = lane;
        frame->post_number = post->number;
        frame->message->timeout_ms =
            (uint32_t)((frame->deadline_ns - w->now_ns + CLUSTER_MS - 1) / CLUSTER_MS);
        deadline_ns = frame->deadline_ns > deadline_ns ? frame->deadline_ns : deadline_ns;
        bytes += get_size(frame);
        post->is_held |= frame->message->is_held;
        post->awaited_count += !(frame->message->flags & BASE_MESSAGE_ONE_WAY);
        append(&post->requests, frame);
    } while (has_waiting(w, lane) && bytes + get_size(lane->waiting.first) <= GATHER_BYTES);
    post->requests.frames.first->unsent_bytes = bytes;

    LIST_INSERT_HEAD(&lane->posts, post, in_lane);
    lane->post_count += !post->is_held;
    cluster_post(w, &post->end, NULL, deadline_ns - w->now_ns + CLUSTER_MS, end_post);
    start_segment(w, post->requests.link);
}

static void flush_lane(struct cluster_world *w, struct cw_lane *lane)
{
    while (lane->post_count < POSTS_MAX && has_waiting(w, lane))
        start_post(w, lane);
}

static void on_flush(struct cluster_world *w, struct cluster_event *event)
{
    flush_lane(w, BASE_CONTAINER(event, struct cw_lane, flush));
}

static void end_post(struct cluster_world *w, struct cluster_event *event)
{
    struct post *post = BASE_CONTAINER(event, struct post, end);
    struct cw_lane *lane = post->lane;
    cluster_cancel(w, event);
    abandon_stream(w, &post->requests);
    abandon_stream(w, &post->replies);

    LIST_REMOVE(post, in_lane);
    lane->post_count -= !post->is_held;
    free(post);
    flush_lane(w, lane);
}

bool cw_send(struct cluster_world *w, size_t from, size_t to, enum repl_lane number,
             struct cw_frame *request)
{
    struct cw_lane *lane = &w->wires->lanes[(from * w->node_count + to) * REPL_LANE_COUNT + number];
    if (has_waiting(w, lane) && lane->waiting_bytes + get_size(request) > QUEUE_BYTES_MAX)
        return false;

    const uint32_t timeout_ms = request->message->timeout_ms;
    request->deadline_ns = w->now_ns + (timeout_ms ? timeout_ms : DEFAULT_TIMEOUT_MS) * CLUSTER_MS;
    lane->from = from;
    lane->to = to;
    lane->waiting_bytes += get_size(request);
    push(&lane->waiting, request);
    if (!cluster_is_posted(&lane->flush))
        cluster_post(w, &lane->flush, NULL, 0, on_flush);
    return true;
}

void cw_reply(struct cluster_world *w, const struct cw_frame *request, struct cw_frame *reply)
{
    struct post *post = LIST_FIRST(&request->lane->posts);
    while (post && post->number != request->post_number)
        post = LIST_NEXT(post, in_lane);
    if (!post) {
        if (reply)
            cluster_on_abandoned(w, reply);
        return;
    }

    post->awaited_count--;
    if (reply) {
        reply->unsent_bytes = get_size(reply);
        append(&post->replies, reply);
        start_segment(w, post->replies.link);
    }
    end_post_if_complete(w, post);
}

void cw_disconnect(struct cluster_node *node)
{
    struct cluster_world *w = node->world;
    for (size_t i = 0; w->wires && i < w->node_count * w->node_count * REPL_LANE_COUNT; i++) {
        struct cw_lane *lane = &w->wires->lanes[i];
        if (lane->from != node->index && lane->to != node->index)
            continue;
        cluster_cancel(w, &lane->flush);
        while (lane->waiting.first)
            cluster_on_abandoned(w, dequeue(lane));
        while (!LIST_EMPTY(&lane->posts))
            end_post(w, &LIST_FIRST(&lane->posts)->end);
    }
}

uint64_t cw_get_sent_bytes(const struct cluster_world *w)
{
    return w->wires->sent_bytes;
}

void cw_init(struct cluster_world *w)
{
    const struct cluster_options *o = &w->options;
    const size_t count = w->node_count * w->node_count;
    BASE_ASSERT(!o->link_bytes_s == !o->dc_link_bytes_s);
    if (!o->link_bytes_s)
        return;

    w->wires = cluster_must(calloc(1, sizeof *w->wires));
    w->wires->links = cluster_must(calloc(count, sizeof *w->wires->links));
    w->wires->lanes = cluster_must(calloc(count * REPL_LANE_COUNT, sizeof *w->wires->lanes));
    for (size_t i = 0; i < count; i++) {
        struct link *link = &w->wires->links[i];
        const bool is_distant = i / w->node_count % o->dcs != i % w->node_count % o->dcs;
        link->bytes_s = is_distant ? o->dc_link_bytes_s : o->link_bytes_s;
        link->latency_ns = o->delay_min_ns + (is_distant ? o->dc_delay_ns : 0);
        TAILQ_INIT(&link->streams);
    }
}

void cw_fini(struct cluster_world *w)
{
    if (!w->wires)
        return;
    free(w->wires->links);
    free(w->wires->lanes);
    free(w->wires);
}
