#!/bin/bash
# sqlite-jdbc 3.55.0.0 (Maven Central), with its SQLite 3.55.0: DatabaseMetaData.getIndexInfo throws a syntax error for a
# virtual table that is declared WITHOUT ROWID.
#
# PRAGMA index_list shows an index for the primary key of such a table, under a name that PRAGMA index_info does not know.
# The driver builds a query with one SELECT for each indexed column, which is malformed if there is none. A module cannot
# avoid this except by having rowids. The output seen is in `expected` below. Needs a JDK, Maven, a C compiler and
# sqlite3ext.h.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy -Dartifact=org.xerial:sqlite-jdbc:3.55.0.0 \
    -DoutputDirectory=. >&2
cat >keyed.c <<'C'
/* A module whose tables have a primary key and no rows. */
#include <sqlite3ext.h>
SQLITE_EXTENSION_INIT1

static int create(sqlite3 *db, void *aux, int argc, const char *const *argv, sqlite3_vtab **out, char **error)
{
    static sqlite3_vtab table;
    *out = &table;
    return sqlite3_declare_vtab(db, "CREATE TABLE x(k TEXT PRIMARY KEY, v) WITHOUT ROWID");
}
static int best_index(sqlite3_vtab *table, sqlite3_index_info *info) { return SQLITE_OK; }
static int disconnect(sqlite3_vtab *table) { return SQLITE_OK; }
static int open_cursor(sqlite3_vtab *table, sqlite3_vtab_cursor **out)
{
    static sqlite3_vtab_cursor cursor;
    *out = &cursor;
    return SQLITE_OK;
}
static int do_nothing(sqlite3_vtab_cursor *cursor) { return SQLITE_OK; }
static int filter(sqlite3_vtab_cursor *cursor, int plan, const char *text, int argc, sqlite3_value **argv) { return SQLITE_OK; }
static int at_end(sqlite3_vtab_cursor *cursor) { return 1; }
static int column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int index) { return SQLITE_OK; }

int sqlite3_keyed_init(sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    static const sqlite3_module module = {0,           create,     create, best_index, disconnect, disconnect,
                                          open_cursor, do_nothing, filter, do_nothing, at_end,     column};
    SQLITE_EXTENSION_INIT2(api);
    return sqlite3_create_module(db, "keyed", &module, 0);
}
C
cc -shared -fPIC -o keyed.so keyed.c
cat >Finding.java <<'JAVA'
import java.sql.*;

public class Finding {
    public static void main(String[] arguments) throws SQLException {
        Connection db = DriverManager.getConnection("jdbc:sqlite::memory:?enable_load_extension=true");
        Statement sql = db.createStatement();
        System.out.println("SQLite " + db.getMetaData().getDatabaseProductVersion());
        sql.execute("SELECT load_extension('./keyed.so')");
        sql.execute("CREATE TABLE plain(k TEXT PRIMARY KEY, v) WITHOUT ROWID");
        sql.execute("CREATE VIRTUAL TABLE virt USING keyed");
        for (String table : new String[] {"plain", "virt"}) {
            String index = sql.executeQuery("PRAGMA index_list(" + table + ")").getString("name");
            int count = sql.executeQuery("SELECT count(*) FROM pragma_index_info('" + index + "')").getInt(1);
            System.out.printf("%s: index %s has %d columns; getIndexInfo: ", table, index, count);
            try (ResultSet rows = db.getMetaData().getIndexInfo(null, null, table, false, false)) {
                System.out.println(rows.getString("COLUMN_NAME"));
            } catch (SQLException e) {
                System.out.println(e.getMessage());
            }
        }
    }
}
JAVA
expected='SQLite 3.55.0
plain: index sqlite_autoindex_plain_1 has 1 columns; getIndexInfo: k
virt: index sqlite_butoindex_x_1 has 0 columns; getIndexInfo: [SQLITE_ERROR] SQL error or missing database (near ")": syntax error)'
seen=$(java -cp sqlite-jdbc-3.55.0.0.jar Finding.java)
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
