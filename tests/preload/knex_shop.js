// Applies, reverts and repeats Knex's migrations on app.db. The argument names the driver.
'use strict';
const migrations = {
    create: {
        up: (db) => db.schema
            .createTable('customers', (t) => { t.increments(); t.string('email').unique(); })
            .createTable('orders', (t) => {
                t.increments();
                t.integer('customer').references('customers.id').onDelete('CASCADE');
                t.string('item');
            }),
        down: (db) => db.schema.dropTable('orders').dropTable('customers'),
    },
    rebuild: {
        up: (db) => db.schema.alterTable('orders', (t) => { t.text('item').notNullable().alter(); t.integer('count').defaultTo(1); }),
        down: (db) => db.schema.alterTable('orders', (t) => t.dropColumn('count')),
    },
};
const migrationSource = {
    getMigrations: async () => Object.keys(migrations),
    getMigrationName: (name) => name,
    getMigration: async (name) => migrations[name],
};
const db = require('knex')({
    client: process.argv[2], connection: { filename: 'app.db' }, useNullAsDefault: true, migrations: { migrationSource },
});

(async () => {
    console.log(await db.migrate.latest(), await db.migrate.rollback(), await db.migrate.up());
    const [{ id }] = await db('customers').insert({ email: 'ada' }).returning('id');
    await db('orders').insert({ customer: id, item: 'teapot' });
    console.log(await db.migrate.latest(), await db.migrate.down(), await db.migrate.latest());

    await db.transaction(async (transaction) => {
        await transaction('orders').delete();
        await transaction('customers').insert({ email: 'ada' });
    }).catch((error) => console.log(error.code));
    console.log(await db('orders').join('customers', 'customer', 'customers.id'));
    await db.destroy();
})();
