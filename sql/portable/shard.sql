-- The hash of core/hash/ring_hash.h. A bigint raises an error where C++ wraps around, so the state
-- is kept in two halves of 32 bits.
--
-- Valid arguments must need no other function of Fence: a restore builds an index as the table's
-- owner, before it restores the privileges on fence_internal.
-- [PUBLIC may execute] A CHECK calls it as whoever inserts a row, and ANALYZE as the table's owner.
CREATE FUNCTION fence.fence_shard(key text, shards integer)
RETURNS integer IMMUTABLE PARALLEL SAFE LANGUAGE plpgsql AS $$
DECLARE
  half bigint := x'ffffffff'::bigint;
  high bigint := x'cbf29ce4'::bigint;
  low bigint := x'84222325'::bigint;
  size integer := octet_length(key);
  bytes bytea;
  factor bigint[];
BEGIN
  IF (size BETWEEN 1 AND @longest_key AND shards >= 1) IS NOT TRUE THEN
    PERFORM fence_internal.checked(key, @longest_key, @bad_key);
    PERFORM fence_internal.refuse(@bad_shard_count);
  END IF;
  bytes := set_byte(set_byte(int8send(0), 0, size % 256), 1, size / 256) || convert_to(key, 'UTF8');
  -- FNV-1a, whose prime is 2^40 + 435.
  FOR place IN 0 .. size + 7 LOOP
    low := low # get_byte(bytes, place);
    high := (high * 435 + (low << 8) + ((low * 435) >> 32)) & half;
    low := (low * 435) & half;
  END LOOP;
  -- MurmurHash3's finalizer. Its factors 0xff51afd7ed558ccd and 0xc4ceb9fe1a85ec53 are written as
  -- a * 2^32 + b with signed a and b, so that no product overflows.
  FOREACH factor SLICE 1 IN ARRAY '{{-11423784, -313160499}, {-993084930, 444984403}}'::bigint[]
  LOOP
    low := low # (high >> 1);
    high := (((high * factor[2]) & half) + low * factor[1] + ((low * factor[2]) >> 32)) & half;
    low := (low * factor[2]) & half;
  END LOOP;
  RETURN (((high % shards) << 32) | (low # (high >> 1))) % shards;
END $$;
