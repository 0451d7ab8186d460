#!/usr/bin/python3
"""Pauses the owner of a key on SQLite and shows that its next write is refused.

A owns a log and is frozen. B takes the log over and goes on. A is thawed, knows
nothing of all that, and goes on as well: it must be refused.

The library is $FENCE_EXTENSION, or else the one in build/sqlite. Ends with `ok`,
or says what went wrong and exits with 1.
"""
import os
import shutil
import sqlite3
import sys
import tempfile

from actor import uninterrupted
from play import EPOCH_OF_A, EPOCH_OF_B, Play, parser, perform
from process import KEY, NAMESPACE

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

BY_A = {1: "drafted", 2: "reviewed", 3: "approved"}
BY_B = {4: "signed", 5: "countersigned", 6: "filed"}
BY_A_TOO_LATE = "withdrawn"
BY_B_AT_THE_END = {7: "delivered"}

FROZEN_INSIDE = ("If A paused inside a write transaction, B would wait for SQLite's write lock. "
                 "No data would be lost.")


class PausedWriter(Play):
    acts = ("own", "freeze", "take_over", "wake_up", "go_on", "read_back")

    def __init__(self, options):
        super().__init__(options)
        self.kind = "--plain" if options.plain else "--fenced"
        built = "build/sqlite/fence." + ("dylib" if sys.platform == "darwin" else "so")
        self.extension = os.path.abspath(
            os.environ.get("FENCE_EXTENSION") or os.path.join(TOP, built))
        self.folder = None

    # ---- the stage -------------------------------------------------------------

    def set_up(self):
        with uninterrupted():
            self.folder = tempfile.mkdtemp(prefix="fence-demo-")

    def clean_up(self):
        super().clean_up()
        if self.folder is not None:
            shutil.rmtree(self.folder)

    @property
    def file(self):
        return os.path.join(self.folder, "contracts.db")

    def where(self):
        return f"the database is {self.file}"

    def start(self, actor):
        actor.start("writer.py", self.kind, self.file, self.extension)
        actor.about = self.need(actor, "introduce").value

    # ---- the acts --------------------------------------------------------------

    def own(self):
        self.start(self.a)
        about = self.a.about
        self.timeline.say("Two processes, A and B, write to one log in a SQLite file.\n"
                          f"SQLite {about['sqlite']}, {about['fence']}.")
        self.act("A claims the key and writes to its log.")
        self.introduce(self.a)
        self.need(self.a, "install")
        self.claim_empty(self.a, EPOCH_OF_A)
        self.append_all(self.a, BY_A)

    def freeze(self):
        self.act("A is paused, as if by a VM migration, swapping or a debugger.")
        inside = self.need(self.a, "report").value["in_transaction"]
        self.expect(not inside, "A is still inside a transaction")
        self.freeze_a(f"has no open transaction; its next entry is idx {max(BY_A) + 1}")

    def take_over(self):
        self.act("B takes over without waiting for A.")
        self.start(self.b)
        self.introduce(self.b)
        claim = self.need(self.b, "claim", epoch=EPOCH_OF_B)
        self.timeline.event("B", f"claims {NAMESPACE}/{KEY} at epoch {EPOCH_OF_B} "
                                 f"in {claim.ms:.0f} ms; the last idx is {claim.value}")
        self.show_call("oplog_metadata_upsert", self.b)
        self.expect(claim.value == max(BY_A), f"expected last idx {max(BY_A)}, got {claim.value}")
        self.append_all(self.b, BY_B)

    def wake_up(self):
        self.act("A resumes, unaware of the takeover.")
        idx = max(BY_A) + 1
        self.a.send("append", idx=idx, payload=BY_A_TOO_LATE)
        self.thaw_a()
        reply = self.a.receive()
        self.timeline.event("A", f"tries to append {idx} {BY_A_TOO_LATE!r}")
        self.show_call("fenced_append", self.a, idx, BY_A_TOO_LATE)
        self.check_refusal(reply.error, "its entry was stored")

        insisted = self.need(self.a, "insist", payload=BY_A_TOO_LATE).value
        self.timeline.event("A", f"tries again: BEGIN, append {insisted['idx']} {BY_A_TOO_LATE!r}, "
                                 "ignore the error, COMMIT")
        self.show_call("INSERT INTO fenced_append VALUES ", self.a, insisted["idx"], BY_A_TOO_LATE)
        self.check_doomed(insisted["commit"])

    def go_on(self):
        self.timeline.event("B", "is still the owner")
        self.append_all(self.b, BY_B_AT_THE_END)

    def read_back(self):
        self.act("A third connection reads oplog_entries without loading Fence:")
        db = sqlite3.connect(self.file)
        try:
            rows = db.execute("SELECT idx, epoch, payload FROM oplog_entries"
                              " ORDER BY idx").fetchall()
            intact = db.execute("PRAGMA integrity_check").fetchone()[0]
        finally:
            db.close()
        log = self.show_log(rows)
        self.check_log(log, BY_A, {**BY_B, **BY_B_AT_THE_END})
        self.expect(intact == "ok", f"the file is corrupt: {intact}")
        self.sum_up(log)


def main():
    options = parser(__doc__)
    options.add_argument("--plain", action="store_true",
                         help="use an ordinary table instead, which accepts the stale write")
    play = PausedWriter(options.parse_args())
    if not play.options.plain and not os.path.exists(play.extension):
        print(f"demo: {play.extension} does not exist; run `make sqlite`", file=sys.stderr)
        return 1
    return perform(play, sqlite3.Error, FROZEN_INSIDE)


if __name__ == "__main__":
    sys.exit(main())
