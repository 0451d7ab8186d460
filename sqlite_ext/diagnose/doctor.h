// What fence_doctor finds. A finder looks at one topic and reports a row for each weakness. It
// writes nothing, and takes no lock but a reader's.
#ifndef FENCE_SQLITE_EXT_DOCTOR_H
#define FENCE_SQLITE_EXT_DOCTOR_H

#include <concepts>
#include <optional>

#include "sqlite_ext/diagnose/doctor_kinds.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

// The call that answers fence_doctor. The rows of the answer lie in its memory.
class Doctor : public Call {
 public:
  struct Texts {
    std::string_view object;
    std::string_view detail = {};  // It stands for the %s in the words of the weakness.
    std::string_view repair;
  };
  struct Diagnosis {
    const Diagnosis* next;
    const char* columns[4];  // They are the severity, the object, the problem and the repair.
  };

  using Call::Call;

  // Adds a row with copies of the texts. It does nothing after a failure.
  void report(Weakness kind, const Texts& texts);
  const Diagnosis* first() const { return first_; }

  // Formats as sqlite3_mprintf does. Any text goes with %s, %Q or %w, and any number with %lld.
  const char* format(const char* pattern, const auto&... arguments) {
    return keep(sqlite3_mprintf(pattern, printable(arguments)...));
  }

 private:
  const char* printable(std::string_view text) { return copy(text); }
  static long long printable(std::integral auto number) { return static_cast<long long>(number); }
  static char printable(char letter) { return letter; }

  const Diagnosis* first_ = nullptr;
  const Diagnosis** end_ = &first_;
};

// A finder fails only for an error that has kept it from looking.
using Finder = void(Doctor&);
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

// Returns whether the attempt has succeeded. A refusal says something about the file, so only an
// error of SQLite becomes the call's failure.
bool was_sound(Call& call, const Call& attempt);

// Returns the control row, if this build can work with it.
std::optional<Control> read_sound_control(Call& call);

// Returns what is set for a namespace, if Fence has written it.
std::optional<NamespaceState> read_sound_namespace(Call& call, std::string_view ns);

// Returns the first value of a PRAGMA or a query, or 0 if it cannot be read.
int64_t read_number(Call& call, const char* sql);

// It stands in for string_view::starts_with, which can need the C++ run time.
inline bool begins_with(std::string_view text, std::string_view prefix) {
  return beginning_of(text, prefix.size()) == prefix;
}

// This is the repair of what cannot be made up.
constexpr const char* restore = "-- restore the file from a backup";

// Returns the repair that runs this DDL, which Fence's authorizer would refuse on Fence's tables.
const char* repair_by_ddl(Doctor& doctor, std::string_view sql);

}  // namespace fence

#endif
