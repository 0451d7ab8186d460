"""Steps, and how each is said: to the model, and as the SQL of each engine.

A step is a list that JSON can hold: a call and its arguments, or a word of SQL's
transactions. "w1" and the like are writers, bytes are text in UTF-8. A key that is a whole number
is sent as one now and then.
"""
import copy
import json

from conformance.differential import tables
from conformance.differential.arguments import CALLS, VIEWS, fingerprint
from conformance.differential.lease_model import UNTOLD
from conformance.differential.model import Refused
from conformance.minted import stand_in
from conformance.run import WRITERS as STANDARD_WRITERS

# A writer is compared by value: in braces and without hyphens it is the same one.
WRITERS = {**STANDARD_WRITERS, **{f"{{{name}}}": f"{{{text.replace('-', '').upper()}}}"
                                  for name, text in STANDARD_WRITERS.items()}}
TOKENS = {fingerprint(text): name for name, text in STANDARD_WRITERS.items()}
# Those that fence_acquire mints; a round of fuzz.py has no more steps.
TOKENS.update({fingerprint(stand_in(number)): stand_in(number) for number in range(1, 1001)})
TOKENS[UNTOLD] = "w1"  # a caller can only guess that writer
TRANSACTION = {"BEGIN": "savepoint", "COMMIT": "commit", "ROLLBACK": "rollback",
               "SAVEPOINT": "savepoint", "ROLLBACK TO": "rollback_to", "RELEASE": "release"}
COLUMNS = {
    "oplog_read": "idx, epoch, payload", "oplog_keys": "key",
    "oplog_metadata": "namespace, key, epoch, writer",
    "oplog_entries": "namespace, key, idx, epoch, payload",
    "oplog_status": "namespace, key, epoch, writer, first_idx, last_idx, length, deleted",
    "fenced_values": "namespace, key, name, epoch, value",
    "fence_namespaces": "namespace, mode, identical_repeat, shard_space, floor",
    "fence_protected": "relation, namespace, key_columns, key",
    "fence_protected_settings": "relation, columns, inserts, mode",
    "fence_leases": "namespace, key, epoch, writer, waiters",
    "fence_candidates": "namespace, key, position, label, epoch",
    # A longer lease that stays is stored with what is left of it, so this is in hours.
    "fence_history": "namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY seq),"
                     " cause, epoch, label, (lease_ms + 3599999) / 3600000 AS hours, next_epoch,"
                     " next_label, evicted, since IS NOT NULL AS has_since,"
                     " held_ms IS NOT NULL AS has_held, silent_ms IS NOT NULL AS has_silent",
    **{table: ", ".join(tables.COLUMNS) for table in tables.TABLES},
}
# Whether a release counts depends on the clock, and with that the seq of later rows.
WHERE = {"fence_history": " WHERE cause <> 'released'"}
# A view appears together with the call that fills it.
VIEW_OF = {"fenced_values": "fenced_put", "fence_namespaces": "fence_namespace_set",
           "fence_protected": "fence_protect", "fence_leases": "fence_acquire",
           "fence_candidates": "fence_campaign", "fence_protected_settings": "fence_protect",
           **{table: "row_insert" for table in tables.TABLES}}


def views(calls):
    return [view for view in VIEWS if VIEW_OF.get(view, view) in calls or view not in VIEW_OF]


def is_left_open(step, model):
    """Whether the answer depends on what the contract does not say. A statement that has changed no
    row, or was undone, may count as a write, and a delete without an epoch as an assertion."""
    if step[0] in ("fence_lock", "try_fence_lock") and not model.stack:
        return model.namespace(step[1]).mode == "unfenced"  # Either ZF012 may come first.
    if step[0] in ("fence_lock", "try_fence_lock"):
        # At the epoch of a lock that ROLLBACK TO has undone, the writer may be the same or another.
        where = tuple(arguments_for_model(step)[:2])
        return any(locked == where and epoch > model.key(where).epoch
                   for locked, epoch in model.all_locks)
    may_have_written = bool(model.stack) and model.tried_rows and not model.now.written
    if step[0] == "fence_release" and not model.now.asserted:
        return may_have_written or model.now.written and bool(model.now.claims)
    return step[0] == "COMMIT" and may_have_written and model.now.resent and not model.doomed


def would_take_key(step, model):
    """Whether a lock or an assertion would succeed after BEGIN."""
    trial = copy.copy(model)
    trial.stack = [(None, model.now)]
    try:
        return run_model(step, trial) is not False
    except Refused:
        return False


def applies(step, model):
    """False for what SQL itself refuses: a step may have lost the one that it needs."""
    if is_left_open(step, model):
        return False
    protection = model.now.protections.get(step[1]) if step[0].startswith("row_") else None
    if protection and protection.owned is not None and step[0] == "row_upsert":
        return False  # SQLite needs the key of a conflicting row, whatever the upsert changes
    if step[0] in ("fence_lock", "try_fence_lock"):
        # Only PostgreSQL refuses a key that is asserted but not taken.
        where = tuple(arguments_for_model(step)[:2])
        return where not in model.now.asserted or where in model.now.claims
    if step[0] not in TRANSACTION:
        # PostgreSQL stores renewals and releases at COMMIT.
        return step[0] not in ("fence_leases", "fence_candidates") or not model.stack
    if step[0] == "BEGIN":
        return not model.stack
    return bool(model.stack) and (step[0] not in ("ROLLBACK TO", "RELEASE")
                                  or step[1] in [name for name, _ in model.stack])


def in_sql_edition(step, model):
    """False for what that edition lacks. Without ZF009, a doomed transaction only goes back."""
    if model.doomed:
        return step[0].startswith("ROLLBACK")
    # Nor can it tell whether a call is inside a transaction block. So only its commit refuses a
    # lone call, and only one that has taken the key.
    if not model.stack and step[0] in ("fence_lock", "try_fence_lock", "fence_assert"):
        return would_take_key(step, model)
    differ = ("fence_purge", "fence_sweep") if model.stack else ("fence_assert", "fence_override")
    return not step[0].startswith(("fenced_publish", "fence_namespace_set", "fence_reset", *differ))


# ---- to the model ------------------------------------------------------------------

def for_model(kind, value):
    if kind == "writer":
        return WRITERS.get(value, value)
    if kind == "owners" and isinstance(value, list):
        return [{**one, "writer": for_model("writer", one["writer"])}
                if isinstance(one, dict) and "writer" in one else one for one in value]
    if kind == "key" and isinstance(value, int):
        return str(value)
    if kind in ("bytes", "utf8") and value is not None:
        return value.encode()
    if kind == "payloads" and value is not None:
        return [item.encode() for item in value]
    return value


def kinds_of(call):
    return CALLS["fenced_append" if call == "insert_fenced_append" else call][0]


def arguments_for_model(step):
    kinds = kinds_of(step[0])
    if step[0].startswith("row_"):
        return step[1:]
    if step[0] == "insert_fenced_append":
        return [[for_model(*pair) for pair in zip(kinds, row)] for row in step[1:]]
    return [for_model(*pair) for pair in zip(kinds, step[1:])]


def run_model(step, model):
    if step[0] in TRANSACTION:
        getattr(model, TRANSACTION[step[0]])(*([None] if step[0] == "BEGIN" else step[1:]))
        return None
    return model.call(step[0], *arguments_for_model(step))


# ---- to an engine ------------------------------------------------------------------

def quoted(text):
    return "'" + text.replace("'", "''") + "'"


def bytes_literal(text, engine):
    return (f"X'{text.encode().hex()}'" if engine == "sqlite" else
            f"'\\x{text.encode().hex()}'::bytea")


def claims_json(claims):
    """Epochs in both spellings: a string and a number."""
    return json.dumps([{**one, "epoch": str(one["epoch"]) if at % 2 else one["epoch"]}
                       for at, one in enumerate(claims)], ensure_ascii=False)


def array(kind, value, engine):
    if kind == "idxs":
        items = ", ".join("NULL" if item is None else str(item) for item in value)
        return quoted(json.dumps(value)) if engine == "sqlite" else f"ARRAY[{items}]::bigint[]"
    items = ", ".join(bytes_literal(item, engine) for item in value)
    if engine == "sqlite":
        return f"fence_blobs({items})" if value else "X''"
    return f"ARRAY[{items}]::bytea[]"


def literal(kind, value, engine):
    if value is None:
        return "NULL"
    if kind == "writer":
        return quoted(WRITERS.get(value, value))
    if kind == "bytes":
        return bytes_literal(value, engine)
    if kind in ("idxs", "payloads"):
        return array(kind, value, engine)
    if kind == "claims":
        return quoted(claims_json(value))
    if kind == "array" and engine != "sqlite":
        return f"ARRAY[{', '.join(literal('any', one, engine) for one in value)}]::text[]"
    if kind == "array":
        return quoted(json.dumps([int(one) if one == "42" else one for one in value]))
    if kind in ("keys", "columns", "owned", "owners"):
        return quoted(json.dumps(for_model(kind, value), ensure_ascii=False))
    if isinstance(value, bool):
        return str(int(value)) if engine == "sqlite" else str(value).lower()
    return str(value) if isinstance(value, int) else quoted(value)


def literals(kinds, values, engine):
    return "(" + ", ".join(literal(*pair, engine) for pair in zip(kinds, values)) + ")"


def columns_of(values):
    return [literal("any", value, "") for value in values]


def row_statements(step, engine):
    """A statement about rows. PostgreSQL has no REPLACE: the same in two."""
    word, table, *values = step[0].removeprefix("row_"), *step[1:]
    if word.startswith("update"):
        return updates(word, table, values, engine)
    if word == "delete":
        return [f"DELETE FROM {table}{condition(*values)}"]
    row = columns_of(values)
    insert = f"INSERT INTO {table}({', '.join(tables.COLUMNS)}) VALUES ({', '.join(row)})"
    if word == "replace":
        if engine == "sqlite":
            return [insert.replace("INSERT", "REPLACE", 1)]
        return [f"DELETE FROM {table} WHERE id = {row[0]} OR u = {row[3]}", insert]
    return [insert + {"insert": "", "ignore": " ON CONFLICT DO NOTHING",
                      "upsert": " ON CONFLICT (id) DO UPDATE SET g = excluded.g, n = excluded.n",
                      }[word]]


def condition(column=None, value=None):
    return "" if column is None else f" WHERE {column} = {literal('any', value, '')}"


def updates(word, table, values, engine):
    column, value, *which = values
    into = literal("any", value, "")
    if word == "update":
        return [f"UPDATE {table} SET {column} = {into}{condition(*which)}"]
    one = literal("any", which[0], "")
    update = f"UPDATE {table} SET {column} = {into} WHERE id = {one}"
    if engine == "sqlite":
        return [update.replace("UPDATE", "UPDATE OR REPLACE", 1)]
    return [f"DELETE FROM {table} WHERE {column} = {into} AND id <> {one}"
            f" AND EXISTS (SELECT 1 FROM {table} WHERE id = {one})", update]


def sql_of(step, engine):
    call = step[0]
    if call.startswith("row_"):
        return "; ".join(row_statements(step, engine))
    if call in TRANSACTION:
        return call if step[1:] == ["IMMEDIATE"] and engine != "sqlite" else " ".join(step)
    if call in VIEWS:
        return f"SELECT {COLUMNS[call]} FROM {call}{WHERE.get(call, '')}"
    if call == "insert_fenced_append":
        rows = ", ".join(literals(kinds_of(call), row, engine) for row in step[1:])
        return ("INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)"
                f" VALUES {rows}")
    call_sql = call + literals(kinds_of(call), step[1:], engine)
    return f"SELECT {COLUMNS[call]} FROM {call_sql}" if call in COLUMNS else f"SELECT {call_sql}"
