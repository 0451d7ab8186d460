-- A row applies to every function and view of its name. Without one, a function is for
-- administrators.
--
--   access      which grant includes it: 'read' (readers and writers) or 'write' (writers)
--   overloaded  it also takes integers and UUIDs as its key, writer, executor and shard
--               (overloads.sql)
--   routed      Citus runs it on the node of its key (distribution.sql)
CREATE FUNCTION fence_internal.traits()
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
