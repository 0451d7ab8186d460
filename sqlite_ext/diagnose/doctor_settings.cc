// What fence_doctor finds in the settings of a protected table, and in the choice of its key.
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/spelled_name.h"

namespace fence {

namespace {

void add(Weakness kind, const StoredProtection& stored, Diagnosis* diagnosis) noexcept {
  const std::string_view name = shortened_name(stored.relation);
  diagnosis->add(kind);
  diagnosis->object("table %.*s", size_of(name), name.data());
}

// Leaving the column out of the list would open it to everyone, if it was only renamed.
void add_missing_column(const StoredProtection& stored, const TableState& state,
                        Diagnosis* diagnosis) noexcept {
  const std::string_view missing = shortened_name(state.sql().missing_column());
  add(Weakness::protected_column_missing, stored, diagnosis);
  diagnosis->detail("%.*s", size_of(missing), missing.data());
  diagnosis->repair("SELECT fence_protect_columns(%.*Q, NULL, %Q)", size_of(stored.relation),
                    stored.relation.data(), inserts_name(stored.settings.inserts));
}

bool add_constant_key(Connection* connection, const StoredProtection& stored,
                      const TableShape& shape, Diagnosis* diagnosis, Failure* failure) noexcept {
  Arena arena;
  std::string_view name = stored.key.value;
  TextList columns{&name, 1};
  StoredProtection by_column = stored;
  by_column.key = {};
  if (!respell_columns(shape, lists::key_columns, &columns, &by_column.key_columns, &arena,
                       failure)) {
    return false;
  }
  name = shortened_name(name);
  add(Weakness::protected_key_constant, stored, diagnosis);
  diagnosis->detail("%.*s", size_of(name), name.data());
  repair_by_protecting(connection, by_column, stored.relation, diagnosis, failure);
  return !failure->failed();
}

}  // namespace

bool find_settings_faults(Connection* connection, const StoredProtection& stored,
                          const TableState& state, Diagnosis* diagnosis,
                          Failure* failure) noexcept {
  if (!state.sql().missing_column().empty()) {
    add_missing_column(stored, state, diagnosis);
  }
  if (stored.settings.mode == ProtectMode::warn) {
    add(Weakness::protected_warns, stored, diagnosis);
    diagnosis->repair("SELECT fence_protect_mode(%.*Q, 'refuse')", size_of(stored.relation),
                      stored.relation.data());
  }
  const bool could_be_listed = stored.key.known && stored.key.value.size() <= longest_name;
  const int column = could_be_listed ? state.shape().find_column(stored.key.value) : -1;
  return column < 0 || state.shape().column(column).generated ||
         add_constant_key(connection, stored, state.shape(), diagnosis, failure);
}

// A REPLACE that only a statement has is that statement's to correct.
bool find_unchecked_replace(Connection* connection, const StoredProtection& stored,
                            const TableState& state, SideEffects* effects, Diagnosis* diagnosis,
                            Failure* failure) noexcept {
  LateConflicts late;
  if (!effects->find(connection, state.sql(), &late, failure)) {
    return false;
  }
  if (late.by_own_row && late.schema_replaces) {
    add(Weakness::protected_replaces, stored, diagnosis);
    diagnosis->repair("%s", "-- make it an AFTER trigger, or remove the REPLACE");
  }
  return true;
}

}  // namespace fence
