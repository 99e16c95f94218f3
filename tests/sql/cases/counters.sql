-- Counters: what is added, not what is set (docs/reference/transactions.md).
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE pages USING ringlet(keyspace='lab', page TEXT, day INT, hits COUNTER, misses COUNTER, PRIMARY KEY (page, day));
INSERT INTO pages(page, day, hits) VALUES ('home', 1, 5), ('home', 2, 1);
INSERT INTO pages(page, day, hits) VALUES ('home', 1, 2);
SELECT * FROM pages WHERE page = 'home';
UPDATE pages SET hits = hits + 1 WHERE page = 'home' AND day = 1;
UPDATE pages SET hits = hits - 10, misses = coalesce(misses, 0) + 3 WHERE page = 'home' AND day = 1;
SELECT * FROM pages WHERE page = 'home';
UPDATE pages SET hits = hits + 1 WHERE page = 'home';
UPDATE pages SET hits = 100 WHERE page = 'home' AND day = 2;
SELECT day, hits, typeof(hits) FROM pages WHERE page = 'home';
-- a transaction sees what it has added
BEGIN;
UPDATE pages SET hits = hits + 1 WHERE page = 'home' AND day = 2;
UPDATE pages SET hits = hits + 1 WHERE page = 'home' AND day = 2;
INSERT INTO pages(page, day, hits) VALUES ('home', 2, 5), ('other', 1, 1);
SELECT day, hits FROM pages WHERE page = 'home';
COMMIT;
SELECT day, hits FROM pages WHERE page = 'home';
BEGIN;
UPDATE pages SET hits = hits + 1 WHERE page = 'home' AND day = 2;
SAVEPOINT one;
UPDATE pages SET hits = hits + 10 WHERE page = 'home' AND day = 2;
ROLLBACK TO one;
COMMIT;
SELECT day, hits FROM pages WHERE page = 'home' AND day = 2;
BEGIN;
UPDATE pages SET hits = hits + 1 WHERE page = 'home' AND day = 2;
ROLLBACK;
SELECT day, hits FROM pages WHERE page = 'home' AND day = 2;
-- SQL cannot delete a counter, so a later increment counts, and it leaves the row's key unchanged: expect 2.
CREATE TABLE keys AS SELECT ringlet_key AS key FROM pages WHERE page = 'other';
DELETE FROM pages WHERE page = 'other';
UPDATE pages SET hits = NULL WHERE page = 'other';
INSERT INTO pages(page, day, hits) VALUES ('other', 1, 1);
SELECT hits FROM pages WHERE page = 'other' AND +ringlet_key = (SELECT key FROM keys);
-- by another table
CREATE TABLE seen(page, day, times);
INSERT INTO seen VALUES ('home', 1, 10), ('home', 2, 20);
UPDATE pages SET hits = hits + times FROM seen WHERE pages.page = seen.page AND pages.day = seen.day;
SELECT day, hits FROM pages WHERE page = 'home';
UPDATE pages SET hits = hits - times FROM seen WHERE pages.page = seen.page AND pages.day = seen.day;
-- conditions and sums
SELECT day FROM pages WHERE page = 'home' AND hits > 0 AND hits < 5;
SELECT sum(hits), max(misses) FROM pages WHERE page = 'home';
-- the same counters in CQL
SELECT ringlet_cql('UPDATE lab.pages SET hits = hits + ? WHERE page = ? AND day = ?', 7, 'home', 2);
SELECT ringlet_cql('BEGIN COUNTER BATCH UPDATE lab.pages SET hits = hits + 1 WHERE page = ''home'' AND day = 2; UPDATE lab.pages SET hits = hits + 1 WHERE page = ''new'' AND day = 2; APPLY BATCH');
SELECT page, day, hits FROM pages WHERE page IN ('home', 'new');
-- what counters cannot do
CREATE VIRTUAL TABLE names USING ringlet(keyspace='lab', page TEXT PRIMARY KEY, name TEXT);
BEGIN;
UPDATE pages SET hits = hits + 1 WHERE page = 'home' AND day = 2;
INSERT INTO names VALUES ('home', 'x');
COMMIT;
SELECT day, hits FROM pages WHERE page = 'home' AND day = 2;
UPDATE pages SET hits = 1, ttl = 5 WHERE page = 'home' AND day = 1;
UPDATE pages SET day = 9 WHERE page = 'home' AND day = 1;
INSERT INTO pages(page, day) VALUES ('home', 3);
INSERT OR IGNORE INTO pages(page, day, hits) VALUES ('home', 3, 1);
INSERT OR REPLACE INTO pages(page, day, hits) VALUES ('home', 3, 1);
UPDATE pages SET hits = 'many' WHERE page = 'home' AND day = 1;
CREATE VIRTUAL TABLE mixed USING ringlet(keyspace='lab', k INT PRIMARY KEY, n COUNTER, v TEXT);
-- UPDATE changes a static counter once for each partition, and the last row wins. Each row of an INSERT adds.
CREATE VIRTUAL TABLE n USING ringlet(keyspace='lab', k INT, c INT, s COUNTER STATIC, t COUNTER STATIC, v COUNTER, PRIMARY KEY (k, c));
INSERT INTO n(k, c, s, t, v) VALUES (1, 1, 7, 1, 1), (1, 2, 3, 0, 1), (1, 3, 0, 0, 1), (2, 1, 20, 2, 1), (2, 2, 0, 0, 1);
UPDATE n SET s = s + 1, t = t + 100, v = v + 1 WHERE k IN (1, 2);
SELECT k, s, t, sum(v) FROM n WHERE k IN (1, 2) GROUP BY k;
UPDATE n SET s = 0 WHERE k = 1;
SELECT DISTINCT s FROM n WHERE k = 1;
BEGIN;
UPDATE n SET s = c * 10 WHERE k = 1;
UPDATE n SET s = s + 1 WHERE k = 1;
UPDATE n SET s = s + 1 WHERE k = 1;
COMMIT;
SELECT DISTINCT s FROM n WHERE k = 1;
UPDATE n SET s = s + x FROM (SELECT 5 AS x) WHERE k IN (1, 2);
SELECT k, s FROM n WHERE k IN (1, 2) GROUP BY k;
UPDATE n SET s = x + (c = 3) * (s - x) FROM (SELECT 5 AS x) WHERE k = 1;
SELECT DISTINCT s FROM n WHERE k = 1;
-- Assigning 0 to a NULL counter stores 0.
CREATE VIRTUAL TABLE pair USING ringlet(keyspace='lab', id INT PRIMARY KEY, a COUNTER, b COUNTER);
INSERT INTO pair(id, a) VALUES (1, 5);
UPDATE pair SET b = 0 WHERE id = 1;
SELECT a, quote(b) FROM pair WHERE id = 1;
