-- Keys and writers as drivers send them.

\set w '11111111-1111-4111-8111-111111111111'
\set u 'C0FFEE99-9C0B-4EF8-BB6D-6BB9BD380A11'
\set VERBOSITY terse
SET search_path = fence, public;

-- The types of key, writer, executor and shard that the overloaded functions take.
SELECT DISTINCT string_agg(array_to_string(ARRAY(
    SELECT t[1] FROM regexp_matches(pg_get_function_arguments(oid), '\m(?:keys?|writer|holder|executor|shard) ([^,]+)', 'g') AS t), '/') COLLATE "C", ' '
  ORDER BY pg_get_function_arguments(oid) COLLATE "C") AS types
FROM pg_proc JOIN fence_internal.traits() ON name = proname AND overloaded
WHERE pronamespace = 'fence'::regnamespace GROUP BY proname ORDER BY 1;

-- The key's text is that of a protected table's column, for a role with a writer's privileges.
CREATE TABLE by_number(id smallint NOT NULL);
CREATE TABLE by_uuid(id uuid NOT NULL);
SELECT fence_protect('by_number', 'types', '["id"]'), fence_protect('by_uuid', 'types', '["id"]');
CREATE ROLE types_app;
SELECT fence_grant_writer('types_app', 'types');
GRANT INSERT ON by_number, by_uuid TO types_app;
SET ROLE types_app;
BEGIN;
SELECT fence_acquire('types', -7::smallint)->'epoch' AS epoch;
SELECT oplog_metadata_upsert(namespace => 'types', key => :'u'::uuid, epoch => 1, writer => :'w'::uuid);
INSERT INTO by_number VALUES (-7);
INSERT INTO by_uuid VALUES (:'u');
COMMIT;
SELECT oplog_metadata_upsert('types', k, 1, :'w') FROM generate_series(1, 2) AS k;
SELECT key FROM oplog_metadata WHERE namespace = 'types' ORDER BY key;
SELECT fence_fingerprint(:'w'::uuid) = fence_fingerprint(:'w') AS same_writer;
SELECT fence_check('types', NULL::bigint, 1, :'w');
SELECT fence_check('types', 1, 1, NULL::uuid);

-- Arrays of keys, typed or not.
BEGIN;
SELECT fence_assert_keys('types', ARRAY[1], 1, :'w'), fence_assert_keys('types', '{2}', 1, :'w'::uuid),
  fence_assert_keys('types'::text, ARRAY[:'u'::uuid], 1, :'w'), fence_assert_keys('types'::text, '{}', 1, :'w'::text),
  fence_assert_keys('types'::varchar, '{1}'::varchar[], 1, :'w'::varchar);
INSERT INTO by_number VALUES (1), (2);
INSERT INTO by_uuid VALUES (:'u');
SELECT fence_assert_keys('types', ARRAY[1, NULL], 1, :'w');
ROLLBACK;

-- Parameters without a type are inferred as text, as they are without the overloads.
PREPARE append AS SELECT fenced_append($1, $2, $3, $4, $5, $6);
PREPARE acquire AS SELECT fence_acquire($1, $2);
PREPARE entries AS SELECT * FROM oplog_read($1, $2);
PREPARE assert_keys AS SELECT fence_assert_keys($1, $2, $3, $4);
SELECT name, parameter_types FROM pg_prepared_statements ORDER BY name;

-- An overload is inlined, so that it can still be a single-statement autocommit call.
EXPLAIN (VERBOSE, COSTS OFF) SELECT fenced_append('types', 1, 1, NULL::uuid, 1, '');
SELECT fenced_append('types', 1, 1, :'w'::uuid, 1, '\x00ff'), fenced_append_text('types', 1, 1, :'w', 2, '\x00ffé');
SELECT * FROM oplog_read('types', 1, max => 2);

-- The longest key beside the longest namespace and name fits every index, compressible or not.
RESET ROLE;
SELECT string_agg(md5(i::text), '') AS long FROM generate_series(1, 32) AS i \gset
SELECT left(reverse(:'long'), 255) AS name \gset
SELECT length(k), oplog_metadata_upsert(:'name', k, 1, :'w'), fenced_put(:'name', k, 1, :'w', :'name', 'v'),
  fenced_append_text(:'name', k, 1, :'w', 1, repeat('p', 1500)), fence_renew(:'name', k, 1, :'w')
FROM unnest(ARRAY[:'long', repeat('k', 1024)]) AS k;
SELECT length(key), length(payload) FROM oplog_entries JOIN fence_leases USING (namespace, key) WHERE namespace = :'name';
SELECT fenced_append(:'name', :'long', 0, :'w', 2, 'stale');
SELECT key = :'long' AS whole FROM fence_refusals WHERE namespace = :'name';

DROP TABLE by_number, by_uuid;
SELECT fence_revoke_writer('types_app');
DROP ROLE types_app;
