"""Statements on a protected table vs an unprotected one.

And on a plain table in a transaction that has asserted keys, beside a session that knows no Fence.
"""
import json
import os

from load import cpu_ns
from pgserver import Server
from report import Report
from rounds import compare, interleave
from scale import Scale
from stage import Stage
from variants import CHECK, OWNER
from work import NAMESPACE, WRITER, Work

# The end of its figures' names, and how many rows share a key; 0: all.
SHAPES = {"100 rows per key": ("", 100), "constant key": (".constant_key", 0), "1 row per key": (".key_a_row", 1)}
TABLES = ("bare", "plain", "fenced")
STATEMENTS = {
    "insert": "INSERT INTO {table} SELECT i, i / {share}, 0 FROM generate_series(0, {rows} - 1) AS i",
    "update": "UPDATE {table} SET balance = balance + 1",
    "delete": "DELETE FROM {table}"}


def make_tables(stage, rows, share):
    """Returns the keys."""
    for table in TABLES:
        stage.sql(f"CREATE TABLE {table}(id bigint PRIMARY KEY, owner bigint NOT NULL, balance bigint)")
    if share == 0:
        stage.sql("SELECT fence.fence_protect('fenced', %s, key => 'all')", NAMESPACE)
        return ["all"]
    stage.sql("SELECT fence.fence_protect('fenced', %s, '[\"owner\"]')", NAMESPACE)
    return [str(owner) for owner in range((rows - 1) // share + 1)]


def spent(session, statement, values=None):
    before = cpu_ns(session.info.backend_pid)
    session.execute(statement, values, prepare=False)
    return cpu_ns(session.info.backend_pid) - before


def measure(stage, rounds, rows, share):
    keys = make_tables(stage, rows, share)
    stage.claim(keys)
    sessions = {table: stage.connect() for table in TABLES}
    for session in sessions.values():  # cores of a shared machine are not equally fast
        os.sched_setaffinity(session.info.backend_pid, [max(os.sched_getaffinity(0))])

    def one_round(table):
        session, found = sessions[table], {}
        session.execute("BEGIN")
        if table != "bare":
            found["assertion"] = spent(session, "SELECT fence.fence_assert_many(%s, %s, 1, %s)",
                                       (NAMESPACE, json.dumps(keys), WRITER))
        for name, statement in STATEMENTS.items():
            found[name] = spent(session, statement.format(table=table, share=max(share, 1), rows=rows)) / rows
        found["commit"] = spent(session, "COMMIT")
        stage.sql(f"VACUUM {table}")
        return found

    interleave(TABLES, 1, one_round)  # only the first round has to make the indexes grow
    return interleave(TABLES, rounds, one_round)


def one_row(server: Server, scale: Scale, report: Report) -> None:
    update = "UPDATE %s SET balance = balance + 1 WHERE id = {key}"
    works = {"for_update": Work(["BEGIN", CHECK, update % "plain", "COMMIT"]),
             "fence": Work(["BEGIN", f"SELECT fence.fence_assert({OWNER})", update % "fenced", "COMMIT"])}
    with Stage(server, ["fence"], entries=1) as stage:
        for table in "plain", "fenced":
            stage.sql(f"CREATE TABLE {table}(id text PRIMARY KEY, balance bigint);"
                      f" INSERT INTO {table} SELECT key, 0 FROM owner")
        stage.sql("SELECT fence.fence_protect('fenced', %s, '[\"id\"]')", NAMESPACE)
        by_hand, fence = compare(stage, stage.loads(works), scale.split(4)).values()
    report.table("One protected row in a transaction", ("FOR UPDATE and UPDATE, CPU µs", "assert and UPDATE", "ratio"),
                 [(by_hand.cpu_us.median, fence.cpu_us.median,
                   report.note("protect.one_row.cpu_over_for_update", fence.cpu_us / by_hand.cpu_us))],
                 "One client, synchronous_commit off.")


def other_columns(stage: Stage, scale: Scale, report: Report, figure: str, rows: int) -> None:
    """For either edition."""
    tables = "plain", "fenced"
    for table in tables:
        stage.sql(f"CREATE TABLE runs_{table}(id bigint PRIMARY KEY, state text, result jsonb, priority bigint);"
                  f" INSERT INTO runs_{table} SELECT i, 'queued', '{{}}', 0 FROM generate_series(1, {rows}) AS i")
    stage.sql(f"""SELECT fence.fence_protect('runs_fenced', '{NAMESPACE}', '["id"]');"""
              """ SELECT fence.fence_protect_columns('runs_fenced', '["state", "result"]')""")

    def one_round(table: str) -> dict[str, float]:
        stage.sql(f"VACUUM runs_{table}")
        return {"update": spent(stage.session, f"UPDATE runs_{table} SET priority = priority + 1") / rows}

    interleave(tables, 1, one_round)
    plain, fenced = (one.update for one in interleave(tables, scale.long_rounds, one_round).values())
    report.table(f"UPDATE of a column that is not the owner's, {rows:,} rows, no assertion",
                 ("plain, CPU ns per row", "protected", "ratio"),
                 [(plain.median, fenced.median, report.note(figure, fenced / plain))])


def run(server, scale, report):
    one_row(server, scale, report)
    with Stage(server) as stage:
        other_columns(stage, scale, report, "protect.other_columns.cpu_ratio", scale.rows)
    rows, around = [], []
    for shape, (end, share) in SHAPES.items():
        if end and not scale.thorough:
            continue
        with Stage(server) as stage:
            # Most of the time goes to the shape that has targets.
            rounds = 3 if end else scale.long_rounds * (2 if scale.thorough else 1)
            found = measure(stage, rounds, scale.rows, share)
        for name in STATEMENTS:
            bare, plain, fenced = (getattr(found[table], name) for table in TABLES)
            rows.append((shape, name.upper(), plain.median, fenced.median,
                         report.note(f"protect.{name}{end}.cpu_ratio", fenced / plain),
                         report.note(f"plain.{name}{end}.cpu_ratio", plain / bare)))
        around.append((shape, found["fenced"].assertion.median / 1e6, found["fenced"].commit.median / 1e6))
    report.table(f"Protected tables, {scale.rows:,} rows per statement",
                 ("keys", "statement", "plain, CPU ns per row", "protected", "ratio", "plain vs no Fence"), rows)
    report.table("Protected tables: cost per transaction", ("keys", "fence_assert_many, CPU ms", "COMMIT, CPU ms"), around)
