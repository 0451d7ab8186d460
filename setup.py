"""Adds the SQLite extension and the SQL edition to the package that pyproject.toml describes."""
import os
import shutil
import subprocess
import sys
import sysconfig

from setuptools import setup  # type: ignore[import-untyped]
from setuptools.command.build_py import build_py  # type: ignore[import-untyped]


class BuildWithExtension(build_py):  # type: ignore[misc]
    def run(self) -> None:
        super().run()
        folder = (self.get_package_dir("fencedb") if self.editable_mode
                  else os.path.join(self.build_lib, "fencedb"))
        shutil.copy("fence.sql", folder)
        if not shutil.which("sh") and os.environ.get("FENCE_SQLITE") != "yes":
            print("fencedb: warning: installing for PostgreSQL only, because sh was not found",
                  file=sys.stderr)
        elif status := subprocess.call(["sh", "packaging/build-extension", folder]):
            sys.exit(status)


# The library uses nothing of Python, so one wheel serves every Python on the platform. A library
# that is compiled here is for this machine only; `make packages` makes the wheels to publish.
PLATFORM = "any" if os.environ.get("FENCE_SQLITE") == "no" else sysconfig.get_platform()
setup(cmdclass={"build_py": BuildWithExtension}, options={"bdist_wheel": {"plat_name": PLATFORM}})
