"""Adds the program and the extension to the wheel.

`make wheel` passes the directory of its portable binaries in $RINGLET_NATIVE. Otherwise, as in `pip install .`, the hook
brings build/ up to date and takes its binaries, which use this machine's libraries.
"""

import os
import subprocess
from pathlib import Path
from sysconfig import get_platform

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class NativeHook(BuildHookInterface):
    def initialize(self, version, build_data):
        if version == "editable":
            raise SystemExit("Ringlet does not support editable installs. Run `pip install .` again after each change.")

        root = Path(self.root)
        if "RINGLET_NATIVE" in os.environ:
            native = Path(os.environ["RINGLET_NATIVE"])
            build_data["force_include"][str(native / "licenses")] = "ringlet/native/licenses"
        else:
            native = root / "build"
            status = subprocess.call(["bash", "-c", ". .ci/setup.sh && build_without_installing build"], cwd=root)
            if status != 0:
                raise SystemExit(status)

        # The files work with every Python 3. auditwheel replaces "linux" with the manylinux tag of the glibc version.
        build_data["pure_python"] = False
        build_data["tag"] = "py3-none-" + get_platform().replace("-", "_").replace(".", "_")
        build_data["force_include"].update(
            {
                str(native / "ringlet"): "ringlet/native/bin/ringlet",
                str(native / "ringlet.so"): "ringlet/native/lib/ringlet/ringlet.so",
                str(native / "ringlet-run.so"): "ringlet/native/lib/ringlet/ringlet-run.so",
                str(root / "LICENSE"): "ringlet/native/licenses/ringlet/LICENSE",
            }
        )
