"""Prints a header with its plain comments as Doxygen's: doxygen_filter.py HEADER.

The comments were not written for Doxygen, so they pass through it as verbatim text."""
import re
import sys
from pathlib import Path


def comment(opening: str, lines: str) -> str:
    text = re.sub(r"^ *// ?", "", lines, flags=re.M).rstrip()
    return f"{opening} \\verbatim\n{text}\n\\endverbatim */\n"


def convert(found: re.Match[str]) -> str:
    return comment("/**", found["before"]) if found["before"] else comment(" /**<", found["after"])


if __name__ == "__main__":
    # The comment above the include guard is about the file, and would go to its first declaration.
    _, guard, rest = Path(sys.argv[1]).read_text("utf-8").partition("#ifndef")
    sys.stdout.buffer.write((guard + re.sub(
        r"(?P<before>(^ *//.*\n)+)|(?P<after>  //(?! namespace \w+$).*\n)", convert, rest,
        flags=re.M)).encode())
