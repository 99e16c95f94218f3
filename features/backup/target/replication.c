/* The replication of the keyspaces that a restore creates (target_private.h). A factor above the
 * number of nodes could make QUORUM unreachable, and an unknown data centre would hold no data. */
#include <stdio.h>

#include "base/container/compare.h"
#include "cql/ddl/describe.h"
#include "features/backup/target/target_private.h"
#include "model/schema/schema.h"

#define CLASS_KEY BASE_SLICE_LIT("class")
#define FACTOR_KEY BASE_SLICE_LIT("replication_factor")
enum { TEXT_SIZE_MAX = 1 << 20 };

static unsigned parse_factor(struct base_slice text)
{
    char digits[8];
    snprintf(digits, sizeof digits, "%.*s", BASE_SLICE_ARG(text));
    return (unsigned)strtoul(digits, NULL, 10);
}

/* Sets *out to an option with the smaller of the two numbers. */
static int put_factor(struct base_slice key, unsigned factor, unsigned member_count,
                      struct base_arena *arena, struct model_option *out)
{
    char digits[16];
    snprintf(digits, sizeof digits, "%u", factor < member_count ? factor : member_count);
    out->key = key;
    return base_arena_copy(arena, base_slice_str(digits), &out->value);
}

int backupi_fit_replication(const struct model_options *from,
                            const struct backup_topology *topology, struct base_arena *arena,
                            struct model_options *out)
{
    struct model_option *items = base_arena_alloc(arena, (topology->dc_count + 2) * sizeof *items);
    const struct base_slice class = model_options_get(from, "class");
    const bool is_simple =
        topology->dc_count == 0 || base_slice_equal(class, BASE_SLICE_LIT("SimpleStrategy"));
    const unsigned member_count = backup_topology_count_members(topology);
    unsigned factor_max = 1;
    bool has_all_dcs = !is_simple;
    size_t count = 0;
    if (!items)
        return BASE_E_NOMEM;

    for (const struct model_option *o = from->items; o < from->items + from->count; o++) {
        const unsigned factor = base_slice_equal(o->key, CLASS_KEY) ? 0 : parse_factor(o->value);
        factor_max = factor > factor_max ? factor : factor_max;
        has_all_dcs &= factor == 0 || backup_topology_find(topology, o->key);
    }

    items[count++] =
        (struct model_option){CLASS_KEY, is_simple ? BASE_SLICE_LIT("SimpleStrategy") : class};
    for (size_t i = 0; i < topology->dc_count; i++) {
        const struct cql_datacenter *dc = &topology->dcs[i];
        const bool is_remote =
            topology->local_dc.len && !base_slice_equal(dc->name, topology->local_dc);
        unsigned factor = has_all_dcs || is_simple || is_remote ? 0 : factor_max;
        for (size_t k = 0; has_all_dcs && k < from->count; k++)
            if (base_slice_equal(from->items[k].key, dc->name))
                factor = parse_factor(from->items[k].value);
        if (factor > 0)
            BASE_TRY(put_factor(dc->name, factor, dc->members, arena, &items[count++]));
    }
    if (is_simple)
        BASE_TRY(put_factor(FACTOR_KEY, factor_max, member_count, arena, &items[count++]));

    qsort(items, count, sizeof *items, base_compare_slices); /* by key */
    *out = (struct model_options){items, count};
    return BASE_OK;
}

void backupi_report_replication(const struct backupi_selection *s,
                                const struct model_keyspace *from, const struct model_keyspace *to,
                                const struct backup_topology *topology)
{
    BASE_AUTO_BUF(text, TEXT_SIZE_MAX);
    if (!model_options_equal(&to->replication, &from->replication) &&
        base_buf_printf(&text, "keyspace %.*s has the replication ", BASE_SLICE_ARG(to->name)) ==
            BASE_OK &&
        cql_describe_map(&to->replication, &text) == BASE_OK &&
        base_buf_printf(&text, " instead of ") == BASE_OK &&
        cql_describe_map(&from->replication, &text) == BASE_OK &&
        base_buf_put(&text, BACKUP_REPLICATION_ADVICE, sizeof BACKUP_REPLICATION_ADVICE) == BASE_OK)
        s->target->warn(s->target->ctx, (const char *)text.data);
    base_buf_reset(&text);
    if (backup_replication_put_warning(to, topology, &text) == BASE_OK && text.len &&
        base_buf_put(&text, "", 1) == BASE_OK)
        s->target->warn(s->target->ctx, (const char *)text.data);
}

int backupi_check_quorum(const struct model_options *replication,
                         const struct backup_topology *topology, struct base_err *err)
{
    unsigned replica_count = 0, down_count = 0; /* of the token range that is affected most */
    for (size_t k = 0; k < replication->count; k++) {
        const struct base_slice key = replication->items[k].key;
        const unsigned factor = parse_factor(replication->items[k].value); /* 0 for the class */
        unsigned down_members = 0;
        for (size_t i = 0; i < topology->dc_count; i++)
            if (base_slice_equal(key, FACTOR_KEY) || base_slice_equal(key, topology->dcs[i].name))
                down_members += topology->dcs[i].down;
        replica_count += factor;
        down_count += down_members < factor ? down_members : factor;
    }

    if (down_count == 0 || replica_count - down_count > replica_count / 2)
        return BASE_OK;
    return base_err_set(err, BASE_E_UNAVAILABLE,
                        "some rows could not be written at QUORUM, because %u of their %u replicas "
                        "may be down; start the nodes that `ringlet status` shows as down",
                        down_count, replica_count);
}
