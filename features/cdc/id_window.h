/* The IDs of recently delivered changes, by which the reader recognizes other replicas' copies.
 *
 * The window has two generations, and forgets the older one when the newer one is full or spans
 * CDCI_ID_WINDOW_NS. It thus holds at least the IDs of that period, or the last
 * CDCI_ID_WINDOW_COUNT of them, in at most 16 MiB. A zeroed struct is empty. */
#ifndef FEATURES_CDC_ID_WINDOW_H
#define FEATURES_CDC_ID_WINDOW_H

#include "base/bytes.h"

#define CDCI_ID_WINDOW_NS UINT64_C(5000000000)
#define CDCI_ID_WINDOW_COUNT ((size_t)1 << 18)
/* How far before a cursor a reader may ask for IDs. Skipping a duplicate can put the position in a
 * log one window ahead of the merge. */
#define CDCI_RECENT_IDS_NS (2 * CDCI_ID_WINDOW_NS)

struct cdci_id_set {
    struct base_uuid *slots; /* open addressing; a zero ID is a free slot */
    size_t count, cap;
};
struct cdci_id_window {
    struct cdci_id_set newer, older;
    uint64_t start; /* the position at which `newer` began */
};

void cdci_id_window_fini(struct cdci_id_window *window);
bool cdci_id_window_has(const struct cdci_id_window *window, struct base_uuid id);
/* Adds the ID of a change at `position`. Returns NOMEM on failure. */
BASE_MUST int cdci_id_window_add(struct cdci_id_window *window, struct base_uuid id,
                                 uint64_t position);

#endif
