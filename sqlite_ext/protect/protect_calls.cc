// fence_protect and fence_unprotect: whose a table's rows are, from the next statement on.
#include "sqlite_ext/protect/protect_calls.h"

#include "core/base/argument.h"
#include "core/base/name.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/protection_parts.h"
#include "sqlite_ext/protect/registry_view.h"
#include "sqlite_ext/protect/spelled_name.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

const Reason no_replication = {
    Code::configuration, "subscriber must be 'refuse' because SQLite has no logical replication",
    "omit the argument, or pass 'refuse'"};

// Where the wanted protection comes from. Only a caller's has spelled names and lacks the settings.
enum class Source : unsigned char {
  caller,
  registry,
  copy,  // a schema-only copy, which has no shard spaces yet
};

struct ProtectCall {
  explicit ProtectCall(Arena* memory) noexcept : arena(memory) {}

  StoredProtection wanted;
  TextList columns;
  Arena* arena;
  bool has_reader = false;
  Source source = Source::caller;
};

bool refuse(const Reason& reason, const char* fault, Failure* failure) noexcept {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.fault = fault;
  failure->refuse(refusal);
  return false;
}

// The words live as long as the arena.
bool refuse_about(const Reason& reason, std::string_view words, Arena* arena,
                  Failure* failure) noexcept {
  if (const char* copy = arena->copy(words)) {
    return refuse(reason, copy, failure);
  }
  failure->out_of_memory();
  return false;
}

bool read_columns(Connection* connection, sqlite3_value* value, ProtectCall* call,
                  Failure* failure) noexcept {
  return read_json(value, &call->wanted.key_columns, failure) &&
         read_column_list(connection, call->wanted.key_columns, lists::key_columns, call->arena,
                          &call->columns, failure);
}

// (by, subscriber), of which the call may have none.
bool read_policies(int count, sqlite3_value** values, ProtectCall* call,
                   Failure* failure) noexcept {
  std::string_view name;
  if (count > 4 && (sqlite3_value_type(values[4]) != SQLITE_TEXT ||
                    !read_bytes(values[4], reasons::bad_authority, &name, failure) ||
                    !parse_authority(name, &call->wanted.authority))) {
    return refuse(reasons::bad_authority, "", failure);
  }
  if (count > 5 && (sqlite3_value_type(values[5]) != SQLITE_TEXT ||
                    !read_bytes(values[5], reasons::bad_subscriber, &name, failure) ||
                    !parse_subscriber(name, &call->wanted.subscriber))) {
    return refuse(reasons::bad_subscriber, "", failure);
  }
  // SQLite has no replication worker, and a changeset fires the triggers like any statement.
  return call->wanted.subscriber == Subscriber::refuse || refuse(no_replication, "", failure);
}

// (relation, namespace[, key_columns[, key[, by[, subscriber]]]])
bool read_call(Connection* connection, int count, sqlite3_value** values, ProtectCall* call,
               Failure* failure) noexcept {
  StoredProtection* wanted = &call->wanted;
  wanted->key_columns = "[]";
  if (!read_relation(values[0], &wanted->relation, failure) ||
      !read_name(values[1], reasons::bad_namespace, &wanted->ns, failure) ||
      (count > 2 && !read_columns(connection, values[2], call, failure))) {
    return false;
  }
  if (count > 3 && sqlite3_value_type(values[3]) != SQLITE_NULL) {
    std::string_view key;
    if (!read_text_key(values[3], reasons::bad_constant_key, &key, failure)) {
      return false;
    }
    wanted->key = key;
  }
  const Reason* reason = judge_key_choice(wanted->key.known, call->columns.count);
  return reason == nullptr ? read_policies(count, values, call, failure)
                           : refuse(*reason, "", failure);
}

// A table that was renamed keeps its triggers: the names are then taken on it.
bool check_names_free(const SchemaRows& schema, const ProtectionSql& sql, const char* table,
                      Arena* arena, Failure* failure) noexcept {
  for (int i = 0; i < 2 * protection_parts; ++i) {
    const char* name = sql.name(static_cast<ProtectionPart>(i / 2));
    const SchemaObject* row = schema.find(name, i % 2 != 0);
    if (row != nullptr && (i % 2 != 0 || !same_name(row->table, table))) {
      const std::string_view part = shortened_name(row->name);
      const std::string_view holder = shortened_name(row->table);
      const char* words = arena->adopt(sqlite3_mprintf(
          "%.*s already exists on table \"%.*s\" (protect that table again, or call "
          "fence_unprotect with its former name)",
          static_cast<int>(part.size()), part.data(), static_cast<int>(holder.size()),
          holder.data()));
      return words == nullptr ? (failure->out_of_memory(), false)
                              : refuse(reasons::cannot_protect, words, failure);
    }
  }
  return true;
}

// Finds the row of a table that was renamed to this one: its triggers stand here.
bool find_renamed(const ProtectionRow* rows, const SchemaRows& schema, const char* table,
                  const ProtectionRow** renamed, Failure* failure) noexcept {
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    const std::string_view old = row->stored.relation;
    if (old.empty() || schema.find(old, true) != nullptr) {
      continue;
    }
    char* name = sqlite3_mprintf("%s%.*s_%s", protection_prefix, static_cast<int>(old.size()),
                                 old.data(), part_name(ProtectionPart::update));
    if (name == nullptr) {
      failure->out_of_memory();
      return false;
    }
    const SchemaObject* trigger = schema.find(name, false);
    sqlite3_free(name);
    if (trigger != nullptr && same_name(trigger->table, table)) {
      *renamed = row;
    }
  }
  return true;
}

// By shard is by nobody where the namespace has no shards.
bool check_has_space(Connection* connection, ProtectCall* call, const char* table,
                     Failure* failure) noexcept {
  if (call->wanted.authority != Authority::shard || call->source != Source::caller) {
    return true;
  }
  NamespaceState state;
  if (!read_namespace(connection, call->wanted.ns, &state, failure)) {
    return false;
  }
  if (state.space.bound()) {
    return true;
  }
  refuse_about(reasons::no_space_of_table, shortened_name(table), call->arena, failure);
  failure->name_key(call->wanted.ns, {});
  return false;
}

bool protect_locked(Connection* connection, ProtectCall* call, WriteProgress* progress,
                    Failure* failure) noexcept {
  Control control;
  ProtectionRow* rows = nullptr;
  const ProtectionRow* renamed = nullptr;
  SchemaRows schema;
  TableShape shape;
  ProtectionSql sql;
  if (!read_control(connection, &control, failure) ||
      !read_protections(connection, control, call->arena, &rows, failure) ||
      !schema.read(connection, failure) ||
      !(call->source != Source::caller
            ? shape.read(connection, call->wanted.relation, nullptr, failure)
            : read_spelled_table(connection, &call->wanted, &call->columns, &shape, call->arena,
                                 failure)) ||
      (shape.exists() && !find_renamed(rows, schema, shape.name(), &renamed, failure))) {
    return false;
  }
  const ProtectionRow* before = shape.exists() ? find_protection(rows, shape.name()) : nullptr;
  const ProtectionRow* earlier = renamed == nullptr ? before : renamed;
  if (call->source == Source::caller && earlier != nullptr) {
    call->wanted.settings = earlier->stored.settings;
  }
  if (!sql.make(connection, call->wanted, shape, identity_of(control.seal_key),
                KeyFunction::deferring, failure)) {
    return false;
  }
  if (sql.fault() != nullptr) {
    // The original was broken too. The table refuses writes, and fence_doctor says why.
    return call->source == Source::copy ||
           refuse_about(reasons::cannot_protect, sql.fault(), call->arena, failure);
  }
  if (!check_has_space(connection, call, shape.name(), failure) ||
      !check_names_free(schema, sql, shape.name(), call->arena, failure) ||
      (call->has_reader && !check_no_index(connection, Parts::on, shape.name(), failure))) {
    return false;
  }
  progress->partial = true;
  StoredProtection stored = call->wanted;
  stored.relation = before == nullptr ? std::string_view(shape.name()) : before->stored.relation;
  stored.key_columns = sql.key_columns();
  if ((renamed != nullptr &&
       !remove_protection(connection, control, renamed->stored.relation, failure)) ||
      !remove_protections(connection, control, rows, shape.name(), before, failure) ||
      !drop_parts(connection, Parts::on, shape.name(), failure)) {
    return false;
  }
  const OpenReader way_out(connection->db);  // not before: with one SQLite drops no index
  return make_parts(connection, sql, failure) &&
         store_protection(connection, control, stored, before != nullptr, failure) &&
         (call->source == Source::copy || write_protect_calls(connection, failure)) &&
         prepare_end(connection, failure);
}

bool unprotect_locked(Connection* connection, std::string_view relation, bool has_reader,
                      Arena* arena, WriteProgress* progress, Failure* failure) noexcept {
  NamedProtection found;
  if (!find_named_protection(connection, relation, arena, &found, failure)) {
    return false;
  }
  const ProtectionRow* row = found.row;
  if (has_reader && !check_no_index(connection, Parts::on_and_of, row->stored.relation, failure)) {
    return false;
  }
  progress->partial = true;
  const char* table = arena->copy(row->stored.relation);
  if (table == nullptr) {
    failure->out_of_memory();
  }
  return table != nullptr && drop_parts(connection, Parts::on_and_of, table, failure) &&
         remove_protections(connection, found.control, found.rows, table, nullptr, failure) &&
         write_protect_calls(connection, failure);
}

bool needs_repair(const TableState& state) noexcept {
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
bool needs_repair_at_load(Connection* connection, const TableState& state) noexcept {
  return state.part(ProtectionPart::insert) == PartState::missing &&
         state.part(ProtectionPart::remove) == PartState::missing &&
         has_rows(connection, state.shape().name());
}

}  // namespace

bool has_rows(Connection* connection, std::string_view relation) noexcept {
  OwnRows rows(connection);
  Failure unread;
  return rows.start("SELECT 1 FROM main.\"%.*w\"", relation, &unread) && rows.step(&unread);
}

bool read_relation(sqlite3_value* value, std::string_view* relation, Failure* failure) noexcept {
  if (sqlite3_value_type(value) != SQLITE_TEXT ||
      !read_bytes(value, reasons::bad_relation, relation, failure)) {
    return refuse(reasons::bad_relation, "", failure);
  }
  return is_utf8(*relation) || refuse(reasons::relation_not_utf8, "", failure);
}

bool find_named_protection(Connection* connection, std::string_view relation, Arena* arena,
                           NamedProtection* found, Failure* failure) noexcept {
  if (!read_control(connection, &found->control, failure) ||
      !read_protections(connection, found->control, arena, &found->rows, failure)) {
    return false;
  }
  found->row = find_protection(found->rows, relation);
  if (found->row == nullptr) {
    // A table of exactly that name must not make another one lose its protection.
    TableShape named;
    if (!named.read(connection, relation, nullptr, failure)) {
      return false;
    }
    found->row =
        named.exists() ? nullptr : find_protection(found->rows, spelled_table(relation, arena));
  }
  if (arena->failed()) {
    failure->out_of_memory();
    return false;
  }
  if (found->row == nullptr) {
    refuse_about(reasons::not_protected, shortened_name(relation), arena, failure);
  }
  return found->row != nullptr;
}

bool protect_again(Connection* connection, const StoredProtection& wanted, bool has_reader,
                   Arena* arena, WriteProgress* progress, Failure* failure) noexcept {
  ProtectCall call(arena);
  call.wanted = wanted;
  call.has_reader = has_reader;
  call.source = Source::registry;
  return protect_locked(connection, &call, progress, failure);
}

bool protect_copied(Connection* connection, const StoredProtection& wanted, Arena* arena,
                    WriteProgress* progress, Failure* failure) noexcept {
  ProtectCall call(arena);
  call.wanted = wanted;
  call.source = Source::copy;
  return protect_locked(connection, &call, progress, failure);
}

bool repair_protections(Connection* connection, bool has_reader, int* count,
                        WriteProgress* progress, Failure* failure) noexcept {
  Arena arena;
  Control control;
  ProtectionRow* rows = nullptr;
  SchemaRows schema;
  if (Failure unread; !read_control(connection, &control, &unread) ||
                      !read_protections(connection, control, &arena, &rows, &unread) ||
                      (rows != nullptr && !schema.read(connection, &unread))) {
    if (unread.code() == Code::none) {
      *failure = unread;
    }
    return !failure->failed();
  }
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    TableState state;
    const ProtectionRow* renamed = nullptr;
    // Storing a modified row again would give it a valid checksum.
    if (!row->sound() || find_protection(rows, row->stored.relation) != row) {
      continue;
    }
    if (!state.read(connection, *row, identity_of(control.seal_key), schema, failure) ||
        (needs_repair(state) &&
         !find_renamed(rows, schema, state.shape().name(), &renamed, failure))) {
      return false;
    }
    // If another protected table has taken this name, only the caller knows whose settings apply.
    if (!needs_repair(state) || renamed != nullptr ||
        (connection->repairs_at_load && !needs_repair_at_load(connection, state))) {
      continue;
    }
    WriteProgress written;
    Failure failed;
    const bool done = protect_again(connection, row->stored, has_reader, &arena, &written, &failed);
    progress->partial |= written.partial;
    if (done) {
      ++*count;
    } else if (written.partial || failed.code() == Code::none) {
      *failure = failed;
      return false;
    }
  }
  return true;
}

void fence_protect(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  ProtectCall call(&arena);
  call.has_reader = may_have_reader(connection->db);
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return protect_locked(connection, &call, progress, refused);
  };
  const auto read = [&] {
    const bool sound = read_call(connection, count, values, &call, &failure);
    if (!sound) {
      // Of what is wrong with a table no namespace is to blame.
      failure.name_key(call.wanted.ns, {});
    }
    return sound;
  };
  if (!scope.entered() || !read() || !change_protection(connection, write, &failure)) {
    failure.raise(context);
  }
}

// (relation); also of a table that was dropped meanwhile.
void fence_unprotect(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  std::string_view relation;
  const bool has_reader = may_have_reader(connection->db);
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return unprotect_locked(connection, relation, has_reader, &arena, progress, refused);
  };
  if (!scope.entered() || !read_relation(values[0], &relation, &failure) ||
      !change_protection(connection, write, &failure)) {
    failure.raise(context);
  }
}

}  // namespace fence
