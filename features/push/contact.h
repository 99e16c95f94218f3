/* Compares what a target reports at the start of a pass with what earlier passes have seen: its
 * clock, and the history of its table. Private to features/push/. */
#ifndef FEATURES_PUSH_CONTACT_H
#define FEATURES_PUSH_CONTACT_H

#include "features/push/device.h"
#include "features/push/push.h"

/* Adapts *state to `contact`, which was made at `reading`, when the backlog ended at the position
 * `end`. The function does no I/O. Returns INVALID, with a remedy, if the pass must not continue
 * with these options; the caller then discards *state. */
BASE_MUST int pushi_accept_contact(struct pushi_state *state, const struct push_contact *contact,
                                   const struct pushi_reading *reading, int64_t end,
                                   const struct push_options *options, struct base_err *err);

#endif
