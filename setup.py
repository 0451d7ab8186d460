"""Adds the SQLite extension and the SQL edition to the package that pyproject.toml describes."""
import os
import shutil
import subprocess
import sys
import sysconfig

from setuptools import setup  # type: ignore[import]
from setuptools.command.build_py import build_py  # type: ignore[import]


class BuildWithExtension(build_py):  # type: ignore[misc]
    def run(self) -> None:
        super().run()
        if not shutil.which("sh") and os.environ.get("FENCE_SQLITE") != "yes":
            print("fencedb: warning: installing for PostgreSQL only and without the SQL edition,"
                  " because sh was not found", file=sys.stderr)
            return
        folder = (self.get_package_dir("fencedb") if self.editable_mode
                  else os.path.join(self.build_lib, "fencedb"))
        if status := subprocess.call(["sh", "packaging/build-extension", folder]):
            sys.exit(status)


# The library uses nothing of Python, so one wheel serves every Python on the platform.
setup(cmdclass={"build_py": BuildWithExtension},
      options={"bdist_wheel": {"plat_name": sysconfig.get_platform()}})
