-- The SQL of a small chat service. same_sql_test runs it everywhere, and expects the results of a file.
-- A line that starts with "-- host" chooses the program that runs the following statements.
-- host shell
SELECT ringlet_last_write_wins(1) > 1;
CREATE VIRTUAL TABLE messages USING ringlet(room TEXT, id INT, body TEXT, user INT, PRIMARY KEY (room, id));
CREATE TABLE users(id INTEGER PRIMARY KEY, name TEXT UNIQUE, room TEXT);
.backup copy.db
.shell grep -c 'are missing from copies' copy.db
CREATE VIRTUAL TABLE audit USING ringlet(room TEXT, id INT, action TEXT, PRIMARY KEY (room, id, action));
CREATE VIRTUAL TABLE prices USING ringlet(amount NUMERIC PRIMARY KEY, label TEXT);
BEGIN;
CREATE TRIGGER welcome AFTER INSERT ON users BEGIN INSERT INTO messages(room, id, body, user) VALUES (new.room, new.id, 'hello', new.id); END;
INSERT INTO users(name, room) VALUES ('ada', 'a'), ('bob', 'a'), ('cy', 'b');
COMMIT;
CREATE TRIGGER renamed AFTER UPDATE OF name ON users BEGIN UPDATE messages SET body = 'now ' || new.name WHERE room = new.room AND id = new.id; END;
CREATE VIEW timeline AS SELECT m.room, m.id, body, name FROM messages m JOIN users u ON u.id = m.user;
CREATE VIEW chat AS SELECT room, id, body FROM messages;
CREATE TRIGGER post INSTEAD OF INSERT ON chat BEGIN INSERT INTO messages(room, id, body) VALUES (new.room, new.id, new.body); INSERT INTO audit(room, id, action) VALUES (new.room, new.id, 'post'); END;
CREATE TRIGGER edit INSTEAD OF UPDATE ON chat BEGIN UPDATE messages SET body = new.body WHERE room = old.room AND id = old.id; INSERT INTO audit(room, id, action) VALUES (old.room, old.id, 'edit'); END;
CREATE TRIGGER erase INSTEAD OF DELETE ON chat BEGIN DELETE FROM messages WHERE room = old.room AND id = old.id; INSERT INTO audit(room, id, action) VALUES (old.room, old.id, 'erase'); END;
UPDATE users SET name = 'eve' WHERE id = 2;
SELECT * FROM timeline WHERE room = 'a' ORDER BY id DESC;
INSERT INTO chat VALUES ('a', 7, 'seven'), ('a', 8, 'eight'), ('a', 9, 'nine') RETURNING id;
UPDATE chat SET body = upper(body) WHERE room = 'a' AND id > 7 RETURNING body;
DELETE FROM chat WHERE room = 'a' AND id = 8 RETURNING id;
SELECT * FROM audit WHERE room = 'a';
BEGIN;
INSERT INTO messages(room, id, body) VALUES ('c', 1, 'direct');
SAVEPOINT s;
INSERT INTO chat VALUES ('c', 2, 'undone');
SELECT count(*) FROM messages WHERE room = 'c';
ROLLBACK TO s;
INSERT INTO chat VALUES ('c', 3, 'kept');
SELECT * FROM chat WHERE room = 'c';
COMMIT;
BEGIN;
INSERT INTO users(name, room) VALUES ('ghost', 'c');
ROLLBACK;
INSERT INTO messages(room, id, body) SELECT room, id + 10, body FROM chat WHERE room = 'c';
SELECT id FROM chat WHERE room = 'c';
PRAGMA trusted_schema = 0;
SELECT count(*) FROM chat WHERE room = 'a';
INSERT INTO prices VALUES (0 * -1.5, 'first'), (0, 'second');
SELECT * FROM prices WHERE amount = 0;
.import --csv rows.csv audit
SELECT * FROM audit WHERE room = 'csv';
.once dump.sql
.dump
.shell grep -q 'are missing from copies' dump.sql && echo noted
VACUUM INTO 'vacuumed.db';
.shell grep -q 'are missing from copies' vacuumed.db && echo noted
-- host shell
SELECT ringlet_last_write_wins(1) > 1;
DELETE FROM messages WHERE room = 'c' ORDER BY id DESC LIMIT -1 OFFSET 1;
SELECT id FROM chat WHERE room = 'c';
-- host ringlet
ALTER TABLE users RENAME COLUMN name TO nick;
CREATE INDEX IF NOT EXISTS by_room ON users(room);
DROP INDEX IF EXISTS by_room;
SELECT * FROM timeline WHERE room = 'b';
-- host python
BEGIN;
DROP TRIGGER renamed;
DROP TABLE IF EXISTS missing;
COMMIT;
DROP TABLE prices;
DROP TABLE IF EXISTS prices;
SELECT count(*) FROM timeline WHERE room = 'a';
