-- What Fence grants to PUBLIC. fence_doctor reports anything more.
--
-- Views, triggers and fence_protect call these functions as their user. With the installer's
-- privileges, check_row, list_keys and pending_trim read only the caller's own assertions, passes
-- at most reports a write, owned_columns and list_exemptions tell what a write would show,
-- may_replicate answers only a replication worker, and not_in_future notes a stored time. Those
-- that take an invoker check what their released function does; see callers.sql. The others require
-- the table's owner.
-- A CHECK calls fence_key or fence_shard as whoever inserts the row, and ANALYZE as its owner.
CREATE FUNCTION fence_internal.public_privileges()
RETURNS TABLE(privilege text, object text) STABLE LANGUAGE sql AS $$
  VALUES ('USAGE', 'SCHEMA fence_internal'),
    ('SELECT', format('TABLE %s', 'fence_internal.readable_place'::regclass))
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure) FROM pg_proc AS p
  WHERE p.pronamespace = 'fence_internal'::regnamespace
    AND p.proname = ANY ('{check_row, register, refuse_write, drop_triggers, tree, table_fault,'
        ' joined, refuse, require, lacks, plain, escaped, checked, name_fault, string_fault,'
        ' check_list, elements, fingerprint, pending_trim, ms_since, key_lock, queue, ms_left,'
        ' sessions, may_replicate, places, place_counts, check_update, passes, own_protection,'
        ' require_protection, store_mode, column_names, declare_settings, owned_columns,'
        ' not_in_future, lease_began, ms_between, end_of, list_keys, keys_listed,'
        ' has_listed_enough, asserted_keys, list_exemptions, needs_exemptions, exemptions,'
        ' is_current, is_exempt, to_blank, check_insert, check_delete, is_exempt_update,'
        ' key_expression, conditions, read_log, read_keys, update_list, update_mode,'
        ' require_relation}')
    OR p.pronamespace = 'fence'::regnamespace AND p.proname IN ('fence_key', 'fence_shard')
$$;

-- Also the repair after a restore without privileges.
CREATE FUNCTION fence_internal.set_privileges() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC;
  REVOKE ALL ON DOMAIN fence_internal.invoker FROM PUBLIC;
  EXECUTE (SELECT string_agg(format('GRANT %s ON %s TO PUBLIC', p.privilege, p.object), ';')
    FROM fence_internal.public_privileges() AS p);
  PERFORM fence_internal.grant_access(r.rolname, a.namespace, a.may_write)
  FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role;
END $$;
