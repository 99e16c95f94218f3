/* The cluster overview: problems, the ring, activity and members. */
import { card, el, setText } from './dom.js';
import { backupAge, bytes, count, duration, micros, percent, plural, rate, some } from './format.js';
import { grid } from './grid.js';
import { liveCharts } from './live.js';
import { drawRing, nodeLink } from './ring.js';
import { cluster, lastBackupAge } from './watch.js';

const QUIET_CLOCK_S = 0.1;

const isUp = node => node.status === 'Up';

const downFor = node => (node.down_seconds ? ` for ${duration(node.down_seconds)}` : '');
const waiting = node =>
    node.hint_count ? `; this node stores ${plural(node.hint_count, 'hint')} for it` : '';
const offBy = node => `${Math.abs(node.clock_offset_seconds).toFixed(1)} s`;

/* Conditions that need attention, most severe first: [severity, member filter, message for each
 * member]. */
const concerns = [
    ['bad', node => !isUp(node), node => `${node.address} is down${downFor(node)}${waiting(node)}.`],
    ['bad', node => node.clock_wrong, node => `The clock of ${node.address} is off by ${offBy(node)}.`],
    [
        'news',
        node => node.state !== 'Normal',
        node => `${node.address} is ${node.state.toLowerCase()}: data is being streamed.`,
    ],
    [
        'news',
        node => isUp(node) && node.hint_count > 0,
        node => `Pending for ${node.address}: ${plural(node.hint_count, 'hint')}.`,
    ],
];

function problems() {
    const held = cluster.repairWaitsFor.map(node => [
        'bad',
        `Repair is waiting for ${node.address}: no tombstones are purged until it is back.`,
    ]);
    const degraded = cluster.nodes.flatMap(node =>
        (node.degraded ?? []).map(({ state, cause, remedy }) => [
            'bad',
            `${node.address} is degraded (${state}): ${cause}. ${remedy}`,
        ]),
    );
    return [
        ...degraded,
        ...held,
        ...concerns.flatMap(([kind, concerned, describe]) =>
            cluster.nodes.filter(concerned).map(node => [kind, describe(node)]),
        ),
    ];
}

function showProblems(list) {
    const found = problems();
    const all = cluster.nodes.length === 1 ? 'The node is up.' : `All ${cluster.nodes.length} nodes are up.`;
    const items = [
        ...(found.length ? found : [['good', all]]),
        ...cluster.warnings.map(({ message }) => ['bad', `Warning: ${message}`]),
    ].slice(0, 8);
    const rendered = JSON.stringify(items);
    if (list.dataset.rendered === rendered) return;
    list.dataset.rendered = rendered;
    list.replaceChildren(...items.map(([kind, text]) => el('li', { class: kind }, text)));
}

function statistics() {
    const names = ['Up', 'Reads', 'Writes', 'Latency, p99', 'Failed', 'Load', 'Last backup'];
    const values = names.map(() => el('dd', '–'));
    const element = el(
        'dl.figures',
        names.map((name, i) => el('div', el('dt', name), values[i])),
    );
    return {
        element,
        update() {
            const { history, nodes, requests } = cluster;
            const last = values => values[values.length - 1];
            const errors = [...requests.values()].reduce((sum, one) => sum + one.errors, 0);
            [
                `${count(nodes.filter(isUp).length)} of ${count(nodes.length)}`,
                rate(last(history.reads)),
                rate(last(history.writes)),
                micros(last(history.p99)),
                requests.size ? rate(errors) : '–',
                bytes(nodes.reduce((sum, node) => sum + node.load_bytes, 0)),
                backupAge(lastBackupAge()),
            ].forEach((text, i) => setText(values[i], text));
        },
    };
}

function stateOf(node) {
    const state = node.state === 'Normal' ? node.status : `${node.status}, ${node.state.toLowerCase()}`;
    if (node.degraded) return el('span', { class: 'state bad' }, `${state}, degraded`);
    return el('span', { class: isUp(node) ? 'state good' : 'state bad' }, state);
}

const address = node => nodeLink(node, cluster.nodes.indexOf(node));

const requestsOf = node => cluster.requests.get(node.address)?.own;

function describeSqlClients() {
    const sum = kind => [...cluster.requests.values()].reduce((n, one) => n + one[kind] - one.own[kind], 0);
    if (sum('reads') + sum('writes') === 0) return '';
    const rates = `reads ${rate(sum('reads'))}, writes ${rate(sum('writes'))}`;
    return `SQL clients send these directly to the replicas, so they count for no node: ${rates}.`;
}

function clock(node) {
    const off = node.clock_offset_seconds;
    return off === null || off === undefined
        ? '–'
        : Math.abs(off) < QUIET_CLOCK_S
          ? 'in sync'
          : `${off > 0 ? '+' : '−'}${Math.abs(off).toFixed(1)} s`;
}

const columns = [
    { title: 'Node', text: address, value: node => node.address },
    { title: 'State', text: stateOf, value: node => `${node.status} ${node.state}` },
    { title: 'Data centre', text: node => `${node.datacenter} / ${node.rack}`, minor: true },
    { title: 'Load', text: node => bytes(node.load_bytes), value: node => node.load_bytes, number: true },
    /* includes replicas, as in nodetool; null if keyspaces differ */
    {
        title: 'Owns',
        text: node => percent(node.owns),
        value: node => node.owns ?? 0,
        number: true,
        minor: true,
    },
    {
        title: 'Reads',
        text: node => rate(requestsOf(node)?.reads),
        value: node => requestsOf(node)?.reads ?? -1,
        number: true,
    },
    {
        title: 'Writes',
        text: node => rate(requestsOf(node)?.writes),
        value: node => requestsOf(node)?.writes ?? -1,
        number: true,
    },
    {
        title: 'p99',
        text: node => micros(requestsOf(node)?.p99),
        value: node => requestsOf(node)?.p99 ?? -1,
        number: true,
        minor: true,
    },
    {
        title: 'Pending hints',
        text: node => count(node.hint_count || 0),
        value: node => node.hint_count || 0,
        number: true,
        minor: true,
    },
    {
        title: 'Clock offset',
        text: clock,
        value: node => Math.abs(node.clock_offset_seconds || 0),
        number: true,
        minor: true,
    },
];

function describeUnrecorded() {
    const { addresses, until } = cluster.unrecorded;
    if (addresses.length === 0 || !(cluster.history.time[0] < until)) return '';
    const time = new Date(1000 * until).toLocaleTimeString('en-GB');
    return `Before ${time}, the history of ${some(addresses)} is missing or incomplete.`;
}

export function open(view) {
    const news = el('ul.news', { 'aria-label': 'Alerts', 'aria-live': 'polite' });
    const sums = statistics();
    const ringCard = card('Ring');
    const members = grid({
        label: 'nodes',
        columns,
        key: node => node.address,
        empty: 'No members are known yet.',
    });
    const live = liveCharts('the cluster');
    const unrecorded = el('p.hint');
    const sqlClients = el('p.hint');
    let drawn = '';
    const pick = wanted =>
        members.element
            .querySelectorAll('tr.picked, tbody tr')
            .forEach(row =>
                row.classList.toggle(
                    'picked',
                    Boolean(wanted) && row.querySelector('a')?.hash === `#/node/${wanted}`,
                ),
            );

    function update() {
        if (cluster.nodes.length === 0) return;
        showProblems(news);
        sums.update();
        const signature = JSON.stringify([
            cluster.epoch,
            cluster.ring.length,
            cluster.nodes.map(node => [node.address, node.status, node.owns]),
        ]);
        if (signature !== drawn) {
            drawn = signature;
            ringCard.querySelector('figure')?.remove();
            ringCard.append(drawRing(cluster, pick));
        }
        setText(unrecorded, describeUnrecorded());
        setText(sqlClients, describeSqlClients());
        members.update(cluster.nodes);
        if (cluster.history.time.length) live.update(cluster.history);
    }

    view.append(
        news,
        sums.element,
        el('div.columns.ring-and-charts', ringCard, live.elements),
        unrecorded,
        card('Nodes', members.element, sqlClients),
    );
    update();
    return { update, close: live.close };
}
