"""worker.py PORT: serves durable counters, together with every other running copy.

`POST /ACTOR/REQUEST/AMOUNT` adds to an actor's total and answers with the new total. A request
that is sent again, to any worker, gets the same answer and adds nothing, as long as it is among
the actor's last 1,000."""
import http.client
import json
import os
import sys
import threading
import time
import weakref
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import fencedb
import psycopg

SHARDS, PATIENCE = 64, 60
SNAPSHOT_EVERY, REMEMBERED = 100, 1000  # events, and requests whose answers a snapshot keeps
left = threading.Event()


class Actor:
    def __init__(self) -> None:
        self.turn, self.replayed = threading.Lock(), False
        self.total = self.idx = self.saved = 0  # the last idx that is applied, and in the snapshot
        self.answers: dict[str, int] = {}

    def apply(self, idx: int, request: str, amount: int) -> None:
        self.answers[request] = self.total = self.total + amount
        self.idx = idx

    def replay(self, log: Any) -> None:
        if snapshot := log.get("snapshot"):
            self.saved, self.total, self.answers = json.loads(snapshot)
            self.idx = self.saved
        for idx, _, payload in log.read(self.idx + 1):
            self.apply(idx, *json.loads(payload))
        self.replayed = True

    def save(self, log: Any) -> None:
        self.answers = dict(list(self.answers.items())[-REMEMBERED:])
        with log.transaction():
            log.put("snapshot", json.dumps([self.idx, self.total, self.answers]))
            log.trim(self.idx)
        self.saved = self.idx

    def add(self, log: Any, request: str, amount: int) -> int:
        with self.turn:
            if not self.replayed:
                self.replay(log)
            if request not in self.answers:
                self.apply(log.append(json.dumps([request, amount])), request, amount)
            answer = self.answers[request]
            if self.idx - self.saved >= SNAPSHOT_EVERY:
                self.save(log)
            return answer


# After a refusal or a move, `open` gives a new owner, so its actor starts from the log again.
actors: weakref.WeakKeyDictionary[object, Actor] = weakref.WeakKeyDictionary()


def serve_here(name: str, request: str, amount: int) -> int | None:
    with fleet.admit(name) as shard:
        if shard is None:
            return None
        owner = shard.open("actors", name)
        log: object = owner
        if os.environ.get("FENCE") == "off":
            from unfenced import PlainLog
            log = PlainLog(name)
        return actors.setdefault(owner, Actor()).add(log, request, amount)


def forward(name: str, path: str) -> int | None:
    address = session.locate("workers", SHARDS, name)
    if address is None:
        return None
    with closing(http.client.HTTPConnection(address, timeout=2)) as peer:
        peer.request("POST", path, headers={"Forwarded": "for=unknown"})
        reply = peer.getresponse()
        return int(reply.read()) if reply.status == 200 else None


class Server(ThreadingHTTPServer):
    request_queue_size, daemon_threads = 128, False


class Handler(BaseHTTPRequestHandler):
    timeout = 5

    def do_POST(self) -> None:
        try:
            _, name, request, digits = self.path.split("/")
            amount = int(digits)
            fencedb.shard_of(name, SHARDS)
        except ValueError:
            return self.send_error(400, "expected /ACTOR/REQUEST/AMOUNT")
        # Only the first worker forwards and retries, so a request cannot go round in circles.
        first, deadline = "Forwarded" not in self.headers, time.monotonic() + PATIENCE
        while True:
            total = None
            with suppress(fencedb.Refused, fencedb.Contended, fencedb.ConnectionLost,
                          fencedb.UnknownOutcome, http.client.HTTPException, OSError):
                total = serve_here(name, request, amount)
                if total is None and first:
                    total = forward(name, self.path)
            if total is not None or not first or time.monotonic() > deadline or left.wait(0.2):
                break
        with suppress(OSError):  # the caller has given up, and will ask again
            self.send_response(503 if total is None else 200)
            self.end_headers()
            self.wfile.write(b"" if total is None else b"%d\n" % total)


if __name__ == "__main__":
    server = Server(("127.0.0.1", int(sys.argv[1])), Handler)
    label = f"127.0.0.1:{server.server_port}"
    # `with session` would connect at once, and so fail in an outage.
    with closing(fencedb.Session[object](psycopg.connect, lease=5, label=label)) as session:
        fleet = session.join("workers", SHARDS, warmup=1)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        print("serving at", label, flush=True)
        try:
            fleet.wait()
        finally:  # every request that was accepted gets its answer
            left.set()
            server.shutdown()
            server.server_close()
