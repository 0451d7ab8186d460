// Every kind of statement on a protected table: without an assertion, with a stale one, with that
// of another row, and with all that it needs.
#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

class ProtectedWrite : public ProtectedScene, public ::testing::WithParamInterface<Switches> {
 protected:
  void SetUp() override {
    ProtectedScene::SetUp();
    make_usual();
    set_switches(db, GetParam());
  }

  Database db{path, Setup::loaded};
};

INSTANTIATE_TEST_SUITE_P(Attack, ProtectedWrite,
                         ::testing::Values(Switches::usual, Switches::authorizer,
                                           Switches::not_defensive, Switches::authorizer_alone),
                         switches_name);

// Each of them needs the key 'theirs'.
const char* const writes[] = {
    "INSERT INTO t(owner, state) VALUES ('theirs', 'b')",
    "INSERT INTO t(id, owner) VALUES (9, 'mine'), (10, 'theirs')",
    "INSERT INTO t(owner, state) SELECT owner, 'b' FROM t",
    "UPDATE t SET state = 'b' WHERE id = 1",
    "UPDATE t SET state = 'b'",
    "UPDATE t SET state = 'b' FROM (SELECT 1 AS one) WHERE id = one RETURNING *",
    "UPDATE t SET state = state WHERE id = 1",
    "UPDATE t SET owner = 'theirs' WHERE id = 2",
    "UPDATE t SET owner = 'mine' WHERE id = 1",
    "DELETE FROM t WHERE id = 1",
    "DELETE FROM t",
    "DELETE FROM t WHERE id = 1 RETURNING *",
    "INSERT INTO t(id, owner) VALUES (1, 'theirs') ON CONFLICT DO UPDATE SET tag = 1 RETURNING *",
    "WITH chosen(i) AS (VALUES (1)) DELETE FROM t WHERE id IN (SELECT i FROM chosen)",
    "UPDATE main.\"T\" SET \"STATE\" = 'b' WHERE [id] = 1",
};

TEST_P(ProtectedWrite, X_of_another_owners_rows_needs_that_key) {
  for (const char* write : writes) {
    expect_guarded(db, write);
    expect_unprepared_without(write);
  }
}

TEST_P(ProtectedWrite, X_with_every_way_to_meet_a_conflict_is_an_error_and_no_silent_skip) {
  for (const char* way : {"IGNORE", "FAIL", "ABORT", "REPLACE"}) {
    const std::string verb = std::string(" OR ") + way + " ";
    expect_guarded(db, "INSERT" + verb + "INTO t(id, owner) VALUES (11, 'mine'), (12, 'theirs')");
    expect_guarded(db, "UPDATE" + verb + "t SET state = 'b'");
    expect_guarded(db, "UPDATE" + verb + "t SET owner = 'theirs' WHERE id = 2");
  }
  // The refusal stays that of a statement: nothing is rolled back beyond it.
  EXPECT_OK(db, "BEGIN;" + assert_mine + "UPDATE t SET state = 'kept' WHERE id = 2");
  EXPECT_REFUSED(db, "INSERT OR ROLLBACK INTO t(owner) VALUES ('theirs')", "ZF005", auth);
  EXPECT_REFUSED(db, "UPDATE OR ROLLBACK t SET state = 'b'", "ZF005", auth);
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(rows()[1], "2|mine|kept|y");
}

TEST_P(ProtectedWrite, X_of_a_row_in_the_place_of_another_owners_needs_that_key) {
  for (const char* write : {
           "REPLACE INTO t VALUES (1, 'mine', 'b', 'z')",
           "REPLACE INTO t VALUES (9, 'mine', 'b', 'x')",
           "REPLACE INTO t(rowid, owner) VALUES (1, 'mine')",
           "REPLACE INTO t(oid, owner) VALUES (1, 'mine')",
           "REPLACE INTO t(owner, tag) SELECT 'mine', tag FROM t WHERE id = 1",
           "INSERT OR REPLACE INTO t VALUES (1, 'mine', 'b', 'x')",
           "INSERT OR IGNORE INTO t VALUES (1, 'mine', 'b', 'z')",
           "INSERT INTO t VALUES (1, 'mine', 'b', 'z') ON CONFLICT DO NOTHING",
           "INSERT INTO t VALUES (1, 'mine', 'b', 'z') ON CONFLICT (id) DO UPDATE SET state = 'b'",
           "INSERT INTO t VALUES (9, 'mine', 'b', 'x') ON CONFLICT (tag) DO UPDATE SET state = 'b'",
           "UPDATE OR REPLACE t SET tag = 'x' WHERE id = 2",
           "UPDATE OR REPLACE t SET id = 1 WHERE id = 2",
           "UPDATE OR REPLACE t SET rowid = 1 WHERE id = 2",
           "UPDATE OR REPLACE t SET oid = 1 WHERE id = 2",
           "UPDATE OR REPLACE t SET \"_ROWID_\" = 1 WHERE id = 2",
           "UPDATE OR REPLACE t SET (state, ID) = ('b', 1) WHERE id = 2",
           "INSERT INTO t VALUES (2, 'mine', 'b', 'y') ON CONFLICT (id) DO UPDATE SET owner = "
           "'theirs'",
       }) {
    for (const char* recursive : {"0", "1"}) {
      ASSERT_OK(db, std::string("PRAGMA recursive_triggers = ") + recursive);
      expect_guarded(db, write);
    }
    expect_unprepared_without(write);
  }
}

TEST_P(ProtectedWrite, X_of_ones_own_rows_needs_no_other_key) {
  for (const char* write : {
           "INSERT INTO t(owner, state) VALUES ('mine', 'b')",
           "INSERT INTO t VALUES (-5, 'mine', 'b', 'q')",
           "UPDATE t SET state = 'b' WHERE owner = 'mine'",
           "UPDATE t SET tag = tag WHERE owner = 'mine'",
           "UPDATE OR REPLACE t SET tag = 'y' WHERE id = 4",
           "UPDATE t SET id = 20, tag = 'r' WHERE id = 4",
           "REPLACE INTO t VALUES (20, 'mine', 'c', 'y')",
           "INSERT OR IGNORE INTO t VALUES (20, 'mine', 'd', 's')",
           "INSERT INTO t VALUES (20, 'mine', 'c', 's') ON CONFLICT (id) DO UPDATE SET state = "
           "excluded.state",
           "DELETE FROM t WHERE owner = 'mine'",
       }) {
    EXPECT_OK(db, std::string("BEGIN;") + assert_mine + write + "; COMMIT");
  }
  EXPECT_EQ(rows(), (std::vector<std::string>{"1|theirs|a|x", "3|theirs|a|NULL"}));
}

TEST_P(ProtectedWrite, X_under_an_assertion_that_is_not_current_is_refused_at_the_assertion) {
  const struct {
    std::string assertion;
    const char* code;
  } stale[] = {{assert_stale, "ZF001"},
               {assertion("theirs", 2, w1), "ZF002"},
               {assertion("theirs", 3, w2), "ZF004"},
               {assertion("nobody", 1, w1), "ZF003"}};
  const std::vector<std::string> before = rows();
  for (const auto& one : stale) {
    ASSERT_OK(db, "BEGIN;" + assert_mine + "UPDATE t SET state = 'b' WHERE id = 2");
    EXPECT_REFUSED(db, one.assertion, one.code, auth);
    EXPECT_DOOMED(db, "UPDATE t SET state = 'b' WHERE id = 2", one.code);
    EXPECT_DOOMED(db, "INSERT INTO t(owner) VALUES ('mine')", one.code);
    EXPECT_DOOMED(db, "DELETE FROM t", one.code);
    EXPECT_DOOMED(db, "COMMIT", one.code);
    EXPECT_EQ(rows(), before);
  }
}

TEST_P(ProtectedWrite, X_no_assertion_outlives_its_transaction) {
  EXPECT_REFUSED(db, assert_mine, "ZF012", plain_error);
  for (const char* end : {"COMMIT", "ROLLBACK"}) {
    ASSERT_OK(db, "BEGIN;" + assert_mine + "UPDATE t SET state = 'b' WHERE id = 2;" + end);
    EXPECT_REFUSED(db, "UPDATE t SET state = 'c' WHERE id = 2", "ZF005", auth);
    expect_refused(db, "UPDATE t SET state = 'c' WHERE id = 2", "ZF005", "");
  }
  EXPECT_REFUSED(db,
                 "UPDATE t SET state = 'c' WHERE id = 2 AND fence_assert('n', 'mine', 1, '" +
                     std::string(w1) + "') IS NULL",
                 "ZF012", plain_error);
}

TEST_P(ProtectedWrite, X_a_fenced_append_is_an_assertion) {
  EXPECT_OK(db, "BEGIN;" + append("mine", 1, w1, 1, "one") +
                    ";UPDATE t SET state = 'b' WHERE id = 2; COMMIT");
  expect_refused(db, "UPDATE t SET state = 'b' WHERE id = 1", "ZF005",
                 append("mine", 1, w1, 2, "two"));
}

}  // namespace
}  // namespace fence::test
