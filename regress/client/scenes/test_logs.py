"""An owner's read reaches the last idx that it knows, unless it ends early for a good reason."""
import uuid

from client.scenes.scene_stage import EVERYWHERE, plays


def write_three(stage, key):
    """As an earlier owner, whose arguments it returns."""
    me = f"'scene', '{key}', 1, '{uuid.uuid4()}'"
    stage.one(f"SELECT oplog_metadata_upsert({me})")
    for idx, text in (1, "a"), (2, "b"), (5, "c"):
        stage.one(f"SELECT fenced_append_text({me}, {idx}, '{text}')")
    return me


@EVERYWHERE
def test_a_read_skips_gaps_and_trimmed_entries(stage):
    a = stage.actor(lease=60000)
    for through, left in (0, "a,b,c"), (2, "c"), (5, "-"):
        key = f"k{through}"
        stage.one(f"SELECT fenced_drop_prefix({write_three(stage, key)}, {through})")
        assert [a.ask(f"acquire {key} 0"), a.ask(f"read {key} 0"), a.ask(f"read {key} 6")] == [
            "2", left, "-"]
    assert [a.ask("append k5 d"), a.ask("read k5 3")] == ["6", "d"]
    assert [a.ask("acquire new 0"), a.ask("read new 0")] == ["1", "-"]


@EVERYWHERE
def test_a_deleted_log_does_not_pass_for_an_empty_one(stage):
    a, successor = stage.actor(lease=600000), f"'scene', 'k', 2, '{uuid.uuid4()}'"
    assert [a.ask("acquire k 0"), a.ask("append k a")] == ["1", "1"]
    stage.one(f"SELECT oplog_metadata_upsert({successor})")
    stage.one(f"SELECT fenced_delete({successor})")

    assert a.ask("read k 0") == "refused"


@plays("postgresql", "sql")
def test_a_read_that_misses_a_known_entry_fails(stage, place):
    """The entries vanish, as they would if a read reached a standby after all."""
    a = stage.actor(lease=60000)
    write_three(stage, "inherited")
    assert [a.ask("acquire inherited 0"), a.ask("acquire own 0")] == ["2", "1"]
    assert [a.ask("append own a"), a.ask("append own b")] == ["1", "2"]
    place.server.sql("ALTER TABLE fence_internal.entry DISABLE TRIGGER ALL;"
                     " DELETE FROM fence_internal.entry WHERE idx > 1", stage.address["dbname"])

    for key, last in ("inherited", 5), ("own", 2):
        for begin in 0, last:
            read = a.send(f"read {key} {begin}")
            assert read.answer() == "other"
            assert f"was not read up to idx {last}," in " ".join(read.reply())
