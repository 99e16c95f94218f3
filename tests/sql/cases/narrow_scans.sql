-- Scans of narrow partitions in a file, the memtable and a transaction equal those of a plain table.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE TABLE n AS WITH RECURSIVE s(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM s LIMIT 900) SELECT i FROM s;
CREATE VIRTUAL TABLE one USING ringlet(keyspace='lab', k BIGINT, z INT, y TEXT, x INT, w TEXT, v INT, PRIMARY KEY (k), allow_filtering=1);
CREATE TABLE one_plain(k BIGINT, z INT, y TEXT, x INT, w TEXT, v INT, PRIMARY KEY (k));
INSERT INTO one(k, z, y, x, w, v) SELECT i * 65536, i, 'y' || (i % 13), nullif(i % 4, 0), hex(zeroblob(i % 70)), -i FROM n;
INSERT INTO one_plain(k, z, y, x, w, v) SELECT i * 65536, i, 'y' || (i % 13), nullif(i % 4, 0), hex(zeroblob(i % 70)), -i FROM n;
.compact
UPDATE one SET x = 7, y = NULL WHERE z % 7 = 0;
UPDATE one_plain SET x = 7, y = NULL WHERE z % 7 = 0;
REPLACE INTO one(k, z, v) SELECT i * 65536, i, 1 FROM n WHERE i % 11 = 0;
REPLACE INTO one_plain(k, z, v) SELECT i * 65536, i, 1 FROM n WHERE i % 11 = 0;
DELETE FROM one WHERE y = 'y3';
DELETE FROM one_plain WHERE y = 'y3';
BEGIN;
UPDATE one SET v = 5 WHERE z % 21 = 0;
UPDATE one_plain SET v = 5 WHERE z % 21 = 0;
SELECT count(*), sum(copies <> 2) FROM (SELECT count(*) copies FROM (SELECT k, z, y, x, w, v FROM one UNION ALL SELECT * FROM one_plain) GROUP BY k, z, y, x, w, v);
COMMIT;
SELECT count(*), sum(v) FROM one WHERE y = 'y12' AND k > 9000000;
SELECT count(*), sum(v) FROM one_plain WHERE y = 'y12' AND k > 9000000;
SELECT count(DISTINCT z) FROM (SELECT z FROM one LIMIT 300 OFFSET 600);
CREATE VIRTUAL TABLE few USING ringlet(keyspace='lab', k TEXT, j INT, c TEXT, z INT, y TEXT, x INT, w TEXT, v INT, PRIMARY KEY ((k, j), c), allow_filtering=1, with='default_time_to_live = 86400');
CREATE TABLE few_plain(k TEXT, j INT, c TEXT, z INT, y TEXT, x INT, w TEXT, v INT, PRIMARY KEY (k, j, c));
INSERT INTO few(k, j, c, z, y, x, w, v) SELECT substr('abcdefghi', 1, i % 10), iif(i % 10, i % 300, 0), 'c' || i, i, 'y' || (i % 13), nullif(i % 4, 0), hex(zeroblob(i % 70)), -i FROM n;
INSERT INTO few_plain(k, j, c, z, y, x, w, v) SELECT substr('abcdefghi', 1, i % 10), iif(i % 10, i % 300, 0), 'c' || i, i, 'y' || (i % 13), nullif(i % 4, 0), hex(zeroblob(i % 70)), -i FROM n;
.compact
UPDATE few SET x = 7, y = NULL WHERE z % 7 = 0;
UPDATE few_plain SET x = 7, y = NULL WHERE z % 7 = 0;
REPLACE INTO few(k, j, c, z, v) SELECT substr('abcdefghi', 1, i % 10), iif(i % 10, i % 300, 0), 'c' || i, i, 1 FROM n WHERE i % 11 = 0;
REPLACE INTO few_plain(k, j, c, z, v) SELECT substr('abcdefghi', 1, i % 10), iif(i % 10, i % 300, 0), 'c' || i, i, 1 FROM n WHERE i % 11 = 0;
DELETE FROM few WHERE y = 'y3';
DELETE FROM few_plain WHERE y = 'y3';
BEGIN;
UPDATE few SET v = 5 WHERE z % 21 = 0;
UPDATE few_plain SET v = 5 WHERE z % 21 = 0;
SELECT count(*), sum(copies <> 2) FROM (SELECT count(*) copies FROM (SELECT k, j, c, z, y, x, w, v FROM few UNION ALL SELECT * FROM few_plain) GROUP BY k, j, c, z, y, x, w, v);
COMMIT;
SELECT count(*), sum(v) FROM few WHERE y = 'y12' AND k > 'abc';
SELECT count(*), sum(v) FROM few_plain WHERE y = 'y12' AND k > 'abc';
SELECT count(DISTINCT z) FROM (SELECT z FROM few LIMIT 300 OFFSET 600);
-- Clustering values keep the form in which they were written.
CREATE VIRTUAL TABLE forms USING ringlet(keyspace='lab', k INT, c DECIMAL, PRIMARY KEY (k, c), allow_filtering=1);
INSERT INTO forms(k, c) SELECT i, '1.500' FROM n LIMIT 50;
SELECT c || '', count(*) FROM forms GROUP BY 1;
