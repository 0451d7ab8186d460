"""How much is measured."""
import dataclasses


@dataclasses.dataclass(frozen=True)
class Scale:
    rounds: int
    seconds: float       # of one variant in one round
    long_rounds: int     # where a round cannot be short
    long_seconds: float  # of what is measured in one piece
    clients: tuple
    rows: int            # of a protected table; keys that one transaction asserts
    records: tuple
    entries: tuple       # of a key
    sqlite_rounds: int
    job_writes: int      # of the part `job`
    waiters: tuple       # of the part `rush`, in ascending order
    wait_seconds: float  # for which they all wait
    thorough: bool       # also the slow and the minor cases

    def split(self, parts):
        """The same time in more rounds."""
        return dataclasses.replace(self, rounds=self.rounds * parts, seconds=self.seconds / parts)


SCALES = {
    "full": Scale(rounds=15, seconds=0.1, long_rounds=6, long_seconds=6, clients=(1, 2, 8, 32), rows=100_000,
                  records=(1000, 10_000, 100_000, 1_000_000), entries=(10, 100, 1000, 10_000),
                  sqlite_rounds=15, job_writes=200, waiters=(20, 200), wait_seconds=3, thorough=True),
    "quick": Scale(rounds=5, seconds=0.05, long_rounds=3, long_seconds=1, clients=(1, 32), rows=100_000,
                   records=(1000, 10_000), entries=(10, 100), sqlite_rounds=5, job_writes=200,
                   waiters=(20, 200), wait_seconds=3, thorough=False),
    # Shows that it runs; its times mean nothing.
    "smoke": Scale(rounds=3, seconds=0.005, long_rounds=1, long_seconds=0.3, clients=(2,), rows=1000,
                   records=(100, 1000), entries=(10, 20), sqlite_rounds=1, job_writes=4,
                   waiters=(20,), wait_seconds=0.1, thorough=False)}
