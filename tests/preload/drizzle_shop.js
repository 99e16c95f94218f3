// Changes a schema on app.db in Drizzle's three ways: `drizzle-kit migrate`, the migrator and `drizzle-kit push`.
'use strict';
const { execFileSync } = require('child_process');
const fs = require('fs');
const { drizzle } = require('drizzle-orm/better-sqlite3');
const { migrate } = require('drizzle-orm/better-sqlite3/migrator');

const kit = (command) => execFileSync('node_modules/.bin/drizzle-kit', [command]);
const define = (columns) => fs.writeFileSync('schema.js', `
    const { integer, sqliteTable, text } = require('drizzle-orm/sqlite-core');
    const id = () => integer().primaryKey({ autoIncrement: true });
    exports.customers = sqliteTable('customers', { id: id(), email: text().unique() });
    exports.orders = sqliteTable('orders', { id: id(), customer: integer().references(() => exports.customers.id), ${columns} });`);

fs.rmSync('drizzle', { recursive: true, force: true });
fs.writeFileSync('drizzle.config.json',
    JSON.stringify({ dialect: 'sqlite', schema: 'schema.js', out: 'drizzle', dbCredentials: { url: 'app.db' } }));
define('item: text()');
kit('generate');
kit('migrate');

const { customers, orders } = require('./schema');
const db = drizzle('app.db');
db.transaction((transaction) => {
    const { id } = transaction.insert(customers).values({ email: 'ada' }).returning().get();
    transaction.insert(orders).values({ customer: id, item: 'teapot' }).run();
});

define('item: text().notNull()'); // This change rebuilds the table.
kit('generate');
migrate(db, { migrationsFolder: 'drizzle' });

define('item: text().notNull(), count: integer().default(1)');
kit('push');
console.log(db.all('SELECT item, count FROM orders'), db.select().from(customers).all());
