"""The harness of bench/ runs, and reckons rightly. No time is asserted."""
import json
import subprocess
import sys
from pathlib import Path

import pytest

BENCH = Path(__file__).resolve().parents[2] / "bench"
sys.path.append(str(BENCH))
from figure import Figure  # noqa: E402 (the line before is for these)
from rounds import interleave  # noqa: E402
from stage import Stage  # noqa: E402
from targets import TARGETS, judge  # noqa: E402
from work import Work  # noqa: E402


def test_ratios_are_taken_round_by_round():
    ratio = Figure([2, 30, 400]) / Figure([1, 30, 100])  # that of the medians would be 1
    assert str(ratio) == "2.00 (1.00..4.00)"


def test_three_variants_run_in_every_order():
    turns = []

    def measure(name):
        turns.append(name)
        return {"turn": len(turns) - 1}

    found = interleave("abc", 6, measure)
    assert len({tuple(turns[i:i + 3]) for i in range(0, 18, 3)}) == 6
    assert [turns[i] for i in found["b"].turn.values] == ["b"] * 6


@pytest.mark.parametrize("target, verdict", [
    ("<= 1.5", "met"), ("< 1.5", "**missed**"), (">= 1.4", "met"), (">= 1.6", "**missed**"), ("= 0", "**missed**")])
def test_the_median_is_judged(target, verdict):
    assert judge({"k": 1.5, "k.min": 0.0, "k.max": 9.0}, "k", target) == ("1.50 (0.00..9.00)", verdict)


def test_what_was_not_measured_is_not_met():
    assert judge({}, "k", "= 0") == ("", "not measured")


def test_a_run_leaves_figures_and_their_targets(tmp_path):
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "append", "batch", "traces", "acquire"],
                          capture_output=True, text=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert {key for _, key, _ in TARGETS if key.startswith("acquire.")} <= set(figures)
    # Only the hand-written renewal waits for the disk.
    assert figures["acquire.fence.renew.flushes"] < 0.5 < figures["acquire.table.renew.flushes"]
    for key in ("pg.append.cpu_ratio", "pg.batch100.cpu_ratio"):
        assert 0 < figures[f"{key}.min"] <= figures[key] <= figures[f"{key}.max"]
    # A row lock shows that they would be seen.
    for trace in ("wal_extra_bytes", "dirty_record_pages"):
        assert figures[f"pg.append.{trace}"] <= 0 < figures[f"pg.for_update.{trace}"]
    assert figures["pg.append.dead_tuples"] == 0
    assert (tmp_path / "latest.md").read_text().strip() == done.stdout.strip()
    assert done.stdout.partition("### Targets")[2].count("\n|") == 2 + sum(key in figures for _, key, _ in TARGETS)


def test_a_session_without_work_does_none(server):
    """Those that count instructions begin so."""
    with Stage(server) as stage:
        assert stage.load(Work([])).run(times=3).done == 0
