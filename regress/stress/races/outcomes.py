"""Decides whether two calls that overlapped have a correct outcome."""
import json
from typing import Any, NamedTuple

TRY_AGAIN = "try again"
LOST = ("ZF001", "ZF003")
RELEASES = ("release", "write_release", "resign")
END_OWNERSHIP = ("depose", "depose_epoch", "delete", *RELEASES)
TRIES = ("try_lock", "try_acquire")
# A try waits for these calls, because they take no key.
TAKE_NO_KEY = ("sweep", "purge", "renew", "renew_many", "append", "finish")


class Outcome(NamedTuple):
    answers: dict[str, str]  # By session, "A" or "B".
    state: dict[str, Any]


def comparable(call: str, answer: str) -> str:
    """The answer without what is random or depends on the time."""
    if answer.startswith("{"):
        value = json.loads(answer)
        if "position" in value or value.get("removed") == 0:
            return TRY_AGAIN
        return json.dumps({name: value[name] for name in value
                           if name not in ("writer", "remaining_ms")})
    did_nothing = (call, answer) == ("purge", "0") or call in TRIES and answer == "f"
    return TRY_AGAIN if "ZF016" in answer or did_nothing else answer


class Pair(NamedTuple):
    """`serial` has the outcome of each order without overlap: "AB", "BA", "A", "B" and ""."""
    target: str
    calls: dict[str, str]
    serial: dict[str, Outcome]

    def is_serial(self, got: Outcome) -> bool:
        """A call that says "try again" may also count as not made."""
        rest = {name: answer for name, answer in got.answers.items()
                if answer != TRY_AGAIN or not self.may_give_up(name, got)}
        return any(one in self.serial.values() for one in (got, Outcome(rest, got.state)))

    def may_give_up(self, me: str, got: Outcome) -> bool:
        """The caller of a try skips its work, so the other call must have had the key."""
        other = "B" if me == "A" else "A"
        return self.calls[me] not in TRIES or (
            self.calls[other] not in TAKE_NO_KEY and got.answers[other] != TRY_AGAIN)

    def harmless(self, got: Outcome, me: str, other: str, began_late: bool) -> str:
        """Names the known outcome that the session `me` has met, or returns "". With `began_late`,
        the other call had reached its commit before this one began."""
        call, answer = self.calls[me], got.answers[me]
        alone, after = self.serial[other], self.serial[other + me].answers[me]
        if Outcome({other: got.answers[other]}, got.state) == alone:
            lost = is_old_owners(self.serial[""]) and not is_old_owners(alone)
            too_late = lost and call in RELEASES and after == "f" and not began_late
            if lost and call in ("campaign_again", "once_again") and answer in LOST:
                return "an owner's repeated poll is refused"
            asserts = self.target != "extension" or call == "write_release"
            if too_late and answer in LOST and asserts:
                return "a release is refused"
            # Only after these calls does the outcome show that the release came second.
            shows_order = self.calls[other] in (*END_OWNERSHIP, *TRIES)
            if too_late and answer == "t" and not asserts and shows_order:
                return "a release returns true, but the other call ended the ownership"
            if lost and (self.target, call, self.calls[other], answer) == (
                    "sql", "delete", "delete", "ZF003"):
                return "the second delete is refused"
        in_turn = self.serial[other + me]
        if (call in TRIES and self.calls[other] in ("sweep", "purge") and answer != TRY_AGAIN
                and Outcome({**got.answers, me: after}, got.state) == in_turn):
            return "a try has seen a key that was then removed"
        ownerless = {name: one for name, one in alone.state.items()
                     if name not in ("writer", "lease")}
        if (call, self.calls[other]) == ("once", "finish") and got == Outcome(
                in_turn.answers, {**ownerless, "epoch": 2}):
            return "a job is found done under a new epoch"
        return ""


def is_old_owners(outcome: Outcome) -> bool:
    return outcome.state.get("writer") == "old" and not outcome.state["deleted"]
