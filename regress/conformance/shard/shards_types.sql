-- An integer key belongs to the shard and the home of its text, and a shard may be a bigint.

SELECT shard_space_create('s', 64);
SELECT shard_of('s', 42), shard_of('s', '42'), fence_shard(42, 64);
SELECT shard_of('s', -9007199254740993), shard_of('s', '-9007199254740993');
SELECT membership_install(2, '["local", "b", "c"]');
SELECT home_of('s', 42), home_of('s', '42'), home_of('s', 43), home_of('s', '43');

SELECT shard_space_create('one', 1);
SELECT executor_register('one', :e1, :w1, 'host-1:80');
BEGIN;
SELECT fence_assert_shard('one', CAST(0 AS BIGINT), 0, :w1);
SELECT fence_assert_shard('one', CAST(0 AS SMALLINT), 0, :w1);
SELECT fence_assert_shard('one', '0', '0', :w1);
COMMIT;
BEGIN;
SELECT fence_assert_shard('one', CAST(0 AS BIGINT), 0, :w2);
ROLLBACK;
