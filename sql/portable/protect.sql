-- Protected tables. The check of a row is in the WHEN clause of its trigger, which reads the key
-- columns without dynamic SQL, follows them through a rename, and queues no event. The clauses
-- are in conditions.sql.

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.require_relation(target regclass) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM pg_class AS c WHERE c.oid = target) THEN
    RAISE undefined_table
      USING MESSAGE = format('relation with OID %s does not exist', target::oid);
  END IF;
END $$;

-- Whether the session's role owns the table, and may lend that. NULL if there is no such table.
-- [no search_path]
CREATE FUNCTION fence_internal.caller_owns(target regclass)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  -- An old snapshot shows two rows if this transaction and another have altered the table.
  RETURN (SELECT bool_and(pg_has_role(fence_internal.caller(), c.relowner, 'USAGE'))
    FROM pg_class AS c WHERE c.oid = target) AND NOT fence_internal.is_restricted();
END $$;

-- A row's key for a refusal, or NULL if the session's role could not have read it. That role counts
-- because a cascade runs as the table's owner.
CREATE FUNCTION fence_internal.shown_key(target regclass, ns text, key text)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN fence_internal.is_reader(fence_internal.caller(), ns)
    OR has_table_privilege(fence_internal.caller(), target, 'SELECT')
      AND NOT EXISTS (SELECT FROM pg_class AS c WHERE c.oid = target AND c.relrowsecurity)
    THEN key END;
END $$;

-- Returns false or raises. It reads no record, because the commit checks every assertion.
-- If inserts is NULL, it only looks once, and returns true if it has found no assertion.
-- [PUBLIC may execute] It reads only this transaction's assertions.
CREATE FUNCTION fence_internal.check_row(relation regclass, ns text, columns text[],
  inserts boolean DEFAULT false)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  row_key text COLLATE "C" := CASE
    WHEN cardinality(columns) = 1 THEN columns[1]
    WHEN array_position(columns, NULL) IS NULL THEN fence_internal.joined(columns) END;
  owed text := fence_internal.pay_for_lists();
BEGIN
  FOR attempt IN 1..2 LOOP
    PERFORM FROM fence_internal.assertion AS a
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), ns COLLATE "C", row_key);
    IF FOUND OR inserts IS NULL THEN
      RETURN NOT FOUND;
    END IF;
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  END LOOP;
  IF fence_internal.may_replicate(relation) THEN
    RETURN false;
  END IF;
  -- A parallel restore may load a partition after it has created the triggers, and before the
  -- lineage.
  IF inserts
    AND (EXISTS (TABLE fence_internal.not_adopted) OR NOT EXISTS (TABLE fence_internal.lineage))
    AND fence_internal.caller_owns(relation)
  THEN
    RETURN false;
  ELSIF NOT fence_internal.passes(relation,
    CASE WHEN octet_length(row_key) BETWEEN 1 AND @longest_key THEN row_key END, inserts, false)
  THEN
    PERFORM fence_internal.refuse(
      CASE WHEN fence_internal.is_replication_worker() THEN @not_replicated ELSE @not_asserted END,
      ns, fence_internal.shown_key(relation, ns,
        fence_internal.checked(row_key, @longest_key, @bad_row_key, ns)),
      jsonb_build_object('f',
        (SELECT c.relname FROM pg_class AS c WHERE c.oid = relation LIMIT 1)));
  END IF;
  RETURN false;
END $$;

-- The function of all these triggers. Only TRUNCATE gets this far.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.refuse_write() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  root regclass := coalesce(pg_partition_root(TG_RELID), TG_RELID);
BEGIN
  IF NOT (fence_internal.may_replicate(root) OR fence_internal.passes(root, NULL, false, true)) THEN
    PERFORM fence_internal.refuse(@no_truncate, TG_ARGV[0], NULL,
      jsonb_build_object('f', TG_TABLE_NAME));
  END IF;
  RETURN NULL;
END $$;

-- The arguments of the triggers are the namespace, the constant key or '', and 'apply' if a
-- subscription may write the table. The key columns are those in the WHEN clause, under their
-- present names. See also declare_settings.
CREATE VIEW fence_internal.declared AS
WITH own AS NOT MATERIALIZED (
  SELECT g.tgrelid, g.tgname, g.tgqual,
    ARRAY(SELECT convert_from(decode(m[1], 'hex'), 'UTF8')
      FROM regexp_matches(encode(g.tgargs, 'hex'), '(([1-9a-f].|0[1-9a-f])*)00', 'g') AS m) AS args
  FROM pg_trigger AS g WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc AND g.tgparentid = 0)
SELECT g.tgrelid::regclass AS relation, g.args[1] AS namespace,
  ARRAY(SELECT (
      SELECT a.attname::text FROM pg_attribute AS a
      WHERE a.attrelid = g.tgrelid AND a.attnum = m[1]::integer)
    FROM regexp_matches(g.tgqual, 'varattno ([0-9]+)', 'g') WITH ORDINALITY AS v(m, place)
    GROUP BY m ORDER BY min(place)) AS key_columns,
  nullif(g.args[2], '') AS key, coalesce(g.args[3], 'refuse') AS subscriber,
  g.tgrelid::regclass::text AS name, nullif(t.args[5], '')::text[] AS columns,
  coalesce(t.args[4], 'owner') AS inserts, 'refuse' AS mode
FROM own AS g LEFT JOIN own AS t ON (t.tgrelid, t.tgname) = (g.tgrelid, 'fence_truncate')
WHERE g.tgname = 'fence_insert';

CREATE VIEW fence_internal.protection AS
SELECT p.relation, p.namespace, coalesce(d.key_columns, p.key_columns) AS key_columns, p.key,
  p.subscriber
FROM fence_internal.protected AS p LEFT JOIN fence_internal.declared AS d USING (relation);

-- For the table's owner: its row on the list, or in a schema-only copy what its triggers declare,
-- or all NULL.
-- [PUBLIC may execute] It requires the table's owner.
CREATE FUNCTION fence_internal.own_protection(target regclass, OUT p fence_internal.protected)
SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF NOT fence_internal.caller_owns(target) THEN
    PERFORM fence_internal.check_unrestricted();
    RAISE insufficient_privilege
      USING MESSAGE = format('must be owner of table %s', fence_internal.escaped(target::text));
  END IF;
  SELECT * INTO p FROM fence_internal.protected AS listed WHERE listed.relation = target;
  -- Only then, because a malformed argument raises, and fence_protect must be able to replace it.
  IF NOT FOUND THEN
    SELECT * INTO p FROM fence_internal.declared AS d WHERE d.relation = target;
  END IF;
  p.key_columns := coalesce(
    (SELECT d.key_columns FROM fence_internal.declared AS d WHERE d.relation = target),
    p.key_columns);
END $$;

-- Checks that a released function would let the invoker make the list agree with the table's
-- triggers. Its owner can set those to anything, so they decide which function that is.
CREATE FUNCTION fence_internal.admit_listing(invoker name, target regclass)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  released regprocedure := 'fence.fence_protect_columns(regclass, jsonb, text)';
  declared fence_internal.protected;
  listed fence_internal.protected;
  owner oid := (SELECT c.relowner FROM pg_class AS c WHERE c.oid = target LIMIT 1);
BEGIN
  SELECT * INTO declared FROM fence_internal.declared AS d WHERE d.relation = target;
  SELECT * INTO listed FROM fence_internal.protected AS p WHERE p.relation = target;
  IF declared.relation IS NULL THEN
    released := 'fence.fence_unprotect(regclass)';
  ELSIF NOT pg_has_role(invoker, owner, 'USAGE') THEN
    RAISE insufficient_privilege
      USING MESSAGE = format('must be owner of table %s', fence_internal.escaped(target::text));
  ELSIF listed.relation IS NULL OR NOT fence_internal.may_call(invoker, released)
    AND (listed.columns, listed.inserts) IS NOT DISTINCT FROM (declared.columns, declared.inserts)
  THEN
    released := 'fence.fence_protect(regclass, text, jsonb, text, text, text)';
  END IF;
  PERFORM fence_internal.require_call(invoker, released);
  -- A dropped table has no owner, and its row is how fence_doctor reports it.
  IF owner IS NULL AND NOT has_function_privilege(fence_internal.caller(), released, 'EXECUTE') THEN
    PERFORM fence_internal.refuse_call(released);
  END IF;
END $$;

-- Takes each dropped table off the list if a listed one now has its name.
CREATE FUNCTION fence_internal.forget_replaced() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  WITH gone AS (
    DELETE FROM fence_internal.protected AS p
    WHERE CASE WHEN NOT EXISTS (SELECT FROM pg_class AS c WHERE c.oid = p.relation)
      THEN fence_internal.name_parts(p.name) IN (
        SELECT fence_internal.name_parts(fence_internal.name_to_store(relation))
        FROM fence_internal.protected) END
    RETURNING relation)
  DELETE FROM fence_internal.warned WHERE relation IN (TABLE gone);
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.update_list(invoker fence_internal.invoker, target regclass)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  kept text := (fence_internal.own_protection(target)).mode;
  listed boolean;
BEGIN
  PERFORM fence_internal.admit_listing(invoker, target),
    fence_internal.flush_at_commit(),
    set_config('fence_internal.exemptions', '', true);  -- see conditions.sql
  DELETE FROM fence_internal.protected AS p WHERE p.relation = target;
  listed := FOUND;
  INSERT INTO fence_internal.protected
  SELECT d.relation, d.namespace, d.key_columns, d.key, d.subscriber,
    fence_internal.name_to_store(d.relation), d.columns, d.inserts, kept
  FROM fence_internal.declared AS d WHERE d.relation = target;
  IF FOUND THEN
    PERFORM fence_internal.forget_replaced();
  ELSE
    DELETE FROM fence_internal.warned AS w WHERE w.relation = target;
  END IF;
  RETURN listed;
END $$;

-- Makes the list agree with the table's triggers, which do not hold the mode, and returns whether
-- the table was on it.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.register(target regclass) RETURNS boolean LANGUAGE sql
RETURN fence_internal.update_list(current_user, target);

-- Puts inserts and columns into the fourth and fifth argument of the root's fence_truncate, where a
-- schema-only copy finds them. Unlike the other triggers, this one can be replaced without blocking
-- readers.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.declare_settings(root regclass, ns text, columns text[],
  inserts text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('CREATE OR REPLACE TRIGGER fence_truncate BEFORE TRUNCATE ON %s EXECUTE FUNCTION'
      ' fence_internal.refuse_write(%L, %L, %3$L, %4$L, %5$L);'
      ' ALTER TABLE %1$s ENABLE ALWAYS TRIGGER fence_truncate',
    root, ns, '', inserts, coalesce(columns::text, ''));
END $$;

-- The columns that a JSON array names. One with exactly the given name comes before the one that
-- the name spells in SQL.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.column_names(relation regclass, list jsonb, argument text,
  most integer, longest integer, reason text[], ns text)
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  -- A join, because a search of the columns for each name takes seconds on the widest table.
  names text[] := ARRAY(
    SELECT DISTINCT ON (k.place) coalesce(a.attname::text, k.name)
    FROM (SELECT e.element #>> '{}' COLLATE "C", e.place FROM fence_internal.elements(list) AS e
      WHERE fence_internal.fits(list, most)) AS k(name, place)
    CROSS JOIN btrim(k.name, E' \t\n\r\f') AS t(name)
    CROSS JOIN LATERAL (VALUES
      (1, k.name), (2, lower(t.name)),
      (3, replace(substring(t.name FROM '^"(([^"]|"")+)"$'), '""', '"'))) AS s(rank, spelled)
    LEFT JOIN pg_attribute AS a
      ON a.attrelid = relation AND a.attnum > 0 AND a.attname = s.spelled::name
        AND a.attname::text = s.spelled
    ORDER BY k.place, a.attname IS NULL, s.rank);
BEGIN
  PERFORM fence_internal.check_list(list, argument, most,
    ARRAY(SELECT coalesce(fence_internal.string_fault(k.element, longest),
        CASE WHEN array_position(names, names[k.place]) < k.place THEN 'is a duplicate' END)
      FROM fence_internal.elements(list) AS k WHERE fence_internal.fits(list, most)),
    reason, ns);
  RETURN names;
END $$;

-- A table and its partitions.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.tree(root regclass) RETURNS SETOF pg_class STABLE LANGUAGE sql AS $$
  SELECT * FROM pg_class AS c
  WHERE c.oid = ANY (root::oid || ARRAY(SELECT t.relid::oid FROM pg_partition_tree(root) AS t))
$$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.drop_triggers(root regclass) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.run_in_tries(root,
    string_agg(format('DROP TRIGGER %I ON %s', g.tgname, g.tgrelid::regclass), ';'))
  FROM fence_internal.tree(root) AS c JOIN pg_trigger AS g ON g.tgrelid = c.oid
  WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc AND g.tgparentid = 0
  HAVING count(*) > 0;
  RETURN FOUND;
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.add_trigger(target regclass, event text, definition text, ns text,
  key text, subscriber text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('CREATE %s EXECUTE FUNCTION fence_internal.refuse_write(%L, %L%s);'
      ' ALTER TABLE %s ENABLE ALWAYS TRIGGER fence_%s',
    definition, ns, coalesce(key, ''), CASE subscriber WHEN 'apply' THEN ', apply' END, target,
    event);
END $$;

-- The server clones row triggers to partitions, but not those on TRUNCATE.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.guard_truncate(target regclass, ns text, key text, subscriber text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  role text;
BEGIN
  PERFORM fence_internal.add_trigger(target, 'truncate',
    format('TRIGGER fence_truncate BEFORE TRUNCATE ON %s', target), ns, key, subscriber);
  -- GRANT ALL includes TRIGGER, which is enough to replace fence_truncate.
  FOR role IN SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
    FROM pg_class AS c, aclexplode(c.relacl) AS a
    WHERE c.oid = target AND a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner
  LOOP
    EXECUTE format('REVOKE TRIGGER ON %s FROM %s CASCADE', target, role);
  END LOOP;
END $$;

-- The doctor's repair for new partitions, which users put into their maintenance jobs.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.protect_partitions(root regclass) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  unguarded regclass[];
BEGIN
  PERFORM fence_internal.require_protection(root);
  -- It excludes a second call, but no reader or writer.
  EXECUTE format('LOCK ONLY %s IN SHARE UPDATE EXCLUSIVE MODE', root);
  unguarded := ARRAY(SELECT c.oid::regclass FROM fence_internal.tree(root) AS c
    WHERE c.oid <> root AND c.relkind <> 'f' AND NOT EXISTS (
      SELECT FROM pg_trigger AS g WHERE (g.tgrelid, g.tgname) = (c.oid, 'fence_truncate')));
  PERFORM fence_internal.run_in_tries(root,
    format('LOCK ONLY %s IN SHARE ROW EXCLUSIVE MODE', array_to_string(unguarded, ', ONLY ')))
  WHERE unguarded <> '{}';
  PERFORM fence_internal.guard_truncate(u.part, p.namespace, p.key, p.subscriber)
  FROM fence_internal.own_protection(root) AS p, unnest(unguarded) AS u(part);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- Why rows of the table could change without a check or be lost, or NULL. A parsed body would list
-- the columns of pg_class, and not restore into another major version.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.table_fault(root regclass) RETURNS text STABLE LANGUAGE sql AS $$
SELECT fault
FROM fence_internal.tree(root) AS c,
  LATERAL (SELECT CASE
    WHEN c.relkind = 'f'
      THEN 'it is or includes a foreign table, whose rows can be written without Fence''s checks'
    WHEN c.relkind NOT IN ('r', 'p') THEN 'it is not a table'
    WHEN c.relpersistence <> 'p' THEN 'it is temporary or unlogged'
    WHEN c.relnamespace IN ('pg_catalog'::regnamespace, 'fence_internal'::regnamespace)
      THEN 'it is a system table or one of Fence''s tables'
    WHEN c.oid = root AND c.relispartition
      THEN 'it is a partition (protect the partitioned table instead)'
    WHEN c.oid <> root
        AND EXISTS (
          SELECT FROM pg_trigger AS g
          WHERE (g.tgrelid, g.tgname, g.tgparentid) = (c.oid, 'fence_insert', 0))
      THEN 'one of its partitions is protected separately (call fence_unprotect for the partition'
        ' first)'
    WHEN c.oid = root AND c.relkind = 'r'
        AND EXISTS (SELECT FROM pg_inherits AS i WHERE c.oid IN (i.inhrelid, i.inhparent))
      THEN 'it uses inheritance' END) AS f(fault)
WHERE fault IS NOT NULL LIMIT 1
$$;

-- These two run as their caller, because only a table's owner can change its triggers.
CREATE FUNCTION fence.fence_protect(relation regclass, namespace text,
  key_columns jsonb DEFAULT '[]', key text DEFAULT NULL, by text DEFAULT 'epoch',
  subscriber text DEFAULT 'refuse')
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  fault text;
  names text[];
  earlier record;
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, @bad_relation),
    fence_internal.checked(namespace, @longest_name, @bad_namespace);
  names := fence_internal.column_names(relation, key_columns, 'key_columns', @most_key_columns, 63,
    @key_columns, namespace);
  PERFORM CASE WHEN key IS NOT NULL
      THEN fence_internal.checked(key, @longest_key, @bad_constant_key, namespace) END,
    fence_internal.require((key IS NULL) <> (names = '{}'),
      CASE WHEN key IS NULL THEN @no_key ELSE @two_keys END, namespace),
    fence_internal.require($5 IN ('epoch', 'shard', 'delegation', 'any'), @bad_authority,
      namespace),
    fence_internal.require(subscriber IN ('refuse', 'apply'), @bad_subscriber, namespace);
  IF $5 <> 'epoch' THEN
    PERFORM fence_internal.lacks(format('fence_protect with by => %L', $5));
  END IF;

  PERFORM fence_internal.require_relation(relation);
  IF fence_internal.table_fault(relation) IS NULL THEN
    PERFORM fence_internal.own_protection(relation);  -- Only the owner may queue for the lock.
    PERFORM fence_internal.run_in_tries(relation,
      format('SELECT fence_internal.lock_for_protect(%s)', relation::oid));
    earlier := fence_internal.own_protection(relation);
  END IF;
  fault := coalesce(fence_internal.table_fault(relation),
    (SELECT f.words FROM unnest(names) WITH ORDINALITY AS k(name, place)
      LEFT JOIN pg_attribute AS a ON a.attrelid = relation AND a.attname = k.name AND a.attnum > 0,
        LATERAL (SELECT CASE
          WHEN a.attnum IS NULL THEN format('column %I does not exist', k.name)
          WHEN (SELECT t.typoutput <> ALL (
                  '{int2out, int4out, int8out, textout, varcharout, uuid_out, boolout}'::regproc[])
              FROM pg_type AS t WHERE t.oid = a.atttypid)
            THEN format('key column %I is not of type smallint, integer, bigint, text, varchar,'
                ' uuid or boolean',
              k.name)
          WHEN EXISTS (
              SELECT FROM pg_collation AS c
              WHERE c.oid = a.attcollation AND NOT c.collisdeterministic)
            THEN format('key column %I has a nondeterministic collation', k.name)
          WHEN a.attgenerated NOT IN ('', 's')
            THEN format('key column %I is a virtual generated column', k.name)
          WHEN NOT a.attnotnull THEN format('key column %I allows NULL', k.name) END) AS f(words)
      WHERE f.words IS NOT NULL ORDER BY k.place LIMIT 1));
  IF fault IS NOT NULL THEN
    PERFORM fence_internal.refuse(@cannot_protect, facts => jsonb_build_object('f', fault));
  END IF;

  PERFORM fence_internal.drop_triggers(relation);
  -- Constraint triggers, because a role with the TRIGGER privilege can replace any other kind.
  PERFORM fence_internal.add_trigger(relation, t.event,
    format('CONSTRAINT TRIGGER fence_%s AFTER %1$s ON %s FOR EACH ROW WHEN (%s)', t.event, relation,
      t.condition), namespace, key, subscriber)
  FROM fence_internal.conditions(relation, namespace, names, key) AS t;
  PERFORM fence_internal.guard_truncate(c.oid, namespace, key, subscriber)
  FROM fence_internal.tree(relation) AS c;
  IF earlier.columns IS NOT NULL OR earlier.inserts = 'anyone' THEN
    PERFORM fence_internal.declare_settings(relation, namespace, earlier.columns, earlier.inserts);
  END IF;
  PERFORM fence_internal.register(relation);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE FUNCTION fence.fence_unprotect(relation regclass) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  had_triggers boolean;
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, @bad_relation);
  had_triggers := NOT EXISTS (SELECT FROM pg_class AS c
    WHERE c.oid = relation AND c.relispartition) AND fence_internal.drop_triggers(relation);
  IF NOT fence_internal.register(relation) AND NOT had_triggers THEN
    PERFORM fence_internal.refuse(@not_protected,
      facts => jsonb_build_object('f',
        coalesce((SELECT c.relname::text FROM pg_class AS c WHERE c.oid = relation LIMIT 1),
          relation::text)));
  END IF;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
