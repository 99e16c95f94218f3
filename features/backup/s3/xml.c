/* Extracts values from S3's XML responses with Expat. A response is untrusted, so the length of a
 * path and of a value is limited, and a document type (which could declare entities) is refused. */
#include <expat.h>
#include <limits.h>
#include <stdio.h>

#include "features/backup/s3/s3_private.h"

struct parse {
    XML_Parser parser;
    const struct backupi_s3_document *document;
    struct base_err *err;
    int rc;
    bool is_in_root;
    char path[256]; /* of the current element, each name preceded by a slash */
    const struct backupi_s3_field *field; /* the one that receives text now, or NULL */
    size_t value_len;
};

static void stop(struct parse *p, int rc)
{
    p->rc = rc;
    XML_StopParser(p->parser, XML_FALSE);
}

static void reject(struct parse *p, const char *why)
{
    if (p->rc == BASE_OK)
        stop(p, base_err_set(p->err, BASE_E_IO, "invalid response: %s", why));
}

static bool is_at(const struct parse *p, const char *path)
{
    return path && p->path[0] && strcmp(p->path + 1, path) == 0;
}

/* Clears the fields whose paths begin with `prefix`. */
static void clear_fields(const struct backupi_s3_document *document, const char *prefix)
{
    for (size_t i = 0; i < document->field_count; i++)
        if (strncmp(document->fields[i].path, prefix, strlen(prefix)) == 0)
            document->fields[i].value[0] = 0;
}

static void on_start(void *ctx, const char *name, const char **attributes)
{
    struct parse *p = ctx;
    const struct backupi_s3_document *document = p->document;
    const size_t len = strlen(p->path);
    (void)attributes;
    p->field = NULL;

    if (!p->is_in_root) {
        p->is_in_root = true;
        if (strcmp(name, document->root) != 0)
            reject(p, "it is not the expected S3 document; check AWS_ENDPOINT_URL");
        return;
    }

    if (len + 1 + strlen(name) >= sizeof p->path) {
        reject(p, "its elements are nested too deeply");
        return;
    }
    snprintf(p->path + len, sizeof p->path - len, "/%s", name);

    if (is_at(p, document->record))
        clear_fields(document, document->record);
    for (size_t i = 0; i < document->field_count; i++)
        if (is_at(p, document->fields[i].path)) {
            p->field = &document->fields[i];
            p->field->value[0] = 0;
            p->value_len = 0;
        }
}

static void on_text(void *ctx, const char *text, int len)
{
    struct parse *p = ctx;
    if (!p->field)
        return;
    if ((size_t)len >= p->field->size - p->value_len) {
        p->field->value[0] = 0;
        p->field = NULL;
        reject(p, "a value is too long");
        return;
    }
    memcpy(p->field->value + p->value_len, text, (size_t)len);
    p->value_len += (size_t)len;
    p->field->value[p->value_len] = 0;
}

static void on_end(void *ctx, const char *name)
{
    struct parse *p = ctx;
    char *slash = strrchr(p->path, '/');
    (void)name;
    p->field = NULL;
    if (p->rc == BASE_OK && is_at(p, p->document->record)) {
        const int rc = p->document->on_record(p->document->ctx, p->err);
        if (rc != BASE_OK)
            stop(p, rc);
    }
    if (slash)
        *slash = 0;
}

static void on_doctype(void *ctx, const char *name, const char *system_id, const char *public_id,
                       int has_subset)
{
    (void)name, (void)system_id, (void)public_id, (void)has_subset;
    reject(ctx, "it is not an S3 document; check AWS_ENDPOINT_URL");
}

int backupi_s3_parse_xml(struct base_slice text, const struct backupi_s3_document *document,
                         struct base_err *err)
{
    struct parse p = {.document = document, .err = err};
    BASE_ASSERT(text.len <= INT_MAX);
    clear_fields(document, "");

    /* Some servers keep the connection alive with white space before the XML declaration. */
    while (text.len && text.data[0] <= ' ')
        text = base_slice(text.data + 1, text.len - 1);
    if (!text.len)
        return base_err_set(err, BASE_E_CORRUPT, "invalid response: it is empty");

    if (!(p.parser = XML_ParserCreate(NULL)))
        return base_err_no_memory(err, "parse the response");
    XML_SetUserData(p.parser, &p);
    XML_SetElementHandler(p.parser, on_start, on_end);
    XML_SetCharacterDataHandler(p.parser, on_text);
    XML_SetStartDoctypeDeclHandler(p.parser, on_doctype);

    if (XML_Parse(p.parser, (const char *)text.data, (int)text.len, XML_TRUE) != XML_STATUS_OK &&
        p.rc == BASE_OK)
        p.rc = base_err_set(err, BASE_E_CORRUPT, "invalid response: %s",
                            XML_ErrorString(XML_GetErrorCode(p.parser)));
    XML_ParserFree(p.parser);
    return p.rc;
}
