-- Logical replication. A database that subscribes to Fence's tables mirrors its publisher, and
-- refuses calls until it is adopted. After that it refuses the publisher's rows.

-- Some providers let any session set session_replication_role, so that alone proves nothing.
CREATE FUNCTION fence_internal.is_replication_worker() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF current_setting('session_replication_role') <> 'replica' THEN
    RETURN false;
  END IF;
  RETURN EXISTS (SELECT FROM pg_stat_subscription AS s WHERE s.pid = pg_backend_pid());
END $$;

-- The subscription that fills Fence's tables and has not been adopted, or NULL. The number also
-- names this database, because a dump brings the triggers of end_mirroring along, and another
-- cluster repeats OIDs.
-- [no search_path]
CREATE FUNCTION fence_internal.mirrored_subscription() RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  id bigint;
BEGIN
  SELECT s.srsubid::bigint # fence_internal.current_home() INTO id FROM pg_subscription_rel AS s
  WHERE s.srrelid = 'fence_internal.record'::regclass;
  IF FOUND THEN
    PERFORM FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname, g.tgargs) = ('fence_internal.record'::regclass, 'refuse_replicated',
        textsend(id::text) || decode('00', 'hex'));
  END IF;
  RETURN CASE WHEN NOT FOUND THEN id END;
END $$;

-- Whether this process applies a publisher's changes, and may write the table without an assertion.
-- [PUBLIC may execute] It answers only a replication worker.
CREATE FUNCTION fence_internal.may_replicate(target regclass)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF NOT fence_internal.is_replication_worker() THEN
    RETURN false;
  ELSIF EXISTS (
    SELECT FROM fence_internal.protected AS p WHERE p.relation = target AND p.subscriber = 'apply')
  THEN
    RETURN true;
  END IF;
  LOCK fence_internal.lineage IN ROW SHARE MODE;  -- an adoption waits for this transaction
  RETURN fence_internal.mirrored_subscription() IS NOT NULL;
END $$;

CREATE FUNCTION fence_internal.logged_tables() RETURNS SETOF regclass STABLE LANGUAGE sql AS $$
  SELECT ('fence_internal.' || name)::regclass
  FROM unnest('{record, entry, value, lease, handover, namespace, setting, protected, warned,'
    ' access, lineage, history, released}'::text[]) AS name
$$;

CREATE FUNCTION fence_internal.check_subscription_complete() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.mirrored_subscription() IS NOT NULL THEN
    PERFORM fence_internal.refuse(@not_published, facts => jsonb_build_object('f', t::text))
    FROM fence_internal.logged_tables() AS t
    WHERE t NOT IN (SELECT s.srrelid FROM pg_subscription_rel AS s)
      -- The publisher may be older than these.
      AND t <> ALL ('{fence_internal.history, fence_internal.released}'::regclass[]);
    PERFORM fence_internal.refuse(@still_copying,
      facts => jsonb_build_object('f', s.srrelid::regclass::text))
    FROM pg_subscription_rel AS s WHERE s.srsubstate <> 'r';
  END IF;
END $$;

CREATE FUNCTION fence_internal.refuse_replicated()
RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_replication_worker() AND NOT fence_internal.may_replicate(TG_RELID) THEN
    PERFORM fence_internal.refuse(@not_a_mirror);
  END IF;
  RETURN NULL;
END $$;

-- Only an adopted subscriber has these triggers, because an upgrade could not add them without
-- stopping the writers.
CREATE FUNCTION fence_internal.end_mirroring() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  id bigint := fence_internal.mirrored_subscription();
BEGIN
  EXECUTE coalesce((
      SELECT string_agg(format('CREATE OR REPLACE TRIGGER refuse_replicated AFTER INSERT OR UPDATE'
            ' OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION fence_internal.refuse_replicated(%L);'
            ' ALTER TABLE %1$s ENABLE REPLICA TRIGGER refuse_replicated',
          t, id),
        ';')
      FROM fence_internal.logged_tables() AS t WHERE id IS NOT NULL),
    '');
END $$;

-- A subscriber whose schema was made by the application's migrations has set-up rows of its own.
-- The publisher's replace them. In the other tables a conflict is real, and stops the worker.
CREATE FUNCTION fence_internal.replace_set_up()
RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM 'PRAGMA:disable:check';  -- plpgsql_check would look for both fields in each table
  IF TG_TABLE_NAME = 'protected' THEN
    DELETE FROM fence_internal.protected AS p WHERE p.relation = NEW.relation;
  ELSIF TG_TABLE_NAME = 'setting' THEN
    DELETE FROM fence_internal.setting AS s WHERE s.name = NEW.name;
  ELSE
    DELETE FROM fence_internal.access AS a WHERE (a.role, a.namespace, a.may_write)
      IS NOT DISTINCT FROM (NEW.role, NEW.namespace, NEW.may_write);
  END IF;
  RETURN NEW;
END $$;
CREATE TRIGGER replace_protected BEFORE INSERT ON fence_internal.protected FOR EACH ROW
EXECUTE FUNCTION fence_internal.replace_set_up();
CREATE TRIGGER replace_setting BEFORE INSERT ON fence_internal.setting FOR EACH ROW
EXECUTE FUNCTION fence_internal.replace_set_up();
CREATE TRIGGER replace_access BEFORE INSERT ON fence_internal.access FOR EACH ROW
EXECUTE FUNCTION fence_internal.replace_set_up();
ALTER TABLE fence_internal.protected ENABLE REPLICA TRIGGER replace_protected;
ALTER TABLE fence_internal.setting ENABLE REPLICA TRIGGER replace_setting;
ALTER TABLE fence_internal.access ENABLE REPLICA TRIGGER replace_access;
