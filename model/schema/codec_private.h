/* What encode.c and decode.c share. docs/formats/catalog.md specifies the format. */
#ifndef MODEL_SCHEMA_CODEC_PRIVATE_H
#define MODEL_SCHEMA_CODEC_PRIVATE_H

#include "model/schema/table_options.h"

/* Table formats. The encoder uses the oldest format that can represent the data, because release
 * 0.5.0 accepts no other; for example, FORMAT_INDEXED is used only if a table has or had an index.
 * A snapshot's version byte is its format. A change's is twice the format, minus one if it has no
 * proposal id. */
enum modeli_format {
    FORMAT_PLAIN = 1,
    FORMAT_INDEXED = 2,
    FORMAT_VIEWS = 3,
    FORMAT_VIEW_CONDITIONS = 4, /* model_view_has_extended_conditions */
    FORMAT_TRUNCATED_EPOCH = 5,
    FORMAT_INDEX_OPTIONS = 6,
    FORMAT_VECTOR_INDEXES = 7,
    FORMAT_ATTRIBUTES = 8, /* constraints, masks, annotations, SASI indexes, long table names */
    FORMAT_UNIQUE = 9,     /* has no new parts; release 0.5.0 uses it for a table with UNIQUE */
    FORMAT_LATEST = FORMAT_UNIQUE,
};
enum { TYPE_FROZEN = 0x01 };
enum { KEYSPACE_DURABLE = 0x01, KEYSPACE_GROWS = 0x02, KEYSPACE_HAS_ID = 0x04 };
enum { COLUMN_DESCENDING = 0x01 };
enum { DROPPED_STATIC = 0x01, DROPPED_MASKED = 0x02 };
enum { CONDITION_NEGATED = 0x80 };
/* The flags byte of the table options follows the option at position OPTION_FLAGS_AFTER. COMPACT
 * STORAGE and COMMENT ON have flags but are not named options. */
enum { OPTION_FLAGS_AFTER = 8, OPTION_COMPACT = 0x08, OPTION_COMMENT_STATEMENT = 0x20 };

/* Returns the option at 1-based position `slot` of the encoding, or NULL past the last one. */
const struct model_table_option *modeli_find_option_at(unsigned slot);
/* Returns the oldest format that can represent the keyspaces and their contents. */
enum modeli_format modeli_format_of_keyspaces(const struct model_keyspace *keyspaces, size_t count);
/* Returns the oldest format that can represent the change. Its parts have their own formats. */
enum modeli_format modeli_format_of_change(const struct model_change *c);

#endif
