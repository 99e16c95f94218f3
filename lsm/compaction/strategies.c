/* Registry of compaction strategies, and selection of one from a table's options (lsm/lsm.h). */
#include "base/schema/schema.h"
#include "base/type/type.h"
#include "lsm/compaction/compaction.h"
#include "lsm/lsm.h"

/* To add a strategy, add its file and a line here. The first entry is the fallback for strategies
 * that are not implemented. */
static const struct lsmi_strategy *const strategies[] = {
    &lsmi_size_tiered,
};

double *lsm_compaction_find_option(struct lsm_compaction *compaction, const char *name)
{
    const struct lsmi_strategy *strategy = compaction->strategy;
    for (size_t i = 0; i < LSM_COMPACTION_OPTIONS_MAX && strategy->options[i].name; i++)
        if (strcmp(strategy->options[i].name, name) == 0)
            return &compaction->options[i];
    return NULL;
}

/* Parses an option value that the CQL layer has validated. Leaves *out unchanged if it is not a
 * number. */
static void parse_number(struct base_slice text, double *out)
{
    struct base_buf bytes;
    base_buf_init(&bytes, 64);
    if (base_scalar_from_text(base_type_scalar(BASE_TYPE_DOUBLE), text, &bytes) == BASE_OK &&
        bytes.len == 8) {
        uint64_t bits = base_get_be64(bytes.data);
        memcpy(out, &bits, sizeof *out);
    }
    base_buf_fini(&bytes);
}

void lsm_compaction_parse_options(const struct base_options *options, struct lsm_compaction *out)
{
    struct base_slice class = base_options_get(options, "class");
    *out = (struct lsm_compaction){.strategy = strategies[0]};
    for (size_t i = 0; i < BASE_COUNT(strategies); i++)
        if (base_slice_equal(class, base_slice_str(strategies[i]->name)))
            out->strategy = strategies[i];
    for (size_t i = 0; i < LSM_COMPACTION_OPTIONS_MAX && out->strategy->options[i].name; i++) {
        struct base_slice text = base_options_get(options, out->strategy->options[i].name);
        out->options[i] = out->strategy->options[i].default_value;
        if (text.data)
            parse_number(text, &out->options[i]);
    }
}
