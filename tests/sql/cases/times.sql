-- The spelling and precision of times, in new tables and in those of CQL and of release 0.4.0.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p INT, n INT, d DATETIME, s TIMESTAMP, d6 DATETIME(6), s6 TIMESTAMP(6), t TIME, t6 TIME(6), PRIMARY KEY (p, n));
.lenient lab.t
CREATE TABLE forms(n, x, y);
INSERT INTO forms VALUES (1, '2026-12-01T11:00+01:00', '10:00'), (2, '2026-12-01 10:00:00.5', '10:00:00.5'),
  (3, '2026-12-01 10:00:00.000001', '10:00:00.000001'), (4, '1969-12-31 23:59:59.999999999', '23:59:59.999999999'), (5, 1796169600001, NULL);
INSERT INTO t SELECT 1, n, x, x, x, x, y, y FROM forms;
.reopen
SELECT d, s, d6, s6, t, t6 FROM t WHERE p = 1;
SELECT name, type FROM pragma_table_info('t') WHERE cid > 1;
SELECT ringlet_cql('SELECT d6, t6 FROM lab.t WHERE p = 1 AND n = 3');
SELECT count(*) FROM t WHERE p = 1 AND coalesce(s, d) <= datetime('2026-12-01 23:00');
SELECT min(s) = datetime('2026-12-01 10:00'), min(t) = time('10:00'), max(d6), min(d6) FROM t WHERE p = 1 AND n < 4;
SELECT time_bucket('1 hour', d), time_bucket('1 hour', d6), count(*) FROM t WHERE p = 1 AND n < 4 GROUP BY 1, 2;
CREATE VIRTUAL TABLE attached USING ringlet(lab.t);
.reopen
SELECT d, s, d6, s6, t, t6 FROM attached WHERE p = 1 AND n = 2;
CREATE VIRTUAL TABLE other USING ringlet(keyspace='lab', table='t', p INT, n INT, d DATETIME, s TIMESTAMP, d6 BIGINT, s6 TIMESTAMP(6), t TIME, t6 TIME(6), PRIMARY KEY (p, n));
CREATE VIRTUAL TABLE nanos USING ringlet(keyspace='lab', id INT PRIMARY KEY, at DATETIME(9));
-- A number counts milliseconds, so the bigint that CQL shows is refused.
INSERT INTO t(p, n, d6) VALUES (2, 1, 1796119200000001);
INSERT INTO t(p, n, d6) VALUES (2, 1, '+300000-01-01');
-- Each operand selects the same rows as a key, through an index, as a filter and in SQLite.
CREATE VIRTUAL TABLE k USING ringlet(keyspace='lab', p DATETIME(6), at DATETIME(6), i DATETIME(6), v TIMESTAMP(6), PRIMARY KEY (p, at DESC));
.lenient lab.k
SELECT ringlet_cql('CREATE INDEX ON lab.k (i) USING ''sai''');
INSERT INTO k SELECT '2026-01-01 00:00:00.000001', iif(n = 4, substr(x, 1, 26), x), x, x FROM forms;
INSERT INTO k(p, at) VALUES ('2026-01-01 00:00:00.000002', 0);
CREATE VIEW one AS SELECT * FROM k WHERE p = '2026-01-01T00:00:00.000001Z';
CREATE TABLE operands(x);
INSERT INTO operands VALUES ('2026-12-01 10:00:00.000000'), ('2026-12-01T05:00:00.000001-05:00'), ('2026-12-01 10:00:00.000002'),
  ('2026-12-01 10:00:00.000001999'), ('1970'||'-01'), ('2026-12-01 10'), ('+300000-01-01'), ('-300000-01-01');
SELECT '=', group_concat((SELECT count(*) FROM one WHERE at = x) || (SELECT count(*) FROM k WHERE i = x)
  || (SELECT count(*) FROM one WHERE v = x) || (SELECT sum(at = x) FROM one), ' ') FROM operands;
SELECT '<', group_concat((SELECT count(*) FROM one WHERE at < x) || (SELECT count(*) FROM k WHERE i < x)
  || (SELECT count(*) FROM one WHERE v < x) || (SELECT sum(at < x) FROM one), ' ') FROM operands WHERE rowid <> 7;
SELECT '>', group_concat((SELECT count(*) FROM one WHERE at > x) || (SELECT count(*) FROM k WHERE i > x)
  || (SELECT count(*) FROM one WHERE v > x) || (SELECT sum(at > x) FROM one), ' ') FROM operands WHERE rowid <> 7;
.plan
SELECT v FROM one WHERE at > '2026-12-01' ORDER BY at;
SELECT at FROM one WHERE at > '2026-12-01' ORDER BY at;
SELECT count(*) FROM one WHERE at = 1796169600001;
SELECT count(*) FROM one WHERE at LIKE '2026-12-01 10:%';
SELECT ringlet_token('lab.k', '2026-01-01 00:00:00.000002') = ringlet_cql('SELECT token(p) AS t FROM lab.k WHERE p = 1767225600000002') ->> '$[0].t';
-- As the only key, with CHECK and DEFAULT.
CREATE VIRTUAL TABLE c USING ringlet(keyspace='lab', at DATETIME(6) PRIMARY KEY CHECK (at > '2026-01-01 00:00:00.000001'),
  made DATETIME(6) DEFAULT CURRENT_TIMESTAMP, due TIMESTAMP(6) DEFAULT '2027-01-01 00:00:00.000007', allow_filtering=1);
INSERT INTO c(at) VALUES ('2026-01-01 00:00:00.000001');
INSERT INTO c(at) VALUES ('2026-01-01 00:00:00.000002'), ('2026-01-01 00:00:00.000003');
UPDATE c SET at = '2026-01-01 00:00:00.000004' WHERE at = '2026-01-01 00:00:00.000002';
DELETE FROM c WHERE at = '2026-01-01 00:00:00.000003';
SELECT at, made = datetime(made) AND made BETWEEN datetime('now', '-1 hour') AND datetime('now'), due FROM c;
-- In columnar blocks.
WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 2000)
  INSERT INTO k(p, at, v) SELECT 0, printf('2026-01-01 00:00:00.%06d', i), printf('2026-01-02 00:00:00.%06d', i) FROM n;
.compact
SELECT min(p), min(at), max(v), count(DISTINCT v) FROM k WHERE p = 0 AND v < '2026-01-02 00:00:00.001001';
-- A table of CQL keeps its spelling, and so does one of release 0.4.0, whose DATETIME(6) is a timestamp.
SELECT ringlet_cql('CREATE TABLE lab.old (at timestamp PRIMARY KEY, s timestamp, t time, n timestamp)');
CREATE VIRTUAL TABLE old USING ringlet(keyspace='lab', at DATETIME(6) PRIMARY KEY, s TIMESTAMP(6), t TIME(6), n DATETIME(9));
INSERT INTO old VALUES ('2026-12-01 10:00:00.000000', '2026-12-01', '10:00', '2026-12-01');
CREATE VIRTUAL TABLE old_attached USING ringlet(lab.old);
.reopen
SELECT *, at = '2026-12-01 10:00:00.000500' FROM old WHERE at = '2026-12-01 10:00:00.000999';
SELECT *, at = '2026-12-01 10:00:00.000500' FROM old_attached WHERE at = '2026-12-01 10:00:00.000999';
CREATE VIRTUAL TABLE old_again USING ringlet(keyspace='lab', table='old', at DATETIME(6) PRIMARY KEY, s TIMESTAMP(6), t TIME(6), n DATETIME(9));
SELECT ringlet_cql('ALTER TABLE lab.old WITH extensions = {''sqlite_times'': ''1''}');
SELECT * FROM old_again WHERE at = '2026-12-01 10:00';
