-- Drivers send integers and UUIDs with their types, and PostgreSQL casts neither to text. Each
-- function listed here gets an overload for every other type of its key and writer. The planner
-- inlines it. An untyped argument still resolves to text, which is the preferred string type.
DO $$
DECLARE
  one record;
  quoting text := current_setting('quote_all_identifiers');
BEGIN
  PERFORM set_config('quote_all_identifiers', 'off', true);  -- or the patterns below would not match
  FOR one IN
    SELECT p.proname, p.proretset, p.provolatile, p.oid::regprocedure AS base, pg_get_function_result(p.oid) AS result,
      a.arguments, (SELECT string_agg(format('$%s::%s', t.place, t.type::regtype), ', ' ORDER BY t.place)
        FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS t(type, place)) AS call
    FROM pg_proc AS p,
      LATERAL (
        SELECT DISTINCT regexp_replace(regexp_replace(regexp_replace(pg_get_function_arguments(p.oid),
          E'\\m(key|keys) text\\M', E'\\1 ' || k.type), E'\\m(writer|holder) text\\M', E'\\1 ' || w.type),
          -- No array type is preferred, so an untyped array would be ambiguous. The namespace decides.
          '^namespace text(, keys (bigint|uuid))', E'namespace varchar\\1')
        FROM unnest('{text,bigint,uuid}'::text[]) AS k(type), unnest('{text,uuid}'::text[]) AS w(type)
      ) AS a(arguments)
    WHERE p.pronamespace = 'fence'::regnamespace AND a.arguments <> pg_get_function_arguments(p.oid) AND p.proname IN (
      'fence_acquire', 'try_fence_acquire', 'fence_renew', 'fence_release',
      'oplog_metadata_upsert', 'try_oplog_metadata_upsert', 'oplog_metadata_upsert_many',
      'fence_assert', 'fence_assert_many', 'fence_assert_keys', 'fence_check', 'fence_fingerprint', 'fence_drain', 'fence_evict',
      'fenced_append', 'fenced_append_text', 'fenced_append_many', 'oplog_read',
      'fenced_put', 'fenced_put_text', 'fenced_remove', 'fenced_drop_prefix', 'fenced_delete',
      'delegation_grant', 'delegation_renew', 'delegation_renew_all', 'delegation_release', 'delegation_release_all',
      'delegation_recall', 'delegation_assert', 'delegation_accept', 'delegation_pending')
  LOOP
    EXECUTE format('CREATE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql BEGIN ATOMIC SELECT %s fence.%1$I(%6$s); END',
      one.proname, one.arguments, one.result, CASE one.provolatile WHEN 'i' THEN 'IMMUTABLE PARALLEL SAFE' WHEN 's' THEN 'STABLE' END,
      CASE WHEN one.proretset THEN '* FROM' END, one.call);
    EXECUTE format('COMMENT ON FUNCTION fence.%I(%s) IS %L', one.proname,
      regexp_replace(one.arguments, ' DEFAULT [^,]*', '', 'g'), format('As %s', one.base));
  END LOOP;
  PERFORM set_config('quote_all_identifiers', quoting, true);
END
$$;
