-- The types that hosts see, and DECIMAL(p,s), which must behave as in an ordinary table.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE kinds USING ringlet(keyspace='lab', a UUID PRIMARY KEY, b TIMEUUID, c timestamp, d DATE, e TIME,
  f DURATION, g INET, h ASCII, i JSON, j VARINT, k DECIMAL, l DECIMAL(16,2), m DECIMAL(15,2), n NUMERIC(5), o SET<INT>);
INSERT INTO kinds(a, h, k, l, m) VALUES ('00000000000040008000000000000001', '05', '1.50', '1.50', '1.50');
.reopen
SELECT group_concat(type, ' ') FROM pragma_table_info('kinds');
SELECT h = 5, h = '05', quote(k), quote(l), quote(m) FROM kinds LIMIT 1;
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', g INT DEFAULT 0, p DECIMAL(10,2), c DECIMAL(10,2), v DECIMAL(10,2),
  PRIMARY KEY (g, p, c), allow_filtering=1);
CREATE TABLE plain(p DECIMAL(10,2), c DECIMAL(10,2), v DECIMAL(10,2));
CREATE TABLE forms(x);
INSERT INTO forms VALUES ('1.50'), (0.1), (0.1 + 0.2), ('100.00'), (9), (-2.0), ('1e-7'), (9007199254740993), (1e20);
INSERT INTO t(p, c, v) SELECT x, x, x FROM forms;
INSERT INTO plain SELECT x, x, x FROM forms;
SELECT group_concat(quote(v) = (SELECT quote(v) FROM plain WHERE plain.p = t.p), ' ') FROM t;
SELECT min(v), max(v), sum(v < 10) FROM t;
-- Each operand selects the same rows as a key, as a slice, as a filter and in SQLite.
INSERT INTO forms VALUES (1.5), ('1.500'), (100.0), ('1e2'), ('0.3'), (' 9 '), (NULL);
SELECT count(*) FROM forms WHERE
  (SELECT count(*) FROM t WHERE g = 0 AND p = x) = (SELECT count(*) FROM plain WHERE p = x) AND
  (SELECT count(*) FROM t WHERE g = 0 AND p = 1.5 AND c < x) = (SELECT count(*) FROM plain WHERE p = 1.5 AND c < x) AND
  (SELECT count(*) FROM t WHERE v >= x) = (SELECT count(*) FROM plain WHERE v >= x) AND
  (SELECT count(*) FROM t WHERE v IN (x, '9.0')) = (SELECT count(*) FROM plain WHERE v IN (x, '9.0')) AND
  (SELECT sum(v > x) FROM t) IS (SELECT sum(v > x) FROM plain);
UPDATE t SET v = v + '0.25', p = '2.50' WHERE p = '1.5';
UPDATE t SET v = v * n FROM (SELECT 2 AS n) WHERE p = 2.5;
SELECT p, c, v FROM t WHERE p = 2.5;
UPDATE t SET v = 'nine' WHERE p = 9;
-- CQL sees decimals, and may store more digits than SQL returns.
SELECT ringlet_cql('SELECT v FROM lab.t WHERE g = 0 AND p = 0.1');
SELECT ringlet_cql('UPDATE lab.t SET v = 1.2500000000000000000001 WHERE g = 0 AND p = 9 AND c = 9');
SELECT v FROM t WHERE p = 9;
-- A clustering key that CQL wrote with another scale is the same row.
SELECT ringlet_cql('INSERT INTO lab.t(g, p, c, v) VALUES (1, 1.50, 2.00, 0)');
INSERT OR FAIL INTO t VALUES (1, 1.5, 2, 1);
UPDATE t SET v = 7 WHERE g = 1 AND p = 1.5 AND c = 2;
SELECT ringlet_cql('SELECT p, c, v FROM lab.t WHERE g = 1');
DELETE FROM t WHERE v = 7;
SELECT count(*) FROM t WHERE g = 1;
-- In a partition key it is another row, so the column must be an exact DECIMAL.
CREATE VIRTUAL TABLE scales USING ringlet(keyspace='lab', k DECIMAL(10,2) PRIMARY KEY, v TEXT);
CREATE VIRTUAL TABLE scales USING ringlet(keyspace='lab', g INT, k DECIMAL(5), PRIMARY KEY ((g, k)));
CREATE VIRTUAL TABLE scales USING ringlet(keyspace='lab', k DECIMAL PRIMARY KEY ON CONFLICT ABORT, v TEXT, allow_filtering=1);
SELECT ringlet_cql('INSERT INTO lab.scales(k, v) VALUES (1.50, ''cql'')');
INSERT INTO scales VALUES ('1.50', 'sql');
INSERT INTO scales VALUES ('1.5', 'sql');
UPDATE scales SET v = 'updated' WHERE v = 'cql';
SELECT * FROM scales WHERE k = '1.50';
DELETE FROM scales WHERE v = 'updated';
SELECT * FROM scales;
-- A COLLATE in a subquery's condition does not hide the collation of an IN, but one in any of its results does.
SELECT v FROM scales WHERE k IN (SELECT '1.5' WHERE 'a' COLLATE NOCASE = 'A');
SELECT v FROM scales WHERE k IN (SELECT '1.5' WHERE 1 UNION SELECT '2' COLLATE NOCASE);
-- An expression compares by type only if it names the collation.
.lenient lab.scales
SELECT max(k) = '1.500', max(k) COLLATE ringlet_decimal = '1.500' FROM scales;
-- A composite key is declared as hidden text, which finds its row only in the exact spelling.
SELECT name, type FROM pragma_table_xinfo('t') WHERE pk;
CREATE TABLE link AS SELECT ringlet_key_hex AS k, ringlet_key AS bytes FROM t WHERE p = 2.5;
SELECT k = hex(bytes) FROM link;
.plan
SELECT p FROM t WHERE ringlet_key_hex = '00';
SELECT p FROM t WHERE ringlet_key_hex = (SELECT k FROM link);
SELECT p FROM t WHERE ringlet_key_hex = (SELECT lower(k) FROM link) COLLATE NOCASE;
SELECT count(*) FROM t WHERE ringlet_key_hex IN (SELECT lower(k) FROM link UNION SELECT k || '0' FROM link
  UNION SELECT bytes FROM link UNION VALUES (''), (5), (NULL));
UPDATE t SET ringlet_key_hex = (SELECT k FROM link) WHERE p = 9;
INSERT INTO t(p, c, ringlet_key_hex) VALUES (1, 1, '00');
