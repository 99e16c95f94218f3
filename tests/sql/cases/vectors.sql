-- Vector search: definitions, hidden columns, joins and errors. tests/sql/fuzz/vectors.py tests the conditions.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', id INT PRIMARY KEY, tag TEXT, v FLOAT[2] distance_metric=cosine, w VECTOR<FLOAT, 2>);
INSERT INTO d VALUES (1, 'a', '[1, 0]', x'0000803f00000040'), (2, 'b', '[4, 3]', '[0, 0]'), (3, 'a', '[0, 1]', NULL), (4, 'b', '[-1, 0]', '[3, 4]'), (5, 'a', NULL, NULL);
CREATE TABLE l(id INTEGER PRIMARY KEY, q TEXT, n INT);
INSERT INTO l VALUES (2, '[1, 0]', 1), (4, '[-1, 0.5]', 2), (5, NULL, 3);
SELECT hex(v), ringlet_vector_json(v), hex(w_blob), w_blob = ringlet_vector_blob('[1, 2]') FROM d WHERE id = 1;
SELECT id, round(distance, 3), k FROM d WHERE v MATCH '[1, 0]' AND k = 2 AND search_effort = 3 ORDER BY distance DESC;
SELECT id, distance FROM d WHERE w MATCH '[0, 0]' ORDER BY distance LIMIT 1 OFFSET 2;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 0;
-- A join applies after k, unless it supplies the query or the partition.
SELECT d.id FROM l JOIN d ON d.id = l.id WHERE v MATCH '[1, 0]' AND k = 2;
SELECT d.id FROM l JOIN d ON d.id = l.id WHERE v MATCH '[1, 0]' ORDER BY distance LIMIT 2;
SELECT l.id, d.id FROM d, l WHERE v MATCH q AND k = n ORDER BY l.id, distance;
SELECT l.id, d.id FROM l LEFT JOIN d ON v MATCH q AND k = 1 AND d.id <> l.id;
SELECT b.id FROM d a, d b WHERE a.id = 2 AND b.v MATCH a.v AND b.k = 1 AND b.id <> a.id;
SELECT (SELECT id FROM d WHERE v MATCH q ORDER BY distance LIMIT 1) FROM l;
SELECT d.id FROM l, d WHERE v MATCH q AND k = 1 AND (d.id, tag) IN (SELECT id, 'b' FROM l);
SELECT d.id FROM l LEFT JOIN d ON d.id = l.id AND v MATCH '[1, 0]' AND k = 1;
SELECT d.id FROM d, l WHERE v MATCH '[1, 0]' AND k = 1 AND d.id = l.id AND l.id = 4;
CREATE VIRTUAL TABLE parts USING ringlet(keyspace='lab', p INT, c INT, v FLOAT[1] distance_metric=l2, PRIMARY KEY (p, c));
INSERT INTO parts VALUES (2, 1, '[1]'), (2, 2, '[2]'), (4, 1, '[4]'), (4, 2, '[3]');
SELECT p, c FROM l CROSS JOIN parts ON p = l.id WHERE v MATCH '[0]' AND k = 1;
SELECT (SELECT c FROM parts WHERE p = l.id AND c <> n AND v MATCH '[0]' AND k = 1) FROM l;
SELECT p, c FROM l JOIN parts ON p = l.id WHERE v MATCH '[0]' AND k = 1;
SELECT p, c FROM l CROSS JOIN parts ON p = l.id AND c = n WHERE v MATCH '[0]' AND k = 1;
-- Conditions of an enclosing query apply after k, or k is refused.
CREATE VIEW near AS SELECT id, tag FROM d WHERE v MATCH '[1, 0]' AND (k = 1 AND tag IN ('b'));
SELECT id FROM near;
SELECT id FROM near WHERE id + 0 = 4;
SELECT id FROM near WHERE id = 4;
DELETE FROM l WHERE EXISTS (SELECT 1 FROM near WHERE near.id = l.id);
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 UNION ALL SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND tag = 'b';
SELECT id, upper(tag) AS big FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND big = 'B';
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND ttl > 0;
SELECT id FROM (SELECT id, v, k FROM d) WHERE v MATCH '[1, 0]' AND k = 1;
DROP VIEW near;
SELECT id FROM l WHERE EXISTS (SELECT 1 FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND id IN (SELECT 3 + n));
SELECT * FROM (SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND id IN (SELECT id FROM l WHERE n > 1));
SELECT c FROM l CROSS JOIN parts ON p = l.id WHERE v MATCH '[0]' AND k = 1 AND p = 4;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k IN (1, 2);
SELECT end FROM (SELECT id AS end FROM l) WHERE EXISTS (SELECT 1 FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND id >= end);
SELECT id FROM l WHERE EXISTS (SELECT 1 FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND id = 'l'.'id');
SELECT id, -distance AS distance FROM d WHERE v MATCH '[1, 0]' ORDER BY distance LIMIT 1;
CREATE TABLE found(id, tag);
CREATE TRIGGER find AFTER INSERT ON found BEGIN UPDATE found SET id = (SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 AND tag = new.tag); END;
INSERT INTO found VALUES (NULL, 'b');
SELECT id FROM found;
-- OR
SELECT id FROM d WHERE v MATCH '[1, 0]' AND (id = 3 OR tag = 'b') ORDER BY distance LIMIT 2;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 OR w MATCH '[3, 4]' AND k = 1 ORDER BY id;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1 OR id = 5 ORDER BY id;
SELECT id FROM d WHERE (v MATCH '[1, 0]' OR length(tag) = 2) AND allow_filtering = 1;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND w MATCH '[1, 0]';
-- Conditions that mix types
CREATE VIRTUAL TABLE mixed USING ringlet(keyspace='lab', id INT PRIMARY KEY, n TEXT, f REAL, v FLOAT[1] distance_metric=l2);
INSERT INTO mixed VALUES (1, '1', 1.5, '[1]'), (2, '2', 2.5, '[2]');
SELECT id FROM mixed WHERE v MATCH '[0]' AND k = 1 AND n = 2;
SELECT id FROM mixed WHERE v MATCH '[0]' AND k = 1 AND f LIKE '2%';
SELECT id FROM mixed WHERE v MATCH '[0]' AND f LIKE '2%' AND n < x'61' ORDER BY distance LIMIT 1;
SELECT id FROM mixed WHERE v MATCH '[0]' AND n IN (SELECT CAST(2 AS INT)) ORDER BY distance LIMIT 1;
-- k follows the connection's LIKE.
INSERT INTO mixed(id, n) VALUES (1, 'Ab'), (2, 'ab');
PRAGMA case_sensitive_like = 1;
SELECT id FROM mixed WHERE v MATCH '[0]' AND k = 1 AND n LIKE '%ab';
PRAGMA case_sensitive_like = 0;
-- The upper bounds of these prefixes are not valid text.
INSERT OR REPLACE INTO mixed(id, n, v) VALUES (7, 'Ā', '[0]'), (8, 'ÿa', '[8]'), (9, 'ÿ', '[9]');
SELECT id FROM mixed WHERE v MATCH '[0]' AND k = 1 AND n GLOB 'ÿ*';
SELECT id FROM mixed WHERE v MATCH '[0]' AND k = 1 AND n >= 'ÿ' AND n < CAST(x'c3c0' AS TEXT);
-- Errors
SELECT id FROM d WHERE v MATCH '[1, 0, 0]';
SELECT id FROM d WHERE v MATCH '[0, 0]';
SELECT id FROM d WHERE v MATCH zeroblob(16);
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = -1;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k <= 2;
SELECT id FROM d WHERE v MATCH '[1, 0]' AND search_effort = 0;
SELECT id AS distance FROM d WHERE id = 1 AND abs(distance) = 1;
SELECT (SELECT tag FROM d WHERE id = k) FROM (SELECT 1 AS k);
UPDATE d SET tag = distance WHERE id = 1;
INSERT INTO d(id, v) VALUES (6, '[1, 1]'), (7, '[0, 0]');
INSERT INTO d(id, v) VALUES (6, '[1, 9e999]');
INSERT INTO d(id, w) VALUES (6, x'0000803f0000c07f');
INSERT INTO d(id, w) VALUES (6, x'0000000002000000');
INSERT INTO d(id, w_blob) VALUES (6, x'0000803f0000803f');
SELECT ringlet_distance_l2('[0, 0]', '[3, 4]'), ringlet_distance_dot('[1, 2]', '[3, 4]'), ringlet_distance_cosine(NULL, '[1]');
SELECT ringlet_distance_cosine('[0, 0]', '[3, 4]');
SELECT ringlet_distance_l2('[0]', '[3, 4]');
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', id INT PRIMARY KEY, v FLOAT[2] distance_metric=l1);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', table='d', id INT PRIMARY KEY, tag TEXT, v FLOAT[2] distance_metric=l2, w FLOAT[2]);
-- Writes
UPDATE d SET tag = distance WHERE v MATCH '[0, 1]' AND k = 1;
UPDATE d SET tag = 'c' FROM l WHERE l.id = 4 AND v MATCH q AND k = 1;
UPDATE d SET tag = 'e' FROM l WHERE d.id = l.id AND n = 3;
DELETE FROM d WHERE v MATCH '[1, 0]' AND k = 2;
SELECT id, tag FROM d WHERE allow_filtering = 1 ORDER BY id;
-- The table's own columns keep their names. A vector may be static or part of the key.
SELECT ringlet_cql('CREATE TABLE lab.own (k int, c vector<float, 1>, distance text, s vector<float, 1> static, PRIMARY KEY (k, c))');
CREATE VIRTUAL TABLE own USING ringlet(lab.own);
INSERT INTO own(k, c, distance, s) VALUES (1, '[1]', 'far', '[5]'), (1, '[2]', 'near', '[5]'), (2, '[3]', 'near', '[7]'), (3, NULL, NULL, '[9]');
.reopen
SELECT k, distance, ringlet_distance FROM own WHERE c MATCH '[3]' AND k = 1 AND ringlet_k = 1;
SELECT k, ringlet_distance FROM own WHERE s MATCH '[10]' AND ringlet_k = 3;
-- SQLite reports the use of only the first 63 columns.
SELECT ringlet_cql('CREATE TABLE lab.wide (id int PRIMARY KEY, v vector<float, 1>, ' || (WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 64) SELECT group_concat('c' || i || ' int') FROM n) || ')');
CREATE VIRTUAL TABLE wide USING ringlet(lab.wide);
INSERT INTO wide(id, v) VALUES (2, '[1]');
UPDATE wide SET c1 = n FROM l WHERE wide.id = l.id;
SELECT c1, distance, hex(v_blob) FROM wide WHERE v MATCH '[3]' AND k = 1;
SELECT (SELECT distance FROM wide WHERE id = 2) FROM (SELECT 1 AS distance);
-- An index that has replaced the declared one does not change the metric.
SELECT ringlet_cql('DROP INDEX lab.d_v_idx'), ringlet_cql('CREATE INDEX other ON lab.d (v) USING ''sai'' WITH OPTIONS = {''similarity_function'': ''euclidean''}');
SELECT id FROM d WHERE v MATCH '[1, 0]' AND k = 1;
