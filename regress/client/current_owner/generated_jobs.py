"""Cases for a job's verdict that are too many to write out, in the notation of cases.txt.

FENCE_JOB_SEEDS=100-199 plays other random jobs than those of the gate, and FENCE_JOB_FAILURES=20000
makes the jobs that catch many failures longer."""
import itertools
import os
import random
from dataclasses import dataclass

JOBS_FOR_EACH_SEED = 30
READ, NO_ROW = "read", "sql DELETE FROM note WHERE n < 0"
# The note 0 is stored before the first job.
ERRORS = {"22012": "sql SELECT 1 / 0", "23505": "write 0",
          "23502": "sql INSERT INTO note VALUES (NULL)", "42703": "sql UPDATE note SET gone = 1"}
OF_WRITES = "23502", "42703"


def indented(lines):
    return [f"  {line}" for line in lines]


def billing(bad):
    """Bills five customers, of whom one fails. The second and third starts must skip the job."""
    key, lines = f"billing-{bad}", []
    for customer in range(5):
        fails = customer == bad
        lines += ["transaction" + " => 22012" * fails, f"  write {10 * bad + customer}",
                  *[f"  {ERRORS['22012']}"] * fails]
    return [f"job {key}", *indented(lines), f"skipped {key}", f"skipped {key}"]


def many_failures(count):
    """The second job leaves its savepoints unreleased, as SQLAlchemy and Knex do."""
    return f"""\
job a
  write 0
  level {count // 2}
    transaction => 22012
      {ERRORS['22012']}
    transaction => failed
      write 1
      fail
job b
  transaction
    level {count}
      sql SAVEPOINT s
      {ERRORS['22012']} => 22012
      sql ROLLBACK TO s
done a
done b""".splitlines()


@dataclass
class Transaction:
    """What the manual's table needs to know of one. A savepoint's rollback erases its effects."""

    notes: tuple = ()
    tried_to_write: bool = False  # also by a statement that found no row
    statements: int = 0
    error: str = ""  # the SQLSTATE that has aborted it
    committed: bool = True
    has_failed_write: bool = False  # No savepoint erases this.

    def is_failed_write(self):
        if self.has_failed_write:
            return True
        if self.error:
            return not (self.error == "23505" and self.statements == 1)
        return self.tried_to_write and not self.committed


def is_done(transactions):
    """The model: the table under "When a job is done" in docs/reference/clients.md."""
    if any(one.committed and one.notes for one in transactions):
        return True
    failed = [at for at, one in enumerate(transactions) if one.is_failed_write()]
    # A write that finds no row makes up for no failure of a later transaction.
    return not failed or any(one.committed and one.tried_to_write
                             for one in transactions[failed[-1]:])


class RandomJobs:
    def __init__(self, seed):
        self.random, self.numbers = random.Random(seed), itertools.count(1)

    def statement(self, transaction):
        transaction.statements += 1
        line = self.random.choices([READ, NO_ROW, "write"], [4, 1, 3])[0]
        transaction.tried_to_write |= line != READ
        if line == "write":
            transaction.notes += (next(self.numbers),)
            return f"write {transaction.notes[-1]}"
        return line

    def error(self, transaction):
        transaction.statements += 1
        transaction.error, transaction.committed = self.random.choice(list(ERRORS)), False
        transaction.has_failed_write |= transaction.error in OF_WRITES
        return ERRORS[transaction.error]

    def block(self, transaction, depth):
        """A transaction, or at a greater depth a savepoint. The job catches its error."""
        before, lines = (transaction.notes, transaction.tried_to_write), []
        for _ in range(self.random.randrange(3)):
            is_savepoint = depth < 2 and self.random.random() < 0.3
            lines += (self.block(transaction, depth + 1) if is_savepoint
                      else [self.statement(transaction)])
        ending, raised = self.random.choice(["commit", "commit", "rollback", "error"]), ""
        if ending == "rollback":
            lines.append("fail")
            raised, transaction.committed = " => failed", False
        elif ending == "error":
            lines.append(self.error(transaction))
            raised = f" => {transaction.error}"
        if raised and depth:
            transaction.notes, transaction.tried_to_write = before
            transaction.error, transaction.committed = "", True
        return [f"transaction{raised}", *indented(lines)]

    def job(self, key):
        """Its lines, and the notes that it stores."""
        transactions, lines = [Transaction() for _ in range(self.random.randint(1, 4))], []
        for one in transactions:
            kind = self.random.choices(["statement", "error", "transaction"], [1, 1, 3])[0]
            lines += ([self.statement(one)] if kind == "statement" else
                      [f"{self.error(one)} => {one.error}"] if kind == "error" else
                      self.block(one, 0))
        raised, verdict = ("", "done") if is_done(transactions) else (" => not_done", "due")
        return ([f"job {key}{raised}", *indented(lines), f"{verdict} {key}"],
                [note for one in transactions if one.committed for note in one.notes])

    def lines(self):
        lines, notes = ["write 0"], [0]
        for number in range(JOBS_FOR_EACH_SEED):
            more_lines, more_notes = self.job(f"job-{number}")
            lines += more_lines
            notes += more_notes
        return [*lines, "stored " + " ".join(map(str, notes))]


def cases():
    first, _, last = os.environ.get("FENCE_JOB_SEEDS", "1-2").partition("-")
    billed = (10 * bad + one for bad in range(5) for one in range(5) if one != bad)
    found = {"a_job_bills_each_customer_once_wherever_the_bad_one_stands": [
        *(line for bad in range(5) for line in billing(bad)),
        "stored " + " ".join(map(str, billed))]}
    found["a_job_costs_no_more_after_many_failures"] = many_failures(
        int(os.environ.get("FENCE_JOB_FAILURES", 400)))
    for seed in range(int(first), int(last or first) + 1):
        found[f"random_jobs_end_as_the_manual_says_with_seed_{seed}"] = RandomJobs(seed).lines()
    return "\n".join(line for name, lines in found.items() for line in [name, *indented(lines)])
