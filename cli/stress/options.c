/* Command-line parser of `ringlet stress`, which follows the syntax of cassandra-stress (n=, cl=,
 * -rate, -pop, -node, ...).
 *
 * An argument that starts with a dash begins a group. NAME=VALUE belongs to the preceding group or
 * is a top-level setting. The table `settings` lists the settings. */
#include <ctype.h>
#include <strings.h>

#include "base/consistency.h"
#include "cli/core/command.h"
#include "cli/stress/stress_private.h"
#include "cql/wire/wire.h"

/* Parses a non-negative number such as 12, 10k, 5m, 1.5M or 2b. */
static bool parse_number(const char *text, double *out)
{
    char *end;
    *out = strtod(text, &end);
    if (end == text || !(*out >= 0))
        return false;

    const int suffix = tolower((unsigned char)*end);
    const double factor = suffix == 'k' ? 1e3 : suffix == 'm' ? 1e6 : suffix == 'b' ? 1e9 : 1;
    *out *= factor;
    return suffix == 0 || (factor > 1 && end[1] == 0);
}

static bool parse_integer(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    double value;
    if (!parse_number(text, &value) || value < (double)min || value > (double)max)
        return false;
    *out = (uint64_t)value;
    return true;
}

/* Parses a duration such as 30s, 5m, 1h or 90 into seconds. */
static bool parse_duration(const char *text, double *out)
{
    char *end;
    *out = strtod(text, &end);
    if (end == text || !(*out > 0))
        return false;
    if (strcmp(end, "m") == 0)
        *out *= 60;
    else if (strcmp(end, "h") == 0)
        *out *= 3600;
    else if (*end && strcmp(end, "s") != 0)
        return false;
    return true;
}

/* Returns a NUL-terminated copy of part of an argument, allocated in o->arena. */
static char *copy_text(struct cli_stress_options *o, const char *text, size_t len)
{
    char *copy = base_arena_strdup(&o->arena, base_slice(text, len));
    BASE_ASSERT(copy);
    return copy;
}

/* Parses FROM..TO into o->first and o->last. */
static bool parse_range(const char *text, struct cli_stress_options *o)
{
    const char *dots = strstr(text, "..");
    if (!dots)
        return false;

    const char *first = copy_text(o, text, (size_t)(dots - text));
    return parse_integer(first, 1, 1u << 31, &o->first) &&
           parse_integer(dots + 2, o->first, 1ull << 52, &o->last);
}

/* Setters for the settings that have a syntax of their own. They return false for an invalid
 * value. */

static bool set_cl(struct cli_stress_options *o, const char *v)
{
    o->consistency = base_consistency_parse(base_slice_str(v));
    return o->consistency >= 0;
}
static bool set_serial_cl(struct cli_stress_options *o, const char *v)
{
    o->serial_consistency = base_consistency_parse(base_slice_str(v));
    return o->serial_consistency == BASE_CL_SERIAL || o->serial_consistency == BASE_CL_LOCAL_SERIAL;
}
static bool set_truncate(struct cli_stress_options *o, const char *v)
{
    o->truncate = strcmp(v, "never") != 0;
    return strcmp(v, "never") == 0 || strcmp(v, "once") == 0 || strcmp(v, "always") == 0;
}
static bool set_check(struct cli_stress_options *o, const char *v)
{
    o->check = strcmp(v, "true") == 0;
    return o->check || strcmp(v, "false") == 0;
}
static bool set_table(struct cli_stress_options *o, const char *v)
{
    const char *dot = strchr(v, '.');
    if (!dot || dot == v || !dot[1] || strpbrk(v, "'\""))
        return false;
    o->keyspace = copy_text(o, v, (size_t)(dot - v));
    o->table = dot + 1;
    return true;
}
/* Parses a positive rate such as 1000 or 10k/s. */
static bool set_rate(struct cli_stress_options *o, const char *v)
{
    size_t len = strlen(v);
    char *text = copy_text(o, v, len);
    if (len > 2 && strcmp(text + len - 2, "/s") == 0)
        text[len - 2] = 0;
    return parse_number(text, &o->rate) && o->rate > 0;
}
static bool set_fixed(struct cli_stress_options *o, const char *v)
{
    o->fixed = true;
    return set_rate(o, v);
}
static bool set_native_port(struct cli_stress_options *o, const char *v)
{
    uint64_t value;
    if (!parse_integer(v, 1, 65535, &value))
        return false;
    o->port = (uint16_t)value;
    return true;
}
static bool set_password(struct cli_stress_options *o, const char *v)
{
    o->password = copy_text(o, v, strlen(v));
    return true;
}
static bool set_password_file(struct cli_stress_options *o, const char *v)
{
    char password[CLI_PASSWORD_SIZE];
    return cli_read_password_file(v, password, NULL) == BASE_OK && set_password(o, password);
}
static bool set_compression(struct cli_stress_options *o, const char *v)
{
    o->lz4 = strcmp(v, "lz4") == 0;
    return o->lz4 || strcmp(v, "none") == 0;
}
static bool set_keyspace(struct cli_stress_options *o, const char *v)
{
    o->keyspace = v;
    return *v && !strpbrk(v, "'\"");
}
static bool set_seq(struct cli_stress_options *o, const char *v)
{
    o->population = CLI_STRESS_SEQUENCE;
    return parse_range(v, o);
}
static bool set_dist(struct cli_stress_options *o, const char *v)
{
    size_t name = strcspn(v, "("), len = strlen(v);
    if (len < name + 2 || v[len - 1] != ')')
        return false;
    const char *inner = copy_text(o, v + name + 1, len - name - 2);
    if (strncasecmp(v, "uniform", name) == 0)
        o->population = CLI_STRESS_UNIFORM;
    else if (strncasecmp(v, "gaussian", name) == 0)
        o->population = CLI_STRESS_GAUSSIAN;
    else if (strncasecmp(v, "seq", name) == 0)
        o->population = CLI_STRESS_SEQUENCE;
    else
        name = 0;
    return name && parse_range(inner, o);
}

static bool set_datacenter(struct cli_stress_options *o, const char *v)
{
    o->datacenter = v;
    return *v != 0;
}

/* Parses the comma-separated list that follows -node. set_pids() does the same for -pid. */
static bool set_nodes(struct cli_stress_options *o, const char *v)
{
    o->node_count = 0;
    o->nodes_given = true;
    for (const char *at = v; *at;) {
        size_t len = strcspn(at, ",");
        if (len && o->node_count < CLI_STRESS_NODES_MAX)
            o->nodes[o->node_count++] = copy_text(o, at, len);
        at += len + (at[len] == ',');
    }
    return o->node_count > 0;
}
static bool set_pids(struct cli_stress_options *o, const char *v)
{
    for (const char *at = v; *at;) {
        char *end;
        long pid = strtol(at, &end, 10);
        if (pid <= 0 || pid > 1 << 30 || end == at || (*end && *end != ',') ||
            o->pid_count == CLI_STRESS_PIDS_MAX)
            return false;
        o->pids[o->pid_count++] = (int)pid;
        at = end + (*end == ',');
    }
    return true;
}

/* Parses the weights of ratio(...) and ops(...), such as "insert=1,simple=2)". */
static bool set_weights(struct cli_stress_options *o, const char *v)
{
    size_t len = strlen(v);
    if (len == 0 || v[len - 1] != ')')
        return false;

    for (const char *at = v; at < v + len - 1;) {
        size_t item = strcspn(at, ",)");
        const char *equals = memchr(at, '=', item);
        uint64_t weight;
        struct cli_stress_weight *w = &o->weights[o->weight_count];

        if (!equals || equals == at || o->weight_count == CLI_STRESS_STATEMENTS_MAX)
            return false;

        const char *text = copy_text(o, equals + 1, (size_t)(at + item - equals - 1));
        w->name = copy_text(o, at, (size_t)(equals - at));
        if (!parse_integer(text, 0, 1000000, &weight))
            return false;

        w->weight = (unsigned)weight;
        o->weight_count++;
        at += item + 1;
    }
    return true;
}

/* Adds the query of an argument query:NAME=CQL. */
static int add_query(struct cli_stress_options *o, const struct cli_command *command,
                     const char *name, size_t name_len, const char *text)
{
    if (o->query_count == CLI_STRESS_STATEMENTS_MAX - 2 || name_len == 0)
        return cli_usage(command, "expected query:NAME=CQL, with at most %d queries",
                         CLI_STRESS_STATEMENTS_MAX - 2);
    o->queries[o->query_count++] =
        (struct cli_stress_query){.name = copy_text(o, name, name_len), .text = text};
    return CLI_OK;
}

/* The type of a setting's field. A FLAG takes no =VALUE, and OTHER has a setter instead. */
enum kind { FLAG, TEXT, UNSIGNED, U64, SECONDS, OTHER };
#define FIELD(name) offsetof(struct cli_stress_options, name)
#define COUNT_MAX (UINT64_C(1) << 52)

static const struct setting {
    const char *group, *name;
    enum kind kind;
    const char *expected; /* describes the valid values in an error message */
    uint64_t min, max;    /* for UNSIGNED and U64 */
    size_t at;
    bool (*set)(struct cli_stress_options *o, const char *value);
} settings[] = {
    {"", "n", U64, "a number of operations", 1, COUNT_MAX, .at = FIELD(count)},
    {"", "duration", SECONDS, "a time such as 30s or 5m", .at = FIELD(duration_s)},
    {"", "cl", OTHER, "a consistency level", .set = set_cl},
    {"", "serial-cl", OTHER, "serial or local_serial", .set = set_serial_cl},
    {"", "no-warmup", FLAG, .at = FIELD(no_warmup)},
    {"", "warmup", U64, "a number of operations", 1, COUNT_MAX, .at = FIELD(warmup)},
    {"", "truncate", OTHER, "never, once or always", .set = set_truncate},
    {"", "check", OTHER, "true or false", .set = set_check},
    {"", "table", OTHER, "KEYSPACE.TABLE", .set = set_table},
    {"", "schema", TEXT, .at = FIELD(schema_file)},
    {"", "rows", U64, "a number of rows per partition", 1, 1u << 31, .at = FIELD(rows)},
    {"-rate", "threads", UNSIGNED, "a number of requests in flight", 1, CLI_STRESS_IN_FLIGHT_MAX,
     .at = FIELD(threads)},
    {"-rate", "connections", UNSIGNED, "a number of connections", 1, 20000,
     .at = FIELD(connections)},
    {"-rate", "loops", UNSIGNED, "a number of event loops", 1, CLI_STRESS_LOOPS_MAX,
     .at = FIELD(loops)},
    {"-rate", "fixed", OTHER, "a rate such as 1000/s", .set = set_fixed},
    {"-rate", "throttle", OTHER, "a rate such as 1000/s", .set = set_rate},
    {"-node", "datacenter", OTHER, "a data centre name", .set = set_datacenter},
    {"-node", "whitelist", FLAG, .at = FIELD(whitelist)},
    {"-port", "native", OTHER, "a port", .set = set_native_port},
    {"-mode", "protocolVersion", UNSIGNED, "3, 4 or 5", CQL_WIRE_VERSION_MIN, CQL_WIRE_VERSION_MAX,
     .at = FIELD(version)},
    {"-mode", "user", TEXT, .at = FIELD(user)},
    {"-mode", "password", OTHER, .set = set_password},
    {"-mode", "password-file", OTHER, "a file whose first line is the password",
     .set = set_password_file},
    {"-mode", "compression", OTHER, "lz4 or none", .set = set_compression},
    {"-schema", "replication-factor", UNSIGNED, "a number of replicas", 1, 100,
     .at = FIELD(replication_factor)},
    {"-schema", "replication", TEXT, .at = FIELD(replication)},
    {"-schema", "keyspace", OTHER, "a keyspace", .set = set_keyspace},
    {"-col", "n", UNSIGNED, "a number of columns", 1, 60, .at = FIELD(columns)},
    {"-col", "size", UNSIGNED, "a number of bytes", 1, 16 << 20, .at = FIELD(value_size)},
    {"-col", "key-size", UNSIGNED, "a number of bytes, at least 8", 8, 65535,
     .at = FIELD(key_size)},
    {"-pop", "seq", OTHER, "FROM..TO", .set = set_seq},
    {"-pop", "dist", OTHER, "uniform(FROM..TO), gaussian(FROM..TO) or seq(FROM..TO)",
     .set = set_dist},
    {"-pop", "seed", U64, "a number", 0, COUNT_MAX, .at = FIELD(seed)},
    {"-log", "hdrfile", TEXT, .at = FIELD(histogram_file)},
    {"-log", "interval", SECONDS, "seconds", .at = FIELD(interval_s)},
    {"-log", "quiet", FLAG, .at = FIELD(quiet)},
    {"-errors", "ignore", FLAG, .at = FIELD(ignore_errors)},
};

/* Parses `value` into the setting's field. Returns false if it is invalid. */
static bool apply_setting(struct cli_stress_options *o, const struct setting *s, const char *value)
{
    void *field = (char *)o + s->at;
    uint64_t number;

    switch (s->kind) {
    case FLAG:
        *(bool *)field = true;
        break;
    case TEXT:
        *(const char **)field = value;
        break;
    case UNSIGNED:
        if (!parse_integer(value, s->min, s->max, &number))
            return false;
        *(unsigned *)field = (unsigned)number;
        break;
    case U64:
        return parse_integer(value, s->min, s->max, field);
    case SECONDS:
        return parse_duration(value, field);
    case OTHER:
        return s->set(o, value);
    }
    return true;
}

static const struct setting *find_setting(const char *group, const char *word, size_t len,
                                          bool is_flag)
{
    for (size_t i = 0; i < BASE_COUNT(settings); i++) {
        const struct setting *s = &settings[i];
        if (strcmp(s->group, group) == 0 && strlen(s->name) == len &&
            strncasecmp(s->name, word, len) == 0 && (s->kind == FLAG) == is_flag)
            return s;
    }
    return NULL;
}

/* Applies one argument that is not a group name. `*group` is the current group, or "" for none. */
static int parse_argument(struct cli_stress_options *o, const struct cli_command *command,
                          const char **group, char *word)
{
    const char *equals = strchr(word, '='), *paren = strchr(word, '(');
    if (strcmp(*group, "-pid") == 0) { /* this group has exactly one argument */
        *group = "";
        return set_pids(o, word) ? CLI_OK
                                 : cli_usage(command, "-pid requires PROCESS,…, not \"%s\"", word);
    }

    if (strcmp(*group, "-node") == 0 && !equals && !o->nodes_given &&
        !find_setting(*group, word, strlen(word), true))
        return set_nodes(o, word)
                   ? CLI_OK
                   : cli_usage(command, "-node requires ADDRESS,…, not \"%s\"", word);

    if (paren && (strncmp(word, "ratio(", 6) == 0 || strncmp(word, "ops(", 4) == 0))
        return set_weights(o, paren + 1)
                   ? CLI_OK
                   : cli_usage(command, "ratio(…) requires NAME=WEIGHT,…, not \"%s\"", paren + 1);
    if (equals && strncmp(word, "query:", 6) == 0)
        return add_query(o, command, word + 6, (size_t)(equals - word - 6), equals + 1);

    size_t len = equals ? (size_t)(equals - word) : strlen(word);
    const struct setting *s = find_setting(*group, word, len, !equals);
    if (!s) /* top-level settings such as n= and cl= may also follow a group */
        s = find_setting("", word, len, !equals);
    if (!s)
        return cli_usage(command, "%s%sunknown option \"%.*s\"", *group, **group ? ": " : "",
                         (int)len, word);

    const char *value = equals ? equals + 1 : "";
    if (!apply_setting(o, s, value))
        return cli_usage(command, "%s= requires %s, not \"%s\"", s->name, s->expected, value);
    if (s->set == set_password)
        cli_hide_argument(word, len + 1);
    return CLI_OK;
}

static bool is_group(const char *word)
{
    if (strcmp(word, "-pid") == 0)
        return true;
    for (size_t i = 0; i < BASE_COUNT(settings); i++)
        if (*settings[i].group && strcmp(settings[i].group, word) == 0)
            return true;
    return false;
}

/* Fills in the defaults that depend on other options, and rejects invalid combinations. */
static int finalize_options(struct cli_stress_options *o, const struct cli_command *command)
{
    bool is_user = strcmp(o->command, "user") == 0;

    if (is_user && !o->table)
        return cli_usage(command, "user requires table=KEYSPACE.TABLE");
    if (!is_user && (o->query_count || o->schema_file || o->rows != 1))
        return cli_usage(command,
                         "query:, schema= and rows= are only valid with ringlet stress user");
    if (!is_user && strcmp(o->command, "mixed") != 0 && o->weight_count)
        return cli_usage(command,
                         "stress %s has only one operation; to weight operations, use stress mixed "
                         "or stress user",
                         o->command);

    if (!o->table)
        o->table = "standard1";
    if (!o->count && !(o->duration_s > 0))
        o->count = 1000000;
    if (!o->last)
        o->last = o->count ? (o->count > o->rows ? o->count / o->rows : 1) : 1000000;

    if (o->connections > o->threads)
        o->connections = o->threads;
    if (o->loops > o->connections)
        o->loops = o->connections;
    _Static_assert(CLI_STRESS_IN_FLIGHT_MAX <= INT16_MAX, "each request needs a stream id");

    if (o->no_warmup) {
        o->warmup = 0;
    } else if (!o->warmup) {
        o->warmup = o->count && o->count / 4 < 50000 ? o->count / 4 : 50000;
        o->warmup_s = o->duration_s / 4;
    }
    return CLI_OK;
}

int cli_stress_parse(struct cli_stress_options *o, const struct cli_options *global,
                     const struct cli_command *command, int argc, char **argv)
{
    static const char *const commands[] = {"write", "read", "mixed", "user"};
    *o = (struct cli_stress_options){
        .consistency = BASE_CL_LOCAL_ONE,
        .serial_consistency = BASE_CL_SERIAL,
        .threads = 50,
        .connections = 8,
        .loops = 1,
        .nodes = {global->host},
        .node_count = 1,
        .port = global->url ? global->port : 9042,
        .user = global->username,
        .password = global->password,
        .datacenter = global->dc,
        .keyspace = global->keyspace ? global->keyspace : "keyspace1",
        .replication_factor = 1,
        .columns = 5,
        .value_size = 34,
        .key_size = 10,
        .rows = 1,
        .first = 1,
        .interval_s = 1,
        .json = global->json,
        .ssl = global->ssl,
        .tls = {.certificate = global->cert, .key = global->key, .ca = global->cacert}};

    base_arena_init(&o->arena);
    for (size_t i = 0; argc > 0 && i < BASE_COUNT(commands); i++)
        if (strcmp(argv[0], commands[i]) == 0)
            o->command = commands[i];
    if (!o->command)
        return cli_usage(command, "expected a subcommand: write, read, mixed or user");

    o->check = strcmp(o->command, "user") != 0;
    o->population = strcmp(o->command, "write") == 0 || strcmp(o->command, "user") == 0
                        ? CLI_STRESS_SEQUENCE
                        : CLI_STRESS_GAUSSIAN;

    const char *group = "";
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--json") == 0) {
            o->json = true;
        } else if (argv[i][0] == '-') {
            if (!is_group(argv[i]))
                return cli_unknown_option(command, argv[i]);
            group = argv[i];
            o->nodes_given = false; /* each -node takes one list */
        } else {
            BASE_TRY(parse_argument(o, command, &group, argv[i]));
        }
    }
    return finalize_options(o, command);
}
