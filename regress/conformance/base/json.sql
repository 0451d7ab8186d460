-- The same JSON has the same result on both engines. Text that is not JSON is in test_arguments.py,
-- because PostgreSQL refuses it before Fence sees it.

-- Of duplicate members the last counts, however its name is escaped. Others are ignored.
SELECT oplog_metadata_upsert_many('n', '[{"key": "a", "epoch": 1, "epoch": 2}]', :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": 7, "\u006bey": "b", "epoch": [], "ep\u006fch": "3"}]', :w1);
SELECT oplog_metadata_upsert_many('n', '[{"x": {"key": "]}\"", "epoch": 9}, "key": "c", "epoch": 4, "y": [[1e9999]]}]', :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": "d", "epoch": 1, "epoch": null}]', :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": "\u00e9\u4e2d\ud83d\udd12\/\\\"", "epoch": 5}]', :w1);
SELECT key, epoch FROM oplog_metadata WHERE namespace = 'n' ORDER BY epoch;
-- Keys are compared and returned as they are meant, however they are escaped.
SELECT oplog_metadata_upsert_many('e', '[{"key": "a", "epoch": 1}, {"key": "b", "epoch": 1}, {"key": "\u0061", "epoch": 1}]', :w1);
SELECT oplog_metadata_upsert_many('e', '[{"key": "\u0001\t", "epoch": 1}, {"key": "\\u0000", "epoch": 2}, {"key": "it''s {}[],: ö", "epoch": 3}, {"key": "null", "epoch": 4}]', :w1);
SELECT length(key) FROM oplog_metadata WHERE namespace = 'e' ORDER BY epoch;
BEGIN;
SELECT fence_assert_many('n', '["\u00e9\u4e2d\ud83d\udd12\/\\\""]', 5, :w1);
COMMIT;

-- A number is exact in every spelling.
SELECT oplog_metadata_upsert_many('x', '[{"key": "a", "epoch": -0.0}, {"key": "b", "epoch": 0.5E+1}, {"key": "c", "epoch": 600e-2}, {"key": "d", "epoch": 9007199254740993.0}, {"key": "e", "epoch": 1e18}, {"key": "f", "epoch": 9.223372036854775807e18}, {"key": "g", "epoch": 0e9999}]', :w1);
SELECT key, epoch FROM oplog_metadata WHERE namespace = 'x' ORDER BY key;
SELECT oplog_metadata_upsert_many('x', '[{"key": "h", "epoch": 1.00000000000000000001}]', :w1);
SELECT oplog_metadata_upsert_many('x', '[{"key": "h", "epoch": 1e-400}]', :w1);
SELECT oplog_metadata_upsert_many('x', '[{"key": "h", "epoch": 9.223372036854775808e18}]', :w1);
SELECT oplog_metadata_upsert_many('x', '[{"key": "h", "epoch": 1e131071}]', :w1);

-- Tables and key columns may be spelled as in SQL.
CREATE TABLE "Order" ("Group" TEXT NOT NULL, id TEXT NOT NULL);
SELECT fence_protect('"Order"', 'n', '["\"Group\"", "ID"]');
SELECT key_columns FROM fence_protected;
INSERT INTO "Order" VALUES ('a', 'b');
SELECT fence_protect('"Order"', 'n', '["Group", "\"Group\""]');
SELECT fence_unprotect('"Order"');
INSERT INTO "Order" VALUES ('a', 'b');

-- No name hides the detail.
CREATE TABLE "a{b} {; hint: " (id TEXT NOT NULL);
SELECT fence_protect('"a{b} {; hint: "', 'n {', '["id"]');
INSERT INTO "a{b} {; hint: " VALUES ('} {');
