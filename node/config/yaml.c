/* Parser of configuration files, built on libyaml's event API. A file is one YAML mapping from
 * option names to values. Nested options, such as cassandra.yaml's server_encryption_options and
 * seed_provider, are flattened to dotted names. */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>
#include <yaml.h>

#include "base/scoped.h"
#include "node/config/option.h"
#include "node/config/settings.h"
#include "node/os/os.h"

enum { DEPTH_MAX = 8, FULL_ERRORS_LEN_MAX = BASE_ERR_TEXT_SIZE - 200 };

struct file {
    yaml_parser_t parser;
    yaml_event_t event;
    const char *path;
    struct base_buf errors; /* see defer_error() */
    bool is_abridged;
    struct node_settings *settings; /* a copy, to which the options are applied */
    /* node_settings_set or nodei_settings_set_untrusted */
    int (*set)(struct node_settings *settings, const char *name, const char *value,
               struct base_err *err);
};

static int report_error(const struct file *f, struct base_err *err, const char *what)
{
    return base_err_set(err, BASE_E_CONFIG, "%s line %zu: %s", f->path,
                        f->event.start_mark.line + 1, what);
}

static int next_event(struct file *f, struct base_err *err)
{
    yaml_event_delete(&f->event); /* accepts an empty event, and leaves one */
    if (!yaml_parser_parse(&f->parser, &f->event))
        return base_err_set(err, BASE_E_CONFIG, "%s line %zu: %s", f->path,
                            f->parser.problem_mark.line + 1,
                            f->parser.problem ? f->parser.problem : "cannot parse YAML");
    return BASE_OK;
}

/* Returns the text of the current scalar event, or NULL if it contains a NUL byte. */
static const char *scalar(const struct file *f)
{
    const char *text = (const char *)f->event.data.scalar.value;
    return strlen(text) == f->event.data.scalar.length ? text : NULL; /* reject embedded NULs */
}

/* Returns true for a YAML null, as in "name:" or "name: null", which leaves the option
 * unchanged. */
static bool is_null(const struct file *f)
{
    const char *text = scalar(f);
    return f->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE && text &&
           (!text[0] || strcmp(text, "~") == 0 || strcmp(text, "null") == 0);
}

/* Records the error of an option, if `rc` is one, so that the rest of the file is checked too. The
 * errors that do not fit into one message are reduced to their line numbers. */
static int defer_error(struct file *f, size_t line, int rc, struct base_err *err)
{
    if (rc != BASE_E_CONFIG)
        return rc;

    if (!f->errors.len ||
        (!f->is_abridged &&
         strlen(f->path) + f->errors.len + strlen(base_err_text(err)) < FULL_ERRORS_LEN_MAX)) {
        base_buf_addf(&f->errors, "%sline %zu: %s", f->errors.len ? "\n  " : "", line,
                      base_err_text(err));
    } else {
        base_buf_addf(&f->errors, "%s %zu",
                      f->is_abridged ? "," : "\n  other lines with errors:", line);
        f->is_abridged = true;
    }
    return f->errors.len ? BASE_OK : rc;
}

static int read_scalar(struct file *f, const char *name, struct base_err *err)
{
    if (!scalar(f))
        return report_error(f, err, "value contains a NUL byte");

    struct nodei_modern_option modern;
    const char *value = is_null(f) ? NULL : scalar(f);
    nodei_modernize_option(&name, &value, &modern);

    int rc;
    if (nodei_is_unimplemented_option(name))
        rc = nodei_check_unimplemented_option(f->settings, name, value ? value : "", err);
    else
        rc = value ? f->set(f->settings, name, value, err) : nodei_settings_check_name(name, err);
    return defer_error(f, f->event.start_mark.line + 1, rc, err);
}

/* Reads the sequence of an option that takes a list. */
static int read_list(struct file *f, const char *name, struct base_err *err)
{
    const size_t line = f->event.start_mark.line + 1;
    char list[256] = "";
    int rc;
    while ((rc = next_event(f, err)) == BASE_OK && f->event.type != YAML_SEQUENCE_END_EVENT) {
        const size_t len = strlen(list);
        if (f->event.type != YAML_SCALAR_EVENT || !scalar(f) ||
            snprintf(list + len, sizeof list - len, "%s,", scalar(f)) >= (int)(sizeof list - len))
            return report_error(f, err, "expected a short list of plain values");
    }
    BASE_TRY(rc);
    return defer_error(f, line, f->set(f->settings, name, list, err), err);
}

static int read_mapping(struct file *f, const char *prefix, int depth, struct base_err *err);

/* Reads the value of an option, starting at the current event. Nested values are flattened:
 * "server_encryption_options: {ca: X}" sets server_encryption_options.ca, and the items of a list
 * take the name of their parent, as in seed_provider. */
static int read_value(struct file *f, const char *name, int depth, struct base_err *err)
{
    if (depth > DEPTH_MAX)
        return report_error(f, err, "options are nested too deeply");

    const bool is_unimplemented = nodei_is_unimplemented_option(name);
    switch (f->event.type) {
    case YAML_SCALAR_EVENT:
        return read_scalar(f, name, err);
    case YAML_MAPPING_START_EVENT:
        return read_mapping(f, name, depth + 1, err);

    case YAML_SEQUENCE_START_EVENT:
        if (nodei_settings_takes_list(name))
            return read_list(f, name, err);
        for (;;) {
            BASE_TRY(next_event(f, err));
            if (f->event.type == YAML_SEQUENCE_END_EVENT)
                return BASE_OK;
            if (f->event.type == YAML_SCALAR_EVENT && !is_unimplemented) {
                int rc = nodei_settings_check_name(name, err);
                if (rc == BASE_OK)
                    rc = base_err_set(err, BASE_E_CONFIG,
                                      "option \"%s\" requires a single plain value", name);
                BASE_TRY(defer_error(f, f->event.start_mark.line + 1, rc, err));
                continue;
            }
            BASE_TRY(read_value(f, name, depth + 1, err));
        }

    default: /* an alias */
        return is_unimplemented ? nodei_check_unimplemented_option(f->settings, name, NULL, err)
                                : report_error(f, err, "expected a plain value");
    }
}

/* Reads key-value pairs up to the end of the mapping. `prefix` is empty at the top level. */
static int read_mapping(struct file *f, const char *prefix, int depth, struct base_err *err)
{
    for (;;) {
        char name[192];
        BASE_TRY(next_event(f, err));
        if (f->event.type == YAML_MAPPING_END_EVENT)
            return BASE_OK;
        if (f->event.type != YAML_SCALAR_EVENT || !scalar(f))
            return report_error(f, err, "expected the name of an option");
        snprintf(name, sizeof name, "%s%s%s", prefix, prefix[0] ? "." : "", scalar(f));
        BASE_TRY(next_event(f, err));
        BASE_TRY(read_value(f, name, depth, err));
    }
}

static int read_document(struct file *f, struct base_err *err)
{
    BASE_TRY(next_event(f, err)); /* stream start */
    BASE_TRY(next_event(f, err));
    if (f->event.type == YAML_STREAM_END_EVENT) /* only comments */
        return BASE_OK;
    BASE_TRY(next_event(f, err));
    if (f->event.type == YAML_SCALAR_EVENT && f->event.data.scalar.length == 0) /* only "---" */
        return BASE_OK;
    if (f->event.type != YAML_MAPPING_START_EVENT)
        return report_error(f, err, "expected lines of the form \"option: value\"");
    return read_mapping(f, "", 0, err);
}

/* Applies the file's options, or none of them if there is an error. Closes `in`. */
static int read_file(FILE *in, const char *path, bool untrusted, struct node_settings *settings,
                     struct base_err *err)
{
    BASE_AUTO_FREE struct node_settings *copy = malloc(sizeof *copy);
    struct file f = {.path = path,
                     .settings = copy,
                     .errors.len_max = 2 * BASE_ERR_TEXT_SIZE,
                     .set = untrusted ? nodei_settings_set_untrusted : node_settings_set};

    int rc;
    if (!copy || !yaml_parser_initialize(&f.parser)) {
        rc = base_err_set(err, BASE_E_NOMEM, "read %s: out of memory", path);
    } else {
        *copy = *settings;
        yaml_parser_set_input_file(&f.parser, in);
        rc = read_document(&f, err);
        if (f.errors.len)
            rc = base_err_set(err, BASE_E_CONFIG, "%s %.*s%s%s", path, BASE_SLICE_ARG(f.errors),
                              rc ? "\n  " : "", rc ? base_err_text(err) : "");
        base_buf_fini(&f.errors);
        if (rc == BASE_OK)
            *settings = *copy;
        yaml_event_delete(&f.event);
        yaml_parser_delete(&f.parser);
    }

    fclose(in);
    return rc;
}

int nodei_settings_load(struct node_settings *settings, const char *path, struct base_err *err)
{
    FILE *in = fopen(path, "re");
    return in ? read_file(in, path, false, settings, err) : base_err_errno(err, "read", path);
}

int nodei_settings_load_directory(struct node_settings *settings, const char *dir, bool untrusted,
                                  struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    BASE_SCOPED(char, real_dir, NODE_PATH_LEN_MAX, err);
    int fd = -1;

    int rc = node_resolve_path(dir, !untrusted, real_dir, err);
    if (rc == BASE_OK &&
        snprintf(path, sizeof path, "%s/ringlet.yaml", real_dir) >= (int)sizeof path)
        return base_err_set(err, BASE_E_LIMIT, "data directory %s: the path is too long", dir);
    if (rc == BASE_OK)
        rc = node_open_file(path, O_RDONLY, &fd, err);
    if (rc == BASE_E_NOTFOUND) {
        base_err_clear(err);
        return BASE_OK;
    }
    BASE_TRY(rc);

    FILE *in = fdopen(fd, "r");
    if (in)
        return read_file(in, path, untrusted, settings, err);
    rc = base_err_errno(err, "read", path);
    close(fd);
    return rc;
}
