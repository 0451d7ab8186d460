-- Replacing a view waits for its readers, such as pg_dump, and all new readers wait behind that. So
-- this block, which end-upgrade.sql ends, has a lock timeout. It is above the default
-- deadlock_timeout, after which autovacuum gives way.
DECLARE
  earlier_timeout text := current_setting('lock_timeout');
  upgrade_timeout text := coalesce(nullif(earlier_timeout, '0'), '2s');
BEGIN
PERFORM set_config('lock_timeout', upgrade_timeout, true);
