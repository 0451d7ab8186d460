"""idle_process.py URL ROLE: a leader, waiter or member with no work, until its input ends."""
import os
import signal
import sys
import threading
from functools import partial

import fencedb
import psycopg


def stop_with_input() -> None:
    sys.stdin.read()
    os.kill(os.getpid(), signal.SIGTERM)


def main(url: str, role: str) -> None:
    connect = partial(psycopg.connect, url)
    threading.Thread(target=stop_with_input, daemon=True).start()
    print("ready", flush=True)
    if role == "member":
        with fencedb.Session[object](connect) as session:
            session.join("trips", 16, warmup=0).wait()
    else:  # another process owns the key `waiter`
        fencedb.lead(connect, "trips", role, lambda owner: owner.wait_for_loss())


if __name__ == "__main__":
    main(*sys.argv[1:])
