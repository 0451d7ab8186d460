"""The CPU of the SQL edition after fence_pin_search_path, beside the usual."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
from bulk_postgres import Backend
from parts.sql_edition import APP, SqlStage
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from work import NAMESPACE, WRITER

OWNER = f"'{NAMESPACE}', '0', 1, '{WRITER}'"
CANDIDATE = f"'{NAMESPACE}', 'turns', '{WRITER}'"
FILL = "INSERT INTO jobs SELECT 0, 0 FROM generate_series(1, 20000)"
UPDATE = "UPDATE jobs SET n = n + 1"
ASSERT = f"SELECT fence_assert({OWNER})"
# name: (title, how often it runs in a round, the statements)
CASES = {
    "assert": ("assertion", 200, ["BEGIN", ASSERT, "COMMIT"]),
    "put": ("fenced_put", 200, [f"SELECT fenced_put({OWNER}, 'name', 'value')"]),
    "renew": ("renewal", 200, [f"SELECT fence_renew({OWNER})"]),
    "campaign": ("campaign and resign", 50,
                 [f"SELECT fence_campaign({CANDIDATE})", f"SELECT fence_resign({CANDIDATE})"]),
    "asserted": ("bulk INSERT, asserted", 1, ["BEGIN", ASSERT, FILL, "ROLLBACK"]),
    "anyone": ("bulk INSERT by anyone", 1, ["BEGIN", FILL, "ROLLBACK"]),
    "unlisted": ("bulk UPDATE of an unlisted column", 1, ["BEGIN", UPDATE, "ROLLBACK"])}
TABLE = f"""SET search_path = public, fence;
    CREATE TABLE jobs(owner bigint NOT NULL, n integer); {FILL}; GRANT ALL ON jobs TO {APP};
    SELECT fence_protect('jobs', '{NAMESPACE}', '["owner"]'),
      fence_protect_columns('jobs', '[]', 'anyone')"""


def run(server: Server, scale: Scale, report: Report) -> None:
    def spend(pinned: bool, times: int, statements: list[str]) -> dict[str, float]:
        stage.sql("SELECT fence_pin_search_path(%s)", pinned)
        stage.sql("VACUUM jobs")
        backend = Backend(stage.connect())
        for repeats in min(times, 10), times:  # the first pass compiles and plans them
            began = backend.cpu_ns()
            for statement in statements * repeats:
                backend.connection.execute(statement, prepare=True)
        return {"ms": (backend.cpu_ns() - began) / 1e6}

    rows = []
    with SqlStage(server) as stage:
        stage.claim(["0"])
        stage.sql(TABLE)
        for name, (title, times, statements) in CASES.items():
            usual, pinned = interleave((False, True), scale.long_rounds,
                                       lambda pinned: spend(pinned, times, statements)).values()
            rows.append([title, usual.ms.median, pinned.ms.median,
                         report.note(f"pinned.{name}.cpu_ratio", pinned.ms / usual.ms)])
    report.table("The SQL edition: pinned search_path",
                 ("case", "usual, CPU ms", "pinned, CPU ms", "ratio"), rows)
