-- No statement may silently lose a row or store another value.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
-- INSERT OR IGNORE does not skip a row that lacks its key.
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', id BIGINT NOT NULL PRIMARY KEY, v TEXT, allow_filtering=1);
CREATE VIRTUAL TABLE w USING ringlet(keyspace='lab', p TEXT, c INT, s INT STATIC, v TEXT, PRIMARY KEY (p, c), allow_filtering=1);
INSERT OR IGNORE INTO t(v) VALUES ('lost');
INSERT OR IGNORE INTO t VALUES (1, 'undone'), (NULL, 'lost');
INSERT OR IGNORE INTO w(c, v) VALUES (1, 'lost');
INSERT OR IGNORE INTO w(p, v) VALUES ('a', 'lost');
INSERT OR IGNORE INTO w(p) VALUES ('a');
SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM w);
-- As in SQLite, it skips the row if a key that is never generated is declared NOT NULL.
CREATE VIRTUAL TABLE n USING ringlet(keyspace='lab', k TEXT NOT NULL PRIMARY KEY, allow_filtering=1);
INSERT OR IGNORE INTO n VALUES (NULL), ('a');
SELECT * FROM n;
-- A NOT NULL column never reads as NULL because its collection was empty.
CREATE VIRTUAL TABLE c USING ringlet(keyspace='lab', id INT PRIMARY KEY, s SET<INT> NOT NULL, f FROZEN<LIST<INT>> NOT NULL, m MAP<INT,INT>);
INSERT INTO c VALUES (1, '[1]', '[]', '{}');
INSERT INTO c VALUES (2, '[]', '[]', '{}');
INSERT OR IGNORE INTO c VALUES (2, '[]', '[]', '{}');
UPDATE c SET s = '[]' WHERE id = 1;
SELECT * FROM c WHERE id IN (1, 2);
-- A copy does not give permanent rows the default TTL.
CREATE VIRTUAL TABLE old USING ringlet(keyspace='lab', id INT PRIMARY KEY, ttl='1d', allow_filtering=1);
CREATE VIRTUAL TABLE new USING ringlet(keyspace='lab', id INT PRIMARY KEY, ttl='1d', allow_filtering=1);
INSERT INTO old(id, ttl) VALUES (1, NULL), (2, 0);
INSERT INTO new(id, ttl) SELECT id + 10, ttl FROM old;
BEGIN;
INSERT INTO new(id) VALUES (3);
WITH x AS (SELECT id, ttl FROM old) INSERT INTO new AS n("RINGLET_TTL", id) SELECT ttl, id FROM x;
INSERT INTO new(id) SELECT 4;
COMMIT;
SELECT id, ttl IS NULL FROM new ORDER BY id;
BEGIN;
CREATE VIRTUAL TABLE created USING ringlet(keyspace='lab', id INT PRIMARY KEY, ttl='1d');
INSERT INTO created VALUES (3);
INSERT INTO created(id, ttl) SELECT id, ttl FROM old;
SELECT id, ttl IS NULL FROM created WHERE id IN (1, 2, 3) ORDER BY id;
ROLLBACK;
-- A regular column may be named ttl.
CREATE VIRTUAL TABLE dns USING ringlet(keyspace='lab', id INT PRIMARY KEY, ttl INT, ttl='1d');
INSERT INTO dns(id, ttl) SELECT 1, NULL;
-- An older write does not overwrite a newer one in a transactional table.
CREATE VIRTUAL TABLE x USING ringlet(keyspace='lab', id INT PRIMARY KEY, v TEXT, transactional_mode='full');
INSERT INTO x(id, v, writetime) VALUES (1, 'new', NULL);
INSERT INTO x(id, v, writetime) VALUES (1, 'old', 5);
UPDATE x SET v = 'old', writetime = 5 WHERE id = 1;
SELECT v FROM x WHERE id = 1;
