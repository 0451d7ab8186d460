-- How a change of protection locks an application's table.

-- Runs statements that lock tables of root's tree, by the rule in core/protect/protection.h. Each
-- try is a subtransaction, so one that fails releases all its locks.
-- [PUBLIC may execute] It has only its caller's privileges.
CREATE FUNCTION fence_internal.run_in_tries(root regclass, statements text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  callers_timeout text := current_setting('lock_timeout');
  began timestamptz := clock_timestamp();
  tries integer := 0;
  is_long boolean;
BEGIN
  LOOP
    is_long := tries % @table_long_try_every = 0;
    BEGIN
      PERFORM set_config('lock_timeout', coalesce(nullif(callers_timeout, '0'),
        CASE WHEN is_long THEN '@table_long_try_ms' ELSE '@table_short_try_ms' END), true);
      EXECUTE statements;
      PERFORM set_config('lock_timeout', callers_timeout, true);
      RETURN;
    EXCEPTION WHEN lock_not_available THEN
      IF callers_timeout <> '0' THEN
        RAISE lock_not_available USING MESSAGE = SQLERRM,
          HINT = 'repeat the call when the transactions that use the table have ended, or raise'
            ' lock_timeout to wait longer';
      END IF;
    END;
    PERFORM fence_internal.check_statement_timeout(began);
    IF is_long THEN
      RAISE WARNING 'fence is still waiting for the transactions that use table %; set lock_timeout'
        ' to limit the wait', fence_internal.escaped(root::text);
    END IF;
    PERFORM pg_sleep(@table_pause_ms / 1000.0);
    tries := tries + 1;
  END LOOP;
END $$;

-- Creating triggers blocks only writers. Dropping one needs the strongest lock, which must come
-- first, because upgrading a weaker one could deadlock. The second pass is for triggers that were
-- made during the wait: a later upgrade would keep the writers out between its tries.
-- [PUBLIC may execute] It has only its caller's privileges.
CREATE FUNCTION fence_internal.lock_for_protect(root regclass)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  FOR pass IN 1..2 LOOP
    PERFORM fence_internal.require_relation(root);  -- It may have been dropped during the wait.
    EXECUTE format('LOCK %s IN %s EXCLUSIVE MODE', root, CASE WHEN EXISTS (
        SELECT FROM fence_internal.tree(root) AS c JOIN pg_trigger AS g ON g.tgrelid = c.oid
        WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc)
      THEN 'ACCESS' ELSE 'SHARE ROW' END);
  END LOOP;
END $$;
