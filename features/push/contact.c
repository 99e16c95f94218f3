/* Notices that a cluster's clock was set, or that its table was restored or replaced
 * (contact.h). */
#include "features/push/contact.h"

#include "base/checksum.h"
#include "cql/modify/rows.h"

#define STEP_MIN_US (60 * PUSHI_SECOND_US) /* a smaller change of a clock is not a step */
#define DRIFT_DIVISOR 1000                 /* no clock drifts by more than one part in this many */
#define AHEAD_MAX_US (CQL_ROWS_AHEAD_MAX_S * PUSHI_SECOND_US)

/* Dates the entries before `end` after `time_us`, whenever they were committed. */
static void date_on_arrival(struct pushi_state *state, int64_t end, int64_t time_us)
{
    state->arrival_end = end;
    if (state->calendar.floor_us < time_us)
        state->calendar.floor_us = time_us;
}

/* Gives up the dates that a fast clock of the cluster has caused, because its table lacks them.
 * Returns true if there were any. */
static bool lower_floor(struct pushi_state *state, int64_t time_us)
{
    if (state->calendar.floor_us <= time_us + AHEAD_MAX_US)
        return false;

    state->calendar.floor_us = state->calendar.raised.date_max_us = time_us + 1;
    state->deletions_start = state->deletions_end;
    state->kept_date_count = -1; /* The collection lowers the records. */
    return true;
}

/* The clock. */

static bool do_clocks_agree(const struct pushi_reading *reading)
{
    return llabs(reading->cluster_us - reading->clocks.wall_us) < STEP_MIN_US;
}

/* Returns how far the cluster's clock has been set between two readings, or 0. Across a reboot of
 * the device, only a step backwards can be recognized. */
static int64_t measure_step(const struct pushi_reading *before, const struct pushi_reading *now)
{
    const int64_t advance_us = now->cluster_us - before->cluster_us;
    const int64_t elapsed_us = now->clocks.uptime_us - before->clocks.uptime_us;
    if (!now->clocks.boot || now->clocks.boot != before->clocks.boot || elapsed_us < 0)
        return advance_us < -STEP_MIN_US ? advance_us : 0;

    const int64_t step_us = advance_us - elapsed_us;
    return llabs(step_us) > STEP_MIN_US + elapsed_us / DRIFT_DIVISOR ? step_us : 0;
}

static void shift_time(int64_t *time_us, int64_t step_us)
{
    if (*time_us)
        *time_us += step_us;
}

/* A step towards the device's clock is a correction, and a step away from it is a fault. */
static int accept_clock(struct pushi_state *state, const struct push_contact *contact,
                        const struct pushi_reading *now, int64_t end, struct base_err *err)
{
    struct pushi_reading *last = &state->calendar.current;
    if (now->cluster_us < PUSHI_EARLIEST_US)
        return base_err_set(err, BASE_E_INVALID, "the cluster's clock is wrong; correct it");

    /* The uptime of a virtual machine stops while that is paused, which looks like a step forwards.
     * Such a step therefore counts only if it makes the wall clocks agree or disagree. */
    const int64_t step_us = measure_step(last, now);
    if (!step_us || (step_us > 0 && do_clocks_agree(last) == do_clocks_agree(now)))
        return BASE_OK;
    if (!do_clocks_agree(now))
        return base_err_set(err, BASE_E_INVALID,
                            "the cluster's clock has jumped since the last pass, and differs from "
                            "this machine's; correct the wrong one, and passes will continue");

    /* A step of an unfinished round may have arrived with dates of the fast clock. A server with
     * receipts reports that itself. */
    if (step_us < 0 && state->acked < state->round_end && !contact->has_receipts)
        date_on_arrival(state, end, last->cluster_us + PUSHI_TOLERANCE_US);
    if (!state->sent_rows && contact->has_receipts)
        lower_floor(state, contact->response.write_us);

    shift_time(&last->cluster_us, step_us);
    shift_time(&last->since_us, step_us);
    shift_time(&state->last_sent_us, step_us);
    shift_time(&state->adopted_us, step_us);
    shift_time(&state->calendar.previous.cluster_us, step_us);
    shift_time(&state->calendar.previous.since_us, step_us);
    for (size_t i = 0; i < PUSHI_MARKS_MAX; i++)
        shift_time(&state->marks[i].cluster_us, step_us);
    state->freed_upto_us = 0;
    state->cluster_steps_s += step_us / PUSHI_SECOND_US;

    /* The values that were sent to a slow cluster now expire early there. */
    state->needs_resend |= step_us > 0 && state->sent_rows;
    return BASE_OK;
}

/* The table. */

/* Continues with a table that may lack the rows of earlier passes, or have them with other write
 * times. Only the operator knows which. */
static int accept_other_table(struct pushi_state *state, const struct push_contact *contact,
                              int64_t end, const struct push_options *options, struct base_err *err)
{
    const int64_t oldest_us = contact->response.oldest_us;
    const bool is_all_newer =
        oldest_us > state->last_sent_us && oldest_us > state->calendar.floor_us;
    /* Other devices may have added old rows to a copy, which would still defeat a backlog. */
    const bool is_backlog_at_risk =
        state->acked < end && contact->response.median_us > state->last_sent_us;

    if (!options->resends && !options->adopts)
        return base_err_set(err, BASE_E_INVALID, PUSH_OTHER_TABLE_MESSAGE);
    if (!options->adopts && !options->is_confirmed && (is_all_newer || is_backlog_at_risk))
        return base_err_set(
            err, BASE_E_INVALID,
            "the cluster's rows have new write times; if they were copied, as by INSERT … SELECT, "
            "they would defeat the unsent changes, so pass --adopt instead; if the table was only "
            "restored or emptied, add --yes");
    if (options->adopts && state->rejected_rows)
        return base_err_set(
            err, BASE_E_INVALID,
            "the rows that are set aside would lose against an adopted table; write "
            "them again, and add --discard-rejected");

    /* A restore has given such rows its own time, against which the resent ones lose. */
    if (lower_floor(state, contact->response.write_us) && oldest_us && options->resends)
        state->is_in_doubt = true;
    state->needs_resend = options->resends;
    if (!options->adopts)
        return BASE_OK;

    /* Only a copy that follows the last acknowledgment can have all that was sent. */
    state->is_in_doubt |=
        contact->response.has_gone_back || (oldest_us && (!is_all_newer || options->resends));
    state->is_adopted = !options->is_confirmed;
    state->adopted_us = contact->response.write_us;
    date_on_arrival(state, end, contact->response.write_us);
    return BASE_OK;
}

int pushi_accept_contact(struct pushi_state *state, const struct push_contact *contact,
                         const struct pushi_reading *reading, int64_t end,
                         const struct push_options *options, struct base_err *err)
{
    BASE_TRY(accept_clock(state, contact, reading, end, err));
    if (options->is_confirmed)
        state->is_adopted = state->is_in_doubt = false;

    const int64_t hash =
        (int64_t)(base_checksum(&contact->table_id, sizeof contact->table_id) >> 5);
    if (state->target_hash && (hash != state->target_hash || contact->response.is_lost))
        BASE_TRY(accept_other_table(state, contact, end, options, err));
    else /* A loss now concerns the table that this one has replaced. */
        state->is_in_doubt |= contact->response.is_lost;

    /* The cluster may have rebuilt its table before the first contact. */
    if (!state->target_hash && options->adopts)
        date_on_arrival(state, end, contact->response.write_us);
    state->target_hash = hash;
    state->receipt = contact->response.receipt;
    if (!contact->has_receipts && state->receipt.issuer && (options->resends || options->adopts))
        state->receipt = (struct push_receipt){.sequence = contact->now_us / 1000};
    state->is_copy_backdated |= options->adopts && state->needs_copy;

    /* A cluster whose clock was fast dates its own writes ahead, and true times would lose. */
    if (contact->response.write_us > reading->cluster_us + STEP_MIN_US)
        date_on_arrival(state, end, contact->response.write_us);
    return BASE_OK;
}
