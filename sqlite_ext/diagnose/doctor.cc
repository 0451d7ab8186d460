#include "sqlite_ext/diagnose/doctor.h"

#include "sqlite_ext/diagnose/verify_walk.h"
#include "sqlite_ext/engine/connection.h"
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

}  // namespace fence
