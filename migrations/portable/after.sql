-- Earlier releases have these, and no call of the last release uses them.
EXECUTE coalesce((
    SELECT 'DROP FUNCTION ' || string_agg(p.oid::regprocedure::text, ', ') FROM pg_proc AS p
    WHERE p.pronamespace = 'fence_internal'::regnamespace
      AND p.proname IN ('await_key', 'await_turn', 'earlier_ticket', 'evict',
        'evict_earlier_owners', 'evict_holders', 'has_listed_enough', 'is_first', 'judge_claim',
        'remaining_ms', 'renew_at_once', 'take', 'take_in_turn', 'take_next', 'take_ticket',
        'with_lock_timeout')),
  '');
IF installed IS NOT NULL AND old_version < '{0,10,0}' THEN
  DROP VIEW fence_internal.config, fence_internal.running_lease;
END IF;
-- These overloads must be inlined, but a user or an earlier release may have pinned them.
EXECUTE (
  SELECT string_agg(format('ALTER FUNCTION %s RESET search_path', p.oid::regprocedure), ';')
  FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace
    AND p.proname IN ('try_fence_acquire', 'try_fence_lock'));

-- What earlier releases lack, and the definitions do not create. This runs with the new functions.
IF old_version = '{0,2,0}' THEN
  UPDATE fence_internal.protected SET name = relation::text WHERE name IS NULL;
  -- So that fence_purge finds the keys that are already released.
  INSERT INTO fence_internal.handover SELECT namespace, key, epoch, now(), true
  FROM fence_internal.record WHERE writer IS NULL AND deleted_at IS NULL;
  PERFORM setval('fence_internal.upgraded_branch', fence_internal.current_branch());
  -- Only missing overloads are generated.
  EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s PARALLEL SAFE', p.oid::regprocedure), ';')
    FROM pg_proc AS p WHERE p.pronamespace = 'fence'::regnamespace
      AND p.proname IN ('fence_key', 'fence_fingerprint'));
ELSIF old_version = '{0,3,0}' THEN
  -- A subscriber that has been adopted refuses the publisher's rows in the new tables too.
  EXECUTE coalesce((
      SELECT string_agg(format('CREATE TRIGGER refuse_replicated AFTER INSERT OR UPDATE OR DELETE'
            ' ON fence_internal.%s FOR EACH ROW'
            ' EXECUTE FUNCTION fence_internal.refuse_replicated();'
            ' ALTER TABLE fence_internal.%1$s ENABLE REPLICA TRIGGER refuse_replicated',
          name),
        ';')
      FROM unnest('{history, released}'::text[]) AS name, pg_trigger AS g
      WHERE (g.tgrelid, g.tgname) = ('fence_internal.record'::regclass, 'refuse_replicated')),
    '');
END IF;
IF EXISTS (SELECT FROM fence_internal.keyless_tables()) THEN
\ir add-primary-keys.sql
END IF;
