"""REPLACE, where triggers and foreign keys create a conflict after Fence has looked for one."""
import collections
import contextlib
import re
import shutil
import sqlite3

import pytest
import release
from commands import run, succeed
from fenced_file import EPOCH, EXTENSION, OWNER, connect
from sqlite.job_table import COLUMNS, PROTECT, SET_UP, WARN, findings, refused, rows

ASSERT = f"SELECT fence_assert('n', 'k', {EPOCH}, '{OWNER}')"
MOVES = "UPDATE job SET email = NEW.email WHERE id = 'k'"
TAKES = "REPLACE INTO job(id, email) VALUES ('new', 'new@')"


@pytest.fixture(name="db")
def shared_table(open_file):
    db = open_file(isolation_level=None)
    db.executescript(SET_UP)
    return db


def before_insert(body, create="CREATE TRIGGER"):
    return f"{create} mine BEFORE INSERT ON job WHEN NEW.id = 'new' BEGIN {body}; END"


# SQLite fires the newest trigger first, so protecting again puts Fence's lookup before these.
@pytest.mark.parametrize("triggers, replaces", [
    (before_insert(MOVES), TAKES),
    (before_insert(MOVES), "WITH x AS (SELECT 1) INSERT /* INTO */ OR -- SET\n replace INTO"
                           " job(id, email) VALUES ('new', 'new@')"),
    (before_insert(MOVES).replace("BEFORE", ""), TAKES),
    (before_insert("UPDATE OR IGNORE [JOB] SET note = 1 IS DISTINCT FROM max(1, 2), -- ;\n"
                   " (v, `Email`) = (v, NEW.email) WHERE id = 'k'"), TAKES),
    (before_insert("UPDATE job SET oid = 7 WHERE id = 'k'"),
     "REPLACE INTO job(rowid, id) VALUES (7, 'new')"),
    (before_insert("INSERT INTO job(id, email) VALUES ('victim', NEW.email)"), TAKES),
    (f"CREATE TRIGGER mine BEFORE UPDATE ON job WHEN NEW.id = 'free' BEGIN {MOVES}; END",
     "UPDATE OR REPLACE job SET email = 'new@' WHERE id = 'free'"),
    (f"""CREATE VIEW "a""b" AS SELECT email FROM job;
         CREATE TRIGGER via INSTEAD OF INSERT ON "a""b" BEGIN {MOVES}; END;
         {before_insert('INSERT INTO [a"b] VALUES (NEW.email)')}""", TAKES),
    (f"""CREATE TRIGGER outer AFTER INSERT ON parent BEGIN {TAKES}; END; {before_insert(MOVES)}""",
     "INSERT INTO parent VALUES (2)"),
])
def test_no_trigger_brings_a_row_into_conflict_after_the_lookup(db, triggers, replaces):
    db.executescript(f"INSERT INTO job(id) VALUES ('free'); {triggers}; {COLUMNS}")
    before = rows(db)
    for recursive in (0, 1):
        db.execute(f"PRAGMA recursive_triggers = {recursive}")
        refused(db, replaces)
        assert rows(db) == before
    assert findings(db) == []


def test_a_temp_trigger_is_noticed_as_soon_as_it_exists(db):
    db.executescript(f"""{before_insert('INSERT INTO parent VALUES (2)')}; {COLUMNS};
        UPDATE job SET note = 1; PRAGMA temp_store = MEMORY; BEGIN; UPDATE job SET note = 2;
        CREATE TEMP TRIGGER via AFTER INSERT ON parent BEGIN UPDATE job SET email = 'new@'; END""")
    refused(db, TAKES, 'ZF005.*"n/k"')


@pytest.mark.parametrize("rowid", ["", "WITHOUT ROWID"])
@pytest.mark.parametrize("email, triggers", [
    ("UNIQUE ON CONFLICT REPLACE", before_insert(MOVES)),
    ("UNIQUE ON CONFLICT REPLACE REFERENCES address(email) ON UPDATE CASCADE",
     before_insert("UPDATE address SET email = NEW.email WHERE email = 'k@'")),
])
def test_a_constraint_replaces_without_the_statement(open_file, rowid, email, triggers):
    db = open_file(isolation_level=None)
    db.executescript(f"""PRAGMA foreign_keys = ON; CREATE TABLE address(email PRIMARY KEY);
        CREATE TABLE job(id PRIMARY KEY, email {email}) {rowid}; {triggers};
        INSERT INTO address VALUES ('k@'); INSERT INTO job VALUES ('k', 'k@'); {PROTECT};
        SELECT fence_protect_columns('job', '[]', 'anyone')""")
    refused(db, "INSERT INTO job VALUES ('new', 'new@')", 'ZF005.*"n/k"')


def test_the_foreign_key_of_one_replaced_row_makes_no_second_one(open_file):
    db = open_file(isolation_level=None)
    db.executescript(f"""PRAGMA foreign_keys = ON;
        CREATE TABLE job(number INTEGER PRIMARY KEY, id, email UNIQUE);
        CREATE TABLE child(job REFERENCES job ON DELETE CASCADE);
        INSERT INTO job VALUES (1, 'k', 'k@'), (2, 'other', 'other@'); INSERT INTO child VALUES (1);
        {PROTECT}; SELECT fence_protect_columns('job', '[]');
        CREATE TRIGGER mine AFTER DELETE ON child
          BEGIN UPDATE job SET email = 'new@' WHERE id = 'other'; END; BEGIN; {ASSERT}""")
    refused(db, "REPLACE INTO job VALUES (1, 'k', 'new@')", 'ZF005.*"n/other"')


@pytest.mark.parametrize("create", ["CREATE TRIGGER", "CREATE TEMP TRIGGER"])
@pytest.mark.parametrize("shape", ["UNIQUE (a, b))",
                                   "PRIMARY KEY (id), UNIQUE (a, b)) WITHOUT ROWID"])
def test_a_trigger_does_not_complete_the_conflict_of_the_updated_row(open_file, shape, create):
    db = open_file(isolation_level=None)
    db.executescript(f"""CREATE TABLE job(id, a, b, {shape};
        INSERT INTO job VALUES ('k', 1, 1), ('other', 2, 2); {PROTECT}; BEGIN; {ASSERT}; COMMIT;
        {create} mine BEFORE UPDATE OF a ON job BEGIN UPDATE job SET b = 2 WHERE id = OLD.id; END;
        BEGIN; {ASSERT}; UPDATE job SET b = b WHERE id = 'k'""")
    replaces = "UPDATE OR REPLACE job SET a = 2 WHERE id = 'k'"
    refused(db, replaces, "ZF012.*BEFORE UPDATE trigger")
    db.execute("UPDATE job SET a = 3 WHERE id = 'k'")
    db.execute("SELECT fence_override('job')")
    db.execute(replaces)


@pytest.fixture(name="ordered")
def table_whose_constraint_replaces(open_file):
    """A change of `pos` first moves the row to list 2, where 'other' has place 2."""
    db = open_file(isolation_level=None)
    db.executescript(f"""PRAGMA foreign_keys = ON; CREATE TABLE place(id PRIMARY KEY);
        CREATE TABLE job(id, list, pos REFERENCES place ON UPDATE CASCADE ON DELETE SET NULL,
          note UNIQUE, UNIQUE (list, pos) ON CONFLICT REPLACE);
        INSERT INTO place VALUES (1), (2), (3);
        INSERT INTO job VALUES ('k', 1, 1, 'k'), ('other', 2, 2, 'other');
        CREATE TRIGGER mine BEFORE UPDATE OF id, "POS" ON job
          BEGIN UPDATE job SET list = 2 WHERE id = OLD.id; END; {PROTECT}""")
    return db


@pytest.mark.parametrize("sql", [
    "INSERT INTO job VALUES ('k', 1, 3, 'UPDATE job SET pos = 2')",
    "REPLACE INTO job VALUES ('k', 1, 1, 'new')",
    "WITH x AS (SELECT 3) INSERT INTO job SELECT 'k', 1, *, 0 FROM x WHERE 1"
    " ON CONFLICT DO NOTHING",
    "INSERT INTO job VALUES ('k', 1, 3, 'k') ON CONFLICT (note) DO UPDATE SET note = 'new'",
    "DELETE FROM job WHERE id = 'k'",
    "UPDATE job SET note = pos WHERE id = 'k' RETURNING id, pos",
])
def test_a_statement_that_cannot_fire_the_trigger_needs_only_its_keys(ordered, sql):
    before = rows(ordered)
    refused(ordered, sql)
    ordered.executescript(f"BEGIN; {ASSERT}; {sql}; COMMIT")
    assert before[1] in rows(ordered) and rows(ordered) != before


def test_such_a_statement_replaces_no_row_of_another_key(ordered):
    ordered.executescript(f"BEGIN; {ASSERT}")
    refused(ordered, "INSERT INTO job VALUES ('k', 2, 2, 'new')", 'ZF005.*"n/other"')


FIRES = "UPDATE job SET pos = 2 WHERE id = 'k'"


@pytest.mark.parametrize("triggers, sql", [
    ("", FIRES),
    ("", "WITH x AS (SELECT 1) UPDATE main.[JOB] AS j SET note = 0, (list, `pos`) = (list, 2)"
         " WHERE id = 'k'"),
    ("", "UPDATE job SET note = :from, pos = 2 WHERE id = 'k'"),
    ("", "UPDATE job SET note = $a('), pos = 2 WHERE id = 'k'"),
    ("", "INSERT INTO job VALUES ('k', 1, 3, 'k') ON CONFLICT (note) DO UPDATE SET pos = 2"),
    ("", "UPDATE place SET id = 4 WHERE id = 1"),
    ("", "DELETE FROM place WHERE id = 1"),
    ("", "DROP TABLE place"),
    (f"CREATE TRIGGER via AFTER INSERT ON job BEGIN {FIRES} AND pos = 1; END",
     "INSERT INTO job VALUES ('k', 3, 3, 'new')"),
    (f"CREATE TEMP TRIGGER via AFTER INSERT ON work BEGIN {FIRES}; END",
     "INSERT INTO work VALUES (1)"),
    (f"""CREATE VIEW v AS SELECT 1 AS a; CREATE TRIGGER via INSTEAD OF UPDATE OF a ON v
         BEGIN INSERT INTO work VALUES (1); END;
         CREATE TRIGGER next BEFORE INSERT ON work BEGIN {FIRES}; END""", "UPDATE v SET a = 2"),
    (f"""PRAGMA recursive_triggers = ON; CREATE UNIQUE INDEX step ON work(step);
         INSERT INTO work VALUES (1); CREATE TRIGGER via AFTER DELETE ON work BEGIN {FIRES}; END""",
     "REPLACE INTO work VALUES (1)"),
])
def test_a_statement_that_can_fire_it_is_refused(ordered, triggers, sql):
    ordered.executescript(f"{triggers}; BEGIN; {ASSERT}")
    ordered.execute("UPDATE job SET note = note WHERE id = 'k'")  # its verdict is not kept
    before = rows(ordered)
    with pytest.raises(sqlite3.Error, match="ZF012.*BEFORE UPDATE trigger"):
        ordered.execute(sql, collections.defaultdict(int))
    assert rows(ordered) == before


def test_so_is_one_that_a_function_runs_inside_a_harmless_statement(ordered):
    ordered.create_function("nested", 0, lambda: refused(ordered, FIRES, "ZF012.*BEFORE UPDATE"))
    ordered.executescript(f"""CREATE TEMP TRIGGER via AFTER INSERT ON job
          BEGIN SELECT nested(); END;
        BEGIN; {ASSERT}; INSERT INTO job VALUES ('k', 3, 3, 'new'), ('k', 4, 3, 'next'); COMMIT""")
    assert len(rows(ordered)) == 4


def test_so_is_one_of_fence_itself(ordered):
    """In Debian's shell, because Python's newer SQLite refuses a trigger on a shadow table."""
    before, (_, _, path) = rows(ordered), ordered.execute("PRAGMA database_list").fetchone()
    status, said = run("sqlite3", "-cmd", f".load {EXTENSION}", path, f"""
        CREATE TEMP TRIGGER via AFTER INSERT ON fence_oplog_v1 BEGIN {FIRES}; END; BEGIN; {ASSERT};
        SELECT fenced_append('n', 'k', {EPOCH}, '{OWNER}', 100, 'p'); COMMIT""")
    assert status != 0 and re.search("ZF020|triggers on shadow tables", said)
    assert rows(ordered) == before


def test_a_parameter_does_not_hide_a_replace(db):
    db.executescript(f"{before_insert(MOVES)}; {COLUMNS}")
    with pytest.raises(sqlite3.Error, match="^ZF005"):
        db.execute(f"WITH x AS (SELECT :set) {TAKES}", {"set": 1})


@pytest.mark.parametrize("shape", ["(place INTEGER PRIMARY KEY, id)",
                                   "(place PRIMARY KEY, id) WITHOUT ROWID"])
def test_a_trigger_puts_no_other_row_in_the_place_of_the_checked_one(open_file, shape):
    db = open_file(isolation_level=None)
    db.executescript(f"""CREATE TABLE job{shape}; INSERT INTO job VALUES (1, 'k'), (2, 'other');
        {PROTECT}; SELECT fence_protect_columns('job', '[]');
        CREATE TRIGGER mine BEFORE DELETE ON job BEGIN UPDATE job SET place = place - 1; END;
        BEGIN; {ASSERT}""")
    refused(db, "DELETE FROM job WHERE id = 'k'", 'ZF005.*"n/other"')


@pytest.mark.parametrize("triggers, sql", [
    (f"""ALTER TABLE work ADD code; CREATE UNIQUE INDEX code ON work(code);
         ALTER TABLE job ADD work REFERENCES work(code) ON UPDATE CASCADE;
         {before_insert('UPDATE work SET step = 1')}""", "UPDATE OR REPLACE job SET note = 1"),
    (before_insert(MOVES), f"BEGIN; {ASSERT}; {TAKES}"),
    (before_insert(MOVES), f"{WARN}; {TAKES}"),
    (before_insert(MOVES), "UPDATE job SET email = replace(email, '@', '!')"),
    (before_insert("UPDATE job SET email = NULL"), TAKES.replace("REPLACE", "INSERT")),
    (before_insert("UPDATE job SET note = 'SET email' FROM parent, work WHERE email = 'k@';"
                   " UPDATE job SET note = 1"), TAKES),
    (before_insert("INSERT INTO work VALUES (1)"), TAKES),
    (before_insert("UPDATE job SET email = 'later@' WHERE id = 'new'").replace("BEFORE", "AFTER"),
     TAKES),
])
def test_other_triggers_and_statements_need_no_more_keys(db, triggers, sql):
    db.executescript(f"{triggers}; {COLUMNS}; {sql}")


def test_a_table_that_a_release_protected_gets_the_same_check(tmp_path):
    path = shutil.copy(release.SQLITE / "0.3.0.db", tmp_path)
    # As if the trigger had been there before the table was protected.
    succeed("sqlite3", path, """
        CREATE TRIGGER mine BEFORE INSERT ON run WHEN NEW.id = 'new'
          BEGIN UPDATE run SET rowid = 70 WHERE id = 'led'; END;
        PRAGMA writable_schema = ON;
        UPDATE sqlite_schema SET rowid = -rowid WHERE name = 'mine';
        UPDATE sqlite_schema SET rowid = -9999 WHERE name = 'run'""")
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        db.execute("SELECT fence_install()")
        refused(db, "REPLACE INTO run(rowid, id) VALUES (70, 'new')", 'ZF005.*"orders/led"')
        db.executescript("INSERT INTO run(id) VALUES ('new'); UPDATE run SET note = 1")
        assert rows(db, "SELECT severity FROM fence_doctor WHERE object LIKE '%run'") == [("info",)]
