"""Compares the notes of the workers of stress_driver.py with what the database holds.

A note is a list: its event, and then the fields that EVENTS names."""
from collections import Counter, defaultdict, namedtuple
from dataclasses import dataclass

EVENTS = {name: namedtuple(name, fields) for name, fields in {
    # A claim has committed and returned `tail`. `keeps`: nothing is ever removed from this key.
    "claimed": "key epoch tail keeps",
    # Session.older() for a committed claim, read inside its transaction or after it.
    "saw": "key epoch payloads inside",
    # These writes were acknowledged and must stay. Each is named by its number.
    "stored": "key epoch numbers",
    # An append got ZF013.
    "taken": "key epoch idx",
    # A trim or delete committed between these two times.
    "trimmed": "key through begin end",
    # An append began at `begin` and was acknowledged, but its entry was missing at `end`.
    "gone": "key idx begin end",
    # These two are only counted.
    "did": "what",
    "failed": "code",
    "unexpected": "code message",
}.items()}
Row = namedtuple("Row", "key epoch kind name payload")


def payload(epoch, number):
    """Tells a write from all others of its key."""
    return f"{epoch}:{number}".encode()


@dataclass
class Report:
    counts: Counter   # of claims, stored writes, what else the workers did, faults and error codes
    violations: dict  # for each kind, the first cases


def check_claims(notes, rows):
    """Once a claim has committed, what earlier owners have left never grows."""
    by_key, reads = defaultdict(list), defaultdict(list)
    for row in rows:
        by_key[row.key].append(row)
    for read in notes["saw"]:
        reads[read.key, read.epoch].append(read)
    for claim in notes["claimed"]:
        older = [row for row in by_key[claim.key] if row.epoch < claim.epoch]
        final = {row.payload.decode() for row in older}
        seen = [set(read.payloads.split()) for read in reads[claim.key, claim.epoch]]
        for read, earlier, later in zip(reads[claim.key, claim.epoch], seen, [*seen[1:], final]):
            if added := later - earlier:
                yield "stale read" if read.inside else "late write", (claim, min(added))
            if claim.keeps and (removed := earlier - later):
                yield "lost write", (claim, min(removed))
        tail = max((int(row.name) for row in older if row.kind == "entry"), default=None)
        if claim.keeps and claim.tail != tail:
            yield "wrong tail", (claim, tail)


def check_acknowledged(notes, rows):
    present = {(row.key, row.epoch, row.name, row.payload) for row in rows}
    for key, epoch, numbers in notes["stored"]:
        for number in numbers:
            if (key, epoch, str(number), payload(epoch, number)) not in present:
                yield "lost write", (key, epoch, number)
    for gone in notes["gone"]:
        if not any(trim.key == gone.key and trim.through >= gone.idx and trim.begin < gone.end
                   and trim.end > gone.begin for trim in notes["trimmed"]):
            yield "append below a trim", gone


def check_uniqueness(notes, rows):
    places = Counter((row.key, row.kind, row.name) for row in rows)
    yield from (("duplicate", place) for place, count in places.items() if count > 1)
    epochs = Counter((claim.key, claim.epoch) for claim in notes["claimed"])
    yield from (("two owners", epoch) for epoch, count in epochs.items() if count > 1)


def check_errors(notes, rows):
    """A writer that meets its successor's entry must learn that it is superseded."""
    epochs = {(row.key, int(row.name)): row.epoch for row in rows if row.kind == "entry"}
    for taken in notes["taken"]:
        if epochs.get((taken.key, taken.idx), taken.epoch) > taken.epoch:
            yield "wrong refusal", taken
    yield from ((f"unexpected {error.code}", error.message) for error in notes["unexpected"])


def check(lines, rows, damage):
    """lines: the notes, each worker's in order. rows: of WRITTEN. damage: from fence_verify."""
    notes, rows = {event: [] for event in EVENTS}, [Row(*row) for row in rows]
    for event, *facts in lines:
        notes[event].append(EVENTS[event](*facts))
    violations = {"damage": damage[:3]} if damage else {}
    for rule in (check_claims, check_acknowledged, check_uniqueness, check_errors):
        for kind, case in rule(notes, rows):
            violations[kind] = [*violations.get(kind, []), case][:3]
    counts = Counter(what for what, in notes["did"] + notes["failed"])
    counts.update(claims=len(notes["claimed"]),
                  stored=sum(len(stored.numbers) for stored in notes["stored"]))
    return Report(counts, violations)
