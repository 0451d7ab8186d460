"""fence_doctor after a schema-diff tool has replaced a table's triggers, on both editions."""
import doctor
import psycopg
import pytest
from copies import by_psql, dump, load
from scene import owner

BOTH = pytest.mark.parametrize("edition", doctor.BOTH, indirect=True, scope="module")
EXTENSION = pytest.mark.parametrize("edition", ["extension"], indirect=True, scope="module")

# The partition's columns have other numbers than its parent's.
TABLE = """
    CREATE TABLE "Job"(id int NOT NULL, "a, b" text NOT NULL, state text, note text)
      PARTITION BY LIST (id);
    CREATE TABLE job_1(note text, state text, "a, b" text NOT NULL, id int NOT NULL);
    ALTER TABLE "Job" ATTACH PARTITION job_1 DEFAULT;
    INSERT INTO "Job" VALUES (1, 'x')"""
ODD = "it's \\ \"é\" (%s)"
TRIGGERS = """
    SELECT tgrelid::regclass::text, tgname, pg_get_triggerdef(oid) FROM pg_trigger
    WHERE tgname ~ '^fence_' AND tgparentid = 0 ORDER BY 1, 2"""
SETTINGS = """SELECT namespace, key_columns, key, by, subscriber, columns, inserts
    FROM fence_protected JOIN fence_protected_settings USING (relation)"""
UPDATE = """UPDATE "Job" SET note = 'anyone'"""


class Job:
    """The table, protected in a transaction that is rolled back."""

    def __init__(self, db):
        self.db = db
        db.execute(f"SET search_path = public, fence; {TABLE}")
        self.protect()

    def protect(self, namespace="n", key_columns='["id"]', key=None, by="epoch",
                subscriber="refuse", columns='["state"]', inserts="owner"):
        self.db.execute("""SELECT fence_protect('"Job"', %s, %s, %s, %s, %s)""",
                        (namespace, key_columns, key, by, subscriber))
        self.db.execute("""SELECT fence_protect_columns('"Job"', %s, %s)""", (columns, inserts))

    def rows(self, query):
        return self.db.execute(query).fetchall()

    def state(self):
        return self.rows(SETTINGS), self.rows(TRIGGERS)

    def wanted(self, before="", **settings):
        """The state of the tool's other database, which has run the calls."""
        with self.db.transaction(force_rollback=True):
            self.db.execute(before)
            self.protect(**settings)
            return self.state()

    def replace(self, triggers):
        """As migra does, for each trigger whose definition differs."""
        for table, name, definition in set(triggers) - set(self.rows(TRIGGERS)):
            self.db.execute(f"DROP TRIGGER IF EXISTS {name} ON {table}; {definition};"
                            f" ALTER TABLE {table} ENABLE ALWAYS TRIGGER {name}")

    def findings(self):
        return self.rows("SELECT * FROM fence_doctor() WHERE object ~* 'job'")

    def repair(self, *words):
        """The only finding is an error with these words. Returns its repair, which has run."""
        (severity, _, problem, repair), = self.findings()
        assert severity == "error" and all(word in problem for word in words), problem
        self.db.execute(repair)
        assert self.findings() == []
        return repair

    def is_refused(self, statement, code="ZF005"):
        try:
            with self.db.transaction(force_rollback=True):
                self.db.execute(statement)
        except psycopg.Error as error:
            assert error.sqlstate == code, error
            return True
        return False


@pytest.fixture
def job(healthy):
    with healthy.connect(autocommit=False) as db:
        yield Job(db)
        db.rollback()


@BOTH
def test_one_more_listed_column(job):
    job.replace(job.wanted(columns='["state", "note"]')[1])
    job.db.execute("SELECT fence_install()")
    assert not job.is_refused(UPDATE)
    repair = job.repair('columns is ["state", "note"] in fence_truncate but registered as'
                        ' ["state"] (the repair follows the triggers)')
    assert job.is_refused(UPDATE)
    assert "fence_protect(" not in repair  # which would block readers


@BOTH
def test_another_namespace(job):
    job.replace(job.wanted(namespace="other")[1])
    job.repair('namespace is "other"', 'registered as "n"')
    for namespace, refused in (("n", True), ("other", False)):
        assert refused == job.is_refused(
            f"""SELECT oplog_metadata_upsert('{namespace}', '1', 1, '{owner(1)}');
                SELECT fence_assert('{namespace}', '1', 1, '{owner(1)}'); DELETE FROM "Job" """)


CHANGES = {
    "namespace": ({}, {"namespace": ODD}),
    "key_columns": ({}, {"key_columns": '["a, b"]'}),
    "key_columns more": ({}, {"key_columns": '["id", "a, b"]'}),
    "key_columns order": ({"key_columns": '["id", "a, b"]'}, {"key_columns": '["a, b", "id"]'}),
    "key instead of columns": ({}, {"key_columns": "[]", "key": ODD}),
    "key_columns instead of key": ({"key_columns": "[]", "key": "k"}, {}),
    "key": ({"key_columns": "[]", "key": "k"}, {"key_columns": "[]", "key": "l"}),
    "subscriber": ({}, {"subscriber": "apply"}),
    "subscriber back": ({"subscriber": "apply"}, {}),
    "columns none": ({}, {"columns": "[]"}),
    "columns all": ({}, {"columns": None}),
    "columns first": ({"columns": None}, {"columns": '["a, b"]'}),
    "inserts": ({}, {"inserts": "anyone"}),
    "inserts back": ({"inserts": "anyone"}, {}),
    "namespace and all else": ({}, {"namespace": "m", "key_columns": "[]", "key": "k",
                                    "subscriber": "apply", "columns": "[]", "inserts": "anyone"}),
}


@pytest.mark.long(but="sql")
@BOTH
@pytest.mark.parametrize("change", CHANGES)
def test_the_repair_completes_the_migration(job, change):
    before, after = CHANGES[change]
    job.protect(**before)
    assert job.findings() == []
    wanted = job.wanted(**after)
    job.replace(wanted[1])
    job.repair(f" {change.split()[0]} is ", "follows the triggers")
    assert job.rows(SETTINGS) == wanted[0]


@BOTH
@pytest.mark.parametrize("dropped, after", [("state", {"columns": '["note"]'}),
                                            ('"a, b"', {"key_columns": '["id"]'})])
def test_no_other_repair_undoes_a_migration_that_also_drops_a_column(job, dropped, after):
    job.protect(key_columns='["id", "a, b"]')
    drop = f'ALTER TABLE "Job" DROP {dropped} CASCADE'
    wanted = job.wanted(drop, **{"key_columns": '["id", "a, b"]', **after})
    job.db.execute(drop)
    job.replace(wanted[1])
    job.repair("follows the triggers")
    assert job.state() == wanted


@BOTH
def test_each_trigger_alone(job):
    before = job.state()
    for trigger in set(job.wanted(namespace="m", inserts="anyone")[1]) - set(before[1]):
        with job.db.transaction(force_rollback=True):
            job.replace([trigger])
            job.repair(f" in {trigger[1]} ")
            # Only the triggers that hold a setting for the whole table can change it.
            assert job.rows(SETTINGS) == {
                ('"Job"', "fence_rows"): job.wanted(namespace="m"),
                ('"Job"', "fence_truncate"): job.wanted(inserts="anyone"),
            }.get(trigger[:2], before)[0]


@BOTH
def test_a_partition_with_settings_of_its_own(job):
    before = job.state()
    job.replace([("job_1", name, definition.replace('"Job"', "job_1"))
                 for table, name, definition in job.wanted(inserts="anyone")[1]
                 if (table, name) == ('"Job"', "fence_truncate")])
    job.repair('inserts is "anyone" in fence_truncate on public.job_1', "restores the triggers")
    assert job.state() == before


@BOTH
@pytest.mark.parametrize("elsewhere, after", [
    ('ALTER TABLE "Job" ADD extra int', {"columns": '["extra"]'}),
    ('UPDATE job_1 SET note = 1; ALTER TABLE "Job" ALTER note SET NOT NULL',
     {"key_columns": '["note"]'})], ids=["column", "key"])
def test_settings_that_do_not_fit_this_database_are_taken_back(job, elsewhere, after):
    before = job.state()
    job.replace(job.wanted(elsewhere, **after)[1])
    job.repair("restores the triggers")
    assert job.state() == before


@BOTH
@pytest.mark.parametrize("trigger, old, new", [
    ("fence_truncate", "}", ""), ("fence_truncate", r"\)$", ", '')"),
    ("fence_rows|fence_delete", r"\('[^)]*\)$", "()"),
    ("fence_rows|fence_delete", "n(?='::text)|}", "m")],
    ids=["malformed", "one more", "none", "only in the clause"])
def test_arguments_that_fence_does_not_write(job, trigger, old, new):
    before = job.state()
    job.replace(job.db.execute(
        f"SELECT t, n, regexp_replace(d, %s, %s, 'g') FROM ({TRIGGERS}) AS g(t, n, d)"
        """ WHERE t = '"Job"' AND n ~ %s""",
        (old, new, trigger)))
    job.repair("has been modified")
    assert job.state() == before


@BOTH
def test_the_order_of_listed_columns_is_no_difference(job):
    job.protect(columns='["state", "note"]')
    job.replace(job.wanted(columns='["note", "state"]')[1])
    assert job.findings() == []


@BOTH
def test_renames_are_no_difference(job, edition):
    job.protect(key_columns='["id", "a, b"]')
    job.db.execute("""ALTER TABLE "Job" RENAME id TO n; ALTER TABLE "Job" RENAME "a, b" TO id;
                      ALTER TABLE "Job" RENAME state TO phase; ALTER TABLE "Job" RENAME TO job""")
    problems = [row[2] for row in job.findings()]
    assert len(problems) == (2 if edition == "sql" else 4) and "disagree" not in str(problems)


@pytest.mark.long
@BOTH
def test_a_copy_has_the_findings_of_its_source(healthy):
    def problems(database):
        with healthy.connect(dbname=database) as db:
            return [problem for problem, in db.execute(
                "SELECT problem FROM fence.fence_doctor() WHERE object ~* 'job'")]

    healthy.sql("CREATE DATABASE source TEMPLATE fence", database="postgres")
    with healthy.connect(dbname="source") as db:
        db.execute("SELECT fence.fence_adopt()")
        job = Job(db)
        for migrated in (False, True):
            if migrated:
                job.replace(job.wanted(namespace="m", inserts="anyone")[1])
            healthy.sql("CREATE DATABASE whole")
            healthy.sql("CREATE DATABASE empty")
            by_psql(healthy, "source", "whole")
            load(healthy, dump(healthy, "source", "--schema-only"), "empty")
            healthy.sql("SELECT fence.fence_adopt()", database="whole")
            healthy.sql("SELECT fence.fence_install()", database="empty")
            assert problems("whole") == problems("source") and len(problems("whole")) == migrated
            assert problems("empty") == []
            healthy.sql("DROP DATABASE whole")
            healthy.sql("DROP DATABASE empty")
    healthy.sql("DROP DATABASE source")


@EXTENSION
@pytest.mark.parametrize("by, kept", [("delegation", "delegation"), ("shard", "epoch"),
                                      ("nobody", "epoch")])
def test_another_authority_counts_if_this_database_has_it(job, by, kept):
    """A shard space is data, which the tool does not bring along."""
    job.replace([(table, name, definition.replace("epoch", by))
                 for table, name, definition in job.rows(TRIGGERS)])
    job.repair(f'by is "{by}" in fence_rows but registered as "epoch"')
    assert job.rows("SELECT by FROM fence_protected") == [(kept,)]


@EXTENSION
@pytest.mark.expects_in_log("guard_broken")
def test_the_ddl_guard_does_not_undo_a_migration_silently(job):
    (_, _, definition), = set(job.wanted(columns='["state", "note"]')[1]) - set(job.state()[1])
    replace = definition.replace("CREATE", "CREATE OR REPLACE")
    job.db.execute("""CREATE ROLE migrator; ALTER TABLE "Job" OWNER TO migrator;
        GRANT USAGE ON SCHEMA fence_internal TO migrator;
        GRANT EXECUTE ON FUNCTION fence_internal.refuse_truncate TO migrator;
        SELECT fence_guard_ddl(true)""")
    assert job.is_refused(f"SET ROLE migrator; {replace}", "ZF020")
    job.db.execute(replace)  # a superuser is only warned
    job.repair("follows the triggers")
    assert job.is_refused(UPDATE)
