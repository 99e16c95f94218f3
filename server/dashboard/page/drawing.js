/* Plots rows as lines over a time column, a numeric column or the row number. */
import { lineChart } from './chart.js';
import { el, select } from './dom.js';
import { cellText, plural } from './format.js';

/* Column types that can be plotted as values or used for the x axis. */
const NUMBERS = ['tinyint', 'smallint', 'int', 'bigint', 'varint', 'float', 'double', 'decimal', 'counter'];
const TIMES = ['timestamp', 'date', 'timeuuid'];
const LINES_MAX = 6;
const COLOURS = ['--read', '--write', '--slow', '--good', '--bad', '--news'];

export const isNumber = column => NUMBERS.includes(column.type);
const isTime = column => TIMES.includes(column.type);

/* Returns seconds since 1970. A timeuuid counts units of 100 ns since 1582. SQLite's functions return
 * times without a zone, which are UTC rather than the browser's local time. */
export function seconds(value, type) {
    if (value === null) return null;
    if (type !== 'timeuuid') {
        const text = value.replace(' ', 'T');
        return Date.parse(/T[\d:.]+$/.test(text) ? `${text}Z` : text) / 1000;
    }
    const [low, middle, high] = value.split('-');
    return Number(BigInt(`0x${high.slice(1)}${middle}${low}`) / 10000n) / 1000 - 12219292800;
}

/* Converts rows to chart lines: a single line, or one for each value of `by`. `left` is the number of
 * lines omitted beyond LINES_MAX. */
function lines(rows, x, y, by) {
    const at = (row, i) =>
        x.name === '' ? i + 1 : isTime(x) ? seconds(row[x.name], x.type) : Number(row[x.name]);
    const all = by ? [...new Set(rows.map(row => cellText(row[by])))] : [y];
    const names = all.slice(0, LINES_MAX);
    const points = new Map();
    rows.forEach((row, i) => {
        const line = by ? names.indexOf(cellText(row[by])) : 0,
            place = at(row, i);
        if (line < 0 || place === null || Number.isNaN(place) || row[y] === null) return;
        if (!points.has(place)) points.set(place, Array(names.length).fill(null));
        points.get(place)[line] = Number(row[y]);
    });
    const xs = [...points.keys()].sort((a, b) => a - b);
    return {
        names,
        left: all.length - names.length,
        data: [xs, ...names.map((_, line) => xs.map(place => points.get(place)[line]))],
    };
}

/* `rows` is a function that returns the rows available when the chart is drawn. */
export function drawing(columns, rows) {
    const numbers = columns.filter(isNumber);
    const places = [...columns.filter(isTime), ...numbers, { name: '', type: 'int' }];
    const x = places[0],
        y = numbers.find(column => column !== x) || numbers[0];
    const names = columns.filter(column =>
        ['text', 'ascii', 'uuid', 'boolean', 'inet'].includes(column.type),
    );
    /* the column that distinguishes the lines, if there are several */
    const by = names.find(column => new Set(rows().map(row => row[column.name])).size > 1);
    const place = el('div');
    let chart = null;
    const option = chosen => column => [column.name, column.name || 'row number', column === chosen];
    const choices = [
        select('X axis', places.map(option(x)), { onchange: draw }),
        select('Y axis', numbers.map(option(y)), { onchange: draw }),
        select('Group by', [['', 'none', !by], ...names.map(option(by))], { onchange: draw }),
    ];
    function draw() {
        const [across, up, each] = choices.map(choice => choice.querySelector('select').value);
        const column = places.find(one => one.name === across);
        const { names: found, left, data } = lines(rows(), column, up, each);
        chart?.close();
        /* times are in UTC, as in the rows */
        chart = lineChart({
            label: `${up} by ${across || 'row number'}`,
            time: isTime(column),
            timeZone: 'UTC',
            height: 260,
            fromZero: false,
            series: found.map((label, i) => ({ label, colour: COLOURS[i] })),
            points: data[0].length < 60,
            format: value => value.toLocaleString('en', { maximumSignificantDigits: 6 }),
        });
        const others = left ? [el('p.hint', `Not drawn: ${plural(left, 'more line')}.`)] : [];
        place.replaceChildren(chart.element, ...others);
        chart.update(data, plural(data[0].length, 'point'));
    }
    draw();
    return {
        element: el('div', el('div.fields', choices), place),
        draw,
        close: () => chart?.close(),
    };
}
