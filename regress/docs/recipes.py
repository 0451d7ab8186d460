"""What the tests of examples/recipes share."""
import re

import variant
from docs.guide_project import START_UP

RECIPES = variant.TOP / "examples/recipes"
PAGE = RECIPES / "README.md"
LOGGED = re.compile(r"FenceWarning|--trace-warnings|(lost|waiting for) key ")


def finish(program, status=0):
    """Returns its last line. It ignores what the client logs, which may come at any time."""
    assert program.process.wait(START_UP) == status
    return "".join([line for line in program.said().splitlines() if not LOGGED.search(line)][-1:])
