-- Vector indexes in CQL. The options of Cassandra's graph are accepted.
SELECT ringlet_cql('CREATE TABLE conformance.points (k int, c int, v vector<float, 2>, s vector<float, 2> STATIC,
  PRIMARY KEY (k, c)) WITH transactional_mode = ''full''');
SELECT ringlet_cql('INSERT INTO conformance.points (k, c, v) VALUES (1, 0, [NaN, 1])');
SELECT ringlet_cql('CREATE INDEX ON conformance.points (v) USING ''sai''
  WITH OPTIONS = {''maximum_node_connections'': 32, ''construction_beam_width'': 200, ''optimize_for'': ''recall''}');
SELECT ringlet_cql('CREATE INDEX ON conformance.points (s) USING ''sai''');
CREATE VIRTUAL TABLE points USING ringlet(conformance.points);
INSERT INTO points (k, c, v) VALUES (1, 1, '[0, 1]'), (1, 2, '[1, 0]'), (1, 3, '[1, 1]'), (1, 4, NULL);
-- Every kind of write refuses an unusable vector and writes nothing.
SELECT ringlet_cql('INSERT INTO conformance.points (k, c, v) VALUES (2, 1, [0, -0.0]) IF NOT EXISTS');
SELECT ringlet_cql('INSERT INTO conformance.points JSON ''{"k": 2, "c": 1, "v": [0, 0]}''');
SELECT ringlet_cql('BEGIN BATCH
  INSERT INTO conformance.points (k, c) VALUES (2, 1);
  UPDATE conformance.points SET s = [1, Infinity] WHERE k = 2;
APPLY BATCH');
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT v FROM conformance.points WHERE k = 1 AND c = 0);
  UPDATE conformance.points SET v = x.v WHERE k = 2 AND c = 1;
COMMIT TRANSACTION');
INSERT INTO points (k, c, v) VALUES (2, 1, '[1, 1]'), (2, 2, '[0, 0]');
SELECT count(*) FROM points WHERE k = 2;
-- Each search in a transaction gets its own rows, without the null and the NaN that predates the index.
SELECT ringlet_cql('BEGIN TRANSACTION
  LET x = (SELECT c FROM conformance.points WHERE k = 1 ORDER BY v ANN OF [1, 0] LIMIT 1);
  LET y = (SELECT c FROM conformance.points WHERE k = 1 AND c > 3 ORDER BY v ANN OF [1, 0] LIMIT 1);
  SELECT c FROM conformance.points WHERE k = 1 ORDER BY v ANN OF [0, 1] LIMIT 9;
  IF x.c = 2 AND y IS NULL THEN
    DELETE FROM conformance.points WHERE k = 1 AND c = 2;
  END IF
COMMIT TRANSACTION');
SELECT ringlet_cql('SELECT c FROM conformance.points WHERE k = 1 ORDER BY v ANN OF [1, 0] LIMIT 1');
SELECT ringlet_cql('SELECT c FROM conformance.points ORDER BY v ANN OF [1, 0] LIMIT 9');
