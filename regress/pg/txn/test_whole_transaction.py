"""The rules about what else a transaction has done, in the forms that only PostgreSQL has.
lock_outside, release_asserts, resend and finish_repeated in conformance/ have the others."""
import psycopg
import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.transaction_locks import waiting
from scene import Background, owner

pytestmark = [ON_BOTH_EDITIONS, pytest.mark.every_build]

ADD = "UPDATE {t} SET cents = cents + 1"
LOCK = "fence.fence_lock('n', {key})"
TRY = "fence.try_fence_lock('n', {key})"
APPEND = "SELECT fence.fenced_append({owner}, 1, 'paid')"
FINISH = "SELECT fence.fence_finish({owner}, '7/')"
EACH_REPEAT = pytest.mark.parametrize("call", [APPEND, FINISH], ids=["append", "finish"])


class Wallet:
    """A table that is not protected, with one row, and a key that the test owns at epoch 1."""

    def __init__(self, scene):
        self.scene, self.db = scene, scene.connect()
        scene.claim(1)
        assert self.run("CREATE TABLE {t} AS SELECT 0 AS cents") is None

    def fill(self, text):
        key = self.scene.key
        return text.format(t=f"wallet_{key}", key=f"'{key}'",
                           owner=f"'n', '{key}', 1, '{owner(1)}'")

    def run(self, *statements, **options):
        """The code of the first error, or None."""
        try:
            for statement in statements:
                self.db.execute(self.fill(statement), **options)
        except psycopg.Error as error:
            return error.sqlstate
        return None

    def cents(self):
        return self.scene.ask(self.fill("SELECT cents FROM {t}"))


@pytest.fixture(name="wallet")
def new_wallet(scene):
    return Wallet(scene)


@pytest.mark.parametrize("call", [
    LOCK, TRY, "fence.fence_assert({owner})",
    f"fence.fence_assert_keys('n', ARRAY[{{key}}], 1, '{owner(1)}')"],
    ids=["lock", "try", "assert", "keys"])
def test_a_lone_call_is_refused_in_every_protocol(wallet, call):
    lone = f"SELECT {call}"
    assert wallet.run(lone) == wallet.run(f" ({lone});; -- done") == "ZF012"
    assert wallet.run(lone, binary=True) == wallet.run(lone, prepare=True) == "ZF012"
    assert wallet.run(f"SELECT * FROM {call}") == "ZF012"
    assert wallet.run("SELECT fence.fence_check({owner})") is None


WORK = f"CREATE FUNCTION {{t}}_add() RETURNS int LANGUAGE sql AS '{ADD} RETURNING cents'"


@pytest.mark.parametrize("call", [LOCK, TRY], ids=["lock", "try"])
@pytest.mark.parametrize("statements", [
    pytest.param(["SELECT CALL; " + ADD], id="string"),
    pytest.param(["BEGIN; SELECT CALL; COMMIT", ADD], id="block in a string"),
    pytest.param(["SELECT CALL; SELECT cents FROM {t}", ADD], id="string that only reads"),
    pytest.param([f"DO $$ BEGIN PERFORM CALL; {ADD}; END $$"], id="do"),
    pytest.param([ADD + " WHERE CALL IS NOT NULL"], id="update"),
    pytest.param([f"WITH added AS ({ADD} WHERE CALL IS NOT NULL) SELECT"], id="with"),
    pytest.param([WORK, "SELECT CALL, {t}_add()"], id="beside a function"),
    pytest.param([WORK, "CREATE VIEW {t}_adds AS SELECT {t}_add()", "SELECT CALL FROM {t}_adds"],
                 id="view"),
    pytest.param(["""CREATE FUNCTION "{t}_Read"() RETURNS int LANGUAGE plpgsql
                     AS $$ BEGIN PERFORM CALL; RETURN (TABLE {t}); END $$""",
                  'SELECT "{t}_Read"()', 'SELECT CALL, "{t}_Read"()', ADD], id="function")])
def test_a_transaction_that_can_use_the_key_needs_no_begin(wallet, call, statements):
    assert wallet.run(*(one.replace("CALL", call) for one in statements)) is None
    assert wallet.cents() == 1


@pytest.mark.parametrize("name", ["zählen_{t}", "{t}$1", '"Zählen {t}"', '"{t} ""1"""'],
                         ids=["umlaut", "dollar", "space", "quote"])
def test_nor_does_a_function_that_only_reads_whatever_its_name(wallet, name):
    assert wallet.run(f"CREATE FUNCTION {name}() RETURNS int RETURN (TABLE {{t}})",
                      f'SELECT {name}() AS "cents" WHERE {LOCK} IS NOT NULL') is None


@pytest.mark.parametrize("then", [ADD, "TABLE {t}"], ids=["writes", "reads"])
def test_nor_does_a_pipeline(wallet, then):
    with wallet.db.pipeline():
        assert wallet.run(f"SELECT {LOCK}", then) is None
    assert wallet.cents() == (then == ADD)


def test_nor_does_a_select_that_locks_and_appends(wallet):
    assert wallet.run("SELECT fence.fenced_append('n', {key}, epoch, writer, 1, 'entry')"
                      f" FROM jsonb_to_record({LOCK}) AS (epoch bigint, writer text)") is None
    assert wallet.scene.log() == [(1, 2, "entry")]


def test_a_late_release_is_refused_only_beside_a_lasting_write(wallet):
    release = "SELECT fence.fence_release({owner})"
    wallet.scene.claim(2)
    assert wallet.run(f"{ADD}; {release}") == "ZF001"
    assert wallet.run(f"WITH added AS ({ADD} RETURNING 1) {release} FROM added") == "ZF001"
    assert wallet.run(f"BEGIN; SAVEPOINT s; {ADD}; ROLLBACK TO s; {release}; COMMIT") is None
    assert wallet.run("CREATE TEMP TABLE scratch(n serial)",
                      f"INSERT INTO scratch DEFAULT VALUES; {release}") is None
    assert wallet.cents() == 0


def test_a_resignation_beside_a_write_is_only_false(wallet):
    """A campaign that has never won resigns too, so no transaction can rely on it to assert."""
    wallet.scene.claim(2)
    assert wallet.run(f"{ADD}; SELECT fence.fence_resign('n', {{key}}, '{owner(1)}')") is None
    assert wallet.cents() == 1


@EACH_REPEAT
def test_one_statement_that_resends_and_writes_is_refused(wallet, call):
    both = f"WITH added AS ({ADD}) {call}"
    assert [wallet.run(both), wallet.run(both), wallet.cents()] == [None, "ZF013", 1]
    assert wallet.run(f"BEGIN; {both}; SET CONSTRAINTS ALL IMMEDIATE", "COMMIT") == "ZF013"
    assert wallet.run("BEGIN", call, "SET CONSTRAINTS ALL IMMEDIATE", ADD, "COMMIT") == "ZF013"
    assert wallet.run("BEGIN", "SET CONSTRAINTS ALL IMMEDIATE", call, ADD, "COMMIT") == "ZF013"


def test_a_resend_from_a_temporary_table_passes(wallet):
    load = """BEGIN; CREATE TEMP TABLE staged(idx int) ON COMMIT DROP;
        INSERT INTO staged VALUES (1), (2);
        INSERT INTO fence.fenced_append SELECT {owner}, idx, 'x' FROM staged; COMMIT"""
    assert wallet.run(load, load) is None and len(wallet.scene.log()) == 2


@EACH_REPEAT
@pytest.mark.parametrize("end, error", [("COMMIT", "ZF013"), ("ROLLBACK", None)])
def test_a_retry_that_overtakes_a_slow_commit_pays_once(wallet, scene, call, end, error):
    """The retry has the earlier transaction ID, so the row looks like one of its savepoints'."""
    slow = scene.connect()
    assert wallet.run("BEGIN", "SELECT pg_current_xact_id()") is None
    slow.execute(wallet.fill(f"BEGIN; {call}; {ADD}"))
    retry = waiting(scene, wallet.db, wallet.run, call, ADD, "COMMIT")
    slow.execute(end)
    assert (retry.get(), wallet.cents()) == (error, 1)


def test_a_snapshot_hides_no_finish_from_a_retry(wallet, scene):
    """The SQL edition cannot read past its snapshot, so it fails to serialize."""
    add = "INSERT INTO {t} VALUES (1)"
    assert wallet.run("BEGIN ISOLATION LEVEL REPEATABLE READ", add) is None
    scene.connect().execute(wallet.fill(f"BEGIN; {FINISH}; {add}; COMMIT"))
    assert wallet.run(FINISH, "COMMIT") in ("ZF013", "40001")
    assert scene.ask(wallet.fill("SELECT sum(cents) FROM {t}")) == 1


def test_four_callers_that_lock_store_every_acknowledged_increment(wallet, scene):
    def add(db, begin):
        try:
            db.execute(begin)
            db.execute(wallet.fill(f"SELECT {LOCK}"))
            cents, = db.execute(wallet.fill("TABLE {t}")).fetchone()
            db.execute(wallet.fill(f"UPDATE {{t}} SET cents = {cents + 1}"))
            db.commit()
        except psycopg.Error as error:
            return error.sqlstate
        return "stored"

    def work(begin):
        db = scene.connect()
        return [add(db, begin) for _ in range(10)]

    calls = [Background(work, begin) for begin in ("BEGIN", "BEGIN", "", "")]
    assert [set(call.get()) for call in calls] == [{"stored"}] * 2 + [{"ZF012"}] * 2
    assert wallet.cents() == 20
