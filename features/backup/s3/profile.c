/* Reads AWS's shared files, in which a line "[SECTION]" precedes the lines "NAME = VALUE" of each
 * section. The lines that are indented below "NAME =" are nested settings. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/scoped.h"
#include "features/backup/s3/s3_private.h"

enum { NAME_SIZE = 256 };

const char *backupi_s3_get_variable(const char *name)
{
    const char *value = name ? getenv(name) : NULL;
    return value && *value ? value : NULL;
}

struct reader {
    const char *kind, *name; /* of the wanted section, as in "[profile NAME]"; `kind` may be "" */
    backupi_s3_setting_fn *visit;
    void *ctx;
    bool is_in_section, has_section;
    char parent[NAME_SIZE]; /* the last setting that was not nested, if it had no value */
    size_t indent;          /* of that setting */
};

static bool is_wanted_section(const struct reader *r, const char *title)
{
    struct base_slice rest = base_slice_str(title);
    const bool has_kind = base_slice_take_prefix(&rest, r->kind);
    title = (const char *)rest.data + strspn((const char *)rest.data, " \t\"'");
    return (has_kind || strcmp(r->name, "default") == 0) &&
           base_slice_equal(base_slice(title, strcspn(title, "\"'")), base_slice_str(r->name));
}

static int read_line(struct reader *r, char *line, struct base_err *err)
{
    char name[NAME_SIZE], path[2 * NAME_SIZE], *rest, *equals = strchr(line, '=');
    const size_t indent = strspn(line, " \t");
    if (sscanf(line, " [%255[^]]", name) == 1) {
        r->has_section |= r->is_in_section = is_wanted_section(r, name);
        r->parent[0] = 0;
        return BASE_OK;
    }
    if (!r->is_in_section || !equals || sscanf(line, " %255[^#;= \t]", name) != 1)
        return BASE_OK;

    const char *value = strtok_r(equals + 1, " \t\r\n", &rest);
    const bool is_nested = r->parent[0] && indent > r->indent;
    snprintf(path, sizeof path, "%s%s%s", is_nested ? r->parent : "", is_nested ? "." : "", name);
    if (!is_nested) {
        snprintf(r->parent, sizeof r->parent, "%s", value ? "" : name);
        r->indent = indent;
    }
    return value ? r->visit(r->ctx, path, value, err) : BASE_OK;
}

/* Reads the file that `variable` names, or else ~/.aws/`base_name` if that exists. */
static int read_file(struct reader *r, const char *variable, const char *base_name,
                     struct base_err *err)
{
    const char *given = backupi_s3_get_variable(variable), *home = getenv("HOME");
    char default_path[PATH_MAX], line[2 * BACKUPI_S3_SETTING_SIZE], buffer[BUFSIZ];
    BASE_AUTO_WIPE(line);
    BASE_AUTO_WIPE(buffer);
    snprintf(default_path, sizeof default_path, "%s/.aws/%s", home ? home : "", base_name);

    FILE *file = fopen(given ? given : default_path, "re");
    const int errnum = errno;
    if (!file && (given || access(default_path, F_OK) == 0))
        return base_err_set(err, BASE_E_CONFIG, "cannot read %s %s: %s", variable,
                            given ? given : default_path, base_strerror(errnum));
    if (!file)
        return BASE_OK;

    int rc = BASE_OK;
    r->is_in_section = false;
    setvbuf(file, buffer, _IOFBF, sizeof buffer);
    while (rc == BASE_OK && fgets(line, sizeof line, file))
        rc = read_line(r, line, err);
    fclose(file);
    return rc;
}

int backupi_s3_read_profile(backupi_s3_setting_fn *visit, void *ctx, struct base_err *err)
{
    const char *name = backupi_s3_get_variable("AWS_PROFILE");
    name = name ? name : backupi_s3_get_variable("AWS_DEFAULT_PROFILE");
    struct reader r = {"profile ", name ? name : "default", visit, .ctx = ctx};
    BASE_TRY(read_file(&r, "AWS_CONFIG_FILE", "config", err));
    r.kind = "";
    BASE_TRY(read_file(&r, "AWS_SHARED_CREDENTIALS_FILE", "credentials", err));

    /* A misspelled profile must not send the data to the default endpoint. */
    if (r.has_section || strcmp(r.name, "default") == 0)
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFIG,
                        "the profile %s is in neither ~/.aws/config (AWS_CONFIG_FILE) nor "
                        "~/.aws/credentials (AWS_SHARED_CREDENTIALS_FILE); check AWS_PROFILE",
                        r.name);
}

int backupi_s3_read_services(const char *name, backupi_s3_setting_fn *visit, void *ctx,
                             struct base_err *err)
{
    struct reader r = {"services ", name, visit, .ctx = ctx};
    BASE_TRY(read_file(&r, "AWS_CONFIG_FILE", "config", err));
    if (r.has_section)
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFIG, "the AWS configuration lacks [services %s]", name);
}
