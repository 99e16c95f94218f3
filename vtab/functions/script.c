/* The work of ringlet_source, which executes a file of CQL statements. The whole file is read
 * before its first statement runs, and the results of the statements are discarded. */
#include "vtab/functions/functions.h"

#include <errno.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "cql/cql.h"

static int read_file(const char *path, struct base_buf *out, struct base_err *err)
{
    FILE *file = fopen(path, "re");
    int rc = BASE_OK;
    if (!file)
        return base_err_set(err, base_err_from_errno(errno), "%s: %s", path, base_strerror(errno));
    for (size_t n = 1; rc == BASE_OK && n;) {
        rc = base_buf_reserve(out, 65536);
        n = rc == BASE_OK ? fread(out->data + out->len, 1, 65536, file) : 0;
        out->len += n;
    }
    if (rc == BASE_OK && ferror(file))
        rc = base_err_set(err, BASE_E_IO, "%s: %s", path, base_strerror(errno));
    else if (rc != BASE_OK)
        rc = base_err_set(err, rc, "%s: %s", path, base_err_describe(rc));
    fclose(file);
    return rc;
}

/* Returns true if the text has only whitespace and semicolons. cql_split() can return such a piece,
 * which holds no statement. */
static bool is_blank(struct base_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!strchr(" \t\r\n;", text.data[i]))
            return false;
    return true;
}

int vtabi_run_script(struct vtabi_host *host, const char *path, int *count, struct base_err *err)
{
    BASE_AUTO_BUF(text, VTABI_BUF_MAX);
    BASE_AUTO_BUF(result, VTABI_BUF_MAX);
    *count = 0;
    BASE_TRY(read_file(path, &text, err));

    struct base_slice script = base_buf_view(&text);
    size_t len;
    int line = 1;
    while ((len = cql_split(script)) > 0) {
        struct base_slice statement = base_slice(script.data, len);
        bool has_rows;
        base_buf_reset(&result);
        if (!is_blank(statement)) {
            int rc = vtabi_run_cql(host, statement, 0, NULL, &result, &has_rows, err);
            if (rc != BASE_OK)
                return base_err_wrap(err, rc, "%s, statement at line %d", path, line);
            ++*count;
        }

        for (size_t i = 0; i < len; i++)
            line += script.data[i] == '\n';
        script = base_slice(script.data + len, script.len - len);
    }

    return BASE_OK;
}
