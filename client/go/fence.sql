-- Fence 0.11.0, SQL edition. Run this as a role that may create schemas in the database, and that
-- the application does not use. See docs/operations/managed.md.
--
-- It installs, upgrades an earlier version, completes a schema-only copy, or leaves the same or a
-- later version as it is. It is one statement, so it is atomic in psql, in a driver and in a
-- migration tool's transaction.
--
-- Each definition stands once, and its marks stand above it:
--
--   [PUBLIC may execute], [PUBLIC may select]
--       PUBLIC has that privilege. Other objects are for the installer, except that readers and
--       writers get those that fence_internal.traits() lists.
--   [no search_path]
--       The function uses its caller's, and is never SECURITY DEFINER. Either the mark says that it
--       qualifies every name, or Fence calls it only after it has set the search_path.
--
-- A function with RETURN or BEGIN ATOMIC in place of AS resolves its names when it is created. Any
-- other function without the mark gets search_path = pg_catalog, pg_temp after the definitions.
-- fence_pin_search_path() gives it to all.
--
-- Loops create overloads for other argument types. Each only casts and calls the function of the
-- same name, and has its privileges. File names in comments refer to sql/ in Fence's sources.
DO $fence$
DECLARE
  callers_path pg_catalog.text := pg_catalog.current_setting('search_path');
  callers_role pg_catalog.text := pg_catalog.current_setting('role');
  version_function pg_catalog.oid;
  installed pg_catalog.text;
  installer pg_catalog.name;
BEGIN
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  -- Several instances of an application may migrate at once.
  PERFORM pg_advisory_xact_lock(hashtextextended('fence install', 0));

  -- Above READ COMMITTED the snapshot is older than the lock, so the version is read from the
  -- catalog cache.
  SELECT p.oid, pg_get_userbyid(p.proowner) INTO version_function, installer FROM pg_proc AS p
  WHERE p.pronamespace = to_regnamespace('fence') AND p.proname = 'fence_version';
  IF NOT FOUND AND has_schema_privilege(to_regnamespace('fence'), 'USAGE') THEN
    version_function := to_regprocedure('fence.fence_version()');
  END IF;
  installed :=
    substring(pg_get_functiondef(version_function) FROM 'SELECT ''([0-9]+[.][0-9]+[.][0-9]+)''');
  IF EXISTS (SELECT FROM pg_extension WHERE extname = 'fence') THEN
    RAISE 'configuration: cannot install the SQL edition because this database has the extension'
          ' fence'
        USING ERRCODE = 'ZF012',
      HINT = 'keep using the extension, which has everything that the SQL edition has';
  ELSIF string_to_array(installed, '.')::integer[] >= string_to_array('0.11.0', '.')::integer[]
  THEN
    RAISE NOTICE 'the SQL edition of Fence % is already installed', installed;
    IF installed <> '0.11.0' OR NOT pg_has_role(installer, 'MEMBER') THEN
      PERFORM set_config('search_path', callers_path, true);
      RETURN;
    END IF;
  ELSIF installed IS NOT NULL THEN
    IF NOT pg_has_role(installer, 'MEMBER') THEN
      RAISE 'permission denied to upgrade the SQL edition of Fence'
        USING ERRCODE = '42501', HINT = format('connect as role %I, which installed it', installer);
    END IF;
  ELSIF EXISTS (SELECT FROM pg_namespace WHERE nspname IN ('fence', 'fence_internal')) THEN
    -- Their owner could replace Fence's functions.
    RAISE 'configuration: cannot install Fence because schema fence or fence_internal already'
          ' exists'
        USING ERRCODE = 'ZF012',
      HINT = 'if a tool created them empty, as Rails'' schema.rb does, run'
        ' DROP SCHEMA IF EXISTS fence, fence_internal and try again; otherwise rename them';
  ELSIF getdatabaseencoding() <> 'UTF8' THEN
    RAISE 'configuration: Fence requires encoding UTF8, but this database has encoding %',
      getdatabaseencoding() USING ERRCODE = 'ZF012',
      HINT = 'create a database with CREATE DATABASE ... ENCODING ''UTF8'' TEMPLATE template0';
  ELSIF current_setting('server_version_num')::integer < 150000 THEN
    RAISE 'configuration: Fence requires PostgreSQL 15 or later'
      USING ERRCODE = 'ZF012', HINT = 'upgrade the server';
  ELSIF NOT has_database_privilege(current_database(), 'CREATE') THEN
    RAISE 'permission denied to install Fence in this database' USING ERRCODE = '42501',
      HINT = 'connect as the owner of the database, or as a role with CREATE on it';
  END IF;

  -- Only if necessary, because a SECURITY DEFINER function cannot set the role.
  IF installer <> current_user THEN
    PERFORM set_config('role', installer, true);
  END IF;

  IF installed IS DISTINCT FROM '0.11.0' THEN
-- Brings the database from the version "installed", which is NULL in a new one, to this one. It
-- runs as the installer, who then owns the new objects too.
IF installed <> ALL ('{0.2.0,0.3.0,0.4.0,0.5.0,0.6.0,0.7.0,0.8.0,0.9.0,0.10.0}') THEN
  RAISE 'configuration: this script of Fence 0.11.0 does not know version % of the SQL edition',
    installed USING ERRCODE = 'ZF012',
    HINT = 'use the script of that version or of a later one';
END IF;
-- Replacing a view waits for its readers, such as pg_dump, and all new readers wait behind that. So
-- this block, which end-upgrade.sql ends, has a lock timeout. It is above the default
-- deadlock_timeout, after which autovacuum gives way.
DECLARE
  earlier_timeout pg_catalog.text := current_setting('lock_timeout');
  upgrade_timeout pg_catalog.text := coalesce(nullif(earlier_timeout, '0'), '2s');
BEGIN
PERFORM set_config('lock_timeout', upgrade_timeout, true);
DECLARE
  -- Functions and comments are always replaced. Replacing anything else would wait for its users,
  -- so each other definition runs only if this is below the release in which it last changed.
  old_version integer[] := string_to_array(coalesce(installed, '0'), '.');
  pinned boolean;
BEGIN

-- Notes Fence's objects and their row versions, so that the rest of a script can tell which it has
-- created or replaced, and leaves the others with the privileges and settings that users gave them.
-- A row's xmin would not tell, because several steps of an upgrade run in one transaction.
DO $$
BEGIN
  IF to_regclass('fence_internal.access') IS NOT NULL THEN
    -- As fence_grant_writer does; writers do not wait.
    LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  END IF;
  PERFORM set_config('fence_script.earlier',
    coalesce(jsonb_object_agg(format('%s/%s', o.tableoid, o.oid), o.ctid), '{}')::text, true)
  FROM (SELECT tableoid, oid, ctid, pronamespace FROM pg_proc
    UNION ALL SELECT tableoid, oid, ctid, relnamespace FROM pg_class
    UNION ALL SELECT tableoid, oid, ctid, typnamespace FROM pg_type WHERE typtype = 'd'
    UNION ALL SELECT tableoid, oid, ctid, oid FROM pg_namespace) AS o(tableoid, oid, ctid, schema)
  WHERE o.schema IN (to_regnamespace('fence'), to_regnamespace('fence_internal'));
END $$;
pinned := installed IS NOT NULL AND NOT EXISTS (
  SELECT FROM pg_proc AS p WHERE p.pronamespace = to_regnamespace('fence_internal')
    AND NOT EXISTS (SELECT FROM unnest(p.proconfig) AS c WHERE c LIKE 'search_path=%'));

-- Changes to the tables of earlier releases, which the definitions rely on.
IF old_version = '{0,2,0}' THEN
  ALTER TABLE fence_internal.protected ADD COLUMN subscriber text NOT NULL DEFAULT 'refuse',
    ADD COLUMN name text, ADD COLUMN columns text[],
    ADD COLUMN inserts text NOT NULL DEFAULT 'owner',
    ADD COLUMN mode text NOT NULL DEFAULT 'refuse';
END IF;

-- The epoch is part of the key of all that an owner writes before its commit, so a successor
-- never waits for a paused predecessor's rows.

IF old_version < '{0,2,0}' THEN
CREATE SCHEMA fence;
END IF;
COMMENT ON SCHEMA fence IS 'Public functions and views of Fence (SQL edition). Most of their'
' comments describe the extension; docs/operations/managed.md lists the differences.';
IF old_version < '{0,2,0}' THEN
CREATE SCHEMA fence_internal;
END IF;
COMMENT ON SCHEMA fence_internal IS 'Internal tables and functions of Fence, not for direct use';

IF old_version < '{0,2,0}' THEN
-- Who calls, about which key. The collation keeps a caller's own out of every comparison.
CREATE TYPE fence_internal.claimant AS (ns text COLLATE "C", key text COLLATE "C", epoch bigint,
  writer bytea);

-- Only the commit of a trim changes it without the key's exclusive lock.
CREATE TABLE fence_internal.record(
  namespace text COLLATE "C",
  key text COLLATE "C",
  epoch bigint NOT NULL,
  writer bytea,            -- its hash; NULL after a release
  deleted_at timestamptz,
  tail bigint NOT NULL,    -- the last idx at the claim, or -1
  trimmed bigint NOT NULL, -- the highest trimmed idx, or -1
  buried bigint NOT NULL,  -- content up to this epoch was deleted, even if a locked row is left
  site bigint NOT NULL,    -- fence_internal.site() at the claim
  -- What the claim has worked out for the owner's calls, which could not afford to.
  spelled bytea NOT NULL,   -- the hash of the writer's text
  grantee oid,              -- a role whose members may write the key
  holder bigint NOT NULL,   -- the owner's holder lock
  PRIMARY KEY (namespace, key)
) WITH (fillfactor = 70);
CREATE INDEX record_deleted ON fence_internal.record(namespace, deleted_at)
WHERE deleted_at IS NOT NULL;

CREATE TABLE fence_internal.entry(idx bigint, epoch bigint, namespace text COLLATE "C",
  key text COLLATE "C", payload bytea NOT NULL,
  -- Only if the entry stands in for an assertion; see check_entry.
  xact_start timestamptz,
  writer bytea, PRIMARY KEY (namespace, key, idx, epoch));
ALTER TABLE fence_internal.entry ALTER COLUMN payload SET STORAGE EXTERNAL;

-- The row of the highest epoch counts. NULL hides an earlier value whose row was locked.
CREATE TABLE fence_internal.value(namespace text COLLATE "C", key text COLLATE "C",
  name text COLLATE "C", epoch bigint, value bytea, PRIMARY KEY (namespace, key, name, epoch));

-- Valid while the record has an owner at this epoch.
CREATE TABLE fence_internal.lease(
  namespace text COLLATE "C", key text COLLATE "C", epoch bigint NOT NULL,
  renewed_at timestamptz NOT NULL, length_ms bigint NOT NULL,
  PRIMARY KEY (namespace, key)) WITH (fillfactor = 70);
END IF;
IF old_version < '{0,6,0}' THEN
-- A backward scan returns merged entries oldest first; see fence_candidates. No call waits for
-- this statement's lock.
ALTER INDEX fence_internal.lease_pkey SET (deduplicate_items = off);
END IF;

IF old_version < '{0,3,0}' THEN
-- The latest acquire, campaign, release or depose of each key. Valid while the record has this
-- epoch.
CREATE TABLE fence_internal.handover(
  namespace text COLLATE "C", key text COLLATE "C", epoch bigint NOT NULL,
  at timestamptz NOT NULL, released boolean NOT NULL, label text,
  PRIMARY KEY (namespace, key)) WITH (fillfactor = 70);

-- The places of waiting campaigns. The writer is not unique, so that no insert waits for another
-- session.
CREATE UNLOGGED TABLE fence_internal.campaign(
  namespace text COLLATE "C", key text COLLATE "C", since timestamptz, writer bytea,
  seen timestamptz NOT NULL,  -- when a poll last wrote it
  label text,
  PRIMARY KEY (namespace, key, since, writer)) WITH (fillfactor = 50, vacuum_truncate = false);
END IF;

IF old_version < '{0,2,0}' THEN
-- The keys that open transactions use. Each row is deleted by the commit that checks it, so none is
-- ever visible to another transaction, and a crash may empty the table.
CREATE UNLOGGED TABLE fence_internal.assertion(
  xact xid8 DEFAULT pg_current_xact_id(),
  namespace text COLLATE "C",
  key text COLLATE "C",
  epoch bigint NOT NULL,
  writer bytea NOT NULL,
  claimed boolean NOT NULL DEFAULT false,   -- the transaction has the key's exclusive lock
  released boolean NOT NULL DEFAULT false,  -- a release, a renewal and a trim are stored at commit
  lease_ms bigint NOT NULL DEFAULT 0,
  trimmed bigint NOT NULL DEFAULT -1,
  deferred_at timestamptz,
  PRIMARY KEY (xact, namespace, key)
) WITH (vacuum_truncate = false);

CREATE TABLE fence_internal.namespace(namespace text COLLATE "C" PRIMARY KEY,
  floor bigint NOT NULL);
CREATE TABLE fence_internal.setting(name text COLLATE "C" PRIMARY KEY, value bigint NOT NULL);

-- The triggers do the protecting. This list lets fence_doctor notice that they are gone.
CREATE TABLE fence_internal.protected(relation regclass PRIMARY KEY,
  namespace text COLLATE "C" NOT NULL, key_columns text[] NOT NULL, key text COLLATE "C",
  subscriber text NOT NULL DEFAULT 'refuse',
  -- qualified, as it was at fence_protect.
  name text,
  columns text[], inserts text NOT NULL DEFAULT 'owner', mode text NOT NULL DEFAULT 'refuse');
END IF;

IF old_version < '{0,3,0}' THEN
-- When a table was last written in mode warn. Its latest row counts.
CREATE TABLE fence_internal.warned(relation regclass NOT NULL, at timestamptz NOT NULL,
  PRIMARY KEY (relation, at)) WITH (vacuum_truncate = false);

-- The calls of fence_override. No trigger removes a row at commit, because SET CONSTRAINTS could
-- fire it early. A dump may bring the row to a cluster that repeats the transaction id, but not its
-- start.
CREATE UNLOGGED TABLE fence_internal.override(xact xid8, began timestamptz, relation regclass,
  PRIMARY KEY (xact, began, relation)) WITH (vacuum_truncate = false);
END IF;

IF old_version < '{0,2,0}' THEN
-- A NULL namespace means all of them. The id is only for replication tools, and an upgraded
-- database may lack it: see add_primary_keys.
CREATE TABLE fence_internal.access(role regrole NOT NULL, namespace text COLLATE "C",
  may_write boolean NOT NULL, id uuid NOT NULL DEFAULT gen_random_uuid() PRIMARY KEY);
CREATE INDEX access_namespace ON fence_internal.access(coalesce(namespace, ''));
END IF;

-- A trim that this transaction has not yet committed. A view cannot read an unlogged table on a
-- standby.
-- [PUBLIC may execute] It reads only this transaction's assertions.
CREATE OR REPLACE FUNCTION fence_internal.pending_trim(ns text, key text)
RETURNS bigint STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT a.trimmed FROM fence_internal.assertion AS a
    WHERE (a.xact, a.namespace, a.key)
      = (pg_current_xact_id_if_assigned(), ns COLLATE "C", pending_trim.key COLLATE "C"));
END $$;

IF old_version < '{0,2,0}' THEN
-- Each record with the range of its log. A trim or delete skips the rows that a paused predecessor
-- has locked, so an entry exists only if its epoch is above buried and its idx above trimmed.
CREATE OR REPLACE VIEW fence_internal.log AS
SELECT r.namespace, r.key, r.epoch, r.writer, r.deleted_at, r.buried, t.trimmed,
  coalesce((
      SELECT max(e.idx) FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (r.namespace, r.key) AND e.epoch > r.buried
        AND e.idx > t.trimmed),
    t.trimmed) AS last
FROM fence_internal.record AS r,
  LATERAL (SELECT greatest(r.trimmed,
      CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL
        THEN fence_internal.pending_trim(r.namespace, r.key) END)
    OFFSET 0) AS t(trimmed);

-- It has the record's namespace, so that a view checks the grant once for a key and not for each
-- entry.
CREATE OR REPLACE VIEW fence_internal.log_entry AS
SELECT l.namespace, e.key, e.idx, e.epoch, e.payload FROM fence_internal.log AS l
JOIN fence_internal.entry AS e
  ON (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried AND e.idx > l.trimmed;
END IF;

IF old_version < '{0,4,0}' THEN
-- Only a superuser can give a custom parameter a lasting value, so the settings are in a table.
CREATE OR REPLACE VIEW fence_internal.setting_value AS
SELECT d.name,
  coalesce((SELECT s.value FROM fence_internal.setting AS s WHERE s.name = d.name),
    d.fallback) AS value,
  d.lowest, d.highest
FROM (VALUES ('evict_after', 1000, 100, 3600000), ('commit_wait', 10000, 10, 3600000),
  ('failover_wait', 60000, 0, 86400000), ('history_rows', 16, 0, 1000)) AS d(
  name, fallback, lowest, highest);
END IF;
-- It is VOLATILE so that its snapshot follows its table lock; see reads.sql.
CREATE OR REPLACE FUNCTION fence_internal.setting_ms(name text) RETURNS bigint LANGUAGE plpgsql AS
  $$
BEGIN
  RETURN (SELECT s.value FROM fence_internal.setting_value AS s WHERE s.name = setting_ms.name);
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.ms_since(moment timestamptz) RETURNS bigint LANGUAGE sql
RETURN floor(date_part('epoch', clock_timestamp() - moment) * 1000);
-- Names in a message must not forge a line of the server's log. core/base/escape.h does the same.
-- The SQL edition includes this file, and the mark is for it.

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.escaped(message text) RETURNS text IMMUTABLE STRICT
  LANGUAGE sql
RETURN (SELECT coalesce(string_agg(
      CASE
          WHEN c.letter ~
              E'[\\u0001-\\u001f\\u007f-\\u009f\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069]'
            THEN E'\\u' || lpad(to_hex(ascii(c.letter)), 4, '0')
          ELSE c.letter END,
        ''
      ORDER BY c.place),
    '')
  FROM string_to_table(message COLLATE "C", NULL) WITH ORDINALITY AS c(letter, place));
COMMENT ON FUNCTION fence_internal.escaped(text) IS
'Returns a text for a message, with control characters and marks of direction written as JSON'
' escapes';
-- Errors and arguments. The build replaces an at sign and a name with the limit or Reason of that
-- name in the C++ sources. A Reason becomes {SQLSTATE, message, hint}, and its placeholders the
-- arguments of format below.
--
-- What fence_key, fence_shard and fence_fingerprint call is STABLE, because a VOLATILE function can
-- fail in a parallel query.

-- A user's text in a message, without what could forge a line of the log. The detail has all of it.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.plain(name text, most_bytes integer)
RETURNS text STABLE LANGUAGE plpgsql AS $$
DECLARE
  shown pg_catalog.text COLLATE pg_catalog."C" := left(name, most_bytes);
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
CREATE OR REPLACE FUNCTION fence_internal.refuse(reason text[], ns text DEFAULT NULL,
  key text DEFAULT NULL,
  facts jsonb DEFAULT '{}')
RETURNS void STABLE LANGUAGE plpgsql AS $$
DECLARE
  words pg_catalog.text[] := ARRAY[
    coalesce('key "' || fence_internal.plain(ns, 64) || '/'
    || fence_internal.plain(key, 64) || '"',
    'the key'),
    coalesce('namespace "' || fence_internal.plain(ns, 64) || '"', 'the namespace'),
    facts->>'asserted_epoch', facts->>'stored_epoch', facts->>'stored_writer', facts->>'n',
    fence_internal.plain(facts->>'f', 512),
    '; a writer that owns no key needs fence_protect_columns, fence_depose or fence_override'];
  detail pg_catalog.text COLLATE pg_catalog."C" := json_build_object('code', reason[1],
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
CREATE OR REPLACE FUNCTION fence_internal.require(ok boolean, reason text[], ns text DEFAULT NULL,
  key text DEFAULT NULL, n bigint DEFAULT NULL)
RETURNS void STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF ok IS NOT TRUE THEN
    PERFORM fence_internal.refuse(reason, ns, key, jsonb_build_object('n', n));
  END IF;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.name_fault(name text, longest integer)
RETURNS text STABLE LANGUAGE sql
RETURN CASE
  WHEN name IS NULL THEN 'is NULL'
  WHEN octet_length(name) = 0 THEN 'is empty'
  WHEN octet_length(name) > longest THEN format('is longer than %s bytes', longest) END;

-- Returns the name if it has 1 to longest bytes.
-- [PUBLIC may execute]
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.checked(name text, longest integer, reason text[],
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
CREATE OR REPLACE FUNCTION fence_internal.fits(list jsonb,
  most integer) RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN CASE jsonb_typeof(list) WHEN 'array' THEN jsonb_array_length(list) <= most END;

-- Checks a JSON array whose elements have these faults, or NULL where they have none.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.check_list(list jsonb, name text, most integer,
  faults text[],
  reason text[], ns text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  fault pg_catalog.text := CASE
    WHEN jsonb_typeof(list) IS DISTINCT FROM 'array' THEN name || ' is not a JSON array'
    WHEN jsonb_array_length(list) > most
      THEN format('%s has %s elements, but the limit is %s', name, jsonb_array_length(list), most)
    WHEN EXISTS (SELECT FROM jsonb_path_query(list, 'strict $.**{2000}') AS v
        WHERE jsonb_typeof(v) IN ('array', 'object'))
      THEN name || ' is nested more than 2000 levels deep'
    ELSE (SELECT format('element %s of %s %s', f.place, name, f.words)
      FROM unnest(faults) WITH ORDINALITY AS f(words, place) WHERE f.words IS NOT NULL
      ORDER BY f.place LIMIT 1) END;
BEGIN
  IF fault IS NOT NULL THEN
    PERFORM fence_internal.refuse(reason, ns, NULL, jsonb_build_object('f', fault));
  END IF;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.elements(list jsonb)
RETURNS TABLE(element jsonb, place bigint) IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT *
  FROM jsonb_array_elements(CASE jsonb_typeof(list) WHEN 'array' THEN list END) WITH ORDINALITY;
END;

-- A key, known by its limit, may also be an integer.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.string_fault(element jsonb, longest integer)
RETURNS text LANGUAGE sql
RETURN CASE
  WHEN jsonb_typeof(element) = 'string' THEN fence_internal.name_fault(element #>> '{}', longest)
  WHEN longest <> 1024 THEN 'is not a string'
  WHEN (CASE jsonb_typeof(element) WHEN 'number'
      THEN element::numeric = trunc(element::numeric)
        AND element::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 END) IS NOT TRUE
    THEN 'is not a string or a 64-bit integer' END;

-- NULL unless the writer is a UUID. The cast alone would raise an error that quotes the secret.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.writer_hash(writer text) RETURNS bytea LANGUAGE plpgsql
  AS $$
BEGIN
  RETURN substr(sha256(uuid_send(writer::uuid)), 1, 16);
EXCEPTION WHEN invalid_text_representation THEN
  RETURN NULL;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.fingerprint(hash bytea) RETURNS text IMMUTABLE LANGUAGE
  sql
RETURN encode(substr(hash, 1, 4), 'hex');

-- It matches what the type uuid accepts, because a parallel query cannot catch an error as
-- writer_hash does.
CREATE OR REPLACE FUNCTION fence.fence_fingerprint(writer text)
RETURNS text IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(
    writer COLLATE "C" ~*
    '^(([0-9a-f]{4}-{0,1}){7}[0-9a-f]{4}|[{]([0-9a-f]{4}-{0,1}){7}[0-9a-f]{4}[}])$',
    ARRAY['ZF010', 'out_of_range: writer is not a valid UUID',
      'pass the writer that fence_acquire returned, or a random UUID generated once per process'
      ' start, as text']);
  RETURN fence_internal.fingerprint(sha256(uuid_send(writer::uuid)));
END $$;

-- A NULL epoch passes, because fence_internal.admit refuses it after the other arguments are
-- checked.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.identify(ns text, key text, epoch bigint, writer text)
RETURNS fence_internal.claimant LANGUAGE plpgsql AS $$
DECLARE
  hash pg_catalog.bytea := fence_internal.writer_hash(writer);
BEGIN
  IF epoch < 0 OR epoch >= 0 AND hash IS NULL THEN
    PERFORM fence_internal.refuse(CASE WHEN epoch < 0 THEN ARRAY['ZF010',
      'out_of_range: epoch must be an integer from 0 to 9223372036854775807',
      'pass an integer from 0 to 9223372036854775807, as a number or as decimal text'] ELSE
      ARRAY['ZF010', 'out_of_range: writer is not a valid UUID',
      'pass the writer that fence_acquire returned, or a random UUID generated once per process'
      ' start, as text'] END, ns,
      key);
  END IF;
  RETURN ROW(ns, key, epoch, hash)::fence_internal.claimant;
END $$;

-- The first arguments of most calls.
CREATE OR REPLACE FUNCTION fence_internal.arguments(ns text, key text, epoch bigint DEFAULT NULL,
  writer text DEFAULT NULL)
RETURNS fence_internal.claimant LANGUAGE sql
RETURN fence_internal.identify(fence_internal.checked(ns, 255, ARRAY['ZF010',
  'out_of_range: namespace %7$s', 'pass UTF-8 text of 1 to 255 bytes without NUL']),
  fence_internal.checked(key, 1024, ARRAY['ZF010', 'out_of_range: key %7$s',
    'pass UTF-8 text of 1 to 1024 bytes without NUL'], ns), epoch, writer);

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.lacks(feature text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.refuse(
    ARRAY['ZF012', 'configuration: %7$s is not in the SQL edition and requires the extension fence',
    'use a server that has the extension; fence_capabilities() lists what this edition lacks'],
    facts => jsonb_build_object('f', feature));
END $$;
-- Whose privileges count. Inside a SECURITY DEFINER function current_user is the installer, so a
-- call checks the session's role. In a security-restricted operation the code that calls may belong
-- to any role, so there the session's role lends nothing, and only reads are allowed.

-- ANALYZE, VACUUM, REINDEX, CLUSTER and REFRESH MATERIALIZED VIEW run an object's functions as its
-- owner, but in the session of whoever maintains it. That session's role must lend them nothing.
-- The server calls this a security-restricted operation, and shows it to SQL only by refusing a few
-- statements. Of those, UNLISTEN has the least effect. The SQL edition includes this file, and the
-- mark is for it.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_restricted() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  UNLISTEN fence_is_restricted;
  -- Without a rollback, a session that has ever listened could not prepare its transaction.
  RAISE no_data_found;
EXCEPTION
  WHEN no_data_found THEN
    RETURN false;
  WHEN insufficient_privilege THEN
    RETURN true;
END $$;
COMMENT ON FUNCTION fence_internal.is_restricted() IS
'Returns whether this is a security-restricted operation, such as ANALYZE or REFRESH';

-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_unrestricted() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_restricted() THEN
    RAISE insufficient_privilege
      USING MESSAGE = 'permission denied to use Fence within a security-restricted operation',
      HINT = 'during ANALYZE, VACUUM, REINDEX, CLUSTER or REFRESH, a function can only read the'
        ' namespaces that both its object''s owner and the session''s role may read';
  END IF;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.caller() RETURNS name STABLE LANGUAGE sql
RETURN coalesce(nullif(current_setting('role'), 'none')::name, session_user);

-- The role through which the caller may read or write the namespace, or NULL.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.grantee(ns text,
  writes boolean) RETURNS oid LANGUAGE plpgsql AS $$
DECLARE
  caller pg_catalog.name := fence_internal.caller();
  granted pg_catalog.oid;
BEGIN
  SELECT a.role::oid INTO granted FROM fence_internal.access AS a
  WHERE coalesce(a.namespace, '') IN (ns COLLATE "C", '') AND a.may_write >= writes
    AND pg_has_role(caller, a.role, 'USAGE');
  IF FOUND THEN
    RETURN granted;
  END IF;
  RETURN CASE
    WHEN pg_has_role(caller, current_user, 'USAGE') THEN quote_ident(current_user)::regrole END;
END $$;

-- purpose is 'read', 'check', 'write' (of a key's content) or 'own' (any other change).
--
-- An owner's calls skip this if the session has the role in the key's record. They leave a deferred
-- trigger, which the server refuses in a security-restricted operation.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.admit(me fence_internal.claimant, purpose text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  writes boolean := purpose IN ('write', 'own');
BEGIN
  IF writes AND current_setting('transaction_read_only')::boolean
    OR purpose = 'check' AND pg_is_in_recovery()
  THEN
    RAISE read_only_sql_transaction
      USING MESSAGE = 'cannot use ownership in a read-only transaction or on a standby';
  ELSIF fence_internal.is_restricted() THEN
    PERFORM fence_internal.check_unrestricted();
  ELSIF fence_internal.grantee(me.ns, writes) IS NULL THEN
    RAISE insufficient_privilege
        USING MESSAGE = format('permission denied for namespace "%s"',
            fence_internal.plain(me.ns, 64)),
      HINT = format('ask the installer to call %sfence_grant_writer for the role of this session',
          CASE WHEN NOT writes THEN 'fence_grant_reader or ' END);
  ELSIF me.epoch IS NULL AND purpose <> 'read' THEN
    PERFORM fence_internal.refuse(
      CASE
        WHEN purpose = 'write'
          THEN CASE WHEN me.writer IS NULL THEN ARRAY['ZF010',
            'out_of_range: epoch is NULL and writer is not a valid UUID',
            'pass the epoch and writer of your claim, or set the namespace to mode unfenced or'
            ' optional to write without them'] ELSE ARRAY['ZF012',
            'configuration: epoch is NULL, but %2$s is in mode required',
            'pass the epoch of your claim, or set the namespace to mode unfenced or optional to'
            ' write without one'] END
        WHEN me.writer IS NULL THEN ARRAY['ZF010', 'out_of_range: writer is not a valid UUID',
          'pass the writer that fence_acquire returned, or a random UUID generated once per'
          ' process start, as text']
        ELSE ARRAY['ZF012',
          'configuration: epoch is NULL, but this function requires one in every namespace mode',
          'pass the epoch of your claim'] END,
      me.ns, me.key);
  END IF;
END $$;

IF old_version < '{0,5,0}' THEN
-- Where the calling code's own role matters, the released function runs with its caller's
-- privileges, and passes current_user to a SECURITY DEFINER body as this domain. The server checks
-- a value only when it is made, so a stored one would stay valid. No other role therefore has USAGE
-- on the domain, and the name only ever narrows what the session's role may do.
CREATE DOMAIN fence_internal.invoker AS name CHECK (VALUE = current_user);
END IF;

-- PUBLIC may execute such a body, so it first checks what the server does for the released
-- function. The domain admits NULL, for which this is false.
CREATE OR REPLACE FUNCTION fence_internal.may_call(invoker name, released regprocedure)
RETURNS boolean STABLE LANGUAGE sql
RETURN (has_function_privilege(invoker, released::oid, 'EXECUTE')
  AND has_schema_privilege(invoker, 'fence'::regnamespace::oid, 'USAGE')) IS TRUE;

CREATE OR REPLACE FUNCTION fence_internal.refuse_call(released regprocedure)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  RAISE insufficient_privilege
    USING MESSAGE = format('permission denied for function %s', released),
    HINT = 'the current role needs EXECUTE on that function and USAGE on schema fence';
END $$;

-- The planner inlines this one, so a call that is allowed enters no function.
CREATE OR REPLACE FUNCTION fence_internal.require_call(invoker name, released regprocedure)
RETURNS void LANGUAGE sql
RETURN CASE WHEN NOT fence_internal.may_call(invoker, released)
  THEN fence_internal.refuse_call(released) END;

-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_reader(reader name, ns text)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM FROM fence_internal.access AS a
  WHERE coalesce(a.namespace, '') IN (ns COLLATE "C", '') AND pg_has_role(reader, a.role, 'USAGE');
  RETURN FOUND OR pg_has_role(reader, current_user, 'USAGE');
END $$;

-- What both roles may read is allowed everywhere. Otherwise admit decides, by the session's role.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.admit_reader(invoker name, ns text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF NOT (fence_internal.is_reader(invoker, ns) AND (invoker = fence_internal.caller()
    OR fence_internal.is_reader(fence_internal.caller(), ns)))
  THEN
    PERFORM fence_internal.admit(ROW(ns, NULL, NULL, NULL), 'read');
  END IF;
END $$;

-- Raises 42501 if the role may read no namespace, because a monitor would take an empty view for
-- good news. Otherwise it returns false.
-- [PUBLIC may execute] It tells a role only about itself.
CREATE OR REPLACE FUNCTION fence_internal.refuse_stranger(reader fence_internal.invoker)
RETURNS boolean STABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF has_table_privilege(reader, 'fence_internal.record'::regclass, 'SELECT') IS NOT TRUE
    AND NOT EXISTS (SELECT FROM fence_internal.access WHERE pg_has_role(reader, role, 'USAGE'))
  THEN
    RAISE insufficient_privilege
      USING MESSAGE = format('permission denied for Fence''s views: role "%s" may read no'
          ' namespace', fence_internal.plain(reader, 64)),
      HINT = 'ask the installer to call fence_grant_reader or fence_grant_writer';
  END IF;
  RETURN false;
END $$;

IF old_version < '{0,11,0}' THEN
-- The namespaces that current_user may read, with '' for all, as in the index of the grants.
--
-- The last branch has no row. A search for '' leaves it out, so a view reaches it only when it is
-- about to hide a row, and a tenant's query for its own rows does not read all the grants.
CREATE OR REPLACE VIEW fence_internal.readable AS
SELECT coalesce(a.namespace, '') AS namespace FROM fence_internal.access AS a
WHERE pg_has_role(a.role, 'USAGE')
UNION ALL SELECT '' WHERE has_table_privilege('fence_internal.record'::regclass, 'SELECT')
UNION ALL SELECT '-' WHERE (SELECT fence_internal.refuse_stranger(current_user));
END IF;
-- Restores and promotions. A claim is valid only at the site where it was made, which is a database
-- and a WAL timeline. What the server refuses to tell counts as 0, and fence_doctor reports it.
--
-- These functions are declared IMMUTABLE so that the planner evaluates them once, instead of
-- reading the control file for each write. That is sound because a primary's backend never sees
-- them change.

CREATE OR REPLACE FUNCTION fence_internal.system_identifier() RETURNS bigint IMMUTABLE LANGUAGE
  plpgsql AS $$
BEGIN
  RETURN (pg_control_system()).system_identifier;
EXCEPTION WHEN OTHERS THEN
  RETURN 0;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.current_timeline() RETURNS bigint IMMUTABLE LANGUAGE
  plpgsql AS $$
DECLARE
  aurora pg_catalog.regprocedure;
  instance pg_catalog.text;
BEGIN
  IF pg_is_in_recovery() THEN  -- a plan made now could outlive a promotion
    RAISE read_only_sql_transaction USING MESSAGE = 'cannot use ownership on a standby';
  END IF;
  BEGIN
    -- Aurora refuses the WAL functions. After a failover or a restore, another instance writes.
    aurora := to_regprocedure('aurora_db_instance_identifier()');
    IF aurora IS NOT NULL THEN
      EXECUTE 'SELECT ' || aurora INTO instance;
      RETURN hashtextextended(instance, 0) & 9223372036854775807;
    END IF;
    RETURN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
  EXCEPTION WHEN OTHERS THEN
    RETURN 0;
  END;
END $$;

IF old_version < '{0,3,0}' THEN
-- On Neon a branch or a restore changes only this parameter. Claims of 0.2.0 were made without it,
-- so the branch on which that version was upgraded counts as none.
CREATE SEQUENCE fence_internal.upgraded_branch MINVALUE -9223372036854775808;
END IF;
CREATE OR REPLACE FUNCTION fence_internal.current_branch() RETURNS bigint STABLE LANGUAGE sql
RETURN hashtextextended(nullif(current_setting('neon.timeline_id', true), ''), 0);

CREATE OR REPLACE FUNCTION fence_internal.current_home() RETURNS bigint IMMUTABLE LANGUAGE plpgsql
  AS $$
BEGIN
  RETURN hashtextextended(concat_ws('/', fence_internal.system_identifier(),
      'fence_internal.record'::regclass::oid,
      (SELECT d.oid FROM pg_database AS d WHERE d.datname = current_database()),
      nullif(fence_internal.current_branch(),
        pg_sequence_last_value('fence_internal.upgraded_branch'))),
    0);
END $$;

CREATE OR REPLACE FUNCTION fence_internal.site() RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN fence_internal.current_home() # fence_internal.current_timeline();

-- For views. NULL on a standby.
-- [PUBLIC may execute] It returns only a hash.
CREATE OR REPLACE FUNCTION fence_internal.site_of_primary()
RETURNS bigint STABLE SECURITY DEFINER SET enable_seqscan = off LANGUAGE plpgsql AS $$
BEGIN
  IF pg_is_in_recovery() THEN  -- not in one expression with site(), which the planner evaluates
    RETURN NULL;
  END IF;
  RETURN fence_internal.site();
END $$;

IF old_version < '{0,2,0}' THEN
-- The database that may write. A schema-only copy has no row, and a data-only restore adds to those
-- it finds.
CREATE TABLE fence_internal.lineage(generation bigint, home bigint, PRIMARY KEY (generation, home));
CREATE OR REPLACE VIEW fence_internal.not_adopted AS
SELECT FROM fence_internal.lineage AS l
WHERE l.generation = (SELECT max(generation) FROM fence_internal.lineage)
  AND l.home <> fence_internal.current_home()
LIMIT 1;

-- The last timeline seen, and the Unix time in microseconds of that promotion or of an adoption.
-- They are sequences because the first caller to notice is usually refused, and rolls back.
-- term_began is also the floor of epochs, so it only rises, and a wrong clock leaves it in the
-- future.
CREATE SEQUENCE fence_internal.timeline MINVALUE 0;
CREATE SEQUENCE fence_internal.term_began MINVALUE 0;
CREATE SEQUENCE fence_internal.wait_began MINVALUE 0;  -- the same, until fence_lineage_accept
END IF;

-- The earliest time at which this server is known to have been promoted. Its start, and whatever it
-- replayed as a standby, can be long before that.
CREATE OR REPLACE FUNCTION fence_internal.promoted_by() RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
  earliest pg_catalog.timestamptz := clock_timestamp();
BEGIN
  BEGIN
    -- The control file has the time rounded down to a second.
    earliest := least(earliest, (
        SELECT c.checkpoint_time + interval '1 s' FROM pg_control_checkpoint() AS c
        WHERE c.timeline_id = fence_internal.current_timeline()));
  EXCEPTION WHEN OTHERS THEN  -- the provider refuses it
  END;
  -- A standby has no launcher. Only a member of pg_read_all_stats sees when it started.
  RETURN least(earliest, (
      SELECT min(a.backend_start) FROM pg_stat_activity AS a
      WHERE a.backend_type = 'autovacuum launcher'));
EXCEPTION WHEN OTHERS THEN
  RETURN earliest;
END $$;

-- Restarts the leases and the wait as of that time. Several first callers can be here at once.
CREATE OR REPLACE FUNCTION fence_internal.begin_term(began timestamptz) RETURNS void LANGUAGE
  plpgsql AS $$
DECLARE
  began_us bigint := extract(epoch FROM began) * 1000000;
  last_us bigint := coalesce(pg_sequence_last_value('fence_internal.term_began'), 0);
  now_us bigint := extract(epoch FROM clock_timestamp()) * 1000000;
  -- The step leaves room for the epochs of the last term, as in core/state/term.cc.
  floor_us bigint := CASE
    WHEN began_us >= last_us THEN began_us
    WHEN now_us >= last_us THEN now_us
    ELSE last_us + 1000000000 END;
BEGIN
  -- What not_in_future has noted is from an earlier term. A floor in the future stands for began.
  PERFORM setval('fence_internal.future_time', 0),
    setval('fence_internal.term_began', floor_us),
    setval('fence_internal.wait_began', began_us),
    fence_internal.not_in_future(to_timestamp(floor_us / 1e6), 0),
    setval('fence_internal.future_time_seen', began_us),
    setval('fence_internal.timeline', fence_internal.current_timeline());
END $$;

CREATE OR REPLACE FUNCTION fence_internal.begin_term() RETURNS void LANGUAGE sql AS $$
  SELECT fence_internal.begin_term(clock_timestamp())
$$;

-- Why nothing may be written in this database before an adoption, or NULL.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.judge_home() RETURNS text[] LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN fence_internal.mirrored_subscription() IS NOT NULL THEN ARRAY['ZF007',
    'lineage_changed: Fence refuses writes because this database is a subscriber and has not been'
    ' adopted',
    'stop the publisher''s writers, wait until the subscription has caught up, then run SELECT'
    ' fence.fence_adopt()']
    WHEN EXISTS (SELECT FROM fence_internal.not_adopted) THEN ARRAY['ZF007',
      'lineage_changed: Fence refuses writes because this database was restored, copied or'
      ' upgraded and has not been adopted',
      'run SELECT fence.fence_adopt() if this database replaces the original'] END;
END $$;

-- Precedes a change of ownership. A key that was claimed at this site has passed it.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_home(ns text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  reason pg_catalog.text[] := fence_internal.judge_home();
BEGIN
  IF reason IS NOT NULL THEN
    PERFORM fence_internal.refuse(reason, ns);
  ELSIF current_setting('transaction_read_only')::boolean THEN
    RETURN;
  ELSIF NOT EXISTS (SELECT FROM fence_internal.lineage) THEN
    PERFORM fence_internal.refuse(
      ARRAY['ZF012', 'configuration: this schema-only copy of Fence has not been completed',
      'run SELECT fence.fence_install() as the installer'],
      ns);
  ELSIF pg_sequence_last_value('fence_internal.timeline')
    IS DISTINCT FROM fence_internal.current_timeline()
  THEN
    PERFORM fence_internal.begin_term(fence_internal.promoted_by());
  END IF;
END $$;

-- Begins a generation if this database is a copy or is declared to be one, and returns the latest.
CREATE OR REPLACE FUNCTION fence_internal.adopt(declared boolean) RETURNS bigint LANGUAGE plpgsql
  AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();
  -- first, because a worker that copies a table has a lock on lineage.
  PERFORM fence_internal.check_subscription_complete();
  LOCK fence_internal.lineage IN EXCLUSIVE MODE;
  IF declared OR fence_internal.judge_home() IS NOT NULL THEN
    PERFORM fence_internal.begin_term(),
      fence_internal.end_mirroring(),
      fence_internal.flush_at_commit();
    INSERT INTO fence_internal.lineage
    SELECT coalesce(max(l.generation), 1) + 1, fence_internal.current_home()
    FROM fence_internal.lineage AS l;
    -- A declared restore keeps its site, so each claim must lose it, including those that
    -- fence_lineage_accept would revive. The lock waits for open claims, whose records the UPDATE
    -- would not see.
    LOCK fence_internal.record IN SHARE ROW EXCLUSIVE MODE;
    UPDATE fence_internal.record AS r SET site = 0
    WHERE r.site IN (fence_internal.site(),
      fence_internal.current_home() # (fence_internal.current_timeline() - 1));
  END IF;
  RETURN (SELECT coalesce(max(l.generation), 1) FROM fence_internal.lineage AS l);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_adopt() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS
  $$
BEGIN
  RETURN fence_internal.adopt(false);
END $$;

CREATE OR REPLACE FUNCTION fence.fence_declare_restore() RETURNS bigint SECURITY DEFINER LANGUAGE
  plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_isolation(ROW(NULL, NULL, NULL, NULL), 'declare a restore');
  RETURN fence_internal.adopt(true);
END $$;

-- A timeline whose number is one less is the parent, or a sibling whose claims never got here. On
-- Aurora no record has that number, so this only ends the wait.
CREATE OR REPLACE FUNCTION fence.fence_lineage_accept() RETURNS bigint SECURITY DEFINER LANGUAGE
  plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted(), fence_internal.check_home(NULL);
  -- A member's lease keeps only what the promotion gave it, so that fence_candidates omits the
  -- member until it renews. Whoever has locked such a lease is taking its key.
  WITH revived AS (
    UPDATE fence_internal.record AS r SET site = fence_internal.site()
    WHERE r.site = fence_internal.current_home() # (fence_internal.current_timeline() - 1)
    RETURNING r.namespace, r.key, r.epoch, r.writer)
  UPDATE fence_internal.lease AS l
  SET renewed_at = least(l.renewed_at,
    clock_timestamp() - least(l.length_ms, 86400000) * interval '1 ms')
  WHERE l.ctid = ANY (ARRAY(
      SELECT one.ctid FROM revived JOIN fence_internal.lease AS one USING (namespace, key, epoch)
      WHERE revived.key ^@ 'member/' AND revived.writer IS NOT NULL
      FOR NO KEY UPDATE OF one SKIP LOCKED));
  PERFORM setval('fence_internal.wait_began', 0);
  RETURN fence.fence_adopt();
END $$;
-- Logical replication. A database that subscribes to Fence's tables mirrors its publisher, and
-- refuses calls until it is adopted. After that it refuses the publisher's rows.

-- Some providers let any session set session_replication_role, so that alone proves nothing.
CREATE OR REPLACE FUNCTION fence_internal.is_replication_worker() RETURNS boolean LANGUAGE plpgsql
  AS $$
BEGIN
  IF current_setting('session_replication_role') <> 'replica' THEN
    RETURN false;
  END IF;
  RETURN EXISTS (SELECT FROM pg_stat_subscription AS s WHERE s.pid = pg_backend_pid());
END $$;

-- The subscription that fills Fence's tables and has not been adopted, or NULL. The number also
-- names this database, because a dump brings the triggers of end_mirroring along, and another
-- cluster repeats OIDs.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.mirrored_subscription() RETURNS bigint LANGUAGE plpgsql
  AS $$
DECLARE
  id bigint;
BEGIN
  SELECT s.srsubid::bigint # fence_internal.current_home() INTO id FROM pg_subscription_rel AS s
  WHERE s.srrelid = 'fence_internal.record'::regclass;
  IF FOUND THEN
    PERFORM FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname, g.tgargs) = ('fence_internal.record'::regclass, 'refuse_replicated',
        textsend(id::text) || decode('00', 'hex'));
  END IF;
  RETURN CASE WHEN NOT FOUND THEN id END;
END $$;

-- Whether this process applies a publisher's changes, and may write the table without an assertion.
-- [PUBLIC may execute] It answers only a replication worker.
CREATE OR REPLACE FUNCTION fence_internal.may_replicate(target regclass)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF NOT fence_internal.is_replication_worker() THEN
    RETURN false;
  ELSIF EXISTS (
    SELECT FROM fence_internal.protected AS p WHERE p.relation = target AND p.subscriber = 'apply')
  THEN
    RETURN true;
  END IF;
  LOCK fence_internal.lineage IN ROW SHARE MODE;  -- an adoption waits for this transaction
  RETURN fence_internal.mirrored_subscription() IS NOT NULL;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.logged_tables() RETURNS SETOF regclass STABLE LANGUAGE
  sql AS $$
  SELECT ('fence_internal.' || name)::regclass
  FROM unnest('{record, entry, value, lease, handover, namespace, setting, protected, warned,'
    ' access, lineage, history, released}'::text[]) AS name
$$;

CREATE OR REPLACE FUNCTION fence_internal.check_subscription_complete() RETURNS void LANGUAGE
  plpgsql AS $$
BEGIN
  IF fence_internal.mirrored_subscription() IS NOT NULL THEN
    PERFORM fence_internal.refuse(ARRAY['ZF012',
      'configuration: subscription includes some of Fence''s tables, but not %7$s',
      'publish the whole schema fence_internal, then run ALTER SUBSCRIPTION ... REFRESH'
      ' PUBLICATION'], facts => jsonb_build_object('f', t::text))
    FROM fence_internal.logged_tables() AS t
    WHERE t NOT IN (SELECT s.srrelid FROM pg_subscription_rel AS s)
      -- The publisher may be older than these.
      AND t <> ALL ('{fence_internal.history, fence_internal.released}'::regclass[]);
    PERFORM fence_internal.refuse(ARRAY['ZF012',
      'configuration: subscription has not finished copying %7$s',
      'wait until pg_subscription_rel shows state r for every table'],
      facts => jsonb_build_object('f', s.srrelid::regclass::text))
    FROM pg_subscription_rel AS s WHERE s.srsubstate <> 'r';
  END IF;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.refuse_replicated()
RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_replication_worker() AND NOT fence_internal.may_replicate(TG_RELID) THEN
    PERFORM fence_internal.refuse(ARRAY['ZF005',
      'not_asserted: cannot apply replicated changes to Fence''s tables because they are in use in'
      ' this database',
      'stop the publisher''s writers and drop the subscription if you have called fence_adopt();'
      ' to replicate only your own tables, remove schema fence_internal from the publication']);
  END IF;
  RETURN NULL;
END $$;

-- Only an adopted subscriber has these triggers, because an upgrade could not add them without
-- stopping the writers.
CREATE OR REPLACE FUNCTION fence_internal.end_mirroring() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  id bigint := fence_internal.mirrored_subscription();
BEGIN
  EXECUTE coalesce((
      SELECT string_agg(format('CREATE OR REPLACE TRIGGER refuse_replicated AFTER INSERT OR UPDATE'
            ' OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION fence_internal.refuse_replicated(%L);'
            ' ALTER TABLE %1$s ENABLE REPLICA TRIGGER refuse_replicated',
          t, id),
        ';')
      FROM fence_internal.logged_tables() AS t WHERE id IS NOT NULL),
    '');
END $$;

-- A subscriber whose schema was made by the application's migrations has set-up rows of its own.
-- The publisher's replace them. In the other tables a conflict is real, and stops the worker.
CREATE OR REPLACE FUNCTION fence_internal.replace_set_up()
RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM 'PRAGMA:disable:check';  -- plpgsql_check would look for both fields in each table
  IF TG_TABLE_NAME = 'protected' THEN
    DELETE FROM fence_internal.protected AS p WHERE p.relation = NEW.relation;
  ELSIF TG_TABLE_NAME = 'setting' THEN
    DELETE FROM fence_internal.setting AS s WHERE s.name = NEW.name;
  ELSE
    DELETE FROM fence_internal.access AS a WHERE (a.role, a.namespace, a.may_write)
      IS NOT DISTINCT FROM (NEW.role, NEW.namespace, NEW.may_write);
  END IF;
  RETURN NEW;
END $$;
IF old_version < '{0,3,0}' THEN
CREATE TRIGGER replace_protected BEFORE INSERT ON fence_internal.protected FOR EACH ROW
EXECUTE FUNCTION fence_internal.replace_set_up();
CREATE TRIGGER replace_setting BEFORE INSERT ON fence_internal.setting FOR EACH ROW
EXECUTE FUNCTION fence_internal.replace_set_up();
CREATE TRIGGER replace_access BEFORE INSERT ON fence_internal.access FOR EACH ROW
EXECUTE FUNCTION fence_internal.replace_set_up();
ALTER TABLE fence_internal.protected ENABLE REPLICA TRIGGER replace_protected;
ALTER TABLE fence_internal.setting ENABLE REPLICA TRIGGER replace_setting;
ALTER TABLE fence_internal.access ENABLE REPLICA TRIGGER replace_access;
END IF;
-- Advisory locks, all of them transaction-level so that a pooler never inherits one.
--
--   lock     mode       taken by                      purpose
--   key      shared     a commit, before its check    keeps the owner unchanged
--            exclusive  a claim, delete or release    waits for commits in progress
--   holder   shared     an assertion                  lets a successor find it, and blocks nothing
--   owner    exclusive  a trim, put or expected_last  orders the sessions of one owner
--   ticket   shared     a waiting acquire or lock     shows its place in the queue
--            exclusive  the next one, for an instant  waits until that place is left
--   waiting  shared     a waiting acquire or lock     shows that there is a queue
--   turn     shared     the same                      shows that no earlier campaign is left
--   won      shared     the same, once it has the key tells the next one that it is now first
--   deadlock shared     the first waiter              makes the others check for a deadlock
--   deadline shared     an acquire, lock or depose    shows until when it is not evicted
--   period   exclusive  a lock or try                 lets a try see that its lease still runs
--            shared     a try, for an instant         tests that
--   renewing shared     fence_renew_many              shows that it may hold rows of leases
--   renewer  shared     the same, under a savepoint   shows which session has that subtransaction
--   lease    shared     the commit of a renewal, or   makes fence_renew_many leave the key out
--                       a batch's first lease
--   revoke   shared     a claim                       keeps the grant that it stores in the record
--            exclusive  a revocation                  waits for those claims

-- Takes a shared lock that a later call or the commit relies on. Returns true.
--
-- A lock that is taken while a cursor runs belongs to that cursor. If a later fetch fails, the
-- server releases the lock, although ROLLBACK TO keeps the writes of the earlier fetches. But a
-- block with an EXCEPTION clause is a subtransaction, which passes its locks to the transaction or
-- savepoint that has those writes. So every lock that matters after its call is taken in such a
-- block. A block that writes nothing takes no transaction ID.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.keep_lock(id bigint) RETURNS boolean STRICT LANGUAGE
  plpgsql AS $$
BEGIN
  RETURN pg_advisory_xact_lock_shared(id) IS NOT NULL;
EXCEPTION WHEN OTHERS THEN
  RAISE;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.key_lock(ns text,
  key text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashtextextended(key COLLATE "C", hashtextextended(ns COLLATE "C", 0));

CREATE OR REPLACE FUNCTION fence_internal.waiting_lock(ns text,
  key text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN fence_internal.key_lock(ns, key) # 1;

CREATE OR REPLACE FUNCTION fence_internal.turn_lock(ns text,
  key text) RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN fence_internal.key_lock(ns, key) # 2;

CREATE OR REPLACE FUNCTION fence_internal.lease_lock(key_lock bigint) RETURNS bigint IMMUTABLE
  LANGUAGE sql
RETURN key_lock # 3;

CREATE OR REPLACE FUNCTION fence_internal.deadlock_lock(ns text, key text) RETURNS bigint IMMUTABLE
LANGUAGE sql RETURN fence_internal.key_lock(ns, key) # 4;

CREATE OR REPLACE FUNCTION fence_internal.won_lock(ns text, key text, ticket integer)
RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashint4extended(ticket, fence_internal.key_lock(ns, key));

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.renewing_lock() RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashtextextended('fence renewing', 0);

CREATE OR REPLACE FUNCTION fence_internal.renewer_lock(subtransaction xid) RETURNS bigint STABLE
  LANGUAGE sql
RETURN hashtextextended(subtransaction::text, fence_internal.renewing_lock());

CREATE OR REPLACE FUNCTION fence_internal.revoke_lock() RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN hashtextextended('fence revoke', 0);

-- The Unix time that many milliseconds from now, in units of 64 ms so that a loop of acquires
-- shares a few locks.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.deadline_lock(after_ms bigint) RETURNS bigint LANGUAGE sql
RETURN (hashtextextended('fence deadline', 0) >> 40 << 40)
  + ((date_part('epoch', clock_timestamp()) * 1000)::bigint + after_ms) / 64;

-- Whether the lock is a deadline lock, even if its time has passed.
CREATE OR REPLACE FUNCTION fence_internal.is_deadline_lock(id bigint) RETURNS boolean IMMUTABLE
  LANGUAGE sql
RETURN id >> 40 = hashtextextended('fence deadline', 0) >> 40;

-- Whether no other session has the lock. Unlike pg_locks, this costs the same however many locks
-- the server has. Only a session-level lock can be released at once, and no interrupt is served
-- within one expression.
CREATE OR REPLACE FUNCTION fence_internal.is_free(id bigint) RETURNS boolean LANGUAGE sql
RETURN CASE WHEN pg_try_advisory_lock(id) THEN pg_advisory_unlock(id) ELSE false END;

-- Whether another session has the key's exclusive lock, or waits for it.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.is_claimed(key_lock bigint) RETURNS boolean LANGUAGE sql
RETURN NOT CASE
  WHEN pg_try_advisory_lock_shared(key_lock) THEN pg_advisory_unlock_shared(key_lock)
  ELSE false END;

CREATE OR REPLACE FUNCTION fence_internal.try_lock_key(key_lock bigint, exclusively boolean)
RETURNS boolean LANGUAGE sql
RETURN CASE
  WHEN exclusively THEN pg_try_advisory_xact_lock(key_lock)
  ELSE pg_try_advisory_xact_lock_shared(key_lock) END;

-- The high 48 bits identify the key. The last argument numbers its holder locks.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.holder_lock(ns text, key text, epoch bigint)
RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN (~fence_internal.key_lock(ns, key) & ~65535) | (epoch % 65521);

-- The owners of a key take turns with four holder locks, so that has_holders need test only a few.
-- A claim skips those that earlier owners still hold, and goes beyond the four if it must.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.next_holder_lock(me fence_internal.claimant, last bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  id bigint;
BEGIN
  FOR step IN 1..65520 LOOP
    id := fence_internal.holder_lock(me.ns, me.key,
      CASE WHEN step < 4 THEN (coalesce(last & 3, 3) + step) & 3 ELSE step END);
    EXIT WHEN id IS DISTINCT FROM last AND fence_internal.is_free(id);
  END LOOP;
  RETURN id;
END $$;

-- Whether another transaction may have asserted the key whose record names this holder lock.
CREATE OR REPLACE FUNCTION fence_internal.has_holders(id bigint) RETURNS boolean LANGUAGE sql
RETURN id IS NOT NULL
  AND NOT (fence_internal.is_free(id & ~65535) AND fence_internal.is_free(id & ~65535 | 1)
    AND fence_internal.is_free(id & ~65535 | 2) AND fence_internal.is_free(id & ~65535 | 3)
    AND (id & 65535 < 4 OR fence_internal.is_free(id)));

-- The same for a key whose record may have been purged while an owner's transaction stayed open.
CREATE OR REPLACE FUNCTION fence_internal.was_asserted(me fence_internal.claimant, holder bigint)
RETURNS boolean LANGUAGE sql
RETURN fence_internal.has_holders(coalesce(holder, fence_internal.holder_lock(me.ns, me.key, 0)));

-- The same for the transactions of earlier owners. It does not touch the owner's own lock, which
-- its appends try. An owner beyond the four had such transactions when it began.
CREATE OR REPLACE FUNCTION fence_internal.has_earlier_holders(id bigint) RETURNS boolean LANGUAGE
  sql
RETURN NOT (id & 65532 = 0 AND fence_internal.is_free(id # 1) AND fence_internal.is_free(id # 2)
  AND fence_internal.is_free(id # 3));

CREATE OR REPLACE FUNCTION fence_internal.lock_owner(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(
    hashtextextended(me.epoch::text, fence_internal.key_lock(me.ns, me.key)));
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- A ticket is a lock with two 32-bit arguments, which are this queue and a number.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.queue(ns text,
  key text) RETURNS integer IMMUTABLE LANGUAGE sql
RETURN fence_internal.key_lock(ns, key) & 2147483647;

IF old_version < '{0,2,0}' THEN
-- For a holder lock, held is the key's first one.
CREATE OR REPLACE VIEW fence_internal.lock AS
SELECT l.pid, l.objsubid = 2 AS is_ticket, l.classid::bigint AS queue, l.objid::bigint AS ticket,
  (l.classid::bigint << 32) | l.objid::bigint AS id,
  (l.classid::bigint << 32) | (l.objid::bigint & ~65535) AS held
FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database
WHERE l.locktype = 'advisory' AND l.granted AND d.datname = current_database();
END IF;

IF old_version < '{0,5,0}' THEN
-- The same without tickets, for functions that run as their caller.
-- [PUBLIC may select] It reads pg_locks with the privileges of current_user.
CREATE OR REPLACE VIEW fence_internal.hold WITH (security_invoker) AS
SELECT l.pid, l.virtualtransaction AS xact, (l.classid::bigint << 32) | l.objid::bigint AS id,
  (l.classid::bigint << 32) | (l.objid::bigint & ~65535) AS held
FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database
WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1 AND d.datname = current_database();
END IF;

-- The other sessions that have the key's lock.
CREATE OR REPLACE FUNCTION fence_internal.lockers(me fence_internal.claimant)
RETURNS integer[] LANGUAGE plpgsql AS $$
BEGIN
  RETURN ARRAY(SELECT DISTINCT l.pid FROM fence_internal.hold AS l
    WHERE l.id = fence_internal.key_lock(me.ns, me.key) AND l.pid <> pg_backend_pid());
END $$;

-- The sessions whose uncommitted acquire, campaign or depose only a claim at a chosen epoch may
-- evict.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.honoured() RETURNS SETOF integer LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT l.pid FROM fence_internal.hold AS l
  WHERE l.id BETWEEN fence_internal.deadline_lock(0)
    AND fence_internal.deadline_lock(86400000);
END $$;

-- Those of them that have claimed this key.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.honoured_claimants(me fence_internal.claimant)
RETURNS SETOF integer LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    RETURN QUERY
    SELECT l.pid FROM fence_internal.hold AS l
    WHERE l.id = fence_internal.key_lock(me.ns, me.key)
      AND l.pid IN (SELECT fence_internal.honoured());
  END IF;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.is_honoured(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (SELECT FROM fence_internal.honoured_claimants(me));
END $$;

-- For how much longer one of these sessions is honoured, rounded up, or NULL.
CREATE OR REPLACE FUNCTION fence_internal.honoured_ms(pids integer[]) RETURNS bigint LANGUAGE
  plpgsql AS $$
BEGIN
  RETURN (SELECT (max(l.id) - fence_internal.deadline_lock(0) + 1) * 64
    FROM fence_internal.hold AS l
    WHERE l.pid = ANY (pids) AND l.id >= fence_internal.deadline_lock(0)
      AND l.id <= fence_internal.deadline_lock(86400000));
END $$;

-- Whether one of these sessions waits for this one, directly or behind others. The second waiter
-- for a row waits for the first, and not for the row's holder.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.waits_for_us(pids integer[]) RETURNS boolean LANGUAGE
  plpgsql AS $$
BEGIN
  RETURN pg_backend_pid() IN (
    WITH RECURSIVE blocker(pid) AS (
      SELECT unnest(pids)
      UNION SELECT unnest(pg_blocking_pids(b.pid)) FROM blocker AS b) TABLE blocker);
END $$;

CREATE OR REPLACE FUNCTION fence_internal.lock_wait_ms() RETURNS bigint LANGUAGE sql
RETURN least(fence_internal.setting_ms('commit_wait'),
  nullif(extract(epoch FROM current_setting('lock_timeout')::interval) * 1000, 0));

-- The end of a message about a lock, or NULL.
CREATE OR REPLACE FUNCTION fence_internal.held_by(pids integer[]) RETURNS text STABLE LANGUAGE sql
RETURN '; it is held by process ' || nullif(array_to_string(pids, ', '), '');

-- After a caught lock_timeout. If both timeouts are pending, the server reports only the earlier.
-- began must lie within the statement. statement_timestamp() is the start of its query string.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.check_statement_timeout(began timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF clock_timestamp() - began > nullif(current_setting('statement_timeout')::interval, '0') THEN
    RAISE query_canceled USING MESSAGE = 'canceling statement due to statement timeout';
  END IF;
END $$;

-- One attempt to lock the key for a 'claim' at a chosen epoch, another call that must 'take' it, a
-- 'release' or a 'commit'. Callers repeat it, and check in between that they are not superseded, so
-- that they never evict their successor. An attempt that times out loses its place in the lock's
-- queue, so each waits as long as all before it. A caller that passes most_ms watches the time
-- itself; the others get 55P03.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.lock_key(me fence_internal.claimant, purpose text,
  began timestamptz,
  most_ms bigint DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  takes boolean := purpose IN ('claim', 'take');
  callers_timeout pg_catalog.text;
  waited_ms bigint;
  slice_ms bigint;
  listed_at pg_catalog.timestamptz;
  pids integer[];
BEGIN
  BEGIN
    IF fence_internal.try_lock_key(wanted, purpose <> 'commit') THEN
      RETURN true;
    END IF;
  EXCEPTION WHEN OTHERS THEN  -- see keep_lock
    RAISE;
  END;
  callers_timeout := current_setting('lock_timeout');
  waited_ms := fence_internal.ms_since(began);
  slice_ms := coalesce(most_ms, fence_internal.lock_wait_ms()) - waited_ms;
  IF slice_ms <= 0 AND most_ms IS NULL THEN
    RAISE lock_not_available
        USING MESSAGE = format('could not lock key "%s/%s" within %s ms%s',
            fence_internal.plain(me.ns, 64),
            fence_internal.plain(me.key, 64), waited_ms,
            fence_internal.held_by(fence_internal.lockers(me))),
      HINT = 'retry; if that process is paused, end it with pg_terminate_backend';
  END IF;
  IF waited_ms >= 20 THEN  -- pg_locks is too expensive for an ordinary wait
    listed_at := clock_timestamp();
    pids := fence_internal.lockers(me);
    -- The server would let the new owner lose, whose wait for our row began first.
    IF NOT takes AND fence_internal.waits_for_us(pids) THEN
      RAISE deadlock_detected
          USING MESSAGE = 'deadlock detected between this commit and a claim of its key',
        HINT = 'retry the transaction';
    END IF;
    slice_ms := least(slice_ms,
      (fence_internal.terminate_idle(me,
        ARRAY(SELECT unnest(pids) EXCEPT SELECT fence_internal.honoured() WHERE purpose <> 'claim'),
        listed_at, fence_internal.setting_ms('evict_after'))).due_ms);
  END IF;
  BEGIN
    PERFORM set_config('lock_timeout',
      greatest(1, least(slice_ms, greatest(waited_ms, 20), CASE WHEN NOT takes THEN 100 END))::text,
      true);
    PERFORM CASE purpose
      WHEN 'commit' THEN pg_advisory_xact_lock_shared(wanted)
      ELSE pg_advisory_xact_lock(wanted) END;
    PERFORM set_config('lock_timeout', callers_timeout, true);
    RETURN true;
  EXCEPTION WHEN lock_not_available THEN
    PERFORM fence_internal.check_statement_timeout(began) WHERE takes;
    RETURN false;
  END;
END $$;
-- Which sessions are paused, and terminating them. eviction.sql decides which are in the way.

-- Not a view, because Azure does not upgrade a server on which an object depends on
-- pg_stat_activity.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.sessions()
RETURNS TABLE(pid integer, role name, application_name text, since timestamptz,
  idle_since timestamptz)
STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT a.pid, a.usename, a.application_name, a.xact_start,
    CASE a.wait_event_type WHEN 'Client' THEN a.state_change END
  FROM pg_stat_activity AS a;
EXCEPTION WHEN insufficient_privilege THEN
  RETURN;
END $$;

-- For a session that waits for its client in the middle of a statement, to send it a result or for
-- the data of a COPY. Nothing tells when that wait began, so this watches it for after_ms, and
-- returns false as soon as it makes progress. A superseded owner is not watched, because its
-- transaction could not commit anyway. With an epoch in me, a holder may be the current owner.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.is_stalled(me fence_internal.claimant, process integer,
  statement_began timestamptz, after_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  superseded boolean := me.epoch IS NULL AND (
    SELECT bool_or(l.held = fence_internal.holder_lock(me.ns, me.key, 0))
      AND NOT bool_or(l.id = fence_internal.key_lock(me.ns, me.key))
    FROM fence_internal.hold AS l WHERE l.pid = process);
  first_bytes bigint;
  bytes bigint;
BEGIN
  LOOP
    PERFORM pg_stat_clear_snapshot();
    -- A COPY that has left its view may be receiving rows.
    SELECT coalesce(c.bytes_processed, 0) INTO bytes
    FROM pg_stat_activity AS a LEFT JOIN pg_stat_progress_copy AS c USING (pid)
    WHERE (a.pid, a.state_change) = (process, statement_began) AND a.xact_start <= began
      AND (a.wait_event = 'ClientWrite'
        OR a.wait_event = 'ClientRead' AND (superseded OR c.pid IS NOT NULL));
    first_bytes := coalesce(first_bytes, bytes);
    IF NOT FOUND OR bytes <> first_bytes THEN
      RETURN false;
    END IF;
    EXIT WHEN superseded OR (fence_internal.ms_since(began) < after_ms) IS NOT TRUE;
    -- A session whose client reads all the time runs only for moments in between.
    PERFORM pg_sleep(0.001);
  END LOOP;
  RETURN true;
END $$;

-- Whether the session has neither begun nor ended a statement since state_change. The server reads
-- a wait event later than the state, so a long statement that ends in between looks like a long
-- wait for the client.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.is_unchanged(process integer, state_change timestamptz)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_stat_clear_snapshot();
  RETURN EXISTS (SELECT FROM pg_stat_activity AS a
    WHERE (a.pid, a.state_change) = (process, is_unchanged.state_change));
END $$;

-- Terminates those sessions that had waited for their client for after_ms at listed_at, which must
-- be a time before the pids were read. They have begun no statement since, so each still has the
-- lock for which it was listed, in the same transaction. With an after_ms of NULL, it only tells
-- which it can reach.
--
-- spared are those that it could evict later, and due_ms is the time until the next of them is due,
-- or NULL. unreached are those that a warning must name: neither the current role nor the login
-- role may see and signal them, or they wait for their client but have not been found stalled.
--
-- The log gets a WARNING, which the client does not. With LOG it would also get the statement, and
-- so the writer.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.terminate_idle(me fence_internal.claimant, pids integer[],
  listed_at timestamptz, after_ms bigint,
  OUT evicted integer[], OUT spared integer[], OUT due_ms bigint, OUT unreached integer[])
SET client_min_messages = error LANGUAGE plpgsql AS $$
DECLARE
  one pg_catalog.record;
BEGIN
  unreached := pids;
  FOR attempt IN 1..2 LOOP
    EXIT WHEN unreached = '{}' OR attempt = 2 AND current_setting('role') = 'none';
    BEGIN
      -- After SET ROLE, a session still belongs to the role that logged in. The server refuses this
      -- in a SECURITY DEFINER function.
      PERFORM CASE attempt WHEN 2 THEN set_config('role', 'none', true) END,
        pg_stat_clear_snapshot();
      FOR one IN
        SELECT a.pid, a.xact_start, a.state_change,
          CASE
            -- The server wakes an idle session now and then, such as to update its caches.
            WHEN a.state LIKE 'idle%' OR a.wait_event IN ('ClientRead', 'ClientWrite')
              THEN fence_internal.ms_between(greatest(a.state_change, a.xact_start), listed_at)
          END AS idle_ms,
          a.state NOT LIKE 'idle%' AND (a.wait_event = 'ClientWrite'
            OR a.pid IN (SELECT c.pid FROM pg_stat_progress_copy AS c)
            -- A COPY leaves that view when a trigger rolls back a subtransaction.
            OR a.query ~* E'(^|;|\n|[*]/)\\s*copy\\s') AS in_statement
        FROM pg_stat_activity AS a JOIN pg_roles AS r ON r.oid = a.usesysid
        WHERE a.pid = ANY (unreached) AND a.state_change IS NOT NULL
          AND (pg_has_role(r.oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE'))
          AND r.rolsuper
            <= (SELECT own.rolsuper FROM pg_roles AS own WHERE own.rolname = current_user)
          AND has_function_privilege('pg_terminate_backend(integer, bigint)', 'EXECUTE')
        ORDER BY in_statement  -- is_stalled would keep the others waiting
      LOOP
        IF one.xact_start IS NULL THEN
          NULL;  -- its transaction has ended
        ELSIF (one.idle_ms >= after_ms) IS NOT TRUE THEN
          spared := spared || one.pid;
          due_ms := least(due_ms, after_ms - one.idle_ms);
        ELSIF NOT fence_internal.is_unchanged(one.pid, one.state_change) THEN
          spared := spared || one.pid;
        ELSIF one.in_statement
          AND NOT fence_internal.is_stalled(me, one.pid, one.state_change, after_ms)
        THEN
          CONTINUE;
        ELSIF pg_terminate_backend(one.pid) THEN
          evicted := evicted || one.pid;
          RAISE WARNING 'fence terminated process %, which was idle in a transaction for % ms,'
              ' so that process % can use key %',
            one.pid, one.idle_ms, pg_backend_pid(),
            fence_internal.escaped(to_json(me.ns || '/' || me.key)::text);
        END IF;
        unreached := array_remove(unreached, one.pid);
      END LOOP;
      RAISE no_data_found;  -- the rollback restores the role
    EXCEPTION WHEN no_data_found OR insufficient_privilege THEN  -- fence_doctor reports the second
    END;
  END LOOP;
END $$;
-- Eviction. Any role may see and terminate its own sessions, and an old and a new owner usually log
-- in as the same role. So a call that evicts has a wrapper and a body, as callers.sql describes.
-- The body decides whom to evict, evicts those that the installer can, and returns the rest with
-- its result. The wrapper passes that to evict_as_caller.
--
-- A body that is blocked by such a session returns no result, and is called again.

IF old_version < '{0,5,0}' THEN
-- What is left to evict. It needs no protection, because it is carried out with the privileges of
-- whoever presents it.
CREATE TYPE fence_internal.eviction AS (
  me fence_internal.claimant,  -- the key; the epoch only if the caller does not have the key's lock
  pids integer[],              -- NULL means the key's holders, which are waited for
  listed_at timestamptz,       -- a time before the pids were read
  after_ms bigint,             -- evict_after; NULL means that the pids are only named
  busy_ms bigint,              -- see end_holders, and with pids begin_on_rival
  grace_ms bigint);            -- see warn_of; NULL means no warning

CREATE TYPE fence_internal.outcome AS (result jsonb, evictions fence_internal.eviction[]);
END IF;

-- [PUBLIC may execute] It tells only what fence_evict would.
CREATE OR REPLACE FUNCTION fence_internal.is_superseded(invoker fence_internal.invoker,
  namespace text,
  key text, epoch bigint)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, epoch, NULL);
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_evict(text, text, bigint, text)'),
    fence_internal.admit(me, 'own');
  IF (fence_internal.read_record(me)).epoch > me.epoch THEN
    RETURN true;
  END IF;
  PERFORM fence_internal.check_snapshot(me);
  RETURN false;
END $$;

-- Evicts the key's holders, waiting for those that are idle but not yet due, and until they have
-- released their locks. evicted is their number.
--
-- For busy_ms it also waits for busy holders that may have locked the application's rows. They can
-- still pause, and no function runs while the successor's UPDATE waits for such a row.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.end_holders(me fence_internal.claimant, after_ms bigint,
  busy_ms bigint, OUT evicted bigint, OUT unreached integer[])
LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  last_busy pg_catalog.timestamptz := began;
  listed_at pg_catalog.timestamptz;
  pids integer[];
  ended integer[] := '{}';
  round pg_catalog.record;
BEGIN
  LOOP
    unreached := '{}';
    listed_at := clock_timestamp();
    pids := ARRAY(SELECT l.pid FROM fence_internal.hold AS l
      WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0) AND l.pid <> pg_backend_pid()
      EXCEPT SELECT fence_internal.honoured_claimants(me));
    -- fence_evict does not lock the key. So the record is read after the list, which then has no
    -- successor.
    EXIT WHEN pids = '{}' OR me.epoch IS NOT NULL
      AND fence_internal.is_superseded(current_user, me.ns, me.key, me.epoch);
    round := fence_internal.terminate_idle(me,
      ARRAY(SELECT unnest(pids) EXCEPT SELECT unnest(ended)), listed_at, after_ms);
    ended := ended || round.evicted;
    unreached := round.unreached;
    IF fence_internal.ms_since(began) < busy_ms
      AND EXISTS (
        SELECT FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
        WHERE l.pid = ANY (round.spared) AND l.mode <> 'AccessShareLock' AND c.relkind = 'r'
          AND c.relnamespace <> 'fence_internal'::regnamespace
          AND NOT fence_internal.waits_for_us(ARRAY[l.pid]))
    THEN
      last_busy := clock_timestamp();
    ELSIF round.due_ms IS NULL AND NOT pids && ended
      OR fence_internal.ms_between(last_busy, listed_at) > after_ms + 300
    THEN
      EXIT;
    END IF;
    PERFORM pg_sleep(least(10 + fence_internal.ms_since(began) / 50, 50) / 1000.0);
  END LOOP;
  evicted := cardinality(ended);
END $$;

-- Another role's healthy transaction looks like a paused one, but ends sooner than this.
CREATE OR REPLACE FUNCTION fence_internal.grace_ms() RETURNS bigint IMMUTABLE LANGUAGE sql RETURN
  250;

-- A body's part of end_holders. epoch is NULL if the caller has the key's exclusive lock.
CREATE OR REPLACE FUNCTION fence_internal.begin_on_holders(me fence_internal.claimant, epoch bigint,
  busy_ms bigint, OUT evicted bigint, OUT rest fence_internal.eviction[])
LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  after_ms bigint := fence_internal.setting_ms('evict_after');
  unreached integer[];
BEGIN
  me := ROW(me.ns, me.key, epoch, NULL);
  SELECT * INTO evicted, unreached FROM fence_internal.end_holders(me, after_ms, busy_ms);
  IF unreached <> '{}' THEN
    rest := ARRAY[ROW(me, NULL, NULL, after_ms, busy_ms - fence_internal.ms_since(began),
      fence_internal.grace_ms())::fence_internal.eviction];
  END IF;
END $$;

-- A body's part of evicting these sessions without a wait. Returns the rest, or NULL.
CREATE OR REPLACE FUNCTION fence_internal.begin_on_listed(me fence_internal.claimant,
  pids integer[],
  listed_at timestamptz, grace_ms bigint)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  after_ms bigint := fence_internal.setting_ms('evict_after');
BEGIN
  me := ROW(me.ns, me.key, NULL, NULL);
  pids := (fence_internal.terminate_idle(me, pids, listed_at, after_ms)).unreached;
  RETURN CASE WHEN pids <> '{}'
    THEN ARRAY[ROW(me, pids, listed_at, after_ms, NULL, grace_ms)::fence_internal.eviction] END;
END $$;

-- After a failed attempt to lock the key, those that lock_key could not evict. With of_lease, also
-- those of lock_lease, but none while a lease runs.
CREATE OR REPLACE FUNCTION fence_internal.begin_on_claimants(me fence_internal.claimant,
  of_lease boolean)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  listed_at pg_catalog.timestamptz := clock_timestamp();
  pids integer[];
  is_known boolean := true;
BEGIN
  BEGIN
    IF NOT pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key)) THEN
      pids := fence_internal.lockers(me);
    ELSIF of_lease AND NOT (fence_internal.is_free(fence_internal.renewing_lock())
      OR fence_internal.try_lock_lease(me, 1))
    THEN
      pids := ARRAY(SELECT fence_internal.renewers(me));
      is_known := pids <> '{}';
    END IF;
    RAISE no_data_found;  -- only a rollback releases the locks
  EXCEPTION WHEN no_data_found THEN
  END;
  IF pids IS NULL OR of_lease AND fence_internal.lease_left_ms(fence_internal.read_record(me)) > 0
  THEN
    RETURN NULL;
  ELSIF NOT is_known THEN  -- any paused renewer may have the row, so they are only named
    RETURN (SELECT ARRAY[ROW(ROW(me.ns, me.key, NULL, NULL), array_agg(l.pid), listed_at, NULL,
        NULL, fence_internal.grace_ms())::fence_internal.eviction]
      FROM unnest(fence_internal.paused_locks()) AS l WHERE l.id = fence_internal.renewing_lock()
      HAVING count(*) > 0);
  END IF;
  RETURN fence_internal.begin_on_listed(me,
    ARRAY(SELECT unnest(pids) EXCEPT SELECT fence_internal.honoured()), listed_at,
    fence_internal.grace_ms());
END $$;

-- Names those sessions whose transaction still uses the key after grace_ms. A connection names each
-- transaction about once in ten seconds. It remembers them in a setting that decides nothing else.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.warn_of(me fence_internal.claimant, pids integer[],
  grace_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  now_s bigint := floor(date_part('epoch', began));
  -- The Unix time of the first warning, and the transactions.
  told pg_catalog.text[] COLLATE pg_catalog."C" :=
    string_to_array(current_setting('fence_internal.told', true), ' ');
  xacts pg_catalog.text[];
  pid integer;
BEGIN
  IF (told[1] BETWEEN (now_s - 9)::text AND now_s::text) IS NOT TRUE THEN
    told := ARRAY[now_s::text];
  END IF;
  LOOP
    SELECT array_agg(DISTINCT l.pid), array_agg(DISTINCT l.xact) INTO pids, xacts
    FROM fence_internal.hold AS l
    WHERE l.pid = ANY (pids) AND l.xact <> ALL (told) AND (xacts IS NULL OR l.xact = ANY (xacts))
      AND (l.held = fence_internal.holder_lock(me.ns, me.key, 0)
        OR l.id IN (fence_internal.key_lock(me.ns, me.key), fence_internal.renewing_lock()))
      AND l.pid NOT IN (SELECT fence_internal.honoured_claimants(me));
    IF pids IS NULL THEN
      RETURN;
    END IF;
    EXIT WHEN (fence_internal.ms_since(began) < grace_ms) IS NOT TRUE;
    PERFORM pg_sleep(least(2 + fence_internal.ms_since(began) / 2, 25) / 1000.0);
  END LOOP;
  FOREACH pid IN ARRAY pids LOOP
    RAISE WARNING 'fence cannot evict process %, whose open transaction may block the owner of'
        ' key %',
      pid, fence_internal.escaped(to_json(me.ns || '/' || me.key)::text)
      USING ERRCODE = '01Z01',
      HINT = format('if it is paused, run SELECT pg_terminate_backend(%s) as its role; to let Fence'
          ' do that, have all owners log in as one role, or GRANT pg_signal_backend,'
          ' pg_monitor TO %s; docs/operations/eviction.md lists other causes, such as a'
          ' COPY that may be alive',
        pid,
        (SELECT fence_internal.escaped(n.nspowner::regrole::text) FROM pg_namespace AS n
          WHERE n.nspname = 'fence_internal'));
  END LOOP;
  PERFORM set_config('fence_internal.told', array_to_string(told || xacts, ' '), false);
END $$;

-- The wrapper evicts after the takeover, and that may outlast the new lease. So this starts the
-- lease again, and adds the evictions to the history. Only this transaction can see its assertion,
-- so a row with the same xmin is one that it wrote, and that nobody else has seen. A caller could
-- overstate the count of its own takeover, which decides nothing.
-- [PUBLIC may execute] It does nothing unless this transaction has taken the key.
CREATE OR REPLACE FUNCTION fence_internal.finish_takeover(namespace text, key text, evicted bigint)
RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  a pg_catalog.record;
  lease_ms bigint;
BEGIN
  PERFORM fence_internal.check_unrestricted();
  SELECT one.xmin, one.* INTO a FROM fence_internal.assertion AS one
  WHERE (one.xact, one.namespace, one.key)
      = (pg_current_xact_id_if_assigned(), namespace COLLATE "C", key COLLATE "C")
    AND one.claimed;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF evicted > 0 THEN
    UPDATE fence_internal.history AS h SET evicted = h.evicted + evicted
    WHERE (h.namespace, h.key) = (a.namespace, a.key) AND h.xmin = a.xmin
      AND coalesce(h.next_epoch, h.epoch) = a.epoch
      AND (h.cause = 'deposed') = (a.writer = '');  -- see depose
    UPDATE fence_internal.handover AS h SET at = clock_timestamp()
    WHERE (h.namespace, h.key, h.epoch) = (a.namespace, a.key, a.epoch) AND h.xmin = a.xmin;
    -- An evicted session may have locked the winner's place.
    PERFORM fence_internal.leave_line(ROW(a.namespace, a.key, a.epoch, a.writer), NULL);
  END IF;
  UPDATE fence_internal.lease AS l SET renewed_at = clock_timestamp()
  WHERE (l.namespace, l.key, l.epoch) = (a.namespace, a.key, a.epoch) AND l.xmin = a.xmin
  RETURNING l.length_ms INTO lease_ms;
  PERFORM fence_internal.keep_lock(fence_internal.deadline_lock(
    CASE WHEN a.writer = '' THEN 30000 ELSE lease_ms END));
END $$;

-- The wrapper's part. evicted counts the sessions that it has terminated. due_ms is when to look at
-- the other sessions again, which is at most a second from now.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.evict_as_caller(evictions fence_internal.eviction[],
  OUT evicted bigint, OUT due_ms bigint)
LANGUAGE plpgsql AS $$
DECLARE
  e fence_internal.eviction;
  round pg_catalog.record;
BEGIN
  evicted := 0;
  due_ms := 1000;
  FOREACH e IN ARRAY coalesce(evictions, '{}') LOOP
    BEGIN
      IF e.pids IS NULL THEN
        round := fence_internal.end_holders(e.me, e.after_ms, e.busy_ms);
        evicted := evicted + round.evicted;
      ELSIF e.after_ms IS NULL THEN
        SELECT e.pids AS unreached INTO round;
      ELSE
        round := fence_internal.terminate_idle(e.me, e.pids, e.listed_at, e.after_ms);
        evicted := evicted + coalesce(cardinality(round.evicted), 0);
        due_ms := least(due_ms, round.due_ms);
      END IF;
      IF round.unreached <> '{}' AND e.grace_ms IS NOT NULL THEN
        PERFORM fence_internal.warn_of(e.me, round.unreached, e.grace_ms);
      END IF;
    EXCEPTION WHEN insufficient_privilege THEN  -- the provider refuses pg_locks
      RAISE WARNING 'fence cannot evict the transactions that may block the owner of key %: %',
        fence_internal.escaped(to_json((e.me).ns || '/' || (e.me).key)::text), SQLERRM
        USING ERRCODE = '01Z01', HINT = 'grant that privilege to the role of this session';
    END;
    IF e.pids IS NULL AND (e.me).epoch IS NULL THEN
      PERFORM fence_internal.finish_takeover((e.me).ns, (e.me).key, evicted);
    END IF;
  END LOOP;
END $$;
-- The rules about what else a transaction has done. A call notes what its commit must check in a
-- setting that is local to the transaction, and that ROLLBACK TO restores. A session that sets one
-- can at most have its own commit refused. The settings, after the prefix fence_internal:
--
--   statement  the start and the text of the statement that first locked or asserted a key
--   resent     the facts for the refusal of the first entry or job's mark that was sent again

-- Whether the transaction has written a table that is neither Fence's nor temporary. With anywhere,
-- a temporary table, an entry and a value count too. The transaction's ID would not tell, because
-- calls that change nothing take one as well.
CREATE OR REPLACE FUNCTION fence_internal.has_written(anywhere boolean DEFAULT false)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
    WHERE l.pid = pg_backend_pid() AND l.mode = 'RowExclusiveLock' AND c.relkind IN ('r', 'p', 'f')
      AND CASE c.relnamespace
        WHEN 'pg_catalog'::regnamespace THEN false
        WHEN 'fence_internal'::regnamespace THEN anywhere AND c.relname IN ('entry', 'value')
        ELSE anywhere OR c.relpersistence <> 't' END);
END $$;

-- A lock or an assertion calls this before it writes. SQL cannot ask whether a transaction block is
-- open, so only the commit can tell that no statement has followed. Returns true.
CREATE OR REPLACE FUNCTION fence_internal.note_statement() RETURNS boolean LANGUAGE sql
RETURN pg_current_xact_id_if_assigned() IS NOT NULL OR set_config('fence_internal.statement',
  concat(statement_timestamp(), current_query()), true) IS NOT NULL;

-- Whether the text is one SELECT that locks or asserts, and calls nothing that could use the key.
CREATE OR REPLACE FUNCTION fence_internal.only_takes_keys(query text) RETURNS boolean LANGUAGE
  plpgsql AS $$
DECLARE
  takers pg_catalog.name[] :=
    '{fence_lock, try_fence_lock, fence_assert, fence_assert_many, fence_assert_keys}';
  words pg_catalog.text COLLATE pg_catalog."C" := fence_internal.bare_sql(query);
  called pg_catalog.name[];
BEGIN
  IF words !~* E'^[\\s(;]*(select|with|values)\\M[^;]*[\\s;]*$' THEN
    RETURN false;
  END IF;
  -- bare_sql keeps only the first word of a quoted name.
  called := ARRAY(SELECT unnest(ARRAY[m[1], lower(m[1])])
    FROM regexp_matches(words, E'(([\\w$]|[^\\x01-\\x7f])+)\\s*[(]', 'g') AS m
    UNION ALL SELECT replace(m[1], '""', '"')
    FROM regexp_matches(query COLLATE "C", E'"(([^"]|"")+)"\\s*[(]', 'g') AS m);
  RETURN called && takers AND NOT EXISTS (
    SELECT FROM pg_proc AS p WHERE p.proname = ANY (called) AND p.proname <> ALL (takers)
      AND (p.provolatile = 'v' OR p.oid >= 16384 AND p.pronamespace <> 'fence'::regnamespace));
END $$;

-- For a call whose entry another transaction has stored. Without an idx, it is a job's mark.
CREATE OR REPLACE FUNCTION fence_internal.note_repeat(me fence_internal.claimant, resent_idx bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('fence_internal.resent', jsonb_build_object('namespace', me.ns, 'key', me.key,
      'asserted_epoch', me.epoch, 'stored_epoch', me.epoch,
      'asserted_writer', fence_internal.fingerprint(me.writer),
      'stored_writer', fence_internal.fingerprint(me.writer),
      'already_stored', true, 'n', resent_idx)::text, true)
  WHERE coalesce(current_setting('fence_internal.resent', true), '') = '';
END $$;

-- For an append that has stored nothing. Its transaction may be a repeat of the one that did.
CREATE OR REPLACE FUNCTION fence_internal.note_resend(me fence_internal.claimant, resent_idx bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.note_repeat(me, resent_idx) FROM fence_internal.entry AS e
  WHERE (e.namespace, e.key, e.idx, e.epoch) = (me.ns, me.key, resent_idx, me.epoch)
    AND fence_internal.status_since(e.xmin, pg_current_xact_id()) IS DISTINCT FROM 'in progress';
END $$;

-- Whether check_transaction has anything to do. Every later statement moves statement_timestamp.
CREATE OR REPLACE FUNCTION fence_internal.has_notes() RETURNS boolean STABLE LANGUAGE sql
RETURN starts_with(current_setting('fence_internal.statement', true), statement_timestamp()::text)
  OR current_setting('fence_internal.resent', true) <> '';

-- Runs at commit, for the first assertion a, and removes the notes so that it runs only once.
CREATE OR REPLACE FUNCTION fence_internal.check_transaction(a fence_internal.assertion)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  resent pg_catalog.jsonb := nullif(current_setting('fence_internal.resent', true), '');
  query pg_catalog.text := substr(current_setting('fence_internal.statement', true),
    length(statement_timestamp()::text) + 1);
BEGIN
  IF resent IS NOT NULL THEN
    IF fence_internal.has_written() THEN
      PERFORM fence_internal.refuse(
        CASE WHEN resent->>'n' IS NULL THEN ARRAY['ZF013',
          'index_conflict: another transaction has already finished this run of %1$s, so this one'
          ' cannot commit its writes',
          'treat an exact retry as done; otherwise call finish only in the job''s last writing'
          ' transaction'] ELSE ARRAY['ZF013',
          'index_conflict: idx %6$s of %1$s was already stored, so this transaction would repeat'
          ' its other writes',
          'treat an exact retry as done; otherwise call fenced_append_many, and skip the other'
          ' writes if it returns 0'] END,
        resent->>'namespace', resent->>'key', resent);
    END IF;
  -- No query runs at a driver's Sync. The texts are compared too, because a test's fake clock can
  -- stand still.
  ELSIF query = coalesce(current_query(), query) AND fence_internal.only_takes_keys(query)
    AND NOT fence_internal.has_written(anywhere => true)
  THEN
    PERFORM fence_internal.refuse(CASE WHEN a.claimed THEN ARRAY['ZF012',
      'configuration: cannot lock %1$s outside a transaction block, because the lock would end'
      ' with this statement',
      'run BEGIN before the lock, and COMMIT after the reads and writes that it protects'] ELSE
      ARRAY['ZF012', 'configuration: assertions can only be made inside a transaction block',
      'run BEGIN before the assertion, and COMMIT after the writes'] END,
      a.namespace, a.key);
  END IF;
  PERFORM set_config('fence_internal.statement', '', true),
    set_config('fence_internal.resent', '', true);
END $$;

-- For the release of a key that the caller does not own, whose record is r. If the transaction
-- relies on that release to assert its writes, this raises the refusal.
CREATE OR REPLACE FUNCTION fence_internal.check_late_release(me fence_internal.claimant,
  r fence_internal.record)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NULL
    OR r.deleted_at IS NOT NULL AND (r.epoch, r.writer) = (me.epoch, me.writer)
  THEN
    RETURN;
  END IF;
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;  -- An append then has its assertion.
  IF NOT EXISTS (
      SELECT FROM fence_internal.assertion AS a WHERE a.xact = pg_current_xact_id() AND a.key <> '')
    AND fence_internal.has_written()
  THEN
    PERFORM fence_internal.check_owner(me);
    -- The caller has won the key since r was read, but this release would still assert nothing.
    PERFORM fence_internal.refuse_owner(fence_internal.judge_owner(r, me), me, r);
  END IF;
END $$;
-- The fence. A write checks the record, but only to refuse a superseded owner early, and adds a row
-- to the table assertion. That row's deferred trigger makes the deciding check under the key's
-- shared lock, which the server holds until the commit is visible. A claim takes that lock
-- exclusively.

-- Then each statement of a function sees all that was committed before it got a lock.
CREATE OR REPLACE FUNCTION fence_internal.reads_latest() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('transaction_isolation') IN ('read committed', 'read uncommitted');

-- Makes this transaction survive a crash, whatever synchronous_commit says.
CREATE OR REPLACE FUNCTION fence_internal.flush_at_commit() RETURNS boolean LANGUAGE sql
RETURN current_setting('synchronous_commit') <> 'off'
  OR set_config('synchronous_commit', 'local', true) IS NOT NULL;

IF old_version < '{0,6,0}' THEN
-- A call that finds its work done confirms an earlier commit, which may not have reached the disk
-- or a synchronous standby yet. So its own commit must wait as synchronous_commit says. The server
-- waits only if the transaction has an ID and has written WAL. setval gives it both, locks no row,
-- and sends nothing to logical decoding.
CREATE SEQUENCE fence_internal.wal_marker;
END IF;
CREATE OR REPLACE FUNCTION fence_internal.commit_like_a_write() RETURNS bigint LANGUAGE sql
RETURN setval('fence_internal.wal_marker', 1);

-- Why the caller does not own the key, or NULL. These are the rules of judge_owner in
-- core/state/ownership.cc.
CREATE OR REPLACE FUNCTION fence_internal.judge_owner(r fence_internal.record,
  me fence_internal.claimant)
RETURNS text[] LANGUAGE sql
RETURN CASE
  WHEN r.epoch IS NULL THEN ARRAY['ZF003',
    'no_record: %1$s has never been claimed, or was removed',
    'call fence_acquire or oplog_metadata_upsert first']
  WHEN r.deleted_at IS NOT NULL THEN ARRAY['ZF003', 'no_record: %1$s was deleted at epoch %4$s',
    'call fence_acquire or claim an epoch above %4$s to create the key again']
  WHEN r.writer IS NULL THEN ARRAY['ZF003',
    'no_record: %1$s has no owner because it was deposed, released or deleted, and its epochs up'
    ' to %4$s are used up', 'call fence_acquire or claim an epoch above %4$s']
  WHEN r.site <> fence_internal.site() THEN ARRAY['ZF007',
    'lineage_changed: %1$s was claimed at epoch %4$s before a failover, restore or copy of the'
    ' database', 'call fence_acquire or claim an epoch above %4$s']
  WHEN me.epoch < r.epoch THEN CASE WHEN me.writer = r.writer THEN ARRAY['ZF001',
    'stale_epoch: %1$s is now owned by the same writer at epoch %4$s, but the caller used epoch'
    ' %3$s',
    'use epoch %4$s if this process made that claim; otherwise give each process its own writer']
    ELSE ARRAY['ZF001',
    'stale_epoch: %1$s is now owned at epoch %4$s (writer %5$s), but the caller used epoch %3$s',
    'stop work on the key; to own it again, call fence_acquire or claim an epoch above %4$s with a'
    ' new writer'] END
  WHEN me.epoch > r.epoch THEN ARRAY['ZF004',
    'ahead_of_record: %1$s is only at epoch %4$s, but the caller used epoch %3$s',
    'claim the epoch before using it; if you did, check whether a restore or failover lost the'
    ' claim']
  WHEN me.writer <> r.writer THEN ARRAY['ZF002',
    'other_writer: %1$s is owned at epoch %4$s by another writer (%5$s)',
    'pass the writer that owns the key, or take the key over with fence_acquire or a claim above'
    ' epoch %4$s'] END;

CREATE OR REPLACE FUNCTION fence_internal.refuse_owner(reason text[], me fence_internal.claimant,
  r fence_internal.record, facts jsonb DEFAULT '{}')
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.refuse(reason, me.ns, me.key, jsonb_build_object(
    'asserted_epoch', me.epoch, 'asserted_writer', fence_internal.fingerprint(me.writer),
    'stored_epoch', r.epoch, 'stored_writer', fence_internal.fingerprint(r.writer),
    'deleted', CASE reason[1] WHEN 'ZF003' THEN r.deleted_at IS NOT NULL END) || facts);
END $$;

-- All NULL if the key has no record.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.read_record(me fence_internal.claimant,
  OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO r FROM fence_internal.record AS one
  WHERE (one.namespace, one.key) = (me.ns, me.key);
END $$;

-- The status of the transaction that a row's xmin or xmax names, or NULL if it is below oldest.
CREATE OR REPLACE FUNCTION fence_internal.status_since(id xid, oldest xid8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  later_by bigint := (id::text::bigint - oldest::text::bigint) & 4294967295;
BEGIN
  RETURN CASE WHEN id <> 0 AND later_by < 2147483648
    THEN pg_xact_status((oldest::text::bigint + later_by)::text::xid8) END;
EXCEPTION WHEN invalid_parameter_value THEN  -- no transaction has that id yet
  RETURN NULL;
END $$;

-- Whether the transaction that last updated or locked a row has committed, and may have done so
-- after the snapshot. A multixact's number, which this takes for a transaction id, at worst gives a
-- wrong true.
CREATE OR REPLACE FUNCTION fence_internal.committed_since_snapshot(id xid) RETURNS boolean LANGUAGE
  sql
RETURN fence_internal.status_since(id, pg_snapshot_xmin(pg_current_snapshot()))
  IS NOT DISTINCT FROM 'committed';

-- Raises 40001 if the record has changed since the transaction's snapshot. The row lock that finds
-- this out is rolled back, because it would block a successor. A read-only transaction cannot lock,
-- and reads xmax instead. Since no lock on a record is ever committed without an update, a
-- committed xmax means a change.
CREATE OR REPLACE FUNCTION fence_internal.check_snapshot(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.reads_latest() THEN
    RETURN;
  ELSIF NOT current_setting('transaction_read_only')::boolean THEN
    PERFORM FROM fence_internal.record AS r WHERE (r.namespace, r.key) = (me.ns, me.key)
    FOR SHARE SKIP LOCKED;
    RAISE transaction_rollback;
  ELSIF EXISTS (
    SELECT FROM fence_internal.record AS r
    WHERE (r.namespace, r.key) = (me.ns, me.key) AND r.xmax <> r.xmin
      AND fence_internal.committed_since_snapshot(r.xmax))
  THEN
    RAISE serialization_failure
      USING MESSAGE = 'could not serialize access due to concurrent update';
  END IF;
EXCEPTION WHEN transaction_rollback THEN
  IF SQLSTATE <> '40000' THEN
    RAISE;
  END IF;
END $$;

-- Returns the record if the caller owns it. stored is what an append tells a superseded owner.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_owner(me fence_internal.claimant,
  stored boolean DEFAULT NULL)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.read_record(me);
  reason pg_catalog.text[] := fence_internal.judge_owner(r, me);
BEGIN
  IF reason IS NOT NULL THEN
    PERFORM fence_internal.check_home(me.ns);
    IF reason[1] = 'ZF004' THEN  -- the caller's own claim may be newer than the snapshot
      PERFORM fence_internal.check_snapshot(me);
    END IF;
    PERFORM fence_internal.refuse_owner(reason, me, r,
      jsonb_build_object('already_stored', CASE reason[1] WHEN 'ZF001' THEN stored END));
  END IF;
  RETURN r;
END $$;

-- A transaction must not commit the work of two owners of a key, unless it made the later claim
-- itself.
CREATE OR REPLACE FUNCTION fence_internal.check_epoch(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  PERFORM fence_internal.refuse(ARRAY['ZF012',
    'configuration: cannot use epoch %3$s for %1$s because this transaction already used epoch'
    ' %4$s', 'use only one epoch per key in a transaction'], me.ns, me.key,
    jsonb_build_object('asserted_epoch', me.epoch, 'stored_epoch', a.epoch))
  FROM fence_internal.assertion AS a
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id_if_assigned(), me.ns, me.key)
    AND a.epoch <> me.epoch AND NOT a.claimed;
END $$;

-- Like check_owner, for a write. idxs and payloads are those of an append.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_write(me fence_internal.claimant,
  idxs bigint[] DEFAULT NULL,
  payloads bytea[] DEFAULT NULL)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF fence_internal.judge_owner(r, me) IS NULL THEN
    RETURN r;
  END IF;
  PERFORM fence_internal.check_epoch(me);
  RETURN fence_internal.check_owner(me,
    (SELECT bool_and(EXISTS (
        SELECT FROM fence_internal.log_entry AS e
        WHERE (e.namespace, e.key, e.idx, e.epoch, e.payload)
          = (me.ns, me.key, b.idx, me.epoch, b.payload)))
      FROM unnest(idxs, payloads) AS b(idx, payload)));
END $$;

-- Whether the caller owns the key, and repeats the arguments of its claim. The claim has checked
-- them and the grant that it stored, so such a call needs no other check.
CREATE OR REPLACE FUNCTION fence_internal.repeats_claim(r fence_internal.record, epoch bigint,
  writer text)
RETURNS boolean LANGUAGE sql
RETURN r.epoch = epoch AND r.spelled = sha256(textsend(writer)) AND r.writer IS NOT NULL
  AND r.deleted_at IS NULL AND r.site = fence_internal.site()
  AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE');

-- Returns the record if the caller may write the key and owns it.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.admit_owner(ns text, key text, epoch bigint, writer text)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  r fence_internal.record;
  me fence_internal.claimant;
BEGIN
  SELECT * INTO r FROM fence_internal.record AS one
  WHERE (one.namespace, one.key) = (ns COLLATE "C", key COLLATE "C");
  IF fence_internal.repeats_claim(r, epoch, writer) THEN
    RETURN r;
  END IF;
  me := fence_internal.arguments(ns, key, epoch, writer);
  PERFORM fence_internal.admit(me, 'own');
  RETURN fence_internal.check_write(me);
END $$;

-- Has the commit check the owner in the record r, and store a renewal or release. The row of an
-- earlier assertion stays, because the commit must check that one. Returns true.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.add_assertion(r fence_internal.record, findable boolean,
  renewed_ms bigint DEFAULT 0, releases boolean DEFAULT false)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, released, lease_ms)
  VALUES (r.namespace, r.key, r.epoch, r.writer, releases, renewed_ms) ON CONFLICT DO NOTHING;
  IF FOUND THEN
    -- Only is_free can delay it.
    RETURN NOT findable OR fence_internal.keep_lock(r.holder);
  END IF;
  PERFORM fence_internal.refuse(ARRAY['ZF012',
    'configuration: cannot use epoch %3$s for %1$s because this transaction already used epoch'
    ' %4$s', 'use only one epoch per key in a transaction'], r.namespace, r.key,
    jsonb_build_object('asserted_epoch', r.epoch, 'stored_epoch', a.epoch))
  FROM fence_internal.assertion AS a
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)
    AND a.epoch <> r.epoch AND NOT a.claimed;
  IF releases OR renewed_ms > 0 THEN
    UPDATE fence_internal.assertion AS a
    SET released = a.released OR releases, lease_ms = greatest(a.lease_ms, renewed_ms)
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)
      AND (releases OR a.lease_ms < renewed_ms);
  END IF;
  RETURN true;
END $$;

-- The short path of admit_owner and add_assertion, in one statement. It returns false and does
-- nothing unless this is the transaction's first write, and the caller repeats its claim.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.assert_at_once(ns text, key text, epoch bigint,
  writer text,
  releases boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
#variable_conflict use_variable
BEGIN
  IF pg_current_xact_id_if_assigned() IS NULL AND current_setting('transaction_read_only') = 'off'
  THEN
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, released)
    SELECT r.namespace, r.key, r.epoch, r.writer, releases FROM fence_internal.record AS r
    WHERE (r.namespace, r.key) = (ns COLLATE "C", key COLLATE "C")
      AND CASE WHEN fence_internal.repeats_claim(r, epoch, writer)
        THEN fence_internal.keep_lock(r.holder) END;
  END IF;
  RETURN FOUND;
END $$;

-- Asserts the key.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.own(me fence_internal.claimant,
  idxs bigint[] DEFAULT NULL,
  payloads bytea[] DEFAULT NULL, findable boolean DEFAULT true)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.check_write(me, idxs, payloads);
  added boolean := fence_internal.add_assertion(r, findable);
BEGIN
  RETURN r;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_assert(namespace text, key text, epoch bigint,
  writer text) RETURNS void
SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  added boolean;
BEGIN
  -- In one expression, each transaction would also set up the two calls that it does not make.
  IF fence_internal.note_statement()
    AND NOT fence_internal.assert_at_once(namespace, key, epoch, writer, false)
  THEN
    added := fence_internal.add_assertion(
      fence_internal.admit_owner(namespace, key, epoch, writer), true);
  END IF;
END $$;

-- Only the first 64 keys can be found for eviction, to leave room in the lock table for the commit.
-- Without the setting, the server would plan each call that has few keys.
CREATE OR REPLACE FUNCTION fence.fence_assert_many(namespace text, keys jsonb, epoch bigint,
  writer text)
RETURNS void SECURITY DEFINER SET plan_cache_mode = force_generic_plan LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant :=
    ROW(fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']), NULL, NULL, NULL);
  names pg_catalog.text[];
  findable pg_catalog.text[] COLLATE pg_catalog."C";
  holders bigint[];
  admitted boolean;
  locked bigint;
BEGIN
  PERFORM fence_internal.check_list(keys, 'keys', 10000000,
    ARRAY(SELECT fence_internal.string_fault(k.element, 1024)
      FROM fence_internal.elements(keys) AS k WHERE fence_internal.fits(keys, 10000000)),
    ARRAY['ZF010', 'out_of_range: %7$s',
      'pass an array of integers or strings of 1 to 1024 bytes'], me.ns);
  me := fence_internal.identify(me.ns, NULL, epoch, writer);
  -- An assignment costs less than PERFORM.
  admitted := fence_internal.note_statement() AND fence_internal.admit(me, 'own') IS NULL;
  names := ARRAY(SELECT fence_internal.json_key(k.element) FROM fence_internal.elements(keys) AS k);
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
    PERFORM fence_internal.check_epoch(ROW(me.ns, k.key, me.epoch, me.writer))
    FROM unnest(names) AS k(key)
    WHERE (SELECT a.epoch <> me.epoch AND NOT a.claimed FROM fence_internal.assertion AS a
      WHERE (a.xact, a.namespace, a.key)
        = (pg_current_xact_id_if_assigned(), me.ns, k.key COLLATE "C"));
  END IF;
  -- check_write raises the refusal for a key that the caller does not own.
  holders := ARRAY(
    SELECT coalesce(
      (SELECT r.holder FROM fence_internal.record AS r
        WHERE (r.namespace, r.key) = (me.ns, k.key COLLATE "C")
          AND fence_internal.judge_owner(r, me) IS NULL),
      (fence_internal.check_write(ROW(me.ns, k.key, me.epoch, me.writer))).holder)
    FROM unnest(names) AS k(key));
  findable := names[1:64];
  WITH added AS (
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer)
    SELECT me.ns, unnest(names), me.epoch, me.writer ON CONFLICT DO NOTHING RETURNING key)
  SELECT count(fence_internal.keep_lock(holders[array_position(findable, added.key)]))
  INTO locked FROM added;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_assert_keys(namespace text, keys text[], epoch bigint,
  writer text)
RETURNS void LANGUAGE sql
RETURN fence.fence_assert_many(namespace, to_jsonb(keys), epoch, writer);

CREATE OR REPLACE FUNCTION fence.fence_check(namespace text, key text, epoch bigint, writer text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
BEGIN
  PERFORM fence_internal.admit(me, 'check'),
    fence_internal.check_owner(me),
    CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_snapshot(me) END;
  RETURN true;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.evict_others(invoker fence_internal.invoker,
  namespace text,
  key text, epoch bigint, writer text)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  begun pg_catalog.record;
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_evict(text, text, bigint, text)'),
    fence_internal.admit(me, 'own'),
    fence_internal.check_owner(me),
    fence_internal.check_snapshot(me);
  PERFORM FROM fence_internal.hold AS l WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0);
  IF NOT FOUND THEN
    RETURN ROW('0'::jsonb, NULL::fence_internal.eviction[]);
  END IF;
  begun := fence_internal.begin_on_holders(me, me.epoch, 0);
  RETURN ROW(to_jsonb(begun.evicted), begun.rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_evict(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  done fence_internal.outcome :=
    fence_internal.evict_others(current_user, namespace, key, epoch, writer);
BEGIN
  IF done.evictions IS NOT NULL THEN
    RETURN pg_catalog.int8pl(pg_catalog.int8(done.result),
      (fence_internal.evict_as_caller(done.evictions)).evicted);
  END IF;
  RETURN pg_catalog.int8(done.result);
END $$;

CREATE OR REPLACE FUNCTION fence.fence_drain(namespace text, key text, epoch bigint, writer text,
  timeout_ms bigint)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  began pg_catalog.timestamptz := clock_timestamp();
  r fence_internal.record;
BEGIN
  PERFORM fence_internal.require(timeout_ms >= 0, ARRAY['ZF010',
    'out_of_range: timeout_ms must be an integer from 0 to 9223372036854775807',
    'pass the longest time to wait in milliseconds, or 0 for no wait'], me.ns, me.key),
    fence_internal.admit(me, 'own');
  r := fence_internal.check_owner(me);
  PERFORM fence_internal.check_snapshot(me);
  WHILE EXISTS (
    SELECT FROM fence_internal.lock AS l
    WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0) AND l.id <> r.holder
      AND l.pid <> pg_backend_pid())
  LOOP
    IF fence_internal.ms_since(began) >= timeout_ms THEN
      RETURN false;
    END IF;
    PERFORM pg_sleep(0.01);
  END LOOP;
  RETURN true;
END $$;
-- The deferred triggers that check a transaction's assertions as it commits.

-- False if the deferred trigger that calls this may have been fired by SET CONSTRAINTS, from the
-- client's statement or a nested one, or by PREPARE TRANSACTION. A wrong true only locks the key
-- early.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_commit() RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  stack pg_catalog.text COLLATE pg_catalog."C";
BEGIN
  GET DIAGNOSTICS stack = PG_CONTEXT;
  RETURN stack NOT LIKE E'%\n%\n%'
    AND (current_query() COLLATE "C" ILIKE ANY ('{%constraints%, %prepare%}')) IS NOT TRUE;
END $$;

-- The text without its comments and constants, and with only the first word of each quoted name.
CREATE OR REPLACE FUNCTION fence_internal.bare_sql(query text) RETURNS text STABLE LANGUAGE sql
RETURN regexp_replace(query COLLATE "C", concat_ws('|',
  E'--[^\n\r]*', '/[*]([^*]|[*]+[^*/])*[*]+/',
  '''[^'']*''', E'\\m[eE]''([^''\\\\]|\\\\.|'''')*''', E'"(\\w*)[^"]*"',
  '[$][$]([$]{0,1}[^$])*[$][$]', E'[$]\\w+[$].*[$]\\w+[$]'), E' \\3 ', 'g');

-- Whether the client's message ends its first transaction with PREPARE TRANSACTION. Only the text
-- tells that from a commit.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_prepare() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF (current_query() COLLATE "C" ILIKE '%prepare%transaction%') IS NOT TRUE THEN
    RETURN false;
  END IF;
  RETURN (regexp_match(fence_internal.bare_sql(current_query()) COLLATE "C",
    -- A nested comment has left its end.
    E'(^|;|[*]/)\\s*(commit\\M|end\\M|prepare\\s+transaction\\s*(;|$))', 'i'))[2] ILIKE 'prepare%';
END $$;

-- For a call that holds locks until the commit, but asserts no key. Its row in the table assertion
-- names no key, and only fires check_at_commit. Returns true.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.forbid_prepare() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, claimed)
  VALUES ('', '', 0, 'none', true) ON CONFLICT DO NOTHING;
  RETURN true;
END $$;

-- Otherwise the server refuses PREPARE TRANSACTION itself, as it does by default.
CREATE OR REPLACE FUNCTION fence_internal.allows_prepare() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('max_prepared_transactions') <> '0';

-- The deciding check. Both triggers first try it in one statement, which is enough if the key's
-- lock is free and the caller is the owner.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.confirm(me fence_internal.claimant, releases boolean)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  locked boolean := false;
BEGIN
  WHILE NOT locked LOOP
    locked :=
      fence_internal.lock_key(me, CASE WHEN releases THEN 'release' ELSE 'commit' END, began);
    PERFORM fence_internal.check_owner(me);
    IF NOT fence_internal.reads_latest() THEN  -- an old snapshot still shows the superseded record
      PERFORM fence_internal.check_snapshot(me);
    END IF;
  END LOOP;
END $$;

-- An append that is its transaction's first write adds no row to the table assertion, which would
-- be a quarter of its cost. Its entry has this deferred trigger instead. If the trigger cannot
-- confirm the owner at once, it adds the row. Code that needs the row earlier fires the trigger
-- with SET CONSTRAINTS.
CREATE OR REPLACE FUNCTION fence_internal.check_entry() RETURNS trigger SECURITY DEFINER LANGUAGE
  plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  stack pg_catalog.text;
BEGIN
  -- No query runs at a driver's Sync. Nor does one in autovacuum, where an index's function could
  -- fire this early, and so leave no deferred trigger to refuse; see admit.
  GET DIAGNOSTICS stack = PG_CONTEXT;
  IF (current_query() IS NULL AND strpos(stack, E'\n') = 0 OR fence_internal.is_commit())
    AND fence_internal.reads_latest()
    AND pg_try_advisory_xact_lock_shared(fence_internal.key_lock(NEW.namespace, NEW.key))
  THEN
    PERFORM FROM fence_internal.record AS r
    WHERE r.namespace = NEW.namespace AND r.key = NEW.key AND r.epoch = NEW.epoch
      AND r.writer IS NOT NULL AND r.deleted_at IS NULL AND r.site = fence_internal.site();
    IF FOUND THEN
      RETURN NULL;
    END IF;
  END IF;
  -- The commit must check the earliest epoch that the transaction used.
  INSERT INTO fence_internal.assertion AS a(namespace, key, epoch, writer)
  VALUES (NEW.namespace, NEW.key, NEW.epoch, NEW.writer)
  ON CONFLICT (xact, namespace, key)
  DO UPDATE SET epoch = NEW.epoch, writer = NEW.writer, claimed = false WHERE a.epoch <> NEW.epoch;
  RETURN NULL;
END $$;
IF old_version < '{0,2,0}' THEN
-- The condition exempts restored rows. A transaction id would not, because another cluster repeats
-- it.
CREATE CONSTRAINT TRIGGER check_entry AFTER INSERT ON fence_internal.entry
DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.xact_start = now())
EXECUTE FUNCTION fence_internal.check_entry();
ALTER TABLE fence_internal.entry ENABLE ALWAYS TRIGGER check_entry;
END IF;

CREATE OR REPLACE FUNCTION fence_internal.check_at_commit()
RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ignored boolean;  -- an assignment costs less than PERFORM
BEGIN
  -- Fired early, the trigger defers itself again. It does so once for each statement, or a commit
  -- would loop.
  IF NOT fence_internal.is_commit() THEN
    IF fence_internal.is_prepare() THEN
      PERFORM fence_internal.refuse(ARRAY['ZF006',
        'cannot_prepare: cannot prepare a transaction that has fenced writes or assertions,'
        ' because ownership cannot be checked at COMMIT PREPARED',
        'repeat the transaction, which was rolled back, and end it with COMMIT']);
    ELSIF NEW.deferred_at IS DISTINCT FROM statement_timestamp() THEN
      SET CONSTRAINTS fence_internal.check_at_commit DEFERRED;
      UPDATE fence_internal.assertion SET deferred_at = statement_timestamp() WHERE ctid = NEW.ctid;
      RETURN NULL;
    END IF;
    -- The transaction may go on, so a cursor must not own the key's lock; see keep_lock.
    PERFORM fence_internal.confirm(ROW(a.namespace, a.key, a.epoch, a.writer), a.released)
    FROM fence_internal.assertion AS a WHERE a.ctid = NEW.ctid AND NOT a.claimed;
  END IF;
  DELETE FROM fence_internal.assertion WHERE ctid = NEW.ctid;
  IF NOT FOUND THEN  -- the row was updated, and its new version has its own event
    RETURN NULL;
  ELSIF NOT NEW.claimed AND fence_internal.reads_latest()
    AND fence_internal.try_lock_key(fence_internal.key_lock(NEW.namespace, NEW.key), NEW.released)
  THEN
    PERFORM FROM fence_internal.record AS r
    WHERE r.namespace = NEW.namespace AND r.key = NEW.key AND r.epoch = NEW.epoch
      AND r.writer = NEW.writer AND r.deleted_at IS NULL AND r.site = fence_internal.site();
  ELSE
    FOUND := NEW.claimed;  -- a claim has had the key's exclusive lock since it was checked
  END IF;
  IF NOT FOUND THEN
    PERFORM fence_internal.confirm(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer),
      NEW.released);
  END IF;
  IF fence_internal.has_notes() THEN
    PERFORM fence_internal.check_transaction(NEW);
  END IF;

  IF NEW.trimmed >= 0 THEN
    UPDATE fence_internal.record AS r SET trimmed = greatest(r.trimmed, NEW.trimmed)
    WHERE (r.namespace, r.key) = (NEW.namespace, NEW.key);
  END IF;
  IF NEW.released THEN
    IF NOT fence_internal.end_brief_hold(NEW) THEN
      PERFORM fence_internal.keep_release(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer)),
        fence_internal.end_ownership(NEW.namespace, NEW.key);
    END IF;
  ELSIF NEW.lease_ms > 0 THEN
    IF pg_advisory_xact_lock_shared(
        fence_internal.lease_lock(fence_internal.key_lock(NEW.namespace, NEW.key))) IS NULL
      OR NOT fence_internal.is_free(fence_internal.renewing_lock())
    THEN
      PERFORM fence_internal.await_renewer(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer));
    END IF;
    ignored := fence_internal.extend_lease(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer),
      NEW.lease_ms) IS NULL;
  ELSIF NOT NEW.claimed THEN
    RETURN NULL;
  END IF;
  ignored := fence_internal.flush_at_commit();
  RETURN NULL;
END $$;
IF old_version < '{0,2,0}' THEN
CREATE CONSTRAINT TRIGGER check_at_commit AFTER INSERT OR UPDATE ON fence_internal.assertion
DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fence_internal.check_at_commit();
ALTER TABLE fence_internal.assertion ENABLE ALWAYS TRIGGER check_at_commit;
END IF;
-- Claims and deletes. They hold the key's exclusive lock until their transaction ends.

-- A snapshot from before the lock could miss the commit that the lock waited for. Unlike the
-- extension, SQL cannot read past it, not even in autocommit mode.
CREATE OR REPLACE FUNCTION fence_internal.check_isolation(me fence_internal.claimant,
  action text DEFAULT 'take %1$s')
RETURNS void LANGUAGE sql
RETURN fence_internal.require(fence_internal.reads_latest(),
  ARRAY['ZF012',
    'configuration: the SQL edition cannot ' || action
      || ' at isolation level REPEATABLE READ or SERIALIZABLE',
    'make this call in a READ COMMITTED transaction; other writes may use any level'],
  me.ns, me.key);

-- Raises the refusal that the commit would, if this transaction has asserted the key and lost it.
CREATE OR REPLACE FUNCTION fence_internal.check_earlier_assertion(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  PERFORM fence_internal.check_owner(ROW(a.namespace, a.key, a.epoch, a.writer))
  FROM fence_internal.assertion AS a
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id_if_assigned(), me.ns, me.key)
    AND NOT a.claimed;
END $$;

-- Under the exclusive lock, before the record changes. An earlier assertion is checked before it is
-- replaced, or rows written under a lost epoch would commit.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.replace_assertion(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN  -- otherwise it has appended nothing
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  END IF;
  INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, claimed)
  VALUES (me.ns, me.key, me.epoch, me.writer, true)
  ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN
    PERFORM fence_internal.check_earlier_assertion(me);
    UPDATE fence_internal.assertion AS a
    SET epoch = me.epoch, writer = me.writer, claimed = true, released = false, lease_ms = 0
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), me.ns, me.key);
  END IF;
END $$;

-- Returns the same trimmed and last as the view log. If most logs are short, the planner computes
-- that view's max() by reading a long log whole, and an upgrade must not replace the view.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.log_range(me fence_internal.claimant, OUT trimmed bigint,
  OUT last bigint) LANGUAGE plpgsql AS $$
BEGIN
  SELECT l.trimmed,
    coalesce((
        SELECT e.idx FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key) = (me.ns, me.key) AND e.epoch > l.buried AND e.idx > l.trimmed
        ORDER BY e.idx DESC LIMIT 1),
      l.trimmed)
  INTO trimmed, last FROM fence_internal.log AS l WHERE (l.namespace, l.key) = (me.ns, me.key);
END $$;

-- The last idx ever stored, or -1.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.last_idx(me fence_internal.claimant)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN coalesce((fence_internal.log_range(me)).last, -1);
END $$;

-- The same without reading the record again. Only under the exclusive lock, which keeps a trim from
-- committing in between.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.log_end(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  last bigint;
BEGIN
  SELECT e.idx INTO last FROM fence_internal.entry AS e
  WHERE (e.namespace, e.key) = (r.namespace, r.key) AND e.epoch > r.buried AND e.idx > r.trimmed
  ORDER BY e.idx DESC LIMIT 1;
  RETURN greatest(last, r.trimmed,
    CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL
      THEN fence_internal.pending_trim(r.namespace, r.key) END);
END $$;

-- Makes a revocation and an adoption wait for this claim, whose record they would not see. Returns
-- false if a revocation is under way; see forget_grantee.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.show_claim() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  LOCK fence_internal.record IN ROW EXCLUSIVE MODE;
  RETURN pg_try_advisory_xact_lock_shared(fence_internal.revoke_lock());
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- Under the exclusive lock, with r the key's record. Makes the caller the owner and returns the
-- last idx, or NULL.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.take_key(me fence_internal.claimant,
  r fence_internal.record,
  given_writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  last bigint := CASE WHEN r.key IS NULL THEN -1 ELSE fence_internal.log_end(r) END;
  spelling pg_catalog.bytea := sha256(textsend(given_writer));
  role pg_catalog.oid := CASE
    WHEN fence_internal.show_claim() THEN fence_internal.grantee(me.ns, true) END;
  asserted boolean := fence_internal.replace_assertion(me) IS NULL;  -- costs less than PERFORM
BEGIN
  IF role IS NULL THEN  -- see lock_if_idle
    PERFORM fence_internal.admit(me, 'own');
  END IF;
  UPDATE fence_internal.record AS one
  SET (epoch, writer, deleted_at, tail, site, spelled, grantee, holder)
    = (me.epoch, me.writer, NULL, last, fence_internal.site(), spelling, role,
      fence_internal.next_holder_lock(me, one.holder))
  WHERE (one.namespace, one.key) = (me.ns, me.key);
  IF NOT FOUND THEN
    INSERT INTO fence_internal.record
    VALUES (me.ns, me.key, me.epoch, me.writer, NULL, last, -1, me.epoch - 1, fence_internal.site(),
      spelling, role, fence_internal.next_holder_lock(me, NULL));
  END IF;
  RETURN nullif(last, -1);
END $$;

-- An owner's calls trust the role in the record, so a revocation must clear it. The lock waits for
-- open claims, whose records the UPDATE would not see.
CREATE OR REPLACE FUNCTION fence_internal.forget_grantee() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_isolation(ROW(NULL, NULL, NULL, NULL), 'revoke a grant'),
    pg_advisory_xact_lock(fence_internal.revoke_lock());
  UPDATE fence_internal.record AS r SET grantee = NULL
  WHERE r.grantee = OLD.role AND r.namespace = coalesce(OLD.namespace, r.namespace)
    AND r.writer IS NOT NULL AND r.deleted_at IS NULL;
  RETURN NULL;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
IF old_version < '{0,2,0}' THEN
CREATE TRIGGER forget_grantee AFTER UPDATE OR DELETE ON fence_internal.access FOR EACH ROW
WHEN (OLD.may_write) EXECUTE FUNCTION fence_internal.forget_grantee();
ALTER TABLE fence_internal.access ENABLE ALWAYS TRIGGER forget_grantee;
END IF;

-- True for a takeover, false if the caller is the owner already. These are the rules of judge_claim
-- in core/state/ownership.cc.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_takeover(me fence_internal.claimant,
  r fence_internal.record)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  reason pg_catalog.text[];
BEGIN
  IF r.epoch IS NULL THEN
    r.epoch := (SELECT n.floor FROM fence_internal.namespace AS n WHERE n.namespace = me.ns);
  END IF;
  IF me.epoch > coalesce(r.epoch, -1) THEN
    RETURN true;
  END IF;
  reason := CASE
    WHEN r.key IS NULL THEN ARRAY['ZF001',
      'stale_epoch: cannot claim %1$s at epoch %3$s because keys in its namespace were purged up'
      ' to epoch %4$s', 'claim an epoch above %4$s']
    WHEN r.deleted_at IS NOT NULL THEN ARRAY['ZF001',
      'stale_epoch: cannot claim %1$s at epoch %3$s because it was deleted at epoch %4$s',
      'claim an epoch above %4$s']
    WHEN r.writer IS NULL THEN ARRAY['ZF001',
      'stale_epoch: cannot claim %1$s at epoch %3$s because its epochs up to %4$s are used up,'
      ' although it has no owner', 'claim an epoch above %4$s']
    WHEN me.epoch < r.epoch THEN ARRAY['ZF001',
      'stale_epoch: cannot claim %1$s at epoch %3$s because it is already owned at epoch %4$s'
      ' (writer %5$s)', 'stop work on the key, or claim an epoch above %4$s to take it over']
    WHEN r.site <> fence_internal.site() THEN ARRAY['ZF007',
      'lineage_changed: %1$s was claimed at epoch %4$s before a failover, restore or copy of the'
      ' database', 'call fence_acquire or claim an epoch above %4$s']
    WHEN me.writer <> r.writer THEN ARRAY['ZF002',
      'other_writer: cannot claim %1$s at epoch %4$s because another writer (%5$s) owns it at that'
      ' epoch', 'stop work on the key, and give each owner a higher epoch than the last'] END;
  IF reason IS NOT NULL THEN
    PERFORM fence_internal.refuse_owner(reason, me, r,
      jsonb_build_object('deleted', CASE reason[1] WHEN 'ZF001' THEN r.deleted_at IS NOT NULL END));
  END IF;
  RETURN false;
END $$;

-- The check comes before the lock too, so that a stale claim never queues, and a re-open only
-- asserts.
CREATE OR REPLACE FUNCTION fence_internal.claim(me fence_internal.claimant, writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  locked boolean := false;
  r fence_internal.record := fence_internal.read_record(me);
  recorded boolean;
BEGIN
  WHILE fence_internal.is_takeover(me, r) LOOP
    IF locked THEN
      recorded := r.key IS NULL OR fence_internal.record_takeover(me, r, NULL, 0);
      RETURN fence_internal.take_key(me, r, writer);
    END IF;
    PERFORM fence_internal.check_isolation(me);
    locked := fence_internal.lock_key(me, 'claim', began);
    r := fence_internal.read_record(me);
  END LOOP;
  PERFORM fence_internal.own(me), fence_internal.commit_like_a_write();
  RETURN nullif(fence_internal.last_idx(me), -1);
END $$;

CREATE OR REPLACE FUNCTION fence.oplog_metadata_upsert(namespace text, key text, epoch bigint,
  writer text)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
BEGIN
  PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  RETURN fence_internal.claim(me, writer);
END $$;

CREATE OR REPLACE FUNCTION fence.try_oplog_metadata_upsert(namespace text, key text, epoch bigint,
  writer text)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  detail pg_catalog.text;
BEGIN
  RETURN jsonb_build_object('owned', true,
    'last', fence.oplog_metadata_upsert(namespace, key, epoch, writer)::text);
EXCEPTION WHEN SQLSTATE 'ZF001' OR SQLSTATE 'ZF002' THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN detail::jsonb || jsonb_build_object('owned', false);
END $$;

-- The epoch in a JSON number or decimal string, or NULL.
CREATE OR REPLACE FUNCTION fence_internal.json_epoch(given jsonb) RETURNS bigint LANGUAGE plpgsql
  AS $$
DECLARE
  number pg_catalog.numeric := CASE
    WHEN jsonb_typeof(given) = 'number' OR given #>> '{}' ~ '^(0|[1-9][0-9]{0,18})$'
      THEN given #>> '{}' END;
BEGIN
  RETURN
    CASE WHEN number BETWEEN 0 AND 9223372036854775807 AND number = trunc(number) THEN number END;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.json_key(given jsonb) RETURNS text LANGUAGE sql
RETURN CASE jsonb_typeof(given) WHEN 'number' THEN given::bigint::text ELSE given #>> '{}' END;

-- What is wrong with an element of claims, or NULL. These are the rules of take_claim in
-- core/json/json_list.cc.
CREATE OR REPLACE FUNCTION fence_internal.claim_fault(element jsonb) RETURNS text LANGUAGE sql
RETURN CASE
  WHEN jsonb_typeof(element) <> 'object' THEN 'is not an object'
  WHEN fence_internal.string_fault(element->'key', 1024) IS NOT NULL
    THEN 'has no key that is a string of 1 to 1024 bytes or a 64-bit integer'
  WHEN fence_internal.json_epoch(element->'epoch') IS NULL
    THEN 'has no epoch that is an integer from 0 to 9223372036854775807' END;

-- The keys are checked in the caller's order, and locked in byte order so that two calls cannot
-- deadlock.
CREATE OR REPLACE FUNCTION fence.oplog_metadata_upsert_many(namespace text, claims jsonb,
  writer text)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant :=
    ROW(fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']), NULL, NULL, NULL);
  claimants fence_internal.claimant[];
  keys pg_catalog.text[];
  repeated bigint;
BEGIN
  me := fence_internal.identify(me.ns, NULL, 0, writer);
  PERFORM fence_internal.check_list(claims, 'claims', 1000000,
    ARRAY(SELECT fence_internal.claim_fault(c.element) FROM fence_internal.elements(claims) AS c
      WHERE fence_internal.fits(claims, 1000000)),
    ARRAY['ZF010', 'out_of_range: %7$s',
      'pass a JSON array of objects with the members key and epoch'], me.ns);
  keys := ARRAY(
    SELECT fence_internal.json_key(c.element->'key') FROM fence_internal.elements(claims) AS c);
  repeated := (SELECT min(second) FROM (SELECT (array_agg(k.place ORDER BY k.place))[2]
    FROM unnest(keys) WITH ORDINALITY AS k(key, place) GROUP BY k.key) AS places(second));
  PERFORM fence_internal.require(repeated IS NULL, ARRAY['ZF010',
    'out_of_range: duplicate key in element %6$s of claims', 'list each key only once'], me.ns,
    NULL, repeated);
  PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  claimants := ARRAY(
    SELECT ROW(me.ns, c.key, fence_internal.json_epoch(c.element->'epoch'),
      me.writer)::fence_internal.claimant
    FROM ROWS FROM (unnest(keys), jsonb_array_elements(claims)) AS c(key, element));
  PERFORM fence_internal.is_takeover(c, fence_internal.read_record(c)) FROM unnest(claimants) AS c;
  RETURN (SELECT coalesce(
      jsonb_agg(jsonb_build_object('key', t.key, 'last', t.last::text) ORDER BY t.ordinality), '[]')
    FROM (SELECT c.key, c.ordinality,
        fence_internal.claim(ROW(c.ns, c.key, c.epoch, c.writer), $3) AS last
      FROM unnest(claimants) WITH ORDINALITY AS c ORDER BY c.key) AS t);
END $$;

CREATE OR REPLACE FUNCTION fence.fenced_delete(namespace text, key text, epoch bigint, writer text)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  began pg_catalog.timestamptz := clock_timestamp();
  locked boolean := false;
  r fence_internal.record;
  entries bigint;
BEGIN
  PERFORM fence_internal.admit(me, 'write'), fence_internal.check_home(me.ns);
  LOOP
    r := fence_internal.read_record(me);
    IF r.deleted_at IS NOT NULL AND (r.epoch, r.writer) = (me.epoch, me.writer) THEN
      PERFORM fence_internal.commit_like_a_write();
      RETURN 0;
    END IF;
    PERFORM fence_internal.check_owner(me), fence_internal.check_isolation(me, 'delete %1$s');
    EXIT WHEN locked;
    locked := fence_internal.lock_key(me, 'take', began);
  END LOOP;
  PERFORM fence_internal.replace_assertion(me);
  SELECT count(*) INTO entries FROM fence_internal.log_entry AS e
  WHERE (e.namespace, e.key) = (me.ns, me.key);
  UPDATE fence_internal.record AS one
  SET deleted_at = clock_timestamp(), buried = me.epoch, trimmed = -1
  WHERE (one.namespace, one.key) = (me.ns, me.key);
  UPDATE fence_internal.assertion AS a SET trimmed = -1
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), me.ns, me.key) AND a.trimmed >= 0;
  PERFORM fence_internal.erase(me);
  RETURN entries;
END $$;
-- The line of campaigns that wait for a key. These are the rules of core/lease/campaign.cc. Nobody
-- waits for the row of a place. free_ms is for how long the key has been free, or NULL while it is
-- held.

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.place_counts(seen timestamptz, free_ms bigint)
RETURNS boolean LANGUAGE sql
RETURN abs(fence_internal.ms_since(seen))
  < CASE WHEN free_ms >= 2000 THEN 2000 ELSE 30000 END;

-- Given that no lease runs.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.free_ms(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN coalesce(CASE
      WHEN r.deleted_at IS NOT NULL THEN abs(fence_internal.ms_since(r.deleted_at))
      WHEN r.writer IS NULL
        THEN (SELECT abs(fence_internal.ms_since(h.at)) FROM fence_internal.handover AS h
          WHERE (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch))
      ELSE (SELECT greatest(0, fence_internal.ms_since(l.renewed_at) - l.length_ms)
        FROM fence_internal.lease AS l
        WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch)) END,
    2000);
END $$;

-- How many campaigns a caller that arrived at this time must wait for, or NULL if the line has no
-- row.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.places_ahead(me fence_internal.claimant,
  arrival timestamptz,
  free_ms bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT sum((c.since < arrival AND fence_internal.place_counts(c.seen, free_ms))::integer)
    FROM fence_internal.campaign AS c WHERE (c.namespace, c.key) = (me.ns, me.key));
END $$;

-- Removes the caller's place, and returns whether it had one. It also removes the places that no
-- longer count, because passed waiters would count again once the key is held.
CREATE OR REPLACE FUNCTION fence_internal.leave_line(me fence_internal.claimant, free_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  had_place boolean;
BEGIN
  WITH gone AS (DELETE FROM fence_internal.campaign
    WHERE ctid = ANY (ARRAY(
        SELECT c.ctid FROM fence_internal.campaign AS c
        WHERE (c.namespace, c.key) = (me.ns, me.key)
          AND (c.writer = me.writer OR NOT fence_internal.place_counts(c.seen, free_ms))
        FOR UPDATE SKIP LOCKED))
    RETURNING writer, seen)
  SELECT EXISTS (
    SELECT FROM gone WHERE writer = me.writer AND fence_internal.place_counts(seen, NULL))
  INTO had_place;
  RETURN had_place;
END $$;

IF old_version < '{0,3,0}' THEN
-- For the views, which cannot read an unlogged table on a standby. Both run as the views' user.
-- [PUBLIC may select] It shows only the namespaces that current_user may read.
CREATE OR REPLACE VIEW fence_internal.readable_place WITH (security_barrier) AS
SELECT c.namespace, c.key, c.label, c.since FROM fence_internal.campaign AS c
WHERE fence_internal.place_counts(c.seen, NULL)
  AND EXISTS (SELECT FROM fence_internal.readable WHERE namespace IN ('', c.namespace));
END IF;
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.places()
RETURNS SETOF fence_internal.readable_place STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF NOT pg_is_in_recovery() THEN
    RETURN QUERY TABLE fence_internal.readable_place;
  END IF;
END $$;
-- When a lease or the wait after a failover began, and what is left of it on the wall clock.

IF old_version < '{0,4,0}' THEN
-- The latest time that was found far in the future, and when that was, in Unix microseconds. They
-- are sequences because the caller that notices is usually refused, and rolls back. Each term
-- notes them again.
CREATE SEQUENCE fence_internal.future_time MINVALUE 0;
CREATE SEQUENCE fence_internal.future_time_seen MINVALUE 0;
END IF;

-- A wait of length_ms that begins still later than that began before the clock was set back. It
-- counts from when this was first seen, or it would never end. Other times are returned unchanged.
-- Any role may call this, so it notes the latest stored time and never the argument.
-- [PUBLIC may execute] It only notes a stored time.
CREATE OR REPLACE FUNCTION fence_internal.not_in_future(began timestamptz, length_ms bigint)
RETURNS timestamptz SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  began_us bigint := extract(epoch FROM began) * 1000000;
  now_us bigint := extract(epoch FROM clock_timestamp()) * 1000000;
  latest_us bigint;
BEGIN
  IF (began_us > now_us + greatest(length_ms, 0) * 1000) IS NOT TRUE THEN
    RETURN began;
  ELSIF (began_us <= pg_sequence_last_value('fence_internal.future_time')
    AND pg_sequence_last_value('fence_internal.future_time_seen') <= now_us) IS NOT TRUE
  THEN
    IF current_setting('transaction_read_only')::boolean THEN
      RETURN began;
    END IF;
    SELECT greatest(extract(epoch FROM max(l.renewed_at)) * 1000000,
      pg_sequence_last_value('fence_internal.term_began'),
      pg_sequence_last_value('fence_internal.wait_began')) INTO latest_us
    FROM fence_internal.lease AS l;
    IF (began_us <= latest_us) IS NOT TRUE THEN
      RETURN began;
    END IF;
    PERFORM setval('fence_internal.future_time_seen', now_us),
      setval('fence_internal.future_time', latest_us);
  END IF;
  RETURN to_timestamp(pg_sequence_last_value('fence_internal.future_time_seen') / 1e6);
END $$;

-- After a promotion or adoption a lease runs its full length again, because renewals may be lost. A
-- restart loses none, since each is flushed.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.lease_began(l fence_internal.lease, term_began_us bigint)
RETURNS timestamptz LANGUAGE sql
RETURN CASE
  WHEN greatest(l.renewed_at, to_timestamp(term_began_us / 1e6::float8)) <= clock_timestamp()
    THEN greatest(l.renewed_at, to_timestamp(term_began_us / 1e6::float8))
  ELSE greatest(fence_internal.not_in_future(l.renewed_at, l.length_ms),
    fence_internal.not_in_future(to_timestamp(term_began_us / 1e6::float8), l.length_ms)) END;

-- Unless term_began_us is a variable or a column, the server cannot inline lease_began, and plans
-- it for each statement.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.ms_left(l fence_internal.lease, term_began_us bigint)
RETURNS bigint LANGUAGE sql
RETURN greatest(0, l.length_ms
  - greatest(0, fence_internal.ms_since(fence_internal.lease_began(l, term_began_us))));

-- For how long a key that was not claimed at this site may have a lease that a failover or restore
-- has lost.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.missed_ms(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  began_us bigint := coalesce(pg_sequence_last_value('fence_internal.wait_began'), 0);
  wait_ms bigint;
BEGIN
  IF began_us = 0 OR r.site = fence_internal.site() THEN
    RETURN 0;
  END IF;
  wait_ms := fence_internal.setting_ms('failover_wait');
  RETURN greatest(0, wait_ms - greatest(0,
    fence_internal.ms_since(fence_internal.not_in_future(to_timestamp(began_us / 1e6), wait_ms))));
END $$;
-- Leases on keys. They decide who may acquire, and no write reads them, so the clock cannot let two
-- owners write.

-- What is left of the lease of the record's owner. It counts a renewal or release that this
-- transaction has not yet committed.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.lease_left_ms(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  term_began_us bigint;
  left_ms bigint;
BEGIN
  IF r.writer IS NULL OR r.deleted_at IS NOT NULL THEN
    RETURN 0;
  END IF;
  term_began_us := pg_sequence_last_value('fence_internal.term_began');
  SELECT fence_internal.ms_left(l, term_began_us) INTO left_ms FROM fence_internal.lease AS l
  WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch);
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    left_ms := coalesce((
        SELECT CASE WHEN a.released THEN 0 ELSE greatest(a.lease_ms, left_ms) END
        FROM fence_internal.assertion AS a
        WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)),
      left_ms);
  END IF;
  RETURN coalesce(left_ms, 0);
END $$;

-- Under the key's lock. A longer lease stays, which the locked row decides, since two sessions may
-- renew at once.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.extend_lease(me fence_internal.claimant, lease_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  term_began_us bigint;
BEGIN
  -- No more is left of a lease than its length.
  UPDATE fence_internal.lease AS l
  SET epoch = me.epoch, renewed_at = clock_timestamp(), length_ms = lease_ms
  WHERE (l.namespace, l.key) = (me.ns, me.key) AND l.length_ms <= lease_ms;
  IF FOUND THEN
    RETURN;
  END IF;
  term_began_us := pg_sequence_last_value('fence_internal.term_began');
  INSERT INTO fence_internal.lease AS l
  VALUES (me.ns, me.key, me.epoch, clock_timestamp(), lease_ms)
  ON CONFLICT (namespace, key)
  DO UPDATE SET epoch = me.epoch, renewed_at = excluded.renewed_at, length_ms = lease_ms
  WHERE l.epoch <> me.epoch OR fence_internal.ms_left(l, term_began_us) <= lease_ms;
END $$;

-- Locks the row of the lease, which fence_renew_many may hold, inserting a void one if there is
-- none. The SET clause restores the caller's timeout.
CREATE OR REPLACE FUNCTION fence_internal.try_lock_lease(me fence_internal.claimant,
  wait_ms integer)
RETURNS boolean SET lock_timeout = 1 LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('lock_timeout', wait_ms::text, true);
  INSERT INTO fence_internal.lease VALUES (me.ns, me.key, -1, clock_timestamp(), 0)
  ON CONFLICT (namespace, key) DO UPDATE SET epoch = -1 WHERE false;
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;

-- The session whose fence_renew_many has locked that row, if it is known. Any other renewer may be
-- healthy, and must not be evicted in its place.
CREATE OR REPLACE FUNCTION fence_internal.renewers(me fence_internal.claimant)
RETURNS SETOF integer LANGUAGE plpgsql AS $$
DECLARE
  locker pg_catalog.xid := (SELECT l.xmax FROM fence_internal.lease AS l
    WHERE (l.namespace, l.key) = (me.ns, me.key));
BEGIN
  RETURN QUERY
  SELECT l.pid FROM fence_internal.hold AS l WHERE l.pid <> pg_backend_pid() GROUP BY l.pid
  HAVING bool_or(l.id = fence_internal.renewing_lock())
    AND (bool_or(l.id = coalesce(fence_internal.renewer_lock(locker),
        fence_internal.lease_lock(fence_internal.key_lock(me.ns, me.key))))
      OR l.pid IN (SELECT x.pid FROM pg_locks AS x
        WHERE x.transactionid = locker AND x.granted AND x.mode = 'ExclusiveLock'));
END $$;

-- Locks that row after a brief wait, or after evicting an idle renewer.
CREATE OR REPLACE FUNCTION fence_internal.lock_lease(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  listed_at pg_catalog.timestamptz;
BEGIN
  IF fence_internal.try_lock_lease(me, 20) THEN
    RETURN true;
  END IF;
  listed_at := clock_timestamp();
  RETURN CASE
    WHEN (fence_internal.terminate_idle(me,
      ARRAY(SELECT fence_internal.renewers(me) EXCEPT SELECT fence_internal.honoured()),
      listed_at, fence_internal.setting_ms('evict_after'))).evicted IS NULL THEN false
    ELSE fence_internal.try_lock_lease(me, 300) END;
END $$;

-- Before the lease is written under the key's exclusive lock or its lease lock. Raises 55P03 after
-- commit_wait.
CREATE OR REPLACE FUNCTION fence_internal.await_renewer(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
BEGIN
  WHILE NOT (fence_internal.is_free(fence_internal.renewing_lock())
    OR fence_internal.lock_lease(me))
  LOOP
    -- Each attempt ends before the server would check for a deadlock.
    IF fence_internal.waits_for_us(ARRAY(SELECT fence_internal.renewers(me))) THEN
      RAISE deadlock_detected
          USING MESSAGE = 'deadlock detected with a session that is renewing this lease',
        HINT = 'retry the transaction';
    ELSIF fence_internal.ms_since(began) > fence_internal.setting_ms('commit_wait') THEN
      RAISE lock_not_available
          USING MESSAGE = concat('could not lock a lease that another session is renewing',
            fence_internal.held_by(ARRAY(SELECT fence_internal.renewers(me)))),
        HINT = 'retry; if that process is paused, end it with pg_terminate_backend';
    END IF;
  END LOOP;
END $$;

-- Under the key's exclusive lock. Leaves the key without an owner, if it has one.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.end_ownership(ns text, of_key text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  ended bigint;
BEGIN
  UPDATE fence_internal.record AS r SET writer = NULL
  WHERE (r.namespace, r.key) = (ns COLLATE "C", of_key COLLATE "C") AND r.writer IS NOT NULL
    AND r.deleted_at IS NULL
  RETURNING r.epoch INTO ended;
  IF FOUND THEN
    INSERT INTO fence_internal.handover VALUES (ns, of_key, ended, clock_timestamp(), true)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = ended, at = excluded.at, released = true, label = NULL;
  END IF;
END $$;

-- The short path of keep_release and end_ownership, once the commit has confirmed the owner. It is
-- for a hold that gets no row of history, because it was brief and its lease surely runs. Otherwise
-- it returns false and does nothing.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.end_brief_hold(a fence_internal.assertion)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF NOT a.claimed AND fence_internal.reads_latest() THEN
    LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
    UPDATE fence_internal.handover AS h SET at = clock_timestamp(), released = true, label = NULL
    WHERE (h.namespace, h.key, h.epoch) = (a.namespace, a.key, a.epoch)
      AND h.at > clock_timestamp() - 1000 * interval '1 ms'
      AND (SELECT l.renewed_at <= clock_timestamp()
          AND fence_internal.ms_since(l.renewed_at) < l.length_ms
        FROM fence_internal.lease AS l
        WHERE (l.namespace, l.key, l.epoch) = (a.namespace, a.key, a.epoch));
  END IF;
  IF FOUND THEN
    UPDATE fence_internal.record AS r SET writer = NULL
    WHERE (r.namespace, r.key) = (a.namespace, a.key);
  END IF;
  RETURN FOUND;
END $$;

-- A rival may have won the key and paused before its commit. The commit of a renewal waits for that
-- claim, but can evict it only with the installer's privileges. If those are not enough, this
-- returns the eviction for the wrapper, and otherwise NULL. Its busy_ms says how soon a paused
-- rival is due, unless the commit would not wait that long either.
CREATE OR REPLACE FUNCTION fence_internal.begin_on_rival(me fence_internal.claimant)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  listed_at pg_catalog.timestamptz := clock_timestamp();
  after_ms bigint := fence_internal.setting_ms('evict_after');
  pids integer[];
  honoured_ms bigint;
  due_ms bigint;
BEGIN
  -- fence_renew may have skipped admit, and may have a snapshot from before its successor.
  PERFORM fence_internal.check_unrestricted(), fence_internal.check_snapshot(me);
  pids := (fence_internal.terminate_idle(me, fence_internal.lockers(me), listed_at, NULL))
    .unreached;
  honoured_ms := fence_internal.honoured_ms(pids);
  due_ms := coalesce(honoured_ms, 0) + after_ms + 300;
  RETURN CASE WHEN pids <> '{}' THEN ARRAY[ROW(ROW(me.ns, me.key, NULL, NULL),
    CASE WHEN honoured_ms IS NULL THEN pids ELSE '{}' END, listed_at, after_ms,
    CASE WHEN due_ms <= fence_internal.lock_wait_ms() THEN due_ms END,
    fence_internal.grace_ms())::fence_internal.eviction] END;
END $$;

-- A renewal and a release are stored at commit, so that a paused transaction locks no row that its
-- successor needs.
-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.renew(invoker fence_internal.invoker, namespace text,
  key text,
  epoch bigint, writer text, lease_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  me fence_internal.claimant;
  r fence_internal.record;
  left_ms bigint;
  added boolean;
  rest fence_internal.eviction[];
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.fence_renew(text, text, bigint, text, bigint)')
  THEN
    PERFORM fence_internal.refuse_call('fence.fence_renew(text, text, bigint, text, bigint)');
  -- Like assert_at_once, for a renewal that is at least as long as the stored lease, comes before
  -- that ends, and has nobody to evict.
  ELSIF pg_current_xact_id_if_assigned() IS NULL
    AND current_setting('transaction_read_only') = 'off'
    AND lease_ms BETWEEN 100 AND 86400000
  THEN
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, lease_ms)
    SELECT one.namespace, one.key, one.epoch, one.writer, lease_ms FROM fence_internal.record AS one
    WHERE (one.namespace, one.key) = (namespace COLLATE "C", key COLLATE "C")
      AND CASE WHEN fence_internal.repeats_claim(one, epoch, writer) AND lease_ms >= (
          SELECT l.length_ms FROM fence_internal.lease AS l
          WHERE (l.namespace, l.key) = (namespace COLLATE "C", key COLLATE "C")
            AND clock_timestamp() < l.renewed_at + l.length_ms * interval '1 ms')
          AND NOT fence_internal.has_earlier_holders(one.holder)
        THEN fence_internal.keep_lock(one.holder) END;
  END IF;
  IF FOUND THEN
    RETURN ROW(jsonb_build_object('remaining_ms', lease_ms), rest);
  ELSIF epoch IS NULL
    OR (lease_ms = 0 OR lease_ms BETWEEN 100 AND 86400000) IS NOT TRUE
  THEN
    me := fence_internal.arguments(namespace, key, epoch, writer);
    PERFORM fence_internal.require(me.writer IS NOT NULL, ARRAY['ZF010',
      'out_of_range: writer is not a valid UUID',
      'pass the writer that fence_acquire returned, or a random UUID generated once per process'
      ' start, as text'], me.ns, me.key),
      fence_internal.require(
        lease_ms = 0 OR lease_ms BETWEEN 100 AND 86400000,
        ARRAY['ZF010', 'out_of_range: lease_ms must be 0 or an integer from 100 to 86400000',
          'pass the lease duration in milliseconds, or 0 to let the next caller take over'
          ' immediately'], me.ns, me.key);
  END IF;
  r := fence_internal.admit_owner(namespace, key, epoch, writer);
  left_ms := fence_internal.lease_left_ms(r);
  added := fence_internal.add_assertion(r, true, lease_ms);
  IF lease_ms > 0 THEN
    rest := CASE WHEN fence_internal.is_claimed(fence_internal.key_lock(r.namespace, r.key))
        THEN fence_internal.begin_on_rival(ROW(r.namespace, r.key, r.epoch, r.writer)) END
      || fence_internal.begin_on_predecessors(r, writer);
  END IF;
  RETURN ROW(jsonb_build_object('remaining_ms', greatest(lease_ms, left_ms)), rest);
END $$;

-- The wrapper's part. Behind a rival it repeats the renewal until that is due, so that each
-- eviction follows a check of the owner. Returns the last result.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.finish_renewal(done fence_internal.outcome,
  namespace text, key text,
  epoch bigint, writer text, lease_ms bigint)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := clock_timestamp();
  due_ms bigint := done.evictions[1].busy_ms;
BEGIN
  LOOP
    PERFORM fence_internal.evict_as_caller(done.evictions);
    EXIT WHEN done.evictions[1].busy_ms IS NULL
      OR (fence_internal.ms_since(began) < due_ms) IS NOT TRUE;
    PERFORM pg_sleep(0.05);
    done := fence_internal.renew(current_user, namespace, key, epoch, writer, lease_ms);
  END LOOP;
  RETURN done.result;
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text,
  lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  done fence_internal.outcome :=
    fence_internal.renew(current_user, namespace, key, epoch, writer, lease_ms);
BEGIN
  IF done.evictions IS NOT NULL THEN
    RETURN fence_internal.finish_renewal(done, namespace, key, epoch, writer, lease_ms);
  END IF;
  RETURN done.result;
END $$;

-- One attempt to wait for another session's claim or depose. It keeps no lock, which would block a
-- successor if the caller paused.
CREATE OR REPLACE FUNCTION fence_internal.await_claim(me fence_internal.claimant, began timestamptz)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();  -- the wait may evict, which no error takes back
  IF fence_internal.lock_key(me, 'commit', began) THEN
    RAISE no_data_found;  -- only a rollback releases the lock
  END IF;
  RETURN false;
EXCEPTION WHEN no_data_found THEN
  RETURN true;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant;
  began pg_catalog.timestamptz;
  -- Always tested before the record is read. A claim that commits between a read and a later test
  -- would show in neither.
  claimed boolean := fence_internal.is_claimed(fence_internal.key_lock(namespace, key));
  locked boolean := false;
  r fence_internal.record;
BEGIN
  IF NOT claimed AND fence_internal.assert_at_once(namespace, key, epoch, writer, true) THEN
    RETURN true;
  END IF;
  me := fence_internal.arguments(namespace, key, epoch, writer);
  began := clock_timestamp();
  r := fence_internal.read_record(me);
  IF (r.epoch = me.epoch AND r.writer = me.writer AND r.deleted_at IS NULL
    AND r.site = fence_internal.site()
    AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')) IS NOT TRUE
  THEN
    PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  END IF;
  LOOP
    IF fence_internal.judge_owner(r, me) IS NOT NULL THEN
      PERFORM fence_internal.check_late_release(me, r);
    END IF;
    IF ((r.epoch, r.writer) = (me.epoch, me.writer) AND r.deleted_at IS NULL) IS NOT TRUE THEN
      PERFORM fence_internal.check_snapshot(me), fence_internal.commit_like_a_write();
      RETURN false;
    ELSIF r.site = fence_internal.site() THEN
      -- The commit would have to wait anyway. Waiting now makes the result true to what happens.
      IF NOT claimed THEN
        RETURN fence_internal.add_assertion(r, true, releases => true);
      END IF;
      claimed := NOT fence_internal.await_claim(me, began);
    -- An owner from before a failover may end its lease, but must not get an assertion.
    ELSIF locked THEN
      PERFORM fence_internal.record_end(r, 'release', 0),
        fence_internal.end_ownership(me.ns, me.key), fence_internal.forbid_prepare();
      RETURN true;
    ELSE
      locked := fence_internal.lock_key(me, 'release', began);
    END IF;
    r := fence_internal.read_record(me);
  END LOOP;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_resign(namespace text, key text, writer text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, writer);
  r fence_internal.record := fence_internal.read_record(me);
  released boolean := false;
BEGIN
  -- Clients repeat this call without end, so with nothing to release it waits for no standby.
  IF r.writer = me.writer AND r.deleted_at IS NULL THEN
    released := fence.fence_release(namespace, key, r.epoch, writer);
  ELSE
    PERFORM fence_internal.admit(me, 'own'),
      fence_internal.check_home(me.ns),
      fence_internal.check_snapshot(me);
  END IF;
  RETURN fence_internal.leave_line(me, NULL) OR released;
END $$;
-- The history of each key. Nothing reads it to decide a write. A key's rows are written only under
-- its exclusive lock, and only together with its record.

IF old_version < '{0,4,0}' THEN
-- The rows of fence_history.
CREATE TABLE fence_internal.history(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint,
  at timestamptz NOT NULL, cause text NOT NULL, epoch bigint NOT NULL, label text,
  since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint NOT NULL,
  PRIMARY KEY (namespace, key, seq));

-- What a release has overwritten in the table handover. The key's next owner moves it to the
-- history, so that a key which is used once leaves none. Valid while the record has this epoch.
CREATE TABLE fence_internal.released(
  namespace text COLLATE "C", key text COLLATE "C", epoch bigint NOT NULL, label text,
  since timestamptz, PRIMARY KEY (namespace, key));
END IF;

-- Never negative, and without overflow whatever a damaged row says.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.ms_between(earlier timestamptz, later timestamptz)
RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN CASE
  WHEN isfinite(earlier) AND isfinite(later)
    THEN greatest(0, floor((extract(epoch FROM later) - extract(epoch FROM earlier)) * 1000)) END;

-- Describes an ownership that ends by a 'depose', 'release' or 'takeover', or returns nothing if it
-- gets no row. l is all NULL if it has no lease. These are the rules of core/lease/history.cc.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.end_of(ending text, outdated boolean, since timestamptz,
  l fence_internal.lease, lease_began timestamptz, ended_at timestamptz)
RETURNS TABLE(cause text, held_ms bigint, lease_ms bigint, silent_ms bigint, lease_end timestamptz)
STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT e.cause, e.held_ms, l.length_ms, e.silent_ms, t.lease_end
  FROM (SELECT lease_began + least(l.length_ms, 86400000) * interval '1 ms'
      WHERE l.length_ms > 0 OR ending = 'depose') AS t(lease_end),
    LATERAL (SELECT
      CASE
        WHEN ending = 'depose' THEN 'deposed'
        WHEN outdated THEN 'failover'
        WHEN t.lease_end <= ended_at THEN 'expired'
        WHEN ending = 'release' THEN 'released'
        ELSE 'superseded' END AS cause,
      fence_internal.ms_between(since, least(t.lease_end, ended_at)) AS held_ms,
      -- A failover may have lost later renewals.
      CASE WHEN lease_began <= l.renewed_at
        THEN fence_internal.ms_between(lease_began, ended_at) END AS silent_ms) AS e
  WHERE e.cause <> 'released' OR e.held_ms >= 1000;
END;

IF old_version < '{0,4,0}' THEN
-- The releases that wait for a successor, as rows of the history. A release leaves its lease in
-- place, and a later failover does not restart that.
CREATE OR REPLACE VIEW fence_internal.kept_history AS
SELECT k.namespace, k.key, NULL::bigint AS seq, h.at, e.cause, k.epoch, k.label, k.since, e.held_ms,
  e.lease_ms, e.silent_ms, NULL::bigint AS next_epoch, NULL::text AS next_label,
  NULL::text AS role, 0::bigint AS evicted
FROM fence_internal.released AS k
JOIN fence_internal.handover AS h USING (namespace, key, epoch)
JOIN fence_internal.lease AS l USING (namespace, key, epoch),
  (SELECT to_timestamp(last_value / 1e6::float8) FROM fence_internal.term_began) AS t(term),
  fence_internal.end_of('release', false, k.since, l,
    greatest(l.renewed_at, CASE WHEN t.term <= h.at THEN t.term END), h.at) AS e
WHERE h.released;
END IF;

-- It is VOLATILE for the same reason as setting_ms.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.history_rows() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT s.value FROM fence_internal.setting_value AS s WHERE s.name = 'history_rows');
END $$;

-- Numbers and stores the row, and trims the key's rows that share its quota.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.add_history(ended fence_internal.history)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  most bigint := fence_internal.history_rows();
BEGIN
  IF most <= 0 THEN
    RETURN;
  END IF;
  SELECT least(h.seq, 9223372036854775806) INTO ended.seq FROM fence_internal.history AS h
  WHERE (h.namespace, h.key) = (ended.namespace, ended.key) ORDER BY h.seq DESC LIMIT 1;
  ended.seq := greatest(ended.seq, 0) + 1;
  ended.at := clock_timestamp();
  ended.role := fence_internal.caller();
  INSERT INTO fence_internal.history VALUES (ended.*) ON CONFLICT DO NOTHING;
  IF ended.seq > most THEN
    DELETE FROM fence_internal.history
    WHERE ctid = ANY (ARRAY(
        SELECT h.ctid FROM fence_internal.history AS h
        WHERE (h.namespace, h.key) = (ended.namespace, ended.key)
          AND (h.cause = 'released') = (ended.cause = 'released')
          AND h.seq <= (
            SELECT newer.seq FROM fence_internal.history AS newer
            WHERE (newer.namespace, newer.key) = (ended.namespace, ended.key)
              AND (newer.cause = 'released') = (ended.cause = 'released')
            ORDER BY newer.seq DESC OFFSET most LIMIT 1)
        FOR UPDATE SKIP LOCKED));
  END IF;
END $$;

-- Adds the row of the owner in r, if it gets one, before its lease and handover are overwritten.
-- renewed_ms is a renewal that this transaction has not yet stored.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.record_end(r fence_internal.record, ending text,
  evicted bigint,
  next_epoch bigint DEFAULT NULL, next_label text DEFAULT NULL, renewed_ms bigint DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  l fence_internal.lease;
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
  lease_began pg_catalog.timestamptz;
  ended_at pg_catalog.timestamptz;
  ended fence_internal.history;
BEGIN
  SELECT * INTO l FROM fence_internal.lease AS one
  WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch) AND one.length_ms > 0;
  IF renewed_ms > 0 AND renewed_ms >= fence_internal.ms_left(l, term_began_us) THEN
    l := ROW(r.namespace, r.key, r.epoch, clock_timestamp(), renewed_ms);
  END IF;
  IF l.key IS NOT NULL THEN
    lease_began := fence_internal.lease_began(l, term_began_us);
  END IF;
  ended_at := clock_timestamp();
  SELECT r.namespace, r.key, NULL, NULL, e.cause, r.epoch, h.label, h.at, e.held_ms, e.lease_ms,
    e.silent_ms, next_epoch, nullif(next_label, ''), NULL, evicted
  INTO ended
  FROM (SELECT) AS always
  LEFT JOIN fence_internal.handover AS h
    ON (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch),
    fence_internal.end_of(ending, r.site <> fence_internal.site(), h.at, l, lease_began,
      ended_at) AS e;
  IF FOUND THEN
    LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
    PERFORM fence_internal.add_history(ended);
  END IF;
END $$;

-- Before me takes the key whose record is r. Returns true.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.record_takeover(me fence_internal.claimant,
  r fence_internal.record,
  label text, evicted bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  asserted fence_internal.assertion;
  ended fence_internal.history;
BEGIN
  IF r.writer IS NULL THEN
    PERFORM FROM fence_internal.released AS k WHERE (k.namespace, k.key) = (me.ns, me.key);
    IF FOUND THEN
      LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
      SELECT * INTO ended FROM fence_internal.kept_history AS k
      WHERE (k.namespace, k.key, k.epoch) = (r.namespace, r.key, r.epoch);
      IF FOUND THEN
        ended.next_epoch := me.epoch;
        ended.next_label := nullif(label, '');
        ended.evicted := evicted;
        PERFORM fence_internal.add_history(ended);
      END IF;
      DELETE FROM fence_internal.released
      WHERE ctid = (
          SELECT k.ctid FROM fence_internal.released AS k
          WHERE (k.namespace, k.key) = (me.ns, me.key) FOR UPDATE SKIP LOCKED);
    END IF;
  ELSIF r.deleted_at IS NULL THEN
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
      asserted := fence_internal.own_assertion(me);
    END IF;
    IF r.writer <> me.writer OR asserted.released THEN
      PERFORM FROM fence_internal.lease AS l
      WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0;
      IF FOUND OR asserted.lease_ms > 0 THEN
        PERFORM fence_internal.record_end(r,
          CASE WHEN asserted.released THEN 'release' ELSE 'takeover' END, evicted, me.epoch, label,
          asserted.lease_ms);
      END IF;
    END IF;
  END IF;
  RETURN true;
END $$;

-- Before a release overwrites the handover. It leaves out what end_of would. Above READ COMMITTED
-- it does not read the lease, which may be stale, and whose renewal could then fail this commit.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.keep_release(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  h fence_internal.handover;
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
  counts boolean := true;
BEGIN
  SELECT * INTO h FROM fence_internal.handover AS one
  WHERE (one.namespace, one.key, one.epoch) = (me.ns, me.key, me.epoch);
  IF fence_internal.reads_latest() THEN
    SELECT h.at <= clock_timestamp() - 1000 * interval '1 ms'
      OR fence_internal.ms_left(l, term_began_us) = 0
    INTO counts FROM fence_internal.lease AS l
    WHERE (l.namespace, l.key, l.epoch) = (me.ns, me.key, me.epoch) AND l.length_ms > 0;
  END IF;
  IF counts AND h.released IS NOT TRUE AND fence_internal.history_rows() > 0 THEN
    LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
    INSERT INTO fence_internal.released VALUES (me.ns, me.key, me.epoch, h.label, h.at)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = excluded.epoch, label = excluded.label, since = excluded.since;
  END IF;
END $$;
-- The queue of the callers of fence_acquire and fence_lock. Each holds a numbered lock, its ticket,
-- until its transaction ends. Reading pg_locks takes longer the more sessions wait, so a waiter
-- reads it when it arrives, and again only when the waiter before it has left or won.

IF old_version < '{0,9,0}' THEN
-- All NULL if nobody waits.
CREATE TYPE fence_internal.queue_place AS (
  ticket integer,        -- the caller's own, or NULL until it has joined the queue
  highest integer,       -- the highest ticket, also of a session that has won
  earlier integer,       -- the ticket of the nearest earlier waiter, or NULL if the caller is first
  passes_line boolean);  -- whether no campaign is ahead of the caller, whatever the line says
END IF;

-- A session that has the key keeps its ticket until it commits. It counts as gone, so that the next
-- one evicts it if it is paused. Its deadline lock tells it from one that has the key's lock only
-- for an attempt.
--
-- Only a session's highest ticket is its own. It holds an earlier one for an instant after it has
-- waited for that.
CREATE OR REPLACE FUNCTION fence_internal.read_queue(me fence_internal.claimant,
  OUT place fence_internal.queue_place)
LANGUAGE plpgsql AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  turn bigint := fence_internal.turn_lock(me.ns, me.key);
  own_queue bigint := fence_internal.queue(me.ns, me.key);
BEGIN
  WITH sessions AS (
    SELECT l.pid, max(l.ticket) FILTER (WHERE l.is_ticket AND l.queue = own_queue) AS ticket,
      bool_or(l.id = wanted) AS has_key, bool_or(l.id = turn) AS has_turn,
      bool_or(fence_internal.is_deadline_lock(l.id)) AS has_deadline
    FROM fence_internal.lock AS l GROUP BY l.pid)
  -- The others wait for a session that has the key's lock, so that session passes them all.
  SELECT CASE WHEN NOT own.has_key THEN own.ticket END, (SELECT max(s.ticket) FROM sessions AS s),
    (SELECT max(s.ticket) FROM sessions AS s
      WHERE own.has_key IS NOT TRUE AND s.ticket < coalesce(own.ticket, 2147483647)
        AND NOT (s.has_key AND s.has_deadline)),
    own.has_key OR own.has_turn
  INTO place FROM (SELECT) AS one LEFT JOIN sessions AS own ON own.pid = pg_backend_pid();
END $$;

-- The place of a caller that has just arrived, and has this many campaigns ahead of it.
--
-- Those who wait may be waiting for this very transaction, which must then pass them. Its assertion
-- shows that until the commit deletes the row. A deferred trigger can still call after that, and
-- then only the key's lock shows it.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.find_place(me fence_internal.claimant, ahead bigint,
  OUT place fence_internal.queue_place)
LANGUAGE plpgsql AS $$
DECLARE
  a fence_internal.assertion;
BEGIN
  IF fence_internal.is_free(fence_internal.waiting_lock(me.ns, me.key))
    AND (ahead > 0 AND pg_current_xact_id_if_assigned() IS NOT NULL) IS NOT TRUE
  THEN
    RETURN;
  END IF;
  a := fence_internal.own_assertion(me);
  IF a.claimed OR a.released OR a.lease_ms > 0 THEN
    place.passes_line := true;
    RETURN;
  END IF;
  place := fence_internal.read_queue(me);
  IF a.key IS NOT NULL THEN
    place.earlier := NULL;
  END IF;
END $$;

-- Whether no other session has the ticket; see is_free.
CREATE OR REPLACE FUNCTION fence_internal.is_free_ticket(me fence_internal.claimant, ticket integer)
RETURNS boolean LANGUAGE sql
RETURN CASE WHEN pg_try_advisory_lock(fence_internal.queue(me.ns, me.key), ticket)
  THEN pg_advisory_unlock(fence_internal.queue(me.ns, me.key), ticket) ELSE false END;

-- Takes the first free ticket above the highest that the caller has seen. A number that it has to
-- skip belongs to a session that arrived at the same time. In rare cases two sessions still get one
-- number, and the key's lock then orders them. The ticket is only tried, because a third session
-- may already be waiting for it.
CREATE OR REPLACE FUNCTION fence_internal.join_queue(me fence_internal.claimant,
  INOUT place fence_internal.queue_place)
LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock_shared(fence_internal.waiting_lock(me.ns, me.key));
  place.ticket := coalesce(place.highest, 0) + 1;
  WHILE NOT (fence_internal.is_free_ticket(me, place.ticket)
    AND pg_try_advisory_xact_lock_shared(fence_internal.queue(me.ns, me.key), place.ticket))
  LOOP
    place.earlier := place.ticket;
    place.ticket := place.ticket + 1;
  END LOOP;
  -- A transaction that has asserted the key stays first, because the others may wait for it.
  IF place.earlier IS NOT NULL AND (fence_internal.own_assertion(me)).key IS NOT NULL THEN
    place.earlier := NULL;
  END IF;
END $$;

-- Whether the session with that ticket has neither left nor won.
CREATE OR REPLACE FUNCTION fence_internal.is_waiting(me fence_internal.claimant, ticket integer)
RETURNS boolean LANGUAGE sql
RETURN NOT fence_internal.is_free_ticket(me, ticket)
  AND fence_internal.is_free(fence_internal.won_lock(me.ns, me.key, ticket));

-- Whether a later caller of fence_acquire has no campaign ahead of it. The campaigns then wait for
-- that one, and it waits for this one.
CREATE OR REPLACE FUNCTION fence_internal.later_has_turn(me fence_internal.claimant,
  own_ticket integer)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN NOT fence_internal.is_free(fence_internal.turn_lock(me.ns, me.key))
    AND EXISTS (
      SELECT FROM fence_internal.lock AS l GROUP BY l.pid
      HAVING bool_or(l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key)
          AND l.ticket > own_ticket)
        AND bool_or(l.id = fence_internal.turn_lock(me.ns, me.key)));
END $$;

-- Whether this session has written, or has locked a row, a table or an advisory lock of the
-- application. The key's owner may need that, and a wait for a ticket would complete a deadlock.
CREATE OR REPLACE FUNCTION fence_internal.may_block_owner() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN pg_current_xact_id_if_assigned() IS NOT NULL
    OR EXISTS (
      SELECT FROM pg_locks AS l
      WHERE l.pid = pg_backend_pid() AND CASE l.locktype
        WHEN 'advisory' THEN l.mode = 'ExclusiveLock'
        WHEN 'relation' THEN l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
        END);
END $$;

-- Returns true as soon as nobody has the ticket, and gives up after at most most_ms. A winner keeps
-- its ticket until its transaction ends, so nothing would wake the next waiter if that winner
-- paused. The wait therefore ends early enough to evict it, and also stays below the usual
-- deadlock_timeout.
CREATE OR REPLACE FUNCTION fence_internal.await_ticket(me fence_internal.claimant, ticket integer,
  most_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('lock_timeout',
    greatest(1, least(most_ms, fence_internal.setting_ms('evict_after'), 500))::text, true);
  PERFORM pg_advisory_xact_lock(fence_internal.queue(me.ns, me.key), ticket);
  RAISE no_data_found;  -- only a rollback releases the lock
EXCEPTION
  WHEN no_data_found THEN
    RETURN true;
  WHEN lock_not_available OR deadlock_detected THEN
    RETURN false;
END $$;
-- Deadlocks of the callers that wait for a key. They wait in short attempts or poll, so the server
-- seldom checks them, and does not know that each of them waits for the key's holder.

-- Whether the session waits for itself, directly or behind others. The walk stops at a waiter for a
-- key whose pid is above highest_pid. A waiter's ticket must match its waiting lock, or an
-- application's locks could pass for them.
CREATE OR REPLACE FUNCTION fence_internal.waits_for_itself(process integer, highest_pid integer)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    WITH RECURSIVE held AS MATERIALIZED (TABLE fence_internal.lock),
    walk(pid, is_start) AS (
      SELECT process, true
      UNION
      SELECT unnest(CASE
          WHEN key.holders IS NULL THEN pg_blocking_pids(w.pid)
          WHEN w.pid <= coalesce(highest_pid, w.pid) THEN key.holders END), false
      FROM walk AS w, LATERAL (
        SELECT array_agg(h.pid) FROM held AS h
        WHERE h.pid <> w.pid AND NOT h.is_ticket AND h.id = ANY (ARRAY(
          SELECT l.id # 1 FROM held AS l
          WHERE l.pid = w.pid AND NOT l.is_ticket AND (l.id # 1) & 2147483647 = ANY (ARRAY(
            SELECT t.queue FROM held AS t WHERE t.pid = w.pid AND t.is_ticket))))) AS key(holders))
    SELECT FROM walk AS w WHERE w.pid = process AND NOT w.is_start);
END $$;

-- Whether this waiter is in a deadlock, and has the highest pid among the waiters in it, so that
-- only one of them gives up.
CREATE OR REPLACE FUNCTION fence_internal.is_deadlocked() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.waits_for_itself(pg_backend_pid(), pg_backend_pid());
END $$;

-- It must see the cycle twice, because a holder can commit during the walk and return as a waiter.
CREATE OR REPLACE FUNCTION fence_internal.check_deadlock(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_deadlocked() AND fence_internal.is_deadlocked() THEN
    RAISE deadlock_detected
        USING MESSAGE = format('deadlock detected while waiting for key "%s/%s"%s',
            fence_internal.plain(me.ns, 64),
            fence_internal.plain(me.key, 64),
            fence_internal.held_by(fence_internal.lockers(me))),
      HINT = 'retry the transaction; to avoid this, lock keys in sorted order and before any row';
  END IF;
END $$;

-- For the first waiter. A deadlock of any waiter includes the key's holder, so the others need not
-- read pg_locks until the first has found that holder in one.
CREATE OR REPLACE FUNCTION fence_internal.announce_deadlock(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    PERFORM pg_advisory_xact_lock_shared(fence_internal.deadlock_lock(me.ns, me.key))
    FROM unnest(fence_internal.lockers(me)) AS holder(pid)
    WHERE fence_internal.waits_for_itself(holder.pid, NULL);
  END IF;
END $$;
-- Taking a key without being told an epoch.

-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.owners_label(r fence_internal.record)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT h.label FROM fence_internal.handover AS h
    WHERE (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch) AND r.deleted_at IS NULL);
END $$;

-- This transaction's assertion of the key, or all NULL. After a claim, renewal or release it passes
-- the line, which may be waiting for it.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.own_assertion(me fence_internal.claimant,
  OUT a fence_internal.assertion)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    SELECT * INTO a FROM fence_internal.assertion AS one
    WHERE (one.xact, one.namespace, one.key) = (pg_current_xact_id(), me.ns, me.key);
  END IF;
END $$;

-- One attempt to lock a key that has no running lease. Returns its record, and otherwise holds no
-- lock. began and most_ms are as for lock_key.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.lock_if_free(me fence_internal.claimant,
  began timestamptz,
  most_ms bigint, OUT locked boolean, OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key))
    OR fence_internal.lock_key(me, 'take', began, most_ms)
  THEN
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN  -- a takeover that must fail evicts nobody
      PERFORM fence_internal.check_earlier_assertion(me);
    END IF;
    IF fence_internal.is_free(fence_internal.renewing_lock()) OR fence_internal.lock_lease(me) THEN
      r := fence_internal.read_record(me);
      locked := fence_internal.lease_left_ms(r) = 0;
    END IF;
  END IF;
  IF locked IS NOT TRUE THEN
    RAISE lock_not_available;  -- only a rollback releases the lock
  END IF;
EXCEPTION WHEN lock_not_available THEN
  locked := false;
END $$;

-- Under the key's lock, with r its record.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.next_epoch(me fence_internal.claimant,
  r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  highest bigint := greatest(r.epoch,
    (SELECT n.floor FROM fence_internal.namespace AS n WHERE n.namespace = me.ns),
    pg_sequence_last_value('fence_internal.term_began'), 0);
BEGIN
  IF highest = 9223372036854775807 THEN
    PERFORM fence_internal.refuse_owner(ARRAY['ZF011',
      'capacity: %1$s has reached the highest possible epoch', 'lower its epoch with fence_reset'],
      ROW(me.ns, me.key, NULL, NULL), r);
  END IF;
  RETURN highest + 1;
END $$;

-- The writer with which this transaction locks the key at that epoch, as a version 4 UUID.
--
-- Tables hold only the hashes of writers, so the transaction's secret is in a local setting, which
-- its first use makes. After RESET ALL a lock therefore takes a new epoch. A session that sets it
-- only chooses its own writers, as it may in a claim.
CREATE OR REPLACE FUNCTION fence_internal.lock_writer(ns text, key text, epoch bigint)
RETURNS text LANGUAGE sql
RETURN overlay(overlay(left(encode(sha256(convert_to(concat_ws(' ',
    coalesce(nullif(current_setting('fence_internal.secret', true), ''),
      set_config('fence_internal.secret', gen_random_uuid()::text, true)),
    epoch, octet_length(ns), ns, key), 'UTF8')), 'hex'), 32)
  PLACING '4' FROM 13) PLACING '8' FROM 17)::uuid::text;

-- Under the key's lock. It writes the lease even if that is 0, because fence_renew_many may have
-- read the record already, and would notice the takeover only in the lease's row. The caller's
-- epoch is 0, unless it has needed next_epoch for its writer.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.take_over(me fence_internal.claimant,
  r fence_internal.record,
  writer text, lease_ms bigint, label text, evicted bigint, OUT minted bigint, OUT last bigint)
LANGUAGE plpgsql AS $$
DECLARE
  recorded boolean;
BEGIN
  IF me.epoch = 0 THEN
    me.epoch := fence_internal.next_epoch(me, r);
  END IF;
  recorded := r.key IS NULL OR fence_internal.record_takeover(me, r, label, evicted);
  last := fence_internal.take_key(me, r, writer);
  WITH leased AS (
    INSERT INTO fence_internal.lease VALUES (me.ns, me.key, me.epoch, clock_timestamp(), lease_ms)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = excluded.epoch, renewed_at = excluded.renewed_at,
      length_ms = excluded.length_ms)
  INSERT INTO fence_internal.handover
  VALUES (me.ns, me.key, me.epoch, clock_timestamp(), false, nullif(label, ''))
  ON CONFLICT (namespace, key)
  DO UPDATE SET epoch = excluded.epoch, at = excluded.at, released = false, label = excluded.label;
  minted := CASE
    WHEN fence_internal.keep_lock(fence_internal.deadline_lock(lease_ms)) THEN me.epoch END;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.is_ownerless(r fence_internal.record) RETURNS boolean
  LANGUAGE sql
RETURN r.key IS NOT NULL AND r.writer IS NULL;

-- The short path of an acquire or campaign. If the key was released at this site, and nobody uses
-- it or waits for it, there is nothing to wait for and nobody to evict. Then this locks it, with r
-- still its record. Otherwise it holds no lock. A revocation leaves the role in a released record,
-- so the grant that decides is the one that take_key reads.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.lock_if_idle(r fence_internal.record)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL OR NOT fence_internal.reads_latest()
    OR current_setting('transaction_read_only') = 'on'
  THEN
    RETURN false;
  END IF;
  PERFORM FROM fence_internal.campaign AS c WHERE (c.namespace, c.key) = (r.namespace, r.key);
  IF NOT FOUND AND r.site = fence_internal.site()
    AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')
    AND fence_internal.is_free(fence_internal.waiting_lock(r.namespace, r.key))
    AND pg_try_advisory_xact_lock(fence_internal.key_lock(r.namespace, r.key))
    AND fence_internal.is_free(fence_internal.renewing_lock())
    AND NOT fence_internal.has_holders(r.holder)
  THEN
    PERFORM FROM fence_internal.record AS one
    WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch)
      AND one.writer IS NULL;
    IF FOUND THEN
      RETURN true;
    END IF;
  END IF;
  RAISE lock_not_available;  -- only a rollback releases the lock
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;
-- How fence_acquire and fence_lock wait for a key. A caller that cannot lock it at once joins the
-- queue of tickets.sql, waits until it is first, and then waits for the key.

IF old_version < '{0,9,0}' THEN
CREATE TYPE fence_internal.request AS (
  me fence_internal.claimant,
  is_lock boolean,       -- whether the caller is fence_lock or try_fence_lock
  is_try boolean,        -- whether it is try_fence_lock, or try_fence_acquire without a wait
  lease_ms bigint,       -- the lease to store, which is 0 for a lock
  wait_ms bigint,
  began timestamptz,     -- when wait_ms began to count, as the wrapper says
  arrival timestamptz);  -- the campaigns that joined the line before then are ahead

-- What a caller must wait for, apart from the queue and the key's lock.
CREATE TYPE fence_internal.standing AS (
  left_ms bigint,    -- the rest of the owner's lease, or of the wait after a failover
  missed_ms bigint,  -- the rest of that wait alone
  ahead bigint);     -- the number of campaigns, or NULL if the line has no row

-- How a wait has ended.
CREATE TYPE fence_internal.turn AS (
  locked boolean,                  -- whether the caller has the key's lock, and no lease runs
  r fence_internal.record,         -- the record, read under that lock
  ticket integer,                  -- NULL unless the caller has waited, and 0 for a try
  ahead bigint,                    -- as in standing
  rest fence_internal.eviction[],  -- if not locked, the claims that the installer cannot evict
  skipped boolean);                -- whether try_fence_lock has given up
END IF;

-- r is the key's record, and ahead the number of campaigns that the caller found last. Once none is
-- left, the line is not read again.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.read_standing(asked fence_internal.request,
  r fence_internal.record,
  ahead bigint)
RETURNS fence_internal.standing LANGUAGE plpgsql AS $$
DECLARE
  missed_ms bigint := 0;
  left_ms bigint;
BEGIN
  IF r.site IS DISTINCT FROM fence_internal.site() THEN
    PERFORM fence_internal.check_home((asked.me).ns);
    missed_ms := fence_internal.missed_ms(r);
    -- A key that is used without leases has none to miss.
    IF missed_ms > 0 AND asked.lease_ms = 0 THEN
      PERFORM FROM fence_internal.lease AS l
      WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0;
      missed_ms := CASE WHEN FOUND THEN missed_ms ELSE 0 END;
    END IF;
  END IF;
  left_ms := greatest(fence_internal.lease_left_ms(r), missed_ms);
  IF ahead > 0 THEN
    ahead := fence_internal.places_ahead(asked.me, asked.arrival, NULL);
    IF ahead > 0 AND left_ms = 0 THEN
      ahead := fence_internal.places_ahead(asked.me, asked.arrival, fence_internal.free_ms(r));
    END IF;
  END IF;
  RETURN ROW(left_ms, missed_ms, ahead);
END $$;

CREATE OR REPLACE FUNCTION fence_internal.has_turn(s fence_internal.standing) RETURNS boolean
  LANGUAGE sql
RETURN s.left_ms = 0 AND coalesce(s.ahead, 0) = 0;

-- For a caller in the queue. Once no campaign is ahead of it, later campaigns must wait for it.
CREATE OR REPLACE FUNCTION fence_internal.show_turn(me fence_internal.claimant, ahead bigint)
RETURNS void LANGUAGE sql
RETURN CASE WHEN coalesce(ahead, 0) = 0
  THEN pg_advisory_xact_lock_shared(fence_internal.turn_lock(me.ns, me.key)) END;

-- How much longer an acquire waits. While left_ms is 0, another claim is waited for until a paused
-- one would have been evicted.
CREATE OR REPLACE FUNCTION fence_internal.patience_ms(began timestamptz, wait_ms bigint,
  left_ms bigint)
RETURNS bigint LANGUAGE sql
RETURN greatest(wait_ms,
    CASE left_ms WHEN 0 THEN fence_internal.setting_ms('evict_after') + 300 END)
  - fence_internal.ms_since(began);

-- Raises ZF016 for the key whose record is r.
CREATE OR REPLACE FUNCTION fence_internal.refuse_turn(me fence_internal.claimant,
  r fence_internal.record,
  s fence_internal.standing)
RETURNS void LANGUAGE sql
RETURN fence_internal.refuse_owner(
  CASE s.left_ms
    WHEN 0 THEN ARRAY['ZF016',
      'contended: another session is claiming %1$s or is first in line for it',
      'pass a longer wait_ms, or retry later'] WHEN s.missed_ms THEN ARRAY['ZF016',
      'contended: a failover or restore may have lost a lease on %1$s that runs for another %6$s'
      ' ms',
      'pass a longer wait_ms, or retry later; an administrator can lower failover_wait'] ELSE
      ARRAY['ZF016', 'contended: %1$s is leased to writer %5$s for another %6$s ms',
      'pass a longer wait_ms, or retry later'] END,
  ROW(me.ns, me.key, NULL, NULL), r,
  jsonb_build_object('n', s.left_ms, 'remaining_ms', s.left_ms,
    'label', CASE WHEN s.left_ms > 0 THEN fence_internal.owners_label(r) END));

-- Returns for how many more milliseconds the caller may wait, or raises ZF016. After wait_ms, a
-- caller whose turn has come still waits for a claim that could be evicted.
CREATE OR REPLACE FUNCTION fence_internal.check_patience(asked fence_internal.request,
  r fence_internal.record,
  s fence_internal.standing, has_turn boolean)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  patience_ms bigint := asked.wait_ms - fence_internal.ms_since(asked.began);
BEGIN
  IF patience_ms > 0 THEN
    RETURN patience_ms;
  ELSIF has_turn THEN
    patience_ms := fence_internal.patience_ms(asked.began, 0, 0);
    IF patience_ms > 0 AND NOT fence_internal.is_honoured(asked.me) THEN
      RETURN patience_ms;
    END IF;
  END IF;
  PERFORM fence_internal.refuse_turn(asked.me, r, s);
  RETURN 0;
END $$;

-- For a waiter that nothing can wake. It polls less often the longer it has done so.
CREATE OR REPLACE FUNCTION fence_internal.pause(polls_since timestamptz, most_ms bigint)
RETURNS void LANGUAGE sql
RETURN pg_sleep(least(most_ms, 2 + fence_internal.ms_since(polls_since) / 10, 50) / 1000.0);

-- How many notices a waiter owes its client by now: at first one a second, and later one for each
-- tenth of the time waited. The 95 of a day fit into the socket of a client that has stopped
-- reading. A full socket would block the waiter, and with it the key's queue.
CREATE OR REPLACE FUNCTION fence_internal.notices_due(began timestamptz) RETURNS integer LANGUAGE
  sql
RETURN floor(ln(1 + greatest(fence_internal.ms_since(began), 0) / 1e4::float8) / ln(1.1::float8));

-- What a waiter does whenever a notice is due. done is the last result, or at first notices_due.
--
-- Only a failed send tells a function that its client has gone, and such a caller of fence_acquire
-- would keep the key idle for a whole lease. The notices have the level INFO, which is sent
-- whatever client_min_messages says. fence_lock stores no lease, so it sends nothing. Its caller
-- often has other locks, so it looks for a deadlock instead.
CREATE OR REPLACE FUNCTION fence_internal.check_wait(asked fence_internal.request, is_first boolean,
  done integer)
RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
BEGIN
  IF fence_internal.notices_due(asked.began) <= done THEN
    RETURN done;
  ELSIF is_first THEN
    PERFORM fence_internal.announce_deadlock(me);
  END IF;
  IF NOT asked.is_lock THEN
    RAISE INFO 'fence_acquire is waiting for the key';
  ELSIF is_first OR NOT fence_internal.is_free(fence_internal.deadlock_lock(me.ns, me.key)) THEN
    PERFORM fence_internal.check_deadlock(me);
  END IF;
  RETURN fence_internal.notices_due(asked.began);
END $$;

-- Waits until no earlier waiter is left, and returns the number of campaigns that are still ahead.
--
-- It blocks on the earlier ticket if it can. A caller of fence_acquire polls if that could complete
-- a deadlock, so that this wait causes no 40P01. Any caller polls while a campaign is ahead,
-- to see it leave, and after wait_ms, so that it is refused as soon as the key has an owner.
CREATE OR REPLACE FUNCTION fence_internal.wait_until_first(asked fence_internal.request,
  earlier integer,
  ahead bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  may_block boolean := asked.is_lock OR NOT fence_internal.may_block_owner();
  polls_since pg_catalog.timestamptz := clock_timestamp();
  checks integer := fence_internal.notices_due(asked.began);
  has_left boolean := false;
  rest_ms bigint;
  r fence_internal.record;
  s fence_internal.standing;
BEGIN
  LOOP
    -- Others that have waited for the same ticket hold it in turn, and would pass for its waiter.
    IF has_left OR NOT fence_internal.is_waiting(me, earlier) THEN
      earlier := (fence_internal.read_queue(me)).earlier;
      EXIT WHEN earlier IS NULL;
      has_left := false;
    END IF;
    rest_ms := asked.wait_ms - fence_internal.ms_since(asked.began);
    IF ahead > 0 OR rest_ms <= 0 THEN
      r := fence_internal.read_record(me);
      s := fence_internal.read_standing(asked, r, ahead);
      ahead := s.ahead;
      PERFORM fence_internal.show_turn(me, ahead), fence_internal.pause(polls_since,
        fence_internal.check_patience(asked, r, s, fence_internal.has_turn(s)));
    ELSIF may_block THEN
      has_left := fence_internal.await_ticket(me, earlier, rest_ms);
      PERFORM fence_internal.check_statement_timeout(asked.began);
    ELSE
      PERFORM fence_internal.pause(polls_since, rest_ms);
    END IF;
    checks := fence_internal.check_wait(asked, false, checks);
  END LOOP;
  RETURN ahead;
END $$;

-- lock_if_free for the first waiter, for at most most_ms. A later waiter that blocks the holder
-- also blocks on the tickets before it, so the server can find a cycle that only passes through
-- this session. Ending this one would not end that deadlock.
CREATE OR REPLACE FUNCTION fence_internal.attempt_as_first(me fence_internal.claimant,
  free_since timestamptz,
  most_ms bigint, OUT locked boolean, OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
DECLARE
  attempt pg_catalog.record;
BEGIN
  attempt := fence_internal.lock_if_free(me, free_since,
    fence_internal.ms_since(free_since) + greatest(most_ms, 20));
  locked := attempt.locked;
  r := attempt.r;
EXCEPTION WHEN deadlock_detected THEN
  IF fence_internal.waits_for_itself(pg_backend_pid(), NULL) THEN
    RAISE;
  END IF;
  locked := false;
END $$;

-- Waits for the lease to end, for the earlier campaigns, and for the key's lock. due_ms is as for
-- lock_in_turn.
CREATE OR REPLACE FUNCTION fence_internal.wait_as_first(asked fence_internal.request,
  ticket integer,
  ahead bigint, due_ms bigint)
RETURNS fence_internal.turn LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  polls_since pg_catalog.timestamptz := clock_timestamp();
  checks integer := fence_internal.notices_due(asked.began);
  -- An attempt lasts as long as those before it, so the time in the queue must not count.
  free_since pg_catalog.timestamptz := CASE WHEN due_ms IS NOT NULL THEN asked.began END;
  most_ms bigint := least(due_ms, fence_internal.patience_ms(asked.began, asked.wait_ms, 0));
  r fence_internal.record;
  s fence_internal.standing := ROW(NULL::bigint, NULL::bigint, ahead);
  attempt pg_catalog.record;
  rest fence_internal.eviction[];
BEGIN
  WHILE rest IS NULL LOOP
    r := fence_internal.read_record(me);
    s := fence_internal.read_standing(asked, r, s.ahead);
    PERFORM fence_internal.show_turn(me, s.ahead);
    IF fence_internal.has_turn(s) OR s.left_ms = 0 AND fence_internal.later_has_turn(me, ticket)
    THEN
      free_since := coalesce(free_since, clock_timestamp());
      attempt := fence_internal.attempt_as_first(me, free_since, most_ms);
      IF attempt.locked THEN
        RETURN ROW(true, attempt.r, ticket, s.ahead, rest, false);
      END IF;
      CONTINUE WHEN fence_internal.lease_left_ms(fence_internal.read_record(me)) > 0;
      rest := fence_internal.begin_on_claimants(me, true);
      -- Nothing wakes an attempt when the lease of an uncommitted claim ends, or at a deadlock.
      most_ms := least(fence_internal.check_patience(asked, r, s, true), CASE
        WHEN asked.is_lock AND fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key))
          OR fence_internal.is_honoured(me)
        THEN 1000 END);
      PERFORM fence_internal.pause(polls_since, least(2, most_ms));
    ELSE
      free_since := NULL;
      PERFORM fence_internal.pause(polls_since,
        least(nullif(s.left_ms, 0), fence_internal.check_patience(asked, r, s, false)));
    END IF;
    checks := fence_internal.check_wait(asked, true, checks);
  END LOOP;
  RETURN ROW(false, r, ticket, s.ahead, rest, false);
END $$;

-- For a waiter that has locked the key.
CREATE OR REPLACE FUNCTION fence_internal.end_wait(asked fence_internal.request, ticket integer)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.keep_lock(fence_internal.won_lock((asked.me).ns, (asked.me).key, ticket));
  IF NOT asked.is_lock THEN
    RAISE INFO 'fence_acquire has finished waiting for the key';
    -- The notice before this one may be minutes old. If the client has gone since, its host needs a
    -- moment to reset the connection, so that the next notice fails.
    IF fence_internal.ms_since(asked.began) > 10000 THEN
      PERFORM pg_sleep(0.01);
    END IF;
  END IF;
END $$;

-- Waits for the caller's turn, and locks the key, whose record was r. Behind a claim that the
-- installer cannot evict, it returns that instead. The wrapper then calls again, with the due_ms of
-- its own attempt, and the caller's locks show the place that it has kept.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.lock_in_turn(asked fence_internal.request,
  r fence_internal.record,
  due_ms bigint)
RETURNS fence_internal.turn LANGUAGE plpgsql AS $$
DECLARE
  s fence_internal.standing := fence_internal.read_standing(asked, r, 1);
  place fence_internal.queue_place;
  attempt pg_catalog.record;
  turn fence_internal.turn;
BEGIN
  IF due_ms IS NOT NULL THEN
    place := fence_internal.read_queue(asked.me);
  ELSIF s.left_ms = 0 OR asked.wait_ms > 0 THEN
    place := fence_internal.find_place(asked.me, s.ahead);
  END IF;
  IF place.passes_line AND s.ahead > 0 THEN
    s.ahead := 0;
  END IF;
  -- Most waits are so brief that the queue would cost more than they do.
  IF fence_internal.has_turn(s) AND place.earlier IS NULL AND place.ticket IS NULL THEN
    attempt := fence_internal.lock_if_free(asked.me, clock_timestamp(), 20);
    IF attempt.locked THEN
      RETURN ROW(true, attempt.r, place.ticket, s.ahead, turn.rest, false);
    END IF;
    r := fence_internal.read_record(asked.me);
    s := fence_internal.read_standing(asked, r, s.ahead);
  END IF;
  IF place.ticket IS NULL THEN
    PERFORM fence_internal.check_patience(asked, r, s, fence_internal.has_turn(s));
    -- A try may give up although the key is free, so other tries must not take it for a waiter.
    IF asked.is_try THEN
      place.ticket := 0;
    ELSE
      place := fence_internal.join_queue(asked.me, place);
    END IF;
  END IF;
  IF place.earlier IS NOT NULL THEN
    PERFORM fence_internal.show_turn(asked.me, s.ahead);
    s.ahead := fence_internal.wait_until_first(asked, place.earlier, s.ahead);
  END IF;
  turn := fence_internal.wait_as_first(asked, place.ticket, s.ahead, due_ms);
  IF turn.locked THEN
    PERFORM fence_internal.end_wait(asked, place.ticket);
  END IF;
  RETURN turn;
END $$;
-- fence_acquire and try_fence_acquire, whose steps fence_lock shares.

-- After lock_in_turn. Evicts the key's holders, and removes the places of the campaigns that were
-- passed. rest is what is left of that eviction.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.clear_key(asked fence_internal.request,
  turn fence_internal.turn,
  OUT evicted bigint, OUT rest fence_internal.eviction[])
LANGUAGE plpgsql AS $$
BEGIN
  evicted := 0;
  IF fence_internal.was_asserted(asked.me, (turn.r).holder) THEN
    SELECT * INTO evicted, rest FROM fence_internal.begin_on_holders(asked.me, NULL,
      least(asked.wait_ms - fence_internal.ms_since(asked.began),
        fence_internal.setting_ms('commit_wait')));
  END IF;
  IF turn.ahead IS NOT NULL THEN
    PERFORM fence_internal.leave_line(asked.me, fence_internal.free_ms(turn.r));
  END IF;
END $$;

-- For try_fence_acquire. Raises ZF016 if the key has changed hands between these two records.
-- Its callers first compare the whole rows, which is cheaper, and for which two NULLs are equal.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_same_hands(asked fence_internal.request,
  earlier fence_internal.record, later fence_internal.record)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.changed_hands(asked.me, earlier, later) THEN
    PERFORM fence_internal.admit(asked.me, 'own'),
      fence_internal.refuse_turn(asked.me, later, fence_internal.read_standing(asked, later, 0));
  END IF;
END $$;

-- Waits for the key, whose record was r, and takes it. due_ms is as for lock_in_turn, and
-- remaining_ms is only reported. If try_fence_lock gives up, the result is false.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.serve_request(asked fence_internal.request,
  r fence_internal.record,
  due_ms bigint, remaining_ms bigint)
RETURNS fence_internal.outcome LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  minted pg_catalog.text;
  evicted bigint := 0;
  rest fence_internal.eviction[];
  turn fence_internal.turn;
  cleared pg_catalog.record;
  taken pg_catalog.record;
BEGIN
  IF NOT (fence_internal.is_ownerless(r) AND fence_internal.lock_if_idle(r)) THEN
    PERFORM fence_internal.admit(me, 'own'),
      CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_isolation(me) END;
    asked.began := least(asked.began, asked.arrival);
    IF asked.is_try AND asked.is_lock THEN
      turn := fence_internal.lock_or_skip(asked, r, due_ms IS NULL);
    ELSE
      turn := fence_internal.lock_in_turn(asked, r, due_ms);
    END IF;
    IF NOT turn.locked THEN
      RETURN ROW(CASE WHEN turn.skipped THEN jsonb 'false' END, turn.rest);
    ELSIF asked.is_try AND NOT asked.is_lock AND r <> turn.r THEN
      PERFORM fence_internal.check_same_hands(asked, r, turn.r);
    END IF;
    r := turn.r;
    cleared := fence_internal.clear_key(asked, turn);
    evicted := cleared.evicted;
    rest := cleared.rest;
  END IF;
  IF asked.is_lock THEN
    me.epoch := fence_internal.next_epoch(me, r);
    minted := fence_internal.lock_writer(me.ns, me.key, me.epoch);
  ELSE
    minted := gen_random_uuid();
  END IF;
  me.writer := fence_internal.writer_hash(minted);
  taken := fence_internal.take_over(me, r, minted, asked.lease_ms,
    current_setting('application_name'), evicted);
  IF turn.ticket IS NOT NULL AND NOT asked.is_lock THEN  -- over TCP, only the second send fails
    RAISE INFO 'fence_acquire has claimed the key';
  END IF;
  RETURN ROW(jsonb_build_object('epoch', taken.minted::text, 'writer', minted,
    'last', taken.last::text, 'remaining_ms', remaining_ms), rest);
END $$;

-- Raises the errors of an acquire's arguments.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_acquire(me fence_internal.claimant, lease_ms bigint,
  wait_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.arguments(me.ns, me.key),
    fence_internal.require(
      lease_ms = 0 OR lease_ms BETWEEN 100 AND 86400000,
      ARRAY['ZF010', 'out_of_range: lease_ms must be 0 or an integer from 100 to 86400000',
        'pass the lease duration in milliseconds, or 0 to let the next caller take over'
        ' immediately'], me.ns, me.key),
    fence_internal.require(wait_ms BETWEEN 0 AND 86400000, ARRAY['ZF010',
      'out_of_range: wait_ms must be an integer from 0 to 86400000',
      'pass the longest time to wait in milliseconds, or 0 for no wait'], me.ns,
      me.key);
END $$;

-- Whether an acquire can skip check_acquire. A key that has a record r has a valid name.
CREATE OR REPLACE FUNCTION fence_internal.is_usual_acquire(r fence_internal.record, lease_ms bigint,
  wait_ms bigint)
RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN ((lease_ms = 0 OR lease_ms BETWEEN 100 AND 86400000)
  AND wait_ms BETWEEN 0 AND 86400000 AND r.key IS NOT NULL) IS TRUE;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.acquire(invoker fence_internal.invoker, namespace text,
  key text,
  lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.fence_acquire(text, text, bigint, bigint)') THEN
    PERFORM fence_internal.refuse_call('fence.fence_acquire(text, text, bigint, bigint)');
  END IF;
  IF NOT fence_internal.is_usual_acquire(r, lease_ms, wait_ms) THEN
    PERFORM fence_internal.check_acquire(me, lease_ms, wait_ms);
  END IF;
  RETURN fence_internal.serve_request(
    ROW(me, false, false, lease_ms, wait_ms, began, clock_timestamp()), r, due_ms, lease_ms);
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_acquire(namespace text, key text,
  lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := pg_catalog.clock_timestamp();
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.acquire(current_user, namespace, key, lease_ms, wait_ms, began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result;
END $$;

-- This and the next two functions pass the statement's snapshot on, as those of try_fence_lock do.
-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.try_acquire(invoker fence_internal.invoker,
  namespace text, key text,
  lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  asked fence_internal.request :=
    ROW(me, false, wait_ms = 0, lease_ms, wait_ms, began, clock_timestamp());
  r fence_internal.record := fence_internal.read_record(me);
  seen fence_internal.record;
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.try_fence_acquire(text, text, bigint, bigint)')
  THEN
    PERFORM fence_internal.refuse_call('fence.try_fence_acquire(text, text, bigint, bigint)');
  END IF;
  IF NOT fence_internal.is_usual_acquire(r, lease_ms, wait_ms) THEN
    PERFORM fence_internal.check_acquire(me, lease_ms, wait_ms);
  END IF;
  IF asked.is_try THEN
    SELECT * INTO seen FROM fence_internal.record AS one
    WHERE (one.namespace, one.key) = (me.ns, me.key);
    IF seen <> r THEN
      PERFORM fence_internal.check_same_hands(asked, seen, r);
    END IF;
  END IF;
  RETURN fence_internal.serve_request(asked, r, due_ms, lease_ms);
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.try_acquire_as_caller(namespace text, key text,
  lease_ms bigint,
  wait_ms bigint, began timestamptz)
RETURNS jsonb STABLE LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
  detail pg_catalog.text;
BEGIN
  LOOP
    done :=
      fence_internal.try_acquire(current_user, namespace, key, lease_ms, wait_ms, began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result || '{"owned": true}';
EXCEPTION WHEN SQLSTATE 'ZF016' THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN detail::jsonb || '{"owned": false}';
END $$;

CREATE OR REPLACE FUNCTION fence.try_fence_acquire(namespace text, key text,
  lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE sql
RETURN fence_internal.try_acquire_as_caller(namespace, key, lease_ms, wait_ms, clock_timestamp());
-- fence_lock and try_fence_lock, which take a key for one transaction.

-- Only pg_locks shows a holder's deadline, and reading it takes longer the more keys are held. So a
-- holder also takes a lock that a try can name, from the key and the number of the current period.
-- A period lasts 15 s times 4 to the power of scale.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.current_period(scale float8) RETURNS bigint LANGUAGE sql
RETURN floor(date_part('epoch', clock_timestamp()) / (15 * 4 ^ scale));

-- For the key's holder, before its deadline lock. It chooses the longest period that fits into its
-- lease twice, so the lease outlasts this period and the next. If a try is just testing the lock,
-- the holder goes without it.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.show_period(ns text, key text, lease_ms bigint)
RETURNS boolean LANGUAGE sql
RETURN pg_try_advisory_xact_lock(fence_internal.key_lock(ns, key)
  # fence_internal.current_period(floor(ln(lease_ms / 30000::float8) / ln(4::float8))));

-- Whether another session shows that it has the key, and is within its lease. False proves nothing.
-- The scales are those of all valid leases, with the usual ones first. The tests take shared locks,
-- so that two tries never take each other for a holder.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.has_recent_period(key_lock bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  scale pg_catalog.float8;
  period bigint;
BEGIN
  FOREACH scale IN ARRAY '{0, 1, -1, 2, 3, -2, 4, 5, -3, -4, -5}'::float8[] LOOP
    period := fence_internal.current_period(scale);
    IF fence_internal.is_claimed(key_lock # period)
      OR fence_internal.is_claimed(key_lock # (period - 1))
    THEN
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END $$;

-- Whether a lock or a try of this transaction has made the record. The epoch in the writer's hash
-- tells a lock from a later claim that passed the lock's writer.
CREATE OR REPLACE FUNCTION fence_internal.is_locked_here(r fence_internal.record) RETURNS boolean
  LANGUAGE sql
RETURN r.spelled = sha256(textsend(fence_internal.lock_writer(r.namespace, r.key, r.epoch)));

-- Raises the errors that do not depend on whether the key is free. Returns whether this transaction
-- has taken the key, and owns it still. r is the key's record.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.check_lock(me fence_internal.claimant,
  r fence_internal.record,
  lease_ms bigint, wait_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  a fence_internal.assertion;
BEGIN
  -- A key that has a record has a valid name.
  IF (lease_ms BETWEEN 100 AND 86400000 AND r.key IS NOT NULL
    AND wait_ms BETWEEN 0 AND 86400000 AND fence_internal.reads_latest()) IS NOT TRUE
  THEN
    PERFORM fence_internal.arguments(me.ns, me.key),
      fence_internal.require(lease_ms BETWEEN 100 AND 86400000,
        ARRAY['ZF010', 'out_of_range: lease_ms must be an integer from 100 to 86400000',
          'pass the longest time in milliseconds that the transaction needs, or leave it out for'
          ' 30 s'], me.ns, me.key),
      fence_internal.require(wait_ms BETWEEN 0 AND 86400000, ARRAY['ZF010',
        'out_of_range: wait_ms must be an integer from 0 to 86400000',
        'pass the longest time to wait in milliseconds, or 0 for no wait'], me.ns,
        me.key),
      fence_internal.require(fence_internal.reads_latest(), ARRAY['ZF012',
        'configuration: cannot lock %1$s in a REPEATABLE READ or SERIALIZABLE transaction, whose'
        ' snapshot could miss the previous holder''s last writes',
        'begin the transaction with BEGIN ISOLATION LEVEL READ COMMITTED'], me.ns, me.key);
  END IF;
  IF pg_current_xact_id_if_assigned() IS NULL THEN
    RETURN NOT fence_internal.note_statement();
  END IF;
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;  -- An append then has its assertion.
  a := fence_internal.own_assertion(me);
  PERFORM fence_internal.require(a.claimed IS NOT FALSE, ARRAY['ZF012',
    'configuration: cannot lock %1$s because this transaction has already asserted it',
    'leave out fence_lock where you own the key, as inside an owner''s block of a client'], me.ns,
    me.key);
  IF r.writer IS NULL OR r.deleted_at IS NOT NULL OR a.released THEN
    RETURN false;
  ELSIF a.claimed OR NOT fence_internal.is_locked_here(r) THEN
    RETURN a.claimed IS TRUE;
  END IF;
  -- A deferred trigger calls after the commit has deleted the assertion. A session can choose its
  -- secret, so only the uncommitted record proves that it has the key's lock.
  PERFORM fence_internal.replace_assertion(ROW(me.ns, me.key, r.epoch, r.writer))
  FROM fence_internal.record AS one WHERE (one.namespace, one.key) = (me.ns, me.key)
    AND fence_internal.status_since(one.xmin, pg_current_xact_id()) = 'in progress';
  RETURN FOUND;
END $$;

-- For a further lock or try of a key that the transaction has. Only its deadline counts, which is
-- rounded up as by further_lock_deadline in core/lease/lease.cc. One that lay beyond the longest
-- lease would not be honoured.
CREATE OR REPLACE FUNCTION fence_internal.lock_again(me fence_internal.claimant, lease_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  units bigint :=
    2 ^ floor(ln(least(greatest(fence_internal.ms_since(now()) / 512, 1), 1024)) / ln(2));
BEGIN
  PERFORM fence_internal.admit(me, 'own'), fence_internal.keep_lock(
    fence_internal.deadline_lock(least(lease_ms, 86400000 - 64 * units)) | (units - 1));
END $$;

-- For a further lock, the evictions are empty instead of NULL.
-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.lock_for_transaction(invoker fence_internal.invoker,
  namespace text,
  key text, lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.fence_lock(text, text, bigint, bigint)') THEN
    PERFORM fence_internal.refuse_call('fence.fence_lock(text, text, bigint, bigint)');
  END IF;
  -- In one expression, every lock would also set up the second call.
  IF fence_internal.check_lock(me, r, lease_ms, wait_ms) THEN
    IF fence_internal.is_locked_here(r) THEN
      PERFORM fence_internal.lock_again(me, lease_ms);
      RETURN ROW(jsonb_build_object('epoch', r.epoch::text,
          'writer', fence_internal.lock_writer(me.ns, me.key, r.epoch),
          'last', nullif(fence_internal.log_end(r), -1)::text, 'remaining_ms', lease_ms),
        '{}'::fence_internal.eviction[]);
    END IF;
  END IF;
  RETURN fence_internal.serve_request(
    ROW(me, true, false, 0::bigint, wait_ms, began, clock_timestamp()), r, due_ms, lease_ms);
END $$;

-- It stores what an acquire without a lease does. Only the deadline lock shows its lease, which
-- begins after the evictions. Its last block repeats keep_lock, which the server would plan anew
-- for each change of the search_path. A further lock already has its deadline, and skips that.
-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_lock(namespace text, key text,
  lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 60000)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := pg_catalog.clock_timestamp();
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.lock_for_transaction(current_user, namespace, key, lease_ms, wait_ms,
      began, due_ms);
    IF done.evictions IS NOT NULL THEN
      IF pg_catalog.array_ndims(done.evictions) IS NULL THEN
        RETURN done.result;
      END IF;
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  BEGIN
    RETURN CASE WHEN fence_internal.show_period(namespace, key, lease_ms) IS NOT NULL
      AND pg_catalog.pg_advisory_xact_lock_shared(fence_internal.deadline_lock(lease_ms))
        IS NOT NULL THEN done.result END;
  EXCEPTION WHEN OTHERS THEN
    RAISE;
  END;
END $$;

-- Whether another transaction holds the key and keeps it. One that is past its lease and has been
-- idle for evict_after is terminated. If the installer cannot do that, rest names it.
--
-- Only a claimant with a deadline lock is a holder. A sweep or a rival's attempt has the key's lock
-- too, but may leave the key free.
CREATE OR REPLACE FUNCTION fence_internal.look_at_holder(me fence_internal.claimant,
  OUT stays boolean,
  OUT rest fence_internal.eviction[])
LANGUAGE plpgsql AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  listed_at pg_catalog.timestamptz := clock_timestamp();
  after_ms bigint;
  holder pg_catalog.record;
  round pg_catalog.record;
BEGIN
  SELECT l.pid, max(l.id) FILTER (WHERE l.id <> wanted) AS deadline INTO holder
  FROM fence_internal.hold AS l
  WHERE l.pid <> pg_backend_pid() AND (l.id = wanted OR fence_internal.is_deadline_lock(l.id))
  GROUP BY l.pid HAVING bool_or(l.id = wanted) AND bool_or(l.id <> wanted);
  stays := FOUND;
  IF holder.deadline < fence_internal.deadline_lock(0) THEN
    after_ms := fence_internal.setting_ms('evict_after');
    round := fence_internal.terminate_idle(me, ARRAY[holder.pid], listed_at, after_ms);
    stays := round.spared IS NOT NULL OR round.unreached <> '{}';
    rest := CASE WHEN round.unreached <> '{}' THEN ARRAY[ROW(me, round.unreached, listed_at,
      after_ms, NULL, fence_internal.grace_ms())::fence_internal.eviction] END;
  END IF;
END $$;

-- Whether another transaction has taken or released the key between these two reads of its record.
-- A sweep does not count, because it removes only keys that are not in use.
CREATE OR REPLACE FUNCTION fence_internal.changed_hands(me fence_internal.claimant,
  earlier fence_internal.record, later fence_internal.record)
RETURNS boolean LANGUAGE sql
RETURN later.key IS NOT NULL
  AND (earlier.epoch, earlier.writer, earlier.deleted_at)
    IS DISTINCT FROM (later.epoch, later.writer, later.deleted_at)
  AND (fence_internal.own_assertion(me)).claimed IS NOT TRUE;

-- lock_in_turn for a try. Unless it locks the key, it keeps no lock. Only the first call looks at
-- the holder, because the wrapper calls again only after it has dealt with that session.
--
-- The takeover stays outside the block below, where it would take a subtransaction ID. More than 64
-- of those in one transaction slow every session of the server.
CREATE OR REPLACE FUNCTION fence_internal.lock_or_skip(asked fence_internal.request,
  r fence_internal.record,
  first_try boolean, OUT turn fence_internal.turn)
LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  s fence_internal.standing := fence_internal.read_standing(asked, r, 1);
  place fence_internal.queue_place;
  holder pg_catalog.record;
BEGIN
  turn.locked := false;
  turn.skipped := true;
  IF s.left_ms > 0 THEN
    RETURN;
  END IF;
  place := fence_internal.find_place(me, s.ahead);
  IF place.earlier IS NOT NULL OR s.ahead > 0 AND place.passes_line IS NOT TRUE THEN
    RETURN;
  ELSIF first_try AND fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    holder := fence_internal.look_at_holder(me);
    IF holder.stays THEN
      turn.rest := holder.rest;
      RETURN;
    END IF;
  END IF;
  BEGIN
    turn := fence_internal.lock_in_turn(asked, r, NULL);
    IF turn.locked AND fence_internal.changed_hands(me, r, turn.r) THEN
      turn.locked := false;
      turn.skipped := true;
    END IF;
    IF NOT turn.locked THEN
      RAISE SQLSTATE 'ZF016';  -- only a rollback releases its locks
    END IF;
  EXCEPTION WHEN SQLSTATE 'ZF016' THEN
  END;
END $$;

-- The result is that of fence_lock if this call has taken the key, and otherwise true or false.
--
-- A statement that has chosen a row by its snapshot must not get the key of that row if another
-- holder has come and gone since. This function is STABLE only so that its own query has that
-- snapshot. What it calls is VOLATILE, and reads the latest record.
-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.try_for_transaction(invoker fence_internal.invoker,
  namespace text,
  key text, lease_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  r fence_internal.record := fence_internal.read_record(me);
  wanted bigint := fence_internal.key_lock(namespace, key);
  seen fence_internal.record;
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.try_fence_lock(text, text, bigint)') THEN
    PERFORM fence_internal.refuse_call('fence.try_fence_lock(text, text, bigint)');
  END IF;
  IF fence_internal.check_lock(me, r, lease_ms, 0) THEN
    PERFORM fence_internal.lock_again(me, lease_ms);
    RETURN ROW(jsonb 'true', NULL::fence_internal.eviction[]);
  ELSIF fence_internal.is_claimed(wanted) AND fence_internal.has_recent_period(wanted) THEN
    PERFORM fence_internal.admit(me, 'own');
    RETURN ROW(jsonb 'false', NULL::fence_internal.eviction[]);
  END IF;
  SELECT * INTO seen FROM fence_internal.record AS one
  WHERE (one.namespace, one.key) = (me.ns, me.key);
  IF fence_internal.changed_hands(me, seen, r) THEN
    PERFORM fence_internal.admit(me, 'own');
    RETURN ROW(jsonb 'false', NULL::fence_internal.eviction[]);
  END IF;
  RETURN fence_internal.serve_request(
    ROW(me, true, true, 0::bigint, 0::bigint, began, clock_timestamp()), r, due_ms, lease_ms);
END $$;

-- It is STABLE to pass the statement's snapshot on. The argument began is VOLATILE, so the planner
-- never evaluates the call early or only once.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.try_as_caller(namespace text, key text, lease_ms bigint,
  began timestamptz)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
  round pg_catalog.record;
BEGIN
  LOOP
    done := fence_internal.try_for_transaction(current_user, namespace, key, lease_ms, began,
      due_ms);
    IF done.evictions IS NOT NULL THEN
      round := fence_internal.evict_as_caller(done.evictions);
      due_ms := round.due_ms;
      CONTINUE WHEN done.result = 'false' AND round.evicted > 0;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  IF jsonb_typeof(done.result) = 'boolean' THEN
    RETURN done.result;
  END IF;
  BEGIN
    RETURN fence_internal.show_period(namespace, key, lease_ms) IS NOT NULL
      AND pg_advisory_xact_lock_shared(fence_internal.deadline_lock(lease_ms)) IS NOT NULL;
  EXCEPTION WHEN OTHERS THEN  -- see keep_lock
    RAISE;
  END;
END $$;

-- Unless the planner inlines this function, it takes a new snapshot. So it uses each argument once,
-- and never has a SET clause; see fence_pin_search_path.
CREATE OR REPLACE FUNCTION fence.try_fence_lock(namespace text, key text,
  lease_ms bigint DEFAULT 30000)
RETURNS boolean LANGUAGE sql
RETURN fence_internal.try_as_caller(namespace, key, lease_ms, clock_timestamp());
-- fence_campaign, which waits in line between its calls, and fence_depose.

-- take_over with the result of a campaign.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.elect(me fence_internal.claimant, r fence_internal.record,
  writer text, lease_ms bigint, label text, evicted bigint)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  taken pg_catalog.record := fence_internal.take_over(me, r, writer, lease_ms, label, evicted);
BEGIN
  RETURN jsonb_build_object('owned', true, 'epoch', taken.minted::text, 'last', taken.last::text,
    'remaining_ms', lease_ms);
END $$;

-- One brief attempt to lock the key, which evicts a claimant that is due. It keeps no lock.
CREATE OR REPLACE FUNCTION fence_internal.outlasts_claim(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.lock_key(me, 'take', clock_timestamp() - interval '20 ms', 40) THEN
    RAISE no_data_found;  -- only a rollback releases the lock
  END IF;
  RETURN false;
EXCEPTION WHEN no_data_found THEN
  RETURN true;
END $$;

-- A campaign does not wait for a claim, so it returns one to the wrapper only at its first try.
-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.run_campaign(invoker fence_internal.invoker,
  namespace text,
  key text, writer text, lease_ms bigint, label text, first_try boolean)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, writer);
  r fence_internal.record;
  asserted fence_internal.assertion;
  left_ms bigint;
  missed_ms bigint;
  free_ms bigint;
  owns boolean;
  place pg_catalog.record;
  ahead bigint;
  attempt pg_catalog.record;
  evicted bigint := 0;
  rest fence_internal.eviction[];
BEGIN
  PERFORM fence_internal.require_call(invoker,
      'fence.fence_campaign(text, text, text, bigint, text)'),
    fence_internal.require(lease_ms BETWEEN 100 AND 86400000,
      ARRAY['ZF010', 'out_of_range: lease_ms must be an integer from 100 to 86400000',
        'pass the lease duration in milliseconds'], me.ns, me.key),
    CASE WHEN label <> ''
      THEN fence_internal.checked(label, 255, ARRAY['ZF010', 'out_of_range: label %7$s',
        'pass at most 255 bytes of text, such as host:pid, or NULL'], me.ns, me.key) END;
  r := fence_internal.read_record(me);
  IF fence_internal.is_ownerless(r) AND fence_internal.lock_if_idle(r) THEN
    RETURN ROW(fence_internal.elect(me, r, writer, lease_ms, label, 0), rest);
  END IF;
  PERFORM fence_internal.admit(me, 'own'),
    CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_isolation(me) END;
  -- The claim of a rival that has paused before its commit would keep the owner from renewing.
  IF r.writer = me.writer AND fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    IF NOT fence_internal.outlasts_claim(me) AND first_try THEN
      rest := fence_internal.begin_on_claimants(me, false);
      IF rest IS NOT NULL THEN
        RETURN ROW(NULL::jsonb, rest);
      END IF;
    END IF;
    r := fence_internal.read_record(me);
  END IF;
  asserted := fence_internal.own_assertion(me);
  IF r.site IS DISTINCT FROM fence_internal.site() THEN
    PERFORM fence_internal.check_home(me.ns);
    missed_ms := nullif(fence_internal.missed_ms(r), 0);
  END IF;
  -- This follows check_home, which restarts the leases after a promotion.
  left_ms := greatest(fence_internal.lease_left_ms(r), missed_ms);
  owns := (r.writer = me.writer AND r.deleted_at IS NULL AND r.site = fence_internal.site()) IS TRUE
    AND asserted.released IS NOT TRUE;
  -- With another session's open claim, the commit of the renewal would have to wait.
  IF owns AND NOT fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    PERFORM fence_internal.add_assertion(r, true, lease_ms), fence_internal.leave_line(me, NULL),
      fence_internal.commit_like_a_write();
    rest := fence_internal.begin_on_predecessors(r, writer);
    RETURN ROW(jsonb_build_object('owned', true, 'epoch', r.epoch::text,
      'last', nullif(fence_internal.last_idx(me), -1)::text,
      'remaining_ms', greatest(lease_ms, left_ms)), rest);
  END IF;

  SELECT c.ctid, c.since, c.seen INTO place FROM fence_internal.campaign AS c
  WHERE (c.namespace, c.key, c.writer) = (me.ns, me.key, me.writer)
    AND fence_internal.place_counts(c.seen, NULL)
  ORDER BY c.since LIMIT 1;
  free_ms := CASE left_ms WHEN 0 THEN fence_internal.free_ms(r) END;
  ahead := fence_internal.places_ahead(me, coalesce(place.since, 'infinity'), free_ms);
  -- A caller of fence_acquire keeps the turn lock until it commits, and may have to be evicted
  -- before that.
  IF left_ms = 0 AND NOT owns
    AND (asserted.claimed OR asserted.released OR asserted.lease_ms > 0
      OR coalesce(ahead, 0) = 0
        AND (fence_internal.is_free(fence_internal.turn_lock(me.ns, me.key))
          OR fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key))))
  THEN
    -- As if it had waited already, so that it evicts a claimant that is due.
    attempt := fence_internal.lock_if_free(me, clock_timestamp() - interval '20 ms', 40);
    IF attempt.locked THEN
      r := attempt.r;
      IF fence_internal.was_asserted(me, r.holder) THEN
        SELECT * INTO evicted, rest
        FROM fence_internal.begin_on_holders(me, NULL, fence_internal.setting_ms('evict_after'));
      END IF;
      IF ahead IS NOT NULL THEN  -- only now, because an evicted session may have locked the place
        PERFORM fence_internal.leave_line(me, free_ms);
      END IF;
      RETURN ROW(fence_internal.elect(me, r, writer, lease_ms, label, evicted), rest);
    ELSIF first_try THEN
      rest := fence_internal.begin_on_claimants(me, true);
      IF rest IS NOT NULL THEN
        RETURN ROW(NULL::jsonb, rest);
      END IF;
    END IF;
  END IF;

  IF place.since IS NULL THEN
    -- A key that is held for months is never taken.
    PERFORM fence_internal.leave_line(me, NULL) WHERE ahead IS NOT NULL;
    INSERT INTO fence_internal.campaign
    VALUES (me.ns, me.key, clock_timestamp(), me.writer, clock_timestamp(), nullif(label, ''));
  -- Behind an open claim the key counts as free, so later callers would pass a silent place.
  ELSIF abs(fence_internal.ms_since(place.seen))
    >= (CASE left_ms WHEN 0 THEN 500 ELSE 10000 END)
  THEN
    UPDATE fence_internal.campaign SET seen = clock_timestamp()
    WHERE ctid = (
        SELECT c.ctid FROM fence_internal.campaign AS c WHERE c.ctid = place.ctid
        FOR UPDATE SKIP LOCKED);
  END IF;
  RETURN ROW(jsonb_build_object('owned', false, 'position', coalesce(ahead, 0) + 1,
    'remaining_ms', left_ms, 'label', CASE WHEN left_ms > 0 THEN fence_internal.owners_label(r) END)
    || CASE left_ms WHEN missed_ms THEN jsonb '{"failover": true}' ELSE '{}' END, rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_campaign(namespace text, key text, writer text,
  lease_ms bigint DEFAULT 30000, label text DEFAULT NULL)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.run_campaign(current_user, namespace, key, writer, lease_ms, label,
      due_ms IS NULL);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.depose(invoker fence_internal.invoker, namespace text,
  key text,
  epoch bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key);
  locked boolean;
  r fence_internal.record;
  owned boolean;
  asserted fence_internal.assertion;
  evicted bigint := 0;
  rest fence_internal.eviction[];
BEGIN
  began := least(began, clock_timestamp());
  PERFORM fence_internal.require_call(invoker, 'fence.fence_depose(text, text, bigint)'),
    fence_internal.require(coalesce(epoch, 0) >= 0, ARRAY['ZF010',
      'out_of_range: epoch must be an integer from 0 to 9223372036854775807',
      'pass an integer from 0 to 9223372036854775807, as a number or as decimal text'], me.ns,
      me.key);
  me := ROW(me.ns, me.key, 0, '');
  PERFORM fence_internal.admit(me, 'own'),
    fence_internal.check_isolation(me, 'depose the owner of %1$s'),
    fence_internal.check_home(me.ns);
  BEGIN
    -- The epoch is checked before the lock too, so that a stale caller neither waits nor evicts.
    LOOP
      r := fence_internal.read_record(me);
      IF epoch <> coalesce(r.epoch, -1) THEN
        RAISE no_data_found;
      END IF;
      EXIT WHEN locked;
      rest := CASE WHEN NOT locked THEN fence_internal.begin_on_claimants(me, false) END;
      IF rest IS NOT NULL THEN
        RETURN ROW(NULL::jsonb, rest);
      END IF;
      -- The wrapper's victim may be due before the attempt would end.
      due_ms := fence_internal.ms_since(began) + due_ms + 20;
      locked := fence_internal.lock_key(me, 'take', began,
        CASE WHEN due_ms IS NOT NULL AND due_ms < fence_internal.lock_wait_ms() THEN due_ms END);
      due_ms := NULL;
    END LOOP;
  EXCEPTION WHEN no_data_found THEN  -- only a rollback releases the lock
    PERFORM fence_internal.commit_like_a_write();
    RETURN ROW(to_jsonb(false), rest);
  END;
  me.epoch := coalesce(r.epoch, 0);
  owned := r.writer IS NOT NULL AND r.deleted_at IS NULL;
  asserted := fence_internal.own_assertion(me);
  -- The assertion opens the key's protected rows. A write to the log checks the record, too.
  PERFORM fence_internal.replace_assertion(me);
  IF fence_internal.was_asserted(me, r.holder) THEN
    SELECT * INTO evicted, rest
    FROM fence_internal.begin_on_holders(me, NULL, fence_internal.setting_ms('evict_after'));
  END IF;
  PERFORM CASE WHEN owned
      THEN fence_internal.record_end(r, 'depose', evicted, renewed_ms => asserted.lease_ms) END,
    CASE WHEN NOT owned THEN fence_internal.commit_like_a_write() END,
    fence_internal.end_ownership(me.ns, me.key),
    fence_internal.keep_lock(fence_internal.deadline_lock(30000));
  RAISE LOG '%',
    fence_internal.escaped(format(
      'role %s called fence_depose for key %s in namespace %s, which %s',
      to_json(fence_internal.caller()), to_json(me.key), to_json(me.ns),
      CASE WHEN owned THEN 'was owned at epoch ' || r.epoch ELSE 'had no owner' END));
  RETURN ROW(to_jsonb(owned), rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_depose(namespace text, key text, epoch bigint DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  began pg_catalog.timestamptz := pg_catalog.clock_timestamp();
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.depose(current_user, namespace, key, epoch, began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN pg_catalog.bool(done.result);
END $$;
-- fence_renew_many. It takes the renewing lock, and then tests each key's locks without keeping
-- them. Whoever else writes a lease takes one of those locks, and then tests the renewing lock. So
-- at least one of the two notices the other: the renewer leaves the key out, or the other waits for
-- the lease's row in lock_lease.

CREATE OR REPLACE FUNCTION fence_internal.may_renew(key_lock bigint) RETURNS boolean LANGUAGE sql
RETURN NOT fence_internal.is_claimed(key_lock)
  AND fence_internal.is_free(fence_internal.lease_lock(key_lock));

-- Takes the renewing lock as keep_lock would, and returns true. These renewals may leave no
-- deferred trigger (see admit), so this is also the probe of is_restricted. It needs no rollback,
-- as the transaction cannot be prepared.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.begin_renewing() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  UNLISTEN fence_is_restricted;
  RETURN pg_advisory_xact_lock_shared(fence_internal.renewing_lock()) IS NOT NULL;
EXCEPTION WHEN insufficient_privilege THEN
  PERFORM fence_internal.check_unrestricted();  -- for its message
  RAISE;
END $$;

-- A row names the subtransaction that has written or locked it, but pg_locks shows that ID only
-- until its savepoint is released. So the renewer shows it by a lock; see renewers. Returns true.
CREATE OR REPLACE FUNCTION fence_internal.show_renewer(id xid) RETURNS boolean LANGUAGE sql
RETURN id = pg_current_xact_id()::xid OR fence_internal.keep_lock(fence_internal.renewer_lock(id));

-- What is wrong with an element of owners, or NULL. These are the rules of take_owner in
-- core/json/json_list.cc.
CREATE OR REPLACE FUNCTION fence_internal.owner_fault(element jsonb) RETURNS text LANGUAGE sql
RETURN coalesce(fence_internal.claim_fault(element),
  CASE
    WHEN fence_internal.string_fault(element->'namespace', 255) IS NOT NULL
      THEN 'has no namespace that is a string of 1 to 255 bytes'
    WHEN jsonb_typeof(element->'writer') IS DISTINCT FROM 'string'
        OR fence_internal.writer_hash(element->>'writer') IS NULL
      THEN 'has no writer that is a UUID' END);

-- An element of owners that has no fault.
CREATE OR REPLACE FUNCTION fence_internal.listed_owner(element jsonb)
RETURNS fence_internal.claimant LANGUAGE sql
RETURN ROW(element->>'namespace', fence_internal.json_key(element->'key'),
  fence_internal.json_epoch(element->'epoch'),
  fence_internal.writer_hash(element->>'writer'))::fence_internal.claimant;

-- Renews the leases of owners that repeat the arguments of their claims, as in repeats_claim, and
-- returns their places in the array. The lock on the row makes the server check its epoch again
-- after a takeover. The LATERALs fix the order of the joins, because the plan may be cached while
-- the tables are small.
CREATE OR REPLACE FUNCTION fence_internal.renew_plain(owners jsonb, lease_ms bigint)
RETURNS SETOF bigint SET enable_memoize = off LANGUAGE plpgsql AS $$
DECLARE
  caller pg_catalog.oid := quote_ident(fence_internal.caller())::regrole;
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
BEGIN
  RETURN QUERY
  WITH due AS (
    SELECT e.place, locked.ctid
    FROM jsonb_array_elements(owners) WITH ORDINALITY AS e(element, place),
      LATERAL (SELECT r.namespace, r.key, r.epoch, fence_internal.key_lock(r.namespace, r.key)
        FROM fence_internal.record AS r
        WHERE r.namespace = e.element->>'namespace' COLLATE "C"
          AND r.key = e.element->>'key' COLLATE "C"
          AND jsonb_typeof(e.element->'namespace') = 'string'
          AND (jsonb_typeof(e.element->'key') = 'string' OR r.key ~ '^[0-9]{1,18}$')
          AND r.epoch::text = e.element->>'epoch'
          AND r.spelled = sha256(textsend(e.element->>'writer')) AND r.writer IS NOT NULL
          AND r.deleted_at IS NULL AND r.site = fence_internal.site()
          AND pg_has_role(caller, r.grantee, 'USAGE')
        OFFSET 0) AS o,
      LATERAL (SELECT one.ctid FROM fence_internal.lease AS one
        WHERE (one.namespace, one.key, one.epoch) = (o.namespace, o.key, o.epoch)
          AND fence_internal.may_renew(o.key_lock)
        FOR NO KEY UPDATE SKIP LOCKED) AS locked),
  renewed AS (
    UPDATE fence_internal.lease AS l
    SET renewed_at = clock_timestamp(),
      length_ms = greatest(lease_ms,
        CASE WHEN l.length_ms > lease_ms THEN fence_internal.ms_left(l, term_began_us) END)
    WHERE l.ctid = ANY (ARRAY(SELECT due.ctid FROM due))
    RETURNING fence_internal.show_renewer(l.xmin))
  -- The UPDATE leaves out a locked row that is newer than the statement's snapshot.
  SELECT due.place FROM due
  WHERE (SELECT count(*) FROM renewed) = (SELECT count(*) FROM due)
    OR (SELECT true FROM fence_internal.lease AS l WHERE l.ctid = due.ctid);
END $$;

-- Returns the SQLSTATE that says why the lease was not renewed, '' if the key has no row to renew,
-- or NULL.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.renew_one(me fence_internal.claimant, lease_ms bigint,
  away text[])
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  unlocked boolean := fence_internal.may_renew(fence_internal.key_lock(me.ns, me.key));
  code pg_catalog.text := CASE
    WHEN fence_internal.grantee(me.ns, true) IS NULL THEN '42501'
    ELSE coalesce(away[1], (fence_internal.judge_owner(fence_internal.read_record(me), me))[1],
      CASE WHEN NOT unlocked THEN 'ZF016' END) END;
BEGIN
  IF code IS NOT NULL OR lease_ms = 0 THEN
    RETURN code;
  END IF;
  PERFORM FROM fence_internal.lease AS l
  WHERE (l.namespace, l.key) = (me.ns, me.key) AND l.epoch <= me.epoch
  FOR NO KEY UPDATE SKIP LOCKED;
  IF FOUND THEN
    PERFORM fence_internal.extend_lease(me, lease_ms);
    -- If a longer lease stays, the row is only locked.
    PERFORM fence_internal.show_renewer(CASE WHEN l.xmax = 0 THEN l.xmin ELSE l.xmax END)
    FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key);
    RETURN NULL;
  END IF;
  RETURN CASE
    WHEN EXISTS (SELECT FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key))
      THEN 'ZF016'
    ELSE '' END;
END $$;

-- Inserts first leases, and returns the owners that got one. An insert cannot skip another
-- session's uncommitted one, so all of them are then left to the next call. A subtransaction for
-- each would slow down the whole server.
--
-- Others cannot see whose insert they wait for, so it keeps the lease locks of up to 64 keys.
CREATE OR REPLACE FUNCTION fence_internal.start_leases(owners fence_internal.claimant[],
  lease_ms bigint)
RETURNS TABLE(ns text, key text) SET lock_timeout = 20 LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  WITH started AS (
    INSERT INTO fence_internal.lease AS l
    SELECT r.namespace, r.key, r.epoch, clock_timestamp(), lease_ms FROM unnest(owners) AS o
    JOIN fence_internal.record AS r
      ON (r.namespace, r.key, r.epoch) = (o.ns, o.key, o.epoch) AND r.deleted_at IS NULL
    ON CONFLICT DO NOTHING RETURNING l.namespace, l.key)
  SELECT s.namespace, s.key FROM (SELECT *, row_number() OVER () AS place FROM started) AS s
  WHERE CASE WHEN s.place > 64 THEN true ELSE
    fence_internal.keep_lock(fence_internal.lease_lock(fence_internal.key_lock(s.namespace, s.key)))
    END;
EXCEPTION WHEN lock_not_available THEN
  RETURN;
END $$;

-- The locks of the transactions that have waited for their client for evict_after, or that have
-- written and are hidden from the installer. Without such a transaction, pg_locks is not read.
CREATE OR REPLACE FUNCTION fence_internal.paused_locks() RETURNS fence_internal.lock[] LANGUAGE
  plpgsql AS $$
DECLARE
  due pg_catalog.timestamptz := clock_timestamp()
    - fence_internal.setting_ms('evict_after') * interval '1 ms';
  pids integer[];
BEGIN
  BEGIN
    PERFORM pg_stat_clear_snapshot();
    pids := ARRAY(SELECT a.pid FROM pg_stat_activity AS a
      WHERE a.pid <> pg_backend_pid() AND CASE
        WHEN a.state_change IS NULL THEN a.backend_xid IS NOT NULL
        ELSE a.xact_start IS NOT NULL AND a.wait_event_type = 'Client'
          AND a.state_change <= due END);
  EXCEPTION WHEN insufficient_privilege THEN  -- then any session may be paused
  END;
  IF pids = '{}' THEN
    RETURN NULL;
  END IF;
  RETURN ARRAY(SELECT l FROM fence_internal.lock AS l
    WHERE coalesce(l.pid = ANY (pids), l.pid <> pg_backend_pid()) AND NOT l.is_ticket);
EXCEPTION WHEN insufficient_privilege THEN  -- fence_doctor reports it
  RETURN NULL;
END $$;

-- Evicts the transactions that asserted these keys under an earlier owner and have paused since,
-- without waiting. The takeover has left alone those that were busy, and nothing else runs while
-- the owner's UPDATE waits for their rows. Returns the rest, or NULL.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.begin_on_earlier_owners(owners jsonb)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  -- Only for a small batch does testing each key's locks cost less than reading all sessions.
  suspects boolean := jsonb_array_length(owners) > 8;
  element pg_catalog.jsonb;
  listed_at pg_catalog.timestamptz;
  paused fence_internal.lock[];
  me fence_internal.claimant;
  pids integer[];
  rest fence_internal.eviction[];
BEGIN
  FOR place IN 0..jsonb_array_length(owners) - 1 LOOP
    EXIT WHEN suspects;
    element := owners->place;
    SELECT fence_internal.has_earlier_holders(r.holder) INTO suspects
    FROM fence_internal.record AS r
    WHERE r.namespace = element->>'namespace' COLLATE "C"
      AND r.key = fence_internal.json_key(element->'key') COLLATE "C";
  END LOOP;
  IF suspects THEN
    listed_at := clock_timestamp();
    paused := fence_internal.paused_locks();
  END IF;
  IF cardinality(paused) > 0 THEN
    FOR element IN
      SELECT e FROM jsonb_array_elements(owners) AS e
      WHERE fence_internal.holder_lock(e->>'namespace', fence_internal.json_key(e->'key'), 0) IN (
        SELECT l.held FROM unnest(paused) AS l)
    LOOP
      me := fence_internal.listed_owner(element);
      -- The record is read after the locks, so no successor is among these. One that has not
      -- committed has the key's lock.
      SELECT ARRAY(SELECT l.pid FROM unnest(paused) AS l
          WHERE l.held = r.holder & ~65535 AND l.id <> r.holder
        EXCEPT SELECT l.pid FROM unnest(paused) AS l
        WHERE l.id = fence_internal.key_lock(me.ns, me.key))
      INTO pids FROM fence_internal.read_record(me) AS r
      WHERE fence_internal.judge_owner(r, me) IS NULL
        AND fence_internal.grantee(me.ns, true) IS NOT NULL;
      CONTINUE WHEN (pids <> '{}') IS NOT TRUE;
      -- fence_renew may have skipped admit, and may have a snapshot from before its successor.
      PERFORM fence_internal.check_unrestricted(), fence_internal.check_snapshot(me);
      -- A renewal has no time for the grace, so that counts from the takeover.
      rest := rest || fence_internal.begin_on_listed(me, pids, listed_at,
        CASE WHEN NOT EXISTS (
            SELECT FROM fence_internal.handover AS h
            WHERE (h.namespace, h.key, h.epoch) = (me.ns, me.key, me.epoch)
              AND abs(fence_internal.ms_since(h.at)) < fence_internal.grace_ms())
          THEN 0 END);
    END LOOP;
  END IF;
  RETURN rest;
END $$;

-- The same for the owner in one record.
CREATE OR REPLACE FUNCTION fence_internal.begin_on_predecessors(r fence_internal.record,
  writer text)
RETURNS fence_internal.eviction[] LANGUAGE sql
RETURN CASE WHEN fence_internal.has_earlier_holders(r.holder)
  THEN fence_internal.begin_on_earlier_owners(jsonb_build_array(jsonb_build_object(
    'namespace', r.namespace, 'key', r.key, 'epoch', r.epoch, 'writer', writer))) END;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.renew_many(invoker fence_internal.invoker, owners jsonb,
  lease_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  renewed bigint[] := '{}';
  away pg_catalog.text[];
  one pg_catalog.record;
  fault pg_catalog.text;
  me fence_internal.claimant;
  places bigint[];
  others fence_internal.claimant[];
  codes pg_catalog.text[];
  rest fence_internal.eviction[];
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_renew_many(jsonb, bigint)'),
    fence_internal.check_list(owners, 'owners', 100000, NULL, ARRAY['ZF010', 'out_of_range: %7$s',
      'pass a JSON array of objects with the members namespace, key, epoch and writer'], NULL);
  IF (lease_ms = 0 OR lease_ms BETWEEN 100 AND 86400000) IS NOT TRUE THEN
    PERFORM fence_internal.refuse(ARRAY['ZF010',
      'out_of_range: lease_ms must be 0 or an integer from 100 to 86400000',
      'pass the lease duration in milliseconds, or 0 to let the next caller take over'
      ' immediately']);
  ELSIF current_setting('transaction_read_only') = 'on' THEN
    PERFORM fence_internal.admit(NULL, 'own');
  ELSIF NOT fence_internal.reads_latest() THEN
    PERFORM fence_internal.check_isolation(NULL, 'renew many leases');
  END IF;
  PERFORM fence_internal.begin_renewing(), fence_internal.flush_at_commit(),
    CASE WHEN fence_internal.allows_prepare() THEN fence_internal.forbid_prepare() END;
  IF lease_ms > 0 THEN
    renewed := ARRAY(SELECT fence_internal.renew_plain(owners, lease_ms));
  END IF;
  IF cardinality(renewed) = jsonb_array_length(owners) THEN
    RETURN ROW('[]'::jsonb, fence_internal.begin_on_earlier_owners(owners));
  END IF;

  away := fence_internal.judge_home();
  FOR one IN
    SELECT owners->(e.place::integer - 1) AS element, e.place
    FROM (SELECT generate_series(1, jsonb_array_length(owners))
      EXCEPT SELECT unnest(renewed)) AS e(place)
    ORDER BY e.place
  LOOP
    fault := fence_internal.owner_fault(one.element);
    IF fault IS NOT NULL THEN
      PERFORM fence_internal.refuse(ARRAY['ZF010', 'out_of_range: %7$s',
        'pass a JSON array of objects with the members namespace, key, epoch and writer'],
        facts => jsonb_build_object('f', format('element %s of owners %s', one.place, fault)));
    END IF;
    me := fence_internal.listed_owner(one.element);
    places := array_append(places, one.place);
    others := array_append(others, me);
    codes := array_append(codes, fence_internal.renew_one(me, lease_ms, away));
  END LOOP;
  rest := CASE WHEN lease_ms > 0 THEN fence_internal.begin_on_earlier_owners(owners) END;
  RETURN ROW((WITH other AS (
        SELECT *
        FROM ROWS FROM (unnest(places), unnest(codes), unnest(others)) AS o(
          place, code, ns, key, epoch, writer)),
      unstarted AS (
        SELECT ns, key FROM other WHERE code = ''
        EXCEPT SELECT *
        FROM fence_internal.start_leases(
          ARRAY(SELECT ROW(ns, key, epoch, writer)::fence_internal.claimant FROM other
          WHERE code = ''),
          lease_ms))
    SELECT coalesce(jsonb_agg(
        jsonb_build_object('index', place - 1, 'code', coalesce(nullif(code, ''), 'ZF016'))
        ORDER BY place),
      '[]')
    FROM other WHERE code <> '' OR code = '' AND (ns, key) IN (TABLE unstarted)), rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_renew_many(owners jsonb, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  done fence_internal.outcome := fence_internal.renew_many(current_user, owners, lease_ms);
BEGIN
  IF done.evictions IS NOT NULL THEN
    PERFORM fence_internal.evict_as_caller(done.evictions);
  END IF;
  RETURN done.result;
END $$;
-- Entries and values.

-- Stores a batch of valid entries and returns how many were new.
CREATE OR REPLACE FUNCTION fence_internal.append(me fence_internal.claimant, idxs bigint[],
  payloads bytea[],
  expected_last bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.own(me, idxs, payloads);
  log pg_catalog.record;
  stored bigint;
  conflict pg_catalog.record;
BEGIN
  IF expected_last IS NOT NULL THEN
    PERFORM fence_internal.check_isolation(me, 'check expected_last of %1$s'),
      fence_internal.lock_owner(me);
  END IF;
  log := fence_internal.log_range(me);
  -- The index finds only this epoch's entries. Those of earlier owners end at the record's tail.
  INSERT INTO fence_internal.entry
  SELECT b.idx, me.epoch, me.ns, me.key, b.payload FROM unnest(idxs, payloads) AS b(idx, payload)
  WHERE b.idx > log.trimmed
    AND (b.idx > r.tail
      OR (SELECT e.idx FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key, e.idx) = (me.ns, me.key, b.idx) AND e.epoch > r.buried
        LIMIT 1) IS NULL)
  ORDER BY b.idx
  ON CONFLICT DO NOTHING;
  GET DIAGNOSTICS stored = ROW_COUNT;
  IF stored < cardinality(idxs) THEN
    SELECT b.idx,
      CASE
        WHEN e.epoch IS NULL THEN ARRAY['ZF013',
          'index_conflict: idx %6$s of %1$s has been trimmed',
          'append after the log''s last idx, unless this is a retry of an entry that was stored'
          ' before the trim']
        WHEN e.payload <> b.payload THEN ARRAY['ZF013',
          'index_conflict: idx %6$s of %1$s already exists with a different payload',
          'read that entry to check whether it is the one you meant to store, or append after the'
          ' log''s last idx']
        ELSE ARRAY['ZF013',
          'index_conflict: idx %6$s of %1$s already exists with the same payload but a different'
          ' epoch',
          'read that entry to check whether it is the one you meant to store, or append after the'
          ' log''s last idx'] END AS reason
    INTO conflict FROM unnest(idxs, payloads) AS b(idx, payload)
    LEFT JOIN LATERAL (
        SELECT * FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key, e.idx) = (me.ns, me.key, b.idx) AND e.epoch > r.buried
          AND e.idx > log.trimmed
        LIMIT 1) AS e
      ON true
    WHERE (e.epoch, e.payload) IS DISTINCT FROM (me.epoch, b.payload) ORDER BY b.idx LIMIT 1;
    IF FOUND THEN  -- check the owner again, because the conflict may be with a successor
      PERFORM fence_internal.refuse_owner(conflict.reason, me,
        fence_internal.own(me, idxs, payloads), jsonb_build_object('n', conflict.idx));
    END IF;
    PERFORM fence_internal.commit_like_a_write();
  END IF;
  IF stored > 0 AND expected_last <> log.last THEN
    PERFORM fence_internal.refuse_owner(ARRAY['ZF013',
      'index_conflict: log of %1$s ends at idx %6$s, which does not match expected_last',
      'read the entries after expected_last before you append again'], me, fence_internal.own(me),
      jsonb_build_object('n', log.last));
  END IF;
  RETURN stored;
END $$;

-- It takes the payload's size, because the planner copies each variable that a statement names, and
-- could run out of memory before an oversized payload is refused.
CREATE OR REPLACE FUNCTION fence_internal.check_append(me fence_internal.claimant, idx bigint,
  size integer)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(idx >= 0, ARRAY['ZF010',
    'out_of_range: idx must be an integer from 0 to 9223372036854775807',
    'pass an integer from 0 to 9223372036854775807, as a number or as decimal text'], me.ns,
    me.key),
    fence_internal.require(size IS NOT NULL, ARRAY['ZF010',
      'out_of_range: payload is not binary data or text',
      'pass binary data or text, which may be empty but not NULL'], me.ns, me.key),
    fence_internal.require(size <= 536000000, ARRAY['ZF010',
      'out_of_range: payload or value is longer than %6$s bytes',
      'split it, or store it elsewhere and keep a reference to it'], me.ns, me.key,
      536000000);
END $$;

CREATE OR REPLACE FUNCTION fence_internal.append_one(me fence_internal.claimant, idx bigint,
  payload bytea) RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_append(me, idx, octet_length(payload)),
    fence_internal.admit(me, 'write');
  IF fence_internal.append(me, ARRAY[idx], ARRAY[payload], NULL) = 0 THEN
    PERFORM fence_internal.note_resend(me, idx);
  END IF;
END $$;

-- The usual case is one statement on one record, since each further one costs about as much as the
-- INSERT. It is the owner appending a new entry. Anything else stores nothing, and goes to
-- append_one.
CREATE OR REPLACE FUNCTION fence.fenced_append(namespace text, key text, epoch bigint, writer text,
  idx bigint,
  payload bytea)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
#variable_conflict use_variable
DECLARE
  first_write boolean := pg_current_xact_id_if_assigned() IS NULL;
BEGIN
  IF octet_length(payload) > 536000000 THEN
    PERFORM fence_internal.check_append(fence_internal.arguments(namespace, key, epoch, writer),
      idx, 536000000 + 1);
  END IF;
  INSERT INTO fence_internal.entry
  SELECT idx, epoch, namespace, key, payload, CASE WHEN first_write THEN now() END,
    CASE WHEN first_write THEN r.writer END
  FROM fence_internal.record AS r
  WHERE (r.namespace, r.key, r.epoch, r.spelled, r.site) = (namespace COLLATE "C", key COLLATE "C",
        epoch, sha256(textsend(writer)), fence_internal.site())
    AND r.writer IS NOT NULL AND r.deleted_at IS NULL
    AND idx > greatest(r.tail, r.trimmed,
        CASE WHEN NOT first_write THEN fence_internal.pending_trim(namespace, key) END)
    AND CASE
      WHEN payload IS NULL THEN false  -- as a condition of its own, it would cost a plan node
      WHEN pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')
          OR fence_internal.grantee(namespace, true) IS NOT NULL
        THEN fence_internal.keep_lock(r.holder) END
  ON CONFLICT DO NOTHING;
  IF FOUND AND first_write THEN
    RETURN idx;
  ELSIF NOT FOUND THEN
    PERFORM fence_internal.append_one(fence_internal.arguments(namespace, key, epoch, writer), idx,
      payload);
  ELSE
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer)
      VALUES (namespace, key, epoch, fence_internal.writer_hash(writer)) ON CONFLICT DO NOTHING;
    -- If the key was asserted already, no new deferred trigger is left to refuse; see admit. This
    -- is the probe of is_restricted. It needs no rollback, as the transaction cannot be prepared.
    UNLISTEN fence_is_restricted;
  END IF;
  RETURN idx;
END $$;

CREATE OR REPLACE FUNCTION fence.fenced_append_text(namespace text, key text, epoch bigint,
  writer text,
  idx bigint, payload text)
RETURNS bigint LANGUAGE sql
RETURN fence.fenced_append(namespace, key, epoch, writer, idx, convert_to(payload, 'UTF8'));

-- Whether a batch is plainly valid: it has consecutive idxs, and payloads of at most 1 MB in all.
-- The stored size of an array may be that of a compressed one.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_run(idxs bigint[], payloads bytea[])
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF pg_column_size(payloads) <= 1048576 AND array_ndims(payloads) = 1
    AND cardinality(payloads) <= 10000000
    AND idxs[1] BETWEEN 0 AND 9223372036854775807 - 10000000
  THEN
    PERFORM WHERE array_position(payloads, NULL) IS NULL
      AND octet_length(array_send(payloads)) <= 1048576
      AND idxs = ARRAY(SELECT generate_series(idxs[1], idxs[1] + cardinality(payloads) - 1));
  END IF;
  RETURN FOUND;
END $$;

-- The short path of append, for such a batch under an asserted key that has no pending trim. It
-- stores all entries or returns false. ON CONFLICT would search the index twice for each.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.append_run(me fence_internal.claimant, idxs bigint[],
  payloads bytea[])
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.entry
  SELECT unnest(idxs), me.epoch, me.ns, me.key, unnest(payloads) FROM fence_internal.record AS r
  WHERE (r.namespace, r.key, r.epoch) = (me.ns, me.key, me.epoch)
    AND idxs[1] > greatest(r.tail, r.trimmed);
  RETURN FOUND;
EXCEPTION WHEN unique_violation THEN
  RETURN false;
END $$;

-- Without the setting, the server would plan each small batch.
CREATE OR REPLACE FUNCTION fence.fenced_append_many(namespace text, key text, epoch bigint,
  writer text,
  idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint SECURITY DEFINER SET plan_cache_mode = force_generic_plan LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, epoch, NULL::bytea);
  batch pg_catalog.record;
  repeated bigint;
BEGIN
  -- Only a transaction's first write, because many subtransactions would slow down the server.
  IF expected_last IS NULL AND pg_current_xact_id_if_assigned() IS NULL
    AND fence_internal.is_run(idxs, payloads)
    AND fence_internal.assert_at_once(namespace, key, epoch, writer, false)
    AND fence_internal.append_run(me, idxs, payloads)
  THEN
    RETURN cardinality(idxs);
  END IF;
  me := fence_internal.arguments(namespace, key, epoch, writer);
  PERFORM fence_internal.require(
      idxs IS NOT NULL AND payloads IS NOT NULL
      AND coalesce(greatest(array_ndims(idxs), array_ndims(payloads)), 1) = 1,
      ARRAY['ZF010', 'out_of_range: idxs or payloads is not a one-dimensional array',
        'pass two one-dimensional arrays of the same length'], me.ns, me.key),
    fence_internal.require(
      greatest(cardinality(idxs), cardinality(payloads)) <= 10000000, ARRAY['ZF010',
        'out_of_range: batch has more than %6$s entries',
        'append smaller batches, in one transaction if they belong together'],
      me.ns, me.key, 10000000);
  SELECT min(b.place) FILTER (WHERE coalesce(b.idx, -1) < 0
      AND b.place <= cardinality(idxs)) AS bad_idx,
    min(b.place) FILTER (WHERE b.payload IS NULL
      AND b.place <= cardinality(payloads)) AS bad_payload,
    coalesce(max(octet_length(b.payload)), 0) AS longest,
    coalesce(sum(octet_length(b.payload) + 4), 0) AS bytes
  INTO batch FROM unnest(idxs, payloads) WITH ORDINALITY AS b(idx, payload, place);
  repeated := (SELECT i FROM unnest(idxs) AS i GROUP BY i HAVING count(*) > 1 ORDER BY i LIMIT 1);
  PERFORM fence_internal.require(batch.bad_idx IS NULL, ARRAY['ZF010',
    'out_of_range: element %6$s of idxs is not a valid idx',
    'pass an array of integers from 0 to 9223372036854775807'], me.ns, me.key, batch.bad_idx),
    fence_internal.require(batch.bad_payload IS NULL, ARRAY['ZF010',
      'out_of_range: element %6$s of payloads is NULL',
      'pass binary data, which may be empty but not NULL'], me.ns, me.key,
      batch.bad_payload),
    fence_internal.require(cardinality(idxs) = cardinality(payloads), ARRAY['ZF010',
      'out_of_range: idxs and payloads have different lengths', 'pass one payload for each idx'],
      me.ns,
      me.key),
    fence_internal.require(batch.longest <= 536000000, ARRAY['ZF010',
      'out_of_range: payload or value is longer than %6$s bytes',
      'split it, or store it elsewhere and keep a reference to it'], me.ns, me.key,
      536000000),
    fence_internal.require(batch.bytes <= 999000000, ARRAY['ZF010',
      'out_of_range: payloads of the batch are longer than %6$s bytes in total',
      'append smaller batches, in one transaction if they belong together'], me.ns, me.key,
      999000000),
    fence_internal.require(repeated IS NULL, ARRAY['ZF010',
      'out_of_range: duplicate idx %6$s in batch', 'list each idx only once'], me.ns, me.key,
      repeated),
    fence_internal.require(coalesce(expected_last, -1) >= -1, ARRAY['ZF010',
      'out_of_range: expected_last must be an integer from -1 to 9223372036854775807',
      'pass the expected last idx, -1 for an empty log, or NULL to skip the check'], me.ns, me.key),
    fence_internal.admit(me, 'write');
  RETURN CASE cardinality(idxs)
    WHEN 0 THEN 0 ELSE fence_internal.append(me, idxs, payloads, expected_last) END;
END $$;

CREATE OR REPLACE FUNCTION fence.fenced_append_new(namespace text, key text, epoch bigint,
  writer text,
  idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  stored bigint :=
    fence.fenced_append_many(namespace, key, epoch, writer, idxs, payloads, expected_last);
  me fence_internal.claimant;
BEGIN
  IF stored < cardinality(idxs) THEN
    me := fence_internal.arguments(namespace, key, epoch, writer);
    PERFORM fence_internal.refuse_owner(ARRAY['ZF013',
      'index_conflict: log of %1$s already has %6$s of the batch''s entries',
      'if already_stored is true, an earlier try has stored the batch, so do not repeat its other'
      ' writes; otherwise append after the log''s last idx'], me, fence_internal.own(me, idxs,
      payloads),
      jsonb_build_object('n', cardinality(idxs) - stored, 'already_stored', stored = 0));
  END IF;
  RETURN stored;
END $$;

IF old_version < '{0,2,0}' THEN
CREATE OR REPLACE VIEW fence.fenced_append(namespace, key, epoch, writer, idx, payload) AS
SELECT NULL::text, NULL::text, NULL::bigint, NULL::text, NULL::bigint, NULL::bytea WHERE false;
END IF;
COMMENT ON VIEW fence.fenced_append IS
'Appends each inserted row as the function fenced_append does. The view always appears empty.';
CREATE OR REPLACE FUNCTION fence_internal.append_row() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.idx :=
    fence.fenced_append(NEW.namespace, NEW.key, NEW.epoch, NEW.writer, NEW.idx, NEW.payload);
  RETURN NEW;
END $$;
IF old_version < '{0,2,0}' THEN
CREATE TRIGGER append_row INSTEAD OF INSERT ON fence.fenced_append FOR EACH ROW
EXECUTE FUNCTION fence_internal.append_row();
END IF;

-- Removes what a trim through that idx has hidden, or without an idx all that a deleted key has
-- left. It skips the rows that a paused predecessor has locked, and never locks a successor's.
CREATE OR REPLACE FUNCTION fence_internal.erase(me fence_internal.claimant,
  through_idx bigint DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM fence_internal.entry
  WHERE ctid = ANY (ARRAY(
      SELECT e.ctid FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (me.ns, me.key)
        AND e.idx <= coalesce(through_idx, 9223372036854775807) AND e.epoch <= me.epoch
      FOR UPDATE SKIP LOCKED));
  IF through_idx IS NULL THEN
    DELETE FROM fence_internal.value
    WHERE ctid = ANY (ARRAY(
        SELECT v.ctid FROM fence_internal.value AS v WHERE (v.namespace, v.key) = (me.ns, me.key)
        FOR UPDATE SKIP LOCKED));
    PERFORM fence_internal.await_renewer(me);
    DELETE FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key);
  END IF;
END $$;

CREATE OR REPLACE FUNCTION fence.fenced_drop_prefix(namespace text, key text, epoch bigint,
  writer text,
  through_idx bigint)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  reached bigint;
  entries bigint;
BEGIN
  PERFORM fence_internal.require(through_idx >= 0, ARRAY['ZF010',
    'out_of_range: through_idx must be an integer from 0 to 9223372036854775807',
    'pass the highest idx to trim, from 0 to 9223372036854775807'], me.ns, me.key),
    fence_internal.admit(me, 'write'), fence_internal.own(me), fence_internal.lock_owner(me);
  SELECT least(through_idx, l.last) INTO reached FROM fence_internal.log_range(me) AS l
  WHERE least(through_idx, l.last) > l.trimmed;
  IF NOT FOUND THEN
    PERFORM fence_internal.commit_like_a_write();
    RETURN 0;
  END IF;
  SELECT count(*) INTO entries FROM fence_internal.log_entry AS e
  WHERE (e.namespace, e.key) = (me.ns, me.key) AND e.idx <= reached;
  UPDATE fence_internal.assertion AS a SET trimmed = reached
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), me.ns, me.key);
  PERFORM fence_internal.erase(me, reached);
  RETURN entries;
END $$;

-- Stores a value, or removes it if bytes is NULL. Returns whether that changed anything.
CREATE OR REPLACE FUNCTION fence_internal.set_value(me fence_internal.claimant, value_name text,
  bytes bytea)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  wanted pg_catalog.text COLLATE pg_catalog."C" := value_name;
  r fence_internal.record;
  old fence_internal.value;
BEGIN
  PERFORM fence_internal.admit(me, 'write');
  r := fence_internal.own(me);
  PERFORM fence_internal.lock_owner(me);
  SELECT * INTO old FROM fence_internal.value AS v
  WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, wanted) AND v.epoch > r.buried
  ORDER BY v.epoch DESC LIMIT 1;
  IF old.value IS NOT DISTINCT FROM bytes AND (bytes IS NULL OR old.epoch = me.epoch) THEN
    PERFORM fence_internal.commit_like_a_write();
    RETURN false;
  END IF;
  INSERT INTO fence_internal.value VALUES (me.ns, me.key, wanted, me.epoch, bytes)
    ON CONFLICT (namespace, key, name, epoch) DO UPDATE SET value = bytes;
  DELETE FROM fence_internal.value
  WHERE ctid = ANY (ARRAY(
      SELECT v.ctid FROM fence_internal.value AS v
      WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, wanted) AND v.epoch < me.epoch
      FOR UPDATE SKIP LOCKED));
  IF bytes IS NULL AND NOT EXISTS (SELECT FROM fence_internal.value AS v
    WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, wanted) AND v.epoch < me.epoch) THEN
    DELETE FROM fence_internal.value AS v
    WHERE (v.namespace, v.key, v.name, v.epoch) = (me.ns, me.key, wanted, me.epoch);
  END IF;
  RETURN true;
END $$;

CREATE OR REPLACE FUNCTION fence.fenced_put(namespace text, key text, epoch bigint, writer text,
  name text,
  value bytea)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  size integer := octet_length(value);  -- see check_append
BEGIN
  PERFORM fence_internal.checked(name, 255, ARRAY['ZF010', 'out_of_range: value name %7$s',
    'pass UTF-8 text of 1 to 255 bytes without NUL'], me.ns, me.key),
    fence_internal.require(size IS NOT NULL, ARRAY['ZF010',
      'out_of_range: value is not binary data or text',
      'pass binary data or text, which may be empty, or call fenced_remove to remove the value'],
      me.ns, me.key),
    fence_internal.require(size <= 536000000, ARRAY['ZF010',
      'out_of_range: payload or value is longer than %6$s bytes',
      'split it, or store it elsewhere and keep a reference to it'], me.ns, me.key,
      536000000);
  RETURN fence_internal.set_value(me, name, value);
END $$;

CREATE OR REPLACE FUNCTION fence.fenced_put_text(namespace text, key text, epoch bigint,
  writer text,
  name text, value text)
RETURNS boolean LANGUAGE sql
RETURN fence.fenced_put(namespace, key, epoch, writer, name, convert_to(value, 'UTF8'));

CREATE OR REPLACE FUNCTION fence.fenced_remove(namespace text, key text, epoch bigint, writer text,
  name text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
BEGIN
  RETURN fence_internal.set_value(me,
    fence_internal.checked(name, 255, ARRAY['ZF010', 'out_of_range: value name %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL'], me.ns, me.key), NULL);
END $$;
-- oplog_read, oplog_keys and oplog_trimmed. Each is a wrapper and a body, as callers.sql describes.
--
-- The first two are STABLE, so their snapshot is older than their table locks. REPACK
-- (CONCURRENTLY) gives a table a new file whose rows no older snapshot sees. So an empty result is
-- read again if that has happened, through a VOLATILE function, which takes a new snapshot.

-- No plan outlives the server, so this is IMMUTABLE, and before 19 the planner removes the check.
CREATE OR REPLACE FUNCTION fence_internal.has_repack() RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN current_setting('server_version_num')::integer >= 190000;

-- Whether a table's file is not the one that the snapshot sees, and a new snapshot is possible.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.missed_new_file(VARIADIC tables regclass[])
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.reads_latest() AND EXISTS (
    SELECT FROM pg_class AS c
    WHERE c.oid = ANY (tables) AND c.relfilenode <> pg_relation_filenode(c.oid));
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.read_log(invoker fence_internal.invoker, namespace text,
  key text,
  from_idx bigint, to_idx bigint, max bigint)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea)
STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key);
  log pg_catalog.record;
BEGIN
  PERFORM fence_internal.require_call(invoker,
      'fence.oplog_read(text, text, bigint, bigint, bigint)'),
    fence_internal.require(least(from_idx, to_idx, max, 0) = 0, ARRAY['ZF010',
      'out_of_range: from_idx, to_idx and max must each be an integer from 0 to'
      ' 9223372036854775807',
      'pass an integer from 0 to 9223372036854775807, or NULL for the default'], me.ns, me.key),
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

CREATE OR REPLACE FUNCTION fence_internal.reread_log(invoker fence_internal.invoker,
  namespace text, key text,
  from_idx bigint, to_idx bigint, max bigint)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT * FROM fence_internal.read_log(invoker, namespace, key, from_idx, to_idx, max);
END $$;

CREATE OR REPLACE FUNCTION fence.oplog_read(namespace text, key text, from_idx bigint DEFAULT 0,
  to_idx bigint DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT * FROM fence_internal.read_log(current_user, namespace, key, from_idx, to_idx, max);
END;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.read_keys(invoker fence_internal.invoker, namespace text,
  prefix text, after text, max bigint)
RETURNS TABLE(key text) STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ns pg_catalog.text COLLATE pg_catalog."C" :=
    fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']);
  first pg_catalog.text COLLATE pg_catalog."C" := CASE
    WHEN octet_length(prefix) > 0 THEN fence_internal.checked(prefix, 1024, ARRAY['ZF010',
      'out_of_range: prefix %7$s', 'pass UTF-8 text of at most 1024 bytes without NUL'], ns)
    ELSE '' END;
  passed pg_catalog.text COLLATE pg_catalog."C" := CASE
    WHEN octet_length(after) > 0 THEN fence_internal.checked(after, 1024, ARRAY['ZF010',
      'out_of_range: argument "after" %7$s',
      'pass the last key of the previous result, or NULL to start at the first key'], ns)
    ELSE '' END;
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.oplog_keys(text, text, text, bigint)'),
    fence_internal.require(least(max, 0) = 0, ARRAY['ZF010',
      'out_of_range: max must be an integer from 0 to 9223372036854775807',
      'pass an integer from 0 to 9223372036854775807, or NULL for the default'], ns),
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

CREATE OR REPLACE FUNCTION fence_internal.reread_keys(invoker fence_internal.invoker,
  namespace text,
  prefix text, after text, max bigint)
RETURNS TABLE(key text) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY SELECT * FROM fence_internal.read_keys(invoker, namespace, prefix, after, max);
END $$;

CREATE OR REPLACE FUNCTION fence.oplog_keys(namespace text, prefix text DEFAULT '',
  after text DEFAULT NULL,
  max bigint DEFAULT NULL)
RETURNS TABLE(key text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT * FROM fence_internal.read_keys(current_user, namespace, prefix, after, max);
END;

-- It is VOLATILE, so its snapshot is not older than one with which oplog_read has read again.
-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.read_trimmed(invoker fence_internal.invoker,
  namespace text,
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

CREATE OR REPLACE FUNCTION fence.oplog_trimmed(namespace text, key text) RETURNS bigint LANGUAGE sql
RETURN fence_internal.read_trimmed(current_user, namespace, key);
-- Scheduled jobs. These are the rules of core/lease/job.cc.

-- NULL unless the text is a 64-bit decimal integer.
CREATE OR REPLACE FUNCTION fence_internal.integer_in(word text) RETURNS bigint IMMUTABLE LANGUAGE
  sql
RETURN CASE WHEN word COLLATE "C" ~ '^-{0,1}[0-9]{1,19}$' THEN CASE
    WHEN word::numeric BETWEEN -9223372036854775808 AND 9223372036854775807 THEN word::bigint
  END END;

CREATE OR REPLACE FUNCTION fence_internal.unix_ms() RETURNS bigint LANGUAGE sql
RETURN floor(extract(epoch FROM clock_timestamp()) * 1000);

-- One of the key's values. All NULL if it has none of that name.
CREATE OR REPLACE FUNCTION fence_internal.mark(me fence_internal.claimant, mark_name text,
  OUT epoch bigint,
  OUT number bigint)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT CASE WHEN v.value IS NOT NULL THEN v.epoch END,
    fence_internal.integer_in(encode(substr(v.value, 1, 21), 'escape'))
  INTO epoch, number
  FROM fence_internal.value AS v JOIN fence_internal.record AS r USING (namespace, key)
  WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, mark_name COLLATE "C") AND v.epoch > r.buried
  ORDER BY v.epoch DESC LIMIT 1;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.put_mark(me fence_internal.claimant, mark_name text,
  number bigint)
RETURNS boolean STRICT LANGUAGE sql
RETURN fence_internal.set_value(me, mark_name, convert_to(number::text, 'UTF8'));

-- The result of fence_once if the job is not due. Otherwise skipped is NULL, and date_ms is the
-- date of a run with an interval.
CREATE OR REPLACE FUNCTION fence_internal.check_job(me fence_internal.claimant, tick bigint,
  interval_ms bigint, waited_ms bigint, OUT skipped jsonb, OUT date_ms bigint)
LANGUAGE plpgsql AS $$
DECLARE
  stored pg_catalog.record := fence_internal.mark(me, 'fence.tick');
  started pg_catalog.record := fence_internal.mark(me, 'fence.started');
  now_ms bigint := fence_internal.unix_ms();
  -- From the call, or those who waited for a run that outlasts the interval would all repeat it.
  called_ms bigint := now_ms - least(waited_ms, 1000000000000000);
  bad_mark pg_catalog.text := CASE
    WHEN tick IS NOT NULL AND stored.epoch IS NOT NULL AND stored.number IS NULL THEN 'fence.tick'
    WHEN interval_ms > 0 AND started.epoch IS NOT NULL AND started.number IS NULL
      THEN 'fence.started' END;
BEGIN
  IF bad_mark IS NOT NULL THEN
    PERFORM fence_internal.refuse(ARRAY['ZF012',
      'configuration: the value %7$s of %1$s is not a decimal integer',
      'acquire the key with fence_acquire, then correct the value with fenced_put_text'], me.ns,
      me.key,
      jsonb_build_object('f', bad_mark));
  -- One tick in milliseconds would otherwise stop the job for good, without a word.
  ELSIF tick BETWEEN 1000000000 AND now_ms / 1000 + 86400
    AND stored.number > now_ms / 1000 + 2 * 86400
  THEN
    PERFORM fence_internal.refuse(ARRAY['ZF012',
      'configuration: tick %7$s of %1$s would be skipped, because the stored tick %6$s is more'
      ' than two days ahead',
      'if that tick was not in Unix seconds, acquire the key with fence_acquire, then correct the'
      ' value fence.tick with fenced_put_text'], me.ns, me.key,
      jsonb_build_object('f', tick, 'n', stored.number));
  -- A start that is far ahead was written by a wrong clock.
  ELSIF stored.number >= tick OR interval_ms > 0
    AND started.number > called_ms - interval_ms AND started.number <= now_ms + interval_ms
  THEN
    skipped := jsonb_build_object('owned', false, 'tick', stored.number::text,
      'state', CASE WHEN stored.number > tick THEN 'overtaken' ELSE 'done' END);
  -- A retry keeps the date of the first attempt. Dated by its own start, a late one would make the
  -- next period look too close.
  ELSIF interval_ms > 0 THEN
    SELECT min(d.ms) INTO date_ms
    FROM unnest(ARRAY[now_ms, called_ms, (fence_internal.mark(me, 'fence.attempted')).number])
      AS d(ms)
    WHERE d.ms > now_ms - interval_ms;
  END IF;
END $$;

-- write_attempt of core/lease/job.h. r is the key's record before me has won it.
CREATE OR REPLACE FUNCTION fence_internal.note_attempt(me fence_internal.claimant,
  r fence_internal.record,
  due boolean, date_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  epoch_before bigint := coalesce(CASE WHEN r.deleted_at IS NULL THEN r.epoch END, 0);
BEGIN
  IF NOT due THEN
    PERFORM fence_internal.put_mark(me, 'fence.skipped', me.epoch);
    RETURN;
  ELSIF me.epoch - 1 > epoch_before AND epoch_before <= greatest(0,
    (fence_internal.mark(me, 'fence.finished')).epoch,
    (fence_internal.mark(me, 'fence.skipped')).number)
  THEN
    PERFORM fence_internal.put_mark(me, 'fence.skipped', me.epoch - 1);
  END IF;
  IF date_ms IS NOT NULL OR (fence_internal.mark(me, 'fence.attempted')).epoch IS NULL THEN
    PERFORM fence_internal.put_mark(me, 'fence.attempted', coalesce(date_ms, 0));
  END IF;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.once(invoker fence_internal.invoker, namespace text,
  key text,
  writer text, tick bigint, min_interval_ms bigint, lease_ms bigint, label text, waited_ms bigint,
  first_try boolean)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, writer);
  interval_ms bigint := least(coalesce(min_interval_ms, 0), 1000000000000000);
  job pg_catalog.record;
  r fence_internal.record;
  polled fence_internal.outcome;
BEGIN
  PERFORM fence_internal.require_call(invoker,
      'fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint)'),
    fence_internal.require(interval_ms >= 0, ARRAY['ZF010',
      'out_of_range: min_interval_ms must be a non-negative integer or NULL',
      'pass the least time between two runs in milliseconds'], me.ns, me.key),
    fence_internal.require(tick IS NOT NULL OR interval_ms > 0, ARRAY['ZF010',
      'out_of_range: a job needs a tick or a positive min_interval_ms',
      'pass one of them, or use fence_campaign for a job that always runs'], me.ns, me.key),
    fence_internal.require(lease_ms BETWEEN 100 AND 86400000,
      ARRAY['ZF010', 'out_of_range: lease_ms must be an integer from 100 to 86400000',
        'pass the lease duration in milliseconds'], me.ns, me.key),
    CASE WHEN label <> ''
      THEN fence_internal.checked(label, 255, ARRAY['ZF010', 'out_of_range: label %7$s',
        'pass at most 255 bytes of text, such as host:pid, or NULL'], me.ns, me.key) END,
    fence_internal.require(waited_ms >= 0, ARRAY['ZF010',
      'out_of_range: waited_ms must be a non-negative integer',
      'pass the milliseconds since the first poll for this run'], me.ns, me.key),
    fence_internal.admit(me, 'own');
  job := fence_internal.check_job(me, tick, interval_ms, waited_ms);
  IF job.skipped IS NULL THEN
    r := fence_internal.read_record(me);
    polled := fence_internal.run_campaign(current_user, namespace, key, writer, lease_ms, label,
      first_try);
    IF polled.result->'owned' IS DISTINCT FROM 'true' THEN
      RETURN ROW(polled.result || '{"state": "busy"}', polled.evictions);
    END IF;
    -- The previous owner may have finished meanwhile. Now it can commit nothing more.
    job := fence_internal.check_job(me, tick, interval_ms, waited_ms);  -- with a new snapshot
    me.epoch := polled.result->>'epoch';
    PERFORM fence_internal.note_attempt(me, r, job.skipped IS NULL, job.date_ms);
  END IF;
  IF job.skipped IS NOT NULL THEN
    PERFORM fence.fence_resign(namespace, key, writer), fence_internal.commit_like_a_write();
    RETURN ROW(job.skipped, polled.evictions);
  END IF;
  RETURN ROW(
    polled.result || jsonb_build_object('state', 'yours', 'run', concat(tick, '/', job.date_ms)),
    polled.evictions);
END $$;

-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence.fence_once(namespace text, key text, writer text,
  tick bigint DEFAULT NULL,
  min_interval_ms bigint DEFAULT NULL, lease_ms bigint DEFAULT 30000,
  label text DEFAULT NULL, waited_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.once(current_user, namespace, key, writer, tick, min_interval_ms,
      lease_ms, label, waited_ms, due_ms IS NULL);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result;
END $$;

-- A step is this number, the ID of its transaction and that of its subtransaction. After a crash,
-- an ID that was never flushed is used again. Every crash also resets the statistics.
CREATE OR REPLACE FUNCTION fence_internal.server_run() RETURNS bigint STABLE LANGUAGE sql
RETURN coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()) * 1000000, 0);

-- The words of a list of steps.
CREATE OR REPLACE FUNCTION fence_internal.checked_steps(me fence_internal.claimant, steps text)
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  words pg_catalog.text[] := array_remove(string_to_array(steps COLLATE "C", ' '), '');
BEGIN
  PERFORM fence_internal.refuse(ARRAY['ZF010', 'out_of_range: steps is not valid',
    'pass an empty text to mark the run, or the word failed to ask whether it is marked'], me.ns,
    me.key) FROM unnest(words) AS w(word)
  WHERE w.word COLLATE "C" !~ '^(failed|((0|[1-9][0-9]{0,17})[.]){2}(0|[1-9][0-9]{0,17}))$';
  RETURN words;
END $$;

-- 'committed', 'open here', 'open elsewhere' or 'lost'.
CREATE OR REPLACE FUNCTION fence_internal.step_state(step text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  parts pg_catalog.text[] := string_to_array(step COLLATE "C", '.');
BEGIN
  IF parts[1] <> fence_internal.server_run()::text THEN
    RETURN 'lost';
  END IF;
  RETURN CASE pg_xact_status(parts[3]::xid8)
    WHEN 'committed' THEN 'committed'
    WHEN 'in progress' THEN CASE
      WHEN parts[2]::xid8 = pg_current_xact_id_if_assigned() THEN 'open here'
      ELSE 'open elsewhere' END
    ELSE 'lost' END;
EXCEPTION WHEN invalid_parameter_value THEN  -- no transaction has that ID yet
  RETURN 'lost';
END $$;

-- Only the clients of 0.10.0 call fence_step. Remove it in the release after 0.11.0.
CREATE OR REPLACE FUNCTION fence.fence_step(namespace text, key text, epoch bigint, writer text,
  steps text DEFAULT NULL)
RETURNS text SECURITY DEFINER LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  words pg_catalog.text[];
  top bigint;
  own bigint;
  step pg_catalog.text;
BEGIN
  -- A hook usually sends no steps. fence_assert then checks the arguments, if it needs to.
  IF steps COLLATE "C" <> '' THEN
    words := fence_internal.checked_steps(fence_internal.arguments(namespace, key, epoch, writer),
      steps);
  END IF;
  PERFORM fence.fence_assert(namespace, key, epoch, writer);
  top := pg_current_xact_id()::text;
  -- Only a new row version tells the subtransaction's ID, and only its lower 32 bits.
  UPDATE fence_internal.assertion AS a SET lease_ms = a.lease_ms
  WHERE (a.xact, a.namespace, a.key)
    = (pg_current_xact_id(), namespace COLLATE "C", key COLLATE "C")
  RETURNING top + ((a.xmin::text::bigint - top) & 4294967295) INTO STRICT own;
  step := concat_ws('.', fence_internal.server_run(), top, own);
  IF words IS NULL THEN
    RETURN step;
  END IF;
  RETURN concat_ws(' ', step, (SELECT string_agg(w.word, ' ') FROM unnest(words) AS w(word)
    WHERE fence_internal.step_state(w.word) = 'open elsewhere'));
END $$;

-- Whether this epoch has marked this run. One owner may run several ticks.
CREATE OR REPLACE FUNCTION fence_internal.has_finished(me fence_internal.claimant, tick bigint,
  date_ms bigint)
RETURNS boolean LANGUAGE sql
RETURN ((fence_internal.mark(me, 'fence.finished')).epoch = me.epoch
  AND (tick IS NULL OR tick = (fence_internal.mark(me, 'fence.tick')).number)
  AND (date_ms IS NULL OR date_ms = (fence_internal.mark(me, 'fence.started')).number)) IS TRUE;

CREATE OR REPLACE FUNCTION fence.fence_finish(namespace text, key text, epoch bigint, writer text,
  run text,
  steps text DEFAULT NULL)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  parts pg_catalog.text[] := string_to_array(run COLLATE "C", '/', '');
  tick bigint := fence_internal.integer_in(parts[1]);
  date_ms bigint := fence_internal.integer_in(parts[2]);
  words pg_catalog.text[];
BEGIN
  PERFORM fence_internal.require(cardinality(parts) = 2 AND num_nonnulls(tick, date_ms) > 0
    AND num_nonnulls(tick, date_ms) = num_nonnulls(parts[1], parts[2]), ARRAY['ZF010',
      'out_of_range: run is not valid', 'pass the member run of the result of fence_once'], me.ns,
      me.key);
  words := fence_internal.checked_steps(me, steps);
  PERFORM fence_internal.admit(me, 'own');
  IF words IS NOT NULL THEN
    IF fence_internal.has_finished(me, tick, date_ms) THEN
      PERFORM fence_internal.commit_like_a_write();
      RETURN true;
    END IF;
    PERFORM fence_internal.check_owner(me), fence_internal.check_snapshot(me);
    IF EXISTS (SELECT FROM unnest(words) AS w(word)
      WHERE fence_internal.step_state(w.word) NOT IN ('committed', 'open here'))
    THEN
      RETURN false;
    END IF;
  ELSE
    -- Another session of the owner may be marking this run.
    PERFORM fence_internal.admit(me, 'write'), fence_internal.own(me),
      fence_internal.lock_owner(me);
    IF fence_internal.has_finished(me, tick, date_ms) THEN
      -- fence.finished would not tell who has marked it, because two runs can end in a millisecond.
      PERFORM fence_internal.note_repeat(me, NULL) WHERE NOT EXISTS (
        SELECT FROM fence_internal.value AS v
        WHERE (v.namespace, v.key, v.epoch) = (me.ns, me.key, me.epoch)
          AND v.name IN ('fence.tick', 'fence.started')
          AND fence_internal.status_since(v.xmin, pg_current_xact_id()) = 'in progress');
    END IF;
  END IF;
  -- This locks out the owner's other sessions, one of which may be marking a later tick.
  PERFORM fence_internal.put_mark(me, 'fence.finished', fence_internal.unix_ms());
  PERFORM fence_internal.put_mark(me, 'fence.started', date_ms),
    CASE WHEN ((fence_internal.mark(me, 'fence.tick')).number > tick) IS NOT TRUE
      THEN fence_internal.put_mark(me, 'fence.tick', tick) END;
  RETURN true;
END $$;
-- The hash of core/hash/ring_hash.h. A bigint raises an error where C++ wraps around, so the state
-- is kept in two halves of 32 bits.
--
-- Valid arguments must need no other function of Fence: a restore builds an index as the table's
-- owner, before it restores the privileges on fence_internal.
-- [PUBLIC may execute] A CHECK calls it as whoever inserts a row, and ANALYZE as the table's owner.
CREATE OR REPLACE FUNCTION fence.fence_shard(key text, shards integer)
RETURNS integer IMMUTABLE PARALLEL SAFE LANGUAGE plpgsql AS $$
DECLARE
  half bigint := x'ffffffff'::bigint;
  high bigint := x'cbf29ce4'::bigint;
  low bigint := x'84222325'::bigint;
  size integer := octet_length(key);
  bytes pg_catalog.bytea;
  factor bigint[];
BEGIN
  IF (size BETWEEN 1 AND 1024 AND shards >= 1) IS NOT TRUE THEN
    PERFORM fence_internal.checked(key, 1024, ARRAY['ZF010', 'out_of_range: key %7$s',
      'pass UTF-8 text of 1 to 1024 bytes without NUL']);
    PERFORM fence_internal.refuse(ARRAY['ZF010',
      'out_of_range: shards must be an integer from 1 to 2147483647',
      'pass the fleet''s number of shards']);
  END IF;
  bytes := set_byte(set_byte(int8send(0), 0, size % 256), 1, size / 256) || convert_to(key, 'UTF8');
  -- FNV-1a, whose prime is 2^40 + 435.
  FOR place IN 0 .. size + 7 LOOP
    low := low # get_byte(bytes, place);
    high := (high * 435 + (low << 8) + ((low * 435) >> 32)) & half;
    low := (low * 435) & half;
  END LOOP;
  -- MurmurHash3's finalizer. Its factors 0xff51afd7ed558ccd and 0xc4ceb9fe1a85ec53 are written as
  -- a * 2^32 + b with signed a and b, so that no product overflows.
  FOREACH factor SLICE 1 IN ARRAY '{{-11423784, -313160499}, {-993084930, 444984403}}'::bigint[]
  LOOP
    low := low # (high >> 1);
    high := (((high * factor[2]) & half) + low * factor[1] + ((low * factor[2]) >> 32)) & half;
    low := (low * factor[2]) & half;
  END LOOP;
  RETURN (((high % shards) << 32) | (low # (high >> 1))) % shards;
END $$;
-- fence_key, and the key of a row with several key columns.

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.joined(columns text[]) RETURNS text IMMUTABLE LANGUAGE
  plpgsql AS $$
BEGIN
  RETURN (SELECT string_agg(replace(replace(c.part COLLATE "C", E'\\', E'\\\\'), '/', E'\\/'), '/'
      ORDER BY c.place)
    FROM unnest(columns) WITH ORDINALITY AS c(part, place));
END $$;

-- SECURITY DEFINER, because a restore builds an index as the table's owner, before it restores the
-- privileges on fence_internal.
-- [PUBLIC may execute] A CHECK calls it as whoever inserts a row, and ANALYZE as the table's owner.
CREATE OR REPLACE FUNCTION fence.fence_key(VARIADIC columns text[])
RETURNS text IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  IF array_ndims(columns) IS DISTINCT FROM 1 THEN
    PERFORM fence_internal.refuse(
      CASE cardinality(columns) WHEN 0 THEN ARRAY['ZF010', 'out_of_range: key has no columns',
        'pass one or more key columns, in order'] ELSE ARRAY['ZF010',
        'out_of_range: array of key columns is NULL or has more than one dimension',
        'pass a one-dimensional array, or each column as a separate argument'] END);
  END IF;
  PERFORM fence_internal.refuse(ARRAY['ZF010', 'out_of_range: key column %6$s %7$s',
    'pass a non-NULL integer or UTF-8 text without NUL (on PostgreSQL also a uuid or boolean)'],
    facts => jsonb_build_object('n', c.place, 'f', fence_internal.name_fault(c.part, 1024)))
  FROM unnest(columns) WITH ORDINALITY AS c(part, place)
  WHERE c.part IS NULL OR octet_length(c.part) > 1024;
  RETURN fence_internal.checked(fence_internal.joined(columns), 1024, ARRAY['ZF010',
    'out_of_range: composite key %7$s',
    'keep the key between 1 and 1024 bytes, counting the slashes between columns and the'
    ' backslashes that escape characters in them']);
END $$;
COMMENT ON FUNCTION fence.fence_key(text[]) IS
'Joins values into one key with /, escaping / and backslash.'
' It takes any number of texts, or up to three values of type text, integer, uuid or boolean.'
' Raises ZF010 for NULL, or a key that is empty or longer than 1024 bytes.';

-- Only a C function can take arguments of any type.
DO $$
DECLARE
  types pg_catalog.text[];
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
-- How a change of protection locks an application's table.

-- Runs statements that lock tables of root's tree, by the rule in core/protect/protection.h. Each
-- try is a subtransaction, so one that fails releases all its locks.
-- [PUBLIC may execute] It has only its caller's privileges.
CREATE OR REPLACE FUNCTION fence_internal.run_in_tries(root regclass, statements text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  callers_timeout pg_catalog.text := current_setting('lock_timeout');
  began pg_catalog.timestamptz := clock_timestamp();
  tries integer := 0;
  is_long boolean;
BEGIN
  LOOP
    is_long := tries % 60 = 0;
    BEGIN
      PERFORM set_config('lock_timeout', coalesce(nullif(callers_timeout, '0'),
        CASE WHEN is_long THEN '5000' ELSE '100' END), true);
      EXECUTE statements;
      PERFORM set_config('lock_timeout', callers_timeout, true);
      RETURN;
    EXCEPTION WHEN lock_not_available THEN
      IF callers_timeout <> '0' THEN
        RAISE lock_not_available USING MESSAGE = SQLERRM,
          HINT = 'repeat the call when the transactions that use the table have ended, or raise'
            ' lock_timeout to wait longer';
      END IF;
    END;
    PERFORM fence_internal.check_statement_timeout(began);
    IF is_long THEN
      RAISE WARNING 'fence is still waiting for the transactions that use table %; set lock_timeout'
        ' to limit the wait', fence_internal.escaped(root::text);
    END IF;
    PERFORM pg_sleep(900 / 1000.0);
    tries := tries + 1;
  END LOOP;
END $$;

-- Creating triggers blocks only writers. Dropping one needs the strongest lock, which must come
-- first, because upgrading a weaker one could deadlock. The second pass is for triggers that were
-- made during the wait: a later upgrade would keep the writers out between its tries.
-- [PUBLIC may execute] It has only its caller's privileges.
CREATE OR REPLACE FUNCTION fence_internal.lock_for_protect(root regclass)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  FOR pass IN 1..2 LOOP
    PERFORM fence_internal.require_relation(root);  -- It may have been dropped during the wait.
    EXECUTE format('LOCK %s IN %s EXCLUSIVE MODE', root, CASE WHEN EXISTS (
        SELECT FROM fence_internal.tree(root) AS c JOIN pg_trigger AS g ON g.tgrelid = c.oid
        WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc)
      THEN 'ACCESS' ELSE 'SHARE ROW' END);
  END LOOP;
END $$;
-- Protected tables. The check of a row is in the WHEN clause of its trigger, which reads the key
-- columns without dynamic SQL, follows them through a rename, and queues no event. The clauses
-- are in conditions.sql.

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.require_relation(target regclass) RETURNS void LANGUAGE
  plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM pg_class AS c WHERE c.oid = target) THEN
    RAISE undefined_table
      USING MESSAGE = format('relation with OID %s does not exist', target::oid);
  END IF;
END $$;

-- Whether the session's role owns the table, and may lend that. NULL if there is no such table.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.caller_owns(target regclass)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  -- An old snapshot shows two rows if this transaction and another have altered the table.
  RETURN (SELECT bool_and(pg_has_role(fence_internal.caller(), c.relowner, 'USAGE'))
    FROM pg_class AS c WHERE c.oid = target) AND NOT fence_internal.is_restricted();
END $$;

-- A row's key for a refusal, or NULL if the session's role could not have read it. That role counts
-- because a cascade runs as the table's owner.
CREATE OR REPLACE FUNCTION fence_internal.shown_key(target regclass, ns text, key text)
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
CREATE OR REPLACE FUNCTION fence_internal.check_row(relation regclass, ns text, columns text[],
  inserts boolean DEFAULT false)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  row_key pg_catalog.text COLLATE pg_catalog."C" := CASE
    WHEN cardinality(columns) = 1 THEN columns[1]
    WHEN array_position(columns, NULL) IS NULL THEN fence_internal.joined(columns) END;
  owed pg_catalog.text := fence_internal.pay_for_lists();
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
    CASE WHEN octet_length(row_key) BETWEEN 1 AND 1024 THEN row_key END, inserts, false)
  THEN
    PERFORM fence_internal.refuse(
      CASE WHEN fence_internal.is_replication_worker() THEN ARRAY['ZF005',
        'not_asserted: cannot apply a logically replicated row to table "%7$s" because %1$s is not'
        ' asserted',
        'call fence_protect for the table with subscriber => ''apply'' if the publisher already'
        ' checks its writers'] ELSE ARRAY['ZF005',
        'not_asserted: cannot write to table "%7$s" because this transaction has not asserted'
        ' %1$s',
        'call fence_assert(namespace, key, epoch, writer) or fence_lock(namespace, key) earlier in'
        ' the same transaction, after BEGIN%8$s'] END,
      ns, fence_internal.shown_key(relation, ns,
        fence_internal.checked(row_key, 1024, ARRAY['ZF010', 'out_of_range: key of the row %7$s',
          'give every row of a protected table a key of 1 to 1024 bytes'], ns)),
      jsonb_build_object('f',
        (SELECT c.relname FROM pg_class AS c WHERE c.oid = relation LIMIT 1)));
  END IF;
  RETURN false;
END $$;

-- The function of all these triggers. Only TRUNCATE gets this far.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.refuse_write() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  root pg_catalog.regclass := coalesce(pg_partition_root(TG_RELID), TG_RELID);
BEGIN
  IF NOT (fence_internal.may_replicate(root) OR fence_internal.passes(root, NULL, false, true)) THEN
    PERFORM fence_internal.refuse(ARRAY['ZF005',
      'not_asserted: cannot truncate protected table "%7$s"',
      'call fence_override first, or assert the keys and use DELETE'], TG_ARGV[0], NULL,
      jsonb_build_object('f', TG_TABLE_NAME));
  END IF;
  RETURN NULL;
END $$;

IF old_version < '{0,4,0}' THEN
-- The arguments of the triggers are the namespace, the constant key or '', and 'apply' if a
-- subscription may write the table. The key columns are those in the WHEN clause, under their
-- present names. See also declare_settings.
CREATE OR REPLACE VIEW fence_internal.declared AS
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
END IF;

IF old_version < '{0,3,0}' THEN
CREATE OR REPLACE VIEW fence_internal.protection AS
SELECT p.relation, p.namespace, coalesce(d.key_columns, p.key_columns) AS key_columns, p.key,
  p.subscriber
FROM fence_internal.protected AS p LEFT JOIN fence_internal.declared AS d USING (relation);
END IF;

-- For the table's owner: its row on the list, or in a schema-only copy what its triggers declare,
-- or all NULL.
-- [PUBLIC may execute] It requires the table's owner.
CREATE OR REPLACE FUNCTION fence_internal.own_protection(target regclass,
  OUT p fence_internal.protected)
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
CREATE OR REPLACE FUNCTION fence_internal.admit_listing(invoker name, target regclass)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  released pg_catalog.regprocedure := 'fence.fence_protect_columns(regclass, jsonb, text)';
  declared fence_internal.protected;
  listed fence_internal.protected;
  owner pg_catalog.oid := (SELECT c.relowner FROM pg_class AS c WHERE c.oid = target LIMIT 1);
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
CREATE OR REPLACE FUNCTION fence_internal.forget_replaced() RETURNS void LANGUAGE plpgsql AS $$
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
CREATE OR REPLACE FUNCTION fence_internal.update_list(invoker fence_internal.invoker,
  target regclass)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  kept pg_catalog.text := (fence_internal.own_protection(target)).mode;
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
CREATE OR REPLACE FUNCTION fence_internal.register(target regclass) RETURNS boolean LANGUAGE sql
RETURN fence_internal.update_list(current_user, target);

-- Puts inserts and columns into the fourth and fifth argument of the root's fence_truncate, where a
-- schema-only copy finds them. Unlike the other triggers, this one can be replaced without blocking
-- readers.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.declare_settings(root regclass, ns text, columns text[],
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
CREATE OR REPLACE FUNCTION fence_internal.column_names(relation regclass, list jsonb, argument text,
  most integer, longest integer, reason text[], ns text)
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  -- A join, because a search of the columns for each name takes seconds on the widest table.
  names pg_catalog.text[] := ARRAY(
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
CREATE OR REPLACE FUNCTION fence_internal.tree(root regclass) RETURNS SETOF pg_class STABLE
  LANGUAGE sql AS $$
  SELECT * FROM pg_class AS c
  WHERE c.oid = ANY (root::oid || ARRAY(SELECT t.relid::oid FROM pg_partition_tree(root) AS t))
$$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.drop_triggers(root regclass) RETURNS boolean LANGUAGE
  plpgsql AS $$
BEGIN
  PERFORM fence_internal.run_in_tries(root,
    string_agg(format('DROP TRIGGER %I ON %s', g.tgname, g.tgrelid::regclass), ';'))
  FROM fence_internal.tree(root) AS c JOIN pg_trigger AS g ON g.tgrelid = c.oid
  WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc AND g.tgparentid = 0
  HAVING count(*) > 0;
  RETURN FOUND;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.add_trigger(target regclass, event text, definition text,
  ns text,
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
CREATE OR REPLACE FUNCTION fence_internal.guard_truncate(target regclass, ns text, key text,
  subscriber text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  role pg_catalog.text;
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
CREATE OR REPLACE FUNCTION fence_internal.protect_partitions(root regclass) RETURNS void LANGUAGE
  plpgsql AS $$
DECLARE
  unguarded pg_catalog.regclass[];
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
CREATE OR REPLACE FUNCTION fence_internal.table_fault(root regclass) RETURNS text STABLE LANGUAGE
  sql AS $$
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
CREATE OR REPLACE FUNCTION fence.fence_protect(relation regclass, namespace text,
  key_columns jsonb DEFAULT '[]', key text DEFAULT NULL, by text DEFAULT 'epoch',
  subscriber text DEFAULT 'refuse')
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  fault pg_catalog.text;
  names pg_catalog.text[];
  earlier pg_catalog.record;
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, ARRAY['ZF010',
    'out_of_range: table name is NULL', 'pass the name of a table']),
    fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']);
  names := fence_internal.column_names(relation, key_columns, 'key_columns', 32, 63,
    ARRAY['ZF010', 'out_of_range: %7$s',
      'pass an array of distinct names such as ["id"], or [] together with a constant key'],
      namespace);
  PERFORM CASE WHEN key IS NOT NULL
      THEN fence_internal.checked(key, 1024, ARRAY['ZF010', 'out_of_range: constant key %7$s',
        'pass UTF-8 text of 1 to 1024 bytes without NUL'], namespace) END,
    fence_internal.require((key IS NULL) <> (names = '{}'),
      CASE WHEN key IS NULL THEN ARRAY['ZF010',
        'out_of_range: either key_columns or a constant key is required',
        'pass the columns that hold each row''s key, or one key for the whole table'] ELSE
        ARRAY['ZF010', 'out_of_range: cannot use both key_columns and a constant key',
        'pass key_columns for a key per row, or key for one key for the whole table'] END,
        namespace),
    fence_internal.require($5 IN ('epoch', 'shard', 'delegation', 'any'), ARRAY['ZF010',
      'out_of_range: unrecognized value for argument "by"',
      'pass ''epoch'', ''shard'', ''delegation'' or ''any'''],
      namespace),
    fence_internal.require(subscriber IN ('refuse', 'apply'), ARRAY['ZF010',
      'out_of_range: unrecognized value for subscriber', 'pass ''refuse'' or ''apply'''],
      namespace);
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
    PERFORM fence_internal.refuse(ARRAY['ZF012', 'configuration: cannot protect this table: %7$s',
      'change the table or the arguments to meet the requirements in docs/reference/protect.md'],
      facts => jsonb_build_object('f', fault));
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

CREATE OR REPLACE FUNCTION fence.fence_unprotect(relation regclass) RETURNS void LANGUAGE plpgsql
  AS $$
DECLARE
  had_triggers boolean;
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, ARRAY['ZF010',
    'out_of_range: table name is NULL', 'pass the name of a table']);
  had_triggers := NOT EXISTS (SELECT FROM pg_class AS c
    WHERE c.oid = relation AND c.relispartition) AND fence_internal.drop_triggers(relation);
  IF NOT fence_internal.register(relation) AND NOT had_triggers THEN
    PERFORM fence_internal.refuse(ARRAY['ZF012', 'configuration: table "%7$s" is not protected',
      'query fence_protected for the protected tables'],
      facts => jsonb_build_object('f',
        coalesce((SELECT c.relname::text FROM pg_class AS c WHERE c.oid = relation LIMIT 1),
          relation::text)));
  END IF;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
-- What becomes of a write to a protected table whose key is not asserted, and the calls that decide
-- it.

-- The caller is writing the table, so a change of its settings has committed or waits. Above READ
-- COMMITTED the snapshot may miss that commit, and then this raises 40001. The row is locked only
-- if it may have changed.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.latest_protection(target regclass,
  OUT p fence_internal.protected)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO p FROM fence_internal.protected AS one WHERE one.relation = target;
  IF fence_internal.reads_latest() THEN
    RETURN;
  ELSIF FOUND THEN
    PERFORM FROM fence_internal.protected AS one WHERE one.relation = target AND one.xmax <> 0
    FOR SHARE;
  ELSIF NOT EXISTS (
    SELECT FROM pg_trigger AS g WHERE (g.tgrelid, g.tgname) = (target, 'fence_insert'))
  THEN
    RAISE serialization_failure
      USING MESSAGE = 'could not serialize access because the table was protected concurrently';
  END IF;
END $$;

-- Rows are only added and removed, so no writer waits for another, and one that rolls back hides
-- nothing. The lock keeps the second writer of one microsecond from waiting at the primary key.
CREATE OR REPLACE FUNCTION fence_internal.advance_warned_at(target regclass)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  moment pg_catalog.timestamptz := clock_timestamp();
BEGIN
  INSERT INTO fence_internal.warned
  SELECT target, moment
  WHERE CASE WHEN NOT EXISTS (
      SELECT FROM fence_internal.warned AS w
      WHERE w.relation = target AND abs(fence_internal.ms_since(w.at)) < 1000)
    THEN pg_try_advisory_xact_lock(timestamp_hash_extended(moment AT TIME ZONE 'UTC',
      target::oid::bigint)) END
  ON CONFLICT DO NOTHING;
  IF FOUND THEN
    BEGIN
      DELETE FROM fence_internal.warned
      WHERE ctid = ANY (ARRAY(
          SELECT w.ctid FROM fence_internal.warned AS w WHERE w.relation = target ORDER BY w.at DESC
          OFFSET 1 FOR UPDATE SKIP LOCKED));
    EXCEPTION WHEN serialization_failure THEN  -- somebody else has removed them
      NULL;
    END;
  END IF;
END $$;

-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.is_overridden(target regclass) RETURNS boolean LANGUAGE
  plpgsql AS $$
BEGIN
  RETURN EXISTS (SELECT FROM fence_internal.override AS o WHERE o.relation = target
    AND (o.xact, o.began) = (pg_current_xact_id(), now())
    AND fence_internal.caller_owns(o.relation));
END $$;

-- Whether a write without an assertion may go on. These are the rules of judge_unasserted in
-- core/protect/settings.cc. key is NULL for an invalid one and for TRUNCATE.
-- [PUBLIC may execute] It at most reports a write.
CREATE OR REPLACE FUNCTION fence_internal.passes(target regclass, key text, inserts boolean,
  truncates boolean)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected := fence_internal.latest_protection(target);
  reported pg_catalog.text := coalesce(current_setting('fence_internal.warned', true), '');
BEGIN
  IF inserts AND key IS NOT NULL AND p.inserts = 'anyone' THEN
    RETURN true;
  ELSIF fence_internal.is_overridden(target) THEN
    RETURN true;
  ELSIF p.mode IS DISTINCT FROM 'warn' THEN
    RETURN false;
  ELSIF strpos(reported, format('(%s)', target::oid)) = 0 THEN
    PERFORM set_config('fence_internal.warned', format('%s(%s)', reported, target::oid), true),
      fence_internal.advance_warned_at(target),
      fence_internal.refuse(CASE
          WHEN truncates THEN ARRAY['ZF005', 'not_asserted: protected table "%7$s" was truncated',
            'call fence_override first, as mode refuse would require']
          WHEN key IS NULL THEN ARRAY['ZF005',
            'not_asserted: table "%7$s" was written in a row that has an invalid key',
            'give every row a key of 1 to 1024 bytes before using mode refuse']
          ELSE ARRAY['ZF005',
            'not_asserted: table "%7$s" was written by a transaction that has not asserted %1$s',
            'call fence_assert before the write, which mode refuse would not allow%8$s'] END,
        p.namespace, fence_internal.shown_key(target, p.namespace, key),
        jsonb_build_object('f', (SELECT c.relname FROM pg_class AS c WHERE c.oid = target LIMIT 1),
          'warning',
            format(' (role %s, application %s)', to_json(fence_internal.caller()),
              to_json(current_setting('application_name')))));
  END IF;
  RETURN true;
END $$;

-- The columns that only a key's owner may update, as a select list. NULL means all. The table's
-- triggers show them to anyone.
-- [PUBLIC may execute] It tells only what a write would show.
CREATE OR REPLACE FUNCTION fence_internal.owned_columns(target regclass)
RETURNS text SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  names pg_catalog.text[] := (fence_internal.latest_protection(target)).columns;
BEGIN
  RETURN substr(format(repeat(', %I', cardinality(names)), VARIADIC names), 3);
END $$;

-- For an UPDATE that moves a row, or whose key is not asserted. Returns false or raises. The
-- trigger passes whole rows, because a column that it named could not change its type, and would
-- take the trigger along when dropped. It runs as its caller, because the installer must not
-- evaluate anything on a user's types.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.check_update(relation regclass, ns text, old_key text[],
  new_key text[], old_row record, new_row record)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  owned pg_catalog.text;
  versions pg_catalog.refcursor;
  old_values pg_catalog.record;
  new_values pg_catalog.record;
  unchanged boolean := false;
BEGIN
  IF old_key IS DISTINCT FROM new_key THEN
    RETURN fence_internal.check_row(relation, ns, old_key)
      OR fence_internal.check_row(relation, ns, new_key);
  END IF;
  owned := fence_internal.owned_columns(relation);
  IF owned IS NOT NULL THEN
    BEGIN
      -- The names are bare, because the server takes r.name for a function call if the column is
      -- missing. It takes a bare name for the whole row if that is the alias, so the alias is a
      -- name that no column can have.
      OPEN versions FOR EXECUTE format('SELECT %s FROM unnest(ARRAY[$1, $2]) AS ctid', owned)
          USING old_row,
        new_row;
      FETCH versions INTO old_values;
      FETCH versions INTO new_values;
      CLOSE versions;
      PERFORM WHERE record_image_eq(old_values, new_values);  -- see is_exempt_update
      unchanged := FOUND;
    EXCEPTION WHEN undefined_column THEN
      NULL;
    END;
  END IF;
  RETURN CASE WHEN unchanged THEN false ELSE fence_internal.check_row(relation, ns, old_key) END;
END $$;

-- The table's protection, after the checks that the calls on a protected table share.
-- [PUBLIC may execute] It requires the table's owner.
CREATE OR REPLACE FUNCTION fence_internal.require_protection(target regclass)
RETURNS fence_internal.protected SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected;
  c pg_catalog.pg_class;
BEGIN
  PERFORM fence_internal.require(target IS NOT NULL, ARRAY['ZF010',
    'out_of_range: table name is NULL', 'pass the name of a table']);
  p := fence_internal.own_protection(target);
  PERFORM fence_internal.require_relation(target);
  SELECT * INTO c FROM pg_class AS one WHERE one.oid = target;
  IF NOT EXISTS (
    SELECT FROM fence_internal.protected JOIN fence_internal.declared USING (relation)
    WHERE relation = target)
  THEN
    PERFORM fence_internal.refuse(
      CASE WHEN c.relispartition THEN ARRAY['ZF012',
        'configuration: table "%7$s" is a partition, which has no settings of its own',
        'pass the partitioned table'] ELSE ARRAY['ZF012',
        'configuration: table "%7$s" is not protected',
        'query fence_protected for the protected tables'] END,
      facts => jsonb_build_object('f', c.relname));
  END IF;
  RETURN p;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE OR REPLACE FUNCTION fence_internal.update_mode(invoker fence_internal.invoker,
  target regclass,
  mode text)
RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_protect_mode(regclass, text)'),
    fence_internal.require(mode COLLATE "C" IN ('refuse', 'warn'), ARRAY['ZF010',
      'out_of_range: unrecognized mode of a protected table', 'pass ''refuse'' or ''warn''']),
    fence_internal.require_protection(target);
  -- What the LOCK in fence_protect_mode requires.
  IF NOT has_table_privilege(invoker, target, 'UPDATE, DELETE, TRUNCATE') THEN
    RAISE insufficient_privilege USING MESSAGE =
      format('permission denied for table %s', fence_internal.escaped(target::text));
  END IF;
  PERFORM fence_internal.flush_at_commit(),
    set_config('fence_internal.exemptions', '', true);  -- see conditions.sql
  UPDATE fence_internal.protected AS p SET mode = update_mode.mode WHERE p.relation = target;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.store_mode(target regclass,
  mode text) RETURNS void LANGUAGE sql
RETURN fence_internal.update_mode(current_user, target, mode);

-- These two run as their caller, because the installer may not lock the table. The lock waits for
-- open writers.
CREATE OR REPLACE FUNCTION fence.fence_protect_mode(relation regclass, mode text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, ARRAY['ZF010',
    'out_of_range: table name is NULL', 'pass the name of a table']),
    fence_internal.require(mode COLLATE "C" IN ('refuse', 'warn'), ARRAY['ZF010',
      'out_of_range: unrecognized mode of a protected table', 'pass ''refuse'' or ''warn''']),
    fence_internal.require_protection(relation);
  PERFORM fence_internal.run_in_tries(relation,
    format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', relation));
  PERFORM fence_internal.store_mode(relation, mode);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_protect_columns(relation regclass, columns jsonb,
  inserts text DEFAULT 'owner')
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  names pg_catalog.text[];
  p pg_catalog.record;
BEGIN
  PERFORM fence_internal.require(relation IS NOT NULL, ARRAY['ZF010',
    'out_of_range: table name is NULL', 'pass the name of a table']);
  IF columns IS NOT NULL THEN
    names := fence_internal.column_names(relation, columns, 'columns', 1600,
      255, ARRAY['ZF010', 'out_of_range: %7$s',
        'pass an array of distinct names such as ["state"], or NULL for all columns'], NULL);
  END IF;
  PERFORM fence_internal.require(inserts COLLATE "C" IN ('owner', 'anyone'), ARRAY['ZF010',
    'out_of_range: unrecognized value for inserts', 'pass ''owner'' or ''anyone''']);
  p := fence_internal.require_protection(relation);
  -- The trigger of 0.2.0 does not pass the rows.
  IF names IS NOT NULL AND NOT EXISTS (SELECT FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname) = (relation, 'fence_update') AND g.tgqual LIKE '%varattno 0 %')
  THEN
    PERFORM fence.fence_protect(relation, p.namespace, to_jsonb(p.key_columns), p.key,
      subscriber => p.subscriber);
  END IF;
  PERFORM fence_internal.run_in_tries(relation,
    format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', relation));
  PERFORM fence_internal.refuse(ARRAY['ZF012', 'configuration: cannot protect these columns: %7$s',
    'list only columns that the table has and that are not generated'],
    facts => jsonb_build_object('f',
      format('column "%s" %s', k.name,
        CASE WHEN a.attnum IS NULL THEN 'does not exist' ELSE 'is a generated column' END)))
  FROM unnest(names) AS k(name),
    LATERAL (SELECT min(attnum) AS attnum, min(attgenerated::text) AS generated FROM pg_attribute
      WHERE attrelid = relation AND attname = k.name::name AND attname::text = k.name AND attnum > 0
        AND NOT attisdropped) AS a
  WHERE a.generated IS DISTINCT FROM '';
  p := fence_internal.require_protection(relation);
  PERFORM fence_internal.declare_settings(relation, p.namespace, names, inserts),
    fence_internal.register(relation);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_override(relation regclass)
RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require_protection(relation);
  -- A row of another transaction is visible only after that has ended.
  BEGIN
    DELETE FROM fence_internal.override
    WHERE ctid = ANY (ARRAY(
        SELECT o.ctid FROM fence_internal.override AS o WHERE o.xact <> pg_current_xact_id()
        FOR UPDATE SKIP LOCKED));
  EXCEPTION WHEN serialization_failure THEN  -- somebody else has removed them
    NULL;
  END;
  INSERT INTO fence_internal.override VALUES (pg_current_xact_id(), now(), $1)
  ON CONFLICT DO NOTHING;
  PERFORM set_config('fence_internal.overrides', 'on', true);  -- see needs_exemptions
  RAISE LOG '%',
    fence_internal.escaped(format('role %s called fence_override for table %s',
      to_json(fence_internal.caller()), to_json($1::text)));
END $$;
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
CREATE OR REPLACE FUNCTION fence_internal.keys_listed() RETURNS bigint STABLE LANGUAGE sql
RETURN nullif(current_setting('fence_internal.listed', true), '')::bigint;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.may_list() RETURNS boolean STABLE LANGUAGE sql
RETURN (fence_internal.keys_listed() > 0) IS NOT TRUE;

-- check_row calls this. A row pays for eight keys, which cost less to list than it does to check.
CREATE OR REPLACE FUNCTION fence_internal.pay_for_lists() RETURNS text LANGUAGE sql
RETURN CASE WHEN fence_internal.keys_listed() IS NOT NULL
  THEN set_config('fence_internal.listed', (fence_internal.keys_listed() - 8)::text, true) END;

-- An object that maps each key that the transaction has asserted in the namespace to the stamp, or
-- NULL if there is none.
--
-- All clauses compare with one setting, so the stamp must not depend on the namespace. It names the
-- transaction, and the newest of its subtransactions that has an assertion in any namespace. A
-- rollback that removes a listed key also undoes that subtransaction, and with it the setting.
-- [PUBLIC may execute] It reads only this transaction's assertions.
CREATE OR REPLACE FUNCTION fence_internal.list_keys(ns text) RETURNS jsonb SECURITY DEFINER
  LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  keys pg_catalog.text[];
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
CREATE OR REPLACE FUNCTION fence_internal.asserted_keys(target regclass, ns text)
RETURNS jsonb IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN fence_internal.may_list() THEN fence_internal.list_keys(ns) END;
END $$;

-- The columns that anyone may update, as an object with which jsonb_populate_record blanks them. A
-- domain could refuse the blank, so it is left out. NULL if one of the owner's columns is missing.
-- Above READ COMMITTED, a column with an xmax counts as missing, as it may have been renamed.
-- [no search_path]
CREATE OR REPLACE FUNCTION fence_internal.unlisted_columns(target oid, owned text[])
RETURNS jsonb SET plan_cache_mode = force_generic_plan LANGUAGE plpgsql AS $$
DECLARE
  names pg_catalog.text[];
  types pg_catalog.oid[];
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
CREATE OR REPLACE FUNCTION fence_internal.list_exemptions(target regclass, updates boolean)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  p fence_internal.protected;
  answer pg_catalog.jsonb;
  stamp pg_catalog.text;
  stamps pg_catalog.text;  -- an assignment costs less than PERFORM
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
CREATE OR REPLACE FUNCTION fence_internal.needs_exemptions() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('fence_internal.unasserted', true) = 'true'
  OR current_setting('fence_internal.overrides', true) = 'on';

-- An INSERT always reads the exemptions, because a job that holds keys may queue rows of others. An
-- UPDATE beside listed keys does not, because finding the unlisted columns would add a third to the
-- transaction of an owner that updates one row.
-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence_internal.exemptions(target regclass, updates boolean)
RETURNS jsonb IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN NOT updates OR fence_internal.needs_exemptions()
    THEN fence_internal.list_exemptions(target, updates) END;
END $$;

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.is_current(exemptions jsonb) RETURNS boolean STABLE
  LANGUAGE sql
RETURN strpos(current_setting('fence_internal.exemptions', true), exemptions ->> 'stamp') > 0;

-- True only where `passes` would be, and would have nothing to report.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.is_exempt(exemptions jsonb, inserted_key text)
RETURNS boolean STABLE LANGUAGE sql
RETURN (exemptions -> 'anyone' IS NOT NULL AND octet_length(inserted_key) BETWEEN 1 AND 1024
    OR exemptions ->> 'overrider' = current_setting('role')
    OR strpos(current_setting('fence_internal.warned', true), exemptions ->> 'warned') > 0)
  AND fence_internal.is_current(exemptions);

-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.to_blank(exemptions jsonb) RETURNS jsonb STABLE LANGUAGE
  sql
RETURN CASE WHEN jsonb_exists(exemptions, 'unlisted') AND fence_internal.is_current(exemptions)
  THEN exemptions -> 'unlisted' END;

-- These two return false or raise.
-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence_internal.check_insert(exemptions jsonb, target regclass, ns text,
  key text)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.is_exempt(exemptions, key) IS NOT TRUE
    AND fence_internal.check_row(target, ns, ARRAY[key], true);
END $$;

-- [PUBLIC may execute]
-- [no search_path] It qualifies every name.
CREATE OR REPLACE FUNCTION fence_internal.check_delete(exemptions jsonb, target regclass, ns text,
  key text)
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
CREATE OR REPLACE FUNCTION fence_internal.is_exempt_update(exemptions jsonb, old_row anyelement,
  new_row anyelement)
RETURNS boolean STABLE STRICT LANGUAGE plpgsql AS $$
-- @plpgsql_check_options: anyelementtype = pg_class
DECLARE
  blank pg_catalog.jsonb := fence_internal.to_blank(exemptions);
BEGIN
  IF blank IS NOT NULL THEN
    PERFORM WHERE pg_catalog.record_image_eq(pg_catalog.jsonb_populate_record(old_row, blank),
      pg_catalog.jsonb_populate_record(new_row, blank));
  END IF;
  RETURN FOUND OR fence_internal.is_exempt(exemptions, NULL);
END $$;

-- The expression for the key of the row OLD or NEW. It joins several columns as fence_key does.
-- [PUBLIC may execute]
CREATE OR REPLACE FUNCTION fence_internal.key_expression(target regclass, version text,
  names text[], key text)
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
CREATE OR REPLACE FUNCTION fence_internal.conditions(target regclass, ns text, names text[],
  key text)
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
-- The public views. Each ends with the same condition, which shows only the namespaces that
-- current_user may read. It is a security barrier, or a cheap function in the caller's WHERE would
-- see the rows of the others.
--
-- An upgrade replaces a view whose text has changed, and must then wait for its readers. Prefer a
-- new view.

IF old_version < '{0,2,0}' THEN
CREATE OR REPLACE VIEW fence.oplog_metadata WITH (security_barrier) AS
SELECT * FROM (
  SELECT namespace, key, epoch, fence_internal.fingerprint(writer) AS writer
  FROM fence_internal.record WHERE writer IS NOT NULL AND deleted_at IS NULL
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE OR REPLACE VIEW fence.oplog_entries WITH (security_barrier) AS
SELECT * FROM (
  SELECT * FROM fence_internal.log_entry
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE OR REPLACE VIEW fence.oplog_status WITH (security_barrier) AS
SELECT * FROM (
  SELECT l.namespace, l.key, l.epoch, fence_internal.fingerprint(l.writer) AS writer,
    (SELECT min(e.idx) FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried
        AND e.idx > l.trimmed) AS first_idx,
    nullif(l.last, -1) AS last_idx,
    (SELECT count(*) FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried
        AND e.idx > l.trimmed) AS length,
    l.deleted_at IS NOT NULL AS deleted
  FROM fence_internal.log AS l
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE OR REPLACE VIEW fence.fenced_values WITH (security_barrier) AS
SELECT * FROM (
  SELECT v.* FROM fence_internal.value AS v
  JOIN fence_internal.record AS r USING (namespace, key)
  WHERE v.epoch > r.buried AND v.value IS NOT NULL
    AND NOT EXISTS (
      SELECT FROM fence_internal.value AS later
      WHERE (later.namespace, later.key, later.name) = (v.namespace, v.key, v.name)
        AND later.epoch > v.epoch)
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
END IF;

IF old_version < '{0,3,0}' THEN
CREATE OR REPLACE VIEW fence.fence_leases WITH (security_barrier) AS
SELECT * FROM (
  WITH ticket AS MATERIALIZED (
    SELECT queue FROM fence_internal.lock WHERE is_ticket AND pid <> pg_backend_pid()),
  line AS MATERIALIZED (
    SELECT namespace, key, count(*) FROM fence_internal.places() GROUP BY 1, 2)
  SELECT r.namespace, r.key, r.epoch, fence_internal.fingerprint(r.writer) AS writer,
    t.remaining_ms,
    (SELECT count(*) FROM ticket WHERE queue = fence_internal.queue(r.namespace, r.key))
      + coalesce(line.count, 0) AS waiters
  FROM fence_internal.record AS r
  JOIN fence_internal.lease AS l USING (namespace, key, epoch)
  LEFT JOIN line USING (namespace, key),
    fence_internal.ms_left(l,
      (SELECT last_value FROM fence_internal.term_began)) AS t(remaining_ms)
  WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL AND t.remaining_ms > 0
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
END IF;

IF old_version < '{0,6,0}' THEN
-- A new term restarts the leases of dead members too, and their fleet would leave shards to them.
-- So a member needs a claim at this site, and a lease that runs without the restart. A live member
-- that is not listed takes its key again.
--
-- An old snapshot keeps every version of a lease, and the newest is usually the last in the index.
-- With "=" the planner would scan forward. The series makes it prefer the plan with the earliest
-- first row, where it would otherwise read and sort all versions.
CREATE OR REPLACE VIEW fence.fence_candidates WITH (security_barrier) AS
SELECT * FROM (
  SELECT namespace, key, "position", label, since, epoch FROM (
    SELECT r.namespace, r.key, 0::bigint AS "position", h.label, h.at AS since, r.epoch,
      false AS waits
    FROM fence_internal.record AS r
    CROSS JOIN LATERAL (
        SELECT l, generate_series(1, 1000) FROM fence_internal.lease AS l
        WHERE l.namespace = r.namespace AND l.key BETWEEN r.key AND r.key
        ORDER BY l.key DESC LIMIT 1) AS newest(l)
    LEFT JOIN LATERAL (
        SELECT one.label, one.at FROM fence_internal.handover AS one
        WHERE (one.namespace, one.key, one.epoch) = ((l).namespace, (l).key, (l).epoch)
        LIMIT 1) AS h
      ON true,
      (SELECT (SELECT last_value FROM fence_internal.term_began) OFFSET 0) AS term(began_us)
    WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL AND (l).epoch = r.epoch
      AND fence_internal.ms_left(l, term.began_us) > 0
      AND (r.key ^@ 'member/' AND (fence_internal.ms_since((l).renewed_at) >= (l).length_ms
        OR r.site <> (SELECT fence_internal.site_of_primary()))) IS NOT TRUE
    UNION ALL
    SELECT *, NULL::bigint, true FROM (
      SELECT namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY since),
        label, since
      FROM fence_internal.places()) AS waiter) AS candidate
  -- Always true. It shows the planner that position = 0 needs no waiter.
  WHERE NOT waits OR "position" > 0
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
END IF;

IF old_version < '{0,5,0}' THEN
CREATE OR REPLACE VIEW fence.fence_history WITH (security_barrier) AS
SELECT * FROM (
  SELECT * FROM fence_internal.history
  UNION ALL
  SELECT r.namespace, r.key, NULL, e.lease_end, e.cause, r.epoch, h.label, h.at, e.held_ms,
    e.lease_ms, e.silent_ms, NULL, NULL, NULL, NULL
  FROM fence_internal.record AS r
  JOIN fence_internal.lease AS l USING (namespace, key, epoch)
  LEFT JOIN fence_internal.handover AS h USING (namespace, key, epoch),
    (SELECT last_value FROM fence_internal.term_began) AS term(began_us),
    LATERAL (SELECT fence_internal.lease_began(l, term.began_us), clock_timestamp())
      AS t(lease_began, now),
    fence_internal.end_of('takeover', false, h.at, l, t.lease_began, t.now) AS e
  WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL AND e.cause = 'expired'
    AND NOT pg_is_in_recovery()
  UNION ALL
  SELECT namespace, key, k.seq, k.at, k.cause, epoch, k.label, k.since, k.held_ms, k.lease_ms,
    k.silent_ms, NULL, NULL, NULL, NULL
  FROM fence_internal.kept_history AS k
  JOIN fence_internal.record AS r USING (namespace, key, epoch)
  WHERE r.writer IS NULL AND r.deleted_at IS NULL
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
END IF;

IF old_version < '{0,3,0}' THEN
CREATE OR REPLACE VIEW fence.fence_holders WITH (security_barrier) AS
SELECT * FROM (
  SELECT l.pid, a.role, a.application_name, r.namespace, r.key,
    CASE
      WHEN l.id = r.holder AND r.writer IS NOT NULL AND r.deleted_at IS NULL THEN 'current'
      ELSE 'superseded' END AS state,
    a.since, a.idle_since, NULL::text AS space, NULL::integer AS shard
  FROM fence_internal.lock AS l
  JOIN fence_internal.record AS r ON l.held = r.holder & ~65535
  LEFT JOIN fence_internal.sessions() AS a ON a.pid = l.pid
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE OR REPLACE VIEW fence.fence_protected WITH (security_barrier) AS
SELECT * FROM (
  SELECT relation, namespace, key_columns, key, 'epoch' AS by, subscriber
  FROM fence_internal.protection
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE OR REPLACE VIEW fence.fence_protected_settings WITH (security_barrier) AS
SELECT relation, columns, inserts, mode, warned_at FROM (
  SELECT p.*,
    (SELECT max(w.at) FROM fence_internal.warned AS w
      WHERE w.relation = p.relation) AS warned_at
  FROM fence_internal.protected AS p
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
END IF;

IF old_version < '{0,2,0}' THEN
CREATE OR REPLACE VIEW fence.fence_namespaces WITH (security_barrier) AS
SELECT * FROM (
  SELECT namespace, 'required' AS mode, false AS identical_repeat,
    NULL::text AS shard_space, floor
  FROM fence_internal.namespace
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
END IF;
-- fence_sweep, and what it shares with fence_purge.

-- Locks the key, and then keeps fence_renew_many from its lease. Returns false if that would mean a
-- wait, or if the record no longer has this epoch. The caller keeps the locks; see keep_lock.
CREATE OR REPLACE FUNCTION fence_internal.lock_for_removal(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
  IF NOT pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key)) THEN
    RETURN false;
  -- If another call has removed the key, try_lock_lease would leave a lease without a record.
  ELSIF (fence_internal.read_record(me)).epoch IS DISTINCT FROM me.epoch THEN
    RETURN false;
  ELSIF fence_internal.is_free(fence_internal.renewing_lock()) THEN
    RETURN true;
  END IF;
  -- Unlike try_lock_lease, this takes no subtransaction ID for each key.
  PERFORM FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key)
  FOR UPDATE SKIP LOCKED;
  RETURN FOUND OR fence_internal.try_lock_lease(me, 1);
END $$;

-- Under those locks, removes what is left of a key whose record has been deleted.
CREATE OR REPLACE FUNCTION fence_internal.forget_key(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.erase(me);
  DELETE FROM fence_internal.handover AS h WHERE (h.namespace, h.key) = (me.ns, me.key);
  DELETE FROM fence_internal.released AS k WHERE (k.namespace, k.key) = (me.ns, me.key);
  DELETE FROM fence_internal.history AS h WHERE (h.namespace, h.key) = (me.ns, me.key);
END $$;

-- Waits for another open sweep or purge only if the floor must rise. The SET clause restores the
-- caller's timeout.
CREATE OR REPLACE FUNCTION fence_internal.raise_floor(ns text, epoch bigint, wait_ms bigint)
RETURNS void SET lock_timeout = 1 LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('lock_timeout', wait_ms::text, true);
  INSERT INTO fence_internal.namespace AS n SELECT ns, epoch
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.namespace AS one WHERE one.namespace = ns AND one.floor >= epoch)
  ON CONFLICT (namespace) DO UPDATE SET floor = greatest(n.floor, excluded.floor);
EXCEPTION WHEN lock_not_available THEN
  RAISE lock_not_available
      USING MESSAGE = format('could not raise the floor of namespace "%s" within %s ms, because'
          ' another sweep or purge has not committed',
        fence_internal.plain(ns, 64), wait_ms),
    HINT = 'retry; if that session is paused, end it with pg_terminate_backend';
END $$;

-- With jobs, a job's values do not count. fence.started does, or a job with an interval would run
-- early.
CREATE OR REPLACE FUNCTION fence_internal.has_values(r fence_internal.record, jobs boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM fence_internal.value AS v
    WHERE (v.namespace, v.key) = (r.namespace, r.key) AND v.epoch > r.buried AND v.value IS NOT NULL
      AND NOT (jobs AND v.name IN (
        'fence.tick', 'fence.attempted', 'fence.finished', 'fence.skipped', 'fence.step'))
      AND v.epoch = (SELECT max(latest.epoch) FROM fence_internal.value AS latest
        WHERE (latest.namespace, latest.key, latest.name) = (v.namespace, v.key, v.name)));
END $$;

-- How long ago the lease of the record's owner ended. Negative while it runs, and NULL without one.
CREATE OR REPLACE FUNCTION fence_internal.ms_since_lease(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
BEGIN
  RETURN (SELECT fence_internal.ms_since(fence_internal.lease_began(l, term_began_us)) - l.length_ms
    FROM fence_internal.lease AS l
    WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0
      AND r.writer IS NOT NULL);
END $$;

-- The epoch of the key whose handover is h if a sweep may remove it, or NULL. These are the rules
-- of core/lease/sweep.cc. Each is read only if those before it hold.
CREATE OR REPLACE FUNCTION fence_internal.sweepable_epoch(h fence_internal.handover, age_ms bigint,
  jobs boolean)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(h.namespace, h.key, NULL, NULL);
  r fence_internal.record;
BEGIN
  IF fence_internal.ms_between(h.at, clock_timestamp()) < age_ms THEN
    RETURN NULL;
  END IF;
  r := fence_internal.read_record(me);
  RETURN CASE
    WHEN r.epoch IS DISTINCT FROM h.epoch THEN NULL
    -- After a failover, epochs come from the clock. Above such a floor they would repeat.
    WHEN r.epoch > extract(epoch FROM clock_timestamp()) * 1000000 THEN NULL
    WHEN fence_internal.ms_between(r.deleted_at, clock_timestamp()) < age_ms THEN NULL
    WHEN fence_internal.log_end(r) >= 0 THEN NULL
    WHEN fence_internal.has_values(r, jobs) THEN NULL
    WHEN fence_internal.ms_since_lease(r) < age_ms THEN NULL
    WHEN fence_internal.has_holders(r.holder) THEN NULL
    WHEN (fence_internal.own_assertion(me)).key IS NOT NULL THEN NULL
    ELSE r.epoch END;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_sweep(namespace text, older_than_ms bigint, after text,
  jobs boolean DEFAULT false)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant :=
    ROW(fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']), NULL, 0, NULL);
  h fence_internal.handover;
  examined integer := 0;
  removed integer := 0;
  locks boolean := false;
  highest bigint;
BEGIN
  PERFORM fence_internal.require(older_than_ms >= 0, ARRAY['ZF010',
    'out_of_range: older_than_ms must be an integer from 0 to 9223372036854775807',
    'pass the time for which a key must have been free, in milliseconds'], me.ns),
    CASE WHEN octet_length(after) > 0
      THEN fence_internal.checked(after, 1024, ARRAY['ZF010',
        'out_of_range: argument "after" %7$s',
        'pass "next" of the previous result, or NULL to start at the first key'], me.ns) END,
    fence_internal.require(jobs IS NOT NULL, ARRAY['ZF010', 'out_of_range: jobs is not a boolean',
      'pass true or false (1 or 0 on SQLite)'], me.ns);
  PERFORM fence_internal.admit(me, 'own');
  PERFORM fence_internal.check_isolation(me, 'sweep keys'), fence_internal.check_home(me.ns);
  FOR h IN
    SELECT * FROM fence_internal.handover AS one
    WHERE one.namespace = me.ns AND one.key > coalesce(after, '') COLLATE "C"
    ORDER BY one.key LIMIT 250
  LOOP
    examined := examined + 1;
    me.key := h.key;
    -- Before the lock too, so that it never delays the owner of a key that stays.
    me.epoch := fence_internal.sweepable_epoch(h, older_than_ms, jobs);
    CONTINUE WHEN me.epoch IS NULL;
    locks := locks OR fence_internal.forbid_prepare();
    CONTINUE WHEN NOT fence_internal.lock_for_removal(me);
    SELECT * INTO h FROM fence_internal.handover AS one
    WHERE (one.namespace, one.key) = (me.ns, me.key);
    CONTINUE WHEN fence_internal.sweepable_epoch(h, older_than_ms, jobs) IS NULL;
    -- A revocation locks records without their keys.
    DELETE FROM fence_internal.record
    WHERE ctid = (
        SELECT r.ctid FROM fence_internal.record AS r
        WHERE (r.namespace, r.key) = (me.ns, me.key) FOR UPDATE SKIP LOCKED);
    CONTINUE WHEN NOT FOUND;
    PERFORM fence_internal.forget_key(me), fence_internal.leave_line(me, NULL);
    highest := greatest(highest, me.epoch);
    removed := removed + 1;
  END LOOP;
  IF removed > 0 THEN
    PERFORM fence_internal.raise_floor(me.ns, highest, fence_internal.lock_wait_ms());
  END IF;
  RETURN jsonb_build_object('removed', removed,
    'next', CASE examined WHEN 250 THEN me.key END);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
-- For the installer, and for the roles to which it grants EXECUTE.

CREATE OR REPLACE FUNCTION fence.fence_version() RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql
  AS $$
SELECT '0.11.0'$$;
COMMENT ON FUNCTION fence.fence_version() IS 'Returns the version of the installed script.';

CREATE OR REPLACE FUNCTION fence.fence_capabilities()
RETURNS jsonb STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  away pg_catalog.text[] := fence_internal.judge_home();
BEGIN
  RETURN jsonb_build_object('engine', 'postgresql',
    'engine_version', current_setting('server_version'), 'edition', 'sql',
    'fence_version', fence.fence_version(), 'format', '2', 'policy', 'local',
    'fencing', away IS NULL, 'reason', substring(away[2] FROM ': (.*)'), 'journal_mode', NULL,
    'grant_flushes', NULL, 'authorizer', NULL, 'defensive', NULL,
    'lacks',
      '{shards, delegations, modes, publish, reset, quorum, verify, refusal_log, ddl_guard, citus,'
      ' rollback_only}'::text[]
        || CASE WHEN fence_internal.system_identifier() = 0 THEN '{cluster_detection}'::text[] END
        || CASE WHEN pg_sequence_last_value('fence_internal.timeline') = 0
          THEN '{failover_detection}'::text[] END);
END $$;

-- Completes a schema-only copy.
CREATE OR REPLACE FUNCTION fence.fence_install() RETURNS integer SECURITY DEFINER LANGUAGE plpgsql
  AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();
  INSERT INTO fence_internal.protected
  SELECT d.relation, d.namespace, d.key_columns, d.key, d.subscriber,
    fence_internal.name_to_store(d.relation), d.columns, d.inserts, d.mode
  FROM fence_internal.declared AS d
  WHERE d.relation NOT IN (SELECT p.relation FROM fence_internal.protected AS p)
  ON CONFLICT DO NOTHING;
  PERFORM fence_internal.forget_replaced();
  INSERT INTO fence_internal.lineage SELECT 1, fence_internal.current_home()
    WHERE NOT EXISTS (TABLE fence_internal.lineage) ON CONFLICT DO NOTHING;
  IF pg_sequence_last_value('fence_internal.timeline') IS NULL THEN
    PERFORM setval('fence_internal.timeline', fence_internal.current_timeline());
  END IF;
  RETURN fence.fence_capabilities()->>'format';
END $$;

CREATE OR REPLACE FUNCTION fence.fence_test_reset() RETURNS void SECURITY DEFINER LANGUAGE plpgsql
  AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();
  -- The rule of is_named_for_tests in core/protect/settings.cc.
  IF current_database() COLLATE "C" !~* E'(^|[^a-z\\u0080-\\U0010ffff])test' THEN
    PERFORM fence_internal.refuse(ARRAY['ZF012',
      'configuration: cannot reset database "%7$s" because it is not named for tests',
      'use a database with a word in its name that begins with test, such as test_app'],
      facts => jsonb_build_object('f', current_database()));
  END IF;
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  PERFORM fence_internal.check_isolation(ROW(NULL, NULL, NULL, NULL), 'reset a database'),
    fence_internal.require(
      NOT EXISTS (SELECT FROM fence_internal.assertion AS a WHERE a.xact = pg_current_xact_id()),
      ARRAY['ZF012',
        'configuration: cannot reset the database in a transaction that has used a key',
        'call fence_test_reset first, or in a transaction of its own']);
  -- Waits for the open transactions that have written state. TRUNCATE would create and flush dozens
  -- of files for each test, and block readers.
  LOCK fence_internal.lineage, fence_internal.record, fence_internal.entry, fence_internal.value,
    fence_internal.lease, fence_internal.handover, fence_internal.campaign IN EXCLUSIVE MODE;
  -- The module safeupdate wants a WHERE.
  EXECUTE (SELECT string_agg(format('DELETE FROM fence_internal.%s WHERE true', name), ';')
    FROM unnest('{lineage, record, entry, value, lease, handover, campaign, history, released,'
      ' namespace}'::text[]) AS name);
  PERFORM fence.fence_install(),
    fence_internal.check_home(NULL),
    setval('fence_internal.term_began', 0),
    setval('fence_internal.wait_began', 0),
    CASE WHEN NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
      THEN fence_internal.set_privileges() END;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_config(name text, value bigint DEFAULT NULL)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  rule fence_internal.setting_value;
BEGIN
  SELECT * INTO rule FROM fence_internal.setting_value AS s WHERE s.name = fence_config.name;
  PERFORM fence_internal.require(FOUND, ARRAY['ZF010', 'out_of_range: unrecognized setting',
    'use a setting listed in docs/reference/settings.md']);
  IF value NOT BETWEEN rule.lowest AND rule.highest THEN
    PERFORM fence_internal.refuse(ARRAY['ZF010', 'out_of_range: setting %7$s',
      'pass a value in that range'],
      facts => jsonb_build_object('f',
        format('%s must be an integer from %s to %s', name, rule.lowest, rule.highest)));
  ELSIF value IS NOT NULL THEN
    PERFORM fence_internal.check_unrestricted();
    INSERT INTO fence_internal.setting VALUES (name, value)
    ON CONFLICT ON CONSTRAINT setting_pkey DO UPDATE SET value = excluded.value;
  END IF;
  RETURN coalesce(value, rule.value);
END $$;
COMMENT ON FUNCTION fence.fence_config(text, bigint) IS
'Returns history_rows, or evict_after, commit_wait or failover_wait in milliseconds,'
' after storing value if it is given. Raises ZF010 for another name or a value out of range.';

CREATE OR REPLACE FUNCTION fence.fence_purge(namespace text, older_than_ms bigint)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ns pg_catalog.text COLLATE pg_catalog."C" :=
    fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']);
  latest pg_catalog.timestamptz := clock_timestamp()
    - least(greatest(older_than_ms, 0), 1e14) * interval '1 ms';
  me fence_internal.claimant;
  highest bigint;
  purged bigint := 0;
BEGIN
  PERFORM fence_internal.require(older_than_ms >= 0, ARRAY['ZF010',
    'out_of_range: older_than_ms must be an integer from 0 to 9223372036854775807',
    'pass the minimum time since deletion in milliseconds, or 0 to purge all deleted keys'], ns),
    fence_internal.check_unrestricted(),
    fence_internal.check_home(ns);
  DELETE FROM fence_internal.campaign
  WHERE ctid = ANY (ARRAY(
      SELECT c.ctid FROM fence_internal.campaign AS c
      WHERE c.namespace = ns AND NOT fence_internal.place_counts(c.seen, NULL)
      FOR UPDATE SKIP LOCKED));
  -- Nothing changes a deleted or released key but a claim, which raises its epoch.
  FOR me IN
    SELECT r.namespace, r.key, r.epoch, r.writer FROM fence_internal.record AS r
    WHERE r.namespace = ns AND r.deleted_at <= latest
    UNION ALL
    SELECT l.namespace, l.key, l.epoch, l.writer FROM fence_internal.handover AS h
    JOIN fence_internal.log AS l USING (namespace, key, epoch)
    WHERE h.namespace = ns AND h.released AND h.at <= latest AND l.last = -1
      AND NOT EXISTS (
        SELECT FROM fence_internal.value AS v
        WHERE (v.namespace, v.key) = (l.namespace, l.key) AND v.epoch > l.buried)
    LIMIT 1000
  LOOP
    CONTINUE WHEN NOT fence_internal.lock_for_removal(me);
    DELETE FROM fence_internal.record AS r
    WHERE (r.namespace, r.key, r.epoch) = (me.ns, me.key, me.epoch);
    CONTINUE WHEN NOT FOUND;
    PERFORM fence_internal.forget_key(me);
    highest := greatest(highest, me.epoch);
    purged := purged + 1;
  END LOOP;
  IF purged > 0 THEN
    PERFORM fence_internal.raise_floor(ns, highest, fence_internal.lock_wait_ms()),
      fence_internal.forbid_prepare();
  END IF;
  RETURN purged;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- For fence_grant_writer and its relatives. The lock makes them take turns.
CREATE OR REPLACE FUNCTION fence_internal.begin_access(role name, namespace text)
RETURNS regrole LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(role IS NOT NULL, ARRAY['ZF010', 'out_of_range: role is NULL',
    'pass the name of a role']), CASE WHEN namespace IS NOT NULL
    THEN fence_internal.checked(namespace, 255, ARRAY['ZF010', 'out_of_range: namespace %7$s',
      'pass UTF-8 text of 1 to 255 bytes without NUL']) END,
    fence_internal.check_unrestricted();
  LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  PERFORM fence_internal.flush_at_commit();
  RETURN quote_ident(role)::regrole;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
-- What only the extension has exists here too, so that a program gets ZF012 and not "does not
-- exist".

DO $$
DECLARE
  one pg_catalog.record;
BEGIN
  FOR one IN
    SELECT *
    FROM (VALUES
      ('shard_assignments',
        'space text, shard integer, epoch bigint, executor text, writer text, address text,'
        ' remaining_ms bigint, ownerless_ms bigint, revoke_ms bigint, next text'),
      ('executors',
        'space text, executor text, writer text, address text, remaining_ms bigint, shards bigint,'
        ' revoking bigint, replacements bigint'),
      ('delegations',
        'scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean,'
        ' recovery boolean'),
      ('delegation_waiters',
        'scope text, key text, pid integer, role name, application_name text, waited_ms bigint'),
      ('fence_stat', 'code text, name text, count bigint'),
      ('fence_refusals',
        'at timestamptz, pid integer, role name, application_name text, code text, namespace text,'
        ' key text, asserted_epoch bigint, asserted_writer text, stored_epoch bigint,'
        ' stored_writer text')) AS v(name, columns)
    WHERE to_regclass('fence.' || name) IS NULL
  LOOP
    EXECUTE format('CREATE VIEW fence.%I AS SELECT * FROM'
        ' jsonb_to_record(fence_internal.lacks(%1$L)::text::jsonb) AS nothing(%s)',
      one.name, one.columns);
  END LOOP;
END $$;
-- A row applies to every function and view of its name. Without one, a function is for
-- administrators.
--
--   access      which grant includes it: 'read' (readers and writers) or 'write' (writers)
--   overloaded  it also takes integers and UUIDs as its key, writer, executor and shard
--               (overloads.sql)
--   routed      Citus runs it on the node of its key (distribution.sql)
CREATE OR REPLACE FUNCTION fence_internal.traits()
RETURNS TABLE(name name, access text, overloaded boolean, routed boolean)
IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  VALUES
    -- Leases
    ('fence_acquire',              'write', true,  true),
    ('try_fence_acquire',          'write', true,  true),
    ('fence_lock',                 'write', true,  true),
    ('try_fence_lock',             'write', true,  true),
    ('fence_renew',                'write', true,  true),
    ('fence_release',              'write', true,  true),
    ('fence_campaign',             'write', true,  true),
    ('fence_resign',               'write', true,  true),
    ('fence_depose',               'write', true,  true),
    ('fence_renew_many',           'write', false, false),
    ('fence_leases',               'read',  false, false),
    ('fence_candidates',           'read',  false, false),
    ('fence_history',              'read',  false, false),
    -- Scheduled jobs
    ('fence_once',                 'write', true,  true),
    ('fence_finish',               'write', true,  true),
    ('fence_step',                 'write', true,  false),
    -- Logs and values
    ('oplog_metadata_upsert',      'write', true,  true),
    ('try_oplog_metadata_upsert',  'write', true,  true),
    ('oplog_metadata_upsert_many', 'write', true,  false),
    ('fenced_append',              'write', true,  true),
    ('fenced_append_text',         'write', true,  true),
    ('fenced_append_many',         'write', true,  true),
    ('fenced_append_new',          'write', true,  true),
    ('fenced_drop_prefix',         'write', true,  true),
    ('fenced_delete',              'write', true,  true),
    ('fenced_put',                 'write', true,  true),
    ('fenced_put_text',            'write', true,  true),
    ('fenced_remove',              'write', true,  true),
    ('fenced_publish',             'write', false, true),
    ('fence_drain',                'write', true,  true),
    ('fence_evict',                'write', true,  true),
    ('fence_check',                'read',  true,  true),
    ('oplog_read',                 'read',  true,  true),
    ('oplog_trimmed',              'read',  true,  true),
    ('oplog_keys',                 'read',  false, false),
    ('oplog_metadata',             'read',  false, false),
    ('oplog_entries',              'read',  false, false),
    ('oplog_status',               'read',  false, false),
    ('fenced_values',              'read',  false, false),
    ('fence_holders',              'read',  false, false),
    -- Protected tables. An assertion counts on the node where it is made.
    ('fence_assert',               'write', true,  false),
    ('fence_assert_many',          'write', true,  false),
    ('fence_assert_keys',          'write', true,  false),
    ('fence_assert_shard',         'write', true,  false),
    ('fence_key',                  'read',  false, false),
    ('fence_protected',            'read',  false, false),
    ('fence_protected_settings',   'read',  false, false),
    -- Shards
    ('executor_register',          'write', true,  false),
    ('executor_renew',             'write', true,  false),
    ('executor_deregister',        'write', true,  false),
    ('shard_release',              'write', true,  false),
    ('shard_rebalance',            'write', false, false),
    ('shard_depose',               'write', true,  false),
    ('shard_revision',             'write', false, false),
    ('shard_of',                   'read',  true,  false),
    ('fence_shard',                'read',  true,  false),
    ('shard_assignments',          'read',  false, false),
    ('executors',                  'read',  false, false),
    -- Record locks
    ('delegation_grant',           'write', true,  false),
    ('delegation_renew',           'write', true,  false),
    ('delegation_renew_all',       'write', true,  false),
    ('delegation_release',         'write', true,  false),
    ('delegation_release_all',     'write', true,  false),
    ('delegation_recall',          'write', true,  false),
    ('delegation_assert',          'write', true,  false),
    ('delegation_accept',          'write', true,  false),
    ('delegation_pending',         'write', true,  false),
    ('home_of',                    'read',  true,  false),
    ('membership_current',         'read',  false, false),
    ('delegations',                'read',  false, false),
    ('delegation_waiters',         'read',  false, false),
    -- Administration and diagnosis
    ('fence_reset',                NULL,    false, true),
    ('fence_fingerprint',          'read',  true,  false),
    ('fence_version',              'read',  false, false),
    ('fence_capabilities',         'read',  false, false),
    ('fence_namespaces',           'read',  false, false),
    ('fence_refusals',             'read',  false, false),
    ('fence_stat',                 'read',  false, false),
    -- Internal functions that views call, or that dumps grant
    ('may_read',                   'read',  false, false),
    ('assignments',                'read',  false, false),
    ('entries',                    'read',  false, false),
    ('extent',                     'read',  false, false),
    ('values',                     'read',  false, false),
    ('refusals',                   'read',  false, false),
    ('stat',                       'read',  false, false);
END;
COMMENT ON FUNCTION fence_internal.traits() IS
'Returns who may use each function and view, which have overloads, and which Citus routes';
-- The grants of readers and writers. Under Citus the rights are those of each node, and so are
-- the GRANTs that go with them. The SQL edition includes this file.

CREATE OR REPLACE FUNCTION fence_internal.privileges(may_write boolean)
RETURNS TABLE(privilege text, object text, acl aclitem[], owner oid) STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  WITH granted AS (
    SELECT * FROM fence_internal.traits() AS t
    WHERE t.access = 'read' OR t.access = 'write' AND may_write)
  SELECT 'USAGE', 'SCHEMA fence', n.nspacl, n.nspowner FROM pg_namespace AS n
  WHERE n.nspname = 'fence'
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure), p.proacl, p.proowner
  FROM granted AS g JOIN pg_proc AS p ON p.proname = g.name
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
  UNION ALL
  -- SELECT on fenced_append is for RETURNING; it shows nothing.
  SELECT w.privilege, format('TABLE %s', c.oid::regclass), c.relacl, c.relowner FROM granted AS g
  JOIN pg_class AS c ON c.relname = g.name, unnest('{SELECT, INSERT}'::text[]) AS w(privilege)
  WHERE c.relnamespace = 'fence'::regnamespace AND (w.privilege = 'SELECT' OR g.access = 'write')
$$;
COMMENT ON FUNCTION fence_internal.privileges(boolean) IS
'Returns the privileges that a reader or a writer is granted';

CREATE OR REPLACE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  grantee pg_catalog.regrole := fence_internal.begin_access(role, namespace);
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.may_write = grant_access.may_write
      AND (a.namespace = grant_access.namespace
        OR a.namespace IS NULL AND grant_access.namespace IS NULL));
  -- Only what is missing: each GRANT leaves a dead catalog row, which the next one has to pass.
  EXECUTE coalesce((
      SELECT string_agg(format('GRANT %s ON %s TO %I', o.privilege, o.object, role), ';')
      FROM fence_internal.privileges(may_write) AS o
      WHERE (o.acl @> makeaclitem(grantee, o.owner, o.privilege, false)) IS NOT TRUE),
    '');
END
$$;
COMMENT ON FUNCTION fence_internal.grant_access(name, text, boolean) IS
'Implements fence_grant_writer and fence_grant_reader';

-- With its last right a role loses what the server gave it for Fence, so that it can be
-- dropped.
CREATE OR REPLACE FUNCTION fence_internal.revoke_access(role name, namespace text,
  may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  grantee pg_catalog.regrole := fence_internal.begin_access(role, namespace);
BEGIN
  DELETE FROM fence_internal.access AS a
  WHERE NOT EXISTS (SELECT FROM pg_roles AS r WHERE r.oid = a.role);
  DELETE FROM fence_internal.access AS a
  WHERE a.role = grantee AND a.may_write = revoke_access.may_write
    AND (revoke_access.namespace IS NULL OR a.namespace = revoke_access.namespace);
  IF NOT FOUND THEN
    RAISE NOTICE 'role % does not have this grant', fence_internal.escaped(role);
  END IF;
  IF EXISTS (SELECT FROM fence_internal.access AS a
      WHERE a.role = grantee AND a.may_write = revoke_access.may_write AND a.namespace IS NULL) THEN
    RAISE NOTICE 'role % still has a grant for all namespaces', fence_internal.escaped(role);
  END IF;
  -- The owner's rights come from no grant.
  PERFORM FROM fence_internal.access AS a WHERE a.role = grantee
  UNION ALL
  SELECT FROM pg_class AS c
  WHERE c.oid = 'fence_internal.access'::regclass AND c.relowner = grantee;
  IF NOT FOUND THEN
    EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM %I', role);
    EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA fence FROM %I', role);
    EXECUTE format('REVOKE ALL ON SCHEMA fence FROM %I', role);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.revoke_access(name, text, boolean) IS
'Implements fence_revoke_writer and fence_revoke_reader, and removes the grants of dropped roles';

CREATE OR REPLACE FUNCTION fence.fence_revoke_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_revoke_writer(name, text) IS
'Revokes a role''s write access to a namespace, or to all namespaces if NULL.'
' Open sessions lose it at their next statement. Call it before DROP ROLE.';

CREATE OR REPLACE FUNCTION fence.fence_revoke_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_revoke_reader(name) IS
'Revokes the read access that fence_grant_reader gave to a role.';

CREATE OR REPLACE FUNCTION fence.fence_grant_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_grant_writer(name, text) IS
'Lets a role read, claim and write the keys of a namespace (all namespaces if NULL),'
' and use its record locks and shard space. For superusers and the extension''s owner.';

CREATE OR REPLACE FUNCTION fence.fence_grant_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_grant_reader(name) IS
'Lets a role read all namespaces. For superusers and the extension''s owner.';

IF old_version < '{0,2,0}' THEN
CREATE OR REPLACE VIEW fence.fence_grants AS
SELECT pg_catalog.pg_get_userbyid(a.role) AS role, a.namespace, a.may_write
FROM fence_internal.access AS a;
END IF;
COMMENT ON VIEW fence.fence_grants IS
'Roles that may read or write each namespace (NULL means all).'
' Superusers and the extension''s owner always may, and only they can read this view.';
-- Replication tools such as pglogical need a primary key on every table. Before 0.6.0, the table
-- access and the SQL edition's warned had none. An upgrade adds them only if that disturbs no
-- session (migrations/portable/add-primary-keys.sql), so all other code must work without them.

CREATE OR REPLACE FUNCTION fence_internal.keyless_tables() RETURNS SETOF regclass STABLE LANGUAGE
  sql
SET search_path = pg_catalog, pg_temp AS $$
  SELECT c.oid::regclass FROM pg_class AS c
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relname IN ('access', 'warned')
    AND NOT EXISTS (SELECT FROM pg_index AS i WHERE i.indrelid = c.oid AND i.indisprimary)
  ORDER BY c.relname
$$;
COMMENT ON FUNCTION fence_internal.keyless_tables() IS
'Returns the tables to which add_primary_keys would add a primary key';

-- Calls queue behind the wait for a lock. The timeout is below the default deadlock_timeout, so
-- that in a deadlock this call fails, and not the writer.
CREATE OR REPLACE FUNCTION fence_internal.add_primary_keys(wait boolean DEFAULT true)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '400ms' AS $$
DECLARE
  one pg_catalog.regclass;
  -- The SQL edition's trigger would take the DELETE below for a revocation.
  switch_trigger pg_catalog.text := (
    SELECT 'ALTER TABLE fence_internal.access %s TRIGGER forget_grantee' FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname) = ('fence_internal.access'::regclass, 'forget_grantee'));
BEGIN
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    EXECUTE format('LOCK %s IN ACCESS EXCLUSIVE MODE %s', one,
      CASE WHEN NOT wait THEN 'NOWAIT' END);
  END LOOP;
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    IF one = 'fence_internal.access'::regclass THEN
      -- ADD COLUMN with this default would rewrite the table, which older snapshots then see
      -- empty. The rows are inserted again, not updated, so that a subscriber gets the same ids.
      EXECUTE concat_ws(';', format(switch_trigger, 'DISABLE'),
        'ALTER TABLE fence_internal.access ADD COLUMN id uuid',
        'ALTER TABLE fence_internal.access ALTER COLUMN id SET DEFAULT gen_random_uuid()',
        'WITH gone AS (DELETE FROM fence_internal.access WHERE true RETURNING *)'
        ' INSERT INTO fence_internal.access SELECT role, namespace, may_write FROM gone',
        'ALTER TABLE fence_internal.access ADD PRIMARY KEY (id)',
        format(switch_trigger, 'ENABLE ALWAYS'));
    ELSE
      EXECUTE format('DELETE FROM %s AS w USING %1$s AS same'
          ' WHERE (w.relation, w.at) = (same.relation, same.at) AND w.ctid > same.ctid;'
          ' ALTER TABLE %1$s ADD PRIMARY KEY (relation, at)',
        one);
    END IF;
    EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', one);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.add_primary_keys(boolean) IS
'Adds the primary keys that an upgrade has left out. Raises 55P03 if a table stays in use';
-- What Fence grants to PUBLIC, because views, triggers and fence_protect use it as their caller.
-- fence_doctor reports anything more or less. The build makes these lists from the marks.
CREATE OR REPLACE FUNCTION fence_internal.public_privileges()
RETURNS TABLE(privilege text, object text) STABLE LANGUAGE sql AS $$
  VALUES ('USAGE', 'SCHEMA fence_internal')
  UNION ALL
  SELECT 'SELECT', format('TABLE %s', name::regclass) FROM unnest(ARRAY[
    'fence_internal.readable_place',
    'fence_internal.hold'
    ]) AS name
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure) FROM unnest(ARRAY[
    'fence_internal.escaped(text)',
    'fence_internal.acquire(fence_internal.invoker, text, text, bigint, bigint, timestamptz,'
      ' bigint)',
    'fence_internal.try_acquire(fence_internal.invoker, text, text, bigint, bigint, timestamptz,'
      ' bigint)',
    'fence_internal.try_acquire_as_caller(text, text, bigint, bigint, timestamptz)',
    'fence_internal.refuse_stranger(fence_internal.invoker)',
    'fence_internal.run_campaign(fence_internal.invoker, text, text, text, bigint, text, boolean)',
    'fence_internal.depose(fence_internal.invoker, text, text, bigint, timestamptz, bigint)',
    'fence_internal.keys_listed()',
    'fence_internal.may_list()',
    'fence_internal.list_keys(text)',
    'fence_internal.asserted_keys(regclass, text)',
    'fence_internal.list_exemptions(regclass, boolean)',
    'fence_internal.needs_exemptions()',
    'fence_internal.exemptions(regclass, boolean)',
    'fence_internal.is_current(jsonb)',
    'fence_internal.is_exempt(jsonb, text)',
    'fence_internal.to_blank(jsonb)',
    'fence_internal.check_insert(jsonb, regclass, text, text)',
    'fence_internal.check_delete(jsonb, regclass, text, text)',
    'fence_internal.is_exempt_update(jsonb, anyelement, anyelement)',
    'fence_internal.key_expression(regclass, text, text[], text)',
    'fence_internal.conditions(regclass, text, text[], text)',
    'fence_internal.is_superseded(fence_internal.invoker, text, text, bigint)',
    'fence_internal.end_holders(fence_internal.claimant, bigint, bigint)',
    'fence_internal.warn_of(fence_internal.claimant, integer[], bigint)',
    'fence_internal.finish_takeover(text, text, bigint)',
    'fence_internal.evict_as_caller(fence_internal.eviction[])',
    'fence_internal.ms_between(timestamptz, timestamptz)',
    'fence_internal.end_of(text, boolean, timestamptz, fence_internal.lease, timestamptz,'
      ' timestamptz)',
    'fence_internal.once(fence_internal.invoker, text, text, text, bigint, bigint, bigint, text,'
      ' bigint, boolean)',
    'fence_internal.joined(text[])',
    'fence.fence_key(text[])',
    'fence_internal.not_in_future(timestamptz, bigint)',
    'fence_internal.lease_began(fence_internal.lease, bigint)',
    'fence_internal.ms_left(fence_internal.lease, bigint)',
    'fence_internal.renew(fence_internal.invoker, text, text, bigint, text, bigint)',
    'fence_internal.finish_renewal(fence_internal.outcome, text, text, bigint, text, bigint)',
    'fence_internal.place_counts(timestamptz, bigint)',
    'fence_internal.places()',
    'fence_internal.site_of_primary()',
    'fence_internal.key_lock(text, text)',
    'fence_internal.renewing_lock()',
    'fence_internal.deadline_lock(bigint)',
    'fence_internal.is_claimed(bigint)',
    'fence_internal.holder_lock(text, text, bigint)',
    'fence_internal.queue(text, text)',
    'fence_internal.honoured()',
    'fence_internal.honoured_claimants(fence_internal.claimant)',
    'fence_internal.waits_for_us(integer[])',
    'fence_internal.check_statement_timeout(timestamptz)',
    'fence_internal.evict_others(fence_internal.invoker, text, text, bigint, text)',
    'fence_internal.require_relation(regclass)',
    'fence_internal.check_row(regclass, text, text[], boolean)',
    'fence_internal.refuse_write()',
    'fence_internal.own_protection(regclass)',
    'fence_internal.update_list(fence_internal.invoker, regclass)',
    'fence_internal.register(regclass)',
    'fence_internal.declare_settings(regclass, text, text[], text)',
    'fence_internal.column_names(regclass, jsonb, text, integer, integer, text[], text)',
    'fence_internal.tree(regclass)',
    'fence_internal.drop_triggers(regclass)',
    'fence_internal.add_trigger(regclass, text, text, text, text, text)',
    'fence_internal.guard_truncate(regclass, text, text, text)',
    'fence_internal.protect_partitions(regclass)',
    'fence_internal.table_fault(regclass)',
    'fence_internal.read_log(fence_internal.invoker, text, text, bigint, bigint, bigint)',
    'fence_internal.read_keys(fence_internal.invoker, text, text, text, bigint)',
    'fence_internal.read_trimmed(fence_internal.invoker, text, text)',
    'fence_internal.plain(text, integer)',
    'fence_internal.refuse(text[], text, text, jsonb)',
    'fence_internal.require(boolean, text[], text, text, bigint)',
    'fence_internal.name_fault(text, integer)',
    'fence_internal.checked(text, integer, text[], text, text)',
    'fence_internal.fits(jsonb, integer)',
    'fence_internal.check_list(jsonb, text, integer, text[], text[], text)',
    'fence_internal.elements(jsonb)',
    'fence_internal.string_fault(jsonb, integer)',
    'fence_internal.fingerprint(bytea)',
    'fence_internal.lacks(text)',
    'fence_internal.renew_many(fence_internal.invoker, jsonb, bigint)',
    'fence.fence_shard(text, integer)',
    'fence_internal.may_replicate(regclass)',
    'fence_internal.run_in_tries(regclass, text)',
    'fence_internal.lock_for_protect(regclass)',
    'fence_internal.pending_trim(text, text)',
    'fence_internal.ms_since(timestamptz)',
    'fence_internal.sessions()',
    'fence_internal.is_stalled(fence_internal.claimant, integer, timestamptz, bigint)',
    'fence_internal.is_unchanged(integer, timestamptz)',
    'fence_internal.terminate_idle(fence_internal.claimant, integer[], timestamptz, bigint)',
    'fence_internal.current_period(float8)',
    'fence_internal.show_period(text, text, bigint)',
    'fence_internal.lock_for_transaction(fence_internal.invoker, text, text, bigint, bigint,'
      ' timestamptz, bigint)',
    'fence_internal.try_for_transaction(fence_internal.invoker, text, text, bigint, timestamptz,'
      ' bigint)',
    'fence_internal.try_as_caller(text, text, bigint, timestamptz)',
    'fence_internal.passes(regclass, text, boolean, boolean)',
    'fence_internal.owned_columns(regclass)',
    'fence_internal.check_update(regclass, text, text[], text[], record, record)',
    'fence_internal.require_protection(regclass)',
    'fence_internal.update_mode(fence_internal.invoker, regclass, text)',
    'fence_internal.store_mode(regclass, text)'
    ]) AS signature
  JOIN pg_proc AS marked ON marked.oid = signature::regprocedure
  JOIN pg_proc AS p ON (p.proname, p.pronamespace) = (marked.proname, marked.pronamespace)
  -- In schema fence, the other functions of that name are its generated overloads.
  WHERE p.oid = marked.oid OR p.pronamespace = 'fence'::regnamespace
$$;

CREATE OR REPLACE FUNCTION fence_internal.grant_to_public() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE (SELECT string_agg(format('GRANT %s ON %s TO PUBLIC', p.privilege, p.object), ';')
    FROM fence_internal.public_privileges() AS p);
END $$;

-- The repair after a restore without privileges.
CREATE OR REPLACE FUNCTION fence_internal.set_privileges() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC;
  REVOKE ALL ON DOMAIN fence_internal.invoker FROM PUBLIC;
  PERFORM fence_internal.grant_to_public();
  PERFORM fence_internal.grant_access(r.rolname, a.namespace, a.may_write)
  FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role;
END $$;
-- A function with a SET clause is never inlined, and pays for the setting in each call. So those
-- that need no search_path have none, unless a linter demands it. The build makes the list from the
-- marks.
CREATE OR REPLACE FUNCTION fence.fence_pin_search_path(pinned boolean DEFAULT true)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  marked pg_catalog.regprocedure[] := ARRAY[
    'fence_internal.is_restricted()',
    'fence_internal.clear_key(fence_internal.request, fence_internal.turn)',
    'fence_internal.check_same_hands(fence_internal.request, fence_internal.record,'
      ' fence_internal.record)',
    'fence_internal.serve_request(fence_internal.request, fence_internal.record, bigint, bigint)',
    'fence_internal.check_acquire(fence_internal.claimant, bigint, bigint)',
    'fence.fence_acquire(text, text, bigint, bigint)',
    'fence_internal.check_unrestricted()',
    'fence_internal.grantee(text, boolean)',
    'fence_internal.admit(fence_internal.claimant, text)',
    'fence_internal.is_reader(name, text)',
    'fence_internal.admit_reader(name, text)',
    'fence_internal.elect(fence_internal.claimant, fence_internal.record, text, bigint, text,'
      ' bigint)',
    'fence.fence_campaign(text, text, text, bigint, text)',
    'fence.fence_depose(text, text, bigint)',
    'fence_internal.replace_assertion(fence_internal.claimant)',
    'fence_internal.log_range(fence_internal.claimant)',
    'fence_internal.last_idx(fence_internal.claimant)',
    'fence_internal.log_end(fence_internal.record)',
    'fence_internal.show_claim()',
    'fence_internal.take_key(fence_internal.claimant, fence_internal.record, text)',
    'fence_internal.is_takeover(fence_internal.claimant, fence_internal.record)',
    'fence_internal.is_commit()',
    'fence_internal.is_prepare()',
    'fence_internal.forbid_prepare()',
    'fence_internal.confirm(fence_internal.claimant, boolean)',
    'fence_internal.asserted_keys(regclass, text)',
    'fence_internal.unlisted_columns(oid, text[])',
    'fence_internal.exemptions(regclass, boolean)',
    'fence_internal.check_insert(jsonb, regclass, text, text)',
    'fence_internal.check_delete(jsonb, regclass, text, text)',
    'fence_internal.is_exempt_update(jsonb, anyelement, anyelement)',
    'fence_internal.history_rows()',
    'fence_internal.add_history(fence_internal.history)',
    'fence_internal.record_end(fence_internal.record, text, bigint, bigint, text, bigint)',
    'fence_internal.record_takeover(fence_internal.claimant, fence_internal.record, text, bigint)',
    'fence_internal.keep_release(fence_internal.claimant)',
    'fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint)',
    'fence_internal.missed_ms(fence_internal.record)',
    'fence_internal.lease_left_ms(fence_internal.record)',
    'fence_internal.extend_lease(fence_internal.claimant, bigint)',
    'fence_internal.end_ownership(text, text)',
    'fence_internal.end_brief_hold(fence_internal.assertion)',
    'fence.fence_renew(text, text, bigint, text, bigint)',
    'fence_internal.free_ms(fence_internal.record)',
    'fence_internal.places_ahead(fence_internal.claimant, timestamptz, bigint)',
    'fence_internal.judge_home()',
    'fence_internal.check_home(text)',
    'fence_internal.keep_lock(bigint)',
    'fence_internal.next_holder_lock(fence_internal.claimant, bigint)',
    'fence_internal.lock_key(fence_internal.claimant, text, timestamptz, bigint)',
    'fence_internal.is_run(bigint[], bytea[])',
    'fence_internal.append_run(fence_internal.claimant, bigint[], bytea[])',
    'fence_internal.read_record(fence_internal.claimant)',
    'fence_internal.check_owner(fence_internal.claimant, boolean)',
    'fence_internal.check_write(fence_internal.claimant, bigint[], bytea[])',
    'fence_internal.admit_owner(text, text, bigint, text)',
    'fence_internal.add_assertion(fence_internal.record, boolean, bigint, boolean)',
    'fence_internal.assert_at_once(text, text, bigint, text, boolean)',
    'fence_internal.own(fence_internal.claimant, bigint[], bytea[], boolean)',
    'fence.fence_evict(text, text, bigint, text)',
    'fence_internal.caller_owns(regclass)',
    'fence_internal.missed_new_file(regclass[])',
    'fence_internal.require(boolean, text[], text, text, bigint)',
    'fence_internal.checked(text, integer, text[], text, text)',
    'fence_internal.writer_hash(text)',
    'fence_internal.identify(text, text, bigint, text)',
    'fence_internal.begin_renewing()',
    'fence_internal.renew_one(fence_internal.claimant, bigint, text[])',
    'fence_internal.begin_on_earlier_owners(jsonb)',
    'fence.fence_renew_many(jsonb, bigint)',
    'fence_internal.mirrored_subscription()',
    'fence_internal.owners_label(fence_internal.record)',
    'fence_internal.own_assertion(fence_internal.claimant)',
    'fence_internal.lock_if_free(fence_internal.claimant, timestamptz, bigint)',
    'fence_internal.next_epoch(fence_internal.claimant, fence_internal.record)',
    'fence_internal.take_over(fence_internal.claimant, fence_internal.record, text, bigint, text,'
      ' bigint)',
    'fence_internal.lock_if_idle(fence_internal.record)',
    'fence_internal.find_place(fence_internal.claimant, bigint)',
    'fence_internal.has_recent_period(bigint)',
    'fence_internal.check_lock(fence_internal.claimant, fence_internal.record, bigint, bigint)',
    'fence.fence_lock(text, text, bigint, bigint)',
    'fence_internal.latest_protection(regclass)',
    'fence_internal.is_overridden(regclass)',
    'fence_internal.read_standing(fence_internal.request, fence_internal.record, bigint)',
    'fence_internal.lock_in_turn(fence_internal.request, fence_internal.record, bigint)'
  ];
  changed pg_catalog.regprocedure[];
  one pg_catalog.regprocedure;
  stale pg_catalog.text;
BEGIN
  PERFORM fence_internal.require(pinned IS NOT NULL,
    ARRAY['ZF010', 'out_of_range: pinned is NULL', 'pass true or false']);
  -- Upgrades and grants take this lock too, and would fail on a row of pg_proc that we change.
  LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  changed := ARRAY(SELECT p.oid FROM pg_proc AS p
    -- Users may have functions of their own in schema fence.
    WHERE (p.pronamespace = 'fence_internal'::regnamespace
        OR p.pronamespace = 'fence'::regnamespace
          AND p.proname IN (SELECT t.name FROM fence_internal.traits() AS t))
      AND (p.prosqlbody IS NOT NULL OR p.oid = ANY (marked))
      -- A pinned try would not be inlined, and so lose its caller's snapshot.
      AND p.proname NOT IN ('try_fence_acquire', 'try_fence_lock')
      AND pinned <> EXISTS (SELECT FROM unnest(p.proconfig) AS c WHERE c LIKE 'search_path=%'));
  FOREACH one IN ARRAY changed LOOP
    EXECUTE format('ALTER FUNCTION %s %s', one,
      CASE WHEN pinned THEN 'SET search_path = pg_catalog, pg_temp' ELSE 'RESET search_path' END);
  END LOOP;
  -- A session keeps the expression of an index or a partition key with its functions inlined, and
  -- only the table's owner could make it read that again.
  SELECT string_agg(DISTINCT d.objid::regclass::text, ', ') INTO stale FROM pg_depend AS d
  WHERE (d.classid, d.refclassid) = ('pg_class'::regclass, 'pg_proc'::regclass)
    AND d.refobjid = ANY (changed);
  IF stale IS NOT NULL THEN
    RAISE WARNING 'open sessions no longer match queries to the expressions of %',
      fence_internal.escaped(stale)
      USING HINT = 'reconnect them, or their queries are slower and ON CONFLICT can raise 42P10';
  END IF;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
COMMENT ON FUNCTION fence.fence_pin_search_path(boolean) IS
'Sets a search_path on every function of Fence except try_fence_acquire and try_fence_lock, for'
' linters, or with false undoes that. Results stay the same, but calls are slower.'
' For the installer. Raises ZF010 for NULL.';
-- fence_doctor, and the checks that differ from the extension's. A finder returns kind, object,
-- detail and repair.

-- The SQL edition includes the files of this folder too. ../../../doctor-checks.md lists who makes
-- which check.

IF old_version < '{0,6,0}' THEN
-- What fence_doctor can say in both editions. A finding whose kind is not in the edition's view
-- `weakness` is not reported. error: the protection does not hold; warning: a role could undo it,
-- or a likely failure would be costly; info: it may be intended. %s is the finding's detail.
CREATE OR REPLACE VIEW fence_internal.shared_weakness(kind, severity, problem) AS
VALUES ('own_trigger_missing', 'error', 'is missing, so some writes are not checked%s'),
  ('own_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('own_trigger_hollow', 'error', 'has been modified, so some writes are not checked%s'),
  ('own_trigger_foreign', 'error', 'was not created by Fence'),
  ('own_trigger_observer', 'info',
    'was not created by Fence and fires on Fence''s writes (keep it while pg_repack'
    ' or another tool needs it)'),
  ('own_index', 'error', 'is invalid and must be rebuilt with REINDEX'),
  ('own_rule', 'error', 'was not created by Fence'),
  ('own_unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('gone', 'error',
    'is registered as protected but no longer exists (if it was restored,'
    ' protect the new table too)'),
  ('renamed', 'warning',
    'was named %s when it was protected, so a new table with that name would be unprotected'),
  ('key_dropped', 'error',
    'no longer has its key column %s, so writes are refused or use another column of that'
    ' name (choose a key and protect the table again)'),
  ('column_missing', 'error',
    'has lost the owner''s column %s, so every UPDATE needs an assertion (the repair lists'
    ' all columns; better, correct the list)'),
  ('trigger_missing', 'error',
    'is missing, so writes are not checked (review the rows written since)'),
  ('trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('trigger_hollow', 'error',
    'has been modified, so some writes are not checked (review the rows written since)'),
  ('trigger_differs', 'error',
    'has triggers that disagree with its registration, so a change of its protection is'
    ' incomplete: %s'),
  ('triggers_unseen', 'error',
    'has pg_class.relhastriggers set to false, so its triggers do not fire'),
  ('unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('child', 'error',
    'inherits from protected table %s, so its unprotected rows appear in that table'),
  ('parent', 'warning',
    'inherits from %s, through which its rows can be read and its columns changed'),
  ('attached', 'warning',
    'is a partition of %s, which is not protected (protect the partitioned table after the'
    ' repair)'),
  ('foreign_partition', 'error',
    'is a partition of protected table %s, but writes on the foreign server are not checked'),
  ('rule', 'error', 'can redirect or discard writes to a protected table'),
  ('foreign_trigger', 'info',
    'is a user trigger on a protected table and can change or skip writes (changed rows'
    ' are still checked)'),
  ('detach_pending', 'warning', 'has an unfinished DETACH PARTITION CONCURRENTLY from %s'),
  ('detached', 'warning',
    'is no longer a partition of a protected table but still has the trigger that refuses'
    ' TRUNCATE'),
  ('unregistered', 'warning', 'has Fence triggers but is not registered as protected, so %s'),
  ('index_left_over', 'warning',
    'was left invalid by a concurrent rebuild, and writes may still maintain it'),
  ('other_owner', 'error', 'is owned by %s instead of Fence''s owner'),
  ('fsync', 'error',
    'is off, so an operating system crash or power failure can lose or corrupt claims and entries'),
  ('full_page_writes', 'error',
    'is off, so an operating system crash or power failure can corrupt claims and entries'),
  ('synchronous_commit', 'info',
    'is off, so a crash can lose acknowledged entries (but not claims)'),
  ('hot_standby_feedback', 'info',
    'is on, so long queries on a standby keep dead versions of frequently claimed'
    ' ownership records on the primary'),
  ('vacuum_defer_cleanup_age', 'info',
    'is set, so dead versions of frequently claimed ownership records are kept longer'),
  ('old_snapshot_threshold', 'info',
    'is set, which makes long reads fail and does not prevent bloat of ownership'
    ' records (restart the server after the repair)'),
  ('no_synchronous_standby', 'warning',
    'is empty although a standby is connected, so a failover can lose'
    ' acknowledged claims and entries (after the repair, commits wait for a standby)'),
  ('mode_warn', 'warning',
    'is in mode warn, so writes without an assertion are accepted (repair once warned_at in'
    ' fence_protected_settings stops moving)'),
  ('constant_key', 'info',
    'has one constant key for all rows, which equals the name of its column %s (the repair'
    ' takes each row''s key from that column)'),
  ('subscription', 'warning',
    'refuses replicated changes, so subscription %s stops at the first one (the repair'
    ' accepts them unchecked)'),
  ('keys_idle', 'info', 'has about %s keys that hold no data and were not taken for a week'),
  ('long_acquire', 'warning',
    'has waited in fence_acquire since %s, and VACUUM cannot remove rows that were deleted'
    ' after that'),
  ('writer_superuser', 'warning',
    'has write access to Fence and is a superuser, so it can bypass all privileges and triggers'),
  ('writer_becomes_superuser', 'warning',
    'has write access to Fence and is a member of superuser %s, so it can'
    ' bypass all privileges and triggers'),
  ('writer_leaves_database', 'warning',
    'has write access to Fence and is a member of %s, so it can change the server''s files'),
  ('writer_creates_roles', 'warning',
    'has write access to Fence and CREATEROLE, so it can make itself a member of'
    ' any non-superuser role'),
  ('writer_owns_fence', 'warning',
    'has write access to Fence and is Fence''s owner or a member of it, so it can disable Fence'),
  ('writer_owns_table', 'warning',
    'has write access to Fence and can disable the triggers of protected table %s, as'
    ' its owner or a member of the owner (after the repair,'
    ' grant it the privileges that it needs)'),
  ('writer_owns_schema', 'warning',
    'has write access to Fence and can drop the protected tables in schema %s, as'
    ' its owner or a member of the owner (after the repair,'
    ' grant it the privileges that it needs)'),
  ('writer_privilege', 'warning',
    'has write access to Fence and holds %s, which it does not need for fenced writes'),
  ('trigger_privilege', 'warning',
    'can create triggers on protected table %s, and they would run with the'
    ' privileges of each role that writes to it'),
  ('write_all_data', 'warning', 'is a member of pg_write_all_data, so it can %s'),
  ('parameter', 'warning', 'can set %s, which disables triggers that are not set to ENABLE ALWAYS'),
  ('idle_timeout', 'warning',
    'has no idle_in_transaction_session_timeout, so a stalled transaction can block others'
    ' with its row locks (choose a value above your longest pause between statements)'),
  ('statement_timeout', 'warning',
    'has no statement_timeout, so a stuck statement can block others with its locks'
    ' (choose a value above your longest statement)'),
  ('timeout_order', 'info',
    'has a lock_timeout of %s ms, so it stops waiting before'
    ' idle_in_transaction_session_timeout terminates a stalled lock holder'),
  ('writer_asynchronous', 'info',
    'has synchronous_commit off, so a crash can lose its acknowledged entries (but not'
    ' its claims)'),
  ('read_all_data', 'info',
    'is a member of pg_read_all_data, so it can read the logs and values of every namespace'),
  ('administrator', 'info',
    'is a member of %s, which owns Fence, so it can call every administrative function and'
    ' change Fence''s tables'),
  ('grant_unsafe', 'warning',
    'has privileges on %s, which only administrators should have (the repair revokes all'
    ' but those that writers get; afterwards, grant again what it needs)'),
  ('grant_usual', 'info',
    'has privileges on %s, which readers and writers do not have (keep them if it needs them)'),
  ('privileges_lost', 'error', 'privileges were not restored'),
  ('public_lacks', 'error',
    'lacks its privileges on %s, so calls, views or statements on protected tables can fail'),
  ('not_adopted', 'error', 'database was restored, copied or upgraded and has not been adopted'),
  ('subscriber', 'error', 'database is a subscriber and has not been adopted');
END IF;
COMMENT ON VIEW fence_internal.shared_weakness IS
'The kinds of fence_doctor finding that both editions have';

CREATE OR REPLACE FUNCTION fence_internal.is_extension() RETURNS boolean STABLE LANGUAGE sql
RETURN EXISTS (SELECT FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence');
COMMENT ON FUNCTION fence_internal.is_extension() IS 'Returns false in the SQL edition';

CREATE OR REPLACE FUNCTION fence_internal.fence_owner() RETURNS oid STABLE LANGUAGE sql
RETURN coalesce((SELECT e.extowner FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence'),
  (SELECT p.proowner FROM pg_catalog.pg_proc AS p
    WHERE p.oid = 'fence.fence_version()'::regprocedure));
COMMENT ON FUNCTION fence_internal.fence_owner() IS
'Returns the extension''s owner, or the SQL edition''s installer';

IF old_version < '{0,6,0}' THEN
CREATE OR REPLACE VIEW fence_internal.weakness(kind, severity, problem) AS
TABLE fence_internal.shared_weakness
UNION ALL
VALUES ('impostor', 'error', 'table has taken the name of a protected table, but is not protected'),
  ('copy_incomplete', 'error', 'database is a schema-only copy that has not been completed'),
  ('trigger_slow', 'info',
    'has the triggers of an earlier release, which check bulk statements more slowly (the repair'
    ' is for the table''s owner, and briefly blocks readers)'),
  ('partition_new', 'warning',
    'does not refuse TRUNCATE on %s of its partitions, as happens with new ones (the repair is for'
    ' the table''s owner, and blocks no reader)'),
  ('role_dropped', 'warning',
    'role was dropped, and after a restore its grants could go to another role'),
  ('no_writer', 'warning',
    'only the installer may write, and it can bypass the check: it can change Fence''s tables'
    ' and functions, and disable the triggers of its own tables'),
  ('cannot_evict', 'warning',
    'Fence cannot evict paused sessions of this writer when another login role takes over'),
  ('failover_wait', 'info',
    'is %s ms although synchronous standbys are configured, so new leases wait that long after'
    ' each promotion'),
  ('catalog_refused', 'warning', '%s'), ('detection_refused', 'warning', '%s'),
  ('checks_skipped', 'info', 'some checks were skipped: %s');
END IF;

IF old_version < '{0,4,0}' THEN
CREATE OR REPLACE VIEW fence_internal.protected_settings AS
SELECT relation, columns, inserts, mode FROM fence_internal.protected;
END IF;

-- The two copies of a protected table's settings, for fence_doctor to compare.

-- Whether a WHEN clause has this text as a constant. Deparsing the clause would lock the table. Its
-- stored form lists the bytes after a header of four, and they are signed on some platforms.
CREATE OR REPLACE FUNCTION fence_internal.has_constant(condition pg_node_tree, constant text)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN condition ~ format('constvalue %s [[]( [-0-9]+){4}%s []]', octet_length(constant) + 4, (
    SELECT string_agg(format(' (%s|%s)', byte, byte - 256), '' ORDER BY place)
    FROM generate_series(0, octet_length(constant) - 1) AS place,
      get_byte(convert_to(constant, 'UTF8'), place) AS byte));
END $$;

-- The settings in one trigger, or NULL if it is not one that Fence would write. The view `declared`
-- describes the arguments.
CREATE OR REPLACE FUNCTION fence_internal.declaration(trigger oid) RETURNS jsonb STABLE LANGUAGE
  plpgsql AS $$
DECLARE
  g pg_catalog.record;
  settings pg_catalog.jsonb;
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
CREATE OR REPLACE FUNCTION fence_internal.registration(protected oid) RETURNS jsonb STABLE LANGUAGE
  sql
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

-- A table's settings are stored twice: in its triggers, which a schema-diff tool replaces, and in
-- its registration, which that tool takes for data. Each edition has defined `declaration` and
-- `registration`, which return them as objects with the argument names of fence_protect and
-- fence_protect_columns.

-- A partition's row triggers are left out, because the server keeps them equal to the root's.
CREATE OR REPLACE FUNCTION fence_internal.declared_settings(protected oid, part oid)
RETURNS TABLE(trigger name, setting text, value jsonb, decides boolean) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT g.tgname, s.key, s.value,
    $1 = $2 AND (g.tgname = 'fence_truncate') = (s.key IN ('columns', 'inserts'))
  FROM pg_catalog.pg_trigger AS g,
    jsonb_each(CASE WHEN $1 = $2 AND g.tgname = 'fence_truncate'
        THEN '{"columns": null, "inserts": "owner"}'::jsonb ELSE '{}' END
      || fence_internal.declaration(g.oid)) AS s
  WHERE g.tgrelid = $2 AND g.tgparentid = 0;
END;
COMMENT ON FUNCTION fence_internal.declared_settings(oid, oid) IS
'Returns the settings in the triggers of a protected table or of its partition. decides is false'
' where a trigger only repeats a setting';

-- Triggers can come from a database with other columns or shard spaces. Counting the columns that
-- fit also finds a repeated name.
CREATE OR REPLACE FUNCTION fence_internal.refused_settings(protected oid, settings jsonb)
RETURNS text[] STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT CASE WHEN octet_length(s.namespace) BETWEEN 1 AND 255
        AND CASE WHEN s.key IS NULL
          THEN cardinality(s.key_columns) BETWEEN 1 AND 32
          ELSE octet_length(s.key) BETWEEN 1 AND 1024 END
        AND cardinality(s.key_columns) = fit.key_columns AND (s.key IS NULL OR fit.key_columns = 0)
        AND s.subscriber IN ('refuse', 'apply')
        AND (s.by IN ('epoch', 'delegation', 'any') OR s.by = 'shard' AND EXISTS (
          SELECT FROM fence_internal.namespace AS n  -- only the extension has the column
          WHERE n.namespace = s.namespace AND to_jsonb(n) ->> 'shard_space' IS NOT NULL))
      THEN '{}'::text[] ELSE '{namespace, key_columns, key, by, subscriber}' END
    || CASE WHEN s.inserts IN ('owner', 'anyone')
        AND coalesce(cardinality(s.columns), 0) = fit.columns
      THEN '{}'::text[] ELSE '{columns, inserts}' END
  FROM jsonb_to_record($2) AS s(namespace text, key_columns text[], key text, by text,
      subscriber text, columns text[], inserts text),
    LATERAL (
      SELECT count(*) FILTER (WHERE a.attname = ANY (s.key_columns) AND a.attnotnull
          AND (t.oid = ANY ('{int2, int4, int8, text, varchar, uuid, bool}'::regtype[])
            OR t.typtype = 'd' AND NOT fence_internal.is_extension())),
        count(*) FILTER (WHERE a.attname = ANY (s.columns) AND a.attgenerated = '')
      FROM pg_catalog.pg_attribute AS a JOIN pg_catalog.pg_type AS t ON t.oid = a.atttypid
      WHERE a.attrelid = $1 AND a.attnum > 0) AS fit(key_columns, columns);
END;
COMMENT ON FUNCTION fence_internal.refused_settings(oid, jsonb) IS
'Returns the argument names of fence_protect or fence_protect_columns if the table does not fit'
' the settings for that call';

-- The triggers count, because a migration has asked for them. The registration counts where they
-- contradict each other or do not fit the table, and where it comes from a publisher.
CREATE OR REPLACE FUNCTION fence_internal.repaired_settings(protected oid) RETURNS jsonb STABLE
  LANGUAGE sql
BEGIN ATOMIC
  SELECT r || (d.settings - fence_internal.refused_settings($1, r || d.settings))
  FROM fence_internal.registration($1) AS r,
    (SELECT coalesce(jsonb_object_agg(s.setting, s.value), '{}')
      FROM (SELECT s.setting, jsonb_agg(s.value) -> 0 AS value
        FROM fence_internal.declared_settings($1, $1) AS s WHERE s.decides
        GROUP BY s.setting HAVING count(DISTINCT s.value) = 1) AS s
      WHERE NOT EXISTS (
        SELECT FROM pg_catalog.pg_subscription_rel AS p
        WHERE p.srrelid = 'fence_internal.protected'::regclass)) AS d(settings);
END;
COMMENT ON FUNCTION fence_internal.repaired_settings(oid) IS
'Returns the settings that the repairs of fence_doctor give a protected table';

-- With the table's settings, or these instead.
CREATE OR REPLACE FUNCTION fence_internal.protect_call(protected oid,
  key_columns text[] DEFAULT NULL,
  subscriber text DEFAULT NULL, name text DEFAULT NULL) RETURNS text STABLE LANGUAGE sql AS $$
  SELECT format('SELECT fence.fence_protect(%L, %L, %L, %L, subscriber => %L)',
    coalesce($4, $1::regclass::text), s ->> 'namespace', coalesce(to_jsonb($2), s -> 'key_columns'),
    CASE WHEN $2 IS NULL THEN s ->> 'key' END, coalesce($3, s ->> 'subscriber'))
  FROM fence_internal.repaired_settings($1) AS s
$$;

-- What fence_doctor finds of protected tables and Fence's own. Each edition has defined
-- protect_call and protected_settings, and included declarations.sql.

CREATE OR REPLACE FUNCTION fence_internal.name_to_store(relation oid) RETURNS text
STABLE LANGUAGE sql SET quote_all_identifiers = off
RETURN (pg_identify_object('pg_catalog.pg_class'::regclass, relation, 0)).identity;
COMMENT ON FUNCTION fence_internal.name_to_store(oid) IS
'Returns the qualified name of a table, whatever the session''s settings';

-- Quotes do not count: releases before 0.5.0 followed quote_all_identifiers, and each major version
-- has its own keywords. They also stored a number for a table that had been dropped.
CREATE OR REPLACE FUNCTION fence_internal.name_parts(stored text) RETURNS text[] IMMUTABLE LANGUAGE
  sql
RETURN CASE WHEN stored !~ '^[0-9]' THEN parse_ident(stored) END;
COMMENT ON FUNCTION fence_internal.name_parts(text) IS
'Returns the schema and the name in the stored name of a table';

-- If the new table lacks one of the listed columns, it may only have been renamed, so all columns
-- are the owner's.
CREATE OR REPLACE FUNCTION fence_internal.settings_calls(protected oid, successor oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT concat(
    CASE WHEN s.columns IS NOT NULL OR s.inserts <> 'owner'
      THEN format('; SELECT fence.fence_protect_columns(%L, %L, %L)', name,
        CASE WHEN 'columns' <> ALL (
            fence_internal.refused_settings($2, fence_internal.registration($1)))
          THEN to_jsonb(s.columns) END, s.inserts) END,
    CASE WHEN s.mode <> 'refuse'
      THEN format('; SELECT fence.fence_protect_mode(%L, %L)', name, s.mode) END)
  FROM fence_internal.protected_settings AS s, fence_internal.name_to_store($2) AS name
  WHERE s.relation = $1;
END;
COMMENT ON FUNCTION fence_internal.settings_calls(oid, oid) IS
'Returns the calls that follow fence_protect to give a table the settings of the one whose name it'
' has taken';

IF old_version < '{0,4,0}' THEN
-- The tables that are protected, and their partitions at any depth.
-- Reads pg_inherits, because pg_partition_tree would lock every partition.
CREATE OR REPLACE VIEW fence_internal.protected_part AS
WITH RECURSIVE tree(protected, part) AS (
  SELECT p.relation::oid, p.relation::oid FROM fence_internal.protected AS p
  UNION ALL
  SELECT t.protected, i.inhrelid FROM tree AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND NOT i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND c.relispartition)
SELECT t.protected, t.part, format('%I.%I', n.nspname, c.relname) AS name, c.relkind,
  c.relpersistence, c.relhastriggers,
  format('%I.%I', root_n.nspname, root.relname) AS protected_name
FROM tree AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_class AS root ON root.oid = t.protected
JOIN pg_catalog.pg_namespace AS root_n ON root_n.oid = root.relnamespace;
END IF;
COMMENT ON VIEW fence_internal.protected_part IS
'Protected tables and their partitions. Each protected table also appears as a part of itself';

CREATE OR REPLACE FUNCTION fence_internal.shape_faults(own_triggers name[])
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part, 'unlogged', format('table %s', t.name), NULL,
    format('ALTER TABLE %s SET LOGGED', t.name)
  FROM fence_internal.protected_part AS t WHERE t.relpersistence <> 'p'
  UNION ALL
  SELECT t.protected, t.part, 'triggers_unseen', format('table %s', t.name), NULL,
    format('UPDATE pg_catalog.pg_class SET relhastriggers = true WHERE oid = %L::regclass', t.name)
  FROM fence_internal.protected_part AS t
  WHERE NOT t.relhastriggers
    AND EXISTS (SELECT FROM pg_catalog.pg_trigger AS g WHERE g.tgrelid = t.part)
  UNION ALL
  SELECT t.protected, i.inhrelid, 'child', format('table %I.%I', n.nspname, c.relname), t.name,
    format('ALTER TABLE %I.%I NO INHERIT %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND NOT c.relispartition
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'f')
  UNION ALL
  SELECT t.protected, i.inhrelid, 'detach_pending', format('table %I.%I', n.nspname, c.relname),
    t.name,
    format(
      'ALTER TABLE %s DETACH PARTITION %I.%I FINALIZE; DROP TRIGGER fence_truncate ON %2$I.%3$I',
      t.name, n.nspname, c.relname)
  FROM fence_internal.protected_part AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  UNION ALL
  SELECT t.protected, t.part, CASE c.relkind WHEN 'p' THEN 'attached' ELSE 'parent' END,
    format('table %s', t.name), format('%I.%I', n.nspname, c.relname),
    CASE c.relkind
      WHEN 'p' THEN format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
      ELSE format('ALTER TABLE %s NO INHERIT %I.%I', t.name, n.nspname, c.relname) END
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE t.part = t.protected
  UNION ALL
  SELECT t.protected, t.part, 'foreign_partition', format('foreign table %s', t.name),
    t.protected_name, format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE t.relkind = 'f' AND t.part <> t.protected
  UNION ALL
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL,
    format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname <> ALL ($1)
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL,
    format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part;
END;
COMMENT ON FUNCTION fence_internal.shape_faults(name[]) IS
'Returns findings about the persistence, inheritance, rules and user triggers of protected tables';

CREATE OR REPLACE FUNCTION fence_internal.column_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  -- Leaving the column out of the list would open it to everyone, if it was only renamed.
  SELECT t.protected, t.part, 'column_missing', format('table %s', t.name),
    string_agg(quote_ident(c.name), ', ' ORDER BY c.place),
    format('SELECT fence.fence_protect_columns(%L, NULL, %L)', t.name, s.inserts)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  CROSS JOIN LATERAL unnest(s.columns) WITH ORDINALITY AS c(name, place)
  LEFT JOIN pg_catalog.pg_attribute AS a
    ON a.attrelid = t.part AND a.attname = c.name AND a.attnum > 0 AND a.attgenerated = ''
  WHERE a.attnum IS NULL GROUP BY t.protected, t.part, t.name, s.inserts
  -- Otherwise the triggers have a new list, and this repair would undo that of trigger_differs.
  HAVING fence_internal.repaired_settings(t.protected) -> 'columns' @> jsonb_agg(c.name);
END;
COMMENT ON FUNCTION fence_internal.column_faults() IS
'Returns findings about the columns that fence_protect_columns has listed';

-- The planner expects so many settings that it would compile the query, which takes seconds.
CREATE OR REPLACE FUNCTION fence_internal.declaration_faults(of oid)
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE ROWS 1 LANGUAGE sql SET jit = off
BEGIN ATOMIC
  SELECT d.protected, d.protected, 'trigger_differs', format('table %s', d.name),
    format('%s (the repair %s)', d.words,
      CASE WHEN s = d.registered THEN 'restores the triggers' ELSE 'follows the triggers' END),
    concat_ws('; ',
      -- fence_protect blocks readers, so it is left out if the other call is enough.
      CASE WHEN NOT (lists AND d.only_lists) THEN fence_internal.protect_call(d.protected) END,
      CASE WHEN lists THEN format('SELECT fence.fence_protect_columns(%L, %L, %L)', d.name,
        s ->> 'columns', s ->> 'inserts') END)
  FROM (
    SELECT d.protected, d.name, d.registered, bool_and(d.only_lists) AS only_lists,
      string_agg(format('%s is %s in %s but registered as %s', d.setting, d.value, d.triggers[1],
          d.registered -> d.setting), '; ' ORDER BY d.setting, d.value) AS words
    FROM (
      SELECT t.protected, t.protected_name AS name, r AS registered, d.setting, d.value,
        bool_and(d.decides AND d.trigger = 'fence_truncate') AS only_lists,
        array_agg(concat_ws(' on ', d.trigger, CASE WHEN t.part <> t.protected THEN t.name END)
          ORDER BY t.part <> t.protected, t.name, d.trigger) AS triggers
      FROM fence_internal.protected_part AS t, fence_internal.registration(t.protected) AS r,
        fence_internal.declared_settings(t.protected, t.part) AS d
      WHERE ($1 IS NULL OR t.protected = $1) AND d.value <> r -> d.setting
        -- The order of the listed columns means nothing.
        AND NOT (d.setting = 'columns' AND d.value @> (r -> 'columns')
          AND d.value <@ (r -> 'columns'))
      GROUP BY 1, 2, 3, 4, 5) AS d
    GROUP BY 1, 2, 3) AS d,
    fence_internal.repaired_settings(d.protected) AS s,
    LATERAL (SELECT (s -> 'columns', s -> 'inserts')
      <> (d.registered -> 'columns', d.registered -> 'inserts')) AS changed(lists);
END;
COMMENT ON FUNCTION fence_internal.declaration_faults(oid) IS
'Returns a finding if the triggers and the registration of a protected table disagree, for all'
' tables if NULL';

-- Not among the protection_faults, because the DDL guard refuses every statement on a table that
-- has one of those.
CREATE OR REPLACE FUNCTION fence_internal.protection_choices()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_warn', format('table %s', t.name), NULL,
    format('SELECT fence.fence_protect_mode(%L, ''refuse'')', t.name)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  WHERE s.mode = 'warn'
  UNION ALL
  SELECT 'constant_key', format('table %s', t.name), quote_ident(p.key),
    fence_internal.protect_call(p.relation, ARRAY[p.key])
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
  JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.part AND a.attname = p.key AND a.attnum > 0;
END;
COMMENT ON FUNCTION fence_internal.protection_choices() IS
'Returns fence_doctor findings about how tables were chosen to be protected';

CREATE OR REPLACE FUNCTION fence_internal.is_rebuilt_index(index oid) RETURNS boolean STABLE
  LANGUAGE sql
RETURN (SELECT c.relname ~ '_cc(new|old)[0-9]*$|^index_[0-9]+$' FROM pg_catalog.pg_class AS c
  WHERE c.oid = index);
COMMENT ON FUNCTION fence_internal.is_rebuilt_index(oid) IS
'Returns whether an index has a temporary name from REINDEX CONCURRENTLY or pg_repack';

CREATE OR REPLACE FUNCTION fence_internal.own_part_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
  SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL,
    format('REINDEX INDEX fence_internal.%I', c.relname)
  FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND NOT fence_internal.is_rebuilt_index(c.oid)
  UNION ALL
  SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
    format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p');
END;
COMMENT ON FUNCTION fence_internal.own_part_faults() IS
'Returns findings about indexes and rules on Fence''s tables';

CREATE OR REPLACE FUNCTION fence_internal.tool_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'update_outstanding', 'extension fence', e.extversion, 'ALTER EXTENSION fence UPDATE'
  FROM pg_catalog.pg_extension AS e
  WHERE e.extname = 'fence' AND e.extversion <> fence.fence_version()
  UNION ALL
  SELECT 'index_left_over', format('index %s', i.indexrelid::regclass), NULL,
    format('DROP INDEX %s', i.indexrelid::regclass)
  FROM pg_catalog.pg_class AS own
  JOIN pg_catalog.pg_index AS i ON i.indrelid IN (own.oid, own.reltoastrelid)
  WHERE own.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND fence_internal.is_rebuilt_index(i.indexrelid)
    AND NOT EXISTS (
      SELECT FROM pg_catalog.pg_stat_progress_create_index AS p
      WHERE p.datname = current_database() AND p.relid IN (own.oid, own.reltoastrelid));
END;
COMMENT ON FUNCTION fence_internal.tool_faults() IS
'Returns fence_doctor findings about an unfinished upgrade or index rebuild';
-- What fence_doctor finds of the server's settings and of replication.

-- A setting as the server has it, without what the caller's session, role or database makes of
-- it: where that hides it, as the files say, which an owner who is no superuser may not read.
CREATE OR REPLACE FUNCTION fence_internal.server_setting(name text) RETURNS text STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  found pg_catalog.record;
  written pg_catalog.text;
BEGIN
  SELECT s.setting, s.boot_val, s.source INTO found FROM pg_settings AS s WHERE s.name = $1;
  IF found.source IN ('default', 'environment variable', 'configuration file', 'command line',
    'override')
  THEN
    RETURN found.setting;
  END IF;
  IF has_table_privilege('pg_file_settings', 'SELECT')
    AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')
  THEN
    SELECT f.setting INTO written FROM pg_file_settings AS f
    WHERE lower(f.name) = lower($1) AND f.applied ORDER BY f.seqno DESC LIMIT 1;
  END IF;
  RETURN coalesce(written, found.boot_val);
END
$$;
COMMENT ON FUNCTION fence_internal.server_setting(text) IS
'Returns the server-wide value of a setting, ignoring session, role and database overrides,'
' or NULL if it does not exist';

-- Providers refuse ALTER SYSTEM, and give the installer no superuser.
CREATE OR REPLACE FUNCTION fence_internal.set_call(name text,
  value text) RETURNS text STABLE LANGUAGE sql
RETURN format(CASE WHEN fence_internal.is_extension() OR has_parameter_privilege($1, 'ALTER SYSTEM')
  THEN 'ALTER SYSTEM SET %s = %s; SELECT pg_reload_conf()'
  ELSE '-- set %s = %s in the server''s or the provider''s configuration' END, $1, $2);
COMMENT ON FUNCTION fence_internal.set_call(text, text) IS
'Returns the repair that changes a setting of the server';

CREATE OR REPLACE FUNCTION fence_internal.setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT s.name, format('setting %s', s.name), NULL::text, fence_internal.set_call(s.name, s.wanted)
  FROM (VALUES
    ('fsync', '^off$', 'on'), ('full_page_writes', '^off$', 'on'),
    ('hot_standby_feedback', '^on$', 'off'), ('vacuum_defer_cleanup_age', '[^0]', '0'),
    ('old_snapshot_threshold', '^[^-]', '-1'),
    ('synchronous_commit', '^(off|false|no|0)$', 'on')) AS s(name, is_weak, wanted)
  WHERE lower(fence_internal.server_setting(s.name)) ~ s.is_weak
    -- Neon runs without fsync, because its storage keeps the WAL and the pages.
    AND NOT (s.name IN ('fsync', 'full_page_writes')
      AND coalesce(current_setting('neon.timeline_id', true), '') <> '')
  UNION ALL
  SELECT 'event_triggers_off', 'setting event_triggers', NULL,
    fence_internal.set_call('event_triggers', 'on')
  WHERE lower(fence_internal.server_setting('event_triggers')) ~ '^(off|false|no|0)$';
END;
COMMENT ON FUNCTION fence_internal.setting_faults() IS
'Returns fence_doctor findings about server settings';

-- Logical subscribers and WAL archivers cannot be promoted. The body is a string, because a stored
-- dependency on a statistics view can stop an upgrade to another major version.
CREATE OR REPLACE FUNCTION fence_internal.standbys(OUT names text, OUT configured text,
  OUT repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT s.names, nullif(fence_internal.server_setting('synchronous_standby_names'), ''),
    fence_internal.set_call('synchronous_standby_names',
      quote_literal(format('ANY 1 (%s)', s.names)))
  FROM (SELECT string_agg(DISTINCT quote_ident(r.application_name), ', ')
    FROM pg_stat_replication AS r
    WHERE r.state = 'streaming' AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')
      AND NOT EXISTS (
        SELECT FROM pg_replication_slots AS l
        WHERE l.active_pid = r.pid AND l.slot_type = 'logical')) AS s(names)
$$;
COMMENT ON FUNCTION fence_internal.standbys() IS
'Returns the connected standbys, the configured synchronous ones,'
' and the repair that makes a commit wait for one';

CREATE OR REPLACE FUNCTION fence_internal.replication_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'no_synchronous_standby', 'setting synchronous_standby_names', NULL, s.repair
  FROM fence_internal.standbys() AS s
  WHERE s.names IS NOT NULL AND s.configured IS NULL AND NOT pg_is_in_recovery()
  UNION ALL
  SELECT 'subscription', format('table %s', t.name), quote_ident(s.subname),
    fence_internal.protect_call(p.relation, NULL, 'apply')
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation
  JOIN pg_catalog.pg_subscription_rel AS r ON r.srrelid = t.part
  JOIN pg_catalog.pg_subscription AS s ON s.oid = r.srsubid
  WHERE p.subscriber = 'refuse'
    AND NOT (EXISTS (
        SELECT FROM pg_catalog.pg_subscription_rel AS own
        WHERE own.srrelid = 'fence_internal.record'::regclass)
      AND fence.fence_capabilities()->'fencing' = 'false');
END;
COMMENT ON FUNCTION fence_internal.replication_faults() IS
'Returns fence_doctor findings about standbys and subscriptions';

CREATE OR REPLACE FUNCTION fence_internal.lineage_faults(capabilities jsonb)
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, 'database', NULL, f.repair FROM (VALUES
    ('not_adopted', 'was restored', 'SELECT fence.fence_adopt()'),
    ('subscriber', 'is a subscriber', '-- ' || (ARRAY['ZF007',
      'lineage_changed: Fence refuses writes because this database is a subscriber and has not'
      ' been adopted',
      'stop the publisher''s writers, wait until the subscription has caught up, then run SELECT'
      ' fence.fence_adopt()'])[3])) AS f(kind, words, repair)
  WHERE strpos($1->>'reason', f.words) > 0;
END;
COMMENT ON FUNCTION fence_internal.lineage_faults(jsonb) IS
'Returns the fence_doctor finding for the reason in fence_capabilities why writes are refused';
-- What fence_doctor finds of roles: who could get round the fence, and who could hold it up.
-- A writer is a role that can log in and was given fence_grant_writer, itself or by what it is
-- a member of, whether it inherits the right or has to SET ROLE for it.

IF old_version < '{0,4,0}' THEN
-- Each role is a member of itself here: a join finds both, where an OR would go through all of
-- it for each row.
-- Reads pg_auth_members, because pg_has_role is always true for a superuser.
CREATE OR REPLACE VIEW fence_internal.membership(member, role) AS
WITH RECURSIVE direct(member, role) AS (
  SELECT a.member, a.roleid FROM pg_catalog.pg_auth_members AS a
  -- The owner of the database is the one member of pg_database_owner.
  UNION ALL SELECT d.datdba, r.oid FROM pg_catalog.pg_database AS d, pg_catalog.pg_roles AS r
  WHERE d.datname = current_database() AND r.rolname = 'pg_database_owner'
), m(member, role) AS (
  SELECT r.oid, r.oid FROM pg_catalog.pg_roles AS r
  UNION
  SELECT m.member, d.role FROM m JOIN direct AS d ON d.member = m.role
)
SELECT m.member, m.role FROM m;
END IF;
COMMENT ON VIEW fence_internal.membership IS
'Direct and indirect role memberships. Each role also appears as a member of itself';

IF old_version < '{0,4,0}' THEN
CREATE OR REPLACE VIEW fence_internal.writer AS
SELECT r.oid, r.rolname AS name, r.rolsuper AS is_superuser, reach.creates_roles,
  NOT reach.is_superuser AS is_bound
FROM pg_catalog.pg_roles AS r
JOIN (SELECT m.member, bool_or(s.rolsuper) AS is_superuser,
      bool_or(s.rolcreaterole) AS creates_roles, bool_or(a.role IS NOT NULL) AS may_write
    FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS s ON s.oid = m.role
    LEFT JOIN fence_internal.access AS a
      ON a.role = m.role AND a.may_write
        -- The installer of the SQL edition may have joined a writer to evict it, and brings its own
        -- members.
        AND (a.role = m.member OR fence_internal.is_extension()
          OR NOT (pg_has_role(m.member, fence_internal.fence_owner(), 'MEMBER')
            AND a.role <> fence_internal.fence_owner()
            AND pg_has_role(fence_internal.fence_owner(), a.role, 'MEMBER')))
    GROUP BY m.member) AS reach
  ON reach.member = r.oid
WHERE r.rolcanlogin AND reach.may_write;
END IF;
COMMENT ON VIEW fence_internal.writer IS
'Login roles that may write. is_bound means that the role cannot act as a superuser,'
' and creates_roles includes CREATEROLE obtained through membership';

-- From 16 on a role is a member by the grant of a certain role, which has to be named.
CREATE OR REPLACE FUNCTION fence_internal.leave_call(member oid, role oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(format('REVOKE %I FROM %I', pg_get_userbyid(a.roleid),
        pg_get_userbyid(a.member))
      || CASE
        WHEN current_setting('server_version_num')::integer >= 160000
          THEN format(' GRANTED BY %I', pg_get_userbyid(a.grantor))
        ELSE '' END,
    '; ')
  FROM pg_catalog.pg_auth_members AS a
  WHERE a.member = $1
    AND EXISTS (
      SELECT FROM fence_internal.membership AS m WHERE m.member = a.roleid AND m.role = $2);
END;
COMMENT ON FUNCTION fence_internal.leave_call(oid, oid) IS
'Returns the REVOKE statements that end a role''s direct and indirect membership in another role';

CREATE OR REPLACE FUNCTION fence_internal.stop_writing_call(writer oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(DISTINCT CASE
      WHEN a.role = $1 THEN format('SELECT fence.fence_revoke_writer(%L)', pg_get_userbyid($1))
      ELSE fence_internal.leave_call($1, a.role) END,
    '; ')
  FROM fence_internal.access AS a
  JOIN fence_internal.membership AS m ON m.member = $1 AND m.role = a.role WHERE a.may_write;
END;
COMMENT ON FUNCTION fence_internal.stop_writing_call(oid) IS
'Returns the statements that remove a role''s write access,'
' whether granted directly or through membership';

CREATE OR REPLACE FUNCTION fence_internal.writer_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('role %I', f.name), f.detail, f.repair
  FROM (
    -- 10 made the cluster, and stays a superuser.
    SELECT 'writer_superuser' AS kind, w.name, NULL AS detail,
      CASE
        WHEN w.oid IN (10, e.owner) THEN fence_internal.stop_writing_call(w.oid)
        ELSE format('ALTER ROLE %I NOSUPERUSER', w.name) END AS repair
    FROM fence_internal.writer AS w, fence_internal.fence_owner() AS e(owner) WHERE w.is_superuser
    UNION ALL
    SELECT 'writer_becomes_superuser', w.name, quote_ident(r.rolname),
      fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.role WHERE r.rolsuper AND NOT w.is_superuser
    UNION ALL
    SELECT 'writer_leaves_database', w.name, quote_ident(r.rolname),
      fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
    WHERE r.rolname IN ('pg_execute_server_program', 'pg_write_server_files') AND w.is_bound
    UNION ALL
    SELECT 'writer_creates_roles', w.name, NULL,
      (SELECT string_agg(CASE r.oid
            WHEN w.oid THEN format('ALTER ROLE %I NOCREATEROLE', w.name)
            ELSE fence_internal.leave_call(w.oid, r.oid) END,
          '; ')
        FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
        WHERE m.member = w.oid AND r.rolcreaterole)
    FROM fence_internal.writer AS w
    WHERE w.is_bound AND w.creates_roles AND current_setting('server_version_num')::integer < 160000
    UNION ALL
    SELECT 'writer_owns_fence', w.name, NULL,
      CASE w.oid
        WHEN e.owner THEN fence_internal.stop_writing_call(w.oid)
        ELSE fence_internal.leave_call(w.oid, e.owner) END
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN fence_internal.fence_owner() AS e(owner) ON e.owner = m.role WHERE w.is_bound
    UNION ALL
    -- These memberships reach Fence's tables without a grant. Fence's owner has that anyway.
    SELECT k.kind, r.rolname, k.detail, fence_internal.leave_call(r.oid, m.role)
    FROM fence_internal.fence_owner() AS e(owner),
      LATERAL (VALUES
        ('write_all_data', to_regrole('pg_write_all_data')::oid,
          CASE
            WHEN fence_internal.is_extension()
              THEN 'lock any table, write to any unprotected table and reset the token counter'
            ELSE 'change Fence''s tables directly, and so bypass the check' END),
        ('read_all_data', to_regrole('pg_read_all_data')::oid, NULL),
        ('administrator', e.owner, quote_ident(pg_get_userbyid(e.owner)))) AS k(kind, role, detail)
    JOIN fence_internal.membership AS m ON m.role = k.role
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.member
    WHERE r.rolcanlogin AND NOT r.rolsuper AND r.oid <> e.owner
      AND (k.kind <> 'administrator'
        OR r.oid NOT IN (SELECT w.oid FROM fence_internal.writer AS w))) AS f;
END;
COMMENT ON FUNCTION fence_internal.writer_faults() IS
'Returns fence_doctor findings about role attributes and memberships';

-- A role from which a writer has its right to write must not own what it writes to; the members
-- of another one need not be members.
CREATE OR REPLACE FUNCTION fence_internal.should_leave(writer oid, owner oid)
RETURNS boolean STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT $1 <> $2 AND $2 <> to_regrole('pg_database_owner')::oid
    AND NOT EXISTS (SELECT FROM fence_internal.access AS a WHERE a.may_write AND a.role = $2);
END;
COMMENT ON FUNCTION fence_internal.should_leave(oid, oid) IS
'Returns true if the repair should remove a writer from the owning role rather than change the'
' owner of the table or schema';

IF old_version < '{0,4,0}' THEN
-- Grantee 0 is PUBLIC: everybody.
CREATE OR REPLACE VIEW fence_internal.grantee(role, grantee) AS
SELECT m.member, m.role FROM fence_internal.membership AS m
UNION ALL SELECT r.oid, 0 FROM pg_catalog.pg_roles AS r;
END IF;
COMMENT ON VIEW fence_internal.grantee IS
'Grantees through which each role receives privileges, including PUBLIC';

CREATE OR REPLACE FUNCTION fence_internal.privilege_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'writer_owns_table', format('role %I', w.name), t.protected_name,
    string_agg(DISTINCT CASE
        WHEN fence_internal.should_leave(w.oid, c.relowner)
          THEN fence_internal.leave_call(w.oid, c.relowner)
        WHEN c.relowner = e.owner THEN fence_internal.stop_writing_call(w.oid)
        ELSE format('ALTER TABLE %s OWNER TO %I', t.name, pg_get_userbyid(e.owner)) END,
      '; ')
  FROM fence_internal.fence_owner() AS e(owner), fence_internal.writer AS w
  JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_class AS c ON c.relowner = m.role
  JOIN fence_internal.protected_part AS t ON t.part = c.oid WHERE w.is_bound
  GROUP BY w.name, t.protected_name
  UNION ALL
  SELECT 'writer_owns_schema', format('role %I', w.name), quote_ident(n.nspname),
    CASE
      WHEN fence_internal.should_leave(w.oid, n.nspowner)
        THEN fence_internal.leave_call(w.oid, n.nspowner)
      ELSE format('ALTER SCHEMA %I OWNER TO %I', n.nspname, pg_get_userbyid(e.owner)) END
  FROM fence_internal.fence_owner() AS e(owner), fence_internal.writer AS w
  JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_namespace AS n ON n.nspowner = m.role
  WHERE w.is_bound AND n.nspowner <> e.owner
    AND EXISTS (
      SELECT FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
      WHERE c.relnamespace = n.oid)
  UNION ALL
  SELECT 'writer_privilege', format('role %I', w.name),
    format('%s on %s', string_agg(DISTINCT a.privilege_type, ', '), t.protected_name),
    string_agg(DISTINCT format('REVOKE %s ON %s FROM %s', a.privilege_type, t.name,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
      '; ')
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
  CROSS JOIN aclexplode(c.relacl) AS a JOIN fence_internal.grantee AS m ON m.grantee = a.grantee
  JOIN fence_internal.writer AS w ON w.oid = m.role
  WHERE w.is_bound AND a.privilege_type IN ('TRUNCATE', 'TRIGGER') AND a.grantee <> c.relowner
  GROUP BY w.name, t.protected_name
  UNION ALL
  -- Whoever owns the table can do more, and writers are named above.
  SELECT 'trigger_privilege',
    CASE a.grantee WHEN 0 THEN 'role PUBLIC' ELSE format('role %I', pg_get_userbyid(a.grantee)) END,
    t.protected_name,
    string_agg(format('REVOKE TRIGGER ON %s FROM %s', t.name,
          CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
        '; '
      ORDER BY t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
  CROSS JOIN aclexplode(c.relacl) AS a
  WHERE a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner
    AND a.grantee NOT IN (
      SELECT m.grantee FROM fence_internal.grantee AS m
      JOIN fence_internal.writer AS w ON w.oid = m.role WHERE w.is_bound)
  GROUP BY a.grantee, t.protected_name
  UNION ALL
  SELECT 'parameter', format('role %I', r.rolname), p.parname,
    string_agg(DISTINCT format('REVOKE ALL ON PARAMETER %s FROM %s', p.parname,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
      '; ')
  FROM pg_catalog.pg_parameter_acl AS p CROSS JOIN aclexplode(p.paracl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee
  JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
  WHERE r.rolcanlogin AND NOT r.rolsuper AND r.oid <> fence_internal.fence_owner()
    AND (p.parname = 'session_replication_role'
      OR p.parname = 'event_triggers' AND fence_internal.is_extension())
  GROUP BY r.rolname, p.parname;
END;
COMMENT ON FUNCTION fence_internal.privilege_faults() IS
'Returns fence_doctor findings about object ownership and privileges';

-- As a session of the role begins in this database, unless its client says otherwise.
CREATE OR REPLACE FUNCTION fence_internal.role_setting(role oid, name text)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT substr(c.setting, length($2) + 2)
  FROM pg_catalog.pg_db_role_setting AS s, unnest(s.setconfig) AS c(setting)
  WHERE s.setrole IN ($1, 0)
    AND s.setdatabase IN (0,
      (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()))
    AND starts_with(c.setting, $2 || '=')
  ORDER BY s.setrole <> 0 DESC, s.setdatabase <> 0 DESC LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.role_setting(oid, text) IS
'Returns the value of a setting that applies to a role in this database,'
' or NULL if the server''s value applies';

CREATE OR REPLACE FUNCTION fence_internal.milliseconds(written text)
RETURNS numeric IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT round(f.found[1]::numeric * CASE f.found[4]
    WHEN 'us' THEN 0.001
    WHEN 's' THEN 1000
    WHEN 'min' THEN 60000
    WHEN 'h' THEN 3600000
    WHEN 'd' THEN 86400000
    ELSE 1 END)
  FROM (SELECT regexp_match($1,
    E'^\\s*[+]{0,1}(([0-9]+[.]{0,1}[0-9]*|[.][0-9]+)([eE][+-]{0,1}[0-9]+){0,1})'
    '\\s*(us|ms|s|min|h|d|)\\s*$'))
    AS f(found);
END;
COMMENT ON FUNCTION fence_internal.milliseconds(text) IS
'Converts a time setting to milliseconds, or returns NULL if its format is not recognized';

-- The narrowest form of ALTER ROLE: it goes before all others.
CREATE OR REPLACE FUNCTION fence_internal.role_setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  WITH server AS MATERIALIZED (
    SELECT s.name, fence_internal.server_setting(s.name) AS value
    FROM (VALUES
      ('idle_in_transaction_session_timeout'), ('statement_timeout'), ('lock_timeout'),
      ('synchronous_commit')) AS s(name))
  SELECT f.kind, format('role %I', w.name), w.lock::text,
    format('ALTER ROLE %I IN DATABASE %I SET %s', w.name, current_database(), f.wanted)
  FROM (SELECT r.name,
      fence_internal.milliseconds(
        max(r.value) FILTER (WHERE r.setting = 'idle_in_transaction_session_timeout')) AS idle,
      fence_internal.milliseconds(
        max(r.value) FILTER (WHERE r.setting = 'statement_timeout')) AS statement,
      fence_internal.milliseconds(max(r.value) FILTER (WHERE r.setting = 'lock_timeout')) AS lock,
      lower(max(r.value) FILTER (WHERE r.setting = 'synchronous_commit')) AS commit
    FROM (SELECT w.name, server.name AS setting,
        coalesce(fence_internal.role_setting(w.oid, server.name), server.value) AS value
      FROM fence_internal.writer AS w CROSS JOIN server) AS r
    GROUP BY r.name) AS w
  CROSS JOIN LATERAL (
    SELECT 'idle_timeout' AS kind, 'idle_in_transaction_session_timeout = ''1min''' AS wanted
    WHERE w.idle = 0
    UNION ALL SELECT 'statement_timeout', 'statement_timeout = ''5min''' WHERE w.statement = 0
    UNION ALL
    SELECT 'timeout_order', format('lock_timeout = %s', least(2 * w.idle, 2147483647))
    WHERE w.lock > 0 AND w.idle >= w.lock
    UNION ALL
    SELECT 'writer_asynchronous', 'synchronous_commit = on'
    WHERE w.commit IN ('off', 'false', 'no', '0')
      AND (SELECT lower(s.value) FROM server AS s WHERE s.name = 'synchronous_commit') NOT IN (
        'off', 'false', 'no', '0')) AS f;
END;
COMMENT ON FUNCTION fence_internal.role_setting_faults() IS
'Returns fence_doctor findings about the settings of writer roles in this database';
-- What fence_doctor finds of the owners of Fence's own objects and the privileges on them. Each
-- edition has defined public_privileges.

-- A column with privileges of its own repeats its table. A user's object in one of Fence's schemas
-- is left out if the extension's members tell it apart.
CREATE OR REPLACE FUNCTION fence_internal.own_objects()
RETURNS TABLE(class oid, id oid, kind text, identity text, name text, owner oid, acl aclitem[])
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT o.class, o.id, o.kind, o.identity, o.name, o.owner, o.acl
  FROM (SELECT p.tableoid, p.oid, p.pronamespace,
        CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid::regprocedure::text,
        n.nspname || '.' || p.proname, p.proowner, coalesce(p.proacl, acldefault('f', p.proowner))
      FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = p.pronamespace
    UNION ALL
    SELECT c.tableoid, c.oid, c.relnamespace,
      CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid::regclass::text,
      n.nspname || '.' || c.relname, c.relowner, a.acl
    FROM pg_class AS c
    JOIN pg_namespace AS n ON n.oid = c.relnamespace,
      LATERAL (SELECT c.relacl
        UNION ALL
        SELECT t.attacl FROM pg_attribute AS t
        WHERE t.attrelid = c.oid AND t.attacl IS NOT NULL AND NOT t.attisdropped) AS a(acl)
    WHERE c.relkind IN ('r', 'p', 'v', 'f', 'S')
    UNION ALL
    SELECT t.tableoid, t.oid, t.typnamespace, 'DOMAIN', t.oid::regtype::text,
      n.nspname || '.' || t.typname, t.typowner, coalesce(t.typacl, acldefault('T', t.typowner))
    FROM pg_type AS t JOIN pg_namespace AS n ON n.oid = t.typnamespace WHERE t.typtype = 'd'
    UNION ALL
    SELECT n.tableoid, n.oid, n.oid, 'SCHEMA', n.nspname::text, 'schema ' || n.nspname, n.nspowner,
      n.nspacl
    FROM pg_namespace AS n) AS o(class, id, schema, kind, identity, name, owner, acl)
  WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND (NOT fence_internal.is_extension()
      OR EXISTS (
        SELECT FROM pg_depend AS d WHERE (d.classid, d.objid, d.deptype) = (o.class, o.id, 'e')))
$$;
COMMENT ON FUNCTION fence_internal.own_objects() IS
'Returns Fence''s schemas, functions, domains and relations';

CREATE OR REPLACE FUNCTION fence_internal.owner_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT DISTINCT 'other_owner', format('%s %s', i.type, i.identity),
    quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.owner))
  FROM fence_internal.fence_owner() AS e(owner)
  JOIN fence_internal.own_objects() AS o ON o.owner <> e.owner,
    pg_identify_object(o.class, o.id, 0) AS i;
END;
COMMENT ON FUNCTION fence_internal.owner_faults() IS
'Returns fence_doctor findings about the owners of Fence''s objects';

CREATE OR REPLACE FUNCTION fence_internal.first_names(names text[]) RETURNS text STABLE LANGUAGE sql
RETURN concat_ws(' and ', array_to_string(names[1:3], ', '),
  nullif(greatest(cardinality(names) - 3, 0), 0) || ' more');
COMMENT ON FUNCTION fence_internal.first_names(text[]) IS
'Lists the first three names, and counts the others';

-- One finding for each grantee that has more than Fence gives to PUBLIC or to a writer. The calls
-- of readers and writers check fence_grants themselves, so a privilege on them opens nothing. A
-- missing USAGE on the schema excuses nothing, because a member may have it through another role.
CREATE OR REPLACE FUNCTION fence_internal.grant_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  WITH harmless AS MATERIALIZED (
      SELECT p.privilege, p.object FROM fence_internal.privileges(true) AS p
      UNION ALL SELECT p.privilege, p.object FROM fence_internal.public_privileges() AS p),
    held AS (SELECT a.grantee, o.kind, o.identity, o.name, a.privilege_type AS privilege,
        CASE a.grantee
          WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END AS role,
        nullif(a.grantor, o.owner)::regrole AS grantor,
        -- The manual recommends these, or they only report.
        o.name = ANY ('{fence.fence_protect, fence.fence_unprotect, fence.fence_protect_columns,'
              ' fence.fence_protect_mode, fence.fence_override, fence.fence_test_reset,'
              ' fence.fence_sweep, fence.fence_doctor, fence.fence_verify}')
          OR (o.name, a.privilege_type) = ('fence.fence_grants', 'SELECT')
          OR (o.name, a.privilege_type) = ('fence_internal.entry', 'INSERT')
            AND fence_internal.is_extension() AS is_usual,
        -- fence-from-sql-edition.sql leaves all of these to the former installer, as a writer of
        -- all namespaces.
        o.name = ANY ('{fence.fence_purge, fence.fence_install, fence.fence_adopt,'
            ' fence.fence_declare_restore, fence.fence_lineage_accept}') AS is_installers
      FROM fence_internal.own_objects() AS o, aclexplode(o.acl) AS a
      -- Most rows, before they are multiplied.
      WHERE ('EXECUTE', o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (a.privilege_type, o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (o.kind, a.privilege_type) <> ('SCHEMA', 'USAGE')
        AND a.grantee NOT IN (o.owner, fence_internal.fence_owner())),
    grantee AS (
      SELECT h.grantee, h.role,
        h.grantee <> 0
          AND (bool_and(h.is_usual)
            OR bool_and(h.is_usual OR h.is_installers)
              AND count(DISTINCT h.name) FILTER (WHERE h.is_installers) = 5
              AND fence_internal.is_extension()
              AND h.grantee IN (
                SELECT a.role::oid FROM fence_internal.access AS a
                WHERE a.may_write AND a.namespace IS NULL)) AS is_usual,
        ARRAY(SELECT one.name FROM held AS one WHERE one.grantee = h.grantee
          -- The tables first, because only three names are shown.
          GROUP BY one.name
          ORDER BY bool_and(one.is_usual),
            bool_or(one.kind = 'TABLE' AND one.name LIKE 'fence_internal.%') DESC,
            one.name COLLATE "C") AS names
      FROM held AS h GROUP BY h.grantee, h.role),
    revocation AS (
      -- The owner cannot revoke what another role has granted, but can take that role's right to
      -- grant it.
      SELECT h.grantee,
        format('REVOKE %s%s ON %s %s FROM %s CASCADE',
          CASE WHEN h.grantor IS NOT NULL THEN 'GRANT OPTION FOR ' END, h.privileges, h.kind,
          string_agg(h.identity, ', ' ORDER BY h.identity COLLATE "C"),
          coalesce(h.grantor::text, h.role)) AS statement
      FROM (SELECT grantee, role, grantor, kind, identity,
          string_agg(DISTINCT privilege, ', ') AS privileges
        FROM held GROUP BY grantee, role, grantor, kind, identity) AS h
      GROUP BY h.grantee, h.role, h.grantor, h.kind, h.privileges)
  SELECT CASE WHEN g.is_usual THEN 'grant_usual' ELSE 'grant_unsafe' END, 'role ' || g.role,
    fence_internal.first_names(g.names),
    (SELECT string_agg(r.statement, '; ' ORDER BY r.statement COLLATE "C") FROM revocation AS r
      WHERE r.grantee = g.grantee)
  FROM grantee AS g
  UNION ALL
  -- After a restore without privileges. Only the SQL edition gives PUBLIC a schema.
  SELECT 'privileges_lost', 'schema fence', NULL,
    CASE
      WHEN fence_internal.is_extension()
        THEN 'SELECT fence_internal.grant_access(r.rolname, a.namespace, a.may_write)'
          ' FROM fence_internal.access AS a JOIN pg_catalog.pg_roles AS r ON r.oid = a.role'
      ELSE 'SELECT fence_internal.set_privileges()' END
  WHERE NOT (fence_internal.is_extension()
      OR has_schema_privilege('public', 'fence_internal', 'USAGE'))
    OR EXISTS (
      SELECT FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
      WHERE NOT has_schema_privilege(r.oid, 'fence', 'USAGE'))
  UNION ALL
  -- A schema's USAGE is the finding above, whose repair grants the rest too.
  SELECT 'public_lacks', 'role PUBLIC', fence_internal.first_names(array_agg(DISTINCT m.name)),
    string_agg(format('GRANT %s ON %s TO PUBLIC', m.privilege, m.object), '; '
      ORDER BY m.object COLLATE "C")
  FROM (SELECT p.privilege, p.object, o.name FROM fence_internal.public_privileges() AS p
    JOIN fence_internal.own_objects() AS o ON p.object = o.kind || ' ' || o.identity
    WHERE starts_with(o.name, 'fence_internal.') GROUP BY p.privilege, p.object, o.name
    HAVING NOT coalesce(bool_or(o.acl @> makeaclitem(0, o.owner, p.privilege, false)), false)) AS m
  WHERE fence_internal.is_extension() OR has_schema_privilege('public', 'fence_internal', 'USAGE')
  HAVING count(*) > 0
$$;
COMMENT ON FUNCTION fence_internal.grant_faults() IS
'Returns fence_doctor findings about privileges on Fence''s administrative functions and internal'
' objects';
-- What fence_doctor finds of keys that pile up. SQLite's doctor_keys.cc has the same rule.

-- It reads about 256 pages of records, however many there are.
CREATE OR REPLACE FUNCTION fence_internal.idle_key_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  samples pg_catalog.numeric := pg_relation_size('fence_internal.record') / (256 * 8192.0);
BEGIN
  IF samples < 4 THEN  -- too small for so many keys
    RETURN;
  END IF;
  -- Each LIMIT keeps the planner from reading a whole table for a join.
  RETURN QUERY
  SELECT 'keys_idle', format('namespace %s', n.namespace) COLLATE "default",
    round(n.idle * samples, -4)::text,
    CASE WHEN n.claimed
      THEN '-- none: keys of this namespace are claimed at chosen epochs, which a higher floor'
        ' could refuse'
      ELSE '-- remove them with "fence sweep", unless the application chooses epochs in this'
        ' namespace: the raised floor refuses low ones' END
  FROM (SELECT r.namespace, bool_or(r.epoch >= 0 AND h.at IS NULL) AS claimed,
      count(*) FILTER (WHERE h.at < now() - interval '7 days' AND r.trimmed < 0
        AND (SELECT true FROM fence_internal.entry AS e
          WHERE (e.namespace, e.key) = (r.namespace, r.key) LIMIT 1) IS NULL
        AND (SELECT true FROM fence_internal.value AS v
          WHERE (v.namespace, v.key) = (r.namespace, r.key) AND v.value IS NOT NULL
            AND v.name <> ALL (
              '{fence.tick, fence.attempted, fence.finished, fence.skipped, fence.step}')
          LIMIT 1) IS NULL) AS idle
    FROM fence_internal.record AS r TABLESAMPLE SYSTEM (100 / samples) REPEATABLE (0)
    LEFT JOIN LATERAL (SELECT one.at FROM fence_internal.handover AS one
      WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch) LIMIT 1) AS h
      ON true
    GROUP BY r.namespace) AS n
  -- Below 100,000 by the sample's error. A few rows of a huge table prove nothing.
  WHERE n.idle * samples >= 85000 AND n.idle >= 10;
END $$;
COMMENT ON FUNCTION fence_internal.idle_key_faults() IS
'Returns fence_doctor findings about namespaces with many old keys that hold no data';

-- tgtype: 1 is FOR EACH ROW, 2 BEFORE, 4 INSERT, 8 DELETE, 16 UPDATE and 32 TRUNCATE.
CREATE OR REPLACE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT CASE
      WHEN g.oid IS NULL THEN 'own_trigger_missing'
      WHEN as_made THEN 'own_trigger_weak'
      ELSE 'own_trigger_hollow' END,
    format('trigger %s on %s', t.name, t.relation), NULL,
    format(CASE
          WHEN as_made THEN ''
          ELSE 'DROP TRIGGER IF EXISTS %2$s ON %1$s; CREATE %3$s %2$s AFTER %4$s ON %1$s'
            ' %5$s %6$sEXECUTE FUNCTION fence_internal.%2$s(); ' END
        || 'ALTER TABLE %1$s ENABLE ALWAYS TRIGGER %2$s',
      t.relation, t.name, CASE WHEN t.deferred THEN 'CONSTRAINT ' ELSE '' END || 'TRIGGER',
      t.events,
      CASE WHEN t.deferred THEN 'DEFERRABLE INITIALLY DEFERRED ' ELSE '' END || 'FOR EACH ROW',
      'WHEN (' || t.condition || ') ')
  FROM (VALUES
    ('fence_internal.assertion', 'check_at_commit', 21, 'INSERT OR UPDATE', true, NULL),
    ('fence_internal.entry', 'check_entry', 5, 'INSERT', true, 'NEW.xact_start = now()'),
    ('fence_internal.access', 'forget_grantee', 25, 'UPDATE OR DELETE', false,
      'OLD.may_write')) AS t(relation, name, type, events, deferred, condition)
  LEFT JOIN pg_trigger AS g ON (g.tgrelid, g.tgname) = (t.relation::regclass, t.name),
    coalesce((g.tgtype, g.tgfoid, g.tginitdeferred, g.tgattr::text, g.tgqual IS NULL)
        = (t.type, ('fence_internal.' || t.name)::regproc, t.deferred, '', t.condition IS NULL),
      false) AS as_made
  WHERE NOT (as_made AND g.tgenabled = 'A')
  UNION ALL
  -- Only a trigger before each row can change or skip what Fence writes.
  SELECT CASE g.tgtype & 3 WHEN 3 THEN 'own_trigger_foreign' ELSE 'own_trigger_observer' END,
    format('trigger %I on %s', g.tgname, c.oid::regclass), NULL,
    format('DROP TRIGGER %I ON %s', g.tgname, c.oid::regclass)
  FROM pg_class AS c JOIN pg_trigger AS g ON g.tgrelid = c.oid JOIN pg_proc AS p ON p.oid = g.tgfoid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND p.pronamespace <> c.relnamespace
    AND NOT g.tgisinternal
  UNION ALL
  SELECT 'own_unlogged', format('table %s', t), NULL, format('ALTER TABLE %s SET LOGGED', t)
  FROM fence_internal.logged_tables() AS t JOIN pg_class AS c ON c.oid = t
  WHERE c.relpersistence <> 'p'
  UNION ALL SELECT * FROM fence_internal.own_part_faults()
$$;

CREATE OR REPLACE FUNCTION fence_internal.calls(condition pg_node_tree, called regproc)
RETURNS boolean STABLE LANGUAGE sql RETURN condition LIKE format('%%funcid %s %%', called::oid);

-- Tables are found by their names in the catalog, because a cast would need USAGE on their schemas.
CREATE OR REPLACE FUNCTION fence_internal.protection_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  WITH protected AS (
    SELECT p.*, c.oid IS NULL AS is_gone,
      -- The schema is found first, because thousands of tenants may have a table of that name.
      (SELECT other.oid FROM fence_internal.name_parts(p.name) AS parts
        JOIN pg_class AS other ON other.relname = parts[2] AND other.relkind IN ('r', 'p')
          AND other.relnamespace
            = (SELECT n.oid FROM pg_namespace AS n WHERE n.nspname = parts[1])) AS namesake,
      -- Dropping a key column takes the triggers along, which otherwise follow it through a rename.
      (SELECT string_agg(quote_ident(k.name), ', ')
        FROM unnest(p.key_columns) AS k(name)
        WHERE CASE WHEN NOT EXISTS (
            SELECT FROM pg_attribute AS a WHERE a.attrelid = p.relation AND a.attname = k.name)
          THEN fence_internal.repaired_settings(p.relation) -> 'key_columns' @> to_jsonb(k.name)
          END) AS lost_key
    FROM fence_internal.protected AS p LEFT JOIN pg_class AS c ON c.oid = p.relation)
  SELECT 'gone', 'table ' || coalesce(p.name, p.relation::text), NULL,
    format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM protected AS p
  WHERE p.is_gone AND (p.namesake IS NULL OR p.namesake IN (SELECT relation FROM protected))
  UNION ALL
  SELECT 'renamed', 'table ' || p.relation, p.name, fence_internal.protect_call(p.relation)
  FROM protected AS p
  WHERE p.namesake IS NULL AND NOT p.is_gone AND p.name IS NOT NULL
  UNION ALL
  SELECT 'impostor', 'table ' || p.name, NULL,
    fence_internal.protect_call(p.relation, name => p.name)
      || fence_internal.settings_calls(p.relation, p.namesake)
  FROM protected AS p WHERE p.namesake NOT IN (SELECT relation FROM protected)
  UNION ALL
  SELECT 'key_dropped', 'table ' || p.relation, p.lost_key,
    format('SELECT fence.fence_unprotect(%L)', p.relation)
  FROM protected AS p WHERE NOT p.is_gone AND p.lost_key IS NOT NULL
  UNION ALL
  SELECT CASE
      WHEN g.oid IS NULL THEN 'trigger_missing'
      WHEN as_made THEN 'trigger_weak'
      ELSE 'trigger_hollow' END,
    format('trigger %s on %s', w.name, t.name), NULL,
    CASE
      WHEN as_made THEN format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', t.name, w.name)
      ELSE fence_internal.protect_call(t.protected) END
  FROM protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.relkind <> 'f'
  CROSS JOIN (VALUES
    ('fence_insert', 5), ('fence_update', 17), ('fence_delete', 9),
    ('fence_truncate', 34)) AS w(name, type)
  LEFT JOIN pg_trigger AS g ON (g.tgrelid, g.tgname) = (t.part, w.name),
    -- A row is checked in the WHEN clause.
    coalesce((g.tgtype, g.tgfoid, g.tgattr::text, g.tgconstraint <> 0)
          = (w.type, 'fence_internal.refuse_write'::regproc, '', w.type <> 34)
        AND CASE w.type
          WHEN 34 THEN g.tgqual IS NULL
          ELSE fence_internal.calls(g.tgqual, 'fence_internal.check_row')
            OR fence_internal.calls(g.tgqual, replace(w.name, '_', '_internal.check_')::regproc)
          END
        AND (g.tgparentid <> 0 OR fence_internal.declaration(g.oid) IS NOT NULL),
      false) AS as_made
  WHERE p.lost_key IS NULL AND NOT (as_made AND g.tgenabled = 'A')
    AND NOT (g.oid IS NULL AND w.type = 34 AND t.part <> t.protected)
  UNION ALL
  SELECT 'partition_new', 'table ' || t.protected_name, count(*)::text,
    format('SELECT fence_internal.protect_partitions(%L)', t.protected_name)
  FROM fence_internal.protected_part AS t
  WHERE t.part <> t.protected AND t.relkind <> 'f' AND NOT EXISTS (
    SELECT FROM pg_trigger AS g WHERE (g.tgrelid, g.tgname) = (t.part, 'fence_truncate'))
  GROUP BY t.protected_name
  UNION ALL
  SELECT 'trigger_slow', 'table ' || p.relation, NULL, fence_internal.protect_call(p.relation)
  FROM protected AS p JOIN pg_trigger AS g ON (g.tgrelid, g.tgname) = (p.relation, 'fence_insert')
  WHERE g.tgtype = 5 AND g.tgconstraint <> 0
    AND fence_internal.calls(g.tgqual, 'fence_internal.check_row')
  UNION ALL
  -- The finding copy_incomplete covers the tables of a schema-only copy.
  SELECT 'unregistered', 'table ' || d.relation,
    'its settings do not apply and fence_doctor does not check it', 'SELECT fence.fence_install()'
  FROM fence_internal.declared AS d
  WHERE d.relation NOT IN (SELECT relation FROM protected) AND EXISTS (TABLE fence_internal.lineage)
  UNION ALL
  SELECT 'detached', 'table ' || g.tgrelid::regclass, NULL,
    format('DROP TRIGGER fence_truncate ON %s', g.tgrelid::regclass)
  FROM pg_trigger AS g
  WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc
    AND g.tgrelid NOT IN (SELECT t.part FROM fence_internal.protected_part AS t)
    AND g.tgrelid NOT IN (SELECT i.inhrelid FROM pg_inherits AS i WHERE i.inhdetachpending)
  GROUP BY g.tgrelid HAVING bool_and(g.tgname = 'fence_truncate')
  UNION ALL
  SELECT kind, object, detail, repair
  FROM fence_internal.shape_faults('{fence_insert, fence_update, fence_delete, fence_truncate}')
  UNION ALL SELECT kind, object, detail, repair FROM fence_internal.column_faults()
  UNION ALL SELECT kind, object, detail, repair FROM fence_internal.declaration_faults(NULL)
  UNION ALL SELECT * FROM fence_internal.protection_choices()
$$;

CREATE OR REPLACE FUNCTION fence_internal.database_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT * FROM fence_internal.lineage_faults(fence.fence_capabilities())
  UNION ALL
  SELECT 'copy_incomplete', 'database', NULL, 'SELECT fence.fence_install()'
  WHERE NOT EXISTS (TABLE fence_internal.lineage)
  UNION ALL
  SELECT DISTINCT 'role_dropped', 'role ' || a.role, NULL,
    format('DELETE FROM fence_internal.access WHERE role = %s::oid', a.role::oid)
  FROM fence_internal.access AS a WHERE a.role NOT IN (SELECT r.oid FROM pg_roles AS r)
  UNION ALL
  SELECT 'no_writer', format('role %I', current_user), NULL,
    '-- give the application a role of its own, with fence_grant_writer'
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role WHERE a.may_write)
  UNION ALL
  SELECT 'detection_refused', 'server', u.problem,
    '-- after such an event, run SELECT fence.fence_declare_restore()'
  FROM (VALUES
    ('cluster_detection',
      'pg_control_system() is refused, so a restore into another cluster may go unnoticed'),
    ('failover_detection',
      'the WAL timeline cannot be read, so a failover or point-in-time recovery goes'
      ' unnoticed')) AS u(name, problem)
  WHERE fence.fence_capabilities()->'lacks' @> to_jsonb(u.name)
$$;

-- The repair is a comment, because only the administrator knows which standbys can be promoted.
CREATE OR REPLACE FUNCTION fence_internal.failover_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT 'failover_wait', 'setting failover_wait', wait_ms::text,
    '-- if only synchronous standbys are promoted,'
    ' run SELECT fence.fence_config(''failover_wait'', 0)'
  FROM fence_internal.setting_ms('failover_wait') AS wait_ms
  WHERE wait_ms <> 0 AND fence_internal.server_setting('synchronous_standby_names') <> ''
    AND NOT pg_is_in_recovery()
$$;

-- A waiter that has got its key keeps its ticket, and is then honoured.
CREATE OR REPLACE FUNCTION fence_internal.long_waiters()
RETURNS TABLE(pid integer, since timestamptz) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT s.pid, date_trunc('second', s.since) FROM fence_internal.sessions() AS s
  WHERE s.since < clock_timestamp() - interval '1 minute' AND s.idle_since IS NULL
    AND s.pid NOT IN (SELECT fence_internal.honoured())
    AND EXISTS (
      SELECT FROM fence_internal.lock AS t
      JOIN fence_internal.lock AS w ON w.pid = t.pid AND (w.id # 1) & 2147483647 = t.queue
      WHERE t.pid = s.pid AND t.is_ticket AND NOT w.is_ticket);
EXCEPTION WHEN insufficient_privilege THEN  -- another finding
  RETURN;
END $$;

CREATE OR REPLACE FUNCTION fence_internal.session_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT 'long_acquire', format('process %s', w.pid), w.since::text,
    '-- poll with fence_campaign, or pass a shorter wait_ms'
  FROM fence_internal.long_waiters() AS w
  UNION ALL
  SELECT 'catalog_refused', format('role %I', current_user),
    format('%s is refused, so %s', n.name, n.effect),
    format('GRANT %s %s TO %I',
      CASE WHEN n.name LIKE '%)' THEN 'EXECUTE ON FUNCTION' ELSE 'SELECT ON' END, n.name,
      current_user)
  FROM (SELECT unnest(ARRAY['pg_stat_activity', 'pg_stat_get_activity(integer)',
        'pg_stat_progress_copy', 'pg_stat_clear_snapshot()',
        'pg_terminate_backend(integer, bigint)']),
      'Fence cannot evict paused sessions'
    UNION ALL
    SELECT unnest(ARRAY['pg_locks', 'pg_blocking_pids(integer)']),
      'a call that must wait for a key can fail') AS n(name, effect)
  WHERE NOT CASE
    WHEN n.name LIKE '%)' THEN has_function_privilege(n.name, 'EXECUTE')
    ELSE has_table_privilege(n.name, 'SELECT') END
$$;

CREATE OR REPLACE FUNCTION fence_internal.may_evict(role oid,
  victim oid) RETURNS boolean STABLE LANGUAGE sql
RETURN pg_has_role(role, victim, 'USAGE')
  OR pg_has_role(role, 'pg_signal_backend', 'USAGE')
    AND pg_has_role(role, 'pg_read_all_stats', 'USAGE');

-- The repair grants pg_monitor, which includes pg_read_all_stats, because some providers' admin
-- roles can grant only that.
--
-- A role can evict its own sessions, so only another writer of a namespace may be unable to. From
-- PostgreSQL 16, a role's creator is a member that can neither use nor set it.
CREATE OR REPLACE FUNCTION fence_internal.eviction_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  WITH server AS (SELECT current_setting('server_version_num')::integer >= 160000 AS is_16),
    writes AS (
      SELECT w.oid, w.name, a.namespace FROM fence_internal.writer AS w, server
      JOIN fence_internal.access AS a ON a.may_write
      WHERE pg_has_role(w.oid, a.role, CASE WHEN is_16 THEN 'USAGE, SET' ELSE 'MEMBER' END))
  SELECT 'cannot_evict', format('role %I', w.name), NULL,
    format('GRANT pg_signal_backend, pg_monitor TO %I' || CASE WHEN r.rolinherit THEN ''
      WHEN is_16 THEN ' WITH INHERIT TRUE' ELSE '; ALTER ROLE %1$I INHERIT' END, r.rolname)
  FROM writes AS w, server JOIN pg_roles AS r ON r.oid = fence_internal.fence_owner()
  WHERE NOT fence_internal.may_evict(r.oid, w.oid)
    AND EXISTS (SELECT FROM writes AS other
      WHERE (other.namespace = w.namespace) IS NOT FALSE
        AND NOT fence_internal.may_evict(other.oid, w.oid))
$$;

-- A provider may refuse any catalog. That costs the findings of one finder, and not the others.
CREATE OR REPLACE FUNCTION fence_internal.findings()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE plpgsql AS $$
DECLARE
  finder pg_catalog.text;
BEGIN
  FOREACH finder IN ARRAY '{own_table, tool, protection, database, session, eviction, setting,'
    ' replication, failover, writer, privilege, role_setting, owner, grant, idle_key}'::text[]
  LOOP
    BEGIN
      RETURN QUERY EXECUTE format('SELECT * FROM fence_internal.%s_faults()', finder);
    EXCEPTION WHEN insufficient_privilege THEN
      RETURN QUERY SELECT 'checks_skipped', 'server', SQLERRM,
        format('-- grant that privilege to role %I, if the provider allows it', current_user);
    END;
  END LOOP;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text)
STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT *
  FROM (SELECT DISTINCT w.severity, f.object, format(w.problem, f.detail) AS problem, f.repair
    FROM fence_internal.findings() AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C",
    f.problem COLLATE "C"
$$;
CREATE OR REPLACE FUNCTION fence.fence_distribute() RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('fence_distribute')::text::void$$;
CREATE OR REPLACE FUNCTION fence.fence_namespace_set(namespace text, mode text,
  identical_repeat boolean DEFAULT false, shard_space text DEFAULT '')
RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('fence_namespace_set')::text::void$$;
CREATE OR REPLACE FUNCTION fence.fence_reset(namespace text, key text, epoch bigint)
RETURNS bigint
LANGUAGE sql AS $$SELECT fence_internal.lacks('fence_reset')::text::bigint$$;
CREATE OR REPLACE FUNCTION fence.fence_policy_set(policy text)
RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('fence_policy_set')::text::void$$;
CREATE OR REPLACE FUNCTION fence.delegation_grant(scope text, key text, holder text,
  lease_ms bigint,
  wait_ms bigint, request_id text DEFAULT NULL, node text DEFAULT NULL,
  membership_epoch bigint DEFAULT NULL)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_grant')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.delegation_renew(scope text, key text, holder text, token text,
  lease_ms bigint)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_renew')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.delegation_renew_all(holder text, lease_ms bigint)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_renew_all')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.delegation_release(scope text, key text, holder text, token text)
RETURNS boolean
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_release')::text::boolean$$;
CREATE OR REPLACE FUNCTION fence.delegation_release_all(holder text)
RETURNS bigint
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_release_all')::text::bigint$$;
CREATE OR REPLACE FUNCTION fence.delegation_recall(scope text, key text)
RETURNS boolean
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_recall')::text::boolean$$;
CREATE OR REPLACE FUNCTION fence.delegation_assert(scope text, key text, holder text, token text)
RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_assert')::text::void$$;
CREATE OR REPLACE FUNCTION fence.delegation_accept(scope text, key text, holder text, token text)
RETURNS boolean
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_accept')::text::boolean$$;
CREATE OR REPLACE FUNCTION fence.delegation_pending(holder text)
RETURNS TABLE(scope text, key text, token text)
LANGUAGE sql AS $$SELECT * FROM
  jsonb_to_record(fence_internal.lacks('delegation_pending')::text::jsonb) AS nothing(scope text,
  key text, token text)$$;
CREATE OR REPLACE FUNCTION fence.delegation_scope_set(scope text, effects text DEFAULT 'database')
RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('delegation_scope_set')::text::void$$;
CREATE OR REPLACE FUNCTION fence.membership_drain_status()
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('membership_drain_status')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.membership_install(epoch bigint, homes jsonb,
  participants jsonb DEFAULT NULL)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('membership_install')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.membership_stage(epoch bigint, homes jsonb,
  participants jsonb DEFAULT NULL)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('membership_stage')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.membership_activate(epoch bigint, digest text DEFAULT NULL)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('membership_activate')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.membership_current()
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('membership_current')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.home_set_name(name text)
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('home_set_name')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.home_of(scope text, key text)
RETURNS text
LANGUAGE sql AS $$SELECT fence_internal.lacks('home_of')::text::text$$;
CREATE OR REPLACE FUNCTION fence.fence_verify(namespace text DEFAULT NULL, key text DEFAULT NULL)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint)
LANGUAGE sql AS $$SELECT * FROM jsonb_to_record(fence_internal.lacks('fence_verify')::text::jsonb)
  AS nothing(severity text, object text, problem text, namespace text, key text, idx bigint)$$;
CREATE OR REPLACE FUNCTION fence.fenced_publish(namespace text, key text, epoch bigint, writer text,
  staged_namespace text, staged_key text, expected_last bigint)
RETURNS boolean
LANGUAGE sql AS $$SELECT fence_internal.lacks('fenced_publish')::text::boolean$$;
CREATE OR REPLACE FUNCTION fence.fence_guard_ddl(enabled boolean) RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('fence_guard_ddl')::text::void$$;
CREATE OR REPLACE FUNCTION fence.fence_assert_shard(space text, shard integer, epoch bigint,
  writer text)
RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('fence_assert_shard')::text::void$$;
CREATE OR REPLACE FUNCTION fence.shard_space_create(space text, shards bigint,
  lease_ms bigint DEFAULT 60000,
  revoke_ms bigint DEFAULT 5000)
RETURNS void
LANGUAGE sql AS $$SELECT fence_internal.lacks('shard_space_create')::text::void$$;
CREATE OR REPLACE FUNCTION fence.shard_of(space text, key text)
RETURNS integer
LANGUAGE sql AS $$SELECT fence_internal.lacks('shard_of')::text::integer$$;
CREATE OR REPLACE FUNCTION fence.executor_register(space text, executor text, writer text,
  address text,
  previous jsonb DEFAULT '[]')
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('executor_register')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.executor_renew(space text, executor text,
  claimed jsonb DEFAULT '[]',
  fenced jsonb DEFAULT '[]')
RETURNS jsonb
LANGUAGE sql AS $$SELECT fence_internal.lacks('executor_renew')::text::jsonb$$;
CREATE OR REPLACE FUNCTION fence.executor_deregister(space text, executor text)
RETURNS boolean
LANGUAGE sql AS $$SELECT fence_internal.lacks('executor_deregister')::text::boolean$$;
CREATE OR REPLACE FUNCTION fence.shard_release(space text, executor text, shards jsonb)
RETURNS bigint
LANGUAGE sql AS $$SELECT fence_internal.lacks('shard_release')::text::bigint$$;
CREATE OR REPLACE FUNCTION fence.shard_rebalance(space text)
RETURNS bigint
LANGUAGE sql AS $$SELECT fence_internal.lacks('shard_rebalance')::text::bigint$$;
CREATE OR REPLACE FUNCTION fence.shard_depose(space text, shard integer)
RETURNS boolean
LANGUAGE sql AS $$SELECT fence_internal.lacks('shard_depose')::text::boolean$$;
CREATE OR REPLACE FUNCTION fence.shard_revision(space text)
RETURNS bigint
LANGUAGE sql AS $$SELECT fence_internal.lacks('shard_revision')::text::bigint$$;
COMMENT ON FUNCTION fence.fence_distribute() IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.fence_install() IS
'Completes a schema-only copy by registering each table that has the triggers of fence_protect,'
  ' with its original settings but in mode refuse. It changes nothing in other databases, and'
  ' returns the storage format. For administrators.';
COMMENT ON FUNCTION fence.fence_test_reset() IS
'Readies a test database: adopts a clone, completes a schema-only copy, and removes all keys,'
  ' logs, values, leases, floors, executors and record locks, so that epochs restart at 1.'
  ' Protection, grants, namespace settings, shard spaces and scopes stay. Raises ZF012 unless a'
  ' word in the database''s name begins with test, or if the transaction has used a key. For'
  ' administrators.';
COMMENT ON FUNCTION fence.fence_adopt() IS
'Lets a restored, copied or upgraded database, or a subscriber, accept writes instead of raising'
  ' ZF007, and returns the lineage generation. Every key must then be claimed at a higher epoch,'
  ' and Fence triggers that the restore weakened are set back to ENABLE ALWAYS. Call it outside a'
  ' transaction block, and only after writes to the original database have stopped or if the two'
  ' may diverge.';
COMMENT ON FUNCTION fence.fence_declare_restore() IS
'Does what fence_adopt does, also in a database that Fence takes for the original, such as a'
  ' restored snapshot of a volume. All earlier owners then get ZF007. Returns the new lineage'
  ' generation. Call it outside a transaction block, before clients connect.';
COMMENT ON FUNCTION fence.fence_lineage_accept() IS
'Makes the claims from before the last promotion or move of the data directory valid again, ends'
  ' failover_wait, and returns the lineage generation. Call it outside a transaction block,'
  ' and only after a planned switchover that lost no commits. After a failover or point-in-time'
  ' recovery it could revive superseded owners.';
COMMENT ON FUNCTION fence.fence_namespace_set(text, text, boolean,
  text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.fence_purge(text, bigint) IS
'Removes up to 1000 keys that were deleted at least older_than_ms ago and are not in use, and'
  ' returns their number; call it until it returns 0. Their highest floor becomes the namespace''s'
  ' floor, above which every new key must be claimed. It must run outside a transaction block, and'
  ' if any session is waiting for a record lock in this scope, all record lock waits end with'
  ' ZF016.';
COMMENT ON FUNCTION fence.fence_sweep(text, bigint, text, boolean) IS
'Examines the 250 keys that follow after (NULL at first), removes those that hold no data and have'
  ' been free for older_than_ms, and raises the namespace''s floor to their epochs. With jobs, it'
  ' also removes the keys of jobs that have no interval. Returns {"removed", "next"}; commit, and'
  ' pass next as after until it is null.';
COMMENT ON FUNCTION fence.fence_reset(text, text, bigint) IS 'Requires the extension (ZF012).';
COMMENT ON VIEW fence.fence_namespaces IS 'Namespaces that were configured or purged. floor is the'
  ' highest epoch of any purged key.';
COMMENT ON FUNCTION fence.fence_policy_set(text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_grant(text, text, text, bigint, bigint, text, text,
  bigint) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_renew(text, text, text, text,
  bigint) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_renew_all(text, bigint) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_release(text, text, text,
  text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_release_all(text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_recall(text, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_assert(text, text, text,
  text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_accept(text, text, text,
  text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_pending(text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.delegation_scope_set(text, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.membership_drain_status() IS 'Requires the extension (ZF012).';
COMMENT ON VIEW fence.delegations IS
'Current delegations, with the holder''s fingerprint, the latest token and the time left. recovery'
  ' is true if the previous holder did not release the key. The view is empty on a standby,'
  ' because delegations are not replicated.';
COMMENT ON VIEW fence.delegation_waiters IS 'Sessions that are waiting for a record lock, and how'
  ' long each has waited.';
COMMENT ON FUNCTION fence.membership_install(bigint, jsonb,
  jsonb) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.membership_stage(bigint, jsonb,
  jsonb) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.membership_activate(bigint, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.membership_current() IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.home_set_name(text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.home_of(text, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.fence_doctor() IS
'Returns one finding for each condition that weakens the protection, with SQL that repairs it.'
  ' Severity error means that the protection does not hold, warning that it could be removed or a'
  ' likely failure would be costly, and info that the condition may be intended. For'
  ' administrators; it changes nothing and also runs on a standby.';
COMMENT ON VIEW fence.fence_refusals IS
'The latest 512 refusals of ownership and the latest 128 writes to protected tables without an'
  ' assertion, oldest first, with the session and the asserted and stored owner. Writers appear as'
  ' fingerprints. Rows survive a rollback but not a server restart.';
COMMENT ON VIEW fence.fence_stat IS
'Number of times that each ZF error was raised in this database since the server started. count is'
  ' NULL if Fence cannot store the counters, and the server log then gives the reason.';
COMMENT ON FUNCTION fence.fence_verify(text, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.fence_campaign(text, text, text, bigint, text) IS
'Takes a key for lease_ms (100 to 86400000) if it is free and the writer is first in line, and'
  ' returns {"owned": true, "epoch", "last", "remaining_ms"}. Otherwise it keeps a place in line,'
  ' without waiting, and returns {"owned": false, "position", "remaining_ms", "label"}. A repeat'
  ' by the owner renews its lease. Raises ZF010 for a label of more than 255 bytes, and ZF012'
  ' where fence_acquire does.';
COMMENT ON FUNCTION fence.fence_resign(text, text, text) IS
'Releases the key if the writer owns it, as fence_release does, or leaves its line. Returns false'
  ' if it did neither.';
COMMENT ON VIEW fence.fence_candidates IS
'The owner of each running lease at position 0, and the campaigns that wait for a key from'
  ' position 1, each with its label and since when it has owned or waited.';
COMMENT ON VIEW fence.fence_history IS
'The latest ended ownerships of each key, with the cause, the old owner and its successor.'
' An expired lease or a release that nobody has followed has a row without seq.';
COMMENT ON FUNCTION fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint) IS
'Polls like fence_campaign, unless the tick is done or a success began less than min_interval_ms'
  ' before the first poll, which was waited_ms ago. Returns "state": "yours" with the "run" for'
  ' fence_finish, or "busy", each with the members of fence_campaign; or "done" or "overtaken"'
  ' with the stored "tick", after resigning the writer. Raises ZF010 without a tick or an'
  ' interval, and ZF012 for a stored mark that is no integer or a stored tick that is far ahead.';
COMMENT ON FUNCTION fence.fence_step(text, text, bigint, text, text) IS
'Deprecated: only the clients of 0.10.0 call it, and the release after 0.11.0 removes it. Use'
  ' fence_assert.';
COMMENT ON FUNCTION fence.fence_finish(text, text, bigint, text, text, text) IS
'Asserts the key, marks a run of fence_once as done in this transaction, and returns true. Without'
  ' steps, the commit raises ZF013 if another transaction has marked the run and this one has'
  ' written rows of your tables. With steps '''' or ''failed'', it returns true at once if this'
  ' epoch has marked the run; otherwise '''' marks it, and ''failed'' returns false without'
  ' writing. Raises ZF010 for a malformed run or steps, and one of ZF001 to ZF004 if the epoch and'
  ' writer do not own the key.';
COMMENT ON FUNCTION fence.fence_acquire(text, text, bigint, bigint) IS
'Takes a key for lease_ms (0, or 100 to 86400000), waiting up to wait_ms (0 to 86400000) for'
  ' another owner''s lease to end, and returns {"epoch", "writer", "last", "remaining_ms"}. Inside'
  ' a transaction block it also asserts the key and locks it, so commit promptly. Raises ZF016 if'
  ' the key is still leased, and ZF012 if the namespace is unfenced or bound to a shard space, or'
  ' for a takeover in a block above READ COMMITTED.';
COMMENT ON FUNCTION fence.try_fence_acquire(text, text, bigint, bigint) IS
'Takes a key like fence_acquire and adds "owned": true to the result. Instead of raising ZF016, it'
  ' returns "owned": false with the members of the error detail. With a wait_ms of 0, it also does'
  ' so if the key has changed hands since the calling statement''s snapshot.';
COMMENT ON FUNCTION fence.fence_lock(text, text, bigint, bigint) IS
'Takes and asserts a key until the transaction ends, waiting up to wait_ms (0 to 86400000) for it,'
  ' and returns {"epoch", "writer", "last", "remaining_ms"}. A waiter evicts the transaction only'
  ' after lease_ms (100 to 86400000), and only if it is idle. If this transaction already holds'
  ' the key by a lock or a try, it returns the same epoch and writer, and lease_ms counts if it'
  ' ends later. Raises ZF016 if the key is still taken, and ZF012 where fence_acquire does, in a'
  ' lone SELECT outside a transaction block, above READ COMMITTED, or if the transaction has'
  ' asserted the key without taking it.';
COMMENT ON FUNCTION fence.try_fence_lock(text, text, bigint) IS
'Takes and asserts a key like fence_lock and returns true, or returns false at once if another'
  ' transaction has the key, a lease runs, a caller waits for it, or the key has changed hands'
  ' since the calling statement''s snapshot. It evicts a holder that is past its lease_ms (100 to'
  ' 86400000) and idle. If this transaction has already taken the key, it returns true, and'
  ' lease_ms counts if it ends later. Raises the errors of fence_lock, except ZF016.';
COMMENT ON FUNCTION fence.fence_renew(text, text, bigint, text, bigint) IS
'Extends the owner''s lease to at least lease_ms (0, or 100 to 86400000) from the commit, and'
  ' returns {"remaining_ms"}. Raises one of ZF001 to ZF004 if the epoch and writer do not own the'
  ' key.';
COMMENT ON FUNCTION fence.fence_renew_many(jsonb, bigint) IS
'Extends the lease of each {"namespace", "key", "epoch", "writer"} in an array of at most 100000'
  ' to at least lease_ms (0, or 100 to 86400000), without waiting or asserting, and evicts the'
  ' paused transactions of earlier owners of those keys. Returns an array of {"index", "code"} for'
  ' those that it could not renew, with ZF016 for a locked key. Raises ZF010 for a malformed'
  ' element.';
COMMENT ON FUNCTION fence.fence_release(text, text, bigint, text) IS
'Releases the key when the transaction commits, and wakes the first waiter. Entries and values'
  ' remain, and later writes under this epoch are refused. Only a release that returns true'
  ' asserts the key. If the caller is not the owner, it returns false, or raises one of ZF001 to'
  ' ZF004 if the transaction has written rows but asserted no key.';
COMMENT ON FUNCTION fence.fence_depose(text, text, bigint) IS
'Ends the ownership of a key, and returns whether it had an owner. It locks the key, and lets the'
  ' transaction write the key''s protected rows. If epoch is given and is not the key''s, it does'
  ' nothing and returns false. Raises ZF012 where fence_acquire does.';
COMMENT ON VIEW fence.fence_leases IS
'Running leases, with the owner''s epoch and writer fingerprint, the time left, and the number of'
  ' waiting campaigns and callers of fence_acquire.';
COMMENT ON FUNCTION fence.fenced_drop_prefix(text, text, bigint, text, bigint) IS
'Trims the log through through_idx (0 to 2^63-1) and returns the number of entries removed. The'
  ' key keeps its last idx, and writing a trimmed idx again raises ZF013. It waits for other trims'
  ' by the same owner and raises the ownership errors of fenced_append.';
COMMENT ON FUNCTION fence.fenced_delete(text, text, bigint, text) IS
'Deletes a key with its entries and values, and returns the number of entries removed (0 if this'
  ' owner has already deleted it). The epoch remains as the key''s floor, so the next claim must'
  ' be higher. It locks and flushes as a claim does, and raises the ownership errors of'
  ' fenced_append.';
COMMENT ON FUNCTION fence.fenced_put(text, text, bigint, text, text, bytea) IS
'Stores a small value of the key under a name of 1 to 255 bytes, overwriting any earlier one.'
  ' Returns false if this epoch has already stored the same value. It waits for other value'
  ' changes by the same owner and raises the ownership errors of fenced_append.';
COMMENT ON FUNCTION fence.fenced_put_text(text, text, bigint, text, text, text) IS
'Stores a value like fenced_put, using the UTF-8 bytes of a text.';
COMMENT ON FUNCTION fence.fenced_remove(text, text, bigint, text, text) IS
'Removes a named value and returns whether it existed. Raises the ownership errors of'
  ' fenced_append.';
COMMENT ON FUNCTION fence.fenced_publish(text, text, bigint, text, text, text,
  bigint) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.oplog_keys(text, text, text, bigint) IS
'Returns up to max undeleted keys of the namespace (all if NULL) that start with prefix, in byte'
  ' order, from the caller''s snapshot. To get the next page, pass the last key as after.';
COMMENT ON FUNCTION fence.oplog_metadata_upsert(text, text, bigint, text) IS
'Claims a key at an epoch (0 to 2^63-1) above the stored one, for a writer (a secret UUID), and'
  ' returns the highest idx ever stored in its log, or NULL; the owner may repeat its claim. The'
  ' claim waits for commits in progress, locks the key until its own commit, is always flushed,'
  ' and also asserts the key inside a transaction block. Raises ZF001 for a lower epoch, ZF002 if'
  ' another writer has this epoch, and ZF012 for a takeover in a block above READ COMMITTED.';
COMMENT ON FUNCTION fence.try_oplog_metadata_upsert(text, text, bigint, text) IS
'Claims a key like oplog_metadata_upsert and returns {"owned": true, "last"}. Instead of raising'
  ' ZF001 or ZF002, it returns "owned": false with the members of the error detail.';
COMMENT ON FUNCTION fence.oplog_metadata_upsert_many(text, jsonb, text) IS
'Claims several keys with one flush, all or none. It takes [{"key", "epoch"}] and returns [{"key",'
  ' "last"}] in the same order. Locks and errors are those of oplog_metadata_upsert.';
COMMENT ON FUNCTION fence.fenced_append(text, text, bigint, text, bigint, bytea) IS
'Stores one log entry at idx (0 to 2^63-1) and returns idx; a retry with the same idx, payload and'
  ' epoch succeeds, but its commit raises ZF013 if the transaction has also written rows of your'
  ' tables. The epoch and writer must own the key, both at the call and at commit, whatever the'
  ' snapshot. Raises ZF001 for a stale epoch, ZF002 for another writer, ZF003 if the key has no'
  ' owner, ZF004 for an epoch that was not claimed, and ZF013 if the idx is taken.';
COMMENT ON FUNCTION fence.fenced_append_text(text, text, bigint, text, bigint, text) IS
'Appends like fenced_append, storing the UTF-8 bytes of a text. Use it for strings, because'
  ' fenced_append reads their backslashes as bytea escapes.';
COMMENT ON FUNCTION fence.fenced_append_many(text, text, bigint, text, bigint[], bytea[], bigint) IS
'Stores a batch of log entries, all or none, and returns the number of new ones. Raises ZF013'
  ' unless the log ends at expected_last (-1 for an empty log, NULL to skip the check). Other'
  ' errors are those of fenced_append.';
COMMENT ON FUNCTION fence.fenced_append_new(text, text, bigint, text, bigint[], bytea[], bigint) IS
'Stores a batch of log entries like fenced_append_many, and returns their number. Raises ZF013 if'
  ' any of them is already stored, so that a repeat of its transaction fails. The detail has'
  ' already_stored true if all of them are. Other errors are those of fenced_append_many.';
COMMENT ON FUNCTION fence.oplog_read(text, text, bigint, bigint, bigint) IS
'Returns up to max entries (all if NULL) from from_idx through to_idx (no upper bound if NULL), in'
  ' ascending order. It reads the caller''s snapshot and does not lock or assert the key.';
COMMENT ON FUNCTION fence.oplog_trimmed(text, text) IS
'Returns the highest trimmed idx of a key''s log, or NULL if the log has not been trimmed or the'
  ' key does not exist. Call it after oplog_read, which has missed no entry if its from_idx is'
  ' above the result. It does not lock or assert the key.';
COMMENT ON FUNCTION fence.fence_check(text, text, bigint, text) IS
'Returns true if the epoch and writer own the key in the latest committed state, and otherwise'
  ' raises the ownership errors of fenced_append. It does not assert the key or mark the'
  ' transaction rollback-only. Call it before an action outside the database.';
COMMENT ON FUNCTION fence.fence_fingerprint(text) IS 'Returns the 8 hex digits that identify a'
  ' writer in views and errors.';
COMMENT ON FUNCTION fence.fence_capabilities() IS
'Returns a JSON object with the engine, its version, the version and storage format of Fence, and'
  ' whether this database accepts fenced writes.';
COMMENT ON VIEW fence.oplog_metadata IS 'Owner of each key, as its epoch and writer fingerprint.';
COMMENT ON VIEW fence.oplog_entries IS 'Entries of all logs.';
COMMENT ON VIEW fence.oplog_status IS
'All keys, including deleted ones, with their owner or floor, first and last idx, and number of'
  ' entries. last_idx includes trimmed entries.';
COMMENT ON VIEW fence.fenced_values IS
'Named values of all keys, with the epoch under which each was stored (NULL for an unfenced'
  ' write).';
COMMENT ON VIEW fence.fence_holders IS
'Open transactions that have asserted a key, a delegation or a shard. Each row shows whether the'
  ' assertion is that of the current owner, and how long the transaction has been open and idle. A'
  ' transaction with more than 64 keys shows its first 64 and one more row with the state many.';
COMMENT ON FUNCTION fence.fence_drain(text, text, bigint, text, bigint) IS
'Waits up to timeout_ms for the open transactions that had asserted the key under a superseded'
  ' epoch when the call began, and returns false on timeout. The caller must own the key or its'
  ' shard.';
COMMENT ON FUNCTION fence.fence_evict(text, text, bigint, text) IS
'Terminates the other sessions that have asserted the key and stay idle in their transaction for'
  ' evict_after, including the owner''s own, and returns their number. It spares a'
  ' committing session and an uncommitted acquire, campaign or depose that is still safe from'
  ' eviction, and only a superuser can evict a superuser. The caller must own the key or its'
  ' shard.';
COMMENT ON FUNCTION fence.fence_guard_ddl(boolean) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.fence_protect(regclass, text, jsonb, text, text, text) IS
'Protects a table and all of its partitions, so that TRUNCATE, and any write to a row whose key'
  ' the transaction has not asserted, raises ZF005. A row''s key comes from key_columns (a JSON'
  ' array of NOT NULL columns of the types that fence_key accepts) or is the constant key; by is'
  ' epoch, shard, delegation or any, and subscriber is refuse or apply for logically replicated'
  ' changes. The call is for the table''s owner, blocks its writers until commit, and raises ZF012'
  ' if the table cannot be protected. A repeated call also blocks readers, repairs the triggers'
  ' and keeps the table''s settings.';
COMMENT ON FUNCTION fence.fence_unprotect(regclass) IS
'Removes the protection from a table, or from a dropped table given by its OID. The call is for'
  ' the table''s owner and locks the table exclusively. Raises ZF012 if the table is not'
  ' protected.';
COMMENT ON FUNCTION fence.fence_assert(text, text, bigint, text) IS
'Lets the rest of the transaction write the key''s rows in protected tables, provided that the'
  ' epoch and writer own the key now and at commit. It does not block a takeover, and ROLLBACK TO'
  ' undoes it. Raises one of ZF001 to ZF004 and marks the transaction rollback-only if the caller'
  ' is not the owner, and raises ZF012 outside a transaction block, DO block or procedure, or for'
  ' a second epoch of the same key.';
COMMENT ON FUNCTION fence.fence_assert_many(text, jsonb, bigint, text) IS
'Asserts several keys like fence_assert, all or none. keys is a JSON array of strings or integers,'
  ' all owned at the same epoch by the same writer.';
COMMENT ON FUNCTION fence.fence_assert_keys(text, text[], bigint, text) IS
'Asserts several keys like fence_assert_many, taking an SQL array of keys.';
COMMENT ON FUNCTION fence.fence_assert_shard(text, integer, bigint,
  text) IS 'Requires the extension (ZF012).';
COMMENT ON VIEW fence.fence_protected IS 'Protected tables, with the arguments that were given to'
  ' fence_protect.';
COMMENT ON FUNCTION fence.fence_protect_columns(regclass, jsonb, text) IS
'Lets anyone update the columns of a protected table that are not in columns (a JSON array of'
  ' names, or NULL for all) or in its key. DELETE still needs an assertion, and so does INSERT'
  ' unless inserts is anyone. The call is for the table''s owner and blocks its writers until'
  ' commit. Raises ZF012 for an unprotected table, a partition, or an unknown or generated column.';
COMMENT ON FUNCTION fence.fence_protect_mode(regclass, text) IS
'Sets what happens to a write without an assertion: refuse raises ZF005, and warn allows it with a'
  ' WARNING and sets warned_at in fence_protected_settings. The call is for the table''s owner,'
  ' waits for its open writers and blocks new ones until commit. Raises ZF010 for another mode,'
  ' and ZF012 for an unprotected table or a partition.';
COMMENT ON FUNCTION fence.fence_override(regclass) IS
'Lets the rest of the transaction write and truncate a protected table without assertions. It'
  ' blocks nobody, ROLLBACK TO undoes it, and it is recorded in the server log. The call is for'
  ' the table''s owner. Raises ZF012 for an unprotected table or a partition, and outside a'
  ' transaction block, DO block or procedure.';
COMMENT ON VIEW fence.fence_protected_settings IS
'Protected tables, with the settings of fence_protect_columns and fence_protect_mode. warned_at is'
  ' about when a write without an assertion last committed in mode warn.';
COMMENT ON FUNCTION fence.shard_space_create(text, bigint, bigint,
  bigint) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.shard_of(text, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.fence_shard(text, integer) IS
'Returns the shard of a key, from 0 to shards - 1, as the clients compute it for a fleet.'
' Raises ZF010 for NULL, an invalid key, or shards below 1.';
COMMENT ON FUNCTION fence.executor_register(text, text, text, text,
  jsonb) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.executor_renew(text, text, jsonb,
  jsonb) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.executor_deregister(text, text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.shard_release(text, text, jsonb) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.shard_rebalance(text) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.shard_depose(text, integer) IS 'Requires the extension (ZF012).';
COMMENT ON FUNCTION fence.shard_revision(text) IS 'Requires the extension (ZF012).';
COMMENT ON VIEW fence.shard_assignments IS
'Owner and epoch of each shard, with executors and writers as fingerprints; epoch is NULL if the'
  ' shard never had an owner. remaining_ms is the time left on the owner''s lease (NULL if it was'
  ' stored under another boot), ownerless_ms and revoke_ms are the times since the shard lost its'
  ' owner or its owner was told of its recall, and next is the executor that will receive it.';
COMMENT ON VIEW fence.executors IS
'Executor leases, with the numbers of owned shards, recalled shards and recent replacements at the'
  ' address. remaining_ms is 0 for an expired lease that has not been cleaned up, and NULL if the'
  ' lease was stored under another boot.';

-- Drivers send integers and UUIDs with their types, and PostgreSQL casts neither to text, nor a
-- bigint to an integer. Each function that traits.sql marks gets an overload for every other type
-- of its key, writer, executor and shard. The planner inlines it. An untyped argument still
-- resolves to text, which is the preferred string type. An upgrade runs this again, and creates
-- only the overloads that are missing or whose defaults have changed.
DO $$
DECLARE
  one pg_catalog.record;
  quoting pg_catalog.text := current_setting('quote_all_identifiers');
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

-- A function whose body is parsed at run time must not resolve names by its caller's search_path.
-- Plans are cached while the tables may be empty, and a sequential scan chosen then would stay.
-- Penalizing that scan would turn on JIT compilation where there is no other plan. A function that
-- sets enable_seqscan itself has no such query, and would notice the cost of each further setting.
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp %s',
      p.oid::regprocedure,
      CASE WHEN p.prosecdef AND (p.proconfig @> '{enable_seqscan=off}') IS NOT TRUE
        THEN 'SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off' END),
    ';')
  FROM pg_proc AS p
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND p.prosqlbody IS NULL
    AND p.ctid::text IS DISTINCT FROM current_setting('fence_script.earlier')::jsonb
        ->> format('%s/%s', p.tableoid, p.oid));
-- This takes it from the marked functions again, or else gives it to all.
PERFORM fence.fence_pin_search_path(pinned);

-- Takes from each object that is newer than note-objects.sql what PUBLIC and ALTER DEFAULT
-- PRIVILEGES gave it, and grants it to the readers and writers that traits.sql names.
DO $$
DECLARE
  earlier pg_catalog.jsonb := current_setting('fence_script.earlier');
  one pg_catalog.record;
  initial pg_catalog.aclitem[];
BEGIN
  FOR one IN
    SELECT *
    FROM (SELECT tableoid, oid, pronamespace, format('FUNCTION %s', oid::regprocedure), proacl,
          proowner
        FROM pg_proc
      UNION ALL
      SELECT tableoid, oid, relnamespace, format('TABLE %s', oid::regclass), relacl, relowner
      FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'f', 'S')
      UNION ALL
      SELECT tableoid, oid, typnamespace, format('DOMAIN %s', oid::regtype), typacl, typowner
      FROM pg_type WHERE typtype = 'd'
      UNION ALL
      SELECT tableoid, oid, oid, format('SCHEMA %I', nspname), nspacl, nspowner
      FROM pg_namespace) AS o(class, id, schema, object, acl, owner)
    WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
      AND earlier->format('%s/%s', o.class, o.id) IS NULL
  LOOP
    EXECUTE concat_ws(', ', format('REVOKE ALL ON %s FROM PUBLIC', one.object),
      (SELECT string_agg(a.grantee::regrole::text, ', ') FROM aclexplode(one.acl) AS a
        WHERE a.grantee NOT IN (0, one.owner)));
    initial := (
      SELECT initprivs FROM pg_init_privs
      WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0));
    EXECUTE coalesce((
        SELECT string_agg(DISTINCT format('GRANT %s ON %s TO %s', p.privilege, p.object, a.role),
          ';')
        FROM (SELECT may_write, array_agg(role) AS roles FROM fence_internal.access
            WHERE role IN (SELECT oid FROM pg_roles) GROUP BY 1) AS g,
          fence_internal.privileges(g.may_write) AS p, unnest(g.roles) AS a(role)
        WHERE p.object = one.object),
      '');
    -- A GRANT in an extension's script counts as the extension's own, and pg_dump would leave it
    -- out.
    IF initial IS NOT NULL THEN
      UPDATE pg_init_privs SET initprivs = initial
      WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0);
    END IF;
  END LOOP;
END $$;

-- A restore without privileges leaves every function to PUBLIC, so USAGE alone would open them all.
IF has_function_privilege('public', 'fence_internal.set_privileges()', 'EXECUTE')
  AND NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
THEN
  PERFORM fence_internal.set_privileges();
ELSE
  PERFORM fence_internal.grant_to_public();
END IF;

-- Earlier releases have these, and no call of the last release uses them.
EXECUTE coalesce((
    SELECT 'DROP FUNCTION ' || string_agg(p.oid::regprocedure::text, ', ') FROM pg_proc AS p
    WHERE p.pronamespace = 'fence_internal'::regnamespace
      AND p.proname IN ('await_key', 'await_turn', 'earlier_ticket', 'evict',
        'evict_earlier_owners', 'evict_holders', 'has_listed_enough', 'is_first', 'judge_claim',
        'remaining_ms', 'renew_at_once', 'take', 'take_in_turn', 'take_next', 'take_ticket',
        'with_lock_timeout')),
  '');
IF installed IS NOT NULL AND old_version < '{0,10,0}' THEN
  DROP VIEW fence_internal.config, fence_internal.running_lease;
END IF;
-- These overloads must be inlined, but a user or an earlier release may have pinned them.
EXECUTE (
  SELECT string_agg(format('ALTER FUNCTION %s RESET search_path', p.oid::regprocedure), ';')
  FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace
    AND p.proname IN ('try_fence_acquire', 'try_fence_lock'));

-- What earlier releases lack, and the definitions do not create. This runs with the new functions.
IF old_version = '{0,2,0}' THEN
  UPDATE fence_internal.protected SET name = relation::text WHERE name IS NULL;
  -- So that fence_purge finds the keys that are already released.
  INSERT INTO fence_internal.handover SELECT namespace, key, epoch, now(), true
  FROM fence_internal.record WHERE writer IS NULL AND deleted_at IS NULL;
  PERFORM setval('fence_internal.upgraded_branch', fence_internal.current_branch());
  -- Only missing overloads are generated.
  EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s PARALLEL SAFE', p.oid::regprocedure), ';')
    FROM pg_proc AS p WHERE p.pronamespace = 'fence'::regnamespace
      AND p.proname IN ('fence_key', 'fence_fingerprint'));
ELSIF old_version = '{0,3,0}' THEN
  -- A subscriber that has been adopted refuses the publisher's rows in the new tables too.
  EXECUTE coalesce((
      SELECT string_agg(format('CREATE TRIGGER refuse_replicated AFTER INSERT OR UPDATE OR DELETE'
            ' ON fence_internal.%s FOR EACH ROW'
            ' EXECUTE FUNCTION fence_internal.refuse_replicated();'
            ' ALTER TABLE fence_internal.%1$s ENABLE REPLICA TRIGGER refuse_replicated',
          name),
        ';')
      FROM unnest('{history, released}'::text[]) AS name, pg_trigger AS g
      WHERE (g.tgrelid, g.tgname) = ('fence_internal.record'::regclass, 'refuse_replicated')),
    '');
END IF;
IF EXISTS (SELECT FROM fence_internal.keyless_tables()) THEN
-- Adds the primary keys that releases before 0.6.0 lack. That blocks Fence's calls until the
-- commit, so it comes last, and is left out in a transaction block if other sessions are connected.
-- It is also left out under logical replication, whose two sides must agree on the keys.
IF (statement_timestamp() = now() AND current_query() !~* E'^\\s*(BEGIN|START)'
    OR NOT EXISTS (SELECT FROM pg_stat_activity AS a
      WHERE a.datname = current_database() AND a.pid <> pg_backend_pid()
        AND a.usesysid IS NOT NULL))
  AND NOT EXISTS (SELECT FROM pg_publication_tables AS p
    WHERE (p.schemaname, p.tablename) = ('fence_internal', 'access'))
  AND NOT EXISTS (
    SELECT FROM pg_subscription_rel AS s WHERE s.srrelid = 'fence_internal.access'::regclass)
THEN
  -- It never joins the queue for a lock, so no call waits behind it and none can deadlock with it.
  FOR attempt IN 1..50 LOOP
    BEGIN
      PERFORM fence_internal.add_primary_keys(wait => false);
      EXIT;
    EXCEPTION
      WHEN lock_not_available THEN
        PERFORM pg_sleep(0.004);
      WHEN integrity_constraint_violation OR serialization_failure THEN  -- the snapshot is too old
        EXIT;
    END;
  END LOOP;
END IF;
END IF;
END;
PERFORM set_config('lock_timeout', earlier_timeout, true);
EXCEPTION WHEN lock_not_available THEN
  RAISE 'could not upgrade Fence within the lock timeout of %, because another transaction is using'
        ' one of its views or tables',
    upgrade_timeout USING ERRCODE = '55P03',
    HINT = 'nothing has changed; repeat the upgrade when that transaction, such as a pg_dump, has'
      ' ended';
END;
  END IF;

  IF installed IS NULL THEN
    PERFORM fence.fence_install();
  ELSIF NOT EXISTS (TABLE fence_internal.lineage) THEN
    PERFORM fence.fence_install(),
      CASE WHEN NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
        THEN fence_internal.set_privileges() END;
    RAISE NOTICE 'completed this schema-only copy of Fence, which has no grants;'
      ' call fence_grant_writer again';
  END IF;
  IF current_setting('role') <> callers_role THEN
    PERFORM set_config('role', callers_role, true);
  END IF;
  PERFORM set_config('search_path', callers_path, true);
END
$fence$;
