-- Definitions in SQLite's syntax: names, types, keys and options.
SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}');
CREATE VIRTUAL TABLE r USING ringlet(keyspace=lab, sensor TEXT, ts DATETIME, seq INT, batteryLevel INTEGER,
  [Two Words] VARCHAR(20), `a``b` DOUBLE PRECISION, token BOOL, price DECIMAL(10, 2), n NUMERIC, id UUID, l LIST<INTEGER>,
  CONSTRAINT pk PRIMARY KEY (Sensor, ts DESC, seq ASC), ttl='1d12h', gc_grace_seconds=60, comment='it''s',
  bloom_filter_fp_chance=0.1, with='crc_check_chance = 0.5');
SELECT name, type, pk FROM pragma_table_info('r');
INSERT INTO r VALUES ('s', '2026-12-01', 1, 9007199254740993, 'x', 1, 'true', '1.50', '1.50',
  '123e4567e89b12d3a456426614174000', '[4294967296]'), ('s', '2026-12-02', 2, '', '', '', '', '', '', '', '');
SELECT *, ttl BETWEEN 129000 AND 129600 FROM r WHERE sensor = 's';
SELECT typeof(batteryLevel), typeof([Two Words]), typeof(id), typeof(l) FROM r WHERE sensor = 's' AND seq = 2;
UPDATE r SET batteryLevel = '' WHERE sensor = 's';
SELECT seq FROM r WHERE sensor = 's' AND id = '123e4567e89b12d3a456426614174000';
SELECT ringlet_cql('SELECT batterylevel, "Two Words" FROM lab.r WHERE sensor = ''s'' LIMIT 1');
-- The same table in CQL's syntax.
CREATE VIRTUAL TABLE same USING ringlet(keyspace='lab', table='r', sensor text, ts timestamp, seq int, batterylevel bigint,
  "Two Words" text, "a`b" double, "token" boolean, price decimal, n double, id uuid, l list<bigint>,
  PRIMARY KEY (sensor, ts, seq), with='CLUSTERING ORDER BY (ts DESC) AND default_time_to_live = 129600 AND
  gc_grace_seconds = 60 AND comment = ''it''''s'' AND bloom_filter_fp_chance = 0.1 AND crc_check_chance = 0.5');
SELECT ts FROM same WHERE sensor = 's';
-- Words that only SQLite reserves remain names, and user-defined types take precedence.
SELECT ringlet_cql('CREATE TYPE lab.integer (a int)');
SELECT ringlet_cql('CREATE TYPE lab.datetime (b int)');
CREATE VIRTUAL TABLE old USING ringlet(keyspace='lab', constraint int PRIMARY KEY, // a comment, in CQL
  default integer, check frozen<integer>, unique datetime, foreign list<frozen<lab.datetime>>, );
INSERT INTO old VALUES (1, '{"a":1}', '{"a":2}', '{"b":3}', '[{"b":4}]');
.reopen
SELECT * FROM old WHERE "constraint" = 1;
SELECT name, type, pk FROM pragma_table_info('old');
-- A key of one column is the primary key that SQLite sees.
CREATE VIRTUAL TABLE k USING ringlet(keyspace='lab', "Id" UUID, v TEXT, w INT, PRIMARY KEY (id));
SELECT name, pk FROM pragma_table_info('k');
INSERT INTO k VALUES ('00000000000040008000000000000001', 'a', 1), ('00000000000040008000000000000002', 'b', 2);
UPDATE k SET v = v || '!' WHERE w = 1 AND allow_filtering = 1;
UPDATE k SET id = '00000000000040008000000000000002' WHERE id = '00000000000040008000000000000001';
UPDATE k SET id = '00000000000040008000000000000003' WHERE id = '00000000000040008000000000000001';
UPDATE k SET w = w + n FROM (SELECT 10 AS n) WHERE allow_filtering = 1;
UPDATE k SET ringlet_key = x'00' WHERE allow_filtering = 1;
DELETE FROM k WHERE v = 'b' AND allow_filtering = 1;
SELECT * FROM k WHERE ringlet_key IN (SELECT ringlet_key FROM k WHERE allow_filtering = 1);
SELECT ringlet_cql('DROP TABLE lab.k');
SELECT ringlet_cql('CREATE TABLE lab.k ("Id" uuid, v text, w int, PRIMARY KEY ("Id", w))');
DELETE FROM k WHERE allow_filtering = 1;
-- Other keys stay hidden.
CREATE VIRTUAL TABLE d USING ringlet(keyspace='lab', id DECIMAL PRIMARY KEY);
CREATE VIRTUAL TABLE c USING ringlet(keyspace='lab', id TEXT PRIMARY KEY, hits COUNTER DEFAULT 1);
SELECT name FROM pragma_table_xinfo('d') WHERE pk UNION ALL SELECT name FROM pragma_table_xinfo('c') WHERE pk;
INSERT INTO c(id) VALUES ('a'), ('a');
SELECT * FROM c WHERE id = 'a';
-- What cannot be enforced is refused.
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT REFERENCES r);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, FOREIGN KEY (a) REFERENCES r);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY AUTOINCREMENT);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a TEXT, PRIMARY KEY (a COLLATE NOCASE));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT GENERATED ALWAYS AS (a));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b AS (a));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT DEFAULT (a + 1));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b TEXT DEFAULT ((SELECT 1)));
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT DEFAULT 'x');
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT DEFAULT CURRENT_TIMESTAMP);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY ON CONFLICT REPLACE);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT NOT NULL ON CONFLICT IGNORE);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY ON CONFLICT ABORT, b COUNTER);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b INT PRIMARY KEY);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a PRIMARY KEY);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY b INT);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, b LIST<INT);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, ttl='1 month');
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, ttl='6M');
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, ttl='99999999999d');
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, compaction='LeveledCompactionStrategy');
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, colour=1);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', a INT PRIMARY KEY, allow_filtering=2);
CREATE VIRTUAL TABLE e USING ringlet(keyspace='lab', r, ttl=60);
-- A REAL in a text column is found by the same number.
CREATE VIRTUAL TABLE reals USING ringlet(keyspace='lab', k TEXT PRIMARY KEY, v TEXT);
INSERT INTO reals VALUES (1.0 / 3, 0.00001);
SELECT v FROM reals WHERE k = CAST(1.0 / 3 AS TEXT) AND v = 0.00001;
