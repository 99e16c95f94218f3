/* Searches vector indexes (lsm/vector/vector.h).
 *
 * A score is the squared distance between two points, or their negated dot product. An entry's
 * bound is its estimated score less a margin for the error of its code. To probe a list is to
 * estimate the scores of all its entries. Lists are probed in the order of their priorities, and
 * the entries of the probed lists are returned in the order of their bounds.
 *
 * In many dimensions, geometry excludes hardly any list. The search therefore observes how far down
 * the order useful lists still occur, and probes a multiple of that number. It thus reads a few
 * lists of clustered data, and all lists of data without structure. */
#include "lsm/vector/vector.h"

#include "base/arena.h"
#include "lsm/sstable/cursor.h"
#include "lsm/vector/page.h"

/* Margins in standard deviations, for the entries of lists and of directories. */
#define LIST_MARGIN 1.8
#define DIRECTORY_MARGIN 1.0
/* The search probes this many times as far as the last useful list. */
#define DEPTH_FACTOR 2.0
/* The relative errors of a point, and of a length or product that is computed from points. */
#define POINT_ROUNDING 2e-7
#define SCORE_ROUNDING 2e-6

enum {
    FIRST_BATCH = 1,
    LATER_BATCH = 16,
    LEADER_COUNT = 10,
    EXTRA_PROBES = 18,    /* beyond those that DEPTH_FACTOR asks for; more in a large index */
    STRAGGLER_RATIO = 16, /* the last useful lists, one in this many, do not prolong the search */
};

/* A list or an entry, identified by its position. */
struct item {
    double key;
    size_t at;
};
/* A binary heap with the least key first. */
struct heap {
    struct item *items;
    size_t count, cap;
};

struct list {
    uint32_t component, page;
    float radius;
};

/* A list that has been probed. Most lists never supply a candidate, so only the next few entries
 * are kept, and the list is scanned again when they run out. */
struct probe {
    struct list list;
    double center_score, priority; /* exact, unlike those from the directory */
    double best;                   /* the least estimate of an accepted entry */
    struct item *batch;            /* ascending by bound and position */
    uint32_t next, count, capacity;
};

struct lsmi_vector_search {
    struct lsmi_vector_query query;
    struct base_arena arena;
    struct lsmi_quantizer quantizer; /* its point is the query */
    bool is_dot_product, has_begun;
    double margin;    /* LIST_MARGIN, widened by the effort */
    double alignment; /* the greatest cosine that is likely between unrelated residuals */

    struct lsmi_sst_cursor *cursor;
    size_t component; /* to which the cursor is attached */
    struct lsmi_page page;
    double center_score; /* of the page */
    double products[LSMI_PAGE_ENTRIES_MAX];

    struct list *lists;
    size_t list_count, list_cap;
    struct heap unprobed; /* lists, by a lower bound of their priority */
    struct probe *probes; /* in the order of probing */
    size_t probe_count, probe_cap;
    struct heap pending; /* probes, by the bound of their next entry */
    /* The least distinct estimates, ascending. Their lists count as useful even if the caller needs
     * only one row or finds duplicates, which would be too small a sample. */
    double leaders[LEADER_COUNT];
    size_t returned_count, review_at; /* the number of probes is reviewed when these are equal */
    double last_bound; /* of the entry that was returned last; its duplicates have the same */
};

static int fail_no_memory(struct base_err *err)
{
    return base_err_no_memory(err, "vector search");
}

/* Heaps. */

static inline int push(struct heap *h, struct item item, struct base_err *err)
{
    if (base_array_reserve((void **)&h->items, &h->cap, h->count + 1, sizeof item) != BASE_OK)
        return fail_no_memory(err);
    size_t at = h->count++;
    for (; at > 0 && item.key < h->items[(at - 1) / 2].key; at = (at - 1) / 2)
        h->items[at] = h->items[(at - 1) / 2];
    h->items[at] = item;
    return BASE_OK;
}

static size_t pop(struct heap *h)
{
    const struct item first = h->items[0], last = h->items[--h->count];
    size_t at = 0;
    for (size_t child = 1; child < h->count; at = child, child = 2 * at + 1) {
        child += child + 1 < h->count && h->items[child + 1].key < h->items[child].key;
        if (last.key <= h->items[child].key)
            break;
        h->items[at] = h->items[child];
    }
    h->items[at] = last;
    return first.at;
}

static double get_least_key(const struct heap *h)
{
    return h->count ? h->items[0].key : INFINITY;
}

/* Scores. */

/* Returns the greatest score that rounding may give a vector at this distance if `side` is 1, and
 * the least if it is -1. */
static double convert_to_score(const struct lsmi_vector_search *s, double distance, int side)
{
    const double scale = LSMI_POINT_SCALE * LSMI_POINT_SCALE;
    if (s->is_dot_product)
        return distance * (1 + side * copysign(SCORE_ROUNDING, distance)) * scale;
    const bool is_cosine = s->quantizer.metric == MODEL_METRIC_COSINE;
    const double query_length = is_cosine ? 1 : sqrt(s->query.nearest->query_square);
    double length = is_cosine ? sqrt(2 * fabs(distance)) : distance;
    length = length * (1 + side * SCORE_ROUNDING) + side * query_length * POINT_ROUNDING;
    return length > 0 ? length * length * scale : 0;
}

/* Returns the best score to expect from a list. In few dimensions, it is a strict bound. */
static double get_priority(const struct lsmi_vector_search *s, double center_score, double radius)
{
    if (s->is_dot_product)
        return center_score - s->alignment * s->quantizer.length * radius;
    /* This is the squared length of the residual that comes nearest to the query. */
    const double square = s->alignment * s->alignment * center_score;
    if (square <= radius * radius)
        return center_score - fabs(square);
    return center_score + radius * (radius - 2 * sqrt(square));
}

static int read_page(struct lsmi_vector_search *s, size_t component, uint32_t number,
                     struct base_err *err)
{
    s->component = component;
    if (s->cursor->sst != s->query.components[component]) {
        lsmi_cursor_detach(s->cursor);
        lsmi_cursor_attach(s->cursor, s->query.components[component], false);
    }
    return lsmi_page_read(s->cursor, &s->quantizer, number, &s->page, err);
}

/* Computes the score of the current page's center, and the products of its entries. */
static void multiply_page(struct lsmi_vector_search *s)
{
    struct lsmi_quantizer *q = &s->quantizer;
    if (s->is_dot_product) { /* the residual is always the query itself */
        s->center_score = -lsmi_quantizer_dot(q, q->point, s->page.center);
    } else {
        const double length = lsmi_quantizer_subtract(q, q->point, s->page.center);
        s->center_score = length * length;
    }
    lsmi_quantizer_multiply(q, s->page.codes, s->page.count, s->products);
}

/* Returns the estimated score of entry i of the current page, and sets its standard deviation. */
static inline double estimate_score(const struct lsmi_vector_search *s, size_t i, double *deviation)
{
    const struct lsmi_quantizer *q = &s->quantizer;
    const struct lsmi_code *code = lsmi_code_at(q, s->page.codes, i);
    if (s->is_dot_product) {
        *deviation = lsmi_code_get_deviation(q, code, q->length);
        return s->center_score - s->products[i];
    }
    const double score = lsmi_code_get_square(q, code, s->products[i]);
    const double reach = 2 * fabs(score) < s->center_score ? sqrt(fabs(score)) : q->length;
    *deviation = 2 * lsmi_code_get_deviation(q, code, reach);
    return score;
}

/* Probing. */

/* Adds a component's lists to s->unprobed. */
static int read_directories(struct lsmi_vector_search *s, size_t component, struct base_err *err)
{
    uint32_t left = (uint32_t)lsmi_sst_info(s->query.components[component])->partition_count;
    while (left > 0) {
        BASE_TRY(read_page(s, component, --left, err));
        if (s->page.count > left || s->page.payloads.len != s->page.count * sizeof(float))
            return lsmi_page_fail(s->cursor, err);

        if (base_array_reserve((void **)&s->lists, &s->list_cap, s->list_count + s->page.count,
                               sizeof *s->lists) != BASE_OK)
            return fail_no_memory(err);

        const lsmi_packed_float *radii = (const void *)s->page.payloads.data;
        left -= s->page.count;
        multiply_page(s);
        for (uint32_t i = 0; i < s->page.count; i++) {
            double deviation;
            const double score = estimate_score(s, i, &deviation);
            const double priority = get_priority(s, score - DIRECTORY_MARGIN * deviation, radii[i]);
            BASE_TRY(push(&s->unprobed, (struct item){priority, s->list_count}, err));
            s->lists[s->list_count++] = (struct list){(uint32_t)component, left + i, radii[i]};
        }
    }
    return BASE_OK;
}

static void offer_leader(struct lsmi_vector_search *s, double score)
{
    size_t at = LEADER_COUNT;
    while (at > 0 && score < s->leaders[at - 1])
        at--;
    if (at == LEADER_COUNT || (at > 0 && score == s->leaders[at - 1]))
        return;
    memmove(s->leaders + at + 1, s->leaders + at, (LEADER_COUNT - 1 - at) * sizeof score);
    s->leaders[at] = score;
}

/* Returns the first entry from i on that may be a leader or have a bound up to `cutoff`. */
static size_t skip_far_entries(const struct lsmi_vector_search *s, size_t i, double cutoff)
{
    const struct lsmi_quantizer *q = &s->quantizer;
    const double margin = 2 * s->margin, last_leader = s->leaders[LEADER_COUNT - 1];
    cutoff = cutoff > last_leader ? cutoff : last_leader;
    for (; i < s->page.count; i++) {
        const struct lsmi_code *code = lsmi_code_at(q, s->page.codes, i);
        const double deviation = lsmi_code_get_deviation(q, code, q->length);
        const double bound =
            s->is_dot_product ? s->center_score - s->products[i] - s->margin * deviation
                              : lsmi_code_get_square(q, code, s->products[i]) - margin * deviation;
        if (!(bound > cutoff))
            break;
    }
    return i;
}

/* Fills the probe's batch with the entries that follow `after` in its list, the current page. */
static int fill_batch(struct lsmi_vector_search *s, struct probe *p, struct item after,
                      uint32_t capacity, struct base_err *err)
{
    double cutoff = INFINITY;
    if (p->capacity < capacity &&
        !(p->batch = base_arena_alloc(&s->arena, capacity * sizeof after)))
        return fail_no_memory(err);

    p->capacity = capacity;
    p->next = p->count = 0;

    multiply_page(s);
    for (size_t i = 0; (i = skip_far_entries(s, i, cutoff)) < s->page.count; i++) {
        double deviation;
        const double score = estimate_score(s, i, &deviation);
        const double bound = score - s->margin * deviation;
        if (!isfinite(bound))
            return lsmi_page_fail(s->cursor, err);
        if (bound < after.key || (bound == after.key && i <= after.at))
            continue;

        if (s->query.accepts) {
            const struct base_slice row_key = lsmi_page_get_payload(&s->page, i);
            if (row_key.len && !s->query.accepts(s->query.ctx, row_key))
                continue;
        }

        offer_leader(s, score);
        p->best = score < p->best ? score : p->best;
        if (bound >= cutoff)
            continue;

        size_t at = p->count < capacity ? p->count++ : capacity - 1;
        for (; at > 0 && bound < p->batch[at - 1].key; at--)
            p->batch[at] = p->batch[at - 1];
        p->batch[at] = (struct item){bound, i};
        cutoff = p->count == capacity ? p->batch[capacity - 1].key : INFINITY;
    }
    return BASE_OK;
}

/* Adds the probe to s->pending if it has another entry. */
static int schedule(struct lsmi_vector_search *s, const struct probe *p, struct base_err *err)
{
    if (p->next == p->count)
        return BASE_OK;
    return push(&s->pending, (struct item){p->batch[p->next].key, (size_t)(p - s->probes)}, err);
}

static int probe_next_list(struct lsmi_vector_search *s, struct base_err *err)
{
    if (base_array_reserve((void **)&s->probes, &s->probe_cap, s->probe_count + 1,
                           sizeof *s->probes) != BASE_OK)
        return fail_no_memory(err);
    struct probe *p = &s->probes[s->probe_count++];
    *p = (struct probe){.list = s->lists[pop(&s->unprobed)], .best = INFINITY};
    BASE_TRY(read_page(s, p->list.component, p->list.page, err));
    BASE_TRY(fill_batch(s, p, (struct item){-INFINITY, 0}, FIRST_BATCH, err));
    p->center_score = s->center_score;
    p->priority = get_priority(s, s->center_score, p->list.radius);
    return schedule(s, p, err);
}

/* Returns 0 if few entries with scores up to `horizon` are likely to remain in the unprobed lists,
 * and otherwise the number of lists to probe before asking again. */
static size_t count_missing_probes(const struct lsmi_vector_search *s, double horizon)
{
    const double frontier = get_least_key(&s->unprobed);
    size_t useful = 0, settled = 0, depth = 0;
    horizon = fmax(horizon, s->leaders[LEADER_COUNT - 1]);
    for (size_t i = 0; i < s->probe_count; i++) {
        const struct probe *p = &s->probes[i];
        useful += p->best <= horizon;
        /* A list proves nothing if it was probed out of turn, or repeats its predecessor. */
        settled += p->priority <= frontier && (i == 0 || p->center_score != p[-1].center_score);
    }
    for (useful -= useful / STRAGGLER_RATIO; useful > 0; depth++)
        useful -= s->probes[depth].best <= horizon;
    const double least = EXTRA_PROBES + sqrt((double)s->list_count) / 4;
    const size_t wanted =
        (size_t)((DEPTH_FACTOR * (double)depth + least) * s->query.nearest->effort);
    return wanted > settled ? (wanted - settled + 1) / 2 : 0;
}

/* Probes until the first pending entry is probably the best, or none is within the score
 * `limit`. */
static int probe_enough(struct lsmi_vector_search *s, double limit, struct base_err *err)
{
    while (s->unprobed.count) {
        size_t missing = count_missing_probes(s, fmin(get_least_key(&s->pending), limit));
        if (missing == 0)
            break;
        for (; missing > 0 && s->unprobed.count; missing--)
            BASE_TRY(probe_next_list(s, err));
    }
    s->review_at = s->returned_count + s->returned_count / 2 + LEADER_COUNT;
    return BASE_OK;
}

/* Returns whether the first pending entry may improve on a result at this distance. */
static bool has_candidate(const struct lsmi_vector_search *s, double distance)
{
    const double bound = get_least_key(&s->pending);
    if (bound == s->last_bound && !s->query.keeps_ties)
        return bound < convert_to_score(s, distance, -1);
    return s->pending.count && bound <= convert_to_score(s, distance, 1);
}

static int find_next(struct lsmi_vector_search *s, double distance, struct base_slice *row_key,
                     struct base_err *err)
{
    for (size_t i = 0; !s->has_begun && i < s->query.component_count; i++)
        BASE_TRY(read_directories(s, i, err));
    s->has_begun = true;

    if (s->returned_count == s->review_at || !has_candidate(s, distance))
        BASE_TRY(probe_enough(s, convert_to_score(s, distance, 1), err));
    if (!has_candidate(s, distance))
        return BASE_OK;

    struct probe *p = &s->probes[pop(&s->pending)];
    const struct item entry = p->batch[p->next++];
    BASE_TRY(read_page(s, p->list.component, p->list.page, err));
    if (p->next == p->capacity)
        BASE_TRY(fill_batch(s, p, entry, LATER_BATCH, err));
    BASE_TRY(schedule(s, p, err));

    s->returned_count++;
    s->last_bound = entry.key;
    *row_key = lsmi_page_get_payload(&s->page, entry.at);
    return row_key->len ? BASE_OK : lsmi_page_fail(s->cursor, err);
}

/* The interface. */

int lsmi_vector_search_open(const struct lsmi_vector_query *query, struct lsmi_vector_search **out,
                            struct base_err *err)
{
    const struct model_nearest *nearest = query->nearest;
    struct lsmi_vector_search *s = *out = calloc(1, sizeof *s);
    BASE_ASSERT(nearest->effort != MODEL_EFFORT_EXACT);
    if (!s)
        return fail_no_memory(err);

    base_arena_init(&s->arena);
    if (lsmi_cursor_new(&s->cursor) != BASE_OK ||
        lsmi_quantizer_init(&s->quantizer, nearest->metric, nearest->dimensions, &s->arena) !=
            BASE_OK)
        return fail_no_memory(err);

    s->query = *query;
    s->last_bound = -INFINITY;
    s->is_dot_product = nearest->metric == MODEL_METRIC_DOT_PRODUCT;
    s->margin = LIST_MARGIN + log(nearest->effort);
    s->alignment = fmin(1, 2.5 / sqrt(nearest->dimensions));
    for (size_t i = 0; i < LEADER_COUNT; i++)
        s->leaders[i] = INFINITY;

    memcpy(s->quantizer.point, nearest->query, nearest->dimensions * sizeof(float));
    lsmi_quantizer_rotate(&s->quantizer);
    lsmi_quantizer_subtract(&s->quantizer, s->quantizer.point, s->quantizer.zero);
    return BASE_OK;
}

int lsmi_vector_search_next(struct lsmi_vector_search *s, double limit,
                            struct lsmi_vector_candidate *out, struct base_err *err)
{
    out->row_key = (struct base_slice){0};
    const int rc = find_next(s, limit, &out->row_key, err);
    out->component = s->component;
    return rc;
}

void lsmi_vector_search_close(struct lsmi_vector_search *s)
{
    if (!s)
        return;
    lsmi_cursor_free(s->cursor);
    base_arena_fini(&s->arena);
    free(s->lists);
    free(s->probes);
    free(s->unprobed.items);
    free(s->pending.items);
    free(s);
}
