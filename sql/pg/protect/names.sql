-- An event trigger that is always on. It notices a table that takes the registered name of a
-- protected one, as in a swap by two renames, so that the commit can check its protection.

CREATE INDEX protected_name ON fence_internal.protected(protected_as COLLATE "C");

CREATE FUNCTION fence_internal.note_taken_name(command pg_ddl_command, relation oid) RETURNS void
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_note_taken_name';
COMMENT ON FUNCTION fence_internal.note_taken_name(pg_ddl_command, oid) IS
'If the command gave the table its name, makes COMMIT raise ZF020 while the table has that name and is not protected';

-- The name of a dropped table is free, because a tool that resets a database replays the migrations.
-- Its OID may be another table's after a restore, so the trigger tells whether it still exists.
--
-- The exception is a rebuild, which drops the table and renames its copy in one transaction. That
-- transaction still holds the lock of the table that it has dropped.
CREATE FUNCTION fence_internal.guard_names() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
SET quote_all_identifiers = off SET enable_seqscan = off AS $$
DECLARE
  changed record;
  relation oid;
BEGIN
  FOR changed IN
    SELECT d.command, d.object_type, d.objid FROM pg_event_trigger_ddl_commands() AS d
    WHERE d.object_type IN ('table', 'schema')
  LOOP
    FOR relation IN
      SELECT c.oid
      FROM (SELECT oid, relname, relnamespace FROM pg_class WHERE changed.object_type = 'table' AND oid = changed.objid
        UNION ALL
        SELECT oid, relname, relnamespace FROM pg_class
        WHERE TG_TAG = 'ALTER SCHEMA' AND relnamespace = changed.objid AND relkind IN ('r', 'p')
      ) AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
      WHERE (SELECT true FROM fence_internal.protected AS p
        -- 0.4.0 stored needless quotes under quote_all_identifiers.
        WHERE p.protected_as COLLATE "C" IN (format('%I.%I', n.nspname, c.relname),
            format('"%s"."%s"', replace(n.nspname, '"', '""'), replace(c.relname, '"', '""')))
          AND p.relation <> c.oid
          AND CASE
            WHEN (SELECT true FROM pg_trigger AS g WHERE g.tgrelid = p.relation AND g.tgname = 'fence_rows') THEN true
            WHEN TG_TAG NOT LIKE 'ALTER %' OR EXISTS (SELECT FROM pg_class WHERE oid = p.relation) THEN false
            ELSE p.relation IN (SELECT l.relation FROM pg_locks AS l WHERE (l.pid, l.mode) = (pg_backend_pid(), 'AccessExclusiveLock')) -- layer: dropped_name
          END
        LIMIT 1)
    LOOP
      BEGIN
        PERFORM fence_internal.note_taken_name(changed.command, relation);
      EXCEPTION WHEN undefined_file THEN
        RAISE WARNING 'could not check that table % is protected because Fence''s library is missing', relation::regclass
          USING HINT = 'Reinstall the library, then run fence_doctor.';
      END;
    END LOOP;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_names() IS
'Event trigger function that notes the tables that take the registered name of a protected table';
-- ALTER INDEX can rename a table too.
CREATE EVENT TRIGGER fence_names ON ddl_command_end
WHEN TAG IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO', 'ALTER TABLE', 'ALTER INDEX', 'CREATE SCHEMA', 'ALTER SCHEMA')
EXECUTE FUNCTION fence_internal.guard_names();
ALTER EVENT TRIGGER fence_names ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_names IS 'Refuses to commit an unprotected table under the name of a protected one';
