-- An event trigger that is always on. It refuses a trigger or rule on Fence's tables that Fence's
-- writes would bypass, so a tool that relies on one fails before it loses rows. It also keeps
-- fence_truncate from being replaced, which the server allows to anyone with the TRIGGER privilege.

-- tgtype: 1 is FOR EACH ROW, 2 is BEFORE, 28 is INSERT, DELETE and UPDATE.
CREATE FUNCTION fence_internal.is_fired(trigger oid) RETURNS boolean STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT g.tgtype & 28 = 0
    OR (g.tgtype & 3 = 1 AND NOT g.tgdeferrable AND g.tgattr::text = '' AND g.tgoldtable IS NULL AND g.tgnewtable IS NULL)
  FROM pg_catalog.pg_trigger AS g WHERE g.oid = $1;
END;
COMMENT ON FUNCTION fence_internal.is_fired(oid) IS
'Returns whether a trigger on one of Fence''s tables fires as it would on any other table';

CREATE FUNCTION fence_internal.guard_triggers() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  actor name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  made record;
BEGIN
  IF fence_internal.hides_commands() THEN
    PERFORM fence_internal.refuse_hidden(TG_TAG);
  END IF;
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
    ELSIF made.tgname = 'fence_truncate' AND (NOT pg_has_role(actor, made.relowner, 'USAGE') OR fence_internal.is_restricted())
        AND EXISTS (SELECT FROM fence_internal.protected_root(made.relation)) THEN
      PERFORM fence_internal.raise_error('ZF020',
        format('guard_broken: only the table''s owner may replace the trigger %s', made.object_identity),
        'use a different trigger name');
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_triggers() IS
'Event trigger function that raises ZF012 for a trigger or rule that Fence''s writes would bypass, and ZF020 if a non-owner replaces fence_truncate';
CREATE EVENT TRIGGER fence_triggers ON ddl_command_end WHEN TAG IN ('CREATE TRIGGER', 'CREATE RULE')
EXECUTE FUNCTION fence_internal.guard_triggers();
ALTER EVENT TRIGGER fence_triggers ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_triggers IS 'Refuses triggers and rules that Fence would bypass, and the replacement of fence_truncate';
