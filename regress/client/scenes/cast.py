"""How to start the actor of each client."""
import sys

import variant
from node_modules import node_path

CLIENTS = variant.TOP / "regress/client"
NAMES = ["python", "python_async", "node", "cpp"]
WITHOUT_SQLITE = {"python_async"}
# A thread of Python cannot be interrupted by another one.
WITHOUT_CANCEL = {"python"}


def command_of(client):
    """The command, and the variables that it needs."""
    if client == "node":
        return ["node", "--expose-gc", CLIENTS / "node/actor.js"], {"NODE_PATH": node_path()}
    if client == "cpp":
        return [variant.built("regress/scene_actor")], {}
    flags = ["--async"] if client == "python_async" else []
    return ([sys.executable, CLIENTS / "python/actor.py", *flags],
            {"PYTHONPATH": str(variant.built("python-package"))})
