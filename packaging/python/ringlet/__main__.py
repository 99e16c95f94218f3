"""The `ringlet` command, also available as `python -m ringlet`."""

import os
import sys
from typing import NoReturn

from ringlet import files
from ringlet.errors import RingletError


def main() -> NoReturn:
    """Replace this process with the `ringlet` program."""
    try:
        files.check()
    except RingletError as error:
        sys.exit(f"ringlet: {error}")
    # Debian and Red Hat install terminfo, which the shell's line editor needs, in different directories.
    os.environ.setdefault("TERMINFO_DIRS", "/etc/terminfo:/lib/terminfo:/usr/share/terminfo")
    try:
        os.execv(files.PROGRAM, ["ringlet", *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"ringlet: {files.PROGRAM}: {error.strerror}: {files.MADE_FOR}")


if __name__ == "__main__":
    main()
