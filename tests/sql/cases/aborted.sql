-- A write that exceeds the size limit fails its whole transaction. The limit in the message depends on the backend.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', k INT, c INT, v BLOB, PRIMARY KEY (k, c));
CREATE VIEW large AS WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 102)
    SELECT 1, i, zeroblob(iif(i = 102, 70000000, 1)) FROM n;
BEGIN;
INSERT INTO t VALUES (1, 1, x'00');
SAVEPOINT s;
.like
INSERT INTO t SELECT * FROM large;
.like
INSERT INTO t VALUES (1, 2, x'00');
ROLLBACK TO s;
.like
INSERT INTO t VALUES (1, 3, x'00');
.like
SELECT ringlet_cql('INSERT INTO lab.t (k, c) VALUES (1, 4)');
.like
COMMIT;
SELECT count(*) FROM t WHERE k = 1;
-- A failed autocommit statement does not affect the next one.
.like
INSERT INTO t SELECT * FROM large;
INSERT INTO t VALUES (1, 5, x'00');
-- An error in the statement itself does not abort the transaction.
BEGIN;
INSERT INTO t VALUES (NULL, 6, x'00');
INSERT INTO t VALUES (1, 7, x'00');
COMMIT;
SELECT c FROM t WHERE k = 1;
