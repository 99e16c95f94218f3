/* Statement builder. All values are passed through bind markers, so there are few distinct texts
 * and each is prepared only once. */
#include <stdlib.h>

#include "cql/cql.h"
#include "cql/modify/constraints.h"
#include "features/driver/driver_private.h"

#define TEXT_LEN_MAX ((size_t)16 << 20)
#define BYTES_MAX ((size_t)256 << 20) /* more than native_transport_max_frame_size */

void driveri_statement_init(struct driveri_statement *s)
{
    *s = (struct driveri_statement){0};
    base_buf_init(&s->text, TEXT_LEN_MAX);
    base_buf_init(&s->bytes, BYTES_MAX);
}

void driveri_statement_reset(struct driveri_statement *s)
{
    base_buf_reset(&s->text);
    base_buf_reset(&s->bytes);
    s->count = s->condition_count = s->timestamp_at = 0;
    s->has_token = false;
    s->counts = s->is_non_idempotent = false;
    s->rc = BASE_OK;
}

void driveri_statement_fini(struct driveri_statement *s)
{
    base_buf_fini(&s->text);
    base_buf_fini(&s->bytes);
    free(s->value_refs);
}

/* Stores `rc` in the statement unless it already has an error. */
static void record_first_error(struct driveri_statement *s, int rc)
{
    if (s->rc == BASE_OK)
        s->rc = rc;
}

void driveri_put_text(struct driveri_statement *s, const char *text)
{
    record_first_error(s, base_buf_put(&s->text, text, strlen(text)));
}

void driveri_put_name(struct driveri_statement *s, struct base_slice name)
{
    record_first_error(s, cql_put_identifier(name, &s->text));
}

void driveri_put_table(struct driveri_statement *s, const struct model_table *table)
{
    s->keyspace = table->keyspace;
    driveri_put_name(s, table->keyspace);
    driveri_put_text(s, ".");
    driveri_put_name(s, table->name);
}

void driveri_put_where(struct driveri_statement *s)
{
    driveri_put_text(s, s->condition_count++ ? " AND " : " WHERE ");
}

void driveri_put_value_ref(struct driveri_statement *s, struct driveri_value_ref ref)
{
    if (base_array_reserve((void **)&s->value_refs, &s->cap, s->count + 1, sizeof *s->value_refs) !=
        BASE_OK) {
        record_first_error(s, BASE_E_NOMEM);
        return;
    }
    s->value_refs[s->count++] = ref;
    driveri_put_text(s, ref.state == CQL_VALUE_UNSET ? ":" CQL_UNCHANGED_MARKER : "?");
}

void driveri_put_value(struct driveri_statement *s, struct base_slice value, bool is_null)
{
    size_t at = s->bytes.len;
    record_first_error(s, base_buf_put_slice(&s->bytes, value));
    driveri_put_value_ref(
        s, (struct driveri_value_ref){at, value.len, is_null ? CQL_VALUE_NULL : CQL_VALUE_SET});
}

void driveri_put_int(struct driveri_statement *s, int32_t value)
{
    uint8_t bytes[4];
    base_put_be32(bytes, (uint32_t)value);
    driveri_put_value(s, base_slice(bytes, sizeof bytes), false);
}

void driveri_put_bigint(struct driveri_statement *s, int64_t value)
{
    uint8_t bytes[8];
    base_put_be64(bytes, (uint64_t)value);
    driveri_put_value(s, base_slice(bytes, sizeof bytes), false);
}
