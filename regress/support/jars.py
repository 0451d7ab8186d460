"""The JDBC drivers: Debian's, or the newest when the newest Python runs the tests."""
import shutil
import sys
from pathlib import Path

import pytest
import variant


def jar(name: str) -> Path:
    if Path(sys.prefix).resolve() == variant.built("python").resolve():
        found, remedy = variant.built("java/lib").glob(f"{name}-[0-9]*.jar"), "newest-java"
    else:
        found, remedy = Path("/usr/share/java").glob(f"{name}.jar"), "drivers"
    path = next(found, None)
    if not (path and shutil.which("javac")):
        pytest.skip(f"a JDK or {name}.jar is not installed; run `scripts/deps {remedy}`")
    return Path(path)
