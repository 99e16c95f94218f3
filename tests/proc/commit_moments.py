"""Calls a function in the middle of a COMMIT of the sqlite3 module. The caller keeps the result until the commit ends."""
import ctypes

LIBRARY = ctypes.CDLL("libsqlite3.so.0")


def get_handle(db):
    """Python's connection begins with SQLite's."""
    return ctypes.c_void_p.from_address(id(db) + object.__basicsize__)


def call_before_decision(db, function):
    """Calls `function` when the store is prepared and the file is about to commit. A true result is a veto."""
    hook = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p)(lambda _: bool(function()))
    LIBRARY.sqlite3_commit_hook(get_handle(db), hook, None)
    return hook


def call_after_decision(db, function):
    """Calls `function` when the file has committed but the store has not, by replacing the file's xFileControl."""
    file = ctypes.c_void_p()
    LIBRARY.sqlite3_file_control(get_handle(db), b"main", 7, ctypes.byref(file))
    methods = ctypes.c_void_p.from_address(file.value)
    slot = ctypes.c_void_p.from_address(methods.value + 10 * ctypes.sizeof(ctypes.c_void_p))  # in the extension's copy
    kind = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p)
    inner = kind(slot.value)

    def control(handle, op, argument):
        if op == 22:  # SQLITE_FCNTL_COMMIT_PHASETWO
            function()
        return inner(handle, op, argument)

    hook = kind(control)
    slot.value = ctypes.cast(hook, ctypes.c_void_p).value
    return hook
