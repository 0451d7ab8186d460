-- Also the repair after a restore without privileges.
CREATE FUNCTION fence_internal.set_privileges() RETURNS void LANGUAGE sql AS $$
  REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC;
  -- Views, triggers and fence_protect call these as their user. With the installer's privileges, check_row and
  -- pending_trim read only the caller's own assertions, check_update and passes at most report a write, may_replicate
  -- answers only a replication worker, and the others require the table's owner.
  GRANT USAGE ON SCHEMA fence_internal TO PUBLIC;
  GRANT EXECUTE ON FUNCTION fence_internal.check_row, fence_internal.register, fence_internal.refuse_write, fence_internal.drop_triggers,
    fence_internal.tree, fence_internal.table_fault, fence_internal.joined, fence_internal.refuse, fence_internal.require,
    fence_internal.lacks, fence_internal.plain, fence_internal.escaped, fence_internal.checked, fence_internal.name_fault,
    fence_internal.string_fault, fence_internal.check_list, fence_internal.elements, fence_internal.fingerprint,
    fence_internal.pending_trim, fence_internal.ms_since, fence_internal.key_lock, fence_internal.queue,
    fence_internal.ms_left, fence_internal.sessions, fence_internal.may_replicate, fence_internal.places,
    fence_internal.place_counts, fence_internal.check_update, fence_internal.owned_columns, fence_internal.passes, fence_internal.own_protection,
    fence_internal.require_protection, fence_internal.store_mode, fence_internal.column_names, fence_internal.declare_settings TO PUBLIC;
  GRANT SELECT ON fence_internal.readable_place TO PUBLIC;
  SELECT fence_internal.grant_access(r.rolname, a.namespace, a.may_write)
    FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
$$;
