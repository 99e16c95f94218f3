-- A transaction's writes to one table are not visible in another table that has the same keys.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE checking USING ringlet(keyspace='lab', id INT PRIMARY KEY, balance INT);
CREATE VIRTUAL TABLE savings USING ringlet(keyspace='lab', id INT PRIMARY KEY, balance INT);
INSERT INTO checking VALUES (1, 100);
INSERT INTO savings VALUES (1, 5000);
BEGIN;
UPDATE checking SET balance = balance - 30 WHERE id = 1;
UPDATE savings SET balance = balance + 30 WHERE id = 1;
COMMIT;
SELECT checking.balance, savings.balance FROM checking JOIN savings USING (id) WHERE id = 1;
-- A savepoint covers all tables, including one that is first written after it.
BEGIN;
INSERT INTO checking VALUES (2, 1);
SELECT count(*) FROM savings WHERE id = 2;
SAVEPOINT s;
INSERT INTO savings VALUES (2, 2);
UPDATE checking SET balance = 3 WHERE id = 2;
DELETE FROM savings WHERE id = 1;
SELECT (SELECT sum(balance) FROM checking WHERE id IN (1, 2)), (SELECT sum(balance) FROM savings WHERE id IN (1, 2));
ROLLBACK TO s;
SELECT (SELECT sum(balance) FROM checking WHERE id IN (1, 2)), (SELECT sum(balance) FROM savings WHERE id IN (1, 2));
INSERT OR IGNORE INTO savings VALUES (2, 4);
COMMIT;
SELECT checking.balance, savings.balance FROM checking JOIN savings USING (id) WHERE id = 2;
-- A deletion from one table does not hide the row from a DELETE on the other.
BEGIN;
DELETE FROM checking WHERE id = 1;
DELETE FROM savings WHERE id = 1;
COMMIT;
SELECT count(*) FROM savings WHERE id = 1;
-- Counter batches.
CREATE VIRTUAL TABLE hits USING ringlet(keyspace='lab', id INT PRIMARY KEY, n COUNTER);
CREATE VIRTUAL TABLE misses USING ringlet(keyspace='lab', id INT PRIMARY KEY, n COUNTER);
INSERT INTO hits VALUES (1, 1000);
BEGIN;
INSERT INTO hits VALUES (1, 10);
INSERT INTO misses VALUES (1, 1);
UPDATE misses SET n = n + 1 WHERE id = 1;
COMMIT;
SELECT hits.n, misses.n FROM hits JOIN misses USING (id) WHERE id = 1;
-- ROLLBACK TO undoes the writes to a table that was created after the savepoint.
SELECT ringlet_cql('CREATE TABLE lab.late (id int PRIMARY KEY)');
BEGIN;
SAVEPOINT a;
CREATE VIRTUAL TABLE late USING ringlet(lab.late);
INSERT INTO late VALUES (1);
SELECT changes();
ROLLBACK TO a;
COMMIT;
SELECT ringlet_cql('SELECT * FROM lab.late');
