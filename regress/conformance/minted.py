"""Hides what fence_acquire leaves to chance, so that two runs have the same answers."""
import dataclasses
import hashlib
import re

from conformance.engines import Refusal, Rows


def stand_in(number):
    """For the nth new writer that a session's acquires and locks have returned."""
    return f"{number:08d}-aaaa-4aaa-8aaa-aaaaaaaaaaaa"


def fingerprint(uuid):
    return hashlib.sha256(bytes.fromhex(uuid.replace("-", ""))).hexdigest()[:8]


class Minted:
    """Translates between one session's writers and their stand-ins, and rounds up the time that a
    lease has left to a multiple of grain_ms."""
    STAND_IN = re.compile(r"\d{8}-aaaa-4aaa-8aaa-a{12}")
    WRITER = re.compile(r"\b[0-9a-f]{8}(-[0-9a-f-]{27})?\b")
    REMAINING = re.compile(r"(?<=for another )\d+")

    def __init__(self, grain_ms):
        self.grain_ms = grain_ms
        self.real = {}
        self.shown = {}

    def sql(self, text):
        return self.STAND_IN.sub(lambda found: self.real.get(found[0], found[0]), text)

    def answer(self, answer):
        if isinstance(answer, Rows):
            return Rows([[self.value(value) for value in row] for row in answer.rows])
        if isinstance(answer, Refusal):
            return dataclasses.replace(answer, message=self.value(answer.message),
                                       detail=self.value(answer.detail))
        return answer

    def rounded(self, ms):
        return -(-ms // self.grain_ms) * self.grain_ms

    def value(self, value):
        if isinstance(value, str):
            value = self.REMAINING.sub(lambda found: str(self.rounded(int(found[0]))), value)
            return self.WRITER.sub(lambda found: self.shown.get(found[0], found[0]), value)
        if not isinstance(value, dict):
            return value
        if value.keys() >= {"writer", "last", "remaining_ms"} and value["writer"] not in self.shown:
            shown = stand_in(len(self.real) + 1)
            self.real[shown] = value["writer"]
            self.shown[value["writer"]] = shown
            self.shown[fingerprint(value["writer"])] = fingerprint(shown)
        # Shards and delegations have theirs as a string.
        return {name: self.rounded(member) if name == "remaining_ms" and isinstance(member, int)
                else self.value(member) for name, member in value.items()}
