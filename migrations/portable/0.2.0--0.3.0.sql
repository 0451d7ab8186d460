\ir ../../sql/pg/admin/note-objects.sql
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s PARALLEL SAFE', p.oid::regprocedure), ';') FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proname IN ('fence_key', 'fence_fingerprint'));
ALTER TABLE fence_internal.protected ADD COLUMN subscriber text NOT NULL DEFAULT 'refuse', ADD COLUMN name text,
  ADD COLUMN columns text[], ADD COLUMN inserts text NOT NULL DEFAULT 'owner', ADD COLUMN mode text NOT NULL DEFAULT 'refuse';
UPDATE fence_internal.protected SET name = relation::text;
-- The changes comment on these before views.sql has given them their queries.
CREATE VIEW fence.fence_candidates AS SELECT NULL::text COLLATE "C" AS namespace;
CREATE VIEW fence.fence_protected_settings AS SELECT NULL::regclass AS relation;
\changes fence-0.2.0.sql ../../sql/portable/definitions.sql
-- So that fence_purge finds the keys that are released already.
INSERT INTO fence_internal.handover SELECT namespace, key, epoch, now(), true FROM fence_internal.record WHERE writer IS NULL AND deleted_at IS NULL;
ALTER TABLE fence_internal.warned REPLICA IDENTITY FULL;
PERFORM setval('fence_internal.upgraded_branch', fence_internal.current_branch());
ALTER TABLE fence_internal.protected ENABLE REPLICA TRIGGER replace_protected;
ALTER TABLE fence_internal.setting ENABLE REPLICA TRIGGER replace_setting;
ALTER TABLE fence_internal.access ENABLE REPLICA TRIGGER replace_access;
\ir ../../sql/portable/views.sql
\ir ../../sql/portable/finish.sql
GRANT EXECUTE ON FUNCTION fence_internal.ms_left, fence_internal.sessions, fence_internal.may_replicate, fence_internal.places,
  fence_internal.place_counts, fence_internal.check_update, fence_internal.passes, fence_internal.own_protection,
  fence_internal.require_protection, fence_internal.store_mode, fence_internal.column_names, fence_internal.declare_settings TO PUBLIC;
GRANT SELECT ON fence_internal.readable_place TO PUBLIC;
