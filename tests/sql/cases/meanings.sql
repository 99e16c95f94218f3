-- A comparison has the same result in every position, or fails.
SELECT ringlet_allow_filtering(1);
CREATE VIRTUAL TABLE p USING ringlet(user UUID PRIMARY KEY, at DATETIME, n INT);
CREATE TABLE users(id UUID, seen TEXT, n INT);
INSERT INTO p VALUES ('A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A12', '2026-11-23T10:00Z', 1);
INSERT INTO users SELECT * FROM p;
SELECT count(*) FROM users WHERE id NOT IN (SELECT user FROM p) OR seen NOT IN (SELECT at FROM p);
SELECT count(*) FROM p WHERE NOT EXISTS (SELECT 1 FROM users WHERE id = user);
UPDATE users SET id = upper(id), seen = '2026-11-23T10:00Z';
DELETE FROM users WHERE id NOT IN (SELECT user FROM p);
DELETE FROM users WHERE seen NOT IN (SELECT at FROM p);
DELETE FROM users WHERE id NOT IN (SELECT DISTINCT user FROM p);
DELETE FROM users WHERE id NOT IN (SELECT user AS x FROM p);
DELETE FROM users WHERE id NOT IN (SELECT * FROM (SELECT user FROM p));
WITH known AS (SELECT user FROM p) DELETE FROM users WHERE id NOT IN known;
CREATE VIEW known AS SELECT user FROM p;
DELETE FROM users WHERE id NOT IN known;
CREATE TABLE days(lo TEXT, hi TEXT);
INSERT INTO days VALUES ('2026-11-23 10:00', '2026-11-24');
SELECT count(*) FROM days, p WHERE lo <= at AND hi > at;
SELECT count(*) FROM days, p WHERE NOT lo < at;
DELETE FROM users WHERE (n, id) NOT IN (SELECT n, user FROM p);
DELETE FROM users AS u WHERE NOT u.id IN (SELECT x FROM (SELECT user AS x FROM p));
DELETE FROM users WHERE id IN (SELECT id FROM users EXCEPT SELECT user FROM p);
DELETE FROM users WHERE seen > (SELECT max(at) FROM p);
DELETE FROM p WHERE NOT EXISTS (SELECT 1 FROM main.users WHERE users.id = p.user);
DELETE FROM p WHERE NOT EXISTS (SELECT 1 FROM users WHERE id = user);
WITH u AS (SELECT id FROM users) SELECT count(u.id) FROM p LEFT JOIN u ON u.id = p.user;
CREATE VIEW orphans AS SELECT * FROM users WHERE id NOT IN (SELECT user FROM p);
SELECT count(*) FROM orphans;
-- These compare by type.
DELETE FROM users WHERE id COLLATE ringlet_uuid NOT IN (SELECT user FROM p);
DELETE FROM users WHERE NOT EXISTS (SELECT 1 FROM p WHERE users.id = p.user);
DELETE FROM p WHERE NOT EXISTS (SELECT 1 FROM users WHERE p.user = users.id);
DELETE FROM p WHERE at NOT IN (SELECT seen FROM users);
CREATE TABLE collated(id TEXT COLLATE ringlet_uuid, folded TEXT COLLATE NOCASE);
INSERT INTO collated SELECT id, id FROM users;
DELETE FROM collated WHERE id NOT IN (SELECT user FROM p) OR folded NOT IN (SELECT user FROM p);
SELECT (SELECT count(*) FROM users), (SELECT count(*) FROM p), (SELECT count(*) FROM collated);
-- No collation applies to a BLOB.
UPDATE users SET id = x'a0eebc999c0b4ef8bb6d6bb9bd380a12';
DELETE FROM p WHERE user NOT IN (SELECT id FROM users);
DELETE FROM p WHERE user NOT IN (SELECT hex(id) COLLATE ringlet_uuid FROM users);
SELECT count(*) FROM p;
-- A DATETIME ignores further digits.
UPDATE users SET seen = '2026-11-23 10:00:00.000001';
DELETE FROM users WHERE seen NOT IN (SELECT at FROM p);
-- A table of CQL is checked too, and so is the last of many rows.
SELECT ringlet_cql('CREATE TABLE c (k int PRIMARY KEY, at timestamp, m map<text, int>, l list<int>)');
CREATE VIRTUAL TABLE c USING ringlet(public.c);
INSERT INTO c VALUES (1, '2026-11-23 10:00', '{"a": 1}', '[5]');
CREATE TABLE times AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300) SELECT at FROM n, c;
INSERT INTO times VALUES ('2026-11-23 10:00');
DELETE FROM times WHERE at NOT IN (SELECT at FROM c WHERE k = 1);
SELECT ringlet_cql('CREATE TABLE lenient (k int PRIMARY KEY, at timestamp)');
CREATE VIRTUAL TABLE lenient USING ringlet(k INT PRIMARY KEY, at DATETIME, table='lenient');
INSERT INTO lenient VALUES (1, '2026-11-23 10:00');
CREATE TABLE copied AS SELECT at FROM lenient;
SELECT at FROM copied WHERE at IN (SELECT at FROM lenient);
-- A subscript is no alias.
SELECT m['a'] FROM c WHERE k = 1;
SELECT c.l[0] FROM c WHERE k = 1;
SELECT x ['a'] FROM (SELECT m AS x FROM c WHERE k = 1);
SELECT m ->> 'a', [m] [my map], l AS [0], '[''a'']' FROM c WHERE k = 1;
-- A hidden column hides no outer one.
CREATE TABLE s(k INT, ttl INT, writetime INT);
INSERT INTO s VALUES (1, 60, 5);
SELECT count(*) FROM s WHERE EXISTS (SELECT 1 FROM c WHERE c.k = s.k AND ttl > 0);
UPDATE s SET k = (SELECT writetime FROM c WHERE k = 1);
SELECT (SELECT (SELECT ttl FROM c WHERE k = 1)) FROM (SELECT 7 AS ttl);
SELECT (SELECT s.ttl FROM c WHERE k = 1), (SELECT c.ttl FROM c WHERE k = 1), (SELECT ringlet_ttl FROM c WHERE k = 1) FROM s;
SELECT x, y FROM s, (SELECT ttl AS x FROM c WHERE k = 1) JOIN (SELECT ttl AS y FROM c WHERE k = 1);
SELECT (SELECT ttl FROM c WHERE k = 1 AND allow_filtering = 1) FROM p WHERE allow_filtering = 1;
-- An empty clustering value is NULL, and so in no range.
SELECT ringlet_cql('CREATE TABLE up (k int, c int, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE TABLE down (k int, c timestamp, PRIMARY KEY (k, c)) WITH CLUSTERING ORDER BY (c DESC)');
SELECT ringlet_cql('INSERT INTO up (k, c) VALUES (1, blobAsInt(0x))'), ringlet_cql('INSERT INTO down (k, c) VALUES (1, '''')');
CREATE VIRTUAL TABLE up USING ringlet(public.up);
CREATE VIRTUAL TABLE down USING ringlet(public.down);
INSERT INTO up VALUES (1, -2147483648);
INSERT INTO down VALUES (1, '1900-01-01');
SELECT c FROM up WHERE k = 1 AND c < 5;
SELECT c FROM up WHERE k = 1 AND c BETWEEN -1e30 AND 1e30;
SELECT c FROM down WHERE k = 1 AND c <= '2020-01-01';
DELETE FROM up WHERE k = 1 AND c < 5;
SELECT c FROM up WHERE k = 1;
-- The cursors of a feed sort in the order of its events.
CREATE VIRTUAL TABLE fed USING ringlet(id INT PRIMARY KEY, with='cdc = true');
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 150) INSERT OR REPLACE INTO fed SELECT i FROM n;
CREATE TABLE cursors AS SELECT cursor FROM ringlet_changes('fed');
SELECT count(*), sum(a.cursor < b.cursor), sum(a.cursor < b.cursor COLLATE NOCASE) FROM cursors a JOIN cursors b ON b.rowid = a.rowid + 1;
-- An imported keyspace takes no ordinary table, which would vanish.
SELECT ringlet_import('public');
CREATE TABLE public.notes(id INT);
ANALYZE;
SELECT ringlet_cql('CREATE TABLE later (k int PRIMARY KEY)');
SELECT ringlet_import('public');
CREATE TABLE public.notes AS SELECT 1;
INSERT INTO public.later VALUES (1);
SELECT count(DISTINCT t.name) FROM public.sqlite_master t, ringlet_definition(t.name, 'public');
