/* The numbers of the last commits to each table and partition (conflict_private.h).
 *
 * They spare validation from repeating most reads. They are also all that a new owner knows about
 * the commits since a snapshot, so they are kept in a file that each owner maps. The file is not
 * synced, because no transaction survives a crash of the machine.
 *
 * Invariants:
 *  1. A commit is recorded before it is written, and a lookup never returns too low a number, even
 *     if the process is killed in the middle of an update.
 *  2. Numbers increase across owners. After an owner that has not maintained the file, they start
 *     from the clock, and `floor` makes everything count as changed. */
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "node/os/os.h"
#include "node/serial/conflict/conflict_private.h"

#define FILE_NAME "catalog/last_writes"
#define NUMBER_MAX (UINT64_C(1) << 63) /* a file with a greater number is corrupt */
enum { TABLE_BITS = 10, PARTITION_BITS = 11 };

/* A slot knows the last write of one key exactly, and a bound for all other keys that map to it. */
struct slot {
    volatile uint64_t key, number, others_number;
};

struct nodei_last_writes {
    uint64_t generation;  /* of the last owner that has maintained the file */
    uint64_t last_number; /* of the last commit */
    uint64_t floor;       /* of the last commit that may have written anything */
    /* A table's hash is the key for any write to it, and its complement for a write of all of
     * it. */
    struct slot tables[1 << TABLE_BITS];
    struct slot partitions[1 << PARTITION_BITS];
    uint64_t settled_number; /* all commits up to it have ended */
};

static void put_number(struct slot *slots, unsigned bits, uint64_t key, uint64_t number)
{
    struct slot *slot = &slots[base_hash_get_bucket(key, bits)];
    if (slot->key != key)
        slot->others_number = slot->number;
    slot->number = number;
    slot->key = key;
}

static uint64_t get_number(const struct slot *slots, unsigned bits, uint64_t key)
{
    const struct slot *slot = &slots[base_hash_get_bucket(key, bits)];
    return slot->key == key ? slot->number : slot->others_number;
}

uint64_t nodei_last_writes_add(struct nodei_conflicts *conflicts, const struct nodei_id_set *writes)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    struct nodei_last_writes *last = conflicts->last_writes;
    const uint64_t number = ++last->last_number;

    for (size_t i = 0; i < writes->count; i++) {
        const struct nodei_lock_id id = writes->ids[i];
        put_number(last->tables, TABLE_BITS, id.table, number);
        if (id.partition)
            put_number(last->partitions, PARTITION_BITS, id.table ^ id.partition, number);
        else if (id.table)
            put_number(last->tables, TABLE_BITS, ~id.table, number);
        else
            last->floor = number;
    }

    atomic_store_explicit(&conflicts->announced_number, number, memory_order_release);
    return number;
}

void nodei_last_writes_settle(struct nodei_conflicts *conflicts, uint64_t number)
{
    atomic_store_explicit(&conflicts->settled_number, number, memory_order_release);

    /* A process that only reads must change no file. */
    if (conflicts->last_writes && conflicts->last_writes->settled_number != number)
        conflicts->last_writes->settled_number = number;
}

bool nodei_last_writes_read(const char *dir, uint64_t *number)
{
    char path[NODE_PATH_LEN_MAX];
    uint64_t settled = 0;
    int fd;
    *number = 0;
    snprintf(path, sizeof path, "%s/" FILE_NAME, dir);
    const int rc = node_open_file(path, O_RDONLY, &fd, NULL);
    if (rc != BASE_OK)
        return rc == BASE_E_NOTFOUND && access(dir, F_OK) != 0;

    const bool is_read =
        pread(fd, &settled, sizeof settled, offsetof(struct nodei_last_writes, settled_number)) >
            0 &&
        pread(fd, number, sizeof *number, offsetof(struct nodei_last_writes, last_number)) > 0;
    close(fd);
    return is_read && settled == *number;
}

bool nodei_may_have_changed(const struct nodei_conflicts *conflicts, struct nodei_lock_id id,
                            uint64_t number)
{
    const struct nodei_last_writes *last = conflicts->last_writes;
    if (last->floor > number || last->last_number < number)
        return true;
    if (get_number(last->tables, TABLE_BITS, id.table) <= number)
        return false;

    return !id.partition || get_number(last->tables, TABLE_BITS, ~id.table) > number ||
           get_number(last->partitions, PARTITION_BITS, id.table ^ id.partition) > number;
}

bool nodei_last_writes_open(struct node *node, struct nodei_conflicts *conflicts)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    void *at = NULL;
    conflicts->is_mapped = !node->temporary && !node->is_secondary &&
                           nodei_map_file(node->dir, FILE_NAME, sizeof(struct nodei_last_writes),
                                          &at, NULL) == BASE_OK;
    struct nodei_last_writes *last = at;
    if (!last && !(last = calloc(1, sizeof *last)))
        return false;
    conflicts->last_writes = last;
    node->generation_copy = &last->generation;

    if (last->last_number > NUMBER_MAX)
        memset(last, 0, sizeof *last);
    if (!last->last_number || last->generation != node->identity.generation) {
        const uint64_t now_ns = (uint64_t)base_clock_wall(node_real_clock()).us * 1000;
        last->last_number = last->last_number < now_ns ? now_ns : last->last_number + 1;
        last->floor = last->last_number;
        last->generation = node->identity.generation;
    }

    atomic_store(&conflicts->announced_number, last->last_number);
    nodei_last_writes_settle(conflicts, last->last_number);
    return true;
}

void nodei_conflicts_copy_last_writes(struct node *node)
{
    struct nodei_conflicts *conflicts = node->conflicts;
    struct nodei_last_writes *copy = malloc(sizeof *copy);

    conflicts->is_copied = copy && nodei_read_file(node, FILE_NAME, copy, sizeof *copy) &&
                           copy->generation == node->identity.generation && copy->last_number &&
                           copy->last_number <= NUMBER_MAX;

    if (conflicts->is_copied) {
        *conflicts->last_writes = *copy;
        atomic_store(&conflicts->announced_number, copy->last_number);
        atomic_store(&conflicts->settled_number, copy->last_number);
    }
    free(copy);
}

void nodei_last_writes_close(struct node *node, struct nodei_conflicts *conflicts)
{
    BASE_ASSERT_LOCKED(&conflicts->mutex);

    node->generation_copy = NULL;
    if (conflicts->is_mapped)
        munmap(conflicts->last_writes, sizeof *conflicts->last_writes);
    else
        free(conflicts->last_writes);
    conflicts->last_writes = NULL;
    conflicts->is_mapped = false;
}
