-- What fence_doctor finds of record locks.
CREATE FUNCTION fence_internal.home_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'counter_set_back', 'sequence fence_internal.delegation_counter', h.highest::text,
    format('SELECT setval(''fence_internal.delegation_counter'', %s)', h.highest)
  FROM fence_internal.home_state() AS h WHERE h.counter < h.highest
  UNION ALL
  SELECT 'membership_staged', 'membership', h.epoch::text, format('SELECT fence.membership_activate(%s)', h.epoch)
  FROM fence_internal.home_state() AS h WHERE NOT h.active AND h.sound AND fence.membership_current()->'homes' <> '[]'
  UNION ALL
  -- Where there are others, each must be told the same.
  SELECT 'membership_empty', 'membership', h.epoch::text, format('-- install a membership that lists the homes on every home; if this is the only one: SELECT fence.membership_install(%s, %L)',
    h.epoch + 1, jsonb_build_array(fence.membership_current()->'home'))
  FROM fence_internal.home_state() AS h WHERE h.sound AND fence.membership_current()->'homes' = '[]'
  UNION ALL
  SELECT 'membership_strange', 'membership', NULL, '-- run the same version of Fence on all homes, then call fence.membership_install with a higher epoch on each'
  FROM fence_internal.home_state() AS h WHERE NOT h.sound;
END;
COMMENT ON FUNCTION fence_internal.home_faults() IS 'Returns fence_doctor findings about the membership and the token counter';
