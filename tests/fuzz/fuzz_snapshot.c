/* Fuzz target: the schema file and the manifest of a snapshot, with checksums disabled. The input
 * serves as both. The seeds are real files with the checksum of checksum_off.c. */
#include "base/json.h"
#include "features/backup/local/snapshot_files.h"
#include "tests/fuzz/checksum_off.h"
#include "tests/fuzz/fuzz_lib.h"

static void walk_files(struct base_slice files)
{
    struct base_json_walk walk;
    base_json_walk_begin(&walk, files);
    for (bool more = true; more && base_json_walk_next(&walk, &more, NULL) == BASE_OK;)
        continue;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_fs *disk = sim_fs_new(1);
    struct base_fs *fs = sim_fs_port(disk);
    struct backupi_snapshot_schema schema;
    struct backupi_snapshot_manifest manifest;
    require(base_fs_mkdir(fs, "dir", NULL) == BASE_OK);
    put_file(fs, "dir/schema.bin", data, size);
    put_file(fs, "dir/" BACKUPI_SNAPSHOT_MANIFEST, data, size);
    if (backupi_snapshot_read_schema(fs, "dir", &schema, NULL) == BASE_OK) {
        require(schema.table != NULL);
        for (size_t i = 1; i < 2 * schema.range_count; i++)
            require(schema.bounds[i - 1] <= schema.bounds[i]);
        walk_files(schema.files);
    }
    backupi_snapshot_schema_fini(&schema);
    if (backupi_snapshot_read_manifest(fs, "dir", &manifest, NULL) == BASE_OK)
        walk_files(manifest.files);
    base_buf_fini(&manifest.text);
    sim_fs_free(disk);
    return 0;
}
