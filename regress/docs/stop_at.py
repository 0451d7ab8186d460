"""Runs a program that uses psycopg, and stops it by SIGSTOP at one of its statements:

    stop_at.py before|after NUMBER TEXT PROGRAM ARGUMENT...

before, or right after, its statement NUMBER (from 1) that contains TEXT. So a test freezes a
program that knows nothing of tests, where it wants to, without a race. With before-send or
after-send, it watches what is given to libpq, because fencedb's own calls use no cursor.
"""
import itertools
import os
import runpy
import signal
import sys


def stop_at(when, number, text):
    os.environ["PSYCOPG_IMPL"] = "python"  # the methods of psycopg[binary] cannot be replaced
    import psycopg
    when, _, send = when.partition("-")
    kind, name, text = ((psycopg.pq.PGconn, "send_query_params", text.encode()) if send else
                        (psycopg.Cursor, "execute", text))
    execute = getattr(kind, name)
    numbers = itertools.count(1)  # which threads may share

    def watched(cursor, query, *arguments, **options):
        here = text in query and next(numbers) == number
        if here and when == "before":
            signal.raise_signal(signal.SIGSTOP)
        result = execute(cursor, query, *arguments, **options)
        if here and when == "after":
            signal.raise_signal(signal.SIGSTOP)
        return result

    setattr(kind, name, watched)


if __name__ == "__main__":
    stop_at(sys.argv[1], int(sys.argv[2]), sys.argv[3])
    sys.argv = sys.argv[4:]
    sys.path[0] = os.path.dirname(sys.argv[0])
    runpy.run_path(sys.argv[0], run_name="__main__")
