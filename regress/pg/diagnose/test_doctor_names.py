"""What Fence stores of a protected table, and what fence_doctor finds, in any session."""
import doctor
import pytest

pytestmark = pytest.mark.parametrize("edition", doctor.BOTH, indirect=True, scope="module")

UNUSUAL = """SET quote_all_identifiers = on; SET search_path = shop, fence_internal, fence;
    SELECT set_config('standard_conforming_strings', 'off', false)
    WHERE current_setting('server_version_num')::int < 190000;
    SET backslash_quote = off; SET bytea_output = escape;
    SET array_nulls = off; SET transform_null_equals = on"""
LISTS = r"""ALTER TABLE shop.orders ADD "NULL" int, ADD "a\'b" int;
    SELECT fence.fence_protect_columns('shop.orders', $$["NULL", "a\\'b"]$$)"""
STORED = """SELECT (to_jsonb(p) - 'relation')::text FROM fence_internal.protected AS p
    UNION ALL SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname ~ '^fence_'
    UNION ALL SELECT s::text FROM fence.fence_protected_settings AS s ORDER BY 1"""
# The extension guards its tables with triggers.
UNGUARDED = """ALTER TABLE fence_internal.protected DISABLE TRIGGER USER; {};
    DO $$BEGIN
      IF fence.fence_capabilities()->>'edition' = 'extension' THEN
        ALTER TABLE fence_internal.protected ENABLE ALWAYS TRIGGER guard_rows,
          ENABLE ALWAYS TRIGGER guard_truncate;
      END IF;
    END$$"""


@pytest.fixture
def db(healthy):
    with healthy.connect(autocommit=False) as connection:
        yield connection
        connection.rollback()


def findings(db):
    return db.execute("SELECT severity, problem FROM fence.fence_doctor()").fetchall()


@pytest.mark.parametrize("copied", [False, True], ids=["fence_protect", "fence_install"])
def test_nothing_stored_or_found_depends_on_a_setting(db, edition, copied):
    stored = []
    for settings in ("RESET ALL", UNUSUAL):
        with db.transaction(force_rollback=True):
            db.execute(settings)
            db.execute(doctor.WORLD.replace(r"""'it''s \ "ours"'""", r"$$it's \ $$") + LISTS)
            if copied:
                db.execute(UNGUARDED.format("DELETE FROM fence_internal.protected"))
                db.execute("SELECT fence.fence_install()")
            assert findings(db) == []
            if edition == "extension":
                assert db.execute("SELECT * FROM fence.fence_verify()").fetchall() == []
            db.execute("RESET ALL")
            assert findings(db) == []
            stored.append(db.execute(STORED).fetchall())
    assert stored[0] == stored[1] != []


@pytest.mark.parametrize("settings", ["RESET ALL", UNUSUAL], ids=["usual", "unusual"])
@pytest.mark.parametrize("name", ['"shop"."orders"', "shop.orders"])
def test_a_name_that_0_4_0_has_stored_counts_with_or_without_quotes(db, edition, name, settings):
    column = {"extension": "protected_as", "sql": "name"}[edition]
    db.execute(doctor.WORLD + UNGUARDED.format(
        f"UPDATE fence_internal.protected SET {column} = '{name}'"
        " WHERE relation = 'shop.orders'::regclass"))
    db.execute(settings)
    assert findings(db) == []
    db.execute("ALTER TABLE shop.orders RENAME TO old")
    assert [row[0] for row in findings(db)] == ["warning"]
    db.execute("CREATE TABLE shop.orders(LIKE shop.old)")
    assert [row[0] for row in findings(db)] == ["error"]
