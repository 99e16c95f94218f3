/* A program with its own copy of SQLite, which it configures and restarts. It executes its second
 * argument on the file that its first argument names. */
#include <sqlite3.h>
#include <stddef.h>

int main(int argc, char **argv)
{
    sqlite3 *db;
    if (argc != 3 || sqlite3_config(SQLITE_CONFIG_URI, 1) != SQLITE_OK)
        return 2;
    if (sqlite3_open("plain.db", &db) || sqlite3_close(db) || sqlite3_shutdown())
        return 3;
    return sqlite3_open(argv[1], &db) || sqlite3_exec(db, argv[2], NULL, NULL, NULL) ||
           sqlite3_close(db);
}
