-- What only the extension has exists here too, so that a program gets ZF012 and not "does not
-- exist".

DO $$
DECLARE
  one record;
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
