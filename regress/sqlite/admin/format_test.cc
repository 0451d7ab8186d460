// Every kind of key in the file of format 1 works after the upgrade.
#include "regress/sqlite/old_file.h"

namespace fence::test {
namespace {

// A statement and what it answers: its first row, or the code that refuses it. $a and $b are the
// writers.
struct Step {
  const char* sql;
  const char* answer;
};

const Step steps[] = {
    // o-1 belongs to $a at epoch 7.
    {"SELECT fence_check('orders', 'o-1', 7, $a)", "1"},
    {"SELECT fence_check('orders', 'o-1', 3, $b)", "ZF001"},
    {"SELECT count(*), min(idx), max(idx), sum(epoch) FROM oplog_read('orders', 'o-1')",
     "17|1|110|83"},
    {"SELECT fenced_append('orders', 'o-1', 7, $a, 111, 'next')", "111"},
    {"SELECT fenced_append('orders', 'o-1', 3, $b, 112, 'x')", "ZF001"},
    {"SELECT fenced_append('orders', 'o-1', 7, $b, 112, 'x')", "ZF002"},
    {"SELECT fenced_append('orders', 'none', 7, $a, 112, 'x')", "ZF003"},
    {"SELECT fenced_append('orders', 'o-1', 9, $a, 112, 'x')", "ZF004"},
    {"SELECT fenced_append('orders', 'o-1', 7, $a, 109, 'x')", "109"},
    {"SELECT fenced_append('orders', 'o-1', 7, $a, 109, 'y')", "ZF013"},
    {"SELECT fenced_append('orders', 'o-1', 7, $a, 1, 'one')", "ZF013"},
    {"SELECT fenced_append('orders', 'o-1', 7, $a, 4, 'late')", "4"},
    {"SELECT fenced_append_many('orders', 'o-1', 7, $a, '[112, 113]', fence_blobs('x', ''), 111)",
     "2"},
    {"SELECT fenced_append_many('orders', 'o-1', 7, $a, '[114]', fence_blobs('x'), 111)", "ZF013"},
    {"INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)"
     " VALUES ('orders', 'o-1', 7, $a, 114, 'x'), ('orders', 'o-1', 7, $a, 115, 'y')",
     "no row"},
    {"SELECT group_concat(name || '=' || CAST(value AS TEXT)) FROM fenced_values"
     " WHERE key = 'o-1' AND epoch = 7",
     "status=packed,empty="},
    {"SELECT fenced_put('orders', 'o-1', 7, $a, 'status', 'packed')", "0"},
    {"SELECT fenced_put('orders', 'o-1', 7, $a, 'status', 'sent')", "1"},
    {"SELECT fenced_remove('orders', 'o-1', 7, $a, 'empty')", "1"},
    {"SELECT fenced_remove('orders', 'o-1', 7, $a, 'gone')", "0"},
    {"SELECT fenced_drop_prefix('orders', 'o-1', 7, $a, 10)", "6"},
    {"SELECT oplog_metadata_upsert('orders', 'o-1', 7, $b)", "ZF002"},
    {"SELECT oplog_metadata_upsert('orders', 'o-1', 8, $b)", "115"},
    {"SELECT fenced_append('orders', 'o-1', 7, $a, 116, 'x')", "ZF001"},
    {"SELECT fenced_append('orders', 'o-1', 8, $b, 116, 'x')", "116"},
    // Trimmed keys remember how far.
    {"SELECT fenced_append('orders', 'trimmed', 3, $a, 3, 'x')", "ZF013"},
    {"SELECT fenced_append('orders', 'trimmed', 3, $a, 9, 'x')", "9"},
    {"SELECT fenced_drop_prefix('orders', 'trimmed', 3, $a, 6)", "2"},
    {"SELECT fenced_append('orders', 'trimmed whole', 1, $a, 2, 'x')", "ZF013"},
    {"SELECT fenced_append('orders', 'trimmed whole', 1, $a, 3, 'x')", "3"},
    {"SELECT oplog_metadata_upsert('orders', 'empty', 0, $b)", "NULL"},
    // Deleted ones keep their floor, a staged one where it went.
    {"SELECT oplog_metadata_upsert('orders', 'deleted', 4, $b)", "ZF001"},
    {"SELECT fenced_delete('orders', 'deleted', 4, $a)", "0"},
    {"SELECT fenced_append('orders', 'deleted', 4, $a, 1, 'x')", "ZF003"},
    {"SELECT oplog_metadata_upsert('orders', 'deleted', 5, $b)", "NULL"},
    {"SELECT fenced_delete('orders', 'second life', 5, $b)", "1"},
    {"SELECT fenced_publish('orders', 'published', 6, $a, 'orders', 'staged', 3)", "1"},
    {"SELECT oplog_metadata_upsert('orders', 'staged', 6, $a)", "ZF001"},
    {"SELECT fenced_publish('orders', 'empty', 0, $b, 'orders', 'reset', 2)", "1"},
    // Keys without an owner.
    {"SELECT fenced_append('orders', 'reset, claimed', 1000, $a, 3, 'x')", "ZF004"},
    {"SELECT fenced_append('orders', 'reset, claimed', 11, $b, 3, 'x')", "3"},
    {"SELECT oplog_metadata_upsert('orders', 'reset, deleted', 10, $a)", "ZF001"},
    {"SELECT oplog_metadata_upsert('orders', 'reset, deleted', 11, $a)", "NULL"},
    {"SELECT fence_reset('orders', 'trimmed', 1)", "3"},
    {"SELECT oplog_metadata_upsert('orders', 'trimmed', 2, $b)", "9"},
    // The greatest of everything, names that are not ASCII.
    {"SELECT fenced_append('orders', 'greatest', 9223372036854775807, $a, 9223372036854775807,"
     " 'last of all')",
     "9223372036854775807"},
    {"SELECT oplog_metadata_upsert('orders', 'greatest', 9223372036854775807, $b)", "ZF002"},
    {"SELECT fenced_append('überall', 'ключ ' || char(128274), 1, $a, 2, 'ß')", "2"},
    {"SELECT CAST(value AS TEXT) FROM fenced_values WHERE name = 'größe'", "25 µm"},
    // A floor of the namespace, modes, identical_repeat.
    {"SELECT oplog_metadata_upsert('purged', 'another', 20, $a)", "ZF001"},
    {"SELECT oplog_metadata_upsert('purged', 'another', 21, $a)", "NULL"},
    {"SELECT fenced_append('metrics', 'm-1', NULL, NULL, 4, 'x')", "4"},
    {"SELECT fenced_append('metrics', 'm-1', 1, $a, 5, 'x')", "ZF012"},
    {"SELECT fenced_append('rollout', 'mixed', NULL, NULL, 4, 'x')", "4"},
    {"SELECT fenced_append('rollout', 'mixed', 2, $b, 5, 'x')", "5"},
    {"SELECT oplog_metadata_upsert('rollout', 'floor of nobody', 5, $a)", "ZF001"},
    {"SELECT oplog_metadata_upsert('rollout', 'floor of nobody', 6, $a)", "1"},
    {"SELECT fenced_append('archive', 'chunk', 2, $b, 1, 'bytes')", "1"},
    {"SELECT fenced_append('archive', 'chunk', 2, $b, 1, 'other')", "ZF013"},
    {"SELECT fenced_append('orders', 'o-1', NULL, $a, 117, 'x')", "ZF012"},
    {"SELECT fence_namespace_set('rollout', 'required')", "NULL"},
    {"SELECT fenced_append('rollout', 'mixed', NULL, $b, 6, 'x')", "ZF012"},
    {"SELECT fence_purge('orders', 0)", "3"},
    {"SELECT oplog_metadata_upsert('orders', 'staged', 6, $b)", "ZF001"},
    {"SELECT group_concat(key) FROM (SELECT key FROM oplog_keys('orders', 't'))",
     "trimmed,trimmed whole"},
    // Settings, anchors.
    {"SELECT fence_config('evict_after')", "2500"},
    {"SELECT fence_config('max_waiters')", "1000"},
    {"SELECT fence_config('max_waiters', 17)", "17"},
    {"SELECT fence_config('lease_skew', 5)", "5"},
    {"SELECT fence_config('min_generation', 3)", "3"},
    {"SELECT fence_anchor()", "4"},
    {"SELECT fence_config('min_generation', 5)", "5"},
    {"SELECT fenced_append('orders', 'o-1', 8, $b, 117, 'x')", "ZF007"},
    {"SELECT fence_config('min_generation', 0)", "0"},
    // The user's own tables.
    {"UPDATE account SET cents = 0 WHERE id = 2", "no row"},
    {"SELECT count(*), sum(by) FROM account_change", "3|-4978"},
};

std::string with_writers(std::string sql) {
  for (const auto& [mark, writer] : {std::pair("$a", writer_a), std::pair("$b", writer_b)}) {
    for (size_t at = sql.find(mark); at != std::string::npos; at = sql.find(mark)) {
      sql.replace(at, 2, quoted(writer));
    }
  }
  return sql;
}

// The code of a refusal alone.
std::string answer_of(Database& db, const Step& step) {
  const std::string row = db.value(with_writers(step.sql));
  const std::string error = "error: ZF";
  return row.rfind(error, 0) == 0 ? row.substr(error.size() - 2, 5) : row;
}

// What fence_install() made in its format, and not what it makes today.
TEST_F(OldFile, is_repaired_in_its_own_format) {
  const Rows schema = schema_of(path);
  {
    Database db(path, Setup::loaded);
    EXPECT_EQ(db.value("SELECT fence_repair()"), "0");
    EXPECT_EQ(schema_of(path), schema);
  }
  {
    Database vandal(path, Setup::plain);
    ASSERT_OK(vandal,
              "DROP TRIGGER fence_control_update; DROP VIEW oplog_status;"
              "DROP TRIGGER fence_meta_update; DROP INDEX fence_meta_deleted");
  }
  Database db(path, Setup::loaded);
  EXPECT_EQ(db.value("SELECT fence_repair()"), "4");
  EXPECT_EQ(db.value("SELECT fence_repair()"), "0");
  EXPECT_EQ(format_of(db), "1");
  ASSERT_EQ(db.value("SELECT fence_install()"), "7");
  EXPECT_EQ(findings(db), old_findings);
}

TEST_F(OldFile, has_room_for_protected_tables_after_its_upgrade) {
  Database db(path, Setup::loaded);
  ASSERT_EQ(db.value("SELECT fence_install()"), "7");
  ASSERT_OK(db, "SELECT fence_protect('account', 'orders', '[]', 'o-1')");
  const char change[] = "UPDATE account SET cents = 0 WHERE id = 1";
  EXPECT_REFUSED(db, change, "ZF005", auth);
  const std::string owner = "SELECT fence_assert('orders', 'o-1', 7, " + quoted(writer_a) + ");";
  EXPECT_OK(db, "BEGIN;" + owner + change + "; COMMIT");
  EXPECT_EQ(db.value("SELECT cents FROM account WHERE id = 1"), "0");
  EXPECT_EQ(errors(db), Rows());
}

TEST_F(OldFile, answers_every_call_after_its_upgrade) {
  Database db(path, Setup::loaded);
  ASSERT_EQ(db.value("SELECT fence_install()"), "7");
  for (const Step& step : steps) {
    EXPECT_EQ(answer_of(db, step), step.answer) << step.sql;
  }
  EXPECT_EQ(errors(db), Rows());
}

}  // namespace
}  // namespace fence::test
