-- NOT NULL, DEFAULT and ON CONFLICT ABORT.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p INTEGER, c INTEGER DEFAULT -1, mustHave REAL NOT NULL,
  both TEXT NOT NULL DEFAULT 'it''s', level INTEGER DEFAULT (100), PRIMARY KEY (p, c));
INSERT INTO t(p, mustHave) VALUES (1, 1.5);
-- Only an omitted column takes its default, however the statement is spelled.
INSERT INTO t VALUES (1, 1, 2, NULL, 1);
WITH one AS (SELECT 1) INSERT INTO main."T" AS x (p, c, mustHave, [Level]) SELECT 1, 1, 2, NULL FROM one RETURNING level;
INSERT INTO t VALUES (1, 2, 3, '', '');
INSERT INTO t VALUES (1, 3, 4, 'lost', 1), (1, 4, NULL, 'x', 1);
INSERT INTO t VALUES (1, 4, '', 'x', 1);
INSERT OR REPLACE INTO t(p, c) VALUES (1, 1);
.changes
INSERT OR IGNORE INTO t VALUES (1, 4, NULL, 'x', 1), (1, 5, 5, 'kept', 1);
SELECT * FROM t WHERE p = 1;
-- UPDATE uses a default only for OR REPLACE of a NOT NULL column.
UPDATE t SET mustHave = NULL WHERE p = 1;
UPDATE t SET both = NULL FROM (SELECT 1) WHERE p = 1;
UPDATE t SET c = 9, both = NULL WHERE p = 1 AND c = 5;
.changes
UPDATE OR IGNORE t SET mustHave = nullif(c, 2) WHERE p = 1;
UPDATE OR REPLACE t SET both = NULL, level = NULL WHERE p = 1 AND c = 5;
SELECT * FROM t WHERE p = 1;
-- An INSERT over an existing row does not take the defaults again.
INSERT INTO t(p, c, mustHave) VALUES (1, 5, 6);
SELECT * FROM t WHERE p = 1 AND c = 5;
-- CQL is not bound, and SQL sees and can update what it wrote.
SELECT ringlet_cql('INSERT INTO lab.t (p, c) VALUES (2, 1)');
.reopen
UPDATE t SET level = 7 FROM (SELECT 1) WHERE p = 2;
SELECT * FROM t WHERE p = 2 AND mustHave IS NULL;
-- Constants and the current time.
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', id INTEGER PRIMARY KEY, a REAL DEFAULT -1.5e-3, b BLOB DEFAULT x'41',
  c BOOLEAN DEFAULT TRUE, d TEXT DEFAULT 0x10, e TEXT DEFAULT NULL, f SET<TEXT> DEFAULT '["a"]', g REAL DEFAULT +.5,
  at DATETIME DEFAULT CURRENT_TIMESTAMP, day DATE DEFAULT CURRENT_DATE, clock TEXT DEFAULT CURRENT_TIME);
INSERT INTO d(id) VALUES (1);
SELECT a, hex(b), c, d, e, f, g, at = day || ' ' || clock, unixepoch() - unixepoch(at) BETWEEN 0 AND 600 FROM d WHERE id = 1;
-- ON CONFLICT ABORT.
CREATE VIRTUAL TABLE u USING ringlet(keyspace='lab', userId INTEGER PRIMARY KEY ON CONFLICT ABORT, v TEXT, w TEXT);
INSERT INTO u VALUES (1, 'first', 'w');
INSERT INTO u VALUES (1, 'second', 'w');
INSERT INTO u VALUES (2, 'lost', NULL), (1, 'third', NULL);
INSERT INTO u VALUES (2, 'lost', NULL), (2, 'twice', NULL);
INSERT INTO u(userId, writetime) VALUES (2, 5);
BEGIN;
INSERT INTO u VALUES (3, 'kept', NULL);
INSERT INTO u VALUES (4, 'lost', NULL), (3, 'again', NULL);
DELETE FROM u WHERE userId = 1;
INSERT INTO u VALUES (1, 'new', 'w');
COMMIT;
UPDATE u SET userId = 3 WHERE userId = 1;
INSERT OR IGNORE INTO u VALUES (3, 'ignored', NULL);
SELECT * FROM u WHERE userId IN (1, 2, 3, 4) ORDER BY 1;
INSERT OR REPLACE INTO u VALUES (1, 'replaced', NULL);
SELECT * FROM u WHERE userId = 1;
