-- The WHEN clauses of a protected table's triggers.
--
-- check_row and check_update can decide every row, but cost several times as much as writing it. So
-- a clause first tries two answers that hold for a whole statement: the asserted keys, and the
-- table's exemptions. They can only admit a row, and leave any other to those checks.
--
-- asserted_keys and exemptions are IMMUTABLE and get constant arguments, so the server calls them
-- once, as it prepares the clause for a statement's first row. It does not promise to call them
-- again for the next statement. Each answer therefore has a stamp, and counts only while a setting
-- holds that stamp. All settings here are local to the transaction, and ROLLBACK TO restores them.
-- A session gains nothing by setting one, because the answers come from Fence's tables.
--
-- The settings, after the prefix fence_internal:
--
--   keys        the stamp of the lists of asserted keys
--   exemptions  the stamps of the tables' exemptions
--   listed      how many listed keys the transaction has yet to pay for
--   unasserted  whether the last list was empty
--   overrides   whether the transaction has called fence_override
--   warned      the tables in mode warn for which the transaction has reported a write
--
-- The functions of this file that a clause calls run as the writer and set no search_path, which
-- would cost more than their work. They qualify every name, and leave operators to functions with a
-- parsed body.

-- Listing n keys for each of n single-row statements would take quadratic time. So a transaction
-- with more than eight keys gets eight lists, and must pay for further ones with rows that were
-- checked singly. This is the number of keys that it owes, or NULL before the first such list.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.keys_listed() RETURNS bigint STABLE LANGUAGE sql
RETURN nullif(current_setting('fence_internal.listed', true), '')::bigint;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.may_list() RETURNS boolean STABLE LANGUAGE sql
RETURN (fence_internal.keys_listed() > 0) IS NOT TRUE;

-- check_row calls this. A row pays for eight keys, which cost less to list than it does to check.
CREATE FUNCTION fence_internal.pay_for_lists() RETURNS text LANGUAGE sql
RETURN CASE WHEN fence_internal.keys_listed() IS NOT NULL
  THEN set_config('fence_internal.listed', (fence_internal.keys_listed() - 8)::text, true) END;

-- An object that maps each key that the transaction has asserted in the namespace to the stamp, or
-- NULL if there is none.
--
-- All clauses compare with one setting, so the stamp must not depend on the namespace. It names the
-- transaction, and the newest of its subtransactions that has an assertion in any namespace. A
-- rollback that removes a listed key also undoes that subtransaction, and with it the setting.
-- [PUBLIC may execute] It reads only this transaction's assertions.
CREATE FUNCTION fence_internal.list_keys(ns text) RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  keys text[];
  total bigint;
  newest integer;
BEGIN
  FOR attempt IN 1..2 LOOP
    SELECT array_agg(a.key) FILTER (WHERE a.namespace = ns COLLATE "C"), count(*), min(age(a.xmin))
    INTO keys, total, newest FROM fence_internal.assertion AS a WHERE a.xact = pg_current_xact_id();
    EXIT WHEN keys IS NOT NULL;
    -- An append may stand in for an assertion; see check_entry. The count may include earlier
    -- transactions, which costs only the second attempt.
    EXIT WHEN attempt = 2 OR pg_stat_get_xact_tuples_inserted('fence_internal.entry'::regclass) = 0;
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  END LOOP;
  IF total > 8 THEN  -- the eighth list is the first to leave a debt
    PERFORM set_config('fence_internal.listed',
      (coalesce(fence_internal.keys_listed(), -7 * total) + total)::text, true);
  END IF;
  -- The setting is for needs_exemptions.
  IF set_config('fence_internal.unasserted', (keys IS NULL)::text, true) = 'true' THEN
    RETURN NULL;
  END IF;
  RETURN jsonb_object(keys, array_fill(
    set_config('fence_internal.keys', concat(pg_current_xact_id(), '/', newest), true),
    ARRAY[cardinality(keys)]));
END $$;

-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.asserted_keys(target regclass, ns text)
RETURNS jsonb IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN fence_internal.may_list() THEN fence_internal.list_keys(ns) END;
END $$;

-- The columns that anyone may update, as an object with which jsonb_populate_record blanks them. A
-- domain could refuse the blank, so it is left out. NULL if one of the owner's columns is missing.
-- Above READ COMMITTED, a column with an xmax counts as missing, as it may have been renamed.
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
  ELSIF 10000::oid <= ANY (types) THEN  -- no type with a lower OID is a domain
    owned := owned || ARRAY(SELECT c.name FROM unnest(names, types) AS c(name, type)
      WHERE (SELECT t.typtype = 'd' FROM pg_type AS t WHERE t.oid = c.type));
  END IF;
  RETURN jsonb_object(names, array_fill(NULL::text, ARRAY[cardinality(names)])) - owned;
END $$;

-- What lets the table's rows pass without an assertion, for is_exempt and to_blank, or NULL.
--
-- Its stamp is a hash of the answer and the table. The setting collects the stamps of all tables,
-- until update_mode or update_list changes a table's settings and empties it.
-- [PUBLIC may execute] It tells only what a write would show.
CREATE FUNCTION fence_internal.list_exemptions(target regclass, updates boolean)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected;
  answer jsonb;
  stamp text;
  stamps text;  -- an assignment costs less than PERFORM
BEGIN
  IF fence_internal.needs_exemptions() THEN
    p := fence_internal.latest_protection(target);
  ELSE
    -- The rows may all have listed keys, so settings that may be out of date must not raise 40001.
    SELECT * INTO p FROM fence_internal.protected AS one
    WHERE one.relation = target AND (one.inserts = 'anyone' OR one.mode = 'warn')
      AND (one.xmax = 0 OR fence_internal.reads_latest());
    IF NOT FOUND THEN
      RETURN NULL;
    END IF;
  END IF;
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
  stamp := format('(%s)', jsonb_hash_extended(answer, target::bigint));
  stamps := set_config('fence_internal.exemptions',
    concat(stamp, replace(current_setting('fence_internal.exemptions', true), stamp, '')), true);
  RETURN answer || jsonb_build_object('stamp', stamp);
END $$;

-- Whether the clause's call of list_keys, which comes first, has found no key, or the transaction
-- has an override.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.needs_exemptions() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('fence_internal.unasserted', true) = 'true'
  OR current_setting('fence_internal.overrides', true) = 'on';

-- An INSERT always reads the exemptions, because a job that holds keys may queue rows of others. An
-- UPDATE beside listed keys does not, because finding the unlisted columns would add a third to the
-- transaction of an owner that updates one row.
-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence_internal.exemptions(target regclass, updates boolean)
RETURNS jsonb IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN NOT updates OR fence_internal.needs_exemptions()
    THEN fence_internal.list_exemptions(target, updates) END;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.is_current(exemptions jsonb) RETURNS boolean STABLE LANGUAGE sql
RETURN strpos(current_setting('fence_internal.exemptions', true), exemptions ->> 'stamp') > 0;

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
-- @plpgsql_check_options: anyelementtype = pg_class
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

-- The three clauses. They are short, because the server reads a clause's stored form again for
-- every statement. An upgrade leaves the clauses of earlier releases on users' tables.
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
