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

function open(Database, path, options = {}) {
    // SQLite recognizes a link only if it has loaded the extension before it opens the file.
    load(new Database(':memory:', { allowExtension: true, nativeBinding: options.nativeBinding })).close();
    return load(new Database(path, { ...options, allowExtension: true }));
}

module.exports = { Cluster, extension, load, open, program };
