// The calls about record locks as SQL, in the scope 's' of most tests, on a clock that a test can
// set.
#ifndef FENCE_REGRESS_SQLITE_LOCK_CALLS_H
#define FENCE_REGRESS_SQLITE_LOCK_CALLS_H

#include "regress/sqlite/shard_calls.h"

namespace fence::test {

// The UUID of a holder, and how others see him.
std::string holder_uuid(char name);
std::string holder_seen(char name);

std::string grant(char holder, const std::string& key = "k", int64_t lease_ms = 30000,
                  const std::string& more = "0");
std::string renew_lock(char holder, const std::string& token, int64_t lease_ms = 30000,
                       const std::string& key = "k");
std::string release_lock(char holder, const std::string& token, const std::string& key = "k");
std::string assert_lock(char holder, const std::string& token, const std::string& key = "k");
std::string recall(const std::string& key = "k");

class LockTest : public FileTest {
 protected:
  // The clock stands still unless a test moves it.
  LockTest() { stop_clock(); }
  ~LockTest() override {
    start_clock();
    clock_ahead_ms = 0;
  }
  // Everything that a test leaves behind is sound.
  void TearDown() override { EXPECT_EQ(errors(db), Rows{}); }

  // The token that a call answers, or the code of its refusal.
  std::string token(const std::string& call);
  std::string member(const std::string& call, const std::string& name);
  // "ZF008" of a call that was refused; what it answers otherwise.
  std::string outcome(const std::string& call) { return outcome(db, call); }
  static std::string outcome(Database& on, const std::string& call);
  // What is held now: "k=a".
  std::string held();

  Database db{path};
};

}  // namespace fence::test

#endif
