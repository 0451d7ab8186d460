"""A fleet of executors on shards: whoever was frozen until its shards had moved changes nothing,
and serves again. A process each, a real SIGSTOP; with the checks compiled out it goes wrong."""
import pytest
import shard_fleet
import variant

# What keeps a stale owner of a key from writing, and one of a shard from claiming.
CHECKS = dict.fromkeys(("sqlite", "postgresql"), variant.OWNERSHIP_CHECK)


@pytest.fixture(name="fleet")
def make_fleet(make_place, tmp_path):
    """Starts a fleet; it is ended with the test."""
    fleets = []

    def make(without=None):
        fleets.append(shard_fleet.Fleet(tmp_path, make_place(without)))
        return fleets[-1]

    yield make
    for fleet in fleets:
        fleet.close()


def test_work_in_flight_is_finished_exactly_once_and_all_serve_again(fleet):
    fleet = fleet()
    fleet.run_until_thawed()
    fleet.serve_again()

    assert fleet.wrong_units(shard_fleet.LAST) == []
    assert fleet.late_statuses == {}
    assert fleet.new_keys() == []
    assert fleet.late_codes() == {(word, "ZF001"): 6 for word in ("append", "put", "claim")}
    # Each shard of a frozen one has moved, to a higher epoch; those of the fourth have not.
    assert fleet.after == {shard: (epoch if address == "worker-3" else fleet.after[shard][0],
                                   "worker-3")
                           for shard, (epoch, address) in fleet.before.items()}
    assert all(fleet.after[shard][0] > epoch for shard, (epoch, address) in fleet.before.items()
               if address != "worker-3")
    # All four have served once more, in the end.
    last = [by for units in fleet.finished().values() for by in units[shard_fleet.LAST]]
    assert sorted(last) == [0, 0, 1, 1, 2, 2, 3, 3]


def test_without_the_checks_units_are_finished_twice_and_new_keys_are_taken(fleet):
    fleet = fleet(CHECKS)
    fleet.run_until_thawed()

    in_flight = [len(by) for _, unit, by in fleet.wrong_units(shard_fleet.SECOND)
                 if unit == shard_fleet.IN_FLIGHT]
    assert in_flight == [2] * 6
    assert fleet.late_codes() == {(word, "None"): 6 for word in ("append", "put", "claim")}
    assert len(fleet.new_keys()) == 6
