/* The replicated databases: the size, the history and the queue of writers of each. The node decodes them
 * (server/http/database.c), and checks the user's permissions. */
import { post, run } from './api.js';
import { card, el, facts, setText } from './dom.js';
import { bytes, duration } from './format.js';
import { grid } from './grid.js';
import { isKnown, login } from './login.js';
import { repeat } from './watch.js';

const INTERVAL_MS = 2000;
const LIST_QUERY =
    "SELECT keyspace_name FROM system_schema.tables WHERE table_name = 'ringlet_db_head' ALLOW FILTERING";

const timeOf = commit => new Date(commit.time_us / 1000).toLocaleString('sv', { timeZoneName: 'short' });

const columns = [
    { title: 'Commit', text: c => String(c.commit), value: c => c.commit },
    { title: 'Time', text: timeOf },
    { title: 'Client', text: c => c.client },
    { title: 'Written', text: c => bytes(c.written_bytes), value: c => c.written_bytes, number: true },
    { title: 'Size', text: c => bytes(c.size_bytes), value: c => c.size_bytes, number: true, minor: true },
];

const summarize = ({ commits, oldest, retention_seconds, writers }) =>
    facts([
        ['Size', bytes(commits[0]?.size_bytes ?? 0)],
        ['Retention', duration(retention_seconds)],
        ['Oldest commit', oldest ? `${oldest.commit}, at ${timeOf(oldest)}` : '–'],
        ['Lock held by', writers[0] ?? 'no writer'],
        ['Next in line', writers[1] ?? 'no writer'],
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
    const commits = grid({ label: 'commits', columns, key: c => c.commit, descending: true });
    const summary = el('div');
    const hint = 'Use ringlet db to list earlier commits, restore one, or end a stuck writer’s turn.';
    const details = card('', summary, commits.element, el('p.hint', hint));
    let database = null;

    async function refresh() {
        enter.hidden = isKnown();
        list.element.hidden = !isKnown();
        details.hidden = !isKnown() || !database;
        if (!isKnown()) return;

        const heads = (await post('cql', { query: LIST_QUERY })).rows;
        list.update(heads.map(row => row.keyspace_name));
        chosen ||= heads[0]?.keyspace_name;
        if (!chosen) return;

        database = await run('database', [chosen]);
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
