/* The workload of `ringlet stress`. Creates the default table or the user's schema, and prepares
 * the two default statements or the user's queries.
 *
 * 1. The default table is that of cassandra-stress: keyspace1.standard1, with a blob key and `-col
 *    n` blob columns named C0, C1 and so on.
 * 2. Bind markers in a user's statement are identified by name. A column's marker gets that
 *    column's value, and [limit], [ttl] and [timestamp] get values of their own. */
#include "cli/text/statement.h"
#include "cli/stress/stress_private.h"

#include <errno.h>
#include <strings.h>

/* Ends the statement that has been added to `text`, and empties that. Returns a copy in the
 * workload's arena, or NULL if memory has run out. */
static const char *take_statement(struct cli_stress_workload *w, struct base_buf *text)
{
    const int rc = base_buf_end(text);
    const char *kept = rc == BASE_OK ? base_arena_strdup(&w->arena, base_buf_view(text)) : NULL;
    base_buf_reset(text);
    return kept;
}

/* Executes `text`, which is NULL if it could not be allocated. */
static int execute_cql(struct cli_stress_workload *w, struct driver_connection *cql,
                       const char *text, struct base_err *err)
{
    struct driver_reply reply;
    return text ? driver_simple_query(cql, &w->arena, text, &reply, err)
                : base_err_set(err, BASE_E_NOMEM, "a statement");
}

static int make_default_table(struct cli_stress_workload *w, struct driver_connection *cql,
                              struct base_err *err)
{
    const struct cli_stress_options *o = w->options;
    struct base_buf text;
    base_buf_init_in_arena(&text, &w->arena, 1 << 20);

    base_buf_addf(&text, "CREATE KEYSPACE IF NOT EXISTS \"%s\" WITH replication = ", o->keyspace);
    if (o->replication)
        base_buf_addf(&text, "{%s}", o->replication);
    else
        base_buf_addf(&text, "{'class': 'SimpleStrategy', 'replication_factor': '%u'}",
                      o->replication_factor);
    BASE_TRY(execute_cql(w, cql, take_statement(w, &text), err));

    base_buf_addf(&text, "CREATE TABLE IF NOT EXISTS \"%s\".\"%s\" (key blob PRIMARY KEY",
                  o->keyspace, o->table);
    for (unsigned i = 0; i < o->columns; i++)
        base_buf_addf(&text, ", \"C%u\" blob", i);
    /* no compression, as in cassandra-stress */
    base_buf_add_str(&text, ") WITH compression = {'enabled': 'false'}");
    return execute_cql(w, cql, take_statement(w, &text), err);
}

static int read_file(const char *path, struct base_buf *text, struct base_err *err)
{
    char piece[4096];
    size_t n;
    FILE *file = fopen(path, "re");
    if (!file)
        return base_err_set(err, BASE_E_NOTFOUND, "open %s: %s", path, strerror(errno));
    int rc = BASE_OK;
    while (rc == BASE_OK && (n = fread(piece, 1, sizeof piece, file)) > 0)
        rc = base_buf_put(text, piece, n);
    if (rc == BASE_OK && ferror(file))
        rc = base_err_set(err, BASE_E_IO, "read %s: %s", path, strerror(errno));
    else if (rc != BASE_OK)
        base_err_set(err, rc, "%s is too large", path);
    fclose(file);
    return rc;
}

/* Executes a file of statements separated by semicolons. The final semicolon is optional. */
static int run_schema_file(struct cli_stress_workload *w, const char *path,
                           struct driver_connection *cql, struct base_err *err)
{
    struct base_buf text;
    struct base_slice statement;
    enum cli_statement_step step = CLI_STATEMENT_NONE;
    base_buf_init_in_arena(&text, &w->arena, 16 << 20);
    BASE_TRY(read_file(path, &text, err));
    int rc = BASE_OK;
    struct base_slice rest = base_buf_view(&text);
    while (rc == BASE_OK && (step = cli_statement_next(&rest, &statement)) == CLI_STATEMENT_READY)
        rc = execute_cql(w, cql, base_arena_strdup(&w->arena, statement), err);
    if (rc == BASE_OK && step == CLI_STATEMENT_INCOMPLETE)
        rc = execute_cql(w, cql, base_arena_strdup(&w->arena, rest), err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "%s", path);
}

/* The table's columns. */

enum { COLUMNS_MAX = 512 };
struct columns {
    struct {
        struct base_slice name;
        enum cli_stress_role role;
    } items[COLUMNS_MAX];
    size_t count;
};

static int load_columns(const struct cli_stress_options *o, struct driver_connection *cql,
                        struct base_arena *arena, struct columns *columns, struct base_err *err)
{
    char text[512];
    struct driver_reply reply;
    struct cql_value cells[2];

    snprintf(text, sizeof text,
             "SELECT column_name, kind FROM system_schema.columns WHERE keyspace_name = '%s' AND "
             "table_name = '%s'",
             o->keyspace, o->table);
    BASE_TRY(driver_simple_query(cql, arena, text, &reply, err));
    if (reply.result.row_count == 0 || reply.result.column_count != 2)
        return base_err_set(err, BASE_E_NOTFOUND, "table %s.%s does not exist", o->keyspace,
                            o->table);

    struct base_reader rows = base_reader(reply.result.rows);
    while (cql_next_row(&rows, cells, 2)) {
        if (columns->count == COLUMNS_MAX)
            return base_err_set(err, BASE_E_LIMIT, "%s.%s has more than %d columns", o->keyspace,
                                o->table, COLUMNS_MAX);
        enum cli_stress_role role =
            base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("partition_key"))
                ? CLI_STRESS_PARTITION_KEY
            : base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("clustering")) ? CLI_STRESS_CLUSTERING
                                                                             : CLI_STRESS_REGULAR;
        columns->items[columns->count].name = cells[0].bytes;
        columns->items[columns->count++].role = role;
    }
    return BASE_OK;
}

/* Builds an INSERT of all columns and a SELECT of all columns by partition key. */
static int build_default_statements(struct cli_stress_workload *w, const struct columns *columns,
                                    const char **insert, const char **select, struct base_err *err)
{
    const struct cli_stress_options *o = w->options;
    struct base_buf text;
    base_buf_init_in_arena(&text, &w->arena, 1 << 20);

    base_buf_addf(&text, "INSERT INTO \"%s\".\"%s\" (", o->keyspace, o->table);
    for (size_t i = 0; i < columns->count; i++)
        base_buf_addf(&text, "%s\"%.*s\"", i ? ", " : "", BASE_SLICE_ARG(columns->items[i].name));
    for (size_t i = 0; i < columns->count; i++)
        base_buf_addf(&text, "%s?", i ? ", " : ") VALUES (");
    base_buf_add_u8(&text, ')');
    *insert = take_statement(w, &text);

    base_buf_addf(&text, "SELECT * FROM \"%s\".\"%s\" WHERE", o->keyspace, o->table);
    for (size_t i = 0, key_count = 0; i < columns->count; i++)
        if (columns->items[i].role == CLI_STRESS_PARTITION_KEY)
            base_buf_addf(&text, "%s \"%.*s\" = ?", key_count++ ? " AND" : "",
                          BASE_SLICE_ARG(columns->items[i].name));
    *select = take_statement(w, &text);
    return *insert && *select ? BASE_OK : base_err_set(err, BASE_E_NOMEM, "statements");
}

static void add_statement(struct cli_stress_workload *w, const char *name, const char *text,
                          unsigned weight)
{
    BASE_ASSERT(w->statement_count < CLI_STRESS_STATEMENTS_MAX);
    if (weight == 0)
        return;
    w->statements[w->statement_count++] =
        (struct cli_stress_statement){.name = name,
                                      .text = text,
                                      .weight = weight,
                                      .is_select = strncasecmp(text, "select", 6) == 0};
    w->weight_sum += weight;
}

/* Returns the weight of operation `name`: `default_weight` if no weights were given, and 0 if they
 * omit it. */
static unsigned weight_of(const struct cli_stress_options *o, const char *name,
                          unsigned default_weight)
{
    for (size_t i = 0; i < o->weight_count; i++)
        if (strcmp(o->weights[i].name, name) == 0)
            return o->weights[i].weight;
    return o->weight_count ? 0 : default_weight;
}

/* Returns true if `name` is an operation of the command `mixed` or `user`. */
static bool is_operation(const struct cli_stress_options *o, const char *name)
{
    for (size_t i = 0; i < o->query_count; i++)
        if (strcmp(o->queries[i].name, name) == 0)
            return true;
    return strcmp(name, "read") == 0 ||
           strcmp(name, strcmp(o->command, "mixed") == 0 ? "write" : "insert") == 0;
}

/* Returns INVALID if a weight names an unknown operation, or if no operation has a weight. */
static int check_weights(const struct cli_stress_workload *w, struct base_err *err)
{
    const struct cli_stress_options *o = w->options;
    for (size_t i = 0; i < o->weight_count; i++) {
        if (!is_operation(o, o->weights[i].name))
            return base_err_set(err, BASE_E_INVALID, "unknown operation \"%s\"",
                                o->weights[i].name);
    }
    return w->statement_count
               ? BASE_OK
               : base_err_set(err, BASE_E_INVALID, "nothing to do: all weights are 0");
}

/* Preparing statements. */

/* Hashes a column name with FNV-1a. */
static uint64_t hash_column_name(struct base_slice name)
{
    uint64_t h = 14695981039346656037u;
    for (size_t i = 0; i < name.len; i++)
        h = (h ^ name.data[i]) * 1099511628211u;
    return cli_stress_mix(h);
}

static enum cli_stress_role role_of(const struct columns *columns, struct base_slice name)
{
    if (base_slice_equal(name, BASE_SLICE_LIT("[limit]")))
        return CLI_STRESS_LIMIT;
    if (base_slice_equal(name, BASE_SLICE_LIT("[ttl]")))
        return CLI_STRESS_TTL;
    if (base_slice_equal(name, BASE_SLICE_LIT("[timestamp]")))
        return CLI_STRESS_TIMESTAMP;
    for (size_t i = 0; i < columns->count; i++)
        if (base_slice_equal(columns->items[i].name, name))
            return columns->items[i].role;
    return CLI_STRESS_REGULAR;
}

/* Allocates `*out` and fills it with the type, role and salt of each of `specs`. */
static int build_columns(struct cli_stress_workload *w, const struct columns *columns,
                         const struct cql_column_spec *specs, size_t count,
                         struct cli_stress_column **out)
{
    *out = base_arena_zalloc(&w->arena, (count + 1) * sizeof **out);
    for (size_t i = 0; *out && i < count; i++)
        (*out)[i] = (struct cli_stress_column){.type = specs[i].type,
                                               .role = role_of(columns, specs[i].name),
                                               .salt = hash_column_name(specs[i].name)};
    return *out ? BASE_OK : BASE_E_NOMEM;
}

/* Records which bind markers form the partition key, if the node reported them (protocol 4 and
 * later) and the statement uses the keyspace whose replicas are known. */
static void set_routing_key(const struct cli_stress_workload *w, struct cli_stress_statement *s,
                            const struct cql_prepared_info *p)
{
    if (p->pk_count == 0 ||
        !base_slice_equal(p->binds[0].keyspace, base_slice_str(w->options->keyspace)))
        return;
    s->pk_binds = p->pk_indexes;
    s->pk_count = p->pk_count;
}

static int prepare_statement(struct cli_stress_workload *w, struct cli_stress_statement *s,
                             const struct columns *columns, struct driver_connection *cql,
                             struct base_err *err)
{
    struct driver_reply reply;
    BASE_TRY(driver_prepare(cql, &w->arena, base_slice_str(s->text), &reply, err));
    if (reply.is_error)
        return base_err_set(err, BASE_E_INVALID, "%s: %.*s", s->name,
                            BASE_SLICE_ARG(reply.error.message));
    const struct cql_prepared_info *p = &reply.result.prepared;
    s->id = p->id;
    s->result_metadata_id = p->result_metadata_id;
    s->bind_count = p->bind_count;
    int rc = build_columns(w, columns, p->binds, p->bind_count, &s->binds);
    set_routing_key(w, s, p);
    if (rc == BASE_OK && s->is_select && p->column_count) {
        s->column_count = p->column_count;
        rc = build_columns(w, columns, p->columns, p->column_count, &s->columns);
    }
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", s->name);
}

int cli_stress_workload_prepare(const struct cli_stress_workload *w, struct driver_connection *cql,
                                struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    int rc = BASE_OK;

    for (size_t i = 0; rc == BASE_OK && i < w->statement_count; i++) {
        const struct cli_stress_statement *s = &w->statements[i];
        rc = driver_prepare(cql, &arena, base_slice_str(s->text), &reply, err);
        if (rc == BASE_OK && reply.is_error)
            rc = base_err_set(err, BASE_E_INVALID, "%s: %.*s", s->name,
                              BASE_SLICE_ARG(reply.error.message));
        if (rc == BASE_OK && !base_slice_equal(reply.result.prepared.id, s->id))
            rc = base_err_set(err, BASE_E_INVALID,
                              "%s: the nodes returned different ids for the prepared statement",
                              s->name);
    }

    return rc;
}

static int add_statements(struct cli_stress_workload *w, const struct columns *columns,
                          struct base_err *err)
{
    const struct cli_stress_options *o = w->options;
    const char *insert, *select;
    BASE_TRY(build_default_statements(w, columns, &insert, &select, err));

    if (strcmp(o->command, "write") == 0) {
        add_statement(w, "WRITE", insert, 1);
    } else if (strcmp(o->command, "read") == 0) {
        add_statement(w, "READ", select, 1);
    } else if (strcmp(o->command, "mixed") == 0) {
        add_statement(w, "WRITE", insert, weight_of(o, "write", 1));
        add_statement(w, "READ", select, weight_of(o, "read", 1));
    } else {
        add_statement(w, "insert", insert, weight_of(o, "insert", 1));
        add_statement(w, "read", select, weight_of(o, "read", 0));
        for (size_t i = 0; i < o->query_count; i++)
            add_statement(w, o->queries[i].name, o->queries[i].text,
                          weight_of(o, o->queries[i].name, 1));
    }

    return check_weights(w, err);
}

int cli_stress_workload_init(struct cli_stress_workload *w, const struct cli_stress_options *o,
                             struct driver_connection *cql, struct base_err *err)
{
    struct columns columns = {0};
    bool is_user = strcmp(o->command, "user") == 0;
    *w = (struct cli_stress_workload){.options = o};
    base_arena_init(&w->arena);

    if (!is_user && strcmp(o->command, "read") != 0)
        BASE_TRY(make_default_table(w, cql, err));
    else if (o->schema_file)
        BASE_TRY(run_schema_file(w, o->schema_file, cql, err));
    if (o->truncate) {
        char text[512];
        snprintf(text, sizeof text, "TRUNCATE \"%s\".\"%s\"", o->keyspace, o->table);
        BASE_TRY(execute_cql(w, cql, text, err));
    }

    BASE_TRY(load_columns(o, cql, &w->arena, &columns, err));
    BASE_TRY(add_statements(w, &columns, err));

    for (size_t i = 0; i < w->statement_count; i++)
        BASE_TRY(prepare_statement(w, &w->statements[i], &columns, cql, err));
    return BASE_OK;
}
