/* The view of one member: its properties, current activity and pending work. */
import { get } from './api.js';
import { bar, card, el, facts } from './dom.js';
import { backupAge, bytes, count, duration, micros, percent, plural } from './format.js';
import { grid } from './grid.js';
import { liveCharts } from './live.js';
import { cluster, repeat } from './watch.js';

const INTERVAL_MS = 2000;
const ACTIONS = ['flush', 'compact', 'repair', 'cleanup', 'drain', 'decommission'];

const section = (title, empty) => {
    const body = el('div', el('p.hint', empty));
    return {
        element: card(title, body),
        show: (...children) => body.replaceChildren(...(children.length ? children : [el('p.hint', empty)])),
    };
};

const progress = (what, done, all, text) =>
    el('p', what, ' ', bar(all ? done / all : 1, text || percent(all ? done / all : 1)));

/* A measurement is null if it does not apply, and absent on an older node. */
const known = (format, value) => (typeof value === 'number' ? format(value) : '–');

const keyspaceColumns = [
    { title: 'Keyspace', text: keyspace => keyspace.name },
    ...[
        ['On disk', 'disk_bytes', bytes],
        ['History, uncompressed', 'history_bytes', bytes],
        ['Turn held for', 'turn_seconds', duration],
        ['Waiting writers', 'writers_waiting', count],
        ['Collection overdue', 'collection_overdue_seconds', duration],
    ].map(([title, key, format], i) => ({
        title,
        text: keyspace => known(format, keyspace[key]),
        value: keyspace => keyspace[key] ?? -1,
        number: true,
        minor: i > 0,
    })),
];

function identity(info, node) {
    return facts([
        ['Version', info.release_version],
        ['Uptime', duration(info.uptime_seconds)],
        ['Data centre, rack', `${info.data_center}, ${info.rack}`],
        ['Host ID', info.id],
        ['Tokens', count(node?.tokens || 0)],
        ['Load', bytes(info.load_bytes)],
        ['Free on disk', `${known(bytes, info.disk_free_bytes)} of ${known(bytes, info.disk_capacity_bytes)}`],
        ['Snapshots', known(bytes, info.snapshots_bytes)],
        ['Memtable size', bytes(info.memtable_bytes)],
        ['Resident memory', bytes(info.resident_bytes)],
        ['Block cache', `${bytes(info.block_cache.size_bytes)}, ${percent(info.block_cache.hit_rate)} hits`],
        ['Commit log', bytes(info.commitlog.size_bytes)],
        ['SSTables', count(info.sstables)],
        ['Last backup', backupAge(info.last_backup_age_seconds)],
        ['Data directory', info.data_directory],
    ]);
}

function writeError(info) {
    if (info.disk_full) return 'The disk is full: writes are rejected.';
    return info.writes_stopped ? 'Writes have stopped after a write failure. See the node’s log.' : '';
}

/* What other nodes know about an unreachable member. */
const gossipFacts = node =>
    facts([
        ['State', `${node.status}${node.down_seconds ? ` for ${duration(node.down_seconds)}` : ''}`],
        ['Data centre, rack', `${node.datacenter}, ${node.rack}`],
        ['Host ID', node.host_id],
        ['Last reported load', bytes(node.load_bytes)],
        ['Pending hints', count(node.hint_count || 0)],
    ]);

/* 1, 2, 5, 10, 20 … µs */
function roundUp(us) {
    const ten = 10 ** Math.floor(Math.log10(us));
    return ten * [1, 2, 5, 10].find(n => us <= n * ten * 1.001);
}

/* The member's recent request latencies. */
function latencyRows(latest) {
    const all = new Map();
    for (const histogram of Object.values(latest?.kinds || {}))
        for (const [bound, n] of histogram) {
            const place = bound === Infinity ? bound : roundUp(bound);
            all.set(place, (all.get(place) || 0) + n);
        }
    const most = Math.max(...all.values());
    if (!all.size) return [el('tr', el('td.hint', 'No requests.'))];
    const line = ([bound, n]) => {
        const within = bound === Infinity ? 'longer' : `≤ ${micros(bound)}`;
        return el('tr', el('th.number', { scope: 'row' }, within), el('td', bar(n / most, count(n))));
    };
    return [...all].sort((a, b) => a[0] - b[0]).map(line);
}

const streams = ({ streams: s }) => [
    ...(s.ranges_left ? [el('p', `${plural(s.ranges_left, 'range')} left to receive.`)] : []),
    ...s.files.map(file =>
        progress(
            `${file.table} ${file.direction === 'in' ? 'from' : 'to'} ${file.peer}`,
            file.bytes_done,
            file.bytes,
            `${bytes(file.bytes_done)} of ${bytes(file.bytes)}`,
        ),
    ),
];

const compactions = stats =>
    stats.tasks.map(task =>
        progress(`${task.kind} of ${task.keyspace}.${task.table}`, task.completed, task.total),
    );

const repairs = list =>
    list.map(repair =>
        progress(
            `${repair.keyspace || 'all keyspaces'}`,
            repair.ranges_done,
            repair.ranges,
            `${count(repair.ranges_done)} of ${plural(repair.ranges, 'range')}`,
        ),
    );

const hints = list =>
    list.map(hint =>
        el(
            'p',
            `${plural(hint.hints, 'hint')} (${bytes(hint.hints_bytes)}) for ${hint.address}, which is ` +
                `${hint.status.toLowerCase()}`,
        ),
    );

export function open(view, address) {
    const problem = el('p.error', { role: 'status', hidden: true });
    const about = section('About', 'No information is available.');
    const latencies = el('tbody');
    const parts = {
        netstats: [section('Streams', 'No streams are in progress.'), streams],
        compactionstats: [section('Compactions', 'None in progress.'), compactions],
        repair_admin: [section('Repairs', 'None in progress.'), repairs],
        listpendinghints: [section('Pending hints', 'No hints are pending.'), hints],
    };
    const pools = grid({
        label: 'thread pools',
        key: pool => pool.name,
        search: false,
        columns: [
            { title: 'Pool', text: pool => pool.name },
            ...['active', 'pending', 'completed'].map(name => ({
                title: name[0].toUpperCase() + name.slice(1),
                text: pool => count(pool[name]),
                value: pool => pool[name],
                number: true,
            })),
        ],
    });
    const keyspaces = grid({
        label: 'keyspaces',
        key: keyspace => keyspace.name,
        columns: keyspaceColumns,
        sort: 1,
        descending: true,
    });
    const live = liveCharts(address);

    async function refresh() {
        const node = cluster.nodes.find(one => one.address === address);
        try {
            const info = await get('info', [], address);
            about.show(identity(info, node), el('p.error', writeError(info)));
            keyspaces.update(info.keyspaces ?? []);
            await Promise.all(
                Object.entries(parts).map(async ([command, [place, lines]]) =>
                    place.show(...lines(await get(command, [], address))),
                ),
            );
            pools.update((await get('tpstats', [], address)).pools);
            problem.hidden = true;
        } catch (error) {
            about.show(...(node ? [gossipFacts(node)] : []));
            problem.textContent = error.message;
            problem.hidden = false;
        }
    }

    const actionLink = name => el('a', { href: `#/operations/${name}/${address}` }, name);
    view.append(
        el('div.about', el('h1', address), el('div.buttons', ACTIONS.map(actionLink))),
        problem,
        el('div.columns', live.elements),
        about.element,
        card('Keyspaces', keyspaces.element),
        el(
            'div.columns',
            Object.values(parts).map(([place]) => place.element),
            card(
                'Recent latencies',
                el('table.spread', el('caption.unseen', 'requests by latency'), latencies),
            ),
            card('Thread pools', pools.element),
        ),
    );
    cluster.watched = address;
    const poller = repeat(refresh, INTERVAL_MS);
    const update = () => {
        const history = cluster.histories.get(address);
        if (history?.time.length) live.update(history);
        latencies.replaceChildren(...latencyRows(cluster.requests.get(address)?.own));
    };
    update();
    return {
        update,
        close() {
            cluster.watched = '';
            poller.close();
            live.close();
        },
    };
}
