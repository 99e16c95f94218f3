-- Equal decimals are one row of a table but different partitions of its views. A view holds the row once, or not at all.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', p int, d decimal, w int, v text, PRIMARY KEY (p, d));
SELECT ringlet_cql('CREATE MATERIALIZED VIEW lab.moving AS SELECT * FROM lab.t WHERE p IS NOT NULL AND d IS NOT NULL AND w IS NOT NULL PRIMARY KEY (d, w, p)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW lab.fixed AS SELECT * FROM lab.t WHERE p IS NOT NULL AND d IS NOT NULL PRIMARY KEY (d, p)');
CREATE VIRTUAL TABLE moving USING ringlet(lab.moving);
CREATE VIRTUAL TABLE fixed USING ringlet(lab.fixed);
CREATE VIEW everything AS SELECT 't', p, d, w, v FROM t WHERE allow_filtering = 1 UNION ALL SELECT 'moving', p, d, w, v FROM moving WHERE allow_filtering = 1 UNION ALL SELECT 'fixed', p, d, w, v FROM fixed WHERE allow_filtering = 1;
-- The clustering key stores 100 as 1E+2, and a deletion from SQL has only the key.
INSERT INTO t(p, d, w, v) VALUES (1, '100', 1, 'a');
UPDATE t SET p = 2 WHERE p = 1;
SELECT * FROM everything;
DELETE FROM t WHERE p = 2;
SELECT * FROM everything;
INSERT INTO t(p, d, w, v) VALUES (2, '100', 1, 'b');
SELECT * FROM everything;
SELECT ringlet_cql('DELETE FROM lab.t WHERE p = 2 AND d = 100.0');
SELECT * FROM everything;
-- A write with another spelling moves the whole row.
INSERT INTO t(p, d, w, v) VALUES (3, '1.5', 1, 'a');
INSERT INTO t(p, d, v) VALUES (3, '1.50', 'b');
SELECT * FROM everything;
INSERT INTO t(p, d, w) VALUES (3, '1.500', 2);
SELECT * FROM everything;
-- A write that arrives late does not move it.
SELECT ringlet_cql('INSERT INTO lab.t (p, d, w, v) VALUES (3, 1.5000, 3, ''late'') USING TIMESTAMP 1');
SELECT * FROM everything;
-- The row returns to an earlier spelling without a write to the moving column.
INSERT INTO t(p, d, v) VALUES (3, '1.5', 'c');
INSERT INTO t(p, d, v) VALUES (3, '1.500', 'd');
SELECT p, d, w, v FROM moving WHERE allow_filtering = 1;
SELECT p, d, v FROM fixed WHERE allow_filtering = 1;
DELETE FROM t WHERE p = 3;
SELECT * FROM everything;
