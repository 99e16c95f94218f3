/* Requests to the node that served the page: /api/v1/COMMAND, which may query another member. The login
 * token is kept in this tab's session storage and sent in a header, never in a URL or a cookie. */

const KEY = 'ringlet-token';
const TIMEOUT_MS = 15000;

let token = sessionStorage.getItem(KEY) || '';
let forbidden = () => {};

export const hasToken = () => token !== '';

export function setToken(text) {
    token = text;
    if (text) sessionStorage.setItem(KEY, text);
    else sessionStorage.removeItem(KEY);
}

/* The node no longer accepts the token, or the user lacks permission. */
export const onForbidden = fn => {
    forbidden = fn;
};

/* `status` is 0 if the node did not respond. */
export class ApiError extends Error {
    constructor(text, status) {
        super(text);
        this.status = status;
    }
}

/* Numbers that JavaScript would round (tokens, bigints, decimals) stay text. */
export function parse(text) {
    if (!/[\d.]{16}/.test(text)) return JSON.parse(text);
    return JSON.parse(
        text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.]{15,}(?![\d.eE])/g, part =>
            part[0] === '"' || String(Number(part)) === part ? part : `"${part}"`,
        ),
    );
}

async function send(path, options, timeoutMs) {
    /* read-only responses are the same for all users */
    const shows = token && (options.method === 'POST' || path === 'session');
    const headers = shows ? { Authorization: `Bearer ${token}` } : {};
    let response, text;
    try {
        response = await fetch(`/api/v1/${path}`, {
            ...options,
            headers,
            signal: timeoutMs ? AbortSignal.timeout(timeoutMs) : undefined,
        });
        text = await response.text();
    } catch {
        throw new ApiError(`${location.host} is not responding`, 0);
    }
    let json = null;
    try {
        json = parse(text);
    } catch {
        throw new ApiError(`${location.host} returned invalid JSON`, response.status);
    }
    if (response.status === 403 && shows) forbidden();
    if (!response.ok) throw new ApiError(json?.error || `HTTP status ${response.status}`, response.status);
    return json;
}

function path(command, args, node) {
    const query = new URLSearchParams();
    if (args.length) query.set('args', args.map(arg => arg.replace(/[\\,]/g, '\\$&')).join(','));
    if (node) query.set('node', node);
    return args.length || node ? `${command}?${query}` : command;
}

/* Sends a read-only request. */
export const get = (command, args = [], node = '') =>
    send(path(command, args, node), { method: 'GET' }, TIMEOUT_MS);

/* A request that makes changes may take an hour. */
export const run = (command, args = [], node = '') => send(path(command, args, node), { method: 'POST' }, 0);

export const post = (command, body) => send(command, { method: 'POST', body: JSON.stringify(body) }, 0);
