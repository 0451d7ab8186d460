"""What the command `fence` does differently on the SQL edition. See test_cli.py for the rest."""
import subprocess

import pytest
from client.command import FENCE, answer, fence
from pgserver import url_of
from pooler import Pooler
from program import LONGEST
from sql_edition import APP, INSTALLER, SqlServer

SCHEMAS = "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'fence%'"
FUNCTIONS = "SELECT md5(string_agg(oid || ' ' || xmin, ',' ORDER BY oid)) FROM pg_proc"


@pytest.fixture(name="empty")
def empty_database(sql_server):
    with sql_server.database(install=False) as name:
        yield name


def test_install_through_a_pooler_at_once_and_again(sql_server, empty, monkeypatch):
    with Pooler(sql_server, 2) as pooler:
        monkeypatch.setenv("FENCE_URL", url_of(pooler.dsn(INSTALLER, empty)))
        for line in "status", "claim n k 1", "run n k -- true", "install":
            assert fence(line, status=2).count("`fence install --edition sql`") == 1
        with subprocess.Popen([FENCE, "install", "-e", "sql"], stdout=subprocess.DEVNULL) as other:
            installed = answer("install --edition sql")["database"]
            assert other.wait(LONGEST) == 0
        assert (installed["edition"], installed["fencing"]) == ("sql", True)
        fence("claim n k 7")
        before = sql_server.sql(FUNCTIONS, empty)
        assert answer("install --edition=sql")["database"] == installed
        assert answer("install")["database"] == installed
        refusal = answer("install --edition extension", status=2)
        assert refusal["state"] == "ZF012" and "has the SQL edition" in refusal["message"]
        assert sql_server.sql(FUNCTIONS, empty) == before
        assert fence("run n k -- printenv FENCE_EPOCH") == "8\n"


def test_install_without_the_privilege(sql_server, empty):
    refusal = answer(f"install -e sql -d {sql_server.url(user=APP, dbname=empty)}", status=2)
    assert refusal["state"] == "42501" and refusal["message"].count("hint: ") == 1
    assert "with CREATE on it" in refusal["message"]
    assert sql_server.sql(SCHEMAS, empty) == "0"


def test_install_where_the_server_has_the_extension():
    with SqlServer(extension=True) as server, server.database(install=False) as name:
        said = fence(f"install -d {server.url(user=INSTALLER, dbname=name)}", status=2)
        assert "42501" in said and said.endswith("`fence install --edition sql`\n")
        url = server.url(dbname=name)
        assert answer(f"install -e extension -d {url}")["database"]["edition"] == "extension"
        before = server.sql(FUNCTIONS, name)
        assert answer(f"install -e sql -d {url}", status=2)["state"] == "ZF012"
        assert server.sql(FUNCTIONS, name) == before


def test_install_with_a_wrong_edition_creates_no_file(tmp_path):
    url = f"sqlite:{tmp_path}/app.db"
    assert "only for PostgreSQL" in fence(f"install --edition sql -d {url}", status=2)
    assert '-e must be extension or sql, not "SQL"' in fence(f"install -e SQL -d {url}", status=2)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("engine", ["sql"])
def test_each_command_works_or_names_the_extension(database, url, monkeypatch):
    monkeypatch.setenv("FENCE_URL", url)
    database.rows("SELECT fence_acquire('n', 'k')")
    assert {part: len(rows) for part, rows in answer("top --count 1").items()} == {
        "owners": 1, "leases": 1, "campaigns": 0, "holders": 0}
    for line in "shards", "locks", "refusals", f"verify -d {url}&user={INSTALLER}":
        refusal = answer(line, status=2)
        assert refusal["state"] == "ZF012" and "extension" in refusal["message"], line
    assert "as an administrator" in fence("adopt", status=2)

    monkeypatch.setenv("FENCE_URL", f"{url}&user={INSTALLER}")
    database.rows("CREATE TABLE item(id text PRIMARY KEY)")
    database.rows("""SELECT fence_protect('item', 'n', '["id"]')""")
    errors = [row for row in answer("doctor", status=1)["findings"] if row["severity"] == "error"]
    assert [row["object"] for row in errors] == ["setting fsync"]
    database.rows("ALTER TABLE item DISABLE TRIGGER fence_insert")
    assert "fence_insert on public.item" in fence("doctor", status=1)


def test_adopt(sql_server, empty, monkeypatch):
    with sql_server.database() as original:
        fence(f"claim n k 1 -d {sql_server.url(user=APP, dbname=original)}")
        sql_server.sql(f"DROP DATABASE {empty}")
        sql_server.sql(f"CREATE DATABASE {empty} TEMPLATE {original} OWNER {INSTALLER}")
    monkeypatch.setenv("FENCE_URL", sql_server.url(user=INSTALLER, dbname=empty))
    assert not answer("status")["database"]["fencing"]
    assert answer("claim n k 2", status=3)["state"] == "ZF007"
    assert "--yes" in fence("adopt", status=2)
    assert [answer("adopt --yes")["adopt"]["was_copy"] for _ in range(2)] == [True, False]
    fence("claim n k 2")
