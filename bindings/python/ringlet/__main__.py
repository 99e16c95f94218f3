"""The `ringlet` command, also available as `python -m ringlet`."""

import os
import signal
import sys
from typing import NoReturn

from ringlet import files
from ringlet.errors import RingletError


def _is_transfer(command: str = "", *arguments: str) -> bool:
    """Tell the commands of transfer.py from the program's, whose own `import` takes the directories of a snapshot."""
    names_file = any(name.endswith((".parquet", ".csv", ".csv.gz")) and not os.path.isdir(name) for name in arguments)
    names_key = any(name.startswith("--partition-key") for name in arguments)
    wants_help = __name__ == "__main__" and len(arguments) < 3
    return command == "export" or (command == "import" and (names_file or names_key or wants_help))


def main() -> NoReturn:
    """Export or import a file, or replace this process with the `ringlet` program."""
    if _is_transfer(*sys.argv[1:]):
        from ringlet import transfer

        sys.exit(transfer.run(sys.argv[1], sys.argv[2:]))
    try:
        files.check()
    except RingletError as error:
        sys.exit(f"ringlet: {error}")

    # Debian and Red Hat install terminfo, which the shell's line editor needs, in different directories.
    if sys.argv[1:2] != ["run"]:
        os.environ.setdefault("TERMINFO_DIRS", "/etc/terminfo:/lib/terminfo:/usr/share/terminfo")
    # Python ignores these signals, and the command of `ringlet run` would inherit that.
    for number in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(number, signal.SIG_DFL)

    try:
        os.execv(files.PROGRAM, ["ringlet", *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"ringlet: {files.PROGRAM}: {error.strerror}: {files.MADE_FOR}")


if __name__ == "__main__":
    main()
