"""The entries of docs/operations/troubleshooting.md for logs and record locks."""
from docs.incident import entry
from manual import WRITERS

A, B = WRITERS.values()
CLAIM = "SELECT fence.oplog_metadata_upsert('scene', 'leader', {}, '{}')"


@entry("ZF002: two writers use one epoch")
def test_a_shared_epoch(it):
    it.ask(CLAIM.format(1, A))
    it.sees(error=it.error_of(CLAIM.format(1, B)))
    it.ask(CLAIM.format(it.ask("SELECT epoch FROM fence.oplog_metadata") + 1, B))


@entry("ZF008: a record lock is lost", editions=["Extension"])
def test_a_lost_record_lock(it):
    grant = "SELECT fence.delegation_grant('scene', 'leader', '{}', 300000, 30000)->>'token'"
    section = "BEGIN; SELECT fence.delegation_assert('scene', 'leader', '{}', '{}'); COMMIT"
    lost, current = it.ask(grant.format(A)), it.ask(grant.format(B))
    it.sees(error=it.error_of(section.format(A, lost)))
    assert it.ask("SELECT token FROM fence.delegations") == current
    it.ask(section.format(A, it.ask(grant.format(A))))


@entry("ZF013: the idx is taken")
def test_a_taken_idx(it):
    append = f"SELECT fence.fenced_append('scene', 'leader', 1, '{A}', {{}}, '{{}}')"
    it.ask(CLAIM.format(1, A))
    it.ask(append.format(1, "created"))
    it.sees(error=it.error_of(append.format(1, "paid")))
    assert it.ask(append.format(it.ask(CLAIM.format(1, A)) + 1, "paid")) == 2


@entry("ZF013: a transaction is repeated")
def test_a_repeated_transaction(it):
    owner, add = f"'scene', 'leader', 1, '{A}'", "UPDATE total SET n = n + 1"
    pay = f"BEGIN; SELECT fence.fenced_append({owner}, 1, 'paid'); {add}; COMMIT"
    it.ask(CLAIM.format(1, A))
    it.ask(pay)
    it.sees(error=it.error_of(pay))
    assert it.ask("SELECT n FROM total") == 1
    it.ask(f"BEGIN; SELECT fence.fenced_append_many({owner}, '{{1}}', '{{paid}}'); {add}; COMMIT")
    assert it.ask("SELECT n FROM total") == 2
    finish = f"BEGIN; SELECT fence.fence_finish({owner}, '7/'); {add}; COMMIT"
    it.ask(finish)
    it.sees(error=it.error_of(finish))
    assert it.ask("SELECT n FROM total") == 3
