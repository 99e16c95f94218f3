-- the forms of INSERT
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', a TEXT, c INT, v INT, w TEXT, PRIMARY KEY (a, c));
.changes
INSERT INTO r VALUES ('x', 1, 10, 'one'), ('x', 2, 20, 'two');
-- an upsert, in which NULL clears the column
.changes
INSERT INTO r VALUES ('x', 1, NULL, 'uno');
SELECT * FROM r WHERE a = 'x';
-- REPLACE is a new row
.changes
INSERT OR REPLACE INTO r(a, c, w) VALUES ('x', 1, 'eins');
SELECT * FROM r WHERE a = 'x';
REPLACE INTO r(a, c, v) VALUES ('x', 1, 5);
REPLACE INTO r(a, c, w) VALUES ('x', 1, 'again');
SELECT * FROM r WHERE a = 'x';
-- IGNORE skips, FAIL raises and keeps the rows before
.changes
INSERT OR IGNORE INTO r VALUES ('x', 1, 1, 'no'), ('x', 3, 30, 'three'), ('x', 3, 31, 'no');
.changes
INSERT OR FAIL INTO r VALUES ('x', 4, 40, 'four'), ('x', 1, 1, 'no'), ('x', 5, 50, 'no');
SELECT * FROM r WHERE a = 'x';
-- ROLLBACK ends the transaction
BEGIN;
INSERT INTO r VALUES ('x', 6, 60, 'six');
INSERT OR ROLLBACK INTO r VALUES ('x', 1, 1, 'no');
.like
COMMIT;
SELECT count(*) FROM r WHERE a = 'x';
-- what is missing or wrong names column, type and value
INSERT INTO r VALUES (NULL, 1, 1, 'no');
INSERT INTO r VALUES ('x', NULL, 1, 'no');
INSERT INTO r VALUES ('x', 9, 'warm', 'no');
INSERT INTO r VALUES ('x', 9, 3000000000, 'no');
INSERT INTO r VALUES ('x', 'nine', 1, 'no');
INSERT INTO r VALUES ('', 9, 1, 'no');
INSERT INTO r VALUES ('x', 9, 9, x'00');
.changes
INSERT OR IGNORE INTO r VALUES (NULL, 1, 1, 'no');
INSERT INTO r(a, c, ringlet_key) VALUES ('x', 9, x'00');
-- several rows, the last one bad: none stays
INSERT INTO r VALUES ('x', 7, 70, 'seven'), ('x', 8, 'warm', 'no');
BEGIN;
INSERT INTO r VALUES ('x', 7, 70, 'seven'), ('x', 8, 'warm', 'no');
COMMIT;
SELECT count(*) FROM r WHERE a = 'x';
-- the same key twice in one statement: the last one counts
INSERT INTO r VALUES ('t', 1, 9, 'zzz'), ('t', 1, 1, 'aaa');
SELECT * FROM r WHERE a = 't';
.changes
INSERT INTO r VALUES ('n', '7', '8', 'text numbers');
SELECT * FROM r WHERE a = 'n';
INSERT INTO r(a, c, v) VALUES ('ret', 1, 2) RETURNING a, c, v;
.like
INSERT INTO r VALUES ('x', 1, 1, 'no') ON CONFLICT DO NOTHING;
-- SQLite would return an ignored row, so the statement fails instead and leaves nothing.
CREATE VIRTUAL TABLE claims USING ringlet(keyspace='lab', k INT PRIMARY KEY, v INT);
INSERT OR IGNORE INTO claims VALUES (1, 1) RETURNING k, v;
INSERT OR IGNORE INTO claims VALUES (1, 2) RETURNING k, v;
BEGIN;
INSERT OR IGNORE INTO claims VALUES (2, 2), (NULL, 2) RETURNING k, v;
COMMIT;
-- RETURNING would show NULL for a default: expect two refusals, then 2, then 7.
CREATE VIRTUAL TABLE preset USING ringlet(keyspace='lab', k INT PRIMARY KEY, v INT DEFAULT 5);
INSERT INTO preset(k) VALUES (1) RETURNING *;
INSERT INTO preset(k) VALUES (1) RETURNING k, "V";
INSERT INTO preset(k) VALUES (1) RETURNING k * 2;
INSERT INTO preset VALUES (2, 7) RETURNING v;
-- The RETURNING clause of a statement that fires a trigger does not matter.
CREATE TABLE requests(k);
CREATE TRIGGER claim AFTER INSERT ON requests BEGIN INSERT OR IGNORE INTO claims VALUES (new.k, 3); END;
INSERT INTO requests VALUES (1) RETURNING k;
SELECT k, v FROM claims WHERE k IN (1, 2);
-- An INSERT into a table of the same name is not taken for that of its trigger, which is undone: expect 0.
ATTACH ':memory:' AS other;
CREATE TABLE other.claims(k);
CREATE TEMP TRIGGER namesake AFTER INSERT ON other.claims BEGIN INSERT OR IGNORE INTO claims VALUES (77, 1); SELECT raise(ABORT, 'undone'); END;
INSERT INTO other.claims VALUES (1);
SELECT count(*) FROM claims WHERE k = 77;
-- Statements of one length get the same memory from SQLite, but each is classified by its own text.
CREATE VIRTUAL TABLE reused USING ringlet(keyspace='lab', k int PRIMARY KEY, a int DEFAULT 1, b int DEFAULT 2);
BEGIN;
INSERT INTO reused(k, a) VALUES (1, NULL);
INSERT INTO reused(b, k) VALUES (NULL, 2);
INSERT INTO reused VALUES (3, NULL, NULL);
INSERT INTO reused(k) VALUES (4), (50000);
INSERT INTO reused(k) VALUES (6), (7) /* return */;
INSERT INTO reused(k) VALUES (6), (7) RETURNING +a;
COMMIT;
.sort
SELECT k, a, b FROM reused WHERE allow_filtering = 1;
