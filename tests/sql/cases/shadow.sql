-- The shadow table NAME_columns never takes over, renames or drops an object of the user.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
SELECT ringlet_cql('CREATE TABLE lab.board (id int PRIMARY KEY, price decimal)');
CREATE TABLE board_columns(id INTEGER PRIMARY KEY, board TEXT, title TEXT);
INSERT INTO board_columns VALUES (7, 'sprint', 'to do');
CREATE VIEW v_columns AS SELECT 1;
CREATE INDEX i_columns ON board_columns(title);
CREATE TABLE "UPPER_COLUMNS"(x);
CREATE VIRTUAL TABLE board USING ringlet(lab.board);
CREATE VIRTUAL TABLE v USING ringlet(lab.board);
CREATE VIRTUAL TABLE i USING ringlet(lab.board);
BEGIN;
CREATE VIRTUAL TABLE upper USING ringlet(lab.board);
COMMIT;
CREATE VIRTUAL TABLE "it's ""b""" USING ringlet(lab.board);
ALTER TABLE "it's ""b""" RENAME TO b;
ALTER TABLE b RENAME TO board;
ALTER TABLE b RENAME TO v;
ALTER TABLE b RENAME TO i;
ALTER TABLE b RENAME TO upper;
SELECT * FROM b_columns;
SELECT name FROM sqlite_schema ORDER BY name;
-- A table in the definition form has no shadow table.
CREATE VIRTUAL TABLE board USING ringlet(keyspace='lab', table='board', id INT PRIMARY KEY, price DECIMAL);
ALTER TABLE board RENAME TO plank;
ALTER TABLE plank RENAME TO board;
DROP TABLE board;
SELECT * FROM board_columns;
-- The user replaces the shadow table.
DROP TABLE b_columns;
CREATE TABLE b_columns(position, name, type);
INSERT INTO b_columns VALUES (0, 'price', 'BLOB');
.reopen
SELECT name, type FROM pragma_table_info('b');
ALTER TABLE b RENAME TO c;
DROP TABLE b;
ALTER TABLE b_columns RENAME TO mine;
DROP TABLE b;
SELECT * FROM mine;
-- A declaration that no longer matches the schema is refused, and ringlet_import renews it.
CREATE VIRTUAL TABLE b USING ringlet(lab.board);
SELECT ringlet_import('lab');
SELECT ringlet_cql('DROP TABLE lab.board');
SELECT ringlet_cql('CREATE TABLE lab.board (id int PRIMARY KEY, price text)');
SELECT price FROM b WHERE id = 1;
SELECT ringlet_import('lab');
INSERT INTO lab.board VALUES (1, '9'), (2, '10');
SELECT max(price) FROM lab.board WHERE id IN (1, 2);
