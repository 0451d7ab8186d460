-- The rules about what else a transaction has done. A call notes what its commit must check in a
-- setting that is local to the transaction, and that ROLLBACK TO restores. A session that sets one
-- can at most have its own commit refused. The settings, after the prefix fence_internal:
--
--   statement  the start and the text of the statement that first locked or asserted a key
--   resent     the facts for the refusal of the first entry or job's mark that was sent again

-- Whether the transaction has written a table that is neither Fence's nor temporary. With anywhere,
-- a temporary table, an entry and a value count too. The transaction's ID would not tell, because
-- calls that change nothing take one as well.
CREATE FUNCTION fence_internal.has_written(anywhere boolean DEFAULT false)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
    WHERE l.pid = pg_backend_pid() AND l.mode = 'RowExclusiveLock' AND c.relkind IN ('r', 'p', 'f')
      AND CASE c.relnamespace
        WHEN 'pg_catalog'::regnamespace THEN false
        WHEN 'fence_internal'::regnamespace THEN anywhere AND c.relname IN ('entry', 'value')
        ELSE anywhere OR c.relpersistence <> 't' END);
END $$;

-- A lock or an assertion calls this before it writes. SQL cannot ask whether a transaction block is
-- open, so only the commit can tell that no statement has followed. Returns true.
CREATE FUNCTION fence_internal.note_statement() RETURNS boolean LANGUAGE sql
RETURN pg_current_xact_id_if_assigned() IS NOT NULL OR set_config('fence_internal.statement',
  concat(statement_timestamp(), current_query()), true) IS NOT NULL;

-- Whether the text is one SELECT that locks or asserts, and calls nothing that could use the key.
CREATE FUNCTION fence_internal.only_takes_keys(query text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  takers name[] :=
    '{fence_lock, try_fence_lock, fence_assert, fence_assert_many, fence_assert_keys}';
  words text COLLATE "C" := fence_internal.bare_sql(query);
  called name[];
BEGIN
  IF words !~* E'^[\\s(;]*(select|with|values)\\M[^;]*[\\s;]*$' THEN
    RETURN false;
  END IF;
  -- bare_sql keeps only the first word of a quoted name.
  called := ARRAY(SELECT unnest(ARRAY[m[1], lower(m[1])])
    FROM regexp_matches(words, E'(([\\w$]|[^\\x01-\\x7f])+)\\s*[(]', 'g') AS m
    UNION ALL SELECT replace(m[1], '""', '"')
    FROM regexp_matches(query COLLATE "C", E'"(([^"]|"")+)"\\s*[(]', 'g') AS m);
  RETURN called && takers AND NOT EXISTS (
    SELECT FROM pg_proc AS p WHERE p.proname = ANY (called) AND p.proname <> ALL (takers)
      AND (p.provolatile = 'v' OR p.oid >= 16384 AND p.pronamespace <> 'fence'::regnamespace));
END $$;

-- For a call whose entry another transaction has stored. Without an idx, it is a job's mark.
CREATE FUNCTION fence_internal.note_repeat(me fence_internal.claimant, resent_idx bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('fence_internal.resent', jsonb_build_object('namespace', me.ns, 'key', me.key,
      'asserted_epoch', me.epoch, 'stored_epoch', me.epoch,
      'asserted_writer', fence_internal.fingerprint(me.writer),
      'stored_writer', fence_internal.fingerprint(me.writer),
      'already_stored', true, 'n', resent_idx)::text, true)
  WHERE coalesce(current_setting('fence_internal.resent', true), '') = '';
END $$;

-- For an append that has stored nothing. Its transaction may be a repeat of the one that did.
CREATE FUNCTION fence_internal.note_resend(me fence_internal.claimant, resent_idx bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.note_repeat(me, resent_idx) FROM fence_internal.entry AS e
  WHERE (e.namespace, e.key, e.idx, e.epoch) = (me.ns, me.key, resent_idx, me.epoch)
    AND fence_internal.status_since(e.xmin, pg_current_xact_id()) IS DISTINCT FROM 'in progress';
END $$;

-- Whether check_transaction has anything to do. Every later statement moves statement_timestamp.
CREATE FUNCTION fence_internal.has_notes() RETURNS boolean STABLE LANGUAGE sql
RETURN starts_with(current_setting('fence_internal.statement', true), statement_timestamp()::text)
  OR current_setting('fence_internal.resent', true) <> '';

-- Runs at commit, for the first assertion a, and removes the notes so that it runs only once.
CREATE FUNCTION fence_internal.check_transaction(a fence_internal.assertion)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  resent jsonb := nullif(current_setting('fence_internal.resent', true), '');
  query text := substr(current_setting('fence_internal.statement', true),
    length(statement_timestamp()::text) + 1);
BEGIN
  IF resent IS NOT NULL THEN
    IF fence_internal.has_written() THEN
      PERFORM fence_internal.refuse(
        CASE WHEN resent->>'n' IS NULL THEN @finished_beside_writes ELSE @resent_beside_writes END,
        resent->>'namespace', resent->>'key', resent);
    END IF;
  -- No query runs at a driver's Sync. The texts are compared too, because a test's fake clock can
  -- stand still.
  ELSIF query = coalesce(current_query(), query) AND fence_internal.only_takes_keys(query)
    AND NOT fence_internal.has_written(anywhere => true)
  THEN
    PERFORM fence_internal.refuse(CASE WHEN a.claimed THEN @lock_outside ELSE @assert_outside END,
      a.namespace, a.key);
  END IF;
  PERFORM set_config('fence_internal.statement', '', true),
    set_config('fence_internal.resent', '', true);
END $$;

-- For the release of a key that the caller does not own, whose record is r. If the transaction
-- relies on that release to assert its writes, this raises the refusal.
CREATE FUNCTION fence_internal.check_late_release(me fence_internal.claimant,
  r fence_internal.record)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NULL
    OR r.deleted_at IS NOT NULL AND (r.epoch, r.writer) = (me.epoch, me.writer)
  THEN
    RETURN;
  END IF;
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;  -- An append then has its assertion.
  IF NOT EXISTS (
      SELECT FROM fence_internal.assertion AS a WHERE a.xact = pg_current_xact_id() AND a.key <> '')
    AND fence_internal.has_written()
  THEN
    PERFORM fence_internal.check_owner(me);
    -- The caller has won the key since r was read, but this release would still assert nothing.
    PERFORM fence_internal.refuse_owner(fence_internal.judge_owner(r, me), me, r);
  END IF;
END $$;
