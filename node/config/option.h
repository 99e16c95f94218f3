/* Descriptors of the configuration options. */
#ifndef NODE_CONFIG_OPTION_H
#define NODE_CONFIG_OPTION_H

#include "node/config/values.h"

#define KIB 1024ull
#define MIB (1024 * KIB)
#define GIB (1024 * MIB)
#define TIB (1024 * GIB)
#define NODEI_MEMORY_LIMIT_MIN (64 * MIB)
#define MS 1000000ull
#define SECOND (1000 * MS)

enum nodei_option_kind {
    NODEI_KIND_TEXT,
    NODEI_KIND_NAMES, /* text that lists names, separated by commas; it may be empty */
    NODEI_KIND_NUMBER,
    NODEI_KIND_SIZE,     /* stored in bytes */
    NODEI_KIND_RATE,     /* stored in bytes per second */
    NODEI_KIND_DURATION, /* stored in nanoseconds */
    NODEI_KIND_WORD,     /* one of `words` */
    NODEI_KIND_SET       /* some of `words`, or none if the default is empty; a bit for each */
};

struct nodei_option {
    const char *name;
    const char *alias; /* an alternative name; may be NULL */
    enum nodei_option_kind kind;
    size_t offset;     /* of the field in struct node_settings */
    size_t size;       /* NODEI_KIND_TEXT and NODEI_KIND_NAMES: the size of the field */
    uint64_t min, max; /* inclusive */
    const char *value; /* the default */
    /* NODEI_KIND_WORD: the value is an index into this. NODEI_KIND_SIZE and NODEI_KIND_NUMBER: if
     * not NULL, words[0] is also accepted, and is stored as UINT64_MAX. */
    const char *const *words;
    const char *what; /* one-line description for docs/reference/options.md */
};
enum { NODEI_OPTIONS_MAX = 192, NODEI_OPTION_TEXT_SIZE = 1024 };
extern const struct nodei_option nodei_options[];
extern const size_t nodei_option_count;

/* An option that the ringlet.yaml of an untrusted data directory may set. */
struct nodei_safe_option {
    const char *name;
    uint64_t max; /* inclusive; 0: any value that the option accepts */
};
extern const struct nodei_safe_option nodei_safe_options[];
extern const size_t nodei_safe_option_count;

/* Returns the option that is stored in `field`, a member of `settings`. */
const struct nodei_option *nodei_find_option_of(const struct node_settings *settings,
                                                const void *field);
/* Storage for the results of nodei_modernize_option(). */
struct nodei_modern_option {
    char name[192], value[64];
};
/* If *name or *value has a form of Cassandra 4.0 or earlier, points it to the present form in
 * `storage`. A NULL value stands for the default, both as an argument and as a result. */
void nodei_modernize_option(const char **name, const char **value,
                            struct nodei_modern_option *storage);
/* Returns true if `name` is the option's name or alias. */
bool nodei_option_has_name(const struct nodei_option *o, const char *name);
/* Writes the value as text in the form that sets it, but without the credentials of a URL. */
void nodei_option_print(const struct node_settings *settings, const struct nodei_option *o,
                        char *text, size_t size);

#endif
