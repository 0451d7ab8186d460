"""Compiles pg_ext/ against the server headers of later majors, with each compiler.

The headers come from later Debian releases on the mirror that apt already uses, by an
apt with folders of its own under BUILD/pg-headers; the packages are unpacked there, not
installed, and kept. Where the mirror cannot be reached the cases count as skipped.
"""
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from commands import make_variable
from pgserver import TOP

FOLDER = TOP / os.environ.get("BUILD", "build") / "pg-headers"
RELEASES = {"17": "trixie", "18": "sid"}  # major: Debian release that has it
COMPILERS = ("g++", "clang++")
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")


class Unreachable(Exception):
    """The message says what apt said."""


def run(*command, cwd=None):
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False, stdin=subprocess.DEVNULL)
    if done.returncode:
        lines = done.stdout.strip().splitlines() or ["no message"]
        reason = next((line for line in lines if line.startswith("E: ")), lines[-1])
        raise Unreachable(f"{command[0]} {command[-1]}: {reason}")
    return done.stdout


def mirror():
    """Where this machine's own release comes from."""
    with open("/etc/os-release", encoding="utf-8") as file:
        settings = dict(line.strip().split("=", 1) for line in file if "=" in line)
    release = settings.get("VERSION_CODENAME", "").strip('"')
    lines = run("apt-get", "indextargets", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)",
                "Created-By: Packages").splitlines()
    for line in lines:
        if line.split()[1:] == [release, "main"]:
            return line.split()[0]
    raise Unreachable(f"apt knows no mirror of Debian {release}")


def fetch(root):
    """Puts the headers of all majors into FOLDER/MAJOR, with all of apt's files in root."""
    for folder in ("state/lists/partial", "cache/archives/partial"):
        (root / folder).mkdir(parents=True)
    (root / "status").touch()
    signed = f"[signed-by={KEYRING}] " if KEYRING.exists() else ""
    uri = mirror()
    (root / "sources.list").write_text("".join(
        f"deb {signed}{uri} {release} main\n" for release in RELEASES.values()))
    options = [f"Dir::State={root}/state", f"Dir::Cache={root}/cache",
               f"Dir::State::status={root}/status", f"Dir::Etc::sourcelist={root}/sources.list",
               "Dir::Etc::sourceparts=/dev/null", "Dir::Etc::preferences=/dev/null",
               "Dir::Etc::preferencesparts=/dev/null", "APT::Sandbox::User=root",
               "Acquire::Languages=none", "Acquire::http::Timeout=20", "Acquire::Retries=1",
               "APT::Update::Error-Mode=any"]
    apt = ["apt-get", "-q", *(word for option in options for word in ("-o", option))]
    run(*apt, "update")
    for major in RELEASES:
        run(*apt, "download", f"postgresql-server-dev-{major}", cwd=root)
        package = next(root.glob(f"postgresql-server-dev-{major}_*.deb"))
        run("dpkg-deb", "-x", str(package), str(root / major))
        (root / major).rename(FOLDER / major)


def missing_headers():
    """Fetches what is not there yet. Returns None, or why that cannot be done."""
    if all((FOLDER / major).exists() for major in RELEASES):
        return None
    shutil.rmtree(FOLDER, ignore_errors=True)
    root = FOLDER / "apt"
    try:
        fetch(root)
    except (Unreachable, OSError) as error:
        return f"no headers of {', '.join(RELEASES)}: {error}"
    finally:
        shutil.rmtree(root, ignore_errors=True)  # the lists of two releases are large
    return None


def check(compiler, major, flags):
    """Returns what the compiler has to say against any of the files."""
    include = FOLDER / major / f"usr/include/postgresql/{major}/server"
    command = [compiler, *flags, "-isystem", str(include), "-D_GNU_SOURCE", "-fsyntax-only"]

    def compile_one(path):
        return subprocess.run([*command, str(path)], stdout=subprocess.PIPE, cwd=TOP,
                              stderr=subprocess.STDOUT, text=True, check=False)

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        done = list(pool.map(compile_one, sorted((TOP / "pg_ext").rglob("*.cc"))))
    if not done:
        return "there is no pg_ext/*.cc"
    return "".join(each.stdout or "no message\n" for each in done if each.returncode)


@pytest.mark.parametrize("compiler", COMPILERS)
@pytest.mark.parametrize("major", RELEASES)
def test_compiles_without_a_warning(major, compiler):
    if reason := missing_headers():
        pytest.skip(reason)
    assert check(compiler, major, make_variable("PG_SYNTAX")) == ""
