// The key of the row before is remembered. Once its assertion is gone, that opens nothing.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

class LastKey : public ProtectedTable {
 protected:
  // Of many lengths: the memory of some of them is not taken by something else at once.
  static std::string key(int size) { return std::string(static_cast<size_t>(size), 'k'); }
  static std::string set_long(int size, int v) {
    return "UPDATE job SET v = " + std::to_string(v) +
           " WHERE length(id) = " + std::to_string(size);
  }
};

TEST_F(LastKey, is_forgotten_with_its_assertion) {
  for (int size = 20; size <= 250; size += 10) {
    ASSERT_OK(db, claim(key(size), 1, w1));
    ASSERT_OK(db, "BEGIN;" + assert_key(key(size)) + ";INSERT INTO job(id) VALUES (" +
                      quoted(key(size)) + "); COMMIT");
  }
  const struct {
    const char* begin;
    const char* undo;
  } ways[] = {{"SAVEPOINT s", "ROLLBACK TO s"},
              {"SAVEPOINT s", "ROLLBACK TO s; RELEASE s"},
              {"SAVEPOINT r; SAVEPOINT s", "RELEASE s; ROLLBACK TO r"},
              {"SAVEPOINT s", "ROLLBACK; BEGIN"},
              {"SAVEPOINT s", "COMMIT; BEGIN"}};
  for (const auto& way : ways) {
    SCOPED_TRACE(way.undo);
    for (int size = 20; size <= 250; size += 10) {
      ASSERT_OK(db, std::string("BEGIN;") + assert_key("mine") + ";" + way.begin);
      ASSERT_OK(db, assert_key(key(size)) + ";" + set_long(size, 0) + ";" + way.undo);
      EXPECT_REFUSED(db, set_long(size, 9), "ZF005", auth);
      // Not the only assertion: with none there is nothing to look for.
      ASSERT_OK(db, assert_key("also"));
      EXPECT_REFUSED(db, set_long(size, 9), "ZF005", auth);
      ASSERT_OK(db, "ROLLBACK");
    }
  }
}

TEST_F(LastKey, is_another_one_than_the_next_rows) {
  ASSERT_OK(db, "BEGIN;" + assert_keys(R"(["mine","also"])"));
  for (const char* other : {"los", "min", "mine ", "MINE", "nmine"}) {
    ASSERT_OK(db, set("mine", 1));
    EXPECT_REFUSED(db, "INSERT INTO job(id) VALUES (" + quoted(other) + ")", "ZF005", auth);
  }
  EXPECT_OK(db, set("also", 1));
  ASSERT_OK(db, "ROLLBACK");
}

}  // namespace
}  // namespace fence::test
