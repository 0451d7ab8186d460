"""Tokens of record locks: which one counts, for whom, and that none is given twice."""
import itertools

import pytest
from pg.locks import outcome
from scene import wait_until

# Made of the live token.
FOREIGN = {
    "empty": lambda token: "",
    "a word": lambda token: "token",
    "too short": lambda token: token[:-1],
    "too long": lambda token: token + "0",
    "a space behind": lambda token: token + " ",
    "upper case": lambda token: token.upper().replace("0", "A", 1),
    "above all": lambda token: "-".join(["7fffffffffffffff"] * 3),
    "not a number of 63 bits": lambda token: "-".join(["ffffffffffffffff"] * 3),
    "zero": lambda token: "-".join(["0" * 16] * 3),
    "a megabyte": lambda token: token * 20_000,
    "not granted yet": lambda token: token[:34] + f"{int(token[34:], 16) + 1000:016x}",
    "of another life": lambda token: token[:17] + f"{int(token[17:33], 16) + 1:016x}" + token[33:],
    "of another membership": lambda token: f"{2:016x}" + token[16:],
}


@pytest.mark.parametrize("name", FOREIGN)
def test_token_that_is_not_the_live_one_does_nothing(scene, lock, name):  # M2, R68
    token = lock.grant(1).token
    wrong = FOREIGN[name](token)
    assert outcome(lock.renew, 1, wrong) == "ZF008"
    assert lock.release(1, wrong) is False
    own = scene.connect()
    own.execute("BEGIN; SAVEPOINT s")
    assert outcome(own.execute, lock.assert_sql(1, wrong)) == "ZF008"
    own.execute("ROLLBACK TO s")
    assert outcome(own.execute, lock.assert_sql(1, token)) == "ZF009"
    own.execute("ROLLBACK")
    assert lock.is_held_by(1, token)


def test_tokens_rise_whatever_becomes_of_the_row(lock):  # R45, pain 69
    """Nor does one come twice. Their order is that of texts, in SQL as well."""
    tokens = []
    for holder, gone in zip(itertools.cycle([1, 1, 2]), range(30)):
        granted = lock.grant(holder)
        tokens.append(granted.token)
        lock.write(holder, granted.token, "value")
        tokens.append(lock.renew(holder, granted.token).token)
        with lock.connection.transaction():
            lock.connection.execute(lock.assert_sql(holder, tokens[-1]))
            if gone % 2:
                lock.connection.execute("DELETE FROM account WHERE id = %s", [lock.key])
            assert lock.release(holder, tokens[-1]) is True
    assert tokens == sorted(set(tokens))
    assert lock.ask("SELECT array_agg(t ORDER BY t) FROM unnest(%s::text[]) AS t", tokens[::-1]) == tokens


def test_next_holder_is_told_who_did_not_release(scene, lock):  # R25, R64, pain 44
    """And the same one again hears what it was told first, however often it renews."""
    by = scene.connect()
    by.execute("SET fence.recall_grace = 0; SET fence.lease_skew = 0")
    token = lock.grant(1).token
    for _ in range(3):
        assert lock.grant(1).recovery is False
        assert lock.renew(1, token).recovery is False
    assert lock.grant(2, lease_ms=100, wait_ms=10_000, by=by).recovery is True  # revoked
    wait_until(lambda: lock.holder() is None)
    granted = lock.grant(3, by=by)
    assert granted.recovery is True  # lapsed
    assert lock.grant(3).recovery is True  # the first answer may have been lost
    assert lock.release(3, lock.holder()[1]) is True
    assert lock.grant(4).recovery is False
