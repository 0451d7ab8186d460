-- fence_key, and the key of a row with several key columns.

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.joined(columns text[]) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT string_agg(replace(replace(c.part COLLATE "C", E'\\', E'\\\\'), '/', E'\\/'), '/'
      ORDER BY c.place)
    FROM unnest(columns) WITH ORDINALITY AS c(part, place));
END $$;

-- SECURITY DEFINER, because a restore builds an index as the table's owner, before it restores the
-- privileges on fence_internal.
-- [PUBLIC may execute] A CHECK calls it as whoever inserts a row, and ANALYZE as the table's owner.
CREATE FUNCTION fence.fence_key(VARIADIC columns text[])
RETURNS text IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF array_ndims(columns) IS DISTINCT FROM 1 THEN
    PERFORM fence_internal.refuse(
      CASE cardinality(columns) WHEN 0 THEN @no_key_column ELSE @bad_key_array END);
  END IF;
  PERFORM fence_internal.refuse(@bad_key_column,
    facts => jsonb_build_object('n', c.place, 'f', fence_internal.name_fault(c.part, @longest_key)))
  FROM unnest(columns) WITH ORDINALITY AS c(part, place)
  WHERE c.part IS NULL OR octet_length(c.part) > @longest_key;
  RETURN fence_internal.checked(fence_internal.joined(columns), @longest_key, @bad_composite_key);
END $$;
COMMENT ON FUNCTION fence.fence_key(text[]) IS
'Joins values into one key with /, escaping / and backslash.'
' It takes any number of texts, or up to three values of type text, integer, uuid or boolean.'
' Raises ZF010 for NULL, or a key that is empty or longer than @longest_key bytes.';

-- Only a C function can take arguments of any type.
DO $$
DECLARE
  types text[];
BEGIN
  FOR types IN
    WITH type(name) AS (VALUES ('text'), ('bigint'), ('uuid'), ('boolean'), (NULL))
    SELECT DISTINCT array_remove(ARRAY[a.name, b.name, c.name], NULL)
    FROM type AS a, type AS b, type AS c WHERE a.name IS NOT NULL
  LOOP
    CONTINUE WHEN
      to_regprocedure(format('fence.fence_key(%s)', array_to_string(types, ','))) IS NOT NULL;
    EXECUTE format('CREATE FUNCTION fence.fence_key(%s) RETURNS text IMMUTABLE PARALLEL SAFE'
        ' LANGUAGE sql RETURN fence.fence_key(VARIADIC ARRAY[%s])',
      array_to_string(types, ', '),
      (SELECT string_agg(format('$%s::text', place), ', ')
        FROM generate_subscripts(types, 1) AS place));
  END LOOP;
END $$;
