/* Tests the syntax trees of index, role, view and DESCRIBE statements, and of statements that are
 * parsed but unsupported. Without these tests a statement from a driver or cqlsh could be misparsed
 * or reported as a syntax error. */
#include <stdio.h>

#include "tests/lib/ck.h"
#include "tests/unit/cql/parse/sexpr.h"

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(indexes)
{
    TREES({"CREATE INDEX ON t (a)", "(create-index t plain a)"},
          {"CREATE INDEX IF NOT EXISTS \"I\" ON k.t (values(m))",
           "(create-index conditional k.t values m named I)"},
          {"CREATE INDEX ON t (values)", "(create-index t plain values)"},
          {"CREATE INDEX keys ON t (keys(keys))", "(create-index t keys keys named keys)"},
          {"CREATE INDEX ON t (ENTRIES(m))", "(create-index t entries m)"},
          {"CREATE INDEX ON t (full(l))", "(create-index t full l)"},
          {"CREATE CUSTOM INDEX i ON t (\"A\") USING 'StorageAttachedIndex' WITH OPTIONS = "
           "{'case_sensitive': 'false', 'ascii': true}",
           "(create-index t custom plain A named i using StorageAttachedIndex (with options= (map "
           "'case_sensitive' 'false' 'ascii' "
           "true)))"},
          {"CREATE INDEX custom ON t (a) USING 'sai'",
           "(create-index t plain a named custom using sai)"},
          {"DROP INDEX k.i", "(drop-index k.i)"},
          {"DROP INDEX IF EXISTS i", "(drop-index conditional i)"});
    fails("CREATE INDEX ON t (a, b)", BASE_E_INVALID, "multi-column indexes");
    fails("CREATE INDEX ON t (first(a))", BASE_E_SYNTAX,
          "line 1:19 no viable alternative at input 'first'");
}

TEST(roles)
{
    TREES({"CREATE ROLE IF NOT EXISTS r WITH PASSWORD = 'p''w' AND LOGIN = true AND SUPERUSER = "
           "false AND OPTIONS = {'a': 1}",
           "(create-role conditional r (with password= 'p'w' login= true superuser= false options= "
           "(map 'a' 1)))"},
          {"CREATE ROLE 'R S' WITH HASHED PASSWORD = '$2a$10$x' AND ACCESS TO DATACENTERS {'a', "
           "'b'} AND ACCESS FROM ALL CIDRS",
           "(create-role R S (with hashed password= '$2a$10$x' access= (set 'a' 'b') access from= "
           "ALL))"},
          {"CREATE ROLE \"R\"", "(create-role R)"}, {"CREATE ROLE role", "(create-role role)"},
          {"ALTER ROLE IF EXISTS r WITH ACCESS TO ALL DATACENTERS AND ACCESS FROM CIDRS {'x'}",
           "(alter-role conditional r (with access= ALL access from= (set 'x')))"},
          {"DROP ROLE IF EXISTS r", "(drop-role conditional r)"},
          {"CREATE USER IF NOT EXISTS u WITH PASSWORD 'x' SUPERUSER",
           "(create-role conditional u user (with password= 'x' superuser= true))"},
          {"CREATE USER Dan", "(create-role Dan user)"},
          {"ALTER USER Dan SUPERUSER", "(alter-role Dan user (with superuser= true))"},
          {"DROP USER Dan", "(drop-role Dan user)"}, {"DROP USER Login", "(drop-role Login user)"},
          {"CREATE ROLE Dan", "(create-role dan)"}, {"DROP ROLE \"Dan\"", "(drop-role Dan)"},
          {"CREATE USER 'U' NOSUPERUSER", "(create-role U user (with superuser= false))"},
          {"CREATE USER u WITH HASHED PASSWORD 'x'",
           "(create-role u user (with hashed password= 'x'))"},
          {"ALTER USER u WITH PASSWORD 'x'", "(alter-role u user (with password= 'x'))"},
          {"DROP USER user", "(drop-role user user)"}, {"LIST ROLES", "(list-roles recursive)"},
          {"LIST ROLES OF r NORECURSIVE", "(list-roles of r)"},
          {"LIST ROLES OF 'R S'", "(list-roles recursive of R S)"},
          {"LIST USERS", "(list-roles user recursive)"});
    fails("ALTER ROLE r WITH PASSWORD 'a'", BASE_E_SYNTAX, "at input '*******': expected");
    fails("SELECT password FROM t x", BASE_E_SYNTAX, "at input 'x'");
    fails("CREATE ROLE r WITH PASSWORD = 'a' AND HASHED PASSWORD = 'b'", BASE_E_SYNTAX,
          "mutually exclusive");
    fails("CREATE ROLE r WITH PASSWORD = 'a' AND PASSWORD = 'b'", BASE_E_SYNTAX,
          "Multiple definitions for property 'password'");
    fails("CREATE USER \"U\"", BASE_E_SYNTAX, "not supported for user names");
    fails("CREATE ROLE r WITH LOGIN = 'x'", BASE_E_SYNTAX, "expected true or false");
}

TEST(describes)
{
    TREES({"DESCRIBE CLUSTER", "(describe cluster)"}, {"desc schema", "(describe schema)"},
          {"DESCRIBE FULL SCHEMA WITH INTERNALS", "(describe full-schema internals)"},
          {"DESCRIBE KEYSPACES", "(describe keyspaces)"},
          {"DESCRIBE KEYSPACE", "(describe keyspace)"},
          {"DESCRIBE KEYSPACE \"K\" WITH INTERNALS", "(describe K keyspace internals)"},
          {"DESCRIBE ONLY KEYSPACE k", "(describe k keyspace only)"},
          {"DESC TABLES", "(describe tables)"}, {"DESC COLUMNFAMILIES", "(describe tables)"},
          {"DESC TABLE k.t WITH INTERNALS", "(describe k.t table internals)"},
          {"DESC COLUMNFAMILY t", "(describe t table)"},
          {"DESCRIBE INDEX k.i", "(describe k.i index)"},
          {"DESCRIBE MATERIALIZED VIEW v", "(describe v view)"},
          {"DESCRIBE TYPES", "(describe types)"},
          {"DESCRIBE TYPE k.type", "(describe k.type type)"},
          {"DESCRIBE FUNCTIONS", "(describe functions)"},
          {"DESCRIBE FUNCTION k.f", "(describe k.f function)"},
          {"DESCRIBE AGGREGATES", "(describe aggregates)"},
          {"DESCRIBE AGGREGATE f", "(describe f aggregate)"}, {"DESCRIBE x", "(describe x any)"},
          {"DESC k.\"T\"", "(describe k.T any)"}, {"DESC list", "(describe list any)"});
    fails("DESCRIBE", BASE_E_SYNTAX, "<EOF>");
    fails("DESCRIBE WITH INTERNALS", BASE_E_SYNTAX, "line 1:9");
}

TEST(views)
{
    TREES({"CREATE MATERIALIZED VIEW IF NOT EXISTS k.v AS SELECT a, b FROM k.t WHERE a IS NOT NULL "
           "AND b IS NOT NULL AND c > 1 PRIMARY KEY ((a), b) WITH CLUSTERING ORDER BY (b DESC)",
           "(create-view conditional k.v of k.t)"},
          {"CREATE MATERIALIZED VIEW v AS SELECT * FROM t PRIMARY KEY (a)", "(create-view v of t)"},
          {"ALTER MATERIALIZED VIEW IF EXISTS v WITH comment = 'x'",
           "(alter-view conditional v (with comment= 'x'))"},
          {"DROP MATERIALIZED VIEW IF EXISTS k.v", "(drop-view conditional k.v)"});
    fails("CREATE MATERIALIZED VIEW v AS SELECT a FROM t", BASE_E_SYNTAX, "<EOF>");
}

TEST(permissions)
{
    TREES({"GRANT SELECT ON KEYSPACE k TO r", "(grant data/k SELECT of r)"},
          {"GRANT ALL PERMISSIONS ON ROLE a TO 'r'",
           "(grant roles/a ALTER DROP AUTHORIZE DESCRIBE of r)"},
          {"GRANT CREATE, alter PERMISSION, UNMASK ON k.t TO r",
           "(grant data/k/t ALTER UNMASK of r)"},
          {"REVOKE MODIFY ON ALL TABLES IN KEYSPACE k FROM r", "(revoke data/k/* MODIFY of r)"},
          {"GRANT AUTHORIZE ON ALL KEYSPACES TO r", "(grant data AUTHORIZE of r)"},
          {"GRANT DESCRIBE ON ALL ROLES TO r", "(grant roles DESCRIBE of r)"},
          {"GRANT a TO b", "(grant-role a of b)"},
          {"REVOKE role FROM 'b'", "(revoke-role role of b)"},
          {"LIST ALL PERMISSIONS", "(list-permissions all recursive)"},
          {"LIST SELECT PERMISSION ON TABLE k.t OF r NORECURSIVE",
           "(list-permissions data/k/t SELECT of r)"});
    fails("GRANT SELECT ON t", BASE_E_SYNTAX, "<EOF>");
    fails("GRANT CREATE, EXECUTE ON t TO r", BASE_E_SYNTAX, "DataResource does not support any");
    fails("REVOKE SELECT ON ALL ROLES FROM r", BASE_E_SYNTAX, "RoleResource does not support any");
}

TEST(unsupported_statements_are_parsed)
{
    TREES({"CREATE OR REPLACE FUNCTION k.f (a int, b frozen<list<text>>) CALLED ON NULL INPUT "
           "RETURNS text LANGUAGE java AS $$return 1;$$",
           "(refused CREATE FUNCTION)"},
          {"CREATE FUNCTION IF NOT EXISTS f () RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE "
           "java AS 'x'",
           "(refused CREATE FUNCTION)"},
          {"DROP FUNCTION IF EXISTS f (int, text)", "(refused DROP FUNCTION)"},
          {"DROP FUNCTION k.f", "(refused DROP FUNCTION)"},
          {"CREATE OR REPLACE AGGREGATE a (int) SFUNC f STYPE tuple<int, bigint> FINALFUNC g "
           "INITCOND (0, 0)",
           "(refused CREATE AGGREGATE)"},
          {"CREATE AGGREGATE IF NOT EXISTS a () SFUNC f STYPE int", "(refused CREATE AGGREGATE)"},
          {"DROP AGGREGATE IF EXISTS a ()", "(refused DROP AGGREGATE)"},
          {"CREATE TRIGGER IF NOT EXISTS x ON k.t USING 'org.X'", "(refused CREATE TRIGGER)"},
          {"DROP TRIGGER IF EXISTS x ON t", "(refused DROP TRIGGER)"},
          {"ADD IDENTITY IF NOT EXISTS 'spiffe://x' TO ROLE 'r'", "(refused ADD IDENTITY)"},
          {"DROP IDENTITY IF EXISTS 'spiffe://x'", "(refused DROP IDENTITY)"},
          {"GRANT EXECUTE ON FUNCTION k.f (int) TO r", "(refused A permission on functions)"},
          {"GRANT EXECUTE ON ALL FUNCTIONS IN KEYSPACE k TO r",
           "(refused A permission on functions)"},
          {"GRANT EXECUTE ON MBEAN 'x' TO r", "(refused A permission on MBeans)"},
          {"REVOKE DROP ON ALL MBEANS FROM r", "(refused A permission on MBeans)"},
          {"ALTER TABLE t DROP COMPACT STORAGE", "(refused DROP COMPACT STORAGE)"});
    fails("CREATE MATERIALIZED VIEW v AS SELECT a FROM t", BASE_E_SYNTAX, "<EOF>");
    refuses("CREATE TRIGGER x ON t USING 'y'", BASE_E_INVALID,
            "CREATE TRIGGER is not supported: triggers require Java code");
    refuses("SELECT * FROM t", BASE_E_INVALID, "SELECT is not a schema change");
}
