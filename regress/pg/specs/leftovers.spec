# What a frozen session of an earlier owner keeps from being removed counts in no later life of
# the key, and before nothing that a later owner stores.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
# k: owned at 1. u: entries, a value and a trim of writers without an epoch. h: claimed far too
# high, and lowered.
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[1,2,3], ARRAY['a','b','c']::bytea[]); }
setup { SELECT fence.fenced_drop_prefix('n', 'k', 1, owner(1), 2); }
setup { SELECT fence.fence_namespace_set('n', 'optional'); }
setup { SELECT fence.fenced_append_many('n', 'u', NULL, NULL, ARRAY[1,2], ARRAY['old','old']::bytea[]); }
setup { SELECT fence.fenced_put('n', 'u', NULL, NULL, 'v', 'old'); }
setup { SELECT fence.fence_namespace_set('n', 'required'); }
setup { SELECT fence.oplog_metadata_upsert('n', 'h', 9, owner(9)); }
setup { SELECT fence.fenced_append('n', 'h', 9, owner(9), 1, 'old'); }
setup { SELECT fence.fenced_put('n', 'h', 9, owner(9), 'v', 'old'); }
setup { SELECT fence.fence_reset('n', 'h', 0); }
setup { SELECT fence.oplog_metadata_upsert('n', 'h', 1, owner(1)); }
setup { SELECT fence.oplog_metadata_upsert('n', 'u', 1, owner(1)); }
teardown { DROP EXTENSION fence; CREATE EXTENSION fence; }

session z
step z_begin { BEGIN; }
step z_trim_k { SELECT fence.fenced_drop_prefix('n', 'k', 1, owner(1), 3); }
step z_trim_u { SELECT fence.fenced_drop_prefix('n', 'u', 1, owner(1), 1); }
step z_put_u { SELECT fence.fenced_put('n', 'u', 1, owner(1), 'v', 'x'); }
step z_trim_h { SELECT fence.fenced_drop_prefix('n', 'h', 1, owner(1), 1); }
step z_put_h { SELECT fence.fenced_put('n', 'h', 1, owner(1), 'v', 'x'); }
step z_undo { ROLLBACK; }
step z_commit { COMMIT; }

session b
step b_take_k { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_delete_k { SELECT fence.fenced_delete('n', 'k', 2, owner(2)); }
step b_again_k { SELECT fence.oplog_metadata_upsert('n', 'k', 3, owner(3)); }
step b_append_k { SELECT fence.fenced_append_many('n', 'k', 3, owner(3), ARRAY[1,2], ARRAY['new','new']::bytea[]); }
step b_take_u { SELECT fence.oplog_metadata_upsert('n', 'u', 2, owner(2)); }
step b_delete_u { SELECT fence.fenced_delete('n', 'u', 2, owner(2)); }
step b_again_u { SELECT fence.oplog_metadata_upsert('n', 'u', 3, owner(3)); }
step b_take_h { SELECT fence.oplog_metadata_upsert('n', 'h', 2, owner(2)); }
step b_put_h { SELECT fence.fenced_put('n', 'h', 2, owner(2), 'v', 'new'); }
step b_remove_h { SELECT fence.fenced_remove('n', 'h', 2, owner(2), 'v'); }
step b_delete_h { SELECT fence.fenced_delete('n', 'h', 2, owner(2)); }
step b_again_h { SELECT fence.oplog_metadata_upsert('n', 'h', 10, owner(10)); }
step b_reset_k { SELECT fence.fence_reset('n', 'k', 1); }

session r
step r_log { SELECT key, idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries ORDER BY key, idx; }
step r_values { SELECT key, epoch, convert_from(value, 'UTF8') AS value FROM fence.fenced_values ORDER BY key; }
step r_status { SELECT key, epoch, first_idx, last_idx, length, deleted FROM fence.oplog_status ORDER BY key; }
step r_verify { SELECT * FROM fence.fence_verify(); }

# A trim mark that stayed behind a delete does not come back when the epoch is lowered.
permutation z_begin z_trim_k b_take_k b_delete_k z_undo b_again_k b_append_k b_reset_k r_log r_status r_verify
permutation z_begin z_trim_k b_take_k b_delete_k b_again_k b_append_k b_reset_k z_undo b_reset_k r_log r_verify
# What was stored without an epoch would count in the next life: no delete while it cannot go.
permutation z_begin z_trim_u b_take_u b_delete_u z_undo b_delete_u b_again_u r_log r_verify
permutation z_begin z_put_u b_take_u b_delete_u z_commit b_delete_u b_again_u r_values r_verify
# Nor what was stored under an epoch that is high again one day.
permutation z_begin z_trim_h b_take_h b_delete_h z_undo b_delete_h b_again_h r_log r_verify
# A value from before the reset would count before one of a lower epoch.
permutation z_begin z_put_h b_take_h b_put_h b_remove_h z_undo r_values b_put_h r_values r_verify
permutation z_begin z_put_h b_take_h z_commit b_put_h r_values r_verify
