"""PostgreSQL, SQLite and a model of the contract answer the same to the same calls.

FENCE_FUZZ_STEPS is how many random steps are taken at least. The default, 20000, reaches every outcome."""
import collections
import os
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent

from conformance.differential import fuzz
from conformance.differential import model
from conformance.differential import steps as said
from conformance.differential import tables
from conformance.differential.arguments import CALLS, VIEWS, Contract
from conformance.differential.cases import CASES
from conformance.engines import SqlEdition
from sql_edition import WITHOUT_SHORT_PATHS

pytestmark = pytest.mark.expects_in_log("not_asserted: table .* was written")

STEPS = int(os.environ.get("FENCE_FUZZ_STEPS", "20000"))
SEED = 2026
BOTH = ["sqlite", "postgresql"]
KEPT = sorted(HERE.glob("seeds/*.json"))


@pytest.fixture(name="both")
def make_both(server, monkeypatch):
    """Given a server, by whose variables the engine finds it."""
    for name, value in server.variables().items():
        monkeypatch.setenv(name, value)
    return BOTH


# ---- the model, against values written by hand -------------------------------------

@pytest.mark.parametrize("case", CASES)
def test_the_model_answers_what_the_scenario_says(case):
    contract = Contract()
    for *step, expected in CASES[case]:
        try:
            answer = said.run_model(step, contract)
        except model.Refused as refusal:
            answer = refusal.code
        assert answer == expected, step


def test_the_model_names_what_is_stored():
    """L35: given an entry at epoch 4, when its writer resends it after a takeover."""
    contract = Contract()
    for step in (["oplog_metadata_upsert", "n", "k", 4, "w1"],
                 ["fenced_append", "n", "k", 4, "w1", 1, "a"],
                 ["oplog_metadata_upsert", "n", "k", 5, "w2"]):
        said.run_model(step, contract)
    with pytest.raises(model.Refused) as refused:
        said.run_model(["fenced_append", "n", "k", 4, "w1", 1, "a"], contract)
    assert refused.value.detail == {
        "code": "ZF001", "namespace": "n", "key": "k", "asserted_epoch": 4, "stored_epoch": 5,
        "already_stored": True}


# ---- the engines -------------------------------------------------------------------

@pytest.mark.parametrize("path", KEPT, ids=lambda path: path.stem)
def test_a_kept_sequence_has_the_same_answers(path, both):
    assert fuzz.run_steps(both, fuzz.load(path)) is None


@pytest.mark.parametrize("case", CASES)
def test_the_engines_answer_what_the_scenario_says(case, both):
    assert fuzz.run_steps(both, [step for *step, _ in CASES[case]]) is None


OWNER = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF009", "ZF010", "ZF012"}
CLAIM = {"ZF001", "ZF002", "ZF009", "ZF010", "ZF012"}
ADMIN = {"some", "ZF009", "ZF010", "ZF012"}
ROW = {"none", "ZF005", "ZF009"}
OUTCOMES = {
    "oplog_metadata_upsert": CLAIM | {"some", "none"},
    "try_oplog_metadata_upsert": CLAIM | {"owned"},
    "oplog_metadata_upsert_many": CLAIM | {"some"},
    "fence_acquire": {"owned", "ZF009", "ZF010", "ZF012", "ZF016"},
    "try_fence_acquire": {"owned", "ZF009", "ZF010", "ZF012", "ZF016"},
    "fence_lock": {"owned", "ZF009", "ZF010", "ZF012", "ZF016"},
    "try_fence_lock": {"true", "false", "ZF009", "ZF010", "ZF012"},
    "fence_renew": OWNER | {"owned"},
    "fence_campaign": {"owned", "waits", "ZF009", "ZF010", "ZF012"},
    "fence_once": {"owned", "waits", "ZF009", "ZF010", "ZF012"},
    "fence_finish": OWNER | {"true", "false"},
    "fence_resign": {"true", "false", "ZF009", "ZF010", "ZF012"},
    "fence_renew_many": {"some", "none", "ZF009", "ZF010"},
    "fence_depose": {"true", "false", "ZF009", "ZF010", "ZF012"},
    "fence_release": {"true", "false", "ZF003", "ZF009", "ZF010", "ZF012"},
    "fenced_append": OWNER | {"some", "ZF013"},
    "fenced_append_text": {"some", "ZF001", "ZF010", "ZF013"},
    "fenced_put_text": {"true", "false", "ZF001", "ZF010"},
    "fence_assert_keys": {"none", "ZF010", "ZF012"},
    "insert_fenced_append": OWNER | {"none", "ZF013"},
    "fenced_append_many": OWNER | {"some", "ZF013"},
    "fenced_append_new": {"some", "ZF001", "ZF010", "ZF013"},
    "fence_check": OWNER | {"true"},
    "fenced_drop_prefix": OWNER | {"some"},
    "fenced_delete": OWNER | {"some"},
    "fenced_put": OWNER | {"true", "false"},
    "fenced_remove": OWNER | {"true", "false"},
    "fenced_publish": OWNER | {"true", "false", "ZF013"},
    "fence_namespace_set": {"none", "ZF009", "ZF010", "ZF012"},
    "fence_purge": ADMIN, "fence_reset": ADMIN | {"ZF003"},
    "fence_sweep": ADMIN | {"none"},
    "oplog_read": {"some", "none", "ZF010"}, "oplog_keys": {"some", "none", "ZF010"},
    "oplog_trimmed": {"some", "none"},
    "COMMIT": {"none", "ZF009", "ZF013"},
    "fence_assert": OWNER | {"none"},
    "fence_assert_many": {"none", "ZF001", "ZF009", "ZF010", "ZF012"},
    "fence_protect": {"none", "ZF009", "ZF010"},
    "fence_unprotect": {"none", "ZF009", "ZF012"},
    "fence_protect_columns": {"none", "ZF010", "ZF012"},
    "fence_protect_mode": {"none", "ZF010", "ZF012"},
    "fence_override": {"none", "ZF012"},
    "row_insert": ROW | {"unique", "ZF005 or unique"},
    "row_ignore": ROW, "row_upsert": ROW, "row_replace": ROW, "row_update": ROW,
    "row_update_replace": ROW, "row_delete": ROW,
}


def rounds(names, steps):
    """Yields the coverage so far after each round, once that many steps have been compared.

    On a busy machine a round can end early, without a verdict. Further seeds then make up for its
    steps, up to a limit."""
    coverage = collections.Counter()
    for seed in range(SEED, SEED + 3 * -(-steps // fuzz.ROUND) + 2):
        run, difference = fuzz.run_round(names, seed, fuzz.ROUND)
        assert difference is None, \
            f"fuzz.py --engines {','.join(names)} --seed {seed} --steps {fuzz.ROUND}\n{difference}"
        coverage.update(run.coverage)
        if coverage.total() >= steps:
            yield coverage


def test_a_few_random_steps_have_the_same_answers(both):
    assert any(rounds(both, STEPS // 5)), "too many rounds ended without a verdict"


@pytest.mark.long
def test_random_steps_have_the_same_answers(both):
    missed = {(call, what) for call, whats in OUTCOMES.items() for what in whats}
    for coverage in rounds(both, STEPS):
        missed = {outcome for outcome in missed if coverage[outcome] < 3}
        if not missed:
            fuzz.print_coverage(coverage)
            break
    assert missed == set()


@pytest.mark.parametrize("case", [case for case, steps in CASES.items()
                                  if any(step[0] == "fence_campaign" for step in steps)])
def test_the_sql_edition_answers_what_the_scenario_says(case, sql_server, monkeypatch):
    monkeypatch.setenv("PGHOST", str(sql_server.folder))
    assert fuzz.run_steps(["sql"], [step for *step, _ in CASES[case]]) is None


@pytest.mark.parametrize("patch, steps", [
    pytest.param("", STEPS // 20, id="short paths"),
    pytest.param("", STEPS, id="short paths, long", marks=pytest.mark.long),
    pytest.param(WITHOUT_SHORT_PATHS, STEPS // 20, id="general paths"),
    pytest.param(WITHOUT_SHORT_PATHS, STEPS, id="general paths, long", marks=pytest.mark.long)])
def test_the_sql_edition_has_the_same_answers(sql_server, monkeypatch, patch, steps):
    monkeypatch.setenv("PGHOST", str(sql_server.folder))
    monkeypatch.setattr(SqlEdition, "GRANTS", patch + SqlEdition.GRANTS)
    assert any(rounds(["sqlite", "sql"], steps)), "too many rounds ended without a verdict"


# ---- the fuzzer itself -------------------------------------------------------------

WRONG = {
    "a claim of equal epoch by anybody": ("elif epoch <= key.epoch:", "elif epoch < key.epoch:"),
    "a claim one below": ("demand(epoch == key.epoch and key",
                          "demand(epoch >= key.epoch - 1 and key"),
    "a claim of a deleted key at its floor": ('epoch == key.epoch and key.standing() == "owned"',
                                              "epoch == key.epoch"),
    "a write one epoch late": ('demand(epoch >= key.epoch, "ZF001"',
                               'demand(epoch >= key.epoch - 1, "ZF001"'),
    "a write one epoch early": ('demand(epoch == key.epoch, "ZF004", **known)', "pass"),
    "a write of another writer": ('"ZF004", **known)\n            demand(writer == key.writer',
                                  '"ZF004", **known)\n            demand(True'),
    "already_stored by idx alone": ("key.entries.get(idx) == (epoch, payload)",
                                    "idx in key.entries"),
    "other bytes": (" and payload == stored[1]", ""),
    "a trimmed idx": ("idx > key.mark and same", "same"),
    "a repeat of any epoch": ("same = epoch == stored[0] or", "same = True or"),
    "identical_repeat ignored": (" or self.namespace(where[0]).identical_repeat", ""),
    "expected_last not compared": ("not stored or expected_last in (None, last)", "True"),
    "expected_last compared on a repeat": ("not stored or expected_last", "expected_last"),
    "last of what is visible": ("return None if key.last == -1 else key.last",
                                "return max(key.entries, default=None)"),
    "no doom": ("self.doomed = refusal if self.stack else None", "self.doomed = None"),
    "two epochs": ('demand(self.now.asserted.get(where, epoch) == epoch, "ZF012")', "pass"),
    "an assertion that outlives its savepoint": (
        "self.now = self.release(name)",
        "self.now = self.release(name)._replace(asserted=self.now.asserted)"),
    "a doom that outlives its claim": ("len(self.now.claims) < self.doomed_by", "False"),
    "a claim that asserts nothing": ("self.note(where, epoch, claimed=epoch != key.epoch)", "pass"),
    "an acquire despite a lease": ("demand(self.has_turn(where),", "demand(True,"),
    "a lock that stores its lease": ("fence_acquire(where, 0)", "fence_acquire(where, lease_ms)"),
    "a lock outside": ('_wait_ms):\n        demand(self.stack, "ZF012")', "_wait_ms):"),
    "a try outside": ("demand(self.stack and self.namespace", "demand(self.namespace"),
    "a late release beside a write": ("if self.now.written and not", "if False and not"),
    "a late release beside an assertion": (" and not self.now.asserted and", " and"),
    "a resend beside a write": ("self.now.written and self.now.resent", "None"),
    "a resend without a write": ("self.now.written and self.now.resent", "self.now.resent"),
    "a try that passes the line": ("wins := self.has_turn(where)",
                                   'wins := not self.obstacle(where)["remaining_ms"]'),
    "a try that stores its lease": ("UNTOLD, 0)", "UNTOLD, HOUR)"),
    "a try that takes its key again": ("if self.owns(where):", "if False:"),
    "a try that keeps an ended ownership": ("return is_owned and where in", "return where in"),
    "a lock that takes its key again": ("if self.owns(where) and (", "if False and ("),
    "a lock that keeps a claim": (" and (where, key.epoch) in self.now.locks:", ":"),
    "a lock that keeps an ended ownership": ("if self.owns(where) and (", "if ("),
    "a campaign that passes the line": ("elif self.has_turn(where, writer):",
                                        'elif not self.obstacle(where)["remaining_ms"]:'),
    "a line that holds up its blocker": ("(passes or first == writer)", "first == writer"),
    "a repeat at a new epoch": ('== ("owned", writer) and not', '== ("owned", None) and not'),
    "a repeat after a resignation": (" and not self.is_released(where):", ":"),
    "a winner that stays in line": ("        self.leave_line(where, writer)\n", ""),
    "a label that outlives a claim": ("writer=writer, label=None,", "writer=writer,"),
    "a batch that asserts": ("self.judge(where, epoch, writer)\n                self.extend",
                             "self.enter(where, epoch, writer)\n                self.extend"),
    "a batch that renews nothing": ("                self.extend(where, lease_ms)\n", ""),
    "a depose of any epoch": ("if epoch not in (None, key.epoch):", "if False:"),
    "a depose that opens no rows": ("self.note(where, max(key.epoch, 0), claimed=True)",
                                    "self.note(where, None, claimed=True)"),
    "a history of raised epochs": (" and writer != self.key(where).writer", ""),
    "a release that reads as superseded": ('if self.obstacle(where)["remaining_ms"] and writer',
                                           "if self.remaining(where) and writer"),
    "a reset without history": ('key.epoch)\n        self.record(where, "deposed")', "key.epoch)"),
    "a history that outlives its purge": ("history.items() if where not in old", "history.items()"),
    "a purge that keeps released keys": ("self.released and self.last", "False and self.last"),
    "a purge of a released log": (" and self.last == -1 and not", " and not"),
    "a purge of released values": (" and not self.values", ""),
    "a sweep of claimed keys": (" and self.now.handovers.get(where) == key.epoch", ""),
    "a sweep despite a lease": (" and not self.remaining(where) and not", " and not"),
    "a sweep of data": (" and not has_data", ""),
    "a sweep that keeps jobs": ("JOB_VALUES if jobs", "JOB_VALUES if False"),
    "a renewal that shortens": ("max(lease_ms, self.remaining(where))", "lease_ms"),
    "a release that is lost": ("for where, epoch in self.now.releases:", "for where, epoch in ():"),
    "the floor is lost": ("Key(key.epoch, key.writer, deleted=True)", "Key(deleted=True)"),
    "the floor of the namespace is lost": ("epoch > self.namespace(where[0]).floor", "True"),
    "publish forgets": ("source.published == call and final.last >= 0", "False"),
    "publish to what was trimmed": ("if final.last >= 0:", "if final.entries:"),
    "publish by another owner": ('if source.standing() == "owned":', "if False:"),
    "published entries keep their epoch": ("idx: (epoch, payload) for idx, (_, payload)",
                                           "idx: (_, payload) for idx, (_, payload)"),
    "put tells no repeat": ("return key.values.get(name) != (epoch, value)", "return True"),
    "values outlive the key": ("Key(key.epoch, key.writer, deleted=True)",
                               "Key(key.epoch, key.writer, deleted=True, values=key.values)"),
    "reset below the floor": ("demand(epoch < key.epoch)", "pass"),
    "reset keeps the owner": ("key._replace(epoch=epoch, writer=None,",
                              "key._replace(epoch=epoch,"),
    "keys above or at": ("key > (after or", "key >= (after or"),
    "keys that are deleted": ("and not one.deleted and key.startswith", "and key.startswith"),
    "a row without its key": ('return None if (protection.namespace, key)',
                              'return None if True or (protection.namespace, key)'),
    "a key of any namespace": ("(protection.namespace, key) in self.now.asserted",
                               "key in [name for _, name in self.now.asserted]"),
    "a moved row under its old key": (
        "self.check(table, moved if len(changed) == 1 else [*changed, *moved])",
        "self.check(table, [] if len(changed) == 1 else changed)"),
    "a moved row under its new key": ("            self.check(table, changed)\n        self.check(",
                                      "            pass\n        self.check("),
    "a replaced row": ("self.check(table, [*met, row])", "self.check(table, [row])"),
    "a displaced row": ("self.check(table, [*owned, *after, *met])",
                        "self.check(table, [*owned, *after])"),
    "columns joined without an escape": ('"/".join(map(escape, texts))', '"/".join(texts)'),
    "a key of the columns in another order": ("for column in protection.columns]",
                                              "for column in protection.columns[::-1]]"),
    "a row of a doomed transaction": ('return "ZF009"', "return None"),
    "an assertion outside": ('demand(self.stack, "ZF012")\n        self.enter',
                             "self.enter"),
    "two epochs among many": ("self.check_one_epoch((namespace, key), epoch)", "pass"),
}


def wrong_part(name, old, new):
    """The names of a part of the model, with one rule changed in its text if it has it."""
    text = (HERE / name).read_text(encoding="utf-8")
    names = {"__name__": "wrong_model"}
    exec(compile(text.replace(old, new), name, "exec"), names)  # pylint: disable=exec-used
    # What everybody else knows is the same.
    names.update(Refused=model.Refused, **{"OneOf": tables.OneOf} if name == "tables.py" else {})
    return names, text.count(old)


def wrong_model(old, new):
    """The contract with one rule changed."""
    rows, in_rows = wrong_part("tables.py", old, new)
    rest, in_rest = wrong_part("model.py", old, new)
    leases, in_leases = wrong_part("lease_model.py", old, new)
    assert in_rows + in_rest + in_leases == 1, old
    return type("Wrong", (leases["Leases"], rows["Tables"], rest["Model"]), {
        name: value for name, value in vars(Contract).items() if not name.startswith("__")})


def first_difference(make_model, rounds=40):
    for seed in range(SEED, SEED + rounds):
        run, difference = fuzz.run_round(["sqlite"], seed, fuzz.ROUND, model=make_model())
        if difference:
            print(f"after {len(run.taken)} steps of round {seed}: {difference}")
            return difference
    return None


# Rules that matter only where several rows, keys or calls meet, which random steps bring about seldom.
SELDOM = {"a moved row under its old key", "a displaced row", "two epochs among many",
          "a depose that opens no rows"}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", WRONG)
def test_the_fuzzer_notices_a_wrong_rule(rule):
    rounds = 400 if rule in SELDOM else 60
    assert first_difference(wrong_model(*WRONG[rule]), rounds) is not None


@pytest.mark.long("mutants")
def test_and_none_where_no_rule_is_wrong():
    assert first_difference(wrong_model("ZF004", "ZF004"), rounds=10) is None


def test_a_difference_counts_only_while_no_waiter_can_have_been_passed(monkeypatch):
    wrong = wrong_model(*WRONG["a winner that stays in line"])
    steps = [step for *step, _ in CASES["campaigns take turns"]]
    monkeypatch.setattr(fuzz, "PASSED_AFTER_S", 3600)
    assert fuzz.run_steps(["sqlite"], steps, model=wrong()) is not None
    monkeypatch.setattr(fuzz, "PASSED_AFTER_S", 0)
    assert fuzz.run_steps(["sqlite"], steps, model=wrong()) is None


def test_a_shrunk_sequence_is_short_and_still_differs():
    wrong = wrong_model(*WRONG["a write one epoch late"])
    run, difference = fuzz.run_round(["sqlite"], SEED, fuzz.ROUND, model=wrong())
    assert difference is not None

    def differs(steps):
        return fuzz.run_steps(["sqlite"], steps, model=wrong()) is not None

    steps = fuzz.shrink(run.taken, differs, seconds=3600)  # to the end, also on a busy machine
    assert differs(steps)
    assert len(steps) <= 8 < len(run.taken)


def test_every_call_is_generated():
    assert set(CALLS) - set(VIEWS) == set(OUTCOMES) - {"COMMIT"}
