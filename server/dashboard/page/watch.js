/* The page's model of the cluster: the members according to gossip, and each member's requests and
 * latencies. Polling stops while the page is hidden. If the node does not respond, polling backs off
 * and the last known state is kept. */
import { get } from './api.js';
import { combine, intervals, points } from './history.js';
import { between, merge, percentile, total, without } from './latencies.js';

const INTERVAL_MS = 2000;
const BACKUP_INTERVAL_MS = 30000;
const PAUSE_MS_MAX = 15000;
/* The number of members polled at a time. Larger clusters are polled in rotation. */
export const POLLS_PER_INTERVAL = 20;
/* A browser opens six connections to a host. askMembers() leaves some of them for polling. */
const CONCURRENT_REQUESTS = 4;
/* A history that starts this much later than the cluster's is reported as incomplete. */
const LATE_START_S = 15;
/* The maximum number of points in a history. */
const POINTS_MAX = 450;
const KINDS = ['read', 'write', 'range', 'cas_write'];

export const cluster = {
    name: '',
    epoch: 0,
    nodes: [],
    ring: [],
    repairWaitsFor: [],
    warnings: [],
    /* address → that member's latest {reads, writes, errors, p50, p99 …}. SQL clients over http://
     * coordinate their own requests and only report them to a member, so `own` leaves them out. */
    requests: new Map(),
    /* The combined history of all responding members, and each member's history by address. */
    history: newHistory(),
    histories: new Map(),
    /* The members that the combined history lacks, at least in part, before the time `until`. */
    unrecorded: { addresses: [], until: 0 },
    /* The member that the open view shows. It is included in every poll. */
    watched: '',
    /* When the serving node stopped responding (0 while it responds), and the error. */
    silentSince: 0,
    problem: '',
};

const listeners = new Set();
export const subscribe = fn => (listeners.add(fn), () => listeners.delete(fn));
const notify = () => listeners.forEach(fn => fn());

function newHistory() {
    return { time: [], reads: [], writes: [], p50: [], p99: [] };
}

function historyOf(address) {
    if (!cluster.histories.has(address)) cluster.histories.set(address, newHistory());
    return cluster.histories.get(address);
}

function remember(history, point) {
    for (const [name, values] of Object.entries(history)) {
        values.push(point[name]);
        if (values.length > POINTS_MAX) values.shift();
    }
}

/* Inserts a gap into the lines for a period without samples. */
function insertGap(history) {
    const last = history?.time.at(-1);
    if (last && history.reads.at(-1) !== null)
        remember(history, { time: last + 0.001, reads: null, writes: null, p50: null, p99: null });
}

/* Members. */

async function pollRing() {
    const { cluster_name, epoch, nodes, ring } = await get('ring');
    Object.assign(cluster, { name: cluster_name, epoch, ring });
    updateNodes(nodes);
}

function updateNodes(nodes, gossip = []) {
    const gossiped = new Map(gossip.map(node => [node.address, node]));
    const before = new Map(cluster.nodes.map(node => [node.address, node]));
    cluster.nodes = nodes.map(node => ({
        ...before.get(node.address),
        ...gossiped.get(node.address),
        ...node,
        degraded: node.degraded /* absent once the node has recovered */,
    }));
}

async function pollMembers() {
    const [status, gossip] = await Promise.all([get('status'), get('gossipinfo')]);
    if (status.epoch !== cluster.epoch) await pollRing(); /* the ring's tokens refer to nodes by index */
    else updateNodes(status.nodes, gossip);
    cluster.repairWaitsFor = status.repair_waits_for;
    cluster.warnings = status.warnings;
}

/* Sends a read-only request to those of `nodes` that are up. Returns a Map from the address of each that
 * responds to convert(response, address). `send` is `run` for a request with the login token. */
export async function askMembers(nodes, command, convert, send = get, args = []) {
    const waiting = nodes.filter(node => node.status === 'Up').map(node => node.address);
    const results = new Map();
    async function work() {
        while (waiting.length) {
            const address = waiting.shift();
            const response = await send(command, args, address).catch(() => null);
            if (response) results.set(address, convert(response, address));
        }
    }
    await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, work));
    return results;
}

/* Backups. */

const backups = new Map(); /* address → the age of its last backup, and when it was reported */

async function pollBackup(address) {
    if (Date.now() - backups.get(address)?.time < BACKUP_INTERVAL_MS) return;
    const info = await get('info', [], address).catch(() => null);
    if (info) backups.set(address, { age: info.last_backup_age_seconds, time: Date.now() });
}

/* Returns the age in seconds of the cluster's last backup, null if there was none, or undefined if that is
 * unknown. A member that was down during a backup reports an older one, so the newest counts. */
export function lastBackupAge() {
    const reports = [...backups.values()].filter(({ age }) => age !== undefined);
    const ages = reports
        .filter(({ age }) => age !== null)
        .map(({ age, time }) => age + Math.max(0, Date.now() - time) / 1000);
    if (ages.length) return Math.min(...ages);
    return reports.length ? null : undefined;
}

/* Requests. */

const samples = new Map(); /* address → the last response and its time */
let turn = 0;

function summary(seconds, kinds, errors) {
    const rate = names => names.reduce((sum, name) => sum + total(kinds[name]), 0) / seconds;
    const all = merge(Object.values(kinds));
    return {
        kinds,
        latencies: all,
        errors: errors / seconds,
        reads: rate(['read', 'range']),
        writes: rate(['write', 'cas_write']),
        p50: percentile(all, 0.5),
        p99: percentile(all, 0.99),
    };
}

const errorsOf = response => Object.values(response.errors).reduce((sum, n) => sum + n, 0);

async function pollRequests(address) {
    const response = await get('proxyhistograms', [], address).catch(() => null);
    if (!response?.errors) {
        /* the member does not respond, or its version does not report this */
        samples.delete(address);
        cluster.requests.delete(address);
        insertGap(cluster.histories.get(address));
        return;
    }
    const now = performance.now(),
        before = samples.get(address);
    samples.set(address, { response, now });
    if (!before) return;
    const byKind = make => Object.fromEntries(KINDS.map(name => [name, make(name)]));
    const since = (old, all) => byKind(name => between(old?.[name].buckets ?? [], all?.[name].buckets ?? []));
    const kinds = since(before.response, response),
        reported = since(before.response.sql_clients, response.sql_clients),
        seconds = (now - before.now) / 1000;
    const errors = Math.max(0, errorsOf(response) - errorsOf(before.response));
    const ownKinds = byKind(name => without(kinds[name], reported[name]));
    const own = summary(seconds, ownKinds, 0);
    cluster.requests.set(address, { ...summary(seconds, kinds, errors), own });
    remember(historyOf(address), { time: Date.now() / 1000, ...own });
}

async function pollAllRequests() {
    const up = cluster.nodes.filter(node => node.status === 'Up').map(node => node.address);
    const polled = new Set(
        up.length <= POLLS_PER_INTERVAL
            ? up
            : Array.from({ length: POLLS_PER_INTERVAL }, (_, i) => up[(turn + i) % up.length]),
    );
    if (up.includes(cluster.watched)) polled.add(cluster.watched);
    turn += POLLS_PER_INTERVAL;
    await Promise.all([...polled].flatMap(address => [pollRequests(address), pollBackup(address)]));
    for (const address of cluster.requests.keys())
        if (!up.includes(address)) cluster.requests.delete(address);
    const latest = [...cluster.requests.values()];
    if (latest.length) remember(cluster.history, combine(Date.now() / 1000, latest));
}

function prepend(history, recorded) {
    const older = recorded.filter(point => point.time < (history.time[0] ?? Infinity));
    for (const [name, values] of Object.entries(history)) values.unshift(...older.map(point => point[name]));
}

/* Fills in the time before the page became visible. */
async function loadHistories() {
    const now = () => Date.now() / 1000;
    const recorded = await askMembers(cluster.nodes, 'history', (response, address) => {
        const own = response.map(interval => ({ ...interval, ...interval.own }));
        prepend(historyOf(address), points([intervals(own, now())]));
        return intervals(response, now());
    });
    prepend(cluster.history, points([...recorded.values()]));
    const isComplete = address => recorded.get(address)?.[0]?.start < cluster.history.time[0] + LATE_START_S;
    cluster.unrecorded = {
        addresses: cluster.nodes.map(node => node.address).filter(address => !isComplete(address)),
        until: now(),
    };
    notify();
}

/* Polling. */

let timer = 0,
    loading = null,
    running = false,
    pauseMs = INTERVAL_MS;

async function refresh() {
    if (running || document.hidden) return;
    running = true;
    clearTimeout(timer);
    try {
        await (cluster.nodes.length ? pollMembers() : pollRing());
        cluster.silentSince = 0;
        pauseMs = INTERVAL_MS;
        notify();
        loading ||= loadHistories();
        await pollAllRequests();
        notify();
    } catch (error) {
        cluster.silentSince ||= Date.now();
        cluster.problem = error.message;
        [cluster.history, ...cluster.histories.values()].forEach(insertGap);
        pauseMs = Math.min(PAUSE_MS_MAX, pauseMs * 1.5);
        notify();
    } finally {
        running = false;
        if (!document.hidden) timer = setTimeout(refresh, pauseMs);
    }
}

export function start() {
    document.addEventListener('visibilitychange', () => {
        clearTimeout(timer);
        if (document.hidden) return;

        /* The page has no samples of the time that it was hidden, but the members have recorded it. */
        samples.clear();
        cluster.history = newHistory();
        cluster.histories.clear();
        loading = null;
        refresh();
    });
    return refresh();
}

/* Calls fn now and then periodically, for a view that needs more data while it is open. close() stops
 * it. */
export function repeat(fn, intervalMs) {
    let open = true,
        next = 0,
        latest = 0;
    async function once() {
        const mine = ++latest; /* a call still in flight does not schedule another */
        clearTimeout(next);
        const began = performance.now();
        if (!document.hidden)
            await fn().catch(() => {}); /* the page already reports that the node is unreachable */
        /* slow requests are repeated less often */
        if (open && mine === latest)
            next = setTimeout(once, Math.max(intervalMs, 10 * (performance.now() - began)));
    }
    once();
    return {
        again: once,
        close() {
            open = false;
            clearTimeout(next);
        },
    };
}

export const self = () => cluster.nodes.find(node => node.self)?.address || '';
