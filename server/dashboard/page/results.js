/* A statement's result: a table that can be plotted, exported and paged. */
import { el } from './dom.js';
import { drawing, isNumber } from './drawing.js';
import { cellText, plural } from './format.js';
import { grid } from './grid.js';

const cell = value => (value === null ? el('span.null', 'null') : cellText(value));

/* RFC 4180 */
const csv = (columns, rows) =>
    [
        columns.map(column => column.name),
        ...rows.map(row =>
            columns.map(column => (row[column.name] === null ? '' : cellText(row[column.name]))),
        ),
    ]
        .map(line =>
            line
                .map(field => (/[",\r\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field))
                .join(','),
        )
        .join('\r\n');

function download(name, type, content) {
    const link = el('a', { href: URL.createObjectURL(new Blob([content], { type })), download: name });
    link.click();
    URL.revokeObjectURL(link.href);
}

const button = (name, onclick, more = {}) => el('button', { type: 'button', onclick, ...more }, name);

/* `next(paging state)` returns the response for the next page. */
export function showRows({ columns, rows: first, paging_state: state }, next) {
    const rows = first.map((row, number) => ({ row, number }));
    const table = grid({
        label: 'rows',
        key: one => one.number,
        search: true,
        sort: columns.length,
        empty: 'No rows.',
        columns: [
            ...columns.map(({ name, type }) => ({
                title: name,
                number: isNumber({ type }),
                text: one => cell(one.row[name]),
                value: one => (one.row[name] instanceof Object ? cellText(one.row[name]) : one.row[name]),
            })),
            {
                title: '#',
                text: one => String(one.number + 1),
                value: one => one.number,
                number: true,
                minor: true,
            },
        ],
    });
    const found = el('span.hint', { role: 'status' });
    const more = button('More rows', fetchNextPage);
    const place = el('div');
    let chart = null;
    const plain = () => rows.map(one => one.row);
    const canDraw = columns.some(isNumber) && rows.length > 1;
    const draws = button('Chart', toggle, { 'aria-pressed': 'false', hidden: !canDraw });
    const saveCsv = () => download('rows.csv', 'text/csv', csv(columns, plain()));
    const saveJson = () => download('rows.json', 'application/json', JSON.stringify(plain(), null, 1));

    function toggle() {
        chart?.close();
        chart = chart ? null : drawing(columns, plain);
        place.replaceChildren(...(chart ? [chart.element] : []));
        draws.setAttribute('aria-pressed', String(Boolean(chart)));
    }

    function show() {
        table.update(rows);
        found.textContent = plural(rows.length, 'row') + (state ? ' so far' : '');
        more.hidden = !state;
        chart?.draw();
    }

    async function fetchNextPage() {
        more.disabled = true;
        try {
            const page = await next(state);
            page.rows.forEach(row => rows.push({ row, number: rows.length }));
            state = page.paging_state;
            show();
        } catch (problem) {
            found.textContent = problem.message;
        }
        more.disabled = false;
    }

    show();
    const buttons = el('div.buttons', draws, button('CSV', saveCsv), button('JSON', saveJson));
    return {
        element: el('div', el('div.about', found, buttons), place, table.element, more),
        close: () => chart?.close(),
    };
}
