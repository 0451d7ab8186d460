"""Many who want one key: everybody has his turn, and who waits costs the server nothing."""
import re
import time
from collections import Counter
from pathlib import Path

from pg.contender import Contenders, overlapping
from program import wait_for_count
from scene import Background, wait_until


def test_eight_contenders_share_a_hot_key(scene, lock, tmp_path):
    home = scene.server.dsn(options="-cfence.recall_grace=60s")  # a slow holder keeps its turn
    with Contenders(8, tmp_path, keys=[lock.key], homes={"local": home}) as contenders:
        wait_until(lambda: len({note.member for note in contenders.notes("had")}) == 8)
        all_there = time.monotonic()
        wait_for_count(lambda: len(contenders.notes("had", all_there)), 2000)
        tenures, codes = contenders.finish()
    assert codes == {}
    assert overlapping(tenures) == []
    tokens = [one.token for one in tenures]
    assert tokens == sorted(set(tokens))
    shares = Counter(one.holder for one in tenures if one.begin > all_there)
    fair = shares.total() / 8
    assert len(shares) == 8
    assert fair / 2 < min(shares.values()) and max(shares.values()) < fair * 2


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
