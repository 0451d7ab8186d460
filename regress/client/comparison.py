"""The tables at the top of docs/reference/clients.md.

scenes/test_comparison.py and java/spring/test_spring.py hold them."""
import re

import variant

PAGE = variant.TOP / "docs/reference/clients.md"
LACKS = "–"
HEADINGS = {"busy": "A busy key", "nested": "A nested call"}
# The rows of those two tables. "limited" is `acquire` with a wait, and the rest are CALL of `call`.
CALLS = {"`acquire`": "acquire", "`once`": "once", "`acquire` with a limit on `wait`": "limited",
         "`owning` or `@Fenced`": "owning", "`owning` or `@Fenced`, as a job": "owning-job",
         "`@Fenced` with `@Scheduled`": "scheduled", "`every`": "every"}


def column(heading, name):
    """The cells of that column in the section's tables, by the first cell of their rows.

    A table may also have the name at the start of a row. Its cells then go by their headings."""
    section = PAGE.read_text("utf-8").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    cells = {}
    for table in re.findall(r"(?:^\|.*\n)+", section, re.M):
        names, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]]
                           for line in table.splitlines())
        if name not in names:
            names, *rows = zip(names, *rows)
        cells |= {row[0]: row[names.index(name)] for row in rows}
    assert cells, heading
    return cells


def calls(table, client):
    """What each call of the client does."""
    return {CALLS[row]: cell for row, cell in column(HEADINGS[table], client).items()
            if cell != LACKS}
