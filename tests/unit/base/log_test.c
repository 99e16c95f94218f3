/* Tests per-module log levels. Without these tests, an enabled logger could stay silent or a
 * disabled one could evaluate its arguments. */
#include <stdio.h>

#include "base/log.h"
#include "tests/lib/ck.h"

#undef BASE_LOG_MODULE
#define BASE_LOG_MODULE lsm_compaction /* log as a file of lsm/compaction */

static struct base_log sink;
static struct base_err err;
static char said[2000];
static int evaluated;

static void hear(struct base_log *log, enum base_log_level level, const char *text)
{
    ck_assert_ptr_eq(log, &sink);
    snprintf(said + strlen(said), sizeof said - strlen(said), "%d %s\n", (int)level, text);
}

static int one(void)
{
    return ++evaluated;
}

static int set(const char *part, const char *level)
{
    return base_log_set(&sink, base_slice_str(part), base_slice_str(level), &err);
}

static bool traces(enum base_logger part)
{
    return base_log_is_on(&sink, part, BASE_LOG_TRACE);
}

static void setup(void)
{
    said[0] = 0;
    evaluated = 0;
    base_log_init(&sink, BASE_LOG_INFO, hear);
}

TEST_GROUP(.setup = setup);

TEST(disabled_logger_skips_arguments)
{
    base_trace(&sink, "%d", one());
    base_trace((struct base_log *)NULL, "%d", one());
    ck_assert_int_eq(evaluated, 0);
    ck_assert_str_eq(said, "");
    base_log_of(BASE_LOG_OF_lsm, &sink, BASE_LOG_INFO, "said %d", one());
    ck_ok(set("lsm.compaction", "trace"), err);
    base_trace(&sink, "said %d", one());
    ck_assert_str_eq(said, "2 said 1\n4 lsm.compaction: said 2\n");
}

TEST(submodule_inherits_module_level)
{
    char name[32];
    ck_ok(set("replication", "TRACE"), err);
    ck_assert(traces(BASE_LOG_OF_replication_gossip) && !traces(BASE_LOG_OF_lsm));
    ck_ok(set("gossip", "OFF"), err); /* submodule name without its module */
    ck_assert(!base_log_is_on(&sink, BASE_LOG_OF_replication_gossip, BASE_LOG_ERROR));
    ck_assert(traces(BASE_LOG_OF_replication_metadata));
    ck_assert_str_eq(base_log_explicit_level(&sink, BASE_LOG_OF_replication_gossip, name), "OFF");
    ck_assert_str_eq(name, "replication.gossip");
    ck_assert_ptr_null(base_log_explicit_level(&sink, BASE_LOG_OF_replication_read, name));
    ck_ok(set("replication.gossip", ""), err);
    ck_assert(traces(BASE_LOG_OF_replication_gossip));
    ck_ok(set("root", "all"), err);
    ck_assert(traces(BASE_LOG_OF_lsm_index));
    base_log_reset(&sink);
    for (int i = 0; i < BASE_LOGGER_COUNT; i++)
        ck_assert(!traces((enum base_logger)i) &&
                  base_log_is_on(&sink, (enum base_logger)i, BASE_LOG_INFO));
}

TEST(old_names_control_moved_code)
{
    static const struct {
        const char *name;
        enum base_logger logger;
    } cases[] = {
        {"node", BASE_LOG_OF_server},
        {"node", BASE_LOG_OF_server_native},
        {"node", BASE_LOG_OF_node_config},
        {"native", BASE_LOG_OF_server_native},
        {"node.core", BASE_LOG_OF_node_config},
        {"replication", BASE_LOG_OF_replication_view},
        {"replication.write", BASE_LOG_OF_replication_view},
    };
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        ck_ok(set(cases[i].name, "TRACE"), err);
        ck_assert_msg(traces(cases[i].logger) && !traces(BASE_LOG_OF_lsm), "case %zu", i);
        ck_ok(set(cases[i].name, ""), err);
        ck_assert_msg(!traces(cases[i].logger), "case %zu", i);
    }
    ck_ok(base_log_set_all(&sink, "replication.view=INFO,replication.write=TRACE", &err), err);
    ck_assert(traces(BASE_LOG_OF_replication_write) && !traces(BASE_LOG_OF_replication_view));
}

TEST(mistakes_are_explained)
{
    ck_fails(set("lsm.compactoin", "TRACE"), BASE_E_NOTFOUND, err);
    ck_assert_ptr_nonnull(strstr(err.text, "lsm.compaction"));
    ck_assert_ptr_nonnull(strstr(err.text, "server.native")); /* the list is not truncated */
    ck_fails(set("lsm", "loud"), BASE_E_INVALID, err);
    ck_fails(base_log_set_all(&sink, "lsm=DEBUG,net", &err), BASE_E_INVALID, err);
    ck_ok(base_log_set_all(&sink, "lsm=DEBUG,net=TRACE", &err), err);
    ck_assert(traces(BASE_LOG_OF_net_internode) && !traces(BASE_LOG_OF_lsm));
}
