-- An expired cell is written again with the same timestamp. The later expiry wins, in the table and in its views.
SELECT ringlet_consistency('ALL') IS NOT NULL;
SELECT ringlet_cql('CREATE TABLE conformance.t (k int, c int, g int, v int, PRIMARY KEY (k, c))');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.by_g
  AS SELECT * FROM conformance.t
  WHERE g IS NOT NULL AND k IS NOT NULL AND c IS NOT NULL
  PRIMARY KEY (g, k, c)');
SELECT ringlet_cql('CREATE MATERIALIZED VIEW conformance.by_c
  AS SELECT * FROM conformance.t
  WHERE k IS NOT NULL AND c IS NOT NULL
  PRIMARY KEY (c, k)');
CREATE VIRTUAL TABLE t USING ringlet(conformance.t);
CREATE VIRTUAL TABLE by_g USING ringlet(conformance.by_g);
CREATE VIRTUAL TABLE by_c USING ringlet(conformance.by_c);
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 10 AND TTL 1 SET g = 1, v = 1 WHERE k IN (1, 2, 3) AND c = 1');
.rows 0
SELECT k FROM t WHERE k IN (1, 2, 3);
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 10 AND TTL 10000 SET g = 1, v = 2 WHERE k = 1 AND c = 1');

-- Compaction of the expired cells does not change the outcome, before or after the second write.
.compact
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 10 AND TTL 10000 SET g = 2, v = 3 WHERE k = 2 AND c = 1');

-- A cell without a TTL loses against one that has expired.
SELECT ringlet_cql('UPDATE conformance.t USING TIMESTAMP 10 SET g = 3, v = 4 WHERE k = 3 AND c = 1');
SELECT k, g, v FROM t WHERE k IN (1, 2, 3) ORDER BY k;
SELECT k, g, v FROM by_g WHERE g IN (1, 2, 3) ORDER BY k;
SELECT k, g, v FROM by_c WHERE c = 1;

-- A tombstone wins against both.
SELECT ringlet_cql('DELETE g FROM conformance.t USING TIMESTAMP 10 WHERE k = 1 AND c = 1');
SELECT k FROM by_g WHERE g IN (1, 2, 3);
SELECT k, g, v FROM by_c WHERE c = 1;

-- SQL's ttl reaches the views, and so does the expiry that a later UPDATE inherits.
INSERT INTO t(k, c, g, v, ttl) VALUES (7, 7, 7, 7, 1000);
UPDATE t SET ttl = 5000 WHERE k = 7;
UPDATE t SET g = 8 WHERE k = 7;
SELECT g, v, ttl BETWEEN 4000 AND 5000 FROM by_g WHERE g IN (7, 8);
SELECT g, v, ttl BETWEEN 4000 AND 5000 FROM by_c WHERE c = 7;
UPDATE t SET ttl = 1 WHERE k = 7;
.rows 0
SELECT k FROM by_g WHERE g = 8 UNION ALL SELECT k FROM by_c WHERE c = 7;
