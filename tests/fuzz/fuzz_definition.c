/* Fuzz target: the arguments of a table definition, as a database file of unknown origin stores
 * them. Each line of the input is one argument. Nothing may crash, and the `node=` option must be
 * one string: what the access check sees is also what a system call would see. */
#include "vtab/schema/table.h"

#include <stdlib.h>

enum { FIXED_ARGUMENTS = 3, ARGUMENTS_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool holds)
{
    if (!holds)
        abort();
}

static void check_definition(const struct sql_definition *definition)
{
    const struct base_slice node = definition->node_spec;
    struct node_location location;
    require(definition->attach == (definition->columns.len == 0));
    require(node.len == 0 || strlen((const char *)node.data) == node.len);
    if (node_is_url(node) && node_location_parse(node, &location, NULL) == BASE_OK)
        require(location.endpoint_count > 0);
    for (int i = 0; i < definition->column_count; i++)
        require(definition->declared[i].sql_type[0] && definition->declared[i].collation[0]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *argv[ARGUMENTS_MAX] = {"ringlet", "main", "t"};
    int argc = FIXED_ARGUMENTS;
    struct base_arena arena;
    struct sql_definition definition;
    char *text = strndup(size ? (const char *)data : "", size), *rest = text;
    require(text);
    while (rest && argc < ARGUMENTS_MAX)
        argv[argc++] = strsep(&rest, "\n");
    base_arena_init(&arena);
    if (sql_definition_parse(&arena, argc, argv, &definition, NULL) == BASE_OK)
        check_definition(&definition);
    /* The same text as the definition that a table stores. */
    if (sql_definition_parse_columns(&arena, base_slice(data, size), &definition, NULL) == BASE_OK)
        check_definition(&definition);
    base_arena_fini(&arena);
    free(text);
    return 0;
}
