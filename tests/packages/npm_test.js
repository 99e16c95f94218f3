// Tests the package's own functions. With the argument node:sqlite, runs only the tests for that module.
'use strict';
const assert = require('assert');
const { execFileSync, spawn } = require('child_process');
const fs = require('fs');
const ringlet = require('ringlet');

const runs = (processId) => {
    try {
        return fs.readlinkSync(`/proc/${processId}/exe`).includes('ringlet');
    } catch {
        return false; // gone, or a zombie
    }
};

// A URL has both kinds of table.
function urls(Database, cluster) {
    const writer = ringlet.open(Database, `${cluster.url}/both`);
    writer.exec('CREATE TABLE o AS SELECT 7 AS a; CREATE VIRTUAL TABLE p USING ringlet(b INT PRIMARY KEY); INSERT INTO p VALUES (8)');
    assert.throws(() => writer.exec('ALTER TABLE p ADD c INT'), /ringlet_alter/);
    writer.close();

    const reader = ringlet.open(Database, `${cluster.url}/both?admin=0`);
    assert.strictEqual(reader.prepare('SELECT a + b AS sum FROM o, p WHERE b = 8').get().sum, 15);
    reader.close();
}

async function nodeSqlite() {
    const { DatabaseSync } = require('node:sqlite');
    const db = ringlet.open(DatabaseSync, 'own.db');
    db.exec("SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}')");
    db.exec("CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', a INT, b TEXT, PRIMARY KEY (a))");
    db.prepare('INSERT INTO t VALUES (?, ?)').run(1, 'x');
    assert.strictEqual(db.prepare('SELECT b FROM t WHERE a = ?').get(1).b, 'x');
    assert.throws(() => db.loadExtension(ringlet.extension), /not allowed|not authorized/); // loading further extensions is disabled
    assert.throws(() => ringlet.load(new DatabaseSync(':memory:')), /allowExtension: true/);
    db.close();

    const cluster = await ringlet.Cluster.start(1);
    urls(DatabaseSync, cluster);
    await cluster.close();
    console.log(`node:sqlite of Node.js ${process.version}: passed`);
}

// A link must open under the package's `ringlet run`, and as the first connection of a process that calls `open`.
function links(cluster) {
    process.env.XDG_CONFIG_HOME = `${process.cwd()}/config`;
    const command = (...words) => execFileSync('node_modules/.bin/ringlet', words, { encoding: 'utf8' });
    command('db', 'link', 'link.db', `${cluster.url}/shop`);
    const code = "require('better-sqlite3')('link.db').exec('CREATE TABLE t AS SELECT 7 AS a'); process.ppid";
    assert.strictEqual(Number(command('run', process.execPath, '-p', code)), process.pid);

    const db = ringlet.open(require('better-sqlite3'), 'link.db', { readonly: true });
    assert.deepStrictEqual(db.prepare('SELECT a FROM t').all(), [{ a: 7 }]);
    db.close();
}

async function clusters() {
    const [one, two] = await Promise.all([
        ringlet.Cluster.start(2),
        ringlet.Cluster.start(1, { options: { num_tokens: 4 } }),
    ]);
    assert.notStrictEqual(one.port, two.port);
    await one.kill(1);
    assert.deepStrictEqual((await one.nodes()).map((node) => node.state), ['stopped', 'running']);
    assert.deepStrictEqual(await one.execute('SELECT key FROM system.local', [], { consistency: 'ONE' }), [{ key: 'local' }]);
    assert.strictEqual((await two.execute('SELECT tokens FROM system.local'))[0].tokens.length, 4);
    await one.startNode('node1');
    await one.pause(1);
    assert.strictEqual((await one.execute('SELECT key FROM system.local', [], { consistency: 'ONE' })).length, 1);
    await one.resume(1);
    await assert.rejects(one.kill(9), /node "9" does not exist/);
    await assert.rejects(two.execute('SELEKT'), /SELEKT|expected/);
    links(two);
    assert.throws(() => urls(require('better-sqlite3'), two), /opens no URIs.*use a link/); // version 11
    const taken = Number(new URL(two.url).port);
    await assert.rejects(ringlet.Cluster.start(1, { port: taken }), /is in use by the ringlet node/);
    await Promise.all([one.close(), two.close()]);
    assert(!fs.existsSync(one.directory) && !fs.existsSync(two.directory));
    assert.throws(() => ringlet.load({}), /better-sqlite3/);
}

// The cluster must stop when its process is killed, or exits without calling close().
async function ends(how) {
    const code = `require('ringlet').Cluster.start(1).then(async (cluster) => {
        console.log(cluster.directory, (await cluster.nodes())[0].processId);
        ${how === 'killed' ? 'setInterval(() => {}, 1000)' : ''} })`;
    const child = spawn(process.execPath, ['-e', code], { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = new Promise((resolve) => child.once('exit', resolve));
    const [directory, node] = await new Promise((resolve) => child.stdout.once('data', (text) => resolve(String(text).trim().split(' '))));
    if (how === 'killed') {
        assert(runs(node));
        child.kill('SIGKILL');
    }
    await exited;
    for (let i = 0; fs.existsSync(directory); i++) {
        assert(i < 6000, `${directory} was left by a process that was ${how}`);
        await new Promise((resolve) => setTimeout(resolve, 20));
    }
    assert(!runs(node));
}

(async () => {
    if (process.argv[2] === 'node:sqlite')
        return nodeSqlite();
    await clusters();
    await ends('killed');
    await ends('done');
    console.log('clusters: passed');
})();
