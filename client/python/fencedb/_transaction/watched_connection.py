"""Sees the application's calls on a connection of psycopg 3, for as long as that is lent.

Some of its methods are replaced. It stays the same object, so the checks of libraries and of its
pool still hold."""
from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any

from .control import COMMIT, STATEMENT

# A library such as django-prometheus makes a new class of cursors for each connection, so a cache
# of their subclasses needs a bound.
MOST_CLASSES = 64


class WatchedConnection:
    attribute: str  # The connection refers to its watcher by this name.
    methods: tuple[str, ...] = ("cursor", "commit")
    # Each of these methods of a cursor goes through the watcher's method of the second name.
    cursor_methods = {"execute": "call"}

    def watch(self, db: Any) -> None:
        self.db, self.own = db, {name: getattr(db, name) for name in self.methods}
        self.replaced = {name: vars(db)[name] for name in self.methods if name in vars(db)}
        vars(db).update({name: getattr(self, name) for name in self.methods})
        vars(db)[self.attribute] = self

    def remove(self) -> None:
        if vars(self.db).get(self.attribute) is self:
            for name in *self.methods, self.attribute:
                delattr(self.db, name)
            vars(self.db).update(self.replaced)

    def call(self, query: Any, method: Callable[[], Any], *sending: Any) -> Any:
        """Stands in for the driver's `method`, which sends `query`: some SQL, or a Control. For
        a cursor's method, `sending` is that cursor and the method's function."""
        raise NotImplementedError

    def late_check(self) -> Callable[[], None] | None:
        """Returns what runs before each call of a cursor that has outlived its watcher."""
        return None

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        cursor = self.own["cursor"](*arguments, **options)
        kind: type = type(self)
        cursor.__class__ = watched_cursor(cursor.__class__, kind, self.late_check())
        return cursor

    def commit(self) -> Any:
        return self.call(COMMIT, self.own["commit"])


@lru_cache(MOST_CLASSES)
def watched_cursor(base: Any, kind: Any, late_check: Callable[[], None] | None) -> type:
    def through(way: str, name: str) -> Callable[..., Any]:
        def method(cursor: Any, *arguments: Any, **options: Any) -> Any:
            own = partial(getattr(base, name), cursor, *arguments, **options)
            if watcher := vars(cursor.connection).get(kind.attribute):
                query = arguments[0] if arguments else options.get("query", STATEMENT)
                if way == "call":
                    return watcher.call(query, own, cursor, own.func)
                return getattr(watcher, way)(query, own)
            if late_check:
                late_check()
            return own()
        return method

    methods: dict[str, Any] = {name: through(way, name)
                               for name, way in kind.cursor_methods.items()}
    return type(base.__name__, (base,), {"__slots__": (), **methods})
