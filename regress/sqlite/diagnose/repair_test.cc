// fence_repair(): what differs from what fence_install makes is made anew, and nothing else.
#include "regress/sqlite/doctor_case.h"
#include "regress/sqlite/failing_memory.h"

namespace fence::test {
namespace {

const std::string call = "SELECT fence_repair()";

class Repair : public ::testing::Test {
 protected:
  Rows schema() {
    return patient.db().rows("SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY name");
  }

  Patient patient;
};

TEST_F(Repair, says_how_many_objects_it_made_anew_and_keeps_every_row) {
  const Rows before = contents(patient.db());
  const Rows made = schema();
  EXPECT_EQ(patient.db().value(call), "0");
  patient.plain(
      "DROP TRIGGER fence_oplog_insert; DROP TRIGGER fence_meta_delete; DROP VIEW oplog_status;"
      "DROP INDEX fence_meta_noblob; DROP INDEX fence_meta_deleted;"
      "DROP TRIGGER fence_value_insert; CREATE TRIGGER fence_value_insert BEFORE INSERT ON"
      " fence_value_v1 BEGIN SELECT 1; END");
  EXPECT_EQ(patient.db().value(call), "7") << "the marker was left behind a trigger";
  EXPECT_EQ(schema(), made);
  EXPECT_EQ(contents(patient.db()), before);
  EXPECT_EQ(errors(patient.db()), Rows{});
  EXPECT_EQ(patient.db().value(call), "0");
  patient.reopen();
  EXPECT_EQ(patient.rows(), Rows{}) << "the marker stands last, so DEFENSIVE is on after loading";
}

TEST_F(Repair, can_make_each_object_of_its_kinds) {
  const Rows made = schema();
  const Rows names = patient.db().rows(
      "SELECT type || ' ' || name FROM sqlite_schema WHERE type <> 'table' AND sql IS NOT NULL");
  ASSERT_GT(names.size(), 30u);
  std::string drops;
  for (const std::string& name : names) drops += "DROP " + name + ";";
  patient.plain(drops);
  EXPECT_EQ(patient.db().value(call), std::to_string(names.size() + 1)) << "and the marker";
  EXPECT_EQ(schema(), made);
}

TEST_F(Repair, of_the_marker_alone_counts_it) {
  patient.edit(
      "PRAGMA writable_schema = 1; DELETE FROM sqlite_schema WHERE name = 'fence'; PRAGMA "
      "writable_schema = RESET");
  EXPECT_EQ(patient.db().value(call), "1");
  EXPECT_EQ(patient.db().exec("INSERT INTO fence_setting_v1 VALUES ('a', 1)").message,
            "table fence_setting_v1 may not be modified");
}

TEST_F(Repair, is_rolled_back_with_its_transaction_and_needs_the_write_lock) {
  patient.plain("DROP VIEW oplog_status");
  for (const char* open : {"BEGIN", "SAVEPOINT s", "BEGIN IMMEDIATE"}) {
    ASSERT_OK(patient.db(), open);
    EXPECT_EQ(patient.db().value(call), "1");
    ASSERT_OK(patient.db(), "ROLLBACK");
  }
  Database other(patient.path, Setup::plain);
  ASSERT_OK(other, "BEGIN IMMEDIATE");
  EXPECT_EQ(patient.db().exec(call).rc, SQLITE_BUSY);
  ASSERT_OK(other, "ROLLBACK");
  EXPECT_EQ(patient.db().value(call), "1");
}

TEST_F(Repair, needs_an_installed_file_of_a_format_that_it_knows) {
  Database bare(patient.directory.file("bare.db"), Setup::loaded);
  EXPECT_REFUSED(bare, call, "ZF012", plain_error);
  patient.edit("UPDATE fence_control_v1 SET format = 8");
  EXPECT_REFUSED(patient.db(), call, "ZF012", plain_error);
  patient.edit("UPDATE fence_control_v1 SET format = 7");
  patient.plain("DROP TABLE fence_setting_v1");
  EXPECT_REFUSED(patient.db(), call, "ZF020", auth);
}

TEST_F(Repair, leaves_tables_and_what_is_of_others_alone) {
  patient.plain(
      "ALTER TABLE fence_setting_v1 ADD COLUMN more; CREATE INDEX mine ON fence_oplog_v1(epoch);"
      "CREATE TABLE oplog_keys(x); DROP VIEW oplog_status");
  const Rows before = schema();
  EXPECT_EQ(patient.db().value(call), "1");
  EXPECT_EQ(schema().size(), before.size() + 1);
  EXPECT_EQ(patient.db().value("SELECT group_concat(name) FROM pragma_table_info('fence_setting_v1'"
                               ")"),
            "name,value,more");
}

TEST_F(Repair, drops_no_table_that_has_a_name_of_fence_and_then_changes_nothing) {
  patient.back_up();
  for (const char* name : {"oplog_status", "fence"}) {
    SCOPED_TRACE(name);
    patient.restore();
    if (std::string(name) == "fence") {
      patient.edit(
          "PRAGMA writable_schema = 1; DELETE FROM sqlite_schema WHERE name = 'fence'; PRAGMA "
          "writable_schema = RESET; CREATE TABLE fence(mine); INSERT INTO fence VALUES ('kept')");
    } else {
      patient.plain(
          "DROP VIEW oplog_status; CREATE TABLE oplog_status(mine);"
          "INSERT INTO oplog_status VALUES ('kept')");
    }
    patient.plain("DROP TRIGGER fence_oplog_delete");
    const Rows before = schema();
    const Result result = patient.db().exec(call);
    EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012"));
    EXPECT_NE(result.message.find("fence_doctor"), std::string::npos) << result.message;
    EXPECT_EQ(schema(), before);
    EXPECT_EQ(patient.db().value(std::string("SELECT mine FROM ") + name), "kept");
  }
}

TEST_F(Repair, works_under_the_authorizer_and_every_limit) {
  patient.plain("DROP TRIGGER fence_oplog_insert; DROP TRIGGER fence_meta_update");
  ASSERT_OK(patient.db(), "SELECT fence_config('authorizer', 1)");
  for (const int limit : {SQLITE_LIMIT_VARIABLE_NUMBER, SQLITE_LIMIT_EXPR_DEPTH,
                          SQLITE_LIMIT_COLUMN, SQLITE_LIMIT_FUNCTION_ARG}) {
    sqlite3_limit(patient.db().get(), limit, 10);
  }
  EXPECT_EQ(patient.db().value(call), "2");
  EXPECT_EQ(patient.rows(), Rows{});
}

// marks: long
TEST(RepairMemory, that_runs_out_changes_nothing_and_leaves_no_transaction_open) {
  for (const bool forever : {false, true}) {
    FailingMemory memory;
    Database db;
    ASSERT_OK(db,
              "DROP TRIGGER fence_oplog_insert; DROP TRIGGER fence_meta_update;"
              "DROP VIEW oplog_status; DROP INDEX fence_meta_noblob");
    const Rows before = db.rows("SELECT name, sql FROM sqlite_schema");
    bool failed = true;
    for (int after = 0; failed && after < 100000;
         after += after < 100 || after % 1000 < 30 ? 1 : 13) {
      memory.fail_after(after, forever);
      const Result result = db.exec(call);
      failed = memory.failed();
      memory.stop();
      ASSERT_TRUE(db.autocommit()) << after;
      if (result.ok()) break;
      ASSERT_EQ(result.rc & 0xff, SQLITE_NOMEM) << after << ": " << result.message;
      ASSERT_EQ(db.rows("SELECT name, sql FROM sqlite_schema"), before) << after;
    }
    EXPECT_EQ(errors(db), Rows{});
  }
}

}  // namespace
}  // namespace fence::test
