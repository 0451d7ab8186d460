"""pip and the Node package choose the SQLite extension of their platform. The part `platforms`
builds the packages, and conformance/test_platforms.py tests those libraries."""
import sys
import tarfile
from pathlib import Path

import pytest
from commands import succeed
from variant import built
from wheels import TAGS, unpack_library

pytestmark = pytest.mark.long("platforms")


@pytest.fixture(scope="module")
def npm_package(tmp_path_factory):
    folder = tmp_path_factory.mktemp("npm")
    [tarball] = built("packages").glob("fencedb-[0-9]*.tgz")
    with tarfile.open(tarball) as archive:
        archive.extractall(folder)
    return folder / "package"


def library_of_node(package, name):
    """There is no Node for other platforms here, so this one is told that it runs on them."""
    return succeed("node", "-e", """
        const [, folder, name] = process.argv;
        const [platform, arch, musl] = name.split('-');
        Object.defineProperties(process, { platform: { value: platform }, arch: { value: arch } });
        const fs = require('fs'), read = fs.readFileSync;
        fs.readFileSync = (file, ...more) => musl && file === '/proc/self/maps'
          ? '7f00-7f14 r-xp 00000000 00:2f 12 /lib/ld-musl-x86_64.so.1' : read(file, ...more);
        try { console.log(require(folder).loadablePath()); } catch (e) { console.log(`${e}`); }
        """, package, name).strip()


@pytest.mark.parametrize("name", TAGS)
def test_node_picks_the_library_that_the_wheel_of_its_platform_has(npm_package, name):
    picked = Path(library_of_node(npm_package, name))
    assert picked.read_bytes() == unpack_library(name).read_bytes()


def test_node_says_that_it_has_no_library_for_another_platform(npm_package):
    assert library_of_node(npm_package, "linux-riscv64").startswith(
        "SetupError: fencedb was installed without its SQLite extension for linux-riscv64;")


@pytest.mark.parametrize("tag", [*TAGS.values(), "linux_riscv64"])
def test_pip_picks_the_wheel_of_its_platform_or_that_without_a_library(tmp_path, tag):
    succeed(sys.executable, "-m", "pip", "install", "--no-index", "--only-binary=:all:", "fencedb",
            f"--find-links={built('packages')}", f"--platform={tag}", f"--target={tmp_path}")
    expected = [unpack_library(name).read_bytes() for name in TAGS if TAGS[name] == tag]
    assert [file.read_bytes() for file in tmp_path.glob("fencedb/fence.*")
            if file.suffix != ".sql"] == expected
    assert (tmp_path / "fencedb/fence.sql").exists()
