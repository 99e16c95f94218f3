-- every scalar type in its SQL form, and the other forms that are taken
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', id INT PRIMARY KEY, a ASCII, b TEXT, c TINYINT, d SMALLINT, e INT, f BIGINT, g VARINT, h FLOAT4, i DOUBLE, j DECIMAL, l BOOLEAN, m BLOB, n TIMESTAMP, o DATE, p TIME, q UUID, r TIMEUUID, s INET, u DURATION);
.lenient lab.t
INSERT INTO t VALUES (1, 'ascii', 'tëxt', -128, -32768, -2147483648, -9223372036854775808, '-170141183460469231731687303715884105728', 1.5, 2.25, '123456789012345678901234567890.1234567890', 1, x'00ff', '2026-11-23T10:00:00', '2026-11-23', '10:00:00.5', 'C5B19D14-8A0B-4BB5-A8C1-54ED1F37A7BB', '0f5bb6e0-1e3b-11ee-be56-0242ac120002', '10.0.0.1', '1y2mo3d4h5m6s');
SELECT * FROM t WHERE id = 1;
SELECT typeof(a), typeof(c), typeof(f), typeof(g), typeof(h), typeof(i), typeof(j), typeof(l), typeof(m), typeof(n), typeof(q), typeof(s), typeof(u) FROM t WHERE id = 1;
INSERT INTO t(id, c, e, f, g, h, i, j, l, m, n, o, p, q) VALUES (2, '7', '42', 43.0, 44, 1, '2.5', 1.25, 'true', '0xCAFE', 1767225600000, '2026-01-01', '01:00', x'c5b19d148a0b4bb5a8c154ed1f37a7bb');
SELECT c, e, f, g, h, i, j, l, m, n, o, p, q FROM t WHERE id = 2;
INSERT INTO t(id, h, i) VALUES (3, -9e999, '-Infinity'), (4, 'Infinity', 9e999);
SELECT id, h, i, typeof(h), typeof(i) FROM t WHERE id IN (3, 4) ORDER BY id;
INSERT INTO t(id, n) VALUES (5, '2026-11-23 10:00:00+02:00'), (6, '2026-11-23T10:00:00.123456Z'), (7, '1969-12-31');
SELECT id, n, datetime(n) FROM t WHERE id IN (5, 6, 7) ORDER BY id;
INSERT INTO t(id, c) VALUES (9, 128);
INSERT INTO t(id, c) VALUES (9, 1.5);
INSERT INTO t(id, e) VALUES (9, x'01');
INSERT INTO t(id, i) VALUES (9, 'warm');
INSERT INTO t(id, n) VALUES (9, 'tomorrow');
INSERT INTO t(id, o) VALUES (9, '2026-02-30');
INSERT INTO t(id, q) VALUES (9, 'no-uuid');
INSERT INTO t(id, r) VALUES (9, 'c5b19d14-8a0b-4bb5-a8c1-54ed1f37a7bb');
INSERT INTO t(id, s) VALUES (9, '300.1.1.1');
INSERT INTO t(id, a) VALUES (9, 'ünicode');
INSERT INTO t(id, l) VALUES (9, 2);
SELECT count(*) FROM t WHERE id = 9;
-- comparisons by the type, not by the text
SELECT id FROM t WHERE g > 9 AND allow_filtering = 1;
SELECT id FROM t WHERE n = 1767225600000 AND allow_filtering = 1;
SELECT id FROM t WHERE q = 'C5B19D14-8A0B-4BB5-A8C1-54ED1F37A7BB' AND allow_filtering = 1 ORDER BY id;
SELECT id FROM t WHERE j < 100 AND allow_filtering = 1;
SELECT id FROM t WHERE o >= '2026-01-02' AND allow_filtering = 1;
-- decimals: 1.0 and 1.00 are two partitions but one clustering value, with the bytes as written
CREATE VIRTUAL TABLE dp USING ringlet(keyspace='lab', p DECIMAL PRIMARY KEY, v INT);
INSERT INTO dp VALUES ('1.0', 1), ('1.00', 2);
SELECT p, v FROM dp WHERE p = '1.0';
SELECT count(*) FROM dp WHERE allow_filtering = 1;
CREATE VIRTUAL TABLE dc USING ringlet(keyspace='lab', a INT, c DECIMAL, v INT, PRIMARY KEY (a, c));
INSERT INTO dc VALUES (1, '1.00', 1), (1, '-5', 2), (1, '10.5', 3), (1, '2e2', 4);
INSERT INTO dc VALUES (1, '1.0', 5);
SELECT c, v FROM dc WHERE a = 1;
SELECT c, v FROM dc WHERE a = 1 AND c = 1 ORDER BY c DESC;
SELECT c FROM dc WHERE a = 1 ORDER BY c DESC;
SELECT c FROM dc WHERE a = 1 AND c > '1.000' AND c <= '200';
-- what SQLite compares by itself follows the type too: terms of an OR, expressions, sorting, DISTINCT, min and max
CREATE VIRTUAL TABLE o USING ringlet(keyspace='lab', a INT, id INT, n VARINT, ts TIMESTAMP, u UUID, ip INET, PRIMARY KEY (a, id));
INSERT INTO o VALUES (1, 1, 9, '2026-01-01', 'c5b19d14-8a0b-4bb5-a8c1-54ed1f37a7bb', '10.0.0.9'), (1, 2, 10, '2026-01-02', 'c5b19d14-8a0b-4bb5-a8c1-54ed1f37a7bc', '10.0.0.10'), (1, 3, -100, NULL, NULL, NULL), (1, 4, 9, '2025-12-31', NULL, '9.0.0.0');
SELECT id FROM o WHERE a = 1 AND (ts = '2026-01-01' OR id = 3) ORDER BY id;
SELECT id FROM o WHERE (a = 1 AND ts = '2026-01-02') OR (a = 1 AND u = 'C5B19D14-8A0B-4BB5-A8C1-54ED1F37A7BB') ORDER BY id;
SELECT id FROM o WHERE a = 1 AND CASE WHEN ts >= '2026-01-01' THEN 1 END ORDER BY id;
SELECT id FROM o WHERE a = 1 ORDER BY n, id;
SELECT n, count(*) FROM o WHERE a = 1 GROUP BY n;
SELECT min(n), max(n), max(ip) FROM o WHERE a = 1;
SELECT id FROM o WHERE a = 1 AND ts = '2026-01-02' AND ts > '2026-01-01T23:00:00';
-- SQL has one zero, doubles have two: each is found by the other, in keys and out of them
CREATE VIRTUAL TABLE zeros USING ringlet(keyspace='lab', p DOUBLE, c FLOAT4, v DOUBLE, PRIMARY KEY (p, c));
SELECT ringlet_cql('INSERT INTO lab.zeros (p, c, v) VALUES (-0.0, -0.0, -0.0)');
SELECT ringlet_cql('INSERT INTO lab.zeros (p, c, v) VALUES (0.0, 0.0, 0.0)');
SELECT ringlet_cql('INSERT INTO lab.zeros (p, c, v) VALUES (0.0, 1, 1)');
SELECT ringlet_cql('INSERT INTO lab.zeros (p, c, v) VALUES (0.0, -1, -1)');
SELECT count(*) FROM zeros WHERE p = 0;
SELECT count(*), min(v), max(v) FROM zeros WHERE p = -0.0 AND c = 0;
SELECT count(*) FROM zeros WHERE p = 0 AND c >= 0;
SELECT count(*) FROM zeros WHERE p = 0 AND c > 0;
SELECT count(*) FROM zeros WHERE p = 0 AND c <= -0.0;
SELECT count(*) FROM zeros WHERE p = 0 AND c < 0;
SELECT count(*) FROM zeros WHERE v = 0 AND allow_filtering = 1;
SELECT count(*) FROM zeros WHERE v >= 0 AND allow_filtering = 1;
SELECT count(*) FROM zeros WHERE v IN (0, 5) AND allow_filtering = 1;
UPDATE zeros SET v = 9 WHERE p = 0 AND c = 0;
SELECT count(*) FROM zeros WHERE v = 9 AND allow_filtering = 1;
SELECT c FROM zeros WHERE p = 0 ORDER BY c;
-- The later terms of ORDER BY order the rows of both zeros together.
CREATE VIRTUAL TABLE ties USING ringlet(keyspace='lab', p INT, k REAL, id INT, v INT, PRIMARY KEY (p, k, id));
INSERT INTO ties VALUES (0, 0.0, 1, 1), (0, -0.0, 2, 2), (0, 0.0, 3, 3), (0, -0.0, 3, 4);
SELECT group_concat(id) FROM (SELECT id FROM ties WHERE p = 0 AND k = 0 ORDER BY id LIMIT 3);
SELECT group_concat(id) FROM (SELECT id FROM ties WHERE p = 0 ORDER BY k DESC, id DESC LIMIT 3);
SELECT group_concat(v) FROM (SELECT v FROM ties WHERE p = 0 AND k = 0 AND id = 3 ORDER BY v LIMIT 3);
-- SQLite spells a small REAL of an IN list with another digit than the DECIMAL key has.
CREATE VIRTUAL TABLE small USING ringlet(keyspace='lab', k DECIMAL PRIMARY KEY);
INSERT INTO small VALUES (0.00001), (1e-7), (1.5e-7), ('2.0e-9');
SELECT count(*) FROM small WHERE k IN (0.00001, 1e-7, 1.5e-7, '2.0e-9', NULL, 9);
CREATE VIRTUAL TABLE pairs USING ringlet(keyspace='lab', k DECIMAL, p INT, PRIMARY KEY ((k, p)));
INSERT INTO pairs VALUES (0.00005, 0), (-9e-6, 1), ('0.000050', 2), (0.00005, 2);
SELECT count(*) FROM pairs WHERE (k, p) IN (SELECT * FROM (VALUES (0.00005, 0), (-9e-6, 1), ('0.000050', 2)));
-- SQLite turns a whole REAL of a subquery into an integer. A rounded twin must not match.
CREATE TABLE reals(k REAL);
INSERT INTO reals VALUES (0.5), (7.0);
INSERT INTO small VALUES (0.5), (7.0), ('9007199254740992.0');
SELECT count(*) FROM small WHERE k IN (SELECT k FROM reals);
SELECT count(*) FROM small WHERE k IN ('9007199254740993.0e0', '1.0e999');
SELECT count(*) FROM small WHERE k = '7.0e0';
-- The token of a key is that of the partition which INSERT writes. NUMERIC has one zero, and REAL has two.
CREATE VIRTUAL TABLE signs USING ringlet(keyspace='lab', n NUMERIC, r REAL, PRIMARY KEY ((n, r)));
INSERT INTO signs VALUES (-0.0, -0.0);
SELECT ringlet_token('lab.signs', column1, column2) = ringlet_cql('SELECT token(n, r) AS t FROM lab.signs') ->> '$[0].t'
  FROM (VALUES (-0.0, -0.0), ('-0.0', -0.0), (0, -0.0), (0, 0.0));
-- A REAL in a text key is spelled as SQLite spells it.
CREATE VIRTUAL TABLE spelled USING ringlet(keyspace='lab', k TEXT PRIMARY KEY, r REAL);
INSERT INTO spelled SELECT column1, column1 FROM (VALUES (-0.0), (0.1 + 0.2), (1e100), (2.0));
SELECT sum(ringlet_token('lab.spelled', r) = ringlet_token('lab.spelled', k)) FROM spelled WHERE allow_filtering = 1;
-- An IN list turns a large REAL into text with fewer digits, which must not reach the neighbouring key.
CREATE VIRTUAL TABLE large USING ringlet(keyspace='lab', k VARINT, c VARINT, v DECIMAL, PRIMARY KEY (k, c));
INSERT INTO large VALUES ('100000000000000000', '100000000000000000', '100000000000000000'), (1, 1, '1.5e+21');
DELETE FROM large WHERE k IN (1e17, 99) AND c = 1;
DELETE FROM large WHERE k = '100000000000000000' AND c IN (SELECT 1e17 UNION ALL SELECT 99);
SELECT count(*) FROM large WHERE k = '100000000000000000' AND v IN (1e17, 99);
SELECT count(*) FROM large WHERE k IN ('1.0E+17', '1e+17', '1.0e+0') AND c < '1.5e+21';
SELECT count(*) FROM large WHERE k = 1 AND v IN ('1.5E+21', 99);
