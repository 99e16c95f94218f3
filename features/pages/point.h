/* The text with which a user selects a past commit (docs/history.md). */
#ifndef FEATURES_PAGES_POINT_H
#define FEATURES_PAGES_POINT_H

#include "features/pages/protocol/protocol.h"

/* Parses a commit's number or a time, of which exactly one must be NULL. A time has the form
 * [YYYY-MM-DD] [HH:MM[:SS[.FFFFFF]] [ZONE]], and defaults to today, midnight and the local zone.
 * Returns INVALID for other text, and for a local time that does not occur exactly once. */
BASE_MUST int pages_parse_point(const char *commit, const char *at, struct pages_point *out,
                                struct base_err *err);

#endif
