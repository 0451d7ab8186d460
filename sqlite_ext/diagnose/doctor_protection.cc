// What fence_doctor finds of protected tables: does each still have what fence_protect makes for
// it, does nobody else have that, and are its settings and its key well chosen?
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/spelled_name.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace {

// Whether a repair can name the table.
bool can_be_passed(std::string_view name) {
  return !name.empty() && is_utf8(name) && !name.contains('\0');
}

// Whether the name is "fence_p_<table>_<part>".
bool is_name_of(std::string_view name, std::string_view table, std::string_view part) {
  const std::string_view prefix = protection_prefix;
  if (name.size() != prefix.size() + table.size() + 1 + part.size() || !begins_with(name, prefix)) {
    return false;
  }
  name.remove_prefix(prefix.size());
  return same_name(beginning_of(name, table.size()), table) && name.ends_with(part);
}

const char* type_of(ProtectionPart part) {
  return part == ProtectionPart::noblob ? "index" : "trigger";
}

Weakness weakness_of(ProtectionPart part, bool is_there) {
  switch (part) {
    case ProtectionPart::noblob:
      return Weakness::protection_blob_index;
    case ProtectionPart::replace:
    case ProtectionPart::displace:
      return Weakness::protection_uncovered;
    default:
      return is_there ? Weakness::protection_changed : Weakness::protection_missing;
  }
}

// Returns the call that protects the table as `stored` says. It protects by epoch if that says by
// shard, and the namespace has no shards.
const char* repair_by_protecting(Doctor& doctor, const StoredProtection& stored,
                                 std::string_view table) {
  Authority authority = stored.authority;
  if (authority == Authority::shard) {
    const std::optional<NamespaceState> state = read_sound_namespace(doctor, stored.ns);
    authority = state && !state->space.bound() ? Authority::epoch : authority;
  }
  const char* key = stored.key.known ? doctor.format("'[]', %Q", stored.key.value)
                                     : doctor.format("%Q", stored.key_columns);
  if (authority == Authority::epoch) {  // That is the default.
    return doctor.format("SELECT fence_protect(%Q, %Q, %s)", table, stored.ns, key);
  }
  return doctor.format("SELECT fence_protect(%Q, %Q, %s, %s%Q)", table, stored.ns, key,
                       stored.key.known ? "" : "NULL, ", authority_name(authority));
}

void report_table(Doctor& doctor, Weakness kind, std::string_view table, const char* repair,
                  std::string_view detail = {}) {
  doctor.report(kind, {.object = doctor.format("table %s", shortened_name(table)),
                       .detail = detail,
                       .repair = repair});
}

// Whether the table has a constant key, which is also the name of a column that could be its key.
bool has_column_as_constant(const StoredProtection& stored, const TableShape& shape) {
  const bool could_be_listed = stored.key.known && stored.key.value.size() <= longest_name;
  const int column = could_be_listed ? shape.find_column(stored.key.value) : -1;
  return column >= 0 && !shape.column(column).generated;
}

void report_constant_key(Doctor& doctor, const StoredProtection& stored, const TableShape& shape) {
  std::string_view column = stored.key.value;
  StoredProtection by_column = stored;
  by_column.key = {};
  by_column.key_columns = respell_columns(doctor, shape, lists::key_columns, {&column, 1});
  report_table(doctor, Weakness::protected_key_constant, stored.relation,
               repair_by_protecting(doctor, by_column, stored.relation), shortened_name(column));
}

void look_at_settings(Doctor& doctor, const StoredProtection& stored, const TableState& state) {
  if (const std::string_view column = state.sql().missing_column(); !column.empty()) {
    // Leaving the column out of the list would open it to everyone, if it was only renamed.
    const char* repair = doctor.format("SELECT fence_protect_columns(%Q, NULL, %Q)",
                                       stored.relation, inserts_name(stored.settings.inserts));
    report_table(doctor, Weakness::protected_column_missing, stored.relation, repair,
                 shortened_name(column));
  }
  if (stored.settings.mode == ProtectMode::warn) {
    report_table(doctor, Weakness::protected_warns, stored.relation,
                 doctor.format("SELECT fence_protect_mode(%Q, 'refuse')", stored.relation));
  }
  if (has_column_as_constant(stored, state.shape())) {
    report_constant_key(doctor, stored, state.shape());
  }
}

// Looks at all of main's protections.
class ProtectionDoctor {
 public:
  ProtectionDoctor(Doctor& doctor, const ProtectionRow* rows, const FileIdentity& file)
      : doctor_(doctor), rows_(rows), file_(file) {}

  void run();

 private:
  void look_at_sound(const ProtectionRow& row);
  void look_at_changed(const ProtectionRow& row);
  void look_at_absent(const StoredProtection& stored);
  void look_at_renamed(const StoredProtection& stored, std::string_view table);
  void look_at_fault(const StoredProtection& stored, const TableState& state);
  void look_at_parts_elsewhere(const StoredProtection& stored, const TableState& state);
  void look_at_parts(const StoredProtection& stored, const TableState& state);
  void look_at_namespace(const StoredProtection& stored);
  void look_at_main_objects();
  void look_at_temp_triggers();

  bool is_repeated(const ProtectionRow& row) const;
  bool is_protected(std::string_view table) const;
  bool is_part(std::string_view name) const;

  // Calls visit(part, table) for each part that does not fit. The table is the one on which an
  // object of the part's name stands, if there is one.
  void for_each_misfit(const TableState& state, const auto& visit);

  // These return the texts of a row.
  const char* part_object(std::string_view type, std::string_view name, std::string_view table,
                          const char* schema = "") {
    return doctor_.format("%s %s%s on %s", type, schema, shortened_name(name),
                          shortened_name(table));
  }
  const char* drop(const char* type, std::string_view name, const char* schema = "main") {
    return repair_by_ddl(doctor_, doctor_.format("DROP %s %s.\"%w\"", type, schema, name));
  }
  // The part is gone already if an earlier repair has protected the table again.
  const char* drop_part(std::string_view type, std::string_view name) {
    return drop(type == "trigger" ? "TRIGGER IF EXISTS" : "INDEX IF EXISTS", name);
  }
  const char* protect(const StoredProtection& stored) {
    return repair_by_protecting(doctor_, stored, stored.relation);
  }
  const char* unprotect(const StoredProtection& stored) {
    return doctor_.format("SELECT fence_unprotect(%Q)", stored.relation);
  }

  Doctor& doctor_;
  const ProtectionRow* rows_;
  FileIdentity file_;
  SchemaRows schema_;
  SideEffects effects_;
  bool has_nameless_row_ = false;  // Nobody knows to which table that protection belongs.
};

void ProtectionDoctor::run() {
  if (rows_ != nullptr) {
    schema_.read(doctor_);
  }
  for (const ProtectionRow* row = rows_; row != nullptr && doctor_.ok(); row = row->next) {
    if (row->sound() && !is_repeated(*row)) {
      look_at_sound(*row);
    } else {
      look_at_changed(*row);
    }
  }
  look_at_main_objects();
  look_at_temp_triggers();
}

// Whether somebody has given its name to another row.
bool ProtectionDoctor::is_repeated(const ProtectionRow& row) const {
  for (const ProtectionRow* other = rows_; other != nullptr; other = other->next) {
    if (other != &row && same_name(other->stored.relation, row.stored.relation)) {
      return true;
    }
  }
  return false;
}

void ProtectionDoctor::look_at_sound(const ProtectionRow& row) {
  const StoredProtection& stored = row.stored;
  TableState state;
  state.read(doctor_, row, file_, schema_);
  if (!doctor_.ok()) {
    return;
  }
  if (!state.exists()) {
    return look_at_absent(stored);
  }
  if (state.fault() != nullptr) {
    return look_at_fault(stored, state);
  }
  look_at_parts_elsewhere(stored, state);
  look_at_parts(stored, state);
  look_at_namespace(stored);
  look_at_settings(doctor_, stored, state);
  // A REPLACE that only a statement has is that statement's to correct.
  if (const LateConflicts late = effects_.find(doctor_, state.sql());
      late.by_own_row && late.schema_replaces) {
    report_table(doctor_, Weakness::protected_replaces, stored.relation,
                 "-- make it an AFTER trigger, or remove the REPLACE");
  }
}

// The repair protects the table by what the row says now, if fence_protect takes that. Otherwise it
// takes the protection back.
void ProtectionDoctor::look_at_changed(const ProtectionRow& row) {
  const StoredProtection& stored = row.stored;
  if (!can_be_passed(stored.relation)) {
    has_nameless_row_ = true;
    return doctor_.report(Weakness::protection_row, {.object = "table", .repair = restore});
  }
  if (find_protection(rows_, stored.relation) != &row) {
    return;  // That row speaks for all of this name.
  }
  const std::optional<ColumnNames> columns =
      read_stored_columns(doctor_, stored.key_columns, lists::key_columns);
  TableState state;
  if (columns && row.possible &&
      judge_key_choice(stored.key.known, static_cast<int>(columns->size())) == nullptr) {
    state.read(doctor_, row, file_, schema_);
  }
  const bool can_protect = doctor_.ok() && state.exists() && state.fault() == nullptr;
  if (can_protect) {
    look_at_parts_elsewhere(stored, state);
  }
  report_table(doctor_, Weakness::protection_row, stored.relation,
               can_protect ? protect(stored) : unprotect(stored));
}

// A table that was renamed has taken its triggers along.
void ProtectionDoctor::look_at_absent(const StoredProtection& stored) {
  OneOffQuery trigger(
      doctor_, "SELECT tbl_name FROM main.sqlite_schema WHERE type = 'trigger' AND name = %.*Q",
      doctor_.format("%s%s_%s", protection_prefix, stored.relation,
                     part_name(ProtectionPart::update)));
  if (trigger.next()) {
    return look_at_renamed(stored, trigger.text(0));
  }
  report_table(doctor_, Weakness::protected_gone, stored.relation, unprotect(stored));
}

void ProtectionDoctor::look_at_renamed(const StoredProtection& stored, std::string_view table) {
  TableShape shape;
  ProtectionSql sql;
  shape.read(doctor_, table);
  sql.make(doctor_, stored, shape, file_, KeyFunction::deferring);
  report_table(
      doctor_, Weakness::protected_renamed, table,
      sql.fault() == nullptr ? repair_by_protecting(doctor_, stored, table) : unprotect(stored),
      shortened_name(stored.relation));
}

void ProtectionDoctor::look_at_fault(const StoredProtection& stored, const TableState& state) {
  const std::string_view column = shortened_name(state.sql().lost_column());
  const UniqueIndex* unique = state.sql().blind_unique();
  // An index that SQLite has made with the table goes only with the table.
  const bool can_drop = unique != nullptr && sqlite3_strnicmp(unique->name, "sqlite_", 7) != 0;
  report_table(doctor_,
               column.empty() ? Weakness::protected_shape : Weakness::protected_key_dropped,
               stored.relation, can_drop ? drop("INDEX", unique->name) : unprotect(stored),
               column.empty() ? state.fault() : column);
}

void ProtectionDoctor::for_each_misfit(const TableState& state, const auto& visit) {
  for (int i = 0; i < protection_parts && doctor_.ok(); ++i) {
    const auto part = static_cast<ProtectionPart>(i);
    if (state.part(part) != PartState::fits) {
      OneOffQuery found(doctor_, "SELECT tbl_name FROM main.sqlite_schema WHERE name = %.*Q",
                        state.sql().name(part));
      visit(part, found.next() ? found.text(0) : Maybe<std::string_view>());
    }
  }
}

// A part that stands on another table must go before it can be made on this one.
void ProtectionDoctor::look_at_parts_elsewhere(const StoredProtection& stored,
                                               const TableState& state) {
  for_each_misfit(state, [&](ProtectionPart part, const Maybe<std::string_view>& table) {
    const char* name = state.sql().name(part);
    if (table.known && !same_name(table.value, stored.relation)) {
      doctor_.report(Weakness::protection_elsewhere,
                     {.object = part_object(type_of(part), name, table.value),
                      .detail = shortened_name(stored.relation),
                      .repair = drop_part(type_of(part), name)});
    }
  });
}

void ProtectionDoctor::look_at_parts(const StoredProtection& stored, const TableState& state) {
  for_each_misfit(state, [&](ProtectionPart part, const Maybe<std::string_view>& table) {
    const bool lists_columns = part == ProtectionPart::columns && stored.settings.columns.known;
    if (lists_columns && !state.sql().missing_column().empty()) {
      return;  // look_at_settings reports that.
    }
    const bool is_there = table.known && same_name(table.value, stored.relation);
    doctor_.report(lists_columns ? Weakness::protection_columns : weakness_of(part, is_there),
                   {.object = part_object(type_of(part), state.sql().name(part), stored.relation),
                    .repair = protect(stored)});
  });
}

void ProtectionDoctor::look_at_namespace(const StoredProtection& stored) {
  const std::optional<NamespaceState> state = read_sound_namespace(doctor_, stored.ns);
  if (!state) {
    return;  // find_changed_namespaces has reported that.
  }
  if (stored.authority == Authority::epoch && state->rule.mode == Mode::unfenced) {
    report_table(doctor_, Weakness::protected_unfenced, stored.relation,
                 doctor_.format("SELECT fence_namespace_set(%Q, 'required', %lld)", stored.ns,
                                state->rule.identical_repeat),
                 stored.ns);
  }
  if (stored.authority == Authority::shard && !state->space.bound()) {
    report_table(doctor_, Weakness::protected_spaceless, stored.relation, protect(stored),
                 stored.ns);
  }
}

// Somebody may have stored the name of a view, or of one of Fence's own tables, whose triggers must
// stay.
bool ProtectionDoctor::is_protected(std::string_view table) const {
  const SchemaObject* found =
      find_protection(rows_, table) == nullptr ? nullptr : schema_.find(table, true);
  return found != nullptr && found->type == "table" && !begins_with(found->name, "fence_");
}

// It counts even if it stands on another table, or if its table does not exist, because both have
// been reported.
bool ProtectionDoctor::is_part(std::string_view name) const {
  for (const ProtectionRow* row = rows_; row != nullptr; row = row->next) {
    for (int i = 0; i < protection_parts; ++i) {
      if (is_name_of(name, row->stored.relation, part_name(static_cast<ProtectionPart>(i)))) {
        return true;
      }
    }
  }
  return false;
}

// Finds parts that are left over, and the application's triggers on protected tables.
void ProtectionDoctor::look_at_main_objects() {
  OneOffQuery objects(doctor_,
                      "SELECT type, name, tbl_name FROM main.sqlite_schema WHERE type IN "
                      "('trigger', 'index') ORDER BY type DESC, name",
                      {});
  while (objects.next()) {
    const std::string_view type = objects.text(0);
    const std::string_view name = objects.text(1);
    const std::string_view table = objects.text(2);
    const bool has_prefix = begins_with(name, protection_prefix);
    if (has_prefix && !is_part(name)) {
      doctor_.report(Weakness::protection_unregistered,
                     {.object = part_object(type, name, table),
                      .repair = has_nameless_row_ ? restore : drop_part(type, name)});
    } else if (!has_prefix && type == "trigger" && is_protected(table)) {
      doctor_.report(Weakness::foreign_trigger,
                     {.object = part_object(type, name, table), .repair = drop("TRIGGER", name)});
    }
  }
}

void ProtectionDoctor::look_at_temp_triggers() {
  OneOffQuery triggers(
      doctor_, "SELECT type, name, tbl_name FROM sqlite_temp_master WHERE type = 'trigger'", {});
  while (triggers.next()) {
    const std::string_view name = triggers.text(1);
    const std::string_view table = triggers.text(2);
    if (is_protected(table)) {
      doctor_.report(Weakness::foreign_trigger,
                     {.object = part_object("trigger", name, table, "temp."),
                      .repair = drop("TRIGGER", name, "temp")});
    }
  }
}

}  // namespace

void find_protection_faults(Doctor& doctor) {
  const std::optional<Control> control = read_sound_control(doctor);
  if (!control) {
    return;
  }
  Attempt attempt(doctor);
  const ProtectionRow* rows = read_protections(attempt, *control, doctor.memory());
  // A refusal means that the table is no longer Fence's own, which has been reported.
  if (was_sound(doctor, attempt)) {
    ProtectionDoctor(doctor, rows, identity_of(control->seal_key)).run();
  }
}

}  // namespace fence
