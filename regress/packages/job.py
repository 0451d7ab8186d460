"""Owns a key and appends NAME: job.py ENGINE FILE NAME. After a line of input it appends again."""
import sqlite3
import sys

import fencedb
import psycopg

engine, file, name = sys.argv[1:]


def connect():
    if engine == "postgresql":
        return psycopg.connect("")
    if engine == "sql":
        db = psycopg.connect("")
        db.execute(fencedb.sql_edition())
        return db
    db = sqlite3.connect(file)
    fencedb.load(db)
    db.execute("SELECT fence_install()").fetchall()
    return db


try:
    with fencedb.Owner(connect, "jobs", "one", lease=1) as owner:
        owner.append(name)
        print("log:", *(entry.payload.decode() for entry in owner.read()), flush=True)
        input()
        owner.append(name)
        print("log:", *(entry.payload.decode() for entry in owner.read()))
except fencedb.Refused:
    print("refused")
