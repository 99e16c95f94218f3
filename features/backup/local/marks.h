/* Reads the marks that an unfinished restore has left in the `extensions` of its tables.
 * features/backup/target/schema.c writes them, and describes their life cycle. They are
 * unrelated to the marks that a follower sets in commit logs. */
#ifndef FEATURES_BACKUP_LOCAL_MARKS_H
#define FEATURES_BACKUP_LOCAL_MARKS_H

#include <stdbool.h>

#include "base/bytes.h"

struct model_table;

#define BACKUP_MARK_LOADED "loaded"     /* the stage in the mark of a table that has all its rows */
#define BACKUP_STAGED_PREFIX "restore_" /* begins the name of a staged table */

/* Returns the table's mark, which the table owns, or an empty slice. Accepts NULL. */
struct base_slice backup_get_mark(const struct model_table *table);
/* Returns true if a restore has staged this table, and has not finished. */
bool backup_is_staged(const struct model_table *table);
/* Returns true if a restore has not finished loading a table that is neither staged nor a view. */
bool backup_is_incomplete(const struct model_table *table);

#endif
