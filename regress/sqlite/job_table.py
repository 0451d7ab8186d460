"""A protected table with listed columns and open inserts, and one row of the key ('n', 'k')."""
import sqlite3

import pytest

PROTECT = """SELECT fence_protect('job', 'n', '["id"]')"""
COLUMNS = """SELECT fence_protect_columns('job', '["state", "v", "parent"]', 'anyone')"""
WARN = "SELECT fence_protect_mode('job', 'warn')"
JOB = """(id TEXT NOT NULL UNIQUE, state TEXT COLLATE NOCASE NOT NULL DEFAULT 'new', v,
          parent REFERENCES parent ON UPDATE CASCADE ON DELETE SET NULL, email UNIQUE, note)"""
SET_UP = f"""
PRAGMA synchronous = OFF; PRAGMA foreign_keys = ON;
CREATE TABLE parent(id INTEGER PRIMARY KEY);
CREATE TABLE job{JOB};
INSERT INTO parent VALUES (1);
INSERT INTO job VALUES ('k', 'running', 1, 1, 'k@', NULL);
{PROTECT}; {COLUMNS};
"""


def refused(db, sql, code="ZF005"):
    with pytest.raises(sqlite3.Error, match=f"^{code}"):
        db.execute(sql)


def rows(db, sql="SELECT rowid, * FROM job"):
    return db.execute(sql).fetchall()


def findings(db):
    return rows(db, "SELECT problem, repair FROM fence_doctor WHERE object LIKE '%job'"
                    " AND severity <> 'info'")
