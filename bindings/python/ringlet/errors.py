"""This package's exceptions. SQL statements raise `ringlet.Error`, which belongs to the connection's own module."""


class RingletError(Exception):
    """The base class of this package's exceptions."""


class ExtensionError(RingletError):
    """The extension cannot be loaded. The message gives the remedy."""


class ClusterError(RingletError):
    """A cluster did not start or a node rejected a request. The message includes the nodes' last output."""


class StoreError(RingletError):
    """An operation of a Store failed. `errno` classifies the cause, as ringlet.h describes.

    After a failed write, the first `written` rows of the frame are stored, the next `uncertain` rows may be, and the
    others are not.
    """

    written = uncertain = 0

    def __init__(self, message: str, errno: int = 0) -> None:
        super().__init__(message)
        self.errno = errno
