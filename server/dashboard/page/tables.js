/* Table statistics of the cluster or of one member: sizes, reads and writes, and causes of slowness. */
import { get, post, run } from './api.js';
import { card, el, facts, setText } from './dom.js';
import { bytes, count, percent, plural, rate, some } from './format.js';
import { grid } from './grid.js';
import { isKnown, isSuperuser } from './login.js';
import { ALL, memberSelect } from './members.js';
import { quoted } from './statements.js';
import { POLLS_PER_INTERVAL, askMembers, cluster, repeat } from './watch.js';

const INTERVAL_MS = 3000;
/* The audit log records each request for keys, so these are rarer. */
const TOP_INTERVAL_MS = 60000;
/* The thresholds at which Cassandra warns. */
const WIDE_BYTES = 100 * 2 ** 20,
    TOMBSTONES = 1000;

const isSystemKeyspace = name => /^system(_|$)/.test(name);
const holdsPages = t => /^ringlet_db_(head|objects)$/.test(t.table);

/* Each query starts a process on the node, so one refresh lists only a few keyspaces. */
const LISTINGS_PER_INTERVAL = 4;
const LIST_TABLES = `SELECT name FROM pragma_table_list
    WHERE schema = 'main' AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*'`;

/* Converts the response's tables to rows, with reads and writes per second since `before`. */
function flatten(stats, before, seconds) {
    const rows = [];
    for (const [keyspace, { tables }] of Object.entries(stats))
        for (const [table, s] of Object.entries(tables || {})) {
            const name = `${keyspace}.${table}`,
                old = before?.get(name);
            const since = key => (old ? Math.max(0, s[key] - old[key]) / seconds : null);
            rows.push({
                ...s,
                name,
                keyspace,
                table,
                reads: since('local_read_count'),
                writes: since('local_write_count'),
            });
        }
    return rows;
}

const SUMMED = [
    'local_read_count',
    'local_write_count',
    'memtable_data_size',
    'memtable_row_count',
    'number_of_partitions_estimate',
    'number_of_rows_estimate',
    'pending_compactions',
    'reads',
    'space_used_live',
    'sstable_count',
    'tombstone_count',
    'writes',
];

/* These count each row once, however many of the members store it. */
const PER_COPY = [
    'memtable_row_count',
    'number_of_partitions_estimate',
    'number_of_rows_estimate',
    'tombstone_count',
];

/* Combines the members' rows for one table. */
function combine(parts) {
    const sum = value => parts.reduce((n, t) => n + value(t), 0);
    const total = key => (parts.some(t => t[key] === null) ? null : sum(t => t[key]));
    const mean = (key, weight) => (sum(weight) ? sum(t => t[key] * weight(t)) / sum(weight) : null);
    const uncompressed = t => t.sstable_compression_ratio && t.space_used_live / t.sstable_compression_ratio;
    const partitions = t => uncompressed(t) / (t.compacted_partition_mean_bytes || 1);
    const index = name => ({
        built: parts.every(t => t.secondary_indexes?.[name]?.built),
        space_used: sum(t => t.secondary_indexes?.[name]?.space_used ?? 0),
    });
    const { name, keyspace, table, secondary_indexes = {} } = parts[0];
    return {
        name,
        keyspace,
        table,
        ...Object.fromEntries(SUMMED.map(key => [key, total(key)])),
        compacted_partition_maximum_bytes: Math.max(...parts.map(t => t.compacted_partition_maximum_bytes)),
        compacted_partition_mean_bytes: mean('compacted_partition_mean_bytes', partitions),
        sstable_compression_ratio: mean('sstable_compression_ratio', uncompressed),
        bloom_filter_false_ratio: mean('bloom_filter_false_ratio', t => t.bloom_filter_checks),
        secondary_indexes: Object.fromEntries(Object.keys(secondary_indexes).map(one => [one, index(one)])),
    };
}

/* Returns one row for each table in the members' reports. The two tables of a keyspace's pages become
 * one row, which stands for all of its ordinary tables. `isPartial` means that a report is missing.
 * countCopies(keyspace) returns how many of the members store a row of the keyspace, on average. */
function combineAll(reports, isPartial, countCopies) {
    const groups = new Map();
    for (const t of reports.flatMap(report => [...report.rows.values()])) {
        const name = holdsPages(t) ? `${t.keyspace} (ordinary tables)` : t.name;
        groups.set(name, [...(groups.get(name) ?? []), t]);
    }
    return [...groups].map(([name, parts]) => {
        const t = { ...combine(parts), name, isPartial };
        for (const key of PER_COPY) t[key] &&= Math.round(t[key] / Math.max(1, countCopies(t.keyspace)));
        return t;
    });
}

/* Some statistics come from SSTables alone. Before the first flush they are unknown, not zero. */
const ifFlushed = (t, text) => (t.sstable_count ? text : '–');

function warned(text, isBad, why) {
    return isBad ? el('span.state.bad', { title: why }, text) : text;
}

/* An ordinary table has no statistics of its own. */
const number = (title, text, value, more = {}) => ({
    title,
    text: t => (t.isOrdinary ? '–' : text(t)),
    value: t => (t.isOrdinary ? 0 : value(t)),
    number: true,
    ...more,
});

const selectAll = t => `SELECT * FROM main."${t.table.replaceAll('"', '""')}" LIMIT 100`;
const linkTo = t =>
    t.isOrdinary
        ? `#/sql/${t.keyspace}/${encodeURIComponent(selectAll(t))}`
        : holdsPages(t)
          ? `#/databases/${t.keyspace}`
          : `#/tables/${encodeURIComponent(t.name)}`;

const columns = [
    { title: 'Table', text: t => t.name },
    number(
        'Size',
        t => (t.isPartial ? '≥ ' : '') + bytes(t.space_used_live + t.memtable_data_size),
        t => t.space_used_live + t.memtable_data_size,
    ),
    number(
        'Unflushed',
        t => bytes(t.memtable_data_size),
        t => t.memtable_data_size,
        { minor: true },
    ),
    number(
        'Reads',
        t => rate(t.reads),
        t => t.reads ?? t.local_read_count,
    ),
    number(
        'Writes',
        t => rate(t.writes),
        t => t.writes ?? t.local_write_count,
    ),
    number(
        'Partitions',
        t => count(t.number_of_partitions_estimate),
        t => t.number_of_partitions_estimate,
        { minor: true },
    ),
    number(
        'Largest partition',
        t =>
            warned(
                ifFlushed(t, bytes(t.compacted_partition_maximum_bytes)),
                t.compacted_partition_maximum_bytes >= WIDE_BYTES,
                'A partition this large is slow to read and to compact.',
            ),
        t => t.compacted_partition_maximum_bytes,
    ),
    number(
        'Tombstones',
        t =>
            warned(
                ifFlushed(t, count(t.tombstone_count)),
                t.tombstone_count >= TOMBSTONES && t.tombstone_count > t.number_of_rows_estimate,
                'More tombstones than rows. Reads scan them until compaction can purge them.',
            ),
        t => t.tombstone_count,
        { minor: true },
    ),
    number(
        'SSTables',
        t => count(t.sstable_count),
        t => t.sstable_count,
        { minor: true },
    ),
    number(
        'Pending compactions',
        t => count(t.pending_compactions),
        t => t.pending_compactions,
        { minor: true },
    ),
];

const showRows = (t, where = '') =>
    `#/cql/${encodeURIComponent(`SELECT * FROM ${quoted(t.keyspace)}.${quoted(t.table)} ${where}LIMIT 100`)}`;

/* Lists the first ten partitions of the members' lists, each with the greatest value of any replica. */
function topList(t, reports, member, title, format) {
    const entries = reports.flatMap(stats => Object.entries(stats[member]));
    const keys = new Map();
    for (const [key, value] of entries.sort((a, b) => b[1] - a[1])) if (!keys.has(key)) keys.set(key, value);

    /* Neither a masked key nor the entry for old files selects a partition. */
    const link = key =>
        /^\(|\*\/$/.test(key) ? key : el('a', { href: showRows(t, `WHERE ${key} `) }, key);
    const list = grid({
        label: title,
        columns: [
            { title, text: ([key]) => el('code.key', link(key)), value: ([key]) => key },
            { title: 'In SSTables', text: ([, n]) => format(n), value: ([, n]) => n, number: true },
        ],
        key: ([key]) => key,
        sort: null,
        empty: 'None in the flushed data.',
    });
    list.update([...keys].slice(0, 10));
    return list.element;
}

/* Requests the table's top partitions from `nodes`, and returns the content of their card. */
async function loadTop(t, nodes) {
    if (!isKnown()) return [el('p.hint', 'Log in to see the keys of partitions.')];

    const toStats = response => response[t.keyspace].tables[t.table];
    const all = await askMembers(nodes, 'tablestats', toStats, run, [t.name]);
    const reports = [...all.values()].filter(stats => stats?.top_size_partitions);
    const rule = 'A role needs SELECT on the table, and only a superuser sees the lists of other nodes.';
    return [
        reports.length ? topList(t, reports, 'top_size_partitions', 'Largest', bytes) : '',
        reports.length ? topList(t, reports, 'top_tombstone_partitions', 'Most tombstones', count) : '',
        el('p.hint', `From ${reports.length} of ${plural(nodes.length, 'node')}. ${isSuperuser() ? '' : rule}`),
    ];
}

function details(t) {
    return card(
        t.name,
        facts([
            ['On disk', bytes(t.space_used_live)],
            ['Compression ratio', percent(t.sstable_compression_ratio)],
            ['Memtable size', `${bytes(t.memtable_data_size)}, ${plural(t.memtable_row_count, 'row')}`],
            ['Estimated partitions', count(t.number_of_partitions_estimate)],
            ['Estimated rows', count(t.number_of_rows_estimate)],
            ['Mean partition size', ifFlushed(t, bytes(t.compacted_partition_mean_bytes))],
            ['Largest partition', ifFlushed(t, bytes(t.compacted_partition_maximum_bytes))],
            ['Tombstones', ifFlushed(t, count(t.tombstone_count))],
            ['Reads since startup', count(t.local_read_count)],
            ['Writes since startup', count(t.local_write_count)],
            ['Bloom filter false positives', percent(t.bloom_filter_false_ratio)],
            ...Object.entries(t.secondary_indexes || {}).map(([name, index]) => [
                `Index ${name}`,
                index.built ? bytes(index.space_used) : 'being built',
            ]),
        ]),
        el('p.hint', el('a', { href: showRows(t) }, 'Show rows')),
    );
}

export function open(view, chosen) {
    const own = el('input', { type: 'checkbox', onchange: () => show() });
    const problem = el('p.error', { role: 'status' });
    const unread = el('p.hint', 'Ordinary tables are listed by name only for a superuser.');
    const place = el('div', { hidden: !chosen });
    const top = el('div', { hidden: !chosen });
    let topRequest = ''; /* what `top` was requested for */
    /* In a large cluster the sum is expensive, so the user has to select it. */
    const initial = cluster.nodes.length <= POLLS_PER_INTERVAL ? ALL : '';
    const node = memberSelect('Node', initial, () => poller.again(), [ALL]);
    const table = grid({
        label: 'tables',
        columns,
        key: linkTo,
        search: true,
        link: linkTo,
        empty: 'No tables yet.',
    });
    let rows = [],
        last = new Map(); /* address → the member's latest report */
    const shares = new Map(); /* keyspace → the result of `status` for it */
    const ordinary = new Map(); /* keyspace → the rows of its ordinary tables */

    function show() {
        const one = rows.find(t => t.name === chosen);
        place.replaceChildren(...(one ? [details(one)] : []));
        const all = rows.flatMap(t => [t, ...((holdsPages(t) && ordinary.get(t.keyspace)) || [])]);
        table.update(all.filter(t => own.checked || !isSystemKeyspace(t.keyspace)));
    }

    /* Lists the ordinary tables of each keyspace once. Only SQL can read their names. */
    async function listOrdinary() {
        if (!isSuperuser()) return ordinary.clear();

        const unlisted = rows.filter(t => holdsPages(t) && !ordinary.has(t.keyspace));
        for (const { keyspace } of unlisted.slice(0, LISTINGS_PER_INTERVAL)) {
            const failure = error => ({ results: [{ error: error.message }] });
            const [found] = (await post('sql', { query: LIST_TABLES, keyspace }).catch(failure)).results;
            const toRow = ({ name }) => ({
                name: `${keyspace}.${name}`,
                keyspace,
                table: name,
                isOrdinary: true,
            });
            ordinary.set(keyspace, (found.rows ?? []).map(toRow));
            if (found.error)
                setText(unread, `Cannot list the ordinary tables of ${keyspace}: ${found.error}`);
        }
    }

    async function refreshTop(nodes) {
        const one = rows.find(t => t.name === chosen);
        const period = Math.floor(performance.now() / TOP_INTERVAL_MS);
        const request = JSON.stringify([Boolean(one), node.value(), isKnown(), isSuperuser(), period]);
        if (request === topRequest) return;
        topRequest = request;
        top.replaceChildren(one ? card('Top partitions', el('div.top', await loadTop(one, nodes))) : '');
    }

    function toReport(stats, address) {
        const now = performance.now(),
            before = last.get(address);
        const found = flatten(stats, before?.rows, (now - before?.now) / 1000);
        return { now, rows: new Map(found.map(t => [t.name, t])) };
    }

    /* Loads the members' shares of each keyspace that has none for the current ring. */
    async function loadShares(reports) {
        const all = [...reports.values()].flatMap(report => [...report.rows.values()]);
        for (const keyspace of new Set(all.map(t => t.keyspace)))
            if (shares.get(keyspace)?.epoch !== cluster.epoch)
                shares.set(keyspace, await get('status', [keyspace]).catch(() => null));
    }

    async function refresh() {
        const from = node.value();
        const nodes = cluster.nodes.filter(one => from === ALL || from === one.address);
        const reports = await askMembers(nodes, 'tablestats', toReport);
        await loadShares(reports);
        if (from !== node.value()) return; /* another member has been selected meanwhile */
        const missing = nodes
            .filter(one => !reports.has(one.address))
            .map(one => `${one.address} (${one.status === 'Up' ? 'request failed' : 'down'})`);
        const effect = reports.size ? 'The figures cover only the other nodes.' : 'Nothing was updated.';
        setText(problem, missing.length ? `There are no statistics from ${some(missing)}. ${effect}` : '');
        if (reports.size === 0) return;
        last = reports;
        const countCopies = keyspace =>
            (shares.get(keyspace)?.nodes ?? []).reduce(
                (sum, one) => sum + (reports.has(one.address) ? one.owns : 0),
                0,
            );
        rows = combineAll([...reports.values()], missing.length > 0, countCopies);
        show();
        await listOrdinary();
        show();
        await refreshTop(nodes);
    }

    view.append(
        place,
        top,
        card(
            'Tables',
            el('div.fields', node.element, el('label.check', own, el('span', 'Include system tables'))),
            problem,
            table.element,
            unread,
            el('p.hint', 'Sizes include unflushed data. Sizes, reads and writes add up every replica.'),
            el('p.hint', 'Partitions, rows and tombstones count once, however many replicas they have.'),
            el('p.hint', 'The largest partition and tombstones are known only for flushed data.'),
        ),
    );
    const poller = repeat(refresh, INTERVAL_MS);
    return { update: node.update, close: poller.close };
}
