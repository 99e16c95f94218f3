-- what permits a scan, and how many rows it may visit
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p INT, c INT, v INT, PRIMARY KEY (p, c));
SELECT ringlet_batch('unlogged');
WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 10000) INSERT INTO t SELECT i % 4, i, i FROM n;
-- With a LIMIT, a scan may visit exactly 10,000 rows.
SELECT c FROM t;
SELECT c FROM t LIMIT 2;
SELECT c FROM t ORDER BY v DESC LIMIT 2 OFFSET 1;
SELECT c FROM t WHERE v = 7 LIMIT -1;
SELECT count(*) FROM (SELECT c FROM t LIMIT 20000);
UPDATE t SET v = 0 WHERE v > 9990 ORDER BY v LIMIT 1;
.changes
DELETE FROM t WHERE v = 0 LIMIT 5;
-- Beyond that it fails. Rows that are rejected or skipped count too.
INSERT INTO t VALUES (0, 10001, 10001), (0, 10002, 10002);
SELECT c FROM t LIMIT 2;
SELECT count(*) FROM (SELECT c FROM t LIMIT 10000);
SELECT count(*) FROM (SELECT c FROM t LIMIT 10001);
SELECT c FROM t WHERE v < 0 LIMIT 1;
SELECT c FROM t ORDER BY v LIMIT 1;
SELECT c FROM t LIMIT 1 OFFSET 10000;
DELETE FROM t WHERE v < 100 LIMIT 1000;
SELECT count(*) FROM t WHERE allow_filtering = 1;
-- A LIMIT does not turn lookups into a scan.
SELECT c FROM t WHERE (p = 1 AND c = 1) OR (p = 2 AND c = 2) ORDER BY c LIMIT 5;
-- The connection's setting.
SELECT ringlet_allow_filtering();
SELECT ringlet_allow_filtering('yes');
SELECT ringlet_allow_filtering(1);
SELECT count(*) FROM t;
SELECT c FROM t ORDER BY v LIMIT 1;
SELECT ringlet_allow_filtering(0);
SELECT count(*) FROM t;
-- The table's option, also in the first statement of a connection.
CREATE VIRTUAL TABLE unguarded USING ringlet(lab.t, allow_filtering=1);
.reopen
SELECT count(*) FROM unguarded;
SELECT count(*) FROM t;
-- A statement that SQLite 3.40 has compiled for a rowid table must not take all rows for one.
.reopen
DELETE FROM unguarded LIMIT 1;
DELETE FROM unguarded LIMIT 1;
SELECT count(*) FROM unguarded;
