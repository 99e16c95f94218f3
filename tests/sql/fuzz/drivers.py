"""One interface to the two Python bindings of SQLite. A process must load only one, as each has its own SQLite."""

CACHED_STATEMENTS = 256
VFS = "unix-excl"  # Only this process opens the files, so locking them for each statement would be wasted time.


class Sqlite3Driver:
    """Python's own module, which uses the system's SQLite."""

    def __init__(self):
        import sqlite3
        self.module, self.error, self.version = sqlite3, sqlite3.Error, sqlite3.sqlite_version_info

    def open(self, path):
        return self.module.connect(f"file:{path}?vfs={VFS}", uri=True, timeout=0, isolation_level=None,
                                   cached_statements=CACHED_STATEMENTS)

    def create_function(self, connection, name, function, arity=1):
        connection.create_function(name, arity, function, deterministic=True)


class ApswDriver:
    """APSW, whose wheels bundle the newest SQLite."""

    def __init__(self):
        import apsw
        self.module, self.error = apsw, (apsw.Error, ValueError)  # It passes on the exceptions of SQL functions.
        self.version = tuple(map(int, apsw.sqlite_lib_version().split(".")))

    def open(self, path):
        return self.module.Connection(path, vfs=VFS, statementcachesize=CACHED_STATEMENTS)

    def create_function(self, connection, name, function, arity=1):
        connection.create_scalar_function(name, function, arity, deterministic=True)


DRIVERS = {"sqlite3": Sqlite3Driver, "apsw": ApswDriver}
