// How fence_doctor is called: it looks in every state of a connection, and changes nothing.
#include <fstream>
#include <iterator>
#include <thread>

#include "regress/sqlite/doctor_case.h"
#include "regress/sqlite/failing_memory.h"

namespace fence::test {
namespace {

const std::string missing_view = "warning|view oplog_status|is missing|SELECT fence_repair()";
const std::string trusted =
    "info|connection|trusted_schema is on (SQLite's default), so triggers and views in the file "
    "can call any application function|PRAGMA trusted_schema = OFF";

std::string bytes_of(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

class DoctorCall : public ::testing::Test {
 protected:
  Patient patient;
};

TEST_F(DoctorCall, answers_in_a_doomed_transaction_and_leaves_it_doomed) {
  patient.plain("DROP VIEW oplog_status");
  ASSERT_OK(patient.db(), "BEGIN");
  EXPECT_REFUSED(patient.db(), append("k", 6, w1, 2, "x"), "ZF001", auth);
  EXPECT_EQ(patient.rows(), Rows{missing_view});
  EXPECT_DOOMED(patient.db(), append("k", 7, w1, 2, "x"), "ZF001");
  EXPECT_DOOMED(patient.db(), "COMMIT", "ZF001");
}

TEST_F(DoctorCall, answers_in_a_transaction_that_is_writing) {
  ASSERT_OK(patient.db(), "BEGIN IMMEDIATE; CREATE TABLE t(x)");
  EXPECT_EQ(patient.rows(), Rows{}) << "the caller's own lock is no weakness";
  ASSERT_OK(patient.db(), append("k", 7, w1, 2, "x") + "; COMMIT");
}

TEST_F(DoctorCall, of_a_database_in_memory_or_without_a_name_says_nothing_of_a_file) {
  for (const char* name : {":memory:", "", "file:shared?mode=memory&cache=shared"}) {
    SCOPED_TRACE(name);
    Database db(name);
    EXPECT_EQ(db.rows("SELECT * FROM fence_doctor"), Rows{trusted});
  }
}

TEST_F(DoctorCall, of_a_file_without_fence_still_looks_at_the_rest) {
  Database bare(patient.directory.file("bare.db"), Setup::loaded);
  ASSERT_OK(bare, "SELECT fence_config('defensive', 0); PRAGMA synchronous = OFF");
  EXPECT_EQ(bare.rows("SELECT severity, object FROM fence_doctor"),
            (Rows{"warning|connection", "info|connection", "info|pragma journal_mode",
                  "error|pragma synchronous", "error|file"}));
}

TEST_F(DoctorCall, takes_no_lock_that_a_writer_would_meet) {
  patient.plain("DROP VIEW oplog_status; DROP VIEW oplog_entries");
  Statement statement(patient.db(), "SELECT * FROM fence_doctor WHERE object LIKE 'view%'");
  ASSERT_EQ(statement.step(), SQLITE_ROW);
  EXPECT_NE(sqlite3_txn_state(patient.db().get(), "main"), SQLITE_TXN_WRITE);
  Database writer(patient.path, Setup::plain);
  EXPECT_OK(writer, "CREATE TABLE t(x)");
  EXPECT_EQ(statement.step(), SQLITE_ROW);
  EXPECT_EQ(statement.step(), SQLITE_DONE);
}

TEST_F(DoctorCall, changes_nothing) {
  Database& db = patient.db();
  ASSERT_OK(db,
            "CREATE TABLE t(x); INSERT INTO t VALUES (1), (2); PRAGMA wal_checkpoint(TRUNCATE)");
  const auto state = [&] {
    return db.rows(
        "SELECT total_changes(), last_insert_rowid(), changes() UNION ALL"
        " SELECT code, name, count FROM fence_stat");
  };
  const std::string before = bytes_of(patient.path);
  const Rows counted = state();
  patient.plain("PRAGMA data_version");
  for (int i = 0; i < 3; ++i) EXPECT_EQ(patient.rows(), Rows{});
  EXPECT_EQ(state(), counted) << "asking the guard is no refusal";
  EXPECT_EQ(bytes_of(patient.path), before);
  EXPECT_EQ(db.value("SELECT fence_config('defensive')"), "1");
}

TEST_F(DoctorCall, leaves_an_authorizer_of_the_application_in_its_place) {
  int asked = 0;
  sqlite3_set_authorizer(
      patient.db().get(),
      [](void* count, int, const char*, const char*, const char*, const char*) {
        ++*static_cast<int*>(count);
        return SQLITE_OK;
      },
      &asked);
  EXPECT_EQ(patient.rows(), Rows{}) << "Fence's was never switched on";
  asked = 0;
  ASSERT_OK(patient.db(), "SELECT 1");
  EXPECT_GT(asked, 0);
}

TEST_F(DoctorCall, an_authorizer_that_took_the_place_of_fences_stays_when_that_is_switched_off) {
  ASSERT_OK(patient.db(), "SELECT fence_config('authorizer', 1)");
  int asked = 0;
  sqlite3_set_authorizer(
      patient.db().get(),
      [](void* count, int, const char*, const char*, const char*, const char*) {
        ++*static_cast<int*>(count);
        return SQLITE_OK;
      },
      &asked);
  EXPECT_EQ(patient.db().value("SELECT fence_config('authorizer', 0)"), "0");
  asked = 0;
  ASSERT_OK(patient.db(), "SELECT 1");
  EXPECT_GT(asked, 0);
  EXPECT_EQ(patient.rows(), Rows{});
}

TEST_F(DoctorCall, is_not_for_views_and_triggers) {
  ASSERT_OK(patient.db(), "CREATE VIEW v AS SELECT * FROM main.fence_doctor");
  EXPECT_EQ(patient.db().value("SELECT * FROM v"),
            "error: unsafe use of virtual table "
            "\"fence_doctor\"");
}

TEST_F(DoctorCall, answers_a_question_about_some_rows_and_twice_in_a_statement) {
  ASSERT_OK(patient.db(),
            "PRAGMA trusted_schema = ON; PRAGMA synchronous = OFF; PRAGMA journal_mode = DELETE");
  EXPECT_EQ(patient.db().rows("SELECT problem FROM fence_doctor WHERE severity = 'error'"),
            Rows{"is OFF, so a power failure can corrupt the file, including its claims"});
  EXPECT_EQ(patient.db().value("SELECT count(*) FROM fence_doctor a, fence_doctor b"), "9");
}

TEST_F(DoctorCall, finds_a_guard_that_a_file_of_utf16_prefers) {
  Database wide(patient.directory.file("wide.db"), Setup::loaded);
  ASSERT_OK(wide, "PRAGMA encoding = 'UTF-16le'; SELECT fence_install()");
  const std::string ask = "SELECT count(*) FROM fence_doctor WHERE object GLOB 'function *'";
  EXPECT_EQ(wide.value(ask), "0");
  ASSERT_EQ(
      sqlite3_create_function(
          wide.get(), "fence_guard_v1", 9, SQLITE_UTF16, nullptr,
          [](sqlite3_context* context, int, sqlite3_value**) { sqlite3_result_int(context, 1); },
          nullptr, nullptr),
      SQLITE_OK);
  EXPECT_EQ(wide.value(ask), "1");
}

TEST_F(DoctorCall, says_nothing_of_a_writer_that_goes_on) {
  std::atomic<bool> stop{false};
  std::atomic<int> written{0};
  Database other(patient.path, Setup::plain);
  ASSERT_OK(other, "CREATE TABLE t(x); PRAGMA synchronous = OFF; PRAGMA busy_timeout = 60000");
  std::thread writer([&] {
    while (!stop) {
      sqlite3_exec(other.get(), "INSERT INTO t VALUES (1)", nullptr, nullptr, nullptr);
      ++written;
    }
  });
  while (written == 0) std::this_thread::yield();
  for (int i = 0; i < 20; ++i) EXPECT_EQ(patient.rows(), Rows{});
  stop = true;
  writer.join();
}

TEST_F(DoctorCall, says_nothing_of_a_writer_that_waits_for_its_own_reader) {
  ASSERT_OK(patient.db(), "PRAGMA journal_mode = DELETE");
  Database other(patient.path, Setup::plain);
  ASSERT_OK(patient.db(), "BEGIN; SELECT * FROM oplog_entries");
  ASSERT_OK(other, "BEGIN IMMEDIATE; CREATE TABLE t(x)");
  EXPECT_EQ(other.exec("COMMIT").rc, SQLITE_BUSY);
  const std::string ask = "SELECT count(*) FROM fence_doctor WHERE object GLOB 'process *'";
  EXPECT_EQ(patient.db().value(ask), "0");
  ASSERT_OK(patient.db(), "COMMIT");
  EXPECT_OK(other, "COMMIT");
}

// marks: long
TEST(DoctorMemory, that_runs_out_is_an_error_and_never_fewer_rows) {
  FailingMemory memory;
  Database db;
  ASSERT_OK(db, "DROP VIEW oplog_status; DROP VIEW oplog_entries");
  const std::string ask =
      // A text: to make one of a number takes memory once more.
      "SELECT count(*) || ' ' || sum(length(problem) + length(repair)) FROM fence_doctor";
  const std::string sound = db.value(ask);
  bool failed = true;
  for (int after = 0; failed && after < 100000; after += after < 200 ? 1 : 17) {
    memory.fail_after(after);
    const std::string answer = db.value(ask);
    failed = memory.failed();
    memory.stop();
    EXPECT_TRUE(answer == sound || answer == "error: out of memory") << after << ": " << answer;
  }
  EXPECT_FALSE(failed) << "more allocations than that?";
}

}  // namespace
}  // namespace fence::test
