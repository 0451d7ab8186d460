"""Appends put their index entries on the page themselves. amcheck and WAL replay judge that."""
import random
from typing import Any

import psycopg
from pgserver import Server
from scene import Background, owner

CHECK = "SELECT bt_index_parent_check('fence_internal.entry_pkey', true, true)"
KEYS = [letter * 200 for letter in "abc"]  # long, so that pages split often and the tree is deep
OWNER = f"'n', %s, 1, '{owner(1)}'"


def append(session: psycopg.Connection[Any], key: str, idxs: list[int]) -> int:
    return int(session.execute(f"SELECT fence.fenced_append_many({OWNER}, %s, %s)",
                               [key, idxs, [b"p"] * len(idxs)]).fetchall()[0][0])


def append_anywhere(session: psycopg.Connection[Any], seed: int, first: int) -> int:
    """Each idx of each key, in runs that come in any order. Returns how many were new."""
    runs = [(key, list(range(idx, idx + 10)))
            for key in KEYS for idx in range(first, first + 300, 10)]
    random.Random(seed).shuffle(runs)
    return sum(append(session, *run) for run in runs)


def test_index_stays_sound_and_unique() -> None:
    """cache_leaf: the sessions' places go out of date by splits, vacuums and a rebuild."""
    with Server(conf={"wal_consistency_checking": "btree", "autovacuum": "off"}) as server:
        server.sql("CREATE EXTENSION amcheck")
        one, two = sessions = [psycopg.connect(server.dsn(), autocommit=True) for _ in range(2)]
        for key in KEYS:
            one.execute(f"SELECT fence.oplog_metadata_upsert({OWNER})", [key])
        for first, then in (0, "VACUUM"), (300, "REINDEX TABLE"), (600, "ANALYZE"):
            rival = Background(append_anywhere, two, 2, first)
            assert append_anywhere(one, 1, first) + rival.get() == 900
            one.execute(CHECK)
            for key in KEYS:
                one.execute(f"SELECT fence.fenced_drop_prefix({OWNER}, %s)", [key, first + 289])
            one.execute(f"{then} fence_internal.entry")
        for session in sessions:
            session.close()
        server.restart("immediate")  # replay compares each page with the one that was written
        server.sql(CHECK)
        assert server.sql("SELECT count(*) FROM fence.oplog_entries") == "30"


def test_a_batch_does_not_descend_for_each_entry(server: Server) -> None:
    with psycopg.connect(server.dsn(), autocommit=True) as session:
        session.execute(f"SELECT fence.oplog_metadata_upsert({OWNER})", ["descend"])
        append(session, "descend", list(range(1000)))
        plan = session.execute(
            f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT fence.fenced_append_many({OWNER},"
            " array_agg(i), array_agg('p'::bytea)) FROM generate_series(1000, 1999) AS i",
            ["descend"]).fetchall()[0][0][0]["Plan"]
        assert plan["Shared Hit Blocks"] + plan["Shared Read Blocks"] < 1500  # at least 2000 then
