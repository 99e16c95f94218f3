/* Lifecycle of the anti-entropy repair subsystem. */
#include "replication/repair/repair.h"
#include "replication/repair/repair_private.h"

static int repairs_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    repl->repairs = calloc(1, sizeof *repl->repairs);
    if (!repl->repairs)
        return base_err_no_memory(err, "repair");
    repli_auto_repair_open(repl);
    return BASE_OK;
}

static void repairs_on_epoch(struct repl *repl)
{
    if (repl->repairs)
        repli_auto_repair_on_epoch(repl);
}

static void repairs_drain(struct repl *repl)
{
    if (repl->repairs)
        repli_jobs_close(repl);
}

static void repairs_close(struct repl *repl)
{
    if (!repl->repairs)
        return;
    repli_jobs_close(repl);
    repli_auto_repair_close(repl);
    free(repl->repairs);
    repl->repairs = NULL;
}

const struct repli_subsystem repli_repairs_subsystem = {
    .open = repairs_open,
    .start = repairs_on_epoch,
    .drain = repairs_drain,
    .on_epoch = repairs_on_epoch,
    .close = repairs_close,
    .handle = repli_incremental_replica_handle,
};
