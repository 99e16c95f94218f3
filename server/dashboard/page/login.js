/* Login with the node's token, or with a role if CQL clients must authenticate. */
import { get, hasToken, setToken, post, onForbidden } from './api.js';
import { el } from './dom.js';
import { form } from './dialog.js';

const button = document.getElementById('login');
let user = { known: false, superuser: false, role: '', roles_log_in: false };

export const isKnown = () => user.known;
export const isSuperuser = () => user.superuser;

function show() {
    button.textContent = !user.known ? 'Log in' : user.role ? `Log out ${user.role}` : 'Log out';
}

async function refresh() {
    user = await get('session');
    if (!user.known && hasToken()) setToken(''); /* expired, or issued by another node */
    show();
}

const field = (label, name, more) => el('label', el('span', label), el('input', { name, ...more }));

async function tokenHelp() {
    const dir = (await get('info').catch(() => null))?.data_directory;
    return el(
        'p',
        'The token is in the node’s data directory, readable only by its owner: ',
        el('code', `cat ${dir || 'DATA'}/token`),
        '. The cluster’s secret also works.',
    );
}

async function withToken(data) {
    setToken(data.get('token').trim());
    await refresh();
    if (!user.known) throw new Error('This is neither the node’s token nor the cluster’s secret.');
    return true;
}

async function withRole(data) {
    const session = await post('login', { user: data.get('user'), password: data.get('password') });
    setToken(session.token);
    user = session;
    show();
    return true;
}

/* Returns whether the user is now logged in. */
export async function login(why = '') {
    await refresh();
    const secret = [
        await tokenHelp(),
        field('Token', 'token', { type: 'password', autocomplete: 'off', required: !user.roles_log_in }),
    ];
    const role = [
        field('Role', 'user', { autocomplete: 'username' }),
        field('Password', 'password', { type: 'password', autocomplete: 'current-password' }),
        el('details', el('summary', 'Use the node’s token instead'), secret),
    ];
    const enter = data => (data.get('token') ? withToken(data) : withRole(data));
    const fields = [why && el('p', why), user.roles_log_in ? role : secret];
    return Boolean(await form('Log in', fields, 'Log in', enter));
}

async function logout() {
    await post('logout', {}).catch(() => {}); /* a node that has stopped has already lost the session */
    setToken('');
    user = { ...user, known: false, superuser: false, role: '' };
    show();
}

export function start() {
    button.addEventListener('click', () => (user.known ? logout() : login()));
    /* the page already reports that the node is unreachable */
    const refreshQuietly = () => refresh().catch(() => {});
    onForbidden(refreshQuietly);
    if (hasToken()) refreshQuietly();
}
