"""What a home of record locks had granted, and what is left of it later."""
from pg.locks import Lock, make_table, outcome

LEASE = 300_000  # ms: nobody waits for its end


def past_guards(table, sql):
    """For an operator who writes to one of Fence's own tables."""
    return (f"ALTER TABLE fence_internal.{table} DISABLE TRIGGER USER; {sql};"
            f"ALTER TABLE fence_internal.{table} ENABLE ALWAYS TRIGGER guard_rows;"
            f"ALTER TABLE fence_internal.{table} ENABLE ALWAYS TRIGGER guard_truncate")


class Before:
    """Given what a home has granted: key a to 1, who has written under it, and b, which was given back."""

    def __init__(self, database):
        self.database = database
        make_table(database)
        with database.connect() as session:
            a, b = (Lock(session, key) for key in "ab")
            first = a.grant(1, LEASE).token
            a.write(1, first, "before")
            self.token = a.renew(1, first, LEASE).token
            self.highest = b.grant(1, LEASE).token
            assert b.release(1, self.highest) is True
        assert first < self.token < self.highest


def check_forgotten(before, session, recovery=True):
    """Nobody had to do anything."""
    a, b = (Lock(session, key) for key in "ab")
    assert outcome(a.write, 1, before.token, "late") == "ZF008"
    assert outcome(a.renew, 1, before.token) == "ZF008"
    assert a.release(1, before.token) is False
    granted = a.grant(2)
    assert (granted.recovery, b.grant(2).recovery) == (recovery, recovery)
    assert granted.token > before.highest
    assert outcome(a.write, 1, before.token, "late") == "ZF008"
    assert a.value() == "before"
    a.write(2, granted.token, "after")
    assert a.renew(2, granted.token).token > granted.token
