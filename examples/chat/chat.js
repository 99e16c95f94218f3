// A chat server with messages in time order and an unread count per member. See README.md.
'use strict';
const http = require('node:http');
const { Client, types } = require('cassandra-driver');
const { Cluster } = require('ringlet');

const SCHEMA = [
    "CREATE KEYSPACE chat WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    // One partition per chat room and month, newest messages first. Messages expire after a year.
    `CREATE TABLE chat.messages (room text, month text, id timeuuid, author text, text text, PRIMARY KEY ((room, month), id))
        WITH CLUSTERING ORDER BY (id DESC) AND default_time_to_live = 31536000`,
    'CREATE TABLE chat.members (room text, member text, PRIMARY KEY (room, member))',
    'CREATE TABLE chat.unread (member text, room text, messages counter, PRIMARY KEY (member, room))',
];
const month = (date) => date.toISOString().slice(0, 7);

class Chat {
    constructor(client) {
        this.execute = async (query, ...values) => (await client.execute(query, values, { prepare: true })).rows;
        this.count = (queries) => client.batch(queries, { prepare: true, counter: true });
    }

    async join(room, member) {
        await this.execute('INSERT INTO chat.members (room, member) VALUES (?, ?)', room, member);
    }

    async post(room, author, text) {
        const id = types.TimeUuid.now();
        await this.execute('INSERT INTO chat.messages (room, month, id, author, text) VALUES (?, ?, ?, ?, ?)', room, month(id.getDate()), id, author, text);
        const members = await this.execute('SELECT member FROM chat.members WHERE room = ?', room);
        const others = members.filter(({ member }) => member !== author);
        const query = 'UPDATE chat.unread SET messages = messages + 1 WHERE member = ? AND room = ?';
        if (others.length)
            await this.count(others.map(({ member }) => ({ query, params: [member, room] })));
        return { id };
    }

    // Returns the newest fifty messages of this month and the last. A counter cannot be set, so the count that was read
    // is subtracted, and messages posted meanwhile stay unread.
    async read(room, member) {
        const [unread] = await this.execute('SELECT messages FROM chat.unread WHERE member = ? AND room = ?', member, room);
        const last = new Date();
        last.setUTCDate(0);
        const query = 'SELECT id, author, text FROM chat.messages WHERE room = ? AND month IN (?, ?) PER PARTITION LIMIT 50';
        const rows = await this.execute(query, room, month(new Date()), month(last));
        if (unread)
            await this.execute('UPDATE chat.unread SET messages = messages - ? WHERE member = ? AND room = ?', unread.messages, member, room);
        const messages = rows.map(({ id, author, text }) => ({ at: id.getDate(), author, text }));
        return messages.sort((a, b) => b.at - a.at).slice(0, 50);
    }

    async unread(member) {
        const rows = await this.execute('SELECT room, messages FROM chat.unread WHERE member = ?', member);
        return Object.fromEntries(rows.map(({ room, messages }) => [room, Number(messages)]));
    }
}

// POST /rooms/ROOM/MEMBER posts its body as a message, or only joins if it is empty. GET returns the messages. GET
// /unread/MEMBER returns the unread counts.
async function handle(chat, request) {
    const [, what, ...names] = request.url.split('/').map(decodeURIComponent);
    if (request.method === 'GET' && what === 'unread' && names.length === 1)
        return chat.unread(names[0]);
    if (what !== 'rooms' || names.length !== 2)
        return undefined;
    if (request.method === 'GET')
        return chat.read(...names);
    let text = '';
    for await (const part of request.setEncoding('utf8')) {
        text += part;
        if (text.length > 10000)
            throw new Error('a message must not exceed 10,000 characters');
    }
    await chat.join(...names);
    return text ? chat.post(...names, text) : {};
}

(async () => {
    const cluster = await Cluster.start(3);
    for (const statement of SCHEMA)
        await cluster.execute(statement);
    const { contactPoints, localDataCenter, port } = cluster;
    const queryOptions = { consistency: types.consistencies.localQuorum };
    const chat = new Chat(new Client({ contactPoints, localDataCenter, protocolOptions: { port }, queryOptions }));
    const server = http.createServer(async (request, response) => {
        const found = await handle(chat, request).catch((error) => ({ error: error.message }));
        response.statusCode = found === undefined ? 404 : found.error ? 500 : 200;
        response.end(`${JSON.stringify(found ?? { error: 'GET or POST /rooms/ROOM/MEMBER, GET /unread/MEMBER' })}\n`);
    });
    server.listen(Number(process.env.PORT ?? 8080), '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`));
})();
