"""A cell on PostgreSQL, which also checks the session's locks."""
import contextlib
import re
import struct
from typing import NamedTuple

from matrix import calls
from matrix import pg_contexts
from matrix.calls import ALONE, BLOCK, PROBED, REPETITIONS, WARM_UP
from matrix.cell import Cell
from pgserver import USER
from program import wait_until
from synchronous import CANCELLED_WAIT
from wire import Wire, query

# What a call takes and must unlock before it returns: Fence's locks by objsubid (see
# pg_ext/lock/key_lock.h), and the server's by locktype.
SHORT_TERM_LOCKS = {"4fe6", "4fe7", "extend", "page", "tuple", "spectoken"}
# An error leaves its transaction aborted or doomed, so these may follow it.
CONSEQUENCES = {"25P02", "ZF009"}
# Autovacuum would empty the caches of a session whose memory is being measured.
SETTINGS = {"autovacuum": "off", "jit": "off", "search_path": "public, fence"}
SCHEMA = f"{calls.SCHEMA}; {pg_contexts.SCHEMA}"
PUBLIC = """SELECT proname FROM pg_proc WHERE pronamespace = 'fence'::regnamespace
            UNION SELECT relname FROM pg_class WHERE relnamespace = 'fence'::regnamespace"""


class Probe(NamedTuple):
    bytes: int
    locks: set


class Answers(NamedTuple):
    results: list
    errors: list  # (SQLSTATE, message)
    probes: list

    def add(self, severity, code, message):
        """An error or a notice."""
        assert severity != "WARNING" or re.match(CANCELLED_WAIT, message), f"WARNING: {message}"
        what, _, rest = message.partition(" ")
        if severity in ("ERROR", "FATAL"):
            self.errors.append((code, message))
        elif what == "error":
            self.errors.append((rest, message))
        elif what == "row":
            self.results.append(rest)
        elif what == "probe":
            used, *locks = rest.split()
            self.probes.append(Probe(int(used), set(locks)))


class Ended(AssertionError):
    def __init__(self, answers):
        super().__init__(f"the session ended: {answers.errors}")
        self.answers = answers


class Session(Wire):
    """Fails at a warning, and reads notices as answers. It connects again after close()."""

    def __init__(self, host, user=USER):
        self.host, self.user, self.socket = host, user, None

    def open(self):
        def attempt():  # the server may be recovering from a crash in the previous cell
            with contextlib.suppress(AssertionError, OSError):
                Wire.__init__(self, self.host, user=self.user)
                return True
        wait_until(attempt)

    def send(self, *messages):
        if not self.socket:
            self.open()
        super().send(*messages)

    def close(self):
        if self.socket:
            super().close()
        self.socket = None

    def leaves_no_lock(self):
        """Between transactions. Returns the bytes that the session uses."""
        [probe] = self.succeed("CALL probe()").probes
        assert not probe.locks, f"locks after the transaction: {probe.locks}"
        return probe.bytes

    def run(self, messages):
        self.send(*messages)
        answers, status = Answers([], [], []), b"I"
        for _ in range(sum(one[:1] in b"QS" for one in messages)):
            status = self.read_into(answers)
        if status == b"E":
            self.ask("ROLLBACK")
        return answers

    def read_into(self, answers):
        while True:
            kind, body = self.receive()
            if kind == "end":
                self.close()
                raise Ended(answers)
            if kind == "Z":
                return body
            if kind == "D" and len(body) > 2:
                is_null = struct.unpack_from("!i", body, 2)[0] < 0
                answers.results.append("NULL" if is_null else body[6:].decode())
            elif kind == "d":
                answers.results.append(body[:-1].decode())
            elif kind in "EN":
                fields = {field[:1]: field[1:] for field in body.decode().split("\0")}
                answers.add(fields["V"], fields["C"], fields["M"])

    def succeed(self, *statements):
        answers = self.run([query(one) for one in statements])
        assert not answers.errors, f"{statements[0]}: {answers.errors[0]}"
        return answers


class PgCell(Cell):
    warm_up, repetitions, noise_bytes = WARM_UP, REPETITIONS, 1000

    def __init__(self, call, context, *sessions):
        super().__init__(call, context, *sessions)
        if call.is_resend and context.writes:
            self.error = self.error or "ZF013"

    def is_allowed(self):
        return super().is_allowed() or self.context.in_routine and self.call.needs == BLOCK

    def ask(self, *statements):
        return self.helper.succeed(*statements).results

    def used_bytes(self):
        return self.session.leaves_no_lock()

    def check(self):
        call = self.call
        self.ask(*call.setup.split(";"), self.context.defines(call),
                 pg_contexts.sql_function(call) if call.is_write else "")
        if not call.beside:
            return self.repeat()
        other = Session(self.helper.host, self.helper.user)
        try:
            other.send(query(call.beside))
            wait_until(lambda: self.ask(pg_contexts.statement(call, 1)) == ["1"])
            self.repeat()
        finally:
            self.ask(f"SELECT pg_cancel_backend({other.pid})")
            other.close()

    def succeed(self, numbers):
        call = self.call
        self.prepare(numbers)
        results, errors, probes = self.session.run(self.context.messages(call, numbers))
        assert not errors, f"after {len(results)} results: {errors[0]}"
        self.check_results(numbers, results)
        for probe in probes:
            kinds = {lock.partition(":")[0] for lock in probe.locks}
            assert not kinds & SHORT_TERM_LOCKS, f"locks after the call: {probe.locks}"
        shared = self.context.scope != ALONE
        if numbers[0] == 1 or not (probes or shared):
            return 0
        early, late = probes
        keeps = self.context.keeps + (call.keeps if shared else 0)
        return late.bytes - early.bytes - (REPETITIONS - WARM_UP) * keeps

    def refuse(self, numbers):
        """Where calls share a transaction, it may be the second that is not alone in it. Nothing is
        stored, so the same two numbers serve every time."""
        tries = range(1, 2 if self.context.scope == ALONE else 3)
        if numbers[0] == 1:
            self.prepare(tries)
        messages = self.context.messages(self.call, tries)
        for _ in numbers:
            errors = self.session.run(messages).errors
            codes = [code for code, _ in errors]
            assert codes[:1] == [self.error] and set(codes) <= {self.error, *CONSEQUENCES}, \
                f"{errors or 'success'} instead of {self.error}"
        return 0


class BriefCell(PgCell):
    """Only warms up, so it does not see memory grow."""

    def repeat(self):
        if self.error:
            self.refuse([1])
        else:
            self.succeed(range(1, self.warm_up + 1))
        self.session.leaves_no_lock()


class NewSessionCell(PgCell):
    """In a routine that commits before its session has used Fence, a call must do what it does in
    any other. A call that took the routine for a commit in progress would hold more locks."""

    def locks_after(self, numbers):
        self.prepare(numbers)
        results, errors, probes = self.session.run(self.context.messages(self.call, numbers))
        assert not errors, errors[0]
        self.check_results(numbers, results)
        return [{lock for lock in probe.locks if ":" in lock} for probe in probes]

    def connect_again(self):
        self.session.close()
        self.session.succeed(f"SET {pg_contexts.COMMITS_FIRST} = on")

    def repeat(self):
        if self.error:
            self.connect_again()
            self.refuse([1])
            return
        early, late = PROBED
        self.locks_after(range(1, early))
        usual = self.locks_after([early])
        self.locks_after(range(early + 1, late))
        self.connect_again()
        locks = self.locks_after([late])
        assert usual and locks == usual, f"locks in a new session: {locks}, not {usual}"
        self.session.leaves_no_lock()


def failures(host, context, table, user=USER, helper=USER, cell=PgCell, caller=None):
    """Runs calls in a context, and returns a line for each cell that fails.

    caller: what makes the calls, if no client of that user does."""
    failed, sessions = [], [caller or Session(host, user), Session(host, helper)]
    for name, call in table.items():
        try:
            cell(call, context, *sessions).check()
        except (AssertionError, OSError) as error:
            failed.append(f"{name}: {error}")
            for session in sessions:
                session.close()
    for session in sessions:
        session.close()
    return "\n".join(failed)
