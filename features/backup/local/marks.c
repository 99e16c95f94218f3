/* The marks of an unfinished restore (marks.h). */
#include "features/backup/local/marks.h"

#include <string.h>

#include "cql/ddl/ddl.h"

struct base_slice backup_get_mark(const struct model_table *table)
{
    return table ? model_options_get(&table->options.extensions, CQL_RESTORE_MARK_KEY)
                 : (struct base_slice){0};
}

bool backup_is_staged(const struct model_table *table)
{
    const size_t len = strlen(BACKUP_STAGED_PREFIX), digit_count = 8;
    return backup_get_mark(table).len && table->name.len > len + digit_count &&
           memcmp(table->name.data, BACKUP_STAGED_PREFIX, len) == 0 &&
           table->name.data[len + digit_count] == '_';
}

bool backup_is_incomplete(const struct model_table *table)
{
    const struct base_slice mark = backup_get_mark(table);
    return mark.len && !table->view && !backup_is_staged(table) &&
           !memmem(mark.data, mark.len, BACKUP_MARK_LOADED, strlen(BACKUP_MARK_LOADED));
}
