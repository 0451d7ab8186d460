"""Random DDL between the writes of one session, beside a model of which columns need a key.

Whatever an implementation remembers of a table must follow each change and each rollback. The
changes come from the writer, and from another session whenever the writer holds no lock.
"""
import collections
import itertools
import json
import random
from typing import NamedTuple, Optional

from app_scene import LEVELS
from databases import Refused
from pg_calls import owner

NAMES = "abcdef"
KEYS = (1, 2)
KEY_TYPES = ("integer", "bigint", "text")
# Two different values of each type, of which the first is not NULL. The types differ in length,
# alignment and storage, so a row cannot be read with the layout of another.
SQLITE_TYPES = {"integer": ("1000000000", "NULL"), "text": ("'one'", "'another'"),
                "real": ("0.5", "1.5"), "blob": ("X'00'", "NULL")}
TYPES = {
    "boolean": ("true", "false"), "integer": ("1000000000", "NULL"), "bigint": ("-1", "7"),
    "text": ("'one'", "repeat('long', 2000)"), "varchar": ("'one'", "NULL"),
    "numeric": ("1.0", "2"), "jsonb": ("'{}'::jsonb", "NULL"),
    "integer[]": ("ARRAY[1]", "ARRAY[1, 2]"), "mood": ("'x'::mood", "'y'::mood"),
    "pair": tuple(f"""json_populate_record(NULL::pair, '{{"x": {x}}}')""" for x in (1, 2)),
    "amount": ("1", "2")}
CREATE_TYPES = ["CREATE TYPE mood AS ENUM ('x', 'y')", "CREATE TYPE pair AS (x integer)",
                "CREATE DOMAIN amount AS integer"]
# The second of each undoes the first.
TYPE_CHANGES = {
    "composite": (["ALTER TYPE pair ADD ATTRIBUTE y text"], ["ALTER TYPE pair DROP ATTRIBUTE y"]),
    "domain": (["ALTER DOMAIN amount SET NOT NULL"], ["ALTER DOMAIN amount DROP NOT NULL"]),
    "enum": ([f"ALTER TYPE mood RENAME VALUE '{old}' TO '{new}'"
              for old, new in ("xz", "yx", "zy")],) * 2}
MIGRATIONS = ("add", "drop", "retype", "rename", "swap", "retype_key", "alter_type", "relist")
# A function that takes any row or value can keep what it has learned of the type.
GENERIC_FUNCTIONS = """
    SELECT p.oid, p.oid::regprocedure::text FROM pg_proc AS p
    WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace) AND EXISTS (
      SELECT FROM pg_type AS t
      WHERE t.oid = ANY (p.proargtypes) AND t.typtype = 'p' AND t.typname ~ '^any|record')"""


class Column(NamedTuple):
    number: int  # stays through a rename
    type: str


class State(NamedTuple):
    """All that ROLLBACK TO restores."""
    columns: dict
    listed: Optional[dict] = None  # a name: the number of its column when it was listed
    changed_types: frozenset = frozenset()
    asserted: frozenset = frozenset()
    is_locked: bool = False  # by the writer


def rename(old, new):
    return f"ALTER TABLE t RENAME COLUMN {old} TO {new}"


def list_columns(names):
    return "SELECT fence_protect_columns('t', {})".format(
        "NULL" if names is None else f"'{json.dumps([*names])}'")


PROTECT = """SELECT fence_protect('t', 'n', '["id"]')"""


class Schema:
    """The migrations. Each returns its statements, the columns that it names and the next state,
    or nothing if it cannot be made now. Unless may_rewrite, it changes neither the stored rows nor
    the protection."""

    def __init__(self, engine, chance):
        self.engine, self.random = engine, chance
        self.types = SQLITE_TYPES if engine == "sqlite" else TYPES
        self.numbers = itertools.count()

    def some(self, names, count=1):
        return self.random.sample(sorted(names), min(count, len(names)))

    def unused(self, now):
        """Mostly a listed name, so that the list is seldom without a column for long."""
        free = set(NAMES) - set(now.columns)
        return self.some(free & set(now.listed or ()) or free)

    def new_column(self, but=()):
        return Column(next(self.numbers), *self.some(set(self.types) - set(but)))

    def definitions(self, columns):
        return "".join(f", {name} {one.type} DEFAULT ({self.types[one.type][0]})"
                       for name, one in columns.items())

    def add(self, now, may_rewrite):
        for name in self.unused(now):
            new = {name: self.new_column(but=() if may_rewrite else ["amount"])}
            return ([f"ALTER TABLE t ADD COLUMN {self.definitions(new)[2:]}"], [name],
                    now._replace(columns={**now.columns, **new}))
        return None

    def drop(self, now, _):
        name, = self.some(now.columns)
        in_trigger = now.columns[name].number in (now.listed or {}).values()
        if len(now.columns) < 3 or in_trigger and self.engine == "sqlite":
            return None
        return ([f"ALTER TABLE t DROP COLUMN {name}"], [name], now._replace(
            columns={one: column for one, column in now.columns.items() if one != name}))

    def rename(self, now, _):
        old, = self.some(now.columns)
        for new in self.unused(now):
            return [rename(old, new)], [old, new], now._replace(columns={
                new if name == old else name: column for name, column in now.columns.items()})
        return None

    def swap(self, now, _):
        one, other = self.some(now.columns, 2)
        return ([rename(one, "spare"), rename(other, one), rename("spare", other)], [one, other],
                now._replace(columns={**now.columns, one: now.columns[other],
                                      other: now.columns[one]}))

    def retype(self, now, may_rewrite):
        name, = self.some(now.columns)
        old = now.columns[name]
        new, = self.some(set(self.types) - {old.type})
        using = f" USING {self.types[new][0]}"
        if not may_rewrite:
            new, using = {"text": "varchar", "varchar": "text"}.get(old.type), ""
        after = now._replace(columns={**now.columns, name: old._replace(type=new)})
        if self.engine == "sqlite":
            return self.rebuild(after, [name], "integer")
        return new and ([f"ALTER TABLE t ALTER {name} DROP DEFAULT,"
                         f" ALTER {name} TYPE {new}{using}"], [name], after)

    def retype_key(self, now, may_rewrite):
        new, = self.some(KEY_TYPES)
        if self.engine == "sqlite":
            return self.rebuild(now, [], new)
        statements = [f"ALTER TABLE t ALTER id TYPE {new} USING id::{new}"]
        if self.engine == "sql":  # its triggers name the column
            if not self.has_listed(now):
                return None
            statements = ["SELECT fence_unprotect('t')", *statements, PROTECT,
                          list_columns(now.listed)]
        return (statements, [], now) if may_rewrite else None

    def rebuild(self, now, names, key_type):
        """SQLite's way to change a type."""
        if not self.has_listed(now):
            return None
        return ([f"CREATE TABLE new(id {key_type} NOT NULL{self.definitions(now.columns)})",
                 "INSERT INTO new(id) SELECT id FROM t", "DROP TABLE t",
                 "ALTER TABLE new RENAME TO t", PROTECT], names, self.listing(now, now.listed))

    def alter_type(self, now, _):
        kind, = self.some(TYPE_CHANGES)
        return self.engine != "sqlite" and (
            TYPE_CHANGES[kind][kind in now.changed_types], [],
            now._replace(changed_types=now.changed_types ^ {kind}))

    def relist(self, now, may_rewrite):
        names = self.some(now.columns, self.random.choice([0, 1, 1, 1, 2, 2]))
        names = None if self.random.random() < 0.05 else names
        return may_rewrite and ([list_columns(names)], [], self.listing(now, names))

    @staticmethod
    def listing(now, names):
        return now._replace(
            listed=None if names is None else {name: now.columns[name].number for name in names})

    @staticmethod
    def has_listed(now):
        return set(now.listed or ()) <= set(now.columns)

    def needs_key(self, now, changed):
        """SQLite's trigger follows a renamed column, and is out of date from then on."""
        return (now.listed is None or not self.has_listed(now) or bool(changed & set(now.listed))
                or self.engine == "sqlite" and self.listing(now, now.listed) != now)


class Round:
    """writer, other: sessions of the table's owner, as databases.py opens them."""

    def __init__(self, engine, writer, other, seed):
        self.writer, self.other, self.random = writer, other, random.Random(seed)
        self.schema = Schema(engine, self.random)
        self.now = State({name: self.schema.new_column() for name in NAMES[:4]})
        self.stack = []  # the states at BEGIN and at each savepoint
        self.level = LEVELS[0]
        self.is_behind = False  # the writer's snapshot misses a migration
        self.targets = ["t"] if writer.is_sqlite or seed % 2 else ["t", "t_all"]
        self.prepared = {}
        for session in writer, other:
            if session.is_sqlite:
                session.rows("PRAGMA synchronous = OFF")
            else:  # psycopg would deallocate this round's statements with its own
                session.connection.prepare_threshold = None
        self.functions = {} if writer.is_sqlite else dict(other.rows(GENERIC_FUNCTIONS))
        self.calls = []  # of the functions, at BEGIN and at each migration since
        self.coverage = collections.Counter()

    def send(self, *statements, by=None):
        """Prints them, because a crash leaves no other account."""
        for sql in statements:
            print(f"{'other: ' if by is self.other else ''}{sql};")
            rows = (by or self.writer).rows(sql)
        return rows

    def run(self, count):
        self.create()
        for _ in range(count):
            steps = {self.write: 12, self.migrate: 5}
            steps |= ({self.assert_key: 0.3, self.savepoint: 1, self.end: 1,
                       self.rollback_to: len(self.stack) > 1} if self.stack else {self.begin: 12})
            self.random.choices([*steps], steps.values())[0]()
        if self.stack:
            self.end()
        self.send("SELECT fence_unprotect('t')", "DROP TABLE t",
                  *() if self.writer.is_sqlite else ("DROP TYPE mood, pair, amount",
                                                     "DEALLOCATE ALL"))

    def wanted(self):
        """What some rounds together must cover."""
        places = ["between transactions", "in the transaction"]
        kinds = set(MIGRATIONS) - {"alter_type"}
        if not self.writer.is_sqlite:
            places, kinds = [*places, "before a retry"], MIGRATIONS
            assert self.functions
        return {*itertools.product(kinds, places), ("write", "passes"), ("write", "is refused"),
                *itertools.product(MIGRATIONS[:5], ("listed", "unlisted")),
                *(("called around a migration", name) for name in self.functions.values())}

    def create(self):
        columns = f"id integer NOT NULL{self.schema.definitions(self.now.columns)}"
        if not self.writer.is_sqlite:
            self.send(*CREATE_TYPES)
        if len(self.targets) == 1:
            self.send(f"CREATE TABLE t({columns})")
        else:  # the partition numbers its columns differently
            self.send(f"CREATE TABLE t({columns}, part integer) PARTITION BY LIST (part)",
                      f"CREATE TABLE t_all(part integer, {columns})",
                      "ALTER TABLE t ATTACH PARTITION t_all DEFAULT")
        self.send(*(f"INSERT INTO t(id) VALUES ({key})" for key in KEYS), PROTECT,
                  *(f"SELECT oplog_metadata_upsert('n', '{key}', 1, '{owner(1)}')" for key in KEYS),
                  list_columns("a"))
        self.now = self.schema.listing(self.now, "a")

    # ---- transactions --------------------------------------------------------------

    def begin(self):
        self.stack = [self.now]
        if self.writer.is_sqlite:
            self.send(self.writer.BEGIN)
            return
        self.level = self.random.choice(LEVELS[:1] * 2 + LEVELS)
        self.send(f"BEGIN ISOLATION LEVEL {self.level}")
        self.count_calls()  # which also takes the snapshot

    def end(self):
        self.count_calls()
        for number, name in enumerate(self.functions.values()):
            counts = [calls[number] for calls in self.calls]
            self.coverage["called around a migration", name] += len(set(counts)) > 2
        word = self.random.choice(["COMMIT", "ROLLBACK"])
        self.send(word)
        self.now = (self.now if word == "COMMIT" else self.stack[0])._replace(
            asserted=frozenset(), is_locked=False)
        self.stack, self.calls, self.level, self.is_behind = [], [], LEVELS[0], False

    def count_calls(self):
        if self.stack and self.functions:
            self.calls += self.writer.rows("SELECT " + ", ".join(
                f"coalesce(pg_stat_get_xact_function_calls({oid}), 0)" for oid in self.functions))

    def savepoint(self):
        self.send(f"SAVEPOINT s{len(self.stack)}")
        self.stack.append(self.now)

    def rollback_to(self, depth=None):
        depth = depth or self.random.randrange(1, len(self.stack))
        self.send(f"ROLLBACK TO s{depth}")
        del self.stack[depth + 1:]
        self.now = self.stack[-1]

    def assert_key(self):
        key = self.random.choice(KEYS)
        self.send(f"SELECT fence_assert('n', '{key}', 1, '{owner(1)}')")
        self.now = self.now._replace(asserted=self.now.asserted | {key})

    # ---- migrations ----------------------------------------------------------------

    def is_unlocked(self):
        """On SQLite the writer keeps its lock after a ROLLBACK TO."""
        return not (self.stack and (self.now.is_locked or self.writer.is_sqlite))

    def migrate(self, before_a_retry=False):
        by_other = before_a_retry or self.is_unlocked() and self.random.random() < 0.7
        # An old snapshot would see no row of a rewritten table, and the SQL edition refuses it a
        # protection that has changed.
        hides = by_other and self.level != LEVELS[0]
        kind = self.random.choice(MIGRATIONS + ("add", "rename") * 2 * (
            not self.schema.has_listed(self.now)))
        made = getattr(self.schema, kind)(self.now, not (hides or self.is_behind))
        if not made:
            return
        statements, names, after = made
        self.count_calls()
        if self.writer.is_sqlite:  # or ALTER TABLE would be parsed with an outdated schema
            statements = ["SELECT count(*) FROM sqlite_schema", *statements]
        self.send(*statements, by=self.other if by_other else self.writer)
        where = ("between transactions" if not self.stack else "in the transaction" if not by_other
                 else "before a retry" if before_a_retry else "by another session")
        self.coverage[kind, where] += 1
        for name in names:
            self.coverage[kind, "listed" if name in (self.now.listed or ()) else "unlisted"] += 1
        if by_other:
            self.stack = [after._replace(asserted=state.asserted) for state in self.stack]
        self.is_behind |= hides
        self.now = after._replace(is_locked=bool(self.stack) and not by_other)

    # ---- writes --------------------------------------------------------------------

    def assignment(self, name, changes):
        one, other = self.schema.types[self.now.columns[name].type]
        return f"{name} = " + (f"CASE WHEN {name} = {one} THEN {other} ELSE {one} END"
                               if changes else name)

    def prepare(self, sql):
        """Python keeps SQLite's statements prepared by itself."""
        if self.writer.is_sqlite or self.random.random() < 0.5:
            return sql
        if sql not in self.prepared:
            self.prepared[sql] = f"p{len(self.prepared)}"
            self.send(f"PREPARE {self.prepared[sql]} AS {sql}")
        return f"EXECUTE {self.prepared[sql]}"

    def write(self):
        names = self.schema.some(self.now.columns, self.random.choice([1, 1, 2]))
        changed = {name for name in names if self.random.random() < 0.85}
        keys = self.random.choice([KEYS, *zip(KEYS)])
        sql = (f"UPDATE {self.random.choice(self.targets)} SET "
               + ", ".join(self.assignment(name, name in changed) for name in names)
               + (" WHERE fence_key(id) = '{}'".format(*keys) if keys != KEYS else "")
               + " RETURNING 1")
        is_open = set(keys) <= self.now.asserted or not self.schema.needs_key(self.now, changed)
        if self.stack:
            self.savepoint()
        try:
            answer = len(self.send(self.prepare(sql)))
        except Refused as refusal:
            answer = refusal.code
        assert answer == (len(keys) if is_open else "ZF005"), f"{sql}\n{self.now}"
        self.coverage["write", "passes" if is_open else "is refused"] += 1
        if self.stack:
            self.now = self.now._replace(is_locked=True)
            if not is_open or self.random.random() < 0.5:
                self.rollback_to(len(self.stack) - 1)
            self.stack.pop()
            self.send(f"RELEASE s{len(self.stack)}")
            if self.is_unlocked() and self.random.random() < 0.5:
                self.migrate(before_a_retry=True)
