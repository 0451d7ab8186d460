"""Compares the notes of the workers of stress_workloads.py with what the database holds.

A note is a list: its event, and then the fields that EVENTS names."""
from collections import Counter, defaultdict, namedtuple
from dataclasses import dataclass

EVENTS = {name: namedtuple(name, fields) for name, fields in {
    # A claim has committed and returned `tail`. `keeps`: nothing is ever removed from this key.
    "claimed": "key epoch tail keeps",
    # Writer.older() for a committed claim, read inside its transaction or after it.
    "saw": "key epoch payloads inside",
    # These writes were acknowledged and must stay. Each is named by its number.
    "stored": "key epoch numbers",
    # An append got ZF013.
    "taken": "key epoch idx",
    # A trim or delete committed between these two times.
    "trimmed": "key through begin end",
    # An append began at `begin` and was acknowledged, but its entry was missing at `end`.
    "gone": "key idx begin end",
    # An owner beside a sweep tried to write. `standing` is SWEPT, or why its key must stay.
    "wrote": "key epoch standing accepted",
    # A session's transaction. Its last statement that succeeded began at `alive`. It cannot have
    # been idle for longer than `idle` at a time. `terminated`: the server closed the connection.
    "transaction": "pid alive end idle terminated acts",
    # The server's log says that Fence terminated this process.
    "logged": "pid",
    "ready": "",
    # These two are only counted.
    "did": "what",
    "failed": "code",
    "unexpected": "code message",
}.items()}
Row = namedtuple("Row", "key epoch kind name payload")
# What a transaction did to a key, from before the call until it was undone or the transaction
# ended. `what` is "asserted", "took" (acquire, campaign or depose), "chose" (a claim at a chosen
# epoch), "renewed", "evicted" (fence_evict) or "wrote without an epoch".
Act = namedtuple("Act", "what key epoch begin end protected_until")

SWEPT = "swept"
EVICT_AFTER = 0.1  # seconds; the least that fence.evict_after can be
# Fence checks a session and then signals it. A busy machine can put this much between the two, in
# which the victim goes on.
SIGNAL_DELAY = 2


def payload(epoch, number):
    """Tells a write from all others of its key."""
    return f"{epoch}:{number}".encode()


@dataclass
class Report:
    counts: Counter   # of claims, writes, what else the workers did, faults, errors and evictions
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


def check_sweeps(notes, rows):
    for write in notes["wrote"]:
        if write.accepted == (write.standing == SWEPT):
            yield "late write" if write.accepted else "swept in use", write


def reasons_to_terminate(transaction, act, others, alive):
    """Yields what the manual allows. `others`: the acts of other sessions on the same key. `alive`:
    a time at which the session had not been signalled yet."""
    meanwhile = [one for one in others if one.begin < act.end and one.end > act.begin]
    lasts = act.end + SIGNAL_DELAY > alive
    is_claim = act.what in ("took", "chose")
    if is_claim and lasts and any(one.what == "chose" for one in meanwhile):
        yield "an open claim beside one at a chosen epoch"  # it may be blocked instead of idle
    if transaction.idle < EVICT_AFTER:
        return
    if act.what == "asserted":  # ROLLBACK TO does not end a watch
        if any(one.what in ("took", "chose") for one in meanwhile):
            yield "an earlier owner"
        if any(one.what == "evicted" and one.epoch == act.epoch for one in meanwhile):
            yield "the owner's session under fence_evict"
    elif lasts and is_claim and act.protected_until < act.end:
        yield "an open claim past its protection"
    elif lasts and act.what == "renewed":
        yield "an idle renewer"
    elif lasts and act.what == "wrote without an epoch":
        yield "a write without an epoch"


def explain_terminations(notes):
    """Yields the last transaction of each terminated session, and the reasons that allow it."""
    sessions, by_key = defaultdict(list), defaultdict(list)
    for transaction in sorted(notes["transaction"], key=lambda one: one.end):
        acts = [Act(*act) for act in transaction.acts]
        sessions[transaction.pid].append(transaction._replace(acts=acts))
        for act in acts:
            by_key[act.key].append((transaction.pid, act))
    # The other workloads note no transactions.
    logged = {pid for pid, in notes["logged"]} if sessions else set()
    yield from ((pid, set()) for pid in logged - set(sessions))
    for pid, history in sessions.items():
        # The extension may log late, and a session that runs nothing more does not notice.
        for last in [one for one in history if one.terminated] or history[-1:] * (pid in logged):
            recent = [one for one in history if last.alive - SIGNAL_DELAY < one.end <= last.end]
            reasons = set()
            for transaction, act in ((one, act) for one in recent for act in one.acts):
                others = [theirs for other, theirs in by_key[act.key] if other != pid]
                reasons.update(reasons_to_terminate(transaction, act, others, last.alive))
            yield last, reasons


def check_terminations(notes, rows):
    yield from (("innocent session terminated", victim)
                for victim, reasons in explain_terminations(notes) if not reasons)


def check(lines, rows, damage):
    """lines: the notes, each worker's in order. rows: of WRITTEN. damage: from fence_verify."""
    notes, rows = {event: [] for event in EVENTS}, [Row(*row) for row in rows]
    for event, *facts in lines:
        notes[event].append(EVENTS[event](*facts))
    violations = {"damage": damage[:3]} if damage else {}
    for rule in (check_claims, check_acknowledged, check_uniqueness, check_errors,
                 check_sweeps, check_terminations):
        for kind, case in rule(notes, rows):
            violations[kind] = [*violations.get(kind, []), case][:3]
    counts = Counter(what for what, in notes["did"] + notes["failed"])
    counts.update(reason for _, reasons in explain_terminations(notes) for reason in reasons)
    counts.update(write.standing for write in notes["wrote"])
    counts.update(logged=len(notes["logged"]), claims=len(notes["claimed"]),
                  stored=sum(len(stored.numbers) for stored in notes["stored"]))
    return Report(counts, violations)
