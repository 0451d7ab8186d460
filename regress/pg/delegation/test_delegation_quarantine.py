"""Scopes whose delegations guard effects outside the database: what a life of the home has granted may
count there until its deadline, so the next life waits that out, and nothing else does."""
import re
from contextlib import closing

import psycopg
import pytest
from copies import outcome as answer
from doctor import doctor
from pg.leases import boot_ms
from pg.lives import past_guards
from pg.locks import Database, Lock, outcome, read
from pgserver import Server
from scene import Background, Scene, crash, owner, wait_until

SKEW = 200  # ms: fence.lease_skew as it is by default
LEASE = 300_000


@pytest.fixture(name="own", scope="module")
def start_own():
    with Server(conf={"wal_writer_delay": "10s"}) as server:
        yield server


class Outside:
    """Given the scope files, which guards effects outside, in a database of its own."""

    def __init__(self, server, database):
        self.server = server
        self.database = database
        self.reconnect()
        self.ask("SELECT fence.delegation_scope_set('files', 'external')")

    def reconnect(self, **more):
        self.session = self.database.connect(**more)

    def crash(self):
        crash(self.server)
        self.reconnect()

    def lock(self, key, scope="files"):
        return Lock(self.session, key, scope)

    def grant(self, key, holder=1, lease_ms=LEASE, **more):
        return self.lock(key).grant(holder, lease_ms, **more)

    def ask(self, sql):
        return answer(self.session, sql)

    def refusal(self, key="a", **more):
        """(the earliest, the latest that the quarantine can end, by what the refusal says)"""
        before = boot_ms()
        with pytest.raises(psycopg.Error) as refused:
            self.grant(key, **more)
        after = boot_ms()
        assert refused.value.sqlstate == "ZF017"
        left = int(re.search(r"for (\d+) ms$", refused.value.diag.message_primary)[1])
        return before + left, after + left


@pytest.fixture(name="outside")
def make_outside(own):
    database = Database(own, installs_anew=True)
    yield Outside(own, database)
    database.drop()


# ---- what waits for nothing -------------------------------------------------------------

def test_life_does_not_wait_for_itself(outside):
    """The first one of an install, and each later one when it has waited."""
    for key, lease in ("a", 1000), ("b", 2000), ("c", LEASE), ("d", 100):
        assert outside.grant(key, lease_ms=lease).recovery is False
    assert outside.grant("a", lease_ms=LEASE).recovery is False
    assert outside.ask("SELECT fence.membership_drain_status()")["waiting_for"] == "leaving"


def test_scope_that_becomes_external_under_its_holders(outside):
    """A new life waits for these, too."""
    mail = outside.lock("a", "mail")
    token = mail.grant(1, 60_000).token
    outside.ask("SELECT fence.delegation_scope_set('mail', 'external')")
    assert outside.lock("b", "mail").grant(1, 1000).recovery is False
    assert mail.renew(1, token, 60_000).token > token
    outside.crash()
    assert outcome(outside.lock("c", "mail").grant, 1) == "ZF017"
    outside.ask("SELECT fence.delegation_scope_set('mail', 'database')")
    assert outside.lock("c", "mail").grant(1).recovery is True


def test_library_that_is_loaded_anew_carries_all_on(outside):  # R50
    """By a clean restart: grants, the counter, and how long a later life has to wait."""
    before = outside.grant("a").token
    outside.server.restart()
    outside.reconnect()
    assert outcome(outside.grant, "a", 2) == "ZF016"
    after = outside.grant("b", lease_ms=100).token
    assert after > before and after[:33] == before[:33]
    outside.crash()
    begin = boot_ms()
    assert outside.refusal()[1] >= begin + LEASE
    outside.server.restart()
    outside.reconnect()
    assert outside.refusal()[1] >= begin + LEASE


# ---- what a new life waits for --------------------------------------------------------------

def test_new_life_waits_out_the_longest_lease_and_no_longer(outside):  # R48, R52
    before = max(outside.grant("a", lease_ms=300).token, outside.grant("b", lease_ms=100).token)
    outside.crash()
    begin = boot_ms()
    refused = outside.refusal()
    end = boot_ms()
    assert refused[0] <= end + 300 + SKEW and refused[1] >= begin + 300 + SKEW
    assert outside.lock("a", "elsewhere").grant(1).token > before
    while True:
        asked = boot_ms()
        granted = outcome(outside.grant, "a", 2)
        answered = boot_ms()
        if granted != "ZF017":
            break
        assert asked < end + 300 + SKEW
    assert answered >= begin + 300 + SKEW
    assert granted.recovery is True and granted.token > before
    outside.grant("b", lease_ms=LEASE)
    outside.grant("c")


def test_refusal_comes_at_once(outside):  # R49
    """Whatever the caller is ready to wait."""
    outside.grant("a")
    outside.crash()
    begin = boot_ms()
    outside.refusal(wait_ms=30_000)
    assert boot_ms() < begin + 20_000


def test_time_counts_from_the_first_call_though_that_is_refused(outside):
    outside.grant("a")
    outside.crash()
    begin = boot_ms()
    outside.refusal()
    end = boot_ms()
    wait_until(lambda: boot_ms() > end + 100)
    outside.reconnect()
    found = [outside.refusal("a"), outside.refusal("b")]
    outside.lock("a", "elsewhere").grant(1)  # only now the life begins
    found += [outside.refusal("a"), outside.refusal("c")]
    status = outside.ask("SELECT fence.membership_drain_status()")
    found.append((boot_ms() + int(status["remaining_ms"]) - 100, boot_ms() + int(status["remaining_ms"])))
    for earliest, latest in found:
        assert earliest <= end + LEASE + SKEW and latest >= begin + LEASE + SKEW


def test_another_crash_begins_anew(outside):
    outside.grant("a")
    for _ in range(2):
        outside.crash()
        begin = boot_ms()
        _, latest = outside.refusal()
        assert latest >= begin + LEASE + SKEW


def test_lease_is_known_to_the_next_life_however_the_server_ends(outside):
    """Granted to a session whose commits wait for no disk."""
    outside.reconnect(options="-c synchronous_commit=off")
    token = outside.grant("a", lease_ms=1000).token
    outside.lock("a").renew(1, token, LEASE)
    outside.server.kill9()
    outside.server.start()
    outside.reconnect()
    begin = boot_ms()
    assert outside.refusal()[1] >= begin + LEASE + SKEW


def test_copy_waits_from_its_own_beginning(own, outside):
    outside.grant("a")
    begin = boot_ms()
    copy = f"{outside.database.name}_copy"
    outside.session.close()
    own.sql(f"CREATE DATABASE {copy} TEMPLATE {outside.database.name}")
    outside.reconnect()
    original, outside.session = outside.session, own.connect(dbname=copy)
    outside.ask("SELECT fence.fence_adopt()")
    wait_until(lambda: boot_ms() > begin + 100)
    begin = boot_ms()
    assert outside.refusal()[1] >= begin + LEASE + SKEW
    assert outside.refusal()[0] <= boot_ms() + LEASE + SKEW
    outside.session.close()
    outside.session = original
    outside.grant("b")
    own.sql(f"DROP DATABASE {copy}")


def test_machine_that_was_started_anew(outside):
    """Its clock is another then: given a life, and the note of its beginning, of a day before it began."""
    outside.grant("a")
    outside.database.sql(past_guards("life", "UPDATE fence_internal.life SET boot = decode(repeat('00', 16), 'hex'), began_ms = began_ms + 86400000"))
    outside.database.sql("SELECT setval('fence_internal.life_began', last_value # (1::bigint << 50) + 86400000) FROM fence_internal.life_began")
    outside.reconnect()
    begin = boot_ms()
    earliest, latest = outside.refusal()
    assert earliest <= boot_ms() + LEASE + SKEW and latest >= begin + LEASE + SKEW


# ---- beside each other ------------------------------------------------------------------

@pytest.fixture(name="gate")
def make_gate(outside):
    """Given a life that goes on. Runs a call whose transaction stays open until gate.open()."""
    outside.lock("a", "elsewhere").grant(1)
    with closing(Scene(outside.database)) as scene:
        yield Gate(scene)


class Gate:
    def __init__(self, scene):
        self.scene = scene
        scene.observer.execute("SELECT pg_advisory_lock(7)")

    def begin(self, call):
        by = self.scene.connect()
        answer_of_call = Background(lambda: self.scene.ask(f"{call}, pg_advisory_xact_lock(7)", by=by))
        wait_until(lambda: (by.info.backend_pid, "advisory", "ExclusiveLock") in self.scene.waiting())
        return answer_of_call

    def open(self):
        """When somebody waits for that transaction: in line, or asleep between two looks at it."""
        wait_until(lambda: len(self.scene.waiting()) == 2 or self.scene.observer.execute(
            "SELECT FROM pg_stat_activity WHERE wait_event = 'Extension'").fetchall())
        self.scene.observer.execute("SELECT pg_advisory_unlock(7)")


def test_longer_leases_that_are_granted_at_once(outside, gate):
    """Each is the longest so far, which both have to note."""
    first = gate.begin(outside.lock("a").grant_sql(1, 1000))
    second = Background(lambda: outside.grant("b", 2, LEASE))
    gate.open()
    assert read(first.get()).token < second.get().token
    assert outside.ask("SELECT longest_ms FROM fence_internal.external_scope") == LEASE


def test_effects_do_not_change_while_a_lease_is_prolonged(outside, gate):
    """Who renews it has to know that a later life must wait for it."""
    mail = outside.lock("a", "mail")
    token = mail.grant(1, 1000).token
    renewal = gate.begin(f"SELECT fence.delegation_renew({mail.name}, '{owner(1)}', '{token}', {LEASE})")
    change = Background(lambda: outside.ask("SELECT fence.delegation_scope_set('mail', 'external')"))
    gate.open()
    assert (read(renewal.get()).token > token, change.get()) == (True, "")
    assert outside.ask("SELECT longest_ms > 200000 FROM fence_internal.external_scope WHERE scope = 'mail'") is True


# ---- what would hide a crash -----------------------------------------------------------------

def test_note_that_outlives_a_crash_is_not_trusted(outside):
    """Given the sequence that it stands in made a logged one."""
    outside.grant("a")
    outside.database.sql("ALTER SEQUENCE fence_internal.life_began SET LOGGED")
    outside.crash()
    assert outcome(outside.grant, "a", 2) == "ZF012"
    repair, = (row[3] for row in doctor(outside.database) if row[1] == "sequence fence_internal.life_began")
    outside.session.execute(repair)
    begin = boot_ms()
    assert outside.refusal()[1] >= begin + LEASE + SKEW
