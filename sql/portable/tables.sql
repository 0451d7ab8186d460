-- The epoch is part of the key of all that an owner writes before its commit, so a successor
-- never waits for a paused predecessor's rows.

CREATE SCHEMA fence;
COMMENT ON SCHEMA fence IS 'Public functions and views of Fence (SQL edition). Most of their'
' comments describe the extension; docs/operations/managed.md lists the differences.';
CREATE SCHEMA fence_internal;
COMMENT ON SCHEMA fence_internal IS 'Internal tables and functions of Fence, not for direct use';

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
-- A backward scan returns merged entries oldest first; see fence_candidates. No call waits for
-- this statement's lock.
ALTER INDEX fence_internal.lease_pkey SET (deduplicate_items = off);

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

-- When a table was last written in mode warn. Its latest row counts.
CREATE TABLE fence_internal.warned(relation regclass NOT NULL, at timestamptz NOT NULL,
  PRIMARY KEY (relation, at)) WITH (vacuum_truncate = false);

-- The calls of fence_override. No trigger removes a row at commit, because SET CONSTRAINTS could
-- fire it early. A dump may bring the row to a cluster that repeats the transaction id, but not its
-- start.
CREATE UNLOGGED TABLE fence_internal.override(xact xid8, began timestamptz, relation regclass,
  PRIMARY KEY (xact, began, relation)) WITH (vacuum_truncate = false);

-- A NULL namespace means all of them. The id is only for replication tools, and an upgraded
-- database may lack it: see add_primary_keys.
CREATE TABLE fence_internal.access(role regrole NOT NULL, namespace text COLLATE "C",
  may_write boolean NOT NULL, id uuid NOT NULL DEFAULT gen_random_uuid() PRIMARY KEY);
CREATE INDEX access_namespace ON fence_internal.access(coalesce(namespace, ''));

-- A trim that this transaction has not yet committed. A view cannot read an unlogged table on a
-- standby.
-- [PUBLIC may execute] It reads only this transaction's assertions.
CREATE FUNCTION fence_internal.pending_trim(ns text, key text)
RETURNS bigint STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT a.trimmed FROM fence_internal.assertion AS a
    WHERE (a.xact, a.namespace, a.key)
      = (pg_current_xact_id_if_assigned(), ns COLLATE "C", pending_trim.key COLLATE "C"));
END $$;

-- Each record with the range of its log. A trim or delete skips the rows that a paused predecessor
-- has locked, so an entry exists only if its epoch is above buried and its idx above trimmed.
CREATE VIEW fence_internal.log AS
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
CREATE VIEW fence_internal.log_entry AS
SELECT l.namespace, e.key, e.idx, e.epoch, e.payload FROM fence_internal.log AS l
JOIN fence_internal.entry AS e
  ON (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried AND e.idx > l.trimmed;

-- Only a superuser can give a custom parameter a lasting value, so the settings are in a table.
CREATE VIEW fence_internal.setting_value AS
SELECT d.name,
  coalesce((SELECT s.value FROM fence_internal.setting AS s WHERE s.name = d.name),
    d.fallback) AS value,
  d.lowest, d.highest
FROM (VALUES (@evict_after), (@commit_wait), (@failover_wait), (@history_rows)) AS d(
  name, fallback, lowest, highest);
-- It is VOLATILE so that its snapshot follows its table lock; see reads.sql.
CREATE FUNCTION fence_internal.setting_ms(name text) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT s.value FROM fence_internal.setting_value AS s WHERE s.name = setting_ms.name);
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.ms_since(moment timestamptz) RETURNS bigint LANGUAGE sql
RETURN floor(date_part('epoch', clock_timestamp() - moment) * 1000);
