-- What becomes of a write to a protected table whose key is not asserted, and the calls that decide
-- it.

-- The caller is writing the table, so a change of its settings has committed or waits. Above READ
-- COMMITTED the snapshot may miss that commit, and then this raises 40001. The row is locked only
-- if it may have changed.
-- [no search_path]
CREATE FUNCTION fence_internal.latest_protection(target regclass, OUT p fence_internal.protected)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO p FROM fence_internal.protected AS one WHERE one.relation = target;
  IF fence_internal.reads_latest() THEN
    RETURN;
  ELSIF FOUND THEN
    PERFORM FROM fence_internal.protected AS one WHERE one.relation = target AND one.xmax <> 0
    FOR SHARE;
  ELSIF NOT EXISTS (
    SELECT FROM pg_trigger AS g WHERE (g.tgrelid, g.tgname) = (target, 'fence_insert'))
  THEN
    RAISE serialization_failure
      USING MESSAGE = 'could not serialize access because the table was protected concurrently';
  END IF;
END $$;

-- Rows are only added and removed, so no writer waits for another, and one that rolls back hides
-- nothing. The lock keeps the second writer of one microsecond from waiting at the primary key.
CREATE FUNCTION fence_internal.advance_warned_at(target regclass)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  moment timestamptz := clock_timestamp();
BEGIN
  INSERT INTO fence_internal.warned
  SELECT target, moment
  WHERE CASE WHEN NOT EXISTS (
      SELECT FROM fence_internal.warned AS w
      WHERE w.relation = target AND abs(fence_internal.ms_since(w.at)) < @warned_interval_ms)
    THEN pg_try_advisory_xact_lock(timestamp_hash_extended(moment AT TIME ZONE 'UTC',
      target::oid::bigint)) END
  ON CONFLICT DO NOTHING;
  IF FOUND THEN
    BEGIN
      DELETE FROM fence_internal.warned
      WHERE ctid = ANY (ARRAY(
          SELECT w.ctid FROM fence_internal.warned AS w WHERE w.relation = target ORDER BY w.at DESC
          OFFSET 1 FOR UPDATE SKIP LOCKED));
    EXCEPTION WHEN serialization_failure THEN  -- somebody else has removed them
      NULL;
    END;
  END IF;
END $$;

-- [no search_path]
CREATE FUNCTION fence_internal.is_overridden(target regclass) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (SELECT FROM fence_internal.override AS o WHERE o.relation = target
    AND (o.xact, o.began) = (pg_current_xact_id(), now())
    AND fence_internal.caller_owns(o.relation));
END $$;

-- Whether a write without an assertion may go on. These are the rules of judge_unasserted in
-- core/protect/settings.cc. key is NULL for an invalid one and for TRUNCATE.
-- [PUBLIC may execute] It at most reports a write.
CREATE FUNCTION fence_internal.passes(target regclass, key text, inserts boolean, truncates boolean)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected := fence_internal.latest_protection(target);
  reported text := coalesce(current_setting('fence_internal.warned', true), '');
BEGIN
  IF inserts AND key IS NOT NULL AND p.inserts = 'anyone' THEN
    RETURN true;
  ELSIF fence_internal.is_overridden(target) THEN
    RETURN true;
  ELSIF p.mode IS DISTINCT FROM 'warn' THEN
    RETURN false;
  ELSIF strpos(reported, format('(%s)', target::oid)) = 0 THEN
    PERFORM set_config('fence_internal.warned', format('%s(%s)', reported, target::oid), true),
      fence_internal.advance_warned_at(target),
      fence_internal.refuse(CASE
          WHEN truncates THEN @warned_truncate
          WHEN key IS NULL THEN @warned_bad_key
          ELSE @warned_write END,
        p.namespace, fence_internal.shown_key(target, p.namespace, key),
        jsonb_build_object('f', (SELECT c.relname FROM pg_class AS c WHERE c.oid = target LIMIT 1),
          'warning',
            format(' (role %s, application %s)', to_json(fence_internal.caller()),
              to_json(current_setting('application_name')))));
  END IF;
  RETURN true;
END $$;

-- The columns that only a key's owner may update, as a select list. NULL means all. The table's
-- triggers show them to anyone.
-- [PUBLIC may execute] It tells only what a write would show.
CREATE FUNCTION fence_internal.owned_columns(target regclass)
RETURNS text SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  names text[] := (fence_internal.latest_protection(target)).columns;
BEGIN
  RETURN substr(format(repeat(', %I', cardinality(names)), VARIADIC names), 3);
END $$;

-- For an UPDATE that moves a row, or whose key is not asserted. Returns false or raises. The
-- trigger passes whole rows, because a column that it named could not change its type, and would
-- take the trigger along when dropped. It runs as its caller, because the installer must not
-- evaluate anything on a user's types.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.check_update(relation regclass, ns text, old_key text[],
  new_key text[], old_row record, new_row record)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  owned text;
  versions refcursor;
  old_values record;
  new_values record;
  unchanged boolean := false;
BEGIN
  IF old_key IS DISTINCT FROM new_key THEN
    RETURN fence_internal.check_row(relation, ns, old_key)
      OR fence_internal.check_row(relation, ns, new_key);
  END IF;
  owned := fence_internal.owned_columns(relation);
  IF owned IS NOT NULL THEN
    BEGIN
      -- The names are bare, because the server takes r.name for a function call if the column is
      -- missing. It takes a bare name for the whole row if that is the alias, so the alias is a
      -- name that no column can have.
      OPEN versions FOR EXECUTE format('SELECT %s FROM unnest(ARRAY[$1, $2]) AS ctid', owned)
          USING old_row,
        new_row;
      FETCH versions INTO old_values;
      FETCH versions INTO new_values;
      CLOSE versions;
      PERFORM WHERE record_image_eq(old_values, new_values);  -- see is_exempt_update
      unchanged := FOUND;
    EXCEPTION WHEN undefined_column THEN
      NULL;
    END;
  END IF;
  RETURN CASE WHEN unchanged THEN false ELSE fence_internal.check_row(relation, ns, old_key) END;
END $$;

-- The table's protection, after the checks that the calls on a protected table share.
-- [PUBLIC may execute] It requires the table's owner.
CREATE FUNCTION fence_internal.require_protection(target regclass)
RETURNS fence_internal.protected SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected;
  c pg_class;
BEGIN
  PERFORM fence_internal.require(target IS NOT NULL, @bad_relation);
  p := fence_internal.own_protection(target);
  PERFORM fence_internal.require_relation(target);
  SELECT * INTO c FROM pg_class AS one WHERE one.oid = target;
  IF NOT EXISTS (
    SELECT FROM fence_internal.protected JOIN fence_internal.declared USING (relation)
    WHERE relation = target)
  THEN
    PERFORM fence_internal.refuse(
      CASE WHEN c.relispartition THEN @is_partition ELSE @not_protected END,
      facts => jsonb_build_object('f', c.relname));
  END IF;
  RETURN p;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.update_mode(invoker fence_internal.invoker, target regclass,
  mode text)
RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_protect_mode(regclass, text)'),
    fence_internal.require(mode COLLATE "C" IN ('refuse', 'warn'), @bad_protect_mode),
    fence_internal.require_protection(target);
  -- What the LOCK in fence_protect_mode requires.
  IF NOT has_table_privilege(invoker, target, 'UPDATE, DELETE, TRUNCATE') THEN
    RAISE insufficient_privilege USING MESSAGE =
      format('permission denied for table %s', fence_internal.escaped(target::text));
  END IF;
  PERFORM fence_internal.flush_at_commit(),
    set_config('fence_internal.exemptions', '', true);  -- see conditions.sql
  UPDATE fence_internal.protected AS p SET mode = update_mode.mode WHERE p.relation = target;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.store_mode(target regclass, mode text) RETURNS void LANGUAGE sql
RETURN fence_internal.update_mode(current_user, target, mode);

-- These two run as their caller, because the installer may not lock the table. The lock waits for
-- open writers.
CREATE FUNCTION fence.fence_protect_mode(relation regclass, mode text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, @bad_relation),
    fence_internal.require(mode COLLATE "C" IN ('refuse', 'warn'), @bad_protect_mode),
    fence_internal.require_protection(relation);
  PERFORM fence_internal.run_in_tries(relation,
    format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', relation));
  PERFORM fence_internal.store_mode(relation, mode);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE FUNCTION fence.fence_protect_columns(relation regclass, columns jsonb,
  inserts text DEFAULT 'owner')
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  names text[];
  p record;
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, @bad_relation);
  IF columns IS NOT NULL THEN
    names := fence_internal.column_names(relation, columns, 'columns', @most_owned_columns,
      @longest_name, @columns, NULL);
  END IF;
  PERFORM fence_internal.require(inserts COLLATE "C" IN ('owner', 'anyone'), @bad_inserts);
  p := fence_internal.require_protection(relation);
  -- The trigger of 0.2.0 does not pass the rows.
  IF names IS NOT NULL AND NOT EXISTS (SELECT FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname) = (relation, 'fence_update') AND g.tgqual LIKE '%varattno 0 %')
  THEN
    PERFORM fence.fence_protect(relation, p.namespace, to_jsonb(p.key_columns), p.key,
      subscriber => p.subscriber);
  END IF;
  PERFORM fence_internal.run_in_tries(relation,
    format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', relation));
  PERFORM fence_internal.refuse(@bad_owned_column,
    facts => jsonb_build_object('f',
      format('column "%s" %s', k.name,
        CASE WHEN a.attnum IS NULL THEN 'does not exist' ELSE 'is a generated column' END)))
  FROM unnest(names) AS k(name),
    LATERAL (SELECT min(attnum) AS attnum, min(attgenerated::text) AS generated FROM pg_attribute
      WHERE attrelid = relation AND attname = k.name::name AND attname::text = k.name AND attnum > 0
        AND NOT attisdropped) AS a
  WHERE a.generated IS DISTINCT FROM '';
  p := fence_internal.require_protection(relation);
  PERFORM fence_internal.declare_settings(relation, p.namespace, names, inserts),
    fence_internal.register(relation);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE FUNCTION fence.fence_override(relation regclass)
RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require_protection(relation);
  -- A row of another transaction is visible only after that has ended.
  BEGIN
    DELETE FROM fence_internal.override
    WHERE ctid = ANY (ARRAY(
        SELECT o.ctid FROM fence_internal.override AS o WHERE o.xact <> pg_current_xact_id()
        FOR UPDATE SKIP LOCKED));
  EXCEPTION WHEN serialization_failure THEN  -- somebody else has removed them
    NULL;
  END;
  INSERT INTO fence_internal.override VALUES (pg_current_xact_id(), now(), $1)
  ON CONFLICT DO NOTHING;
  PERFORM set_config('fence_internal.overrides', 'on', true);  -- see needs_exemptions
  RAISE LOG '%',
    fence_internal.escaped(format('role %s called fence_override for table %s',
      to_json(fence_internal.caller()), to_json($1::text)));
END $$;
