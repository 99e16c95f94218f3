-- a renamed key column keeps its position and declaration
CREATE VIRTUAL TABLE t USING ringlet(Id INTEGER PRIMARY KEY, n INTEGER);
SELECT ringlet_cql('ALTER TABLE t RENAME id TO k');
INSERT INTO t VALUES (2, 20);
SELECT k, n FROM t WHERE k = 2;
SELECT ringlet_cql('ALTER TABLE t ADD id text');
CREATE VIRTUAL TABLE e USING ringlet(at DATETIME DEFAULT '2026-01-02 03:04:05', v TEXT, p INT, PRIMARY KEY (p, at));
INSERT INTO e(p, v) VALUES (1, 'before');
SELECT ringlet_cql('ALTER TABLE e RENAME at TO moment');
SELECT ringlet_cql('ALTER TABLE e RENAME p TO at');
.reopen
SELECT name, type, pk FROM pragma_table_info('t');
INSERT INTO e(at, v) VALUES (2, 'after');
SELECT * FROM e WHERE at IN (1, 2) ORDER BY at;
-- the same holds with keyspace=
CREATE VIRTUAL TABLE old USING ringlet(keyspace='public', at DATETIME PRIMARY KEY, n INT);
INSERT INTO old VALUES ('2026-01-02 03:04:05', 1);
SELECT ringlet_cql('ALTER TABLE old RENAME at TO moment');
SELECT * FROM old LIMIT 1;
-- a change under a running statement reports the remedy
CREATE TABLE migrations(s);
INSERT INTO migrations VALUES ('ALTER TABLE t ADD b int');
SELECT ringlet_cql(s) FROM migrations;
PRAGMA writable_schema = RESET;
SELECT k, b IS NULL FROM t WHERE k = 2;
-- names that differ only in case
CREATE VIRTUAL TABLE c USING ringlet(id INT PRIMARY KEY, "MyCol" INT, mycol_2 INT);
SELECT ringlet_cql('ALTER TABLE c ADD mycol int');
INSERT INTO c(id, MyCol, mycol_2, mycol_3) VALUES (1, 2, 3, 4);
UPDATE c SET mycol_3 = 5 WHERE id = 1;
SELECT ringlet_cql('SELECT "MyCol", mycol_2, mycol FROM c');
CREATE VIRTUAL TABLE alias USING ringlet(public.c);
SELECT ringlet_cql('ALTER TABLE c RENAME id TO "MYCOL"');
.reopen
SELECT group_concat(name) FROM pragma_table_info('c');
SELECT group_concat(name) FROM pragma_table_info('alias');
SELECT * FROM c WHERE mycol_3 = 1;
-- INSERT OR REPLACE does not erase a value that the connection cannot name: row 1 is refused, and row 2 is replaced
CREATE VIRTUAL TABLE stale USING ringlet(id INT PRIMARY KEY, v INT);
INSERT INTO stale VALUES (1, 1), (2, 1);
.connect other
SELECT ringlet_cql('ALTER TABLE stale ADD added int');
UPDATE stale SET added = 7 WHERE id = 1;
.connect main
INSERT OR REPLACE INTO stale VALUES (1, 2);
INSERT OR REPLACE INTO stale(id) VALUES (2);
.connect other
SELECT * FROM stale WHERE id IN (1, 2) ORDER BY id;
