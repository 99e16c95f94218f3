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

struct parser {
    struct cli_stress_options *o;
    const struct cli_command *command;
};

/* Prints a usage error saying that setting `name` requires `expected`, and returns CLI_USAGE. */
static int report_invalid_value(struct parser *p, const char *name, const char *value,
                                const char *expected)
{
    return cli_usage(p->command, "%s requires %s, not \"%s\"", name, expected, value);
}

/* Parses a non-negative number such as 12, 10k, 5m, 1.5M or 2b. */
static bool parse_number(const char *text, double *out)
{
    char *end;
    *out = strtod(text, &end);
    if (end == text || !(*out >= 0))
        return false;
    switch (tolower((unsigned char)*end)) {
    case 'k':
        *out *= 1e3;
        break;
    case 'm':
        *out *= 1e6;
        break;
    case 'b':
        *out *= 1e9;
        break;
    default:
        return *end == 0;
    }
    return end[1] == 0;
}

static bool parse_integer(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    double value;
    if (!parse_number(text, &value) || value < (double)min || value > (double)max)
        return false;
    *out = (uint64_t)value;
    return true;
}

static bool parse_unsigned(const char *text, uint64_t min, uint64_t max, unsigned *out)
{
    uint64_t value;
    if (!parse_integer(text, min, max, &value))
        return false;
    *out = (unsigned)value;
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

/* Parses FROM..TO into o->first and o->last. */
static bool parse_range(const char *text, struct cli_stress_options *o)
{
    const char *dots = strstr(text, "..");
    char first[32];
    if (!dots || (size_t)(dots - text) >= sizeof first)
        return false;
    memcpy(first, text, (size_t)(dots - text));
    first[dots - text] = 0;
    return parse_integer(first, 1, 1u << 31, &o->first) &&
           parse_integer(dots + 2, o->first, 1ull << 52, &o->last);
}

/* Returns a NUL-terminated copy of part of an argument, allocated in o->arena. */
static char *copy_text(struct cli_stress_options *o, const char *text, size_t len)
{
    char *copy = base_arena_strdup(&o->arena, base_slice(text, len));
    BASE_ASSERT(copy);
    return copy;
}

/* One setter for each setting. */

static int set_operation_count(struct parser *p, const char *v)
{
    return parse_integer(v, 1, 1ull << 52, &p->o->count)
               ? CLI_OK
               : report_invalid_value(p, "n=", v, "a number of operations");
}
static int set_duration(struct parser *p, const char *v)
{
    return parse_duration(v, &p->o->duration_s)
               ? CLI_OK
               : report_invalid_value(p, "duration=", v, "a time such as 30s or 5m");
}
static int set_cl(struct parser *p, const char *v)
{
    p->o->consistency = base_consistency_parse(base_slice_str(v));
    return p->o->consistency >= 0 ? CLI_OK
                                  : report_invalid_value(p, "cl=", v, "a consistency level");
}
static int set_serial_cl(struct parser *p, const char *v)
{
    p->o->serial_consistency = base_consistency_parse(base_slice_str(v));
    return p->o->serial_consistency == BASE_CL_SERIAL ||
                   p->o->serial_consistency == BASE_CL_LOCAL_SERIAL
               ? CLI_OK
               : report_invalid_value(p, "serial-cl=", v, "serial or local_serial");
}
static int set_no_warmup(struct parser *p, const char *v)
{
    (void)v;
    p->o->no_warmup = true;
    return CLI_OK;
}
static int set_warmup(struct parser *p, const char *v)
{
    return parse_integer(v, 1, 1ull << 52, &p->o->warmup)
               ? CLI_OK
               : report_invalid_value(p, "warmup=", v, "a number of operations");
}
static int set_truncate(struct parser *p, const char *v)
{
    p->o->truncate = strcmp(v, "never") != 0;
    return strcmp(v, "never") == 0 || strcmp(v, "once") == 0 || strcmp(v, "always") == 0
               ? CLI_OK
               : report_invalid_value(p, "truncate=", v, "never, once or always");
}
static int set_check(struct parser *p, const char *v)
{
    p->o->check = strcmp(v, "true") == 0;
    return p->o->check || strcmp(v, "false") == 0
               ? CLI_OK
               : report_invalid_value(p, "check=", v, "true or false");
}
static int set_table(struct parser *p, const char *v)
{
    const char *dot = strchr(v, '.');
    if (!dot || dot == v || !dot[1] || strpbrk(v, "'\""))
        return report_invalid_value(p, "table=", v, "KEYSPACE.TABLE");
    p->o->keyspace = copy_text(p->o, v, (size_t)(dot - v));
    p->o->table = dot + 1;
    return CLI_OK;
}
static int set_schema_file(struct parser *p, const char *v)
{
    p->o->schema_file = v;
    return CLI_OK;
}
static int set_rows(struct parser *p, const char *v)
{
    return parse_integer(v, 1, 1u << 31, &p->o->rows)
               ? CLI_OK
               : report_invalid_value(p, "rows=", v, "a number of rows per partition");
}
static int set_threads(struct parser *p, const char *v)
{
    return parse_unsigned(v, 1, CLI_STRESS_IN_FLIGHT_MAX, &p->o->threads)
               ? CLI_OK
               : report_invalid_value(p, "threads=", v, "a number of requests in flight");
}
static int set_connections(struct parser *p, const char *v)
{
    return parse_unsigned(v, 1, 20000, &p->o->connections)
               ? CLI_OK
               : report_invalid_value(p, "connections=", v, "a number of connections");
}
static int set_loops(struct parser *p, const char *v)
{
    return parse_unsigned(v, 1, CLI_STRESS_LOOPS_MAX, &p->o->loops)
               ? CLI_OK
               : report_invalid_value(p, "loops=", v, "a number of event loops");
}
/* Parses a positive rate such as 1000 or 10k/s. */
static bool rate(const char *v, double *out)
{
    size_t len = strlen(v);
    char text[32];
    if (len >= sizeof text)
        return false;
    memcpy(text, v, len + 1);
    if (len > 2 && strcmp(text + len - 2, "/s") == 0)
        text[len - 2] = 0;
    return parse_number(text, out) && *out > 0;
}
static int set_fixed(struct parser *p, const char *v)
{
    p->o->fixed = true;
    return rate(v, &p->o->rate) ? CLI_OK
                                : report_invalid_value(p, "fixed=", v, "a rate such as 1000/s");
}
static int set_throttle(struct parser *p, const char *v)
{
    return rate(v, &p->o->rate) ? CLI_OK
                                : report_invalid_value(p, "throttle=", v, "a rate such as 1000/s");
}
static int set_native_port(struct parser *p, const char *v)
{
    uint64_t value;
    if (!parse_integer(v, 1, 65535, &value))
        return report_invalid_value(p, "native=", v, "a port");
    p->o->port = (uint16_t)value;
    return CLI_OK;
}
static int set_version(struct parser *p, const char *v)
{
    unsigned value;
    if (!parse_unsigned(v, CQL_WIRE_VERSION_MIN, CQL_WIRE_VERSION_MAX, &value))
        return report_invalid_value(p, "protocolVersion=", v, "3, 4 or 5");
    p->o->version = (int)value;
    return CLI_OK;
}
static int set_user(struct parser *p, const char *v)
{
    p->o->user = v;
    return CLI_OK;
}
static int set_password(struct parser *p, const char *v)
{
    p->o->password = copy_text(p->o, v, strlen(v));
    return CLI_OK;
}
static int set_password_file(struct parser *p, const char *v)
{
    char password[CLI_PASSWORD_SIZE];
    struct base_err err = {0};
    if (cli_read_password_file(v, password, &err) != BASE_OK)
        return report_invalid_value(p, "password-file=", v,
                                    "a file whose first line is the password");
    p->o->password = copy_text(p->o, password, strlen(password));
    return CLI_OK;
}
static int set_compression(struct parser *p, const char *v)
{
    p->o->lz4 = strcmp(v, "lz4") == 0;
    return p->o->lz4 || strcmp(v, "none") == 0
               ? CLI_OK
               : report_invalid_value(p, "compression=", v, "lz4 or none");
}
static int set_replication_factor(struct parser *p, const char *v)
{
    return parse_unsigned(v, 1, 100, &p->o->replication_factor)
               ? CLI_OK
               : report_invalid_value(p, "replication-factor=", v, "a number of replicas");
}
static int set_replication(struct parser *p, const char *v)
{
    p->o->replication = v;
    return CLI_OK;
}
static int set_keyspace(struct parser *p, const char *v)
{
    p->o->keyspace = v;
    return *v && !strpbrk(v, "'\"") ? CLI_OK
                                    : report_invalid_value(p, "keyspace=", v, "a keyspace");
}
static int set_columns(struct parser *p, const char *v)
{
    return parse_unsigned(v, 1, 60, &p->o->columns)
               ? CLI_OK
               : report_invalid_value(p, "n=", v, "a number of columns");
}
static int set_size(struct parser *p, const char *v)
{
    return parse_unsigned(v, 1, 16 << 20, &p->o->value_size)
               ? CLI_OK
               : report_invalid_value(p, "size=", v, "a number of bytes");
}
static int set_key_size(struct parser *p, const char *v)
{
    return parse_unsigned(v, 8, 65535, &p->o->key_size)
               ? CLI_OK
               : report_invalid_value(p, "key-size=", v, "a number of bytes, at least 8");
}
static int set_seq(struct parser *p, const char *v)
{
    p->o->population = CLI_STRESS_SEQUENCE;
    return parse_range(v, p->o) ? CLI_OK : report_invalid_value(p, "seq=", v, "FROM..TO");
}
static int set_dist(struct parser *p, const char *v)
{
    size_t name = strcspn(v, "("), len = strlen(v);
    char inner[64];
    if (len < name + 2 || v[len - 1] != ')' || len - name - 2 >= sizeof inner)
        return report_invalid_value(p, "dist=", v,
                                    "uniform(FROM..TO), gaussian(FROM..TO) or seq(FROM..TO)");
    memcpy(inner, v + name + 1, len - name - 2);
    inner[len - name - 2] = 0;
    if (strncasecmp(v, "uniform", name) == 0)
        p->o->population = CLI_STRESS_UNIFORM;
    else if (strncasecmp(v, "gaussian", name) == 0)
        p->o->population = CLI_STRESS_GAUSSIAN;
    else if (strncasecmp(v, "seq", name) == 0)
        p->o->population = CLI_STRESS_SEQUENCE;
    else
        name = 0;
    return name && parse_range(inner, p->o)
               ? CLI_OK
               : report_invalid_value(p, "dist=", v,
                                      "uniform(FROM..TO), gaussian(FROM..TO) or seq(FROM..TO)");
}
static int set_seed(struct parser *p, const char *v)
{
    return parse_integer(v, 0, 1ull << 52, &p->o->seed)
               ? CLI_OK
               : report_invalid_value(p, "seed=", v, "a number");
}
static int set_hdrfile(struct parser *p, const char *v)
{
    p->o->histogram_file = v;
    return CLI_OK;
}
static int set_interval(struct parser *p, const char *v)
{
    return parse_duration(v, &p->o->interval_s)
               ? CLI_OK
               : report_invalid_value(p, "interval=", v, "seconds");
}
static int set_quiet(struct parser *p, const char *v)
{
    (void)v;
    p->o->quiet = true;
    return CLI_OK;
}
static int set_ignore_errors(struct parser *p, const char *v)
{
    (void)v;
    p->o->ignore_errors = true;
    return CLI_OK;
}

static int set_datacenter(struct parser *p, const char *v)
{
    p->o->datacenter = v;
    return *v ? CLI_OK : report_invalid_value(p, "datacenter=", v, "a data centre name");
}
static int set_whitelist(struct parser *p, const char *v)
{
    (void)v;
    p->o->whitelist = true;
    return CLI_OK;
}

/* Parses the comma-separated list that follows -node. set_pids() does the same for -pid. */
static int set_nodes(struct parser *p, const char *v)
{
    p->o->node_count = 0;
    p->o->nodes_given = true;
    for (const char *at = v; *at;) {
        size_t len = strcspn(at, ",");
        if (len && p->o->node_count < CLI_STRESS_NODES_MAX)
            p->o->nodes[p->o->node_count++] = copy_text(p->o, at, len);
        at += len + (at[len] == ',');
    }
    return p->o->node_count ? CLI_OK : report_invalid_value(p, "-node", v, "ADDRESS,…");
}
static int set_pids(struct parser *p, const char *v)
{
    for (const char *at = v; *at;) {
        char *end;
        long pid = strtol(at, &end, 10);
        if (pid <= 0 || pid > 1 << 30 || end == at || (*end && *end != ',') ||
            p->o->pid_count == CLI_STRESS_PIDS_MAX)
            return report_invalid_value(p, "-pid", v, "PROCESS,…");
        p->o->pids[p->o->pid_count++] = (int)pid;
        at = end + (*end == ',');
    }
    return CLI_OK;
}

/* Parses the weights of ratio(...) and ops(...), such as "insert=1,simple=2)". */
static int set_weights(struct parser *p, const char *v)
{
    size_t len = strlen(v);
    if (len == 0 || v[len - 1] != ')')
        return report_invalid_value(p, "ratio(…)", v, "NAME=WEIGHT,…");
    for (const char *at = v; at < v + len - 1;) {
        size_t item = strcspn(at, ",)");
        const char *equals = memchr(at, '=', item);
        char text[16];
        struct cli_stress_weight *w = &p->o->weights[p->o->weight_count];
        if (!equals || equals == at || p->o->weight_count == CLI_STRESS_STATEMENTS_MAX ||
            (size_t)(at + item - equals) > sizeof text)
            return report_invalid_value(p, "ratio(…)", v, "NAME=WEIGHT,…");
        memcpy(text, equals + 1, (size_t)(at + item - equals - 1));
        text[at + item - equals - 1] = 0;
        w->name = copy_text(p->o, at, (size_t)(equals - at));
        if (!parse_unsigned(text, 0, 1000000, &w->weight))
            return report_invalid_value(p, "ratio(…)", v, "NAME=WEIGHT,…");
        p->o->weight_count++;
        at += item + 1;
    }
    return CLI_OK;
}

/* Adds the query of an argument query:NAME=CQL. */
static int set_query(struct parser *p, const char *name, size_t name_len, const char *text)
{
    if (p->o->query_count == CLI_STRESS_STATEMENTS_MAX - 2 || name_len == 0)
        return cli_usage(p->command, "expected query:NAME=CQL, with at most %d queries",
                         CLI_STRESS_STATEMENTS_MAX - 2);
    p->o->queries[p->o->query_count++] =
        (struct cli_stress_query){.name = copy_text(p->o, name, name_len), .text = text};
    return CLI_OK;
}

static const struct setting {
    const char *group, *name;
    bool is_flag; /* takes no =VALUE */
    int (*set)(struct parser *p, const char *value);
} settings[] = {
    {"", "n", false, set_operation_count},
    {"", "duration", false, set_duration},
    {"", "cl", false, set_cl},
    {"", "serial-cl", false, set_serial_cl},
    {"", "no-warmup", true, set_no_warmup},
    {"", "warmup", false, set_warmup},
    {"", "truncate", false, set_truncate},
    {"", "check", false, set_check},
    {"", "table", false, set_table},
    {"", "schema", false, set_schema_file},
    {"", "rows", false, set_rows},
    {"-rate", "threads", false, set_threads},
    {"-rate", "connections", false, set_connections},
    {"-rate", "loops", false, set_loops},
    {"-rate", "fixed", false, set_fixed},
    {"-rate", "throttle", false, set_throttle},
    {"-node", "datacenter", false, set_datacenter},
    {"-node", "whitelist", true, set_whitelist},
    {"-port", "native", false, set_native_port},
    {"-mode", "protocolVersion", false, set_version},
    {"-mode", "user", false, set_user},
    {"-mode", "password", false, set_password},
    {"-mode", "password-file", false, set_password_file},
    {"-mode", "compression", false, set_compression},
    {"-schema", "replication-factor", false, set_replication_factor},
    {"-schema", "replication", false, set_replication},
    {"-schema", "keyspace", false, set_keyspace},
    {"-col", "n", false, set_columns},
    {"-col", "size", false, set_size},
    {"-col", "key-size", false, set_key_size},
    {"-pop", "seq", false, set_seq},
    {"-pop", "dist", false, set_dist},
    {"-pop", "seed", false, set_seed},
    {"-log", "hdrfile", false, set_hdrfile},
    {"-log", "interval", false, set_interval},
    {"-log", "quiet", true, set_quiet},
    {"-errors", "ignore", true, set_ignore_errors},
};

static const struct setting *find_setting(const char *group, const char *word, size_t len,
                                          bool is_flag)
{
    for (size_t i = 0; i < BASE_COUNT(settings); i++) {
        const struct setting *s = &settings[i];
        if (strcmp(s->group, group) == 0 && strlen(s->name) == len &&
            strncasecmp(s->name, word, len) == 0 && s->is_flag == is_flag)
            return s;
    }
    return NULL;
}

/* Applies one argument that is not a group name. `*group` is the current group, or "" for none. */
static int parse_argument(struct parser *p, const char **group, char *word)
{
    const char *equals = strchr(word, '='), *paren = strchr(word, '(');
    if (strcmp(*group, "-pid") == 0) { /* this group has exactly one argument */
        *group = "";
        return set_pids(p, word);
    }
    if (strcmp(*group, "-node") == 0 && !equals && !p->o->nodes_given &&
        !find_setting(*group, word, strlen(word), true))
        return set_nodes(p, word);
    if (paren && (strncmp(word, "ratio(", 6) == 0 || strncmp(word, "ops(", 4) == 0))
        return set_weights(p, paren + 1);
    if (equals && strncmp(word, "query:", 6) == 0)
        return set_query(p, word + 6, (size_t)(equals - word - 6), equals + 1);
    size_t len = equals ? (size_t)(equals - word) : strlen(word);
    const struct setting *s = find_setting(*group, word, len, !equals);
    if (!s) /* top-level settings such as n= and cl= may also follow a group */
        s = find_setting("", word, len, !equals);
    if (!s)
        return cli_usage(p->command, "%s%sunknown option \"%.*s\"", *group, **group ? ": " : "",
                         (int)len, word);
    int rc = s->set(p, equals ? equals + 1 : "");
    if (s->set == set_password)
        cli_hide_argument(word, len + 1);
    return rc;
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
    if (o->threads / o->connections > 32767)
        return cli_usage(command, "too many requests in flight per connection (limit 32767)");
    if (o->no_warmup)
        o->warmup = 0;
    else if (!o->warmup && o->count)
        o->warmup = o->count / 4 < 50000 ? o->count / 4 : 50000;
    else if (!o->warmup)
        o->warmup = 50000;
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
        .port = 9042,
        .keyspace = "keyspace1",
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
    struct parser parser = {o, command};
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
            int rc = parse_argument(&parser, &group, argv[i]);
            if (rc != CLI_OK)
                return rc;
        }
    }
    return finalize_options(o, command);
}
