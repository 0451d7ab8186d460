// A call's first failure stays. Each statement of each call that writes is made to fail in turn.
#include <regex>

#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

// In all texts, @ is a new key, $ is the writer w1, and # is that key with w1 as its owner.
struct Case {
  const char* name;
  const char* call;
  const char* before = "";
};

constexpr const char* leased = "SELECT fence_renew(#, 60000)";
constexpr const char* campaigning = "SELECT fence_campaign('n', '@+', $, 60000)";
constexpr const char* granted =
    "SELECT delegation_release_all($); SELECT delegation_grant('locks', '@', $, 60000, 0)";
constexpr const char* registered =
    "SELECT shard_space_create('@', 2); SELECT executor_register('@', $, $, 'here')";

const Case cases[] = {
    {"append", "fenced_append(#, 100, 'p')"},
    {"late_append", "fenced_append(#, 0, 'p')"},
    {"batch", "fenced_append_new(#, '[7, 8, 9, 10, 11, 12, 13, 14]', zeroblob(32))"},
    {"put", "fenced_put(#, 'other', 'p')"},
    {"remove", "fenced_remove(#, 'v')"},
    {"trim", "fenced_drop_prefix(#, 2)"},
    {"delete", "fenced_delete(#)"},
    {"claim", "oplog_metadata_upsert('n', '@', 2, $)"},
    {"claims", R"(oplog_metadata_upsert_many('n', '[{"key": "@", "epoch": 2},
                                                    {"key": "@+", "epoch": 1}]', $))"},
    {"publish", "fenced_publish('n', '@+', 1, $, 'n', '@', 3)",
     "SELECT oplog_metadata_upsert('n', '@+', 1, $)"},
    {"acquire", "fence_acquire('n', '@', 60000)"},
    {"lock", "fence_lock('n', '@')"},
    {"renew", "fence_renew(#, 70000)", leased},
    {"release", "fence_release(#)", leased},
    {"depose", "fence_depose('n', '@')", leased},
    {"campaign", "fence_campaign('n', '@+', $, 60000)"},
    {"resign", "fence_resign('n', '@+', $)", campaigning},
    {"once", "fence_once('n', '@+', $, 1)"},
    {"finish", "fence_finish(#, '1/')"},
    {"grant", "delegation_grant('locks', '@', $, 60000, 0, 'request')"},
    {"recall", "delegation_recall('locks', '@')", granted},
    {"renew_all", "delegation_renew_all($, 60000)", granted},
    {"release_all", "delegation_release_all($)", granted},
    {"space", "shard_space_create('@', 2)"},
    {"register", "executor_register('@', $, $, 'here')", "SELECT shard_space_create('@', 2)"},
    {"executor_renew", "executor_renew('@', $)", registered},
    {"shard_depose", "shard_depose('@', 0)", registered},
    {"deregister", "executor_deregister('@', $)", registered},
    {"namespace_set", "fence_namespace_set('@', 'optional')"},
    {"reset", "fence_reset('n', '@', 0)"},
    {"purge", "fence_purge('@', 0)",
     "SELECT oplog_metadata_upsert('@', 'k', 1, $); SELECT fenced_delete('@', 'k', 1, $)"},
    {"anchor", "fence_anchor()"},
    {"protect", R"(fence_protect('u', 'n', '["id"]'))",
     R"(CREATE TABLE IF NOT EXISTS u(id TEXT); SELECT fence_protect('u', 'n', '["id"]');
        SELECT fence_unprotect('u'))"},
};

// Fails the statement with that number among those that a call runs, and notes the later ones.
class Injection {
 public:
  Injection(Database& db, int number) : db_(db.get()), left_(number + 1) {
    sqlite3_trace_v2(db_, SQLITE_TRACE_STMT, on_statement, this);
    sqlite3_progress_handler(db_, 1, on_progress, this);
  }
  ~Injection() {
    sqlite3_trace_v2(db_, 0, nullptr, nullptr);
    sqlite3_progress_handler(db_, 0, nullptr, nullptr);
  }

  std::string failed;
  std::vector<std::string> later;

 private:
  static int on_statement(unsigned /*event*/, void* object, void* statement, void* text) {
    auto& self = *static_cast<Injection*>(object);
    const std::string sql = sqlite3_sql(static_cast<sqlite3_stmt*>(statement));
    if (!std::string_view(static_cast<const char*>(text)).ends_with(sql)) {
      return 0;  // It is a step of a trigger.
    }
    if (!self.failed.empty()) {
      self.later.push_back(sql);
    } else if (self.left_-- == 0) {
      self.failed = sql;
      self.is_due_ = true;
    }
    return 0;
  }
  static int on_progress(void* object) {
    return std::exchange(static_cast<Injection*>(object)->is_due_, false) ? 1 : 0;
  }

  sqlite3* db_;
  int left_;
  bool is_due_ = false;
};

// These end the call's transaction, doom the application's, or restore its settings.
bool cleans_up(const std::string& sql) {
  static const std::regex allowed(
      "ROLLBACK.*|RELEASE .*|PRAGMA.*synchronous.*|.*temp.fence_transaction.*");
  return std::regex_match(sql, allowed);
}

class FirstFailure : public FileTest, public testing::WithParamInterface<Case> {
 protected:
  void SetUp() override {
    ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; CREATE TABLE t(id TEXT)");
    ASSERT_OK(db, protect_by("t", R"(["id"])") + ";" + claim("x", 1, w1));
  }

  std::string with_key(const std::string& sql) const {
    std::string text;
    for (const char letter : sql) {
      text += letter == '@'   ? key
              : letter == '$' ? quoted(w1)
              : letter == '#' ? "'n', " + owner(key, 1)
                              : std::string(1, letter);
    }
    return text;
  }

  // Returns how many statements could be made to fail the call. It is 0 if the call is refused.
  int fail_each_statement(const std::string& begin) {
    const std::string call = std::string("SELECT ") + GetParam().call;
    int failures = 0;
    for (int number = 0; !HasFailure(); ++number) {
      EXPECT_LT(number, 200) << "the call never ends without a failure";
      key = "k" + std::to_string(++keys);
      EXPECT_OK(db, with_key(claim("@", 1, w1) + "; SELECT fenced_put(#, 'v', 'p');" +
                             "SELECT fenced_append_many(#, '[1, 2, 3]', zeroblob(12));" +
                             GetParam().before + ";" + begin));
      Result result;
      {
        const Injection injection(db, number);
        result = db.exec(with_key(call));
        if (injection.failed.empty()) {
          db.exec("ROLLBACK");
          return result.ok() ? failures : 0;
        }
        // Some statements only save work, so a call can do without them.
        failures += result.ok() ? 0 : 1;
        for (const std::string& sql : injection.later) {
          EXPECT_TRUE(result.ok() || cleans_up(sql)) << sql << "\nafter " << injection.failed;
        }
      }
      db.exec("ROLLBACK");
      expect_nothing_cached();
    }
    return failures;
  }

  // What the connection does next must follow from the file alone.
  void expect_nothing_cached() {
    const std::string check = with_key("SELECT fence_check(#)");
    const Result expected = other.exec(check);
    EXPECT_EQ(db.exec(with_key("SELECT fenced_append(#, 200, 'p')")).ok(), expected.ok());
    EXPECT_EQ(db.exec(with_key("BEGIN; SELECT fence_assert(#); INSERT INTO t VALUES ('@')")).ok(),
              expected.ok());
    db.exec("ROLLBACK");
    EXPECT_EQ(
        other.value(with_key("SELECT * FROM fence_verify('n', '@') WHERE severity <> 'info'")),
        "no row");
  }

  Database db{path};
  Database other{path};
  std::string key;
  int keys = 0;
};

INSTANTIATE_TEST_SUITE_P(Call, FirstFailure, testing::ValuesIn(cases),
                         [](const auto& tested) { return std::string(tested.param.name); });

// marks: long
TEST_P(FirstFailure, ends_the_statements_and_leaves_nothing_cached) {
  const int alone = fail_each_statement("");
  const int joined = fail_each_statement("BEGIN IMMEDIATE; SELECT fence_assert('n', 'x', 1, $)");
  EXPECT_GE(std::max(alone, joined), 3);
  EXPECT_EQ(other.value("SELECT * FROM fence_verify WHERE severity <> 'info'"), "no row");
}

// marks: long
TEST(LackOfMemory, never_lets_a_broken_table_pass_for_sound) {
  FailingMemory memory;
  bool has_failed = true;
  Database db;
  ASSERT_OK(db, claim("k", 1, w1) + "; CREATE TABLE t(id TEXT);" + protect_by("t", R"(["id"])") +
                    "; DROP TRIGGER fence_p_t_delete");
  for (int after = 0; has_failed && !HasFailure(); ++after) {
    // A change of the schema makes the connection look at its tables again.
    ASSERT_OK(db, "CREATE TABLE passing(x); DROP TABLE passing; BEGIN");
    memory.fail_after(after);
    EXPECT_FALSE(db.exec(assert_key("k")).ok()) << after;
    has_failed = memory.failed();
    memory.stop();
    db.exec("ROLLBACK");
    EXPECT_REFUSED(db, "BEGIN;" + assert_key("k"), "ZF020", auth) << after;
    db.exec("ROLLBACK");
  }
}

TEST(IgnoredDrop, fails_the_call_instead_of_being_repeated_for_ever) {
  Database db;
  ASSERT_OK(db, "CREATE TABLE t(id TEXT);" + protect_by("t", R"(["id"])"));
  const auto ignore_drops = [](void*, int action, const char*, const char*, const char*,
                               const char*) {
    return action == SQLITE_DROP_TRIGGER ? SQLITE_IGNORE : SQLITE_OK;
  };
  sqlite3_set_authorizer(db.get(), ignore_drops, nullptr);
  EXPECT_REFUSED(db, "SELECT fence_unprotect('t')", "ZF012", plain_error);
  EXPECT_REFUSED(db, "INSERT INTO t VALUES ('k')", "ZF005", auth);
}

}  // namespace
}  // namespace fence::test
