-- Materialized views: they follow their table, within the same COMMIT; they are read, and not written to.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
SELECT ringlet_cql('CREATE TABLE lab.activity (user_id int, at timestamp, kind text, details text, PRIMARY KEY (user_id, at))');
CREATE VIRTUAL TABLE activity USING ringlet(lab.activity);
INSERT INTO activity (user_id, at, kind, details) VALUES (1, '2026-01-01', 'login', 'a'), (1, '2026-01-02', 'logout', 'b'), (2, '2026-01-03', 'login', 'c');
INSERT INTO activity (user_id, at) VALUES (3, '2026-01-04');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW lab.by_kind AS SELECT * FROM lab.activity WHERE kind IS NOT NULL AND user_id IS NOT NULL AND at IS NOT NULL PRIMARY KEY (kind, user_id, at)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW lab.by_time AS SELECT user_id, at FROM lab.activity WHERE user_id > 1 AND at IS NOT NULL PRIMARY KEY (at, user_id)');
CREATE VIRTUAL TABLE by_kind USING ringlet(lab.by_kind);
CREATE VIRTUAL TABLE by_time USING ringlet(lab.by_time);
.rows 2
SELECT kind, user_id, at, details FROM by_kind WHERE kind = 'login';
.rows 2
SELECT at, user_id FROM by_time WHERE allow_filtering = 1 ORDER BY at;
BEGIN;
UPDATE activity SET kind = 'logout' WHERE user_id = 1 AND at = '2026-01-01';
SELECT count(*) FROM by_kind WHERE kind = 'logout';
COMMIT;
.rows 2
SELECT kind, user_id, at, details FROM by_kind WHERE kind = 'logout';
UPDATE activity SET kind = 'login', details = NULL WHERE user_id = 1 AND at = '2026-01-01';
.rows 2
SELECT kind, user_id, at, details FROM by_kind WHERE kind = 'login';
DELETE FROM activity WHERE user_id = 1;
.rows 1
SELECT kind, user_id, at, details FROM by_kind WHERE allow_filtering = 1;
DELETE FROM activity WHERE user_id = 3;
.rows 1
SELECT at, user_id FROM by_time WHERE allow_filtering = 1;
INSERT INTO by_kind (kind, user_id, at) VALUES ('x', 1, '2026-01-01');
UPDATE by_kind SET details = 'x' WHERE kind = 'login';
DELETE FROM by_kind WHERE kind = 'login';
DROP TABLE activity;
SELECT ringlet_cql('DROP TABLE lab.activity');
SELECT ringlet_cql('TRUNCATE lab.activity');
SELECT count(*) FROM by_kind WHERE allow_filtering = 1;
SELECT row FROM ringlet_query('SELECT view_name, base_table_name FROM system_schema.views');
.rows 2
SELECT row FROM ringlet_query('SELECT * FROM system.built_views');
-- A definition attaches to a table that has a view.
CREATE VIRTUAL TABLE base USING ringlet(keyspace='lab', id INT PRIMARY KEY, a TEXT);
SELECT ringlet_cql('CREATE MATERIALIZED VIEW lab.by_a AS SELECT * FROM lab.base WHERE a IS NOT NULL AND id IS NOT NULL PRIMARY KEY (a, id)') <> '';
CREATE VIRTUAL TABLE again USING ringlet(keyspace='lab', table='base', id INT PRIMARY KEY, a TEXT);
