-- In SQL, expiry belongs to the row. The view ttls shows each value's TTL, rounded to thousands of seconds.
SELECT ringlet_cql('CREATE TABLE conformance.t (k int, c int, s int STATIC, a int, b text, l list<int>, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE INDEX by_a ON conformance.t (a)');
SELECT ringlet_cql('CREATE TABLE conformance.d (k int PRIMARY KEY, a int, b int) WITH default_time_to_live = 9000');
CREATE VIRTUAL TABLE t USING ringlet(conformance.t);
CREATE VIRTUAL TABLE d USING ringlet(conformance.d);
CREATE TEMP VIEW ttls AS
  SELECT row ->> 'k' AS k, row ->> 'c' AS c, (row ->> 's' + 500) / 1000 AS s, (row ->> 'a' + 500) / 1000 AS a,
         (row ->> 'b' + 500) / 1000 AS b, (row ->> '$.l[0]' + 500) / 1000 AS l
  FROM ringlet_query('SELECT k, c, ttl(s) AS s, ttl(a) AS a, ttl(b) AS b, ttl(l) AS l FROM conformance.t');

-- An UPDATE without ttl keeps the expiry of each row, also for a value that was NULL.
INSERT INTO t(k, c, a, ttl) VALUES (1, 1, 1, 5000), (1, 2, 2, 7000.0), (1, 3, 3, NULL);
UPDATE t SET b = 'x', l = '[1, 2]' WHERE k = 1;
UPDATE t SET a = a + x FROM (SELECT 10 AS x) WHERE k = 1;
SELECT c, a, b, l FROM ttls WHERE k = 1;

-- Setting ttl applies to every value: alone, with other columns, computed, and as text.
UPDATE t SET ttl = 8000 WHERE k = 1 AND c = 3;
UPDATE t SET ttl = ttl + 1000, b = 'y' WHERE k = 1 AND c = 1;
UPDATE t SET ttl = x FROM (SELECT '3000' AS x) WHERE k = 1 AND c = 2;
SELECT c, a, b, l FROM ttls WHERE k = 1;
SELECT c, a, b, l, (ttl + 500) / 1000 FROM t WHERE k = 1;

-- NULL and 0 make a row permanent, and arithmetic leaves it so.
UPDATE t SET ttl = NULL WHERE k = 1 AND c = 1;
UPDATE t SET ttl = 0 WHERE k = 1 AND c = 2;
UPDATE t SET ttl = ttl + 60 WHERE k = 1 AND c = 2;
SELECT c, a, b, l FROM ttls WHERE k = 1;

-- A row that moves keeps its expiry or takes the new one.
UPDATE t SET c = 4, b = 'z' WHERE k = 1 AND c = 3;
UPDATE t SET c = 5, ttl = 2000 WHERE k = 1 AND c = 2;
SELECT c, a, b, l FROM ttls WHERE k = 1;

-- A row expires with its longest-lived value, whether or not it has a row marker.
SELECT ringlet_cql('UPDATE conformance.t USING TTL 2000 SET a = 1 WHERE k = 2 AND c = 1');
SELECT ringlet_cql('INSERT INTO conformance.t (k, c, a) VALUES (2, 2, 1) USING TTL 2000');
SELECT ringlet_cql('UPDATE conformance.t USING TTL 4000 SET b = ''x'' WHERE k = 2 AND c IN (1, 2)');
UPDATE t SET l = '[1]' WHERE k = 2;
SELECT c, a, b, l FROM ttls WHERE k = 2;
SELECT (ttl + 500) / 1000 FROM t WHERE k = 2;

-- Static values keep their own expiry. A row's ttl extends it, and only a partition without rows shortens it.
INSERT INTO t(k, c, s, a, ttl) VALUES (3, 1, 1, 1, 3000), (4, NULL, 1, NULL, 0);
INSERT INTO t(k, c, a, ttl) VALUES (3, 2, 1, 1000);
UPDATE t SET s = 2 WHERE k = 3;
UPDATE t SET ttl = 2000 WHERE k = 3 AND c = 2;
SELECT c, s, a FROM ttls WHERE k = 3;
UPDATE t SET ttl = 6000 WHERE k = 3 AND c = 2;
UPDATE t SET ttl = 2000 WHERE k = 4;
SELECT k, c, s, a FROM ttls WHERE k IN (3, 4) ORDER BY k, c;
-- A static value that an UPDATE assigns lasts at least as long as the updated row.
INSERT INTO t(k, c, a, ttl) VALUES (3, 3, 1, 8000);
UPDATE t SET s = 3 WHERE k = 3 AND c = 3;
SELECT c, s, a FROM ttls WHERE k = 3 AND c = 3;

-- The table's default applies only to an INSERT.
INSERT INTO d(k, a, ttl) VALUES (1, 1, 0), (2, 1, 2000), (3, 1, NULL);
UPDATE d SET b = 1 WHERE k IN (1, 2, 3);
SELECT k, (ttl + 500) / 1000 FROM d WHERE k IN (1, 2, 3) ORDER BY k;

-- A shortened row disappears entirely, also from an index. A renewal that is rolled back has no effect.
BEGIN;
UPDATE t SET ttl = 1 WHERE k = 1 AND c = 4;
ROLLBACK;
UPDATE t SET ttl = 1 WHERE k = 1 AND c = 1;
.rows 2
SELECT c FROM t WHERE k = 1;
SELECT count(*) FROM t WHERE a = 11;

-- writetime takes a whole REAL. Values that are no whole numbers, and a writetime without effect, are refused.
INSERT INTO d(k, a, writetime) VALUES (4, 1, 1700000000000000.0);
SELECT writetime FROM d WHERE k = 4;
UPDATE d SET ttl = 1.5 WHERE k = 4;
UPDATE d SET writetime = 1700000000000001 WHERE k = 4;
UPDATE d SET a = 2, ttl = 60, writetime = 1700000000000001 WHERE k = 4;
UPDATE d SET a = 2, ringlet_row_image = x'00' WHERE k = 4;
