"""Leaders without Fence. KIND is advisory, checked, unchecked or etcd; turns.py has the protocol.

bench/README.md says whose advice each follows. All of them try again after a second."""
import base64
import contextlib
import http.client
import json
import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

import psycopg
import turns
from turns import KIND, LEASE, NAME, Connection


def connect(*timeouts: str) -> Connection:
    """The server ends a paused transaction after one lease, which frees its rows."""
    return psycopg.connect(autocommit=True, options=" ".join(
        f"-c {name}={LEASE}s" for name in ("idle_in_transaction_session_timeout", *timeouts)))


@contextlib.contextmanager
def outlasting_errors() -> Iterator[None]:
    try:
        yield
    except psycopg.Error as error:
        print(error, flush=True)
        time.sleep(1)


def lead_by_advisory_lock() -> None:
    """It writes on the lock's connection, so a write cannot outlive the lock."""
    with connect("idle_session_timeout") as db:
        @contextlib.contextmanager
        def transaction() -> Iterator[Connection]:
            with db.transaction():
                yield db

        db.execute("SELECT pg_advisory_lock(hashtext(%s))", [NAME])
        term = time.time()
        while True:
            turns.take_turn(transaction, 0, term)
            time.sleep(1)


class Superseded(Exception):
    pass


class Lease:
    """One term. A thread renews it after each third, and it ends by the local clock too."""
    check = ""  # returns a row, and locks it, unless the token is stale

    def __init__(self) -> None:
        self.token = 0
        self.until = 0.0
        self.ended = threading.Event()
        self.connections: dict[str, Connection] = {}

    def acquire(self) -> None:
        raise NotImplementedError

    def renew(self) -> bool:
        raise NotImplementedError

    def release(self) -> None:
        raise NotImplementedError

    def connection(self, purpose: str) -> Connection:
        if purpose not in self.connections or self.connections[purpose].closed:
            self.connections[purpose] = connect()
        return self.connections[purpose]

    def start_renewals(self, sent: float) -> None:
        self.until = sent + LEASE
        threading.Thread(target=self.keep, daemon=True).start()

    def keep(self) -> None:
        while not self.ended.wait(self.until - LEASE * 2 / 3 - time.monotonic()):
            with outlasting_errors():
                sent = time.monotonic()
                if not self.renew():
                    self.ended.set()
                self.until = sent + LEASE

    @contextlib.contextmanager
    def transaction(self) -> Iterator[Connection]:
        db = self.connection("work")
        with db.transaction():
            if self.check and not db.execute(self.check, {"token": self.token}).fetchone():
                raise Superseded
            yield db

    def lead(self) -> None:
        try:
            self.acquire()
            term = time.time()
            while not self.ended.is_set() and time.monotonic() < self.until:
                with outlasting_errors():
                    turns.take_turn(self.transaction, 0, term)
                    self.ended.wait(1)
        finally:
            self.ended.set()
            with contextlib.suppress(psycopg.Error):
                self.release()
            for db in self.connections.values():
                db.close()


class UncheckedTable(Lease):
    def update(self, change: str, condition: str) -> int | None:
        row = self.connection("lease").execute(
            f"UPDATE {NAME}_lease SET {change} WHERE {condition} RETURNING token").fetchone()
        return row[0] if row else None

    def acquire(self) -> None:
        while True:
            sent = time.monotonic()
            if token := self.update(f"token = token + 1, until = clock_timestamp() + '{LEASE} s'",
                                    "until < now()"):
                self.token = token
                return self.start_renewals(sent)
            time.sleep(1)

    def renew(self) -> bool:
        return bool(self.update(f"until = now() + '{LEASE} s'", f"token = {self.token}"))

    def release(self) -> None:
        if self.token:
            self.update("until = '-infinity'", f"token = {self.token}")


class Table(UncheckedTable):
    check = f"SELECT 1 FROM {NAME}_lease WHERE token = %(token)s FOR SHARE"


class Election(Lease):
    """The token is the revision that created the leader's key. PostgreSQL keeps the highest."""
    check = f"UPDATE {NAME}_lease SET token = %(token)s WHERE token <= %(token)s RETURNING 1"
    lease = ""

    def call(self, path: str, **arguments: object) -> Any:
        port = int(os.environ["ETCD_PORT"])
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as etcd:
            etcd.request("POST", f"/v3/{path}", json.dumps(arguments))
            return json.load(etcd.getresponse())

    def acquire(self) -> None:
        sent = time.monotonic()
        self.lease = self.call("lease/grant", TTL=LEASE)["ID"]
        self.start_renewals(sent)
        # Each fault has a server of its own, and so an election of its own.
        name = base64.b64encode(os.environ["PGHOST"].encode()).decode()
        won = self.call("election/campaign", name=name, lease=self.lease)
        self.token = int(won["leader"]["rev"])

    def renew(self) -> bool:
        return "TTL" in self.call("lease/keepalive", ID=self.lease)["result"]

    def release(self) -> None:
        self.call("lease/revoke", ID=self.lease)


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
turns.start()
while True:
    with outlasting_errors(), contextlib.suppress(Superseded):
        if KIND == "advisory":
            lead_by_advisory_lock()
        else:
            {"checked": Table, "unchecked": UncheckedTable, "etcd": Election}[KIND]().lead()
