-- tables without a keyspace belong to their definition
CREATE VIRTUAL TABLE t USING ringlet(k INT PRIMARY KEY, v TEXT);
CREATE TEMP VIEW stored AS SELECT group_concat(iif(name GLOB '*_????????????', substr(name, 1, length(name) - 12) || 'ID', name)) FROM ringlet_tables WHERE keyspace = 'public';
INSERT INTO t VALUES (1, 'one');
SELECT ringlet_cql('SELECT v FROM t WHERE k = 1');
-- a committed DROP removes the data
DROP TABLE t;
SELECT * FROM stored;
CREATE VIRTUAL TABLE t USING ringlet(k INT PRIMARY KEY, v TEXT);
SELECT count(*) FROM t WHERE k = 1;
INSERT INTO t VALUES (1, 'kept');
-- a rolled-back DROP or CREATE changes nothing
BEGIN;
INSERT INTO t VALUES (2, 'lost');
DROP TABLE t;
CREATE VIRTUAL TABLE t USING ringlet(k INT PRIMARY KEY, w INT);
INSERT INTO t VALUES (1, 5);
SELECT * FROM t WHERE k IN (1, 2);
SELECT * FROM stored;
SELECT ringlet_cql('INSERT INTO t (k) VALUES (3)');
ROLLBACK;
SELECT * FROM t WHERE k IN (1, 2, 3);
SELECT * FROM stored;
-- the rebuild that migration tools use
BEGIN;
CREATE VIRTUAL TABLE new__t USING ringlet(k INT PRIMARY KEY, v TEXT, n INT);
INSERT INTO new__t SELECT k, v, 7 FROM t WHERE allow_filtering = 1;
DROP TABLE t;
ALTER TABLE new__t RENAME TO t;
INSERT INTO t VALUES (2, 'two', 8);
COMMIT;
SELECT * FROM t WHERE k IN (1, 2);
SELECT * FROM stored;
-- CQL schema changes are visible to the next statement, also in a transaction
SELECT ringlet_cql('ALTER TABLE t ADD a int');
SELECT k, a FROM t WHERE k = 1;
BEGIN;
CREATE TABLE plain(x);
INSERT INTO t(k, a) VALUES (3, 3);
SELECT ringlet_cql('ALTER TABLE t ADD b int');
SELECT k, a, b FROM t WHERE k = 3;
ROLLBACK;
SELECT count(*) FROM plain;
SELECT count(b), count(*) FROM t WHERE k = 3;
SELECT ringlet_cql('CREATE INDEX ON t (n)');
SELECT k FROM t WHERE n = 8;
-- indexes and views follow a RENAME and a DROP
SELECT ringlet_cql('CREATE MATERIALIZED VIEW by_v AS SELECT * FROM t WHERE v IS NOT NULL AND k IS NOT NULL PRIMARY KEY (v, k)');
ALTER TABLE t RENAME TO "Odd name";
SELECT * FROM stored;
ALTER TABLE "odd NAME" RENAME TO A;
.reopen
SELECT k FROM a WHERE n = 8;
SELECT name FROM ringlet_tables WHERE keyspace = 'public';
DROP TABLE a;
SELECT count(*) FROM ringlet_tables WHERE keyspace = 'public';
-- a table with a keyspace or a CQL name is only detached
CREATE VIRTUAL TABLE u USING ringlet(keyspace='public', k INT PRIMARY KEY);
CREATE VIRTUAL TABLE w USING ringlet(table='u', k INT PRIMARY KEY);
INSERT INTO u VALUES (1);
DROP TABLE u;
DROP TABLE w;
SELECT ringlet_cql('SELECT k FROM u');
-- a table that is found by its CQL name cannot reach one that the commit will delete
CREATE VIRTUAL TABLE x USING ringlet(k INT PRIMARY KEY);
CREATE VIRTUAL TABLE alias USING ringlet(public.x);
BEGIN;
INSERT INTO alias VALUES (1);
SAVEPOINT s;
DROP TABLE x;
INSERT INTO alias VALUES (2);
SELECT k FROM alias WHERE k = 1;
CREATE VIRTUAL TABLE x USING ringlet(keyspace='public', k INT PRIMARY KEY);
ROLLBACK TO s;
INSERT INTO alias VALUES (3);
CREATE VIRTUAL TABLE y USING ringlet(k INT PRIMARY KEY);
ROLLBACK TO s;
SELECT ringlet_cql('INSERT INTO y (k) VALUES (4)');
-- a RENAME that fails changes nothing
ALTER TABLE x RENAME TO u;
COMMIT;
SELECT k FROM x WHERE k IN (1, 2, 3);
SELECT * FROM ringlet_query('SELECT k FROM x WHERE k = 1');
-- DDL keeps last_insert_rowid()
CREATE TABLE plain(x);
INSERT INTO plain(rowid) VALUES (42);
CREATE VIRTUAL TABLE y USING ringlet(k INT PRIMARY KEY);
ALTER TABLE y RENAME TO z;
DROP TABLE z;
SELECT last_insert_rowid();
-- temp has tables of its own
CREATE VIRTUAL TABLE temp.u USING ringlet(k INT PRIMARY KEY);
INSERT INTO u VALUES (2);
.reopen
CREATE VIRTUAL TABLE temp.u USING ringlet(k INT PRIMARY KEY);
SELECT count(*) FROM u WHERE k IN (1, 2);
-- in memory, main and temp share a store
.memory m
SELECT ringlet_cql('CREATE TABLE c (k int PRIMARY KEY)');
CREATE VIRTUAL TABLE temp.t USING ringlet(k INT PRIMARY KEY);
CREATE VIRTUAL TABLE main.t USING ringlet(k INT PRIMARY KEY);
INSERT INTO main.t VALUES (1);
DROP TABLE temp.t;
SELECT k FROM t WHERE k = 1;
