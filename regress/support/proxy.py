"""A process between clients and a PostgreSQL server that loses what it is told to.

    proxy.py SOCKET [--tcp]

It listens beside the server's socket, or on 127.0.0.1 (for a network namespace: whoever reaches it is
a superuser). It prints its port, answers each line of its input with a number, and ends with its
input. The first five orders are spent on the next request with TEXT in it:

    cut-before TEXT   the connection ends, and the server never sees the request
    cut-after TEXT    it ends when the server has answered, and the client never sees the answer
    hold TEXT         the request stays here, also when its client has gone
    hold-answer TEXT  the server runs it, and its answer stays here
    withheld          how many such answers have arrived, and are not yet freed
    fatal STATE MESSAGE at TEXT
                      as cut-before, but the client is first sent that error. With PANIC:STATE,
                      that is its severity
    refuse STATE MESSAGE
                      every login is answered with that error, until `admit`
    refused           how many logins that has met
    bar TEXT          as cut-before, for every such request until `admit`
    fail STATE MESSAGE at TEXT
                      the server raises that error instead of running such a request, until `admit`
    barred            how many requests those two orders have met
    free              sends what is held, and waits for the server's answer
    silence           every existing connection stays open, but passes nothing more, not even its end
    cut               every existing connection ends, also a silent one
    ended             how many connections have ended here too, so that their clients can know it
    unspent           how many of those orders still wait for their request
    delay MS          from now on, every round trip takes that much longer
    count TEXT        how many requests have had TEXT in them, since the first such order
    swallowed [TEXT]  how many requests, with TEXT in them, silent connections have not passed
    syncs             how many Sync messages have passed
    trips             how many round trips have begun: requests that follow an answer, except Terminate
"""
import contextlib
import os
import socket
import sys
import threading
import time
from pathlib import Path

SYNC = b"S\0\0\0\4"
TERMINATE = b"X\0\0\0\4"
READY = b"Z\0\0\0\5"


def in_background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def message(kind, body):
    return kind + (len(body.encode()) + 4).to_bytes(4, "big") + body.encode()


def fatal(error):
    """The server's message for "STATE MESSAGE"."""
    state, text = error.split(" ", 1)
    severity, _, state = state.rpartition(":")
    return message(b"E", "S{0}\0V{0}\0C{1}\0M{2}\0\0".format(severity or "FATAL", state, text))


def raising(error):
    """A query that fails with "STATE MESSAGE"."""
    return message(b"Q", "DO $$ BEGIN RAISE SQLSTATE '{}' USING MESSAGE = $m${}$m$; END $$\0"
                   .format(*error.split(" ", 1)))


class Link:
    def __init__(self, client):
        self.client, self.server = client, socket.socket(socket.AF_UNIX)
        self.mute = self.silent = self.asking = self.holds_answer = self.withheld = False
        self.freed, self.answered = threading.Event(), threading.Event()

    def cut(self):
        for end in self.client, self.server:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        self.answered.set()

    def pass_end(self):
        if not self.silent:
            self.cut()

    def pass_answers(self):
        with contextlib.suppress(OSError):
            while answer := self.server.recv(1 << 16):
                if self.holds_answer:
                    self.withheld = True
                    self.freed.wait()
                    self.withheld = False
                self.asking = False
                if READY in answer:
                    self.answered.set()
                if not (self.mute or self.silent):
                    self.client.sendall(answer)
        self.pass_end()


class Proxy:
    def __init__(self, target):
        self.target = target
        self.orders, self.held, self.syncs, self.trips = [], [], 0, 0
        self.links, self.refusal, self.bars, self.barred, self.refused = set(), None, {}, 0, 0
        self.delay, self.counted, self.swallowed, self.ended = 0, {}, [], 0
        self.lock = threading.Lock()

    def accept(self, listener):
        while True:
            link = Link(listener.accept()[0])
            with self.lock:
                self.links.add(link)
            in_background(self.pass_requests, link)

    def fate_of(self, request, link):
        with self.lock:
            self.syncs += request.count(SYNC)
            self.trips += not link.asking and request != TERMINATE
            link.asking = True
            for text in self.counted:
                self.counted[text] += text in request
            for text, fate in self.bars.items():
                if text in request:
                    self.barred += 1
                    return fate
            for fate, text in self.orders:
                if text in request:
                    self.orders.remove((fate, text))
                    link.answered = threading.Event()
                    link.freed.clear()
                    self.held += [link] if fate in ("hold", "hold-answer") else []
                    return fate
        return None

    def pass_requests(self, link):
        with contextlib.suppress(OSError):
            if refusal := self.refusal:
                link.client.recv(1 << 16)
                link.client.sendall(refusal)
                self.refused += 1
                raise ConnectionRefusedError
            link.server.connect(self.target)
            in_background(link.pass_answers)
            while not link.mute and (request := link.client.recv(1 << 20)):
                if link.silent:
                    self.swallowed += [request] * (request != TERMINATE)
                    continue
                if self.delay and not link.asking:
                    time.sleep(self.delay)
                fate = self.fate_of(request, link)
                if isinstance(fate, bytes) and fate.startswith(b"Q"):
                    request, fate = fate, None
                if isinstance(fate, bytes):
                    link.client.sendall(fate)
                    break
                if fate == "cut-before":
                    break
                if fate == "hold":
                    link.freed.wait()
                link.mute, link.holds_answer = fate == "cut-after", fate == "hold-answer"
                link.server.sendall(request)
                if fate:
                    link.answered.wait()
        link.pass_end()
        with self.lock:
            if not link.silent:  # a silent link stays, or collecting its sockets would close them
                self.links.discard(link)
                self.ended += 1

    def obey(self, order, text):
        if order == "free":
            with self.lock:
                held, self.held = self.held, []
            for link in reversed(held):
                answered = link.answered  # the link's next request may be held too
                link.freed.set()
                answered.wait(30)
        with self.lock:
            if order in ("silence", "cut"):
                for link in self.links:
                    link.silent = order == "silence"
                    link.pass_end()
            elif order in ("refuse", "admit"):
                self.refusal, self.bars = text and fatal(text), {}
            elif order == "withheld":
                return sum(link.withheld for link in self.held)
            elif order == "delay":
                self.delay = float(text) / 1000
            elif order == "count":
                return self.counted.setdefault(text.encode(), 0)
            elif order == "swallowed":
                return sum(text.encode() in request for request in self.swallowed)
            elif order == "bar":
                self.bars[text.encode()] = "cut-before"
            elif order == "fail":
                error, _, text = text.rpartition(" at ")
                self.bars[text.encode()] = raising(error)
            elif order == "fatal":
                error, _, text = text.rpartition(" at ")
                self.orders.append((fatal(error), text.encode()))
            elif text:
                self.orders.append((order, text.encode()))
            counts = {"syncs": self.syncs, "trips": self.trips, "barred": self.barred,
                      "refused": self.refused, "ended": self.ended}
            return counts.get(order, len(self.orders))


def main():
    proxy, port = Proxy(sys.argv[1]), 10000 + os.getpid() % 20000
    if "--tcp" in sys.argv:
        listener = socket.create_server(("127.0.0.1", port))
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    else:
        path = Path(proxy.target).with_suffix(f".{port}")
        path.unlink(missing_ok=True)
        listener = socket.create_server(str(path), family=socket.AF_UNIX)
    in_background(proxy.accept, listener)
    print(port, flush=True)
    for line in sys.stdin:
        order, _, text = line.strip().partition(" ")
        print(proxy.obey(order, text), flush=True)


if __name__ == "__main__":
    main()
