/* Guardrails on the target and the values of an INSERT, UPDATE or DELETE. They measure only what
 * the statement writes. model/guardrail/size_watch.h covers what several statements accumulate. */
#include "cql/core/guard.h"
#include "cql/modify/modify_private.h"
#include "model/schema/table.h"
#include "model/type/type.h"

#define LIST_PATH_LEN 16 /* a list element's path is a time UUID */

static void note_value(struct cqli_column_usage *usage, size_t len)
{
    if (len > usage->largest_value)
        usage->largest_value = len;
}

/* Measures one cell of a multi-cell column. `key_len` is 0 in a list. A tombstone stores its key,
 * but does not make the collection larger. */
static void measure_cell(struct cqli_column_usage *usage, const struct model_type *type,
                         size_t key_len, size_t value_len, bool is_live)
{
    note_value(usage, key_len);
    if (!is_live)
        return;
    note_value(usage, value_len);
    usage->item_count++;
    usage->size += model_guardrail_cell_size(
        type->kind == MODEL_TYPE_LIST ? LIST_PATH_LEN : key_len, value_len);
}

/* Measures a value that becomes one cell for each element or field. A malformed value is left for
 * cells.c to reject. */
static void measure_elements(struct cqli_column_usage *usage, const struct model_type *type,
                             struct base_slice value, bool are_live)
{
    const bool has_keys = type->kind == MODEL_TYPE_MAP || type->kind == MODEL_TYPE_SET;
    const bool has_values = type->kind != MODEL_TYPE_SET;
    struct model_elements elements;
    struct base_slice key = {0}, element = {0};
    bool is_null;
    if (!model_elements_begin(&elements, type, value))
        return;
    while (elements.left > 0 && (!has_keys || model_elements_next(&elements, &key, &is_null)) &&
           (!has_values || model_elements_next(&elements, &element, &is_null)))
        measure_cell(usage, type, key.len, element.len, are_live);
}

/* Measures a value that is assigned to the whole column, or appended or prepended to it. */
static void measure_whole_value(struct cqli_column_usage *usage, const struct model_type *type,
                                struct base_slice value)
{
    struct model_elements elements;
    usage->has_whole_value = true;
    if (model_type_is_multicell(type)) {
        measure_elements(usage, type, value, true);
        return;
    }
    note_value(usage, value.len);
    usage->size += model_guardrail_cell_size(0, value.len);
    if (model_type_is_collection(type) && model_elements_begin(&elements, type, value))
        usage->item_count += (uint64_t)elements.left / (type->kind == MODEL_TYPE_MAP ? 2 : 1);
}

static void measure_operation(struct cqli_column_usage *usage, const struct cqli_operation *op,
                              const struct cqli_operands *operands)
{
    const struct model_type *type = op->column->type;
    const struct base_slice value = operands->value.bytes;
    const bool has_value = operands->value.state == CQL_VALUE_SET;
    const size_t key_len =
        operands->element.state == CQL_VALUE_SET ? operands->element.bytes.len : 0;
    if (operands->value.state == CQL_VALUE_UNSET)
        return;

    switch (op->kind) {
    case CQLI_SET:
    case CQLI_APPEND:
    case CQLI_PREPEND:
        if (has_value)
            measure_whole_value(usage, type, value);
        break;
    case CQLI_REMOVE:
        if (has_value)
            measure_elements(usage, op->value_type, value, false);
        break;
    case CQLI_SET_ELEMENT:
        measure_cell(usage, type, key_len, value.len, has_value);
        break;
    case CQLI_DELETE_ELEMENT:
        measure_cell(usage, type, key_len, 0, false);
        break;
    case CQLI_SET_INDEX:
    case CQLI_SET_FIELD:
        measure_cell(usage, type, 0, value.len, has_value);
        break;
    case CQLI_ADD: /* The sum is known only after the read; see cqli_update_guard_sum(). */
    case CQLI_REMOVE_VALUES: /* The remaining kinds store no bytes of the client's. */
    case CQLI_COUNTER_INCREMENT:
    case CQLI_COUNTER_DECREMENT:
    case CQLI_DELETE:
    case CQLI_DELETE_INDEX:
    case CQLI_DELETE_FIELD:
        break;
    }
}

void cqli_measure_built_cell(struct cqli_column_usage *usage, const struct model_type *type,
                             const struct model_cell *cell, size_t key_len)
{
    if (cell->path.len)
        measure_cell(usage, type, key_len, cell->value.len, model_cell_is_live(cell));
    else if (model_cell_is_live(cell))
        measure_whole_value(usage, type, cell->value);
    else
        usage->has_whole_value = cell->flags & MODEL_CELL_COMPLEX_DELETION;
}

/* Checks a column in Cassandra's order. As there, a single element that is assigned by its key or
 * index is checked only as a value. */
int cqli_guard_column(struct cql_exec *exec, const struct model_column *column,
                      const struct cqli_column_usage *usage)
{
    const bool is_collection =
        model_type_is_collection(column->type) && (usage->has_whole_value || usage->item_count > 1);
    if (is_collection)
        BASE_TRY(
            cqli_guard(exec, MODEL_GUARD_ITEMS_PER_COLLECTION, usage->item_count, column->name));
    BASE_TRY(cqli_guard(exec, MODEL_GUARD_COLUMN_VALUE_SIZE, usage->largest_value, column->name));
    if (is_collection)
        BASE_TRY(cqli_guard(exec, MODEL_GUARD_COLLECTION_SIZE, usage->size, column->name));
    return BASE_OK;
}

/* Checks each column, whose operations are adjacent. This measures the operands and not the cells,
 * so that a statement is refused before it reads, and whether or not its conditions hold. */
static int guard_columns(struct cqli_update *u)
{
    const struct cqli_modify *m = u->modify;
    for (size_t i = 0; i < m->operation_count;) {
        const struct model_column *column = m->operations[i].column;
        struct cqli_column_usage usage = {0};
        for (; i < m->operation_count && m->operations[i].column == column; i++)
            measure_operation(&usage, &m->operations[i], &u->operands[i]);
        BASE_TRY(cqli_guard_column(u->run->exec, column, &usage));
    }
    return BASE_OK;
}

int cqli_update_guard(struct cqli_update *u)
{
    struct cql_exec *exec = u->run->exec;
    BASE_TRY(cqli_guard_consistency(exec, MODEL_GUARD_WRITE_CONSISTENCY, u->run->conditional));
    BASE_TRY(cqli_target_guard_in(exec, &u->target));
    /* The first pass of a transaction evaluates no values. */
    return !u->run->is_first_pass ? guard_columns(u) : BASE_OK;
}

int cqli_update_guard_sum(struct cqli_update *u, const struct model_column *column,
                          struct base_slice sum)
{
    struct cqli_column_usage usage = {0};
    if (!cqli_has_guardrails(u->run->exec))
        return BASE_OK;
    measure_whole_value(&usage, column->type, sum);
    return cqli_guard_column(u->run->exec, column, &usage);
}
