"""Other copies of this package in the process. A hook cannot assert their owners."""
import sys
from collections.abc import Callable
from typing import Any

from .._errors import SetupError
from .current_block import current_blocks

IMPORTED_TWICE = ("fencedb was imported twice, and the hook of one copy cannot fence the owners of"
                  " the other; import it under one name, and do not remove it from sys.modules")
THIS_COPY = id(globals())
# Every release must keep this name and shape. It is in sys, which outlives a purge of sys.modules.
copies: dict[int, Callable[[], object]] = vars(sys).setdefault("_fencedb_copies", {})
copies[THIS_COPY] = lambda: current_blocks()  # This keeps the globals alive, and so their id taken.


def is_in_foreign_block() -> bool:
    return len(copies) > 1 and any(blocks() for copy, blocks in copies.copy().items()
                                   if copy != THIS_COPY)


def reserve(hooked: Any) -> None:
    """The hooks of two copies would each take the other's state for their own."""
    if getattr(hooked, "_fence_copy", THIS_COPY) != THIS_COPY:
        raise SetupError(IMPORTED_TWICE)
    hooked._fence_copy = THIS_COPY
