/* The page's frame: the open view, the header and the theme. */
import { duration } from './format.js';
import * as clusterView from './cluster.js';
import * as cqlView from './cql.js';
import * as databasesView from './databases.js';
import { redrawCharts } from './chart.js';
import * as login from './login.js';
import * as nodeView from './node.js';
import * as operationsView from './operations.js';
import * as sqlView from './sql.js';
import * as tablesView from './tables.js';
import { cluster, start, subscribe } from './watch.js';

/* Each view has open(element, the part of the URL after the view's name) → {update, close}. */
const views = {
    cluster: clusterView,
    node: nodeView,
    tables: tablesView,
    databases: databasesView,
    cql: cqlView,
    sql: sqlView,
    operations: operationsView,
};

const root = document.getElementById('view');
let current = null;

function route(event) {
    const [name, ...rest] = location.hash.replace(/^#\/?/, '').split('/').map(decodeURIComponent);
    const wanted = views[name] ? name : 'cluster';
    current?.close();
    root.replaceChildren();
    root.className = wanted;
    current = views[wanted].open(root, rest.join('/'));
    for (const link of document.querySelectorAll('nav a')) {
        const here = link.hash === `#/${wanted}` || (wanted === 'node' && link.hash === '#/cluster');
        link.toggleAttribute('aria-current', here);
        if (here) link.setAttribute('aria-current', 'page');
    }
    if (event) /* not on the initial load */ root.focus();
}

function header() {
    const up = cluster.nodes.filter(node => node.status === 'Up').length;
    const name = cluster.name || 'Ringlet';
    document.getElementById('cluster-name').textContent = name;
    document.title = cluster.silentSince
        ? `not responding – ${name}`
        : `${up} of ${cluster.nodes.length} up – ${name}`;
    const connection = document.getElementById('connection');
    connection.hidden = !cluster.silentSince;
    if (cluster.silentSince)
        connection.textContent =
            `${cluster.problem}; unreachable for ` +
            `${duration((Date.now() - cluster.silentSince) / 1000)}. The data shown is stale. The page retries automatically.`;
}

/* The light or dark theme follows the system unless the user has chosen one. */
const themes = { '': 'Theme: system', light: 'Theme: light', dark: 'Theme: dark' };
const themeButton = document.getElementById('theme');

function showTheme(theme) {
    document.documentElement.dataset.theme = theme;
    themeButton.textContent = themes[theme];
    redrawCharts();
}

themeButton.addEventListener('click', () => {
    const names = Object.keys(themes);
    const next = names[(names.indexOf(document.documentElement.dataset.theme) + 1) % names.length];
    localStorage.setItem('ringlet-theme', next);
    showTheme(next);
});
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redrawCharts);

/* The / key focuses the search field, as on other sites. */
document.addEventListener('keydown', event => {
    if (
        event.key !== '/' ||
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest('input, textarea, select, dialog')
    )
        return;
    const search = root.querySelector('input[type=search]:not([hidden])');
    if (search) {
        event.preventDefault();
        search.focus();
    }
});

showTheme(themes[localStorage.getItem('ringlet-theme')] ? localStorage.getItem('ringlet-theme') : '');
subscribe(() => {
    header();
    if (current) current.update();
    else route();
    if (cluster.nodes.length && !performance.getEntriesByName('first-view').length)
        performance.mark('first-view');
});
addEventListener('hashchange', route);
login.start();
start(); /* the view opens after the first response, so that it is laid out only once */
