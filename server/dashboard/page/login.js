/* Login with the node's token, or with a role if CQL clients must authenticate. */
import { ask, hasToken, keepToken, post, whenRefused } from './api.js';
import { el } from './dom.js';
import { form } from './dialog.js';

const button = document.getElementById('login');
let who = { known: false, superuser: false, role: '', roles_log_in: false };

export const isKnown = () => who.known;
export const isSuperuser = () => who.superuser;

function show() {
    button.textContent = !who.known ? 'Log in' : who.role ? `Log out ${who.role}` : 'Log out';
}

async function look() {
    who = await ask('session');
    if (!who.known && hasToken()) keepToken(''); /* expired, or issued by another node */
    show();
}

const field = (label, name, more) => el('label', el('span', label), el('input', { name, ...more }));

async function tokenHelp() {
    const dir = (await ask('info').catch(() => null))?.data_directory;
    return el(
        'p',
        'The token is in the node’s data directory, readable only by its owner: ',
        el('code', `cat ${dir || 'DATA'}/token`),
        '. The cluster’s secret also works.',
    );
}

async function withToken(data) {
    keepToken(data.get('token').trim());
    await look();
    if (!who.known) throw new Error('This is neither the node’s token nor the cluster’s secret.');
    return true;
}

async function withRole(data) {
    const session = await post('login', { user: data.get('user'), password: data.get('password') });
    keepToken(session.token);
    who = session;
    show();
    return true;
}

/* Returns whether the user is now logged in. */
export async function login(why = '') {
    await look();
    const secret = [
        await tokenHelp(),
        field('Token', 'token', { type: 'password', autocomplete: 'off', required: !who.roles_log_in }),
    ];
    const role = [
        field('Role', 'user', { autocomplete: 'username' }),
        field('Password', 'password', { type: 'password', autocomplete: 'current-password' }),
        el('details', el('summary', 'With the node’s token instead'), secret),
    ];
    const enter = data => (data.get('token') ? withToken(data) : withRole(data));
    const fields = [why && el('p', why), who.roles_log_in ? role : secret];
    return Boolean(await form('Log in', fields, 'Log in', enter));
}

async function logout() {
    await post('logout', {}).catch(() => {}); /* a node that has stopped has already lost the session */
    keepToken('');
    who = { ...who, known: false, superuser: false, role: '' };
    show();
}

export function start() {
    button.addEventListener('click', () => (who.known ? logout() : login()));
    /* the page already reports that the node is unreachable */
    const lookQuietly = () => look().catch(() => {});
    whenRefused(lookQuietly);
    if (hasToken()) lookQuietly();
}
