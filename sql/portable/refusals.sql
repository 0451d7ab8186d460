-- Errors and arguments. The build replaces an at sign and a name with the limit or Reason of that
-- name in the C++ sources. A Reason becomes {SQLSTATE, message, hint}, and its placeholders the
-- arguments of format below.
--
-- What fence_key, fence_shard and fence_fingerprint call is STABLE, because a VOLATILE function can
-- fail in a parallel query.

-- A user's text in a message, without what could forge a line of the log. The detail has all of it.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.plain(name text, most_bytes integer)
RETURNS text STABLE LANGUAGE plpgsql AS $$
DECLARE
  shown text COLLATE "C" := left(name, most_bytes);
BEGIN
  WHILE octet_length(shown) > most_bytes LOOP
    shown := left(shown, -1);
  END LOOP;
  RETURN replace(regexp_replace(shown,
        E'[\\u0001-\\u001f\\u007f-\\u009f\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069{}]',
        chr(63), 'g'),
      '; hint: ', chr(63) || ' hint: ')
    || CASE WHEN length(shown) < length(name) THEN '...' ELSE '' END;
END $$;

-- facts has members of the detail, and the number n and the words f that a message may need. With
-- the member warning, it raises a WARNING whose message ends in that text.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.refuse(reason text[], ns text DEFAULT NULL, key text DEFAULT NULL,
  facts jsonb DEFAULT '{}')
RETURNS void STABLE LANGUAGE plpgsql AS $$
DECLARE
  words text[] := ARRAY[
    coalesce('key "' || fence_internal.plain(ns, @shown_name_bytes) || '/'
    || fence_internal.plain(key, @shown_name_bytes) || '"',
    'the key'),
    coalesce('namespace "' || fence_internal.plain(ns, @shown_name_bytes) || '"', 'the namespace'),
    facts->>'asserted_epoch', facts->>'stored_epoch', facts->>'stored_writer', facts->>'n',
    fence_internal.plain(facts->>'f', 512),
    '; a writer that owns no key needs fence_protect_columns, fence_depose or fence_override'];
  detail text COLLATE "C" := json_build_object('code', reason[1],
    'namespace', ns, 'key', key, 'asserted_epoch', facts->>'asserted_epoch',
    'stored_epoch', facts->>'stored_epoch', 'asserted_writer', facts->'asserted_writer',
    'stored_writer', facts->'stored_writer', 'already_stored', facts->'already_stored',
    'deleted', facts->'deleted');
BEGIN
  detail := left(detail, -1) || coalesce(', "remaining_ms" : ' || (facts->>'remaining_ms')
    || ', "label" : ' || coalesce(facts->'label', 'null')::text, '') || '}';
  detail := CASE WHEN detail ~ '[^ -~]' THEN fence_internal.escaped(detail) ELSE detail END;
  IF facts->>'warning' IS NULL THEN
    RAISE USING ERRCODE = reason[1],
      MESSAGE = format(reason[2], VARIADIC words),
      HINT = format(reason[3], VARIADIC words),
      DETAIL = detail;
  END IF;
  RAISE WARNING USING ERRCODE = reason[1],
    MESSAGE = format(reason[2], VARIADIC words) || fence_internal.escaped(facts->>'warning'),
    HINT = format(reason[3], VARIADIC words),
    DETAIL = detail;
END $$;

-- NULL is not ok.
-- [PUBLIC may execute]
-- [no search_path]
CREATE FUNCTION fence_internal.require(ok boolean, reason text[], ns text DEFAULT NULL,
  key text DEFAULT NULL, n bigint DEFAULT NULL)
RETURNS void STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF ok IS NOT TRUE THEN
    PERFORM fence_internal.refuse(reason, ns, key, jsonb_build_object('n', n));
  END IF;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.name_fault(name text, longest integer)
RETURNS text STABLE LANGUAGE sql
RETURN CASE
  WHEN name IS NULL THEN 'is NULL'
  WHEN octet_length(name) = 0 THEN 'is empty'
  WHEN octet_length(name) > longest THEN format('is longer than %s bytes', longest) END;

-- Returns the name if it has 1 to longest bytes.
-- [PUBLIC may execute]
-- [no search_path]
CREATE FUNCTION fence_internal.checked(name text, longest integer, reason text[],
  ns text DEFAULT NULL, key text DEFAULT NULL)
RETURNS text STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF (octet_length(name) BETWEEN 1 AND longest) IS NOT TRUE THEN
    PERFORM fence_internal.refuse(reason, ns, key,
      jsonb_build_object('f', fence_internal.name_fault(name, longest)));
  END IF;
  RETURN name;
END $$;

-- Whether it is a JSON array of at most that many elements. Only then are they worth checking.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.fits(list jsonb, most integer) RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN CASE jsonb_typeof(list) WHEN 'array' THEN jsonb_array_length(list) <= most END;

-- Checks a JSON array whose elements have these faults, or NULL where they have none.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.check_list(list jsonb, name text, most integer, faults text[],
  reason text[], ns text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  fault text := CASE
    WHEN jsonb_typeof(list) IS DISTINCT FROM 'array' THEN name || ' is not a JSON array'
    WHEN jsonb_array_length(list) > most
      THEN format('%s has %s elements, but the limit is %s', name, jsonb_array_length(list), most)
    WHEN EXISTS (SELECT FROM jsonb_path_query(list, 'strict $.**{@deepest_json}') AS v
        WHERE jsonb_typeof(v) IN ('array', 'object'))
      THEN name || ' is nested more than @deepest_json levels deep'
    ELSE (SELECT format('element %s of %s %s', f.place, name, f.words)
      FROM unnest(faults) WITH ORDINALITY AS f(words, place) WHERE f.words IS NOT NULL
      ORDER BY f.place LIMIT 1) END;
BEGIN
  IF fault IS NOT NULL THEN
    PERFORM fence_internal.refuse(reason, ns, NULL, jsonb_build_object('f', fault));
  END IF;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.elements(list jsonb)
RETURNS TABLE(element jsonb, place bigint) IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT *
  FROM jsonb_array_elements(CASE jsonb_typeof(list) WHEN 'array' THEN list END) WITH ORDINALITY;
END;

-- A key, known by its limit, may also be an integer.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.string_fault(element jsonb, longest integer)
RETURNS text LANGUAGE sql
RETURN CASE
  WHEN jsonb_typeof(element) = 'string' THEN fence_internal.name_fault(element #>> '{}', longest)
  WHEN longest <> @longest_key THEN 'is not a string'
  WHEN (CASE jsonb_typeof(element) WHEN 'number'
      THEN element::numeric = trunc(element::numeric)
        AND element::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 END) IS NOT TRUE
    THEN 'is not a string or a 64-bit integer' END;

-- NULL unless the writer is a UUID. The cast alone would raise an error that quotes the secret.
-- [no search_path]
CREATE FUNCTION fence_internal.writer_hash(writer text) RETURNS bytea LANGUAGE plpgsql AS $$
BEGIN
  RETURN substr(sha256(uuid_send(writer::uuid)), 1, 16);
EXCEPTION WHEN invalid_text_representation THEN
  RETURN NULL;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.fingerprint(hash bytea) RETURNS text IMMUTABLE LANGUAGE sql
RETURN encode(substr(hash, 1, 4), 'hex');

-- It matches what the type uuid accepts, because a parallel query cannot catch an error as
-- writer_hash does.
CREATE FUNCTION fence.fence_fingerprint(writer text)
RETURNS text IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(
    writer COLLATE "C" ~*
    '^(([0-9a-f]{4}-{0,1}){7}[0-9a-f]{4}|[{]([0-9a-f]{4}-{0,1}){7}[0-9a-f]{4}[}])$',
    @bad_writer);
  RETURN fence_internal.fingerprint(sha256(uuid_send(writer::uuid)));
END $$;

-- A NULL epoch passes, because fence_internal.admit refuses it after the other arguments are
-- checked.
-- [no search_path]
CREATE FUNCTION fence_internal.identify(ns text, key text, epoch bigint, writer text)
RETURNS fence_internal.claimant LANGUAGE plpgsql AS $$
DECLARE
  hash bytea := fence_internal.writer_hash(writer);
BEGIN
  IF epoch < 0 OR epoch >= 0 AND hash IS NULL THEN
    PERFORM fence_internal.refuse(CASE WHEN epoch < 0 THEN @bad_epoch ELSE @bad_writer END, ns,
      key);
  END IF;
  RETURN ROW(ns, key, epoch, hash)::fence_internal.claimant;
END $$;

-- The first arguments of most calls.
CREATE FUNCTION fence_internal.arguments(ns text, key text, epoch bigint DEFAULT NULL,
  writer text DEFAULT NULL)
RETURNS fence_internal.claimant LANGUAGE sql
RETURN fence_internal.identify(fence_internal.checked(ns, @longest_name, @bad_namespace),
  fence_internal.checked(key, @longest_key, @bad_key, ns), epoch, writer);

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.lacks(feature text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.refuse(
    ARRAY['ZF012', 'configuration: %7$s is not in the SQL edition and requires the extension fence',
    'use a server that has the extension; fence_capabilities() lists what this edition lacks'],
    facts => jsonb_build_object('f', feature));
END $$;
