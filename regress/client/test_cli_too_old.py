"""The command `fence` on a database whose Fence is older than 0.4.0."""
import re
import shutil
from pathlib import Path

import pytest
import release
from client.command import answer, fence
from log_file import new_writer
from places import AND_SQL_EDITION, ON_POSTGRESQL
from psycopg.conninfo import conninfo_to_dict
from sql_edition import INSTALLER

TOO_OLD = ("Fence in this database is older than 0.4.0; install the current release, and then run"
           " `fence install`")
REFUSED = ["status", "history", "holders", "shards", "locks", "refusals", "top --count 1",
           "tail n k", "verify", "claim n k 1", "drain n k 1", "evict n k 1", "depose n k",
           "adopt --yes", "sweep n --older-than 0s", "demo", "run n k -- true"]


@pytest.fixture(name="installed", params=["0.3.0", pytest.param("first", marks=pytest.mark.long)])
def refused_release(request, engine):
    first = "0.2.0" if engine == "sql" else "0.1.0"
    return first if request.param == "first" else request.param


@pytest.fixture(name="old")
def old_database(engine, installed, request, tmp_path):
    """Its URL for an administrator, and a function that returns all that it holds."""
    if engine == "sqlite":
        file = Path(shutil.copy(release.SQLITE / f"{installed}.db", tmp_path))
        return f"sqlite:{file}", file.read_bytes
    place = request.getfixturevalue("place")
    name = conninfo_to_dict(place[1])["dbname"]
    role = {"user": INSTALLER} if engine == "sql" else {}
    # The lines that begin with a backslash have a random key.
    return (place.server.url(dbname=name, **role),
            lambda: re.sub(r"(?m)^\\(un)?restrict .*", "", place.server.run("pg_dump", name)))


def test_no_subcommand_is_left_out():
    assert {line.split()[0] for line in REFUSED} == set(
        re.findall(r"(?m)^  ([a-z]+) ", fence("--help"))) - {
            "install", "doctor", "completion", "manual"}


@pytest.mark.long(but="postgresql")
@AND_SQL_EDITION
def test_only_doctor_and_install_accept_it(old, engine, monkeypatch):
    url, contents = old
    monkeypatch.setenv("FENCE_WRITER", new_writer())
    before = contents()

    for line in REFUSED:
        refusal = answer(f"-d {url} {line}", status=2)
        assert refusal["state"] == "ZF012" and refusal["message"].endswith(f": {TOO_OLD}"), line
    remedy = "SELECT fence_install()" if engine == "sqlite" else "-- run `fence install`"
    findings = answer(f"doctor -d {url}", status=1)["findings"]
    assert remedy in [finding["repair"] for finding in findings]
    assert contents() == before

    assert answer(f"install -d {url}") == answer(f"install -d {url}")
    assert fence(f"run n k -d {url} -- printenv FENCE_EPOCH") == "1\n"
    fence(f"history -d {url}")
    assert contents() != before


@ON_POSTGRESQL
def test_a_role_without_grants_is_told_to_upgrade_and_cannot_do_it(old, place):
    url, _ = old
    role = f"nobody_{conninfo_to_dict(place[1])['dbname']}"
    place.server.sql(f"CREATE ROLE {role} LOGIN")

    for line in "status", "run n k -- true":
        assert fence(f"-d {url}&user={role} {line}", status=2).endswith(f"{TOO_OLD}\n")
    assert "as an administrator" in fence(f"install -d {url}&user={role}", status=2)


@ON_POSTGRESQL
@pytest.mark.parametrize("installed", release.SERVED[:1])
def test_install_leaves_an_extension_that_is_served(url, database, installed):
    fence(f"install -d {url}")
    fence(f"status -d {url}")
    assert database.rows("SELECT extversion FROM pg_extension WHERE extname = 'fence'") == [
        (installed,)]
