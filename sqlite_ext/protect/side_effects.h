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
  bool by_update = false;  // an UPDATE without an assertion gives it the unique value
  bool by_insert = false;  // an open insert creates it
  // The row that is being updated gets another value in a unique index of several columns. SQLite
  // combines it with the statement's values, and no trigger sees the result.
  bool by_own_row = false;
  bool schema_replaces = false;  // the table or a trigger has the REPLACE, so no statement needs it
  // Without any REPLACE: an UPDATE without an assertion can put another row in the place of the one
  // that SQLite is about to update or delete.
  bool swaps_rows = false;

  bool any() const noexcept { return by_update || by_insert || by_own_row; }
  // Can REPLACE apply to the table in a statement that is running?
  bool may_replace(sqlite3* db) const noexcept;
};

class SideEffects {
 public:
  // Reads the schemas main and temp when a table first needs them. False: failed.
  bool find(Connection* connection, const ProtectionSql& table, LateConflicts* found,
            Failure* failure) noexcept;
  bool was_read() const noexcept { return read_; }
  void forget() noexcept;

  // Can a running statement fire a trigger for which find() has set the table's by_own_row?
  // True also if memory runs out, which is then the failure.
  bool may_change_own_row(sqlite3* db, std::string_view table, Failure* failure) noexcept;

 private:
  enum class Event : unsigned char { insert, update, remove };
  enum class Cause : unsigned char { before_trigger, after_trigger, foreign_key, constraint };

  struct Column {
    const Column* next;
    std::string_view name;
  };

  // The event `on` in table `source` leads to the event `does` in table `target`.
  struct Effect {
    Effect* next;
    Cause cause;
    Event on;
    std::string_view source;
    Event does;
    std::string_view target;
    std::string_view column;      // that an update sets to something other than NULL
    bool any_column;              // foreign keys are not read that closely
    std::string_view referenced;  // the one column of `source` that a foreign key names
    const Column* update_of;      // of a trigger; nullptr: every UPDATE fires it
    bool replaces;
    bool changes_own_row;  // it is a reason for by_own_row of `source`
    bool reached;
    Effect* next_reached;
  };

  bool read(Connection* connection, Failure* failure) noexcept;
  static bool follows(const Effect& effect, const Effect& cause) noexcept;
  static bool may_fire(const Effect& effect, const Effect& cause) noexcept;
  void read_table(std::string_view table, SqlWords* words) noexcept;
  void read_trigger(std::string_view table, SqlWords* words) noexcept;
  const Column* read_update_of(SqlWords* words) noexcept;
  void read_statements(Effect effect, SqlWords* words) noexcept;
  void read_write(Effect* effect, SqlWords* words) noexcept;
  void read_assignments(Effect effect, SqlWords* words) noexcept;
  void add(const Effect& effect) noexcept;

  // Is there an effect that `matters` among those that `starts` chooses and those that follow?
  template <typename Starts, typename Follows, typename Matters>
  bool reaches(Starts starts, Follows comes_next, Matters matters) noexcept;
  // The same for effects that write the table.
  template <typename Starts, typename Matters>
  bool leads_to(std::string_view table, Starts starts, Matters matters) noexcept;

  Arena arena_;
  Effect* effects_ = nullptr;
  bool read_ = false;
};

}  // namespace fence

#endif
