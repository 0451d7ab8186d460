// fence_doctor: one row a weakness, with the SQL that repairs it. Looks at everything
// when it is asked for its first row.
#include <new>

#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

struct DoctorCursor {
  sqlite3_vtab_cursor base{};
  Diagnosis* diagnosis = nullptr;
  int at = 0;
};

// In the order of the rows: what a repair needs to be done before it comes before it.
constexpr Finder* finders[] = {
    find_connection_faults, find_replaced,        find_writer,
    find_file_faults,       find_schema_faults,   find_changed_namespaces,
    find_protection_faults, find_open_namespaces, find_shard_faults,
    find_lock_faults};

struct DoctorTable : VirtualTable {
  static constexpr const char* columns =
      "CREATE TABLE x(severity TEXT, object TEXT, problem TEXT, repair TEXT)";
  // It asks functions of the connection, and may wait a second.
  static constexpr bool direct_only = true;

  static DoctorCursor* cursor_of(sqlite3_vtab_cursor* cursor) noexcept {
    return reinterpret_cast<DoctorCursor*>(cursor);
  }

  static int best_index(sqlite3_vtab*, sqlite3_index_info* info) noexcept {
    info->estimatedCost = 100000;
    info->estimatedRows = 10;
    return SQLITE_OK;
  }

  static int open(sqlite3_vtab*, sqlite3_vtab_cursor** cursor) noexcept {
    void* memory = sqlite3_malloc(sizeof(DoctorCursor));
    if (memory == nullptr) {
      return SQLITE_NOMEM;
    }
    *cursor = &(new (memory) DoctorCursor())->base;
    return SQLITE_OK;
  }

  static void forget(DoctorCursor* cursor) noexcept {
    if (cursor->diagnosis != nullptr) {
      cursor->diagnosis->~Diagnosis();
      sqlite3_free(cursor->diagnosis);
      cursor->diagnosis = nullptr;
    }
    cursor->at = 0;
  }

  static int close(sqlite3_vtab_cursor* cursor) noexcept {
    forget(cursor_of(cursor));
    sqlite3_free(cursor);
    return SQLITE_OK;
  }

  static bool examine(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
    const CallScope scope(connection, failure, WhenDoomed::answered, Intent::asks);
    if (!scope.entered()) {
      return false;
    }
    for (Finder* find : finders) {
      if (!find(connection, diagnosis, failure)) {
        return false;
      }
    }
    if (!diagnosis->finish()) {
      failure->out_of_memory();
      return false;
    }
    return true;
  }

  static int filter(sqlite3_vtab_cursor* base, int, const char*, int, sqlite3_value**) noexcept {
    DoctorCursor* cursor = cursor_of(base);
    forget(cursor);
    void* memory = sqlite3_malloc(sizeof(Diagnosis));
    if (memory == nullptr) {
      return SQLITE_NOMEM;
    }
    cursor->diagnosis = new (memory) Diagnosis();
    Failure failure;
    return examine(connection_of(base->pVtab), cursor->diagnosis, &failure)
               ? SQLITE_OK
               : failure.raise(base->pVtab);
  }

  static int next(sqlite3_vtab_cursor* cursor) noexcept {
    ++cursor_of(cursor)->at;
    return SQLITE_OK;
  }

  static int eof(sqlite3_vtab_cursor* base) noexcept {
    const DoctorCursor* cursor = cursor_of(base);
    return cursor->at < cursor->diagnosis->count() ? 0 : 1;
  }

  static int rowid(sqlite3_vtab_cursor* cursor, sqlite3_int64* rowid) noexcept {
    *rowid = cursor_of(cursor)->at + 1;
    return SQLITE_OK;
  }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) noexcept {
    const DoctorCursor* cursor = cursor_of(base);
    const Diagnosis::Row& row = cursor->diagnosis->row(cursor->at);
    const char* texts[] = {row.rule->severity, row.object, row.problem, row.repair};
    sqlite3_result_text(context, texts[number], -1, SQLITE_TRANSIENT);
    return SQLITE_OK;
  }
};

}  // namespace

int register_doctor_table(Connection* connection) noexcept {
  return register_module<DoctorTable>(connection, "fence_doctor");
}

}  // namespace fence
