// fence_doctor has one row for each weakness, with the SQL that repairs it. It looks at everything
// when it is asked for its first row.
#include "sqlite_ext/diagnose/doctor.h"

#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/engine/walk.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

void Doctor::report(Weakness kind, const Texts& texts) {
  const WeaknessRule& rule = weakness_rules[static_cast<size_t>(kind)];
  const Diagnosis diagnosis = {
      nullptr,
      {rule.severity, copy(texts.object), format(rule.problem, texts.detail), copy(texts.repair)}};
  const std::span<Diagnosis> row = make<Diagnosis>(1);
  if (ok()) {
    row[0] = diagnosis;
    *end_ = row.data();
    end_ = &row[0].next;
  }
}

bool was_sound(Call& call, const Call& attempt) {
  if (attempt.failure().code() == Code::none) {
    call.adopt(attempt);
  }
  return attempt.ok();
}

std::optional<Control> read_sound_control(Call& call) {
  Attempt attempt(call);
  const Control control = look_at_control(attempt);
  return was_sound(call, attempt) ? std::optional(control) : std::nullopt;
}

std::optional<NamespaceState> read_sound_namespace(Call& call, std::string_view ns) {
  Attempt attempt(call);
  const NamespaceState state = read_namespace(attempt, ns);
  return was_sound(call, attempt) ? std::optional(state) : std::nullopt;
}

int64_t read_number(Call& call, const char* sql) {
  Walk walk;
  walk.start(call, sql);
  return walk.at_row() ? walk.integer(0) : 0;
}

const char* repair_by_ddl(Doctor& doctor, std::string_view sql) {
  return doctor.format(
      doctor.connection()->authorizer
          ? "SELECT fence_config('authorizer', 0); %s; SELECT fence_config('authorizer', 1)"
          : "%s",
      sql);
}

namespace {

// This is the order of the rows, in which each repair follows those that it depends on.
constexpr Finder* finders[] = {
    find_connection_faults, find_replaced,        find_writer,
    find_file_faults,       find_schema_faults,   find_changed_namespaces,
    find_protection_faults, find_open_namespaces, find_idle_keys,
    find_shard_faults,      find_lock_faults};

void examine(Doctor& doctor) {
  const CallScope scope(doctor, {.answers_when_doomed = true, .only_asks = true});
  for (Finder* find : finders) {
    if (doctor.ok()) {
      find(doctor);
    }
  }
}

struct DoctorCursor : TableCursor {
  void move_to(const Doctor::Diagnosis* diagnosis) {
    at = diagnosis;
    at_row = diagnosis != nullptr;
    ++rowid;
  }

  std::optional<Doctor> doctor;
  const Doctor::Diagnosis* at = nullptr;
};

struct DoctorTable : VirtualTable {
  using Cursor = DoctorCursor;

  static constexpr const char* columns =
      "CREATE TABLE x(severity TEXT, object TEXT, problem TEXT, repair TEXT)";
  // It calls functions of the connection, and may wait for a second.
  static constexpr bool direct_only = true;
  static constexpr int estimated_cost = 100000;
  static constexpr int estimated_rows = 10;

  static Cursor& cursor_of(sqlite3_vtab_cursor* base) { return *static_cast<Cursor*>(base); }

  static int filter(sqlite3_vtab_cursor* base, int, const char*, int, sqlite3_value**) {
    DoctorCursor& cursor = cursor_of(base);
    Doctor& doctor = cursor.doctor.emplace(connection_of(base->pVtab));
    examine(doctor);
    cursor.rowid = 0;
    cursor.move_to(doctor.first());
    return result_code_of(doctor, base->pVtab);
  }

  static int next(sqlite3_vtab_cursor* base) {
    cursor_of(base).move_to(cursor_of(base).at->next);
    return SQLITE_OK;
  }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) {
    put_column(context, cursor_of(base).at->columns[number]);
    return SQLITE_OK;
  }
};

}  // namespace

int register_doctor_table(Connection* connection) {
  return register_module<DoctorTable>(connection, "fence_doctor");
}

}  // namespace fence
