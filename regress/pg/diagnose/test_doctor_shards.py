"""fence_doctor about shard spaces: what is wrong with each, and that its repair mends it."""
import doctor
from doctor import Case


def past_guards(table, sql):
    return (f"ALTER TABLE fence_internal.{table} DISABLE TRIGGER guard_rows; {sql};"
            f"ALTER TABLE fence_internal.{table} ENABLE ALWAYS TRIGGER guard_rows;")


def register(number, address, space="doc"):
    """Each by a lease and a process of its own."""
    return (f"SELECT fence.executor_register('{space}', '00000000-0000-4000-8000-{number:012d}',"
            f" '00000000-0000-4000-9000-{number:012d}', '{address}');")


SPACE = "SELECT fence.shard_space_create('doc', 3, 3600000);" + register(1, "a:1")
FORGET = "".join(past_guards(table, f"DELETE FROM fence_internal.{table}") for table in ("shard", "executor", "shard_space"))
UNBIND = past_guards("namespace", "UPDATE fence_internal.namespace SET shard_space = NULL")
NOBODY = "decode(repeat('00', 16), 'hex')"
CEILING = "9223372036854775807"


def case(kind, breaks, rows, setup=SPACE, undo="", **more):
    return Case(kind, breaks, rows, setup=setup, undo=undo + FORGET, **more)


SHARDS = [
    case("space_missing", past_guards("namespace", "INSERT INTO fence_internal.namespace VALUES ('bound', 'required', true, 'it''s \\ gone', 7)"),
         [("error", "namespace bound", "is bound to shard space it's \\ gone, which does not exist")], undo=UNBIND),
    case("space_missing", past_guards("shard_space", "DELETE FROM fence_internal.shard_space WHERE space = 'doc'"),
         [("error", "namespace shop", "is bound to shard space doc")], name="table",
         setup=SPACE + "SELECT fence.fence_namespace_set('shop', 'required', false, 'doc');"
         "SELECT fence.fence_protect('shop.orders', 'shop', '[\"id\"]', by => 'shard');", undo=UNBIND),
    case("protected_unbound", UNBIND, [("error", "table shop.orders", "by shard under namespace shop, which is not bound to a shard space")],
         setup=SPACE + "SELECT fence.fence_namespace_set('shop', 'required', false, 'doc');"
         "SELECT fence.fence_protect('shop.orders', 'shop', '[\"id\"]', by => 'shard');"
         "SELECT fence.fence_protect('shop.events', 'shop', '[\"region\", \"n\"]', subscriber => 'apply', by => 'any');", undo=UNBIND),
    # The lease is too short for the row to stay, and too long for it to go while it is looked at.
    case("address_shared", "SELECT fence.shard_space_create('doc', 3, 3000);" + register(2, "it''s") + register(3, "it''s") + register(4, "it''s"),
         [("warning", "shard space doc", "an executor at it's that was replaced twice within one lease period")],
         mends="SELECT pg_sleep(3)"),
    case("shards_ownerless", past_guards("shard", f"UPDATE fence_internal.shard SET owner = {NOBODY}, writer = {NOBODY},"
                                         " since_ms = since_ms - 3600001 WHERE shard < 2"),
         [("warning", "shard space doc", "but 2 shards had no owner for longer than one lease period")]),
    case("shards_ownerless", past_guards("shard", f"UPDATE fence_internal.shard SET owner = {NOBODY}, since_ms = since_ms - 3600001 WHERE shard = 1"),
         [("warning", "shard space doc", "but 1 shard had no owner")], name="one"),
    case("shard_at_ceiling", past_guards("shard", f"UPDATE fence_internal.shard SET seen = {CEILING} WHERE shard = 1"),
         [("warning", "shard 1 of the space doc", "has used up its epochs")]),
    case("shard_at_ceiling", past_guards("shard", f"UPDATE fence_internal.shard SET epoch = {CEILING}, seen = {CEILING} WHERE shard <> 1"),
         [("warning", f"shard {shard} of the space doc", "has used up its epochs") for shard in (0, 2)], name="owned"),
    case("space_unattended", "SELECT fence.shard_space_create('it''s', 2);",
         [("info", "shard space it's", "leaves 2 shards without a live owner")], name="new", mends=register(2, "b:1", "it''s")),
    case("space_unattended", past_guards("executor", "UPDATE fence_internal.executor SET deadline_ms = 1"),
         [("info", "shard space doc", "has no live executor, which leaves 3 shards without a live owner")], mends=register(2, "b:1")),
    case("space_unattended", "SELECT fence.executor_deregister('doc', '00000000-0000-4000-8000-000000000001');",
         [("info", "shard space doc", "has no live executor, which leaves 3 shards without a live owner")], name="ended", mends=register(2, "b:1")),
]


@doctor.each(SHARDS)
def test_weakness_is_named_and_repaired(healthy, case):
    doctor.check_case(healthy, case)


def test_shard_below_the_ceiling_moves_again(healthy):
    doctor.run_sql(healthy, doctor.WORLD + SPACE + register(2, "b:1") + past_guards(
        "shard", f"UPDATE fence_internal.shard SET epoch = {CEILING}, seen = {CEILING} WHERE shard = 1"))
    owner = "SELECT epoch || ' ' || address FROM fence.shard_assignments WHERE shard = 1"
    release = "SELECT fence.shard_release('doc', '00000000-0000-4000-8000-000000000001', '[1]')"
    doctor.run_sql(healthy, release)
    assert doctor.run_sql(healthy, owner) == f"{CEILING} a:1"
    row, = doctor.doctor(healthy)
    doctor.run_sql(healthy, row[3])
    doctor.run_sql(healthy, release)
    assert doctor.run_sql(healthy, owner) == f"{(1 << 62) + 1} b:1"
    doctor.run_sql(healthy, FORGET + doctor.AFTER_WORLD)
