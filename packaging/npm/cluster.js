// Clusters for tests. The nodes belong to `ringlet cluster run`, which exits when the pipe to its standard input
// closes. They therefore stop with this process, even if it is killed.
'use strict';
const { execFile, spawn } = require('child_process');
const fs = require('fs/promises');
const path = require('path');
const { promisify } = require('util');
const { madeFor, program } = require('./files');

const hostOf = (node) => node.address.slice(0, node.address.lastIndexOf(':'));

// Returns the first line that the child prints, or null if it exits without one.
function firstLine(child) {
    return new Promise((resolve, reject) => {
        let text = '';
        child.once('error', (error) => reject(new Error(`${error.message}: ${madeFor}`, { cause: error })));
        child.stdout.setEncoding('utf8');
        child.stdout.on('data', (more) => {
            text += more;
            if (text.includes('\n'))
                resolve(text.slice(0, text.indexOf('\n')));
        });
        child.once('close', () => resolve(null));
    });
}

class Cluster {
    #child;
    #ended;
    #paused = [];

    static async start(n = 3, { dc, options = {}, port } = {}) {
        const cluster = new Cluster();
        const shape = dc ? ['--dc', dc] : ['-n', String(n)];
        for (const [name, value] of Object.entries(options))
            shape.push('--set', `${name}=${value}`);
        const where = port ? ['--port', String(port), 'cluster', 'run'] : ['cluster', 'run', '--any-port'];
        // Use a separate session, so that Ctrl-C reaches only the test, which may need its nodes to clean up.
        const child = spawn(program, ['--json', ...where, ...shape], { detached: true });
        let stderr = '';
        child.stderr.on('data', (text) => (stderr += text));
        child.stdin.on('error', () => {}); // the child has already exited
        const line = await firstLine(child);
        if (line === null)
            throw new Error(stderr.trim() || `${program} exited without output`);
        const about = JSON.parse(line);
        cluster.#child = child;
        cluster.#ended = new Promise((resolve) => child.once('close', resolve));
        cluster.directory = about.directory;
        cluster.port = about.native_transport_port;
        cluster.contactPoints = about.nodes.map(hostOf);
        cluster.localDataCenter = about.nodes[0].dc;
        cluster.url = 'http://' + about.nodes.map((node) => node.address).join(',');
        // A cluster that was never closed must not keep this process alive.
        for (const handle of [child, child.stdin, child.stdout, child.stderr])
            handle.unref();
        return cluster;
    }

    async close() {
        for (const handle of [this.#child, this.#child.stdout, this.#child.stderr])
            handle.ref();
        this.#child.stdin.end();
        await this.#ended;
    }

    async [Symbol.asyncDispose ?? Symbol.for('nodejs.asyncDispose')]() {
        await this.close();
    }

    async execute(query, values = [], { consistency = 'QUORUM' } = {}) {
        const secret = (await fs.readFile(path.join(this.directory, 'secret'), 'ascii')).trim();
        const body = { query, values, consistency };
        const rows = [];
        do {
            const result = await this.#post('/api/v1/cql', { Authorization: `Bearer ${secret}` }, JSON.stringify(body));
            rows.push(...(result.rows ?? []));
            body.paging_state = result.paging_state;
        } while (body.paging_state);
        return rows;
    }

    // Uses the first node that accepts the connection. A refused connection has no effect. A paused node also accepts.
    async #post(where, headers, body) {
        for (const host of this.url.slice('http://'.length).split(',')) {
            if (this.#paused.includes(host.slice(0, host.lastIndexOf(':'))))
                continue;
            let response;
            try {
                response = await fetch(`http://${host}${where}`, { method: 'POST', headers, body });
            } catch (error) {
                if (error.cause?.code === 'ECONNREFUSED')
                    continue;
                throw error;
            }
            const result = await response.json();
            if (!response.ok)
                throw new Error(result.error);
            return result;
        }
        throw new Error('no node of the cluster is running; start one with cluster.startNode(1)');
    }

    async nodes() {
        return JSON.parse(await this.#run('status')).nodes.map((node) => ({
            name: node.name,
            host: hostOf(node),
            state: node.state,
            dataCenter: node.dc,
            rack: node.rack,
            processId: node.process_id,
        }));
    }

    kill(node) { return this.#change('kill', node); }
    stop(node) { return this.#change('stop', node); }
    startNode(node) { return this.#change('start', node); }
    pause(node) { return this.#change('pause', node); }
    resume(node) { return this.#change('resume', node); }

    async #change(command, node) {
        const { nodes } = JSON.parse(await this.#run(command, String(node)));
        this.#paused = nodes.filter(({ state }) => state === 'paused').map(hostOf);
    }

    async #run(command, ...nodes) {
        try {
            const args = ['--json', 'cluster', command, '--dir', this.directory, ...nodes];
            return (await promisify(execFile)(program, args)).stdout;
        } catch (error) {
            throw new Error(error.stderr?.trim() || error.message);
        }
    }
}

module.exports = { Cluster };
