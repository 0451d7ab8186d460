\echo Use "ALTER EXTENSION fence UPDATE TO '0.2.0'" to load this file. \quit

-- Each object here is a copy of the one in sql/pg/, where it is explained.

CREATE UNLOGGED TABLE fence_internal.request(
  mark bytea NOT NULL,
  epoch bigint NOT NULL,
  incarnation bigint NOT NULL,
  counter bigint NOT NULL,
  deadline_ms bigint NOT NULL,
  recovery boolean NOT NULL,
  flushed boolean NOT NULL,
  PRIMARY KEY (mark, incarnation, counter)
);
COMMENT ON TABLE fence_internal.request IS 'The answers to grants that had a request_id, kept until their leases end';
COMMENT ON COLUMN fence_internal.request.mark IS 'Hash of scope, key, holder and request_id';
COMMENT ON COLUMN fence_internal.request.flushed IS 'The grant waited for the disk and for standbys, so a duplicate does too';
CREATE TRIGGER guard_rows BEFORE INSERT OR UPDATE OR DELETE ON fence_internal.request FOR EACH ROW EXECUTE FUNCTION fence_internal.guard();
CREATE TRIGGER guard_truncate BEFORE TRUNCATE ON fence_internal.request FOR EACH STATEMENT EXECUTE FUNCTION fence_internal.guard();
ALTER TABLE fence_internal.request ENABLE ALWAYS TRIGGER guard_rows, ENABLE ALWAYS TRIGGER guard_truncate;
-- Changes nothing, but makes open sessions look up Fence's tables again.
ALTER TABLE fence_internal.delegation SET (fillfactor = 50);

-- For fence_install(). Creating the triggers again would lock every protected table exclusively.
UPDATE pg_catalog.pg_trigger AS g SET tgnargs = 1, tgargs = convert_to(jsonb_build_object('namespace', p.namespace,
  'key_columns', p.key_columns, 'key', p.key, 'by', p.authority, 'subscriber', p.subscriber)::text, 'UTF8') || '\x00'::bytea
FROM fence_internal.protected_part AS t JOIN fence_internal.protected AS p ON p.relation = t.protected
WHERE g.tgrelid = t.part AND g.tgfoid = 'fence_internal.check_row()'::regprocedure;

CREATE TABLE fence_internal.lease(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  writer bytea NOT NULL,
  run bigint NOT NULL,
  deadline_ms bigint NOT NULL,
  length_ms bigint NOT NULL,
  PRIMARY KEY (namespace, key)
) WITH (fillfactor = 70);
COMMENT ON TABLE fence_internal.lease IS 'The latest lease of each key';
COMMENT ON COLUMN fence_internal.lease.run IS 'Value of life_began when it was stored; under another value deadline_ms means nothing';
COMMENT ON COLUMN fence_internal.lease.deadline_ms IS 'When it expires, in milliseconds of CLOCK_BOOTTIME';
COMMENT ON COLUMN fence_internal.lease.length_ms IS 'How long it runs again after a crash, reboot, promotion or restore';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.lease', ''); -- layer: dumped
CREATE TRIGGER guard_rows BEFORE INSERT OR UPDATE OR DELETE ON fence_internal.lease FOR EACH ROW EXECUTE FUNCTION fence_internal.guard();
CREATE TRIGGER guard_truncate BEFORE TRUNCATE ON fence_internal.lease FOR EACH STATEMENT EXECUTE FUNCTION fence_internal.guard();
ALTER TABLE fence_internal.lease ENABLE ALWAYS TRIGGER guard_rows, ENABLE ALWAYS TRIGGER guard_truncate;

-- For the grants at the end.
SELECT set_config('fence_update.old_functions', array_agg(oid)::text, true)
FROM pg_catalog.pg_proc WHERE pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace);

COMMENT ON FUNCTION fence.oplog_metadata_upsert(text, text, bigint, text) IS
'Claims the key: epoch (0..2^63-1) must exceed the stored one, or equal it with the same writer (a UUID of this process; only its hash is kept). Returns the greatest idx ever stored, NULL if none, read after ownership was taken. Locks the key until the commit, waits for commits in progress, and is durable whatever synchronous_commit says. Inside a transaction it also asserts the key; commit promptly. ZF001 lower, ZF002 other writer, ZF012 an existing key is taken over in a block above READ COMMITTED';

CREATE FUNCTION fence.fenced_append_text(namespace text, key text, epoch bigint, writer text, idx bigint, payload text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append';
COMMENT ON FUNCTION fence.fenced_append_text(text, text, bigint, text, bigint, text) IS
'As fenced_append; stores the UTF-8 bytes of the text. A string passed to fenced_append would have its backslashes read as escapes';

COMMENT ON FUNCTION fence.fenced_delete(text, text, bigint, text) IS
'Deletes the key with its entries and values; its epoch stays as the floor above which it can be claimed anew. Returns how many entries went; 0 where this owner has deleted it already. Locks and flushes as a claim does. ZF001 to ZF004 as fenced_append';

CREATE FUNCTION fence.fenced_put_text(namespace text, key text, epoch bigint, writer text, name text, value text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_put';
COMMENT ON FUNCTION fence.fenced_put_text(text, text, bigint, text, text, text) IS
'As fenced_put; stores the UTF-8 bytes of the text';

COMMENT ON FUNCTION fence.fence_key("any") IS
'The key that these columns make together: their texts with / between them, and a \ before each / and \ inside one. No two lists of columns make the same key. Takes smallint, integer, bigint, text, varchar, uuid, boolean and domains over them; anything else, NULL, and a key of more than 1024 bytes or none are ZF010';

CREATE FUNCTION fence.fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_acquire';
COMMENT ON FUNCTION fence.fence_acquire(text, text, bigint, bigint) IS
'Takes the key for lease_ms (0, or 100 to 86400000), waiting up to wait_ms (0 to 86400000) for another owner''s lease. Returns {"epoch", "writer", "last", "remaining_ms"}. Inside a transaction it also asserts the key; commit promptly. ZF016 the key is still leased; ZF012 the namespace is unfenced or bound to shards, or an existing key is taken over in a block above READ COMMITTED; ZF010';

CREATE FUNCTION fence.try_fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_acquire';
COMMENT ON FUNCTION fence.try_fence_acquire(text, text, bigint, bigint) IS
'As fence_acquire, with "owned": true. Instead of raising ZF016 it returns "owned": false and the members of the error detail';

CREATE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_lease';
COMMENT ON FUNCTION fence.fence_renew(text, text, bigint, text, bigint) IS
'Makes the owner''s lease last at least lease_ms (0, or 100 to 86400000) from the commit. Returns {"remaining_ms"}. Errors as fenced_append';

CREATE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_key';
COMMENT ON FUNCTION fence.fence_release(text, text, bigint, text) IS
'Gives the key up when the transaction commits, and wakes the first waiter. Entries and values stay; later writes under the epoch are refused. Returns false if the caller is not the owner';

CREATE FUNCTION fence_internal.leases()
RETURNS TABLE(namespace text, key text, epoch bigint, writer text, remaining_ms bigint, waiters bigint)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_leases';
COMMENT ON FUNCTION fence_internal.leases() IS 'The rows of fence_leases that the caller may read';

CREATE VIEW fence.fence_leases AS SELECT * FROM fence_internal.leases();
COMMENT ON VIEW fence.fence_leases IS
'Running leases: the owner''s epoch and fingerprint, the time left, and how many sessions wait in fence_acquire';

COMMENT ON FUNCTION fence.fence_adopt() IS
'The state lives in this database from now on: ends the ZF007 of every write in a restored, copied or upgraded database, or in a subscriber. No claim of before counts: each key has to be claimed at a higher epoch. Returns the generation in force; where the state lives here already that is all it does (NOTICE). Puts triggers of Fence that a restore has weakened back to ALWAYS, also those on protected tables. A transaction of its own (ZF012), flushed. Call it only when nobody writes to the original any more, or when the two may part';

CREATE FUNCTION fence.fence_assert_keys(namespace text, keys text[], epoch bigint, writer text)
RETURNS void LANGUAGE sql RETURN fence.fence_assert_many(namespace, pg_catalog.to_jsonb(keys), epoch, writer);
COMMENT ON FUNCTION fence.fence_assert_keys(text, text[], bigint, text) IS 'As fence_assert_many, with an array of keys';

CREATE OR REPLACE VIEW fence_internal.weakness(kind, severity, problem) AS
VALUES
  -- Fence's own tables, which fence_verify looks at, too (52-verify.sql).
  ('own_trigger_missing', 'error', 'is missing'),
  ('own_trigger_weak', 'error', 'is not ENABLE ALWAYS, so some sessions write past it'),
  ('own_trigger_hollow', 'error', 'is not as Fence made it, so some writes pass'),
  ('own_trigger_foreign', 'error', 'is not Fence''s own'),
  ('own_trigger_observer', 'info', 'is not Fence''s own and fires on Fence''s writes: drop it if its tool no longer runs'),
  ('own_function', 'error', 'is not as Fence made it, so some writes pass'),
  ('own_index', 'error', 'is not valid: REINDEX'),
  ('own_fault', 'error', '%s'),
  ('own_rule', 'error', 'is not Fence''s own'),
  ('own_unlogged', 'error', 'is not logged: a crash empties it'),
  ('own_logged', 'warning', 'is logged: a grant costs a flush, and what stands there outlives what belongs to it'),
  -- Protected tables (51-protection-faults.sql).
  ('gone', 'error', 'is protected and does not exist any more'),
  ('renamed', 'warning', 'was %s when it was protected: who writes to that name does not reach it'),
  ('impostor', 'error', 'was %s when it was protected, and another relation has that name now'),
  ('key_dropped', 'error', 'has lost its key column %s'),
  ('key_renamed', 'error', 'has a key column that is not what it was: %s'),
  ('key_type', 'error', 'has a key column without an exact text: %s'),
  ('key_nullable', 'error', 'has a key column that may be NULL: %s'),
  ('trigger_missing', 'error', 'is missing, so writes pass'),
  ('trigger_weak', 'error', 'is not ENABLE ALWAYS, so some sessions write past it'),
  ('trigger_hollow', 'error', 'is not as Fence made it, so some writes pass'),
  ('triggers_unseen', 'error', 'its triggers do not fire: pg_class.relhastriggers is false'),
  ('function', 'error', 'is not as Fence made it, so some writes pass'),
  ('unlogged', 'error', 'is not logged: a crash empties it'),
  ('child', 'error', 'inherits from the protected table %s, which shows its rows, and is not protected'),
  ('parent', 'warning', 'inherits from %s, by which others see its rows and change its shape'),
  ('attached', 'warning', 'is a partition of %s, which is not protected'),
  ('foreign_partition', 'error', 'is a foreign table and a part of the protected table %s: who writes there directly is not seen'),
  ('rule', 'error', 'is a rule on a protected table: it can divert or swallow writes'),
  ('foreign_trigger', 'info', 'is a trigger on a protected table that is not Fence''s: it can change or swallow writes'),
  ('detach_pending', 'warning', 'has left %s by DETACH PARTITION CONCURRENTLY, which was not finished'),
  ('detached', 'warning', 'is no part of a protected table any more, and still carries its trigger against TRUNCATE'),
  ('unregistered', 'warning', 'carries triggers of Fence and is not protected: no write passes'),
  -- The rest: 53-doctor.sql and 54-doctor-roles.sql.
  ('not_member', 'error', 'does not belong to the extension any more'),
  ('update_outstanding', 'warning', 'is at version %s, and the library is at another: some fixes need the update'),
  ('index_left_over', 'warning', 'is invalid: a concurrent rebuild left it behind, and writes may still maintain it'),
  ('policies_lost', 'warning', 'grants INSERT, as row security needs, and has none: a dump leaves its policies behind'),
  ('not_dumped', 'error', 'is left out of dumps: what it holds would be forgotten in a restored database'),
  ('dumped_otherwise', 'error', 'is dumped with another condition than Fence gave it'),
  ('install_dumped', 'error', 'is dumped, so that a restored copy would pass for the original'),
  ('other_owner', 'error', 'belongs to %s and not to the owner of the extension'),
  ('event_trigger_missing', 'error', 'is missing: %s'),
  ('event_trigger_weak', 'error', 'is not ENABLE ALWAYS, so some sessions pass it by'),
  ('event_triggers_off', 'error', 'is off: event triggers of Fence do not fire'),
  ('fsync', 'error', 'is off: a crash of the machine can take back claims and entries, or destroy them'),
  ('full_page_writes', 'error', 'is off: a crash of the machine can destroy claims and entries'),
  ('synchronous_commit', 'info', 'is off: a crash can take back acknowledged entries, not claims'),
  ('hot_standby_feedback', 'info', 'is on: a query on a standby keeps dead versions of hot records on the primary'),
  ('vacuum_defer_cleanup_age', 'info', 'is set: dead versions of hot records stay longer'),
  ('old_snapshot_threshold', 'info', 'is set: long reads fail, and long-held dead versions are not what they cure (needs a restart)'),
  ('no_synchronous_standby', 'warning', 'is empty while a standby follows: a failover can lose acknowledged claims and entries'),
  ('mode_optional', 'info', 'is optional: a write that states no epoch is taken, also a late one'),
  ('mode_unfenced', 'info', 'is unfenced: every write is taken, also a late one'),
  ('protected_unfenced', 'error', 'is protected under the namespace %s, whose mode is unfenced: nobody can assert its rows'),
  ('subscription', 'warning', 'receives changes by the subscription %s, which is stopped at the first of them'),
  ('space_missing', 'error', 'is bound to the shard space %s, which does not exist: no key of it can be claimed'),
  ('protected_unbound', 'error', 'is protected by shard under the namespace %s, which is bound to no shard space: nobody can assert its rows'),
  ('address_shared', 'warning', 'has an executor at %s that was replaced twice within a lease: two processes share the address, or one restarts in a loop'),
  ('shards_ownerless', 'warning', 'has %s that nobody has owned for longer than a lease, while an executor lives'),
  ('shard_at_ceiling', 'warning', 'has used up its epochs: it stays with its owner, also when that is gone (keys that were claimed at 9223372036854775807 need fence_reset as well)'),
  ('space_unattended', 'info', 'has %s without a live owner, and no executor lives: start one'),
  ('counter_set_back', 'error', 'was set back below %s, which is the counter of a token: grants fail with ZF019'),
  ('membership_staged', 'info', 'is staged with epoch %s and not active: until then nobody gets a record lock here'),
  ('membership_empty', 'info', 'has no homes with epoch %s: nobody gets a record lock'),
  ('membership_strange', 'error', 'was stored by a version that hashes or locks differently, or cannot be'),
  ('writer_superuser', 'warning', 'is a writer and a superuser: no right and no trigger holds it'),
  ('writer_becomes_superuser', 'warning', 'is a writer and a member of the superuser %s'),
  ('writer_leaves_database', 'warning', 'is a writer and a member of %s: it can change files of the server'),
  ('writer_creates_roles', 'warning', 'is a writer and can make itself a member of any role that is no superuser (CREATEROLE)'),
  ('writer_owns_extension', 'warning', 'is a writer and owns the extension, or is a member of its owner'),
  ('writer_owns_table', 'warning', 'is a writer and can switch off the triggers of the protected table %s, as its owner or a member of the owner'),
  ('writer_owns_schema', 'warning', 'is a writer and can drop the protected tables in the schema %s, as its owner or a member of the owner'),
  ('writer_privilege', 'warning', 'is a writer and has the privilege %s'),
  ('trigger_privilege', 'warning', 'may create triggers on the protected table %s, which run with the rights of whoever writes to it'),
  ('write_all_data', 'warning', 'is a member of pg_write_all_data: it can lock every table, write to every one that is not guarded, and set back the counter of tokens'),
  ('parameter', 'warning', 'may set %s, and so switch off triggers that are not ALWAYS'),
  ('idle_timeout', 'warning', 'has no idle_in_transaction_session_timeout: frozen in a transaction it holds up others by its row locks'),
  ('statement_timeout', 'warning', 'has no statement_timeout: a statement that hangs holds up others by its locks'),
  ('timeout_order', 'info', 'gives up a lock (lock_timeout, %s ms) before a frozen holder of it is ended (idle_in_transaction_session_timeout)'),
  ('writer_asynchronous', 'info', 'has synchronous_commit off: a crash can take back its acknowledged entries, not its claims');

CREATE FUNCTION fence_internal.is_fired(trigger oid) RETURNS boolean STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT g.tgtype & 28 = 0
    OR (g.tgtype & 3 = 1 AND NOT g.tgdeferrable AND g.tgattr::text = '' AND g.tgoldtable IS NULL AND g.tgnewtable IS NULL)
  FROM pg_catalog.pg_trigger AS g WHERE g.oid = $1;
END;
COMMENT ON FUNCTION fence_internal.is_fired(oid) IS 'Whether a trigger on one of Fence''s tables fires as it would on any other table';

CREATE FUNCTION fence_internal.guard_triggers() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  made record;
BEGIN
  FOR made IN
    SELECT d.object_type, d.object_identity, g.oid AS trigger, g.tgname, g.tgfoid, c.oid AS relation, c.relnamespace, c.relowner
    FROM pg_event_trigger_ddl_commands() AS d
    LEFT JOIN pg_trigger AS g ON d.classid = 'pg_trigger'::regclass AND g.oid = d.objid
    LEFT JOIN pg_rewrite AS r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid
    JOIN pg_class AS c ON c.oid = coalesce(g.tgrelid, r.ev_class) AND c.relkind IN ('r', 'p')
  LOOP
    IF made.relnamespace = 'fence_internal'::regnamespace THEN
      CONTINUE WHEN fence_internal.is_fired(made.trigger)
        OR made.tgfoid IN ('fence_internal.guard()'::regprocedure, 'fence_internal.guard_access()'::regprocedure);
      PERFORM fence_internal.raise_error('ZF012',
        format('configuration: Fence''s writes would bypass the %s %s', made.object_type, made.object_identity),
        'use an AFTER ... FOR EACH ROW trigger without UPDATE OF, REFERENCING or DEFERRABLE, or logical decoding');
    ELSIF made.tgname = 'fence_truncate' AND NOT pg_has_role(actor, made.relowner, 'USAGE')
        AND EXISTS (SELECT FROM fence_internal.protected_root(made.relation)) THEN
      PERFORM fence_internal.raise_error('ZF020',
        format('guard_broken: only the table''s owner may replace the trigger %s', made.object_identity),
        'give your trigger another name');
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_triggers() IS
'Event trigger: ZF012 for a trigger or rule on Fence''s tables that would be bypassed, ZF020 if a non-owner replaces fence_truncate';

CREATE OR REPLACE FUNCTION fence_internal.protection_trigger_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part,
    CASE WHEN g.oid IS NULL THEN 'trigger_missing' WHEN as_made.yes THEN 'trigger_weak' ELSE 'trigger_hollow' END,
    format('trigger %s on %s', wanted.name, t.name), NULL,
    CASE WHEN as_made.yes THEN format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', t.name, wanted.name)
      ELSE fence_internal.protect_call(t.protected) END
  FROM fence_internal.protected_part AS t
  CROSS JOIN (VALUES ('fence_rows', 29, 'fence_internal.check_row()'::regprocedure, true),
    ('fence_truncate', 34, 'fence_internal.refuse_truncate()'::regprocedure, false)) AS wanted(name, type, function, is_constraint)
  LEFT JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part AND g.tgname = wanted.name
  CROSS JOIN LATERAL (SELECT coalesce((g.tgtype, g.tgfoid, g.tgattr::text, g.tgqual IS NULL, g.tgdeferrable, g.tgconstraint <> 0) =
    (wanted.type::smallint, wanted.function::oid, '', true, false, wanted.is_constraint), false)) AS as_made(yes)
  WHERE t.relkind <> 'f' AND NOT (as_made.yes AND g.tgenabled = 'A')
  UNION ALL
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL, format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname NOT IN ('fence_rows', 'fence_truncate')
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL, format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part
  UNION ALL
  SELECT NULL, s.part, CASE WHEN s.has_rows THEN 'unregistered' ELSE 'detached' END, format('table %s', s.name), NULL, s.repair
  FROM (
    SELECT g.tgrelid AS part, format('%I.%I', n.nspname, c.relname) AS name, bool_or(g.tgfoid = 'fence_internal.check_row()'::regprocedure) AS has_rows,
      CASE WHEN bool_or(g.tgnargs = 1) THEN 'SELECT fence.fence_install()'
        ELSE string_agg(format('DROP TRIGGER %I ON %I.%I', g.tgname, n.nspname, c.relname), '; ' ORDER BY g.tgname) END AS repair
    FROM pg_catalog.pg_trigger AS g JOIN pg_catalog.pg_class AS c ON c.oid = g.tgrelid JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE g.tgfoid IN ('fence_internal.check_row()'::regprocedure, 'fence_internal.refuse_truncate()'::regprocedure) AND g.tgparentid = 0
      AND NOT EXISTS (SELECT FROM fence_internal.protected_part AS t WHERE t.part = g.tgrelid)
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = g.tgrelid AND i.inhdetachpending)
      -- The partitions of an unregistered table are mended with it.
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger AS clone WHERE clone.tgrelid = g.tgrelid AND clone.tgparentid <> 0
        AND clone.tgfoid = 'fence_internal.check_row()'::regprocedure)
    GROUP BY g.tgrelid, n.nspname, c.relname
  ) AS s;
END;

CREATE OR REPLACE FUNCTION fence_internal.own_guard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('trigger %s on fence_internal.%s', f.name, f.table_name), NULL,
    CASE WHEN f.kind = 'own_trigger_hollow' THEN format('DROP TRIGGER %I ON fence_internal.%I; ', f.name, f.table_name) ELSE '' END
    || CASE WHEN f.kind <> 'own_trigger_weak' THEN format('CREATE TRIGGER %I BEFORE %s ON fence_internal.%I FOR EACH %s EXECUTE FUNCTION %s(); ',
      f.name, f.events, f.table_name, f.each, f.function) ELSE '' END
    || format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER %I', f.table_name, f.name)
  FROM (
    SELECT c.relname AS table_name, wanted.*, own.function,
      CASE WHEN t.oid IS NULL THEN 'own_trigger_missing' WHEN t.tgenabled <> 'A' THEN 'own_trigger_weak' ELSE 'own_trigger_hollow' END AS kind
    FROM pg_catalog.pg_class AS c
    CROSS JOIN LATERAL (VALUES ('guard_rows' || fence_internal.shard_suffix(c.relname), 31, 'INSERT OR UPDATE OR DELETE', 'ROW'),
      ('guard_truncate' || fence_internal.shard_suffix(c.relname), 34, 'TRUNCATE', 'STATEMENT')) AS wanted(name, type, events, each)
    CROSS JOIN LATERAL (SELECT CASE c.relname WHEN 'access' THEN 'fence_internal.guard_access' ELSE 'fence_internal.guard' END) AS own(function)
    LEFT JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid AND t.tgname = wanted.name
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (t.tgenabled, t.tgtype, t.tgfoid, t.tgattr::text, t.tgqual IS NULL) IS DISTINCT FROM
        ('A'::"char", wanted.type::smallint, own.function::regproc::oid, '', true)
  ) AS f
  UNION ALL
  SELECT CASE WHEN fence_internal.is_fired(t.oid) THEN 'own_trigger_observer' ELSE 'own_trigger_foreign' END, format('trigger %I on fence_internal.%I', t.tgname, c.relname), NULL,
    format('DROP TRIGGER %I ON fence_internal.%I', t.tgname, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    AND t.tgname !~ format('^guard_(rows|truncate)%s$', fence_internal.shard_suffix(c.relname)) AND NOT t.tgisinternal AND t.tgparentid = 0
  UNION ALL
  SELECT 'own_function', format('function fence_internal.%s()', f.name), NULL, f.repair
  FROM fence_internal.function_faults() AS f WHERE f.name IN ('guard', 'guard_access');
END;

CREATE FUNCTION fence_internal.is_rebuilt_index(index oid) RETURNS boolean STABLE LANGUAGE sql
RETURN (SELECT c.relname ~ '_cc(new|old)[0-9]*$|^index_[0-9]+$' FROM pg_catalog.pg_class AS c WHERE c.oid = index);
COMMENT ON FUNCTION fence_internal.is_rebuilt_index(oid) IS 'Whether an index has a working name of REINDEX CONCURRENTLY or pg_repack';

CREATE OR REPLACE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.own_guard_faults()
    UNION ALL
    -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
    SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL, format('REINDEX INDEX fence_internal.%I', c.relname)
    FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid AND NOT fence_internal.is_rebuilt_index(c.oid)
    UNION ALL
    SELECT 'own_fault', format('table fence_internal.%I', c.relname), f.fault, fence_internal.foreign_part_repair(c.oid, f.fault)
    FROM pg_catalog.pg_class AS c, fence_internal.table_fault(c.oid) AS f(fault)
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p') AND f.fault IS NOT NULL
    UNION ALL
    SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
      format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
    FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    UNION ALL
    -- What a home knows of its keys is forgotten together, and on purpose (22-homes.sql).
    SELECT CASE c.relpersistence WHEN 'p' THEN 'own_logged' ELSE 'own_unlogged' END, format('table fence_internal.%I', c.relname), NULL,
      format('ALTER TABLE fence_internal.%I SET %s', c.relname, CASE c.relpersistence WHEN 'p' THEN 'UNLOGGED' ELSE 'LOGGED' END)
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relpersistence = 'p') = (c.relname IN ('life', 'delegation', 'request'))
    UNION ALL
    -- Also what a crash has not taken from there.
    SELECT 'own_logged', format('sequence fence_internal.%I', c.relname), NULL, format('ALTER SEQUENCE fence_internal.%I SET UNLOGGED', c.relname)
      || CASE c.relname WHEN 'life_began' THEN '; ALTER SEQUENCE fence_internal.life_began RESTART' ELSE '' END
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'S' AND c.relpersistence = 'p'
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind;
END;

CREATE OR REPLACE FUNCTION fence_internal.verify_records(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT 'error', 'record', p.problem, r.namespace, r.key, NULL::bigint
  FROM fence_internal.record AS r, LATERAL (VALUES
    ('its epoch cannot be', r.epoch < -1 OR (r.epoch = -1 AND r.writer <> '\x00000000000000000000000000000000')),
    ('its writer cannot be', octet_length(r.writer) <> 16),
    ('a mark of its log cannot be', least(r.tail_at_claim, r.trimmed, r.reset_last) < -1),
    ('its hash is not that of its name', r.hash <> fence_internal.record_hash(r.namespace, r.key))
  ) AS p(problem, holds)
  WHERE p.holds AND ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2);
  RETURN QUERY
  SELECT 'error', 'record', 'the log ends before the idx that the record says it reached', r.namespace, r.key, r.tail_at_claim
  FROM fence_internal.live_record AS r
  WHERE ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2)
    AND r.tail_at_claim > r.trimmed AND NOT EXISTS (
      SELECT FROM fence_internal.entry AS e
      WHERE e.namespace = r.namespace AND e.key = r.key AND e.idx >= r.tail_at_claim AND (e.epoch = -1 OR e.epoch >= r.born));
  RETURN QUERY
  SELECT 'error', 'namespace', CASE WHEN n.floor < -1 THEN 'its floor cannot be' ELSE 'its mode cannot be' END, n.namespace, NULL::text, NULL::bigint
  FROM fence_internal.namespace AS n
  WHERE ($1 IS NULL OR n.namespace = $1) AND $2 IS NULL
    AND (n.floor < -1 OR n.mode NOT IN ('required', 'unfenced', 'optional'));
  RETURN QUERY
  SELECT 'error', 'lease', 'its epoch, writer or length is out of range', l.namespace, l.key, NULL::bigint
  FROM fence_internal.lease AS l
  WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
    AND (l.epoch < 0 OR octet_length(l.writer) <> 16 OR l.length_ms NOT BETWEEN 100 AND 86400000);
  RETURN QUERY
  SELECT 'error', o.object, 'has no record', o.namespace, o.key, o.idx
  FROM (
    SELECT 'entry' AS object, e.namespace, e.key, min(e.idx) AS idx FROM fence_internal.entry AS e
    WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) GROUP BY e.namespace, e.key
    UNION ALL SELECT DISTINCT 'value', v.namespace, v.key, NULL::bigint FROM fence_internal.value AS v
    WHERE ($1 IS NULL OR v.namespace = $1) AND ($2 IS NULL OR v.key = $2)
    UNION ALL SELECT DISTINCT 'trim mark', m.namespace, m.key, NULL::bigint FROM fence_internal.trim_mark AS m
    WHERE ($1 IS NULL OR m.namespace = $1) AND ($2 IS NULL OR m.key = $2)
    UNION ALL SELECT 'lease', l.namespace, l.key, NULL::bigint FROM fence_internal.lease AS l
    WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
  ) AS o
  WHERE NOT EXISTS (SELECT FROM fence_internal.record AS r WHERE r.namespace = o.namespace AND r.key = o.key);
END
$$;

CREATE FUNCTION fence_internal.tool_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'update_outstanding', 'extension fence', e.extversion, 'ALTER EXTENSION fence UPDATE'
  FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence' AND e.extversion <> fence.fence_version()
  UNION ALL
  SELECT 'index_left_over', format('index %s', i.indexrelid::regclass), NULL, format('DROP INDEX %s', i.indexrelid::regclass)
  FROM pg_catalog.pg_class AS own JOIN pg_catalog.pg_index AS i ON i.indrelid IN (own.oid, own.reltoastrelid)
  WHERE own.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid AND fence_internal.is_rebuilt_index(i.indexrelid)
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_progress_create_index AS p
      WHERE p.datname = current_database() AND p.relid IN (own.oid, own.reltoastrelid));
END;
COMMENT ON FUNCTION fence_internal.tool_faults() IS 'What fence_doctor finds left undone by an upgrade or an index rebuild';

CREATE OR REPLACE VIEW fence_internal.dumped(relation, condition) AS
VALUES ('record', ''), ('trim_mark', ''), ('value', ''), ('namespace', ''), ('lineage', ''),
  ('shard_space', ''), ('shard', ''), ('executor', ''),
  ('home', ''), ('incarnation', ''), ('external_scope', ''), ('token_floor', ''), ('lease', ''),
  ('protected', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('access', 'WHERE role OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_roles)')
UNION ALL
SELECT c.relname::text COLLATE "default", '' FROM pg_catalog.pg_class AS c
WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r' AND c.relname ~ '^entry(_[0-9]+)?$'
  AND fence_internal.shard_suffix(c.relname) = '';

CREATE OR REPLACE FUNCTION fence_internal.extension_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('table fence_internal.%I', f.relname), NULL, f.repair
  FROM (
    SELECT 'not_member' AS kind, c.relname, format('ALTER EXTENSION fence ADD TABLE fence_internal.%I', c.relname) AS repair
    FROM pg_catalog.pg_extension AS e, pg_catalog.pg_class AS c
    WHERE e.extname = 'fence' AND c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relname = 'install' OR c.relname IN (SELECT d.relation FROM fence_internal.dumped AS d))
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend AS p WHERE p.classid = 'pg_catalog.pg_class'::regclass AND p.objid = c.oid
        AND p.refclassid = 'pg_catalog.pg_extension'::regclass AND p.refobjid = e.oid AND p.deptype = 'e')
    UNION ALL
    SELECT CASE WHEN place.n IS NULL THEN 'not_dumped' ELSE 'dumped_otherwise' END, c.relname,
      CASE WHEN place.n IS NULL THEN format('UPDATE pg_catalog.pg_extension SET extconfig = array_append(extconfig, %L::regclass::oid),'
          ' extcondition = array_append(extcondition, %L) WHERE extname = ''fence''', 'fence_internal.' || c.relname, d.condition)
        ELSE format('UPDATE pg_catalog.pg_extension SET extcondition[array_position(extconfig, %L::regclass::oid)] = %L WHERE extname = ''fence''',
          'fence_internal.' || c.relname, d.condition) END
    FROM pg_catalog.pg_extension AS e, fence_internal.dumped AS d
    JOIN pg_catalog.pg_class AS c ON c.relnamespace = 'fence_internal'::regnamespace AND c.relname = d.relation,
      LATERAL (SELECT array_position(e.extconfig, c.oid)) AS place(n)
    WHERE e.extname = 'fence' AND (place.n IS NULL OR e.extcondition[place.n] IS DISTINCT FROM d.condition)
    UNION ALL
    SELECT 'policies_lost', c.relname, 'ALTER TABLE fence_internal.entry ENABLE ROW LEVEL SECURITY'
    FROM pg_catalog.pg_class AS c
    WHERE c.oid = 'fence_internal.entry'::regclass AND NOT c.relrowsecurity
      AND EXISTS (SELECT FROM aclexplode(c.relacl) AS a WHERE a.privilege_type = 'INSERT' AND a.grantee <> c.relowner)
    UNION ALL
    SELECT 'install_dumped', c.relname, format('UPDATE pg_catalog.pg_extension SET extconfig = array_remove(extconfig, i.oid),'
      ' extcondition = extcondition[:array_position(extconfig, i.oid) - 1] || extcondition[array_position(extconfig, i.oid) + 1:]'
      ' FROM (SELECT %L::regclass::oid) AS i(oid) WHERE extname = ''fence''', 'fence_internal.install')
    FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_class AS c ON c.oid = ANY (e.extconfig)
    WHERE e.extname = 'fence' AND c.oid = 'fence_internal.install'::regclass
  ) AS f
  UNION ALL
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), g.harm,
    format('CREATE EVENT TRIGGER %1$s ON ddl_command_end WHEN TAG IN (%2$s) EXECUTE FUNCTION fence_internal.%3$s();'
      ' ALTER EVENT TRIGGER %1$s ENABLE ALWAYS; ALTER EXTENSION fence ADD EVENT TRIGGER %1$s', g.name, g.tags, g.function)
  FROM (VALUES
    ('fence_partitions', '''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA''', 'guard_partitions', 'partitions that come later do not refuse TRUNCATE'),
    ('fence_triggers', '''CREATE TRIGGER'', ''CREATE RULE''', 'guard_triggers', 'the TRIGGER privilege is enough to replace fence_truncate')
  ) AS g(name, tags, function, harm)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
  UNION ALL
  -- Those of fence_guard_ddl are all or none.
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), 'DDL that it refuses passes', 'SELECT fence.fence_guard_ddl(true)'
  FROM (VALUES ('fence_guard_ddl'), ('fence_guard_detach'), ('fence_guard_drop'), ('fence_guard_rewrite')) AS g(name)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
    AND EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname IN ('fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite'))
  UNION ALL
  SELECT 'event_trigger_weak', format('event trigger %s', t.evtname), NULL, format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', t.evtname)
  FROM pg_catalog.pg_event_trigger AS t
  WHERE t.evtname IN ('fence_partitions', 'fence_triggers', 'fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite') AND t.evtenabled <> 'A'
  UNION ALL
  SELECT 'other_owner', format('%s %s', i.type, i.identity), quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.extowner))
  FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_depend AS p ON p.refclassid = 'pg_catalog.pg_extension'::regclass AND p.refobjid = e.oid AND p.deptype = 'e'
  JOIN (
    SELECT 'pg_catalog.pg_class'::regclass AS class, c.oid, c.relowner AS owner FROM pg_catalog.pg_class AS c
    UNION ALL SELECT 'pg_catalog.pg_proc'::regclass, f.oid, f.proowner FROM pg_catalog.pg_proc AS f
    UNION ALL SELECT 'pg_catalog.pg_namespace'::regclass, n.oid, n.nspowner FROM pg_catalog.pg_namespace AS n
  ) AS o ON o.class = p.classid AND o.oid = p.objid,
    pg_identify_object(p.classid, p.objid, 0) AS i
  WHERE e.extname = 'fence' AND o.owner <> e.extowner;
END;

CREATE OR REPLACE FUNCTION fence_internal.namespace_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_' || n.mode, format('namespace %s', n.namespace), NULL, n.repair
  FROM (SELECT *, format('SELECT fence.fence_namespace_set(%L, ''required'', %s, %L)', s.namespace, s.identical_repeat::text, s.shard_space) AS repair
    FROM fence_internal.namespace AS s) AS n
  WHERE n.mode IN ('optional', 'unfenced')
  UNION ALL
  SELECT 'protected_unfenced', format('table %s', t.name), n.namespace,
    format('SELECT fence.fence_namespace_set(%L, ''required'', %s, %L)', n.namespace, n.identical_repeat::text, n.shard_space)
  FROM fence_internal.protected AS p JOIN fence_internal.namespace AS n ON n.namespace = p.namespace AND n.mode = 'unfenced'
  JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation
  UNION ALL
  SELECT 'subscription', format('table %s', t.name), quote_ident(s.subname), fence_internal.protect_call(p.relation, NULL, 'apply')
  FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.protected = p.relation
  JOIN pg_catalog.pg_subscription_rel AS r ON r.srrelid = t.part JOIN pg_catalog.pg_subscription AS s ON s.oid = r.srsubid
  WHERE p.subscriber = 'refuse' AND NOT (
    EXISTS (SELECT FROM pg_catalog.pg_subscription_rel AS own WHERE own.srrelid = 'fence_internal.record'::regclass)
    AND fence.fence_capabilities()->'fencing' = 'false');
END;

CREATE OR REPLACE FUNCTION fence_internal.privilege_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'writer_owns_table', format('role %I', w.name), t.protected_name, string_agg(DISTINCT
    CASE WHEN fence_internal.should_leave(w.oid, c.relowner) THEN fence_internal.leave_call(w.oid, c.relowner)
      WHEN c.relowner = e.extowner THEN fence_internal.stop_writing_call(w.oid)
      ELSE format('ALTER TABLE %s OWNER TO %I', t.name, pg_get_userbyid(e.extowner)) END, '; ')
  FROM pg_catalog.pg_extension AS e, fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_class AS c ON c.relowner = m.role JOIN fence_internal.protected_part AS t ON t.part = c.oid
  WHERE w.is_bound AND e.extname = 'fence'
  GROUP BY w.name, t.protected_name
  UNION ALL
  SELECT 'writer_owns_schema', format('role %I', w.name), quote_ident(n.nspname),
    CASE WHEN fence_internal.should_leave(w.oid, n.nspowner) THEN fence_internal.leave_call(w.oid, n.nspowner)
      ELSE format('ALTER SCHEMA %I OWNER TO %I', n.nspname, pg_get_userbyid(e.extowner)) END
  FROM pg_catalog.pg_extension AS e, fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_namespace AS n ON n.nspowner = m.role
  WHERE w.is_bound AND e.extname = 'fence' AND n.nspowner <> e.extowner AND EXISTS (
    SELECT FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part WHERE c.relnamespace = n.oid)
  UNION ALL
  SELECT 'writer_privilege', format('role %I', w.name), format('%s on %s', string_agg(DISTINCT a.privilege_type, ', '), t.protected_name),
    string_agg(DISTINCT format('REVOKE %s ON %s FROM %s', a.privilege_type, t.name,
      CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END), '; ')
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part CROSS JOIN aclexplode(c.relacl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee JOIN fence_internal.writer AS w ON w.oid = m.role
  WHERE w.is_bound AND a.privilege_type IN ('TRUNCATE', 'TRIGGER') AND a.grantee <> c.relowner
  GROUP BY w.name, t.protected_name
  UNION ALL
  -- Whoever owns the table can do more, and writers are named above.
  SELECT 'trigger_privilege', CASE a.grantee WHEN 0 THEN 'role PUBLIC' ELSE format('role %I', pg_get_userbyid(a.grantee)) END, t.protected_name,
    string_agg(format('REVOKE TRIGGER ON %s FROM %s', t.name, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END), '; ' ORDER BY t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part CROSS JOIN aclexplode(c.relacl) AS a
  WHERE a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner AND a.grantee NOT IN (
    SELECT m.grantee FROM fence_internal.grantee AS m JOIN fence_internal.writer AS w ON w.oid = m.role WHERE w.is_bound)
  GROUP BY a.grantee, t.protected_name
  UNION ALL
  SELECT 'parameter', format('role %I', r.rolname), p.parname, string_agg(DISTINCT format('REVOKE ALL ON PARAMETER %s FROM %s', p.parname,
    CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END), '; ')
  FROM pg_catalog.pg_parameter_acl AS p CROSS JOIN aclexplode(p.paracl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
  WHERE r.rolcanlogin AND NOT r.rolsuper AND p.parname IN ('session_replication_role', 'event_triggers')
  GROUP BY r.rolname, p.parname;
END;

CREATE OR REPLACE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  SELECT f.severity, f.object, f.problem, f.repair
  FROM (
    SELECT o.severity, o.object, o.problem, o.repair FROM fence_internal.own_table_faults() AS o WHERE o.repair IS NOT NULL
    UNION ALL SELECT p.severity, p.object, p.problem, p.repair FROM fence_internal.protection_faults() AS p
    UNION ALL
    SELECT w.severity, r.object, format(w.problem, r.detail), r.repair
    FROM (
      SELECT * FROM fence_internal.extension_faults()
      UNION ALL SELECT * FROM fence_internal.setting_faults()
      UNION ALL SELECT * FROM fence_internal.namespace_faults()
      UNION ALL SELECT * FROM fence_internal.shard_faults()
      UNION ALL SELECT * FROM fence_internal.home_faults()
      UNION ALL SELECT * FROM fence_internal.tool_faults()
      UNION ALL SELECT * FROM fence_internal.writer_faults()
      UNION ALL SELECT * FROM fence_internal.privilege_faults()
      UNION ALL SELECT * FROM fence_internal.role_setting_faults()
    ) AS r JOIN fence_internal.weakness AS w ON w.kind = r.kind
  ) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C", f.problem COLLATE "C";
END;

CREATE OR REPLACE FUNCTION fence_internal.key_functions() RETURNS SETOF regprocedure STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.oid::regprocedure FROM pg_catalog.pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proargnames[1:2] = '{namespace,key}' AND p.probin IS NOT NULL
    AND p.proname NOT IN ('fence_assert', 'fence_verify');
END;

CREATE FUNCTION fence.fence_install() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  INSERT INTO fence_internal.protected
  SELECT g.tgrelid, d.namespace, d.key_columns, d.key, d.by, d.subscriber, format('%I.%I', n.nspname, c.relname),
    ARRAY(SELECT coalesce(a.attnum, 0::smallint) FROM unnest(d.key_columns) WITH ORDINALITY AS k(name, place)
      LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = g.tgrelid AND a.attname = k.name ORDER BY k.place),
    i.install
  FROM fence_internal.install AS i, pg_catalog.pg_trigger AS g JOIN pg_catalog.pg_class AS c ON c.oid = g.tgrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace,
    jsonb_to_record(convert_from(rtrim(g.tgargs, '\x00'), 'UTF8')::jsonb) AS d(namespace text, key_columns text[], key text, by text, subscriber text)
  WHERE g.tgfoid = 'fence_internal.check_row()'::regprocedure AND g.tgparentid = 0 AND g.tgnargs = 1
  ON CONFLICT DO NOTHING;
  SELECT (fence.fence_capabilities()->>'format')::integer;
END;
COMMENT ON FUNCTION fence.fence_install() IS
'Completes a schema-only copy: registers each table that has the triggers of fence_protect with the settings it had. Changes nothing elsewhere. Returns the format of Fence''s tables. For administrators';

CREATE OR REPLACE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee regrole := fence_internal.begin_access(role, namespace);
  -- By name, with every overload.
  reads name[] := '{oplog_read, fence_check, fence_fingerprint, fence_key, fence_version, fence_capabilities, oplog_keys,
    may_read, shard_of, assignments, executors, entries, extent, values, refusals, stat, home_of, membership_current,
    delegations, leases}';
  writes name[] := '{fence_acquire, try_fence_acquire, fence_renew, fence_release,
    oplog_metadata_upsert, try_oplog_metadata_upsert, oplog_metadata_upsert_many,
    fenced_append, fenced_append_text, fenced_append_many, fenced_drop_prefix, fenced_delete,
    fenced_put, fenced_put_text, fenced_remove, fenced_publish, fence_drain, fence_evict,
    fence_assert, fence_assert_many, fence_assert_keys, fence_assert_shard,
    executor_register, executor_renew, executor_deregister, shard_release, shard_rebalance,
    delegation_grant, delegation_renew, delegation_renew_all, delegation_release, delegation_release_all,
    delegation_recall, delegation_assert, delegation_accept, delegation_pending}';
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.namespace IS NOT DISTINCT FROM grant_access.namespace
      AND a.may_write = grant_access.may_write);
  EXECUTE format('GRANT USAGE ON SCHEMA fence TO %I', role);
  EXECUTE (SELECT format('GRANT EXECUTE ON FUNCTION %s TO %I', string_agg(p.oid::regprocedure::text, ', '), role)
    FROM pg_proc AS p
    WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
      AND p.proname = ANY (CASE WHEN may_write THEN reads || writes ELSE reads END));
  EXECUTE format('GRANT SELECT ON fence.oplog_metadata, fence.oplog_entries, fence.oplog_status,'
    ' fence.fenced_values, fence.fence_namespaces, fence.fence_protected, fence.fence_holders, fence.fence_refusals,'
    ' fence.fence_stat, fence.shard_assignments, fence.executors, fence.delegations, fence.delegation_waiters,'
    ' fence.fence_leases TO %I', role);
  IF may_write THEN
    -- SELECT for RETURNING; it shows nothing.
    EXECUTE format('GRANT INSERT, SELECT ON fence.fenced_append TO %I', role);
  END IF;
END
$$;

CREATE EVENT TRIGGER fence_triggers ON ddl_command_end WHEN TAG IN ('CREATE TRIGGER', 'CREATE RULE')
EXECUTE FUNCTION fence_internal.guard_triggers();
ALTER EVENT TRIGGER fence_triggers ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_triggers IS 'Refuses triggers and rules that Fence would bypass, and the replacement of fence_truncate';

DO $$
DECLARE
  one record;
BEGIN
  FOR one IN
    SELECT p.proname, p.proretset, p.provolatile, p.oid::regprocedure AS base, pg_get_function_result(p.oid) AS result,
      a.arguments, (SELECT string_agg(format('$%s::%s', t.place, t.type::regtype), ', ' ORDER BY t.place)
        FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS t(type, place)) AS call
    FROM pg_proc AS p,
      LATERAL (
        SELECT DISTINCT regexp_replace(regexp_replace(regexp_replace(pg_get_function_arguments(p.oid),
          '\m(keys?) text\M', '\1 ' || k.type), '\m(writer|holder) text\M', '\1 ' || w.type),
          '^namespace text(?=, keys (bigint|uuid))', 'namespace varchar')
        FROM unnest('{text,bigint,uuid}'::text[]) AS k(type), unnest('{text,uuid}'::text[]) AS w(type)
      ) AS a(arguments)
    WHERE p.pronamespace = 'fence'::regnamespace AND a.arguments <> pg_get_function_arguments(p.oid) AND p.proname IN (
      'fence_acquire', 'try_fence_acquire', 'fence_renew', 'fence_release',
      'oplog_metadata_upsert', 'try_oplog_metadata_upsert', 'oplog_metadata_upsert_many',
      'fence_assert', 'fence_assert_many', 'fence_assert_keys', 'fence_check', 'fence_fingerprint', 'fence_drain', 'fence_evict',
      'fenced_append', 'fenced_append_text', 'fenced_append_many', 'oplog_read',
      'fenced_put', 'fenced_put_text', 'fenced_remove', 'fenced_drop_prefix', 'fenced_delete',
      'delegation_grant', 'delegation_renew', 'delegation_renew_all', 'delegation_release', 'delegation_release_all',
      'delegation_recall', 'delegation_assert', 'delegation_accept', 'delegation_pending')
  LOOP
    EXECUTE format('CREATE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql BEGIN ATOMIC SELECT %s fence.%1$I(%6$s); END',
      one.proname, one.arguments, one.result, CASE one.provolatile WHEN 'i' THEN 'IMMUTABLE' WHEN 's' THEN 'STABLE' END,
      CASE WHEN one.proretset THEN '* FROM' END, one.call);
    EXECUTE format('COMMENT ON FUNCTION fence.%I(%s) IS %L', one.proname,
      regexp_replace(one.arguments, ' DEFAULT [^,]*', '', 'g'), format('As %s', one.base));
  END LOOP;
END
$$;

DO $$
BEGIN
  EXECUTE (SELECT pg_catalog.string_agg(pg_catalog.format('ALTER FUNCTION %s SUPPORT fence_internal.plan_key_call', one), ';')
    FROM fence_internal.key_functions() AS one);
END
$$;

-- Whoever may use a function or view of 0.1.0 may use its new forms.
DO $$
DECLARE
  one record;
BEGIN
  FOR one IN
    SELECT 'pg_proc'::regclass AS class, p.oid, format('FUNCTION %s', p.oid::regprocedure) AS object, p.proowner AS owner, (
      SELECT old.proacl FROM pg_proc AS old
      WHERE old.pronamespace = p.pronamespace AND old.probin IS NOT NULL AND old.proname = CASE
        WHEN p.proname IN ('fence_acquire', 'try_fence_acquire', 'fence_renew', 'fence_release') THEN 'oplog_metadata_upsert'
        WHEN p.proname = 'fence_assert_keys' THEN 'fence_assert_many'
        WHEN p.proname = 'leases' THEN 'extent'
        ELSE regexp_replace(p.proname, '_text$', '') END AND old.oid <> p.oid) AS model
    FROM pg_proc AS p
    WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace) AND p.oid <> ALL (current_setting('fence_update.old_functions')::oid[])
    UNION ALL
    SELECT 'pg_class', c.oid, format('TABLE %s', c.oid::regclass), c.relowner,
      (SELECT old.relacl FROM pg_class AS old WHERE old.oid = 'fence.oplog_status'::regclass AND c.relkind = 'v')
    FROM pg_class AS c WHERE c.oid IN ('fence.fence_leases'::regclass, 'fence_internal.lease'::regclass, 'fence_internal.request'::regclass)
  LOOP
    EXECUTE format('REVOKE ALL ON %s FROM PUBLIC', one.object);
    DECLARE
      initial aclitem[] := (SELECT initprivs FROM pg_init_privs WHERE (classoid, objoid, objsubid) = (one.class, one.oid, 0));
    BEGIN
      EXECUTE coalesce((SELECT string_agg(format('GRANT %s ON %s TO %s', a.privilege_type, one.object,
          CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END), ';')
        FROM aclexplode(one.model) AS a WHERE a.grantee <> one.owner AND a.privilege_type IN ('EXECUTE', 'SELECT')), '');
      -- A grant in this script counts as the extension's own, and pg_dump would leave it out.
      UPDATE pg_init_privs SET initprivs = initial WHERE (classoid, objoid, objsubid) = (one.class, one.oid, 0);
    END;
  END LOOP;
END
$$;
