-- A write that succeeds takes effect, and a statement that fails leaves nothing.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p INT, c INT, v INT, w INT, l LIST<INT>, PRIMARY KEY (p, c));
CREATE VIRTUAL TABLE u USING ringlet(keyspace='lab', p INT PRIMARY KEY, n INT);
-- last_insert_rowid() is unchanged: expect 41.
CREATE TABLE orders(id INTEGER PRIMARY KEY);
INSERT INTO orders VALUES (41);
CREATE VIRTUAL TABLE alias USING ringlet(lab.u);
INSERT INTO t(p, c, v) VALUES (1, 1, 1), (1, 2, 2);
SELECT last_insert_rowid();
-- A conditional INSERT that fails on a late row writes nothing: expect an error, then 0.
INSERT OR IGNORE INTO t(p, c, v) VALUES (2, 1, 1), (3, 1, 'x');
SELECT count(*) FROM t WHERE p IN (2, 3);
-- It skips stored rows and its own duplicates: expect 2, then the values 1, 5, 7.
INSERT OR IGNORE INTO t(p, c, v) VALUES (1, 1, 9), (2, 1, 5), (2, 1, 6), (3, 1, 7);
SELECT changes();
SELECT v FROM t WHERE p IN (1, 2, 3) AND c = 1 ORDER BY p;
-- A trigger deletes, inserts and updates the same row: expect 2, then 1.
CREATE TRIGGER counts AFTER INSERT ON orders BEGIN DELETE FROM u WHERE p = 1 AND new.id = 44; INSERT OR IGNORE INTO u VALUES (1, 0); UPDATE u SET n = n + 1 WHERE p = 1; END;
INSERT INTO orders VALUES (42), (43);
SELECT n FROM u WHERE p = 1;
INSERT INTO orders VALUES (44);
SELECT n FROM u WHERE p = 1;
-- A failed UPDATE ... FROM inside a transaction is undone: expect an error, then 1, 2.
BEGIN;
UPDATE t SET v = x.column2 FROM (VALUES (1, 100), (2, 'x')) x WHERE p = 1 AND c = x.column1;
COMMIT;
SELECT v FROM t WHERE p = 1;
-- UPDATE ... FROM on counters adds once for each row, however often it matches: expect 11.
CREATE VIRTUAL TABLE hits USING ringlet(keyspace='lab', p INT PRIMARY KEY, n COUNTER);
INSERT INTO hits VALUES (1, 10);
UPDATE hits SET n = n + 1 FROM (VALUES (1), (1)) x WHERE p = x.column1;
SELECT n FROM hits WHERE p = 1;
-- A table that joins late does not move a savepoint: expect 0.
SAVEPOINT s0;
SAVEPOINT s1;
INSERT INTO u VALUES (8, 8), (9, 9);
UPDATE t SET v = 1 WHERE p = 19;
ROLLBACK TO s1;
RELEASE s0;
SELECT count(*) FROM u WHERE p IN (8, 9);
-- A key change keeps each cell's TTL, and columns that the virtual table does not declare: expect 1|1|1|1|7.
SELECT ringlet_cql('ALTER TABLE lab.t ADD extra int');
SELECT ringlet_cql('INSERT INTO lab.t (p, c, v, l, extra) VALUES (4, 1, 1, [1], 7)');
SELECT ringlet_cql('UPDATE lab.t USING TTL 5000 SET w = 2, l = l + [2] WHERE p = 4 AND c = 1');
UPDATE t SET p = 5, c = 2 WHERE p = 4;
SELECT row ->> 'v' IS NULL, row ->> 'w' BETWEEN 4000 AND 5000, row ->> '$.l[0]' IS NULL, row ->> '$.l[1]' BETWEEN 4000 AND 5000, row ->> 'extra'
  FROM ringlet_query('SELECT ttl(v) AS v, ttl(w) AS w, ttl(l) AS l, extra FROM lab.t WHERE p = 5');
-- A row that expires as a whole still does: expect 1.
INSERT INTO t(p, c, v, ttl) VALUES (6, 1, 1, 5000);
UPDATE t SET c = 2 WHERE p = 6;
SELECT ttl BETWEEN 4000 AND 5000 FROM t WHERE p = 6;
-- Static values cannot move to another partition: expect two errors, then the rows unchanged.
CREATE VIRTUAL TABLE s USING ringlet(keyspace='lab', p INT, c INT, shared INT STATIC, PRIMARY KEY (p, c));
INSERT OR IGNORE INTO s VALUES (1, 1, 10);
INSERT OR IGNORE INTO s VALUES (2, NULL, 20);
INSERT OR IGNORE INTO s VALUES (2, NULL, 21);
UPDATE s SET p = 3 WHERE p = 1;
UPDATE s SET c = 1 WHERE p = 2;
SELECT * FROM s WHERE p IN (1, 2, 3) ORDER BY p;
-- An UPDATE keeps the spelling of a decimal key: expect 1.50 and 10.
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', p INT, c DECIMAL, v INT, PRIMARY KEY (p, c));
INSERT INTO d VALUES (1, '10', 1), (1, '1.50', 1);
UPDATE d SET v = 2 WHERE p = 1;
SELECT c FROM d WHERE p = 1;
-- It can also change only the spelling: expect 1.5 and 10.0.
UPDATE d SET c = iif(c = '10', '10.0', '1.5') WHERE p = 1;
SELECT c FROM d WHERE p = 1;
-- A conditional INSERT cannot name its write time.
CREATE VIRTUAL TABLE shifted USING ringlet(keyspace='lab', p INT, c INT, v INT, w TEXT, PRIMARY KEY (p, c));
INSERT OR IGNORE INTO shifted(p, c, writetime) VALUES (1, 1, 100);
-- UPDATE OR REPLACE does not mix a moved row with the one that it replaces.
INSERT INTO shifted VALUES (1, 1, 10, 'a'), (1, 2, 20, 'b');
UPDATE OR REPLACE shifted SET c = c + 1, v = v + 1 WHERE p = 1;
UPDATE OR REPLACE shifted SET c = c - 1, v = v + 1 WHERE p = 1;
SELECT * FROM shifted WHERE p = 1;
-- UPDATE ... FROM with several matches stores the values of one of them, and moves the row once.
CREATE TABLE matches(c, v, w);
INSERT INTO matches VALUES (9, 111, NULL), (NULL, NULL, 'z');
INSERT INTO shifted VALUES (2, 1, 10, 'a'), (3, 1, 10, 'a');
UPDATE shifted SET v = coalesce(m.v, shifted.v), w = coalesce(m.w, shifted.w) FROM matches m WHERE p = 2;
UPDATE shifted SET c = coalesce(m.c, shifted.c), w = coalesce(m.w, shifted.w) FROM matches m WHERE p = 3;
SELECT * FROM shifted WHERE p IN (2, 3) ORDER BY p, c;
-- A ttl that equals the current one gives the same result, whether or not SQLite reveals the assignment.
INSERT INTO shifted(p, c, v, ttl) VALUES (4, 1, 10, 3600);
UPDATE shifted SET v = m.v, ttl = shifted.ttl FROM matches m WHERE p = 4 AND m.c = 9;
SELECT ringlet_cql('SELECT ttl(v) AS t FROM lab.shifted WHERE p = 4') ->> '$[0].t' > 3000;
