"""A refusal shows a row's key only to a role that could read it."""
import psycopg
import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.shared_table import shared_table  # noqa: F401

pytestmark = [ON_BOTH_EDITIONS, pytest.mark.expects_in_log("not_asserted")]

TABLES = """CREATE TABLE {t}_parent(n int PRIMARY KEY); INSERT INTO {t}_parent VALUES (1);
    CREATE TABLE {t}(id text NOT NULL, state text, result json,
                     n int DEFAULT 1 REFERENCES {t}_parent ON DELETE CASCADE);
    CREATE POLICY deletes ON {t} FOR DELETE USING (true)"""
SECURED = "; ALTER TABLE {t} ENABLE ROW LEVEL SECURITY"


def words_of(diagnostic):
    return f"{diagnostic.message_primary} {diagnostic.message_detail} {diagnostic.message_hint}"


@pytest.mark.parametrize("mode", ["refuse", "warn"])
@pytest.mark.parametrize("grant, target, is_shown", [
    pytest.param("GRANT DELETE ON {t}_parent TO ROLE_", "{t}_parent", False, id="cascade"),
    pytest.param("GRANT DELETE ON {t} TO ROLE_", "{t}", False, id="no select"),
    pytest.param("GRANT SELECT, DELETE ON {t} TO ROLE_" + SECURED, "{t}", False, id="row security"),
    pytest.param("GRANT SELECT, DELETE ON {t} TO ROLE_", "{t}", True, id="table's reader"),
    pytest.param("GRANT DELETE ON {t}_parent TO ROLE_; SELECT fence_grant_reader('ROLE_')",
                 "{t}_parent", True, id="namespace's reader")])
def test_who_sees_the_key(table, scene, mode, grant, target, is_shown):
    role, db = scene.writer_role("another")
    table.create(TABLES).administer(
        f"SELECT fence_protect_mode('{{t}}', '{mode}'); {grant.replace('ROLE_', role)}")
    said = []
    db.add_notice_handler(lambda notice: said.append((notice.sqlstate, words_of(notice))))
    try:
        db.execute(table.fill(f"DELETE FROM {target}"))
    except psycopg.Error as error:
        said.append((error.sqlstate, words_of(error.diag)))
    (code, words), = said
    # The table's name has the key in it too.
    assert (code, scene.key in words.replace(table.name, "")) == ("ZF005", is_shown), words
