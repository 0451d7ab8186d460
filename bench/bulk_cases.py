"""Bulk statements on a protected table, beside a plain one and one with an empty row trigger."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import json
import os
from collections.abc import Iterable
from typing import Any, NamedTuple, Protocol

from figure import highest
from report import Report
from rounds import interleave
from scale import Scale
from work import NAMESPACE, WRITER

TABLES = "plain", "triggered", "fenced"
KEYS = 1, 1000  # a statement without an assertion is measured with the last only
WIDE_BYTES = 100_000
MOST_ROUNDS = 5

INSERT = "INSERT INTO {table}(id, owner, balance) {numbers}"
UPDATE = "UPDATE {table} SET balance = balance + 1"
DELETE = "DELETE FROM {table}"
COPY = "COPY {table}(id, owner, balance) FROM STDIN"

ASSERT = f"SELECT fence_assert_many('{NAMESPACE}', '{{keys}}', 1, '{WRITER}')"
LOCKS = f"SELECT fence_lock('{NAMESPACE}', 'first'), fence_lock('{NAMESPACE}', 'second')"
# After these, the SQL edition stops listing the keys, if there are more than eight.
SMALL_WRITES = ASSERT + 8 * "; UPDATE fenced SET balance = 0 WHERE id = 0"
OVERRIDE = "SELECT fence_override('fenced')"
PROTECT = f"""SELECT fence_protect('fenced', '{NAMESPACE}', '["owner"]')"""
LIST_COLUMNS = """SELECT fence_protect_columns('fenced', '["state", "result"]')"""
OPEN_INSERTS = "SELECT fence_protect_columns('fenced', NULL, 'anyone')"
RUN_COLUMNS = ", state text DEFAULT 'queued', result jsonb DEFAULT '{}'"


class Case(NamedTuple):
    title: str
    statement: str
    opening: str = ""  # what comes first in a transaction on the protected table
    setting: str = ""  # what follows fence_protect
    columns: str = ""  # beyond id, owner and balance
    wide: bool = False  # the column `wide` has WIDE_BYTES, and there is a hundredth of the rows


CASES = {
    "insert": Case("INSERT", INSERT, ASSERT),
    "update": Case("UPDATE", UPDATE, ASSERT),
    "copy": Case("COPY", COPY, ASSERT),
    "delete": Case("DELETE", DELETE, ASSERT),
    "delete_late": Case("DELETE after eight small statements", DELETE, SMALL_WRITES),
    "unlisted": Case("UPDATE of an unlisted column", UPDATE, "", LIST_COLUMNS, RUN_COLUMNS),
    "override": Case("UPDATE under an override", UPDATE, OVERRIDE),
    "anyone": Case("INSERT by anyone", INSERT, "", OPEN_INSERTS),
    "anyone_held": Case("INSERT by anyone, beside held keys", INSERT, LOCKS, OPEN_INSERTS),
    "unlisted_held": Case("unlisted, beside held keys", UPDATE, LOCKS, LIST_COLUMNS, RUN_COLUMNS),
    "warn": Case("INSERT in mode warn", INSERT, "", "SELECT fence_protect_mode('fenced', 'warn')"),
    "wide": Case("unlisted, beside 100 kB unlisted", UPDATE, "", LIST_COLUMNS,
                 RUN_COLUMNS + ", wide bytea", wide=True),
    "wide_listed": Case("unlisted, beside 100 kB listed", UPDATE, "",
                        LIST_COLUMNS.replace("result", "wide"), RUN_COLUMNS + ", wide bytea",
                        wide=True)}
CASES["wide_held"] = CASES["wide_listed"]._replace(title="that, beside held keys", opening=LOCKS)


class Session(Protocol):
    def spend(self, statement: str) -> int:
        """Runs it, and returns its CPU time in ns."""

    def copy(self, table: str, rows: list[tuple[int, int, int]]) -> int:
        """Likewise, for the fastest way to load rows from a client."""


class Database(Protocol):
    """Has Fence installed."""

    @property
    def owner(self) -> Session:
        """Of the tables."""

    @property
    def writer(self) -> Session: ...

    def claim(self, keys: list[str]) -> None: ...

    def numbers(self, rows: int, share: int) -> str:
        """A query for (id, owner, balance), with `share` rows for each owner."""

    def make_tables(self, columns: str) -> None:
        """TABLES, in place of earlier ones. None is protected yet."""

    def widen(self, table: str, value: bytes) -> None: ...

    def clear(self, table: str) -> None:
        """Within a transaction of the owner."""

    def tidy(self, table: str) -> None:
        """Lets a round begin like the one before."""


class Trial:
    """The tables of one case."""

    def __init__(self, database: Database, case: Case, rows: int, keys: int) -> None:
        self.database, self.case = database, case
        self.rows = rows // 100 if case.wide else rows
        share = max(1, self.rows // keys)
        self.keys = json.dumps([str(key) for key in range(self.rows // share)])
        self.numbers = database.numbers(self.rows, share)
        self.copied = [(i, i // share, 0) for i in range(self.rows) if case.statement == COPY]

    def make_tables(self, filled: Iterable[str] = TABLES) -> None:
        self.database.make_tables(self.case.columns)
        for table in filled:
            if self.case.statement == UPDATE:
                self.database.owner.spend(INSERT.format(table=table, numbers=self.numbers))
            if self.case.wide:
                self.database.widen(table, os.urandom(WIDE_BYTES))
        for statement in filter(None, (PROTECT, self.case.setting)):
            self.database.owner.spend(statement)

    def transact(self, session: Session, table: str, opening: str,
                 statement: str) -> dict[str, float]:
        around = session.spend("BEGIN")
        if opening and table == "fenced":
            around += sum(map(session.spend, opening.format(keys=self.keys).split(";")))
        spent = (session.copy(table, self.copied) if statement == COPY else
                 session.spend(statement.format(table=table, numbers=self.numbers)))
        around += session.spend("COMMIT")
        return {"ns": spent / self.rows, "whole_ns": (spent + around) / self.rows}

    def reset(self, table: str) -> None:
        database = self.database
        if self.case.statement != UPDATE:
            database.owner.spend("BEGIN")
            database.owner.spend(OVERRIDE)
            database.clear(table)
            database.owner.spend("COMMIT")
        if self.case.statement == DELETE:
            self.transact(database.writer, table, ASSERT, INSERT)
        database.tidy(table)

    def measure(self, table: str) -> dict[str, float]:
        self.reset(table)
        session = self.database.owner if self.case.opening == OVERRIDE else self.database.writer
        return self.transact(session, table, self.case.opening, self.case.statement)

    def compare(self, rounds: int) -> Any:
        self.make_tables()
        if self.case.statement == UPDATE:  # the first one makes the table grow
            interleave(TABLES, 1, self.measure)
        return interleave(TABLES, rounds, self.measure).values()


def run(database: Database, name: str, title: str, scale: Scale, report: Report) -> None:
    """Notes bulk.NAME.CASE.over_plain and .over_trigger, for the worse number of keys."""
    counts = [min(keys, scale.rows // 100) for keys in KEYS]
    database.claim([str(key) for key in range(max(counts))])
    lines = []
    for label in os.environ.get("BULK_CASES", "").split() or CASES:
        case, found = CASES[label], []
        for keys in counts if case.opening == ASSERT else counts[-1:]:
            trial = Trial(database, case, scale.rows, keys)
            plain, triggered, fenced = trial.compare(min(scale.long_rounds, MOST_ROUNDS))
            found.append({"over_plain": fenced.ns / plain.ns,
                          "over_trigger": fenced.ns / triggered.ns})
            lines.append([case.title, keys, plain.ns.median, (triggered.ns / plain.ns).median,
                          *found[-1].values(), (fenced.whole_ns / plain.whole_ns).median])
        for ratio in found[0]:
            report.note(f"bulk.{name}.{label}.{ratio}", highest(one[ratio] for one in found))
    report.table(f"{title}: CPU of bulk statements, {scale.rows:,} rows",
                 ("statement", "keys", "plain, ns per row", "empty trigger vs plain",
                  "protected vs plain", "vs empty trigger", "BEGIN to COMMIT vs plain"), lines,
                 f"Beside 100 kB there are {scale.rows // 100:,} rows. Only the last column"
                 " includes the assertion.")
