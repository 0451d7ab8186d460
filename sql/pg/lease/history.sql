-- Who had a key, and why it changed hands.

CREATE FOREIGN TABLE fence_internal.stored_history(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint, at timestamptz, cause text,
  epoch bigint, label text, since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.stored_history IS
'Stored rows of fence_history that the caller may read';
CREATE FOREIGN TABLE fence_internal.expired_leases(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint, at timestamptz, cause text,
  epoch bigint, label text, since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.expired_leases IS
'Unstored rows of fence_history that the caller may read';
CREATE VIEW fence.fence_history AS
SELECT * FROM fence_internal.stored_history
UNION ALL
SELECT * FROM fence_internal.expired_leases;
COMMENT ON VIEW fence.fence_history IS
'The latest ended ownerships of each key, with the cause, the old owner and its successor.'
' An expired lease or a release that nobody has followed has a row without seq.';
