/* Browses Datasette in Chromium. app.db has Ringlet's tables and plain.db has ordinary ones with the same rows, and
 * both must show the same. The arguments are Datasette's URL, the browser and the directory that contains Playwright. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';

const [url, executablePath, modules] = process.argv.slice(2);
const { chromium } = createRequire(`${modules}/`)('playwright-core');
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-background-networking'] });
const page = await browser.newPage();
page.setDefaultTimeout(120000);

const columns = { sensors: ['name', 'price', 'added'], readings: ['sensor', 'ts', 'celsius'] };

/* Runs an action that loads a page, and requires that the page is not an error. */
async function load(action) {
    const [response] = await Promise.all([page.waitForNavigation(), action()]);
    assert.equal(response.status(), 200, await page.innerText('body'));
}
const open = path => load(() => page.goto(url + path));
const click = locator => load(() => locator.first().click());

const readRows = table =>
    page.$$eval(
        'table.rows-and-columns tbody tr',
        (rows, names) => rows.map(row => names.map(name => row.querySelector(`.col-${name}`).textContent.trim()).join('|')),
        columns[table],
    );

/* Follows "Next page" to the end. The limit ends the test if the link leads back to the same rows. */
async function readPages(table) {
    const pages = [await readRows(table)];
    const next = page.getByRole('link', { name: 'Next page' });
    while (pages.length < 5 && (await next.count())) {
        await click(next);
        pages.push(await readRows(table));
    }
    return pages;
}

async function same(visit) {
    const ours = await visit('/app');
    assert.deepEqual(ours, await visit('/plain'));
    return ours;
}

for (const table of Object.keys(columns)) {
    await open('/app');
    await click(page.getByRole('link', { name: table, exact: true }));
    assert.match(await page.locator('h3').first().innerText(), /^25 rows/);

    /* The order of a composite key differs, because Ringlet's hidden key starts with the token. */
    const all = await same(async database => {
        await open(`${database}/${table}`);
        const rows = (await readPages(table)).flat();
        return table === 'readings' ? rows.sort() : rows;
    });
    assert.equal(new Set(all).size, 25);

    const sorted = await same(async database => {
        await open(`${database}/${table}?_sort_desc=${columns[table][1]}`);
        return readPages(table);
    });
    assert.deepEqual(sorted.map(rows => rows.length), [10, 10, 5]);

    await open(`/app/${table}`);
    const [first] = await readRows(table);
    await click(page.locator('table.rows-and-columns tbody td:first-child a'));
    assert.deepEqual(await readRows(table), [first]);
}

const [heading, filtered] = await same(async database => {
    await open(`${database}/readings?_facet=sensor&_sort=ts`);
    await click(page.locator('.facet-info').getByRole('link', { name: 's1', exact: true }));
    await page.selectOption('select[name=_filter_column]', 'ts');
    await page.selectOption('select[name=_filter_op]', 'lt');
    await page.fill('input[name=_filter_value]', '2026-12-01 00:15');
    await click(page.locator('form.filters input[type=submit]'));
    return [await page.locator('h3').first().innerText(), await readRows('readings')];
});
assert.match(heading, /^5 rows where sensor = "s1" and ts </);
assert.equal(filtered.length, 5);

const csv = await same(async database => {
    const response = await fetch(`${url}${database}/readings.csv?_stream=on&_size=10&_sort=ts&_col=ts&_col=celsius`);
    return (await response.text()).trim().split('\r\n').map(line => line.split(',').at(-1));
});
assert.equal(csv.length, 26);

/* The table page links to a BLOB by the hidden key. The row pages above and the view below need the plugin for it. */
await open('/app/readings');
const blob = await fetch(url + (await page.locator('td.col-raw a').first().getAttribute('href')));
assert.deepEqual([...new Uint8Array(await blob.arrayBuffer())], [1, 255]);

/* A view has no hidden columns. */
await open('/app/readings_view');
assert.deepEqual((await page.locator('table.rows-and-columns th').allInnerTexts()).map(name => name.trim()), [...columns.readings, 'raw']);
assert.equal(new Set((await readPages('readings')).flat()).size, 25);

await browser.close();
