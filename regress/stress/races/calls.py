"""The states of a key, the calls that race for it, and what is compared afterwards.

Each run has a namespace {ns} of its own, because a sweep or purge raises the namespace's floor.
{old} is the writer of epoch 1, and {new} is another one for each of the two sessions. Each call
has its own length of lease, so that the final state shows which one counted."""
WRITERS = {name: f"6f1c2a9e-3b7d-4e58-9a41-0c5d8e2f7b6{number}"
           for number, name in enumerate(("old", "A", "B"))}

CALLS = {
    "acquire": "fence_acquire({ns}, 'k', 2000000)",
    # Without another volatile function, a lock in autocommit would be refused.
    "lock": "fence_lock({ns}, 'k', 9000000, 0), random()",
    # The second lock must have the first one's answer, whatever comes between them.
    "lock_twice": "jsonb_build_object('epoch', first->'epoch', 'last', first->'last', 'same',"
                  " first = fence_lock({ns}, 'k', 12000000, 0)), random()"
                  " FROM fence_lock({ns}, 'k', 12000000, 0) AS first",
    # A try answers with the owner in its statement's snapshot, which must be the one it follows.
    "try_lock": "CASE WHEN try_fence_lock({ns}, 'k', 10000000) THEN concat('after ', ("
                "SELECT epoch FROM oplog_metadata WHERE namespace = {ns})) ELSE 'f' END, random()",
    "try_acquire": "CASE WHEN try_fence_acquire({ns}, 'k', 11000000) -> 'owned' = 'true'"
                   " THEN concat('after ', (SELECT epoch FROM oplog_metadata"
                   " WHERE namespace = {ns})) ELSE 'f' END",
    "campaign": "fence_campaign({ns}, 'k', {new}, 3000000)",
    "once": "fence_once({ns}, 'k', {new}, 7, NULL, 4000000)",
    "claim": "oplog_metadata_upsert({ns}, 'k', 2, {new})",
    "depose": "fence_depose({ns}, 'k')",
    "depose_epoch": "fence_depose({ns}, 'k', 1)",
    "sweep": "fence_sweep({ns}, 0, NULL)",
    "purge": "fence_purge({ns}, 0)",
    "campaign_again": "fence_campaign({ns}, 'k', {old}, 5000000)",
    "once_again": "fence_once({ns}, 'k', {old}, 7, NULL, 6000000)",
    "renew": "fence_renew({ns}, 'k', 1, {old}, 7000000)",
    "renew_many": "fence_renew_many(jsonb_build_array(jsonb_build_object("
                  "'namespace', {ns}, 'key', 'k', 'epoch', 1, 'writer', {old})), 8000000)",
    "release": "fence_release({ns}, 'k', 1, {old})",
    "write_release": "fence_release({ns}, 'k', 1, {old}) FROM write_note({ns})",
    "resign": "fence_resign({ns}, 'k', {old})",
    "delete": "fenced_delete({ns}, 'k', 1, {old})",
    "append": "fenced_append({ns}, 'k', 1, {old}, 2, 'second')",
    "finish": "fence_finish({ns}, 'k', 1, {old}, '7/')",
}
ONLY_IN_AUTOCOMMIT = ("sweep", "purge")

NOTES = """CREATE TABLE note(namespace text); CREATE INDEX ON note(namespace);
CREATE FUNCTION write_note(text) RETURNS void LANGUAGE sql AS 'INSERT INTO note VALUES ($1)'"""

LEASE = "fence_campaign({ns}, 'k', {old}, 1000000)"
STATES: dict[str, list[str]] = {
    "new": [],
    "claimed": ["oplog_metadata_upsert({ns}, 'k', 1, {old})",
                "fenced_append({ns}, 'k', 1, {old}, 1, 'first')"],
    "leased": [LEASE],
    "expired": ["fence_campaign({ns}, 'k', {old}, 100)"],
    "released": [LEASE, CALLS["release"]],
    "deleted": [LEASE, CALLS["delete"]],
}

# The line and the history are left out, because they depend on how long a run takes. So is
# fence.skipped, which only serves to count failed runs. The lease is rounded, because a shorter
# renewal may store the time that was left.
FINAL_STATE = """
SELECT jsonb_strip_nulls(jsonb_build_object('epoch', s.epoch, 'writer', s.writer,
  'deleted', s.deleted,
  'lease', (SELECT round(nullif(length_ms, 0), -6) FROM fence_internal.lease AS l
    WHERE namespace = %(ns)s AND l.epoch = s.epoch AND s.writer IS NOT NULL AND NOT s.deleted),
  'entries', s.length,
  'notes', (SELECT count(*) FROM note WHERE namespace = %(ns)s),
  'values', (SELECT jsonb_object_agg(name, epoch) FROM fenced_values
    WHERE namespace = %(ns)s AND name <> 'fence.skipped'),
  'floor', (SELECT floor FROM fence_internal.namespace WHERE namespace = %(ns)s)))
FROM (SELECT) AS one LEFT JOIN oplog_status AS s ON s.namespace = %(ns)s"""


def statement(call: str, namespace: str, session: str = "old") -> str:
    """`namespace` is a SQL expression."""
    return "SELECT " + call.format(ns=namespace, old=f"'{WRITERS['old']}'",
                                   new=f"'{WRITERS[session]}'")
