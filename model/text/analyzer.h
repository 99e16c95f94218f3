/* Text analysis for storage-attached indexes, like Cassandra's NonTokenizingAnalyzer. Two texts
 * match if their analyzed forms are equal. The functions are thread-safe. */
#ifndef MODEL_TEXT_ANALYZER_H
#define MODEL_TEXT_ANALYZER_H

#include "base/bytes.h"

/* The steps of an analysis, as bits. They are applied in this order, and their values are stored
 * and transmitted. */
enum model_analysis {
    MODEL_ANALYSIS_LOWER_CASE = 1, /* case_sensitive = false */
    MODEL_ANALYSIS_NORMALIZE = 2,  /* normalize = true: Unicode normalization form C */
    MODEL_ANALYSIS_ASCII = 4,      /* ascii = true: characters become their ASCII equivalents */
    MODEL_ANALYSIS_CASE_FOLD = 8,  /* SASI: lower case with one sigma; full after LOWER_CASE */
    MODEL_ANALYSIS_ALL = 15,
};

/* Appends the analyzed form of `text` to `out`. Text that is not valid UTF-8 is appended unchanged.
 * Fails with NOMEM, or with LIMIT if `out` is full. */
BASE_MUST int model_analyze_text(unsigned analysis, struct base_slice text, struct base_buf *out);
/* Moves the next non-empty part between delimiters from *text to *token, like SASI's
 * DelimiterAnalyzer. Returns false if none is left. The delimiter must not be empty. */
bool model_take_token(struct base_slice *text, struct base_slice delimiter,
                      struct base_slice *token);

#endif
