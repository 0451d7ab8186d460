"""What a client does again and again: statements, in which {name} is a parameter.

{key} is PREFIX and seven digits of {number}, and {uuid} is made of that number, too. Each {idx} is a
new one; {idx_2} is another parameter of the same kind. {answer} is the last value that the server
gave; where there is a recovery, the one that this gave. {token} is the same as text.
After fence_acquire, {acquired} is the epoch and {minted} the writer that it returned.
"""
import dataclasses
import re

NAMESPACE = "bench"
WRITER = "6f1c2a9e-3b7d-4e58-9a41-0c5d8e2f7b63"
PREFIX = "key-"
PAYLOAD_BYTES = 100
OWN, HOT = 0, 1

CONSTANTS = {"namespace": NAMESPACE, "writer": WRITER, "epoch": 1}
TYPES = {"namespace": "text", "key": "text", "writer": "text", "uuid": "text", "payload": "bytea",
         "token": "text", "minted": "text", "idxs": "bigint[]", "payloads": "bytea[]"}  # the others are bigint
PARAMETER = re.compile(r"\{(\w+)\}")


@dataclasses.dataclass(frozen=True)
class Work:
    statements: list
    entries: int = 1         # that all of them store together
    batch: int = 1           # elements of an array, rows of a COPY
    keys: int = OWN          # one of so many, by chance; OWN: each client has its own
    prefix: str = PREFIX
    recovery: str = ""       # a query for after an error; without one an error ends the benchmark
    slow: bool = False       # its rounds end by time, so that its table stays emptier

    def but(self, **changes):
        return dataclasses.replace(self, **changes)


def key_of(number, prefix=PREFIX):
    return f"{prefix}{number:07}"


def key_in_sql(number, prefix=PREFIX):
    return f"('{prefix}' || lpad({number}::text, 7, '0'))"


def uuid_of(number):
    return f"00000000-0000-4000-8000-{number:012}"


def parse(statement):
    """The text to prepare, and the kinds of its parameters; of a COPY, those of its columns."""
    numbers = {name: i for i, name in enumerate(dict.fromkeys(PARAMETER.findall(statement)), 1)}
    kinds = {name: name.partition("_")[0] for name in numbers}

    def place(found):
        name = found[1]
        return name if statement.startswith("COPY") else f"${numbers[name]}::{TYPES.get(kinds[name], 'bigint')}"

    return PARAMETER.sub(place, statement), list(kinds.values())
