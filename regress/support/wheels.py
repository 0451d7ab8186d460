"""The wheels that the part `platforms` builds, each with the SQLite extension for one platform."""
import re
import tempfile
import zipfile
from pathlib import Path

from variant import built

TAGS = {"linux-x64": "manylinux_2_17_x86_64", "linux-x64-musl": "musllinux_1_2_x86_64",
        "linux-arm64": "manylinux_2_17_aarch64", "linux-arm64-musl": "musllinux_1_2_aarch64",
        "win32-x64": "win_amd64", "darwin-arm64": "macosx_11_0_arm64",
        "darwin-x64": "macosx_11_0_x86_64"}


def unpack_library(platform: str) -> Path:
    """Takes the library out of the platform's wheel, into the platform's build folder."""
    [path] = built("packages").glob(f"fencedb-*{TAGS[platform]}*.whl")
    folder: Path = built(f"platforms/{platform}")
    with zipfile.ZipFile(path) as wheel:
        [member] = filter(re.compile(r"fencedb/fence\.(so|dll|dylib)").fullmatch, wheel.namelist())
        # Not in place, because a host may have the library mapped.
        with tempfile.TemporaryDirectory(dir=folder) as temporary:
            unpacked = Path(wheel.extract(member, temporary))
            return unpacked.replace(folder / unpacked.name)
