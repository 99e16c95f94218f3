-- time_bucket, and the functions between times and time UUIDs.
SELECT value, time_bucket(value, '2026-11-25 10:37:45.678') FROM json_each(
  '["5 minutes", "1h", "1h30m", "1 hour 30 MINS", "1.5 hours", 300, "10", 0.25, "1 day", "1 week", "1 month", "1 quarter", "10 years"]');
-- The result has the format of the input. Times before the origin round down too.
SELECT value, time_bucket('1h', value), time_bucket('1 week', value), time_bucket('1 month', value) FROM json_each(
  '["2026-11-25", "2026-11-25 10:37:45", "2026-11-25 10:37:45.123456", "2026-11-25T10:37:45.678Z", "2026-12-01T00:10:00+01:00",
    "1969-12-31 23:59:59.999", "1600-02-29 12:00:00"]');
SELECT time_bucket('1 week', '2026-11-25', '2026-01-04'), time_bucket('1 month', '2026-03-14', '2030-01-15');
WITH RECURSIVE d(day) AS (SELECT '1895-01-01' UNION ALL SELECT date(day, '+13 days') FROM d WHERE day < '2105')
SELECT sum(time_bucket('1 month', day) <> date(day, 'start of month')), sum(time_bucket('1y', day) <> date(day, 'start of year')),
  sum(time_bucket('1w', day) <> date(day, '-6 days', 'weekday 1')) FROM d;
-- A number keeps its unit.
SELECT time_bucket(300, 1795603065), time_bucket(10, -1), time_bucket(10, 14, 5), time_bucket(0.5, 1.7), time_bucket(60, NULL) IS NULL;
SELECT time_bucket('5 minutes', 1795603065);
SELECT time_bucket(10, -9223372036854775808);
SELECT time_bucket('1 month 1 day', '2026-11-25');
SELECT time_bucket(0, '2026-11-25');
SELECT time_bucket('1 fortnight', '2026-11-25');
SELECT time_bucket('1h', 'now');
-- It is deterministic and innocuous.
PRAGMA trusted_schema = 0;
CREATE TABLE t(at);
CREATE INDEX by_hour ON t(time_bucket('1h', at));
INSERT INTO t VALUES ('2026-11-25 10:37');
SELECT ringlet_min_timeuuid(at), ringlet_max_timeuuid(at), ringlet_timeuuid_time(ringlet_max_timeuuid(at)),
  time_bucket('1h', ringlet_timeuuid(at)), ringlet_timeuuid_time(NULL) IS NULL FROM t;
SELECT ringlet_timeuuid(1795603065);
SELECT ringlet_timeuuid('1500-01-01');
SELECT ringlet_timeuuid_time('00000000-0000-4000-8000-00000000000b');
