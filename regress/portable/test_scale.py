"""A call touches no more pages among many keys, entries, grants and dead assertions than among
few, whatever the tables held when its session made its plans. The commit is counted too."""
import itertools

import pytest
from copies import outcome
from scene import owner
from sql_edition import APP, INSTALLER, SqlServer

N = "'" + "n" * 250 + "'"  # a long namespace, so that few rows fill many pages
MANY = 3000  # of each; every table then has more than 100 pages
WARM_UP = 6  # the server keeps the plan that it makes at the sixth call
PAGES = """SELECT relname, pg_stat_get_blocks_fetched(oid) FROM pg_class
           WHERE relnamespace = 'fence_internal'::regnamespace"""

OWN = f"{N}, 'k', %(epoch)s::bigint, %(writer)s"
ASSERT = [f"SELECT fence_assert({OWN})", "INSERT INTO protected VALUES ('k')", "COMMIT"]
# The log of `k` becomes long. `short` serves the calls that answer for a whole log.
VIEWS = {
    "one entry": [f"SELECT * FROM oplog_entries WHERE namespace = {N} AND key = 'k'"
                  " AND idx = %(last)s + 1"],
    **{view: [f"SELECT * FROM {view} WHERE namespace = {N} AND key = 'short'"] for view in (
        "oplog_metadata", "oplog_entries", "oplog_status", "fenced_values", "fence_leases")}}
CALLS = {
    "acquire": [f"SELECT fence_acquire({N}, 'k')"],
    "renew": [f"SELECT fence_renew({OWN}, 60000)"],
    "append": [f"SELECT fenced_append({OWN}, %(last)s + 1, 'p')"],
    "repeated append": [f"SELECT fenced_append({OWN}, %(last)s + 1, 'p')"],
    "batch": [f"SELECT fenced_append_many({OWN}, ARRAY[%(last)s::bigint + 2, %(last)s + 3],"
              " '{p,q}'::bytea[], %(last)s + 1)"],
    "put": [f"SELECT fenced_put({OWN}, 'v', 'x')"],
    "assert and a protected row": ["BEGIN", *ASSERT],
    "the same with one snapshot": ["BEGIN ISOLATION LEVEL REPEATABLE READ", *ASSERT],
    "check": [f"SELECT fence_check({OWN})"],
    "oplog_read": [f"SELECT * FROM oplog_read({N}, 'k', 0, NULL, 3)"],
    "oplog_keys": [f"SELECT * FROM oplog_keys({N}, 'k', 'k', 3)"],
    **VIEWS,
    "trim": [f"SELECT fenced_drop_prefix({OWN}, %(round)s)"],
    "remove": [f"SELECT fenced_remove({OWN}, 'v')"],
    "release": [f"SELECT fence_release({OWN})"],
    "claim": [f"SELECT oplog_metadata_upsert({N}, 'k', %(epoch)s::bigint + 1, '{owner(1)}')"],
    "claim of a new key": [f"SELECT oplog_metadata_upsert({N}, %(new)s, 1, '{owner(1)}')"],
    "delete": [f"SELECT fenced_delete({N}, %(new)s, 1, '{owner(1)}')"],
}

SHORT = f"{N}, 'short', 1, '{owner(1)}'"
SEED = f"""SELECT oplog_metadata_upsert({SHORT}), fence_renew({SHORT}, 3600000),
             fenced_append_many({SHORT}, '{{0,1}}'::bigint[], '{{p,q}}'::bytea[]),
             fenced_drop_prefix({SHORT}, 0), fenced_put({SHORT}, 'v', 'x')"""
COPY = """WITH seed AS (SELECT * FROM fence_internal.{0} WHERE {1} LIMIT 1)
          INSERT INTO fence_internal.{0} SELECT copy.* FROM seed, generate_series(1, {3}) AS i,
            jsonb_populate_record(seed::fence_internal.{0}, jsonb_build_object({2})) AS copy"""
GROWTH = [
    *((table, "key = 'short'", "'key', 'k' || i")
      for table in ("record", "entry", "value", "lease")),
    ("entry", "key = 'k' ORDER BY idx DESC", "'idx', seed.idx + i"),
    ("access", "may_write", "'namespace', seed.namespace || i, 'id', gen_random_uuid()")]
ASSERTIONS = f"""DO $$ DECLARE got jsonb := fence_acquire({N}, 'k', 0); BEGIN
  FOR i IN 1 .. {MANY} LOOP
    PERFORM fence_assert({N}, 'k', (got->>'epoch')::bigint, got->>'writer'); COMMIT;
  END LOOP; END $$"""


@pytest.fixture(name="server", scope="module")
def without_autovacuum():
    with SqlServer(conf={"autovacuum": "off", "synchronous_commit": "off",
                         "search_path": "public, fence"}) as running:
        yield running


def pages(session):
    session.execute("SELECT pg_stat_force_next_flush()")
    return dict(session.execute(PAGES).fetchall())


def one_round(session, number):
    """Yields the name of each call after making it."""
    values = {"round": number, "new": f"new{number}"}
    for name, statements in CALLS.items():
        for statement in statements:
            cursor = session.execute(statement, values, prepare=True)
        if name == "acquire":
            values |= cursor.fetchone()[0]
            values["last"] = int(values["last"] or -1)
        yield name


def measure(session, numbers, warm_up=WARM_UP):
    """{(call, table or index): pages}"""
    for _ in range(warm_up):
        list(one_round(session, next(numbers)))
    found, before = {}, pages(session)
    for name in one_round(session, next(numbers)):
        now = pages(session)
        found |= {(name, relation): now[relation] - before[relation] for relation in now}
        before = now
    return found


@pytest.mark.long(but="never vacuumed")
@pytest.mark.parametrize("when_empty, with_one_key", [("", ""), ("VACUUM", ""), ("", "ANALYZE")],
                         ids=["never vacuumed", "vacuumed when empty", "analyzed with one key"])
@pytest.mark.expects_in_log("only superuser", "permission denied to (vacuum|analyze)")
def test_a_call_does_not_grow_with_the_tables(server, when_empty, with_one_key):
    def grown(many, ignored=()):
        return {what: (few[what], count) for what, count in many.items()
                if count > 3 * few[what] + 10 and what[0] not in ignored}

    numbers = itertools.count()
    with server.database() as name, server.connect(user=INSTALLER, dbname=name) as installer, \
            server.connect(user=APP, dbname=name) as old, \
            server.connect(user=APP, dbname=name) as other, \
            server.connect(user=APP, dbname=name) as reader:
        installer.execute(f"""SELECT fence_revoke_writer('{APP}'), fence_grant_writer('{APP}', {N});
            CREATE TABLE protected(key text NOT NULL);
            SELECT fence_protect('protected', {N}, '["key"]')""")
        installer.execute(when_empty)
        other.execute(SEED)
        installer.execute(with_one_key)
        few = measure(old, numbers)
        assert all(few[call, "record_pkey"] + few[call, "record"] for call in CALLS)

        # Its snapshot keeps the deleted assertions from being pruned.
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        other.execute(ASSERTIONS)
        for growth in GROWTH:
            assert installer.execute(COPY.format(*growth, MANY)).rowcount == MANY
        assert installer.execute("SELECT pg_relation_size('fence_internal.assertion') / 8192"
                                 ).fetchone()[0] > 100
        # An idle session reports its pages up to 10 s late, which would be during a measurement.
        pages(installer)
        pages(other)
        # A view is planned as part of the caller's statement. So, as on any table, statistics of
        # a small table can make it scan the large one until the next ANALYZE.
        stale = VIEWS if when_empty or with_one_key else ()
        found = {"old plans": grown(measure(old, numbers, warm_up=0), stale),
                 "new plans": grown(measure(other, numbers), VIEWS if with_one_key else ())}
        installer.execute("ANALYZE")
        pages(installer)
        found["new statistics"] = grown(measure(old, numbers))
        assert not any(found.values()), str(found)


def test_a_long_log_among_short_ones_is_not_read_whole(server):
    def pages_of_a_batch(last):
        before = pages(db)["entry_pkey"]
        db.execute(f"SELECT fenced_append_many({own}, '{{{last + 1}}}', '{{p}}', {last})")
        return pages(db)["entry_pkey"] - before

    own = f"'n', 'k', 1, '{owner(1)}'"
    fill = ("INSERT INTO fence_internal.entry SELECT generate_series({}), 1, 'n', {}, 'p'"
            " FROM generate_series(1, {}) AS i").format
    with server.database() as name, server.connect(user=INSTALLER, dbname=name) as db:
        db.execute(f"SELECT oplog_metadata_upsert({own}); {fill('0, 9', 'i', 100)}")
        db.execute("VACUUM ANALYZE fence_internal.entry")
        few = [pages_of_a_batch(last) for last in range(-1, WARM_UP)][-1]
        db.execute(fill(f"{WARM_UP + 1}, 20000", "'k'", 1))
        assert pages_of_a_batch(20000) < few + 10


def test_the_history_of_a_key_does_not_grow_with_the_other_keys(server):
    """Of a release that is kept, its successor, a depose, both trims, and the view."""
    def pages_of_a_round():
        before = pages(db)
        db.execute(f"""SELECT fence_campaign({N}, 'k', '{owner(1)}');
            UPDATE fence_internal.handover SET at = at - interval '1 min'
            WHERE namespace = {N} AND key = 'k'; SELECT fence_resign({N}, 'k', '{owner(1)}')""")
        db.execute(f"SELECT fence_acquire({N}, 'k'), fence_depose({N}, 'k')")
        causes = db.execute(f"SELECT cause FROM fence_history WHERE namespace = {N} AND key = 'k'"
                            " ORDER BY seq", prepare=False).fetchall()
        assert causes == [("released",), ("deposed",)]
        return {relation: count - before[relation] for relation, count in pages(db).items()}

    with server.database() as name, server.connect(user=INSTALLER, dbname=name) as db:
        db.execute(f"""SELECT fence_config('history_rows', 1), fence_acquire({N}, 'short');
            INSERT INTO fence_internal.released VALUES ({N}, 'short', 0)""")
        few = [pages_of_a_round() for _ in range(WARM_UP + 1)][-1]
        for table in "record", "lease", "handover", "released", "history":
            db.execute(COPY.format(table, "true", "'key', 'k' || i", MANY))
        assert {relation: (few[relation], count) for relation, count in pages_of_a_round().items()
                if count > 4 * few[relation] + 10} == {}


@pytest.mark.long
def test_a_list_that_is_too_long_is_refused_before_its_elements_are_checked(server):
    def checked(count):
        with server.connect() as db:
            db.execute("SET track_functions = pl; BEGIN; SAVEPOINT s")
            assert outcome(db, f"""SELECT oplog_metadata_upsert_many('n',
                jsonb_agg(jsonb_build_object('key', 'k', 'epoch', 1)), gen_random_uuid())
                FROM generate_series(1, {count})""") == "ZF010"
            db.execute("ROLLBACK TO s")
            return outcome(db, "SELECT coalesce(sum(calls), 0) FROM pg_stat_xact_user_functions"
                               " WHERE funcname = 'json_epoch'")

    assert (checked(2), checked(1_000_001)) == (2, 0)
