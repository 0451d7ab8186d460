"""The SQL edition vs the extension and the baselines of the other parts."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
from collections.abc import Iterator
from pathlib import Path

from parts import acquire, locks
from parts.append import SYNC, scale_for
from pgserver import Server
from report import Report
from rounds import compare, interleave, sample
from scale import Scale
from stage import Stage
from variants import BY_HAND, CHECK, OWNER, PAIR, ROW, TITLES, batches, changed, in_block
from work import HOT, NAMESPACE, Work, key_of, uuid_of

INSTALLER, APP = "bench_installer", "bench_app"
NAMES = TITLES | {"table": "lease table", "locked": "BEGIN, FOR UPDATE, UPDATE, COMMIT",
                  "fence": "extension", "sql": "**SQL edition**"}
UNRELATED_LOCKS = 4000
APPENDS = PAIR | {"for_update": BY_HAND["for_update"]}
BATCH = batches(100)
PROTECTED = Work(["BEGIN", f"SELECT fence.fence_assert({OWNER})",
                  f"INSERT INTO guarded VALUES ({ROW})", "COMMIT"])
COUNT = "UPDATE {} SET n = n + 1 WHERE key = {{key}}"
UPDATES = {"locked": Work(["BEGIN", CHECK, COUNT.format("counter"), "COMMIT"]),
           "fence": Work([*PROTECTED.statements[:2], COUNT.format("guarded_counter"), "COMMIT"])}
# By the name of its figures: the title, and the works, of which the first is the baseline.
CASES = {
    "append": ("append", PAIR),
    "protect": ("assert and one row, in a block", in_block(1) | {"fence": PROTECTED}),
    "acquire": ("acquire and release", {"table": acquire.PAIRS["table"],
                                        "fence": acquire.PAIRS["fence"].but(prefix="leased-")}),
    "renew": ("renewal", {name: acquire.RENEWALS[name].but(prefix=acquire.RENEWED)
                          for name in ("table", "fence")}),
    "update": ("assert and update one row", UPDATES),
    "batch100": ("batch of 100, per entry", {name: BATCH[name] for name in PAIR}),
    "hot": ("append to one hot key", changed(APPENDS, keys=HOT))}


class SqlStage(Stage):
    """As at a provider: no superuser installs it, and the loads connect as another role, which
    has a grant for the namespace."""
    database = "bench_sql"

    def script(self) -> Path:
        return Path(self.server.build, "fence.sql")

    def install(self) -> None:
        for role in INSTALLER, APP:
            if not self.value("SELECT to_regrole(%s)", role):
                self.sql(f"CREATE ROLE {role} LOGIN")
        self.sql(f"GRANT pg_signal_backend, pg_monitor TO {INSTALLER};"
                 f" ALTER DATABASE {self.database} OWNER TO {INSTALLER}")
        self.sql(f"SET synchronous_commit = off; SET SESSION AUTHORIZATION {INSTALLER}")
        self.sql(self.script().read_text())
        self.sql("SELECT fence.fence_grant_writer(%s, %s)", APP, NAMESPACE)
        self.dsn = self.server.dsn(dbname=self.database, user=APP)

    def claim(self, keys: list[str], epoch: int = 1) -> None:
        """By the role that will append, as an owner does."""
        self.sql(f"SET SESSION AUTHORIZATION {APP}")
        super().claim(keys, epoch)
        self.sql(f"SET SESSION AUTHORIZATION {INSTALLER}")


def prepare(stage: Stage) -> None:
    stage.claim([key_of(0, acquire.RENEWED)])
    stage.sql("CREATE TABLE guarded(LIKE fence_internal.entry INCLUDING ALL);"
              " INSERT INTO guarded TABLE fence_internal.entry")
    for table in "counter", "guarded_counter":
        stage.sql(f"CREATE TABLE {table}(key text PRIMARY KEY, n bigint NOT NULL);"
                  f" INSERT INTO {table} VALUES ('{key_of(0)}', 0)")
    for table in "guarded", "guarded_counter":
        stage.sql(f"GRANT SELECT, INSERT, UPDATE ON {table} TO {APP};"
                  f""" SELECT fence.fence_protect('{table}', '{NAMESPACE}', '["key"]')""")


def beside_other_locks(edition: SqlStage, scale: Scale, report: Report) -> None:
    load = edition.load(Work(acquire.PAIRS["fence"].statements, prefix="beside-"))
    other = edition.connect()

    def measure(locks_held: int) -> dict[str, float]:
        other.execute("SELECT pg_advisory_lock(generate_series(1, %s))", [locks_held])
        found: dict[str, float] = sample(edition, load, seconds=scale.seconds)
        other.execute("SELECT pg_advisory_unlock_all()")
        return found

    alone, beside = interleave([0, UNRELATED_LOCKS], scale.rounds, measure).values()
    ratio = report.note("sql_edition.acquire.other_locks_ratio", beside.cpu_us / alone.cpu_us)
    report.table("The SQL edition beside unrelated locks", ("what", "locks", "CPU vs none"),
                 [["acquire and release", UNRELATED_LOCKS, ratio]])


def rows_of(stage: Stage, edition: SqlStage, scale: Scale, report: Report,
            case: str) -> Iterator[list[object]]:
    title, works = CASES[case]
    clients = max(scale.clients) if case == "hot" else 1
    loads = stage.loads(works, clients) | {"sql": edition.load(works["fence"], clients)}
    for sync, end in SYNC.items():
        if case in ("acquire", "renew") and sync == "off":  # the SQL edition would flush anyway
            continue
        found = compare(stage, loads, scale_for(scale, clients, sync), sync)
        key, baseline, sql = f"sql_edition.{case}{end}", found[next(iter(works))], found["sql"]
        report.note(f"{key}.cpu_ratio", sql.cpu_us / baseline.cpu_us)
        for name in works:
            report.note(f"{key}.over_{name}", sql.rate / found[name].rate)
        for name, one in found.items():
            yield [*((title, clients, sync) if one is baseline else ("", "", "")), NAMES[name],
                   report.note(f"{key}.{name}.cpu_us", one.cpu_us).median,
                   one.cpu_us / baseline.cpu_us, one.rate.median, one.rate / baseline.rate]


def run(server: Server, scale: Scale, report: Report) -> None:
    # The baselines stay in the extension's database, so no table of the SQL edition shapes theirs.
    with Stage(server, APPENDS) as stage, SqlStage(server, ["fence"]) as edition:
        locks.make_tables(stage.session)
        stage.sql("INSERT INTO lock VALUES (%s, %s)", key_of(0, acquire.RENEWED), uuid_of(0))
        prepare(stage)
        prepare(edition)
        rows = [row for case in CASES for row in rows_of(stage, edition, scale, report, case)]
        beside_other_locks(edition, scale, report)
    report.table("The SQL edition", ("what", "clients", "synchronous_commit", "variant", "CPU µs",
                                     "vs baseline", "per second", "vs baseline"), rows,
                 "A role that is no superuser installs the SQL edition, and another, with a grant"
                 " for the namespace, calls it. A superuser runs the other variants.")
