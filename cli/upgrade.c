/* `ringlet upgrade` (docs/upgrade.md). It selects the tables, and vtab/upgrade.c converts them. */
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/command_table.h"
#include "cli/core/database.h"
#include "cli/core/wait.h"
#include "model/schema/legacy.h"
#include "node/client.h"
#include "node/query/keyspace.h"
#include "sql/definition.h"
#include "vtab/extension.h"
#include "vtab/upgrade.h"

struct request {
    int makes_ordinary, drops_constraints, has_consent; /* the flags */
    const char *target, *data, *table;                  /* the last two may be NULL */
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];        /* that of a URL, or empty */
};

/* Opens the session first, so that the database shares a node that accepts legacy tables. */
static int open_target(const struct cli_options *options, struct request *r, struct vtab_upgrade *u)
{
    const bool is_file = cli_is_database_file(r->target);
    char dir[PATH_MAX + 8], store[PATH_MAX + 16], file[PATH_MAX];
    struct node_location location;
    struct node_config config = {.dir = r->data ? r->data : dir,
                                 .credentials.secret_file = options->secret_file,
                                 .read_only = !r->makes_ordinary && !r->drops_constraints,
                                 .is_upgrading = true};
    snprintf(dir, sizeof dir, "%s%s", realpath(r->target, file) ? file : r->target,
             is_file ? "-ringlet" : "");
    snprintf(store, sizeof store, "%s/store", config.dir);

    if (strncmp(r->target, "http", 4) == 0 && node_is_url(base_slice_str(r->target))) {
        BASE_TRY(node_location_parse_with_keyspace(base_slice_str(r->target), &location,
                                                   r->keyspace, u->err));
        config.location = &location;
    } else if (access(store, F_OK) != 0) {
        return base_err_set(u->err, BASE_E_INVALID,
                            "the target has no store; name a database file, a data directory or an "
                            "http:// URL, or use --data");
    }
    if (r->makes_ordinary && !is_file && !r->keyspace[0])
        return base_err_set(u->err, BASE_E_INVALID,
                            "--ordinary needs a database file, or a URL with a keyspace");

    BASE_TRY(cli_open_session(options, &config, NULL, &u->session, u->err));
    if (r->makes_ordinary && !is_file)
        return cli_open_database(options, r->target, NULL, &u->db, u->err);

    sqlite3_auto_extension((void (*)(void))sqlite3_ringlet_init);
    if (sqlite3_open(r->makes_ordinary ? r->target : ":memory:", &u->db) != SQLITE_OK)
        return base_err_set(u->err, BASE_E_IO, "%s: %s", r->target, sqlite3_errmsg(u->db));
    return BASE_OK;
}

/* Selects the named table, or else all that need the upgrade. */
static int select_tables(const struct request *r, struct vtab_upgrade *u)
{
    u->schema = node_schema(node_session_node(u->session));
    u->tables = base_arena_alloc(&u->arena, (u->schema->table_count + 1) * sizeof *u->tables);
    if (!u->tables)
        return base_err_no_memory(u->err, NULL);

    for (size_t i = 0; i < u->schema->table_count; i++) {
        const struct model_table *table = u->schema->tables_by_id[i];
        char name[2 * MODEL_NAME_LEN_MAX + 2];
        snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                 BASE_SLICE_ARG(table->name));
        if ((r->table ? strcmp(name, r->table) == 0 : table->needs_upgrade) &&
            (!r->keyspace[0] || base_slice_equal(table->keyspace, base_slice_str(r->keyspace))))
            u->tables[u->table_count++] = table;
    }

    if (r->table && !u->table_count && !u->finished_count)
        return base_err_set(u->err, BASE_E_NOTFOUND,
                            "%s is not a partitioned table; name one as KEYSPACE.TABLE", r->table);
    return BASE_OK;
}

/* Lists the tables that need no conversion, but on which some INSERTs will fail. */
static int print_notes(struct vtab_upgrade *u)
{
    for (size_t i = 0; i < u->schema->table_count; i++) {
        const struct model_table *table = u->schema->tables_by_id[i];
        struct sql_definition stored;
        BASE_TRY(sql_definition_parse_stored(&u->arena, table, &stored, u->err));

        const struct sql_declared_column *key =
            sql_definition_find_column(&stored, table->columns[0].name, 1);
        const bool has_integer_key =
            key && key->is_integer && table->partition_key_count + table->clustering_count == 1;
        if (!table->needs_upgrade && (stored.generator_error || has_integer_key))
            printf("Note: %.*s.%.*s no longer generates keys or evaluates DEFAULT expressions. If "
                   "your INSERTs need that, name it with --ordinary.\n",
                   BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    }
    return BASE_OK;
}

static int run(const struct cli_options *options, struct request *r, struct vtab_upgrade *u)
{
    BASE_TRY(open_target(options, r, u));
    if (r->makes_ordinary)
        BASE_TRY(vtab_upgrade_finish(u));
    BASE_TRY(select_tables(r, u));

    if (r->makes_ordinary) {
        BASE_TRY(vtab_upgrade_copy(u));
        BASE_TRY(vtab_upgrade_finish(u));
    }
    for (size_t i = 0; i < u->table_count; i++) {
        const struct model_table *table = u->tables[i];
        if (r->drops_constraints)
            BASE_TRY(vtab_upgrade_drop_constraints(u, table));

        struct base_err reason = {.text = "its conversion is unfinished"};
        (void)!model_legacy_check_table(table, &reason);
        printf("%.*s.%.*s: %s\n", BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
               r->makes_ordinary || r->drops_constraints ? "converted" : reason.text);
    }

    if (!r->table)
        BASE_TRY(print_notes(u));
    fflush(stdout);
    if (!u->table_count)
        puts("No table is left to convert.");
    else if (!r->makes_ordinary && !r->drops_constraints)
        return base_err_set(u->err, BASE_E_INVALID,
                            "nothing was changed; add --ordinary or --drop-constraints, or for a "
                            "site of Django or SQLAlchemy use its converter (docs/upgrade.md)");
    return BASE_OK;
}

int cli_upgrade(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    struct request r = {0};
    const struct option flags[] = {{"ordinary", no_argument, &r.makes_ordinary, true},
                                   {"drop-constraints", no_argument, &r.drops_constraints, true},
                                   {"yes", no_argument, &r.has_consent, true},
                                   {"data", required_argument, NULL, 'd'},
                                   {0}};
    argc++, argv--; /* getopt_long() skips the first argument */
    optind = 0;
    for (int flag; (flag = getopt_long(argc, argv, "", flags, NULL)) != -1;)
        if (flag == 'd')
            r.data = optarg;
        else if (flag != 0)
            return cli_reject_option(command, argv);

    const int conversions = r.makes_ordinary + r.drops_constraints;
    if (optind == argc || conversions > 1 || argc - optind > 1 + conversions || options->json)
        return cli_usage(command, "upgrade takes a target, at most one conversion with its table, "
                                  "and no --json");
    r.target = argv[optind];
    r.table = optind + 1 < argc ? argv[optind + 1] : NULL;

    struct base_err err = {0};
    struct vtab_upgrade u = {.accepts_losses = r.has_consent, .err = &err};
    base_arena_init(&u.arena);
    cli_limit_time(options, "the conversion to finish", "run the same command again");
    const int rc = run(options, &r, &u);
    if (rc != BASE_OK && u.db && sqlite3_errcode(u.db) == SQLITE_IOERR)
        (void)!base_err_set(&err, rc, "%s", vtab_describe_error(u.db));

    sqlite3_close(u.db);
    model_schema_release(u.schema);
    node_session_free(u.session);
    base_arena_fini(&u.arena);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
