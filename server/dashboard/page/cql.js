/* The CQL view: statements, their rows and their traces. */
import { post } from './api.js';
import { openConsole } from './console.js';
import { card, el } from './dom.js';
import { micros } from './format.js';
import { isKnown, login } from './login.js';
import { showRows } from './results.js';
import { split } from './statements.js';
import { recentTraces, showTrace } from './trace.js';

const PAGE_ROWS = 500;

export function open(view, given) {
    const trace = el('input', { type: 'checkbox' });
    const traced = /^trace ([0-9a-f-]{36})$/.exec(given);
    const language = { name: 'CQL', placeholder: 'SELECT * FROM keyspace.table LIMIT 100', run };
    const page = openConsole(
        view,
        traced ? '' : given,
        language,
        el('label.check', trace, el('span', 'Tracing')),
        el('button', { type: 'button', onclick: showTraces }, 'Recent traces'),
    );

    /* Later pages reuse `request`, even if the form has changed since. */
    function showResponse(request, response) {
        if (!response.columns) return el('p.said', response.result);
        const next = state => post('cql', { ...request, paging_state: state });
        return page.show(showRows(response, next));
    }

    async function runOne(statement) {
        const result = card(statement, el('p.hint', 'Running …'));
        page.add(result);
        const began = performance.now();
        const show = (...children) => result.replaceChildren(result.firstChild, ...children);
        try {
            const request = { query: statement, page_size: PAGE_ROWS, ...page.context() };
            const response = await post('cql', { ...request, trace: trace.checked });
            const took = el(
                'p.hint',
                `${micros(1000 * (performance.now() - began))}, measured in the browser`,
            );
            show(
                response.trace_id ? showTrace(response.trace_id) : '',
                showResponse(request, response),
                took,
            );
            /* requests are stateless, so the form remembers the keyspace */
            if (/^USE\s/i.test(statement))
                page.keyspace.value = response.result.replace(/^using keyspace /, '');
            return true;
        } catch (problem) {
            show(el('p.error', { role: 'alert' }, problem.message));
            return false;
        }
    }

    async function run(text) {
        for (const statement of split(text))
            if (!(await runOne(statement))) break; /* later statements may depend on this one */
    }

    async function showTraces() {
        if (!isKnown() && !(await login('Traces contain other users’ queries.'))) return;
        page.clear();
        const list = await recentTraces().catch(problem => el('p.error', problem.message));
        page.add(card('Recent traces', list));
    }

    if (traced) page.add(card('Trace', showTrace(traced[1])));
    return { update() {}, close: page.clear };
}
