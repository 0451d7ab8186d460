"""The clients' protocol names real scenes, and agrees with their marks and with the vectors."""
import re

import pytest
import variant
from timing_vectors import BATCH, FIXED, FORMULAS, LEASES, PAUSES

pytestmark = pytest.mark.quick

PAGE = (variant.TOP / "docs/internals/client-protocol.md").read_text()
CASES = re.findall(r"^\w+", (variant.TOP / "regress/client/current_owner/cases.txt").read_text(),
                   re.M)
# Each scene's name, and whether a minimal client must pass it.
SCENES = [(name, bool(mark))
          for path in (variant.TOP / "regress/client/scenes").glob("test_*.py")
          for mark, name in re.findall(r"^(@minimal\n)?def (test_\w+)", path.read_text(), re.M)]


def rules():
    """Yields the text of each, and whether a minimal client needs it."""
    for section in PAGE.split("\n## "):
        for rule in re.findall(r"^\d+\. .*(?:\n +.*)*", section, re.M):
            yield rule, "(*optional*)" not in rule and "section is *optional*" not in section


def test_each_rule_names_its_scenes_and_those_of_a_minimal_client_are_marked():
    assert sum(1 for _ in rules()) > 50
    for rule, needed in rules():
        names = re.findall("`(.*?)`", rule.partition("Scene")[2])
        cases = re.findall("`(.*?)`", rule.partition("Case")[2])
        assert all(any(words in case for case in CASES) for words in cases), rule
        assert names or cases or re.search(r"No\s+scene", rule), rule
        for words in names:
            marks = [mark for scene, mark in SCENES if words in scene]
            assert marks, f"there is no scene {words}"
            assert any(marks) or not needed, f"a minimal client need not pass {words}"


def test_the_timers_are_those_of_the_vectors():
    timers = {name: 1000 * float(seconds) for name, seconds in re.findall(
        r"^\| `(\w+)` \| .*? \| ([\d.]+) s \|", PAGE, re.M)}
    text = " ".join(PAGE.split())

    assert timers == FIXED | {name: FORMULAS[name][LEASES.index(30000)] for name in FORMULAS}
    assert f"at most {BATCH:,} keys" in text
    assert re.search(rf"pauses for {PAUSES[0]} ms [^.]* up to {PAUSES[-1] / 1000:g} s", text)
