"""Keeps connections open after Django has closed them.

Django closes its connection after each request. If that was the last one, the next request would have to open the store
again, or to join the cluster and reserve new keys.
"""

import atexit
import os
import threading

#: The most connections that wait for reuse. The one that has waited longest is closed first.
IDLE_MAX = 16

_idle = []  # pairs of connection parameters and a connection
_lock = threading.Lock()


def take(parameters):
    """Return an idle connection that was opened with equal parameters, or None."""
    with _lock:
        for position in reversed(range(len(_idle))):
            if _idle[position][0] == parameters:
                return _idle.pop(position)[1]
    return None


def give(parameters, connection):
    """Keep a connection that has no transaction or running statement."""
    with _lock:
        _idle.append((parameters, connection))
        oldest = _idle.pop(0)[1] if len(_idle) > IDLE_MAX else None
    if oldest:
        oldest.close()


def close_all():
    with _lock:
        while _idle:
            _idle.pop()[1].close()


def _forget_parent():
    """Another thread may have held the lock, or returned a connection, at the moment of the fork."""
    global _lock
    _lock = threading.Lock()
    _idle[:] = [(None, connection) for _, connection in _idle]


# An application that closes its connections before it forks expects the child to inherit none.
os.register_at_fork(before=close_all, after_in_child=_forget_parent)
atexit.register(close_all)
