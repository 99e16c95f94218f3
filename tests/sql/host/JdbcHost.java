// Tests the extension under sqlite-jdbc.
//
// Usage: java -cp sqlite-jdbc.jar JdbcHost.java EXTENSION
//
// Most operations run on two databases, one with ordinary tables and one with Ringlet's, and must give the same result.
// The remaining checks cover the differences that docs/ecosystem.md lists.
import java.math.BigDecimal;
import java.sql.*;
import java.time.*;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Calendar;
import java.util.List;
import java.util.TimeZone;
import java.util.UUID;
import org.sqlite.SQLiteException;

public class JdbcHost {
    interface Operation {
        Object run(Connection connection) throws SQLException;
    }

    static final Instant NOON = Instant.parse("2026-12-01T12:00:00Z");
    static final String TEXT_TIMES = "&date_class=TEXT";
    static String extension;
    static Connection plain, ringlet;
    static boolean failed;

    static Connection connect(String file, String options) throws SQLException {
        Connection connection = DriverManager.getConnection("jdbc:sqlite:" + file + "?enable_load_extension=true" + options);
        query(connection, "SELECT load_extension(?)", extension);
        return connection;
    }

    static Timestamp afterNoon(long nanoseconds) {
        return Timestamp.from(NOON.plusNanos(nanoseconds));
    }

    static PreparedStatement prepare(Connection connection, String sql, Object... values) throws SQLException {
        PreparedStatement statement = connection.prepareStatement(sql);
        for (int i = 0; i < values.length; i++) {
            if (values[i] instanceof Timestamp) statement.setTimestamp(i + 1, (Timestamp) values[i]);
            else statement.setObject(i + 1, values[i]);
        }
        return statement;
    }

    // Returns the number of affected rows, or the code of a constraint error.
    static Object update(Connection connection, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = prepare(connection, sql, values)) {
            return statement.executeUpdate();
        } catch (SQLiteException e) {
            if (!e.getResultCode().name().startsWith("SQLITE_CONSTRAINT")) throw e;
            return e.getResultCode();
        }
    }

    // Returns all cells of a result. A column named ts is read with getTimestamp.
    static List<Object> query(Connection connection, String sql, Object... values) throws SQLException {
        List<Object> cells = new ArrayList<>();
        try (PreparedStatement statement = prepare(connection, sql, values); ResultSet rows = statement.executeQuery()) {
            while (rows.next()) {
                for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
                    Object cell = rows.getMetaData().getColumnName(i).equals("ts") ? rows.getTimestamp(i) : rows.getObject(i);
                    cells.add(cell instanceof byte[] ? Arrays.toString((byte[]) cell) : cell);
                }
            }
        }
        return cells;
    }

    // Returns the named columns of a result of DatabaseMetaData, and closes it.
    static List<String> select(ResultSet rows, String... columns) throws SQLException {
        List<String> cells = new ArrayList<>();
        try (rows) {
            while (rows.next()) for (String column : columns) cells.add(rows.getString(column));
        }
        return cells;
    }

    static void expect(String what, Object got, Object want) {
        if (String.valueOf(got).equals(String.valueOf(want))) return;
        System.out.printf("FAILED: %s%n    got  %s%n    want %s%n", what, got, want);
        failed = true;
    }

    static void compare(String what, Operation operation) throws SQLException {
        Object want = operation.run(plain);
        if (List.of().equals(want)) throw new AssertionError(what + ": the ordinary table gives no rows");
        expect(what, operation.run(ringlet), want);
    }

    static void compareUpdate(String sql, Object... values) throws SQLException {
        compare(sql, connection -> update(connection, sql, values));
    }

    static void compareQuery(String sql, Object... values) throws SQLException {
        compare(sql, connection -> query(connection, sql, values));
    }

    static void create(Connection connection, String name, String columns) throws SQLException {
        update(connection, String.format(connection == plain ? "CREATE TABLE %s(%s)"
                : "CREATE VIRTUAL TABLE %s USING ringlet(%s, allow_filtering=1)", name, columns));
    }

    // Runs an operation in a transaction, and returns its result.
    static Object transact(Connection connection, boolean commit, Operation operation) throws SQLException {
        connection.setAutoCommit(false);
        Object result = operation.run(connection);
        if (commit) connection.commit();
        else connection.rollback();
        connection.setAutoCommit(true);
        return result;
    }

    static void testWrites() throws SQLException {
        String insert = "INSERT INTO users VALUES (?, ?, ?, ?, ?, ?)", list = "SELECT * FROM users ORDER BY id";
        for (Connection c : List.of(plain, ringlet))
            create(c, "users", "id INTEGER PRIMARY KEY ON CONFLICT ABORT, fullName VARCHAR(20) NOT NULL, score REAL, "
                    + "photo BLOB, active BOOLEAN DEFAULT 1, ts DATETIME");
        compareUpdate(insert, 1, "Zo\u00eb \ud83d\ude00", 0.1, new byte[] {0, -1}, false, afterNoon(123456789));
        compareUpdate(insert, Long.MAX_VALUE, "", null, new byte[0], true, null);
        compareUpdate("INSERT INTO users(id, fullName) VALUES (?, ?)", 2, "Bo");
        compareUpdate(insert, 1, "duplicate", null, null, true, null);
        compareUpdate(insert, 3, null, null, null, true, null);
        compareUpdate("UPDATE users SET score = score + ?, active = ? WHERE id = ?", 1, true, 1);
        compareUpdate("UPDATE users SET score = 0 WHERE id = ?", 404);
        compareQuery(list);
        for (boolean commit : new boolean[] {false, true}) {
            compare("a transaction with a savepoint", connection -> transact(connection, commit, c -> {
                update(c, insert, 4, "Di", 4, null, false, afterNoon(0));
                Savepoint savepoint = c.setSavepoint();
                update(c, "DELETE FROM users WHERE id = ?", 1);
                c.rollback(savepoint);
                update(c, "DELETE FROM users WHERE id = ?", 2);
                return query(c, list);
            }));
            compareQuery(list);
        }
    }

    static void testCompositeKey() throws SQLException {
        for (Connection c : List.of(plain, ringlet))
            create(c, "readings", "sensor TEXT, ts DATETIME, celsius REAL, PRIMARY KEY (sensor, ts)");
        compare("executeBatch", connection -> transact(connection, true, c -> {
            try (PreparedStatement insert = c.prepareStatement("INSERT INTO readings VALUES (?, ?, ?)")) {
                for (int i = 0; i < 30; i++) {
                    insert.setString(1, "s" + i % 3);
                    insert.setTimestamp(2, afterNoon(i * 1_500_000_000L));
                    insert.setDouble(3, i);
                    insert.addBatch();
                }
                return Arrays.toString(insert.executeBatch());
            }
        }));
        Timestamp first = afterNoon(0), later = afterNoon(9_000_000_000L);
        compareQuery("SELECT count(*) FROM readings");
        compareQuery("SELECT sensor, avg(celsius) FROM readings WHERE celsius > ? GROUP BY sensor ORDER BY sensor", 10);
        compareQuery("SELECT * FROM readings ORDER BY sensor, ts LIMIT ? OFFSET ?", 7, 7);
        compareQuery("SELECT * FROM readings WHERE sensor = ? AND ts < ? ORDER BY ts DESC LIMIT 2", "s0", later);
        compareQuery("SELECT max(ts) AS ts FROM readings WHERE sensor = ?", "s1");
        compareQuery("SELECT * FROM readings WHERE (sensor, ts) > (?, ?) ORDER BY sensor, ts LIMIT 9", "s0", later);
        compareQuery("SELECT * FROM readings WHERE ts <= ? OR ts > ? ORDER BY ts", first, later);
        compareUpdate("UPDATE readings SET celsius = -1 WHERE sensor = ? AND ts = ?", "s0", later);
        compareUpdate("DELETE FROM readings WHERE sensor = ? AND ts BETWEEN ? AND ?", "s1", first, later);
        compareQuery("SELECT * FROM readings ORDER BY ts");
    }

    static void testMetadata(String table) throws SQLException {
        String[] types = {"TABLE", "VIRTUAL TABLE"};
        compare("getTables", c -> select(c.getMetaData().getTables(null, null, table, types), "TABLE_NAME"));
        compare("getPrimaryKeys", c -> select(c.getMetaData().getPrimaryKeys(null, null, table), "COLUMN_NAME", "KEY_SEQ"));
        compare("ResultSetMetaData", c -> {
            List<Object> facts = new ArrayList<>();
            try (PreparedStatement statement = prepare(c, "SELECT * FROM " + table + " LIMIT 0");
                    ResultSet rows = statement.executeQuery()) {
                ResultSetMetaData columns = rows.getMetaData();
                for (int i = 1; i <= columns.getColumnCount(); i++) {
                    facts.add(List.of(columns.getTableName(i), columns.getColumnName(i), columns.getColumnTypeName(i),
                            columns.getPrecision(i)));
                    facts.add(select(c.getMetaData().getColumns(null, null, table, columns.getColumnName(i)),
                            "ORDINAL_POSITION", "TYPE_NAME", "DATA_TYPE"));
                }
            }
            return facts;
        });
    }

    static void testMigration() throws SQLException {
        for (boolean commit : new boolean[] {false, true}) {
            compare("a migration", connection -> transact(connection, commit, c -> {
                create(c, "new_users", "id INTEGER PRIMARY KEY, name TEXT, stars INTEGER DEFAULT 3");
                Object count = update(c, "INSERT INTO new_users(id, name) SELECT id, fullName FROM users");
                update(c, "DROP TABLE users");
                update(c, "ALTER TABLE new_users RENAME TO users");
                return count;
            }));
            compareQuery("SELECT * FROM users ORDER BY id");
        }
    }

    static void testValues() throws SQLException {
        create(ringlet, "orders", "id UUID PRIMARY KEY, price DECIMAL(30,2), day DATE, opens TIME, placed DATETIME");
        Object[] values = {UUID.randomUUID(), new BigDecimal("12345678901234567890.10"), LocalDate.of(2026, 12, 1),
            LocalTime.of(9, 30), LocalDateTime.of(2026, 12, 1, 9, 30)};
        update(ringlet, "INSERT INTO orders VALUES (?, ?, ?, ?, ?)", values);
        String find = "SELECT * FROM orders WHERE id = ? AND price = ? AND day = ? AND opens = ? AND placed = ?";
        try (PreparedStatement statement = prepare(ringlet, find, values); ResultSet row = statement.executeQuery()) {
            expect("UUID", row.getString(1), values[0]);
            for (int i = 1; i < values.length; i++)
                expect(values[i].getClass().getName(), row.getObject(i + 1, values[i].getClass()), values[i]);
        }
    }

    // Checks that setTimestamp stores the right instant, that the conditions find it, and that getTimestamp returns it.
    // The conditions compare the key ts and the column v with ?1, which is that instant, and ?2, which is later.
    static void testTimestamps(String zone, String type, String options, Calendar calendar, List<String> conditions)
            throws SQLException {
        String what = String.join(" ", zone, type, options, "");
        TimeZone.setDefault(TimeZone.getTimeZone(zone));
        try (Connection c = connect("times.db", options)) {
            create(c, "times", "id INTEGER, ts " + type + ", v " + type + ", PRIMARY KEY (id, ts)");
            if (type.equals("TIMESTAMP"))  // This gives it the spelling of CQL, which has a zone.
                query(c, "SELECT ringlet_cql(?)", "ALTER TABLE times WITH extensions = {'sqlite_times': ''}");
            if (options.isEmpty())  // The driver binds milliseconds, which a strict table refuses.
                query(c, "SELECT ringlet_cql(?)", "ALTER TABLE times WITH extensions = {'sqlite_times': '1'}");
            for (String text : List.of("1959-12-31T23:59:59.999999999Z", "2026-12-01T23:30:00.123456789Z",
                    "2026-12-01T23:30:00.000Z")) {
                Instant instant = Instant.parse(text);
                Timestamp at = Timestamp.from(instant), later = Timestamp.from(instant.plusMillis(1));
                update(c, "INSERT INTO times VALUES (1, ?1, ?1), (1, ?2, ?2)", at, later);
                for (String condition : conditions) {
                    String sql = "SELECT ts, strftime('%Y-%m-%dT%H:%M:%f', v) FROM times WHERE id = 1 AND " + condition;
                    try (PreparedStatement statement = prepare(c, sql, at, later); ResultSet row = statement.executeQuery()) {
                        expect(what + condition, row.next(), true);
                        Timestamp read = calendar == null ? row.getTimestamp(1) : row.getTimestamp(1, calendar);
                        expect(what + condition, List.of(read.toInstant(), row.getString(2), row.next()),
                                List.of(instant.truncatedTo(ChronoUnit.MILLIS), text.substring(0, 23), false));
                    }
                }
                update(c, "DELETE FROM times");
            }
            update(c, "DROP TABLE times");
        }
    }

    static void testTimestamps() throws SQLException {
        List<String> simple = List.of("ts = ?1 AND v <> ?2", "v = ?1 AND ts <> ?2", "ts >= ?1 AND ts < ?2",
                "v BETWEEN ?1 AND ?1 AND v < ?2", "ts IN (?1, NULL) AND ts < ?2");
        List<String> all = new ArrayList<>(simple);
        all.addAll(List.of("(v < ?2 OR ts < ?1)", "ts NOT IN (?2, ?2)", "(id, ts) < (1, ?2)"));
        testTimestamps("UTC", "DATETIME", TEXT_TIMES, null, all);
        testTimestamps("UTC", "DATETIME", "", null, simple);
        testTimestamps("Asia/Kolkata", "DATETIME", "", Calendar.getInstance(TimeZone.getTimeZone("UTC")), simple);
        testTimestamps("Asia/Kolkata", "TIMESTAMP", "&date_string_format=yyyy-MM-dd'T'HH:mm:ss.SSSXXX", null, all);
    }

    public static void main(String[] arguments) throws SQLException {
        extension = arguments[0];
        TimeZone.setDefault(TimeZone.getTimeZone("America/New_York"));
        plain = connect("plain.db", TEXT_TIMES);
        ringlet = connect("ringlet.db", TEXT_TIMES);
        testWrites();
        testCompositeKey();
        testMetadata("users");
        testMetadata("readings");
        testMigration();
        testValues();
        ringlet.close();
        ringlet = connect("ringlet.db", TEXT_TIMES);
        compareQuery("SELECT * FROM users, readings ORDER BY id, ts");
        ringlet.close();
        testTimestamps();
        System.exit(failed ? 1 : 0);
    }
}
