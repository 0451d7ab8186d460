-- Where fence.entry_partitions asks for it, the entries stand in so many tables, by the hash of
-- their key. The library goes by what the table is, not by the setting (key_table.cc).
LOAD 'MODULE_PATHNAME';
DO $$
DECLARE
  parts integer := pg_catalog.current_setting('fence.entry_partitions');
  part text;
BEGIN
  IF parts = 1 THEN
    RETURN;
  END IF;
  UPDATE fence_internal.lineage SET entry_partitions = parts;
  ALTER TABLE fence_internal.entry RENAME TO entry_0;
  ALTER INDEX fence_internal.entry_pkey RENAME TO entry_0_pkey;
  CREATE TABLE fence_internal.entry(LIKE fence_internal.entry_0 INCLUDING ALL) PARTITION BY HASH (key);
  COMMENT ON TABLE fence_internal.entry IS 'Log entries';
  FOR i IN 0 .. parts - 1 LOOP
    part := pg_catalog.format('fence_internal.entry_%s', i);
    IF i > 0 THEN
      EXECUTE pg_catalog.format('CREATE TABLE %s(LIKE fence_internal.entry INCLUDING ALL)', part);
      PERFORM pg_catalog.pg_extension_config_dump(part::regclass, ''); -- layer: dumped
    END IF;
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.entry ATTACH PARTITION %s FOR VALUES WITH (MODULUS %s, REMAINDER %s)', part, parts, i);
    EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', part, 'Partition of the log entries');
  END LOOP;
END
$$;
