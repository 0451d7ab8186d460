// The authorizer and the tables of the application that are protected.
#include "regress/sqlite/scene.h"

namespace fence::test {
namespace {

class ProtectedTable : public Attack {
 protected:
  void SetUp() override {
    Attack::SetUp();
    Database owner(path);
    ASSERT_OK(owner,
              "CREATE TABLE job(id INTEGER PRIMARY KEY, state TEXT);"
              "INSERT INTO job VALUES (1, 'new'); CREATE TABLE note(text);"
              "CREATE INDEX job_state ON job(state);"
              "SELECT fence_protect('job', 'n', '[\"id\"]')");
    accept_changes();
  }

  Database db{path, Setup::loaded};
};

TEST_F(ProtectedTable, S66_the_authorizer_keeps_triggers_and_index_where_they_are) {
  set_switches(db, Switches::authorizer);
  for (const char* part : {"insert", "update", "move", "delete"}) {
    expect_unprepared(db, std::string("DROP TRIGGER fence_p_job_") + part, SQLITE_AUTH,
                      "not authorized");
  }
  expect_unprepared(db, "DROP INDEX fence_p_job_noblob", SQLITE_AUTH, "not authorized");
  expect_unprepared(db, "DROP TABLE job", SQLITE_AUTH, "not authorized");
  expect_unprepared(db, "CREATE TRIGGER fence_p_job_late AFTER INSERT ON job BEGIN SELECT 1; END",
                    SQLITE_AUTH, "not authorized");
}

TEST_F(ProtectedTable, S66_the_authorizer_refuses_writes_while_triggers_are_switched_off) {
  set_switches(db, Switches::authorizer);
  ASSERT_EQ(sqlite3_db_config(db.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr), SQLITE_OK);
  for (const char* write : {"INSERT INTO job VALUES (2, 'x')", "UPDATE job SET state = 'x'",
                            "DELETE FROM job", "REPLACE INTO JOB VALUES (1, 'x')"}) {
    expect_unprepared(db, write, SQLITE_AUTH, "not authorized");
  }
  EXPECT_OK(db, "INSERT INTO note VALUES ('x')") << "another table is not Fence's business";
  ASSERT_EQ(sqlite3_db_config(db.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 1, nullptr), SQLITE_OK);
  EXPECT_REFUSED(db, "UPDATE job SET state = 'x'", "ZF005", auth);
}

TEST_F(ProtectedTable, X_the_authorizer_leaves_the_rest_of_a_protected_table_alone) {
  set_switches(db, Switches::authorizer);
  EXPECT_OK(db,
            "ALTER TABLE job ADD COLUMN note; DROP INDEX job_state;"
            "CREATE INDEX job_note ON job(note);"
            "CREATE TRIGGER job_seen AFTER INSERT ON job BEGIN SELECT 1; END;"
            "DROP TRIGGER job_seen");
}

TEST_F(ProtectedTable, X_fence_itself_works_under_the_authorizer) {
  set_switches(db, Switches::authorizer);
  EXPECT_OK(db, "SELECT fence_protect('job', 'n', '[\"id\"]'); SELECT fence_unprotect('job')");
  EXPECT_OK(db, "UPDATE job SET state = 'x'");
}

}  // namespace
}  // namespace fence::test
