"""What befalls the holders of pg_lock_stress.py. They are frozen, often for longer than their lock
lasts, and let go on; they are killed; so are their sessions in the server, upon which it starts anew;
and in the middle it is stopped without a checkpoint."""

import os
import random
import signal
import time

from pg_lock_stress import HOLDERS
from pgserver import ServerError

SESSION = "SELECT pid FROM pg_stat_activity WHERE application_name LIKE 'holder%' ORDER BY random() LIMIT 1"


class Chaos:
    def __init__(self, stress, seconds, seed=2):
        self.stress, self.random = stress, random.Random(seed)
        # What, every how many seconds; the first time after half of them.
        self.plan = {self.freeze: 0.3, self.kill_holder: 1, self.kill_session: 2, self.restart: seconds}
        now = time.monotonic()
        self.due = {what: now + every / 2 for what, every in self.plan.items()}
        self.thaws = {}  # when, by the number of the holder

    def disturb(self):
        now = time.monotonic()
        self.thaw([number for number, when in self.thaws.items() if when < now])
        for what, when in self.due.items():
            if when < now and what():
                self.stress.outcome.events[what.__name__] += 1
                self.due[what] = time.monotonic() + self.plan[what]

    def thaw(self, numbers):
        for number in numbers:
            del self.thaws[number]
            os.kill(self.stress.processes[number].pid, signal.SIGCONT)

    def end(self):
        self.thaw(list(self.thaws))

    # ---- each returns whether it was done --------------------------------------------

    def freeze(self):
        number = self.random.randrange(HOLDERS)
        if number in self.thaws:
            return False
        os.kill(self.stress.processes[number].pid, signal.SIGSTOP)
        self.thaws[number] = time.monotonic() + self.random.choice([0.05, 0.3, 0.6])
        return True

    def kill_holder(self):
        number = self.random.randrange(HOLDERS)
        if number in self.thaws:
            return False
        self.stress.processes[number].kill()
        self.stress.processes[number].join()
        self.stress.spawn(number)
        return True

    def kill_session(self):
        try:
            os.kill(int(self.stress.server.sql(SESSION)), signal.SIGKILL)
        except (ServerError, ValueError, ProcessLookupError):
            return False  # it starts anew right now, or nobody is there
        return True

    def restart(self):
        self.stress.server.restart("immediate")
        return True
