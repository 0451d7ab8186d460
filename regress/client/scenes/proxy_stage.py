"""For the scenes in which a proxy counts and holds the requests of an actor."""
import time

from program import wait_until
from timing_vectors import FIXED

SECONDS = {name: ms / 1000 for name, ms in FIXED.items()}
QUIET = 600000  # a lease with no renewal during a scene, and with deadlines of 30 s
LOGIN = "in-every-login"


def logins(proxy):
    return proxy(f"count {LOGIN}")


def held(proxy, text, actor, order):
    """Returns the order once the proxy holds its request with that text."""
    proxy(f"hold {text}")
    sent = actor.send(order)
    wait_until(lambda: proxy("unspent") == 0)
    return sent


def deadlines_since(began):
    """How many releases a busy machine may have made late. Each costs a login and a repeat."""
    return (time.monotonic() - began) // SECONDS["release_deadline"]
