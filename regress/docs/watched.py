"""Runs a program that uses sqlite3, and has a hand in its statements:

    watched.py PROGRAM ARGUMENT...

WATCH, in the environment, says how, in JSON:

    stop     [WHEN, NUMBER, TEXT]: stops by SIGSTOP before, or right after, statement NUMBER
             (from 1) that contains TEXT
    skip     texts: a statement that contains one of them is left out
    swallow  texts: an error of such a statement is said and forgotten
    plain    true: BEGIN IMMEDIATE becomes BEGIN

So a test freezes a program that knows nothing of tests, where it wants to, without a race, and
makes it careless. watched.js does the same for Node.
"""
import json
import os
import runpy
import signal
import sqlite3
import sys

WATCH = json.loads(os.environ["WATCH"])


def contains(sql, texts):
    return any(text in sql for text in texts)


class Watched(sqlite3.Connection):
    seen = 0

    def execute(self, sql, *values):
        return self.watch(sql, lambda: super(Watched, self).execute(sql, *values))

    def executemany(self, sql, *values):
        return self.watch(sql, lambda: super(Watched, self).executemany(sql, *values))

    def watch(self, sql, call):
        when, number, text = WATCH.get("stop", [None, 0, None])
        self.seen += text is not None and text in sql
        here = text is not None and text in sql and self.seen == number
        if here and when == "before":
            os.kill(os.getpid(), signal.SIGSTOP)
        result = self.careless(sql, call)
        if here and when == "after":
            os.kill(os.getpid(), signal.SIGSTOP)
        return result

    def careless(self, sql, call):
        nothing = "SELECT 1 WHERE false"
        if contains(sql, WATCH.get("skip", [])):
            return super().execute(nothing)
        try:
            if WATCH.get("plain") and sql == "BEGIN IMMEDIATE":
                return super().execute("BEGIN")
            return call()
        except sqlite3.Error as error:
            if not contains(sql, WATCH.get("swallow", [])):
                raise
            print("swallowed", str(error)[:5], flush=True)
            return super().execute(nothing)


def main():
    connect = sqlite3.connect
    sqlite3.connect = lambda *arguments, **options: connect(*arguments, factory=Watched, **options)
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
