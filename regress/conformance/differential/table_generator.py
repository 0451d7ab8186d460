"""The part of generator.py that protects tables and writes their rows."""
from conformance.differential.tables import TABLES

NAMESPACES = ("n", "m")
KEYS = ("k", "k1", "k%", "é", "k/1", "42", "l" * 1024)


class TableCalls:
    """For a Generator."""

    def fence_protect(self):
        columns, key = self.pick((["g"], None), (["g"], None), (["g", "n"], None), (["id"], None),
                                 ([], "k"))
        if self.chance(0.08):
            columns, key = self.pick((["g"], "k"), ([], None), ([], ""), (["g", "g"], None),
                                     (["missing"], None), (None, "k"))
        namespace = self.pick(None, "", "x" * 256) if self.chance(0.02) else self.pick(*NAMESPACES)
        return [self.pick(*TABLES), namespace, columns, key]

    def fence_unprotect(self):
        return [self.pick(*TABLES)]

    fence_override = fence_unprotect

    def fence_protect_columns(self):
        columns = self.pick(None, None, [], ["n"], ["u", "g"], ["id", "n"])
        if self.chance(0.1):
            columns = self.pick(["n", "n"], ["missing"], [""])
        inserts = self.pick(None, "all") if self.chance(0.05) else self.pick("owner", "anyone")
        return [self.pick(*TABLES), columns, inserts]

    def fence_protect_mode(self):
        return [self.pick(*TABLES), self.pick("warn", *["refuse"] * 5, "off")]

    def row_key(self):
        """Of a row: mostly one that was asserted."""
        asserted = [key for _, key in self.model.now.asserted]
        if self.chance(0.02):
            return self.pick("", "x" * 1025, "/" * 600)
        return self.pick(*asserted) if asserted and self.chance(0.75) else self.pick(*KEYS)

    def row_id(self, table):
        rows = self.model.rows_of(table)
        if rows and self.chance(0.4):
            return self.pick(*rows)
        return self.random.randint(0, 9) if table == "item" else self.row_key()

    def unique(self):
        return self.pick(None, self.random.randint(0, 9))

    def number(self):
        return self.pick(1, 1, 2, -3)

    def row_insert(self):
        table = self.pick(*TABLES)
        group = self.row_key()
        number = 1 if group == "k/1" else self.number()
        if self.model.now.protections.get(table, ("", (), ""))[1] == ("g", "n"):
            group = group.removesuffix("/1")
        return [table, self.row_id(table), group, number, self.unique()]

    row_ignore = row_replace = row_insert

    def row_upsert(self):
        return [*self.row_insert()[:4], None]

    def row_update(self):
        table = self.pick(*TABLES)
        if self.chance(0.6):
            column = self.pick("id", "g", "g", "n", "u")
            return [table, column, self.value_of(table, column), "id", self.row_id(table)]
        column = self.pick("g", "n")
        return [table, column, self.value_of(table, column),
                *self.pick([], ["g", self.row_key()], ["n", self.number()])]

    def value_of(self, table, column):
        return {"id": self.row_id(table), "g": self.row_key(), "n": self.number(),
                "u": self.unique()}[column]

    def row_update_replace(self):
        table, column = self.pick(*TABLES), self.pick("id", "u")
        return [table, column, self.value_of(table, column), self.row_id(table)]

    def row_delete(self):
        table = self.pick(*TABLES)
        return [table, *self.pick([], ["id", self.row_id(table)], ["id", self.row_id(table)],
                                  ["g", self.row_key()])]
