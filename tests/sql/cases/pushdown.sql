-- Pushing a term, an order or a limit down to the store does not change the result.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p INT, c INT, d INT, used INT, quota INT, s TEXT, PRIMARY KEY (p, c, d));
INSERT INTO t VALUES (1, 1, 1, 0, 5, 'keep'), (1, 1, 2, 9, 5, 'KEEP'), (1, 1, 3, 0, 5, 'other'), (1, 2, 1, 0, 5, '05'), (1, 2, 2, 0, 5, '5'), (2, 1, 1, 0, 5, NULL);
-- Keyset pagination: expect 1|3 2|1, then 1|1, then 1.
SELECT c, d FROM t WHERE p = 1 AND (c, d) > (1, 2) ORDER BY c, d LIMIT 2;
SELECT c, d FROM t WHERE p = 1 AND (c, d) < (1, 2) ORDER BY c DESC, d DESC LIMIT 1;
SELECT EXISTS (SELECT 1 FROM t WHERE p = 1 AND (c, d) > (1, 2));
-- LIMIT beside a comparison of two columns, and OFFSET on a compound: expect 2, 2, then 4.
SELECT d FROM t WHERE used > quota AND p = 1 LIMIT 10;
SELECT d FROM t WHERE p = 1 AND used > quota LIMIT 1;
SELECT count(*) FROM (SELECT c FROM t WHERE p = 2 UNION ALL SELECT c FROM t WHERE p = 1 LIMIT 10 OFFSET 2);
-- COLLATE on a regular column: expect 2, then 3.
SELECT count(*) FROM t WHERE allow_filtering = 1 AND s IN (SELECT 'keep' COLLATE NOCASE);
SELECT count(*) FROM t WHERE p = 1 AND s <> 'keep' COLLATE NOCASE;
-- An ON clause of an outer join does not filter the left table: expect 5.
SELECT count(*) FROM t LEFT JOIN (SELECT 1) ON t.used <> 0 WHERE p = 1;
-- Text compared with an INTEGER column, an untyped column and a literal: expect 2|0|1, then 1|1 for literals and keys.
CREATE VIRTUAL TABLE k USING ringlet(keyspace='lab', p TEXT, c TEXT, n INT, PRIMARY KEY (p, c));
INSERT INTO k VALUES ('05', 'x', 1), ('5', 'x', 2), ('a', '05', 3), ('a', '5', 4), ('a', 'b', 5), ('A', 'B', 6), ('a', 'B', 7);
CREATE TABLE l(i INTEGER, untyped);
INSERT INTO l VALUES (5, 5);
SELECT (SELECT count(*) FROM l CROSS JOIN t ON s = i AND p = 1), (SELECT count(*) FROM l CROSS JOIN t ON s = untyped AND p = 1), (SELECT count(*) FROM t WHERE s = 5 AND p = 1);
SELECT (SELECT count(*) FROM k WHERE p = 5), (SELECT count(*) FROM k WHERE c IN (5, 6) AND p = 'a');
-- A text key is not looked up by any other number, in any form of the statement: expect seven refusals.
SELECT count(*) FROM l JOIN k ON p = i WHERE i = 5;
CREATE VIEW joined AS SELECT i AS z FROM l JOIN k ON p = i;
SELECT count(*) FROM joined WHERE z = 5;
WITH j AS (SELECT p AS renamed FROM k) SELECT count(*) FROM l JOIN j ON renamed = i;
CREATE TABLE counts(n);
CREATE TRIGGER count_keys AFTER UPDATE ON l BEGIN INSERT INTO counts SELECT count(*) FROM k WHERE p = new.i; END;
UPDATE l SET i = 5;
SELECT count(*) FROM l CROSS JOIN k ON c = untyped AND p = 'a';
SELECT count(*) FROM k WHERE p IN (SELECT i FROM l);
UPDATE k SET n = 0 WHERE p = (SELECT i FROM l) AND c = 'x';
-- The remedy, SQLite's own comparison in a scan, and a range: expect 1, 2, then 2.
SELECT count(*) FROM l JOIN k ON p = CAST(i AS TEXT);
SELECT count(*) FROM l JOIN k ON +p = i AND allow_filtering = 1;
SELECT count(*) FROM l CROSS JOIN k ON p = 'a' AND c <= i;
-- COLLATE inside IN on a key is refused when written out, in nested views and in a trigger: expect five refusals.
SELECT count(*) FROM k WHERE p IN (SELECT 'a' COLLATE NOCASE);
CREATE VIEW collated AS SELECT * FROM k WHERE p = 'a' AND c IN (SELECT 'b' COLLATE NOCASE);
SELECT count(*) FROM collated;
SELECT count(*) FROM k WHERE (p, c) IN (SELECT 'a', 'b' COLLATE NOCASE FROM l);
CREATE VIEW paired AS SELECT * FROM k WHERE (p, c) IN (SELECT 'a', 'b' COLLATE NOCASE FROM l);
CREATE TEMP VIEW "out""er" AS SELECT * FROM paired;
SELECT count(*) FROM "out""er";
CREATE TRIGGER count_pairs BEFORE DELETE ON l BEGIN INSERT INTO counts SELECT count(*) FROM paired; END;
DELETE FROM l;
-- They do not affect other statements, nor does the collation of a subquery's column: expect 3, 1, then 2 with the remedy.
SELECT count(*) FROM k WHERE p IN (SELECT 'a' FROM l) AND c IN ('05', '5', 'b');
SELECT count(*) FROM k WHERE p IN (SELECT x FROM (SELECT 'A' COLLATE NOCASE AS x));
SELECT count(*) FROM k WHERE p = 'a' AND +c IN (SELECT 'b' COLLATE NOCASE);
-- Operands of another storage class, GLOB, and explicit BINARY on typed columns.
CREATE VIRTUAL TABLE y USING ringlet(keyspace='lab', p INT, day DATE, b BLOB, n VARINT, price DECIMAL, PRIMARY KEY (p, day));
INSERT INTO y VALUES (1, '2026-11-23', x'00', 2, '10.0');
-- Expect 1 in every column.
SELECT (SELECT count(*) FROM y WHERE p = 1 AND (n > 1.5 OR n IS NULL)),
  (SELECT count(*) FROM y WHERE p = 1 AND day GLOB '2026-11*'), (SELECT count(*) FROM y WHERE p = 1 AND price < '2' COLLATE BINARY), (SELECT count(*) FROM y WHERE p = '1e0');
-- A frozen collection sorts as its JSON text, whatever the plan: expect [10] first, then 0.
CREATE VIRTUAL TABLE f USING ringlet(keyspace='lab', p INT, c frozen<list<int>>, PRIMARY KEY (p, c));
INSERT INTO f VALUES (1, '[9]'), (1, '[10]');
SELECT c FROM f WHERE p = 1 ORDER BY c;
SELECT count(*) FROM f WHERE p = 1 AND c > '[9]';
-- An ASCII column compared with other text: expect 1.
CREATE VIRTUAL TABLE a USING ringlet(keyspace='lab', p INT, c ASCII, PRIMARY KEY (p, c));
INSERT INTO a VALUES (1, 'a'), (1, 'z');
SELECT count(*) FROM a WHERE p = 1 AND c > 'bé';
-- A row-value IN on a column that also equals a constant does not duplicate rows: expect 1, 1, 3, then 10.
CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', k INT, c INT, v INT, PRIMARY KEY (k, c));
INSERT INTO r VALUES (1, 1, 10);
CREATE TABLE pairs(k INTEGER, c INTEGER);
INSERT INTO pairs VALUES (1, 1), (1, 2), (2, 1);
SELECT count(*) FROM pairs JOIN r ON (r.k, pairs.c) IN (SELECT k, c FROM pairs) WHERE pairs.c = r.c AND r.k = 1 AND pairs.k = 1;
SELECT count(*) FROM pairs CROSS JOIN r ON (r.k, pairs.c) IN (SELECT k, c FROM pairs) WHERE r.k = 0 + 1 AND pairs.k = 2;
SELECT count(*) FROM pairs CROSS JOIN r ON (r.v, pairs.c) IN (SELECT 10, c FROM pairs) WHERE r.k = 1 AND r.v = 10;
SELECT sum(b.v) FROM r a JOIN r b ON (a.k, b.c) IN (SELECT k, c FROM pairs) WHERE a.k = 1 AND (b.k, b.c) IN (SELECT k, c FROM pairs);
-- A number from a row-value IN would lose '01' or return '2' twice: expect four refusals.
CREATE VIRTUAL TABLE z USING ringlet(keyspace='lab', p INT, c TEXT, v TEXT, PRIMARY KEY (p, c));
SELECT ringlet_cql('CREATE INDEX ON lab.z (v)');
INSERT INTO z VALUES (1, '01', '01'), (2, '2', '2');
CREATE TABLE untyped(x);
INSERT INTO untyped VALUES (2), ('2');
SELECT count(*) FROM z WHERE (c, p) IN (SELECT k, c FROM pairs);
SELECT count(*) FROM z WHERE (v, 1) IN (SELECT k, c FROM pairs);
SELECT count(*) FROM z WHERE (c, p) IN (SELECT x, 2 FROM untyped);
CREATE VIEW listed AS SELECT * FROM z WHERE (c, p) IN (SELECT k, c FROM pairs);
SELECT count(*) FROM listed;
DROP VIEW listed;
-- The remedy works: expect 1.
SELECT count(*) FROM z WHERE (c, p) IN (SELECT CAST(x AS TEXT), 2 FROM untyped);
-- A text key is not looked up by its bytes if it is compared as a decimal: expect a refusal, then 1.
CREATE VIRTUAL TABLE amounts USING ringlet(keyspace='lab', a DECIMAL PRIMARY KEY, b DECIMAL);
CREATE VIRTUAL TABLE mixed USING ringlet(keyspace='lab', q DECIMAL, p TEXT, PRIMARY KEY (q, p));
INSERT INTO amounts VALUES ('7', '1');
INSERT INTO mixed VALUES ('7', '1.0');
SELECT count(*) FROM amounts CROSS JOIN mixed ON b = p AND a = q WHERE amounts.allow_filtering = 1;
SELECT count(*) FROM amounts CROSS JOIN mixed ON b = +p AND a = q WHERE amounts.allow_filtering = 1;
-- SQLite does not test a text key again, so the lookup must be exact. The two lists are equal in each row.
CREATE VIRTUAL TABLE words USING ringlet(keyspace='lab', p TEXT, q ASCII, c VARCHAR, n INT, PRIMARY KEY ((p, q), c));
CREATE TABLE plain(p TEXT, q TEXT, c TEXT, n INT);
INSERT INTO plain VALUES ('a', 'a', 'a', 1), ('A', 'A', 'A', 2), ('a ', 'a ', 'a ', 3), ('5', '5', '5', 4), ('05', '05', '05', 5), ('é', 'a', 'é', 6),
  (CAST(x'610062' AS TEXT), CAST(x'610062' AS TEXT), CAST(x'610062' AS TEXT), 7), ('a', 'a', '', 8), (char(65533), 'a', char(65533), 9), ('"a"', 'a', 'a', 10);
INSERT INTO words SELECT * FROM plain;
CREATE TABLE probes(x, numeric_x NUMERIC, folded_x TEXT COLLATE NOCASE);
INSERT INTO probes(x) VALUES ('a'), ('A'), ('a '), ('5'), ('05'), ('é'), (CAST(x'610062' AS TEXT)), (CAST(x'6100' AS TEXT)), (''), (x'61'), (x''), (NULL),
  (CAST(x'c3' AS TEXT)), (CAST(x'eda080' AS TEXT)), ('0x61'), (printf('%.70000c', 'a'));
UPDATE probes SET folded_x = x, numeric_x = iif(x IN ('5', '05'), NULL, x);
SELECT rowid, (SELECT group_concat(n) FROM words WHERE p = x AND q = x AND c = x), (SELECT group_concat(n) FROM plain WHERE p = x AND q = x AND c = x) FROM probes;
SELECT rowid, (SELECT sum(n) FROM words WHERE p IS x AND q = 'a'), (SELECT sum(n) FROM plain WHERE p IS x AND q = 'a') FROM probes;
SELECT rowid, (SELECT sum(n) FROM words WHERE p = 'a' AND q = 'a' AND c = numeric_x), (SELECT sum(n) FROM plain WHERE p = 'a' AND q = 'a' AND c = numeric_x) FROM probes;
-- The same holds for outer joins, lists, row values, JSON and another column's collation.
SELECT (SELECT count(*) || ' ' || sum(n) FROM probes LEFT JOIN words ON p = x AND q = x), (SELECT count(*) || ' ' || sum(n) FROM probes LEFT JOIN plain ON p = x AND q = x);
SELECT (SELECT count(*) FROM probes LEFT JOIN words ON p = x AND q = x WHERE c IS x), (SELECT count(*) FROM probes LEFT JOIN plain ON p = x AND q = x WHERE c IS x);
SELECT (SELECT sum(n) FROM words WHERE p IN (SELECT x FROM probes) AND q IN ('a', 5, x'41', NULL) AND c IN (SELECT x FROM probes)),
  (SELECT sum(n) FROM plain WHERE p IN (SELECT x FROM probes) AND q IN ('a', 5, x'41', NULL) AND c IN (SELECT x FROM probes));
SELECT (SELECT sum(n) FROM words WHERE (p, q) IN (SELECT x, x FROM probes)), (SELECT sum(n) FROM plain WHERE (p, q) IN (SELECT x, x FROM probes));
SELECT (SELECT sum(n) FROM words WHERE p = json_quote(x) AND q = x), (SELECT sum(n) FROM plain WHERE p = json_quote(x) AND q = x) FROM probes WHERE rowid = 1;
SELECT (SELECT sum(n) FROM probes CROSS JOIN words ON p = folded_x AND q = x), (SELECT sum(n) FROM probes CROSS JOIN plain ON p = folded_x AND q = x);
SELECT (SELECT sum(n) FROM probes CROSS JOIN words ON folded_x = p AND q = 'a' AND allow_filtering = 1), (SELECT sum(n) FROM probes CROSS JOIN plain ON folded_x = p AND q = 'a');
-- A number from a column is still refused.
SELECT count(*) FROM untyped CROSS JOIN words ON p = x AND q = 'a';
