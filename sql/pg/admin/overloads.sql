-- Drivers send integers and UUIDs with their types, and PostgreSQL casts neither to text, nor a
-- bigint to an integer. Each function that traits.sql marks gets an overload for every other type
-- of its key, writer, executor and shard. The planner inlines it. An untyped argument still
-- resolves to text, which is the preferred string type. An upgrade runs this again, and creates
-- only the overloads that are missing or whose defaults have changed.
DO $$
DECLARE
  one record;
  quoting text := current_setting('quote_all_identifiers');
BEGIN
  -- Or the patterns below would not match.
  PERFORM set_config('quote_all_identifiers', 'off', true);
  FOR one IN
    SELECT p.proname, p.proretset, p.provolatile, p.oid::regprocedure AS base,
      pg_get_function_result(p.oid) AS result, a.arguments,
      (SELECT string_agg(format('$%s::%s', t.place, t.type::regtype), ', ' ORDER BY t.place)
        FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS t(type, place)) AS call
    FROM fence_internal.traits() AS f
    JOIN pg_proc AS p ON p.proname = f.name,
      LATERAL (SELECT DISTINCT regexp_replace(regexp_replace(regexp_replace(
          regexp_replace(pg_get_function_arguments(p.oid), k.pattern, k.replacement),
          E'\\m(writer|holder) text\\M', E'\\1 ' || w.type),
          -- Neither an array type nor an integer type is preferred, so an untyped argument would be
          -- ambiguous. The first argument decides.
          '^namespace text(, keys (bigint|uuid))', E'namespace character varying\\1'),
          '^space text(, shard bigint)', E'space character varying\\1')
        FROM (VALUES ('^', ''),
            (E'\\m(key|keys) text\\M|\\m(shard) integer\\M', E'\\1\\2 bigint'),
            (E'\\m(key|keys|executor) text\\M', E'\\1 uuid')) AS k(pattern, replacement),
          unnest('{text,uuid}'::text[]) AS w(type)) AS a(arguments)
    WHERE f.overloaded AND p.pronamespace = 'fence'::regnamespace
      AND a.arguments NOT IN (
        SELECT pg_get_function_arguments(made.oid) FROM pg_proc AS made
        WHERE (made.proname, made.pronamespace) = (p.proname, p.pronamespace))
  LOOP
    EXECUTE format('CREATE OR REPLACE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql'
        ' BEGIN ATOMIC SELECT %s fence.%1$I(%6$s); END',
      one.proname, one.arguments, one.result,
      CASE one.provolatile WHEN 'i' THEN 'IMMUTABLE PARALLEL SAFE' WHEN 's' THEN 'STABLE' END,
      CASE WHEN one.proretset THEN '* FROM' END, one.call);
    EXECUTE format('COMMENT ON FUNCTION fence.%I(%s) IS %L', one.proname,
      regexp_replace(one.arguments, ' DEFAULT [^,]*', '', 'g'), format('As %s', one.base));
  END LOOP;
  PERFORM set_config('quote_all_identifiers', quoting, true);
END
$$;
