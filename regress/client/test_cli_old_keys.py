"""Many old keys: what `fence status` shows beside them, and `fence sweep`."""
import re

import pytest
from client.command import answer, fence, fence_run
from client.fleet_keys import FleetKeys
from databases import code_of, one
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_SQLITE

WRITER = new_writer()


@pytest.fixture(autouse=True)
def set_url(request, monkeypatch):
    """As the administrator."""
    if "database" in request.fixturenames:
        database, url = map(request.getfixturevalue, ("database", "url"))
        role = "" if database.is_sqlite else f"&user={database.connection.info.user}"
        monkeypatch.setenv("FENCE_URL", url + role)


def for_each_key(database, count, call):
    """Makes the call for each i below count. One transaction can take only so many keys."""
    for first in range(0, count, 50):
        database.rows("BEGIN")
        database.rows(f"WITH RECURSIVE s(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM s"
                      f" WHERE i + 1 < {min(count, first + 50)}) SELECT {call} FROM s")
        database.rows("COMMIT")


def release_orders(database, count):
    for function in "fence_campaign", "fence_resign":
        for_each_key(database, count, f"{function}('orders', 'o-' || i, '{WRITER}')")


def tables(line):
    """The words of each row, by the table's title."""
    parts = (part.splitlines() for part in fence(line).split("\n\n"))
    return {title.rstrip(":"): [row.split() for row in rows[1:]] for title, *rows in parts}


def removed(line):
    return answer(f"sweep {line}")["sweep"]["removed"]


@AND_SQL_EDITION
def test_status_only_counts_the_keys_without_an_owner(database):
    release_orders(database, 3)
    FleetKeys(database).take("web-1", "member/1/0")
    database.call("fence_once", "cron", "report", WRITER, 1)
    database.call("fence_depose", "cron", "report")
    for key in "claimed", "deleted":
        database.call("oplog_metadata_upsert", "a/b", key, 1, WRITER)
    database.call("fenced_delete", "a/b", "deleted", 1, WRITER)
    activity = ["leases", "campaigns: none", "jobs", "fleets", "members"]

    brief, full = tables("status"), tables("status --all")

    assert list(brief) == ["database", *activity, "keys", "keys without an owner"]
    assert [row[1] for row in brief["keys"]] == ["claimed", "member/1/0"]
    assert brief["keys without an owner"] == [["a/b", "1"], ["cron", "1"], ["orders", "3"]]
    assert list(full) == ["database", "keys", *activity]
    assert len(full["keys"]) == len(answer("status")["keys"]) == 7
    assert tables("status a/b")["keys without an owner"] == [["a/b", "1"]]
    assert "keys: none with an owner" in tables("status orders")
    for name in "orders o-1", "orders/o-1":
        assert [row[1] for row in tables(f"status {name}")["keys"]] == ["o-1"]


@ON_SQLITE
def test_jobs_and_keys_stop_at_100_rows(database):
    def lengths(flags=""):
        return {title: len(rows) for title, rows in tables(f"status {flags}").items()
                if title.startswith(("leases", "jobs", "keys"))}

    begin = f"fence_once('cron', i, '{WRITER}', 1, NULL, 3600000)"
    for_each_key(database, 100, begin)
    assert lengths() == {"leases": 100, "jobs": 100, "keys": 100}
    for_each_key(database, 101, begin)
    more = "(more rows not shown; use --limit or --all)"
    assert lengths() == {"leases": 101, f"jobs {more}": 100, f"keys {more}": 100}
    assert lengths("--all") == lengths("--limit 500") == {"leases": 101, "jobs": 101, "keys": 101}
    assert [len(answer("status")[name]) for name in ("jobs", "keys")] == [101, 101]


@AND_SQL_EDITION
@pytest.mark.parametrize("count", [120, pytest.param(200_000, marks=pytest.mark.long)])
def test_the_leader_is_on_the_first_screen(database, place, count):
    if database.is_sqlite:
        database.rows("PRAGMA synchronous = OFF")
        release_orders(database, count)
    else:
        release_orders(database, 1)
        copy_the_first_order(database, place.server, count)
    FleetKeys(database, "services").take("web-1", "leader")

    shown = fence("status --timeout 5m")

    assert len(shown.splitlines()) < 24
    assert re.search(rf"\n  services +leader .* web-1\n(.*\n)*  orders +{count}\n$", shown)


def copy_the_first_order(database, server, count):
    """200,000 real releases would take minutes."""
    server.sql("SET session_replication_role = replica;" + "".join(
        f"""INSERT INTO fence_internal.{table} SELECT copy.*
            FROM fence_internal.{table} AS first, generate_series(1, {count - 1}) AS i,
              jsonb_populate_record(first, jsonb_build_object('key', 'o-' || i)) AS copy;"""
        for table in ("record", "handover", "lease")), database.connection.info.dbname)


@AND_SQL_EDITION
def test_sweep_goes_on_after_a_call_that_removes_nothing(database):
    for_each_key(database, 250, "fence_acquire('orders', 'é''\"\\' || i, 3600000)")
    release_orders(database, 250)
    for namespace in "orders", "other":
        database.call("fence_acquire", namespace, "ü", 0)

    assert removed("orders --older-than 1d") == 0
    assert fence("sweep orders --older-than 0s") == "sweep:\n  removed  251\n"

    assert one(database, "SELECT count(*) FROM fence_leases") == 250
    assert one(database, "SELECT count(*) FROM oplog_status") == 251
    assert code_of(database, "SELECT oplog_metadata_upsert('orders', 'o-1', 1, ?)",
                   WRITER) == "ZF001"


@AND_SQL_EDITION
@pytest.mark.usefixtures("database")
def test_only_a_job_with_a_tick_is_swept_and_only_on_request():
    def runs():
        return [fence_run(f"run cron {job} --skip-status 0 -- echo ran").count("ran\n")
                for job in ("a --tick 1", "b --min-interval 1h")]

    assert runs() == [1, 1]
    assert (removed("cron -o 0s"), removed("cron -o 0s --jobs")) == (0, 1)
    assert runs() == [1, 0]


@NOT_ON_SQLITE
def test_a_role_sweeps_with_its_grants_at_any_default_isolation(database, place, url):
    role = f"sweeper_{database.connection.info.dbname}"
    place.server.sql(f"CREATE ROLE {role} LOGIN;"
                     f" ALTER ROLE {role} SET default_transaction_isolation = serializable")
    database.rows("SELECT fence_grant_writer(?, 'orders')", role)
    release_orders(database, 1)
    flags = f"--older-than 0s --url {url}&user={role}"

    assert "sweep and adopt as an administrator" in fence(f"sweep orders {flags}", status=2)
    database.rows(f"GRANT EXECUTE ON FUNCTION fence_sweep TO {role}")
    assert answer(f"sweep other {flags}", status=2)["state"] == "42501"
    assert removed(f"orders {flags}") == 1


@ON_SQLITE
def test_a_wrong_sweep_removes_nothing(database):
    release_orders(database, 1)
    for line, complaint in (
            ("orders", "needs --older-than"), ("-o 0s", "takes NAMESPACE"),
            ("orders o-0 -o 0s", "takes NAMESPACE"), ("'' -o 0s", "ZF010"),
            ("orders -o 0s --limit 1", "does not accept --limit"),
            *((f"orders --older-than={age}", "must be a duration")
              for age in ("1", "", "-1d", "1M", "3661d"))):
        assert complaint in fence(f"sweep {line}", status=2)
    assert fence("sweep orders -o 0s --json") == '{"sweep":{"removed":1}}\n'
