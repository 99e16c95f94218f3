"""This package's exceptions. SQL statements raise `ringlet.Error`, which belongs to the connection's own module."""


class RingletError(Exception):
    """The base class of this package's exceptions."""


class ExtensionError(RingletError):
    """The extension cannot be loaded. The message gives the remedy."""


class ClusterError(RingletError):
    """A cluster did not start or a node rejected a request. The message includes the nodes' last output."""
