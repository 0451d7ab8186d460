"""examples/recipes/actors: workers that are frozen in the middle of requests, and snapshots."""
import http.client
import json
import re
import signal
import sys
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
import transcript
import variant
from pgserver import Server
from program import LONGEST, wait_until
from sql_edition import APP, SqlServer

pytestmark = [pytest.mark.long, pytest.mark.expects_in_log("fence terminated process")]

RECIPE = variant.TOP / "examples/recipes/actors"
FENCED = "SELECT key, convert_from(payload, 'UTF8') FROM fence.oplog_entries"


def post(address, path):
    with closing(http.client.HTTPConnection(address, timeout=3)) as peer:
        peer.request("POST", path)
        reply = peer.getresponse()
        return reply.status, reply.read()


def add(addresses, actor, request):
    """As a caller behind a load balancer does: the same request to one worker after another."""
    deadline, turn = time.monotonic() + 120, actor
    while time.monotonic() < deadline:
        turn += 1
        with suppress(OSError, http.client.HTTPException):
            status, total = post(addresses[turn % len(addresses)], f"/a{actor}/{request}/1")
            if status == 200 and total:
                return int(total)
    raise TimeoutError(request)


def start_worker(start, variables, *before):
    program = start(sys.executable, *before, RECIPE / "worker.py", 0,
                    environment={**variables, **transcript.packages()})
    program.address = wait_until(lambda: re.search(r"serving at (\S+)\n", program.said()))[1]
    return program


def play(server, start, fence, actors, variables):
    """Each actor gets one request. Returns how often each is in the logs, and the last worker."""
    def worker(*stop):
        return start_worker(start, {**variables, "FENCE": fence},
                            *stop and [variant.TOP / "regress/docs/stop_at.py", *stop])

    def shares():
        return sorted(map(int, server.sql(
            "SELECT count(*) FROM fence.fence_candidates WHERE key < 'member' GROUP BY label"
        ).split()))

    # One is about to store a request. The other has sent one to the database, and has not answered.
    write, how = ("fenced_append", "-send") if fence == "on" else ("INSERT INTO plain_log", "")
    *frozen, last = worker(f"before{how}", 10, write), worker(f"after{how}", 10, write), worker()
    wait_until(lambda: shares() == [21, 21, 22])
    addresses = [one.address for one in (*frozen, last)]

    with ThreadPoolExecutor(8) as callers:
        totals = [callers.submit(add, addresses, actor, "r1") for actor in range(actors)]
        for one in frozen:
            one.wait_until_stopped()
        addresses[:] = [last.address]  # the load balancer's health check
        assert [total.result() for total in totals] == [1] * actors

    for one in frozen:
        one.thaw()
    wait_until(lambda: shares() == [21, 21, 22])
    for one in frozen:  # a drain waits for the request that it was frozen in
        one.process.send_signal(signal.SIGTERM)
        assert one.process.wait(LONGEST) == 0
    with server.connect() as db:
        rows = db.execute(FENCED if fence == "on" else "SELECT actor, payload FROM plain_log")
        return Counter((actor, *json.loads(payload)) for actor, payload in rows), last


@pytest.mark.parametrize("kind, actors", [(SqlServer, 1000), (Server, 150)])
def test_every_request_completes_and_is_stored_once(kind, actors, start):
    with kind() as server:
        variables = {**server.variables(), **({"PGUSER": APP} if kind is SqlServer else {})}
        stored, last = play(server, start, "on", actors, variables)

        assert stored == {(f"a{actor}", "r1", 1): 1 for actor in range(actors)}
        assert [add([last.address], actor, request) for actor in range(20)
                for request in ("r2", "r1")] == [2, 1] * 20
        assert [post(last.address, path)[0] for path in ("/", "//r/1", "/a/r/x")] == [400] * 3


@pytest.mark.long("mutants")
def test_without_fence_a_request_is_stored_twice(page_server, start):
    page_server.sql((RECIPE / "unfenced.sql").read_text())
    stored, _ = play(page_server, start, "off", 150, page_server.variables())

    assert max(stored.values()) >= 2


# Runs the worker, and prints where each read begins and how many entries it gets.
COUNTING = """
import runpy, sys, fencedb
def read(owner, *arguments, read=fencedb.Owner.read):
    entries = list(read(owner, *arguments))
    print("read", *arguments, len(entries), flush=True)
    return entries
fencedb.Owner.read = read
runpy.run_path(sys.argv.pop(1), run_name="__main__")
"""


@pytest.mark.parametrize("kind", [Server, SqlServer])
def test_an_actor_with_100000_events_reopens_from_its_snapshot(kind, start):
    def serve(*requests):
        """Returns the totals, and the first idx and number of entries of the actor's opening."""
        worker = start_worker(start, variables, "-c", COUNTING)
        totals = [add([worker.address], 0, request) for request in requests]
        worker.process.send_signal(signal.SIGTERM)
        assert worker.process.wait(LONGEST) == 0
        return totals, re.search(r"^read (.*)", worker.said(), re.M)[1]

    with kind() as server:
        variables = {**server.variables(), **({"PGUSER": APP} if kind is SqlServer else {})}
        me = f"'actors', 'a0', 1, '{uuid.uuid4()}'"
        server.sql(f"SELECT fence.oplog_metadata_upsert({me})")
        server.sql(f"""SELECT fence.fenced_append_many({me}, array_agg(idx::bigint),
                         array_agg(convert_to(format('["r%s", 1]', idx), 'UTF8')))
                       FROM generate_series(1, 100000) AS idx
                       GROUP BY idx / 1000 ORDER BY idx / 1000""")

        assert serve("r100000", "x", "y") == ([100000, 100001, 100002], "1 100000")
        assert server.sql("SELECT first_idx || ' ' || length FROM fence.oplog_status"
                          " WHERE key = 'a0'").strip() == "100001 2"
        assert serve("z", "x", "r99001") == ([100003, 100001, 99001], "100001 2")
