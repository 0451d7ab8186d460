-- The two copies of a protected table's settings, for fence_doctor to compare.

-- Whether a WHEN clause has this text as a constant. Deparsing the clause would lock the table. Its
-- stored form lists the bytes after a header of four, and they are signed on some platforms.
CREATE FUNCTION fence_internal.has_constant(condition pg_node_tree, constant text)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN condition ~ format('constvalue %s [[]( [-0-9]+){4}%s []]', octet_length(constant) + 4, (
    SELECT string_agg(format(' (%s|%s)', byte, byte - 256), '' ORDER BY place)
    FROM generate_series(0, octet_length(constant) - 1) AS place,
      get_byte(convert_to(constant, 'UTF8'), place) AS byte));
END $$;

-- The settings in one trigger, or NULL if it is not one that Fence would write. The view `declared`
-- describes the arguments.
CREATE FUNCTION fence_internal.declaration(trigger oid) RETURNS jsonb STABLE LANGUAGE plpgsql AS $$
DECLARE
  g record;
  settings jsonb;
BEGIN
  SELECT t.tgrelid, t.tgname, t.tgnargs, t.tgqual,
    ARRAY(SELECT convert_from(decode(m[1], 'hex'), 'UTF8')
      FROM regexp_matches(encode(t.tgargs, 'hex'), '(([1-9a-f].|0[1-9a-f])*)00', 'g') AS m) AS args
  INTO g FROM pg_trigger AS t
  WHERE t.oid = trigger AND t.tgfoid = 'fence_internal.refuse_write'::regproc
    AND t.tgname IN ('fence_insert', 'fence_update', 'fence_delete', 'fence_truncate');
  IF g.tgname = 'fence_truncate' AND g.tgnargs = 5 THEN
    RETURN jsonb_build_object('namespace', g.args[1], 'inserts', g.args[4],
      'columns', nullif(g.args[5], '')::text[]);
  ELSIF NOT FOUND OR g.tgnargs NOT IN (2, 3) THEN
    RETURN NULL;
  END IF;
  settings := jsonb_build_object('namespace', g.args[1], 'key', nullif(g.args[2], ''),
    'subscriber', coalesce(g.args[3], 'refuse'));
  IF g.tgname = 'fence_truncate' THEN
    RETURN settings;
  END IF;
  -- Rows are checked with the constants of the clause, and not with the arguments.
  RETURN settings || jsonb_build_object('key_columns', ARRAY(
      SELECT a.attname
      FROM regexp_matches(g.tgqual, 'varattno ([0-9]+)', 'g') WITH ORDINALITY AS v(m, place)
      JOIN pg_attribute AS a ON (a.attrelid, a.attnum) = (g.tgrelid, m[1]::smallint)
      GROUP BY a.attname ORDER BY min(place)))
  WHERE fence_internal.has_constant(g.tgqual, g.args[1])
    AND (g.args[2] = '' OR fence_internal.has_constant(g.tgqual, g.args[2]));
EXCEPTION WHEN data_exception THEN
  RETURN NULL;
END $$;

-- The triggers follow a key column through a rename, and the list keeps its old name. So they have
-- the same key if one of the listed names is gone, and they have as many columns.
CREATE FUNCTION fence_internal.registration(protected oid) RETURNS jsonb STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT jsonb_build_object('namespace', p.namespace, 'key', p.key, 'by', 'epoch',
    'subscriber', p.subscriber, 'columns', p.columns, 'inserts', p.inserts,
    'key_columns', coalesce(
      (SELECT d -> 'key_columns' FROM pg_trigger AS g, fence_internal.declaration(g.oid) AS d
        WHERE g.tgrelid = $1 AND jsonb_array_length(d -> 'key_columns') = cardinality(p.key_columns)
          AND NOT p.key_columns <@ ARRAY(
            SELECT a.attname::text COLLATE "default" FROM pg_attribute AS a WHERE a.attrelid = $1)
        ORDER BY g.tgname LIMIT 1),
      to_jsonb(p.key_columns)))
  FROM fence_internal.protected AS p WHERE p.relation = $1;
END;

\ir ../pg/diagnose/shared/declarations.sql
