/* The schema changes of a site's open transaction, which follow its savepoints
 * (docs/design/schema.md#transactions). The site is enlisted while it has any. */
#ifndef VTAB_SCHEMA_STEPS_H
#define VTAB_SCHEMA_STEPS_H

#include "node/query/alter_table.h"
#include "node/query/create_table.h"
#include "vtab/schema/table.h"

enum vtabi_step_kind {
    VTABI_STEP_RECORD,     /* a record in the registry, which the transaction may yet remove */
    VTABI_STEP_ALTERATION, /* an alteration that the store makes at the commit */
    VTABI_STEP_CREATION,   /* a hidden table, which the commit reveals */
    VTABI_STEP_UNDONE,     /* a hidden table, which the end of the transaction drops */
};

struct vtabi_step {
    struct vtabi_step *earlier, *later;
    struct base_arena arena; /* holds the strings */
    enum vtabi_step_kind kind;
    int level;           /* the number of savepoints that enclose it */
    struct base_uuid id; /* of the table */

    /* The arguments of vtabi_registry_put(). */
    const char *schema, *name;
    struct base_slice node_spec;
    bool is_dropped;

    struct node_deferred_alteration alteration;
    struct model_schema *draft; /* the schema after it, with the epoch of the store's, or NULL */
};

/* Remembers the record that has just been written for the table. */
BASE_MUST int vtabi_steps_add_record(struct vtabi_site *site, const struct vtabi_table *table,
                                     struct base_uuid id, const char *name, bool is_dropped,
                                     struct base_err *err);

/* Returns true if the site's store can make an alteration as a part of a commit. */
bool vtabi_steps_can_alter(struct vtabi_site *site);
/* Works like node_alter_table(), except that only this connection sees the change before COMMIT. */
BASE_MUST int vtabi_steps_alter(struct vtabi_site *site, const struct node_alteration *alteration,
                                struct base_err *err);
/* Sets *out to a reference to the schema as the transaction sees it, which the caller releases even
 * after a failure. Returns CONFLICT if another connection has altered the same table. */
BASE_MUST int vtabi_steps_get_schema(const struct vtabi_site *site, struct model_schema **out,
                                     struct base_err *err);
/* Returns true if the transaction has given the table an index that the store lacks. */
bool vtabi_steps_add_index(const struct vtabi_site *site, struct base_uuid id);
/* Appends the alterations as node_prepare() takes them. */
BASE_MUST int vtabi_steps_put_changes(const struct vtabi_site *site, struct base_buf *out,
                                      struct base_err *err);

/* Works like node_create_table(). Inside a transaction the table is hidden, if the site allows. */
BASE_MUST int vtabi_steps_create(struct vtabi_site *site, struct node_definition definition,
                                 bool *exists, struct base_err *err);
/* Returns true if the table is hidden, and the site's transaction has not created it. */
bool vtabi_steps_hide(const struct vtabi_site *site, const struct model_table *table);
/* Reveals the tables that the transaction has created: at once, or else as a part of the commit if
 * the store can do that. */
BASE_MUST int vtabi_steps_reveal(struct vtabi_site *site, bool is_at_once, struct base_err *err);

/* These follow xRelease and xRollbackTo. */
void vtabi_steps_release(struct vtabi_site *site, int level);
void vtabi_steps_roll_back_to(struct vtabi_site *site, int level);
/* Drops the tables that are still hidden, waits for new indexes, and frees the steps. It only logs
 * failures. */
void vtabi_steps_end(struct vtabi_site *site, bool is_committed);
void vtabi_steps_free(struct vtabi_site *site);

#endif
