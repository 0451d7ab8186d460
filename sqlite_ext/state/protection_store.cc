#include "sqlite_ext/state/protection_store.h"

#include "core/base/name.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace reasons {
const Reason protection_modified = {
    Code::guard_broken, "protection settings of this table were modified outside Fence",
    "call fence_protect for the table again (fence_doctor lists every problem)"};
}  // namespace reasons

namespace {

// Moves a text that points into a statement's row to the arena.
void keep(Arena& arena, std::string_view& text) {
  if (text.data() != nullptr) {
    const char* copy = arena.copy(text);
    text = {copy, copy == nullptr ? 0 : text.size()};
  }
}

// It goes on behind an impossible value, so that every row can be reported by its names.
void take_row(const Row& row, const SealKey& seal_key, Arena& arena, ProtectionRow& found) {
  StoredProtection& stored = found.stored;
  std::string_view authority;
  std::string_view subscriber;
  Seal seal{};
  bool possible = read_column(row, 0, stored.relation);
  possible &= read_column(row, 1, stored.ns) && check_name(stored.ns) == NameFault::none;
  possible &= read_column(row, 2, stored.key_columns);
  possible &= read_column(row, 3, stored.key) &&
              (!stored.key.known || check_key(stored.key.value) == NameFault::none);
  possible &= stored.key.known == (stored.key_columns == "[]");
  possible &= read_column(row, 4, authority) && parse_authority(authority, &stored.authority);
  possible &= read_column(row, 5, subscriber) && parse_subscriber(subscriber, &stored.subscriber);
  possible &= read_column(row, 6, seal);
  found.possible = possible;
  found.sealed = possible && is_sealed(seal, seal_protection(seal_key, stored));
  for (auto* text : {&stored.relation, &stored.ns, &stored.key_columns, &stored.key.value}) {
    keep(arena, *text);
  }
}

// Adds the settings to a row that has its relation, and returns whether a row of settings exists.
// Those that Fence has not stored are left out, so the strictest ones apply after a repair.
bool read_settings(Call& call, const Control& control, Arena& arena, ProtectionRow& found) {
  const std::string_view relation = found.stored.relation;
  Query row(call, Sql::read_table_settings, {relation});
  if (!row.next()) {
    return false;
  }
  TableSettings settings;
  std::string_view inserts;
  std::string_view mode;
  Seal seal{};
  const bool sealed =
      read_columns(row, 0, settings.columns, inserts, mode, settings.warned_ms, seal) &&
      parse_inserts(inserts, &settings.inserts) && parse_protect_mode(mode, &settings.mode) &&
      is_sealed(seal, seal_table_settings(control.seal_key, relation, settings));
  keep(arena, settings.columns.value);
  call.require_memory(!arena.failed());
  found.stored.settings = sealed ? settings : TableSettings();
  found.sealed &= sealed;
  return true;
}

void write_settings(Call& call, Sql sql, std::string_view relation, const TableSettings& settings,
                    const Field& seal) {
  write_row(call, sql, "protected setting",
            {relation, settings.columns, inserts_name(settings.inserts),
             protect_mode_name(settings.mode), settings.warned_ms, seal});
}

void write_protection(Call& call, Sql sql, const StoredProtection& protection, const Field& seal) {
  write_row(call, sql, "protected",
            {protection.relation, protection.ns, protection.key_columns, protection.key,
             authority_name(protection.authority), subscriber_name(protection.subscriber), seal});
}

}  // namespace

const ProtectionRow* read_protections(Call& call, const Control& control, Arena& arena) {
  ProtectionRow* first = nullptr;
  ProtectionRow** end = &first;
  for (Query rows(call, Sql::protections); rows.next();) {
    auto* row = arena.make<ProtectionRow>();
    if (row == nullptr) {
      call.require_memory(false);
      break;
    }
    take_row(rows, control.seal_key, arena, *row);
    call.require_memory(!arena.failed());
    *end = row;
    end = &row->next;
    read_settings(call, control, arena, *row);
  }
  return first;
}

const ProtectionRow* find_protection(const ProtectionRow* rows, std::string_view relation) {
  const ProtectionRow* found = nullptr;
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    if (!relation.empty() && same_name(row->stored.relation, relation)) {
      if (row->sound()) {
        return row;
      }
      found = found == nullptr ? row : found;
    }
  }
  return found;
}

void store_protection(Call& call, const Control& control, const StoredProtection& protection,
                      bool replaces) {
  write_protection(call, replaces ? Sql::update_protection : Sql::insert_protection, protection,
                   seal_protection(control.seal_key, protection));
  store_table_settings(call, control, protection.relation, protection.settings);
}

// The default settings have no row.
void store_table_settings(Call& call, const Control& control, std::string_view relation,
                          const TableSettings& settings) {
  Arena arena;
  ProtectionRow before;
  before.stored.relation = relation;
  const bool there = read_settings(call, control, arena, before);
  if (settings.is_shared() || settings.mode != ProtectMode::refuse || settings.warned_ms.known) {
    write_settings(call, there ? Sql::update_table_settings : Sql::insert_table_settings, relation,
                   settings, seal_table_settings(control.seal_key, relation, settings));
  } else if (there) {
    write_settings(call, Sql::update_table_settings, relation, settings, blob(""));
    write_row(call, Sql::delete_table_settings, "protected setting gone", {relation});
  }
}

void store_warning(Call& call, std::string_view relation) {
  const Control control = look_at_control(call);
  Arena arena;
  ProtectionRow row;
  row.stored.relation = relation;
  row.sealed = true;
  const bool there = read_settings(call, control, arena, row);
  call.require(there && row.sealed, reasons::protection_modified);
  Maybe<int64_t>& warned = row.stored.settings.warned_ms;
  const int64_t now = now_ms();
  if (!warned.known || warned.value > now || warned.value <= now - warned_interval_ms) {
    warned = now;
    store_table_settings(call, control, relation, row.stored.settings);
  }
}

// The trigger lets the seal be emptied only beside possible values, which the row may not have.
void remove_protection(Call& call, const Control& control, std::string_view relation) {
  StoredProtection gone;
  gone.relation = relation;
  gone.ns = "gone";
  gone.key_columns = "[]";
  gone.key = std::string_view("gone");
  store_table_settings(call, control, relation, {});
  write_protection(call, Sql::update_protection, gone, blob(""));
  write_row(call, Sql::delete_protection, "protected gone", {relation});
}

void remove_protections(Call& call, const Control& control, const ProtectionRow* rows,
                        std::string_view table, const ProtectionRow* kept) {
  for (const ProtectionRow* row = rows; row != nullptr && call.ok(); row = row->next) {
    if (row != kept && same_name(row->stored.relation, table)) {
      remove_protection(call, control, row->stored.relation);
    }
  }
}

ColumnNames read_column_list(Call& call, std::string_view json, const ListRule& rule) {
  const std::string_view* first = nullptr;  // read_list fills its items in order.
  const auto take = [&](const JsonElement& element, std::string_view* name) {
    first = first == nullptr ? name : first;
    Taken taken = take_name(element, name);
    for (const auto* earlier = first; taken.fault == nullptr && earlier != name; ++earlier) {
      taken.fault = same_name(*earlier, *name) ? "is a duplicate" : nullptr;
    }
    return taken;
  };
  return read_list<std::string_view>(call, json, rule, take);
}

std::optional<ColumnNames> read_stored_columns(Call& call, std::string_view json,
                                               const ListRule& rule) {
  Attempt attempt(call);
  const ColumnNames columns = read_column_list(attempt, json, rule);
  if (attempt.failure().code() == Code::none) {
    call.adopt(attempt);
  }
  return attempt.ok() ? std::optional(columns) : std::nullopt;
}

}  // namespace fence
