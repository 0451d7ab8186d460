"""How to start the actor of each client."""
import sys

import variant
from go_programs import under_race_detector
from node_modules import node_path

CLIENTS = variant.TOP / "regress/client"
NAMES = ["python", "python_async", "node", "cpp", "go", "go_pq"]
LONG = {"go_pq"}  # CI has time for one driver of a client
WITHOUT_SQLITE = {"python_async", "go_pq"}
# A thread of Python cannot be interrupted by another one.
WITHOUT_CANCEL = {"python"}
# These reserve one connection of the application's pool, which keeps up to two more.
POOLED = {"go", "go_pq"}


def command_of(client):
    """The command, and the variables that it needs."""
    if client == "node":
        return ["node", "--expose-gc", CLIENTS / "node/actor.js"], {"NODE_PATH": node_path()}
    if client in POOLED:
        return [under_race_detector("actor")], {"GO_DRIVER": "pq" if client == "go_pq" else "pgx",
                                                "GORACE": "halt_on_error=1"}
    if client == "cpp":
        return [variant.built("regress/scene_actor")], {}
    flags = ["--async"] if client == "python_async" else []
    return ([sys.executable, CLIENTS / "python/actor.py", *flags],
            {"PYTHONPATH": str(variant.built("python-package"))})
