-- Ranges, IN, OR and joins on indexed columns need neither the partition key nor allow_filtering.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', id INT PRIMARY KEY, score INT, x DOUBLE, name TEXT, note TEXT);
CREATE VIRTUAL TABLE copies USING ringlet(keyspace='lab', id INT PRIMARY KEY);
SELECT ringlet_cql('CREATE INDEX by_' || column1 || ' ON lab.r (' || column1 || ')') FROM (VALUES ('score'), ('x'), ('name'));
INSERT INTO r WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99) SELECT i, i, (i - 50) / 2.0, 'n' || i, 'note' FROM n;
SELECT ringlet_cql('INSERT INTO lab.r (id, x, name) VALUES (100, -0.0, ''05'')');
.plan
SELECT id FROM r WHERE score BETWEEN 10 AND 12 AND x < 0 AND note = 'note';
SELECT id FROM r WHERE score BETWEEN 10 AND 12 AND x < 0 AND note = 'note' ORDER BY id;
SELECT id FROM r WHERE score > 96.5 AND score > 3 ORDER BY id;
SELECT id FROM r WHERE score > 5 AND score < 5;
.plan
SELECT id FROM r WHERE score IN (3, 5.0, '7', 8.5, NULL);
SELECT id FROM r WHERE score IN (3, 5.0, '7', 8.5, NULL) ORDER BY id;
.plan
SELECT id FROM r WHERE score < 2 OR name = 'n1' OR x >= 24.5;
SELECT id FROM r WHERE score < 2 OR name = 'n1' OR x >= 24.5 ORDER BY id;
-- 0.0 and -0.0 are equal in SQL.
SELECT id FROM r WHERE x = 0 ORDER BY id;
SELECT id FROM r WHERE x IN (0, 0.5) ORDER BY id;
SELECT id FROM r WHERE x >= 0 AND x < 1 ORDER BY id;
SELECT id FROM r WHERE x > -1 AND x < 0 ORDER BY id;
SELECT id FROM r WHERE name >= 'n98' ORDER BY id;
-- The joined column has numeric affinity, so the text '05' would equal its 5: expect a refusal.
CREATE TABLE wanted(n INT);
INSERT INTO wanted VALUES (5), (NULL);
SELECT id FROM r WHERE name IN (SELECT n FROM wanted);
.plan
SELECT id FROM wanted JOIN r ON score BETWEEN n AND n + 1;
SELECT id FROM wanted JOIN r ON score BETWEEN n AND n + 1 ORDER BY id;
-- A transaction sees its own writes.
BEGIN;
INSERT INTO copies SELECT id FROM wanted JOIN r ON score < n;
SELECT count(*) FROM r WHERE score < 5;
UPDATE r SET score = 1000 WHERE score < 2;
SELECT id FROM r WHERE score > 98 ORDER BY id;
DELETE FROM r WHERE score >= 3;
COMMIT;
SELECT id, score FROM r WHERE score >= 0;
-- Known partitions are preferred to an index, and a transactional table needs them inside BEGIN.
CREATE VIRTUAL TABLE visits USING ringlet(keyspace='lab', visitor INT, n INT, cart INT, PRIMARY KEY (visitor, n));
CREATE VIRTUAL TABLE items USING ringlet(keyspace='lab', cart INT, item INT, active INT, PRIMARY KEY (cart, item));
CREATE VIRTUAL TABLE accounts USING ringlet(keyspace='lab', id INT PRIMARY KEY, active INT, with='transactional_mode = ''full''');
SELECT ringlet_cql('CREATE INDEX ON lab.' || column1 || ' (active)') FROM (VALUES ('items'), ('accounts'));
INSERT INTO accounts VALUES (5, 1), (6, 1);
.plan
SELECT item FROM visits v JOIN items i ON i.cart = v.cart WHERE visitor = 1 AND active = 1;
.plan
SELECT item FROM items WHERE (cart = 1 AND active = 1) OR (cart = 2 AND active = 1);
BEGIN;
SELECT id FROM wanted JOIN accounts ON id = n WHERE active > 0;
COMMIT;
SELECT id FROM accounts WHERE active > 0 ORDER BY id;
-- A comparison that SQLite does not describe exactly is left to SQLite.
INSERT INTO r(id, name) VALUES (200, '5');
SELECT id FROM r WHERE name = CAST(5 AS INTEGER) ORDER BY id;
SELECT id FROM r WHERE name IN (SELECT 'N2' COLLATE NOCASE FROM wanted);
