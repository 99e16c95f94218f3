-- Change feeds. Every deployment returns each write once, in order.
SELECT ringlet_cql('CREATE TABLE conformance.t (k int, c int, s text STATIC, v text, tags set<int>, PRIMARY KEY (k, c))
  WITH CLUSTERING ORDER BY (c DESC) AND cdc = true');
CREATE VIRTUAL TABLE t USING ringlet(conformance.t);
CREATE TABLE marks(name TEXT PRIMARY KEY, cursor TEXT);

-- An empty feed has a cursor too.
SELECT count(*) FROM ringlet_changes('conformance.t');
INSERT INTO marks VALUES ('empty', ringlet_changes_cursor('conformance.t'));

SELECT ringlet_cql('INSERT INTO conformance.t (k, c, s, v, tags) VALUES (1, 2, ''x'', ''a'', {3}) USING TIMESTAMP 10 AND TTL 9000');
SELECT ringlet_cql('DELETE v FROM conformance.t USING TIMESTAMP 20 WHERE k = 1 AND c = 2');
SELECT ringlet_cql('DELETE FROM conformance.t USING TIMESTAMP 30 WHERE k = 1 AND c = 2');
SELECT ringlet_cql('DELETE FROM conformance.t USING TIMESTAMP 40 WHERE k = 1 AND c > 1 AND c <= 7');
SELECT ringlet_cql('DELETE FROM conformance.t USING TIMESTAMP 50 WHERE k = 1');
SELECT op, key, cells, writetime, ttl, event ->> 'op', substr(id, 37)
  FROM ringlet_changes('conformance.t', (SELECT cursor FROM marks WHERE name = 'empty'));
SELECT event ->> '$.after._range_start.method', event ->> '$.after._range_start.values[0].value',
       event ->> '$.after._range_end.method', event ->> '$.after._range_end.values[0].value'
  FROM ringlet_changes('conformance.t') WHERE op = 'delete_range';

-- A cursor resumes inside a change.
INSERT INTO marks SELECT 'first', cursor FROM ringlet_changes('conformance.t', '') LIMIT 1;
SELECT op, writetime FROM marks, ringlet_changes('conformance.t', marks.cursor) WHERE name = 'first' LIMIT 2;

-- Renewing a cursor skips no event.
SELECT ringlet_changes_cursor('conformance.t', NULL) IS NULL;
UPDATE marks SET cursor = ringlet_changes_cursor('conformance.t', cursor);
SELECT name, count(*) FROM marks, ringlet_changes('conformance.t', marks.cursor) GROUP BY name;

-- The feed has neither uncommitted nor rolled back writes.
INSERT INTO marks VALUES ('now', ringlet_changes_cursor('conformance.t', ringlet_changes_cursor('conformance.t')));
BEGIN;
INSERT INTO t(k, c, v) VALUES (2, 1, 'undone');
SELECT count(*) FROM ringlet_changes('conformance.t', (SELECT cursor FROM marks WHERE name = 'now'));
ROLLBACK;

-- TRUNCATE and schema changes are events. Dropped columns are omitted.
INSERT INTO t(k, c, v, tags) VALUES (3, 1, 'dropped', '[1]');
SELECT ringlet_cql('TRUNCATE conformance.t');
SELECT ringlet_cql('ALTER TABLE conformance.t DROP v') LIKE 'altered%';
SELECT ringlet_cql('INSERT INTO conformance.t (k, c) VALUES (4, 1)');
SELECT op, key, cells, event ->> 'generation' > 0, event ->> 'ddl' LIKE 'CREATE TABLE conformance.t %'
  FROM ringlet_changes('conformance.t', (SELECT cursor FROM marks WHERE name = 'now'));

-- Trimming releases the changes up to a cursor.
SELECT ringlet_changes_trim('conformance.t', cursor) FROM marks WHERE name = 'now';
SELECT group_concat(op) FROM ringlet_changes('conformance.t', NULL);
.like
SELECT op FROM ringlet_changes('conformance.t', (SELECT cursor FROM marks WHERE name = 'first'));

-- A condition that fails writes nothing. A counter shows the total of its shard.
SELECT ringlet_cql('CREATE TABLE conformance.n (k int PRIMARY KEY, n counter) WITH cdc = true');
SELECT ringlet_cql('UPDATE conformance.n SET n = n + 5 WHERE k = 1');
SELECT op, cells ->> '$.n.shards[0].total' FROM ringlet_changes('conformance.n');
SELECT ringlet_cql('CREATE TABLE conformance.u (k int PRIMARY KEY, v int) WITH cdc = true');
SELECT ringlet_cql('INSERT INTO conformance.u (k, v) VALUES (1, 1) IF NOT EXISTS') ->> '$[0]."[applied]"';
SELECT ringlet_cql('INSERT INTO conformance.u (k, v) VALUES (1, 2) IF NOT EXISTS') ->> '$[0]."[applied]"';
SELECT op, cells FROM ringlet_changes('conformance.u');
