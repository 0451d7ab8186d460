"""Every public call, written so that each repetition has new work to do.

In a row, $1 is the number of the repetition, counted from 1, $ns is the row's name, which serves as
its namespace, and $a and $b are two writers. The rows share a database and run in this order.
They are written for PostgreSQL, and serve all three implementations."""
import enum
import re
from typing import NamedTuple

# A cell warms up, and then runs in rounds. The server settles on a plan after five executions.
WARM_UP, REPETITIONS = 8, 102
# Where locks and memory are probed, modulo REPETITIONS: at the end of a round, and early in it.
PROBED = WARM_UP, 2 * WARM_UP

A, B = "aaaaaaaa-0000-4000-8000-000000000001", "bbbbbbbb-0000-4000-8000-000000000002"

# What else is in a call's transaction: no other call, the other calls of one autocommit statement,
# other statements or a subtransaction without BEGIN, or the rest of a transaction block.
Scope = enum.Flag("Scope", "ALONE STATEMENT IMPLICIT BLOCK")
ALONE, STATEMENT, IMPLICIT, BLOCK = Scope.__members__.values()
ANYWHERE = ~Scope(0)

Implementation = enum.Flag("Implementation", "EXTENSION SQL_EDITION SQLITE")
EXTENSION, SQL_EDITION, SQLITE = Implementation.__members__.values()
PG = EXTENSION | SQL_EDITION


class Call(NamedTuple):
    sql: str  # an expression, or an INSERT or UPDATE that returns one value
    returns: str = ""  # a regular expression for the result as text
    setup: str = ""  # statements that run beforehand, each in its own transaction
    each: str = ""  # the same, once for each repetition
    stored: str = ""  # a query, without its SELECT, for the number of committed repetitions
    beside: str = ""  # what another session is in the middle of
    needs: Scope = ANYWHERE  # anywhere else, the call raises ZF012
    error: str = ""  # the SQLSTATE of a call that is always refused
    refused: dict = {}  # on SQLite: the error in a context that has a certain trait
    keeps: int = 0  # see KEEPS
    caches: int = 0  # the bytes that a repetition adds to a cache that has a limit
    line: str = ""  # where a client can, it sends this line to COPY fenced_append instead
    sqlite: dict = {}  # the fields that differ there, beyond what sqlite_calls.py translates
    only: Implementation = PG | SQLITE

    def beside_work(self):
        """PostgreSQL refuses a SELECT that only takes a key, but not one that may also use it."""
        return self._replace(sql=f"used({self.sql}::text)")

    @property
    def is_write(self):
        return self.sql.startswith(("INSERT", "UPDATE"))

    @property
    def is_resend(self):
        return self.sql.startswith("fenced_append(") and "$1" not in self.sql


SCHEMA = """
CREATE FUNCTION code_of(statement text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN EXECUTE statement; EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END $$;
CREATE FUNCTION used(text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN $1; END $$;
-- Only a client can send the data of a COPY, so this takes it from a file.
CREATE FUNCTION copy_entry(text, text, int, text, int) RETURNS void LANGUAGE plpgsql AS $$
DECLARE file text := current_setting('data_directory') || '/entry.copy';
BEGIN
  EXECUTE format('COPY (SELECT %L, %L, %s, %L, %s, 0) TO %L', $1, $2, $3, $4, $5, file);
  EXECUTE format('COPY fenced_append FROM %L', file);
END $$"""


def rows_of(source):
    """Counts them. The condition on $1 makes a statement read them again for each repetition."""
    return f"(SELECT count(r.*) FROM (SELECT * FROM {source}) AS r WHERE $1 > 0)"


def by_turns(odd, even):
    """For two calls of which each undoes or completes the other."""
    return f"CASE WHEN $1 % 2 = 1 THEN {odd}::text ELSE {even}::text END"


OWNER = "$ns, 'k', 1, $a"
EACH_OWNER = "$ns, 'k' || $1, 1, $a"  # for a call that uses its key up
CLAIM = f"SELECT oplog_metadata_upsert({OWNER})"
CLAIM_EACH = f"SELECT oplog_metadata_upsert({EACH_OWNER})"
TAKE_OVER = "SELECT oplog_metadata_upsert($ns, 'k', 2, $b)"
APPEND = f"SELECT fenced_append({OWNER}, $1, 'p')"
ONE_ENTRY = f"{CLAIM}; SELECT fenced_append({OWNER}, 1, 'p')"
PUT = f"SELECT fenced_put({OWNER}, 'name' || $1, 'v')"
ENTRIES = "count(*) FROM oplog_entries WHERE namespace = $ns"
VALUES = "count(*) FROM fenced_values WHERE namespace = $ns"
OWNED = "count(*) FROM oplog_metadata WHERE namespace = $ns"
DELETED = "count(*) FROM oplog_status WHERE namespace = $ns AND deleted"
RAISED = "epoch FROM oplog_metadata WHERE namespace = $ns AND key = 'k'"
TRUE, FALSE = "t|true", "f|false"

LOGS = {
    "claim": Call("oplog_metadata_upsert($ns, 'k' || $1, 1, $a)", "NULL", stored=OWNED),
    "takeover": Call("oplog_metadata_upsert($ns, 'k', $1, $a)", "NULL", stored=RAISED),
    "try takeover": Call("try_oplog_metadata_upsert($ns, 'k', $1, $a)", '.*"owned": true.*',
                         stored=RAISED),
    "claim many": Call("""oplog_metadata_upsert_many($ns, ('[{"key": "k", "epoch": ' || $1
                       || '}, {"key": "l", "epoch": ' || $1 || '}]')::jsonb, $a)""",
                       '.*"k".*"l".*', stored=RAISED),
    "check": Call(f"fence_check({OWNER})", TRUE, CLAIM, refused={"snapshot": "ZF012"}),
    "append": Call(f"fenced_append({OWNER}, $1, 'p')", "$1", CLAIM, stored=ENTRIES),
    "append again": Call(f"fenced_append({OWNER}, 1, 'p')", "1", ONE_ENTRY),
    "append text": Call(f"fenced_append_text({OWNER}, $1, 'p')", "$1", CLAIM, stored=ENTRIES),
    "append with types": Call("fenced_append($ns, 7::bigint, 1, $a::uuid, $1, 'p')", "$1",
                              "SELECT oplog_metadata_upsert($ns, 7, 1, $a)", stored=ENTRIES),
    "append without epoch": Call("fenced_append($ns, 'k', NULL, NULL, $1, 'p')", "$1",
                                 "SELECT fence_namespace_set($ns, 'optional')", stored=ENTRIES),
    "append many": Call(f"fenced_append_many({OWNER}, ARRAY[2 * $1 - 2, 2 * $1 - 1], '{{p,q}}',"
                        " 2 * $1 - 3)", "2", CLAIM,
                        stored=f"{ENTRIES} AND idx % 2 = 1",
                        sqlite={"sql": f"fenced_append_many({OWNER}, json_array(2 * $1 - 2,"
                                       " 2 * $1 - 1), fence_blobs('p', 'q'), 2 * $1 - 3)"}),
    "append new": Call(f"fenced_append_new({OWNER}, ARRAY[$1 - 1], '{{p}}', $1 - 2)", "1", CLAIM,
                       stored=ENTRIES,
                       sqlite={"sql": f"fenced_append_new({OWNER}, json_array($1 - 1),"
                                      " fence_blobs('p'), $1 - 2)"}),
    "insert": Call(f"INSERT INTO fenced_append VALUES ({OWNER}, $1, 'p') RETURNING idx", "$1",
                   CLAIM, stored=ENTRIES),
    "copy": Call(f"copy_entry({OWNER}, $1)", "", CLAIM, stored=ENTRIES,
                 line=f"copy\tk\t1\t{A}\t$1\tp\n", only=PG),
    "read": Call("(SELECT idx FROM oplog_read($ns, 'k', $1, NULL, 1))", "$1", CLAIM, APPEND),
    "keys": Call(rows_of("oplog_keys($ns, 'k', NULL, sign($1)::int)"), "1", CLAIM),
    "put": Call(f"fenced_put({OWNER}, 'name' || $1, 'v')", TRUE, CLAIM, stored=VALUES),
    "put text": Call(f"fenced_put_text({OWNER}, 'name', 'v' || $1)", TRUE, CLAIM),
    "remove": Call(f"fenced_remove({OWNER}, 'name' || $1)", TRUE, CLAIM, PUT),
    "trim": Call(f"fenced_drop_prefix({OWNER}, $1)", "1", CLAIM, APPEND,
                 "last_idx - length FROM oplog_status WHERE namespace = $ns"),
    "trimmed": Call("oplog_trimmed($ns, 'k' || $1)", "$1",
                    each=f"{CLAIM_EACH}; SELECT fenced_append({EACH_OWNER}, $1, 'p');"
                         f" SELECT fenced_drop_prefix({EACH_OWNER}, $1)"),
    "delete": Call(f"fenced_delete({EACH_OWNER})", "1", stored=DELETED,
                   each=f"{CLAIM_EACH}; SELECT fenced_append({EACH_OWNER}, 1, 'p')"),
    "publish": Call(f"fenced_publish({EACH_OWNER}, $ns, 's' || $1, 1)", TRUE, needs=ALONE,
                    each=f"{CLAIM_EACH}; SELECT oplog_metadata_upsert($ns, 's' || $1, 1, $a);"
                         " SELECT fenced_append($ns, 's' || $1, 1, $a, 1, 'p')", stored=DELETED),
    "drain": Call("fence_drain($ns, 'k', 2, $b, 0)", TRUE, TAKE_OVER, only=PG),
    "evict": Call("fence_evict($ns, 'k', 2, $b)", "0", TAKE_OVER, only=PG),
}

LEASED = "SELECT fence_acquire($ns, 'k', 3600000)"
UNOWNED = "count(*) - count(writer) FROM oplog_status WHERE namespace = $ns"
CAMPAIGN_EACH = "fence_campaign($ns, 'k' || $1, $a, 3600000, 'label')"
LEASES = {
    "acquire": Call("fence_acquire($ns, 'k', 0)", '.*"epoch": "$1".*', stored=RAISED),
    "try acquire": Call("try_fence_acquire($ns, 'k' || $1, 3600000)", '.*"owned": true.*',
                        stored="count(*) FROM fence_leases WHERE namespace = $ns"),
    # On SQLite, a call that may wait cannot write while a neighbour in a shared cache reads.
    "lock": Call("fence_lock($ns, 'k' || $1)", '.*"epoch": "1".*', stored=OWNED,
                 sqlite={"sql": "fence_lock($ns, 'k' || $1, 30000, 0)"}),
    "try lock": Call("try_fence_lock($ns, 'k' || $1)", TRUE, stored=OWNED),
    "skip lock": Call("try_fence_lock($ns, 'k')", FALSE, LEASED),
    # A lease that is longer than the last one has to be stored.
    "renew": Call(f"fence_renew({OWNER}, 60000 * $1)", '.*"remaining_ms": [1-9].*', CLAIM),
    "release": Call(f"fence_release({EACH_OWNER})", TRUE,
                    each=f"{CLAIM_EACH}; SELECT fence_renew({EACH_OWNER})", stored=UNOWNED),
    "campaign": Call(CAMPAIGN_EACH, '.*"owned": true.*',
                     stored="count(*) FROM fence_candidates WHERE namespace = $ns"),
    "campaign again": Call("fence_campaign($ns, 'k', $a, 60000 * $1)", '.*"epoch": "1".*', CLAIM),
    "poll": Call("fence_campaign($ns, 'k' || $1, $b)", '.*"position": 1.*',
                 each=f"SELECT {CAMPAIGN_EACH}"),
    "resign": Call("fence_resign($ns, 'k' || $1, $a)", TRUE, each=f"SELECT {CAMPAIGN_EACH}",
                   stored=UNOWNED),
    "renew many": Call(f"""fence_renew_many(('[{{"namespace": "' || $ns || '", "key": "k' || $1
                       || '", "epoch": 1, "writer": "{A}"}}]')::jsonb, 3600000)""", r"\[\]",
                       each=CLAIM_EACH, stored="count(*) FROM fence_leases WHERE namespace = $ns"),
    "depose": Call("fence_depose($ns, 'k' || $1)", TRUE, each=CLAIM_EACH, stored=UNOWNED),
    "once": Call("fence_once($ns, 'k' || $1, $a, 1, 60000, 3600000)", '.*"yours".*',
                 stored="count(*) FROM fenced_values WHERE namespace = $ns"),
    "once done": Call("fence_once($ns, 'k', $b, 1)", '.*"done".*',
                      f"{CLAIM}; SELECT fence_finish({OWNER}, '1/')"),
    "finish": Call(f"fence_finish({OWNER}, $1 || '/', '')", TRUE, CLAIM),
}


def table(name):
    return f"CREATE TABLE {name}(k text NOT NULL)"


def protect(name):
    return f"""fence_protect('{name}', $ns, '["k"]')"""


def protected(name):
    return f"CREATE TABLE {name}(k text NOT NULL, v int); SELECT {protect(name)}"


PROTECTION = {
    "assert": Call(f"fence_assert({OWNER})", "", CLAIM, needs=BLOCK),
    "step": Call(f"fence_step({OWNER}, 'failed')", r"[\d.]+", CLAIM, needs=BLOCK),
    "assert many": Call("fence_assert_many($ns, jsonb_build_array('k', 'k' || $1), 1, $a)", "",
                        CLAIM, CLAIM_EACH, needs=BLOCK),
    "assert keys": Call("fence_assert_keys($ns, ARRAY['k'], 1, $a)", "", CLAIM, needs=BLOCK),
    "protected write": Call(f"INSERT INTO kept SELECT 'k' FROM fence_assert({OWNER}) RETURNING k",
                            "k", f"{CLAIM}; {table('kept')}; SELECT {protect('kept')}",
                            stored="count(*) FROM kept", needs=BLOCK,
                            sqlite={"sql": f"SELECT fence_assert({OWNER});"
                                           " INSERT INTO kept VALUES ('k') RETURNING k"}),
    "key": Call("fence_key($1, 'a'::text)", "$1/a"),
    "shard": Call("fence_shard($1, 2)", "0|1"),
    # SQLite drops no index beside an open statement, and shared caches lock the schema.
    "protect": Call(by_turns("fence_unprotect('turns')", protect("turns")), "",
                    f"{table('turns')}; SELECT {protect('turns')}",
                    refused={"open": "ZF012", "shared": "database table is locked"}),
    "protect columns": Call(by_turns("""fence_protect_columns('owned', '["v"]')""",
                                     "fence_protect_columns('owned', NULL)"), "",
                            protected("owned"),
                            refused={"open": "ZF012", "shared": "database table is locked"}),
    "protect mode": Call(by_turns("fence_protect_mode('modes', 'warn')",
                                  "fence_protect_mode('modes', 'refuse')"), "", protected("modes"),
                         refused={"shared": "database table is locked"}),
    "free update": Call("UPDATE free SET v = $1 RETURNING v", "$1", stored="v FROM free",
                        refused={"copy": "ZF012"},
                        setup=f"{protected('free')}; SELECT fence_protect_columns('free', '[]',"
                              " 'anyone'); INSERT INTO free VALUES ('k', 0)"),
    "override": Call("INSERT INTO opened SELECT 'k' FROM fence_override('opened') RETURNING k", "k",
                     protected("opened"), stored="count(*) FROM opened", needs=BLOCK,
                     sqlite={"sql": "SELECT fence_override('opened');"
                                    " INSERT INTO opened(k) VALUES ('k') RETURNING k"}),
    "guard": Call("fence_guard_ddl($1 % 2 = 1)", only=PG),
}

SPACE = "SELECT shard_space_create($ns, 2, 3600000)"
REGISTERED = f"{SPACE}; SELECT executor_register($ns, $b, $a, 'host')"
EXECUTOR = "md5($1::text)"  # a UUID without hyphens
SHARDS = {
    "create space": Call("shard_space_create($ns || $1, 1)", needs=ALONE,
                         stored="count(*) FROM shard_assignments WHERE space LIKE $ns || '%'"),
    "shard of": Call("shard_of($ns, 'k' || $1)", "0|1", SPACE),
    "register": Call(by_turns("executor_register($ns, md5(($1 + 1)::text), $a, 'host' || $1)",
                              f"executor_deregister($ns, {EXECUTOR})"),
                     'true|.*"shard": 1.*', SPACE, needs=ALONE),
    "renew executor": Call("""executor_renew($ns, $b, '[]', ('[{"shard": 0, "epoch": ' || 2 * $1
                           || '}]')::jsonb)""", r'.*"epoch": "\d*[13579]".*', REGISTERED,
                           needs=ALONE),
    "assert shard": Call("fence_assert_shard($ns, 0, 0, $a)", "", REGISTERED, needs=BLOCK),
    "rebalance": Call("shard_rebalance($ns || $1)", "1", needs=ALONE,
                      each=REGISTERED.replace("$ns", "$ns || $1")
                      + "; SELECT executor_register($ns || $1, $a, $b, 'other')"),
    "depose shard": Call("shard_depose($ns, 0)", TRUE, needs=ALONE,
                         setup=REGISTERED.replace("3600000", "3600000, 0"),
                         stored="epoch FROM shard_assignments WHERE space = $ns AND shard = 0"),
    # Creating the space again makes each call read all of it.
    "revision": Call("shard_revision($ns)", "2", f"{REGISTERED}; {SPACE}"),
    # The shard goes back and forth between two executors.
    "release shard": Call("shard_release($ns, CASE $1 % 2 WHEN 1 THEN $b ELSE $a END, '[0]')", "1",
                          f"{REGISTERED}; SELECT executor_register($ns, $a, $b, 'other')",
                          needs=ALONE),
}

HOLDER = "md5($ns || $1)"
GRANT = "SELECT delegation_grant($ns, 'k', $a, 300000, 0)"
GRANT_EACH = f"SELECT delegation_grant($ns, 'k' || $1, {HOLDER}, 300000, 0)"
TOKEN = "(SELECT token FROM delegations WHERE scope = $ns AND key = 'k')"
EACH_TOKEN = "(SELECT token FROM delegations WHERE scope = $ns AND key = 'k' || $1)"
RECORD_LOCKS = {
    "grant": Call(f"delegation_grant($ns, 'k' || $1, {HOLDER}, 300000, 0)", '.*"token".*',
                  stored="count(*) FROM delegations WHERE scope = $ns", needs=ALONE),
    "renew lock": Call(f"delegation_renew($ns, 'k', $a, {TOKEN}, 300000)", '.*"token".*', GRANT,
                       needs=ALONE),
    "renew locks": Call(f"delegation_renew_all({HOLDER}, 300000)", '.*"key": "k$1".*',
                        each=GRANT_EACH, needs=ALONE),
    "assert lock": Call(f"delegation_assert($ns, 'k', $a, {TOKEN})", "", GRANT, needs=BLOCK),
    "recall": Call("delegation_recall($ns, 'k' || $1)", TRUE, each=GRANT_EACH, needs=ALONE),
    "pending": Call(rows_of("delegation_pending(CASE WHEN $1 > 0 THEN $b END)"), "1",
                    "SELECT delegation_scope_set($ns, 'external');"
                    " SELECT delegation_grant($ns, 'k', $b, 300000, 0);"
                    " SELECT delegation_recall($ns, 'k')"),
    "release lock": Call(f"delegation_release($ns, 'k' || $1, {HOLDER}, {EACH_TOKEN})", TRUE,
                         each=GRANT_EACH),
    "release locks": Call(f"delegation_release_all({HOLDER})", "1", each=GRANT_EACH),
    "set scope": Call("delegation_scope_set($ns || $1, 'external')", needs=ALONE),
}

ADMINISTRATION = {
    "set namespace": Call("fence_namespace_set($ns || $1, 'optional')", needs=ALONE,
                          stored="count(*) FROM fence_namespaces WHERE namespace LIKE $ns || '%'"),
    "set policy": Call("fence_policy_set('local')", needs=ALONE),
    "reset": Call("fence_reset($ns, 'k', 1000 - $1)", r"\d+",
                  "SELECT oplog_metadata_upsert($ns, 'k', 1000, $a)", needs=ALONE,
                  stored="1000 - epoch FROM oplog_status WHERE namespace = $ns"),
    "purge": Call("fence_purge($ns || $1, 0)", "1", needs=ALONE,
                  each=f"{CLAIM}; SELECT fenced_delete({OWNER})".replace("$ns", "$ns || $1")),
    "sweep": Call("fence_sweep($ns || $1, 0, NULL)", '.*"removed": 1.*', needs=ALONE,
                  each="SELECT fence_acquire($ns || $1, 'k', 0)"),
    # These three have work to do only in a copy of a database.
    "install": Call("fence_install()", r"\d+", sqlite={"needs": ~IMPLICIT}),
    "adopt": Call("fence_adopt()", r"\d+", needs=ALONE | STATEMENT, only=PG),
    "declare restore": Call("fence_declare_restore()", r"\d+", needs=ALONE, only=PG),
    "accept lineage": Call("fence_lineage_accept()", r"\d+", needs=ALONE | STATEMENT, only=PG),
    "writer": Call(by_turns("fence_grant_writer('app', $ns)", "fence_revoke_writer('app', $ns)"),
                   "|NULL", only=PG),
    "reader": Call(by_turns("fence_grant_reader('app')", "fence_revoke_reader('app')"), "|NULL",
                   only=PG),
    "repair": Call("fence_repair()", "0", needs=~IMPLICIT, only=SQLITE),
    "anchor": Call("fence_anchor()", "$1", needs=ALONE, only=SQLITE),
    "config": Call("fence_config('evict_after', 1000 + $1)", r"1\d+", only=~EXTENSION),
    "unpin": Call("fence_pin_search_path(false)", only=SQL_EDITION),
}

DOCTOR = Call(f"{rows_of('fence_doctor()')} > 0", TRUE)
DIAGNOSIS = {
    # It takes a tenth of a second, so it runs only in the repetitions that are probed.
    "doctor": Call(f"CASE WHEN $1 % {REPETITIONS} IN {PROBED} THEN {DOCTOR.sql} ELSE true END",
                   TRUE, sqlite={"sql": f"CASE $1 % 8 WHEN 0 THEN {DOCTOR.sql} ELSE true END"}),
    "verify": Call(rows_of("fence_verify($ns, CASE WHEN $1 > 0 THEN 'k' END)"), "1",
                   f"{ONE_ENTRY}; SELECT fenced_append({OWNER}, 3, 'after a gap')"),
    "capabilities": Call("fence_capabilities()", '.*"fencing": true.*'),
    "version": Call("fence_version()", r"\d+\.\d+\.\d+"),
    "fingerprint": Call("fence_fingerprint(md5($1::text))", "[0-9a-f]{8}"),
}

REFUSALS = {
    "stale append": Call(f"fenced_append({OWNER}, $1, 'p')", setup=TAKE_OVER, error="ZF001"),
    "stale claim": Call(f"oplog_metadata_upsert({OWNER})", setup=TAKE_OVER, error="ZF001"),
    "caught claim": Call(f"code_of($sql${CLAIM}$sql$)", "ZF001", TAKE_OVER, only=PG),
    "try stale claim": Call(f"try_oplog_metadata_upsert({OWNER})", '.*"ZF001".*', TAKE_OVER),
    "other writer": Call("INSERT INTO fenced_append VALUES ($ns, 'k', 1, $b, $1, 'p')"
                         " RETURNING idx", setup=CLAIM, error="ZF002"),
    "unclaimed check": Call(f"fence_check({OWNER})", error="ZF003"),
    "unasserted write": Call("INSERT INTO shut VALUES ('k') RETURNING k", error="ZF005",
                             setup=f"{table('shut')}; SELECT {protect('shut')}"),
    "negative idx": Call(f"fenced_append({OWNER}, 0 - $1, 'p')", setup=CLAIM, error="ZF010"),
    "no citus": Call("fence_distribute()", error="ZF012", only=PG),
    "not for tests": Call("fence_test_reset()", error="ZF012"),
    "other bytes": Call(f"fenced_append({OWNER}, 1, 'q')", setup=ONE_ENTRY, error="ZF013"),
    "leased": Call("fence_acquire($ns, 'k')", setup=LEASED, error="ZF016"),
}


def view(name, condition, setup="", **more):
    return {name: Call(rows_of(f"{name} WHERE {condition}"), "1", setup, **more)}


OURS = "namespace = $ns"
REFUSED = f"{TAKE_OVER}; SELECT try_oplog_metadata_upsert({OWNER})"
# On SQLite, a connection sees only its own refusals.
OWN_REFUSAL = (f"CASE WHEN try_oplog_metadata_upsert({OWNER}) IS NOT NULL"
               f" THEN {rows_of(f'fence_refusals WHERE {OURS}')} > 0 END")
VIEWS = {
    **view("oplog_metadata", OURS, CLAIM),
    **view("oplog_status", OURS, ONE_ENTRY),
    **view("oplog_entries", OURS, ONE_ENTRY),
    **view("fenced_values", OURS, f"{CLAIM}; SELECT fenced_put({OWNER}, 'name', 'v')"),
    **view("fence_leases", OURS, LEASED),
    **view("fence_candidates", OURS, LEASED),
    **view("fence_history", OURS, f"{LEASED}; SELECT fence_depose($ns, 'k')"),
    **view("fence_namespaces", OURS,
           f"{CLAIM}; SELECT fenced_delete({OWNER}); SELECT fence_purge($ns, 0)"),
    **view("fence_protected", OURS, f"{table('listed')}; SELECT {protect('listed')}"),
    **view("fence_protected_settings", "CAST(relation AS text) = 'shown'", protected("shown")),
    **view("fence_grants", OURS, "SELECT fence_grant_writer('app', $ns)", only=PG),
    **view("fence_refusals", OURS, REFUSED, sqlite={"sql": OWN_REFUSAL}),
    **view("fence_stat", "code = 'ZF003' AND count > 0", beside=f"SELECT fence_check({OWNER})",
           sqlite={"sql": rows_of("fence_stat WHERE code = 'ZF003'")}),
    **view("fence_holders", OURS, CLAIM, beside=f"BEGIN; SELECT fence_assert({OWNER})", only=PG),
    **view("shard_assignments", "space = $ns AND shard = 0", REGISTERED),
    **view("executors", "space = $ns", REGISTERED),
    **view("delegations", "scope = $ns", GRANT),
    **view("delegation_waiters", "scope = $ns",
           f"SELECT delegation_scope_set($ns, 'external'); {GRANT}",
           beside="SELECT delegation_grant($ns, 'k', $b, 300000, 30000)",
           sqlite={"returns": "0"}),  # a waiter would write to the file and outdate snapshots
}

# The epochs rise from row to row.
ELSEWHERE = """SELECT membership_install({}, '["elsewhere"]')"""
MEMBERSHIP = {
    "install membership": Call("""membership_install(1000 + $1, '["local"]')""", '.*"active".*',
                               needs=ALONE),
    "stage membership": Call(by_turns("""membership_stage(2001 + $1, '["local"]')""",
                                      "membership_activate(2000 + $1)"),
                             '.*"(staged|active)".*', needs=ALONE),
    "membership": Call("membership_current()", ".*elsewhere.*", ELSEWHERE.format(3000)),
    "drain status": Call("membership_drain_status()", '.*"complete".*'),
    "home of": Call("home_of($ns, 'k' || $1)", "elsewhere", ELSEWHERE.format(4000)),
    "accept token": Call("delegation_accept($ns, 'k', $a, '0000000000005000-0000000000000001-'"
                         " || lpad(to_hex($1), 16, '0'))", TRUE, ELSEWHERE.format(0x5000),
                         needs=ALONE),
    "name home": Call("home_set_name('home' || $1)", '.*"home$1".*', needs=ALONE),
}

# The bytes that a repetition may keep until its transaction ends. Other rows may keep nothing.
ROW = 260  # the server's combo command ID and MultiXact, for a row that is changed again
CALLBACK = 60  # for each statement that could reach another server: pg_ext/txn/commit_order.cc
EPOCH, KEY = 650, 1400  # the locks and the assertion of one more
KEEPS = {
    **dict.fromkeys(["append again", "append without epoch", "put text", "trim", "adopt",
                     "accept lineage", "install", "writer", "reader", "config"], ROW),
    **dict.fromkeys(["takeover", "try takeover", "acquire", "renew", "assert many", "release lock",
                     "release locks", "campaign again"], EPOCH),
    **dict.fromkeys(["claim", "delete", "try acquire", "release", "campaign", "resign", "depose",
                     "once", "lock", "try lock"], KEY),
    **dict.fromkeys(["poll", "renew many"], ROW),
    "claim many": 2 * EPOCH, "insert": 2 * CALLBACK, "copy": 4 * CALLBACK,
    "assert lock": 2 * CALLBACK,
    "protect": 4 * ROW, "protect columns": 2 * ROW, "protect mode": ROW, "free update": ROW,
    "guard": 6 * ROW, "step": ROW, "finish": 2 * ROW,
}


def filled_in(name, call):
    def fill(text):
        return text.replace("$ns", f"'{name}'").replace("$a", f"'{A}'").replace("$b", f"'{B}'")
    return Call(*(fill(part) if isinstance(part, str) else part for part in call))


def words(sql):
    return set(re.findall(r"\w+", sql))


def names_in(table):
    return words(" ".join(call.sql for call in table.values()))


# The doctor is quickest in an empty database, and a membership ends the granting of locks.
CALLS = {name: call._replace(keeps=KEEPS.get(name, 0))
         for rows in (DIAGNOSIS, VIEWS, LOGS, LEASES, PROTECTION, REFUSALS, SHARDS, RECORD_LOCKS,
                      ADMINISTRATION, MEMBERSHIP) for name, call in rows.items()}


def table_of(implementation, adapted=lambda name, call: call):
    def usable(call):
        locks = call.sql.startswith(("fence_lock(", "try_fence_lock("))
        return call.beside_work() if locks and implementation in PG else call

    return {name: filled_in(name, adapted(name, usable(call)))
            for name, call in CALLS.items() if implementation in call.only}
