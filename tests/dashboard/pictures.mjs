/* The documentation's screenshots, of the cluster that tests/dashboard/run has started: pictures.mjs FOLDER */
import { fill, launch, member, token, url } from './browser.mjs';

const LINES_MS = 70000; /* until the charts have something to show, and gossip has reported the load */
const folder = process.argv[2];
const browser = await launch();

async function open(view, options = {}) {
    const page = await (
        await browser.newContext({ viewport: { width: 1180, height: 800 }, ...options })
    ).newPage();
    await page.addInitScript(secret => sessionStorage.setItem('ringlet-token', secret), token);
    await page.goto(`${url}/#/${view}`);
    return page;
}

const shoot = (page, name) => page.screenshot({ path: `${folder}/${name}.png`, fullPage: true });

await fill();
const cluster = await open('cluster');
const dark = await open(`node/${member(2)}`, { colorScheme: 'dark' });
const phone = await open('cluster', {
    viewport: { width: 375, height: 700 },
    isMobile: true,
    deviceScaleFactor: 1,
});
const console_ = await open('cql');
await console_
    .getByLabel('CQL statements')
    .fill(
        "SELECT sensor, ts, celsius FROM lab.readings\nWHERE sensor IN ('kitchen', 'cellar') AND day = '2026-12-23'",
    );
await console_.getByLabel('Tracing').check();
await console_.getByLabel('Consistency').selectOption('QUORUM');
await console_.getByRole('button', { name: 'Run' }).click();
await console_.getByRole('button', { name: 'Chart' }).click();
await console_.getByRole('list', { name: /Replica requests/ }).waitFor();
await console_.waitForTimeout(1000);
await shoot(console_, 'console');
await cluster.waitForTimeout(LINES_MS);
await shoot(cluster, 'cluster');
await shoot(dark, 'node-dark');
await shoot(phone, 'phone');
await browser.close();
