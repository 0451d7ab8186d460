"""fence_doctor about record locks: what is wrong with the home, and that its repair mends it."""
import doctor
from copies import outcome as answer
from doctor import Case
from pg.lives import past_guards
from pg.locks import Lock, outcome
from scene import owner

COUNTER = "sequence fence_internal.delegation_counter"
NO_HOME = past_guards("home", "DELETE FROM fence_internal.home") + ";"  # as it is at first
GRANTED = "".join(f"SELECT fence.delegation_grant('doc', '{key}', '{owner(1)}', 60000, 0);" for key in "aab")
FORGET = "".join(past_guards(table, f"TRUNCATE fence_internal.{table}") + ";" for table in ("delegation", "life"))


def logged(kind, name, setting="is logged, so each delegation grant"):
    return Case("own_logged", f"ALTER {kind.upper()} fence_internal.{name} SET LOGGED;",
                [("warning", f"{kind} fence_internal.{name}", setting)], setup=GRANTED, undo=FORGET, name=name)


def membership(kind, breaks, problem, severity="info", **more):
    return Case(kind, breaks, [(severity, "membership", problem)], undo=NO_HOME, **more)


HOMES = [
    logged("table", "life"), logged("table", "delegation"), logged("sequence", "life_began"), logged("sequence", "delegation_counter"),
    Case("counter_set_back", "SELECT setval('fence_internal.delegation_counter', 2);", [("error", COUNTER, "has moved back below 3,")],
         setup="SELECT setval('fence_internal.delegation_counter', 1, false);" + GRANTED, undo=FORGET),
    membership("membership_staged", "SELECT fence.membership_stage(7, '[\"local\"]');", "is staged at epoch 7 but not active"),
    membership("membership_staged", "SELECT fence.membership_stage(7, '[\"a\", \"b\"]');", "is staged at epoch 7", name="of others",
               setup="SELECT fence.membership_install(6, '[\"a\", \"local\"]');"),
    membership("membership_empty", "SELECT fence.home_set_name('it''s');", "has no homes at epoch 1", name="renamed",
               mends="SELECT fence.membership_install(2, '[\"it''s\"]')"),
    membership("membership_empty", "SELECT fence.membership_install(3, '[]');", "has no homes at epoch 3",
               mends="SELECT fence.membership_install(4, '[\"local\"]')"),
    *(membership("membership_strange", past_guards("home", f"UPDATE fence_internal.home SET {change}"), "was stored by a version", "error",
                 setup="SELECT fence.membership_install(3, '[\"local\"]');", name=change.split()[0],
                 mends="SELECT fence.membership_install(4, '[\"local\"]')")
      for change in ("ring = 2", "protocol = 0", "homes = 'x'", "participants = '\\x00'")),
]


@doctor.each(HOMES)
def test_weakness_is_named_and_repaired(healthy, case):
    doctor.check_case(healthy, case)


def test_repair_of_a_name_is_the_one_that_is_printed(healthy):
    doctor.run_sql(healthy, "SELECT fence.home_set_name('it''s');")
    row, = doctor.doctor(healthy)
    doctor.run_sql(healthy, row[3].partition("only one: ")[2])
    assert doctor.doctor(healthy) == []
    assert doctor.run_sql(healthy, "SELECT fence.home_of('n', 'k')") == "it's"
    doctor.run_sql(healthy, NO_HOME)


def test_counter_that_a_role_has_set_back(healthy):  # P63
    """Who may write all data may write to sequences. No token repeats, and the repair gives higher ones."""
    doctor.run_sql(healthy, "CREATE ROLE doc_loader LOGIN; GRANT pg_write_all_data TO doc_loader;")
    with healthy.connect() as session:
        # On a new server the counter is so low that setting it back would repeat no token.
        session.execute("SELECT nextval('fence_internal.delegation_counter') FROM generate_series(1, 10)")
        locks = {key: Lock(session, key, "doc") for key in "ab"}
        tokens = {key: lock.grant(1).token for key, lock in locks.items()}
        with healthy.connect(user="doc_loader") as loader:
            assert answer(loader, "SELECT setval('fence_internal.delegation_counter', 1)") == 1
            assert answer(loader, "SELECT fence.delegation_recall('doc', 'a')") == "42501"
        assert outcome(locks["a"].renew, 1, tokens["a"]) == "ZF019"
        assert locks["b"].release(1, tokens["b"]) is True
        assert outcome(locks["b"].grant, 2) == "ZF019"
        assert locks["a"].is_held_by(1, tokens["a"])
        (_, _, problem, repair), = (row for row in doctor.doctor(healthy) if row[1] == COUNTER)
        assert "ZF019" in problem
        assert [row[2] for row in doctor.doctor(healthy) if row[1] == "role doc_loader"] == [
            "is a member of pg_write_all_data, so it can lock any table, write to any unprotected table and reset the token counter"]
        session.execute(repair)
        assert locks["a"].renew(1, tokens["a"]).token > max(tokens.values())
        assert locks["b"].grant(2).token > max(tokens.values())
    doctor.run_sql(healthy, "DROP OWNED BY doc_loader; DROP ROLE doc_loader;")
    assert doctor.doctor(healthy) == []
