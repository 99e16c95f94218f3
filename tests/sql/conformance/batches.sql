-- Batches and SQL transactions over tables with the same keys. Table c has other column types and a descending order.
SELECT ringlet_cql('CREATE TABLE conformance.a (k int, c int, s int STATIC, v int, l list<int>, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE TABLE conformance.b (k int, c int, s int STATIC, v int, l list<int>, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE TABLE conformance.c (k int, c int, v double, PRIMARY KEY (k, c))
  WITH CLUSTERING ORDER BY (c DESC)');
CREATE VIRTUAL TABLE a USING ringlet(conformance.a);
CREATE VIRTUAL TABLE b USING ringlet(conformance.b);
CREATE VIRTUAL TABLE c USING ringlet(conformance.c);

-- A logged batch writes each row to its own table.
SELECT ringlet_cql('BEGIN BATCH
  INSERT INTO conformance.a (k, c, s, v) VALUES (1, 1, 100, 11);
  INSERT INTO conformance.b (k, c, s, v) VALUES (1, 1, 200, 21);
  INSERT INTO conformance.c (k, c, v) VALUES (1, 1, 3.5);
  INSERT INTO conformance.a (k, c, v, l) VALUES (1, 2, 12, [1, 2]);
  INSERT INTO conformance.b (k, c, v, l) VALUES (1, 2, 22, [3, 4]);
  INSERT INTO conformance.c (k, c, v) VALUES (1, 2, 4.5);
  APPLY BATCH');
SELECT c, s, v, l FROM a WHERE k = 1;
SELECT c, s, v, l FROM b WHERE k = 1;
SELECT c, v FROM c WHERE k = 1;

-- List operations that read first use the list of their own table.
SELECT ringlet_cql('BEGIN BATCH
  UPDATE conformance.a SET l[0] = 5 WHERE k = 1 AND c = 2;
  UPDATE conformance.b SET l = l - [4] WHERE k = 1 AND c = 2;
  APPLY BATCH');
SELECT a.l, b.l FROM a JOIN b USING (k, c) WHERE a.k = 1 AND a.c = 2;

-- A deletion wins against a write of the same batch, but only in its own table.
SELECT ringlet_cql('BEGIN UNLOGGED BATCH
  DELETE FROM conformance.a WHERE k = 1;
  INSERT INTO conformance.a (k, c, v) VALUES (1, 3, 13);
  DELETE FROM conformance.b WHERE k = 1 AND c < 2;
  INSERT INTO conformance.b (k, c, v) VALUES (1, 3, 23);
  UPDATE conformance.c SET v = 5.5 WHERE k = 1 AND c = 1;
  APPLY BATCH');
SELECT count(*) FROM a WHERE k = 1;
SELECT c, s, v FROM b WHERE k = 1;
SELECT c, v FROM c WHERE k = 1;

-- A batch with an invalid statement writes nothing.
.like
SELECT ringlet_cql('BEGIN BATCH
  INSERT INTO conformance.a (k, c, v) VALUES (2, 1, 1);
  INSERT INTO conformance.b (k, c, v) VALUES (2, null, 1);
  APPLY BATCH');
SELECT count(*) FROM a WHERE k = 2;

-- A transaction reads its own writes, table by table, and other connections do not see them.
INSERT INTO a (k, c, v) VALUES (3, 1, 100);
INSERT INTO b (k, c, v) VALUES (3, 1, 5000);
BEGIN;
UPDATE a SET v = v - 30 WHERE k = 3 AND c = 1;
UPDATE b SET v = v + 30 WHERE k = 3 AND c = 1;
SELECT a.v, b.v, (SELECT count(*) FROM c WHERE k = 3) FROM a JOIN b USING (k, c) WHERE a.k = 3;
.connect other
SELECT a.v, b.v FROM a JOIN b USING (k, c) WHERE a.k = 3;
.connect main
COMMIT;
.connect other
SELECT a.v, b.v FROM a JOIN b USING (k, c) WHERE a.k = 3;
.connect main

-- Savepoints and ROLLBACK undo the writes to every table.
BEGIN;
DELETE FROM a WHERE k = 3 AND c = 1;
SAVEPOINT s;
UPDATE b SET v = 0 WHERE k = 3 AND c = 1;
INSERT INTO a (k, c, v) VALUES (3, 2, 1);
ROLLBACK TO s;
UPDATE b SET v = v + 1 WHERE k = 3 AND c = 1;
COMMIT;
BEGIN;
INSERT INTO a (k, c, v) VALUES (3, 1, 1);
DELETE FROM b WHERE k = 3 AND c = 1;
ROLLBACK;
SELECT (SELECT count(*) FROM a WHERE k = 3), v FROM b WHERE k = 3;
