"""Every public function and view, with the dimensions in which its job grows.

A call is a cycle of statements that can be repeated. In a statement, {n} is the number of the
cycle, {new} a UUID of its own, and any other name a member of an earlier JSON result. The state
that the calls find is described in scaling_worlds.py."""
from typing import NamedTuple

W = "'11111111-1111-4111-8111-111111111111'"
EXECUTOR = "'22222222-2222-4222-8222-222222222222'"
OWNER = f"'n', 'k', 1, {W}"
GRANT = f"delegation_grant('n', 'lock', {W}, 60000, 0)"
TOKEN = f"'n', 'lock', {W}, '{{token}}'"
RELEASE = f"delegation_release({TOKEN})"
RENEW = f"executor_renew('s', {EXECUTOR})"
ACQUIRED = "'n', 'lease', {epoch}, '{writer}'"
# A lease and a configured namespace each come with a key.
KEYS = "keys namespaces held released"

ERASES = {"fence_test_reset": "removes the state that the other calls need"}
UNMEASURED = {"pg": {"fence_distribute": "needs Citus, and works once, before the first claim",
                     "fence_declare_restore": "supersedes the owner that the other calls need",
                     **ERASES},
              "sqlite": dict.fromkeys(("fence", "fence_statements", "fence_transaction",
                                       "fence_main_transaction"),
                                      "a module that only Fence itself uses") | ERASES}


class Call(NamedTuple):
    label: str
    cycle: str          # separated by semicolons; SELECT may be left out before a function
    grows: str = ""     # dimensions in which a linear cost is right
    engine: str = ""    # if only one has it
    admin: bool = False  # otherwise a tenant calls it, on PostgreSQL


def call(cycle: str, grows: str = "", engine: str = "", label: str = "") -> Call:
    names = [part.partition("(")[0].strip() for part in cycle.split(";") if "(" in part]
    return Call(label or ", ".join(names), cycle, grows, engine)


def admin(cycle: str, grows: str = "", engine: str = "") -> Call:
    return call(cycle, grows, engine)._replace(admin=True)


def view(name: str, grows: str = "", *clauses: str, engine: str = "") -> list[Call]:
    """Reading all of it may grow. Reading it with one of the clauses may not."""
    return [Call(f"{name} {clause}".strip(), f"SELECT * FROM {name} {clause}",
                 "" if clause else grows, engine) for clause in ("", *clauses)]


def by_key(key: str, namespace: str = "namespace") -> tuple[str, ...]:
    where = f"WHERE {namespace} = 'n'"
    return (f"{where} AND key = '{key}7'", f"{where} AND key IN ('{key}5', '{key}7')",
            f"{where} AND key >= '{key}1' ORDER BY key LIMIT 3",
            f"{where} AND key IN (SELECT name FROM wanted)")


OF_K = "WHERE namespace = 'n' AND key = 'k'"
READS = [
    *view("oplog_metadata", KEYS, *by_key("key")),
    *view("oplog_entries", f"entries {KEYS}", f"{OF_K} AND idx = 7",
          f"{OF_K} ORDER BY idx DESC LIMIT 10", *by_key("key")),
    *view("oplog_status", f"entries {KEYS}", *by_key("key")),
    Call("last_idx of oplog_status", f"SELECT last_idx FROM oplog_status {OF_K}"),
    *view("fenced_values", "keys", *by_key("key")),
    *view("fence_leases", "held", *by_key("held")),
    *view("fence_candidates", "held", by_key("held")[0]),
    # With a LIMIT on a range of keys it passes over the leases that still run.
    *view("fence_history", "held released", *(c for c in by_key("held") if "LIMIT" not in c)),
    *view("delegations", "held", *by_key("held", "scope")),
    *view("delegation_waiters", "", "WHERE scope = 'n' AND key = 'held7'"),
    *view("shard_assignments", "executors", "WHERE space = 's' AND shard = 7",
          "WHERE space = 's' ORDER BY shard LIMIT 3", "WHERE space = 'small'"),
    *view("executors", "executors", "WHERE space = 'small'"),
    *view("fence_namespaces", "namespaces", "WHERE namespace = 'n7'"),
    *view("fence_protected", "tables"), *view("fence_protected_settings", "tables"),
    call("SELECT * FROM fence_protected WHERE relation = 'guarded'::regclass", engine="pg",
         label="fence_protected of one table"),
    *view("fence_refusals"), *view("fence_stat"),
    view("fence_grants", "namespaces", engine="pg")[0]._replace(admin=True),
    call(f"BEGIN; fence_assert({OWNER}); SELECT * FROM fence_holders; COMMIT", engine="pg",
         label="fence_holders"),
    call("SELECT * FROM oplog_read('n', 'k', 5, NULL, 10)", label="oplog_read"),
    call("SELECT * FROM oplog_keys('n', 'key', 'key1', 10)", label="oplog_keys"),
    call("oplog_trimmed('n', 'k')"),
    call(f"SELECT * FROM delegation_pending({W})", label="delegation_pending"),
    call(f"fence_check({OWNER})"), call("shard_of('s', 'k')"), call("home_of('n', 'k')"),
    call("membership_current()"), call("fence_capabilities()", engine="pg"),
    call("fence_capabilities()", "tables", "sqlite"),  # sqlite_schema has no index
    call(f"fence_version(); fence_fingerprint({W}); fence_key(7, 'a'); fence_shard(7, 64)"),
    admin("membership_drain_status()", "held"),
    Call("fence_doctor", "SELECT count(*) FROM fence_doctor()", "tables namespaces", admin=True),
    Call("fence_verify", "SELECT count(*) FROM fence_verify()",
         f"entries executors tables {KEYS}", admin=True),
    # It checks the schema too, of which the triggers of protected tables are a part.
    Call("fence_verify of one key", "SELECT count(*) FROM fence_verify('n', 'key7')", "tables",
         admin=True)]

WRITES = [
    call(f"oplog_metadata_upsert('n', 'claimed', {{n}}, {W})"),
    call(f"try_oplog_metadata_upsert('n', 'key7', 0, {W})"),
    call(f"""oplog_metadata_upsert_many('n', '[{{{{"key": "claimed", "epoch": {{n}}}}}}]', {W})"""),
    call(f"fenced_append({OWNER}, {{n}}, 'x')"), call(f"fenced_append_text({OWNER}, {{n}}, 'x')"),
    call(f"INSERT INTO fenced_append VALUES ({OWNER}, {{n}}, 'x')", label="INSERT of an entry"),
    call(f"fenced_append_many({OWNER}, ARRAY[{{n}}], ARRAY['x'::bytea])", engine="pg"),
    call(f"fenced_append_many({OWNER}, '[{{n}}]', fence_blobs('x'))", engine="sqlite"),
    call(f"fenced_append_new({OWNER}, ARRAY[{{n}}], ARRAY['x'::bytea])", engine="pg"),
    call(f"fenced_append_new({OWNER}, '[{{n}}]', fence_blobs('x'))", engine="sqlite"),
    call(f"fenced_put({OWNER}, 'v', 'x'); fenced_put_text({OWNER}, 'v', 'y');"
         f" fenced_remove({OWNER}, 'v')"),
    call(f"fenced_drop_prefix({OWNER}, {{n}} - 1000000)"),
    call(f"oplog_metadata_upsert('n', 'from', {{n}}, {W}); fenced_append('n', 'from', {{n}}, {W},"
         f" 1, 'x'); oplog_metadata_upsert('n', 'to', {{n}}, {W}); fenced_publish('n', 'to', {{n}},"
         f" {W}, 'n', 'from', 1); fenced_delete('n', 'to', {{n}}, {W})",
         label="fenced_publish, fenced_delete"),
    call(f"fence_drain({OWNER}, 0); fence_evict({OWNER})", engine="pg"),
    call(f"fence_acquire('n', 'lease'); fence_renew({ACQUIRED}); fence_release({ACQUIRED})"),
    call("try_fence_acquire('n', 'held7')"),
    call("BEGIN; fence_lock('n', 'turns'); COMMIT"),
    call("BEGIN; try_fence_lock('n', 'tried'); COMMIT"),
    call("BEGIN; try_fence_lock('n', 'held7'); COMMIT", label="try_fence_lock of a leased key"),
    call("fence_campaign('n', 'led', '{new}'); fence_resign('n', 'led', '{new}')"),
    call(f"fence_campaign('n', 'held8', {W})", label="a poll"),
    call("""fence_renew_many('[{{"namespace": "n", "key": "k", "epoch": 1, "writer": "%s"}}]')"""
         % W.strip("'")),
    call("fence_once('n', 'job', '{new}', 1, 1000); fence_resign('n', 'job', '{new}')"),
    call(f"BEGIN; fence_step({OWNER}); fence_finish({OWNER}, '{{n}}/'); COMMIT"),
    call("fence_acquire('n', 'deposed'); fence_depose('n', 'deposed')"),
    call(f"BEGIN; fence_assert({OWNER}); UPDATE guarded SET v = {{n}}; COMMIT"),
    call(f"""BEGIN; fence_assert_many('n', '["k"]', 1, {W}); COMMIT"""),
    call(f"BEGIN; fence_assert_keys('n', ARRAY['k'], 1, {W}); COMMIT", engine="pg"),
    call(f"""BEGIN; fence_assert_keys('n', '["k"]', 1, {W}); COMMIT""", engine="sqlite"),
    call(f"{GRANT}; {RELEASE}"),
    call("delegation_grant('n', 'lock', '{new}', 60000, 0, 'request');"
         " delegation_release('n', 'lock', '{new}', '{token}')", label="grant to a new holder"),
    call(f"{GRANT}; delegation_renew({TOKEN}, 60000); BEGIN; delegation_assert({TOKEN}); COMMIT;"
         f" delegation_recall('n', 'lock'); {RELEASE}"),
    call(f"{GRANT}; delegation_renew_all({W}, 60000); delegation_release_all({W})"),
    call(RENEW),
    call(f"BEGIN; fence_assert_shard('s', {{shards[0][shard]}}, {{shards[0][epoch]}}, {W});"
         " COMMIT"),
    # These choose among all executors.
    call("shard_rebalance('s')", "executors"),
    call("shard_revision('s')", "executors"),
    call("shard_depose('s', 0)", "executors"),
    call(f"{RENEW}; shard_release('s', {EXECUTOR}, '[{{shards[0][shard]}}]');"
         " shard_rebalance('s')", "executors"),
    call(f"executor_register('s', '{{new}}', {W}, '{{new}}'); executor_deregister('s', '{{new}}')",
         "executors")]

ADMINISTRATION = [
    admin("shard_space_create('small', 4, 3600000, 0)"),
    admin("fence_policy_set('local')"),
    admin("fence_namespace_set('n7', 'required')"),
    admin(f"oplog_metadata_upsert('n', 'reset', {{n}}, {W}); fence_reset('n', 'reset', 1)"),
    # It reads the handovers of the namespace.
    admin(f"oplog_metadata_upsert('n', 'gone', {{n}}, {W}); fenced_delete('n', 'gone', {{n}}, {W});"
          " fence_purge('n', 0)", "held released"),
    admin("fence_acquire('swept', 'k', 0); fence_sweep('swept', 0, NULL)"),
    admin("fence_protect('spare', 'n', '[\"id\"]'); fence_unprotect('spare')", "", "pg"),
    # SQLite reads its whole schema after any change to it.
    admin("fence_protect('spare', 'n', '[\"id\"]'); fence_unprotect('spare')", "tables", "sqlite"),
    *(admin("fence_protect_columns('guarded', '[]'); fence_protect_columns('guarded', NULL)",
            grows, engine) for grows, engine in [("", "pg"), ("tables", "sqlite")]),
    admin("fence_protect_mode('guarded', 'warn'); fence_protect_mode('guarded', 'refuse')"),
    admin("BEGIN; fence_override('guarded'); COMMIT"),
    admin("fence_install()", "tables"), admin("fence_repair()", "tables", "sqlite"),
    admin("fence_anchor(); fence_config('recall_grace', 300)", engine="sqlite"),
    admin("fence_adopt(); fence_lineage_accept()", "tables", "pg"),
    admin("fence_guard_ddl(true); fence_guard_ddl(false)", engine="pg"),
    admin("fence_grant_writer('tenant', 'n'); fence_grant_reader('guest')", engine="pg"),
    # These remove the grants of all dropped roles.
    admin("fence_revoke_writer('guest'); fence_revoke_reader('guest')", "namespaces", "pg"),
    admin("delegation_scope_set('other', 'external'); delegation_scope_set('other')"),
    # Last, because they end all delegations.
    admin("home_set_name('local'); membership_stage({n}, '[\"local\"]'); membership_activate({n})"),
    admin(f"membership_install({{n}}, '[\"far\"]'); delegation_accept('n', 'lock', {W},"
          " '{n:016x}-0000000000000001-0000000000000001')")]

CALLS = READS + WRITES + ADMINISTRATION
