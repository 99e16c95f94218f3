-- An INSERT writes exactly the columns that it names.
SELECT ringlet_last_write_wins(0);
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE u USING ringlet(keyspace='lab', id INTEGER PRIMARY KEY, name TEXT, city TEXT, tags SET<TEXT>, allow_filtering=1);
INSERT INTO u SELECT value, 'Ann', 'Bern', '["a"]' FROM json_each('[1, 2, 3, 4, 5, 6]');
INSERT INTO u VALUES (1, 'Bob', NULL, NULL);
INSERT INTO u(id, name) VALUES (2, NULL);
INSERT INTO main."U" AS x ("CITY", [id]) SELECT NULL, 3;
WITH replace(a) AS (SELECT replace('4', 'x', 'y')) INSERT INTO u(id, tags) SELECT a, NULL FROM replace;
/* INSERT INTO u(id, city) */ INSERT INTO u(id, name) VALUES (5, 'Cy'), (6, NULL), (5, NULL), (6, 'Di');
SELECT * FROM u ORDER BY id;
-- A column that another client has added survives.
.connect other
SELECT ringlet_cql('ALTER TABLE lab.u ADD phone text');
SELECT ringlet_cql('UPDATE lab.u SET phone = ''555'' WHERE id = 1');
.connect main
INSERT INTO u(id, name, city, tags) VALUES (1, NULL, NULL, NULL);
SELECT ringlet_cql('SELECT name, phone FROM lab.u WHERE id = 1');
-- OR ABORT refuses a duplicate, and the next INSERT does not.
BEGIN;
INSERT OR ABORT INTO u(id, name) VALUES (7, 'new'), (2, 'duplicate');
INSERT INTO u(id, name) VALUES (2, 'upsert');
INSERT OR ABORT INTO u(id, name) VALUES (2, 'duplicate');
COMMIT;
SELECT id, name FROM u WHERE id IN (2, 7);
-- A default fills only a new row.
CREATE VIRTUAL TABLE c USING ringlet(keyspace='lab', p INT, id INT, name TEXT, plan TEXT DEFAULT 'free',
  tags SET<TEXT> DEFAULT '["new"]', PRIMARY KEY (p, id));
INSERT INTO c VALUES (1, 1, 'a', 'pro', NULL), (1, 2, 'b', NULL, '["x"]'), (1, 3, 'c', 'pro', NULL), (1, 4, 'd', 'pro', NULL);
DELETE FROM c WHERE p = 1 AND id = 3;
INSERT INTO c(p, id, name) VALUES (1, 1, 'A'), (1, 2, 'B'), (1, 3, 'C'), (1, 5, 'E'), (1, 5, 'F');
REPLACE INTO c(p, id, name) VALUES (1, 4, 'D');
SELECT * FROM c WHERE p = 1;
-- The transaction's own writes count, and a failed statement leaves nothing.
BEGIN;
DELETE FROM c WHERE p = 1 AND id = 1;
INSERT INTO c VALUES (1, 6, 'g', 'pro', NULL);
INSERT INTO c(p, id, name) VALUES (1, 7, 'h'), (1, 1, 'again'), (1, 6, 'G');
INSERT INTO c(p, id, name) VALUES (1, 8, 'i'), (1, 9, 'j'), (1, 10, 'k'), (1, 'x', 'l');
SELECT * FROM c WHERE p = 1 AND id NOT BETWEEN 2 AND 5;
COMMIT;
SELECT * FROM c WHERE p = 1 AND id NOT BETWEEN 2 AND 5;
-- Rows under a deleted range or partition are new.
SELECT ringlet_cql('DELETE FROM lab.c WHERE p = 1 AND id < 3');
INSERT INTO c(p, id) VALUES (1, 2);
SELECT * FROM c WHERE p = 1 AND id < 3;
SELECT ringlet_cql('DELETE FROM lab.c WHERE p = 1');
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) INSERT INTO c(p, id) SELECT 1, i FROM n;
SELECT plan, tags, count(*) FROM c WHERE p = 1 GROUP BY 1, 2;
-- A static column takes its default while the partition has no static value.
CREATE VIRTUAL TABLE s USING ringlet(keyspace='lab', p INT, c INT, owner TEXT STATIC DEFAULT 'nobody', v INT, PRIMARY KEY (p, c));
INSERT INTO s(p, c) VALUES (1, 1);
SELECT * FROM s WHERE p = 1;
INSERT INTO s(p, owner) VALUES (1, 'Ann');
INSERT INTO s(p, c) VALUES (1, 2);
INSERT INTO s VALUES (1, NULL, NULL, NULL);
SELECT * FROM s WHERE p = 1;
INSERT INTO s(p, owner) VALUES (1, NULL);
SELECT * FROM s WHERE p = 1;
-- Each trigger has its own columns.
CREATE TABLE source(id INTEGER PRIMARY KEY, name, plan);
CREATE TRIGGER added AFTER INSERT ON source BEGIN INSERT INTO c(p, id, name, plan) VALUES (2, new.id, new.name, new.plan); END;
CREATE TRIGGER removed AFTER DELETE ON source BEGIN INSERT INTO c(p, id, tags) VALUES (2, old.id, '["gone"]'); END;
CREATE TRIGGER renamed AFTER UPDATE ON source BEGIN INSERT INTO c(p, id, name) VALUES (2, new.id, new.name); END;
INSERT INTO source VALUES (1, 'a', NULL);
INSERT INTO source VALUES (2, 'b', 'pro');
INSERT INTO source VALUES (3, 'c', 'pro');
DELETE FROM source WHERE id = 2;
UPDATE source SET name = NULL WHERE id = 3;
SELECT * FROM c WHERE p = 2;
INSERT OR ABORT INTO source VALUES (2, 'b', NULL);
CREATE TRIGGER cleared AFTER UPDATE OF plan ON source BEGIN INSERT INTO u(id, city) VALUES (new.id + 2, new.plan); END;
CREATE TRIGGER touched AFTER UPDATE OF id, name ON source BEGIN INSERT INTO u(id) VALUES (new.id + 2); END;
UPDATE source SET plan = NULL WHERE id = 3;
SELECT city FROM u WHERE id = 5;
-- If two INSERTs fit a row and the result depends on which one it is, the statement fails.
CREATE TABLE twice(id, city);
CREATE TRIGGER both AFTER INSERT ON twice BEGIN
  INSERT INTO u(id, name) VALUES (new.id, 'x'); INSERT INTO u(id, name, city) VALUES (new.id + 100, 'y', new.city); END;
INSERT INTO twice VALUES (10, NULL);
INSERT INTO twice VALUES (2, 'Rome');
SELECT id, name, city FROM u WHERE id IN (2, 10, 102, 110) ORDER BY id;
-- RETURNING shows what is stored, or fails.
CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', id INT PRIMARY KEY, n INT, x REAL, u UUID, tags SET<TEXT>);
INSERT INTO r VALUES (1, 5, 0.5, '0f8fad5b-d9cb-469f-a165-70867728950e', '["a", "b"]') RETURNING *;
INSERT INTO r(id, n) VALUES (2, NULL) RETURNING *;
INSERT INTO r(id, n) VALUES (1, 6) RETURNING id, n;
INSERT INTO r(id, n) VALUES (1, 7) RETURNING x;
INSERT INTO r(id, n) VALUES (3, '5') RETURNING n;
INSERT INTO r(id, u) VALUES (3, '0F8FAD5BD9CB469FA16570867728950E') RETURNING u;
INSERT INTO r(id, tags) VALUES (3, '[]') RETURNING tags;
INSERT INTO r(id) VALUES (3) RETURNING writetime;
INSERT INTO r(id, ttl) VALUES (3, 0) RETURNING ttl;
INSERT INTO r(id) VALUES (1) RETURNING id * 2, 'x';
SELECT id, n FROM r WHERE id IN (1, 2, 3) ORDER BY id;
-- A key loses no digit.
CREATE VIRTUAL TABLE k USING ringlet(keyspace='lab', ms DATETIME, us DATETIME(6), f FLOAT4, t FROZEN<TUPLE<INT, TIMESTAMP>>,
  PRIMARY KEY (ms, us, f, t));
INSERT INTO k VALUES ('2026-12-01 10:00:00.123000', '2026-12-01 10:00:00.123456000', 0.1, '[1, "2026-12-01 10:00:00.123"]');
INSERT INTO k VALUES ('2026-12-01 10:00:00.123001', '2026-12-01', 0, '[1, null]');
INSERT OR IGNORE INTO k VALUES ('2026-12-01', '2026-12-01 10:00:00.1234567', 0, '[1, null]');
INSERT INTO k VALUES ('2026-12-01', '2026-12-01', 0.100000001, '[1, null]');
INSERT INTO k VALUES ('2026-12-01', '2026-12-01', 0, '[1, "2026-12-01 10:00:00.1234"]');
UPDATE k SET ms = '2026-12-01 10:00:00.1239' WHERE ms = '2026-12-01 10:00:00.123';
SELECT count(*) FROM k WHERE allow_filtering = 1;
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', x REAL PRIMARY KEY);
INSERT INTO d VALUES (9007199254740992), (1e18), ('1.1e18'), ('0.1');
INSERT INTO d VALUES (9007199254740993);
INSERT INTO d VALUES ('9007199254740993');
