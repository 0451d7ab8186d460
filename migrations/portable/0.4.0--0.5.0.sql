\ir ../../sql/pg/admin/note-objects.sql
\changes fence-0.4.0.sql ../../sql/portable/definitions.sql
\ir ../../sql/portable/finish.sql
GRANT EXECUTE ON FUNCTION fence_internal.read_log, fence_internal.read_keys,
  fence_internal.update_list, fence_internal.update_mode TO PUBLIC;
