"""The SQL of docs/operations/supabase.md, on a stock server among roles like Supabase's.

The installer stands for Supabase's postgres. Neither Debian nor conda-forge has PostgREST's server,
so `request` sends the transaction that its manual describes."""
import json
import re
import uuid

import psycopg
import pytest
import transcript
from docs.sweeping import check_sweep
from sql_edition import INSTALLER, SqlServer

pytestmark = pytest.mark.long

PAGE = (transcript.TOP / "docs/operations/supabase.md").read_text(encoding="utf-8")
BLOCKS = [body for language, body in transcript.BLOCK.findall(PAGE) if language == "pgsql"]
API = "anon, authenticated, service_role"
PLATFORM = f"""
    CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE service_role BYPASSRLS;
    CREATE ROLE authenticator LOGIN NOINHERIT IN ROLE {API};
    CREATE ROLE supabase_auth_admin LOGIN NOINHERIT;
    ALTER ROLE {INSTALLER} CREATEROLE BYPASSRLS;
    GRANT {API}, pg_read_all_data TO {INSTALLER};
    ALTER DEFAULT PRIVILEGES FOR ROLE {INSTALLER} IN SCHEMA public GRANT ALL ON TABLES TO {API};
    ALTER DEFAULT PRIVILEGES FOR ROLE {INSTALLER} IN SCHEMA public GRANT ALL ON FUNCTIONS TO {API};
    ALTER DEFAULT PRIVILEGES FOR ROLE {INSTALLER} IN SCHEMA public GRANT ALL ON SEQUENCES TO {API};
    CREATE SCHEMA auth AUTHORIZATION supabase_auth_admin;
    SET ROLE supabase_auth_admin;
    CREATE TABLE auth.users(id uuid PRIMARY KEY);
    CREATE FUNCTION auth.uid() RETURNS uuid STABLE
      RETURN (current_setting('request.jwt.claims', true)::jsonb ->> 'sub')::uuid;
    GRANT USAGE ON SCHEMA auth TO {INSTALLER}, {API};
    GRANT ALL ON auth.users TO {INSTALLER}"""
DELETE_USER = "DELETE FROM auth.users WHERE id = %s RETURNING true"
TAKE = "SELECT public.take_job(job_id := %s)"
FINISH = """SELECT public.finish_job(job_id := b.job_id, epoch := b.epoch, writer := b.writer,
                                     output := b.output)
    FROM json_to_record(%s) AS b(job_id bigint, epoch bigint, writer uuid, output text)"""


class Project:
    def __init__(self, server):
        self.server = server

    def ask(self, login, sql, *values, before=()):
        """The first value of the result, or the code of the error."""
        try:
            with self.server.connect(autocommit=False, user=login, dbname="project") as db:
                for statement in before:
                    db.execute(*statement)
                cursor = db.execute(sql, values)
                return cursor.description and (cursor.fetchone() or [None])[0]
        except psycopg.Error as error:
            return error.sqlstate

    def request(self, role, sql, *values, user=None, mode="READ WRITE"):
        settings = "SELECT set_config('role', %s, true), set_config('request.jwt.claims', %s, true)"
        return self.ask("authenticator", sql, *values, before=[
            [f"SET TRANSACTION {mode}"], [settings, [role, json.dumps({"sub": user})]]])

    def queue_job(self):
        """Returns a new user, and the job that it has queued."""
        user = str(uuid.uuid4())
        self.ask("supabase_auth_admin", "INSERT INTO auth.users VALUES (%s)", user)
        job = self.request("authenticated", "INSERT INTO job(uid) VALUES (%s) RETURNING id", user,
                           user=user)
        assert isinstance(job, int)
        return user, job

    def finish(self, job, owner, output):
        return self.request("service_role", FINISH,
                            json.dumps({**owner, "job_id": job, "output": output}))


@pytest.fixture(name="project", scope="module", params=[
    "as installed", "pinned"])
def set_up_project(request):
    with SqlServer() as server:
        server.create_database("project", install=False)
        server.sql(PLATFORM, "project")
        server.psql(INSTALLER, "-f", server.script, database="project")
        pin = ["SELECT fence.fence_pin_search_path()"] if request.param == "pinned" else []
        for block in BLOCKS + pin:
            server.sql_as(INSTALLER, block, "project")
        yield Project(server)


def test_the_doctor_misses_only_timeouts_of_the_platforms_roles(project):
    found = project.server.sql_as(INSTALLER, "SELECT * FROM fence.fence_doctor()", "project")
    expected = r"setting fsync|role (authenticator|supabase_auth_admin)\|has no \w+_timeout"
    assert [line for line in found.splitlines() if not re.search(expected, line)] == []


def test_the_wrappers_refuse_a_superseded_caller(project):
    user, job = project.queue_job()
    assert project.request("service_role", TAKE, job, mode="READ ONLY") == "25006"
    old = project.request("service_role", TAKE, job)
    assert project.request("service_role", TAKE, job) == "ZF016"
    assert project.ask("worker", "SELECT fence.fence_depose('jobs', %s)", job) is True
    assert project.finish(job, old, "old") == "ZF003"
    new = project.request("service_role", TAKE, job)
    assert [project.finish(job, old, "old"), project.finish(job, new, "new")] == ["ZF001", ""]
    assert project.request("authenticated", "SELECT result FROM job", user=user,
                           mode="READ ONLY") == "new"
    assert project.request("service_role", TAKE, job)["epoch"] == "3"


def test_a_worker_writes_only_with_the_key(project):
    _, job = project.queue_job()
    update = "UPDATE job SET state = 'done' WHERE id = %s RETURNING state"
    assert project.ask("worker", update, job) == "ZF005"
    assert project.ask("worker", update, job,
                       before=[["SELECT fence.fence_acquire('jobs', %s)", [job]]]) == "done"


def test_the_roles_of_the_api_get_no_more_than_the_page_says(project):
    user, job = project.queue_job()
    project.ask(INSTALLER, """CREATE FUNCTION public.lent() RETURNS jsonb SECURITY DEFINER
                              RETURN fence.fence_acquire('jobs', 0)""")
    for role in "anon", "authenticated":
        for sql in ("SELECT take_job(0)", "SELECT lent()", "SELECT fence.fence_depose('jobs', 0)",
                    "TABLE fence.fence_leases", "DELETE FROM job"):
            assert project.request(role, sql, user=user) == "42501", sql
    assert project.request("service_role", "SELECT lent()")["epoch"] == "1"
    for sql, code in {f"UPDATE job SET result = '' WHERE id = {job}": "ZF005",
                      "TRUNCATE job": "42501", "SELECT fence.fence_override('job')": "42501",
                      "SELECT fence.fence_acquire('other', 0)": "42501"}.items():
        assert project.request("service_role", sql) == code, sql
    project.ask(INSTALLER, "DROP FUNCTION public.lent")


@pytest.mark.expects_in_log("fence terminated process")
def test_deleting_a_user_evicts_its_paused_worker_and_spares_other_users(project):
    (user, job), (_, other) = project.queue_job(), project.queue_job()
    owner, others_owner = (project.request("service_role", TAKE, one) for one in (job, other))
    with project.server.connect(user="worker", dbname="project") as paused:
        paused.execute("BEGIN")
        paused.execute("SELECT fence.fence_assert('jobs', %s, %s, %s)",
                       [job, owner["epoch"], owner["writer"]])
        paused.execute("UPDATE job SET result = 'late' WHERE id = %s", [job])
        assert project.ask("supabase_auth_admin", DELETE_USER, user) is True
        with pytest.raises(psycopg.OperationalError):
            paused.execute("COMMIT")
    assert project.ask("worker", "SELECT count(*) FROM job WHERE id = %s", job) == 0
    assert project.finish(job, owner, "late") == "ZF003"
    assert project.finish(other, others_owner, "in time") == ""


def test_deleting_a_user_needs_the_trigger_and_a_role_with_the_grant(project):
    user, _ = project.queue_job()
    assert project.ask("postgres", DELETE_USER, user, before=[
        ["DROP TRIGGER depose_jobs ON auth.users"], ["SET ROLE supabase_auth_admin"]]) == "ZF005"
    assert project.ask(INSTALLER, "SELECT leave()", before=[
        [f"""CREATE FUNCTION leave() RETURNS void SECURITY DEFINER LANGUAGE sql
             AS $$DELETE FROM auth.users WHERE id = '{user}'$$"""],
        ["SET ROLE authenticated"]]) == "42501"
    assert project.ask("supabase_auth_admin", DELETE_USER, user) is True


def test_the_sweep_removes_the_keys_of_finished_and_deleted_jobs(project):
    # The other tests have left leases.
    project.ask("worker", "SELECT fence.fence_depose('jobs', key) FROM fence.fence_leases")
    (_, job), (user, _) = project.queue_job(), project.queue_job()
    assert project.finish(job, project.request("service_role", TAKE, job), "done") == ""
    assert project.ask("supabase_auth_admin", DELETE_USER, user) is True
    with project.server.connect(user=INSTALLER, dbname="project") as db:
        check_sweep("docs/operations/supabase.md", "jobs", db)
