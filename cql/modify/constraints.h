/* What clients need to know about the enforcement of constraints (docs/design/schema.md). */
#ifndef CQL_MODIFY_CONSTRAINTS_H
#define CQL_MODIFY_CONSTRAINTS_H

/* An unset bind marker with this name satisfies NOT NULL. The client thereby states that the column
 * has a value already, or gets one from another statement. */
#define CQL_UNCHANGED_MARKER "ringlet_unchanged"

#endif
