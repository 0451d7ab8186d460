-- For the installer, and for the roles to which it grants EXECUTE.

CREATE FUNCTION fence.fence_version() RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql AS $$
SELECT '@VERSION'$$;
COMMENT ON FUNCTION fence.fence_version() IS 'Returns the version of the installed script.';

CREATE FUNCTION fence.fence_capabilities()
RETURNS jsonb STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  away text[] := fence_internal.judge_home();
BEGIN
  RETURN jsonb_build_object('engine', 'postgresql',
    'engine_version', current_setting('server_version'), 'edition', 'sql',
    'fence_version', fence.fence_version(), 'format', '2', 'policy', 'local',
    'fencing', away IS NULL, 'reason', substring(away[2] FROM ': (.*)'), 'journal_mode', NULL,
    'grant_flushes', NULL, 'authorizer', NULL, 'defensive', NULL,
    'lacks',
      '{shards, delegations, modes, publish, reset, quorum, verify, refusal_log, ddl_guard, citus,'
      ' rollback_only}'::text[]
        || CASE WHEN fence_internal.system_identifier() = 0 THEN '{cluster_detection}'::text[] END
        || CASE WHEN pg_sequence_last_value('fence_internal.timeline') = 0
          THEN '{failover_detection}'::text[] END);
END $$;

-- Completes a schema-only copy.
CREATE FUNCTION fence.fence_install() RETURNS integer SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();
  INSERT INTO fence_internal.protected
  SELECT d.relation, d.namespace, d.key_columns, d.key, d.subscriber,
    fence_internal.name_to_store(d.relation), d.columns, d.inserts, d.mode
  FROM fence_internal.declared AS d
  WHERE d.relation NOT IN (SELECT p.relation FROM fence_internal.protected AS p)
  ON CONFLICT DO NOTHING;
  PERFORM fence_internal.forget_replaced();
  INSERT INTO fence_internal.lineage SELECT 1, fence_internal.current_home()
    WHERE NOT EXISTS (TABLE fence_internal.lineage) ON CONFLICT DO NOTHING;
  IF pg_sequence_last_value('fence_internal.timeline') IS NULL THEN
    PERFORM setval('fence_internal.timeline', fence_internal.current_timeline());
  END IF;
  RETURN fence.fence_capabilities()->>'format';
END $$;

CREATE FUNCTION fence.fence_test_reset() RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();
  -- The rule of is_named_for_tests in core/protect/settings.cc.
  IF current_database() COLLATE "C" !~* E'(^|[^a-z\\u0080-\\U0010ffff])test' THEN
    PERFORM fence_internal.refuse(@not_for_tests,
      facts => jsonb_build_object('f', current_database()));
  END IF;
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  PERFORM fence_internal.check_isolation(ROW(NULL, NULL, NULL, NULL), 'reset a database'),
    fence_internal.require(
      NOT EXISTS (SELECT FROM fence_internal.assertion AS a WHERE a.xact = pg_current_xact_id()),
      @reset_after_calls);
  -- Waits for the open transactions that have written state. TRUNCATE would create and flush dozens
  -- of files for each test, and block readers.
  LOCK fence_internal.lineage, fence_internal.record, fence_internal.entry, fence_internal.value,
    fence_internal.lease, fence_internal.handover, fence_internal.campaign IN EXCLUSIVE MODE;
  -- The module safeupdate wants a WHERE.
  EXECUTE (SELECT string_agg(format('DELETE FROM fence_internal.%s WHERE true', name), ';')
    FROM unnest('{lineage, record, entry, value, lease, handover, campaign, history, released,'
      ' namespace}'::text[]) AS name);
  PERFORM fence.fence_install(),
    fence_internal.check_home(NULL),
    setval('fence_internal.term_began', 0),
    setval('fence_internal.wait_began', 0),
    CASE WHEN NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
      THEN fence_internal.set_privileges() END;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE FUNCTION fence.fence_config(name text, value bigint DEFAULT NULL)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  rule fence_internal.setting_value;
BEGIN
  SELECT * INTO rule FROM fence_internal.setting_value AS s WHERE s.name = fence_config.name;
  PERFORM fence_internal.require(FOUND, @setting_unknown);
  IF value NOT BETWEEN rule.lowest AND rule.highest THEN
    PERFORM fence_internal.refuse(@setting_out_of_range,
      facts => jsonb_build_object('f',
        format('%s must be an integer from %s to %s', name, rule.lowest, rule.highest)));
  ELSIF value IS NOT NULL THEN
    PERFORM fence_internal.check_unrestricted();
    INSERT INTO fence_internal.setting VALUES (name, value)
    ON CONFLICT ON CONSTRAINT setting_pkey DO UPDATE SET value = excluded.value;
  END IF;
  RETURN coalesce(value, rule.value);
END $$;
COMMENT ON FUNCTION fence.fence_config(text, bigint) IS
'Returns history_rows, or evict_after, commit_wait or failover_wait in milliseconds,'
' after storing value if it is given. Raises ZF010 for another name or a value out of range.';

CREATE FUNCTION fence.fence_purge(namespace text, older_than_ms bigint)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ns text COLLATE "C" :=
    fence_internal.checked(namespace, @longest_name, @bad_namespace);
  latest timestamptz := clock_timestamp()
    - least(greatest(older_than_ms, 0), 1e14) * interval '1 ms';
  me fence_internal.claimant;
  highest bigint;
  purged bigint := 0;
BEGIN
  PERFORM fence_internal.require(older_than_ms >= 0, @bad_age, ns),
    fence_internal.check_unrestricted(),
    fence_internal.check_home(ns);
  DELETE FROM fence_internal.campaign
  WHERE ctid = ANY (ARRAY(
      SELECT c.ctid FROM fence_internal.campaign AS c
      WHERE c.namespace = ns AND NOT fence_internal.place_counts(c.seen, NULL)
      FOR UPDATE SKIP LOCKED));
  -- Nothing changes a deleted or released key but a claim, which raises its epoch.
  FOR me IN
    SELECT r.namespace, r.key, r.epoch, r.writer FROM fence_internal.record AS r
    WHERE r.namespace = ns AND r.deleted_at <= latest
    UNION ALL
    SELECT l.namespace, l.key, l.epoch, l.writer FROM fence_internal.handover AS h
    JOIN fence_internal.log AS l USING (namespace, key, epoch)
    WHERE h.namespace = ns AND h.released AND h.at <= latest AND l.last = -1
      AND NOT EXISTS (
        SELECT FROM fence_internal.value AS v
        WHERE (v.namespace, v.key) = (l.namespace, l.key) AND v.epoch > l.buried)
    LIMIT @most_purged
  LOOP
    CONTINUE WHEN NOT fence_internal.lock_for_removal(me);
    DELETE FROM fence_internal.record AS r
    WHERE (r.namespace, r.key, r.epoch) = (me.ns, me.key, me.epoch);
    CONTINUE WHEN NOT FOUND;
    PERFORM fence_internal.forget_key(me);
    highest := greatest(highest, me.epoch);
    purged := purged + 1;
  END LOOP;
  IF purged > 0 THEN
    PERFORM fence_internal.raise_floor(ns, highest, fence_internal.lock_wait_ms()),
      fence_internal.forbid_prepare();
  END IF;
  RETURN purged;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- For fence_grant_writer and its relatives. The lock makes them take turns.
CREATE FUNCTION fence_internal.begin_access(role name, namespace text)
RETURNS regrole LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(role IS NOT NULL, @no_role), CASE WHEN namespace IS NOT NULL
    THEN fence_internal.checked(namespace, @longest_name, @bad_namespace) END,
    fence_internal.check_unrestricted();
  LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  PERFORM fence_internal.flush_at_commit();
  RETURN quote_ident(role)::regrole;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
