"""The command `fence` on both engines: what it prints, and how it exits."""
import json
import os
import re
import shlex
import subprocess
from datetime import datetime
from pathlib import Path

import pytest
import variant
from client.command import FENCE, answer, fence, fence_run, on_terminal
from databases import one
from log_file import new_writer
from pgserver import url_of
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_POSTGRESQL, ON_SQLITE
from pooler import Pooler
from program import wait_until

COMMANDS = "run status history holders verify doctor drain evict depose claim tail shards locks refusals top sweep adopt demo".split()
WRITER = new_writer()


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch):
    for name in "FENCE_URL", "FENCE_WRITER", "PGHOST", "PGHOSTADDR", "PGSERVICE":
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(name="owned")
def make_owned(database, url, monkeypatch):
    """Key n/k at epoch 1 with twelve entries, in the database of FENCE_URL."""
    monkeypatch.setenv("FENCE_URL", url)
    database.rows("SELECT oplog_metadata_upsert('n', 'k', 1, ?)", WRITER)
    for idx in range(1, 13):
        append(database, idx, b"entry")
    return database


def append(database, idx, payload):
    database.rows("SELECT fenced_append('n', 'k', 1, ?, ?, ?)", WRITER, idx, payload)


@pytest.mark.quick
@AND_SQL_EDITION
def test_status(owned, engine):
    fence(f"claim other k {2**63 - 1}")
    status = answer("status n")
    assert [status["database"][name] for name in ("engine", "edition", "fencing")] == (
        ["postgresql", "sql", True] if engine == "sql" else [engine, "extension", True])
    assert status["keys"] == [{
        "namespace": "n", "key": "k", "epoch": "1", "writer": one(owned, "SELECT fence_fingerprint(?)", WRITER),
        "first_idx": "1", "last_idx": "12", "length": 12, "deleted": False}]
    assert answer("status other k")["keys"][0]["epoch"] == str(2**63 - 1)
    assert len(answer("status --limit 1")["keys"]) == 1
    assert "keys (more rows not shown):" in fence("status --limit 1")


@AND_SQL_EDITION
def test_a_key_can_be_spelled_as_in_messages(owned):
    for name in "a b/c", "a/b c", "a/b d", "a/b/c e":
        fence(f"claim {name} 1")
    one(owned, "SELECT fence_renew('n', 'k', 1, ?)", WRITER)
    shown = answer("status n/k")
    assert [row["key"] for row in shown["keys"] + shown["leases"]] == ["k", "k"]
    for operands, keys in ("a/b", "c d"), ("a/b/c", "b/c c e"), ("a/b d", "d"), ("n/", ""):
        assert [row["key"] for row in answer(f"status {operands}")["keys"]] == keys.split()


@ON_POSTGRESQL
def test_without_a_url_the_variables_of_libpq_name_the_server(owned, server, tmp_path, monkeypatch):
    for name, value in {**server.variables(), "PGDATABASE": owned.connection.info.dbname}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("FENCE_URL", f"sqlite:{tmp_path}/missing")
    fence("status", status=4)
    monkeypatch.delenv("FENCE_URL")
    assert [row["key"] for row in answer("status")["keys"]] == ["k"]
    assert "no database specified" in fence("status --url ''", status=2)


def test_status_shows_the_shard_and_address_of_a_key(owned):
    owned.rows("SELECT shard_space_create('s', 16)")
    owned.rows("SELECT fence_namespace_set('jobs', 'optional', false, 's')")
    owned.rows("SELECT executor_register('s', ?, ?, 'here:80')", new_writer(), WRITER)
    for key in "a", "b":
        owned.rows("SELECT oplog_metadata_upsert('jobs', ?, ?, ?)", key,
                   one(owned, "SELECT max(epoch) FROM shard_assignments"), WRITER)
    a, b = (one(owned, "SELECT shard_of('s', ?)", key) for key in "ab")

    assert [(row["shard"], row["address"]) for row in answer("status")["keys"]] == [
        (a, "here:80"), (b, "here:80"), (None, None)]
    assert re.search(rf"shard  address\n.* {a} +here:80\n", fence("status jobs a"))
    assert "address" not in fence("status n")


@AND_SQL_EDITION
def test_only_a_role_that_may_not_look_is_told_so(owned, engine, url, request):
    assert "visible" not in fence("status n typo") + fence("status n/typo") + fence("status ''")
    if engine != "sqlite":
        role = f"narrow_{owned.connection.info.dbname}"
        request.getfixturevalue("place_server").sql(f"CREATE ROLE {role} LOGIN")
        owned.rows("SELECT fence_grant_writer(?, 'own')", role)
        as_role = f"--url {url}&user={role}"
        assert "keys: none (no match is visible to this role)" in fence(f"status n {as_role}")
        assert "visible" not in fence(f"status own {as_role}") + fence(f"status own/k {as_role}")
        fence(f"claim own k 1 {as_role}")
        assert len(answer(f"status {as_role}")["keys"]) == 1
        owned.rows(f"REVOKE SELECT ON fence.oplog_status FROM {role}")
        assert "no such key" not in fence(f"depose own typo {as_role}", status=1)
        assert fence(f"holders own typo {as_role}") == "holders: none\n"


def test_names_are_aligned_and_do_not_steer_the_terminal(owned):
    owned.rows("SELECT oplog_metadata_upsert('n', ?, 1, ?)", "日本\x1b[2J", WRITER)
    assert re.search(r"\n  n {10}k {12}1 .*\n  n {10}日本\\x1b\[2J  1 ", fence("status"))


def test_no_text_of_a_user_steers_the_terminal(owned):
    text = "a\x1b[2J\r\x7f\x9b\u202e\u2066é"
    owned.rows("SELECT oplog_metadata_upsert(?, ?, 1, ?)", text, text, WRITER)
    append(owned, 13, text.encode())
    word = shlex.quote(text)
    for line, status in [(f"claim {word} {word} 0", 3), ("status", 0), ("refusals", 0), ("top -c 1", 0), ("tail n k", 0),
                         (word, 2), (f"status --{word}", 2), (f"status -t {word}", 2), (f"status -d sqlite:{word}", 4),
                         (f"claim n k {word}", 2), (f"completion {word}", 2)]:
        for form in "", "--json":
            assert not set(fence(f"{form} {line}", status)) & set("\x1b\x7f\x9b\u202e\u2066"), line
    assert answer("tail n k -n 1")["payload"] == answer(f"status {word}")["keys"][0]["key"] == text


@ON_POSTGRESQL
def test_output_ignores_the_settings_of_the_session(owned, server, monkeypatch):
    owned.rows("SELECT oplog_metadata_upsert('n', '日本é', 1, ?)", WRITER)
    append(owned, 13, b"\0\xff\\")
    fence("claim n 日本é 0", status=3)
    name, refused_at = owned.connection.info.dbname, one(owned, "SELECT max(at) FROM fence_refusals")
    owned.rows("CREATE TABLE pg_extension()")
    owned.rows("BEGIN")
    append(owned, 14, b"held")

    def outputs():
        return [fence(f"{command} --json") for command in ("status", "refusals", "holders", "tail n k", "verify")]

    usual = outputs()
    at, since = json.loads(usual[1])["refusals"][0]["at"], json.loads(usual[2])["holders"][0]["since"]
    assert re.fullmatch(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z){2}", at + since)
    assert datetime.fromisoformat(at.replace("Z", "+00:00")) == refused_at
    for setting in ("DateStyle = German", "TimeZone = 'Asia/Kathmandu'", "IntervalStyle = sql_standard",
                    "bytea_output = escape", "client_encoding = LATIN1", "search_path = public, pg_catalog",
                    "extra_float_digits = -15", "standard_conforming_strings = off"):
        server.sql(f"ALTER DATABASE {name} SET {setting}")
    for variable, value in ("PGDATESTYLE", "SQL, DMY"), ("PGTZ", "America/Lima"), ("PGCLIENTENCODING", "SJIS"):
        monkeypatch.setenv(variable, value)
    with monkeypatch.context() as direct:
        direct.setenv("PGOPTIONS", "-c search_path= -c client_encoding=LATIN2")
        assert outputs() == usual
    with Pooler(server) as pooler:
        monkeypatch.setenv("FENCE_URL", url_of(f"{pooler.dsn()} dbname={name}"))
        assert outputs() == usual


@AND_SQL_EDITION
def test_claim_drain_evict(owned, monkeypatch):
    assert "FENCE_WRITER" in fence("drain n k 1", status=2)
    claim = answer("claim n k 2")["claim"]
    assert (claim["last_idx"], claim["fingerprint"]) == ("12", one(owned, "SELECT writer FROM oplog_metadata"))
    monkeypatch.setenv("FENCE_WRITER", claim["writer"])
    assert claim["writer"] not in fence("claim n k 2")
    assert answer("drain n k 2") == {"drain": {"drained": True}}
    assert answer("evict n k 2") == {"evict": {"evicted": 0}}
    for command in "claim", "drain", "evict":
        refusal = answer(f"{command} n k 1", status=3)
        assert (refusal["error"], refusal["state"], refusal["stored_epoch"]) == ("refused", "ZF001", "2")


@NOT_ON_SQLITE
@pytest.mark.expects_in_log("fence terminated process")
def test_frozen_owner_is_shown_waited_for_and_evicted(owned, monkeypatch):  # pain 51
    owned.rows("BEGIN")
    append(owned, 13, b"late")
    monkeypatch.setenv("FENCE_WRITER", answer("claim n k 2")["claim"]["writer"])
    holder, = answer("holders n k")["holders"]
    assert (holder["pid"], holder["state"]) == (owned.connection.info.backend_pid, "superseded")
    assert answer("drain n k 2 --wait 0", status=1) == {"drain": {"drained": False}}
    assert re.search(r"\rdraining \[#+\.+\] 0\.1 s", on_terminal("drain n k 2 --wait 600"))
    fence("drain n k 2 --wait 1200ms --timeout=1s", status=1)
    assert answer("evict n k 2") == {"evict": {"evicted": 1}}
    fence("drain n k 2")


@ON_SQLITE
def test_who_holds_the_file_is_shown(owned):
    owned.rows("BEGIN IMMEDIATE")
    assert [holder["pid"] for holder in answer("holders")["holders"]] == [os.getpid()]
    assert answer("claim n k 2 --timeout 50", status=5)["error"] == "busy"


@ON_POSTGRESQL
@pytest.mark.usefixtures("owned")
def test_refusals_newest_first():  # pain 38
    fence("claim n k 0", status=3)
    fence("claim n k 1", status=3)
    shown = answer("refusals")
    assert [(row["code"], row["application_name"]) for row in shown["refusals"]] == [("ZF002", "fence"), ("ZF001", "fence")]
    assert [(row["code"], row["count"]) for row in shown["counts"]] == [("ZF001", 1), ("ZF002", 1)]


@ON_POSTGRESQL
def test_top_fits_a_small_terminal(owned):
    for number in range(9):
        owned.rows("SELECT oplog_metadata_upsert(?, 'k', 1, ?)", f"{number}" + "ü" * 90, WRITER)
        fence("claim n k 0", status=3)
    lines = on_terminal("top --count 1").splitlines()
    assert len(lines) < 24 and max(map(len, lines)) == 80 and "ZF001" in "".join(lines[-3:])
    assert lines[-1] == "leases, campaigns, executors, locks, waiters, holders: none"


@ON_POSTGRESQL
def test_missing_right_is_named(owned, url):
    owned.rows("""CREATE ROLE "cli'stranger" LOGIN""")
    for line in r"""run "a'\b" k -- true""", "claim 'c\nd' k 1", "run e k -- true", "tail n k":
        line = f"--url {url}&user=cli%27stranger {line}"
        owned.connection.execute(re.search("run (SELECT .*)", fence(line, status=2))[1])
        fence_run(line)


@ON_POSTGRESQL
def test_only_a_change_has_an_unknown_outcome(owned):
    owned.rows("BEGIN")
    owned.rows("LOCK fence_internal.record")
    fence("status --timeout 500", status=4)
    fence("claim n k 2 --timeout 2000", status=6)
    # Left waiting, the claim would depose the owner as soon as the lock is released.
    wait_until(lambda: owned.rows("SELECT 1 FROM pg_locks WHERE NOT granted") == [])
    owned.rows("COMMIT")
    append(owned, 13, b"still the owner")


@ON_SQLITE
def test_a_timeout_interrupts_the_statement(owned):
    owned.rows("WITH RECURSIVE n(i) AS (SELECT 13 UNION ALL SELECT i + 1 FROM n WHERE i < 50000)"
               " INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)"
               " SELECT 'n', 'k', 1, ?, i, 'entry' FROM n", WRITER)
    assert "timed out" in fence("verify --timeout 2", status=4)
    fence("verify")


@AND_SQL_EDITION
def test_tail(owned, start):
    assert fence("tail n k") == "".join(f"{idx}\t1\tentry\n" for idx in range(3, 13))
    fence("tail n missing", status=2)
    follower = start(FENCE, *"tail n k -n 1 --follow --interval 10".split())
    follower.wait_until_it_says("12\t")
    append(owned, 2**63 - 1, b"\0\xff\n")
    follower.wait_until_it_says("807\t1\t\\x00\\xff\\x0a\n")
    assert answer("tail n k -n 1") == {"idx": str(2**63 - 1), "epoch": "1", "payload": None, "payload_hex": "00ff0a"}


def test_tail_counts_entries_and_not_idx(owned, start):
    for idx in range(1000, 9000, 1000):
        append(owned, idx, b"far")
    assert fence("tail n k -n 5") == "".join(f"{idx}\t1\tfar\n" for idx in range(4000, 9000, 1000))
    assert (fence("tail n k -n 0"), len(fence(f"tail n k -n {2**63 - 1}").splitlines())) == ("", 20)
    owned.rows("SELECT fenced_drop_prefix('n', 'k', 1, ?, 8000)", WRITER)
    assert fence("tail n k") == ""


def test_shards_locks_top(owned, place, start):
    owned.rows("SELECT shard_space_create('s', 2)")
    owned.rows("SELECT executor_register('s', ?, ?, 'here')", new_writer(), WRITER)
    owned.rows("SELECT delegation_scope_set('n', 'external')")
    owned.rows("SELECT delegation_grant('n', 'k', ?, 300000, 0)", WRITER)
    wait = f"SELECT delegation_grant('n', 'k', '{new_writer()}', 1000, 30000)"
    start("python3", "-c", f"from databases import *; open_database({place}).rows({wait!r})")
    assert [(row["shard"], row["address"]) for row in answer("shards s")["shards"]] == [(0, "here"), (1, "here")]
    wait_until(lambda: answer("locks n k")["waiters"])
    assert answer("locks other") == {"locks": [], "waiters": []}
    _, picture = map(json.loads, fence("top --json --count 2 --interval 1").splitlines())
    assert [len(picture[part]) for part in ("owners", "executors", "locks", "waiters", "refusals")] == [1, 1, 1, 1, 0]
    assert on_terminal("top --count 2 --interval 1ms").count("\x1b[H") == 2


def test_verify_and_doctor(owned, engine):
    fence("verify typo", status=2)
    append(owned, 20, b"behind a gap")
    for key in "n k", "n/k":
        assert [row["severity"] for row in answer(f"verify {key}")["findings"]] == ["info"]
    owned.rows({"sqlite": "DROP TRIGGER fence_oplog_insert",
                "postgresql": "ALTER TABLE fence_internal.entry DISABLE TRIGGER guard_rows"}[engine])
    assert "trigger" in fence("verify", status=1)
    repair, = (row["repair"] for row in answer("doctor", status=1)["findings"] if "trigger" in row["object"])
    owned.rows(repair)
    fence("verify")


def test_install_and_adopt(server, monkeypatch):
    server.sql("CREATE DATABASE original")
    monkeypatch.setenv("PGOPTIONS", "-c standard_conforming_strings=off -c search_path=")
    monkeypatch.setenv("FENCE_URL", server.url(dbname="original"))
    assert "fence install" in fence("status", status=2)
    fence("install")
    server.sql("CREATE DATABASE copied TEMPLATE original")
    monkeypatch.setenv("FENCE_URL", server.url(dbname="copied"))
    assert "--yes" in fence("adopt", status=2)
    assert "fence adopt" in fence(f"demo --url {os.environ['FENCE_URL']}", status=2)
    assert answer("claim n k 1", status=3)["state"] == "ZF007"
    assert answer("adopt --yes") == {"adopt": {"was_copy": True, "generation": 2}}
    assert answer("adopt") == {"adopt": {"was_copy": False, "generation": 2}}
    fence("claim n k 1")


@AND_SQL_EDITION
def test_demo_touches_only_what_it_is_given(owned, url, tmp_path, monkeypatch):
    (tmp_path / "temporary").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "temporary"))
    assert "A  is refused: ZF001" in fence("demo")
    assert (list((tmp_path / "temporary").iterdir()), one(owned, "SELECT count(*) FROM oplog_status")) == ([], 1)
    assert fence(f"demo --url {url}").endswith("B  reads the log: 'created' 'shipped'\n")


@pytest.mark.parametrize("line", [
    "", "stat", "status", "status --url", "status --url x", "status --nope", "status -Z", "doctor --follow", "tail n",
    "status a b c", "status -d sqlite:x --limit -1", "top -d sqlite:x --interval 0", "completion csh"])
def test_wrong_command_line(line):
    assert fence(line, status=2).startswith("fence: " if line else "usage: ")


@pytest.mark.parametrize("line, complaint", [
    ("status --json=true", "--json=true is not valid, because --json takes no value"),
    ("status -j=true", "-j takes no value"), ("frobnicate", "unknown command frobnicate"),
    ("status --folow=secret", "--folow is not a valid option"), ("status -jt", "-jt requires a value"),
    ("doctor -f", "doctor does not accept -f"), ("status -n ten", '-n must be an integer from 0 to 9223372036854775807, not "ten"'),
    ("status --timeout=5M", '--timeout must be a duration such as 500ms, 30s or 1h30m, from 1ms to 24h, not "5M"'),
    ("tail n/k", "tail takes NAMESPACE KEY, with a space and not a slash before KEY"),
    ("top -i 86400001", '-i must be a duration such as 500ms, 30s or 1h30m, from 1ms to 24h, not "86400001"')])
def test_a_complaint_names_what_was_typed(line, complaint):
    assert answer(line, status=2)["message"] == f"{complaint}; hint: run `fence --help`"


@pytest.mark.parametrize("line, complaint, meant", [
    ("staus", "unknown command staus", "status"), ("HIST", "unknown command HIST", "history"),
    ("de", "unknown command de", "depose or demo"), ("version", "unknown command version", "--version"),
    ("status --ulr=secret", "--ulr is not a valid option", "--url"),
    ("status -json 5", "-json is not a valid option", "--json"),
    ("--min_intervall=1h run", "--min_intervall is not a valid option", "--min-interval"),
    ("run --l", "--l is not a valid option", "--lease or --label")])
def test_a_misspelling_gets_a_suggestion(line, complaint, meant):
    assert answer(line, status=2)["message"] == f"{complaint}; hint: did you mean {meant}?"


@AND_SQL_EDITION
@pytest.mark.usefixtures("owned")
def test_a_misspelt_key_is_named_as_such(engine):
    more = {"sqlite": [], "sql": ["holders"], "postgresql": ["holders", "refusals"]}[engine]
    for command in "history", "history --timeline", "status", *more:
        for key in "n typo", "n/typo":
            assert "none (no such key)" in fence(f"{command} {key}")
        assert "none (no keys in this namespace)" in fence(f"{command} typo")
        assert "(no " not in fence(f"{command} n/k") + fence(f"{command} n")
    assert "no such key" in fence("depose n typo", status=1)
    assert answer("depose n typo", status=1) == {"depose": {"deposed": False}}
    assert answer("history n typo") == {"history": []}


@pytest.mark.parametrize("spelling", [
    "sqlite:a b.db?mode=rwc", "sqlite:a%20b.db", "sqlite://a b.db", "sqlite://./a b.db?cache=shared&x=/y", "sqlite3:a b.db",
    "sqlite://{}/a b.db?mode=rwc", "sqlite:///{}/a b.db", "sqlite://localhost{}/a b.db", "file:a b.db?immutable=1",
    "sqlite:file:a b.db?mode=rwc", "file://{}/a%20b.db"])
def test_spellings_of_a_file(spelling, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FENCE_URL", spelling.format(tmp_path))
    fence("install")
    assert os.listdir() == ["a b.db"]


def test_modes_of_a_file_and_names_that_exist(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for url in "sqlite:a?mode=memory", "sqlite:///:memory:", "file::memory:?cache=shared", "sqlite:a?mode=w", "sqlite://u:p@h/a":
        fence(f"install -d {url}", status=2)
    fence("install -d sqlite:a?mode=rw", status=4)
    assert os.listdir() == []
    os.mkdir("x%20?")
    fence("install -d sqlite:x%20?/a")
    fence("status -d sqlite:x%20?/a?mode=ro")
    fence("claim n k 1 -d sqlite:x%20?/a?mode=ro", status=2)
    os.rename("x%20?/a", "a?mode=rwc")
    fence("claim n k 1 -d sqlite:a?mode=rwc")
    assert not os.path.exists("a")


def test_failure_is_json_wherever_that_is_asked_for():
    assert json.loads(fence("status --nope --json", status=2))["error"] == "programming"


def test_what_is_no_database_is_left_alone(tmp_path):
    file = tmp_path / "file"
    fence(f"status --url sqlite:{file}", status=4)
    assert not file.exists()
    file.write_text("a letter\n" * 100)
    fence(f"install --url sqlite:{file}", status=2)
    assert file.read_text() == "a letter\n" * 100


def test_manual_and_completion_know_every_command():
    page = subprocess.run(["groff", "-man", "-ww", "-Tascii", "-P-cbou"], input=fence("manual"), text=True,
                          capture_output=True, check=True)
    assert page.stderr == ""

    def offered(*words):
        script = f"COMP_WORDS=(fence {shlex.join(words)}); COMP_CWORD={len(words)}; _fence; echo ${{COMPREPLY[@]}}"
        return subprocess.check_output(["bash", "-c", fence("completion bash") + script], text=True).split()

    assert set(COMMANDS) <= set(offered("")) & set(re.findall(r"^ {7}(\w+)", page.stdout, re.M))
    assert offered("completion", "z") == ["zsh"]
    assert (offered("install", "--e"), offered("install", "--edition", "s")) == (["--edition"], ["sql"])
    for flag in "--tick", "--min-interval", "--skip-status", "--max-hold", "--max-stall", "--progress-file", "--label":
        assert flag in offered("run", "--") and flag in page.stdout and flag in fence("run --help")
    assert (offered("tail", "--f"), offered("status", "--f")) == (["--follow"], [])


def test_its_page_shows_what_it_prints(tmp_path, monkeypatch):
    page = (variant.TOP / "docs/reference/cli.md").read_text()
    shown = "".join(re.findall(r"```console\n(.*?)```", page, re.S))
    script = "".join(f"echo {shlex.quote(line)}; {line[2:]}\n" for line in re.findall(r"^\$ .*", shown, re.M))
    monkeypatch.setenv("PATH", str(Path(FENCE).parent), prepend=":")
    assert subprocess.check_output(["bash", "-c", script], cwd=tmp_path, text=True, stderr=subprocess.STDOUT) == shown
