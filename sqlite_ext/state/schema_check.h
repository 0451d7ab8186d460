// Are the tables, triggers, indexes and views in the file those that fence_install makes?
#ifndef FENCE_SQLITE_EXT_VERIFY_SCHEMA_H
#define FENCE_SQLITE_EXT_VERIFY_SCHEMA_H

#include "core/base/text_sink.h"
#include "sqlite_ext/engine/own_rows.h"

namespace fence {

namespace scripts {
// Creates the schema of file_format.
extern const char* const current;
// steps[n] upgrades a file of format n; steps[0] creates format 1.
extern const char* const steps[];
}  // namespace scripts

// How an object differs from what fence_install makes.
enum class Differs : unsigned char { missing, changed, foreign, hides, misplaced };

// A difference. Its texts are borrowed until the next one is asked for.
struct Difference {
  Differs how = Differs::missing;
  bool temporary = false;  // it stands in the schema temp
  std::string_view type;   // "table", "index", "trigger", "view"
  std::string_view name;
  std::string_view table;  // on which a trigger or an index stands
  std::string_view sql;    // as it is in the file
};

bool is_virtual_table(const Difference& difference) noexcept;

// An object as it should be.
struct OwnObject {
  sqlite3_value* columns[4] = {};  // type, name, tbl_name, sql
  bool met = false;
  bool same = false;

  std::string_view type() const noexcept { return text(0); }
  std::string_view name() const noexcept { return text(1); }
  std::string_view table() const noexcept { return text(2); }
  // Empty: an index that SQLite makes with its table.
  std::string_view sql() const noexcept { return text(3); }

 private:
  std::string_view text(int column) const noexcept;
};

// "trigger fence_oplog_insert on fence_oplog_v1", "view temp.oplog_status"
void put_object(const Difference& difference, TextSink* sink) noexcept;

class SchemaCheck {
 public:
  SchemaCheck() = default;
  ~SchemaCheck();
  SchemaCheck(const SchemaCheck&) = delete;
  SchemaCheck& operator=(const SchemaCheck&) = delete;

  // Runs Fence's own scripts in a database of its own, and begins to compare.
  // This avoids keeping a list of expected texts, which SQLite normalizes when it stores them.
  bool start(Connection* connection, Failure* failure) noexcept;
  // The next difference.
  VerifyStep next(Difference* difference, Failure* failure) noexcept;
  // Once it is done: is there anything of Fence in the file?
  bool installed() const noexcept { return met_ > 0; }
  // What should be there, and once it is done whether it is.
  int count() const noexcept { return count_; }
  const OwnObject& object(int number) const noexcept { return expected_[number]; }

 private:
  enum class Phase : unsigned char { of_main, of_temp, missing, marker, done };
  static constexpr int most_expected = 160;

  bool read_stated_format(int64_t* format, Failure* failure) noexcept;
  bool take_model(sqlite3* model, Failure* failure) noexcept;
  bool begin_phase(Phase phase, const char* sql, Failure* failure) noexcept;
  VerifyStep next_row(bool temporary, Difference* difference, Failure* failure) noexcept;
  bool judge_main(Difference* difference) noexcept;
  bool judge_temp(Difference* difference) noexcept;
  bool next_missing(Difference* difference) noexcept;
  bool marker_misplaced(Difference* difference) noexcept;

  OwnObject* find(std::string_view type, std::string_view name) noexcept;
  void leave_to_application(std::string_view name) noexcept;
  bool is_table(std::string_view name) const noexcept;
  bool is_taken_name(std::string_view name) const noexcept;

  Connection* connection_ = nullptr;
  Walk rows_;
  bool row_taken_ = false;  // the row at which rows_ stands was judged
  OwnObject expected_[most_expected];
  int count_ = 0;
  int met_ = 0;
  Phase phase_ = Phase::done;
  int missing_at_ = 0;
  int64_t marker_at_ = 0;
  int64_t last_trigger_at_ = 0;
};

}  // namespace fence

#endif
