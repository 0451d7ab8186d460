// What fence_doctor finds of protected tables: does each still have what fence_protect makes for
// it, and does nobody else have that?
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

namespace {

// Can a repair name the table?
bool can_be_passed(std::string_view name) noexcept {
  return !name.empty() && is_utf8(name) && name.find('\0') == std::string_view::npos;
}

// Is it "fence_p_<table>_<part>"?
bool is_name_of(std::string_view name, std::string_view table, std::string_view part) noexcept {
  const std::string_view prefix = protection_prefix;
  if (name.size() != prefix.size() + table.size() + 1 + part.size() ||
      beginning_of(name, prefix.size()) != prefix) {
    return false;
  }
  name.remove_prefix(prefix.size());
  const bool of_table = same_name(beginning_of(name, table.size()), table);
  name.remove_prefix(table.size() + 1);
  return of_table && name == part;
}

// The whole of main's protections, and what is said of each.
class ProtectionDoctor {
 public:
  ProtectionDoctor(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept
      : connection_(connection), diagnosis_(diagnosis), failure_(failure) {}

  bool run(const Control& control) noexcept;

 private:
  bool look_at(const ProtectionRow& row) noexcept;
  bool look_at_changed(const ProtectionRow& row) noexcept;
  bool look_at_absent(const StoredProtection& stored) noexcept;
  void look_at_renamed(const StoredProtection& stored, std::string_view table) noexcept;
  void look_at_fault(const StoredProtection& stored, const TableState& state) noexcept;
  // elsewhere: those that stand on another table, which have to go before they can be made here.
  bool look_at_parts(const StoredProtection& stored, const TableState& state,
                     bool elsewhere) noexcept;
  bool look_at_part(const StoredProtection& stored, const TableState& state, ProtectionPart part,
                    bool elsewhere) noexcept;
  bool look_at_namespace(const StoredProtection& stored) noexcept;
  bool look_at_objects(bool temporary) noexcept;

  void add_table(Weakness kind, std::string_view table) noexcept;
  void add_part(Weakness kind, const char* type, std::string_view name, std::string_view table,
                const char* schema) noexcept;
  // type: what stands behind DROP.
  void drop(const char* schema, const char* type, std::string_view name) noexcept;
  // Where a repair before it has protected the table anew, the part has gone with that.
  void drop_part(bool is_index, std::string_view name) noexcept {
    drop("main", is_index ? "INDEX IF EXISTS" : "TRIGGER IF EXISTS", name);
  }
  void protect(const StoredProtection& stored, std::string_view table) noexcept;
  void unprotect(std::string_view table) noexcept;
  // Has somebody given its name to another row?
  bool is_repeated(const ProtectionRow& row) const noexcept;
  bool is_protected(std::string_view table) const noexcept;
  bool is_part(std::string_view name) const noexcept;

  Connection* connection_;
  Diagnosis* diagnosis_;
  Failure* failure_;
  Arena arena_;
  ProtectionRow* rows_ = nullptr;
  SchemaRows schema_;
  SideEffects effects_;
  FileIdentity file_;
  bool nameless_ = false;  // nobody knows which table a protection is of
};

void ProtectionDoctor::add_table(Weakness kind, std::string_view table) noexcept {
  const std::string_view name = shortened_name(table);
  diagnosis_->add(kind);
  diagnosis_->object("table %.*s", size_of(name), name.data());
}

void ProtectionDoctor::add_part(Weakness kind, const char* type, std::string_view name,
                                std::string_view table, const char* schema) noexcept {
  const std::string_view shown = shortened_name(name);
  const std::string_view on = shortened_name(table);
  diagnosis_->add(kind);
  diagnosis_->object("%s %s%.*s on %.*s", type, schema, size_of(shown), shown.data(), size_of(on),
                     on.data());
}

void ProtectionDoctor::drop(const char* schema, const char* type, std::string_view name) noexcept {
  repair_by_ddl(connection_,
                sqlite3_mprintf("DROP %s %s.\"%.*w\"", type, schema, size_of(name), name.data()),
                "", diagnosis_);
}

void ProtectionDoctor::protect(const StoredProtection& stored, std::string_view table) noexcept {
  repair_by_protecting(connection_, stored, table, diagnosis_, failure_);
}

void ProtectionDoctor::unprotect(std::string_view table) noexcept {
  diagnosis_->repair("SELECT fence_unprotect(%.*Q)", size_of(table), table.data());
}

bool ProtectionDoctor::is_repeated(const ProtectionRow& row) const noexcept {
  for (const ProtectionRow* other = rows_; other != nullptr; other = other->next) {
    if (other != &row && same_name(other->stored.relation, row.stored.relation)) {
      return true;
    }
  }
  return false;
}

bool ProtectionDoctor::look_at(const ProtectionRow& row) noexcept {
  const StoredProtection& stored = row.stored;
  if (!row.sound() || is_repeated(row)) {
    return look_at_changed(row);
  }
  TableState state;
  if (!state.read(connection_, row, file_, schema_, failure_)) {
    return false;
  }
  if (!state.exists()) {
    return look_at_absent(stored);
  }
  if (state.fault() != nullptr) {
    look_at_fault(stored, state);
    return true;
  }
  return look_at_parts(stored, state, true) && look_at_parts(stored, state, false) &&
         look_at_namespace(stored) &&
         find_settings_faults(connection_, stored, state, diagnosis_, failure_) &&
         find_unchecked_replace(connection_, stored, state, &effects_, diagnosis_, failure_);
}

// Protected by what stands there now, where fence_protect takes that; else the protection is
// taken back.
bool ProtectionDoctor::look_at_changed(const ProtectionRow& row) noexcept {
  const std::string_view table = row.stored.relation;
  if (!can_be_passed(table)) {
    diagnosis_->add(Weakness::protection_row);
    diagnosis_->object("table");
    diagnosis_->repair("%s", restore);
    nameless_ = true;
    return true;
  }
  if (find_protection(rows_, table) != &row) {
    return true;  // that one speaks for all of the name
  }
  TextList columns;
  bool possible = false;
  if (!read_stored_columns(connection_, row.stored.key_columns, lists::key_columns, &arena_,
                           &columns, &possible, failure_)) {
    return false;
  }
  possible &= row.possible && judge_key_choice(row.stored.key.known, columns.count) == nullptr;
  TableState state;
  if (possible && !state.read(connection_, row, file_, schema_, failure_)) {
    return false;
  }
  possible &= state.exists() && state.fault() == nullptr;
  if (possible && !look_at_parts(row.stored, state, true)) {
    return false;
  }
  add_table(Weakness::protection_row, table);
  if (possible) {
    protect(row.stored, table);
  } else {
    unprotect(table);
  }
  return !failure_->failed();
}

// A table that was renamed took its triggers along.
bool ProtectionDoctor::look_at_absent(const StoredProtection& stored) noexcept {
  const std::string_view table = stored.relation;
  char* trigger = sqlite3_mprintf("%s%.*s_%s", protection_prefix, size_of(table), table.data(),
                                  part_name(ProtectionPart::update));
  if (trigger == nullptr) {
    diagnosis_->out_of_memory();
    return true;
  }
  OwnRows found(connection_);
  if (found.start("SELECT tbl_name FROM main.sqlite_schema WHERE type = 'trigger' AND name = %.*Q",
                  trigger, failure_) &&
      found.step(failure_)) {
    look_at_renamed(stored, found.text(0));
  } else if (!failure_->failed()) {
    add_table(Weakness::protected_gone, table);
    unprotect(table);
  }
  sqlite3_free(trigger);
  return !failure_->failed();
}

void ProtectionDoctor::look_at_renamed(const StoredProtection& stored,
                                       std::string_view table) noexcept {
  TableShape shape;
  ProtectionSql sql;
  if (!shape.read(connection_, table, nullptr, failure_) ||
      !sql.make(connection_, stored, shape, file_, KeyFunction::deferring, failure_)) {
    return;
  }
  const std::string_view name = shortened_name(stored.relation);
  add_table(Weakness::protected_renamed, table);
  diagnosis_->detail("%.*s", size_of(name), name.data());
  if (sql.fault() == nullptr) {
    protect(stored, table);
  } else {
    unprotect(stored.relation);
  }
}

void ProtectionDoctor::look_at_fault(const StoredProtection& stored,
                                     const TableState& state) noexcept {
  const std::string_view table = stored.relation;
  const std::string_view column = shortened_name(state.sql().lost_column());
  const UniqueIndex* unique = state.sql().blind_unique();
  if (column.empty()) {
    add_table(Weakness::protected_shape, table);
    diagnosis_->detail("%s", state.fault());
  } else {
    add_table(Weakness::protected_key_dropped, table);
    diagnosis_->detail("%.*s", size_of(column), column.data());
  }
  // One that SQLite made with the table goes with the table only.
  if (unique != nullptr && sqlite3_strnicmp(unique->name, "sqlite_", 7) != 0) {
    drop("main", "INDEX", unique->name);
  } else {
    unprotect(table);
  }
}

bool ProtectionDoctor::look_at_parts(const StoredProtection& stored, const TableState& state,
                                     bool elsewhere) noexcept {
  for (int i = 0; i < protection_parts; ++i) {
    if (!look_at_part(stored, state, static_cast<ProtectionPart>(i), elsewhere)) {
      return false;
    }
  }
  return true;
}

bool ProtectionDoctor::look_at_part(const StoredProtection& stored, const TableState& state,
                                    ProtectionPart part, bool elsewhere) noexcept {
  if (state.part(part) == PartState::fits) {
    return true;
  }
  const bool is_index = part == ProtectionPart::noblob;
  const char* type = is_index ? "index" : "trigger";
  const char* name = state.sql().name(part);
  OwnRows found(connection_);
  if (!found.start("SELECT tbl_name FROM main.sqlite_schema WHERE name = %.*Q", name, failure_)) {
    return false;
  }
  const bool there = found.step(failure_);
  const bool here = there && same_name(found.text(0), stored.relation);
  if (elsewhere) {
    if (there && !here) {
      const std::string_view table = shortened_name(stored.relation);
      add_part(Weakness::protection_elsewhere, type, name, found.text(0), "");
      diagnosis_->detail("%.*s", size_of(table), table.data());
      drop_part(is_index, name);
    }
    return !failure_->failed();
  }
  if (part == ProtectionPart::columns && stored.settings.columns.known) {
    if (state.sql().missing_column().empty()) {
      add_part(Weakness::protection_columns, type, name, stored.relation, "");
      protect(stored, stored.relation);
    }
    return !failure_->failed();
  }
  const bool of_replace = part == ProtectionPart::replace || part == ProtectionPart::displace;
  add_part(is_index     ? Weakness::protection_blob_index
           : of_replace ? Weakness::protection_uncovered
           : here       ? Weakness::protection_changed
                        : Weakness::protection_missing,
           type, name, stored.relation, "");
  protect(stored, stored.relation);
  return !failure_->failed();
}

bool ProtectionDoctor::look_at_namespace(const StoredProtection& stored) noexcept {
  const std::string_view ns = stored.ns;
  NamespaceState state;
  bool sound = false;
  if (!read_sound_namespace(connection_, ns, &state, &sound, failure_)) {
    return false;
  }
  if (!sound) {
    return true;  // which was said
  }
  if (state.rule.mode == Mode::unfenced && stored.authority == Authority::epoch) {
    add_table(Weakness::protected_unfenced, stored.relation);
    diagnosis_->detail("%.*s", size_of(ns), ns.data());
    diagnosis_->repair("SELECT fence_namespace_set(%.*Q, 'required', %d)", size_of(ns), ns.data(),
                       state.rule.identical_repeat ? 1 : 0);
  }
  if (stored.authority == Authority::shard && !state.space.bound()) {
    add_table(Weakness::protected_spaceless, stored.relation);
    diagnosis_->detail("%.*s", size_of(ns), ns.data());
    protect(stored, stored.relation);
  }
  return !failure_->failed();
}

// Somebody may have stored the name of a view, or of a table of Fence's own, whose triggers are
// to stay.
bool ProtectionDoctor::is_protected(std::string_view table) const noexcept {
  const SchemaObject* found =
      find_protection(rows_, table) == nullptr ? nullptr : schema_.find(table, true);
  return found != nullptr && found->type == "table" && beginning_of(found->name, 6) != "fence_";
}

// What has such a name and is none of these is left over. A part that stands on another table,
// or whose table does not exist, was spoken of.
bool ProtectionDoctor::is_part(std::string_view name) const noexcept {
  for (const ProtectionRow* row = rows_; row != nullptr; row = row->next) {
    for (int i = 0; i < protection_parts; ++i) {
      if (is_name_of(name, row->stored.relation, part_name(static_cast<ProtectionPart>(i)))) {
        return true;
      }
    }
  }
  return false;
}

bool ProtectionDoctor::look_at_objects(bool temporary) noexcept {
  const char* schema = temporary ? "temp" : "main";
  OwnRows objects(connection_);
  if (!objects.start(temporary
                         ? "SELECT type, name, tbl_name FROM sqlite_temp_master WHERE type = "
                           "'trigger'"
                         : "SELECT type, name, tbl_name FROM main.sqlite_schema WHERE type IN "
                           "('trigger', 'index') ORDER BY type DESC, name",
                     {}, failure_)) {
    return false;
  }
  while (objects.step(failure_)) {
    const bool is_trigger = objects.text(0) == "trigger";
    const std::string_view name = objects.text(1);
    const std::string_view table = objects.text(2);
    const bool named_so = beginning_of(name, 8) == protection_prefix && !temporary;
    if (named_so && !is_part(name)) {
      add_part(Weakness::protection_unregistered, is_trigger ? "trigger" : "index", name, table,
               "");
      if (nameless_) {
        diagnosis_->repair("%s", restore);
      } else {
        drop_part(!is_trigger, name);
      }
    } else if (is_trigger && !named_so && is_protected(table)) {
      add_part(Weakness::foreign_trigger, "trigger", name, table, temporary ? "temp." : "");
      drop(schema, "TRIGGER", name);
    }
  }
  return !failure_->failed();
}

bool ProtectionDoctor::run(const Control& control) noexcept {
  Failure unreadable;
  if (!read_protections(connection_, control, &arena_, &rows_, &unreadable)) {
    // A refusal: it is not Fence's own table any more, which was said already.
    if (unreadable.code() == Code::none) {
      *failure_ = unreadable;
    }
    return unreadable.code() != Code::none;
  }
  if (rows_ != nullptr && !schema_.read(connection_, failure_)) {
    return false;
  }
  file_ = identity_of(control.seal_key);
  for (const ProtectionRow* row = rows_; row != nullptr; row = row->next) {
    if (!look_at(*row)) {
      return false;
    }
  }
  return look_at_objects(false) && look_at_objects(true);
}

}  // namespace

bool find_protection_faults(Connection* connection, Diagnosis* diagnosis,
                            Failure* failure) noexcept {
  Control control;
  bool sound = false;
  if (!read_sound_control(connection, &control, &sound, failure)) {
    return false;
  }
  return !sound || ProtectionDoctor(connection, diagnosis, failure).run(control);
}

}  // namespace fence
