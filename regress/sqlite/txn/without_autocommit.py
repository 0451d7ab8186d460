"""The body of a test in test_python.py, for Python 3.12 or later: without_autocommit.py PATH FORM

A refused commit ends the transaction, although this mode expects one to be open always.
"""
import sqlite3
import sys

from fenced_file import EPOCH, FORMS, STALE, connect, steps, stored
from log_file import code_of


def error_of(call, *arguments):
    try:
        call(*arguments)
    except sqlite3.DatabaseError as error:
        return error
    raise AssertionError(f"{call} did not fail")


connection, append = connect(sys.argv[1], autocommit=False), FORMS[sys.argv[2]]
connection.execute("INSERT INTO work VALUES (1)")
assert code_of(error_of(append, connection, STALE, 1)) == "ZF001"
assert code_of(error_of(connection.commit)) == "ZF009"

assert not connection.in_transaction
assert "no transaction is active" in str(error_of(connection.rollback))

connection.execute("BEGIN")
connection.execute("INSERT INTO work VALUES (2)")
append(connection, EPOCH, 1)
connection.commit()
assert connection.in_transaction
assert (steps(connection), stored(connection)) == ([2], [1])
