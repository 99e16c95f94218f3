/* Tests the dashboard as a user sees it. The tests share one cluster, so later tests see the changes of
 * earlier ones. */
import assert from 'node:assert/strict';
import { axe, cluster, cql, fill, flush, launch, member, port, purge, recordBackup, startSql, token, url } from './browser.mjs';

/* Timeout of a wait, long enough for a very slow machine. */
const TIMEOUT_MS = Number(process.env.RINGLET_PATIENCE_MS || 60000);
const BYTES_MAX = 200 * 1024;
const FIRST_VIEW_MS = 100;
const TRIES = 20;

const browser = await launch();
const complaints = [];
const hosts = new Set();

async function newPage(options = {}) {
    const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ...options });
    const page = await context.newPage();
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on('pageerror', error => complaints.push(error.stack));
    page.on(
        'console',
        message => /Content Security Policy|Uncaught/.test(message.text()) && complaints.push(message.text()),
    );
    page.on('request', request => request.url().startsWith('http') && hosts.add(new URL(request.url()).host));
    return page;
}

const sees = (page, text) => page.getByText(text).first().waitFor();
const asOwner = page => page.addInitScript(secret => sessionStorage.setItem('ringlet-token', secret), token);

const api = async path => (await fetch(`${url}/api/v1/${path}`)).json();
const sum = numbers => numbers.reduce((a, b) => a + b, 0);

async function until(condition) {
    const deadline = Date.now() + TIMEOUT_MS;
    while (!(await condition())) {
        assert.ok(Date.now() < deadline, `timed out: ${condition}`);
        await new Promise(resolve => setTimeout(resolve, 200));
    }
}

async function run(page, statement) {
    await page.getByLabel('CQL statements').fill(statement);
    await page.keyboard.press('Control+Enter');
}

const tests = {
    async 'the first view comes at once, and is small'() {
        const page = await newPage();
        const times = { view: [], empty: [] };
        let bytes = 0;
        const session = await page.context().newCDPSession(page);
        await session.send('Network.enable');
        session.on('Network.loadingFinished', event => {
            bytes += event.encodedDataLength;
        });
        await page.goto(url);
        await page.locator('.u-legend').first().waitFor(); /* the charts' library too */
        const first = bytes;
        assert.ok(first <= BYTES_MAX, `${first} bytes over the wire`);
        /* On a loaded machine an empty page is slow too, and this page is slower by the same factor. */
        const limit = () => Math.max(FIRST_VIEW_MS, 4 * Math.min(...times.empty));
        for (let i = 0; i < TRIES && (i < 3 || Math.min(...times.view) > limit()); i++) {
            await page.goto(`${url}/healthz`);
            times.empty.push(
                await page.evaluate(
                    () => performance.timing.loadEventStart - performance.timing.navigationStart,
                ),
            );
            await page.goto(url);
            await page.waitForFunction(() => performance.getEntriesByName('first-view').length);
            times.view.push(
                await page.evaluate(() => performance.getEntriesByName('first-view')[0].startTime),
            );
        }
        const view = Math.min(...times.view),
            empty = Math.min(...times.empty);
        console.log(
            `  first view after ${view.toFixed(0)} ms (an empty page: ${empty.toFixed(0)} ms), ${first} bytes in all`,
        );
        assert.ok(view <= limit(), `first view after ${view} ms`);
    },

    async 'an unauthenticated user sees the ring, its members and what they do'() {
        const page = await newPage();
        await page.goto(url);
        await sees(page, 'All 3 nodes are up.');
        assert.equal(await page.locator('.ring .arc').count(), 3);
        const nodes = page.getByRole('table', { name: 'nodes' });
        for (const number of [1, 2, 3])
            await nodes
                .getByRole('row', { name: member(number) })
                .getByText('Up')
                .waitFor();
        await page.waitForFunction(() =>
            [...document.querySelectorAll('.figures div')].some(one => /^Reads[1-9]/.test(one.textContent)),
        );
        const ring = await page.locator('.ring svg').boundingBox();
        await page.mouse.move(ring.x + ring.width / 2 + 4, ring.y + ring.height * 0.07);
        await sees(page, /of the ring$/);
        await nodes.getByRole('link', { name: member(2) }).click();
        await page.getByRole('heading', { name: member(2) }).waitFor();
        await sees(page, '/cluster/node2/data'); /* it answers for itself */
        await sees(page, /^[\d.]+ [MGT]iB of [\d.]+ [MGT]iB$/); /* the free space */
        await page.getByRole('row', { name: /^keyspace1 \d/ }).waitFor();
    },

    async 'the overview shows the newest backup of any member, and a member shows its own'() {
        const page = await newPage();
        const figure = page.locator('.figures div', { hasText: 'Last backup' });
        await page.goto(url);
        await figure.getByText('never').waitFor();
        recordBackup(2);
        await page.reload();
        await figure.getByText(/^\d+ (s|min) ago$/).waitFor();
        await page.goto(`${url}/#/node/${member(2)}`);
        await page.getByRole('heading', { name: member(2) }).waitFor();
        await sees(page, /^\d+ (s|min) ago$/);
        await page.goto(`${url}/#/node/${member(3)}`);
        await sees(page, /^never$/);
    },

    async 'tables with their sizes, reads and writes'() {
        const page = await newPage();
        await page.goto(`${url}/#/tables`);
        const row = page.getByRole('row', { name: /keyspace1\.standard1/ });
        await row
            .getByText(/[1-9][\d.]*\/s/)
            .first()
            .waitFor();
        await page.getByRole('searchbox', { name: 'Search tables' }).fill('nothing like it');
        await sees(page, /^0 of /);
        await page.getByRole('searchbox', { name: 'Search tables' }).fill('readings');
        await page.getByRole('link', { name: 'lab.readings' }).click();
        await sees(page, 'Largest partition');
        await page.getByRole('link', { name: 'Show rows' }).click();
        assert.equal(
            await page.getByLabel('CQL statements').inputValue(),
            'SELECT * FROM "lab"."readings" LIMIT 100',
        );
    },

    async 'top partitions need a login, and a key leads to its rows'() {
        const page = await newPage();
        for (const number of [1, 2, 3]) flush(number, 'lab');
        await page.goto(`${url}/#/tables/lab.readings`);
        await sees(page, 'Log in to see the keys of partitions.');
        await asOwner(page);
        await page.reload();
        await sees(page, 'From 3 of 3 nodes.');
        await page.getByRole('link', { name: "sensor = 'kitchen' AND day = '2026-12-23'" }).click();
        assert.match(await page.getByLabel('CQL statements').inputValue(), /"readings" WHERE sensor = 'kitchen' AND/);
    },

    async 'charts are drawn from the history of the members, and name a member that has none'() {
        const page = await newPage();
        await page.route(/proxyhistograms/, route => route.abort()); /* the page takes no samples */
        for (const number of [1, 2, 3])
            await until(async () => {
                const history = await api(`history?node=${member(number)}`);
                for (const { reads, writes, buckets } of history)
                    assert.equal(reads + writes, sum(buckets.map(([, n]) => n)));
                return history.length >= 3 && history.at(-1).reads > 0;
            });
        assert.match((await api('history?node=192.0.2.1:7000')).error, /not a member/);
        const chart = page.getByRole('img', { name: /^Requests per second.*: [1-9]/ }).locator('canvas');
        await page.goto(`${url}/#/node/${member(2)}`);
        await chart.waitFor();
        await page.route(/history\?node=127.0.0.2/, route => route.fulfill({ status: 404, json: {} }));
        await page.goto(url);
        await chart.waitFor();
        await sees(page, /the history of .*127.0.0.2.* is missing/);
    },

    async 'a node that sheds load is shown with its clients and tables'() {
        const page = await newPage();
        const status = await api('status');
        const cause = 'requests that could not start in time were refused: 7 of 192.0.2.1 for lab.t';
        status.nodes[1].degraded = [{ state: 'shedding_load', cause, remedy: 'Send fewer.' }];
        await page.route(/v1\/status/, route => route.fulfill({ json: status }));
        await page.goto(url);
        await sees(page, `${status.nodes[1].address} is degraded (shedding_load): ${cause}`);
    },

    async 'histories that were sampled at different moments add up'() {
        const page = await newPage();
        await page.goto(url);
        const points = await page.evaluate(`{
            const one = (age_ms, reads, us) =>
                ({ age_ms, duration_ms: 5000, reads, writes: 0, buckets: [[us, reads]] });
            const members = [[one(6000, 50, 10), one(1000, 100, 10)], [one(0, 5, 900)], []];
            modules.history.points(members.map(list => modules.history.intervals(list, 100)));
        }`);
        assert.deepEqual(points, [
            { time: 89, reads: 10, writes: 0, p50: 10, p99: 10 },
            { time: 94, reads: 10, writes: 0, p50: 10, p99: 10 },
            { time: 99, reads: 21, writes: 0, p50: 10, p99: 900 },
        ]);
    },

    async 'the latency chart shows a short burst between idle samples'() {
        /* Each member reports ten idle minutes, except for the interval at index `burst`. */
        let burst = -1;
        const history = () =>
            Array.from({ length: 121 }, (_, i) => ({
                age_ms: Math.max(0, (119 - i) * 5000 + 300),
                duration_ms: i < 120 ? 5000 : 300,
                reads: i === burst ? 100 : 0,
                writes: 0,
                buckets: i === burst ? [[900, 100]] : [],
            }));
        const page = await newPage();
        await page.route(/proxyhistograms/, route => route.abort());
        await page.route(/v1\/history/, route => route.fulfill({ json: history() }));
        const canvas = page.getByRole('img', { name: /^Latency/ }).locator('canvas');
        /* Only the purple of the p99 has much more red than green. */
        const hasColour = () =>
            canvas.evaluate(element => {
                const { data } = element.getContext('2d').getImageData(0, 0, element.width, element.height);
                return data.some((red, i) => i % 4 === 0 && data[i + 3] > 200 && red - data[i + 1] > 40);
            });

        await page.goto(url);
        assert.equal(await hasColour(), false);

        /* The burst occurs while the page is hidden. */
        burst = 60;
        await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
        await until(hasColour);

        /* The burst occurs just before the page is opened. */
        burst = 120;
        await page.reload();
        await until(hasColour);
    },

    async 'the legend and the list of nodes fit on a laptop screen'() {
        const page = await newPage({ viewport: { width: 1360, height: 900 } });
        await page.goto(url);
        await page.locator('.u-legend').nth(1).waitFor();
        const legend = await page.getByRole('list', { name: 'Legend' }).getByRole('link').allTextContents();
        assert.deepEqual(legend.sort(), [1, 2, 3].map(member));
        const { y, height } = await page.getByRole('table', { name: 'nodes' }).boundingBox();
        assert.ok(y + height <= 900, `the list ends at ${y + height}`);
    },

    async 'the rows of a table count once, however many replicas it has'() {
        const page = await newPage();
        const { readings } = (await api('tablestats?args=lab.readings')).lab.tables;
        const t = { ...readings, number_of_rows_estimate: 321 };
        await page.route(/tablestats/, route => route.fulfill({ json: { lab: { tables: { t } } } }));
        await page.goto(`${url}/#/tables/lab.t`);
        await sees(page, /^321$/);
    },

    async 'the requests of SQL clients count for the cluster, but for no node'() {
        const page = await newPage();
        const none = { buckets: [] };
        let count = 0;
        await page.route(/proxyhistograms/, route => {
            const kinds = { read: { buckets: [[100, (count += 500)]] }, write: none, range: none, cas_write: none };
            return route.fulfill({ json: { ...kinds, sql_clients: kinds, errors: {} } });
        });
        await page.goto(url);
        await sees(page, /SQL clients .* reads [1-9]/);
        const row = page.getByRole('table', { name: 'nodes' }).getByRole('row', { name: member(1) });
        assert.doesNotMatch(await row.innerText(), /[1-9][\d.,]* ?k?\/s/);
        assert.match(await row.innerText(), /0\/s/);
    },

    async 'table sizes include all members and unflushed data, or say what is missing'() {
        const page = await newPage();
        const { readings } = (await api('tablestats?args=lab.readings')).lab.tables;
        const t = { ...readings, space_used_live: 100, memtable_data_size: 11 };
        await page.route(/tablestats/, route => route.fulfill({ json: { lab: { tables: { t } } } }));
        await page.goto(`${url}/#/tables`);
        await sees(page, /^333 B$/);
        await page.getByLabel('Node').selectOption(member(2));
        await sees(page, /^111 B$/);
        await page.route(/tablestats\?node=127.0.0.3/, route => route.abort());
        await page.getByLabel('Node').selectOption('All nodes');
        await sees(page, '≥ 222 B');
        await sees(page, `no statistics from ${member(3)} (request failed)`);
    },

    async 'a role logs in, and its statements give tables, charts and timelines'() {
        const page = await newPage();
        await page.goto(`${url}/#/cql`);
        await run(page, 'SELECT * FROM lab.readings');
        const dialog = page.getByRole('dialog');
        await dialog.getByLabel('Role').fill('cassandra');
        await dialog.getByLabel('Password').fill('wrong');
        await dialog.getByRole('button', { name: 'Log in' }).click();
        await sees(page, /username cassandra and\/or password are incorrect/);
        await dialog.getByLabel('Password').fill('cassandra');
        await dialog.getByRole('button', { name: 'Log in' }).click();
        await sees(page, '192 rows');
        await sees(page, 'Log out cassandra');

        await run(
            page,
            'CREATE TABLE lab.odd (k text PRIMARY KEY, n bigint); INSERT INTO lab.odd (k, n) VALUES ' +
                "('<img src=x onerror=document.title=1>; ''quoted''', 9007199254740993); SELECT * FROM lab.odd",
        );
        await page
            .getByRole('rowheader', { name: "<img src=x onerror=document.title=1>; 'quoted'" })
            .waitFor();
        await page.getByRole('cell', { name: '9007199254740993' }).waitFor();
        assert.equal(await page.locator('main img').count(), 0);

        await page.getByLabel('Consistency').selectOption('ALL');
        await page.getByLabel('Tracing').check();
        await run(
            page,
            "SELECT ts, celsius FROM lab.readings WHERE sensor = 'kitchen' AND day = '2026-12-23'",
        );
        const lanes = page.getByRole('list', { name: /Replica requests/ });
        for (const number of [1, 2, 3])
            await lanes
                .getByRole('listitem')
                .filter({ hasText: member(number) })
                .filter({ hasText: /READ .*[µm]s/ })
                .first()
                .waitFor();
        await page.getByRole('button', { name: 'Chart' }).click();
        await page.getByRole('img', { name: 'celsius by ts: 96 points' }).locator('canvas').waitFor();
        await run(page, 'SELECT table_name, gc_grace_seconds FROM system_schema.tables');
        await page.getByRole('button', { name: 'Chart' }).click();
        await sees(page, /^Not drawn: \d+ more lines/);
        await run(page, 'SELECT * FROM nowhere.at_all; SELECT * FROM lab.odd');
        await sees(page, /nowhere/);
        assert.equal(await page.locator('.results .card').count(), 1); /* what follows an error is not run */
    },

    async 'SQL joins and aggregates, and a statement that fails says so beside the others'() {
        const page = await newPage();
        await asOwner(page);
        await page.goto(`${url}/#/sql`);
        await page
            .getByLabel('SQL statements')
            .fill(
                "WITH names AS (SELECT 'kitchen' AS sensor, 'Where we cook' AS name)" +
                    ' SELECT name, substr(ts, 12, 2) AS hour, avg(celsius) AS mean FROM names JOIN lab.readings USING (sensor)' +
                    " WHERE day = '2026-12-23' GROUP BY hour; SELECT place; SELECT 'never'",
            );
        await page.keyboard.press('Control+Enter');
        await page.getByRole('rowheader', { name: 'Where we cook' }).first().waitFor();
        await page.getByRole('button', { name: 'Chart' }).waitFor();
        await sees(page, 'no such column: place');
        assert.equal(await page.getByText('never').count(), 0);
    },

    async 'ordinary tables are listed instead of their pages, and SQL reads them'() {
        const writer = startSql('store', `CREATE TABLE "a/b"(v); INSERT INTO "a/b" VALUES ('stored')`);
        await until(() => writer.exitCode === 0);
        const page = await newPage();
        await page.goto(`${url}/#/tables`);
        await page.getByRole('link', { name: 'store (ordinary tables)' }).waitFor();
        assert.equal(await page.getByText(/ringlet_db_|a\/b/).count(), 0);

        await asOwner(page);
        await page.reload();
        await page.getByRole('link', { name: 'store.a/b' }).click();
        await page.getByRole('button', { name: 'Run' }).click();
        await page.getByRole('rowheader', { name: 'stored' }).waitFor();
        await cql('DROP KEYSPACE store');
    },

    async 'a replicated database with its size, history and writers'() {
        const page = await newPage();
        await page.goto(`${url}/#/databases`);
        await sees(page, 'Log in to see the databases');

        /* Commits 2 and 4 are checkpoints. The holder then blocks on output that is never read. */
        const large = 'INSERT INTO t VALUES (randomblob(100000)); INSERT INTO t VALUES (1);';
        const stuck = 'BEGIN IMMEDIATE; SELECT hex(zeroblob(1000000));';
        const holder = startSql('shop', `CREATE TABLE t(v); ${large} ${large} ${stuck}`);
        const fact = (name, value) => sees(page.locator('dl div', { hasText: name }), value);
        await asOwner(page);
        await page.reload();
        await page.getByRole('row', { name: /^5 / }).waitFor();
        await fact('Lock held by', `ringlet[${holder.pid}]@`);
        await fact('Size', '200 KiB');
        await fact('Retention', '1 d');
        await fact('Oldest commit', /^1, at 20/);
        assert.equal(await page.getByRole('cell', { name: `ringlet[${holder.pid}]@` }).count(), 5);

        const waiter = startSql('shop', `PRAGMA busy_timeout = ${TIMEOUT_MS}; INSERT INTO t VALUES (2)`);
        await fact('Next in line', `ringlet[${waiter.pid}]@`);
        holder.stdout.resume();
        await until(() => waiter.exitCode === 0);
        purge('shop');
        await fact('Oldest commit', /^7, at 20/);
        await fact('Lock held by', 'no writer');
        await cql('DROP KEYSPACE shop');
    },

    async 'long results come page by page'() {
        const page = await newPage();
        await asOwner(page);
        await cql('CREATE TABLE lab.many (k int, c int, PRIMARY KEY (k, c))');
        const rows = Array.from({ length: 700 }, (_, i) => `INSERT INTO lab.many (k, c) VALUES (1, ${i});`);
        await cql(`BEGIN UNLOGGED BATCH ${rows.join(' ')} APPLY BATCH`);
        await page.goto(`${url}/#/cql`);
        await run(page, 'SELECT * FROM lab.many WHERE k = 1');
        await sees(page, '500 rows so far');
        await page.getByRole('button', { name: 'More rows' }).click();
        await page.getByText('700 rows', { exact: true }).waitFor();

        /* They are of the table that was asked, whatever the fields say by then. */
        await page.getByLabel('Keyspace').fill('lab');
        await run(page, 'SELECT * FROM many WHERE k = 1');
        await sees(page, '500 rows so far');
        await page.getByLabel('Keyspace').fill('system');
        await page.getByRole('button', { name: 'More rows' }).click();
        await page.getByText('700 rows', { exact: true }).waitFor();
    },

    async 'operations begin with the everyday ones, and end with the irreversible ones'() {
        const page = await newPage();
        await page.goto(`${url}/#/operations`);
        const links = page.getByRole('table', { name: 'commands' }).getByRole('link');
        await links.first().waitFor();
        const names = await links.allTextContents();
        const commands = await api('commands');
        const irreversible = commands.filter(command => command.final).map(command => command.name);
        assert.equal(names.length, commands.length);
        assert.deepEqual(names.slice(0, 2), ['status', 'info']);
        assert.deepEqual(names.slice(-irreversible.length), irreversible);
    },

    async 'operations ask once more, and only superusers may'() {
        const page = await newPage();
        await cql("CREATE ROLE guest WITH PASSWORD = 'guest' AND LOGIN = true");
        await page.goto(`${url}/#/operations/flush/${member(2)}`);
        await page.getByRole('button', { name: 'flush …' }).click();
        const dialog = page.getByRole('dialog');
        await dialog.getByLabel('Role').fill('guest');
        await dialog.getByLabel('Password').fill('guest');
        await dialog.getByRole('button', { name: 'Log in' }).click();
        await dialog
            .getByText('Flush memtables to SSTables')
            .waitFor();
        await dialog.getByRole('button', { name: 'flush' }).click();
        await sees(page, /role guest is not a superuser/);

        await page.getByRole('button', { name: 'Log out guest' }).click();
        await page.getByRole('button', { name: 'Log in' }).click();
        await dialog.getByText('Use the node’s token instead').click();
        await dialog.getByLabel('Token').fill(token);
        await dialog.getByRole('button', { name: 'Log in' }).click();
        await page.getByRole('button', { name: 'Log out' }).waitFor();
        await page.getByLabel('Arguments').fill('lab readings');
        await page.getByRole('button', { name: 'flush …' }).click();
        await dialog.getByText(`--port ${port} flush lab readings`).waitFor();
        await dialog.getByRole('button', { name: 'flush' }).click();
        await sees(page, 'Done.');
        await sees(page, 'sstables after');
        const stats = await (
            await fetch(`${url}/api/v1/tablestats?node=${member(2)}&args=lab.readings`)
        ).json();
        assert.equal(stats.lab.tables.readings.sstable_count, 1);

        await page.goto(`${url}/#/operations/decommission/${member(3)}`);
        await page.getByRole('button', { name: 'decommission …' }).click();
        await dialog.getByLabel(/Type 127\.0\.0\.3/).fill('127.0.0.2');
        await dialog.getByRole('button', { name: 'decommission' }).click();
        await sees(page, 'The name does not match. Type 127.0.0.3 to continue.');
        await page.keyboard.press('Escape');
        await dialog.waitFor({ state: 'detached' });
        assert.equal((await (await fetch(`${url}/api/v1/status`)).json()).nodes.length, 3);
    },

    async 'the console does not store a password'() {
        const page = await newPage();
        await asOwner(page);
        await page.goto(`${url}/#/cql`);
        await run(page, "ALTER ROLE guest WITH PASWORD = 'hunter2'");
        await sees(page, 'no viable alternative');
        await run(page, 'SELECT * FROM lab.missing');
        const stored = await page.waitForFunction(() => {
            const text = JSON.stringify([{ ...sessionStorage }, { ...localStorage }]);
            return text.includes('lab.missing') && text;
        });
        assert.doesNotMatch(await stored.jsonValue(), /hunter2/);
    },

    async 'a login is worth what its role may'() {
        const call = async (path, body, secret) => {
            const answer = await fetch(`${url}/api/v1/${path}`, {
                method: 'POST',
                body: JSON.stringify(body),
                headers: secret ? { Authorization: `Bearer ${secret}` } : {},
            });
            return { status: answer.status, ...(await answer.json()) };
        };
        const guest = await call('login', { user: 'guest', password: 'guest' });
        assert.deepEqual([guest.status, guest.role, guest.superuser], [200, 'guest', false]);
        const query = text => call('cql', { query: text }, guest.token);
        assert.equal((await query('SELECT * FROM lab.odd')).rows.length, 1);
        assert.match(
            (await query('SELECT * FROM system_auth.roles')).error,
            /guest has no SELECT permission/,
        );
        assert.match(
            (await query("UPDATE system_auth.roles SET is_superuser = true WHERE role = 'guest'")).error,
            /permission/,
        );
        assert.match((await query('ALTER ROLE guest WITH SUPERUSER = true')).error, /superuser/);
        assert.match((await query('DROP KEYSPACE system_auth')).error, /permission|system_auth/);
        assert.equal((await call(`decommission?node=${member(2)}`, {}, guest.token)).status, 403);
        await call('logout', {}, guest.token);
        assert.equal((await query('SELECT * FROM lab.odd')).status, 403);
        const page = await fetch(url);
        assert.match(page.headers.get('content-security-policy'), /default-src 'none'; script-src 'self'/);
        assert.equal(
            (await fetch(url, { headers: { 'if-none-match': page.headers.get('etag') } })).status,
            304,
        );
    },

    async 'nothing is asked while nobody looks'() {
        const page = await newPage();
        await page.goto(url);
        await sees(page, 'All 3 nodes are up.');
        const hide = hidden =>
            page.evaluate(value => {
                Object.defineProperty(document, 'hidden', { value, configurable: true });
                document.dispatchEvent(new Event('visibilitychange'));
            }, hidden);
        await hide(true);
        await page.waitForLoadState('networkidle');
        let asked = 0;
        page.on('request', () => asked++);
        await page.waitForTimeout(3000);
        assert.equal(asked, 0);
        await hide(false);
        await page.waitForRequest(/api\/v1\/status/);
    },

    async 'keys are enough, and readers of the screen get all of it'() {
        const page = await newPage();
        await asOwner(page);
        await page.goto(url);
        await page.keyboard.press('Tab');
        assert.equal(await page.evaluate(() => document.activeElement.textContent), 'Skip to content');
        for (const view of ['cluster', `node/${member(1)}`, 'tables', 'databases', 'cql', 'sql', 'operations/repair'])
            for (const colorScheme of ['light', 'dark']) {
                await page.emulateMedia({ colorScheme });
                await page.goto(`${url}/#/${view}`);
                await page.locator('main .card').first().waitFor();
                await page.waitForTimeout(200); /* colours fade */
                const { violations } = await page.evaluate(
                    `${axe}; axe.run(document, { runOnly: ['wcag2a', 'wcag2aa'] })`,
                );
                assert.deepEqual(
                    violations.map(one => [
                        view,
                        colorScheme,
                        one.id,
                        one.nodes[0].html,
                        one.nodes[0].failureSummary,
                    ]),
                    [],
                );
            }
        await page.goto(`${url}/#/operations`);
        await page.getByRole('link', { name: 'repair', exact: true }).waitFor();
        await page.keyboard.press('/');
        await page.keyboard.type('hints');
        await page.getByRole('link', { name: 'truncatehints' }).waitFor();
        assert.equal(await page.getByRole('link', { name: 'repair', exact: true }).count(), 0);
    },

    async 'a telephone is wide enough'() {
        const page = await newPage({ viewport: { width: 375, height: 700 }, isMobile: true, hasTouch: true });
        await asOwner(page);
        for (const view of ['cluster', `node/${member(1)}`, 'tables', 'databases', 'cql', 'sql', 'operations/repair']) {
            await page.goto(`${url}/#/${view}`);
            await page.locator('main .card').first().waitFor();
            await page.waitForTimeout(300);
            const wide = await page.evaluate(() => document.documentElement.scrollWidth);
            assert.ok(wide <= 375, `${view} is ${wide} wide`);
        }
    },

    /* Simulates the responses of a cluster too large for this machine. The page's requests are
     * unchanged. */
    async 'a hundred nodes and a thousand tables'() {
        const page = await newPage();
        const real = await (await fetch(`${url}/api/v1/ring`)).json();
        const nodes = Array.from({ length: 100 }, (_, i) => ({
            ...real.nodes[0],
            self: i === 0,
            owns: 0.03,
            address: `10.0.${i % 3}.${i}:7000`,
            datacenter: `dc${(i % 3) + 1}`,
            status: i === 41 ? 'Down' : 'Up',
        }));
        const ring = Array.from({ length: 1600 }, (_, i) => ({
            token: -(2 ** 63) + (i * 2 ** 64) / 1600,
            node: (i * 7) % 100,
            datacenter: `dc${(((i * 7) % 100) % 3) + 1}`,
        }));
        const stats = await (await fetch(`${url}/api/v1/tablestats?args=lab.readings`)).json();
        const one = stats.lab.tables.readings;
        const tables = {
            shop: { tables: Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`t${i}`, one])) },
        };
        let asked = 0;
        await page.route(/api\/v1\/(ring|status)$/, route =>
            route.fulfill({ json: { ...real, nodes, ring, repair_waits_for: [], warnings: [] } }),
        );
        await page.route(/api\/v1\/gossipinfo/, route => route.fulfill({ json: [] }));
        await page.route(/api\/v1\/tablestats/, route => route.fulfill({ json: tables }));
        await page.route(
            /api\/v1\/proxyhistograms/,
            route => (asked++, route.continue({ url: `${url}/api/v1/proxyhistograms` })),
        );
        await page.goto(url);
        await sees(page, '10.0.2.41:7000 is down.');
        assert.equal(await page.locator('.ring .arc').count(), 100);
        await page.getByRole('searchbox', { name: 'Search nodes' }).fill('10.0.2.41');
        await sees(page, '1 of 100');
        await page.waitForTimeout(2500);
        assert.ok(asked <= 60, `${asked} members were asked in some seconds`);
        await page.getByRole('link', { name: 'Tables' }).click();
        await page.getByRole('button', { name: 'Show more of 1,000' }).waitFor();
        await page.getByRole('searchbox', { name: 'Search tables' }).fill('t77');
        await page.getByRole('link', { name: 'shop.t777' }).waitFor();
    },

    async 'parts that only compute'() {
        const page = await newPage({ timezoneId: 'Europe/Berlin' });
        await page.goto(url);
        const results = await page.evaluate(`({
            statements: modules.statements.split("SELECT ';' -- a; b\\n; BEGIN BATCH INSERT 1; APPLY BATCH; /* ; */ ; x $$ ; $$"),
            numbers: modules.api.parse('{"a": 12345678901234567890, "b": 0.32519348278128746, "c": "12345678901234567890", "d": 1.5}'),
            long: modules.api.parse('{"a": "' + 'x'.repeat(2e7) + '", "b": 12345678901234567890}').a.length,
            times: ['2026-07-01 12:00:00', '2026-07-01T12:00:00.000Z', '2026-07-01 14:00+02:00', '2026-07-01'].map(
                value => modules.drawing.seconds(value, 'timestamp')),
            words: modules.operations.words("-pr 'my keyspace' a,b"),
            latency: modules.latencies.percentile(modules.latencies.between([[10, 5]], [[10, 6], [20, 8], [null, 1]]), 0.5),
            restarted: modules.latencies.total(modules.latencies.between([[10, 50]], [[10, 6]])),
        })`);
        assert.deepEqual(results, {
            statements: ["SELECT ';' -- a; b", 'BEGIN BATCH INSERT 1; APPLY BATCH', 'x $$ ; $$'],
            numbers: { a: '12345678901234567890', b: 0.32519348278128746, c: '12345678901234567890', d: 1.5 },
            long: 2e7,
            times: [1782907200, 1782907200, 1782907200, 1782864000],
            words: ['-pr', 'my keyspace', 'a,b'],
            latency: 20,
            restarted: 6,
        });
    },

    async 'the overview shows the warnings of status'() {
        const page = await newPage();
        const status = await (await fetch(`${url}/api/v1/status`)).json();
        const warnings = [{ keyspace: 'solo', message: 'keyspace solo has one replica' }];
        await page.route(/api\/v1\/status$/, route => route.fulfill({ json: { ...status, warnings } }));
        await page.goto(url);
        await sees(page, 'Warning: keyspace solo has one replica');
        await sees(page, 'All 3 nodes are up.');
    },

    async 'who leaves while nobody answers does not end the page'() {
        const page = await newPage();
        await page.goto(url);
        await sees(page, 'All 3 nodes are up.');
        const status = await (await fetch(`${url}/api/v1/status`)).json();
        const left = { ...status, epoch: status.epoch + 1, nodes: status.nodes.slice(0, 1) };
        await page.route(/api\/v1\/status$/, route => route.fulfill({ json: left }));
        await page.route(/api\/v1\/ring$/, route => route.abort());
        await sees(page, /is not responding; unreachable for/);
        await page.unroute(/api\/v1\/status$/);
        await page.unroute(/api\/v1\/ring$/);
        await page.getByText(/is not responding/).waitFor({ state: 'hidden' });
        await sees(page, 'All 3 nodes are up.');
    },

    async 'repeated refreshes of a view leave only one polling loop'() {
        const page = await newPage();
        await page.goto(url);
        const asked = await page.evaluate(`(async () => {
            const pause = ms => new Promise(resolve => setTimeout(resolve, ms));
            let count = 0;
            const asking = modules.watch.repeat(() => (count++, pause(5)), 50);
            for (let i = 0; i < 20; i++) asking.again();
            while (count === 21) await pause(5);
            await pause(300); /* in which one chain asks six times, and 21 more than twenty */
            asking.close();
            return count - 21;
        })()`);
        assert.ok(asked <= 10, `${asked} questions`);
    },

    async 'dead nodes are reported, and the page recovers automatically'() {
        const page = await newPage();
        await page.goto(url);
        await sees(page, 'All 3 nodes are up.');
        cluster('kill', '3');
        await sees(page, `${member(3)} is down`);
        await page.getByRole('link', { name: 'Tables' }).click();
        await sees(page, `no statistics from ${member(3)} (down)`);
        await sees(page, /^≥ [1-9]/);
        await page.goBack();
        await page.getByRole('list', { name: 'Legend' }).getByText('down').waitFor();
        cluster('kill', '1');
        await sees(page, /is not responding; unreachable for/);
        await page.getByRole('row', { name: member(2) }).waitFor(); /* what was known stays */
        cluster('start');
        await page.getByText(/is not responding/).waitFor({ state: 'hidden' });
        await sees(page, 'All 3 nodes are up.');
    },
};

await fill();
let passed = 0,
    failed = 0;
for (const [name, test] of Object.entries(tests).filter(([name]) => name.includes(process.argv[2] || ''))) {
    const began = Date.now();
    try {
        await test();
        assert.deepEqual(complaints.splice(0), []);
        passed++;
        console.log(`ok ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
    } catch (error) {
        failed++;
        console.log(`FAILED ${name}: ${error.stack}`);
    }
    await Promise.all(browser.contexts().map(context => context.close()));
}
await browser.close();
if ([...hosts].some(host => host !== `127.0.0.1:${port}`)) {
    failed++;
    console.log(`FAILED: other hosts were asked: ${[...hosts]}`);
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);
