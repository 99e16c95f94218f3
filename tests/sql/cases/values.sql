-- Values keep their meaning on every backend. Where a query prints several digits, they come from a clustering column,
-- a filter and SQLite's own comparison, and must agree.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
-- Infinities are REALs, NaN is NULL, and a FLOAT4 is its shortest decimal form.
CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', p INT, k FLOAT4, f FLOAT4, d REAL, l LIST<DOUBLE>, PRIMARY KEY (p, k DESC));
SELECT ringlet_cql('CREATE INDEX ON lab.r (d) USING ''sai''');
INSERT INTO r SELECT 1, value, value, value, NULL FROM json_each('[0.1, 0.3, 1e-30, 3e38, 9e999, -9e999]');
SELECT ringlet_cql('INSERT INTO lab.r (p, k, f, d, l) VALUES (1, 7, NaN, NaN, [NaN, -Infinity, 1])');
SELECT ringlet_cql('INSERT INTO lab.r (p, k, d) VALUES (2, NaN, 1)');
CREATE TABLE operands(x);
INSERT INTO operands VALUES (0.1), (0.100000001), (0.099999999), (0.3), (1e-30), (3e38), (1e39), (9e999), (-9e999);
CREATE TEMP VIEW counts AS SELECT group_concat(
  (SELECT count(*) FROM r WHERE p = 1 AND f = x) || (SELECT sum(f = x) FROM r WHERE p = 1) || (SELECT count(*) FROM r WHERE p = 1 AND k = x) || '/' ||
  (SELECT count(*) FROM r WHERE p = 1 AND f > x) || (SELECT sum(f > x) FROM r WHERE p = 1) || (SELECT count(*) FROM r WHERE p = 1 AND d > x) ||
  (SELECT count(*) FROM r WHERE p = 1 AND k > x AND k <> 7), ' ') FROM operands;
SELECT * FROM counts;
SELECT k, f, d FROM r WHERE p = 1;
.compact
SELECT * FROM counts;
SELECT sum(d) = 9e999, max(f) = 9e999 FROM r WHERE p = 1 AND d > 0;
SELECT count(*) FROM r WHERE d > 1;
SELECT min(d) = -9e999, count(d), count(f), count(*) FROM r WHERE p = 1;
SELECT l, typeof(l ->> 0), l ->> 1 = -9e999 FROM r WHERE p = 1 AND d IS NULL;
SELECT row ->> 'd' = 9e999 FROM ringlet_query('SELECT d FROM lab.r WHERE p = 1 LIMIT 1');
SELECT min(row ->> 'f') = -9e999 FROM ringlet_scan('lab.r');
UPDATE r SET l = '[9e999]', d = 'Inf', f = '-9.0e+999' WHERE p = 1 AND k = 7;
SELECT l, d, f FROM r WHERE p = 1 AND k = 7;
-- SQLite compares 'Inf' as text, so Ringlet refuses it. It does not see an IN list for a column outside the key.
SELECT count(*) FROM r WHERE p = 1 AND k = 7 AND d = 'Inf';
SELECT count(*) FROM r WHERE p = 1 AND k = 7 AND f IN ('-Inf', '-Infinity');
SELECT count(*) FROM r WHERE p = 1 AND k > '-Infinity';
SELECT count(*) FROM r WHERE p = 1 AND k IN ('Inf', 7);
SELECT d = 9e999 FROM r WHERE p = 1 AND k = '7' AND d = '9e999';
SELECT k FROM r WHERE p = 2;
SELECT count(*) FROM r WHERE p = 2 AND k > 0;
INSERT INTO r(p, k, d) VALUES (1, 1, 'NaN');
INSERT INTO r(p, k) VALUES (1, 16777217);
INSERT INTO r(p, k) VALUES (1, 1e-50);
INSERT INTO r(p, k) VALUES (1, '1e39');
-- A time UUID compares with a time by its millisecond.
CREATE VIRTUAL TABLE m USING ringlet(keyspace='lab', p INT, id TIMEUUID, v TIMEUUID, at DATETIME, PRIMARY KEY (p, id DESC));
.lenient lab.m
DELETE FROM operands;
INSERT INTO operands VALUES ('1969-07-20 20:17'), ('2026-01-31 23:59:59.999'), ('2026-02-01'), ('2026-02-01 10:30');
INSERT INTO m SELECT 1, ringlet_timeuuid(x), ringlet_timeuuid(x), x FROM operands;
SELECT ringlet_timeuuid_time(id) FROM m WHERE p = 1;
DELETE FROM operands;
INSERT INTO operands VALUES ('2026-02-01'), ('2026-02'), ('2026'), ('2026-02-01 11'), ('2026-02-01T11:00+01:00'), (1769904000000),
  ('0001-01-01'), ('9999-12-31');
SELECT group_concat((SELECT count(*) FROM m WHERE p = 1 AND id < x) || (SELECT count(*) FROM m WHERE p = 1 AND v < x)
  || (SELECT sum(NOT id >= x || '') FROM m WHERE p = 1), ' ') FROM operands;
SELECT group_concat((SELECT count(*) FROM m WHERE p = 1 AND id > x) || (SELECT count(*) FROM m WHERE p = 1 AND v > x), ' ') FROM operands;
SELECT count(*) FROM m WHERE p = 1 AND id BETWEEN '2026-02-01' AND '2026-02-01';
SELECT sum(id >= ringlet_min_timeuuid(at) AND id <= ringlet_max_timeuuid(at)), sum(at = id) FROM m WHERE p = 1;
SELECT count(*) FROM m a, m b WHERE a.p = 1 AND b.p = 1 AND a.id < b.at;
SELECT count(*) FROM m a, m b WHERE a.p = 1 AND b.p = 1 AND b.at > a.id;
SELECT count(*) FROM m WHERE p = 1 AND id = '2026-02-01';
SELECT count(*) FROM m WHERE p = 1 AND v <> '2026-02-01';
SELECT count(*) FROM m WHERE p = 1 AND id < unixepoch('2026-02-01');
SELECT count(*) FROM m WHERE p = 1 AND id < '30 days ago';
-- A number whose unit is in doubt is refused. SQLite's own comparison cannot fail, and gets the likely unit.
SELECT ringlet_min_timeuuid('20260201103000');
SELECT ringlet_min_timeuuid(202602011030);
CREATE VIRTUAL TABLE w USING ringlet(keyspace='lab', p INT, at DATETIME, ts TIMESTAMP, day DATE, t TIME, l LIST<TIMESTAMP>,
  u UUID, b BLOB, n NUMERIC, PRIMARY KEY (p, at));
.lenient lab.w
INSERT INTO w(p, at) VALUES (1, unixepoch('2026-02-01'));
INSERT INTO w(p, at) VALUES (1, 1769904000000000);
INSERT INTO w(p, at, ts) VALUES (1, 0, julianday('2026-02-01 12:00'));
INSERT INTO w(p, at, day) VALUES (1, 0, '1769904000');
INSERT INTO w(p, at, t) VALUES (1, 0, 3600);
INSERT INTO w(p, at, l) VALUES (1, 0, json_array(1769904000));
INSERT INTO w(p, at, ts, day, n) VALUES (1, 1769904000000, '2026-02-01 00:00:00.000500', '2026-02-01', 5);
SELECT count(*) FROM w WHERE p = 1 AND at > unixepoch('2026-03-01');
SELECT count(*) FROM w WHERE p = 1 AND ts = unixepoch('2026-02-01');
SELECT count(*) FROM w WHERE p = 1 AND at >= '2026';
SELECT count(*) FROM w WHERE p = 1 AND ts >= '2026' AND day < '2027' AND ts = '2026-02-01 00:00:00.000500';
SELECT ts = unixepoch('2026-02-01'), ts < julianday('2026-02-02'), day > unixepoch('2026-01-31'), day < '2026' FROM w WHERE p = 1;
-- The bound of a range must be of the column's type.
DELETE FROM w WHERE p = 1 AND at < 'last week';
DELETE FROM w WHERE p = 1 AND day < '31/01/2026';
DELETE FROM w WHERE p = 1 AND u > '';
DELETE FROM w WHERE p = 1 AND n < '1,5';
DELETE FROM w WHERE p = 1 AND b > 5;
DELETE FROM w WHERE p = 1 AND at < '2026-9';
DELETE FROM w WHERE p = 1 AND day < '2026-25-01';
DELETE FROM w WHERE p = 1 AND writetime < datetime('now', '-30 days');
DELETE FROM w WHERE p = 1 AND n > 0 AND ttl > 0 AND ringlet_writetime > unixepoch() * 1000;
DELETE FROM w WHERE p = 1 AND ttl < unixepoch();
UPDATE w SET n = 1, writetime = unixepoch() WHERE p = 1;
SELECT count(*) FROM w WHERE p = 1 AND writetime BETWEEN '5' AND (unixepoch() + 60) * 1e6;
SELECT 'ffffffff-0000-1000-8000-00000000000a' < '00000000-0000-4000-8000-00000000000b' COLLATE ringlet_timeuuid;
SELECT count(*) FROM w WHERE p = 1 AND n < 1e300 AND day <= '2026-02-31';
SELECT count(*) FROM w WHERE p = 1 AND (n LIKE 'abc%' OR u = 'abc');
SELECT count(*) FROM w WHERE p = 1 AND n LIKE 'abc%';
-- NUMERIC keeps integers, or refuses them.
SELECT n / 2, typeof(n) FROM w WHERE p = 1;
UPDATE w SET n = 9007199254740993 WHERE p = 1;
