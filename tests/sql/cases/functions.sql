-- functions and tables about the node
SELECT typeof(ringlet_version());
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
SELECT ringlet_cql('CREATE TABLE lab.one (a text, b int, v int, PRIMARY KEY ((a, b)))');
SELECT ringlet_cql('CREATE TABLE lab.two (a text, c int, s text static, v set<int>, PRIMARY KEY (a, c)) WITH CLUSTERING ORDER BY (c DESC)');
.like
SELECT ringlet_cql('SELEC');
SELECT ringlet_cql('CREATE TABLE lab.one (a int PRIMARY KEY)');
SELECT ringlet_cql('DROP TABLE lab.three');
SELECT ringlet_cql();
SELECT ringlet_import('lab');
INSERT INTO lab.one VALUES ('x', 1, 10);
SELECT * FROM lab.one WHERE a = 'x' AND b = 1;
SELECT ringlet_import('lab');
SELECT ringlet_cql('ALTER TABLE lab.one ADD w text');
SELECT ringlet_cql('DROP TABLE lab.two');
SELECT ringlet_import('lab');
SELECT * FROM lab.one WHERE a = 'x' AND b = 1;
.like
SELECT * FROM lab.two WHERE a = 'x';
SELECT ringlet_import('nowhere');
SELECT ringlet_import('main');
BEGIN;
SELECT ringlet_import('lab');
INSERT INTO lab.one VALUES ('y', 1, 10, 'w');
ROLLBACK;
SELECT count(*) FROM lab.one WHERE a = 'y' AND b = 1;
SELECT ringlet_consistency(), ringlet_consistency('quorum'), ringlet_consistency();
SELECT ringlet_consistency('some');
SELECT length(ringlet_uuid()), substr(ringlet_uuid(), 15, 1), ringlet_uuid() <> ringlet_uuid();
SELECT length(ringlet_timeuuid()), substr(ringlet_timeuuid(0), 1, 18), ringlet_timeuuid() <> ringlet_timeuuid();
SELECT ringlet_token('lab.one', 'x', 1);
SELECT ringlet_token('lab.one', 'x');
SELECT ringlet_token('lab.one', 'x', 'y');
SELECT ringlet_token('lab.none', 'x');
SELECT keyspace, name, partition_key, clustering, columns, length(id) FROM ringlet_tables;
SELECT count(*) > 0 FROM ringlet_metrics;
SELECT ringlet_endpoints('lab.one', 'x', 1), json_valid(ringlet_endpoints('lab.one', 'x', 1));
SELECT ringlet_endpoints('lab.one', 'x');
SELECT ringlet_endpoints('lab.none', 'x');
SELECT datacenter, rack, address, status, state, tokens, owns, length(host_id), self FROM ringlet_status;
SELECT count(*) FROM ringlet_ring;
SELECT address, alive, state, generation > 0, hint_count FROM ringlet_peers;
SELECT json_extract(ringlet_nodetool('status', 'lab'), '$.nodes[0].code');
SELECT ringlet_nodetool('getendpoints', 'lab', 'one', 'x:1') ->> '$.endpoints[0]';
SELECT json_valid(ringlet_nodetool('info'));
SELECT json_valid(ringlet_nodetool('tablestats')), json_valid(ringlet_nodetool('flush'));
.like
SELECT ringlet_nodetool('frobnicate');
SELECT count(*) FROM ringlet_pushes;
SELECT count(*) FROM ringlet_push_rejects;
SELECT ringlet_push('cassandra://127.0.0.1:1');
SELECT ringlet_push('cassandra://127.0.0.1:1', 'none');
SELECT ringlet_push_forget('none');
-- DIRECTONLY: not from a view of an untrusted database
CREATE VIEW v AS SELECT ringlet_cql('DROP TABLE lab.one');
SELECT * FROM v;
SELECT ringlet_open('/nowhere/at/all', 'nonsense');
SELECT ringlet_connect('http://127.0.0.1:99999');
SELECT ringlet_connect('http://127.0.0.1/shop,127.0.0.2/shop');
SELECT ringlet_connect('http://127.0.0.1:7000', 'timeout=5');
SELECT ringlet_connect('');
SELECT ringlet_source('/nowhere/at/all');
DETACH lab;
SELECT ringlet_close();
SELECT ringlet_import('lab');
SELECT * FROM lab.one WHERE a = 'x' AND b = 1;
-- The token of a key is that of the partition which INSERT writes. NUMERIC has one zero, and REAL has two.
CREATE VIRTUAL TABLE zero USING ringlet(keyspace='lab', n NUMERIC, r REAL, PRIMARY KEY ((n, r)));
INSERT INTO zero VALUES (-0.0, -0.0);
SELECT ringlet_token('lab.zero', column1, column2) = ringlet_cql('SELECT token(n, r) AS t FROM lab.zero') ->> '$[0].t'
  FROM (VALUES (-0.0, -0.0), ('-0.0', -0.0), (0, -0.0), (0, 0.0));
-- A REAL in a text key is spelled as SQLite spells it.
CREATE VIRTUAL TABLE spelled USING ringlet(keyspace='lab', k TEXT PRIMARY KEY, r REAL);
INSERT INTO spelled SELECT column1, column1 FROM (VALUES (-0.0), (0.1 + 0.2), (1e100), (2.0));
SELECT sum(ringlet_token('lab.spelled', r) = ringlet_token('lab.spelled', k)) FROM spelled WHERE allow_filtering = 1;
