"""The paths of the program and the extension in this package."""

import os
from pathlib import Path

from ringlet.errors import RingletError

_NATIVE = Path(__file__).parent / "native"

#: The program `ringlet`.
PROGRAM = str(_NATIVE / "bin" / "ringlet")
#: The extension, for hosts other than Python: `.load PATH` in SQLite's shell.
EXTENSION = str(_NATIVE / "lib" / "ringlet" / "ringlet.so")
#: Added to errors if the binaries cannot be loaded, as when the package was copied to another platform.
MADE_FOR = (
    "this package requires Linux on x86-64 with glibc 2.28 or newer or, if pip built it from source, "
    "the libraries of the machine that built it"
)


def check() -> None:
    """Raise RingletError if this is the source of the package, without the binaries that a build adds."""
    if not os.path.exists(EXTENSION):
        raise RingletError(
            f"{_NATIVE} does not contain ringlet.so, because the package has not been built. Run `pip install .` in "
            "the top directory of Ringlet's source, and import the installed package"
        )
