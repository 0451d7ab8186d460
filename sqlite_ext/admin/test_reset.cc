// fence_test_reset(): forgets every key and owner in a database for tests, and keeps what is
// configured.
#include "core/protect/settings.h"
#include "sqlite_ext/admin/install.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

const Reason beside_reader = {
    Code::configuration, "cannot reset the database while a statement that uses a table is running",
    "call it in a SELECT without FROM, after other SELECTs have finished"};

constexpr const char* delete_state =
    "DELETE FROM main.fence_meta_v1; DELETE FROM main.fence_oplog_v1;"
    "DELETE FROM main.fence_value_v1; DELETE FROM main.fence_lease_v1;"
    "DELETE FROM main.fence_handover_v1; DELETE FROM main.fence_campaign_v1;"
    "DELETE FROM main.fence_executor_v1; DELETE FROM main.fence_shard_v1;"
    "DELETE FROM main.fence_delegation_v1; DELETE FROM main.fence_waiter_v1;"
    "DELETE FROM main.fence_token_floor_v1; DELETE FROM main.fence_request_v1;"
    "DELETE FROM main.fence_namespace_v1; DELETE FROM main.fence_shard_space_v1;"
    "DELETE FROM main.fence_scope_v1; DELETE FROM main.fence_history_v1";

// A row that mixes configuration with state. It is deleted and stored again without the state.
template <typename Stored>
struct Kept {
  Kept* next;
  std::string_view name;
  Stored stored;
};

// query: for the names. read(name, Stored*) checks the row's checksum, which it gets anew.
template <typename Stored, typename Read>
bool keep_rows(Connection* connection, const char* query, Read read, Arena* arena,
               Kept<Stored>** first, Failure* failure) noexcept {
  OwnRows names(connection);
  if (!names.start(query, {}, failure)) {
    return false;
  }
  while (names.step(failure)) {
    auto* kept = arena->make<Kept<Stored>>();
    const char* name = arena->copy(names.text(0));
    if (kept == nullptr || name == nullptr) {
      failure->out_of_memory();
      return false;
    }
    *kept = {*first, {name, names.text(0).size()}, {}};
    *first = kept;
    if (!read(kept->name, &kept->stored)) {
      return false;
    }
  }
  return !failure->failed();
}

struct Configuration {
  Home home;
  Kept<NamespaceState>* namespaces = nullptr;
  Kept<StoredSpace>* spaces = nullptr;
  Kept<StoredScope>* scopes = nullptr;
};

bool read_configuration(Connection* connection, Arena* arena, Configuration* kept,
                        Failure* failure) noexcept {
  const SealKey& seal_key = kept->home.control.seal_key;
  const auto one_namespace = [&](std::string_view name, NamespaceState* state) {
    return read_namespace(connection, name, state, failure);
  };
  const auto one_space = [&](std::string_view name, StoredSpace* space) {
    return read_space(connection, seal_key, name, space, failure);
  };
  const auto one_scope = [&](std::string_view name, StoredScope* scope) {
    bool found = false;
    return read_scope(connection, seal_key, name, scope, &found, failure);
  };
  return read_home(connection, arena, &kept->home, failure) &&
         keep_rows(connection, "SELECT namespace FROM main.fence_namespace_v1", one_namespace,
                   arena, &kept->namespaces, failure) &&
         keep_rows(connection, "SELECT space FROM main.fence_shard_space_v1", one_space, arena,
                   &kept->spaces, failure) &&
         keep_rows(connection, "SELECT scope FROM main.fence_scope_v1", one_scope, arena,
                   &kept->scopes, failure);
}

// The triggers forbid these deletions even to Fence. Switching them off affects only this
// connection, and SQLite prepares every statement again after each switch.
bool delete_without_triggers(Connection* connection, Failure* failure) noexcept {
  int enabled = 1;
  sqlite3_db_config(connection->db, SQLITE_DBCONFIG_ENABLE_TRIGGER, -1, &enabled);
  sqlite3_db_config(connection->db, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr);
  const bool done = run_script(connection, delete_state, failure);
  sqlite3_db_config(connection->db, SQLITE_DBCONFIG_ENABLE_TRIGGER, enabled, nullptr);
  return done;
}

bool store_configuration(Connection* connection, const Configuration& kept,
                         Failure* failure) noexcept {
  const SealKey& seal_key = kept.home.control.seal_key;
  for (auto* one = kept.namespaces; one != nullptr; one = one->next) {
    one->stored.rule.floor = NamespaceRule().floor;
    one->stored.stored = false;
    if (!store_namespace(connection, one->name, &one->stored, failure)) {
      return false;
    }
  }
  for (auto* one = kept.spaces; one != nullptr; one = one->next) {
    ++one->stored.revision;
    one->stored.due_ms = StoredSpace().due_ms;
    if (!read_boot_id(connection, &one->stored.boot, failure) ||
        !insert_space(connection, seal_key, one->stored, boot_ms(), failure)) {
      return false;
    }
  }
  for (auto* one = kept.scopes; one != nullptr; one = one->next) {
    if (!store_scope(connection, seal_key, one->name, {one->stored.effects}, false, failure)) {
      return false;
    }
  }
  return true;
}

// The counter of tokens keeps rising, or other connections would take the file for a restored
// backup. A copy begins its incarnation here, because a later start would count as unclean.
bool adopt_file(Connection* connection, Home* home, Failure* failure) noexcept {
  bool current = true;
  if (home->life.incarnation > 0 && !is_current_life(connection, home->life, &current, failure)) {
    return false;
  }
  if (!current) {
    if (!take_next_life(connection, &home->life, failure)) {
      return false;
    }
    connection->transaction.began_life = connection->transaction.enlisted();
  }
  home->life.clean = true;
  return store_life(connection, *home, failure);
}

bool reset_locked(Connection* connection, Arena* arena, WriteProgress* progress,
                  Failure* failure) noexcept {
  Configuration kept;
  if (!complete_copy(connection, progress, failure) ||
      !read_configuration(connection, arena, &kept, failure)) {
    return false;
  }
  progress->partial = true;
  connection->transaction.logs.clear();
  connection->live_counts.clear();
  // Switching the triggers expires ROLLBACK too, even when no memory is left to prepare it again.
  const OpenReader way_out(connection->db);
  if (!way_out.is_open()) {
    failure->pass_on(connection->db, sqlite3_extended_errcode(connection->db));
    return false;
  }
  return delete_without_triggers(connection, failure) &&
         store_configuration(connection, kept, failure) &&
         adopt_file(connection, &kept.home, failure) && prepare_end(connection, failure);
}

// A database in memory or in a temporary file has no name.
bool check_for_tests(Connection* connection, Failure* failure) noexcept {
  const char* path = sqlite3_db_filename(connection->db, "main");
  if (path == nullptr || *path == '\0') {
    return true;
  }
  Refusal refusal;
  refusal.reason = &reasons::not_for_tests;
  refusal.fault = path;
  for (const char* at = path; *at != '\0'; ++at) {
    refusal.fault = *at == '/' || *at == '\\' ? at + 1 : refusal.fault;
  }
  if (!is_named_for_tests(refusal.fault)) {
    failure->refuse(refusal);
  }
  return !failure->failed();
}

bool check_idle(const Connection& connection, Failure* failure) noexcept {
  const Transaction& transaction = connection.transaction;
  for (const AssertedKeys* used : {&transaction.keys, &transaction.claims, &transaction.releases,
                                   &transaction.shards, &transaction.locks}) {
    if (used->size() > 0) {
      failure->refuse(reasons::reset_after_calls);
      return false;
    }
  }
  // Switching the triggers off would abort it.
  if (may_have_reader(connection.db)) {
    failure->refuse(beside_reader);
  }
  return !failure->failed();
}

}  // namespace

void fence_test_reset(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Arena arena;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto judge = [](Failure*) { return true; };
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return reset_locked(connection, &arena, progress, refused);
  };
  if (!scope.entered() || !check_for_tests(connection, &failure) ||
      !check_idle(*connection, &failure) || !run_write(connection, judge, write, &failure)) {
    failure.raise(context);
    return;
  }
  return_defensive(connection);
  sqlite3_log(SQLITE_NOTICE, "fence_test_reset: removed all keys and owners");
}

}  // namespace fence
