-- A memtable with many terms has a Bloom filter of them, which must admit every term after each time that it has grown.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE many USING ringlet(keyspace='lab', k INT PRIMARY KEY, v INT, w TEXT);
SELECT ringlet_cql('CREATE INDEX ON lab.many (' || column1 || ')') FROM (VALUES ('v'), ('w'));
CREATE TEMP TABLE numbers AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60000) SELECT i FROM n;
INSERT INTO many SELECT i, 2 * i, 'w' || (2 * i) FROM numbers;
SELECT count(*), sum(k) FROM numbers CROSS JOIN many ON v = 2 * i;
SELECT count(*), sum(k) FROM numbers CROSS JOIN many ON w = 'w' || i;
SELECT count(*), sum(v) FROM numbers CROSS JOIN many ON k = i;
