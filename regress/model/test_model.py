"""Checks fence.pml with spin, and that the model still describes the sources."""
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from pgserver import TOP

TEXT = Path(__file__).with_name("fence.pml").read_text()

# Without the rule, spin must find a violation of the property.
COUNTEREXAMPLES = [
    ("commit_check", "no_stale_write"),
    ("claim_lock", "last_idx_is_final"),
    ("claim_lock", "epoch_rises"),
    ("claim_lock", "further_lock_owns"),
    ("claim_rechecks", "no_stale_write"),
    ("claim_restores", "no_stale_write"),
    ("ends_idle", "no_endless_wait"),
    ("lease_holds", "lease_is_respected"),
    ("lease_restart", "lease_is_respected"),
    ("outdated_check", "no_stale_write"),
    ("term_epochs", "minted_epoch_is_new"),
    ("missed_leases", "lease_is_respected"),
    ("quorum", "ownership_is_durable"),
    ("cancelled_wait", "ownership_is_durable"),
    ("renewal_locks", "one_winner"),
    ("awaits_renewer", "one_winner"),
    ("campaign_repeats", "repeat_keeps_epoch"),
    ("commit_check", "deposed_is_refused"),
    ("depose_epoch", "depose_is_exact"),
    ("honours_open", "open_claim_is_spared"),
    ("sweep_lease_age", "sweep_spares_leases"),
    ("sweep_renewer", "sweep_spares_leases"),
    ("try_snapshot", "try_sees_last_holder"),
    ("release_asserts", "no_stale_write"),
]

needs_spin = pytest.mark.skipif(not shutil.which("spin"),
                                reason="spin is not installed; run scripts/deps model")


def search(folder, spin_flags, compiler_flags, model=TEXT):
    """The verifier's report. It stores whole states, so no hash collision can hide one."""
    (folder / "fence.pml").write_text(model)
    shutil.copy(Path(__file__).with_name("state.pml"), folder)
    for command in (["spin", *spin_flags, "-a", "fence.pml"],
                    ["gcc", *compiler_flags, "-DSAFETY", "-DMEMLIM=2048", "-o", "pan", "pan.c"],
                    ["./pan", "-w22"]):
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def names(kind):
    body = re.search(rf"^mtype:{kind} = {{(.*?)^}}", TEXT, re.M | re.S)[1]
    return set(re.findall(r"\w+", re.sub("//.*", "", body)))


@pytest.mark.long("model")
@needs_spin
@pytest.mark.parametrize("bounds", [
    "-DALL_CALLS=false", "-DEPOCHS=1", "-DPROMOTIONS=0 -DEPOCHS=3",
    pytest.param("", id="whole")])
def test_every_property_holds_in_every_state(tmp_path, bounds):
    """The whole model has three times as many states as its first part."""
    report = search(tmp_path, bounds.split(), ["-O1"])
    print(report)
    assert "Full statespace search" in report and ", errors: 0\n" in report
    # The verifier reports no errors also when it has run out of depth or memory.
    assert not re.search("too small|not completed|MEMLIM|out of memory", report)


@pytest.mark.long("model")
@needs_spin
def test_every_statement_is_reachable(tmp_path):
    """spin misses a dead statement in a d_step, and in one that it has merged unless -o3 is given.
    The search is slower without either, so it is smaller. A planted statement must be reported."""
    planted = TEXT.replace("\n    :: else", "\n    :: me == 99 -> me = 98\n    :: else", 1)
    report = search(tmp_path, ["-Dd_step=atomic", "-o3", "-DEPOCHS=1"], [], planted)
    assert set(re.findall(r'state \d+, "(.*)"', report)) == {"-end-", "me = 98"}


@pytest.mark.long("model")
@needs_spin
@pytest.mark.parametrize("rule, violated", COUNTEREXAMPLES)
def test_a_rule_is_needed(rule, violated, tmp_path):
    """Breadth first, because the counterexamples are short."""
    report = search(tmp_path, [f"-DWITHOUT={rule}", f"-DONLY={violated}"], ["-DBFS"])
    assert "pan:1: assertion violated" in report and "invalid array index" not in report, report


def test_every_rule_and_property_has_a_counterexample():
    rules, properties = zip(*COUNTEREXAMPLES)
    assert (set(rules), set(properties)) == (names("rule"), names("property"))


def test_every_rule_is_a_layer_of_the_sources():
    layers = re.findall(r"^  (\w+), +//", (TOP / "core/base/layer.h").read_text(), re.M)
    assert names("rule") - set(layers) == set()


def test_every_transition_names_its_code():
    lines_before = re.findall(r"^(.*)\n  :: ", TEXT[TEXT.index("\nproctype "):], re.M)
    assert lines_before and [line for line in lines_before if "// Code: " not in line] == []


def test_every_named_function_is_defined_in_its_file():
    named = [(path, function) for path, functions in re.findall(r"// Code: (?!none$)(\S+)(.*)",
                                                                TEXT, re.M)
             for function in functions.split()]

    def is_defined(path, function):
        # A return type comes before the name and a body after it, unlike in a call.
        definition = rf"^ *[\w:<>*& ]*[\w>*&] {function}\([^;{{]*{{|^FENCE_FUNCTION\({function}\)"
        return re.search(definition, (TOP / path).read_text(), re.M)

    assert named and [one for one in named if not is_defined(*one)] == []
