/* The expiry and the write time of a row as a whole. */
#ifndef MODEL_ROW_TIMES_H
#define MODEL_ROW_TIMES_H

#include "model/row/row.h"

/* An expiry time is in seconds since 1970, or one of these. */
#define MODEL_EXPIRY_NEVER INT64_MAX
#define MODEL_EXPIRY_UNKNOWN 0
/* Sets *expires_s to the time at which the last live part of an encoded row expires, and
 * *writetime_us to the latest timestamp among those parts. They are MODEL_EXPIRY_UNKNOWN and
 * MODEL_TS_UNKNOWN if `encoded` is empty or was read without any times, as a row without values is
 * over cassandra://. Returns false if the row is corrupt. */
BASE_MUST bool model_row_get_times(struct base_slice encoded, int64_t *expires_s,
                                   int64_t *writetime_us);

#endif
