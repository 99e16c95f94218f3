// Ringlet in Node.js; index.d.ts describes what is exported.
'use strict';
const { Cluster } = require('./cluster');
const { extension, madeFor, program } = require('./files');

function load(db) {
    // Only node:sqlite has this switch. It throws if the database was opened without allowExtension.
    const hasSwitch = typeof db.enableLoadExtension === 'function';
    if (typeof db.loadExtension !== 'function')
        throw new TypeError('ringlet.load requires a better-sqlite3 Database or a node:sqlite DatabaseSync');
    try {
        if (hasSwitch)
            db.enableLoadExtension(true);
    } catch (error) {
        throw new Error('extensions are disabled; open the database with new DatabaseSync(path, { allowExtension: true })', {
            cause: error,
        });
    }
    try {
        db.loadExtension(extension);
    } catch (error) {
        if (/GLIBC|ELF|shared object|file too short/.test(error.message)) // errors of the dynamic linker
            throw new Error(`${error.message}: ${madeFor}`, { cause: error });
        throw error;
    } finally {
        if (hasSwitch)
            db.enableLoadExtension(false);
    }
    return db;
}

// As a path, this name lies in a directory that cannot be expected to exist.
function acceptsUris(db) {
    try {
        db.exec("ATTACH 'file:/dev/null/probe?mode=memory' AS probe");
        return true;
    } catch {
        return false;
    }
}

// SQLite refuses to alter or index a virtual table without asking its module, so the remedy is added here.
function explainRefusals(db) {
    for (const name of ['exec', 'prepare']) {
        const method = db[name];
        db[name] = function (...values) {
            try {
                return method.apply(this, values);
            } catch (error) {
                if (/^(virtual tables may not be |cannot [a-z ]+ virtual table "|no such table: main\.)/.test(error?.message))
                    error.message += "; to alter or index a partitioned table, run SELECT ringlet_alter('STATEMENT')";
                throw error;
            }
        };
    }
    return db;
}

function open(Database, path, options = {}) {
    const isUrl = /^(https?|cassandra):\/\//.test(path);
    if (isUrl)
        process.env.SQLITE_USE_URI ??= '1'; // better-sqlite3 reads this when it opens its first database

    // SQLite recognizes a link or a URL only if it has loaded the extension before it opens the file.
    const probe = load(new Database(':memory:', { allowExtension: true, nativeBinding: options.nativeBinding }));
    try {
        if (isUrl && !acceptsUris(probe))
            throw new Error('this driver opens no URIs, and so no URL; use a link (`npx ringlet db link`), node:sqlite, ' +
                'or better-sqlite3 12.4.1 or later with SQLITE_USE_URI=1 in the environment');
    } finally {
        probe.close();
    }

    const name = isUrl ? `file:${path}${path.includes('?') ? '&' : '?'}vfs=ringlet` : path;
    return explainRefusals(load(new Database(name, { ...options, allowExtension: true })));
}

module.exports = { Cluster, extension, load, open, program };
