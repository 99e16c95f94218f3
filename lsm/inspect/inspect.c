/* Offline inspection of commit log segments and manifests (lsm/inspect/inspect.h). SSTables are
 * handled in lsm/sstable/visit.c. */
#include "lsm/inspect/inspect.h"

#include "base/fs.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/record_file.h"
#include "lsm/manifest/manifest.h"

enum lsm_file_kind lsm_file_kind(struct base_slice head, struct base_slice tail)
{
    if (base_slice_equal(head, BASE_SLICE_LIT("RINGLOG1")))
        return LSM_FILE_SEGMENT;
    if (base_slice_equal(head, BASE_SLICE_LIT("RINGMAN1")))
        return LSM_FILE_MANIFEST;
    if (base_slice_equal(head, BASE_SLICE_LIT("RINGKEY1")))
        return LSM_FILE_SAVED_KEYS;
    return base_slice_equal(tail, BASE_SLICE_LIT("RingSST\n")) ? LSM_FILE_SSTABLE : LSM_FILE_OTHER;
}

/* Returns the number in a manifest's name (17 for MANIFEST-0000000017), or 0 for any other name. */
static uint64_t parse_manifest_number(const char *path)
{
    const char *slash = strrchr(path, '/');
    unsigned long long number = 0;
    return sscanf(slash ? slash + 1 : path, "MANIFEST-%10llu", &number) == 1 ? number : 0;
}

int lsm_records_visit(struct base_fs *fs, const char *path,
                      const struct lsm_records_visitor *visitor, struct base_err *err)
{
    struct lsmi_record_file file = {0};
    struct lsm_records_head head = {0};
    struct base_slice bytes;

    int rc = lsmi_record_file_open(&file, fs, path, err);
    if (rc == BASE_OK)
        rc = lsmi_record_file_read_bytes(&file, 0, 64, &bytes, err);

    if (rc == BASE_OK) {
        struct base_slice magic = base_slice(bytes.data, bytes.len < 8 ? bytes.len : 8);
        head.kind = bytes.len == 64 ? lsm_file_kind(magic, (struct base_slice){0}) : LSM_FILE_OTHER;
        if (head.kind == LSM_FILE_SEGMENT)
            lsmi_segment_inspect_header(bytes, &head);
        else if (head.kind == LSM_FILE_MANIFEST)
            lsmi_manifest_decode_header(bytes, parse_manifest_number(path), &head);
        else
            rc = base_err_set(err, BASE_E_CORRUPT,
                              "%s: neither a commit log segment nor a manifest", path);
    }

    if (rc == BASE_OK && visitor->head)
        rc = visitor->head(visitor->ctx, &head);
    if (rc == BASE_OK)
        rc = lsmi_record_file_visit(&file, head.seed, head.first,
                                    head.kind == LSM_FILE_SEGMENT ? head.number << 32 : 0,
                                    head.kind == LSM_FILE_MANIFEST, visitor, err);

    lsmi_record_file_fini(&file);
    return rc;
}
