/* Tombstone garbage collection modes (tombstone_gc.h). */
#include "model/schema/tombstone_gc.h"

static const char *const names[] = {
    [BASE_TOMBSTONE_GC_REPAIR] = "repair",
    [BASE_TOMBSTONE_GC_TIMEOUT] = "timeout",
    [BASE_TOMBSTONE_GC_IMMEDIATE] = "immediate",
    [BASE_TOMBSTONE_GC_DISABLED] = "disabled",
};

bool base_tombstone_gc_parse(struct base_slice name, enum base_tombstone_gc *out)
{
    for (size_t i = 0; i < BASE_COUNT(names); i++)
        if (base_slice_equal(name, base_slice_str(names[i]))) {
            *out = (enum base_tombstone_gc)i;
            return true;
        }
    return false;
}

enum base_tombstone_gc base_tombstone_gc(const struct base_table_options *options)
{
    enum base_tombstone_gc mode = BASE_TOMBSTONE_GC_REPAIR;
    if (options->extensions.count) /* an unknown mode keeps the safe default */
        (void)base_tombstone_gc_parse(base_options_get(&options->extensions, BASE_TOMBSTONE_GC_KEY),
                                      &mode);
    return mode;
}

int32_t base_gc_get_grace_s(const struct base_table_options *options)
{
    return base_tombstone_gc(options) == BASE_TOMBSTONE_GC_IMMEDIATE ? 0 : options->gc_grace_s;
}

int64_t base_gc_get_repair_limit_s(const struct base_table_options *options, int64_t repaired_s)
{
    switch (base_tombstone_gc(options)) {
    case BASE_TOMBSTONE_GC_REPAIR:
        return repaired_s;
    case BASE_TOMBSTONE_GC_TIMEOUT:
    case BASE_TOMBSTONE_GC_IMMEDIATE:
        return INT64_MAX;
    case BASE_TOMBSTONE_GC_DISABLED:
        break;
    }
    return INT64_MIN;
}
