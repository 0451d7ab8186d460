"""fence_doctor about privileges on Fence's own objects. The SQL edition runs these tests too."""
import doctor
import pytest
from app_scene import ON_BOTH_EDITIONS
from copies import outcome
from doctor import Case

ANON = 'role "doc anon"'
ROLES = 'CREATE ROLE "doc anon" LOGIN; CREATE ROLE "doc boss";'
USUAL = ("fence.fence_protect, fence.fence_unprotect, fence.fence_protect_columns,"
         " fence.fence_protect_mode, fence.fence_override, fence.fence_test_reset,"
         " fence.fence_doctor")
INSTALLERS = ("fence.fence_purge, fence.fence_install, fence.fence_adopt,"
              " fence.fence_declare_restore, fence.fence_lineage_accept")


def unsafe(name, privileges, words, to='"doc anon"'):
    return Case("grant_unsafe", f"GRANT {privileges} TO {to};", [("warning", f"role {to}", words)],
                setup=ROLES, name=name)


GRANTS = [
    unsafe("one", "EXECUTE ON FUNCTION fence.fence_purge, fence.fence_doctor",
           "on fence.fence_purge, fence.fence_doctor,"),
    unsafe("all", "ALL ON ALL ROUTINES IN SCHEMA fence, fence_internal", " more,", "PUBLIC"),
    unsafe("usual to PUBLIC", "EXECUTE ON FUNCTION fence.fence_test_reset", "test_reset", "PUBLIC"),
    unsafe("not the installer", f"EXECUTE ON FUNCTION {INSTALLERS}", "and 2 more", '"doc App"'),
    unsafe("internal", "EXECUTE ON FUNCTION fence_internal.grant_access", "grant_access"),
    unsafe("tables", "SELECT, UPDATE, TRIGGER ON ALL TABLES IN SCHEMA fence, fence_internal",
           "on fence_internal.", '"doc App"'),
    unsafe("sequences", "ALL ON ALL SEQUENCES IN SCHEMA fence_internal", "on fence_internal."),
    unsafe("column", "SELECT (payload) ON fence_internal.entry", "on fence_internal.entry,"),
    unsafe("schema", "ALL ON SCHEMA fence", "on schema fence,"),
    Case("grant_usual", f'GRANT EXECUTE ON FUNCTION {USUAL} TO "doc anon";',
         [("info", ANON, "and 4 more")], setup=ROLES),
    Case("privileges_lost", 'REVOKE USAGE ON SCHEMA fence FROM "doc App";',
         [("error", "schema fence", "privileges were not restored")]),
    Case("public_lacks", "REVOKE ALL ON ALL ROUTINES IN SCHEMA fence_internal FROM PUBLIC;",
         [("error", "role PUBLIC", "lacks its privileges on fence_internal.")]),
]


@pytest.fixture(name="world")
def world_with_roles(healthy):
    doctor.run_sql(healthy, doctor.WORLD + ROLES + 'GRANT USAGE ON SCHEMA fence TO "doc anon";')
    yield healthy
    doctor.run_sql(healthy, doctor.AFTER_WORLD)


def repair_as_owner(server, repair):
    owner = server.sql("SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'fence'")
    doctor.run_sql(server, f"SET ROLE {owner}; {repair}")


def ask(server, role, sql):
    with server.connect(user=role) as session:
        return outcome(session, sql)


@doctor.each(GRANTS, in_gate=True, sql=doctor.shared(GRANTS))
def test_a_grant_is_named_and_repaired(healthy, case):
    doctor.check_case(healthy, case)


@ON_BOTH_EDITIONS
def test_a_platforms_grant_of_all_routines_is_one_finding_for_each_role(world):
    purge = "SELECT fence.fence_purge('shop', 0)"
    doctor.run_sql(world, 'GRANT ALL ON ALL ROUTINES IN SCHEMA fence TO "doc anon", "doc App"')
    assert ask(world, "doc anon", purge) == 0
    found = doctor.doctor(world)
    assert [row[:2] for row in found] == [("warning", 'role "doc App"'), ("warning", ANON)]
    for row in found:
        repair_as_owner(world, row[3])
    assert doctor.doctor(world) == []
    assert [ask(world, role, purge) for role in ("doc anon", "doc App")] == ["42501"] * 2
    assert ask(world, "doc App", "SELECT fence.fence_acquire('shop', 'k')")["epoch"] == "1"


@ON_BOTH_EDITIONS
def test_the_repair_removes_what_another_role_has_granted(world):
    doctor.run_sql(world, """
        GRANT USAGE ON SCHEMA fence TO "doc boss";
        GRANT EXECUTE ON FUNCTION fence.fence_purge TO "doc boss" WITH GRANT OPTION;
        SET ROLE "doc boss"; GRANT EXECUTE ON FUNCTION fence.fence_purge TO "doc anon";""")
    anon, boss = doctor.doctor(world)
    assert anon[1] == ANON
    repair_as_owner(world, anon[3])
    assert doctor.doctor(world) == [boss]


@ON_BOTH_EDITIONS
def test_what_readers_and_writers_may_call_is_no_finding(world):
    doctor.run_sql(world, """SELECT fence.fence_grant_reader('doc boss');
        GRANT EXECUTE ON FUNCTION fence.fence_version, fence.fence_renew_many TO PUBLIC;""")
    try:
        assert doctor.doctor(world) == []
    finally:
        doctor.run_sql(world, "REVOKE ALL ON FUNCTION fence.fence_version, fence.fence_renew_many"
                              " FROM PUBLIC")
