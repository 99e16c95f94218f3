/* The values of audit_logging_options. docs/access.md describes each of them. */
#ifndef NODE_CONFIG_AUDIT_OPTIONS_H
#define NODE_CONFIG_AUDIT_OPTIONS_H

#include <stdint.h>

#define NODEI_AUDIT_OPTION_PREFIX "audit_logging_options."

/* Cassandra's categories of audit records. */
enum nodei_audit_category {
    NODEI_AUDIT_QUERY,
    NODEI_AUDIT_DML,
    NODEI_AUDIT_DDL,
    NODEI_AUDIT_DCL,
    NODEI_AUDIT_OTHER,
    NODEI_AUDIT_AUTH,
    NODEI_AUDIT_ERROR,
    NODEI_AUDIT_PREPARE
};
/* The names of the categories and of the roll cycles. Both lists end with NULL. */
extern const char *const nodei_audit_category_names[];
extern const char *const nodei_roll_cycle_names[];
/* The length of each roll cycle in minutes, indexed like the names. */
extern const unsigned nodei_roll_cycle_minutes[];

enum { NODEI_AUDIT_NAMES_SIZE = 1024 };

struct nodei_audit_options {
    uint64_t enabled, block;
    char dir[1024]; /* empty: `audit` in the data directory */
    /* Names that are separated by commas, with optional blanks around each. */
    char included_keyspaces[NODEI_AUDIT_NAMES_SIZE], excluded_keyspaces[NODEI_AUDIT_NAMES_SIZE];
    char included_users[NODEI_AUDIT_NAMES_SIZE], excluded_users[NODEI_AUDIT_NAMES_SIZE];
    uint64_t included_categories, excluded_categories; /* one bit for each category */
    uint64_t roll_cycle;                               /* an index into nodei_roll_cycle_names */
    uint64_t queue_size_max, log_size_max;             /* bytes */
};

#endif
