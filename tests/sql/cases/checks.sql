-- CHECK in SQL definitions, and the constraints of CQL in SQL statements.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', CHECK (0 < k AND length(Code) BETWEEN 1 AND 2), k INTEGER PRIMARY KEY,
  n INTEGER DEFAULT -1 CONSTRAINT "in stock" CHECK (n >= 0), code TEXT, r REAL CHECK (NOT r < 0), CHECK (n >= 0));
INSERT INTO t VALUES (1, 50, '😀😀', -0.0), (2, 10, NULL, NULL);
INSERT INTO t(k) VALUES (3);
INSERT INTO t(k, n) VALUES (3, 1), (0, 1);
INSERT OR REPLACE INTO t VALUES (1, 1, 'abc', 1);
INSERT OR IGNORE INTO t(k, n) VALUES (3, -1), (4, 4);
INSERT OR IGNORE INTO t(k, n, r) VALUES (3, -1, 'warm');
INSERT OR FAIL INTO t(k, n) VALUES (5, 5), (6, -6);
UPDATE t SET n = n - 30 WHERE k IN (1, 2);
UPDATE OR IGNORE t SET n = n - 30 WHERE k IN (1, 2);
UPDATE t SET k = -1 WHERE k = 1;
UPDATE t SET n = NULL, code = 'a' WHERE k = 4;
UPDATE t SET n = nullif(n, 5) WHERE k = 5;
BEGIN;
UPDATE t SET n = 0 WHERE k = 2;
UPDATE OR ROLLBACK t SET r = -1e-300 WHERE k = 2;
COMMIT;
SELECT k, n, code FROM t WHERE allow_filtering = 1 ORDER BY k;
-- The schema holds the checks, so they bind the attach form and CQL.
CREATE VIRTUAL TABLE a USING ringlet(lab.t);
UPDATE a SET n = -1 WHERE k = 1;
SELECT ringlet_cql('UPDATE lab.t SET n = -1 WHERE k = 1');
-- A row that violates a later constraint can still be changed in its other columns.
SELECT ringlet_cql('ALTER TABLE lab.t ALTER n CHECK n > 15');
UPDATE t SET n = n + 1 WHERE k = 2;
UPDATE t SET code = 'b' WHERE k = 2;
SELECT ringlet_cql('ALTER TABLE lab.t ALTER n CHECK NOT NULL');
UPDATE a SET n = NULL WHERE k = 2;
UPDATE OR REPLACE a SET n = NULL WHERE k = 2;
SELECT * FROM t WHERE k = 2;
SELECT ringlet_cql('ALTER TABLE lab.t ADD later int NOT NULL');
INSERT INTO t(k) VALUES (7);
-- These are the columns that Django generates for PositiveIntegerField and JSONField, and a CheckConstraint.
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', "id" integer NOT NULL PRIMARY KEY, "n" integer unsigned NULL CHECK ("n" >= 0),
  "j" text NULL CHECK ((JSON_VALID("j") OR "j" IS NULL)), "s" varchar(5) NULL, "m" text CHECK (m REGEXP '@.' AND NOT (m = '')),
  CONSTRAINT "known" CHECK ("s" IN ('a.b', 'it''s', '')));
INSERT INTO d VALUES (1, 0, '{"a": [1]}', 'it''s', 'a@bc'), (2, NULL, 5, '', NULL);
INSERT INTO d(id, n) VALUES (3, -1);
INSERT INTO d(id, j) VALUES (3, '{a: 1}');
INSERT INTO d(id, s) VALUES (3, 'axb');
INSERT INTO d(id, s) VALUES (3, 'a.b' || char(10));
INSERT INTO d(id, m) VALUES (3, 'a@');
-- The stricter of two bounds applies, and IN may list integers and booleans.
CREATE VIRTUAL TABLE b USING ringlet(keyspace='lab', k INT PRIMARY KEY, n integer unsigned CHECK (n >= 0), CONSTRAINT adult CHECK (n >= 18),
  r REAL CHECK (r >= 0 AND r > -0.0 AND r > 0 AND r NOT IN (1.5, 2)), i INTEGER CHECK (i IN (61, -2, 0)),
  flag BOOLEAN CHECK (flag IN (0, 1)), bit INT CHECK (bit >= 0 AND bit IN (TRUE, false)), s TEXT CHECK (length(s) < 5 AND length(s) = 2));
INSERT INTO b VALUES (1, 18, 0.5, -2, 0, 0, 'ab'), (2, 19, 1, 61, 1, 1, NULL);
UPDATE b SET n = 17 WHERE k = 1;
UPDATE b SET r = 0 WHERE k = 1;
UPDATE b SET r = 2 WHERE k = 1;
UPDATE b SET i = -1 WHERE k = 1;
UPDATE b SET i = 62 WHERE k = 1;
UPDATE b SET flag = 2 WHERE k = 1;
UPDATE b SET bit = 2 WHERE k = 1;
UPDATE b SET s = 'a' WHERE k = 1;
-- An UPDATE that keeps the key does not test it.
SELECT ringlet_cql('ALTER TABLE lab.b ALTER k CHECK k > 1');
UPDATE b SET i = 0 WHERE k = 1;
SELECT * FROM b WHERE k = 1;
-- Storing NULL keeps the scale of a key, also over cassandra://.
CREATE VIRTUAL TABLE scaled USING ringlet(keyspace='lab', p INT, c DECIMAL, v INT CHECK (v > 0), PRIMARY KEY (p, c));
INSERT INTO scaled VALUES (1, '1.50', 1);
UPDATE scaled SET v = NULL WHERE p = 1;
SELECT * FROM scaled WHERE p = 1;
-- A check may be dropped, but must not vanish because the table is replaced.
SELECT ringlet_cql('ALTER TABLE lab.scaled ALTER v DROP CHECK');
INSERT INTO scaled VALUES (1, 1, 0);
SELECT ringlet_cql('DROP TABLE lab.scaled');
SELECT ringlet_cql('CREATE TABLE lab.scaled (p int, c decimal, v int, PRIMARY KEY (p, c))');
.reopen
INSERT INTO scaled VALUES (1, 1, 0);
-- A second definition must have the same checks, in any order and either syntax.
CREATE VIRTUAL TABLE s USING ringlet(keyspace='lab', p INT, c DATE CHECK (c > '2000-01-01'), v INT STATIC CHECK v < 9 AND v > 0, PRIMARY KEY (p, c));
INSERT INTO s VALUES (1, NULL, 9);
INSERT INTO s VALUES (1, '1999-12-31', 1);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', table='s', p INT, c DATE CHECK (c > '2000-01-01'), v INT STATIC CHECK (v > 0), PRIMARY KEY (p, c));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', table='s', p INT, c DATE CHECK (c > '2000-01-01'), v INT STATIC, PRIMARY KEY (p, c));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', table='s', p INT CHECK (p > 0), c DATE, v INT STATIC, PRIMARY KEY (p, c));
CREATE VIRTUAL TABLE s2 USING ringlet(keyspace='lab', table='s', p INT, c DATE, v INT STATIC, PRIMARY KEY (p, c), CHECK (v > 0 AND 9 > v AND c > '2000-01-01'));
-- Whatever would not keep SQLite's meaning is refused.
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (s <> "k"));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (k > 1 + 1));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (k > 0 AND f > 0 OR f IS NULL));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (NOT (f > 0 OR f IS NULL)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (f IS NOT NULL));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (k > 0.5));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (f > 0.100000001));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (length(s) < '5'));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (length(k) < 5));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (s > 'a'));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (k IN (1, 65)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, b BOOL, CHECK (f IN (0, 1)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, b BOOL, CHECK (b IN (1)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, b BOOL, CHECK (NOT (b IN (0, 1) AND k > 0)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, b BOOL, CHECK (k NOT IN (1, NULL)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (k = 0 AND k > 1));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', k INT PRIMARY KEY, f FLOAT, s TEXT, CHECK (x > 0));
