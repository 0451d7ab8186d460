#include "regress/sqlite/protected_scene.h"

namespace fence::test {

std::string assertion(const std::string& key, int epoch, const char* writer) {
  return "SELECT fence_assert('n', " + quoted(key) + ", " + std::to_string(epoch) + ", '" + writer +
         "');";
}

const std::string assert_mine = assertion("mine", 1, w1);
const std::string assert_theirs = assertion("theirs", 2, w2);
const std::string assert_stale = assertion("theirs", 1, w1);
const std::string assert_both = assert_mine + assert_theirs;

void ProtectedScene::SetUp() {
  Database db(path);
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  ASSERT_OK(db, claim("mine", 1, w1) + ";" + claim("theirs", 1, w1) + ";" + claim("theirs", 2, w2));
}

void ProtectedScene::make(const std::string& sql, const std::string& key_columns) {
  Database db(path, Setup::loaded);
  ASSERT_OK(db, sql);
  ASSERT_OK(db, "SELECT fence_protect('t', 'n', " + quoted(key_columns) + ")");
}

void ProtectedScene::make_usual() {
  make(
      "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT, state TEXT, tag TEXT UNIQUE);"
      "INSERT INTO t VALUES (1, 'theirs', 'a', 'x'), (2, 'mine', 'a', 'y'),"
      " (3, 'theirs', 'a', NULL), (4, 'mine', 'a', NULL)");
}

std::vector<std::string> ProtectedScene::rows(const std::string& table) const {
  Database observer(path, Setup::plain);
  return observer.rows("SELECT * FROM \"" + table + "\" ORDER BY 1, 2");
}

std::vector<std::string> ProtectedScene::all_rows() const {
  Database observer(path, Setup::plain);
  std::vector<std::string> all;
  for (const std::string& table :
       observer.rows("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE "
                     "'fence%' AND sql NOT LIKE 'CREATE VIRTUAL%' ORDER BY name")) {
    all.push_back(table);
    for (const std::string& row : observer.rows("SELECT * FROM \"" + table + "\"")) {
      all.push_back(row);
    }
  }
  return all;
}

Result ProtectedScene::within(Database& db, const std::string& calls, const std::string& sql) {
  EXPECT_OK(db, "BEGIN");
  EXPECT_TRUE(succeeded(db.exec(calls))) << sql;
  const Result result = db.exec(sql);
  if (!db.autocommit()) {
    EXPECT_OK(db, "COMMIT");
  }
  return result;
}

void ProtectedScene::expect_refused(Database& db, const std::string& sql, const std::string& code,
                                    const std::string& calls) {
  const std::vector<std::string> before = all_rows();
  const int rc = code == "ZF010" || code == "ZF012" ? plain_error : auth;
  EXPECT_TRUE(refused(within(db, calls, sql), code, rc, code)) << sql;
  EXPECT_EQ(all_rows(), before) << sql;
}

void ProtectedScene::expect_guarded(Database& db, const std::string& sql) {
  SCOPED_TRACE(sql);
  const std::vector<std::string> before = all_rows();
  EXPECT_REFUSED(db, sql, "ZF005", auth) << "nothing is asserted in autocommit";
  EXPECT_EQ(all_rows(), before);
  expect_refused(db, sql, "ZF005", "");
  expect_refused(db, sql);

  EXPECT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_stale, "ZF001", auth);
  EXPECT_DOOMED(db, sql, "ZF001");
  EXPECT_DOOMED(db, "COMMIT", "ZF001");
  EXPECT_EQ(all_rows(), before);

  EXPECT_OK(db, "BEGIN;" + assert_both + sql + "; ROLLBACK");
}

void ProtectedScene::expect_allowed(Database& db, const std::string& sql,
                                    const std::string& calls) {
  SCOPED_TRACE(sql);
  EXPECT_REFUSED(db, sql, "ZF005", auth);
  EXPECT_TRUE(succeeded(within(db, calls, sql)));
}

void ProtectedScene::expect_unprepared_without(const std::string& sql) {
  Database plain(path, Setup::plain);
  const Attempt made = attempt(plain, sql);
  EXPECT_FALSE(made.prepared) << sql;
  EXPECT_EQ(made.result.message, "no such function: fence_check_v1") << sql;
}

}  // namespace fence::test
