-- Materialized views. Tables a and b use the same keys throughout.
SELECT ringlet_cql('CREATE TABLE conformance.a (k int, c int, g int, v int, PRIMARY KEY (k, c))
  WITH CLUSTERING ORDER BY (c DESC)');
SELECT ringlet_cql('CREATE TABLE conformance.b (k int, c int, g int, v int, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.a_by_g
  AS SELECT * FROM conformance.a
  WHERE g IS NOT NULL AND k IS NOT NULL AND c IS NOT NULL
  PRIMARY KEY (g, c, k)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.b_by_g
  AS SELECT * FROM conformance.b
  WHERE g IS NOT NULL AND k IS NOT NULL AND c IS NOT NULL
  PRIMARY KEY (g, c, k)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.b_by_c
  AS SELECT k, c FROM conformance.b
  WHERE k IS NOT NULL AND c IS NOT NULL
  PRIMARY KEY (c, k)');
CREATE VIRTUAL TABLE a USING ringlet(conformance.a);
CREATE VIRTUAL TABLE b USING ringlet(conformance.b);
CREATE VIRTUAL TABLE a_by_g USING ringlet(conformance.a_by_g);
CREATE VIRTUAL TABLE b_by_g USING ringlet(conformance.b_by_g);
CREATE VIRTUAL TABLE b_by_c USING ringlet(conformance.b_by_c);

-- One batch updates the views of both tables. A view inherits the clustering order of its table.
SELECT ringlet_cql('BEGIN BATCH
  INSERT INTO conformance.a (k, c, g, v) VALUES (1, 1, 7, 11);
  INSERT INTO conformance.b (k, c, g, v) VALUES (1, 1, 7, 21);
  INSERT INTO conformance.a (k, c, g, v) VALUES (1, 2, 7, 12);
  INSERT INTO conformance.b (k, c, g, v) VALUES (1, 2, 7, 22);
  INSERT INTO conformance.a (k, c, v) VALUES (1, 3, 13);
  APPLY BATCH');
SELECT c, v FROM a_by_g WHERE g = 7;
SELECT c, v FROM b_by_g WHERE g = 7;
SELECT ringlet_cql('SELECT c FROM conformance.a_by_g WHERE g = 7 LIMIT 1');

-- A row moves with its other columns, in the views of its own table only.
BEGIN;
UPDATE a SET g = 8 WHERE k = 1 AND c = 1;
UPDATE b SET v = v + 100 WHERE k = 1 AND c = 1;
UPDATE a SET g = 8 WHERE k = 1 AND c = 3;
COMMIT;
SELECT g, c, v FROM a_by_g WHERE g IN (7, 8) ORDER BY g, c;
SELECT g, c, v FROM b_by_g WHERE g IN (7, 8) ORDER BY g, c;

-- Conditional writes update views only if they apply.
SELECT ringlet_cql('UPDATE conformance.a SET g = 7 WHERE k = 1 AND c = 1 IF g = 8');
SELECT ringlet_cql('UPDATE conformance.a SET g = 9 WHERE k = 1 AND c = 2 IF g = 8');
SELECT g, c, v FROM a_by_g WHERE g IN (7, 8, 9) ORDER BY g, c;

-- Deletions of a cell, a range and a partition remove rows from views.
SELECT ringlet_cql('BEGIN BATCH
  DELETE g FROM conformance.b WHERE k = 1 AND c = 2;
  DELETE FROM conformance.a WHERE k = 1 AND c < 3;
  APPLY BATCH');
SELECT 'a', c FROM a_by_g WHERE g IN (7, 8) UNION ALL SELECT 'b', c FROM b_by_g WHERE g IN (7, 8);
SELECT ringlet_cql('DELETE FROM conformance.a WHERE k = 1');
SELECT (SELECT count(*) FROM a_by_g WHERE g IN (7, 8)), (SELECT count(*) FROM b_by_c WHERE c IN (1, 2));

-- A column that the view does not select keeps a row alive.
SELECT ringlet_cql('UPDATE conformance.b SET v = 1 WHERE k = 2 AND c = 5');
SELECT k FROM b_by_c WHERE c = 5;
SELECT ringlet_cql('DELETE v FROM conformance.b WHERE k = 2 AND c = 5');
SELECT count(*) FROM b_by_c WHERE c = 5;

-- A write with an older timestamp does not move a row.
SELECT ringlet_cql('INSERT INTO conformance.a (k, c, g, v) VALUES (3, 1, 2, 31) USING TIMESTAMP 20');
SELECT ringlet_cql('UPDATE conformance.a USING TIMESTAMP 10 SET g = 1 WHERE k = 3 AND c = 1');
SELECT g, v FROM a_by_g WHERE g IN (1, 2);

-- A view cannot be written, and is truncated with its table.
.like
INSERT INTO a_by_g (g, c, k) VALUES (1, 1, 1);
SELECT ringlet_cql('TRUNCATE conformance.a') IS NOT NULL;
SELECT (SELECT count(*) FROM a_by_g WHERE g IN (1, 2)), (SELECT count(*) FROM b_by_g WHERE g = 7);

-- Multi-column relations compare values, whatever the clustering order. Existing rows are added in the background.
SELECT ringlet_cql('CREATE TABLE conformance.p (k int, c int, d int, PRIMARY KEY (k, c, d))
  WITH CLUSTERING ORDER BY (c ASC, d DESC)');
CREATE VIRTUAL TABLE p USING ringlet(conformance.p);
INSERT INTO p (k, c, d) VALUES (1, 1, 1), (1, 1, 2), (1, 2, 1);
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.p_range
  AS SELECT * FROM conformance.p
  WHERE k = blob_as_int(0x00000001) AND (c, d) > (1, 1) AND (c, d) <= (2, 2)
  PRIMARY KEY (k, d, c)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.p_in
  AS SELECT * FROM conformance.p
  WHERE k IS NOT NULL AND (c, d) IN ((1, 1), (2, 1 + 2))
  PRIMARY KEY (k, d, c)
  WITH CLUSTERING ORDER BY (d ASC, c ASC)');
INSERT INTO p (k, c, d) VALUES (1, 2, 2), (1, 2, 3), (1, 1, 3), (2, 1, 2);
.rows 4
SELECT row FROM ringlet_query('SELECT k, d, c FROM conformance.p_range');
.rows 2
SELECT row FROM ringlet_query('SELECT k, d, c FROM conformance.p_in');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.refused
  AS SELECT * FROM conformance.p
  WHERE k IS NOT NULL AND d IS NOT NULL AND c > 1 AND c > 2
  PRIMARY KEY (k, d, c)');

-- CONTAINS searches the elements of a frozen set and the values of a frozen map; CONTAINS KEY searches its keys.
SELECT ringlet_cql('CREATE TABLE conformance.f (k int, s frozen<set<int>>, m frozen<map<int, int>>, v int, PRIMARY KEY (k, s, m))');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.f_contains
  AS SELECT * FROM conformance.f
  WHERE k IS NOT NULL AND s CONTAINS 1 AND m CONTAINS 2 AND m CONTAINS KEY 3
  PRIMARY KEY (k, m, s)');
SELECT ringlet_cql('BEGIN BATCH
  INSERT INTO conformance.f (k, s, m, v) VALUES (1, {0, 1}, {0: 2, 3: 0}, 1);
  INSERT INTO conformance.f (k, s, m, v) VALUES (1, {2}, {3: 2}, 2);
  INSERT INTO conformance.f (k, s, m, v) VALUES (1, {1}, {2: 3, 3: 3}, 3);
  INSERT INTO conformance.f (k, s, m, v) VALUES (1, {1}, {1: 2, 2: 3}, 4);
  APPLY BATCH');
SELECT ringlet_cql('SELECT v FROM conformance.f_contains WHERE k = 1');
