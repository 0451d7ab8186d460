// What the application's triggers and foreign keys can do to a protected table after Fence has
// looked up the rows that REPLACE would delete, and before SQLite deletes them.
//
// No trigger of Fence can run in that gap, and none can tell that a write is nested in another. So
// this is read from the schema. It ignores conditions, and errs towards finding an effect.
#ifndef FENCE_SQLITE_EXT_SIDE_EFFECTS_H
#define FENCE_SQLITE_EXT_SIDE_EFFECTS_H

#include "sqlite_ext/protect/protection_sql.h"

namespace fence {

class SqlWords;

// How REPLACE could come to delete a row that the lookup did not find.
struct LateConflicts {
  bool by_update = false;  // An UPDATE without an assertion gives it the unique value.
  bool by_insert = false;  // An open insert creates it.
  // The row that is being updated gets another value in a unique index of several columns. SQLite
  // combines it with the statement's values, and no trigger sees the result.
  bool by_own_row = false;
  // The table or a trigger has the REPLACE, so no statement needs it.
  bool schema_replaces = false;
  // Even without REPLACE, an UPDATE without an assertion can put another row in the place of the
  // one that SQLite is about to update or delete.
  bool swaps_rows = false;

  bool any() const { return by_update || by_insert || by_own_row; }
  // Can REPLACE apply to the table in a statement that is running?
  bool may_replace(sqlite3* db) const;
};

class SideEffects {
 public:
  // Reads the schemas main and temp when a table first needs them. The table must have no fault.
  LateConflicts find(Call& call, const ProtectionSql& table);
  bool was_read() const { return read_; }
  void forget();

  // Can a running statement fire a trigger for which find() has set the table's by_own_row?
  bool may_change_own_row(Call& call, std::string_view table);

 private:
  enum class Event : unsigned char { insert, update, remove };
  enum class Cause : unsigned char { before_trigger, after_trigger, foreign_key, constraint };

  struct Column {
    const Column* next;
    std::string_view name;
  };

  // The event `on` in table `source` leads to the event `does` in table `target`.
  struct Effect {
    Effect* next = nullptr;
    Cause cause = {};
    Event on = {};
    std::string_view source = {};
    Event does = {};
    std::string_view target = {};
    std::string_view column = {};       // An update sets it to something other than NULL.
    bool any_column = false;            // Foreign keys are not read that closely.
    std::string_view referenced = {};   // A foreign key names only this column of `source`.
    const Column* update_of = nullptr;  // It is null if every UPDATE fires the trigger.
    bool replaces = false;
    bool changes_own_row = false;  // It is a reason for by_own_row of `source`.
    bool reached = false;
    Effect* next_reached = nullptr;
  };

  void read(Call& call);
  static bool follows(const Effect& effect, const Effect& cause);
  static bool may_fire(const Effect& effect, const Effect& cause);
  void read_table(std::string_view table, SqlWords& words);
  void read_trigger(std::string_view table, SqlWords& words);
  const Column* read_update_of(SqlWords& words);
  void read_statements(Effect effect, SqlWords& words);
  void read_write(Effect& effect, SqlWords& words);
  void read_assignments(Effect effect, SqlWords& words);
  void add(const Effect& effect);

  // Is there an effect that `matters` among those that `starts` chooses and those that follow?
  bool reaches(auto starts, auto comes_next, auto matters);
  // The same for effects that write the table.
  bool leads_to(std::string_view table, auto starts, auto matters);

  Arena arena_;
  Effect* effects_ = nullptr;
  bool read_ = false;
};

}  // namespace fence

#endif
