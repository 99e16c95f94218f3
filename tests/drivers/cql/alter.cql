-- Tables that change while they have rows; run by ../python/cql_test.py. alter.expected is what Apache Cassandra 5.0.9 answered.
CREATE KEYSPACE alt WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
USE alt;
-- a row that only a dropped column holds up is no row
CREATE TABLE d (p int, c int, gone int, v int, s int static, gs int static, PRIMARY KEY (p, c));
UPDATE d SET gone = 1 WHERE p = 1 AND c = 1;
UPDATE d SET gone = 1 WHERE p = 1 AND c = 2;
UPDATE d SET v = 3, gone = 1 WHERE p = 1 AND c = 3;
INSERT INTO d (p, c, gone) VALUES (1, 4, 4);
UPDATE d SET gone = 1 WHERE p = 2 AND c = 1;
UPDATE d SET gs = 1 WHERE p = 3;
UPDATE d SET gs = 1, s = 1 WHERE p = 4;
ALTER TABLE d DROP (gone, gs);
SELECT * FROM d;
SELECT * FROM d PER PARTITION LIMIT 1;
SELECT * FROM d WHERE p = 1 LIMIT 1;
SELECT c FROM d WHERE p = 1 ORDER BY c DESC PER PARTITION LIMIT 1;
-- fetch_size: 1
SELECT * FROM d PER PARTITION LIMIT 1;
SELECT DISTINCT p, s FROM d;
SELECT count(*) FROM d;
SELECT p, count(*) FROM d GROUP BY p;
-- fetch_size: 5000
UPDATE d SET v = 1 WHERE p = 1 AND c = 1 IF EXISTS;
UPDATE d SET v = 1 WHERE p = 1 AND c = 3 IF EXISTS;
DELETE FROM d WHERE p = 2 AND c = 1 IF EXISTS;
INSERT INTO d (p, c, v) VALUES (1, 2, 5) IF NOT EXISTS;
INSERT INTO d (p, c, v) VALUES (1, 3, 5) IF NOT EXISTS;
INSERT INTO d (p, s) VALUES (3, 5) IF NOT EXISTS;
SELECT * FROM d;
-- up to the time that DROP says, and no further
CREATE TABLE u (k int PRIMARY KEY, a int, b list<text>, c int, m map<int, int>);
INSERT INTO u (k, a, b, c, m) VALUES (1, 1, ['x'], 1, {1: 1}) USING TIMESTAMP 5000;
INSERT INTO u (k, a, b, m) VALUES (2, 2, ['z'], {1: 1}) USING TIMESTAMP 7000;
UPDATE u USING TIMESTAMP 7000 SET b = b + ['y'], m[2] = 2 WHERE k = 1;
UPDATE u USING TIMESTAMP 7000 SET a = 3 WHERE k = 3;
ALTER TABLE u DROP (a, b, m) USING TIMESTAMP 6000;
SELECT c FROM u WHERE k = 1;
UPDATE u SET c = 1 WHERE k = 3 IF EXISTS;
ALTER TABLE u ADD (a int, b list<text>, m map<int, int>);
SELECT * FROM u;
SELECT k, writetime(a) FROM u;
SELECT column_name, dropped_time, kind, type FROM system_schema.dropped_columns WHERE keyspace_name = 'alt' AND table_name = 'u';
INSERT INTO u (k, a) VALUES (4, 4) USING TIMESTAMP 6000;
INSERT INTO u (k, a) VALUES (5, 5) USING TIMESTAMP 6001;
SELECT k, a FROM u;
ALTER TABLE u DROP a;
ALTER TABLE u ADD a int;
SELECT k, a FROM u;
INSERT INTO u (k, a) VALUES (6, 6);
SELECT k, a FROM u;
-- what a column may come back as
CREATE TYPE ut (a int);
CREATE TABLE r (k int, c int, t text, i int, s int static, u frozen<ut>, n ut, l list<timeuuid>, PRIMARY KEY (k, c));
INSERT INTO r (k, c, t, l) VALUES (1, 1, 'abc', [now()]) USING TIMESTAMP 5;
ALTER TABLE r DROP n;
ALTER TABLE r DROP (t, i, s, u, l) USING TIMESTAMP 4;
ALTER TABLE r ADD t int;
ALTER TABLE r ADD t blob;
ALTER TABLE r ADD i bigint;
ALTER TABLE r ADD i int static;
ALTER TABLE r ADD s int;
ALTER TABLE r ADD s int static;
ALTER TABLE r ADD u tuple<int, text>;
ALTER TABLE r ADD l list<uuid>;
SELECT k, c, t, u FROM r;
DROP KEYSPACE alt;
