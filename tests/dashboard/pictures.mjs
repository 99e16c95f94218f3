/* The documentation's screenshots, of the cluster that tests/dashboard/run has started: pictures.mjs FOLDER */
import { fill, launch, member, token, url } from './browser.mjs';

const LINES_MS = 70000; /* until the charts have something to show, and gossip has reported the load */
const folder = process.argv[2];
const browser = await launch();

async function open(view, options = {}) {
    const page = await (
        await browser.newContext({ viewport: { width: 1360, height: 760 }, ...options })
    ).newPage();
    await page.addInitScript(secret => sessionStorage.setItem('ringlet-token', secret), token);
    await page.goto(`${url}/#/${view}`);
    return page;
}

const shoot = (page, name) => page.screenshot({ path: `${folder}/${name}.png`, fullPage: true });

const recorded = new Promise(resolve => setTimeout(resolve, LINES_MS));
await fill();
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
await console_.close();
await recorded;
for (const [name, view, options] of [
    ['cluster', 'cluster', {}],
    ['node-dark', `node/${member(2)}`, { colorScheme: 'dark' }],
    ['phone', 'cluster', { viewport: { width: 375, height: 700 }, isMobile: true }],
]) {
    const page = await open(view, options);
    await page.locator('.u-legend').nth(1).waitFor();
    await page.locator('.spread .bar, td.number:has-text("/s")').first().waitFor(); /* a live sample */
    await shoot(page, name);
    await page.close();
}
await browser.close();
