"""The Debian packages and the PGXN archive."""
import json
import zipfile
from pathlib import Path

import pytest
import release
from packages.installers import AS_ROOT, HERE, PG_CONFIG, VERSION, run
from pgserver import TOP

pytestmark = pytest.mark.long("packages")


def test_lintian_has_no_error_or_warning(packages):
    debs = sorted(packages.glob("*.deb"))
    assert {deb.name.split("_")[0] for deb in debs} >= {
        "fence", "libfence-client-dev", "libfence-client0.11", "libsqlite3-mod-fence",
        "postgresql-15-fence"}
    said = run("lintian", "--allow-root", "--fail-on=error,warning", "--display-info", *debs,
               cwd=packages)
    assert "unused-override" not in said


@AS_ROOT
def test_the_debian_packages_work_in_an_empty_debian(packages):
    said = run(HERE / "install-debs", packages, cwd=packages).splitlines()
    refused = "B  reads the log: 'created' 'shipped'"  # and not 'cancelled'
    assert {f"demo on sqlite: {refused}", f"demo on postgresql: {refused}",
            f"sqlite3 shell: {VERSION}", f"create extension: {VERSION}",
            f"demo on the SQL edition: {refused}", f"fence.sql: {VERSION}",
            "pkg-config: refused at epoch 1", "files left: 0"} - set(said) == set()


def test_pgxn_installs_the_server_extension_and_nothing_else(from_pgxn, server):
    library, share = map(Path, run(PG_CONFIG, "--pkglibdir", "--sharedir", cwd="/").splitlines())
    files = ["fence.control", "fence-from-sql-edition.sql", f"fence--{VERSION}.sql",
             f"fence--{release.LAST}.sql",
             *(f"fence--{old}--{VERSION}.sql" for old in release.VERSIONS)]
    assert set(from_pgxn) == {library / "fence.so", *(share / "extension" / f for f in files)}
    assert server.sql("SELECT fence.fence_version()") == VERSION


def test_meta_json_has_what_pgxn_requires(packages):
    top = zipfile.Path(packages / f"fence-{VERSION}.zip", f"fence-{VERSION}/")
    meta = json.loads((top / "META.json").read_text())
    assert set(meta) >= {"name", "version", "abstract", "maintainer", "license", "provides",
                         "meta-spec"}
    provided = meta["provides"]["fence"]
    assert meta["version"] == provided["version"] == VERSION
    assert (top / provided["file"]).exists() and (top / provided["docfile"]).exists()
    assert f"MAINTAINER := {meta['maintainer']}\n" in (TOP / "packaging/address.mk").read_text()
