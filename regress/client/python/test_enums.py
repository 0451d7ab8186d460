"""Members of enumerations as keys and namespaces."""
import enum

import pytest
from client.python.either import fencedb, leases

pytestmark = pytest.mark.parametrize("engine", ["sqlite"])


@pytest.mark.parametrize("base, value", [(str, "mail"), (int, 7)])
def test_a_member_with_two_texts_is_refused(session, base, value):
    member = enum.Enum("Job", {"MAIL": value}, type=base).MAIL
    calls = [lambda: session.acquire("app", member), lambda: session.leader("app", member),
             lambda: session.owning("app", member), lambda: fencedb.shard_of(member, 4)]
    if base is str:
        calls += [lambda: session.acquire(member, 1), lambda: session.join(member, 4),
                  lambda: session.locate(member, 4, 1),
                  lambda: session.acquire("app", 1).get(member)]
    for call in calls:
        with pytest.raises(TypeError, match=rf"'Job.MAIL' and '{value}'.*str\(member\)"):
            call()


def test_a_member_with_one_text_is_its_value(session, database):
    from django.db.models import TextChoices
    members = [enum.StrEnum("Job", {"A": "a"}).A, TextChoices("Job", {"B": "b"}).B,
               enum.IntEnum("Job", {"C": 3}).C]
    for member in members:
        session.acquire(members[0], member)
        with pytest.raises(fencedb.Contended):
            session.acquire("a", member.value, wait=0)
    assert sorted(leases(database)) == [("3",), ("a",), ("b",)]
