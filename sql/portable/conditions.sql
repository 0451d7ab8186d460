-- The WHEN clauses of a protected table's triggers.
--
-- check_row and check_update can decide every row, but cost several times as much as writing it. So
-- a clause first tries two answers that hold for a whole statement: the asserted keys, and the
-- table's exemptions. They can only admit a row, and leave any other to those checks.
--
-- The IMMUTABLE functions below get constant arguments, so the server calls them once, as it
-- prepares the clause for a statement's first row. It does not promise to call them again for the
-- next statement. Each answer therefore has a stamp, which is its hash, and counts only while a
-- setting holds that stamp. The setting is local to the transaction, and ROLLBACK TO restores it. A
-- session gains nothing by setting it, because that does not change the answer.
--
-- What a clause calls directly runs as the writer and sets no search_path, which would cost more
-- than its work. It qualifies every name, and leaves operators to functions with a parsed body.

-- Listing n keys for each of n single-row statements would take quadratic time. So a transaction
-- gets four lists of more than eight keys, and then one key for each row that it has written to the
-- table. This counts the keys beyond the third such list, and is NULL before the first.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.keys_listed() RETURNS bigint STABLE LANGUAGE sql
RETURN nullif(current_setting('fence_internal.listed', true), '')::bigint;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.has_listed_enough(target oid) RETURNS boolean LANGUAGE sql
RETURN fence_internal.keys_listed() > pg_stat_get_xact_tuples_inserted(target)
  + pg_stat_get_xact_tuples_updated(target) + pg_stat_get_xact_tuples_deleted(target);

-- An object that maps each key that the transaction has asserted to the stamp, or NULL.
-- [PUBLIC may execute] It reads only this transaction's assertions.
CREATE FUNCTION fence_internal.list_keys(ns text) RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  keys text[];
BEGIN
  keys := ARRAY(SELECT a.key FROM fence_internal.assertion AS a
    WHERE (a.xact, a.namespace) = (pg_current_xact_id(), ns COLLATE "C"));
  IF cardinality(keys) = 0 THEN
    -- An append may stand in for an assertion; see check_entry.
    IF pg_stat_get_xact_tuples_inserted('fence_internal.entry'::regclass) > 0 THEN
      SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
      keys := ARRAY(SELECT a.key FROM fence_internal.assertion AS a
        WHERE (a.xact, a.namespace) = (pg_current_xact_id(), ns COLLATE "C"));
    END IF;
    IF cardinality(keys) = 0 THEN
      RETURN nullif(set_config('fence_internal.keys', '', true), '');
    END IF;
  ELSIF cardinality(keys) > 8 THEN
    PERFORM set_config('fence_internal.listed',
      (coalesce(fence_internal.keys_listed(), -3 * cardinality(keys)) + cardinality(keys))::text,
      true);
  END IF;
  RETURN jsonb_object(keys, array_fill(
    set_config('fence_internal.keys', to_hex(hash_array_extended(keys, hashtext(ns))), true),
    ARRAY[cardinality(keys)]));
END $$;

-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.asserted_keys(target regclass, ns text)
RETURNS jsonb IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.has_listed_enough(target) THEN
    RETURN NULL;
  END IF;
  RETURN fence_internal.list_keys(ns);
END $$;

-- The columns that anyone may update, as an object with which jsonb_populate_record blanks them. A
-- domain could refuse the blank, so it is left out. NULL if one of the owner's columns is missing,
-- or may have been renamed since the snapshot.
-- [no search_path]
CREATE FUNCTION fence_internal.unlisted_columns(target oid, owned text[])
RETURNS jsonb SET plan_cache_mode = force_generic_plan LANGUAGE plpgsql AS $$
DECLARE
  names text[];
  types oid[];
BEGIN
  SELECT array_agg(a.attname::text), array_agg(a.atttypid) INTO names, types FROM pg_attribute AS a
  WHERE a.attrelid = target AND a.attnum > 0 AND NOT a.attisdropped
    AND (a.xmax = 0 OR fence_internal.reads_latest());
  IF (names @> owned) IS NOT TRUE THEN
    RETURN NULL;
  ELSIF 10000::oid <= ANY (types) THEN  -- no built-in type is a domain
    owned := owned || ARRAY(SELECT c.name FROM unnest(names, types) AS c(name, type)
      WHERE (SELECT t.typtype = 'd' FROM pg_type AS t WHERE t.oid = c.type));
  END IF;
  RETURN jsonb_object(names, array_fill(NULL::text, ARRAY[cardinality(names)])) - owned;
END $$;

-- What lets the table's rows pass without an assertion, for is_exempt and to_blank, or NULL.
-- [PUBLIC may execute] It tells only what a write would show.
CREATE FUNCTION fence_internal.list_exemptions(target regclass, updates boolean)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected := fence_internal.latest_protection(target);
  answer jsonb;
BEGIN
  IF updates AND p.columns IS NOT NULL THEN
    -- The clause has compared the key, and each blanked column costs time for each row.
    answer := nullif(jsonb_build_object('unlisted',
        fence_internal.unlisted_columns(target, p.columns) - p.key_columns),
      '{"unlisted": null}');
  ELSIF NOT updates AND p.inserts = 'anyone' THEN
    answer := '{"anyone": true}';
  END IF;
  IF p.mode = 'warn' THEN
    answer := coalesce(answer, '{}') || jsonb_build_object('warned', format('(%s)', target::oid));
  END IF;
  IF current_setting('fence_internal.overrides', true) = 'on' THEN
    IF fence_internal.is_overridden(target) THEN
      answer := jsonb_build_object('overrider', current_setting('role'));
    END IF;
  END IF;
  RETURN answer || jsonb_build_object('stamp', set_config('fence_internal.exemptions',
    to_hex(jsonb_hash_extended(answer, target::bigint)), true));
END $$;

-- A statement with asserted keys is spared reading the exemptions, unless there is an override.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.needs_exemptions() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('fence_internal.keys', true) = ''
  OR current_setting('fence_internal.overrides', true) = 'on';

-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.exemptions(target regclass, updates boolean)
RETURNS jsonb IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN fence_internal.needs_exemptions()
    THEN fence_internal.list_exemptions(target, updates) END;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.is_current(exemptions jsonb) RETURNS boolean STABLE LANGUAGE sql
RETURN exemptions ->> 'stamp' = current_setting('fence_internal.exemptions', true);

-- True only where `passes` would be, and would have nothing to report.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.is_exempt(exemptions jsonb, inserted_key text)
RETURNS boolean STABLE LANGUAGE sql
RETURN (exemptions -> 'anyone' IS NOT NULL AND octet_length(inserted_key) BETWEEN 1 AND @longest_key
    OR exemptions ->> 'overrider' = current_setting('role')
    OR strpos(current_setting('fence_internal.warned', true), exemptions ->> 'warned') > 0)
  AND fence_internal.is_current(exemptions);

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.to_blank(exemptions jsonb) RETURNS jsonb STABLE LANGUAGE sql
RETURN CASE WHEN jsonb_exists(exemptions, 'unlisted') AND fence_internal.is_current(exemptions)
  THEN exemptions -> 'unlisted' END;

-- These two return false or raise.
-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.check_insert(exemptions jsonb, target regclass, ns text, key text)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.is_exempt(exemptions, key) IS NOT TRUE
    AND fence_internal.check_row(target, ns, ARRAY[key], true);
END $$;

-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.check_delete(exemptions jsonb, target regclass, ns text, key text)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.is_exempt(exemptions, NULL) IS NOT TRUE
    AND fence_internal.check_row(target, ns, ARRAY[key], false);
END $$;

-- For an UPDATE that keeps the row's key. Passing a row reads its TOASTed values. As the function
-- is STRICT, the server removes the call from a statement without exemptions.
--
-- The comparison must be a query, which starts anew for each row. PL/pgSQL keeps the state of a
-- simple expression until the transaction ends, and jsonb_populate_record keeps the row's layout in
-- that state. After an ALTER TABLE it would blank the wrong column, or take a number for a pointer.
-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.is_exempt_update(exemptions jsonb, old_row anyelement,
  new_row anyelement)
RETURNS boolean STABLE STRICT LANGUAGE plpgsql AS $$
DECLARE
  blank jsonb := fence_internal.to_blank(exemptions);
BEGIN
  IF blank IS NOT NULL THEN
    PERFORM WHERE pg_catalog.record_image_eq(pg_catalog.jsonb_populate_record(old_row, blank),
      pg_catalog.jsonb_populate_record(new_row, blank));
  END IF;
  RETURN FOUND OR fence_internal.is_exempt(exemptions, NULL);
END $$;

-- The expression for the key of the row OLD or NEW. It joins several columns as fence_key does.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.key_expression(target regclass, version text, names text[], key text)
RETURNS text STABLE LANGUAGE sql AS $$
  SELECT coalesce(quote_literal(key), string_agg(
      format(CASE WHEN cardinality(names) > 1 AND t.typcategory = 'S'
          THEN E'replace(replace(%s, E''\\\\'', E''\\\\\\\\''), ''/'', E''\\\\/'')' ELSE '%s' END,
        format('%s.%I::text COLLATE "C"', version, k.name)),
      ' || ''/'' || ' ORDER BY k.place))
  FROM unnest(names) WITH ORDINALITY AS k(name, place)
  JOIN pg_attribute AS a ON a.attrelid = target AND a.attname = k.name
  JOIN pg_type AS t ON t.oid = a.atttypid
$$;

-- The server parses a clause for every statement, at the price of a short query for each 20 nodes.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.conditions(target regclass, ns text, names text[], key text)
RETURNS TABLE(event text, condition text) STABLE LANGUAGE sql AS $$
  SELECT t.event, format(t.condition, target, ns, k.checked, k.new,
    format('current_setting(''fence_internal.keys'')'
        ' = (fence_internal.asserted_keys(%L, %L) ->> (%s))',
      target, ns, k.checked),
    coalesce((SELECT string_agg(format('OLD.%I = NEW.%1$I', n), ' AND ') FROM unnest(names) AS n),
      'true'))
  FROM (VALUES
    ('insert', 'NEW', '(%5$s) IS NOT TRUE'
      ' AND fence_internal.check_insert(fence_internal.exemptions(%1$L, false), %1$L, %2$L, %3$s)'),
    ('delete', 'OLD', '(%5$s) IS NOT TRUE'
      ' AND fence_internal.check_delete(fence_internal.exemptions(%1$L, false), %1$L, %2$L, %3$s)'),
    ('update', 'OLD', '(%6$s AND (%5$s'
      ' OR fence_internal.is_exempt_update(fence_internal.exemptions(%1$L, true), OLD.*, NEW.*)'
      ' OR NOT fence_internal.check_row(%1$L, %2$L, ARRAY[%3$s], NULL))) IS NOT TRUE'
      ' AND fence_internal.check_update(%1$L, %2$L, ARRAY[%3$s], ARRAY[%4$s], OLD.*, NEW.*)'))
    AS t(event, version, condition),
    LATERAL (SELECT fence_internal.key_expression(target, t.version, names, key),
      fence_internal.key_expression(target, 'NEW', names, key)) AS k(checked, new)
$$;
