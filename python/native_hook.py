"""Adds the program and the extension to the wheel. `make wheel` builds them and passes their location."""

import os
from pathlib import Path
from sysconfig import get_platform

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class NativeHook(BuildHookInterface):
    def initialize(self, version, build_data):
        root = Path(self.root)
        native = Path(os.environ.get("RINGLET_NATIVE", root / "../build/packages/native"))
        if not (native / "ringlet.so").exists():
            raise SystemExit(f"{native}/ringlet.so does not exist: run `make wheel` in the build directory")
        # The files work with every Python 3. auditwheel replaces "linux" with the manylinux tag of the glibc version.
        build_data["pure_python"] = False
        build_data["tag"] = "py3-none-" + get_platform().replace("-", "_").replace(".", "_")
        build_data["force_include"].update(
            {
                str(native / "ringlet"): "ringlet/native/bin/ringlet",
                str(native / "ringlet.so"): "ringlet/native/lib/ringlet/ringlet.so",
                str(native / "ringlet-run.so"): "ringlet/native/lib/ringlet/ringlet-run.so",
                str(native / "licenses"): "ringlet/native/licenses",
                str(root / "../LICENSE"): "ringlet/native/licenses/ringlet/LICENSE",
            }
        )
