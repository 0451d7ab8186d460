"""The program of examples/recipes/feed as workers for a Crew."""
import importlib.util
import time

from databases import open_database
from variant import TOP
from workers import Worker

RECIPE = TOP / "examples/recipes/feed"
SPEC = importlib.util.spec_from_file_location("orders", RECIPE / "orders.py")
SPEC.loader.exec_module(orders := importlib.util.module_from_spec(SPEC))


class RolledBack(Exception):
    pass


def store_of(connection, before_commit=lambda: None, before=lambda sql: None):
    class Store(orders.Store):
        def run(self, sql, **values):
            before(sql)
            if sql == "COMMIT":
                before_commit()
            return super().run(sql, **values)
    return Store(connection)


class Projector(Worker):
    ROLE = "projector"

    def open(self):
        engine, where, *rest = self.place
        return open_database((engine, where + f" user={self.ROLE}" * (engine != "sqlite"), *rest))

    def step(self):
        if not store_of(self.db.connection, lambda: self.reach("commit")).project():
            time.sleep(0.02)


class Rebuilder(Projector):
    def step(self):
        store_of(self.db.connection, lambda: self.reach("commit")).rebuild()
        self.note("rebuilt")
        time.sleep(0.1)


class Writer(Projector):
    ROLE = "shop"

    def before_commit(self):
        self.reach("commit")
        time.sleep(self.random.choice([0, 0, 0.05]))  # Later events then commit before this one.
        if self.chance(0.1):
            self.note("rolled back")
            raise RolledBack

    def step(self):
        event = f"o-{self.random.randrange(4)}", f"{self.random.getrandbits(48):x}"
        try:
            if store_of(self.db.connection, self.before_commit).add(*event):
                self.note("added", *event)
        except RolledBack:
            pass
