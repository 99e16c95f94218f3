"""Binds the C API (bindings/c/ringlet.h) with ctypes, which releases the GIL during each call."""

import ctypes
import functools
import os
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from ctypes import POINTER, c_char_p, c_int, c_size_t, c_uint64, c_void_p, py_object
from typing import Any, Optional

from ringlet import files
from ringlet.errors import ExtensionError, StoreError

NAME_SIZE = 512
_ERROR_SIZE = 1024
_CAPSULE_NAME = b"arrow_array_stream"

Progress = ctypes.CFUNCTYPE(c_int, py_object, c_uint64)


class OpenOptions(ctypes.Structure):
    _fields_ = [
        *((name, c_char_p) for name in ("keyspace", "consistency", "secret_file", "ca", "certificate", "key")),
        ("read_only", c_int),
        ("stop_on_sigint", c_int),
    ]


class Filter(ctypes.Structure):
    _fields_ = [("column", c_char_p), ("op", c_char_p), ("value", c_char_p)]


class ExportOptions(ctypes.Structure):
    _fields_ = [
        ("columns", POINTER(c_char_p)),
        ("column_count", c_size_t),
        ("filters", POINTER(Filter)),
        ("filter_count", c_size_t),
        ("ttl", c_int),
        ("writetime", c_int),
    ]


class ImportOptions(ctypes.Structure):
    _fields_ = [
        ("partition_key", POINTER(c_char_p)),
        ("partition_key_count", c_size_t),
        ("clustering_key", POINTER(c_char_p)),
        ("clustering_key_count", c_size_t),
        ("with_", c_char_p),
        ("ttl_column", c_char_p),
        ("writetime_column", c_char_p),
        ("progress", Progress),
        ("context", py_object),
    ]


class ImportResult(ctypes.Structure):
    _fields_ = [("written", c_uint64), ("uncertain", c_uint64)]


class TableInfo(ctypes.Structure):
    _fields_ = [("keyspace", c_char_p), ("name", c_char_p), ("definition", c_char_p), ("is_owned", ctypes.c_int)]


EachTable = ctypes.CFUNCTYPE(None, c_void_p, POINTER(TableInfo))

_new_capsule = ctypes.PYFUNCTYPE(py_object, c_void_p, c_char_p, c_void_p)(("PyCapsule_New", ctypes.pythonapi))
_get_pointer = ctypes.PYFUNCTYPE(c_void_p, py_object, c_char_p)(("PyCapsule_GetPointer", ctypes.pythonapi))


@functools.cache
def library() -> ctypes.CDLL:
    """Return the library that SQLite also loads, so that both share the open stores."""
    files.check()
    try:
        loaded = ctypes.CDLL(files.EXTENSION)
    except OSError as error:
        raise ExtensionError(f"{error}: {files.MADE_FOR}") from error
    loaded.ringlet_get_location.restype = c_char_p
    return loaded


def call(function: str, *arguments: Any) -> None:
    """Call a function whose last parameter is the error, and raise StoreError if it fails."""
    message = ctypes.create_string_buffer(_ERROR_SIZE)
    code = getattr(library(), function)(*arguments, message)
    if code:
        raise StoreError(message.value.decode(errors="replace"), code)


def encode(text: Any) -> Optional[bytes]:
    """Convert a string, a path or None to a C string."""
    if text is None:
        return None
    encoded = text.encode(errors="surrogateescape") if isinstance(text, str) else os.fsencode(text)
    if b"\0" in encoded:
        raise ValueError(f"{text!r} contains a null character")
    return encoded


def encode_names(names: Sequence[str]) -> tuple[Any, int]:
    """Convert one name or several to a C array and its length."""
    names = [names] if isinstance(names, str) else list(names)
    if not all(isinstance(name, str) for name in names):
        raise TypeError(f"column names must be strings: {names!r}")
    return (c_char_p * len(names))(*map(encode, names)), len(names)


def new_capsule() -> Any:
    """Return a capsule that owns an empty ArrowArrayStream."""
    create = ctypes.PYFUNCTYPE(py_object, c_void_p, c_void_p)(("ringlet_new_capsule", library()))
    return create(_new_capsule, _get_pointer)


def get_stream(capsule: Any) -> c_void_p:
    """Return the address of a capsule's ArrowArrayStream, which is valid as long as the capsule."""
    return c_void_p(_get_pointer(capsule, _CAPSULE_NAME))


class Handle:
    """Owns a store or a feed. If it is closed while other threads use it, the last of them frees it."""

    def __init__(self, kind: str, close_function: str) -> None:
        self.pointer = c_void_p()
        self._kind = kind
        self._users: list[None] = []  # a counter that needs no lock, which a fork could leave locked
        self._is_closed = False
        self._free = weakref.finalize(self, getattr(library(), close_function), self.pointer)
        self._free.atexit = False  # a daemon thread may still be using the handle
        weakref.finalize(self, _close_at_exit, weakref.ref(self))

    @contextmanager
    def use(self) -> Iterator[c_void_p]:
        self._users.append(None)
        try:
            if self._is_closed:
                raise ValueError(f"the {self._kind} is closed")
            yield self.pointer
        finally:
            self._users.pop()
            if self._is_closed:
                self.close()

    def close(self) -> None:
        self._is_closed = True
        if not self._users:
            self._free()


def _close_at_exit(reference: "weakref.ref[Handle]") -> None:
    if handle := reference():
        handle.close()
