"""What the contract says about protected tables: the part of the model that has rows.

Two tables of the application, of the same columns: `item`, whose id is a number, and `named`,
whose id is a text. Both have a unique column beside, by which REPLACE finds rows to delete.
"""
from typing import NamedTuple, Optional

from conformance.differential.model import Refused, demand

TABLES = ("item", "named")
COLUMNS = ("id", "g", "n", "u")
UNIQUE = "unique"  # the engine's own error where a row is there already


class Row(NamedTuple):
    id: object
    g: str
    n: int
    u: Optional[int]


class NewRow(Row):
    """One that is being inserted."""


class Protection(NamedTuple):
    namespace: str
    columns: tuple
    key: Optional[str]
    owned: Optional[list] = None
    inserts: str = "owner"
    mode: str = "refuse"


class OneOf(Refused):
    """Several answers are right: which row is met first, and whether the engine's own check or
    Fence's comes first, is nobody's promise. None among the codes is success; nothing changes."""

    def __init__(self, codes, **detail):
        self.codes = set(codes)
        super().__init__(" or ".join(sorted(code or "none" for code in self.codes)), **detail)


def escape(value):
    return str(value).replace("\\", "\\\\").replace("/", "\\/")


class Tables:
    """For a Model: `now` has tables, protections and what is asserted."""

    def rows_of(self, table):
        return self.now.tables.get(table, {})

    def store(self, table, gone=(), come=()):
        rows = {name: row for name, row in self.rows_of(table).items() if row not in gone}
        rows.update({row.id: Row(*row) for row in come})
        self.now = self.now._replace(tables={**self.now.tables, table: rows},
                                     written=self.now.written or bool(gone or come))

    def key_of(self, table, row):
        protection = self.now.protections[table]
        if not protection.columns:
            return protection.key
        texts = [str(getattr(row, column)) for column in protection.columns]
        return texts[0] if len(texts) == 1 else "/".join(map(escape, texts))

    def fault(self, table, row):
        """Why the row may not be changed: a code, or None."""
        protection = self.now.protections.get(table)
        if protection is None:
            return None
        if self.doomed:
            return "ZF009"
        if table in self.now.overridden or protection.mode == "warn":
            return None
        key = self.key_of(table, row)
        if not 1 <= len(key.encode()) <= 1024:
            return "ZF010"
        if isinstance(row, NewRow) and protection.inserts == "anyone":
            return None
        return None if (protection.namespace, key) in self.now.asserted else "ZF005"

    def faults(self, table, rows):
        found = {fault for row in rows for fault in [self.fault(table, row)] if fault}
        # SQLite makes the text of several columns before it asks about the transaction.
        several = "ZF009" in found and len(self.now.protections[table].columns) > 1
        if several and any(not 1 <= len(self.key_of(table, row).encode()) <= 1024 for row in rows):
            found.add("ZF010")
        return found

    def check(self, table, rows):
        """All of the rows; of a single one it is known which key is named."""
        codes = self.faults(table, rows)
        if len(rows) == 1 and "ZF005" in codes:
            raise Refused("ZF005", namespace=self.now.protections[table].namespace,
                          key=self.key_of(table, rows[0]))
        if codes:
            raise OneOf(codes)

    def met_by(self, table, row, but=None):
        """Rows that cannot stand beside this one."""
        return [other for other in self.rows_of(table).values() if other.id != but and (
            other.id == row.id or row.u is not None and other.u == row.u)]

    # ---- statements ----------------------------------------------------------------

    def row_insert(self, table, *values):
        row = NewRow(*values)
        met = self.met_by(table, row)
        if met:  # SQLite asks for the keys of all these rows first
            raise OneOf({UNIQUE} | self.faults(table, [*met, row]))
        self.check(table, [row])
        self.store(table, come=[row])

    def row_ignore(self, table, *values):
        row = NewRow(*values)
        met = self.met_by(table, row)
        if met:
            raise OneOf({None} | self.faults(table, [*met, row]))
        self.row_insert(table, *values)

    def row_upsert(self, table, *values):
        """ON CONFLICT (id) DO UPDATE SET g, n; u is NULL, so nothing else is met."""
        row = NewRow(*values)
        met = self.met_by(table, row)
        for before in met:
            row = Row(*row)._replace(u=before.u)
        self.check(table, met + [row])
        self.store(table, come=[row])

    def row_replace(self, table, *values):
        row = NewRow(*values)
        met = self.met_by(table, row)
        self.check(table, [*met, row])
        self.store(table, gone=met, come=[row])

    def matching(self, table, column, value):
        return [row for row in self.rows_of(table).values()
                if column is None or getattr(row, column) == value]

    def row_update(self, table, column, value, by=None, wanted=None):
        changed = self.matching(table, by, wanted)
        come = [row._replace(**{column: value}) for row in changed]
        met = [other for before, row in zip(changed, come)
               for other in self.met_by(table, row, but=before.id)]
        if met:
            raise OneOf({UNIQUE} | self.faults(table, [*changed, *come, *met]))
        self.move(table, changed, come)

    def owners_changes(self, table, changed, come):
        """The rows before and after, without the changes that anyone may make."""
        protection = self.now.protections.get(table)
        pairs = [(before, row) for before, row in zip(changed, come)
                 if protection is None or protection.owned is None or self.doomed or any(
                     getattr(before, name) != getattr(row, name)
                     for name in (*protection.columns, *protection.owned))]
        return [before for before, _ in pairs], [row for _, row in pairs]

    def move(self, table, gone, stored):
        changed, come = self.owners_changes(table, gone, stored)
        moved = [row for before, row in zip(changed, come) if table in self.now.protections
                 and self.key_of(table, before) != self.key_of(table, row)]
        if len(changed) == 1:
            self.check(table, changed)
        self.check(table, moved if len(changed) == 1 else [*changed, *moved])
        self.store(table, gone=gone, come=stored)

    def row_update_replace(self, table, column, value, wanted):
        """UPDATE OR REPLACE of one row."""
        changed = self.matching(table, "id", wanted)
        come = [row._replace(**{column: value}) for row in changed]
        met = [other for row in come for other in self.met_by(table, row, but=wanted)]
        if met:
            owned, after = self.owners_changes(table, changed, come)
            self.check(table, [*owned, *after, *met])
            self.store(table, gone=met)
        self.move(table, changed, come)

    def row_delete(self, table, column=None, value=None):
        gone = self.matching(table, column, value)
        self.check(table, gone)
        self.store(table, gone=gone)

    # ---- calls ---------------------------------------------------------------------

    def fence_protect(self, table, namespace, columns, key=None):
        demand((key is not None) != bool(columns))
        demand(all(column in COLUMNS for column in columns), "ZF012")
        before = self.now.protections.get(table, Protection("", (), None))
        self.set_protections({**self.now.protections, table: before._replace(
            namespace=namespace, columns=tuple(columns), key=key)})

    def fence_protect_columns(self, table, columns, inserts):
        demand(inserts in ("owner", "anyone"))
        demand(all(column in COLUMNS for column in columns or ()), "ZF012")
        self.change_settings(table, owned=columns, inserts=inserts)

    def fence_protect_mode(self, table, mode):
        demand(mode in ("refuse", "warn"))
        self.change_settings(table, mode=mode)

    def change_settings(self, table, **settings):
        demand(table in self.now.protections, "ZF012")
        self.set_protections({**self.now.protections,
                              table: self.now.protections[table]._replace(**settings)})

    def fence_override(self, table):
        demand(table in self.now.protections and self.stack, "ZF012")
        self.now = self.now._replace(overridden=(*self.now.overridden, table))

    def fence_unprotect(self, table):
        demand(table in self.now.protections, "ZF012")
        self.set_protections({name: protection for name, protection
                              in self.now.protections.items() if name != table})

    def set_protections(self, protections):
        self.now = self.now._replace(protections=protections)

    def fence_assert(self, where, epoch, writer):
        demand(self.stack, "ZF012")
        self.enter(where, epoch, writer)

    def fence_assert_many(self, namespace, keys, epoch, writer):
        demand(self.stack, "ZF012")
        for key in keys:
            self.check_one_epoch((namespace, key), epoch)
        for key in keys:
            self.enter((namespace, key), epoch, writer)

    fence_assert_keys = fence_assert_many

    # ---- what they show ------------------------------------------------------------

    def fence_protected(self):
        return [(table, protection.namespace, list(protection.columns), protection.key)
                for table, protection in sorted(self.now.protections.items())]

    def fence_protected_settings(self):
        return [(table, protection.owned, protection.inserts, protection.mode)
                for table, protection in sorted(self.now.protections.items())]

    def item(self):
        return sorted(tuple(row) for row in self.rows_of("item").values())

    def named(self):
        return sorted(tuple(row) for row in self.rows_of("named").values())
