-- oplog_read, oplog_keys and oplog_trimmed. Each is a wrapper and a body, as callers.sql describes.
--
-- The first two are STABLE, so their snapshot is older than their table locks. REPACK
-- (CONCURRENTLY) gives a table a new file whose rows no older snapshot sees. So an empty result is
-- read again if that has happened, through a VOLATILE function, which takes a new snapshot.

-- No plan outlives the server, so this is IMMUTABLE, and before 19 the planner removes the check.
CREATE FUNCTION fence_internal.has_repack() RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN current_setting('server_version_num')::integer >= 190000;

-- Whether a table's file is not the one that the snapshot sees, and a new snapshot is possible.
-- [no search_path]
CREATE FUNCTION fence_internal.missed_new_file(VARIADIC tables regclass[])
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.reads_latest() AND EXISTS (
    SELECT FROM pg_class AS c
    WHERE c.oid = ANY (tables) AND c.relfilenode <> pg_relation_filenode(c.oid));
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.read_log(invoker fence_internal.invoker, namespace text, key text,
  from_idx bigint, to_idx bigint, max bigint)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea)
STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key);
  log record;
BEGIN
  PERFORM fence_internal.require_call(invoker,
      'fence.oplog_read(text, text, bigint, bigint, bigint)'),
    fence_internal.require(least(from_idx, to_idx, max, 0) = 0, @bad_range, me.ns, me.key),
    fence_internal.admit_reader(invoker, me.ns);
  SELECT l.buried, l.trimmed INTO log FROM fence_internal.log AS l
  WHERE (l.namespace, l.key) = (me.ns, me.key);
  RETURN QUERY
  SELECT e.idx, e.epoch, e.payload FROM fence_internal.entry AS e
  WHERE (e.namespace, e.key) = (me.ns, me.key) AND e.epoch > log.buried
    AND e.idx > greatest(log.trimmed, from_idx - 1)
    AND e.idx <= coalesce(to_idx, 9223372036854775807)
  ORDER BY e.idx LIMIT max;
  IF NOT FOUND AND fence_internal.has_repack()
    AND fence_internal.missed_new_file('fence_internal.record', 'fence_internal.entry')
  THEN
    RETURN QUERY
    SELECT * FROM fence_internal.reread_log(invoker, namespace, key, from_idx, to_idx, max);
  END IF;
END $$;

CREATE FUNCTION fence_internal.reread_log(invoker fence_internal.invoker, namespace text, key text,
  from_idx bigint, to_idx bigint, max bigint)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT * FROM fence_internal.read_log(invoker, namespace, key, from_idx, to_idx, max);
END $$;

CREATE FUNCTION fence.oplog_read(namespace text, key text, from_idx bigint DEFAULT 0,
  to_idx bigint DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT * FROM fence_internal.read_log(current_user, namespace, key, from_idx, to_idx, max);
END;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.read_keys(invoker fence_internal.invoker, namespace text,
  prefix text, after text, max bigint)
RETURNS TABLE(key text) STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ns text COLLATE "C" :=
    fence_internal.checked(namespace, @longest_name, @bad_namespace);
  first text COLLATE "C" := CASE
    WHEN octet_length(prefix) > 0 THEN fence_internal.checked(prefix, @longest_key, @bad_prefix, ns)
    ELSE '' END;
  passed text COLLATE "C" := CASE
    WHEN octet_length(after) > 0 THEN fence_internal.checked(after, @longest_key, @bad_after, ns)
    ELSE '' END;
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.oplog_keys(text, text, text, bigint)'),
    fence_internal.require(least(max, 0) = 0, @bad_max, ns),
    fence_internal.admit_reader(invoker, ns);
  -- The upper bound is above every key with this prefix, so that the index scan ends there.
  RETURN QUERY
  SELECT r.key FROM fence_internal.record AS r
  WHERE r.namespace = ns
    AND r.key BETWEEN greatest(first, passed) AND first || repeat(chr(1114111), 256)
    AND r.key <> passed AND r.deleted_at IS NULL
  ORDER BY r.key LIMIT max;
  IF NOT FOUND AND fence_internal.has_repack()
    AND fence_internal.missed_new_file('fence_internal.record')
  THEN
    RETURN QUERY SELECT * FROM fence_internal.reread_keys(invoker, namespace, prefix, after, max);
  END IF;
END $$;

CREATE FUNCTION fence_internal.reread_keys(invoker fence_internal.invoker, namespace text,
  prefix text, after text, max bigint)
RETURNS TABLE(key text) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY SELECT * FROM fence_internal.read_keys(invoker, namespace, prefix, after, max);
END $$;

CREATE FUNCTION fence.oplog_keys(namespace text, prefix text DEFAULT '', after text DEFAULT NULL,
  max bigint DEFAULT NULL)
RETURNS TABLE(key text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT * FROM fence_internal.read_keys(current_user, namespace, prefix, after, max);
END;

-- It is VOLATILE, so its snapshot is not older than one with which oplog_read has read again.
-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.read_trimmed(invoker fence_internal.invoker, namespace text,
  key text)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key);
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.oplog_trimmed(text, text)'),
    fence_internal.admit_reader(invoker, me.ns);
  RETURN (SELECT nullif(l.trimmed, -1) FROM fence_internal.log AS l
    WHERE (l.namespace, l.key) = (me.ns, me.key));
END $$;

CREATE FUNCTION fence.oplog_trimmed(namespace text, key text) RETURNS bigint LANGUAGE sql
RETURN fence_internal.read_trimmed(current_user, namespace, key);
