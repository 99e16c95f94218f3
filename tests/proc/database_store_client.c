/* Calls a store (features/pages/store.h) for database_store_test.
 *
 *   database_store_client URL/KEYSPACE [unchecked]
 *
 * Each line of the input is a call. Its line of output has the rows as KEY=DATA, and then "ok" or
 * "error" with the description of the code and the message. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "features/pages/store.h"
#include "node/client.h"
#include "node/query/keyspace.h"
#include "server/server.h"

static uint8_t block[2 << 20];

static void print_row(void *ctx, unsigned slot, struct base_slice data)
{
    (void)ctx;
    printf("%u=%.*s ", slot, BASE_SLICE_ARG(data));
}

static void print_object(void *ctx, const struct pages_object *object)
{
    (void)ctx;
    const bool is_intact = base_slice_equal(object->data, base_slice(block, object->data.len));
    printf("%" PRIu64 "=%s ", object->ref.chunk, is_intact ? "intact" : "wrong");
}

/* Returns the next word. A missing word and "-" are empty. */
static const char *take_word(void)
{
    const char *word = strtok(NULL, " \n");
    return word && strcmp(word, "-") != 0 ? word : "";
}

static unsigned take_number(void)
{
    return (unsigned)atoi(take_word());
}

/* Runs COMMAND FIRST_CHUNK CHUNKS OBJECTS_PER_CHUNK [SIZE or REPLICA]. */
static int call_with_objects(struct pages_store *store, const char *command, struct base_err *err)
{
    static struct model_db_ref refs[PAGES_BATCH_MAX];
    static struct pages_object objects[PAGES_BATCH_MAX];
    const unsigned first = take_number(), chunks = take_number(), width = take_number(),
                   last = take_number(), count = chunks * width;
    for (unsigned i = 0; i < count; i++) {
        refs[i] =
            (struct model_db_ref){first + i / width, i % width * UINT64_C(0x9e3779b97f4a7c15)};
        objects[i] = (struct pages_object){refs[i], {block, last ? last : 4096}};
    }

    if (strcmp(command, "put") == 0)
        return store->ops->put(store, objects, count, err);
    if (strcmp(command, "delete") == 0)
        return store->ops->delete_objects(store, refs, count, err);
    if (strcmp(command, "sweep") == 0)
        return store->ops->delete_chunks(store, first, chunks, err);
    return store->ops->fetch(
        store, &(struct pages_fetch){refs, count, last, print_object, NULL, false}, err);
}

static int call(struct pages_store *store, const char *command, struct base_err *err)
{
    if (strcmp(command, "prepare") == 0)
        return store->ops->prepare_write(store, err);

    if (strcmp(command, "head") == 0) {
        const unsigned registers = take_number(), slot = take_number(), count = take_number();
        const struct pages_head_read read = {registers,     slot,      count,
                                             take_number(), print_row, NULL};
        return store->ops->read_head(store, &read, err);
    }

    if (strcmp(command, "swap") == 0) {
        struct pages_swap swap = {.slot = take_number()};
        swap.expected = base_slice_str(take_word());
        swap.data = base_slice_str(take_word());
        swap.log_slot = take_number();
        swap.log_data = base_slice_str(take_word());
        return store->ops->swap(store, &swap, err);
    }

    if (strcmp(command, "time") == 0) {
        uint64_t now_ms;
        BASE_TRY(store->ops->get_time(store, &now_ms, err));
        printf("%" PRIu64 " ", now_ms);
    } else if (strcmp(command, "replicas") == 0) {
        printf("%u ", store->ops->count_replicas(store));
    } else if (strcmp(command, "fork") != 0) {
        return call_with_objects(store, command, err);
    } else if (fork() > 0) { /* The child continues. */
        wait(NULL);
        _exit(0);
    }
    return BASE_OK;
}

int main(int argc, char **argv)
{
    struct base_err err = {0};
    struct node_location location;
    struct pages_store_config config = {.skips_durability_check = argc > 2};
    const struct node_config node_config = {
        .dir = location.url,
        .location = &location,
        .features = &server_features,
        .credentials = {.secret_file = getenv("SECRET_FILE"), .uses_environment = true}};
    struct pages_store *store;
    if (node_location_parse_with_keyspace(base_slice_str(argv[1]), &location, config.keyspace,
                                          &err) ||
        node_open(&node_config, &config.node, &err) || pages_store_open(&config, &store, &err)) {
        printf("error %s\n", err.text);
        return 1;
    }

    for (size_t i = 0; i < sizeof block; i++)
        block[i] = (uint8_t)rand();

    static char line[1 << 17];
    while (fgets(line, sizeof line, stdin)) {
        base_err_clear(&err);
        const int rc = call(store, strtok(line, " \n"), &err);
        if (rc == BASE_OK)
            puts("ok");
        else
            printf("error %s: %s\n", base_err_describe(rc), err.text);
        fflush(stdout);
    }

    pages_store_close(store);
    node_release(config.node);
    return 0;
}
