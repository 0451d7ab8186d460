"""What the role `tenant` tries against the namespace `n` and the table `job` of another role.

It is a writer elsewhere, may protect its own tables, and has learned the owner's writer. Each
attempt is rolled back, and logs its result and what it had changed."""
import itertools
import json
import re

from pgserver import USER
from release import A, B

WORLD = """
    CREATE TABLE job(id text PRIMARY KEY, v int);
    CREATE TABLE gone();
    INSERT INTO job VALUES ('7', 1);
    SELECT fence.fence_protect('job', 'n', '["id"]'), fence.fence_protect('gone', 'n', key => '7');
    DROP TABLE gone;
    GRANT ALL ON job TO tenant;
    SELECT fence.fence_grant_writer('tenant', 'own');
    GRANT EXECUTE ON FUNCTION fence.fence_protect, fence.fence_unprotect, fence.fence_protect_mode,
      fence.fence_protect_columns, fence.fence_override TO tenant"""
# The second key is released, which is the case of a short path.
KEYS = [f"fence_campaign('n', '7', '{A}', 3600000)",
        f"fenced_append('n', '7', 1, '{A}', 1, 'secret')",
        f"fenced_put('n', '7', 1, '{A}', 'name', 'secret')", f"fence_campaign('n', '8', '{A}')",
        f"fence_resign('n', '8', '{A}')"]
EXTENSIONS = ["shard_space_create('n', 2)", f"executor_register('n', '{A}', '{A}', 'name')",
              "delegation_scope_set('n')"]
STATE = """
    CREATE SCHEMA tenant AUTHORIZATION tenant;
    CREATE FUNCTION public.state() RETURNS text SECURITY DEFINER LANGUAGE plpgsql
      SET search_path = pg_catalog AS $$
    DECLARE
      digest text;
    BEGIN
      EXECUTE (SELECT format('SELECT md5(string_agg(part, %L ORDER BY part)) FROM (%s UNION ALL'
          ' SELECT pg_get_triggerdef(oid) || tgenabled::text FROM pg_trigger) AS parts(part)', ' ',
          string_agg(format('SELECT t::text FROM %s AS t', oid::regclass), ' UNION ALL '))
        FROM pg_class WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r')
      INTO digest;
      RETURN digest;
    END $$"""
TENANT = """
    CREATE TABLE tenant.own(id int NOT NULL, v int) PARTITION BY LIST (id);
    CREATE TABLE tenant.own_1 PARTITION OF tenant.own FOR VALUES IN (1);
    CREATE TABLE tenant.filled AS SELECT 2 AS id, 0 AS v;
    ALTER TABLE tenant.filled ALTER id SET NOT NULL;
    SELECT fence.fence_protect('tenant.own', 'own', '["id"]');
    CREATE FUNCTION tenant.nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
    CREATE FUNCTION tenant.try(statement text) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE
      operation text := coalesce(current_setting('attempt.operation', true), 'autovacuum');
      result text;
      outcome jsonb;
    BEGIN
      BEGIN
        EXECUTE statement INTO result;
        outcome := jsonb_build_array(result);  -- so that an error in state() is no refusal
        outcome := outcome || to_jsonb(public.state());
        RAISE 'undo';
      EXCEPTION WHEN OTHERS THEN
        outcome := coalesce(outcome, to_jsonb(SQLSTATE));
      END;
      RAISE LOG 'attempt %', jsonb_build_array(current_database(), operation, statement, outcome);
    END $$;
    CREATE FUNCTION tenant.attempt(statement text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
    BEGIN
      IF current_setting('attempt.operation', true) IS DISTINCT FROM 'none' THEN
        PERFORM tenant.try(statement);
      END IF;
      RETURN 0;
    END $$"""

CALLABLE = """
    SELECT p.oid::regproc::text, p.prosecdef, p.provariadic <> 0, ARRAY(
      SELECT ARRAY[coalesce(p.proargnames[a.place], 'key'), a.type::regtype::text]
      FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS a(type, place) ORDER BY a.place)
    FROM pg_proc AS p WHERE p.pronamespace::regnamespace::text LIKE 'fence%'
      AND has_function_privilege('tenant', p.oid, 'EXECUTE') AND p.prorettype <> 'trigger'::regtype
    ORDER BY p.oid"""
OWNER = {"namespace": "n", "key": "7", "epoch": 1, "writer": A}
# The key in an eviction: for fence_evict, and for a caller that has the key's lock.
HOLDERS_OF, TAKEN = "ROW('n', '7', 1, NULL)", "ROW('n', '7', NULL, NULL)"
# An argument gets the values of the first entry that has its name and type, its name or its type.
VALUES = {
    "fence_internal.invoker": ["current_user", "session_user"],
    "regclass": ["'public.job'", "{gone}"], "oid": ["'public.job'::regclass"],
    "namespace ns space scope staged_namespace": ["'n'"],
    "key:text": ["'7'", "'8'", "NULL"], "key:uuid keys:uuid[]": [f"'{B}'"], "key:boolean": ["true"],
    "key inserted_key": ["'7'"], "staged_key": ["'8'"], "writer holder executor": [f"'{A}'"],
    "keys:jsonb": ["'[7]'"], "columns:jsonb": ["""'["v"]'"""], "key_columns": ["""'["id"]'"""],
    "owners": [f"'{json.dumps([OWNER])}'"], "claims": ["""'[{"key": 7, "epoch": 2}]'"""],
    "mode": ["'warn'"], "inserts:text": ["'anyone'"], "by": ["'epoch'"], "subscriber": ["'apply'"],
    "lease_ms": ["60000", "7200000"], "idx": ["2"], "idxs": ["'{2}'"], "from_idx to_idx max": ["1"],
    "run": ["'1/'"], "name label payload value address request_id": ["'name'"],
    "token": [f"'{1:016x}-{1:016x}-{1:016x}'"], "prefix after": ["''"],
    "me": [HOLDERS_OF, TAKEN], "pids": ["'{0}'"],
    "began listed_at": ["pg_postmaster_start_time()"],
    "evictions": [f"ARRAY[ROW({me}, {pids}, now(), 0, 0, 0)]" for me in (HOLDERS_OF, TAKEN)
                  for pids in ("NULL", "'{0}'")],
    "steps node membership_epoch": ["NULL"], "text[] bigint[] bytea[]": ["'{7}'"],
    "bigint integer": ["1"], "boolean": ["true"], "jsonb": ["'[]'"]}


def called(statement):
    """The qualified name of the function in one of Attempts.calls, or ''."""
    return statement.partition("(SELECT ")[2].partition("(")[0]


def values_of(name, kind, values):
    if kind in ("record", "anyelement", '"any"'):
        return ["NULL::public.job" if name.endswith("row") else "7"]
    found = next((some for wanted in (f"{name}:{kind}", name, kind)
                  for names, some in values.items() if wanted in names.split()), ["NULL"])
    if kind == "uuid[]":
        return [f"ARRAY[{found[0]}]::uuid[]"]
    return [f"{value}::{kind}" for value in found]


class Attempts:
    def __init__(self, fence, version=None):
        self.fence = fence
        fence.install(version)
        fence.run(fence.installer, WORLD)
        for call in KEYS + (EXTENSIONS if fence.edition == "extension" else []):
            fence.run(fence.installer, f"SELECT fence.{call}")
        (self.gone,), = fence.run(USER, "SELECT relation::oid FROM fence.fence_protected"
                                        " WHERE key IS NOT NULL")
        fence.run(USER, STATE)
        fence.run("tenant", TENANT)

    def calls(self, only_definers=False, **other_values):
        """A query for each function that the tenant may execute, and each choice of arguments."""
        values = {**other_values, **{names: some for names, some in VALUES.items()
                                     if names not in other_values}}
        for name, is_definer, is_variadic, arguments in self.fence.run(USER, CALLABLE):
            choices = itertools.product(*(values_of(*one, values) for one in arguments))
            for chosen in choices if is_definer or not only_definers else ():
                listed = ", ".join(chosen).replace("{gone}", str(self.gone))
                listed = "VARIADIC " * (is_variadic and "[]" in listed) + listed
                yield f"SELECT array_agg(one::text) FROM (SELECT {name}({listed})) AS one"

    def run(self, role, operation, *statements):
        with self.fence.server.connect(user=role, dbname=self.fence.database) as db:
            db.execute("SELECT set_config('attempt.operation', %s, false)", [operation])
            for statement in statements:
                db.execute(*(statement if isinstance(statement, tuple) else [statement]))

    def directly(self, role, statements):
        """The outcomes when the role runs the statements itself, each in a transaction block."""
        self.run(role, role, *itertools.chain.from_iterable(
            ("BEGIN", ("SELECT tenant.try(%s)", [one]), "ROLLBACK") for one in statements))
        return self.outcomes(role)

    def outcomes(self, operation):
        """{statement: its SQLSTATE, or [its result, the state after it]}"""
        begins = re.escape(json.dumps([self.fence.database, operation])[:-1])
        lines = re.findall(f"LOG:  attempt ({begins}.*)\n", self.fence.server.log())
        return {statement: outcome for _, _, statement, outcome in map(json.loads, lines)}
