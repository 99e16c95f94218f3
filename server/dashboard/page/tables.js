/* One member's table statistics: sizes, reads and writes, and causes of slowness. */
import { get } from './api.js';
import { card, el, facts } from './dom.js';
import { bytes, count, percent, plural, rate } from './format.js';
import { grid } from './grid.js';
import { memberSelect } from './members.js';
import { quoted } from './statements.js';
import { repeat } from './watch.js';

const INTERVAL_MS = 3000;
/* The thresholds at which Cassandra warns. */
const WIDE_BYTES = 100 * 2 ** 20,
    TOMBSTONES = 1000;

const isSystemKeyspace = name => /^system(_|$)/.test(name);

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

function warned(text, isBad, why) {
    return isBad ? el('span.state.bad', { title: why }, text) : text;
}

const number = (title, text, value, more = {}) => ({ title, text, value, number: true, ...more });

const columns = [
    { title: 'Table', text: t => t.name },
    number(
        'Size',
        t => bytes(t.space_used_live + t.memtable_data_size),
        t => t.space_used_live + t.memtable_data_size,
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
                bytes(t.compacted_partition_maximum_bytes),
                t.compacted_partition_maximum_bytes >= WIDE_BYTES,
                'A partition this large is slow to read and to compact.',
            ),
        t => t.compacted_partition_maximum_bytes,
    ),
    number(
        'Tombstones',
        t =>
            warned(
                count(t.tombstone_count),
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

function details(t) {
    return card(
        t.name,
        facts([
            ['On disk', bytes(t.space_used_live)],
            ['Compression ratio', percent(t.sstable_compression_ratio)],
            ['Memtable size', `${bytes(t.memtable_data_size)}, ${plural(t.memtable_row_count, 'row')}`],
            ['Estimated partitions', count(t.number_of_partitions_estimate)],
            ['Estimated rows on disk', count(t.number_of_rows_estimate)],
            ['Mean partition size', bytes(t.compacted_partition_mean_bytes)],
            ['Largest partition', bytes(t.compacted_partition_maximum_bytes)],
            ['Tombstones', count(t.tombstone_count)],
            ['Reads since startup', count(t.local_read_count)],
            ['Writes since startup', count(t.local_write_count)],
            ['Bloom filter false positives', percent(t.bloom_filter_false_ratio)],
            ...Object.entries(t.secondary_indexes || {}).map(([name, index]) => [
                `Index ${name}`,
                index.built ? bytes(index.space_used) : 'being built',
            ]),
        ]),
        el(
            'p.hint',
            el(
                'a',
                {
                    href: `#/cql/${encodeURIComponent(`SELECT * FROM ${quoted(t.keyspace)}.${quoted(t.table)} LIMIT 100`)}`,
                },
                'Show rows',
            ),
        ),
    );
}

export function open(view, chosen) {
    const own = el('input', { type: 'checkbox', onchange: () => show() });
    const problem = el('p.error', { role: 'status', hidden: true });
    const place = el('div', { hidden: !chosen });
    const node = memberSelect('Node', '', () => {
        last = null;
        poller.again();
    });
    const table = grid({
        label: 'tables',
        columns,
        key: t => t.name,
        search: true,
        link: t => `#/tables/${encodeURIComponent(t.name)}`,
        empty: 'No tables yet.',
    });
    let rows = [],
        last = null;

    function show() {
        const one = rows.find(t => t.name === chosen);
        place.replaceChildren(...(one ? [details(one)] : []));
        table.update(rows.filter(t => own.checked || !isSystemKeyspace(t.keyspace)));
    }

    async function refresh() {
        const from = node.value();
        try {
            const stats = await get('tablestats', [], from),
                now = performance.now();
            if (from !== node.value()) return; /* another member has been selected meanwhile */
            rows = flatten(stats, last?.rows, last ? (now - last.now) / 1000 : 1);
            last = { now, rows: new Map(rows.map(t => [t.name, t])) };
            problem.hidden = true;
            show();
        } catch (error) {
            problem.textContent = error.message;
            problem.hidden = false;
        }
    }

    view.append(
        place,
        card(
            'Tables',
            el('div.fields', node.element, el('label.check', own, el('span', 'Include system tables'))),
            problem,
            table.element,
        ),
    );
    const poller = repeat(refresh, INTERVAL_MS);
    return { update: node.update, close: poller.close };
}
