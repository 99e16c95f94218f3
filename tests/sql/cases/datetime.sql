-- DATETIME: a timestamp in SQLite's format, which compares alike as a key, as a filter and in SQLite.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p INT, ts DATETIME, v DATETIME, PRIMARY KEY (p, ts DESC));
.lenient lab.t
CREATE TABLE forms(x);
INSERT INTO forms VALUES ('2026-12-01'), ('2026-12-01 10:00:00.123000'), ('2026-12-01T11:30+01:00'),
  ('1969-12-31 23:59:59.9990'), (1796169600000);
INSERT INTO t SELECT 1, x, x FROM forms;
.reopen
SELECT ts, v, date(ts), strftime('%H:%M:%f', v) FROM t WHERE p = 1;
SELECT ringlet_cql('SELECT ts FROM lab.t WHERE p = 1 LIMIT 1');
-- Each operand selects the same rows in all three ways.
CREATE TABLE operands(x);
INSERT INTO operands VALUES ('2026-12-01 10:00:00.123'), ('2026-12-01 10:00:00.123999'), ('2026-12-01T05:00:00.1234-05:00'),
  ('2026-12-01'), ('2026-12-01 10:30Z'), ('2026-12'), ('2026-11-31'), ('2026-12-01 10'), ('2026-12-01 24:00:01');
SELECT '=', group_concat((SELECT count(*) FROM t WHERE p = 1 AND ts = x) || (SELECT count(*) FROM t WHERE p = 1 AND v = x)
  || (SELECT sum(ts = x) FROM t WHERE p = 1), ' ') FROM operands;
SELECT '<', group_concat((SELECT count(*) FROM t WHERE p = 1 AND ts < x) || (SELECT count(*) FROM t WHERE p = 1 AND v < x)
  || (SELECT sum(ts < x) FROM t WHERE p = 1), ' ') FROM operands;
SELECT '>=', group_concat((SELECT count(*) FROM t WHERE p = 1 AND ts >= x) || (SELECT count(*) FROM t WHERE p = 1 AND v >= x)
  || (SELECT sum(ts >= x) FROM t WHERE p = 1), ' ') FROM operands;
.plan
SELECT v FROM t WHERE p = 1 AND ts > '2026-12-01' ORDER BY ts;
SELECT count(*) FROM t WHERE p = 1 AND ts LIKE '2026-12-01 10:%';
SELECT count(*) FROM t WHERE p = 1 AND ts GLOB '2026-12-01*';
SELECT min(v), max(v) FROM t WHERE p = 1;
-- Integers are milliseconds.
SELECT ts FROM t WHERE p = 1 AND ts = 1796169600000;
SELECT count(*) FROM t WHERE p = 1 AND v BETWEEN 0 AND 1796169599999;
SELECT count(*) FROM t WHERE p = 1 AND v <> 1796169600000;
SELECT count(*) FROM t WHERE p = 1 AND v IN (0, 1796169600000);
-- As the only key.
CREATE VIRTUAL TABLE k USING ringlet(keyspace='lab', at DATETIME PRIMARY KEY, n INTEGER);
INSERT INTO k VALUES ('2026-12-01 10:00:00.123', 1);
UPDATE k SET n = 2, at = datetime(at, '+1 day') WHERE at = '2026-12-01 10:00:00.123456';
SELECT * FROM k WHERE allow_filtering = 1;
-- Hosts add a time to a DATE, and the date 2000-01-01 to a TIME. CQL accepts neither.
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', p INT, day DATE, v DATE, at TIME, PRIMARY KEY (p, day));
INSERT INTO d VALUES (1, '2026-12-01 00:00:00+05:30', '2026-12-01T00:00Z', datetime('09:30')), (1, '2026-12-02', '2026-12-02', '10:00');
INSERT INTO d(p, day) VALUES (1, '2026-12-03 00:00:00.000000001');
INSERT INTO d(p, day, at) VALUES (1, '2026-12-03', '2026-12-03 09:30:00');
SELECT ringlet_cql('INSERT INTO lab.d (p, day) VALUES (1, ''+2026-12-03-05'')');
SELECT ringlet_cql('INSERT INTO lab.d (p, day, at) VALUES (1, ''2026-12-03'', ''2000-01-01 09:30:00'')');
SELECT * FROM d WHERE p = 1 AND at = '2000-01-01 09:30:00';
DELETE FROM operands;
INSERT INTO operands VALUES ('2026-12-01 00:00:00-10:00'), ('2026-12-01 23:59:59.5'), ('2026-11-30 12:00');
SELECT '=', group_concat((SELECT count(*) FROM d WHERE p = 1 AND day = x) || (SELECT count(*) FROM d WHERE p = 1 AND v = x)
  || (SELECT sum(day = x) FROM d WHERE p = 1), ' ') FROM operands;
SELECT '>=', group_concat((SELECT count(*) FROM d WHERE p = 1 AND day >= x) || (SELECT count(*) FROM d WHERE p = 1 AND v >= x)
  || (SELECT sum(day >= x) FROM d WHERE p = 1), ' ') FROM operands;
-- A prefix of a date or a time is compared with the returned text, as in an ordinary table. For each operand the
-- four digits must agree: a clustering column, a filter, the collation and an ordinary table.
CREATE VIRTUAL TABLE days USING ringlet(keyspace='lab', p INT, k DATE, v DATE, PRIMARY KEY (p, k));
CREATE VIRTUAL TABLE s USING ringlet(keyspace='lab', p INT, k TIMESTAMP, v TIMESTAMP, PRIMARY KEY (p, k));
CREATE VIRTUAL TABLE c USING ringlet(keyspace='lab', p INT, k TIME, v TIME, PRIMARY KEY (p, k));
INSERT INTO days SELECT 1, value, value FROM json_each('["2026-01-15", "2026-02-28", "2026-03-01", "2030-01-01"]');
INSERT INTO s SELECT * FROM days WHERE p = 1;
INSERT INTO c SELECT 1, value, value FROM json_each('["00:00:00", "09:00:00", "09:00:01", "23:59:59.999999999"]');
CREATE TABLE texts(t TEXT, k TEXT);
INSERT INTO texts SELECT 'days', k FROM days WHERE p = 1 UNION ALL SELECT 's', k FROM s WHERE p = 1
  UNION ALL SELECT 'c', k FROM c WHERE p = 1;
DELETE FROM operands;
INSERT INTO operands VALUES ('2026-02'), ('2026-02-31'), ('2026-'), ('2026'), ('0000-00'), ('9999-12');
SELECT 'days', group_concat((SELECT count(*) FROM days WHERE p = 1 AND k < x) || (SELECT count(*) FROM days WHERE p = 1 AND v < x)
  || (SELECT sum(k < x) FROM days WHERE p = 1) || (SELECT sum(k < x) FROM texts WHERE t = 'days'), ' ') FROM operands;
SELECT 's', group_concat((SELECT count(*) FROM s WHERE p = 1 AND k < x) || (SELECT count(*) FROM s WHERE p = 1 AND v < x)
  || (SELECT sum(k < x) FROM s WHERE p = 1) || (SELECT sum(k < x) FROM texts WHERE t = 's'), ' ') FROM operands;
DELETE FROM operands;
INSERT INTO operands VALUES ('09:'), ('09'), ('09:00:'), ('24:00');
SELECT 'c', group_concat((SELECT count(*) FROM c WHERE p = 1 AND k < x) || (SELECT count(*) FROM c WHERE p = 1 AND v < x)
  || (SELECT sum(k < x) FROM c WHERE p = 1) || (SELECT sum(k < x) FROM texts WHERE t = 'c'), ' ') FROM operands;
CREATE VIRTUAL TABLE bad USING ringlet(keyspace='lab', p INT PRIMARY KEY, day DATE DEFAULT CURRENT_TIMESTAMP);
