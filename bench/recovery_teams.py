"""A contestant of the part `recovery`: its processes, its tables, and the oracle.

The oracle reads only what the programs wrote and PostgreSQL's commit timestamps."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import dataclasses
import re
import time
from collections import Counter
from collections.abc import Iterable
from typing import Any

from recovery_site import Site, holds_by, require, sleep_until

BOUND = 3  # leases, after which the result is "never"

# A write also updates its shard's row, so a successor needs the lock that a frozen owner holds.
TABLES = """
    CREATE TABLE {name}_writes(shard int NOT NULL, term float8, label text);
    CREATE TABLE {name}_state(shard int PRIMARY KEY, writes int);
    CREATE TABLE {name}_lease AS SELECT 0::bigint AS token, '-infinity'::timestamptz AS until;
    INSERT INTO {name}_state SELECT generate_series(0, {shards} - 1), 0;
    CREATE FUNCTION {name}(int, float8, text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
      UPDATE {name}_state SET writes = writes + 1 WHERE shard = $1;
      INSERT INTO {name}_writes VALUES ($1, $2, $3);
    END $$;
    CREATE VIEW {name}_commits AS
      SELECT *, extract(epoch FROM pg_xact_commit_timestamp(xmin))::float8 AS committed
      FROM {name}_writes;"""
PROTECT = """
    SELECT fence.fence_protect('{name}_writes', '{name}', '["shard"]');
    SELECT fence.fence_protect('{name}_state', '{name}', '["shard"]');"""
# A write is stale if it committed after a write of a later term to the same shard.
STALE = """
    SELECT count(*) FROM (
      SELECT term < max(term) OVER (PARTITION BY shard ORDER BY committed) AS stale FROM {}) AS w
    WHERE stale"""


@dataclasses.dataclass(frozen=True)
class Contestant:
    kind: str          # leader, quiet, fleet, or a peer
    client: str = ""   # these two only for Fence
    edition: str = ""

    @property
    def name(self) -> str:
        return "_".join(filter(None, (self.kind, self.client, self.edition)))


@dataclasses.dataclass(frozen=True)
class Result:
    seconds: float | None  # None: never
    stale: int
    exits: int  # of processes that the fault was not aimed at
    moved: int  # shards that another process wrote to afterwards


class Team:
    def __init__(self, site: Site, contestant: Contestant, members: int, shards: int) -> None:
        self.site, self.contestant = site, contestant
        self.members, self.shards = (members, shards) if contestant.kind == "fleet" else (2, 1)
        self.programs: dict[str, Any] = {}
        self.victim: Any = None
        self.owners: dict[int, str] = {}  # before the fault
        self.commits = f"{contestant.name}_commits"
        script = TABLES + PROTECT if contestant.edition else TABLES
        site.create(contestant.edition, script.format(name=contestant.name, shards=self.shards))

    def start(self, command: list[object], variables: dict[str, str]) -> None:
        one = self.contestant
        for label in "abc"[:self.members]:
            program = self.programs[label] = self.site.run(
                [*command, one.name, one.kind, label, self.site.lease, self.shards],
                variables | self.site.variables(one.edition))
            if program.answer() != "ready":
                raise RuntimeError(f"{one.name} did not start: {program.said()}")

    def rows(self, sql: str, *values: object) -> list[Any]:
        return list(self.site.sql(self.contestant.edition, sql.format(self.commits), *values))

    def settle(self) -> None:
        """Waits until every shard was written to, and a fleet's members have equal shares."""
        def is_settled() -> bool:
            self.owners = dict(self.rows(
                "SELECT DISTINCT ON (shard) shard, label FROM {} ORDER BY shard, committed DESC"))
            shares = Counter(self.owners.values()).values()
            return sum(shares) == self.shards and max(shares) - 1 < self.shards / self.members
        require(f"{self.contestant.name} to settle", is_settled, pace=1)

    def choose_victim(self) -> tuple[list[int], float]:
        """The owner of shard 0. Returns its shards, and when it took that one."""
        self.victim = self.programs[self.owners[0]]
        return ([shard for shard, label in self.owners.items() if label == self.owners[0]],
                self.rows("SELECT max(term) FROM {} WHERE shard = 0")[0][0])

    def pause(self, place: str) -> int:
        """Returns the shard whose work has paused."""
        def paused() -> list[str]:
            return re.findall(r"^paused (\d+)\n", self.victim.said(), re.M)
        self.victim.order(place)
        require(f"{self.contestant.name} to pause", paused)
        return int(paused()[0])

    def resume(self) -> None:
        """Returns when the paused turn has tried its write."""
        if self.victim.process.poll() is None:
            self.victim.order("go")
            self.victim.thaw()
        require(f"{self.contestant.name} to resume", lambda: (
            "resumed\n" in self.victim.said() or self.victim.process.poll() is not None))

    def recovery(self, since: float, shards: Iterable[int] = ()) -> float | None:
        """Waits for a commit on every shard, or for one of a new term on each of these.
        Returns the seconds until the last of them."""
        wanted, bound = list(shards or range(self.shards)), since + BOUND * self.site.lease

        def firsts() -> list[float]:
            return [first for first, in self.rows(
                "SELECT min(committed) FROM {} WHERE shard = ANY(%s) AND term > %s"
                " AND committed BETWEEN %s AND %s GROUP BY shard",
                wanted, since if shards else 0.0, since, bound)]
        recovered = holds_by(bound, lambda: len(firsts()) == len(wanted))
        return max(firsts()) - since if recovered else None

    def result(self, since: float, seconds: float | None) -> Result:
        """After a while, in which late writes and needless moves would show."""
        sleep_until(time.time() + self.site.lease / 6)
        writers = self.rows("SELECT DISTINCT shard, label FROM {} WHERE committed > %s", since)
        return Result(seconds, self.rows(STALE)[0][0],
                      sum(program.process.poll() is not None
                          for program in self.programs.values() if program is not self.victim),
                      len({shard for shard, label in writers if label != self.owners[shard]}))
