/* Draws the token ring. Each token range is an arc in its owner's colour. Each data centre has its own
 * circle with only its members, which is how NetworkTopologyStrategy walks the ring. */
import { el, svg } from './dom.js';
import { percent, plural } from './format.js';

/* With this many ranges or more, the arcs are too narrow for separator lines. */
const FINE = 300;
/* The legend lists this many members. The table of nodes has the colours of all. */
const LEGEND_MAX = 8;
const TURN = 2 * Math.PI;
const SIZE = 400,
    OUTER = 196,
    INNER_MIN = 84,
    WIDTH_MAX = 46,
    GAP = 6;

/* The colours are equally light and well separated for any number of nodes. The first ones avoid red,
 * which indicates a problem. */
const HUES = [255, 75, 165, 310, 130, 210, 50, 340];
function colour(index) {
    const hue = HUES[index] ?? (index * 137.508) % 360;
    return `light-dark(oklch(0.62 0.13 ${hue}), oklch(0.72 0.12 ${hue}))`;
}

/* Returns a link to a member's view, with the colour that the member has in the ring. */
export function nodeLink(node, index) {
    const swatch = el('span.swatch', { 'aria-hidden': 'true' });
    swatch.style.setProperty('--node', colour(index));
    return el('a', { href: `#/node/${node.address}` }, swatch, node.address);
}

const angle = token => (Number(token) / 2 ** 64 + 0.5) * TURN;

function point(radius, a) {
    const x = SIZE / 2 + radius * Math.sin(a),
        y = SIZE / 2 - radius * Math.cos(a);
    return `${x.toFixed(2)} ${y.toFixed(2)}`;
}

function arc(outer, inner, from, to) {
    if (to - from > TURN - 1e-6)
        /* SVG does not draw an arc whose ends coincide */
        return arc(outer, inner, from, from + Math.PI) + arc(outer, inner, from + Math.PI, to);
    const large = to - from > Math.PI ? 1 : 0;
    return (
        `M${point(outer, from)}A${outer} ${outer} 0 ${large} 1 ${point(outer, to)}` +
        `L${point(inner, to)}A${inner} ${inner} 0 ${large} 0 ${point(inner, from)}Z`
    );
}

/* Returns the ranges of a data centre's circle. Each runs from the previous token to its own. */
const ranges = tokens =>
    tokens.map(({ token, node }, i) => ({
        node,
        from: i > 0 ? angle(tokens[i - 1].token) : angle(tokens.at(-1).token) - TURN,
        to: angle(token),
    }));

/* Maps each node's index to the path of all its ranges. */
function paths(tokens, outer, inner) {
    const found = new Map();
    for (const { node, from, to } of ranges(tokens))
        found.set(node, (found.get(node) || '') + arc(outer, inner, from, to));
    return found;
}

/* Returns each node's share of a data centre's circle, by index, counting its primary ranges. */
function shares(tokens) {
    const sums = new Map();
    for (const { node, from, to } of ranges(tokens))
        sums.set(node, (sums.get(node) || 0) + (to - from) / TURN);
    return sums;
}

/* Draws a data centre's circle, with one path for each member. */
function circle(cluster, dc, outer, inner, highlight) {
    const { nodes, ring } = cluster;
    const tokens = ring.filter(entry => entry.datacenter === dc);
    const fullCircle = () =>
        new Map([[nodes.findIndex(node => node.datacenter === dc), arc(outer, inner, 0, TURN)]]);
    return [...(tokens.length ? paths(tokens, outer, inner) : fullCircle())].map(([index, d]) => {
        const node = nodes[index];
        const path = svg('path', {
            d,
            class: node.status === 'Up' ? 'arc' : 'arc down',
            onpointerenter: () => highlight(node),
            onpointerleave: () => highlight(null),
            onclick: () => location.assign(`#/node/${node.address}`),
        });
        path.style.setProperty('--node', colour(index));
        return path;
    });
}

/* Labels the circles if there are several. */
function describeCircles(nodes, dcs) {
    const describe = dc => {
        const members = nodes.filter(node => node.datacenter === dc);
        const down = members.filter(node => node.status !== 'Up').length;
        return `${dc} with ${plural(members.length, 'node')}${down ? `, ${down} down` : ''}`;
    };
    return el('p.hint', { hidden: dcs.length < 2 }, `From the outside in: ${dcs.map(describe).join('; ')}.`);
}

/* Lists the members with their colours. `part` formats a member's share of its circle. */
function legend(nodes, part) {
    const entry = (node, index) =>
        el(
            'li',
            nodeLink(node, index),
            node.status === 'Up' ? el('span', part(node)) : el('span.state.bad', 'down'),
        );
    const more = nodes.length > LEGEND_MAX ? el('li', `and ${nodes.length - LEGEND_MAX} more below`) : null;
    return el('ul', { 'aria-label': 'Legend' }, nodes.slice(0, LEGEND_MAX).map(entry), more);
}

/* `picked` is called with an address, or with '' when no node is selected. */
export function drawRing(cluster, picked) {
    const { nodes, ring } = cluster;
    const dcs = [...new Set(nodes.map(node => node.datacenter))];
    const width = Math.min(WIDTH_MAX, (OUTER - INNER_MIN) / dcs.length - GAP);
    const owned = new Map(dcs.flatMap(dc => [...shares(ring.filter(entry => entry.datacenter === dc))]));
    const part = node => percent(owned.get(nodes.indexOf(node)) ?? 1);
    const title = svg('text.ring-title', { x: SIZE / 2, y: SIZE / 2 - 4 });
    const under = svg('text.ring-under', { x: SIZE / 2, y: SIZE / 2 + 30 });
    /* The centre describes the node under the pointer, or else the whole ring. */
    const highlight = node => {
        title.textContent = node ? node.address.replace(/:7000$/, '') : plural(nodes.length, 'node');
        under.textContent = node ? `${part(node)} of the ring` : plural(ring.length, 'token');
        picked(node ? node.address : '');
    };
    const circles = dcs.map((dc, i) => {
        const outer = OUTER - i * (width + GAP);
        return circle(cluster, dc, outer, outer - width, highlight);
    });
    highlight(null);
    const first = nodes.slice(0, 12).map(node => `${node.address} has ${part(node)}`);
    const attributes = {
        viewBox: `0 0 ${SIZE} ${SIZE}`,
        role: 'img',
        'aria-label': `The ring: ${first.join(', ')}`,
        class: ring.length > FINE ? 'fine' : null,
    };
    const meaning = el('p.hint', 'Each arc is a token range, in the colour of its first replica.');
    const caption = el('figcaption', legend(nodes, part), meaning, describeCircles(nodes, dcs));
    return el('figure.ring', svg('svg', attributes, circles, title, under), caption);
}
