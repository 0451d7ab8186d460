// Compares the tables, triggers, indexes and views of the file with those that fence_install makes.
#ifndef FENCE_SQLITE_EXT_SCHEMA_CHECK_H
#define FENCE_SQLITE_EXT_SCHEMA_CHECK_H

#include <optional>
#include <span>

#include "core/base/text_sink.h"
#include "sqlite_ext/engine/walk.h"

namespace fence {

namespace scripts {
// This creates the schema of file_format.
extern const char* const current;
// steps[n] upgrades a file of format n, and steps[0] creates format 1.
extern const char* const steps[];
}  // namespace scripts

// Says how an object differs from what fence_install makes.
enum class Differs : unsigned char { missing, changed, foreign, hides, misplaced };

// Its texts are borrowed until the next difference is asked for.
struct Difference {
  Differs how = Differs::missing;
  bool temporary = false;  // It stands in the schema temp.
  std::string_view type;   // It is "table", "index", "trigger" or "view".
  std::string_view name;
  std::string_view table;  // A trigger or an index stands on this one.
  std::string_view sql;    // It is the text in the file.
};

bool is_virtual_table(const Difference& difference);

// Writes "trigger fence_oplog_insert on fence_oplog_v1", or "view temp.oplog_status".
void put_object(const Difference& difference, TextSink* sink);

// An object as it should be.
struct OwnObject {
  sqlite3_value* columns[4] = {};
  bool met = false;  // The file has an object of this type and name.
  bool same = false;

  std::string_view type() const { return text(0); }
  std::string_view name() const { return text(1); }
  std::string_view table() const { return text(2); }
  // It is empty for an index that SQLite makes with its table.
  std::string_view sql() const { return text(3); }

 private:
  std::string_view text(int column) const;
};

// It can outlive a call, as a cursor of a virtual table does.
class SchemaCheck {
 public:
  SchemaCheck() = default;
  ~SchemaCheck();
  SchemaCheck(const SchemaCheck&) = delete;
  SchemaCheck& operator=(const SchemaCheck&) = delete;

  // Runs Fence's scripts in a private database, and begins to compare. A list of expected texts
  // would not do, because SQLite normalizes a text when it stores it.
  void start(Call& call);
  // Returns the next difference. There is none at the end, and after a failure.
  std::optional<Difference> next(Call& call);

  // At the end, this says whether the file has anything of Fence.
  bool installed() const { return installed_; }
  // These should be there. At the end, each says whether it is.
  std::span<const OwnObject> objects() const { return {expected_, count_}; }

 private:
  enum class Phase : unsigned char { of_main, of_temp, missing, done };

  int64_t read_stated_format(Call& call);
  void take_objects(Call& call, sqlite3* model, const char* query);
  void begin_phase(Call& call, Phase phase, const char* query);

  std::optional<Difference> next_in_rows(Call& call);
  std::optional<Difference> judge_main();
  std::optional<Difference> judge_temp() const;
  std::optional<Difference> next_missing();
  std::optional<Difference> judge_marker() const;

  OwnObject* find(std::string_view type, std::string_view name);
  void leave_to_application(std::string_view name);
  bool is_own_table(std::string_view name) const;
  bool is_taken_name(std::string_view name) const;

  OwnObject expected_[160];
  size_t count_ = 0;
  Phase phase_ = Phase::done;
  Walk rows_;
  bool row_judged_ = false;  // The row at which rows_ stands has been judged.
  bool installed_ = false;
  size_t missing_at_ = 0;
  // These are rowids of the schema table, or 0.
  int64_t marker_at_ = 0;
  int64_t last_trigger_at_ = 0;
};

}  // namespace fence

#endif
