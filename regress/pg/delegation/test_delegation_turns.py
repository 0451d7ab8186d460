"""Many who want one key: everybody has his turn, and who waits costs the server nothing.

FENCE_LOCK_SECONDS is how long they contend, 3 by default."""
import os
import re
import statistics
import time
from collections import Counter
from itertools import pairwise
from pathlib import Path

import pytest
from contender import Contenders, overlapping
from locks import Lock
from scene import Background, wait_until

pytestmark = pytest.mark.slow

SECONDS = float(os.environ.get("FENCE_LOCK_SECONDS", "3"))


def contend(scene, lock, count):
    """What they had of the key while all of them were there."""
    with Contenders(count, keys=[lock.key], homes={"local": scene.server.dsn()}) as contenders:
        time.sleep(SECONDS)  # the measure
        tenures, codes = contenders.stop()
    assert codes == {}
    assert overlapping(tenures) == []
    tokens = [one.token for one in tenures]
    assert tokens == sorted(set(tokens))
    return tenures


def test_eight_contenders_share_a_hot_key(scene, lock):
    tenures = contend(scene, lock, 8)
    shares = Counter(one.holder for one in tenures)
    longest = max(one.begin - one.asked for one in tenures)
    print(f"{len(tenures) / SECONDS:.0f} grants a second, shares {sorted(shares.values())}, longest wait {longest:.3f} s")
    fair = len(tenures) / 8
    assert len(shares) == 8
    assert fair / 2 < min(shares.values()) and max(shares.values()) < fair * 2
    assert longest < 2


def test_key_goes_on_at_once_to_who_waits(scene, lock):
    tenures = contend(scene, lock, 2)
    took = [after.begin - one.end for one, after in pairwise(tenures)
            if one.holder != after.holder and after.asked < one.end]
    p50 = 1000 * statistics.median(took)
    print(f"from a release to the next one's grant: {p50:.2f} ms in half of {len(took)} cases")
    assert len(took) > 20 * SECONDS
    assert p50 < 50


def wakeups(pid):
    """How often the process has slept."""
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.M)[1])


def test_who_waits_sleeps(scene, lock):
    """The first in line looks around a few times a second, the others only once: for deadlocks. None
    of them begins another statement or transaction."""
    token = lock.grant(1).token
    waiting = {}
    for holder in range(2, 6):
        by = scene.connect()
        by.execute("SET fence.recall_grace = '60s'")
        waiting[by.info.backend_pid] = Background(
            lambda by=by, holder=holder: lock.grant(holder, wait_ms=30_000, by=by))
        wait_until(lambda by=by: by.info.backend_pid in lock.waiters())
    look = "SELECT pid, query_start, xact_start, state FROM pg_stat_activity WHERE pid = ANY(%s) ORDER BY pid"
    before = scene.observer.execute(look, [list(waiting)]).fetchall()
    counted, begin = {pid: wakeups(pid) for pid in waiting}, time.monotonic()
    time.sleep(2)  # the measure
    seconds = time.monotonic() - begin
    rates = [(wakeups(pid) - count) / seconds for pid, count in counted.items()]
    print(f"wake-ups a second of the waiters in line: {[round(rate, 1) for rate in rates]}")
    assert max(rates) < 5 and max(rates[1:]) < 1
    assert scene.observer.execute(look, [list(waiting)]).fetchall() == before
    for holder, call in enumerate(waiting.values(), 2):
        assert lock.release(holder - 1, token) is True
        token = call.get().token
