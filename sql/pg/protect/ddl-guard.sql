-- Event triggers for fence_guard_ddl to switch on: they refuse DDL that would take rows, triggers
-- or the key away from a protected table. In SQL as far as can be: DDL must go on where the
-- library is missing.

CREATE FUNCTION fence_internal.raise_error(code text, message text, hint text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RAISE EXCEPTION '%', fence_internal.escaped(message) USING ERRCODE = code, HINT = hint,
    DETAIL = format('{"code":"%s","namespace":null,"key":null,"asserted_epoch":null,"stored_epoch":null,'
      '"asserted_writer":null,"stored_writer":null,"already_stored":null,"deleted":null}', code);
END
$$;
COMMENT ON FUNCTION fence_internal.raise_error(text, text, text) IS
'Raises a ZF error that concerns no key, with the standard JSON detail';

-- A superuser goes on, so that nobody is ever locked out, and is told. In a security-restricted
-- operation the statement may be any role's.
CREATE FUNCTION fence_internal.refuse_ddl(problem text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  message text := format('guard_broken: statement weakens a protected table: %s', problem);
BEGIN
  IF (SELECT r.rolsuper FROM pg_roles AS r WHERE r.rolname = actor) AND NOT fence_internal.is_restricted() THEN
    RAISE WARNING '%', fence_internal.escaped(message) USING ERRCODE = 'ZF020', HINT = 'run fence_doctor to see what needs repair';
  ELSE
    PERFORM fence_internal.raise_error('ZF020', message, 'run fence_unprotect, the change and fence_protect in one transaction, or ask a superuser to make the change');
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.refuse_ddl(text) IS
'Refuses the current statement with ZF020, or only warns if a superuser runs it';

CREATE FUNCTION fence_internal.protected_root(relation oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p
  WHERE p.relation = $1 OR p.relation IN (SELECT up.relid FROM pg_catalog.pg_partition_ancestors($1) AS up(relid));
END;
COMMENT ON FUNCTION fence_internal.protected_root(oid) IS 'Returns the protected table that is this table or has it as a partition';

-- The protected tables that a table belongs to: itself, as a partition, or as a plain child; and
-- those that are partitions of it, since what changes it changes them.
CREATE FUNCTION fence_internal.protected_by(relation oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p
  WHERE p.relation IN (SELECT fence_internal.protected_root($1))
    OR p.relation IN (SELECT i.inhparent FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = $1)
    OR $1 IN (SELECT up.relid FROM pg_catalog.pg_partition_ancestors(p.relation) AS up(relid));
END;
COMMENT ON FUNCTION fence_internal.protected_by(oid) IS
'Returns the protected tables that a change to this table affects: itself, its parents and its partitions';

CREATE FUNCTION fence_internal.protected_in(schema oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.relation
  WHERE c.relnamespace = $1;
END;
COMMENT ON FUNCTION fence_internal.protected_in(oid) IS 'Returns the protected tables in a schema';

CREATE FUNCTION fence_internal.has_rows(relation oid) RETURNS boolean STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_has_rows';
COMMENT ON FUNCTION fence_internal.has_rows(oid) IS 'Returns whether a table has a row, without running any function of the table';

-- The statement has named the partition; its schema is the caller's business, so all of that name
-- are looked at.
-- An empty table is allowed: it brings no unchecked rows, and partitions are often rotated this
-- way.
CREATE FUNCTION fence_internal.check_attached(parent oid, name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  part regclass;
BEGIN
  FOR part IN
    SELECT t.relid FROM pg_inherits AS i JOIN pg_class AS attached ON attached.oid = i.inhrelid,
    LATERAL pg_partition_tree(attached.oid) AS t JOIN pg_class AS c ON c.oid = t.relid
    WHERE i.inhparent = parent AND attached.relname = name AND c.relkind = 'r'
  LOOP
    IF fence_internal.has_rows(part) THEN
      PERFORM fence_internal.refuse_ddl(format('attaching %s adds rows whose keys have not been asserted', part));
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.check_attached(oid, text) IS 'Refuses a newly attached partition that contains rows';

CREATE FUNCTION fence_internal.detached_partition(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_detached_partition';
COMMENT ON FUNCTION fence_internal.detached_partition(pg_ddl_command) IS
'Returns the unqualified name of the partition that the command detaches, or NULL';
-- guard_rewrite cannot tell SET EXPRESSION from a new column with a volatile default: the server
-- gives the same reason for both.
CREATE FUNCTION fence_internal.recomputed_column(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_recomputed_column';
COMMENT ON FUNCTION fence_internal.recomputed_column(pg_ddl_command) IS
'Returns the name of a generated column whose expression the command replaces, or NULL';
CREATE FUNCTION fence_internal.detaching_concurrently() RETURNS text[]
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_detaching_concurrently';
COMMENT ON FUNCTION fence_internal.detaching_concurrently() IS
'Returns the schema (if given) and name of the table from which the client''s statement detaches a partition CONCURRENTLY, or NULL';

CREATE FUNCTION fence_internal.check_protection(protected oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  fault record;
BEGIN
  BEGIN
    -- ENABLE TRIGGER ALL, as pg_restore --disable-triggers ends, leaves them at less than ALWAYS.
    PERFORM fence_internal.complete_triggers(protected, true);
  EXCEPTION WHEN undefined_file THEN
    NULL; -- the library is missing: what is not complete is found now
  END;
  FOR fault IN SELECT * FROM fence_internal.protection_faults(protected) AS f WHERE f.severity <> 'info' LOOP
    -- Without the closing advice in parentheses, which is about the repair.
    PERFORM fence_internal.refuse_ddl(format('%s %s', fault.object, regexp_replace(fault.problem, ' [(][^()]*[)]$', '')));
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.check_protection(oid) IS
'Refuses a statement that leaves a table less protected than fence_protect made it';

CREATE FUNCTION fence_internal.guard_ddl() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  changed record;
  attached text;
  detached text;
  recomputed text;
BEGIN
  -- REFRESH ... CONCURRENTLY alters a temporary table itself, so not every such statement can be refused.
  IF fence_internal.hides_commands() AND (TG_TAG = 'ALTER SCHEMA' OR EXISTS (SELECT FROM fence_internal.locked_tables())) THEN
    PERFORM fence_internal.refuse_hidden(TG_TAG);
  END IF;
  FOR changed IN
    SELECT d.command, d.command_tag, d.objid, p.protected
    FROM pg_event_trigger_ddl_commands() AS d
    CROSS JOIN LATERAL (
      SELECT fence_internal.protected_by(CASE d.classid
        WHEN 'pg_class'::regclass THEN d.objid
        WHEN 'pg_rewrite'::regclass THEN (SELECT w.ev_class FROM pg_rewrite AS w WHERE w.oid = d.objid)
        WHEN 'pg_trigger'::regclass THEN (SELECT g.tgrelid FROM pg_trigger AS g WHERE g.oid = d.objid)
      END)
      UNION ALL SELECT fence_internal.protected_in(d.objid) WHERE d.classid = 'pg_namespace'::regclass
    ) AS p(protected)
  LOOP
    IF changed.command_tag = 'ALTER TABLE' THEN
      BEGIN
        attached := fence_internal.attached_partition(changed.command);
        detached := fence_internal.detached_partition(changed.command);
        recomputed := fence_internal.recomputed_column(changed.command);
      EXCEPTION WHEN OTHERS THEN
        PERFORM fence_internal.refuse_ddl('the statement cannot be checked because Fence''s library is unavailable');
      END;
      IF recomputed IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('it recomputes column %I in every row of %s', recomputed, changed.protected::regclass));
      ELSIF changed.protected NOT IN (SELECT fence_internal.protected_root(changed.objid)) THEN
        NULL;  -- a table that has the protected one for its partition
      ELSIF detached IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('detaching %I from %s leaves its rows unprotected', detached, changed.protected::regclass));
      ELSIF attached IS NOT NULL THEN
        PERFORM fence_internal.check_attached(changed.objid, attached);
      END IF;
    END IF;
    PERFORM fence_internal.check_protection(changed.protected);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_ddl() IS
'Event trigger function of fence_guard_ddl that runs after statements that change tables';

-- DETACH PARTITION ... CONCURRENTLY commits half-way, and what comes then is too late. Before it,
-- only the name of the table is known: where the statement says no schema, in any.
CREATE FUNCTION fence_internal.guard_detach() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  name text[];
BEGIN
  BEGIN
    name := fence_internal.detaching_concurrently();
  EXCEPTION WHEN OTHERS THEN
    RETURN;  -- without the library the half that comes afterwards is refused
  END;
  IF EXISTS (
    SELECT FROM fence_internal.protected AS p, LATERAL pg_partition_tree(p.relation) AS t
    JOIN pg_class AS c ON c.oid = t.relid JOIN pg_namespace AS n ON n.oid = c.relnamespace
    WHERE c.relname = name[2] AND n.nspname = coalesce(name[1], n.nspname)
  ) THEN
    PERFORM fence_internal.refuse_ddl(format('detaching a partition from %I leaves its rows unprotected', name[2]));
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_detach() IS 'Event trigger function of fence_guard_ddl that runs before ALTER TABLE';

-- What is dropped is gone: a table is recognized by the trigger that went along with it. Of a
-- partitioned one each column and trigger goes once a partition; it is looked at once.
CREATE FUNCTION fence_internal.guard_drop() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  dropped record;
  touched oid[] := '{}';
  protected oid;
BEGIN
  FOR dropped IN
    SELECT DISTINCT format('%I.%I', d.address_names[1], d.address_names[2]) AS name,
      d.object_type = 'trigger' AND d.address_names[3] = 'fence_rows' AS is_guard
    FROM pg_event_trigger_dropped_objects() AS d
    WHERE d.object_type IN ('trigger', 'table column') AND NOT d.is_temporary
  LOOP
    IF to_regclass(dropped.name) IS NOT NULL THEN
      touched := touched || ARRAY(SELECT fence_internal.protected_by(to_regclass(dropped.name)));
    ELSIF dropped.is_guard THEN
      PERFORM fence_internal.refuse_ddl(format('dropping %s removes all of its rows', dropped.name));
    END IF;
  END LOOP;
  FOR protected IN SELECT DISTINCT unnest(touched) LOOP
    PERFORM fence_internal.check_protection(protected);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_drop() IS 'Event trigger function of fence_guard_ddl that runs after objects are dropped';

-- 1: the table becomes unlogged, or logged; 4: a column is computed anew.
CREATE FUNCTION fence_internal.guard_rewrite() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  rewritten oid := pg_event_trigger_table_rewrite_oid();  -- plpgsql_check would call it to plan the query
BEGIN
  IF pg_event_trigger_table_rewrite_reason() & 5 <> 0 THEN
    PERFORM fence_internal.refuse_ddl(format('it rewrites the rows of %s', p.protected::regclass))
    FROM fence_internal.protected_by(rewritten) AS p(protected);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_rewrite() IS
'Event trigger function of fence_guard_ddl that runs before a table is rewritten';

CREATE FUNCTION fence.fence_guard_ddl(enabled boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  guard record;
BEGIN
  IF enabled IS NULL THEN
    PERFORM fence_internal.raise_error('ZF010', 'out_of_range: enabled is NULL', 'pass true or false');
  END IF;
  PERFORM set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off';
  FOR guard IN
    SELECT * FROM (VALUES
      -- RENAME takes a table for an index, and RENAME COLUMN and ATTRIBUTE take it for anything.
      ('fence_guard_ddl', 'ddl_command_end', 'guard_ddl', ' WHEN TAG IN (''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA'','
        ' ''ALTER SCHEMA'', ''CREATE FOREIGN TABLE'', ''ALTER FOREIGN TABLE'', ''ALTER INDEX'', ''ALTER VIEW'', ''ALTER MATERIALIZED VIEW'','
        ' ''ALTER TYPE'', ''CREATE TRIGGER'', ''ALTER TRIGGER'', ''CREATE RULE'', ''ALTER RULE'')'),
      ('fence_guard_detach', 'ddl_command_start', 'guard_detach', ' WHEN TAG IN (''ALTER TABLE'')'),
      ('fence_guard_drop', 'sql_drop', 'guard_drop', ''),
      ('fence_guard_rewrite', 'table_rewrite', 'guard_rewrite', '')
    ) AS g(name, event, function, condition)
  LOOP
    IF EXISTS (SELECT FROM pg_event_trigger AS e WHERE e.evtname = guard.name) THEN
      EXECUTE format('DROP EVENT TRIGGER %I', guard.name);
    END IF;
    IF enabled THEN
      EXECUTE format('CREATE EVENT TRIGGER %I ON %s%s EXECUTE FUNCTION fence_internal.%I()', guard.name, guard.event, guard.condition, guard.function);
      EXECUTE format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', guard.name);
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence.fence_guard_ddl(boolean) IS
'Enables or disables event triggers that refuse, with ZF020, DDL that would weaken a protected table. This covers DROP, RENAME, DISABLE TRIGGER, SET UNLOGGED, type changes, SET EXPRESSION, rules, inheritance, DETACH, and ATTACH of a table with rows; a superuser only gets a warning. For administrators.';
