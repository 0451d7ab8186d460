// The scene of the attacks on protected tables. Rows whose owner is 'mine' belong to w1, those of
// 'theirs' to w2; w1 held 'theirs' at epoch 1 before, and is its zombie. The attacked connection
// has the extension, and asserts 'mine' alone unless the test says otherwise.
#ifndef FENCE_REGRESS_ATTACK_PROTECTED_SCENE_H
#define FENCE_REGRESS_ATTACK_PROTECTED_SCENE_H

#include "regress/sqlite/scene.h"

namespace fence::test {

std::string assertion(const std::string& key, int epoch, const char* writer);
extern const std::string assert_mine;
extern const std::string assert_theirs;
extern const std::string assert_stale;  // the zombie's
extern const std::string assert_both;

class ProtectedScene : public FileTest {
 protected:
  void SetUp() override;

  // On a connection of its own: makes the table t and protects it by owner.
  void make(const std::string& sql, const std::string& key_columns = "[\"owner\"]");
  // As most tests need it: t(id INTEGER PRIMARY KEY, owner, state, tag UNIQUE), two rows each.
  void make_usual();

  // Every row of a table, read by a connection without the extension.
  std::vector<std::string> rows(const std::string& table = "t") const;

  // The statement within a transaction that begins with these calls, and what the statement
  // answered; the transaction is committed.
  static Result within(Database& db, const std::string& calls, const std::string& sql);

  // Refused with 'mine' asserted, and every row of every table stays.
  void expect_refused(Database& db, const std::string& sql, const std::string& code = "ZF005",
                      const std::string& calls = assert_mine);
  // No assertion, a stale one, or 'mine' alone: refused. Both: done. Then all is put back.
  void expect_guarded(Database& db, const std::string& sql);
  // It is refused before anything is asserted, and works with these assertions.
  void expect_allowed(Database& db, const std::string& sql, const std::string& calls = assert_both);
  // It does not even prepare without the extension.
  void expect_unprepared_without(const std::string& sql);

  std::vector<std::string> all_rows() const;
};

}  // namespace fence::test

#endif
