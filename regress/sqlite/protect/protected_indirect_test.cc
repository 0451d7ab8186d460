// Rows of a protected table that change by something else than a statement on that table: foreign
// keys, triggers and views of the application, and interfaces that need no SQL.
#include <algorithm>

#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

class ProtectedIndirect : public ProtectedScene {
 protected:
  Database db{path, Setup::loaded};
};

// ---- foreign keys

class ProtectedChild : public ProtectedIndirect, public ::testing::WithParamInterface<const char*> {
 protected:
  void SetUp() override {
    ProtectedScene::SetUp();
    make(std::string("CREATE TABLE parent(id INTEGER PRIMARY KEY, code TEXT UNIQUE);"
                     "INSERT INTO parent VALUES (1, 'p'), (2, 'q');"
                     "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT, code TEXT DEFAULT 'q'"
                     " REFERENCES parent(code) ON DELETE ") +
         GetParam() + " ON UPDATE " + GetParam() +
         " DEFERRABLE INITIALLY DEFERRED);"
         "INSERT INTO t VALUES (1, 'theirs', 'p'), (2, 'mine', 'p')");
    ASSERT_OK(db, "PRAGMA foreign_keys = 1");
  }
};

INSTANTIATE_TEST_SUITE_P(Attack, ProtectedChild,
                         ::testing::Values("CASCADE", "SET NULL", "SET DEFAULT"),
                         [](const auto& one) {
                           std::string name = one.param;
                           name.erase(std::remove(name.begin(), name.end(), ' '), name.end());
                           return name;
                         });

TEST_P(ProtectedChild, X_an_action_of_an_unprotected_parent_needs_the_keys_of_the_children) {
  for (const char* pragma :
       {"defer_foreign_keys = 0", "defer_foreign_keys = 1", "recursive_triggers = 1",
        "recursive_triggers = 1; PRAGMA defer_foreign_keys = 1"}) {
    for (const char* write :
         {"DELETE FROM parent WHERE id = 1", "DELETE FROM parent",
          "UPDATE parent SET code = 'r' WHERE id = 1", "REPLACE INTO parent VALUES (1, 'r')",
          "REPLACE INTO parent VALUES (3, 'p')",
          "UPDATE OR REPLACE parent SET code = 'p' WHERE id = 2"}) {
      ASSERT_OK(db, std::string("PRAGMA ") + pragma);
      expect_guarded(db, write);
    }
    expect_refused(db, "DROP TABLE parent");
  }
  Database plain(path, Setup::plain);
  ASSERT_OK(plain, "PRAGMA foreign_keys = 1");
  EXPECT_EQ(attempt(plain, "DELETE FROM parent").result.message,
            "no such function: fence_check_v1");
}

TEST_P(ProtectedChild, X_a_parent_without_children_of_others_is_free) {
  EXPECT_OK(db, "INSERT INTO parent VALUES (9, 'free'); DELETE FROM parent WHERE id = 9");
  EXPECT_OK(db, "BEGIN;" + assert_theirs + "DELETE FROM t WHERE id = 1; COMMIT");
  expect_allowed(db, "DELETE FROM parent WHERE id = 1", assert_mine);
}

TEST_F(ProtectedIndirect, X_a_cascade_that_moves_a_row_to_another_key_needs_both) {
  make(
      "CREATE TABLE person(name TEXT PRIMARY KEY); INSERT INTO person VALUES ('theirs'), ('mine');"
      "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT REFERENCES person ON UPDATE CASCADE"
      " ON DELETE SET NULL); INSERT INTO t VALUES (2, 'mine')");
  Database other(path);
  ASSERT_OK(other, claim("new", 1, w2));
  ASSERT_OK(db, "PRAGMA foreign_keys = 1");
  expect_refused(db, "UPDATE person SET name = 'new' WHERE name = 'mine'");
  expect_refused(db, "DELETE FROM person WHERE name = 'mine'", "ZF010");
  expect_allowed(db, "UPDATE person SET name = 'new' WHERE name = 'mine'",
                 assert_mine + assertion("new", 1, w2));
}

// ---- triggers and views of the application

TEST_F(ProtectedIndirect, X_triggers_that_write_rows_of_others_need_their_keys) {
  make_usual();
  Database other(path, Setup::loaded);
  ASSERT_OK(other,
            "CREATE TABLE inbox(x); CREATE TRIGGER spread AFTER INSERT ON inbox BEGIN"
            " UPDATE t SET state = NEW.x WHERE id = 1; END;"
            "CREATE TRIGGER drag AFTER UPDATE OF state ON t WHEN NEW.owner = 'mine' BEGIN"
            " UPDATE t SET state = 'dragged' WHERE owner = 'theirs'; END;"
            "CREATE VIEW seen AS SELECT id, state FROM t;"
            "CREATE TRIGGER through INSTEAD OF UPDATE ON seen BEGIN"
            " UPDATE t SET state = NEW.state WHERE id = OLD.id; END;"
            "CREATE TRIGGER away INSTEAD OF DELETE ON seen BEGIN"
            " DELETE FROM t WHERE id = OLD.id; END;"
            "CREATE TRIGGER come INSTEAD OF INSERT ON seen BEGIN"
            " REPLACE INTO t(id, owner, state) VALUES (NEW.id, 'mine', NEW.state); END");
  ASSERT_OK(db,
            "CREATE TEMP TABLE box(x); CREATE TEMP TRIGGER carry AFTER INSERT ON box BEGIN"
            " DELETE FROM t WHERE id = NEW.x; END");
  for (const char* recursive : {"0", "1"}) {
    ASSERT_OK(db, std::string("PRAGMA recursive_triggers = ") + recursive);
    for (const char* write :
         {"INSERT INTO inbox VALUES ('b')", "INSERT OR IGNORE INTO inbox VALUES ('b')",
          "UPDATE t SET state = 'b' WHERE id = 2", "UPDATE seen SET state = 'b'",
          "DELETE FROM seen WHERE id = 1", "INSERT INTO seen VALUES (1, 'b')",
          "INSERT INTO box VALUES (1)"}) {
      expect_guarded(db, write);
    }
    expect_allowed(db, "UPDATE seen SET state = 'b' WHERE id = 2", assert_both);
  }
}

// A trigger of the application comes before those that were made earlier, and a TEMP trigger
// before all. What it skips (IGNORE) or leaves standing with its error (FAIL) was checked before.
TEST_F(ProtectedIndirect, X_a_trigger_that_skips_what_comes_after_it_skips_no_check) {
  make_usual();
  for (const char* kind : {"", "TEMP "}) {
    for (const char* raise : {"RAISE(IGNORE)", "RAISE(FAIL, 'stop')"}) {
      for (const char* time : {"BEFORE", "AFTER"}) {
        const std::string head = std::string("CREATE ") + kind + "TRIGGER ";
        const std::string body = std::string(" ON main.t BEGIN SELECT ") + raise + "; END;";
        const std::string plain_body = std::string(" ON t BEGIN SELECT ") + raise + "; END;";
        const std::string& on = *kind == '\0' ? plain_body : body;
        ASSERT_OK(db, head + "a " + time + " INSERT" + on + head + "b " + time + " UPDATE" + on +
                          head + "c " + time + " DELETE" + on);
        SCOPED_TRACE(head + time + body);
        for (const char* write :
             {"INSERT INTO t(owner) VALUES ('theirs')",
              "INSERT INTO t(id, owner) VALUES (9, "
              "'theirs')",
              "INSERT OR FAIL INTO t(owner) VALUES ('mine'), ('theirs')",
              "REPLACE INTO t VALUES (1, 'mine', 'b', 'z')",
              "UPDATE t SET owner = 'theirs'"
              " WHERE id = 2",
              "UPDATE t SET owner = 'mine' WHERE id = 1",
              "UPDATE OR REPLACE t SET id = 1 WHERE id = 2", "DELETE FROM t WHERE id = 1"}) {
          ASSERT_OK(db, "BEGIN;" + assert_mine);
          db.exec(write);
          ASSERT_OK(db, "DELETE FROM t WHERE 0; COMMIT");
          std::vector<std::string> after = rows();
          after.erase(std::remove_if(after.begin(), after.end(),
                                     [](const std::string& row) {
                                       return row.find("|mine|") != std::string::npos;
                                     }),
                      after.end());
          EXPECT_EQ(after, (std::vector<std::string>{"1|theirs|a|x", "3|theirs|a|NULL"})) << write;
        }
        ASSERT_OK(db, "DROP TRIGGER a; DROP TRIGGER b; DROP TRIGGER c");
      }
    }
  }
}

TEST_F(ProtectedIndirect, X_insert_or_fail_leaves_no_row_that_was_not_checked) {
  make_usual();
  ASSERT_OK(db,
            "CREATE TABLE seen(x UNIQUE); INSERT INTO seen VALUES (1);"
            "CREATE TRIGGER note AFTER INSERT ON t BEGIN INSERT INTO seen VALUES (1); END;"
            "CREATE TRIGGER moved AFTER UPDATE ON t BEGIN INSERT INTO seen VALUES (1); END");
  for (const std::string& calls : {std::string(), assert_mine}) {
    expect_refused(db, "INSERT OR FAIL INTO t(owner) VALUES ('theirs'), ('mine')", "ZF005", calls);
    expect_refused(db, "UPDATE OR FAIL t SET owner = 'theirs' WHERE id = 2", "ZF005", calls);
  }
}

// ---- an authorizer of the application

struct Hidden {
  int action;
  std::string name;  // of a function or a column
};
int hide(void* data, int action, const char* first, const char* second, const char*, const char*) {
  const auto* hidden = static_cast<const Hidden*>(data);
  const char* name = second;
  return action == hidden->action && name != nullptr && hidden->name == name &&
                 (action == SQLITE_FUNCTION || std::string(first) == "t")
             ? SQLITE_IGNORE
             : SQLITE_OK;
}

TEST_F(ProtectedIndirect, X_an_authorizer_that_ignores_the_check_or_the_key_shuts_the_table) {
  make_usual();
  for (Hidden hidden : {Hidden{SQLITE_FUNCTION, "fence_check_v1"}, Hidden{SQLITE_READ, "owner"}}) {
    SCOPED_TRACE(hidden.name);
    sqlite3_set_authorizer(db.get(), hide, &hidden);
    const std::vector<std::string> before = all_rows();
    for (const char* write :
         {"INSERT INTO t(owner) VALUES ('theirs')", "UPDATE t SET state = 'b' WHERE id = 1",
          "UPDATE t SET owner = 'theirs' WHERE id = 2", "DELETE FROM t",
          "REPLACE INTO t VALUES (1, 'mine', 'b', 'x')",
          "UPDATE OR REPLACE t SET id = 1 WHERE id = 2"}) {
      const Result result = within(db, assert_both, write);
      EXPECT_FALSE(result.ok()) << write;
      EXPECT_EQ(all_rows(), before) << write;
    }
    sqlite3_set_authorizer(db.get(), nullptr, nullptr);
  }
  expect_allowed(db, "DELETE FROM t");
}

// A limit: what is unique and hidden reads as NULL, which nothing conflicts with.
TEST_F(ProtectedIndirect, X_an_authorizer_that_ignores_a_unique_column_is_a_documented_limit) {
  make_usual();
  Hidden hidden{SQLITE_READ, "tag"};
  sqlite3_set_authorizer(db.get(), hide, &hidden);
  EXPECT_TRUE(within(db, assert_mine, "REPLACE INTO t VALUES (9, 'mine', 'b', 'x')").ok());
  sqlite3_set_authorizer(db.get(), nullptr, nullptr);
  EXPECT_EQ(db.value("SELECT owner FROM t WHERE tag = 'x'"), "mine");
}

// ---- no SQL

TEST_F(ProtectedIndirect, S19_no_blob_of_a_protected_row_is_opened_for_writing) {
  make_usual();
  for (const test::Setup setup : {Setup::plain, Setup::loaded}) {
    Database any(path, setup);
    for (const char* column : {"owner", "state", "tag", "id"}) {
      sqlite3_blob* blob = nullptr;
      EXPECT_NE(sqlite3_blob_open(any.get(), "main", "t", column, 1, 1, &blob), SQLITE_OK)
          << column;
      sqlite3_blob_close(blob);
    }
    sqlite3_blob* blob = nullptr;
    ASSERT_EQ(sqlite3_blob_open(any.get(), "main", "t", "owner", 1, 0, &blob), SQLITE_OK);
    EXPECT_EQ(sqlite3_blob_write(blob, "m", 1, 0), SQLITE_READONLY);
    sqlite3_blob_close(blob);
  }
}

int replace_conflicts(void*, int type, sqlite3_changeset_iter*) {
  return type == SQLITE_CHANGESET_DATA || type == SQLITE_CHANGESET_CONFLICT
             ? SQLITE_CHANGESET_REPLACE
             : SQLITE_CHANGESET_OMIT;
}

TEST_F(ProtectedIndirect, S21_a_changeset_needs_the_keys_of_the_rows_that_it_changes) {
  make_usual();
  Database copy(":memory:", Setup::plain);
  ASSERT_OK(copy,
            "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT, state TEXT, tag TEXT UNIQUE);"
            "ATTACH '" +
                path + "' AS file; INSERT INTO t SELECT * FROM file.t; DETACH file");
  for (const char* change :
       {"INSERT INTO t VALUES (9, 'theirs', 'b', 'z')", "UPDATE t SET state = 'b' WHERE id = 1",
        "DELETE FROM t WHERE id = 1", "UPDATE t SET owner = 'theirs' WHERE id = 2",
        "UPDATE t SET tag = NULL WHERE id = 1"}) {
    ASSERT_OK(copy, "BEGIN");
    sqlite3_session* session = nullptr;
    ASSERT_EQ(sqlite3session_create(copy.get(), "main", &session), SQLITE_OK);
    sqlite3session_attach(session, "t");
    ASSERT_OK(copy, change);
    int size = 0;
    void* bytes = nullptr;
    ASSERT_EQ(sqlite3session_changeset(session, &size, &bytes), SQLITE_OK);
    sqlite3session_delete(session);
    ASSERT_OK(copy, "ROLLBACK");
    for (const std::string& calls : {std::string(), assert_mine}) {
      const std::vector<std::string> before = all_rows();
      ASSERT_OK(db, "BEGIN;" + calls);
      EXPECT_NE(sqlite3changeset_apply(db.get(), size, bytes, nullptr, replace_conflicts, nullptr),
                SQLITE_OK)
          << change;
      EXPECT_OK(db, "COMMIT");
      EXPECT_EQ(all_rows(), before) << change;
    }
    ASSERT_OK(db, "BEGIN;" + assert_both);
    EXPECT_EQ(sqlite3changeset_apply(db.get(), size, bytes, nullptr, replace_conflicts, nullptr),
              SQLITE_OK)
        << change;
    EXPECT_OK(db, "ROLLBACK");
    sqlite3_free(bytes);
  }
}

}  // namespace
}  // namespace fence::test
