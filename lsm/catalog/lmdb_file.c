/* Parser for LMDB's on-disk B+tree (lsm/catalog/lmdb_file.h).
 *
 * The file is an array of pages. Pages 0 and 1 are meta pages, and the one with the greater
 * transaction id is current. It points to the root of a B+tree of branch pages, leaf pages and runs
 * of overflow pages for long values. LMDB never modifies a page that the last commit uses, so the
 * tree being traversed stays intact until two more commits have happened. If the traversal finds an
 * inconsistency and there has been a commit since it began, it restarts after the last key instead
 * of reporting corruption.
 *
 * Invariants:
 *  1. Every offset and length read from the file is checked against the page and file sizes before
 *     use.
 *  2. The traversal terminates: it descends at most DEPTH_MAX levels and reads no more pages than
 *     the file has. */
#include "lsm/catalog/lmdb_file.h"

#include "base/fs.h"
#include "base/scoped.h"
#include "lsm/catalog/catalog.h"
#include "lsm/catalog/lmdb_catalog.h"

enum {
    PAGE_HEADER = 16, /* number le64, pad le16, flags le16, lower le16, upper le16 */
    NODE_HEADER = 8,  /* lo le16, hi le16, flags le16, key length le16 */
    META_LEN = 136,   /* bytes after the page header */
    PAGE_BRANCH = 1,
    PAGE_LEAF = 2,
    PAGE_OVERFLOW = 4,
    PAGE_META = 8,
    NODE_BIG = 1, /* the value is on overflow pages */
    PAGE_SIZE_MIN = 512,
    PAGE_SIZE_MAX = 65536,
    DEPTH_MAX = 32,
    RESTARTS_MAX = 100,
};
#define MAGIC 0xbeefc0deU
#define NO_PAGE UINT64_MAX

/* The state of a traversal of the main tree. */
struct walk {
    const struct cat_file_visitor *visitor;
    struct base_file *file;
    const char *path;
    /* The file's size in bytes, and how many more pages may be read before a cycle is assumed. */
    uint64_t size, pages_left;
    struct cat_file_meta meta;
    struct base_buf last;  /* the last key passed to the visitor, or the start key */
    bool last_was_visited; /* `last` has been passed to the visitor */
    struct base_err *err;
};

bool cat_file_is_data(struct base_slice head)
{
    return head.len >= 24 && base_get_le32(head.data + 16) == MAGIC &&
           (base_get_le16(head.data + 10) & PAGE_META);
}

static int read_bytes(struct walk *w, uint64_t offset, void *out, size_t len, size_t *got)
{
    *got = 0;
    return offset < w->size ? base_file_read(w->file, offset, out, len, got, w->err) : BASE_OK;
}

/* Meta pages. */

/* Decodes the meta page that was read at file offset `at`. Returns false if it is not valid. */
static bool meta_decode(const uint8_t *page, uint64_t at, struct cat_file_meta *out)
{
    const uint8_t *m = page + PAGE_HEADER, *main_db = m + 72;
    *out = (struct cat_file_meta){.version = base_get_le32(m + 4),
                                  .page_size = base_get_le32(m + 24),
                                  .entries = base_get_le64(main_db + 32),
                                  .last_page = base_get_le64(m + 120),
                                  .transaction = base_get_le64(m + 128),
                                  .root = base_get_le64(main_db + 40)};
    uint32_t size = out->page_size;
    return base_get_le32(m) == MAGIC && (base_get_le16(page + 10) & PAGE_META) &&
           size >= PAGE_SIZE_MIN && size <= PAGE_SIZE_MAX && (size & (size - 1)) == 0 &&
           (at == 0 || at == size);
}

/* Reads the newer of the two meta pages. The second one's offset is the page size. Every possible
 * size is tried, because the first page may be corrupt. */
static int read_meta(struct walk *w, struct cat_file_meta *out)
{
    bool found = false;
    for (uint64_t at = 0; at <= PAGE_SIZE_MAX; at = at ? at * 2 : (uint64_t)PAGE_SIZE_MIN) {
        uint8_t page[PAGE_HEADER + META_LEN];
        struct cat_file_meta meta;
        size_t got;
        BASE_TRY(read_bytes(w, at, page, sizeof page, &got));
        if (got == sizeof page && meta_decode(page, at, &meta) &&
            (!found || meta.transaction > out->transaction)) {
            *out = meta;
            found = true;
        }
    }
    if (!found)
        return base_err_set(w->err, BASE_E_CORRUPT, "%s: both meta pages are corrupt", w->path);
    return BASE_OK;
}

int cat_file_read_meta(struct base_file *file, const char *path, struct cat_file_meta *out,
                       struct base_err *err)
{
    struct walk w = {.file = file, .path = path, .err = err};
    *out = (struct cat_file_meta){0};
    BASE_TRY(base_file_size(file, &w.size, err));
    return read_meta(&w, out);
}

/* LMDB writes commit N to meta page N % 2, so only the page of the next commit has to be read. */
bool cat_file_has_changed(struct base_file *file, const struct cat_file_meta *head)
{
    const uint64_t at = (head->transaction + 1) % 2 * head->page_size;
    uint8_t page[PAGE_HEADER + META_LEN];
    struct cat_file_meta meta;
    size_t got;
    if (base_file_read(file, at, page, sizeof page, &got, NULL) != BASE_OK || got != sizeof page)
        return true;
    return meta_decode(page, at, &meta) && meta.transaction > head->transaction;
}

/* Reports corruption at `offset`. If there has been a commit since the traversal began, returns
 * STALE instead, which restarts it. */
static int report_corruption(struct walk *w, uint64_t offset, const char *what)
{
    struct cat_file_meta now;
    struct base_err text = {0};
    BASE_TRY(read_meta(w, &now));
    if (now.transaction != w->meta.transaction)
        return BASE_E_STALE;
    int rc = base_err_set(&text, BASE_E_CORRUPT, "%s: offset %llu: %s", w->path,
                          (unsigned long long)offset, what);
    return w->visitor->corruption ? w->visitor->corruption(w->visitor->ctx, &text)
                                  : base_err_set(w->err, rc, "%s", text.text);
}

/* An entry of a branch or leaf page, which LMDB calls a node. */

struct node {
    struct base_slice key;
    uint16_t flags;
    uint64_t child;         /* in a branch: the child's page number */
    uint32_t len;           /* in a leaf: the value's length */
    struct base_slice rest; /* rest of the page after the key */
};

/* Decodes entry `i` of a page. Returns false if it extends beyond the page. */
static bool get_node(struct base_slice page, uint32_t i, bool leaf, struct node *out)
{
    uint32_t at = base_get_le16(page.data + PAGE_HEADER + 2 * (size_t)i);
    if (at < PAGE_HEADER || at + NODE_HEADER > page.len)
        return false;
    const uint8_t *n = page.data + at;
    size_t key_len = base_get_le16(n + 6), left = page.len - at - NODE_HEADER;
    if (key_len > left)
        return false;
    out->key = base_slice(n + NODE_HEADER, key_len);
    out->rest = base_slice(n + NODE_HEADER + key_len, left - key_len);
    out->len = base_get_le32(n);
    out->flags = leaf ? base_get_le16(n + 4) : 0;
    out->child = out->len | (uint64_t)base_get_le16(n + 4) << 32;
    return !leaf || out->rest.len >= (out->flags & NODE_BIG ? 8 : out->len);
}

static void describe_mismatch(struct base_slice key, char *text, size_t size)
{
    if (key.len == 12 && memcmp(key.data, "log/", 4) == 0)
        snprintf(text, size, "key log/%llu: checksum mismatch",
                 (unsigned long long)base_get_be64(key.data + 4));
    else
        snprintf(text, size, "key %.*s: checksum mismatch", key.len < 64 ? (int)key.len : 64,
                 (const char *)key.data);
}

/* Verifies a value's checksum and passes the pair to the visitor. `offset` is for the error
 * message. */
static int visit_pair(struct walk *w, struct base_slice key, struct base_slice stored,
                      uint64_t offset)
{
    struct base_slice value;
    if (!cati_value_verify(key, stored, &value)) {
        char what[128];
        describe_mismatch(key, what, sizeof what);
        return report_corruption(w, offset, what);
    }
    int rc = base_buf_set(&w->last, key);
    w->last_was_visited = true;
    return rc == BASE_OK ? w->visitor->pair(w->visitor->ctx, key, value) : rc;
}

static int visit_overflow_pair(struct walk *w, const struct node *node)
{
    uint64_t page = base_get_le64(node->rest.data), at = page * w->meta.page_size;
    uint8_t header[PAGE_HEADER];
    size_t got;
    if (page > w->size / w->meta.page_size || w->size - at < PAGE_HEADER + (uint64_t)node->len)
        return report_corruption(w, page <= w->size ? at : 0,
                                 "value extends beyond the end of the file");

    BASE_TRY(read_bytes(w, at, header, sizeof header, &got));
    if (got < sizeof header || base_get_le64(header) != page ||
        !(base_get_le16(header + 10) & PAGE_OVERFLOW))
        return report_corruption(w, at, "invalid overflow page");

    uint8_t *value = malloc(node->len + 1u);
    if (!value)
        return base_err_no_memory(w->err, w->path);
    int rc = read_bytes(w, at + PAGE_HEADER, value, node->len, &got);
    if (rc == BASE_OK)
        rc = visit_pair(w, node->key, base_slice(value, got), at);
    free(value);
    return rc;
}

static int walk_leaf(struct walk *w, struct base_slice page, uint32_t count, uint64_t offset)
{
    int rc = BASE_OK;
    for (uint32_t i = 0; i < count && rc == BASE_OK; i++) {
        struct node node;
        if (!get_node(page, i, true, &node)) {
            rc = report_corruption(w, offset, "entry extends beyond the end of its page");
            continue;
        }
        int order = base_slice_compare(node.key, base_buf_view(&w->last));
        if (order < 0 || (order == 0 && w->last_was_visited))
            continue; /* already visited, or before the start key */
        rc = node.flags & NODE_BIG
                 ? visit_overflow_pair(w, &node)
                 : visit_pair(w, node.key, base_slice(node.rest.data, node.len), offset);
    }
    return rc;
}

static int walk_page(struct walk *w, uint64_t number, unsigned depth);

/* Visits the children of a branch page, skipping those that lie entirely before w->last. */
static int walk_branch(struct walk *w, struct base_slice page, uint32_t count, uint64_t offset,
                       unsigned depth)
{
    for (uint32_t i = 0; i < count; i++) {
        struct node node, next;
        if (!get_node(page, i, false, &node))
            BASE_TRY(report_corruption(w, offset, "entry extends beyond the end of its page"));
        else if (i + 1 == count || !get_node(page, i + 1, false, &next) ||
                 base_slice_compare(next.key, base_buf_view(&w->last)) > 0)
            BASE_TRY(walk_page(w, node.child, depth + 1));
    }
    return BASE_OK;
}

static int walk_page(struct walk *w, uint64_t number, unsigned depth)
{
    uint32_t size = w->meta.page_size;
    uint64_t offset = number * size;

    if (number >= w->size / size)
        return report_corruption(w, 0, "page number is beyond the end of the file");
    if (depth > DEPTH_MAX || w->pages_left == 0)
        return report_corruption(w, offset, "the B-tree contains a cycle");
    w->pages_left--;

    uint8_t *bytes = malloc(size);
    size_t got;
    int rc = bytes ? read_bytes(w, offset, bytes, size, &got) : base_err_no_memory(w->err, w->path);
    if (rc == BASE_OK) {
        uint16_t flags = base_get_le16(bytes + 10), lower = base_get_le16(bytes + 12);
        uint32_t count = lower >= PAGE_HEADER ? (lower - PAGE_HEADER) / 2u : 0;
        if (got < size || base_get_le64(bytes) != number || lower < PAGE_HEADER || lower > size ||
            !(flags & (PAGE_LEAF | PAGE_BRANCH)))
            rc = report_corruption(w, offset, "corrupt page");
        else if (flags & PAGE_LEAF)
            rc = walk_leaf(w, base_slice(bytes, size), count, offset);
        else
            rc = walk_branch(w, base_slice(bytes, size), count, offset, depth);
    }

    free(bytes);
    return rc;
}

/* Traverses the tree of the newest commit, and resumes in a later one whenever it is stale. */
static int walk_file(struct walk *w)
{
    for (int i = 0; i <= RESTARTS_MAX; i++) {
        BASE_TRY(base_file_size(w->file, &w->size, w->err));
        BASE_TRY(read_meta(w, &w->meta));
        if (i == 0 && w->visitor->head)
            BASE_TRY(w->visitor->head(w->visitor->ctx, &w->meta));
        w->pages_left = w->size / w->meta.page_size;
        const int rc = w->meta.root == NO_PAGE ? BASE_OK : walk_page(w, w->meta.root, 1);
        if (rc != BASE_E_STALE)
            return rc;
    }
    return base_err_set(w->err, BASE_E_BUSY, "cannot read %s: the file keeps changing", w->path);
}

int cat_file_visit(struct base_fs *fs, const char *path, struct base_slice from,
                   const struct cat_file_visitor *visitor, struct base_err *err)
{
    struct walk w = {.visitor = visitor, .path = path, .err = err};
    base_buf_init(&w.last, PAGE_SIZE_MAX);
    int rc = base_fs_open(fs, path, BASE_OPEN_READ, &w.file, w.err);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&w.last, from);
    if (rc == BASE_OK)
        rc = walk_file(&w);
    base_file_close(w.file);
    base_buf_fini(&w.last);
    return rc;
}

/* Validation. The traversal above reads whatever it can. This one accepts only what LMDB itself
 * could have written, because LMDB follows page numbers and offsets, and reuses free pages, without
 * checks. */

enum {
    DATA_VERSION = 1,
    META_FREE_DB = 24, /* offsets of the two trees' descriptions in a meta page's body */
    META_MAIN_DB = 72,
    DB_INTEGER_KEYS = 8, /* the flags of the free list's tree */
    LMDB_KEY_LEN_MAX = 511,
    LMDB_PAGE_SIZE_MAX = 32768,
};

struct validation {
    struct base_slice file;
    const char *path;
    struct cat_file_meta head;
    uint64_t page_count;  /* number of whole pages in the file */
    uint8_t *visited;     /* one flag per page */
    uint64_t free_beyond; /* the number of free pages after the end of the file */
    /* The current tree: */
    bool is_free_list;
    unsigned depth;
    uint64_t entries;
    struct base_slice last_key; /* in key order; empty at first */
    bool last_is_separator;
    struct base_err *err;
};

/* Reports that page number `page` is corrupt, and returns CORRUPT. */
static int reject(const struct validation *v, uint64_t page, const char *what)
{
    return base_err_set(v->err, BASE_E_CORRUPT,
                        "%s is corrupt: page %llu at offset %llu: %s; restore the data directory "
                        "from a backup, or replace this node",
                        v->path, (unsigned long long)page,
                        (unsigned long long)(page * v->head.page_size), what);
}

/* Marks pages as accounted for, whether used or free. Returns false if one is out of range or was
 * already visited. */
static bool visit_pages(struct validation *v, uint64_t first, uint64_t count)
{
    uint64_t end = v->page_count <= v->head.last_page ? v->page_count : v->head.last_page + 1;
    if (first < 2 || first >= end || count > end - first || memchr(v->visited + first, 1, count))
        return false;
    memset(v->visited + first, 1, count);
    return true;
}

/* Records `key` as the last key and returns true if it is in order. Keys must ascend through the
 * tree; only the first key under a separator may equal that separator. */
static bool advance_key(struct validation *v, struct base_slice key, bool is_separator)
{
    if (v->is_free_list ? key.len != 8 : key.len == 0)
        return false;
    int order = 1;
    if (v->last_key.len && v->is_free_list) {
        uint64_t a = base_get_le64(key.data), b = base_get_le64(v->last_key.data);
        order = (a > b) - (a < b);
    } else if (v->last_key.len) {
        order = base_slice_compare(key, v->last_key);
    }
    bool ascends = order > 0 || (order == 0 && v->last_is_separator);
    v->last_key = key;
    v->last_is_separator = is_separator;
    return ascends;
}

/* Validates an entry of the free list. The key is the transaction that freed the pages. The value
 * is a count followed by descending page numbers. Pages that were freed before they were ever
 * written may lie beyond the end of the file. */
static int validate_free_pages(struct validation *v, uint64_t number, struct base_slice key,
                               struct base_slice value)
{
    uint64_t transaction = base_get_le64(key.data), previous = UINT64_MAX;
    if (transaction == 0 || transaction > v->head.transaction || value.len < 8 ||
        base_get_le64(value.data) > value.len / 8 - 1)
        return reject(v, number, "malformed free list entry");
    for (uint64_t i = 1; i <= base_get_le64(value.data); i++) {
        uint64_t page = base_get_le64(value.data + 8 * i);
        if (page >= previous || page > v->head.last_page ||
            (page < v->page_count && !visit_pages(v, page, 1)))
            return reject(v, number, "the free list contains a page that is not free");
        v->free_beyond += page >= v->page_count;
        previous = page;
    }
    return BASE_OK;
}

/* Validates the value of an entry of leaf page `number`: its overflow pages, and then its checksum
 * or its list of free pages. */
static int validate_value(struct validation *v, uint64_t number, const struct node *node)
{
    struct base_slice stored = base_slice(node->rest.data, node->len), value;
    if (node->flags == NODE_BIG) {
        uint64_t first = base_get_le64(node->rest.data), size = v->head.page_size;
        const uint8_t *page = first < v->page_count ? v->file.data + first * size : NULL;
        uint32_t count = page ? base_get_le32(page + 12) : 0;
        if (!page || base_get_le64(page) != first || base_get_le16(page + 10) != PAGE_OVERFLOW ||
            count * size < PAGE_HEADER + (uint64_t)node->len || !visit_pages(v, first, count))
            return reject(v, number, "the overflow pages of a value are malformed or missing");
        stored.data = page + PAGE_HEADER;
    }

    v->entries++;
    if (v->is_free_list)
        return validate_free_pages(v, number, node->key, stored);
    if (cati_value_verify(node->key, stored, &value))
        return BASE_OK;

    char what[128];
    describe_mismatch(node->key, what, sizeof what);
    return reject(v, number, what);
}

/* Returns true if the nodes of a page are well-formed, disjoint and located after its free
 * space. `used` is scratch space, with one flag for every two bytes of the page. */
static bool are_nodes_valid(struct base_slice page, uint32_t count, bool leaf, uint8_t *used)
{
    size_t upper = base_get_le16(page.data + 14);
    memset(used, 0, page.len / 2);
    for (uint32_t i = 0; i < count; i++) {
        struct node node;
        size_t at = base_get_le16(page.data + PAGE_HEADER + 2 * (size_t)i);
        if (at % 2 || at < upper || !get_node(page, i, leaf, &node) ||
            node.key.len > LMDB_KEY_LEN_MAX || (node.flags & ~NODE_BIG))
            return false;
        size_t size = NODE_HEADER + node.key.len + (!leaf ? 0 : node.flags ? 8 : node.len);
        /* A page can be split only if any two nodes fit into one. */
        if (size + 2 > (page.len - PAGE_HEADER) / 2 || memchr(used + at / 2, 1, (size + 1) / 2))
            return false;
        memset(used + at / 2, 1, (size + 1) / 2);
    }
    return true;
}

static int validate_page(struct validation *v, uint64_t number, unsigned depth)
{
    if (!visit_pages(v, number, 1))
        return reject(v, number, "the page is beyond the end of the file or is used twice");

    struct base_slice page =
        base_slice(v->file.data + number * v->head.page_size, v->head.page_size);
    bool leaf = depth == v->depth;
    uint32_t lower = base_get_le16(page.data + 12), upper = base_get_le16(page.data + 14);
    uint32_t count = lower >= PAGE_HEADER ? (lower - PAGE_HEADER) / 2 : 0;
    if (base_get_le64(page.data) != number ||
        base_get_le16(page.data + 10) != (leaf ? PAGE_LEAF : PAGE_BRANCH) || lower % 2 ||
        upper % 2 || lower > upper || upper > page.len || count < (leaf || v->is_free_list ? 1 : 2))
        return reject(v, number, "malformed page header");

    BASE_SCOPED(uint8_t, used, page.len / 2, v->err);
    if (!are_nodes_valid(page, count, leaf, used))
        return reject(v, number, "malformed entry");

    struct node node;
    for (uint32_t i = 0; i < count && get_node(page, i, leaf, &node); i++) {
        if ((leaf || i > 0) &&
            !advance_key(v, node.key, !leaf)) /* a branch's first key is unused */
            return reject(v, number, "keys are out of order");
        BASE_TRY(leaf ? validate_value(v, number, &node) : validate_page(v, node.child, depth + 1));
    }
    return BASE_OK;
}

/* Validates the tree that `db` describes. Its layout is pad le32, flags le16, depth le16, three
 * page counts, entries le64 and root le64. */
static int validate_tree(struct validation *v, const uint8_t *db, bool is_free_list)
{
    uint64_t root = base_get_le64(db + 40), meta_page = v->head.transaction % 2;
    v->is_free_list = is_free_list;
    v->depth = base_get_le16(db + 6);
    v->entries = 0;
    v->last_key = (struct base_slice){0};
    if (base_get_le16(db + 4) != (is_free_list ? DB_INTEGER_KEYS : 0) || v->depth >= DEPTH_MAX ||
        (root == NO_PAGE) != (v->depth == 0))
        return reject(v, meta_page, "malformed B-tree descriptor");
    if (root != NO_PAGE)
        BASE_TRY(validate_page(v, root, 1));
    if (v->entries != base_get_le64(db + 32))
        return reject(v, meta_page, "the B-tree does not have the recorded number of entries");
    return BASE_OK;
}

/* Sets v->head to the newer meta page. Commit N is in page N % 2 and the other page has the commit
 * before it; anything else could make LMDB return to an older state unnoticed. */
static int validate_meta_pages(struct validation *v)
{
    struct cat_file_meta metas[2];
    for (uint64_t i = 0; i < 2; i++) {
        uint64_t at = i * v->head.page_size;
        if (v->file.len < at + PAGE_HEADER + META_LEN ||
            !meta_decode(v->file.data + at, at, &metas[i]) || metas[i].version != DATA_VERSION ||
            metas[i].page_size > LMDB_PAGE_SIZE_MAX || v->file.len / metas[i].page_size < 2)
            return reject(v, i, "invalid meta page");
        v->head = metas[0];
    }
    unsigned newer = metas[1].transaction > metas[0].transaction;
    v->head = metas[newer];
    if (v->head.transaction % 2 != newer || v->head.transaction - metas[!newer].transaction > 1 ||
        (v->head.transaction && v->head.transaction == metas[!newer].transaction))
        return reject(v, newer, "the meta pages are not from consecutive commits");
    return BASE_OK;
}

int cat_file_validate(struct base_slice file, const char *path, struct base_err *err)
{
    struct validation v = {.file = file, .path = path, .err = err};
    BASE_TRY(validate_meta_pages(&v));
    const uint64_t meta_page = v.head.transaction % 2;
    const uint8_t *meta = file.data + meta_page * v.head.page_size + PAGE_HEADER;
    v.page_count = file.len / v.head.page_size;
    if (!(v.visited = calloc(v.page_count, 1)))
        return base_err_no_memory(err, path);
    int rc = validate_tree(&v, meta + META_MAIN_DB, false);
    if (rc == BASE_OK)
        rc = validate_tree(&v, meta + META_FREE_DB, true);
    if (rc == BASE_OK && (v.head.last_page < 1 || v.head.last_page >= v.page_count + v.free_beyond))
        rc = reject(&v, meta_page, "the file is shorter than its page count");
    free(v.visited);
    return rc;
}

/* Read-only implementation of the catalog port. */

struct file_catalog {
    struct cat_catalog base;
    struct base_fs *fs;
    char path[];
};

struct get_request {
    struct base_slice key;
    struct base_buf *out;
    int rc;
};

/* Copies the value if the key matches. The traversal starts at the requested key, so it ends after
 * the first pair. */
static int get_pair(void *ctx, struct base_slice key, struct base_slice value)
{
    struct get_request *g = ctx;
    if (base_slice_equal(key, g->key))
        g->rc = base_buf_put_slice(g->out, value);
    return BASE_E_EXISTS;
}

static int file_get(struct cat_catalog *cat, struct base_slice key, struct base_buf *out,
                    struct base_err *err)
{
    struct file_catalog *c = BASE_CONTAINER(cat, struct file_catalog, base);
    struct get_request g = {key, out, BASE_E_NOTFOUND};
    struct cat_file_visitor visitor = {.pair = get_pair, .ctx = &g};
    int rc = cat_file_visit(c->fs, c->path, key, &visitor, err);
    if (rc != BASE_OK && rc != BASE_E_EXISTS)
        return rc;
    return g.rc == BASE_OK ? BASE_OK
                           : base_err_set(err, g.rc, "%s: key %.*s: %s", c->path,
                                          BASE_SLICE_ARG(key), base_err_describe(g.rc));
}

struct scan_request {
    struct base_slice prefix;
    int (*each)(void *ctx, struct base_slice key, struct base_slice value);
    void *ctx;
    bool is_past_prefix;
};

static int scan_pair(void *ctx, struct base_slice key, struct base_slice value)
{
    struct scan_request *s = ctx;
    s->is_past_prefix = key.len < s->prefix.len ||
                        (s->prefix.len && memcmp(key.data, s->prefix.data, s->prefix.len) != 0);
    return s->is_past_prefix ? BASE_E_EXISTS : s->each(s->ctx, key, value);
}

static int file_scan(struct cat_catalog *cat, struct base_slice prefix,
                     int (*each)(void *ctx, struct base_slice key, struct base_slice value),
                     void *ctx, struct base_err *err)
{
    struct file_catalog *c = BASE_CONTAINER(cat, struct file_catalog, base);
    struct scan_request s = {prefix, each, ctx, false};
    struct cat_file_visitor visitor = {.pair = scan_pair, .ctx = &s};
    int rc = cat_file_visit(c->fs, c->path, prefix, &visitor, err);
    return s.is_past_prefix ? BASE_OK : rc;
}

static int file_write(struct cat_catalog *cat, const struct cat_pair *pairs, size_t n,
                      struct base_err *err)
{
    (void)cat, (void)pairs, (void)n;
    return base_err_set(err, BASE_E_INVALID, "the catalog is read-only");
}

static void file_close(struct cat_catalog *cat)
{
    free(BASE_CONTAINER(cat, struct file_catalog, base));
}

int cat_open_file(struct base_fs *fs, const char *path, struct cat_catalog **out,
                  struct base_err *err)
{
    static const struct cat_ops ops = {file_get, file_write, file_scan, file_close};
    struct file_catalog *c = malloc(sizeof *c + strlen(path) + 1);
    *out = NULL;
    if (!c)
        return base_err_no_memory(err, path);
    strcpy(c->path, path);
    c->base.ops = &ops;
    c->fs = fs;
    *out = &c->base;
    return BASE_OK;
}
