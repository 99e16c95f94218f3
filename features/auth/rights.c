/* Keeps the rights of principals up to date. A principal is one login of a role. See rights.h and
 * docs/design/access.md.
 *
 * All principals of one role share a authi_role_state. The role is read again when half of
 * roles_validity has passed, so requests normally find current rights and do not wait. A read is
 * conclusive if it must have seen every write that reached a quorum. Under CassandraAuthorizer each
 * read goes on to the roles that the role inherits and to their grants, and the shorter of
 * roles_validity and permissions_validity applies.
 *
 * Invariants:
 *  1. A state exists only while it has principals, waiters or a read in progress. The limits on
 *     connections and dashboard sessions therefore bound the number of states.
 *  2. A state has at most one read in progress, and only its timer starts one. No callback can
 *     therefore run from inside a call by the holder of a principal.
 *  3. A principal is a superuser only if the latest read of its role was conclusive.
 *  4. Grants come only from conclusive reads or, if those fail, from reads at LOCAL_QUORUM
 *     (docs/design/regions.md). A request never uses grants that were read more than
 *     permissions_validity before it arrived, or before this node changed them. */
#include "features/auth/rights.h"

#include <stdio.h>
#include <string.h>

#include "base/consistency.h"
#include "base/log.h"
#include "features/auth/auth_private.h"

/* The shortest interval of background reads, and the longest after an inconclusive one. */
#define REFRESH_NS_MIN UINT64_C(250000000)
#define RETRY_NS_MAX UINT64_C(1000000000)
/* A role's denied requests cause one read in this interval on average, and this many in a burst. */
#define DENIAL_INTERVAL_NS UINT64_C(100000000)
#define DENIAL_BURST 20
#define NEVER UINT64_MAX

struct authi_role_state {
    struct node *node;
    LIST_ENTRY(authi_role_state) link;
    char name[AUTH_ROLE_LEN_MAX + 1];
    /* The outcome of the latest read. A failed read leaves `role` as it was. */
    int rc;
    struct base_err err;
    struct authi_role role;
    bool is_confirmed;           /* the read succeeded and was conclusive */
    uint64_t expires_ns;         /* requests that arrive later must wait; 0 if all must */
    struct authi_grants *grants; /* NULL if they are unknown or the authorizer needs none */
    uint64_t grants_expire_ns;
    bool may_keep_grants;     /* this node has not changed them, so they outlast a failed read */
    bool has_grants_failed;   /* the latest read yielded no grants, so `grants` is older or NULL */
    uint64_t denials_paid_ns; /* when the reads after denials will have been paid off */
    LIST_HEAD(, auth_principal) principals;
    struct auth_role_wait *waiters;
    struct net_timer timer; /* starts the next read */
    struct authi_lookup lookup;
    struct authi_directory_read grants_read;
    uint64_t started_ns; /* of the latest read, whether it has ended or not */
    bool is_reading;     /* this includes the notifications that follow the read */
    /* When this node first changed the role after `started_ns`, or NEVER. Requests that arrived
     * earlier need not see the change, so a stream of changes cannot keep them waiting. */
    uint64_t outdated_ns;
};

static uint64_t get_now_ns(const struct node *node)
{
    return net_loop_now(node->cluster->loop).ns;
}

/* Returns how long the result of a read may be used. */
static uint64_t get_validity_ns(const struct node *node)
{
    const struct node_settings *s = &node->settings;
    return node_auth_has_permissions(node) && s->permissions_validity_ns < s->roles_validity_ns
               ? s->permissions_validity_ns
               : s->roles_validity_ns;
}

/* Rights. */

/* Returns true if the login is no longer valid: the role cannot log in, has been dropped or
 * disabled since the login, or has changed the password that the login depends on. */
static bool has_ended(const struct auth_principal *principal, const struct authi_role *role)
{
    /* A change of `login_since_us`, the write time of can_login, normally means that the role was
     * dropped or disabled since the last read. The exception is the default superuser, which has no
     * row at first. Its first ALTER creates the row and so writes can_login, which must not end its
     * logins. */
    return !role->can_login ||
           (principal->login_since_us != AUTHI_LOGIN_SINCE_NO_ROW &&
            principal->login_since_us != role->login_since_us) ||
           (principal->ends_with_password && strcmp(principal->hash, role->hash) != 0);
}

static enum auth_rights decide_rights(const struct auth_principal *principal,
                                      const struct authi_role_state *state)
{
    if (has_ended(principal, &state->role))
        return AUTH_RIGHTS_NONE;
    if (state->role.is_superuser)
        return state->is_confirmed ? AUTH_RIGHTS_SUPERUSER : AUTH_RIGHTS_UNCONFIRMED;
    if (!state->grants || !state->grants->is_superuser)
        return AUTH_RIGHTS_ORDINARY;
    return state->is_confirmed && !state->has_grants_failed ? AUTH_RIGHTS_SUPERUSER
                                                            : AUTH_RIGHTS_UNCONFIRMED;
}

static void set_principal_grants(struct auth_principal *principal,
                                 const struct authi_grants *grants)
{
    pthread_mutex_lock(&principal->grants_lock);
    principal->grants = grants;
    pthread_mutex_unlock(&principal->grants_lock);
}

static void detach_principal(struct auth_principal *principal)
{
    set_principal_grants(principal, NULL);
    BASE_ASSERT(principal->state);
    LIST_REMOVE(principal, link);
    principal->state = NULL;
}

/* Recomputes the rights of the role's principals, and detaches and notifies those whose login has
 * ended. */
static void update_principals(struct authi_role_state *state)
{
    for (struct auth_principal *principal = LIST_FIRST(&state->principals), *next; principal;
         principal = next) {
        next = LIST_NEXT(principal, link);
        principal->rights = decide_rights(principal, state);
        if (principal->rights != AUTH_RIGHTS_NONE) {
            principal->login_since_us = state->role.login_since_us;
            set_principal_grants(principal, state->grants);
            continue;
        }
        detach_principal(principal);
        if (principal->ended)
            principal->ended(principal->ctx);
    }
}

enum auth_rights auth_principal_get_rights(const struct auth_principal *principal)
{
    return principal ? atomic_load(&principal->rights) : AUTH_RIGHTS_SUPERUSER;
}

int auth_principal_check(const struct auth_principal *principal, enum auth_rights needed,
                         struct base_err *err)
{
    const enum auth_rights rights = auth_principal_get_rights(principal);
    BASE_ASSERT(needed == AUTH_RIGHTS_ORDINARY || needed == AUTH_RIGHTS_SUPERUSER);
    if (rights >= needed)
        return BASE_OK;

    if (rights == AUTH_RIGHTS_NONE)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "the login of role %s has ended because the role was dropped or "
                            "changed; log in again",
                            principal->role);
    if (rights == AUTH_RIGHTS_UNCONFIRMED)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "role %s cannot act as a superuser while too few replicas of "
                            "system_auth respond; try again later, or use the node's token",
                            principal->role);
    return base_err_set(
        err, BASE_E_UNAUTHORIZED,
        "role %s is not a superuser; log in as a superuser, or use the node's token",
        principal->role);
}

/* Reading. */

/* Arms the timer for the next read, or frees the state if it has no principals or waiters. */
static void schedule_or_free(struct authi_role_state *state)
{
    struct net_loop *loop = state->node->cluster->loop;
    if (state->is_reading)
        return;

    if (LIST_EMPTY(&state->principals) && !state->waiters) {
        net_loop_disarm(loop, &state->timer);
        LIST_REMOVE(state, link);
        authi_grants_free(state->grants);
        explicit_bzero(state, sizeof *state);
        free(state);
        return;
    }

    uint64_t interval_ns = get_validity_ns(state->node) / 2;
    if (interval_ns < REFRESH_NS_MIN)
        interval_ns = REFRESH_NS_MIN;
    if (interval_ns > RETRY_NS_MAX && (!state->is_confirmed || state->has_grants_failed))
        interval_ns = RETRY_NS_MAX;
    const uint64_t now_ns = get_now_ns(state->node), age_ns = now_ns - state->started_ns;
    const bool is_due = state->waiters || state->outdated_ns != NEVER || age_ns >= interval_ns;

    /* Leave the timer alone if it is already due. Arming it again would postpone it to a later loop
     * iteration, so a new waiter in every iteration could keep the read from ever starting. */
    if (!state->timer.armed || state->timer.entry.due_ns > now_ns)
        net_loop_arm(loop, &state->timer, is_due ? 0 : interval_ns - age_ns);
}

/* Ends the waits that the latest read satisfies, oldest first. After a conclusive read, a waiter
 * keeps waiting if that read began too early for it, or before a change by this node that it must
 * see. The same holds for a local read that has yielded grants. Any other read (`is_usable` is
 * false) ends all waits, because another one is unlikely to do better. */
static void wake_waiters(struct authi_role_state *state, bool is_usable)
{
    struct auth_role_wait *oldest_first = NULL, *wait;
    while ((wait = state->waiters)) {
        state->waiters = wait->next;
        wait->next = oldest_first;
        oldest_first = wait;
    }

    while ((wait = oldest_first)) {
        oldest_first = wait->next;
        if (is_usable &&
            (state->outdated_ns <= wait->arrived_ns || state->lookup.read_ns < wait->since_ns)) {
            wait->next = state->waiters;
            state->waiters = wait;
        } else {
            wait->is_waiting = false;
            wait->done(wait);
        }
    }
}

/* Makes the requests that arrive from `since_ns` on wait for the next read. */
static void mark_outdated(struct authi_role_state *state, uint64_t since_ns)
{
    state->may_keep_grants = false;
    if (since_ns < state->outdated_ns)
        state->outdated_ns = since_ns;
    if (since_ns <= state->expires_ns)
        state->expires_ns = since_ns ? since_ns - 1 : 0;
}

/* Chooses the grants to use from now on. `fresh` are those that the read has yielded, or NULL if it
 * failed with the message `cause`. Old grants remain until they expire or are known to be wrong.
 * Those of a superuser also outlast a local read, which yields only its explicit grants. */
static void choose_grants(struct authi_role_state *state, struct authi_grants *fresh,
                          bool has_role_changed, const char *cause)
{
    struct node *node = state->node;
    const bool was_denying = state->has_grants_failed && !state->grants;
    const bool may_keep = state->grants && !has_role_changed && state->may_keep_grants &&
                          get_now_ns(node) < state->grants_expire_ns;
    if (fresh && fresh->is_local && fresh->is_superuser && may_keep && !state->grants->is_local) {
        authi_grants_free(fresh);
        fresh = NULL;
    }

    state->has_grants_failed = !fresh;
    if (fresh) {
        state->grants_expire_ns = state->lookup.read_ns + node->settings.permissions_validity_ns;
        state->may_keep_grants = state->outdated_ns == NEVER;
    }
    if (fresh || !may_keep)
        state->grants = fresh;

    if (!state->grants && !was_denying && !LIST_EMPTY(&state->principals) && cause)
        base_log_of(BASE_LOG_OF_node, node->log, BASE_LOG_WARN,
                    "role %s is denied access, because its permissions cannot be read: %s",
                    state->name, cause);
    if (state->grants && state->grants_expire_ns < state->expires_ns)
        state->expires_ns = state->grants_expire_ns;
}

/* Stores the result of a read of the role, updates the principals' rights, wakes the waiters and
 * schedules the next read. May free the state. `grants` and `cause` are as for choose_grants(). */
static void finish_read(struct authi_role_state *state, struct authi_grants *grants,
                        const char *cause)
{
    const struct authi_lookup *lookup = &state->lookup;
    struct authi_grants *old_grants = state->grants;
    const bool has_role_changed =
        lookup->rc == BASE_OK && (lookup->role.login_since_us != state->role.login_since_us ||
                                  lookup->role.is_superuser != state->role.is_superuser);
    BASE_ASSERT(state->is_reading);

    authi_lookup_end(&state->lookup);
    state->rc = lookup->rc;
    state->err = lookup->err;
    const bool is_local = grants && grants->is_local,
               is_usable = lookup->rc == BASE_OK && (lookup->is_conclusive || is_local) &&
                           !authi_get_state(state->node->cluster)->closing;
    state->is_confirmed = is_usable && !is_local;
    if (lookup->rc == BASE_OK)
        state->role = lookup->role;

    if (!state->is_confirmed)
        state->expires_ns = UINT64_MAX; /* Requests do not wait for unreachable replicas. */
    else
        state->expires_ns = lookup->read_ns + state->node->settings.roles_validity_ns;
    if (is_usable && state->outdated_ns != NEVER)
        mark_outdated(state, state->outdated_ns);

    if (node_auth_has_permissions(state->node))
        choose_grants(state, grants, has_role_changed, cause);
    update_principals(state);
    if (old_grants != state->grants)
        authi_grants_free(old_grants);

    wake_waiters(state, is_usable);
    state->is_reading = false;
    authi_get_state(state->node->cluster)->users--;
    schedule_or_free(state);
}

static void on_grants_read(struct authi_directory_read *read)
{
    struct authi_role_state *state = BASE_CONTAINER(read, struct authi_role_state, grants_read);
    struct authi_grants *grants =
        read->rc == BASE_OK ? authi_grants_new(&read->directory, state->name) : NULL;
    const char *cause = read->rc == BASE_OK ? base_err_describe(BASE_E_NOMEM) : read->err.text;
    if (grants)
        grants->is_local = read->consistency == BASE_CL_LOCAL_QUORUM;

    authi_directory_fini(&read->directory);
    finish_read(state, grants, cause);
}

static void on_role_read(struct authi_lookup *lookup)
{
    struct authi_role_state *state = BASE_CONTAINER(lookup, struct authi_role_state, lookup);
    struct authi_directory_read *read = &state->grants_read;
    const bool is_local = lookup->read_consistency == BASE_CL_LOCAL_QUORUM;

    if (!node_auth_has_permissions(state->node) || lookup->rc != BASE_OK ||
        !(lookup->is_conclusive || (is_local && lookup->role.can_login))) {
        finish_read(state, NULL,
                    lookup->rc == BASE_OK ? "too few replicas of system_auth respond"
                                          : lookup->err.text);
    } else if (!is_local && (lookup->role.is_superuser || !lookup->role.can_login)) {
        /* Grants do not matter. */
        struct authi_grants *grants = authi_grants_new(&read->directory, state->name);
        if (grants)
            grants->is_superuser = lookup->role.is_superuser;
        finish_read(state, grants, NULL);
    } else {
        read->names[0] = base_slice_str(state->name);
        read->name_count = 1;
        read->first_row = lookup->row;
        read->first_grants = lookup->has_grants ? &lookup->grants_query : NULL;
        read->follows_memberships = read->reads_grants = true;
        read->login_consistency =
            lookup->read_consistency == BASE_CL_ALL ? BASE_CL_QUORUM : lookup->read_consistency;
        read->done = on_grants_read;
        if (authi_directory_read_start(read, state->node) == CQL_DONE)
            on_grants_read(read);
    }
}

static void start_read(struct net_timer *timer)
{
    struct authi_role_state *state = BASE_CONTAINER(timer, struct authi_role_state, timer);
    BASE_ASSERT(!state->is_reading);
    state->is_reading = true;
    state->outdated_ns = NEVER;
    state->started_ns = get_now_ns(state->node);
    authi_get_state(state->node->cluster)->users++;
    state->lookup.done = on_role_read;
    state->lookup.keeps_row = true;
    if (authi_lookup_start(&state->lookup, state->node, state->name) == CQL_DONE)
        on_role_read(&state->lookup);
}

/* Waits for a read that began at most `age_ns_max` before `arrived_ns`. */
static void add_waiter(struct authi_role_state *state, uint64_t arrived_ns, uint64_t age_ns_max,
                       struct auth_role_wait *wait)
{
    BASE_ASSERT(!wait->is_waiting);
    wait->is_waiting = true;
    wait->arrived_ns = arrived_ns;
    wait->since_ns = arrived_ns > age_ns_max ? arrived_ns - age_ns_max : 0;
    wait->next = state->waiters;
    state->waiters = wait;
    schedule_or_free(state);
}

bool auth_principal_is_current(const struct auth_principal *principal, uint64_t arrived_ns)
{
    return !principal || !principal->state || arrived_ns <= principal->state->expires_ns;
}

void auth_principal_await(struct auth_principal *principal, uint64_t arrived_ns,
                          struct auth_role_wait *wait)
{
    struct authi_role_state *state = principal->state;
    add_waiter(state, arrived_ns, get_validity_ns(state->node), wait);
}

enum cql_progress authi_principal_refresh(const struct auth_principal *principal,
                                          struct auth_role_wait *wait)
{
    if (!principal || !principal->state)
        return CQL_DONE;
    add_waiter(principal->state, get_now_ns(principal->state->node), 0, wait);
    return CQL_PENDING;
}

enum cql_progress authi_principal_refresh_after_denial(const struct auth_principal *principal,
                                                       struct auth_role_wait *wait)
{
    struct authi_role_state *state = principal ? principal->state : NULL;
    if (!state || !state->is_confirmed || state->has_grants_failed)
        return CQL_DONE;
    const uint64_t now_ns = get_now_ns(state->node);
    if (state->denials_paid_ns < now_ns)
        state->denials_paid_ns = now_ns;
    if (!state->waiters || state->is_reading) { /* Otherwise the wait costs no additional read. */
        if (state->denials_paid_ns - now_ns >= DENIAL_BURST * DENIAL_INTERVAL_NS)
            return CQL_DONE;
        state->denials_paid_ns += DENIAL_INTERVAL_NS;
    }
    return authi_principal_refresh(principal, wait);
}

/* States. */

static struct authi_role_state *find_state(struct authi_state *auth, const char *name)
{
    struct authi_role_state *state = LIST_FIRST(&auth->states);
    while (state && strcmp(state->name, name) != 0)
        state = LIST_NEXT(state, link);
    return state;
}

int authi_role_state_open(struct node *node, const char *name, struct auth_role_wait *wait,
                          struct authi_role_state **out)
{
    struct authi_state *auth = authi_get_state(node->cluster);
    struct authi_role_state *state = find_state(auth, name);
    const uint64_t now_ns = get_now_ns(node);
    *out = NULL;

    if (auth->closing)
        return BASE_E_CLOSED;
    if (!state) {
        state = calloc(1, sizeof *state);
        if (!state)
            return BASE_E_NOMEM;
        snprintf(state->name, sizeof state->name, "%s", name);
        state->node = node;
        state->outdated_ns = NEVER;
        state->timer.fired = start_read;
        LIST_INSERT_HEAD(&auth->states, state, link);
    }

    if (!state->is_confirmed || now_ns > state->expires_ns)
        add_waiter(state, now_ns, get_validity_ns(node), wait);
    *out = state;
    return BASE_OK;
}

/* Returns true if the role is `name`, inherits it, or does so in the read in progress. */
static bool depends_on(const struct authi_role_state *state, struct base_slice name)
{
    return base_slice_equal(base_slice_str(state->name), name) ||
           (state->grants && authi_directory_find(&state->grants->directory, name)) ||
           authi_directory_read_includes(&state->grants_read, name);
}

void authi_role_invalidate(struct node *node, struct base_slice name)
{
    const struct authi_state *auth = authi_get_state(node->cluster);
    for (struct authi_role_state *state = LIST_FIRST(&auth->states), *next; state; state = next) {
        next = LIST_NEXT(state, link);
        if (!depends_on(state, name))
            continue;
        mark_outdated(state, get_now_ns(node));
        schedule_or_free(state);
    }
}

void authi_role_states_stop(struct authi_state *auth)
{
    BASE_ASSERT(auth->closing);
    for (struct authi_role_state *state = LIST_FIRST(&auth->states), *next; state; state = next) {
        const bool was_reading = state->is_reading;
        state->rc = base_err_set(&state->err, BASE_E_CLOSED, "the node is stopping");
        state->is_confirmed = false;
        state->is_reading = true; /* The callbacks must not free the state. */
        update_principals(state);
        while (!LIST_EMPTY(&state->principals))
            detach_principal(LIST_FIRST(&state->principals));
        wake_waiters(state, false);
        state->is_reading = was_reading;
        next = LIST_NEXT(state, link);
        schedule_or_free(state);
    }
}

/* Principals. */

int authi_principal_new(struct authi_role_state *state, struct authi_role *role,
                        struct auth_principal **out, struct base_err *err)
{
    *out = NULL;
    if (state->rc != BASE_OK)
        return base_err_set(err, state->rc, "%s", state->err.text);

    struct auth_principal *principal = calloc(1, sizeof *principal);
    if (!principal)
        return base_err_no_memory(err, "login");

    *role = state->role;
    memcpy(principal->role, state->name, sizeof principal->role);
    memcpy(principal->hash, role->hash, sizeof principal->hash);
    principal->refs = 1;
    principal->needs_grants = node_auth_has_permissions(state->node);
    principal->loop_thread = state->node->cluster->thread;
    pthread_mutex_init(&principal->grants_lock, NULL);
    principal->ends_with_password = true;
    principal->login_since_us = role->login_since_us;

    principal->rights = decide_rights(principal, state);
    if (principal->rights != AUTH_RIGHTS_NONE) {
        principal->grants = state->grants;
        principal->state = state;
        LIST_INSERT_HEAD(&state->principals, principal, link);
    }
    *out = principal;
    return BASE_OK;
}

struct auth_principal *auth_principal_acquire(struct auth_principal *principal)
{
    principal->refs++;
    return principal;
}

void auth_principal_release(struct auth_principal *principal)
{
    if (!principal)
        return;
    BASE_ASSERT(principal->refs > 0);
    if (--principal->refs > 0)
        return;
    struct authi_role_state *state = principal->state;
    if (state) {
        detach_principal(principal);
        schedule_or_free(state);
    }
    pthread_mutex_destroy(&principal->grants_lock);
    explicit_bzero(principal, sizeof *principal);
    free(principal);
}
