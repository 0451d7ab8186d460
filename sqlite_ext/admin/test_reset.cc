// fence_test_reset forgets every key and owner in a database for tests, and keeps what is
// configured.
#include "core/protect/settings.h"
#include "sqlite_ext/admin/install.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/namespace_store.h"
#include "sqlite_ext/txn/function.h"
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

// A row that mixes configuration with state. It is deleted, and stored again without the state.
template <typename Stored>
struct Kept {
  Kept* next;
  std::string_view name;
  Stored stored;
};

struct Configuration {
  Home home;
  Kept<NamespaceState>* namespaces = nullptr;
  Kept<StoredSpace>* spaces = nullptr;
  Kept<StoredScope>* scopes = nullptr;
};

// Returns a list of the rows whose names the query selects. `read` must check a row's seal, because
// the row gets a new one.
template <typename Stored>
Kept<Stored>* keep_rows(Call& call, const char* query, FunctionRef<Stored(std::string_view)> read) {
  Kept<Stored>* first = nullptr;
  for (OneOffQuery names(call, query, {}); names.next();) {
    const std::span<Kept<Stored>> kept = call.make<Kept<Stored>>(1);
    const char* copy = call.copy(names.text(0));
    if (call.ok()) {
      const std::string_view name(copy, names.text(0).size());
      kept[0] = {first, name, read(name)};
      first = kept.data();
    }
  }
  return first;
}

Configuration read_configuration(Call& call) {
  Configuration kept{.home = read_home(call)};
  const SealKey& seal_key = kept.home.control.seal_key;
  kept.namespaces =
      keep_rows<NamespaceState>(call, "SELECT namespace FROM main.fence_namespace_v1",
                                [&](std::string_view name) { return read_namespace(call, name); });
  kept.spaces = keep_rows<StoredSpace>(
      call, "SELECT space FROM main.fence_shard_space_v1",
      [&](std::string_view name) { return read_space(call, seal_key, name); });
  kept.scopes = keep_rows<StoredScope>(
      call, "SELECT scope FROM main.fence_scope_v1", [&](std::string_view name) {
        return read_scope(call, seal_key, name).value_or(StoredScope());
      });
  return kept;
}

// The triggers forbid these deletions even to Fence. Switching them off affects only this
// connection, and SQLite prepares every statement again after each switch.
void delete_without_triggers(Call& call) {
  int enabled = 1;
  sqlite3_db_config(call.db(), SQLITE_DBCONFIG_ENABLE_TRIGGER, -1, &enabled);
  sqlite3_db_config(call.db(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr);
  run_script(call, delete_state);
  sqlite3_db_config(call.db(), SQLITE_DBCONFIG_ENABLE_TRIGGER, enabled, nullptr);
}

void store_configuration(Call& call, const Configuration& kept) {
  const SealKey& seal_key = kept.home.control.seal_key;
  for (auto* one = kept.namespaces; one != nullptr && call.ok(); one = one->next) {
    one->stored.rule.floor = NamespaceRule().floor;
    one->stored.stored = false;
    store_namespace(call, one->name, one->stored);
  }
  for (auto* one = kept.spaces; one != nullptr && call.ok(); one = one->next) {
    ++one->stored.revision;
    one->stored.due_ms = StoredSpace().due_ms;
    one->stored.boot = read_boot_id(call);
    insert_space(call, seal_key, one->stored, boot_ms());
  }
  for (auto* one = kept.scopes; one != nullptr && call.ok(); one = one->next) {
    store_scope(call, seal_key, one->name, {one->stored.effects}, false);
  }
}

// The counter of tokens keeps rising, or other connections would take the file for a restored
// backup. A copy begins its incarnation here, because a later start would count as unclean.
void adopt_file(Call& call, Home& home) {
  if (home.life.incarnation > 0 && !is_current_life(call, home.life)) {
    take_next_life(call, home.life);
    if (call.ok()) {
      call.transaction().began_life = call.transaction().enlisted();
    }
  }
  home.life.clean = true;
  store_life(call, home);
}

void reset_file(Call& call) {
  complete_copy(call);
  Configuration kept = read_configuration(call);
  if (!call.ok()) {
    return;
  }
  call.note_write();
  call.transaction().logs.clear();
  call.connection()->live_counts.clear();
  // Switching the triggers expires ROLLBACK too, even when no memory is left to prepare it again.
  const OpenReader way_out(call);
  if (!way_out.is_open()) {
    return call.pass_on(sqlite3_extended_errcode(call.db()));
  }
  delete_without_triggers(call);
  store_configuration(call, kept);
  adopt_file(call, kept.home);
  prepare_end(call);
}

// A database in memory or in a temporary file has no name, and counts as one for tests.
void check_for_tests(Call& call) {
  const char* path = sqlite3_db_filename(call.db(), "main");
  if (path == nullptr || *path == '\0') {
    return;
  }
  const char* file_name = path;
  for (const char* at = path; *at != '\0'; ++at) {
    file_name = *at == '/' || *at == '\\' ? at + 1 : file_name;
  }
  if (!is_named_for_tests(file_name)) {
    Refusal refusal;
    refusal.reason = &reasons::not_for_tests;
    refusal.fault = file_name;
    call.refuse(refusal);
  }
}

void check_idle(Call& call) {
  const Transaction& transaction = call.transaction();
  const bool has_changed_owners = transaction.claims.size() + transaction.releases.size() > 0;
  call.require(!transaction.has_asserted() && !has_changed_owners, reasons::reset_after_calls);
  // Switching the triggers off would abort a reader.
  call.require(!may_have_reader(call.db()), beside_reader);
}

}  // namespace

FENCE_FUNCTION(fence_test_reset) {
  check_for_tests(call);
  check_idle(call);
  run_write(call, [&] { reset_file(call); });
  if (call.ok()) {
    return_defensive(call.connection());
    sqlite3_log(SQLITE_NOTICE, "fence_test_reset: removed all keys and owners");
  }
}

}  // namespace fence
