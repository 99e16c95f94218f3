-- Lightweight transactions. Tables a and b use the same keys throughout.
SELECT ringlet_cql('CREATE TABLE conformance.a (k int, c int, s int STATIC, v int, w set<int>, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE TABLE conformance.b (k int, c int, s int STATIC, v int, w set<int>, PRIMARY KEY (k, c))');
CREATE VIRTUAL TABLE a USING ringlet(conformance.a);
CREATE VIRTUAL TABLE b USING ringlet(conformance.b);

-- IF NOT EXISTS applies once per table.
SELECT ringlet_cql('INSERT INTO conformance.a (k, c, v) VALUES (1, 1, 10) IF NOT EXISTS');
SELECT ringlet_cql('INSERT INTO conformance.a (k, c, v) VALUES (1, 1, 11) IF NOT EXISTS');
SELECT ringlet_cql('UPDATE conformance.b SET v = 0 WHERE k = 1 AND c = 1 IF EXISTS');
SELECT ringlet_cql('INSERT INTO conformance.b (k, c, v) VALUES (1, 1, 20) IF NOT EXISTS');

-- A condition sees the row of its own table.
SELECT ringlet_cql('UPDATE conformance.a SET v = 12 WHERE k = 1 AND c = 1 IF v = 20');
SELECT ringlet_cql('UPDATE conformance.b SET v = 21 WHERE k = 1 AND c = 1 IF v = 20');
SELECT ringlet_cql('UPDATE conformance.a SET v = 12 WHERE k = 1 AND c = 1 IF v > 9 AND v <= 10 AND w = null');
SELECT ringlet_cql('UPDATE conformance.a SET w = w + {7} WHERE k = 1 AND c = 1 IF v IN (11, 12)');
SELECT ringlet_cql('UPDATE conformance.a SET v = 0 WHERE k = 1 AND c = 1 IF w != {7}');
SELECT a.v, a.w, b.v, b.w FROM a JOIN b USING (k, c) WHERE a.k = 1;

-- The columns of a missing row are null.
SELECT ringlet_cql('UPDATE conformance.a SET v = 1 WHERE k = 2 AND c = 1 IF v = 0');
SELECT ringlet_cql('UPDATE conformance.a SET v = 1 WHERE k = 2 AND c = 1 IF v = null');

-- Conditions see unconditional writes and deletions, and the reverse.
SELECT ringlet_cql('UPDATE conformance.a SET v = 2 WHERE k = 2 AND c = 1');
SELECT ringlet_cql('DELETE FROM conformance.a WHERE k = 2 AND c = 1 IF v = 1');
SELECT ringlet_cql('DELETE FROM conformance.a WHERE k = 2 AND c = 1 IF v = 2');
SELECT ringlet_cql('DELETE FROM conformance.a WHERE k = 2 AND c = 1 IF EXISTS');
SELECT ringlet_cql('INSERT INTO conformance.a (k, c, v) VALUES (2, 1, 3) IF NOT EXISTS');
SELECT ringlet_cql('DELETE FROM conformance.a WHERE k = 2 AND c >= 0');
SELECT ringlet_cql('UPDATE conformance.a SET v = 4 WHERE k = 2 AND c = 1 IF EXISTS');
SELECT count(*) FROM a WHERE k = 2;

-- A conditional batch applies all of its statements or none.
SELECT ringlet_cql('UPDATE conformance.a SET s = 1 WHERE k = 3 IF s = null');
SELECT ringlet_cql('BEGIN BATCH
  UPDATE conformance.a SET s = 2 WHERE k = 3 IF s = 1;
  INSERT INTO conformance.a (k, c, v) VALUES (3, 1, 1) IF NOT EXISTS;
  INSERT INTO conformance.a (k, c, v) VALUES (3, 2, 2);
  APPLY BATCH');
SELECT ringlet_cql('BEGIN BATCH
  UPDATE conformance.a SET s = 3 WHERE k = 3 IF s = 2;
  INSERT INTO conformance.a (k, c, v) VALUES (3, 2, 9) IF NOT EXISTS;
  INSERT INTO conformance.a (k, c, v) VALUES (3, 3, 9);
  APPLY BATCH') ->> '$[0]."[applied]"';
SELECT c, s, v FROM a WHERE k = 3;

-- It cannot span tables, even with equal keys.
.like
SELECT ringlet_cql('BEGIN BATCH
  UPDATE conformance.a SET v = 0 WHERE k = 1 AND c = 1 IF v = 12;
  UPDATE conformance.b SET v = 0 WHERE k = 1 AND c = 1;
  APPLY BATCH');
SELECT a.v, b.v FROM a JOIN b USING (k, c) WHERE a.k = 1;

-- INSERT OR IGNORE and INSERT OR FAIL are the conditional writes of SQL.
INSERT OR IGNORE INTO a (k, c, v) VALUES (4, 1, 1);
INSERT OR IGNORE INTO a (k, c, v) VALUES (4, 1, 2);
INSERT OR IGNORE INTO b (k, c, v) VALUES (4, 1, 3);
.like
INSERT OR FAIL INTO b (k, c, v) VALUES (4, 1, 4);
SELECT a.v, b.v FROM a JOIN b USING (k, c) WHERE a.k = 4;
BEGIN;
INSERT OR IGNORE INTO a (k, c, v) VALUES (5, 1, 1);
INSERT OR IGNORE INTO b (k, c, v) VALUES (5, 1, 2);
INSERT OR IGNORE INTO a (k, c, v) VALUES (5, 1, 3);
COMMIT;
SELECT a.v, b.v FROM a JOIN b USING (k, c) WHERE a.k = 5;
