/* Runs the program's commands on any member and shows their help. Commands that make changes need
 * confirmation. */
import { get, run } from './api.js';
import { card, el, facts } from './dom.js';
import { form } from './dialog.js';
import { duration } from './format.js';
import { grid } from './grid.js';
import { isSuperuser, login } from './login.js';
import { memberSelect } from './members.js';

/* The commands that an operator needs most often, in that order. */
const EVERYDAY = 'status info tablestats compactionstats netstats repair flush snapshot cleanup compact';

/* The list has the everyday commands, then those that only read, those that make changes, and those that
 * cannot be undone. Each of the last three groups keeps the node's alphabetical order. */
function rank({ name, changes, final }) {
    const everyday = EVERYDAY.split(' ');
    return everyday.includes(name) ? everyday.indexOf(name) : everyday.length + changes + final;
}

/* Splits words as a shell does: 'a b' and "a b" are one word. */
export const words = text =>
    (text.match(/'[^']*'|"[^"]*"|\S+/g) || []).map(word => word.replace(/^(['"])(.*)\1$/, '$2'));

const sentence = text => `${text[0].toUpperCase()}${text.slice(1)}.`;

const labelOf = key => key.replaceAll('_', ' ');

/* Renders any response: uniform lists as tables, everything else as names and values. */
function show(value) {
    if (value === null || typeof value !== 'object') return String(value ?? '–');
    if (
        Array.isArray(value) &&
        value.every(item => item && typeof item === 'object' && !Array.isArray(item))
    ) {
        const keys = [...new Set(value.flatMap(Object.keys))];
        const table = grid({
            label: 'response',
            key: item => value.indexOf(item),
            empty: 'No results.',
            columns: keys.map(key => ({
                title: labelOf(key),
                text: item => show(item[key]),
                value: item => item[key],
                number: typeof value[0][key] === 'number',
            })),
        });
        table.update(value);
        return table.element;
    }
    if (Array.isArray(value)) return value.map(String).join(', ') || 'none';
    const simple = Object.entries(value).filter(([, item]) => item === null || typeof item !== 'object');
    const others = Object.entries(value).filter(([, item]) => item !== null && typeof item === 'object');
    return el(
        'div.stack',
        facts(simple.map(([key, item]) => [labelOf(key), show(item)])),
        others.map(([key, item]) =>
            el('details', { open: others.length === 1 }, el('summary', labelOf(key)), show(item)),
        ),
    );
}

/* Returns whether the user confirmed. An irreversible command requires typing the member's name. */
function confirm(command, node, line) {
    const name = node.replace(/:\d+$/, '');
    const question = [
        el('p', sentence(command.summary)),
        el('p.help', command.help.trim()),
        el('p', 'Equivalent command: ', el('code', line)),
    ];
    if (command.final) {
        const input = el('input', { name: 'typed', autocomplete: 'off', required: true });
        question.push(el('label', el('span', `This cannot be undone. Type ${name} to continue`), input));
    }
    const check = data => {
        if (command.final && data.get('typed').trim() !== name)
            throw new Error(`The name does not match. Type ${name} to continue.`);
        return true;
    };
    return form(`${command.name} on ${node}?`, question, command.name, check, kindOf(command));
}

const kindOf = command => (command.final ? 'grave' : 'main');

const quote = word => (/^[\w.:/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

function operation(command, chosen) {
    const node = memberSelect('Node', chosen, null);
    const given = el('input', {
        placeholder: command.arguments || 'none',
        disabled: !command.arguments,
        autocapitalize: 'off',
    });
    const result = el('div', { role: 'status' });
    const label = command.changes ? `${command.name} …` : command.name;
    const button = el('button', { class: kindOf(command) }, label);

    /* Returns the equivalent shell command. */
    function commandLine(where, args) {
        const [, host, port] = /^(.*):(\d+)$/.exec(where) || [null, where, '7000'];
        const there = port === '7000' ? `--host ${host}` : `--host ${host} --port ${port}`;
        return ['ringlet', there, command.name, ...args.map(quote)].join(' ');
    }

    async function authorizeAndConfirm(where, args) {
        if (!command.changes) return true;
        const why = `Log in as a superuser to run ${command.name}, which modifies the node.`;
        const known = isSuperuser() || (await login(why));
        return known && confirm(command, where, commandLine(where, args));
    }

    async function send(event) {
        event.preventDefault();
        const args = words(given.value);
        const where = node.value();
        if (!(await authorizeAndConfirm(where, args))) return;
        button.disabled = true;
        const began = Date.now();
        const tick = setInterval(() => {
            result.textContent = `Running for ${duration((Date.now() - began) / 1000)}. It continues if you leave this page.`;
        }, 1000);
        try {
            const response = await (command.changes ? run : get)(command.name, args, where);
            clearInterval(tick);
            result.replaceChildren(el('p', 'Done.'), show(response));
        } catch (problem) {
            clearInterval(tick);
            result.replaceChildren(el('p.error', problem.message));
        }
        button.disabled = false;
    }

    return {
        element: card(
            command.name,
            el(
                'form.operation',
                { onsubmit: send },
                el('p', sentence(command.summary)),
                el('p.help', command.help.trim()),
                el('div.fields', node.element, el('label.wide', el('span', 'Arguments'), given), button),
                result,
            ),
        ),
        update: node.update,
    };
}

export function open(view, given) {
    const [name, address] = given.split('/');
    const place = el('div', { hidden: !name });
    const list = grid({
        label: 'commands',
        key: command => command.name,
        sort: null,
        search: true,
        link: command => `#/operations/${command.name}${address ? `/${address}` : ''}`,
        columns: [
            { title: 'Command', text: command => command.name },
            { title: 'Description', text: command => command.summary },
            {
                title: 'Makes changes',
                text: command => (command.final ? 'permanently' : command.changes ? 'yes' : ''),
                minor: true,
            },
        ],
    });
    let chosen = null;
    view.append(place, card('Operations', list.element));
    get('commands').then(
        commands => {
            list.update(commands.sort((a, b) => rank(a) - rank(b)));
            const command = commands.find(one => one.name === name);
            if (!command) return;
            chosen = operation(command, address);
            place.replaceChildren(chosen.element);
        },
        problem => view.prepend(el('p.error', problem.message)),
    );
    return { update: () => chosen?.update(), close() {} };
}
