"""Many keys in one process."""
import re
import time

import pytest
from client.scenes.scene_stage import (ENGINES, EVERYWHERE, ON_POSTGRESQL, STEADY, holds_for,
                                       minimal, plays, stage_on)
from program import wait_until
from templates import unique
from timing_vectors import BATCH


@EVERYWHERE
@minimal
def test_a_deposed_key_is_reported_and_the_others_stay(stage):
    a = stage.actor(lease=STEADY, cold=True)  # A warm-up would leave a third connection.
    assert a.ask("hold k 100") == "ok"
    assert stage.has_two_connections()
    stage.one("SELECT fence_depose('scene', 'k7')")

    wait_until(a.losses, STEADY / 1000)
    holds_for(STEADY / 1000, lambda: stage.leases() == 99)
    assert a.losses() == ["k7"]
    assert [a.ask(f"{stage.append} {key} x") for key in ("k7", "k8")] == ["refused", stage.idx(1)]
    wait_until(lambda: "because it was deposed" in a.said() or "key was deposed" in a.said())

    stage.database.rows(stage.database.BEGIN)  # the owner finds a successor at once
    stage.one("SELECT fence_depose('scene', 'k8')")
    stage.one("SELECT fence_acquire('scene', 'k8', 0)")
    stage.database.rows("COMMIT")
    assert a.ask(f"{stage.append} k8 x") == "refused"
    wait_until(lambda: "the owner was deposed or superseded" in a.said())
    a.close()
    assert stage.leases() == 0


@pytest.mark.long(but="go")
@plays("postgresql")
@minimal
def test_more_keys_than_a_batch_are_renewed_in_several(client, own, start):
    def largest_renewal():
        word = b'"writer"'.hex() if client == "java" else '"writer"'  # Java sends it as bytea
        return max(line.count(word) for line in own.log().splitlines())

    with stage_on(own, client, start) as stage:
        stage.database.rows(f"ALTER DATABASE {stage.address['dbname']} SET log_statement = 'all'")
        a = stage.actor(lease=24000)
        assert a.ask(f"hold k {BATCH + 100}", 120) == "ok"

        # Keys that were taken slowly can form two groups that take turns. After a sixth of the
        # lease without a renewal, all are nearly due, and so come along with the first.
        a.program.freeze()
        time.sleep(4)
        a.program.thaw()
        wait_until(lambda: largest_renewal() >= BATCH)
        expiry = stage.one("SELECT max(now() + remaining_ms * interval '1 ms') FROM fence_leases")
        wait_until(lambda: stage.one("SELECT bool_and(now() + remaining_ms * interval '1 ms' > ?)"
                                     " FROM fence_leases", expiry))
        assert (largest_renewal(), stage.leases(), a.losses()) == (BATCH, BATCH + 100, [])


@ON_POSTGRESQL
def test_a_handler_opens_no_connection_for_each_job(stage):
    a, seen = stage.actor(), set()
    for job in range(20):
        assert [a.ask(f"{verb} job{job} {rest}") for verb, rest in (
            ("acquire", 0), ("write", "done"), ("release", ""))] == ["1", "ok", "ok"]
        seen |= stage.backends()

    assert len(seen) <= 3  # the session's two, and one for the transactions


@plays("postgresql", without={"cpp", "go_pool"})  # whose pools have limits of their own
def test_a_burst_of_transactions_leaves_few_connections(stage):
    a = stage.actor(lease=30000)
    assert a.ask("hold k 10") == "ok"
    writes = [a.send(f"write k{n} x pause").paused() for n in range(10)]
    assert [write.go() for write in writes] == ["ok"] * 10

    wait_until(lambda: len(stage.backends()) <= 4)


@ON_POSTGRESQL
@minimal
def test_an_open_transaction_delays_neither_renewals_nor_other_keys(stage):
    a = stage.actor(lease=STEADY)
    assert a.ask("acquire k 0") == "1"
    slow = a.send("write k slow pause").paused()
    orders = "acquire j 0", f"{stage.append} j x", "write j quick"
    assert [a.ask(order, 10) for order in orders] == ["1", stage.idx(1), "ok"]

    holds_for(STEADY / 1000, lambda: stage.leases() == 2)
    assert (slow.go(), a.losses()) == ("ok", [])


@plays(*ENGINES, long=True)
def test_ten_thousand_keys_for_five_minutes(stage):
    # The default lease. The fleets' scenes run beside this one, and can make it 20 times slower.
    a, count = stage.actor(lease=30000), 1000 if stage.sqlite else 10000
    assert a.ask("hold warm 100") == "ok"
    before = int(a.ask("memory"))
    assert a.ask(f"hold k {count}", 400) == "ok"
    assert int(a.ask("memory")) - before <= 5000 * count
    stage.one("SELECT fence_depose('scene', 'k7')")
    wait_until(a.losses, 30 / 3 + 9)  # the next renewal, and time for it to run

    end = time.monotonic() + 300
    while time.monotonic() < end:
        assert stage.leases() == 100 + count - 1
        assert stage.has_two_connections()
        time.sleep(5)
    assert a.losses() == ["k7"]


@ON_POSTGRESQL
@minimal
def test_the_advice_to_grant_can_be_pasted(stage):
    """The login is not the role, as behind a pooler."""
    login, database = unique("login"), stage.address["dbname"]
    role = f"{login}'s \\ ü\x1b"
    stage.place.server.sql(f'CREATE ROLE "{role}"; CREATE ROLE {login} LOGIN IN ROLE "{role}";'
                           f' ALTER ROLE {login} SET role = "{role}"', database)
    for key in "without-any-grant", "with-another-grant":
        a = stage.actor(late=True, user=login)
        assert wait_until(a.send(f"acquire {key} 0").reply)[0] == "error"
        advice = re.findall(r"run (SELECT .*?'\))", a.said())[-1]
        assert "\x1b" not in a.said() and ("'scene'" in advice or key == "without-any-grant")
        stage.database.connection.execute(advice)
        assert a.ask(f"acquire {key} 0") == "1"
        a.close()
        stage.one("SELECT fence_revoke_writer(?), fence_grant_writer(?, 'other')", role, role)
