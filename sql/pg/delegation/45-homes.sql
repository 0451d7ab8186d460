-- Who arbitrates record locks.

CREATE FUNCTION fence.membership_install(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_install';
COMMENT ON FUNCTION fence.membership_install(bigint, jsonb, jsonb) IS
'membership_stage and membership_activate in one transaction: for one database, or where no record lock is in use. ZF010; ZF015 where the epoch was seen already with other names, or a higher one was; ZF012 in an open transaction. For administrators';

CREATE FUNCTION fence.membership_stage(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_stage';
COMMENT ON FUNCTION fence.membership_stage(bigint, jsonb, jsonb) IS
'Names the databases that are to arbitrate record locks, and ends the membership before: from the commit on this database grants nothing, and every token is refused, until membership_activate. epoch: 1 to 2^63-1, above every one that was seen; homes: a JSON array of at most 1024 names, those that are missing leave; participants: likewise, the nodes that may hold delegations, NULL: any. The same epoch with other names: only those stay that both have. Returns what membership_current does. A transaction of its own, flushed; waits for the commits under way (at most fence.commit_wait, then 55P03). ZF010, ZF012 in an open transaction, ZF015 the epoch is too low, or in force with other names. For administrators';

CREATE FUNCTION fence.membership_activate(epoch bigint, digest text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_activate';
COMMENT ON FUNCTION fence.membership_activate(bigint, text) IS
'Puts in force the membership that is staged with that epoch; call it when it is staged on every home, old and new ones, and pass the digest that one of them shows (NULL: not compared), so that all go by the same names. Repeated: nothing. ZF015 where another epoch is staged, or other names. For administrators';

CREATE FUNCTION fence.membership_current()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_current';
COMMENT ON FUNCTION fence.membership_current() IS
'{"epoch", "state": "active" or "staged", "homes", "participants": null where any node may hold, "home": what this database is called, "digest": equal on all homes that have the same membership}. Takes no lock';

CREATE FUNCTION fence.home_set_name(name text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_set_name';
COMMENT ON FUNCTION fence.home_set_name(text) IS
'What this database is called as a home of record locks (at first: local), 1 to 255 bytes, another one for each home. With another name than before the membership ends, and only one with a higher epoch takes its place. Returns what membership_current does. For administrators';

CREATE FUNCTION fence.home_of(scope text, key text)
RETURNS text STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_of';
COMMENT ON FUNCTION fence.home_of(text, text) IS
'The home that arbitrates the record lock: of all homes the one with the highest hash of home, scope and key. NULL while no membership is in force, or where it has no homes. Takes no lock. ZF010';
