"""Runs one call in one context, and checks its results, locks and memory."""
import re
import struct
from typing import NamedTuple

import contexts
from calls import ALONE, REPETITIONS, WARM_UP
from scene import wait_until
from wire import Wire, query

# What a call takes and must unlock before it returns: Fence's locks by objsubid (see
# pg_ext/lock/key_lock.h), and the server's by locktype.
SHORT_TERM_LOCKS = {"4fe6", "4fe7", "extend", "page", "tuple", "spectoken"}
# An error leaves its transaction aborted or doomed, so these may follow it.
CONSEQUENCES = {"25P02", "ZF009"}
# The smallest allocation in each repetition would come to 1,500 bytes.
NOISE_BYTES = 1000
ROUNDS = 4


class Probe(NamedTuple):
    bytes: int
    locks: set


class Answers(NamedTuple):
    results: list
    errors: list  # (SQLSTATE, message)
    probes: list


class Session(Wire):
    """Fails at a warning, and reads notices as answers."""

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
            assert kind != "end", f"the session ended: {answers.errors}"
            if kind == "Z":
                return body
            if kind == "D" and len(body) > 2:
                is_null = struct.unpack_from("!i", body, 2)[0] < 0
                answers.results.append("NULL" if is_null else body[6:].decode())
            elif kind == "d":
                answers.results.append(body[:-1].decode())
            elif kind in "EN":
                fields = {field[:1]: field[1:] for field in body.decode().split("\0")}
                assert fields["V"] != "WARNING", f"WARNING: {fields['M']}"
                what, _, rest = fields["M"].partition(" ")
                if kind == "E" or what == "error":
                    answers.errors.append((fields["C"] if kind == "E" else rest, fields["M"]))
                elif what == "row":
                    answers.results.append(rest)
                elif what == "probe":
                    used, *locks = rest.split()
                    answers.probes.append(Probe(int(used), set(locks)))

    def succeed(self, *statements):
        answers = self.run([query(one) for one in statements])
        assert not answers.errors, f"{statements[0]}: {answers.errors[0]}"
        return answers

    def used_bytes(self):
        """Between transactions, where no lock may be left."""
        [probe] = self.succeed("CALL probe()").probes
        assert not probe.locks, f"locks after the transaction: {probe.locks}"
        return probe.bytes


def expected_error(call, context):
    return call.error if context.scope in call.needs else "ZF012"


class Cell:
    def __init__(self, call, context, session, helper):
        """The helper prepares and inspects, so that the session does nothing but the call."""
        self.call, self.context, self.session, self.helper = call, context, session, helper
        self.error = expected_error(call, context)

    def check(self, connect):
        call = self.call
        self.helper.succeed(*call.setup.split(";"), self.context.defines(call),
                            contexts.sql_function(call) if contexts.is_insert(call) else "")
        if not call.beside:
            return self.repeat()
        other = connect()
        try:
            other.send(query(call.beside))
            wait_until(lambda: self.helper.succeed(contexts.statement(call, 1)).results == ["1"])
            self.repeat()
        finally:
            self.helper.succeed(f"SELECT pg_cancel_backend({other.pid})")
            other.close()

    def repeat(self):
        """A cache or a table that reaches a new size grows once. A leak grows in every round."""
        run = self.refuse if self.error else self.succeed
        run(range(1, WARM_UP + 1))
        before, growths = self.session.used_bytes(), []
        for first in range(WARM_UP + 1, ROUNDS * REPETITIONS, REPETITIONS):
            inside = run(range(first, first + REPETITIONS))
            after = self.session.used_bytes()
            growths.append((after - before, inside))
            if all(min(kind) < NOISE_BYTES for kind in zip(*growths)):
                return
            before = after
        raise AssertionError(f"bytes of growth (between, inside) transactions: {growths}")

    def prepare(self, numbers):
        for sql in filter(None, self.call.each.split(";")):
            self.helper.succeed(*(sql.replace("$1", str(number)) for number in numbers))

    def succeed(self, numbers):
        """Returns by how much more than it may the memory grew inside the transaction."""
        call = self.call
        self.prepare(numbers)
        results, errors, probes = self.session.run(self.context.messages(call, numbers))
        assert not errors, f"after {len(results)} results: {errors[0]}"
        assert len(results) == len(numbers), f"{len(results)} results of {len(numbers)}"
        pattern = re.compile(call.returns.replace("$1", r"(?P<number>\d+)"))
        for number, result in zip(numbers, results):
            match = pattern.fullmatch(result)
            assert match and int(match.groupdict().get("number", number)) == number, \
                f"repetition {number} returned {result!r}"
        if call.stored:
            [count] = self.helper.succeed(f"SELECT count(*) FROM {call.stored}").results
            assert int(count) == numbers[-1], f"{count} of {numbers[-1]} repetitions are stored"
        for probe in probes:
            assert not probe.locks & SHORT_TERM_LOCKS, f"locks after the call: {probe.locks}"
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
