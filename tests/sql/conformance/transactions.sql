-- Serializable transactions. Tables a, b and plain use the same keys throughout.
SELECT ringlet_cql('CREATE TABLE conformance.a (k int PRIMARY KEY, v int) WITH transactional_mode = ''full''');
SELECT ringlet_cql('CREATE TABLE conformance.b (k int PRIMARY KEY, v int) WITH transactional_mode = ''full''');
SELECT ringlet_cql('CREATE TABLE conformance.plain (k int PRIMARY KEY, v int)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.b_by_v
  AS SELECT * FROM conformance.b
  WHERE v IS NOT NULL AND k IS NOT NULL
  PRIMARY KEY (v, k)');
CREATE VIRTUAL TABLE a USING ringlet(conformance.a);
CREATE VIRTUAL TABLE b USING ringlet(conformance.b);
CREATE VIRTUAL TABLE plain USING ringlet(conformance.plain);
CREATE VIRTUAL TABLE b_by_v USING ringlet(conformance.b_by_v);
SELECT ringlet_cql('BEGIN BATCH
  INSERT INTO conformance.a (k, v) VALUES (1, 100);
  INSERT INTO conformance.b (k, v) VALUES (1, 5000);
  APPLY BATCH');

-- BEGIN TRANSACTION reads each table as it was before the transaction.
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT v FROM conformance.a WHERE k = 1);
  LET y = (SELECT v FROM conformance.b WHERE k = 1);
  SELECT x.v, y.v;
  IF x.v >= 30 THEN
  UPDATE conformance.a SET v = v - 30 WHERE k = 1;
  UPDATE conformance.b SET v = v + 30 WHERE k = 1;
  END IF
  COMMIT TRANSACTION');
SELECT a.v, b.v FROM a JOIN b USING (k) WHERE a.k = 1;

-- A false condition writes nothing.
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT v FROM conformance.a WHERE k = 1);
  SELECT x.v;
  IF x.v >= 1000 THEN
  UPDATE conformance.a SET v = 0 WHERE k = 1;
  DELETE FROM conformance.b WHERE k = 1;
  END IF
  COMMIT TRANSACTION');

-- Two rows exchange their values, and the view follows.
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT v FROM conformance.a WHERE k = 1);
  LET y = (SELECT v FROM conformance.b WHERE k = 1);
  SELECT x.v, y.v;
  UPDATE conformance.a SET v = y.v WHERE k = 1;
  UPDATE conformance.b SET v = x.v WHERE k = 1;
  COMMIT TRANSACTION');
SELECT a.v, b.v FROM a JOIN b USING (k) WHERE a.k = 1;
.rows 1
SELECT v FROM b_by_v WHERE v IN (70, 5000, 5030);

-- A row that exists in one table is missing from the other.
INSERT INTO a (k, v) VALUES (2, 1);
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT v FROM conformance.a WHERE k = 2);
  LET y = (SELECT v FROM conformance.b WHERE k = 2);
  SELECT x.v, y.v;
  IF x IS NOT NULL AND y IS NULL THEN
  DELETE FROM conformance.a WHERE k = 2;
  INSERT INTO conformance.b (k, v) VALUES (2, x.v);
  END IF
  COMMIT TRANSACTION');
SELECT (SELECT count(*) FROM a WHERE k = 2), v FROM b WHERE k = 2;

-- An SQL transaction commits to transactional and other tables together.
BEGIN;
UPDATE a SET v = v - 30 WHERE k = 1;
UPDATE b SET v = v + 30 WHERE k = 1;
INSERT INTO plain (k, v) VALUES (1, 30);
SELECT a.v, b.v, plain.v FROM a JOIN b USING (k) JOIN plain USING (k) WHERE a.k = 1;
COMMIT;
SELECT a.v, b.v, plain.v FROM a JOIN b USING (k) JOIN plain USING (k) WHERE a.k = 1;

-- A concurrent write to the same key of another table is no conflict.
BEGIN;
UPDATE a SET v = v + 1 WHERE k = 1;
.memory other
SELECT ringlet_cql('UPDATE conformance.b SET v = 200 WHERE k = 1');
.connect main
COMMIT;
SELECT a.v, b.v FROM a JOIN b USING (k) WHERE a.k = 1;

-- A concurrent write to a row that was read aborts the whole transaction.
BEGIN;
UPDATE a SET v = (SELECT v FROM b WHERE k = 1) WHERE k = 1;
UPDATE plain SET v = 0 WHERE k = 1;
.connect other
SELECT ringlet_cql('UPDATE conformance.b SET v = 300 WHERE k = 1');
.connect main
.like
COMMIT;
SELECT a.v, b.v, plain.v FROM a JOIN b USING (k) JOIN plain USING (k) WHERE a.k = 1;

-- So does the concurrent insertion of a row that was found missing.
BEGIN;
INSERT INTO a (k, v) SELECT 3, count(*) FROM b WHERE k = 3;
.connect other
SELECT ringlet_cql('INSERT INTO conformance.b (k, v) VALUES (3, 1) IF NOT EXISTS');
.connect main
.like
COMMIT;
SELECT count(*) FROM a WHERE k = 3;

-- A reversed read returns the rows in descending order, with their static values.
SELECT ringlet_cql('CREATE TABLE conformance.log (k int, c int, s int STATIC, v int, PRIMARY KEY (k, c))
  WITH transactional_mode = ''full''');
CREATE VIRTUAL TABLE log USING ringlet(conformance.log);
INSERT INTO log (k, c, s, v) VALUES (1, 1, 7, 10), (1, 2, 7, 20), (1, 3, 7, 30), (1, 4, 7, 40);
DELETE FROM log WHERE k = 1 AND c = 4;
BEGIN;
SELECT c, s, v FROM log WHERE k = 1 ORDER BY c DESC;
SELECT c FROM log WHERE k = 2 ORDER BY c DESC;
INSERT INTO log (k, c, v) VALUES (1, 0, 0);
SELECT c FROM log WHERE k = 1 AND c IN (0, 1, 3) ORDER BY c DESC;
COMMIT;
SELECT c FROM log WHERE k = 1 AND consistency = 'SERIAL' ORDER BY c DESC LIMIT 2;
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT c, s FROM conformance.log WHERE k = 1 ORDER BY c DESC LIMIT 1);
  SELECT x.c, x.s;
  COMMIT TRANSACTION');
SELECT ringlet_cql('BEGIN TRANSACTION
  SELECT c FROM conformance.log WHERE k = 1 AND c < 3 ORDER BY c DESC LIMIT 2;
  COMMIT TRANSACTION');
