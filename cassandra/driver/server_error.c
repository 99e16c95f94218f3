/* The messages by which a server's errors are recognized (server_error.h). */
#include "cassandra/driver/server_error.h"

#include <stdlib.h>
#include <string.h>

#define THRESHOLD_PREFIX "exceeds fail threshold of "

static const struct {
    const char *text;
    enum driver_server_error error;
} messages[] = {
    {"Batch too large", DRIVER_ERROR_BATCH_SIZE},
    {"Cannot use selection function", DRIVER_ERROR_ELEMENT_TIMES},
    {"Guardrail allow_filtering violated", DRIVER_ERROR_FILTERING},
    {"Guardrail in_select_cartesian_product violated", DRIVER_ERROR_IN_VALUES},
    {"Guardrail page_size violated", DRIVER_ERROR_PAGE_SIZE},
    {"Guardrail partition_keys_in_select violated", DRIVER_ERROR_IN_VALUES},
};

enum driver_server_error driver_classify_error(const char *message, uint32_t *limit)
{
    const char *at = strstr(message, THRESHOLD_PREFIX);
    const long threshold = at ? strtol(at + strlen(THRESHOLD_PREFIX), NULL, 10) : 0;
    if (limit)
        *limit = threshold > 0 && threshold <= INT32_MAX ? (uint32_t)threshold : UINT32_MAX;
    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++)
        if (strstr(message, messages[i].text))
            return messages[i].error;
    return DRIVER_ERROR_OTHER;
}
