// fenced_publish: a staged log gets its final name, for exactly one of many.
#include <thread>

#include "regress/sqlite/key_calls.h"

namespace fence::test {
namespace {

using Rows = std::vector<std::string>;

// Given the staged log 's' with idx 1..3 and the free final name 'k', both (7,W1).
class Publish : public FileTest {
 protected:
  void SetUp() override {
    ASSERT_OK(db, "PRAGMA journal_mode = WAL");
    ASSERT_OK(db, script(claim("s", 7, w1), claim("k", 7, w1)));
    for (const int idx : {1, 2, 3}) ASSERT_OK(db, append("s", 7, w1, idx, "p"));
    ASSERT_OK(db, put("s", 7, w1, "name", "x"));
  }

  Database db{path};
};

TEST_F(Publish, gives_entries_the_epoch_of_the_publisher) {
  ASSERT_OK(db, claim("k", 9, w2));
  ASSERT_OK(db, claim("s", 9, w2));
  EXPECT_EQ(db.value(publish("k", 9, w2, "s", 3)), "1");
  EXPECT_EQ(entries(db), (Rows{"k|1|9|p", "k|2|9|p", "k|3|9|p"}));
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_oplog_v1 WHERE lower(hex(substr(writer, 1, 4)))"
                     " = '" +
                     std::string(w2_fingerprint) + "'"),
            "3");
}

// Whoever has changed a staged entry past the triggers gets no seal for it.
TEST_F(Publish, of_an_entry_that_was_changed_unseen_is_ZF020) {
  ASSERT_OK(db, script(append("s", 7, w1, 5, "x"), append("s", 7, w1, 4, "late")));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_oplog_update");
  for (const char* change :
       {"UPDATE fence_oplog_v1 SET payload = 'z' WHERE key = 's' AND idx = 2",
        "UPDATE fence_oplog_v1 SET payload = x'7a' WHERE key = 's' AND idx = 2",
        "UPDATE fence_oplog_v1 SET payload = x'7a' WHERE key = 's' AND idx = 4",
        "UPDATE fence_oplog_v1 SET seal = randomblob(16) WHERE key = 's' AND idx = 1",
        "UPDATE fence_oplog_v1 SET epoch = 6 WHERE key = 's' AND idx = 1"}) {
    SCOPED_TRACE(change);
    TemporaryDirectory copy;
    ASSERT_OK(db, "VACUUM INTO " + quoted(copy.file("c.db")));
    Database changed(copy.file("c.db"), Setup::loaded);
    ASSERT_OK(changed, std::string("SELECT fence_config('defensive', 0);") + change);
    const Rows before = contents(changed);
    const bool typed = std::string(change).find("'z'") != std::string::npos;
    EXPECT_REFUSED(changed, publish("k", 7, w1, "s", 5), typed ? "ZF019" : "ZF020",
                   typed ? plain_error : auth);
    EXPECT_EQ(contents(changed), before);
  }
}

// The seal of a late entry names no predecessor: one of an earlier life of the key, put
// back in its place, is whole. The sum in the record tells.
TEST_F(Publish, of_a_late_entry_of_an_earlier_life_is_ZF020) {
  ASSERT_OK(db, script(append("s", 7, w1, 5, "x"), append("s", 7, w1, 4, "old")));
  ASSERT_OK(db,
            "CREATE TABLE kept AS SELECT epoch, writer, payload, late, seal FROM fence_oplog_v1"
            " WHERE key = 's' AND idx = 4");
  ASSERT_OK(db, script(del("s", 7), claim("s", 8, w1), claim("k", 8, w1)));
  for (const int idx : {1, 2, 3, 5, 4}) ASSERT_OK(db, append("s", 8, w1, idx, "new"));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_oplog_update");
  ASSERT_OK(db,
            "UPDATE fence_oplog_v1 SET (epoch, writer, payload, late, seal) ="
            " (SELECT * FROM kept) WHERE key = 's' AND idx = 4");
  const Rows before = contents(db);
  EXPECT_REFUSED(db, publish("k", 8, w1, "s", 5), "ZF020", auth);
  EXPECT_EQ(contents(db), before);
}

TEST_F(Publish, L32_of_two_publishers_at_once_exactly_one_wins) {
  constexpr int count = 8;
  for (int i = 0; i < count; ++i) {
    const std::string key = "stage" + std::to_string(i);
    ASSERT_OK(db, claim(key, 7, w1));
    ASSERT_OK(db, append(key, 7, w1, 1, key));
  }
  std::vector<std::string> answers(count);
  std::vector<std::thread> threads;
  for (int i = 0; i < count; ++i) {
    threads.emplace_back([&, i] {
      Database mine(path, Setup::loaded);
      sqlite3_busy_timeout(mine.get(), 10000);
      answers[i] = mine.value(publish("k", 7, w1, "stage" + std::to_string(i), 1));
    });
  }
  for (std::thread& thread : threads) thread.join();
  std::sort(answers.begin(), answers.end());
  std::vector<std::string> expected(count, "0");
  expected.back() = "1";
  EXPECT_EQ(answers, expected);
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_entries WHERE key = 'k'"), "1");
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_entries WHERE key LIKE 'stage%'"),
            std::to_string(count - 1));
}

}  // namespace
}  // namespace fence::test
