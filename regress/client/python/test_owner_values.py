"""What the scenes of put, get and trim cannot express."""
import contextlib

import pytest
from client.python.either import do, everywhere, in_loop, inside, tick


@everywhere
@in_loop
async def test_values_are_exact_and_bad_arguments_spoil_no_transaction(own, monkeypatch):
    monkeypatch.setenv("PGOPTIONS", "-c bytea_output=escape -c search_path=")
    async with own() as owner:
        async with inside(owner.transaction()):
            await do(owner.put("'?%s", bytearray(range(256)) * 4096))
            for call, arguments, error, name in (
                    (owner.put, ("v", None), TypeError, "value"),
                    (owner.put, ("v", 5), TypeError, "value"),
                    (owner.put, ("", "x"), ValueError, "name"),
                    (owner.get, (b"v",), TypeError, "name"),
                    (owner.get, ("\ud800",), ValueError, "name"),
                    (owner.trim, (True,), TypeError, "through_idx"),
                    (owner.trim, (1.0,), TypeError, "through_idx"),
                    (owner.trim, (2**63,), ValueError, "through_idx")):
                with pytest.raises(error, match=f"^{name} must"):
                    await do(call(*arguments))
        assert await do(owner.get("'?%s")) == bytes(range(256)) * 4096


@everywhere
@in_loop
async def test_a_trim_in_a_transaction_leaves_the_end_of_the_log_known(own):
    async with own() as owner:
        await do(owner.append("a"))
        for fails in True, False:
            with contextlib.suppress(KeyError):
                async with inside(owner.transaction()):
                    assert await do(owner.trim(await do(owner.append("b")))) == 2
                    if fails:
                        raise KeyError
        assert [await do(owner.append("c")), await do(owner.trim(9))] == [3, 1]


@everywhere
@in_loop
async def test_a_job_that_keeps_a_value_is_done(open_session, database):
    async with open_session() as session, inside(session.once("bank", 7, 5)) as owner:
        await do(owner.put("cursor", "9"))
        assert [await do(owner.get("cursor")), await do(owner.trim(0))] == [b"9", 0]
    assert tick(database) == 5
