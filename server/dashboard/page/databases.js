/* The replicated databases: the size, the history and the queue of writers of each. The page reads the
 * rows with CQL, and so with the user's permissions. docs/formats/database.md describes their layout. */
import { post } from './api.js';
import { card, el, facts, setText } from './dom.js';
import { bytes, duration } from './format.js';
import { grid } from './grid.js';
import { isKnown, login } from './login.js';
import { quoted } from './statements.js';
import { repeat } from './watch.js';

const INTERVAL_MS = 2000,
    COMMITS_SHOWN = 20,
    RETENTION_DEFAULT_S = 86400;

/* Positions and lengths are in words. */
const STATE = { format: 1, sequence: 4, id: 5, base: 6, admitted: 11, queue: 12 },
    ARRIVALS = { version: 2, queue: 3 },
    HISTORY = { retention: 3, horizon: 6, purged: 12 },
    COMMIT = { sequence: 0, size: 2, time: 3, written: 4, client: 6 },
    RECORD = { archive: 19, earlier: 21, levels: 16 },
    TICKET = { client: 2, length: 8 },
    NAME_LENGTH = 6,
    LINK_LENGTH = 3,
    LOG_SLOT = 3;

/* Decoding. A register that does not exist reads as zeros. */

const parseBlob = text => Uint8Array.from(text.slice(2).match(/../g) ?? [], pair => parseInt(pair, 16));
const getWord = (data, at) => (data ? new DataView(data.buffer).getBigInt64(8 * at, true) : 0n);
const getNumber = (data, at) => Number(getWord(data, at));

const getName = (data, at) =>
    String.fromCharCode(...data.slice(8 * at, 8 * (at + NAME_LENGTH)))
        .split('\0')[0]
        .replace(/[^ -~]/g, '?');

const getQueue = (data, at) =>
    Array.from({ length: Math.min(getNumber(data, at), 256) }, (_, i) =>
        getName(data, at + 1 + i * TICKET.length + TICKET.client),
    );

/* A commit of the log and the record of a checkpoint begin alike. */
const decodeCommit = data => ({
    sequence: getNumber(data, COMMIT.sequence),
    size: getNumber(data, COMMIT.size),
    time: new Date(getNumber(data, COMMIT.time) / 1000).toLocaleString('sv', { timeZoneName: 'short' }),
    written: getNumber(data, COMMIT.written),
    client: getName(data, COMMIT.client),
});

function decodeArchive(data) {
    const commits = [];
    for (let at = 0; at < data.length; ) {
        let length = 0;
        for (let unit = 1, more = true; more; unit *= 128) {
            more = data[at] >= 128;
            length += unit * (data[at++] % 128);
        }
        commits.push(decodeCommit(data.slice(at, at + length)));
        at += length;
    }
    return commits;
}

/* Reading. */

const query = async text => (await post('cql', { query: text, consistency: 'QUORUM' })).rows;

async function readSlots(keyspace, from, to) {
    const table = `${quoted(keyspace)}.ringlet_db_head`;
    const rows = await query(
        `SELECT slot, data FROM ${table} WHERE id = 0 AND slot >= ${from} AND slot < ${to}`,
    );
    return new Map(rows.map(row => [row.slot, parseBlob(row.data)]));
}

/* Reads the object whose reference is at word `at` of `data`. */
async function readObject(keyspace, data, at) {
    const key = `chunk = ${getWord(data, at)} AND checksum = ${getWord(data, at + 1)}`;
    const [row] = await query(`SELECT data FROM ${quoted(keyspace)}.ringlet_db_objects WHERE ${key}`);
    if (!row) throw new Error('A part of the history is missing, or has just expired.');
    return parseBlob(row.data);
}

/* Returns the record of the first checkpoint at or after `sequence`, by following the skip list. */
async function findRecord(keyspace, state, sequence) {
    const links = Array.from({ length: RECORD.levels }, (_, i) => RECORD.earlier + i * LINK_LENGTH);
    let record = await readObject(keyspace, state, STATE.base + 1);
    for (let steps = 0; steps < 8 * RECORD.levels; steps++) {
        const link = links.findLast(at => getNumber(record, at) >= sequence);
        if (!link) return record;
        record = await readObject(keyspace, record, link + 1);
    }
    throw new Error('The history is corrupt.');
}

/* Returns the retained commits from `first` to `last`, in descending order. */
async function readCommits(keyspace, state, first, last) {
    const base = getNumber(state, STATE.base);
    const slotOf = sequence => LOG_SLOT + Math.max(0, sequence - base - 1);
    const logged = await readSlots(keyspace, slotOf(first), slotOf(last + 1));
    const commits = [...logged.values()].map(decodeCommit);

    let record = first <= base && (await findRecord(keyspace, state, Math.min(last, base)));
    for (let steps = 0; record && steps < COMMITS_SHOWN; steps++) {
        commits.push(decodeCommit(record));
        if (commits.at(-1).sequence > first && getWord(record, RECORD.archive))
            commits.push(...decodeArchive(await readObject(keyspace, record, RECORD.archive)));

        const hasMore = getNumber(record, RECORD.earlier) >= first;
        record = hasMore && (await readObject(keyspace, record, RECORD.earlier + 1));
    }

    const wanted = commits.filter(commit => commit.sequence >= first && commit.sequence <= last);
    if (wanted.length !== last - first + 1) throw new Error('The history has changed while it was read.');
    return wanted.sort((a, b) => b.sequence - a.sequence);
}

/* `before` is the previous result, or null. Its commits are used again if they have not changed. */
async function readDatabase(keyspace, before) {
    const registers = await readSlots(keyspace, 0, LOG_SLOT);
    const [state, arrivals, history] = [0, 1, 2].map(slot => registers.get(slot));
    const last = getNumber(state, STATE.sequence);
    if (getNumber(state, STATE.format) > 1) throw new Error('The database has a newer format.');
    if (!last) throw new Error('The database has no commits yet.');

    const arrived = getQueue(arrivals, ARRIVALS.queue);
    const pending = getNumber(arrivals, ARRIVALS.version) - getNumber(state, STATE.admitted);
    const first = Math.max(1, getNumber(history, HISTORY.horizon), getNumber(history, HISTORY.purged));
    const database = {
        ...before,
        id: getWord(state, STATE.id),
        writers: [...getQueue(state, STATE.queue), ...arrived.slice(arrived.length - pending)],
        retention: history ? getNumber(history, HISTORY.retention) : RETENTION_DEFAULT_S,
    };

    const hasExpired = before?.oldest.sequence !== first;
    const firstShown = Math.max(first, last - COMMITS_SHOWN + 1);
    if (hasExpired) [database.oldest] = await readCommits(keyspace, state, first, first);
    if (hasExpired || before.id !== database.id)
        database.commits = await readCommits(keyspace, state, firstShown, last);
    return database;
}

/* The view. */

const columns = [
    { title: 'Commit', text: c => String(c.sequence), value: c => c.sequence },
    { title: 'Time', text: c => c.time },
    { title: 'Client', text: c => c.client },
    { title: 'Written', text: c => bytes(c.written), value: c => c.written, number: true },
    { title: 'Size', text: c => bytes(c.size), value: c => c.size, number: true, minor: true },
];

const summarize = ({ commits, oldest, retention, writers }) =>
    facts([
        ['Size', bytes(commits[0].size)],
        ['Retention', duration(retention)],
        ['Oldest commit', `${oldest.sequence}, at ${oldest.time}`],
        ['Lock held by', writers[0] ?? 'no writer'],
        ['Next in line', writers[1] ?? (writers.length ? 'see ringlet db status' : 'no writer')],
    ]);

export function open(view, chosen) {
    const problem = el('p.error', { role: 'status' });
    const enter = el('button', { onclick: () => login().then(poller.again) }, 'Log in to see the databases');
    const list = grid({
        label: 'databases',
        columns: [{ title: 'Keyspace', text: name => name }],
        key: name => name,
        link: name => `#/databases/${encodeURIComponent(name)}`,
        empty: 'No keyspace has ordinary tables yet.',
    });
    const commits = grid({ label: 'commits', columns, key: c => c.sequence, descending: true });
    const summary = el('div');
    const hint = 'Use ringlet db to list earlier commits, restore one, or end a stuck writer’s turn.';
    const details = card('', summary, commits.element, el('p.hint', hint));
    let database = null;

    async function refresh() {
        enter.hidden = isKnown();
        list.element.hidden = !isKnown();
        details.hidden = !isKnown() || !database;
        if (!isKnown()) return;

        const heads = await query(
            "SELECT keyspace_name FROM system_schema.tables WHERE table_name = 'ringlet_db_head' ALLOW FILTERING",
        );
        list.update(heads.map(row => row.keyspace_name));
        chosen ||= heads[0]?.keyspace_name;
        if (!chosen) return;

        database = await readDatabase(chosen, database);
        setText(details.firstChild, chosen);
        summary.replaceChildren(summarize(database));
        commits.update(database.commits);
        details.hidden = false;
    }

    const report = error => setText(problem, error?.message ?? '');
    view.append(card('Databases', enter, list.element, problem), details);
    const poller = repeat(() => refresh().then(report, report), INTERVAL_MS);
    return { update() {}, close: poller.close };
}
