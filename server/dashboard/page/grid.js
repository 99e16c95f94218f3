/* A sortable, searchable table that is updated in place. Rows keep their elements, and only changed
 * cells are modified.
 *
 * A column is {title, text(row) → a string or an element, value(row) → the sort key (default: the
 * text), number: right-aligned, minor: hidden on small screens}. `search` is true, false, or 'auto' to
 * enable it when there are many rows. `link` returns the link target of a row's first cell. `sort` is the
 * index of the column that orders the rows at first, or null to keep the order in which they are given. */
import { el } from './dom.js';
import { count } from './format.js';

const SHOWN = 100;

function compare(a, b) {
    if (typeof a === 'number' && typeof b === 'number') return a - b;
    return String(a ?? '').localeCompare(String(b ?? ''), 'en', { numeric: true });
}

export function grid({ label, columns, key, sort = 0, descending = false, search = 'auto', link, empty }) {
    const rows = new Map(); /* key → {line, cells, rendered} */
    let all = [],
        shown = SHOWN,
        wanted = '';
    const body = el('tbody');
    const more = el('button', { type: 'button', hidden: true, onclick: showMore });
    const found = el('p.hint', { role: 'status' });
    const input = el('input', {
        type: 'search',
        placeholder: 'Search',
        'aria-label': `Search ${label}`,
        oninput: find,
    });
    const heads = columns.map((column, i) =>
        el(
            'th',
            { scope: 'col', class: kind(column) },
            el('button', { type: 'button', onclick: () => sortBy(i) }, column.title),
        ),
    );
    const table = el('table', el('caption.unseen', label), el('thead', el('tr', heads)), body);

    function kind(column) {
        return [column.number && 'number', column.minor && 'minor'].filter(Boolean).join(' ') || null;
    }

    const valueOf = (column, row) => (column.value ? column.value(row) : column.text(row));

    function sortBy(i) {
        descending = i === sort ? !descending : Boolean(columns[i].number);
        sort = i;
        draw();
    }

    function showMore() {
        shown *= 5;
        draw();
    }

    function find() {
        wanted = input.value.trim().toLowerCase();
        shown = SHOWN;
        draw();
    }

    function newRow(row) {
        const cells = columns.map((column, i) =>
            el(i === 0 ? 'th' : 'td', { scope: i === 0 ? 'row' : null, class: kind(column) }),
        );
        return { line: el('tr', cells), cells, rendered: [] };
    }

    function fill(known, row) {
        columns.forEach((column, i) => {
            const content = column.text(row);
            const markup = content instanceof Element ? content.outerHTML : String(content);
            if (known.rendered[i] === markup) return;
            known.rendered[i] = markup;
            known.cells[i].replaceChildren(
                i === 0 && link && !(content instanceof Element)
                    ? el('a', { href: link(row) }, content)
                    : content,
            );
        });
    }

    function draw() {
        const matches = row => columns.some(one => String(valueOf(one, row)).toLowerCase().includes(wanted));
        const order = descending ? -1 : 1;
        const sorted = wanted ? all.filter(matches) : [...all];
        if (sort !== null)
            sorted.sort((a, b) => order * compare(valueOf(columns[sort], a), valueOf(columns[sort], b)));
        const lines = sorted.slice(0, shown).map(row => {
            const id = key(row);
            if (!rows.has(id)) rows.set(id, newRow(row));
            fill(rows.get(id), row);
            return rows.get(id).line;
        });
        if (lines.length !== body.children.length || lines.some((line, i) => body.children[i] !== line))
            body.replaceChildren(...lines);
        heads.forEach((head, i) =>
            i === sort
                ? head.setAttribute('aria-sort', descending ? 'descending' : 'ascending')
                : head.removeAttribute('aria-sort'),
        );
        more.hidden = sorted.length <= shown;
        more.textContent = `Show more of ${count(sorted.length)}`;
        input.hidden = !search || (search === 'auto' && all.length <= 12);
        const none = all.length ? '' : empty || '';
        found.textContent = wanted ? `${count(sorted.length)} of ${count(all.length)}` : none;
    }

    return {
        element: el(
            'div.grid',
            input,
            el('div.scroll', { tabindex: 0, role: 'group', 'aria-label': label }, table),
            found,
            more,
        ),
        update(newRows) {
            all = newRows;
            const keys = new Set(all.map(key));
            for (const id of rows.keys()) if (!keys.has(id)) rows.delete(id);
            draw();
        },
    };
}
