"""The forms of the setting NAME: a keyspace's URL, or the path or `file:` URI of a link or a local database."""

import contextlib
import os
from urllib.parse import quote, unquote, urlencode, urlsplit

from ringlet.sqlite import split_url


class TestName(str):
    """The name of a test database. The type survives when Django copies the settings to a mirror or a worker."""


def path_of(name):
    """Return the path of a `file:` URI, and any other name unchanged."""
    name = str(name)
    return unquote(urlsplit(name).path) if name.startswith("file:") else name


def url_of(name):
    """Return the ClusterURL of a URL or a link, or None for a local database.

    Do not pass a local database that this process has open, because closing the file would release SQLite's locks.
    """
    def open_whole(path, flags):
        return os.open(path, flags | os.O_SYNC)  # otherwise `ringlet run` shows only the header

    with contextlib.suppress(OSError), open(path_of(name), errors="replace", opener=open_whole) as file:
        if file.readline(32).strip() in ("Ringlet link 1", "Ringlet move 1"):
            return split_url(file.readline().strip())
    return split_url(path_of(name))


def to_uri(settings, is_admin):
    """Return the URI with which SQLite opens the database of these settings. A local database ignores its options."""
    name, options = str(settings["NAME"]), {}
    if url := split_url(name):
        address = url.address
        if settings["USER"] and "@" not in address:
            address = address.replace("cassandra://", f"cassandra://{settings['USER']}@", 1)
        name, options = "file:" + quote(f"{address}/{url.keyspace}", safe=":/,@"), {**url.options, "vfs": "ringlet"}
    elif not name.startswith("file:"):
        name = "file:" + quote(name)

    options["admin"] = int(is_admin)
    if settings["PASSWORD"]:
        options["password"] = settings["PASSWORD"]
    return name + ("&" if "?" in name else "?") + urlencode(options, quote_via=quote)
