// oplog_read, oplog_keys and the views as SQLite's tables: joins, hidden columns, encodings.
#include "regress/sqlite/owned_log.h"

namespace fence::test {
namespace {

using Rows = std::vector<std::string>;

// Given the entries 4, 8, 6, 2^63-1, 0 of (n,k), stored in that order.
class Read : public ::testing::Test {
 protected:
  Read() {
    EXPECT_OK(db, claim("k", 7, w1));
    for (const int64_t idx : {int64_t{4}, int64_t{8}, int64_t{6}, INT64_MAX, int64_t{0}}) {
      EXPECT_OK(db, append("k", 7, w1, idx, "at " + std::to_string(idx)));
    }
  }
  Rows idxs(const std::string& arguments, const std::string& more = "") {
    return db.rows("SELECT idx FROM oplog_read(" + arguments + ")" + more);
  }

  Database db;
  const Rows all = {"0", "4", "6", "8", "9223372036854775807"};
};

TEST_F(Read, gives_idx_epoch_and_payload) {
  EXPECT_EQ(db.rows("SELECT * FROM oplog_read('n', 'k', 4, 4)"), Rows{"4|7|x'61742034'"});
  EXPECT_EQ(db.rows("SELECT typeof(idx), typeof(epoch), typeof(payload)"
                    " FROM oplog_read('n', 'k', 4, 4)"),
            Rows{"integer|integer|blob"});
}

// Small entries are read ahead in runs, which an empty or large payload or a full buffer ends.
TEST_F(Read, agrees_with_the_view_on_payloads_of_every_size) {
  ASSERT_OK(db,
            "SELECT fence_namespace_set('m', 'optional'), oplog_metadata_upsert('m', 'k', 3, " +
                quoted(w1) +
                ");"
                "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 400)"
                " INSERT INTO fenced_append SELECT 'm', 'k', iif(i % 3, 3, NULL), iif(i % 3, " +
                quoted(w1) +
                ", NULL),"
                " 2 * i, CAST(CASE WHEN i IN (250, 251, 399) THEN printf('%20000d', i) WHEN i = "
                "150 THEN ''"
                " WHEN i BETWEEN 160 AND 200 THEN printf('%3000d', i) ELSE i END AS BLOB) FROM n");
  for (const int from : {0, 299, 500, 504}) {
    for (const int max : {0, 1, 2, 64, 65, 66, 1000}) {
      const std::string bounds = std::to_string(from) + ", 798, " + std::to_string(max);
      EXPECT_TRUE(db.rows("SELECT rowid, * FROM oplog_read('m', 'k', " + bounds + ")") ==
                  db.rows("SELECT idx, idx, epoch, payload FROM oplog_entries WHERE namespace = 'm'"
                          " AND idx >= " +
                          std::to_string(from) + " ORDER BY idx LIMIT " + std::to_string(max)))
          << bounds;
    }
  }
}

TEST_F(Read, needs_a_namespace_and_a_key) {
  for (const char* call : {"oplog_read", "oplog_read()", "oplog_read('n')"}) {
    expect_clean_refusal(db, std::string("SELECT * FROM ") + call, "ZF010");
  }
  for (const char* arguments : {"NULL, 'k'", "'n', NULL", "NULL, NULL", "'', 'k'", "5, 'k'"}) {
    expect_clean_refusal(db, std::string("SELECT * FROM oplog_read(") + arguments + ")", "ZF010");
  }
}

TEST_F(Read, stops_where_the_application_stops) {
  EXPECT_EQ(idxs("'n', 'k'", " LIMIT 2"), (Rows{"0", "4"}));
  EXPECT_EQ(idxs("'n', 'k'", " LIMIT 2 OFFSET 1"), (Rows{"4", "6"}));
  Statement read(db, "SELECT idx FROM oplog_read('n', 'k')");
  EXPECT_EQ(read.step(), SQLITE_ROW);
}

TEST_F(Read, can_be_joined_with_the_keys_of_another_table) {
  ASSERT_OK(db, claim("j", 1, w2));
  ASSERT_OK(db, append("j", 1, w2, 5, "j5"));
  EXPECT_EQ(db.rows("SELECT m.key, r.idx FROM oplog_metadata m,"
                    " oplog_read(m.namespace, m.key, 4, 8) r ORDER BY m.key, r.idx"),
            (Rows{"j|5", "k|4", "k|6", "k|8"}));
  EXPECT_EQ(db.rows("SELECT m.key, r.idx FROM oplog_read(m.namespace, m.key, 5, 6) r"
                    " JOIN oplog_metadata m ORDER BY m.key, r.idx"),
            (Rows{"j|5", "k|6"}))
      << "in whatever order they are written";
  EXPECT_EQ(db.rows("SELECT m.key, (SELECT max(idx) FROM oplog_read(m.namespace, m.key, 0, 100))"
                    " FROM oplog_metadata m ORDER BY m.key"),
            (Rows{"j|5", "k|8"}));
  EXPECT_EQ(db.rows("SELECT key.value, idx FROM json_each('[\"j\",\"absent\",\"k\"]') key"
                    " LEFT JOIN oplog_read('n', key.value, 4, 5) ORDER BY 1, 2"),
            (Rows{"absent|NULL", "j|5", "k|4"}));
}

TEST_F(Read, can_be_filtered_like_any_table) {
  ASSERT_OK(db, claim("j", 1, w2));
  ASSERT_OK(db, append("j", 1, w2, 5, "j5"));
  EXPECT_EQ(idxs("'n', 'k'", " WHERE idx > 4 AND idx < 9"), (Rows{"6", "8"}));
  EXPECT_EQ(idxs("'n', 'k'", " WHERE payload = x'61742034'"), Rows{"4"});
  EXPECT_EQ(db.rows("SELECT idx FROM oplog_read WHERE namespace = 'n' AND key = 'k' AND max = 2"),
            (Rows{"0", "4"}));
  EXPECT_EQ(db.rows("SELECT key, idx FROM oplog_read WHERE namespace = 'n' AND key IN ('j', 'k')"
                    " AND from_idx = 5 AND to_idx = 6 ORDER BY 1"),
            (Rows{"j|5", "k|6"}))
      << "the arguments are columns that can be selected";
}

TEST_F(Read, compares_a_repeated_argument_instead_of_losing_rows) {
  EXPECT_EQ(idxs("'n', 'k'", " WHERE namespace = 'n'"), all);
  EXPECT_EQ(idxs("'n', 'k'", " WHERE key = 'k' AND from_idx = 6"),
            (Rows{"6", "8", "9223372036854775807"}));
  EXPECT_EQ(idxs("'n', 'k'", " WHERE key = 'other'"), Rows{});
}

TEST_F(Read, asserts_nothing_and_takes_no_lock) {
  ASSERT_OK(db, "BEGIN");
  EXPECT_EQ(idxs("'n', 'k'"), all);
  EXPECT_NE(sqlite3_txn_state(db.get(), "main"), SQLITE_TXN_WRITE);
  ASSERT_OK(db, append("k", 7, w1, 9, "nine"));
  EXPECT_EQ(idxs("'n', 'k', 9, 9"), Rows{"9"}) << "sees its own transaction";
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_EQ(idxs("'n', 'k'"), all);
}

TEST_F(Read, takes_no_write) {
  for (const char* sql : {"INSERT INTO oplog_read(idx, epoch, payload) VALUES (1, 1, 'x')",
                          "DELETE FROM oplog_read", "UPDATE oplog_read SET idx = 1"}) {
    expect_clean_error(db, sql, SQLITE_ERROR, "table oplog_read may not be modified");
  }
}

// What can be looked at without the extension.
class View : public FileTest {};

TEST_F(View, reads_without_the_extension_and_shows_writers_as_fingerprints) {
  {
    Database db(path);
    ASSERT_OK(db, claim("k", 7, w1));
    ASSERT_OK(db, append("k", 7, w1, 1, "one"));
    ASSERT_OK(db, claim("k", 9, w2));
    ASSERT_OK(db, append("k", 9, w2, 5, "five"));
    ASSERT_OK(db, claim("empty", 0, w1));
  }
  const std::string f1 = w1_fingerprint;
  const std::string f2 = w2_fingerprint;
  for (const auto setup : {test::Setup::plain, test::Setup::loaded}) {
    Database db(path, setup);
    EXPECT_EQ(db.rows("SELECT * FROM oplog_metadata ORDER BY key"),
              (Rows{"n|empty|0|" + f1, "n|k|9|" + f2}));
    EXPECT_EQ(db.rows("SELECT * FROM oplog_entries ORDER BY idx"),
              (Rows{"n|k|1|7|x'6f6e65'", "n|k|5|9|x'66697665'"}));
    EXPECT_EQ(db.rows("SELECT * FROM oplog_status ORDER BY key"),
              (Rows{"n|empty|0|" + f1 + "|NULL|NULL|0|0", "n|k|9|" + f2 + "|1|5|2|0"}));
  }
}

TEST_F(View, has_the_columns_of_the_contract) {
  Database db(path);
  const std::string columns = "SELECT group_concat(name) FROM pragma_table_info('@')";
  EXPECT_EQ(db.value(filled(columns, "oplog_metadata")), "namespace,key,epoch,writer");
  EXPECT_EQ(db.value(filled(columns, "oplog_entries")), "namespace,key,idx,epoch,payload");
  EXPECT_EQ(db.value(filled(columns, "oplog_status")),
            "namespace,key,epoch,writer,first_idx,last_idx,length,deleted");
  EXPECT_EQ(db.value(filled(columns, "oplog_read")), "idx,epoch,payload");
}

TEST_F(View, is_a_read_only_thing) {
  Database db(path);
  for (const char* view : {"oplog_metadata", "oplog_entries", "oplog_status"}) {
    const std::string name = view;
    expect_clean_error(db, "DELETE FROM " + name, SQLITE_ERROR,
                       "cannot modify " + name + " because it is a view");
  }
}

void claim_all(Database& db, const Rows& keys) {
  for (const std::string& key : keys) ASSERT_OK(db, claim(key, 1, w1));
}

Rows keys(Database& db, const std::string& arguments) {
  return db.rows("SELECT key FROM oplog_keys(" + arguments + ")");
}

// U+FFFD and U+1F600 sort the other way round as UTF-16.
TEST(Keys, come_in_the_same_order_from_a_file_of_utf16) {
  for (const char* encoding : {"UTF-16le", "UTF-16be"}) {
    Database db(":memory:", Setup::loaded);
    ASSERT_OK(db, std::string("PRAGMA encoding = '") + encoding + "'; SELECT fence_install()");
    claim_all(db, {"b", "é", "a", "ă", "😀", "\xef\xbf\xbd", "a1"});
    EXPECT_EQ(keys(db, "'n'"), (Rows{"a", "a1", "b", "é", "ă", "\xef\xbf\xbd", "😀"}));
    EXPECT_EQ(keys(db, "'n', '', 'é'"), (Rows{"ă", "\xef\xbf\xbd", "😀"}));
    EXPECT_EQ(keys(db, "'n', 'a'"), (Rows{"a", "a1"}));
    EXPECT_EQ(keys(db, "'n', 'é', 'b'"), Rows{"é"});
  }
}

TEST(Keys, refuse_arguments_that_cannot_be) {
  Database db;
  claim_all(db, {"a"});
  for (const std::string& arguments :
       {std::string("NULL"), std::string("''"), std::string("x'6e'"), std::string("'n', x'61'"),
        std::string("'n', 5"), std::string("'n', CAST(x'ff' AS TEXT)"),
        std::string("'n', CAST(x'6100' AS TEXT)"), "'n', " + test::quoted(std::string(1025, 'x')),
        "'n', '', " + test::quoted(std::string(1025, 'x')),
        std::string("'n', '', CAST(x'c3' AS TEXT)"), std::string("'n', '', NULL, -1"),
        std::string("'n', '', NULL, 'x'")}) {
    const Result result = db.exec("SELECT key FROM oplog_keys(" + arguments + ")");
    EXPECT_TRUE(refused(result, "ZF010", plain_error, "ZF010")) << arguments;
  }
  EXPECT_TRUE(refused(db.exec("SELECT key FROM oplog_keys"), "ZF010", plain_error, "ZF010"));
  EXPECT_EQ(keys(db, "'n', " + test::quoted(std::string(1024, 'x'))), Rows{});
  Database bare(":memory:", Setup::loaded);
  EXPECT_REFUSED(bare, "SELECT key FROM oplog_keys('n')", "ZF012", plain_error);
}

TEST(Keys, join_with_other_tables) {
  Database db;
  claim_all(db, {"a1", "a2", "b1"});
  ASSERT_OK(db, "CREATE TABLE prefixes(p); INSERT INTO prefixes VALUES ('a'), ('b')");
  EXPECT_EQ(db.rows("SELECT p, key FROM prefixes, oplog_keys('n', p) ORDER BY p, key"),
            (Rows{"a|a1", "a|a2", "b|b1"}));
  EXPECT_EQ(db.rows("SELECT key FROM oplog_keys WHERE namespace = 'n' AND prefix = 'a'"
                    " ORDER BY key DESC"),
            (Rows{"a2", "a1"}));
}

}  // namespace
}  // namespace fence::test
