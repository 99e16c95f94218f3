/* system_views.schema_comments and schema_security_labels, as in Cassandra 6. */
#include "model/schema/schema.h"
#include "model/type/type.h"
#include "node/system/system.h"

/* The primary key of a row. The names that do not apply to the object are empty. */
struct object {
    struct base_slice keyspace, table, column, type, field;
};

static void put_name(struct nodei_fill *fill, const char *column, struct base_slice name)
{
    nodei_fill_put(fill, column, name.len ? name : BASE_SLICE_LIT(""));
}

static void put_row(struct nodei_fill *fill, const char *kind, const struct object *object,
                    struct model_annotation annotation)
{
    const bool is_comment = base_slice_equal(fill->table->name, BASE_SLICE_LIT("schema_comments"));
    const struct base_slice text = is_comment ? annotation.comment : annotation.label;
    if (!text.len)
        return;
    nodei_fill_text(fill, "object_type", kind);
    put_name(fill, "keyspace_name", object->keyspace);
    put_name(fill, "table_name", object->table);
    put_name(fill, "column_name", object->column);
    put_name(fill, "udt_name", object->type);
    put_name(fill, "field_name", object->field);
    nodei_fill_put(fill, is_comment ? "comment" : "security_label", text);
    nodei_fill_finish_row(fill);
}

static void put_table(struct nodei_fill *fill, const struct model_table *table)
{
    struct object object = {.keyspace = table->keyspace, .table = table->name};
    put_row(fill, "TABLE", &object,
            (struct model_annotation){table->options.comment, table->label});
    for (size_t i = 0; i < table->column_count; i++) {
        object.column = table->columns[i].name;
        put_row(fill, "COLUMN", &object, table->columns[i].annotation);
    }
}

static void put_type(struct nodei_fill *fill, const struct model_type *type)
{
    struct object object = {.keyspace = type->keyspace, .type = type->name};
    put_row(fill, "UDT", &object, type->annotations[0]);
    for (size_t i = 0; i < type->param_count; i++) {
        object.field = type->field_names[i];
        put_row(fill, "FIELD", &object, type->annotations[1 + i]);
    }
}

static void fill_annotations(struct nodei_fill *fill)
{
    for (size_t k = 0; k < fill->schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &fill->schema->keyspaces[k];
        put_row(fill, "KEYSPACE", &(struct object){.keyspace = keyspace->name},
                keyspace->annotation);
        for (size_t i = 0; i < keyspace->table_count; i++)
            if (!keyspace->tables[i]->view)
                put_table(fill, keyspace->tables[i]);
        for (size_t i = 0; i < keyspace->type_count; i++)
            if (keyspace->types[i].type->annotations)
                put_type(fill, keyspace->types[i].type);
    }
}

#define KEY_COLUMNS                                                                                \
    "object_type text, keyspace_name text, table_name text, column_name text, udt_name text, "     \
    "field_name text, PRIMARY KEY ((object_type, keyspace_name), table_name, column_name, "        \
    "udt_name, field_name)"

const struct nodei_system_table nodei_annotation_tables[] = {
    {"system_views", "schema_comments", "comment text, " KEY_COLUMNS, "", .fill = fill_annotations},
    {"system_views", "schema_security_labels", "security_label text, " KEY_COLUMNS, "",
     .fill = fill_annotations},
    {0},
};
