/* Parses, prints and compares the options described in option_table.c. Values have units ("64MiB",
 * "10ms", "64MiB/s"), as in Cassandra since 4.1. */
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "base/c_locale.h"
#include "base/json.h"
#include "base/redact/redact.h"
#include "base/scoped.h"
#include "model/schema/guardrails.h"
#include "net/net.h"
#include "node/config/option.h"
#include "node/config/settings.h"

/* Fields. */

static uint64_t get_number(const struct node_settings *settings, const struct nodei_option *o)
{
    uint64_t n;
    memcpy(&n, (const char *)settings + o->offset, sizeof n);
    return n;
}

/* Units. */

struct unit {
    const char *name;
    uint64_t factor;
};
static const struct unit size_units[] = {{"TiB", TIB}, {"GiB", GIB}, {"MiB", MIB},
                                         {"KiB", KIB}, {"B", 1},     {NULL, 0}};
static const struct unit duration_units[] = {
    {"d", 86400 * SECOND},
    {"h", 3600 * SECOND},
    {"m", 60 * SECOND},
    {"s", SECOND},
    {"ms", MS},
    {"us", 1000},
    {"ns", 1},
    {NULL, 0},
};

/* Parses an integer followed by a unit and `suffix` (such as "/s"). Returns false if the text is
 * malformed or the value overflows. */
static bool parse_units(const char *text, const struct unit *units, const char *suffix,
                        uint64_t *out)
{
    uint64_t n;
    const char *at = text + strspn(text, "0123456789");
    if (!base_parse_u64(base_slice(text, (size_t)(at - text)), UINT64_MAX, &n))
        return false;

    if (n == 0 && *at == 0) {
        *out = 0; /* zero needs no unit; the caller checks the range */
        return true;
    }

    while (*at == ' ')
        at++;
    for (; units->name; units++) {
        size_t len = strlen(units->name);
        if (base_strncasecmp(at, units->name, len) == 0 && strcmp(at + len, suffix) == 0)
            return !__builtin_mul_overflow(n, units->factor, out);
    }
    return false;
}

bool node_parse_size(const char *text, uint64_t *bytes)
{
    return parse_units(text, size_units, "", bytes);
}

bool node_parse_duration(const char *text, uint64_t *ns)
{
    return parse_units(text, duration_units, "", ns);
}

/* Prints `n` in the largest unit that represents it exactly. */
static void print_units(uint64_t n, const struct unit *units, const char *suffix, char *text,
                        size_t size)
{
    const struct unit *best = units;
    while (best[1].name && (n == 0 ? strcmp(best->name, "MiB") != 0 && strcmp(best->name, "ms") != 0
                                   : n % best->factor != 0))
        best++;
    snprintf(text, size, "%" PRIu64 "%s%s", n / best->factor, best->name, suffix);
}

static void print_number(const struct nodei_option *o, uint64_t n, char *text, size_t size)
{
    if (o->words && n == UINT64_MAX) {
        snprintf(text, size, "%s", o->words[0]);
        return;
    }

    switch (o->kind) {
    case NODEI_KIND_SIZE:
        print_units(n, size_units, "", text, size);
        break;
    case NODEI_KIND_RATE:
        print_units(n, size_units, "/s", text, size);
        break;
    case NODEI_KIND_DURATION:
        print_units(n, duration_units, "", text, size);
        break;
    case NODEI_KIND_WORD:
        snprintf(text, size, "%s", o->words[n]);
        break;
    case NODEI_KIND_SET:
        text[0] = 0;
        for (size_t i = 0; o->words[i]; i++) {
            const size_t len = strlen(text);
            if (n >> i & 1)
                snprintf(text + len, size - len, "%s%s", len ? "," : "", o->words[i]);
        }
        break;
    case NODEI_KIND_NUMBER:
    case NODEI_KIND_TEXT:
    case NODEI_KIND_NAMES:
        snprintf(text, size, "%" PRIu64, n);
        break;
    }
}

void nodei_option_print(const struct node_settings *settings, const struct nodei_option *o,
                        char *text, size_t size)
{
    if (o->size)
        base_redact_url((const char *)settings + o->offset, text, size);
    else
        print_number(o, get_number(settings, o), text, size);
}

/* Setting. */

static int set_text(struct node_settings *settings, const struct nodei_option *o, const char *value,
                    struct base_err *err)
{
    size_t len = strlen(value);
    if (len == 0 && o->value[0] && o->kind != NODEI_KIND_NAMES) /* the default is not empty */
        return base_err_set(err, BASE_E_CONFIG, "%s is empty", o->name);
    if (o->words && strcmp(value, o->words[0]) != 0 && strcmp(value, o->words[1]) != 0)
        return base_err_set(err, BASE_E_CONFIG, "%s: invalid value \"%s\"; expected one of: %s, %s",
                            o->name, value, o->words[0], o->words[1]);
    if (len >= o->size)
        return base_err_set(err, BASE_E_CONFIG, "%s is longer than %zu bytes", o->name,
                            o->size - 1);

    /* These names become part of the ring. */
    char *field = (char *)settings + o->offset;
    bool is_printable = base_utf8_valid(base_slice(value, len));
    for (size_t i = 0; i < len; i++)
        is_printable &= (uint8_t)value[i] >= ' ' && value[i] != 0x7f;
    if (!is_printable && (field == settings->dc || field == settings->dc_suffix ||
                          field == settings->rack || field == settings->cluster_name))
        return base_err_set(err, BASE_E_CONFIG, "%s must be UTF-8 without control characters",
                            o->name);

    memcpy(field, value, len + 1);
    return BASE_OK;
}

static int find_word(const struct nodei_option *o, struct base_slice word, uint64_t *index,
                     struct base_err *err)
{
    char all[384] = "";
    for (*index = 0; o->words[*index]; ++*index) {
        if (base_slice_equal_nocase(word, base_slice_str(o->words[*index])))
            return BASE_OK;
        size_t at = strlen(all);
        snprintf(all + at, sizeof all - at, "%s%s", at ? ", " : "", o->words[*index]);
    }
    return base_err_set(err, BASE_E_CONFIG, "%s: invalid value \"%.*s\"; expected one of: %s",
                        o->name, BASE_SLICE_ARG(word), all);
}

/* Accepts "a,b" and "[a, b]". An empty list is an error, unless it is the default. */
static int parse_words(const struct nodei_option *o, const char *value, uint64_t *mask,
                       struct base_err *err)
{
    static const char separators[] = "[], ";
    uint64_t index;
    *mask = 0;
    value += strspn(value, separators);
    if (!value[0] && !o->value[0])
        return BASE_OK;
    do {
        const struct base_slice word = base_slice(value, strcspn(value, separators));
        BASE_TRY(find_word(o, word, &index, err));
        *mask |= UINT64_C(1) << index;
        value += word.len + strspn(value + word.len, separators);
    } while (*value);
    return BASE_OK;
}

static int parse_number(const struct nodei_option *o, const char *value, uint64_t *n,
                        struct base_err *err)
{
    static const struct unit none[] = {{"", 1}, {NULL, 0}};
    static const char *const expected_formats[] = {
        [NODEI_KIND_NUMBER] = "a whole number",
        [NODEI_KIND_SIZE] = "a whole number with B, KiB, MiB, GiB or TiB, like 64MiB",
        [NODEI_KIND_RATE] =
            "a whole number with KiB/s, MiB/s or GiB/s, like 64MiB/s (0 = unlimited)",
        [NODEI_KIND_DURATION] = "a whole number with us, ms, s, m, h or d, like 10ms",
    };

    const struct unit *units = o->kind == NODEI_KIND_NUMBER     ? none
                               : o->kind == NODEI_KIND_DURATION ? duration_units
                                                                : size_units;
    if (o->words && base_strcasecmp(value, o->words[0]) == 0) {
        *n = UINT64_MAX;
        return BASE_OK;
    }

    if (o->kind == NODEI_KIND_NUMBER && o->min == 0 && strcmp(value, "-1") == 0)
        value = "0"; /* Cassandra's "no limit" */
    if (!parse_units(value, units, o->kind == NODEI_KIND_RATE ? "/s" : "", n))
        return base_err_set(err, BASE_E_CONFIG, "%s: \"%s\" is not %s", o->name, value,
                            expected_formats[o->kind]);

    if (*n < o->min || *n > o->max) {
        const char *word = !o->words ? "" : o->words[0][0] ? o->words[0] : "empty";
        char min[32], max[32];
        print_number(o, o->min, min, sizeof min);
        print_number(o, o->max, max, sizeof max);
        return base_err_set(err, BASE_E_CONFIG,
                            "%s: \"%s\" is out of range; must be between %s and %s%s%s", o->name,
                            value, min, max, o->words ? ", or " : "", word);
    }
    return BASE_OK;
}

static int report_unknown_option(const char *name, struct base_err *err)
{
    struct base_nearest nearest = base_nearest_begin(base_slice_str(name));
    for (size_t i = 0; i < nodei_option_count; i++) {
        base_nearest_offer(&nearest, base_slice_str(nodei_options[i].name));
        if (nodei_options[i].alias)
            base_nearest_offer(&nearest, base_slice_str(nodei_options[i].alias));
    }
    return base_err_set(err, BASE_E_CONFIG, "unknown option \"%s\"%s%.*s", name,
                        nearest.found.len ? "; the closest match is "
                                          : "; `ringlet config` lists the options",
                        BASE_SLICE_ARG(nearest.found));
}

/* Sets an address and a port from HOST:PORT. Port 0 selects any free port. */
static int set_endpoint(const char *name, const char *value, char address[NET_HOST_SIZE],
                        uint64_t *port, struct base_err *err)
{
    uint16_t parsed_port = (uint16_t)*port;
    char host[NET_HOST_SIZE];
    if (net_address_parse(value, host, &parsed_port, err) != BASE_OK)
        return base_err_wrap(err, BASE_E_CONFIG, "%s", name);
    memcpy(address, host, sizeof host);
    *port = parsed_port;
    return BASE_OK;
}

bool nodei_option_has_name(const struct nodei_option *o, const char *name)
{
    return strcmp(name, o->name) == 0 || (o->alias && strcmp(name, o->alias) == 0);
}

static const struct nodei_option *find_option(const char *name)
{
    size_t i = 0;
    while (i < nodei_option_count && !nodei_option_has_name(&nodei_options[i], name))
        i++;
    return i < nodei_option_count ? &nodei_options[i] : NULL;
}

int nodei_settings_check_name(const char *name, struct base_err *err)
{
    return find_option(name) ? BASE_OK : report_unknown_option(name, err);
}

bool nodei_settings_takes_list(const char *name)
{
    const struct nodei_option *o = find_option(name);
    return o && (o->kind == NODEI_KIND_SET || o->kind == NODEI_KIND_NAMES);
}

unsigned nodei_settings_forbidden_changes(const struct node_settings *settings)
{
    return (settings->drop_keyspace_enabled ? 0u : MODEL_FORBID_DROP_KEYSPACE) |
           (settings->drop_truncate_table_enabled ? 0u : MODEL_FORBID_DROP_TRUNCATE_TABLE);
}

static int set_option(struct node_settings *settings, const struct nodei_option *o,
                      const char *value, struct base_err *err)
{
    uint64_t number = 0;
    BASE_TRY(o->size                      ? set_text(settings, o, value, err)
             : o->kind == NODEI_KIND_WORD ? find_word(o, base_slice_str(value), &number, err)
             : o->kind == NODEI_KIND_SET  ? parse_words(o, value, &number, err)
                                          : parse_number(o, value, &number, err));
    if (!o->size)
        memcpy((char *)settings + o->offset, &number, sizeof number);
    return BASE_OK;
}

int node_settings_set(struct node_settings *settings, const char *name, const char *value,
                      struct base_err *err)
{
    BASE_ASSERT(name && value);
    if (strcmp(name, "cql") == 0) {
        BASE_TRY(set_endpoint(name, value, settings->rpc_address, &settings->native_transport_port,
                              err));
        settings->serves_cql = true;
        return BASE_OK;
    }
    if (strcmp(name, "listen") == 0) {
        BASE_TRY(set_endpoint(name, value, settings->listen_address, &settings->storage_port, err));
        settings->is_cluster_member = true;
        return BASE_OK;
    }

    struct nodei_modern_option modern;
    nodei_modernize_option(&name, &value, &modern);
    const struct nodei_option *o = find_option(name);
    if (!o)
        return report_unknown_option(name, err);
    if (!value)
        value = o->value;

    char with_unit[64];
    /* Cassandra gives the sizes of the audit log in bytes, without a unit. */
    if (o->kind == NODEI_KIND_SIZE && strstr(name, NODE_AUDIT_OPTION_PREFIX) && value[0] &&
        !value[strspn(value, "0123456789")] &&
        snprintf(with_unit, sizeof with_unit, "%sB", value) > 0)
        value = with_unit;

    BASE_TRY(set_option(settings, o, value, err));
    if (strcmp(o->name, "seeds") == 0)
        settings->is_cluster_member = value[0] != 0;
    return BASE_OK;
}

/* Returns true if an untrusted ringlet.yaml may give the option its current value. `o` is NULL for
 * the shorthands `listen` and `cql`. */
static bool is_safe(const struct node_settings *settings, const struct nodei_option *o)
{
    for (size_t i = 0; o && i < nodei_safe_option_count; i++) {
        const struct nodei_safe_option *safe = &nodei_safe_options[i];
        if (strcmp(safe->name, o->name) == 0)
            return !safe->max || get_number(settings, o) <= safe->max ||
                   get_number(settings, o) == UINT64_MAX; /* auto */
    }
    return false;
}

int nodei_settings_set_untrusted(struct node_settings *settings, const char *name,
                                 const char *value, struct base_err *err)
{
    BASE_SCOPED(struct node_settings, changed, 1, err);
    *changed = *settings;
    BASE_TRY(node_settings_set(changed, name, value, err));
    if (is_safe(changed, find_option(name)))
        *settings = *changed;
    else if (!settings->rejected_option[0])
        snprintf(settings->rejected_option, sizeof settings->rejected_option, "%s", name);
    return BASE_OK;
}

void nodei_settings_init(struct node_settings *settings)
{
    memset(settings, 0, sizeof *settings);
    model_guardrails_init(&settings->guardrails);
    for (size_t i = 0; i < nodei_option_count; i++) {
        int rc = set_option(settings, &nodei_options[i], nodei_options[i].value, NULL);
        BASE_ASSERT(rc == BASE_OK); /* the table's defaults are valid */
    }
}

const struct nodei_option *nodei_find_option_of(const struct node_settings *settings,
                                                const void *field)
{
    const struct nodei_option *o = nodei_options;
    while ((const char *)settings + o->offset != field) {
        o++;
        BASE_ASSERT(o < nodei_options + nodei_option_count);
    }
    return o;
}

int nodei_settings_check_guardrails(const struct node_settings *settings, struct base_err *err)
{
    for (enum model_guardrail id = 0; id < MODEL_GUARD_FIRST_MASK; id++) {
        const uint64_t *warn = &settings->guardrails.of[id].warn,
                       *fail = &settings->guardrails.of[id].fail;
        char warn_text[32], fail_text[32];
        if (*warn == MODEL_GUARD_OFF || *warn <= *fail)
            continue;
        const struct nodei_option *o = nodei_find_option_of(settings, warn);
        print_number(o, *warn, warn_text, sizeof warn_text);
        print_number(o, *fail, fail_text, sizeof fail_text);
        return base_err_set(
            err, BASE_E_CONFIG,
            "The warn threshold %s for %s should be lower than the fail threshold %s", warn_text,
            o->name, fail_text);
    }
    return BASE_OK;
}

void nodei_settings_finish(struct node_settings *settings)
{
    const char *listen = settings->listen_address;
    if (!settings->rpc_address[0])
        snprintf(settings->rpc_address, sizeof settings->rpc_address, "%s",
                 net_address_is_loopback(listen) ? listen : "127.0.0.1");
}

int nodei_settings_check_equal(const struct node_settings *open, const struct node_settings *wanted,
                               struct base_err *err)
{
    for (size_t i = 0; i < nodei_option_count; i++) {
        char a[NODEI_OPTION_TEXT_SIZE], b[NODEI_OPTION_TEXT_SIZE];
        nodei_option_print(open, &nodei_options[i], a, sizeof a);
        nodei_option_print(wanted, &nodei_options[i], b, sizeof b);
        const bool accepts_any = nodei_options[i].kind == NODEI_KIND_SIZE && strcmp(b, "auto") == 0;
        if (!accepts_any && strcmp(a, b) != 0)
            return base_err_set(err, BASE_E_CONFIG,
                                "the directory is already open with %s = %s, not %s",
                                nodei_options[i].name, a, b);
    }
    return BASE_OK;
}

int node_settings_each(const struct node_settings *settings,
                       int (*each)(void *, const char *, const char *), void *ctx)
{
    for (size_t i = 0; i < nodei_option_count; i++) {
        char value[NODEI_OPTION_TEXT_SIZE];
        nodei_option_print(settings, &nodei_options[i], value, sizeof value);
        BASE_TRY(each(ctx, nodei_options[i].name, value));
    }
    return BASE_OK;
}
