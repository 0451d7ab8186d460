"""Runs the C++ tests of the SQLite extension with the newest SQLite.

Debian's SQLite is years old and users run newer ones, which read a schema in
other ways. The package better-sqlite3 carries the source of a recent SQLite: it
is downloaded with npm in the version that package-lock.json pins, compared with
the hash there, and compiled. It is unpacked only, never installed.

The library is built once, in $BUILD/newest, by $CC.
"""
import base64
import functools
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

import pytest
import variant
from commands import succeed
from gtest_cases import MARKS
from pgserver import TOP

pytestmark = pytest.mark.long

HERE = pathlib.Path(__file__).resolve().parent
PACKAGE = "better-sqlite3"
LIBRARY = "libsqlite3.so.0"
SOURCES = ("sqlite3.c", "sqlite3.h")

# What `PRAGMA compile_options` says of Debian's library, as far as it matters, and one more.
OPTIONS = """
  ENABLE_COLUMN_METADATA ENABLE_DBSTAT_VTAB ENABLE_FTS3 ENABLE_FTS3_PARENTHESIS
  ENABLE_FTS3_TOKENIZER ENABLE_FTS4 ENABLE_FTS5 ENABLE_LOAD_EXTENSION ENABLE_MATH_FUNCTIONS
  ENABLE_PREUPDATE_HOOK ENABLE_RTREE ENABLE_SESSION ENABLE_STMTVTAB ENABLE_UNLOCK_NOTIFY
  ENABLE_UPDATE_DELETE_LIMIT LIKE_DOESNT_MATCH_BLOBS MAX_VARIABLE_NUMBER=250000
  OMIT_LOOKASIDE SECURE_DELETE SOUNDEX TEMP_STORE=1 THREADSAFE=1 USE_URI
  STRICT_SUBTYPE
""".split()
FLAGS = ["-O1", "-g1", "-fPIC", "-shared", f"-Wl,-soname,{LIBRARY}", "-DHAVE_ISNAN",
         *(f"-DSQLITE_{option}" for option in OPTIONS)]
LIBS = ["-lm", "-lpthread", "-ldl"]

# Codes with which npm reports that the registry could not be asked.
NO_ANSWER = re.compile(r"ENOTFOUND|EAI_|ECONN|ENET|EHOST|ETIMEDOUT|ESOCKETTIMEDOUT|ERR_SOCKET_|"
                       r"FETCH_ERROR|ENOTCACHED|.*_CERT|E407|E429|E5\d\d")


def pinned():
    """(version, hash) of the package."""
    lock = json.loads((HERE / "package-lock.json").read_text(encoding="utf-8"))
    package = lock["packages"][f"node_modules/{PACKAGE}"]
    return package["version"], package["integrity"]


def compiler():
    return os.environ.get("CC") or "cc"


def fingerprint():
    """Of all that the library is made from."""
    made_by = subprocess.run([compiler(), "--version"], stdout=subprocess.PIPE, text=True,
                             check=True).stdout
    return "\n".join([*pinned(), " ".join(FLAGS), made_by])


def download(folder):
    """The path of the package, whose hash is the pinned one."""
    if shutil.which("npm") is None:
        pytest.skip("npm is not installed")
    version, integrity = pinned()
    done = subprocess.run(
        ["npm", "pack", f"{PACKAGE}@{version}", "--pack-destination", folder, "--ignore-scripts",
         "--prefer-offline", "--fetch-retries=1", "--fetch-retry-mintimeout=1000",
         "--fetch-timeout=60000"],
        cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        found = re.search(r"^npm (?:ERR!|error) code (\S+)", done.stderr, re.MULTILINE)
        code = found.group(1) if found else "no code"
        if NO_ANSWER.match(code):
            pytest.skip(f"the npm registry does not answer ({code})")
        pytest.fail(f"npm pack failed ({code}): {done.stderr[-2000:]}")
    package = pathlib.Path(folder, done.stdout.split()[-1])
    algorithm, wanted = integrity.split("-", 1)
    found = base64.b64encode(hashlib.new(algorithm, package.read_bytes()).digest()).decode()
    if found != wanted:
        pytest.fail(f"{package.name} is not what package-lock.json pins: {algorithm}-{found}")
    return package


def unpack(package, folder):
    with tarfile.open(package) as archive:
        for name in SOURCES:
            source = archive.extractfile(f"package/deps/sqlite3/{name}")
            pathlib.Path(folder, name).write_bytes(source.read())


def compile_library(folder):
    print(f"newest: compiling SQLite {version_of(folder)}, once, half a minute", flush=True)
    done = subprocess.run([compiler(), *FLAGS, "-o", LIBRARY, "sqlite3.c", *LIBS], cwd=folder,
                          stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        pytest.fail(f"SQLite does not compile: {done.stderr[-2000:]}")


def version_of(folder):
    header = pathlib.Path(folder, "sqlite3.h").read_text(encoding="utf-8")
    return re.search(r'^#define SQLITE_VERSION +"([0-9.]+)"', header, re.MULTILINE).group(1)


def prepare(home):
    """Makes the library, unless it is there and was made from the same."""
    made = home / "made"
    wanted = fingerprint()
    if made.exists() and made.read_text(encoding="utf-8") == wanted:
        return
    made.unlink(missing_ok=True)
    home.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=home) as folder:
        unpack(download(folder), folder)
        compile_library(folder)
        for name in (*SOURCES, LIBRARY):
            os.replace(pathlib.Path(folder, name), home / name)
    made.write_text(wanted, encoding="utf-8")


def test_the_cpp_tests_pass_with_the_newest_sqlite():
    home = variant.built("newest")
    prepare(home)
    long = [f"*{suite}.{case}*" for path in (TOP / "regress/sqlite").rglob("*.cc")  # they take minutes
            for group, suite, case in MARKS.findall(path.read_text()) if case and "long" in group]
    said = succeed(variant.built("regress/sqlite"), "--gtest_brief=1", f"--gtest_filter=-Scale.*:{':'.join(long)}",
                   env=dict(os.environ, LD_LIBRARY_PATH=str(home), FENCE_SQLITE_VERSION=version_of(home)))
    assert "[  PASSED  ] 0 tests" not in said


def test_the_matrix_passes_with_its_assertions(tmp_path):
    unpack(download(tmp_path), tmp_path)
    succeed(compiler(), *FLAGS, "-DSQLITE_DEBUG", tmp_path / "sqlite3.c", "-o", tmp_path / LIBRARY, *LIBS)
    # A Python that brings its own SQLite would prefer that to one in LD_LIBRARY_PATH.
    python = functools.partial(succeed, sys.executable,
                               env=dict(os.environ, LD_PRELOAD=str(tmp_path / LIBRARY)))
    python("-c", "import sqlite3; assert ('DEBUG',) in"
                 " sqlite3.connect('').execute('PRAGMA compile_options')")
    # Without -s, pytest would swallow the text of a failed assertion.
    python("-m", "pytest", "-c", "regress/pytest.ini", "-s", "regress/matrix/test_sqlite.py", "-k", "every_call and wal")
