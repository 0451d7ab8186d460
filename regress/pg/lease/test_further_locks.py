"""A transaction locks a key that it holds. conformance/lease/further_lock.sql has the rule."""
import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.handovers import HOUR, evicts, session, wait_until_idle_for
from pg.transaction_locks import begin, lock, try_lock, waiting_lock
from protected import make_table, rows
from scene import Background, wait_until

pytestmark = pytest.mark.every_build

ON_SQL_EDITION = pytest.mark.parametrize(
    "edition", [pytest.param("sql", marks=pytest.mark.sql_edition)], indirect=True)
ADVISORY_LOCKS = """SELECT count(*) FROM pg_locks
    WHERE pid = pg_backend_pid() AND locktype = 'advisory'"""
SECRET = "SELECT current_setting('fence_internal.secret')"


@pytest.fixture(autouse=True)
def protected_table(server):
    make_table(server)


def pair(scene, by):
    held = scene.ask("SELECT fence.fence_lock('n', %s)", scene.key, by=by)
    return int(held["epoch"]), held["writer"]


def append(scene, by, held, idx=0):
    return scene.ask("SELECT fence.fenced_append('n', %s, %s, %s, %s, 'entry')", scene.key, *held,
                     idx, by=by)


def lock_in_trigger(scene, by, kind, body):
    """The trigger fires for each row of the temporary table noted."""
    by.execute(f"""CREATE TEMP TABLE noted(part integer);
        CREATE FUNCTION pg_temp.lock_again() RETURNS trigger LANGUAGE plpgsql AS $$
          DECLARE held jsonb := fence.fence_lock('n', '{scene.key}');
          BEGIN {body}; RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER lock_again AFTER INSERT ON noted INITIALLY {kind}
          FOR EACH ROW EXECUTE FUNCTION pg_temp.lock_again()""")


@ON_BOTH_EDITIONS
def test_a_trigger_locks_for_each_of_2000_rows(scene):
    db = begin(scene)
    lock_in_trigger(scene, db, "IMMEDIATE", "ASSERT held->>'epoch' = '1'")
    held = pair(scene, db)
    db.execute("INSERT INTO noted SELECT generate_series(1, 2000)")
    assert append(scene, db, held) == 0 and pair(scene, db) == held
    db.execute("COMMIT")
    assert scene.ask("SELECT fence.fence_check('n', %s, %s, %s)", scene.key, *held)


@ON_BOTH_EDITIONS
def test_a_deferred_trigger_keeps_the_key_and_may_write_its_rows(scene):
    db = begin(scene)
    lock_in_trigger(scene, db, "DEFERRED", f"INSERT INTO job VALUES ('{scene.key}', NEW.part, 'v')")
    held = pair(scene, db)
    db.execute("INSERT INTO noted VALUES (1), (2); COMMIT")
    assert append(scene, scene.observer, held) == 0 and len(rows(scene)) == 2


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("end, epoch", [("COMMIT AND CHAIN", 2), ("ROLLBACK AND CHAIN", 1),
                                        ("ROLLBACK; RESET ALL; BEGIN", 1)])
def test_the_next_transaction_has_another_writer(scene, end, epoch):
    db = begin(scene)
    first = pair(scene, db)
    db.execute(end)
    second = pair(scene, db)
    assert second[0] == epoch and second[1] != first[1] and pair(scene, db) == second


@ON_BOTH_EDITIONS
def test_so_does_a_block_after_its_own_rollback(scene):
    session(scene).execute("""DO $$ DECLARE first jsonb := {lock}; second jsonb; BEGIN
        ROLLBACK;
        second := {lock};
        ASSERT first->'epoch' = second->'epoch' AND first <> second AND second = {lock};
        END $$""".format(lock=f"fence.fence_lock('n', '{scene.key}')"))


@ON_BOTH_EDITIONS
def test_reset_all_keeps_the_key(scene, edition):
    """The SQL edition forgets its secret, so its next lock takes a new epoch."""
    db = begin(scene)
    first = pair(scene, db)
    call = waiting_lock(scene, session(scene))
    db.execute("RESET ALL")
    assert append(scene, db, first) == 0 and try_lock(scene, db)
    second = pair(scene, db)
    assert second[0] == 2 if edition == "sql" else second == first
    assert pair(scene, db) == second and append(scene, db, second, 1) == 1
    db.execute("COMMIT")
    assert call.get() == str(second[0] + 1)


@ON_BOTH_EDITIONS
@evicts
@pytest.mark.parametrize("again", [lock, try_lock])
def test_the_lease_that_ends_last_counts(scene, again):
    holder, rival = begin(scene), session(scene)
    lock(scene, holder, 100)
    holder.execute("SAVEPOINT s")
    assert again(scene, holder, 24 * HOUR) and again(scene, holder, 100)
    wait_until_idle_for(scene, holder, 400)
    assert not try_lock(scene, rival) and Background(lock, scene, rival, HOUR, 0).get() == "ZF016"
    holder.execute("ROLLBACK TO s")
    assert lock(scene, rival) == "1"
    scene.wait_for_exit(holder.info.backend_pid)


@ON_BOTH_EDITIONS
@pytest.mark.long(but="sql")
def test_further_locks_do_not_fill_the_lock_table(scene):
    """These deadlines span 2 s. After 4 s, a transaction rounds them to 512 ms instead of 64."""
    db = begin(scene)
    lock(scene, db)
    before = scene.ask(ADVISORY_LOCKS, by=db)
    wait_until(lambda: scene.ask("SELECT clock_timestamp() > now() + interval '4.1 s'", by=db))
    took_ms = scene.ask("""SELECT extract(epoch FROM max(clock_timestamp()) - statement_timestamp())
        * 1000 FROM generate_series(60000, 62000, 50) AS ms
        WHERE fence.fence_lock('n', %s, ms) IS NOT NULL AND fence.try_fence_lock('n', %s, ms)""",
                        scene.key, scene.key, by=db)
    assert scene.ask(ADVISORY_LOCKS, by=db) - before <= (2000 + took_ms) / 512 + 2


@ON_BOTH_EDITIONS
def test_a_role_without_a_grant_is_not_told_the_writer(scene):
    role, _ = scene.writer_role("other")
    (db := scene.connect(user="postgres")).execute("BEGIN")
    pair(scene, db)
    db.execute(f"SET ROLE {role}")
    assert Background(pair, scene, db).get() == "42501"


@ON_SQL_EDITION
def test_the_secret_ends_with_its_transaction_and_reaches_no_file(scene):
    db = begin(scene)
    _, writer = pair(scene, db)
    secret = scene.ask(SECRET, by=db)
    db.execute("COMMIT")
    assert scene.ask(SECRET, by=db) == ""
    (superuser := scene.connect(user="postgres")).execute("CHECKPOINT")
    tables = b"".join(file for file, in superuser.execute(
        "SELECT pg_read_binary_file(pg_relation_filepath(oid)) FROM pg_class"
        " WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r'"))
    assert scene.key.encode() in tables
    for text in secret, writer:
        assert text.encode() not in tables and bytes.fromhex(text.replace("-", "")) not in tables


@ON_SQL_EDITION
def test_a_secret_that_a_session_has_set_makes_no_owner_a_holder(scene):
    """The key's owner has the very writer that the transaction would derive for it."""
    (db := scene.connect(user="postgres")).execute("SET fence_internal.secret = 'chosen'; BEGIN")
    writer = scene.ask("SELECT fence_internal.lock_writer('n', %s, 1), pg_current_xact_id()",
                       scene.key, by=db)
    scene.ask("SELECT fence.oplog_metadata_upsert('n', %s, 1, %s)", scene.key, writer)
    assert pair(scene, db)[0] == 2
