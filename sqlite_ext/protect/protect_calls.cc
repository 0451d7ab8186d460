// fence_protect and fence_unprotect say whose a table's rows are, from the next statement on.
#include "sqlite_ext/protect/protect_calls.h"

#include "core/base/argument.h"
#include "core/base/limit.h"
#include "core/base/name.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/protection_parts.h"
#include "sqlite_ext/protect/refuse.h"
#include "sqlite_ext/protect/registry_view.h"
#include "sqlite_ext/protect/spelled_name.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

const Reason no_replication = {
    Code::configuration, "subscriber must be 'refuse' because SQLite has no logical replication",
    "omit the argument, or pass 'refuse'"};

// Where the wanted protection comes from. Only a caller's has spelled names and lacks the settings.
enum class Source : unsigned char {
  caller,
  registry,
  copy,  // A schema-only copy has no shard spaces yet.
};

struct Request {
  Source source = Source::caller;
  StoredProtection wanted = {};
  ColumnNames columns = {};  // These are the key columns as a caller has spelled them.
  bool has_reader = false;
};

// (relation, namespace[, key_columns[, key[, by[, subscriber]]]])
Request read_request(SqlCall& call) {
  Request request = {.has_reader = may_have_reader(call.db())};
  StoredProtection& wanted = request.wanted;
  wanted.relation = read_relation(call);
  wanted.ns = call.name(1, reasons::bad_namespace);
  // Only these refusals name the namespace. It is not to blame for what is wrong with the table.
  const About about(call, {wanted.ns, {}});
  if (call.is_given(2)) {
    request.columns = read_column_list(call, read_json(call, 2), lists::key_columns);
  }
  if (!call.is_null(3)) {
    wanted.key = call.key(3, reasons::bad_constant_key);
  }
  call.check(judge_key_choice(wanted.key.known, static_cast<int>(request.columns.size())));
  if (call.is_given(4)) {
    call.require(parse_authority(call.text(4), &wanted.authority), reasons::bad_authority);
  }
  if (call.is_given(5)) {
    call.require(parse_subscriber(call.text(5), &wanted.subscriber), reasons::bad_subscriber);
  }
  // SQLite has no replication worker, and a changeset fires the triggers like any statement.
  call.require(wanted.subscriber == Subscriber::refuse, no_replication);
  return request;
}

void refuse_taken_name(Call& call, const SchemaObject& object) {
  const std::string_view part = shortened_name(object.name);
  const std::string_view holder = shortened_name(object.table);
  const char* words = call.keep(sqlite3_mprintf(
      "%.*s already exists on table \"%.*s\" (protect that table again, or call "
      "fence_unprotect with its former name)",
      static_cast<int>(part.size()), part.data(), static_cast<int>(holder.size()), holder.data()));
  call.refuse(refusal_of(reasons::cannot_protect, words));
}

// A table that was renamed keeps its triggers, so their names are then taken.
void check_names_free(Call& call, const SchemaRows& schema, const ProtectionSql& sql) {
  for (int i = 0; i < protection_parts && call.ok(); ++i) {
    const char* name = sql.name(static_cast<ProtectionPart>(i));
    const SchemaObject* part = schema.find(name, false);
    if (part != nullptr && !same_name(part->table, sql.table_name())) {
      refuse_taken_name(call, *part);
    } else if (const SchemaObject* table = schema.find(name, true)) {
      refuse_taken_name(call, *table);
    }
  }
}

// Returns the row of a table that was renamed to this one, whose triggers stand here, or null.
const ProtectionRow* find_renamed(Call& call, const ProtectionRow* rows, const SchemaRows& schema,
                                  std::string_view table) {
  const ProtectionRow* renamed = nullptr;
  for (const ProtectionRow* row = rows; row != nullptr && call.ok(); row = row->next) {
    const std::string_view old = row->stored.relation;
    if (old.empty() || schema.find(old, true) != nullptr) {
      continue;
    }
    char* name = print_part_name(old, ProtectionPart::update);
    call.require_memory(name != nullptr);
    const SchemaObject* trigger = name == nullptr ? nullptr : schema.find(name, false);
    sqlite3_free(name);
    if (trigger != nullptr && same_name(trigger->table, table)) {
      renamed = row;
    }
  }
  return renamed;
}

// Nobody could write a table that is protected by shard, if its namespace has no shards.
void check_has_space(Call& call, std::string_view ns, std::string_view table) {
  if (!read_namespace(call, ns).space.bound()) {
    const About about(call, {ns, {}});
    call.refuse(refusal_of(reasons::no_space_of_table, call.copy(shortened_name(table))));
  }
}

// What the file has of a table that is about to be protected.
struct Existing {
  Arena arena;  // The call's memory would keep all rows once for each table of a repair.
  Control control;
  const ProtectionRow* rows = nullptr;
  SchemaRows schema;
  TableShape shape;
  const ProtectionRow* own = nullptr;
  const ProtectionRow* renamed = nullptr;
};

// It completes a caller's request with the real names, and with the settings that the table had.
void read_existing(Call& call, Request& request, Existing& existing) {
  existing.control = read_control(call);
  existing.rows = read_protections(call, existing.control, existing.arena);
  existing.schema.read(call);
  StoredProtection& wanted = request.wanted;
  existing.shape.read(call, wanted.relation);
  if (request.source == Source::caller) {
    if (!existing.shape.exists()) {
      wanted.relation = spelled_table(call, wanted.relation);
      existing.shape.read(call, wanted.relation);
    }
    const About about(call, {wanted.ns, {}});
    wanted.key_columns = respell_columns(call, existing.shape, lists::key_columns, request.columns);
  }
  if (existing.shape.exists()) {
    existing.renamed = find_renamed(call, existing.rows, existing.schema, existing.shape.name());
    existing.own = find_protection(existing.rows, existing.shape.name());
  }
  const ProtectionRow* earlier = existing.renamed == nullptr ? existing.own : existing.renamed;
  if (request.source == Source::caller && earlier != nullptr) {
    wanted.settings = earlier->stored.settings;
  }
}

void replace_protection(Call& call, const Request& request, const Existing& existing,
                        const ProtectionSql& sql) {
  const std::string_view table = existing.shape.name();
  StoredProtection stored = request.wanted;
  stored.relation = existing.own == nullptr ? table : existing.own->stored.relation;
  stored.key_columns = sql.key_columns();
  call.note_write();
  if (existing.renamed != nullptr) {
    remove_protection(call, existing.control, existing.renamed->stored.relation);
  }
  remove_protections(call, existing.control, existing.rows, table, existing.own);
  drop_parts(call, Parts::on, table);
  const OpenReader way_out(call);  // It comes only now, because SQLite drops no index beside it.
  make_parts(call, sql);
  store_protection(call, existing.control, stored, existing.own != nullptr);
  if (request.source != Source::copy) {
    write_protect_calls(call);
  }
  prepare_end(call);
}

void protect(Call& call, Request request) {
  Existing existing;
  read_existing(call, request, existing);
  const FileIdentity file = identity_of(existing.control.seal_key);
  ProtectionSql sql;
  sql.make(call, request.wanted, existing.shape, file, KeyFunction::deferring);
  if (sql.fault() != nullptr) {
    // The original of a copy was broken too. The table refuses writes, and fence_doctor says why.
    if (request.source != Source::copy) {
      call.refuse(refusal_of(reasons::cannot_protect, call.copy(sql.fault())));
    }
    return;
  }
  if (request.source == Source::caller && request.wanted.authority == Authority::shard) {
    check_has_space(call, request.wanted.ns, sql.table_name());
  }
  check_names_free(call, existing.schema, sql);
  if (request.has_reader) {
    check_no_index(call, Parts::on, sql.table_name());
  }
  replace_protection(call, request, existing, sql);
}

void unprotect(Call& call, std::string_view relation, bool has_reader) {
  const NamedProtection found = find_named_protection(call, relation);
  if (!call.ok()) {
    return;
  }
  const std::string_view table = found.row->stored.relation;
  if (has_reader) {
    check_no_index(call, Parts::on_and_of, table);
  }
  call.note_write();
  drop_parts(call, Parts::on_and_of, table);
  remove_protections(call, found.control, found.rows, table, nullptr);
  write_protect_calls(call);
}

bool needs_repair(const TableState& state) {
  for (int i = 0; i < protection_parts; ++i) {
    const auto part = static_cast<ProtectionPart>(i);
    // No trigger can compare a listed column that the table has lost.
    if (state.part(part) != PartState::fits &&
        (part != ProtectionPart::columns || state.sql().missing_column().empty())) {
      return true;
    }
  }
  return false;
}

// A script without BEGIN may be about to refill an empty table, and would be refused.
bool needs_repair_at_load(Call& call, const TableState& state) {
  return state.part(ProtectionPart::insert) == PartState::missing &&
         state.part(ProtectionPart::remove) == PartState::missing &&
         has_rows(call, state.shape().name());
}

// Returns whether the table was repaired. A refusal only counts once something was written for it.
bool try_repair(Call& call, const StoredProtection& stored, bool has_reader) {
  const bool had_written = call.take_written();
  Attempt attempt(call);
  protect_again(attempt, stored, has_reader);
  const bool has_written = call.take_written();
  if (had_written || has_written) {
    call.note_write();
  }
  if (has_written || attempt.failure().code() == Code::none) {
    call.adopt(attempt);
  }
  return attempt.ok();
}

}  // namespace

std::string_view read_relation(SqlCall& call) {
  const std::string_view relation = call.text(0);
  call.require(call.type(0) == SQLITE_TEXT && relation.size() <= longest_sqlite_payload,
               reasons::bad_relation);
  call.require(call.ok() && is_utf8(relation), reasons::relation_not_utf8);
  return relation;
}

NamedProtection find_named_protection(Call& call, std::string_view relation) {
  const Control control = read_control(call);
  const ProtectionRow* rows = read_protections(call, control, call.memory());
  const ProtectionRow* row = find_protection(rows, relation);
  if (row == nullptr) {
    // A table of exactly that name must not make another one lose its protection.
    TableShape named;
    named.read(call, relation);
    row = named.exists() ? nullptr : find_protection(rows, spelled_table(call, relation));
  }
  if (row == nullptr) {
    call.refuse(refusal_of(reasons::not_protected, call.copy(shortened_name(relation))));
  }
  return {control, rows, call.ok() ? row : nullptr};
}

void change_protection(Call& call, Write write) {
  if (call.ok()) {
    run_durably(
        call, [](Call& /*unused*/) {}, write, OnRefusal::doom);
    call.connection()->protected_tables.forget();
  }
}

void protect_again(Call& call, const StoredProtection& wanted, bool has_reader) {
  protect(call, {.source = Source::registry, .wanted = wanted, .has_reader = has_reader});
}

void protect_copied(Call& call, const StoredProtection& wanted) {
  protect(call, {.source = Source::copy, .wanted = wanted});
}

int repair_protections(Call& call, bool has_reader) {
  Attempt reading(call);
  const Control control = read_control(reading);
  const ProtectionRow* rows = read_protections(reading, control, call.memory());
  SchemaRows schema;
  if (rows != nullptr) {
    schema.read(reading);
  }
  if (reading.failure().code() == Code::none) {
    call.adopt(reading);
  }
  if (!reading.ok()) {
    return 0;
  }
  const FileIdentity file = identity_of(control.seal_key);
  int repaired = 0;
  for (const ProtectionRow* row = rows; row != nullptr && call.ok(); row = row->next) {
    // Storing a modified row again would give it a valid checksum.
    if (!row->sound() || find_protection(rows, row->stored.relation) != row) {
      continue;
    }
    TableState state;
    state.read(call, *row, file, schema);
    // If another protected table has taken this name, only the caller knows whose settings apply.
    const bool is_due = needs_repair(state) &&
                        find_renamed(call, rows, schema, state.shape().name()) == nullptr &&
                        (!call.connection()->repairs_at_load || needs_repair_at_load(call, state));
    if (is_due && call.ok() && try_repair(call, row->stored, has_reader)) {
      ++repaired;
    }
  }
  return repaired;
}

bool has_rows(Call& call, std::string_view relation) {
  Attempt attempt(call);
  return OneOffQuery(attempt, "SELECT 1 FROM main.\"%.*w\"", relation).next();
}

FENCE_FUNCTION(fence_protect) {
  const Request request = read_request(call);
  change_protection(call, [&] { protect(call, request); });
}

// (relation) also names a table that was dropped meanwhile.
FENCE_FUNCTION(fence_unprotect) {
  const bool has_reader = may_have_reader(call.db());
  const std::string_view relation = read_relation(call);
  change_protection(call, [&] { unprotect(call, relation, has_reader); });
}

}  // namespace fence
