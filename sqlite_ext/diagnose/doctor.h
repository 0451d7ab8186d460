// What fence_doctor finds. A finder looks at one topic and adds a row for each weakness;
// it writes nothing and takes no lock but a reader's.
#ifndef FENCE_SQLITE_EXT_DOCTOR_H
#define FENCE_SQLITE_EXT_DOCTOR_H

#include "sqlite_ext/diagnose/doctor_kinds.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct Connection;
struct NamespaceState;
class SideEffects;
class TableState;

// The rows of the answer.
class Diagnosis {
 public:
  struct Row {
    const WeaknessRule* rule;
    char* object;
    char* problem;
    char* repair;
  };

  Diagnosis() = default;
  ~Diagnosis();
  Diagnosis(const Diagnosis&) = delete;
  Diagnosis& operator=(const Diagnosis&) = delete;

  // Begins a row; object(), repair() and, where the words have a place for it, detail()
  // follow, formatted by sqlite3_mprintf.
  void add(Weakness kind) noexcept;
  template <typename... Arguments>
  void object(const char* format, Arguments... arguments) noexcept {
    put(&Row::object, sqlite3_mprintf(format, arguments...));
  }
  template <typename... Arguments>
  void detail(const char* format, Arguments... arguments) noexcept {
    char* detail = sqlite3_mprintf(format, arguments...);
    put(&Row::problem, detail == nullptr ? nullptr : sqlite3_mprintf(words(), detail));
    sqlite3_free(detail);
  }
  template <typename... Arguments>
  void repair(const char* format, Arguments... arguments) noexcept {
    put(&Row::repair, sqlite3_mprintf(format, arguments...));
  }

  void out_of_memory() noexcept { whole_ = false; }

  // Gives the rows without a detail their words. False: there was no memory for one.
  bool finish() noexcept;
  int count() const noexcept { return count_; }
  const Row& row(int number) const noexcept { return rows_[number]; }

 private:
  const char* words() const noexcept { return count_ == 0 ? "" : rows_[count_ - 1].rule->problem; }
  void put(char* Row::*text, char* value) noexcept;

  Row* rows_ = nullptr;
  int count_ = 0;
  int capacity_ = 0;
  bool whole_ = true;
};

using Finder = bool(Connection*, Diagnosis*, Failure*) noexcept;

// Each false where an error kept it from looking.
Finder find_schema_faults;
Finder find_changed_namespaces;
Finder find_protection_faults;
Finder find_open_namespaces;
Finder find_idle_keys;
Finder find_shard_faults;
Finder find_lock_faults;
Finder find_connection_faults;
Finder find_replaced;
Finder find_file_faults;
Finder find_writer;

// Of one protected table that exists.
bool find_settings_faults(Connection* connection, const StoredProtection& stored,
                          const TableState& state, Diagnosis* diagnosis, Failure* failure) noexcept;
bool find_unchecked_replace(Connection* connection, const StoredProtection& stored,
                            const TableState& state, SideEffects* effects, Diagnosis* diagnosis,
                            Failure* failure) noexcept;

// Reads the control row; sound: it is one that this build can work with.
bool read_sound_control(Connection* connection, Control* control, bool* sound,
                        Failure* failure) noexcept;

// The same for what is set for a namespace; sound: Fence has written it.
bool read_sound_namespace(Connection* connection, std::string_view ns, NamespaceState* state,
                          bool* sound, Failure* failure) noexcept;

// The repair of what cannot be made up.
constexpr const char* restore = "-- restore the file from a backup";

// A repair that is DDL, freed here, and what is done after it: Fence's authorizer refuses DDL on
// Fence's tables, also this.
void repair_by_ddl(Connection* connection, char* sql, const char* after,
                   Diagnosis* diagnosis) noexcept;

// The call that protects the table as stored says, or by epoch where that is by shard and the
// namespace has none.
void repair_by_protecting(Connection* connection, const StoredProtection& stored,
                          std::string_view table, Diagnosis* diagnosis, Failure* failure) noexcept;

// The first value of a PRAGMA or a query, a number.
bool read_number(Connection* connection, const char* sql, int* value, Failure* failure) noexcept;

inline int size_of(std::string_view text) noexcept { return static_cast<int>(text.size()); }

// The name of main's file; nullptr: it is none, so nobody else can open it.
const char* file_of_main(Connection* connection) noexcept;

}  // namespace fence

#endif
