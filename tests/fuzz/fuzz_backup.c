/* Fuzz target: the manifest of a backup, with checksums disabled. An accepted manifest must name
 * only valid objects, must be safe to compute token ranges from, and must survive encoding. The
 * seeds are real manifests whose checksum was replaced by that of checksum_off.c. */
#include <stdlib.h>

#include "base/json.h"
#include "features/backup/repository/backup_private.h"
#include "model/schema/schema.h"
#include "tests/fuzz/checksum_off.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool holds)
{
    if (!holds)
        abort();
}

/* Returns NULL if the manifest is refused. */
static struct backup_set *decode(struct base_slice text)
{
    struct backup_set *backup = calloc(1, sizeof *backup);
    require(backup != NULL);
    base_arena_init(&backup->arena);
    struct base_buf id = base_buf_fixed((uint8_t *)backup->id, sizeof backup->id - 1);
    (void)!base_json_get_string(base_json_member(text, "backup"), "id", &id);
    if (backupi_manifest_decode(text, NULL, backup, NULL) == BASE_OK)
        return backup;
    backup_free(backup);
    return NULL;
}

static void check_node(const struct backup_set *backup, const struct backup_node *node)
{
    char key[BACKUPI_KEY_SIZE];
    for (size_t i = 0; i < node->file_count; i++) {
        backupi_get_file_key(backup, node, &node->files[i], key);
        require(backup_objects_is_valid_key(key) && !strstr(key, "/../"));
    }
    for (size_t i = 0; i < backup->schema->keyspace_count; i++) {
        int64_t *bounds;
        size_t count;
        if (backup_get_ranges(backup, node, &backup->schema->keyspaces[i], &bounds, &count, NULL) !=
            BASE_OK)
            continue;
        for (size_t k = 1; k < 2 * count; k++)
            require(bounds[k - 1] <= bounds[k]);
        free(bounds);
    }
}

static void check_warning(void *ctx, const char *text)
{
    (void)ctx;
    require(text[0] != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_set *backup = decode(base_slice(data, size));
    if (!backup)
        return 0;
    require(backup->node_count >= 1 && backup->node_count <= backup->member_count);
    for (size_t i = 0; i < backup->node_count; i++)
        check_node(backup, &backup->nodes[i]);
    (void)!backup_check_coverage(backup, check_warning, NULL, NULL);

    struct base_buf text;
    base_buf_init(&text, BACKUPI_MANIFEST_SIZE_MAX);
    require(backupi_manifest_encode(NULL, NULL, backup, &text) == BASE_OK);
    struct backup_set *again = decode(base_buf_view(&text));
    require(again && backup_get_size(again) == backup_get_size(backup));
    backup_free(again);
    base_buf_fini(&text);
    backup_free(backup);
    return 0;
}
