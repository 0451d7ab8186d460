"""clang-tidy on many files at once. It spends most of its time in the headers of the system, so
files are joined into one source where they compile together."""
import re
import tempfile
from collections.abc import Iterator

from commands import BUILD, run, succeed
from pgserver import TOP

# The checks of these look only at the file that clang-tidy was given.
NEEDS_OWN_RUN = re.compile(r"^\s*(using [\w:]+;|namespace \w+ =|# *if)", re.M)
SYNTAX_ONLY = ["clang++-22", "-fsyntax-only", "-ferror-limit=0"]


def run_joined(paths: list[str], command: list[str], flags: list[str]) -> tuple[int, str]:
    with tempfile.NamedTemporaryFile("w", dir=TOP / BUILD, suffix=".cc") as joined:
        joined.writelines(f'#include "{path}"  // NOLINT\n' for path in paths)
        joined.flush()
        return run(*command, joined.name, *flags)


def compiling_with_the_first(paths: list[str], flags: list[str]) -> list[str]:
    """Two files may use the same private name."""
    while len(paths) > 1:
        status, output = run_joined(paths, SYNTAX_ONLY, flags)
        if status == 0:
            break
        clashing = set(re.findall(r"^(?:\./)?(\S+):\d+:\d+: error:", output, re.M)) & set(paths[1:])
        paths = [path for path in paths if path not in clashing] if clashing else paths[:1]
    return paths


def batches(paths: list[str], flags: list[str]) -> Iterator[list[str]]:
    while paths:
        batch = compiling_with_the_first(paths, flags)
        yield batch
        paths = [path for path in paths if path not in batch]


def check(paths: list[str], options: list[str], flags: list[str]) -> None:
    """Joining can cause a finding, such as a repeated declaration, so each file of a batch with a
    finding is checked alone."""
    command = ["clang-tidy-22", "--quiet", *options]
    alone = [path for path in paths if NEEDS_OWN_RUN.search((TOP / path).read_text())]
    for batch in batches([path for path in paths if path not in alone], flags):
        status, output = run_joined(batch, command, ["--", *flags])
        if status:
            print(output)
            alone += batch
    for path in alone:
        succeed(*command, path, "--", *flags)
