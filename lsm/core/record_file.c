/* Buffered reader for files of records (lsm/core/record_file.h). */
#include "lsm/core/record_file.h"

#include "base/fs.h"
#include "lsm/core/record.h"
#include "lsm/core/visitors.h"

int lsmi_record_file_open(struct lsmi_record_file *f, struct base_fs *fs, const char *path,
                          struct base_err *err)
{
    lsmi_record_file_close(f);
    BASE_TRY(base_fs_open(fs, path, BASE_OPEN_READ, &f->file, err));
    return base_file_size(f->file, &f->size, err);
}

void lsmi_record_file_close(struct lsmi_record_file *f)
{
    base_file_close(f->file);
    f->file = NULL;
    f->len = 0;
}

void lsmi_record_file_fini(struct lsmi_record_file *f)
{
    lsmi_record_file_close(f);
    free(f->data);
    *f = (struct lsmi_record_file){0};
}

int lsmi_record_file_read_bytes(struct lsmi_record_file *f, uint64_t offset, size_t want,
                                struct base_slice *out, struct base_err *err)
{
    *out = (struct base_slice){0};
    if (offset >= f->size)
        return BASE_OK;
    if (want > f->size - offset)
        want = (size_t)(f->size - offset);

    if (offset < f->offset || offset + want > f->offset + f->len) {
        size_t cap = want > LSMI_RECORD_WINDOW ? want : LSMI_RECORD_WINDOW;
        if (cap > f->cap) {
            uint8_t *larger = realloc(f->data, cap);
            if (!larger)
                return base_err_set(err, BASE_E_NOMEM,
                                    "read records: out of memory allocating %zu bytes", cap);
            f->data = larger;
            f->cap = cap;
        }

        f->offset = offset;
        f->len = 0;
        BASE_TRY(base_file_read(f->file, offset, f->data, f->cap, &f->len, err));
        if (f->len < want)
            want = f->len; /* the file was truncated */
    }

    *out = base_slice(f->data + (offset - f->offset), want);
    return BASE_OK;
}

int lsmi_record_file_read_record(struct lsmi_record_file *f, uint64_t seed, uint64_t offset,
                                 struct lsm_record *record, uint64_t *size, struct base_err *err)
{
    struct base_slice bytes;
    *size = 0;
    BASE_TRY(lsmi_record_file_read_bytes(f, offset, LSMI_RECORD_HEADER, &bytes, err));
    if (bytes.len < LSMI_RECORD_HEADER)
        return BASE_OK;
    uint64_t want = lsmi_record_probe(bytes.data, seed, offset);
    if (want == 0 || want > f->size - offset)
        return BASE_OK;
    BASE_TRY(lsmi_record_file_read_bytes(f, offset, want, &bytes, err));
    *size = lsmi_record_decode(bytes, seed, offset, record);
    return BASE_OK;
}

int lsmi_record_file_find_max_synced(struct lsmi_record_file *f, uint64_t seed, uint64_t offset,
                                     uint64_t *max, struct base_err *err)
{
    while (offset + LSMI_RECORD_HEADER <= f->size) {
        struct lsm_record record;
        uint64_t size;
        BASE_TRY(lsmi_record_file_read_record(f, seed, offset, &record, &size, err));
        if (size && record.synced > *max)
            *max = record.synced;
        offset += size ? size : LSMI_RECORD_ALIGN;
    }
    return BASE_OK;
}

/* Advances *offset, at which there is no record, to the next valid record or the end of the
 * file. */
static int skip_to_next_record(struct lsmi_record_file *f, uint64_t seed, uint64_t *offset,
                               struct base_err *err)
{
    struct lsm_record record;
    uint64_t size = 0;
    while (size == 0) {
        *offset += LSMI_RECORD_ALIGN;
        if (*offset + LSMI_RECORD_HEADER > f->size) {
            *offset = f->size;
            break;
        }
        BASE_TRY(lsmi_record_file_read_record(f, seed, *offset, &record, &size, err));
    }
    return BASE_OK;
}

int lsmi_record_file_visit(struct lsmi_record_file *f, uint64_t seed, uint64_t offset,
                           uint64_t base, bool is_first_synced,
                           const struct lsm_records_visitor *visitor, struct base_err *err)
{
    /* Raised to the greatest `synced` of the records after the first gap. */
    uint64_t synced = is_first_synced ? base + offset + 1 : 0;
    bool scanned = false;

    while (offset < f->size) {
        struct lsm_record record;
        uint64_t size, begin = offset;
        BASE_TRY(lsmi_record_file_read_record(f, seed, offset, &record, &size, err));
        if (size) {
            BASE_TRY(visitor->record(visitor->ctx, offset, &record));
            offset += size;
            if (record.kind != LSM_RECORD_END)
                continue;
            begin = offset;
            offset = f->size; /* the rest is left from an earlier use of the file */
        } else {
            if (!scanned)
                BASE_TRY(lsmi_record_file_find_max_synced(f, seed, offset, &synced, err));
            scanned = true;
            BASE_TRY(skip_to_next_record(f, seed, &offset, err));
        }

        if (begin < offset && visitor->gap)
            BASE_TRY(visitor->gap(visitor->ctx, begin, offset - begin, synced > base + begin));
    }
    return BASE_OK;
}
