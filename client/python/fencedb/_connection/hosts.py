"""Gives psycopg's own `connect` one host at a time.

psycopg would wait 130 s for a host that drops packets."""
import math
import os
import random
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from .transient_errors import one_line

Options = dict[str, str]
ADDRESS = "host", "hostaddr", "port"
VARIABLES = {"host": "PGHOST", "hostaddr": "PGHOSTADDR", "port": "PGPORT", "service": "PGSERVICE",
             "connect_timeout": "PGCONNECT_TIMEOUT", "load_balance_hosts": "PGLOADBALANCEHOSTS",
             "target_session_attrs": "PGTARGETSESSIONATTRS"}


def settings_of(connect: Any) -> Options | None:
    """What `connect` and the environment have set, or None if that cannot be known."""
    arguments: tuple[Any, ...] = ()
    keywords: dict[str, Any] = {}
    while isinstance(connect, partial):
        arguments, keywords = connect.args + arguments, connect.keywords | keywords
        connect = connect.func
    psycopg, function = sys.modules.get("psycopg"), getattr(connect, "__func__", None)
    if not psycopg or not function or not any(
            function is getattr(kind.connect, "__func__", None)
            for kind in (psycopg.Connection, psycopg.AsyncConnection)):
        return None
    try:
        given = psycopg.conninfo.conninfo_to_dict(
            arguments[0] if arguments else keywords.get("conninfo", ""))
    except psycopg.Error:  # `connect` will raise it
        return None
    settings = {name: str(value) for name, variable in VARIABLES.items()
                for value in (os.environ.get(variable), given.get(name), keywords.get(name))
                if value is not None}
    return None if settings.get("service") else settings  # only libpq reads a service's file


class Hosts:
    def __init__(self, connect: Callable[[], Any], deadline: float) -> None:
        self.connect, self.deadline = connect, deadline
        self.first: int | None = None  # the last host that answered, unless a call waits for it
        self.failures: dict[int, str] = {}  # the latest of each host, since the last connection
        self.had_timeout = False  # whether the last connection had a connect_timeout

    def options(self) -> list[Options]:
        """The keyword arguments of `connect` for each host."""
        if (settings := settings_of(self.connect)) is None:
            return [{}]
        common = {"connect_timeout":
                  settings.get("connect_timeout") or str(math.ceil(self.deadline))}
        lists = {name: settings[name].split(",") for name in ADDRESS if settings.get(name)}
        count = max(len(lists.get(name, "")) for name in ("host", "hostaddr"))
        if len(lists.get("port", "")) == 1:
            lists["port"] *= count
        if count < 2 or any(len(values) != count for values in lists.values()):
            return [common]
        if self.first is None and settings.get("load_balance_hosts") == "random":
            self.first = random.Random().randrange(count)
        common["target_session_attrs"] = settings.get("target_session_attrs") or "read-write"
        return [common | dict(zip(lists, address)) for address in zip(*lists.values())]

    async def try_each(self, hosts: list[Options],
                       call: Callable[[Options], Awaitable[Any]]) -> Any:
        """Returns the first connection, or raises the failures of all hosts as one."""
        if len(hosts) == 1:
            return await call(hosts[0])
        failed, first = sys.modules["psycopg"].OperationalError, self.first or 0
        for index in (number % len(hosts) for number in range(first, first + len(hosts))):
            self.first = index + 1  # if this host is silent, the next attempt need not wait for it
            try:
                db = await call(hosts[index])
            except failed as error:
                address = ":".join(filter(None, map(hosts[index].get, ADDRESS)))
                self.failures[index] = f"{address}: {one_line(error)}"
            else:
                self.first, self.failures = index, {}
                return db
        raise failed("; ".join(self.known_failures()))

    def note_connection(self, db: Any) -> None:
        """It shows the settings of a `connect` that hides them."""
        self.had_timeout = any(one.keyword == b"connect_timeout" and one.val
                               for one in db.pgconn.info)

    def has_timeout(self) -> bool:
        """Whether the application is known to have set connect_timeout."""
        if (settings := settings_of(self.connect)) is None:
            return self.had_timeout or bool(os.environ.get("PGCONNECT_TIMEOUT"))
        return bool(settings.get("connect_timeout"))

    def known_failures(self) -> list[str]:
        return [text for _, text in sorted(self.failures.copy().items())]
