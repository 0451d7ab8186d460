"""The faults of the part `recovery`. Times are for a lease of 30 s, and shrink with the lease."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import dataclasses
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from recovery_site import Site, sleep_until
from recovery_teams import Result, Team

Strike = Callable[[Site, list[Team]], list[Result]]
RESUMED = {"leader": 5, "fleet": 8}


@dataclasses.dataclass(frozen=True)
class Fault:
    title: str
    strike: Strike
    targets: dict[str, int | None]  # the kinds of Fence's contestants, with their seconds
    peers: bool = False
    standbys: int = 0
    prepare: Callable[[Site], None] = lambda site: None
    editions: tuple[str, ...] = ("extension", "sql")
    members: int = 2
    shards: int = 4


def side_by_side(measure: Callable[[Team], Result], teams: list[Team]) -> list[Result]:
    with ThreadPoolExecutor(len(teams)) as pool:
        return list(pool.map(measure, teams))


def of_owner(number: int | None = None, pause: str = "") -> Strike:
    """Pauses the owner's work, sends it a signal, or both. Counts from then."""
    def measure(team: Team) -> Result:
        shards, term = team.choose_victim()
        # Just after a renewal, which is the worst moment and the same for every contestant.
        third = team.site.lease / 3
        sleep_until(term + third * ((time.time() - term) // third + 1) + 0.5)
        if pause:
            paused = team.pause(pause)
            shards = shards if number else [paused]
        since = time.time()
        if number:
            team.victim.process.send_signal(number)
        seconds = team.recovery(since, shards)
        if pause:
            team.resume()
        return team.result(since, seconds)
    return lambda site, teams: side_by_side(measure, teams)


def of_server(outage: Callable[[Site, list[Team]], float]) -> Strike:
    """Counts from the time that `outage` returns."""
    def strike(site: Site, teams: list[Team]) -> list[Result]:
        since = outage(site, teams)
        return side_by_side(lambda team: team.result(since, team.recovery(since)), teams)
    return strike


def restart(site: Site, _: list[Team]) -> float:
    return float(site.outage(site.lease / 10, "fast", promote=False))


def switchover(site: Site, _: list[Team]) -> float:
    return float(site.outage(site.lease / 10, "fast", promote=True))


def crash(site: Site, leases: float = 1 / 3) -> float:
    site.nodes[1].catch_up()
    return float(site.outage(site.lease * leases, "immediate", promote=True))


def failover(site: Site, _: list[Team]) -> float:
    """The standby misses the last second of commits."""
    site.nodes[1].catch_up()
    site.configure(site.nodes[1:], "primary_conninfo", "")
    sleep_until(time.time() + 1)
    return float(site.outage(site.lease / 3, "immediate", promote=True))


def silent_failover(site: Site, _: list[Team]) -> float:
    site.nodes[1].catch_up()
    site.proxy.ask("silence")
    return float(site.outage(site.lease / 3, "immediate", promote=True))


def second_promotion(site: Site, teams: list[Team]) -> float:
    since = switchover(site, teams)
    for team in teams:
        team.recovery(since)
    return crash(site)


def long_outage(site: Site, _: list[Team]) -> float:
    return crash(site, 5 / 6)


def unnamed_standby(site: Site, _: list[Team]) -> float:
    site.configure(site.nodes[1:], "synchronous_standby_names", "")
    sleep_until(crash(site) + site.lease / 2)
    since = time.time()
    site.configure(site.nodes, "synchronous_standby_names", "*")
    return since


def both(seconds: int | None) -> dict[str, int | None]:
    return dict.fromkeys(RESUMED, seconds)


def resumed(after: int = 0, **more: int) -> dict[str, int | None]:
    """after: a wait that the fault imposes, for the next renewal or for failover_wait."""
    return {**{kind: after + seconds for kind, seconds in RESUMED.items()}, **more}


FAULTS = {
    "term": Fault("SIGTERM", of_owner(signal.SIGTERM), both(None), peers=True),
    "kill": Fault("kill -9", of_owner(signal.SIGKILL), both(None), peers=True),
    "freeze": Fault("freeze between transactions", of_owner(signal.SIGSTOP, "between"), both(None),
                    peers=True),
    "freeze_inside": Fault("freeze inside a transaction", of_owner(signal.SIGSTOP, "inside"),
                           both(None), peers=True),
    "hang": Fault("hung work", of_owner(pause="between"), both(60), peers=True),
    "restart": Fault("restart of 3 s", of_server(restart), resumed(), peers=True,
                     members=3, shards=12),
    "switchover": Fault("switchover of 3 s", of_server(switchover), resumed(quiet=15), peers=True,
                        standbys=1),
    "failover": Fault("failover of 10 s", of_server(failover), resumed(quiet=15),
                      peers=True, standbys=1),
    "silent": Fault("failover of 10 s, silent connections", of_server(silent_failover),
                    resumed(10, quiet=15), standbys=1, prepare=Site.add_proxy),
    "second": Fault("failover of 10 s after a switchover", of_server(second_promotion), resumed(),
                    standbys=2),
    "long": Fault("failover of 25 s", of_server(long_outage), resumed(60), standbys=1),
    "no_wait": Fault("failover of 25 s, `failover_wait` 0", of_server(long_outage), resumed(),
                     standbys=1, prepare=lambda site: site.set_failover_wait(0)),
    "quorum": Fault("failover of 25 s, `quorum`", of_server(long_outage), resumed(), standbys=2,
                    prepare=Site.set_quorum, editions=("extension",)),
    "unnamed": Fault("`quorum`, no standby named for 15 s", of_server(unnamed_standby), resumed(),
                     standbys=2, prepare=Site.set_quorum, editions=("extension",))}
