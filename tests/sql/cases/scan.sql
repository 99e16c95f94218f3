-- ringlet_scan: a whole table by parts of the ring; what is aggregated there comes once a part
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
SELECT ringlet_cql('CREATE TABLE lab."Events" (device text, day int, at int, kind int, PRIMARY KEY ((device, day), at))');
CREATE VIRTUAL TABLE events USING ringlet(lab."Events");
SELECT ringlet_batch('unlogged');
WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 3000)
  INSERT INTO events SELECT 'd' || (i % 300), i % 2, i, i % 5 FROM n;
SELECT count(*), sum(row ->> 'n'), min(row ->> 'first'), max(row ->> 'last') FROM ringlet_scan('lab."Events"', 'count(*) AS n, min(at) AS first, max(at) AS last');
SELECT sum(row ->> 'n') FROM ringlet_scan('lab."Events"', 'count(*) AS n', 'kind = 3');
SELECT count(*), count(DISTINCT row ->> 'at'), sum(row ->> 'at'), max(done) > 0.9 FROM ringlet_scan('lab."Events"') WHERE jobs = 3;
SELECT count(*) FROM (SELECT 1 FROM ringlet_scan('lab."Events"', 'at') LIMIT 7);
SELECT count(*) FROM ringlet_scan('lab."Events"', 'at', 'at = 17') WHERE rows_per_second = 1000000 AND bytes_per_second = 1000000;
-- several tables, by SQL's means
SELECT count(*) FROM (VALUES ('lab."Events"'), ('lab."Events"')) AS t, ringlet_scan(t.column1, 'at', 'kind = 1');
-- SQLite plans the operands of an OR without the function's arguments
SELECT count(*) FROM ringlet_scan('lab."Events"', 'at', 'kind = 1') WHERE row < '{' OR row > '{';
SELECT count(*) FROM ringlet_query('SELECT at FROM lab."Events" LIMIT 3') WHERE row = '' OR rowid = 2;
-- what cannot be
SELECT * FROM ringlet_query;
SELECT * FROM ringlet_scan;
SELECT * FROM ringlet_scan('lab.none');
SELECT * FROM ringlet_scan('lab."Events"', 'nothing');
SELECT * FROM ringlet_scan('lab."Events"', '*', 'kind');
SELECT * FROM ringlet_scan('lab."Events"') WHERE jobs = 65;
SELECT * FROM ringlet_scan('lab."Events"') WHERE rows_per_second = -1;
CREATE VIEW v AS SELECT * FROM ringlet_scan('lab."Events"');
.like
SELECT * FROM v;
-- A scan is refused if it would miss the open transaction's writes, but not if those are to another table.
CREATE VIRTUAL TABLE written USING ringlet(keyspace='lab', k INT PRIMARY KEY);
SELECT ringlet_batch('logged');
BEGIN;
INSERT INTO written VALUES (1);
SELECT count(*) FROM ringlet_scan('lab.written');
SELECT count(*) > 0 FROM ringlet_scan('lab."Events"');
COMMIT;
SELECT count(*) FROM ringlet_scan('lab.written');
-- SQLite tests the arguments after the 16th again
SELECT count(*) FROM ringlet_query('SELECT at FROM lab."Events" WHERE kind IN (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?) LIMIT 3 ALLOW FILTERING', 1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17);
SELECT json_array_length(ringlet_cql('SELECT at FROM lab."Events" WHERE kind IN (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?) LIMIT 3 ALLOW FILTERING', 1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17));
SELECT count(*) FROM ringlet_query('SELECT at FROM lab."Events" WHERE kind IN (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?) LIMIT 3 ALLOW FILTERING', 1,2,3,4,5,6,7,8,9,10,11,12,13,14,15) WHERE row > '';
WITH q AS MATERIALIZED (SELECT row FROM ringlet_query('SELECT at FROM lab."Events" WHERE kind IN (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?) LIMIT 3 ALLOW FILTERING', 1,2,3,4,5,6,7,8,9,10,11,12,13,14,15)) SELECT count(*) FROM q WHERE row > '';
-- a running scan keeps its session
.like
SELECT ringlet_close() FROM ringlet_query('SELECT at FROM lab."Events"');
.like
SELECT ringlet_close() FROM ringlet_scan('lab."Events"');
