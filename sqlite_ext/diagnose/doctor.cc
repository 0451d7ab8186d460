#include "sqlite_ext/diagnose/doctor.h"

#include <new>

#include "sqlite_ext/diagnose/verify_key.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

Diagnosis::~Diagnosis() {
  for (int i = 0; i < count_; ++i) {
    for (char* text : {rows_[i].object, rows_[i].problem, rows_[i].repair}) {
      sqlite3_free(text);
    }
  }
  sqlite3_free(rows_);
}

void Diagnosis::add(Weakness kind) noexcept {
  if (count_ == capacity_) {
    const int capacity = capacity_ == 0 ? 16 : 2 * capacity_;
    void* grown = sqlite3_realloc(rows_, static_cast<int>(sizeof(Row)) * capacity);
    if (grown == nullptr) {
      whole_ = false;
      return;
    }
    rows_ = static_cast<Row*>(grown);
    capacity_ = capacity;
  }
  rows_[count_++] = {&weakness_rules[static_cast<size_t>(kind)], nullptr, nullptr, nullptr};
}

void Diagnosis::put(char* Row::*text, char* value) noexcept {
  if (value == nullptr || !whole_) {
    whole_ = false;
    sqlite3_free(value);
    return;
  }
  char*& place = rows_[count_ - 1].*text;
  sqlite3_free(place);
  place = value;
}

bool Diagnosis::finish() noexcept {
  for (int i = 0; i < count_; ++i) {
    if (rows_[i].problem == nullptr) {
      rows_[i].problem = sqlite3_mprintf("%s", rows_[i].rule->problem);
      whole_ = whole_ && rows_[i].problem != nullptr;
    }
  }
  return whole_;
}

bool read_sound_control(Connection* connection, Control* control, bool* sound,
                        Failure* failure) noexcept {
  Failure refused;
  *sound = look_at_control(connection, control, &refused);
  if (*sound || refused.code() != Code::none) {
    return true;
  }
  *failure = refused;
  return false;
}

bool read_sound_namespace(Connection* connection, std::string_view ns, NamespaceState* state,
                          bool* sound, Failure* failure) noexcept {
  Failure refused;
  *sound = read_namespace(connection, ns, state, &refused);
  if (*sound || refused.code() != Code::none) {
    return true;
  }
  *failure = refused;
  return false;
}

void repair_by_ddl(Connection* connection, char* sql, const char* after,
                   Diagnosis* diagnosis) noexcept {
  if (sql == nullptr) {
    diagnosis->out_of_memory();
    return;
  }
  const bool on = connection->authorizer;
  diagnosis->repair("%s%s%s%s", on ? "SELECT fence_config('authorizer', 0); " : "", sql,
                    on ? "; SELECT fence_config('authorizer', 1)" : "", after);
  sqlite3_free(sql);
}

void repair_by_protecting(Connection* connection, const StoredProtection& stored,
                          std::string_view table, Diagnosis* diagnosis, Failure* failure) noexcept {
  const std::string_view ns = stored.ns;
  const std::string_view key = stored.key.known ? stored.key.value : stored.key_columns;
  Authority authority = stored.authority;
  if (authority == Authority::shard) {
    NamespaceState state;
    bool sound = false;
    if (!read_sound_namespace(connection, ns, &state, &sound, failure)) {
      return;
    }
    authority = sound && !state.space.bound() ? Authority::epoch : authority;
  }
  // By epoch where nothing is said.
  char* by =
      authority == Authority::epoch
          ? sqlite3_mprintf("")
          : sqlite3_mprintf(stored.key.known ? ", %Q" : ", NULL, %Q", authority_name(authority));
  if (by == nullptr) {
    diagnosis->out_of_memory();
    return;
  }
  diagnosis->repair("SELECT fence_protect(%.*Q, %.*Q, %s%.*Q%s)", size_of(table), table.data(),
                    size_of(ns), ns.data(), stored.key.known ? "'[]', " : "", size_of(key),
                    key.data(), by);
  sqlite3_free(by);
}

bool read_number(Connection* connection, const char* sql, int* value, Failure* failure) noexcept {
  Walk walk;
  if (!walk.start(connection, sql, {}, failure)) {
    return false;
  }
  *value = walk.at_row() ? sqlite3_column_int(walk.row(), 0) : 0;
  return true;
}

const char* file_of_main(Connection* connection) noexcept {
  const char* name = sqlite3_db_filename(connection->db, "main");
  return name == nullptr || *name == '\0' ? nullptr : name;
}

// fence_doctor: one row a weakness, with the SQL that repairs it. Looks at everything
// when it is asked for its first row.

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
    find_protection_faults, find_open_namespaces, find_idle_keys,
    find_shard_faults,      find_lock_faults};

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
