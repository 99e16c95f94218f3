/* Keeps UNIQUE constraints: adds the claims of a row to its write (docs/decisions/0112).
 *
 * 1. Every live row has the claim of its values, which lives at least as long as they do. Other
 *    claims may exist. Only to limit their number, a write deletes those that it releases.
 * 2. A write reads a claim before it takes it, so of two concurrent writes only one commits.
 * 3. A write takes a claim from another row only if that row lacks the values. A row that regains
 *    them must renew the claim, which conflicts by rule 2.
 * 4. Nothing is written before all constraints have been tested. */
#include "vtab/read/claims.h"
#include "base/consistency.h"
#include "model/row/mutation.h"
#include "node/session/claimed_writes.h"
#include "vtab/sqlite/statement.h"
#include "vtab/write/write.h"

#define INSERT_TRIES_MAX 20

/* A write of one row. `row` is empty where there is no such row, and so are the keys of `new` in a
 * DELETE. */
struct change {
    struct vtabi_write *write;
    struct vtabi_writer *writer;
    struct model_live_row old;
    struct model_live_row new; /* only the cells that are written */
    struct base_slice kept;    /* the encoded row that supplies the other cells */
    int consistency;           /* of the reads */
    size_t count;              /* of the mutations in b->claim_mutations */
};

static bool is_same_row(const struct model_live_row *a, const struct model_live_row *b)
{
    return base_slice_equal(a->pkey, b->pkey) && base_slice_equal(a->ckey, b->ckey);
}

/* Returns true if the row exists, and no part of it expires. Its claims are then permanent too. */
static bool is_permanent(const struct model_live_row *row)
{
    return row->row.len && !(row->row.data[0] & (MODEL_ROW_MORTAL | MODEL_ROW_LIVENESS_TTL));
}

/* Reads the row with the keys of *row into `storage`. */
static int read_row(const struct change *c, struct model_live_row *row, struct base_buf *storage)
{
    const int rc = vtabi_copy_row(c->write->table, c->write->schema, row, c->consistency, storage,
                                  c->write->err);
    row->row = base_buf_view(storage);
    return rc;
}

/* Sets b->claim_key to the key of the new row's claim, and b->other_claim_key to that of `other`,
 * unless that is NULL. */
static int find_keys(const struct change *c, const struct vtabi_unique *unique,
                     const struct model_live_row *other)
{
    struct vtabi_writer *b = c->writer;
    if (other)
        BASE_TRY(model_claim_find_for_row(&b->claim_builder, c->write->schema, &unique->constraint,
                                          other, (struct base_slice){0}, &b->other_claim_key,
                                          c->write->err));
    return model_claim_find_for_row(&b->claim_builder, c->write->schema, &unique->constraint,
                                    &c->new, c->kept, &b->claim_key, c->write->err);
}

static bool are_keys_equal(const struct vtabi_writer *b)
{
    return base_slice_equal(base_buf_view(&b->claim_key), base_buf_view(&b->other_claim_key));
}

/* Adds a mutation that gives the claim to `claimant`, or deletes it if that is NULL. */
static int put_claim(struct change *c, const struct vtabi_unique *unique,
                     const struct base_buf *key, const struct model_live_row *claimant)
{
    struct vtabi_write *w = c->write;
    const bool needs_clock = !claimant || w->expires_s != MODEL_EXPIRY_NEVER;
    const struct model_claim claim = {
        .table_id = unique->claims->id,
        .pkey = base_buf_view(key),
        .claimant = claimant,
        .ts_us = node_table_timestamp(w->table->link->node, unique->claims->id),
        .now_s = needs_clock ? vtabi_write_get_now_s(w) : 0,
        .expires_s = w->expires_s};
    c->count++;
    return model_claim_put(&c->writer->claim_builder, &claim, &c->writer->claim_mutations);
}

/* Deletes the claims of a row that this write removes or changes, except those that the new row
 * takes. A claim that expires is left alone, because by another clock it may have a new
 * claimant. */
static int release_claims(struct change *c, const struct model_live_row *row)
{
    const struct vtabi_binding *binding = c->write->binding;
    for (size_t i = 0; is_permanent(row) && i < binding->unique_count; i++) {
        if (binding->uniques[i].constraint.state != MODEL_UNIQUE_ENFORCED)
            continue;
        BASE_TRY(find_keys(c, &binding->uniques[i], row));
        if (c->writer->other_claim_key.len && !are_keys_equal(c->writer))
            BASE_TRY(put_claim(c, &binding->uniques[i], &c->writer->other_claim_key, NULL));
    }
    return BASE_OK;
}

/* Deletes `rival`, which has the values of the new row, or reports the violation. */
static int resolve_conflict(struct change *c, const struct vtabi_unique *unique,
                            const struct model_live_row *rival)
{
    struct vtabi_write *w = c->write;
    if (w->conflict != SQLITE_REPLACE &&
        !(unique->constraint.replaces && w->conflict == SQLITE_ABORT &&
          !vtabi_says_or_abort(w->table->host->db))) {
        const int rc = vtabi_unique_fail(w->table, &unique->constraint, w->err);
        w->sqlite_rc = rc == BASE_E_CONDITION ? SQLITE_CONSTRAINT_UNIQUE : 0;
        return rc;
    }

    bool is_new;
    if (!w->insert) /* The keys are contiguous. */
        BASE_TRY(vtabi_key_set_add(&w->table->replaced_keys,
                                   base_slice(rival->pkey.data, rival->pkey.len + rival->ckey.len),
                                   &is_new));

    /* The statement may have waited for the rival's commit since it took its timestamp. */
    w->ts = node_table_timestamp(w->table->link->node, w->schema->id);
    BASE_TRY(vtabi_retire_key(w, rival->pkey));
    BASE_TRY(vtabi_build_row_deletion(w));
    c->count++;
    BASE_TRY(model_mutation_put_row(&c->writer->claim_mutations, w->schema->id, rival->pkey,
                                    rival->ckey, base_buf_view(&c->writer->row)));
    return release_claims(c, rival);
}

/* Makes sure that the last claimant, which is another row, will not have the new row's values. */
static int displace(struct change *c, const struct vtabi_unique *unique,
                    struct model_live_row *claimant)
{
    BASE_TRY(read_row(c, claimant, &c->writer->claimant));
    BASE_TRY(find_keys(c, unique, claimant));
    if (are_keys_equal(c->writer)) {
        BASE_TRY(resolve_conflict(c, unique, claimant));
        return find_keys(c, unique, NULL);
    }
    if (node_is_standalone(c->write->table->link->node))
        return BASE_OK;

    /* The read may have missed the other half of the commit that wrote the claim. An empty mutation
     * makes the cluster check it. */
    c->count++;
    return model_mutation_put(&c->writer->claim_mutations, c->write->schema->id, claimant->pkey,
                              MODEL_DELETION_NONE, (struct base_slice){0}, NULL, 0, NULL, 0);
}

static int take_claim(struct change *c, const struct vtabi_unique *unique)
{
    struct vtabi_write *w = c->write;
    const bool may_keep = is_permanent(&c->old) && w->expires_s == MODEL_EXPIRY_NEVER &&
                          is_same_row(&c->old, &c->new);
    BASE_TRY(find_keys(c, unique, may_keep ? &c->old : NULL));
    if (!c->writer->claim_key.len || (may_keep && are_keys_equal(c->writer)))
        return BASE_OK;

    struct model_live_row claimant;
    BASE_TRY(vtabi_find_claimant(w->table, unique, c->consistency, &claimant, w->err));
    if (claimant.pkey.len && !is_same_row(&claimant, &c->new) && !is_same_row(&claimant, &c->old))
        BASE_TRY(displace(c, unique, &claimant));
    return put_claim(c, unique, &c->writer->claim_key, &c->new);
}

/* Returns the keys and the row of the next mutation. They are empty if it has only static
 * values. */
static struct model_live_row decode_row(struct base_reader *in)
{
    struct model_mutation m;
    struct model_live_row row = {0};
    const bool is_decoded = model_mutation_decode(in, &m) &&
                            (!m.row_count || model_mutation_next_row(&m.rows, &row.ckey, &row.row));
    BASE_ASSERT(is_decoded); /* update.c has just encoded it */
    row.pkey = m.pkey;
    return row;
}

/* Builds b->claim_mutations for the `count` mutations of the row. */
static int build_claims(struct change *c, size_t count)
{
    struct vtabi_write *w = c->write;
    struct base_reader in = base_reader(base_buf_view(&c->writer->mutation));
    const struct model_live_row first = decode_row(&in);
    c->new = w->argv ? first : (struct model_live_row){0};
    c->old = count > 1 ? decode_row(&in) : first;
    c->count = 0;
    base_buf_reset(&c->writer->claim_mutations);

    BASE_TRY(read_row(c, &c->old, &c->writer->old_row));
    if (c->old.row.len && vtabi_is_conditional_insert(w))
        return vtabi_fail_duplicate_key(w);
    c->kept = w->insert || count > 1 ? (struct base_slice){0} : c->old.row;

    for (size_t i = 0; w->argv && i < w->binding->unique_count; i++)
        BASE_TRY(take_claim(c, &w->binding->uniques[i]));
    return release_claims(c, &c->old);
}

/* Adds the row's mutations and those of its claims to the transaction, as one write. */
static int write_row(struct change *c, size_t count)
{
    struct vtabi_write *w = c->write;
    struct base_buf *mutations = &c->writer->mutation;
    const size_t len = mutations->len;
    const int64_t oldest_us = w->ts - 1; /* that of the tombstones under a replaced value */
    BASE_TRY(build_claims(c, count));
    BASE_TRY(base_buf_put_slice(mutations, base_buf_view(&c->writer->claim_mutations)));

    const struct model_write spec = {.mutations = base_buf_view(mutations),
                                     .mutation_count = count + c->count,
                                     .consistency = w->consistency,
                                     .logged = count + c->count > 1};
    w->table->wrote = true;
    const int rc = node_write_claimed(w->table->link->session, w->schema, &spec, oldest_us, w->err);
    mutations->len = len;
    return rc;
}

/* Commits an INSERT that is a transaction of its own in a cluster. It has computed nothing from
 * what it has read, so it can simply start again after a conflict. */
static int insert_alone(struct change *c)
{
    struct vtabi_write *w = c->write;
    struct node_session *session = w->table->link->session;
    for (int tries = 1;; tries++) {
        int rc = write_row(c, 1);
        if (rc == BASE_OK)
            rc = node_txn_apply(session, w->err);
        if (rc != BASE_OK)
            node_txn_rollback_to(session, -1);
        if (rc != BASE_E_CONFLICT || tries == INSERT_TRIES_MAX)
            return rc;

        node_txn_discard_reads(session);
        base_err_clear(w->err);
    }
}

/* Returns INVALID if the write cannot keep the constraints. */
static int check_writable(const struct vtabi_write *w)
{
    const char *name = w->table->name;
    if (node_is_foreign(w->table->link->node))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: cannot keep UNIQUE constraints over cassandra://; connect with "
                            "http://",
                            name);

    for (size_t i = 0; w->argv && i < w->binding->unique_count; i++)
        if (w->binding->uniques[i].constraint.state == MODEL_UNIQUE_SUSPENDED)
            return base_err_set(
                w->err, BASE_E_INVALID,
                "%s: a restore, copy or migration has not finished its UNIQUE constraints; "
                "wait for it or repeat it, or else run SELECT "
                "ringlet_alter('REINDEX %s')",
                name, name);
    return BASE_OK;
}

bool vtabi_affects_claims(const struct vtabi_write *w)
{
    struct base_reader in = base_reader(base_buf_view(&w->writer->mutation));
    const struct model_live_row row = decode_row(&in);
    if (!row.row.len || !w->argv)
        return row.row.len && !node_is_foreign(w->table->link->node);
    if (row.row.data[0] & MODEL_ROW_LIVENESS)
        return true;

    for (int i = 0; i < w->binding->cell_count; i++)
        for (size_t k = 0; k < w->binding->unique_count; k++)
            if (model_unique_has_column(&w->binding->uniques[k].constraint,
                                        vtabi_write_get_column(w, w->binding->cells[i])->id) &&
                vtabi_is_assigned(w, w->binding->cells[i]))
                return true;
    return false;
}

int vtabi_submit_with_claims(struct vtabi_write *w, size_t count)
{
    struct vtabi_table *table = w->table;
    struct change c = {.write = w,
                       .writer = w->writer,
                       .consistency = w->consistency == BASE_CL_ALL ? BASE_CL_ALL : BASE_CL_QUORUM};
    enum node_insert_scope scope = NODE_INSERT_GUARDED;
    BASE_TRY(check_writable(w));

    if (w->insert && !node_is_standalone(table->link->node) && !table->link->has_cql_write &&
        sqlite3_get_autocommit(table->host->db) &&
        vtabi_is_simple_write(table->host->db, table->name))
        BASE_TRY(
            vtabi_txn_prepare_conditional_insert(table, w->generated_key != 0, &scope, w->err));
    return scope == NODE_INSERT_ONLY_ROW ? insert_alone(&c) : write_row(&c, count);
}
