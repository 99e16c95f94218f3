-- Write timestamps (docs/reference/cql.md). 4102444800000000 is in the year 2100.
SELECT ringlet_cql('CREATE TABLE conformance.t (k int, c int, s int STATIC, a int, b int, m map<int, int>, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE TABLE conformance.x (k int, c int, s int STATIC, a int, b int, m map<int, int>, PRIMARY KEY (k, c)) WITH transactional_mode = ''full''');
SELECT ringlet_cql('CREATE TABLE conformance.y (k int, c int, s int STATIC, a int, b int, m map<int, int>, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE TABLE conformance.u (k int PRIMARY KEY, a int, b int)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.u_by_a AS SELECT * FROM conformance.u
  WHERE a IS NOT NULL AND k IS NOT NULL PRIMARY KEY (a, k)');
CREATE VIRTUAL TABLE t USING ringlet(conformance.t);
CREATE VIRTUAL TABLE x USING ringlet(conformance.x);
CREATE VIRTUAL TABLE u USING ringlet(conformance.u);
CREATE VIRTUAL TABLE u_by_a USING ringlet(conformance.u_by_a);

-- A conditional write replaces a future cell, and its other cells stay in the present.
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 4102444800000000 SET s = 1, a = 1 WHERE k = 1 AND c = 1');
SELECT ringlet_cql('UPDATE conformance.t SET a = 2, b = 2 WHERE k = 1 AND c = 1 IF a = 1');
SELECT ringlet_cql('UPDATE conformance.t SET b = 3 WHERE k = 1 AND c = 1');
SELECT ringlet_cql('SELECT a, b, writetime(a) AS w FROM conformance.t WHERE k = 1');

-- A future static cell does not spread to a row.
SELECT ringlet_cql('INSERT INTO conformance.t (k, c, a) VALUES (1, 2, 1) IF NOT EXISTS');
SELECT ringlet_cql('DELETE FROM conformance.t WHERE k = 1 AND c = 2');
SELECT ringlet_cql('UPDATE conformance.t SET s = 2 WHERE k = 1 IF s = 1');
SELECT c, s FROM t WHERE k = 1;

-- Elements are raised one by one, and a replaced collection loses all of them.
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 4102444800000000 SET m[1] = 1 WHERE k = 2 AND c = 1');
SELECT ringlet_cql('UPDATE conformance.t SET m[1] = 2, m[2] = 2 WHERE k = 2 AND c = 1 IF EXISTS');
SELECT ringlet_cql('UPDATE conformance.t SET m[2] = 3 WHERE k = 2 AND c = 1');
SELECT json_extract(m, '$.1'), json_extract(m, '$.2') FROM t WHERE k = 2;
SELECT ringlet_cql('UPDATE conformance.t SET m = {3: 3} WHERE k = 2 AND c = 1 IF EXISTS');
SELECT json_extract(m, '$.1'), json_extract(m, '$.3') FROM t WHERE k = 2;

-- A conditional insert is visible above future row, range and partition tombstones.
SELECT ringlet_cql('DELETE FROM conformance.t USING TIMESTAMP 4102444800000000 WHERE k = 3 AND c = 1');
SELECT ringlet_cql('INSERT INTO conformance.t (k, c) VALUES (3, 1) IF NOT EXISTS');
SELECT ringlet_cql('DELETE FROM conformance.t USING TIMESTAMP 4102444800000000 WHERE k = 4 AND c > 0');
SELECT ringlet_cql('INSERT INTO conformance.t (k, c) VALUES (4, 1) IF NOT EXISTS');
SELECT ringlet_cql('DELETE FROM conformance.t USING TIMESTAMP 4102444800000000 WHERE k = 5');
SELECT ringlet_cql('INSERT INTO conformance.t (k, c) VALUES (5, 1) IF NOT EXISTS');
SELECT count(*) FROM t WHERE k IN (3, 4, 5);

-- A conditional deletion removes future rows that its condition does not name.
SELECT ringlet_cql('INSERT INTO conformance.t (k, c, a) VALUES (6, 5, 1) USING TIMESTAMP 4102444800000000');
SELECT ringlet_cql('INSERT INTO conformance.t (k, c, a) VALUES (6, 1, 1)');
SELECT ringlet_cql('BEGIN BATCH
  UPDATE conformance.t SET a = 2 WHERE k = 6 AND c = 1 IF a = 1;
  DELETE FROM conformance.t WHERE k = 6 AND c > 2;
  INSERT INTO conformance.t (k, c, a) VALUES (6, 7, 7);
  APPLY BATCH');
SELECT ringlet_cql('UPDATE conformance.t SET a = 3 WHERE k = 6 AND c = 1');
SELECT c, a FROM t WHERE k = 6;
SELECT ringlet_cql('DELETE FROM conformance.t WHERE k = 6 AND c = 7 IF EXISTS');
SELECT c FROM t WHERE k = 6;

-- A write that cannot win is refused whole.
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 9223372036854775807 SET a = 1 WHERE k = 7 AND c = 1');
.like
SELECT ringlet_cql('UPDATE conformance.t SET a = 2, b = 2 WHERE k = 7 AND c = 1 IF EXISTS');
SELECT a, b FROM t WHERE k = 7;

-- Views and indexes follow.
SELECT ringlet_cql('CREATE INDEX u_b ON conformance.u (b)');
SELECT ringlet_cql('INSERT INTO conformance.u (k, a, b) VALUES (1, 1, 1) USING TIMESTAMP 4102444800000000');
SELECT ringlet_cql('UPDATE conformance.u SET a = 2, b = 2 WHERE k = 1 IF EXISTS');
.rows 1
SELECT k, b FROM u_by_a WHERE a = 2;
.rows 0
SELECT k FROM u_by_a WHERE a = 1;
SELECT ringlet_cql('SELECT k FROM conformance.u WHERE b = 2');

-- INSERT OR IGNORE is a conditional write.
SELECT ringlet_cql('DELETE FROM conformance.u USING TIMESTAMP 4102444800000000 WHERE k IN (2, 3, 4)');
INSERT OR IGNORE INTO u (k, a) VALUES (2, 2);
INSERT OR IGNORE INTO u (k, a) VALUES (3, 3), (4, 4);
SELECT count(*) FROM u WHERE k IN (2, 3, 4);

-- A transactional table ignores the timestamps of CQL, and refuses those of SQL.
SELECT ringlet_cql('INSERT INTO conformance.x (k, c, a) VALUES (1, 1, 1) USING TIMESTAMP 4102444800000000');
SELECT writetime < 4102444800000000 FROM x WHERE k = 1;
SELECT ringlet_cql('UPDATE conformance.x USING TIMESTAMP 1 SET a = 2 WHERE k = 1 AND c = 1');
SELECT a FROM x WHERE k = 1;
INSERT INTO x (k, c, a, writetime) VALUES (1, 1, 3, 1);
SELECT a FROM x WHERE k = 1;

-- A transaction sees its own write although another connection wrote later, and its commit wins.
BEGIN;
INSERT INTO x (k, c, a) VALUES (3, 1, 10);
.memory other
SELECT ringlet_cql('INSERT INTO conformance.x (k, c, a) VALUES (3, 1, 20)');
.connect main
UPDATE x SET a = a + 1 WHERE k = 3 AND c = 1;
COMMIT;
SELECT a FROM x WHERE k = 3;

-- All writes of a transaction apply over future data, also those to rows that it has not read.
SELECT ringlet_cql('INSERT INTO conformance.y (k, c, a, b) VALUES (1, 1, 100, 1) USING TIMESTAMP 4102444800000000');
SELECT ringlet_cql('INSERT INTO conformance.y (k, c, a, b) VALUES (2, 1, 100, 1) USING TIMESTAMP 4102444800000000');
SELECT ringlet_cql('INSERT INTO conformance.y (k, c, a, b) VALUES (3, 1, 100, 1) USING TIMESTAMP 4102444800000000');
SELECT ringlet_cql('INSERT INTO conformance.y (k, c, a, b) VALUES (4, 1, 100, 1) USING TIMESTAMP 4102444800000000');
SELECT ringlet_cql('ALTER TABLE conformance.y WITH transactional_mode = ''full''');
CREATE VIRTUAL TABLE y USING ringlet(conformance.y);
SELECT ringlet_cql('BEGIN TRANSACTION
  UPDATE conformance.y SET a = 70 WHERE k = 1 AND c = 1;
  UPDATE conformance.y SET a = 130 WHERE k = 1 AND c = 2;
  DELETE FROM conformance.y WHERE k = 2;
  COMMIT TRANSACTION');
SELECT c, a, writetime < 4102444800000000 FROM y WHERE k = 1;
SELECT count(*) FROM y WHERE k = 2;
SELECT ringlet_cql('UPDATE conformance.y SET a = 5 WHERE k = 3 AND c = 1');
BEGIN;
UPDATE y SET a = a + 1 WHERE k = 4 AND c = 1;
UPDATE y SET a = a + 1 WHERE k = 4 AND c = 1;
INSERT INTO u (k, a) VALUES (1, 9);
COMMIT;
SELECT a FROM y WHERE k IN (3, 4) ORDER BY k;
SELECT a FROM u WHERE k = 1;
