-- What follows from the definitions. An upgrade runs it again.

\ir ../pg/admin/overloads.sql

-- A function whose body is parsed at run time must not resolve names by its caller's search_path.
-- Plans are cached while the tables may be empty, and a sequential scan chosen then would stay.
-- Penalizing that scan would turn on JIT compilation where there is no other plan. An append and
-- list_keys have no such query, and would notice the cost of each setting.
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp %s',
      p.oid::regprocedure,
      CASE
        WHEN p.proname IN ('fenced_append', 'check_entry', 'list_keys')
          THEN 'SET enable_seqscan = off'
        WHEN p.prosecdef
          THEN 'SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off' END),
    ';')
  FROM pg_proc AS p
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND p.prosqlbody IS NULL
    AND p.ctid::text IS DISTINCT FROM current_setting('fence_script.earlier')::jsonb
        ->> format('%s/%s', p.tableoid, p.oid));

-- Only functions that have set the search_path call these, and setting it again would cost more
-- than their work.
EXECUTE (SELECT string_agg(format('ALTER FUNCTION fence_internal.%s RESET search_path', name), ';')
  FROM unnest('{require, checked, identify, writer_hash, grantee, admit, read_record, check_write,'
    ' admit_owner, confirm, check_owner, lock_key, add_assertion, own, is_commit, next_holder_lock,'
    ' last_idx, replace_assertion, take_key, lease_left_ms, extend_lease, check_home, judge_home,'
    ' mirrored_subscription, missed_ms, lock_if_free, take_over, places_ahead, own_assertion,'
    ' owners_label, free_ms, end_ownership, renew_one, latest_protection, caller_owns,'
    ' evict_earlier_owners, is_takeover, history_rows, add_history, record_end, record_takeover,'
    ' keep_release, lock_if_idle, await_key, elect, assert_at_once, end_brief_hold, is_run,'
    ' append_run, renew_at_once, log_end, is_overridden, unlisted_columns, is_restricted,'
    ' check_unrestricted, is_reader, admit_reader}'::text[]) AS name);

-- These qualify every name instead; see conditions.sql.
EXECUTE (SELECT string_agg(format('ALTER FUNCTION fence_internal.%s RESET search_path', name), ';')
  FROM unnest('{asserted_keys, exemptions, check_insert, check_delete,'
    ' is_exempt_update}'::text[]) AS name);

\ir ../pg/admin/grant-new-objects.sql
