"""Who may call oplog_trimmed, and which state it sees."""
from app_scene import ON_BOTH_EDITIONS
from pg.locks import outcome
from scene import owner

pytestmark = ON_BOTH_EDITIONS

TRIMMED = "SELECT fence.oplog_trimmed('n', %s)"
FIRST = "SELECT min(idx) FROM fence.oplog_read('n', %s)"


def trim(scene, through):
    scene.ask("SELECT fence.fenced_drop_prefix('n', %s, 1, %s, %s)", scene.key, owner(1), through)


def fill(scene):
    scene.claim(1)
    for idx in 1, 2, 3:
        scene.append(1, idx)
    trim(scene, 1)


def test_it_needs_a_grant_for_the_namespace(scene, edition):
    fill(scene)
    (_, granted), (_, stranger) = scene.writer_role("n"), scene.writer_role("other")
    assert scene.ask(TRIMMED, scene.key, by=granted) == 1
    assert outcome(stranger.execute, TRIMMED, [scene.key]) == "42501"


def test_a_read_only_transaction_sees_the_trims_that_its_reads_see(scene, edition):
    fill(scene)
    latest, repeatable = scene.connect(), scene.connect()
    latest.execute("BEGIN READ ONLY")
    repeatable.execute("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")

    def seen_by(session):
        return [scene.ask(query, scene.key, by=session) for query in (FIRST, TRIMMED)]

    assert seen_by(latest) == seen_by(repeatable) == [2, 1]
    trim(scene, 2)
    assert [seen_by(latest), seen_by(repeatable)] == [[3, 2], [2, 1]]
