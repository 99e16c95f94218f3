/* The messages by which a server's errors are recognized (server_error.h). */
#include "cassandra/driver/server_error.h"

#include <stdlib.h>
#include <string.h>

#define THRESHOLD_PREFIX "exceeds fail threshold of "

static const struct {
    const char *text;
    enum cass_server_error error;
} messages[] = {
    {"Batch too large", CASS_ERROR_BATCH_SIZE},
    {"Cannot use selection function", CASS_ERROR_ELEMENT_TIMES},
    {"Guardrail allow_filtering violated", CASS_ERROR_FILTERING},
    {"Guardrail in_select_cartesian_product violated", CASS_ERROR_IN_VALUES},
    {"Guardrail page_size violated", CASS_ERROR_PAGE_SIZE},
    {"Guardrail partition_keys_in_select violated", CASS_ERROR_IN_VALUES},
};

enum cass_server_error cass_classify_error(const char *message, uint32_t *limit)
{
    const char *at = strstr(message, THRESHOLD_PREFIX);
    const long threshold = at ? strtol(at + strlen(THRESHOLD_PREFIX), NULL, 10) : 0;
    if (limit)
        *limit = threshold > 0 && threshold <= INT32_MAX ? (uint32_t)threshold : UINT32_MAX;
    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++)
        if (strstr(message, messages[i].text))
            return messages[i].error;
    return CASS_ERROR_OTHER;
}
