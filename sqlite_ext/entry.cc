// The entry points that SQLite calls when the extension is loaded.
#include <cstring>
#include <new>

#include "core/base/layer.h"
#include "sqlite_ext/admin/install.h"
#include "sqlite_ext/base/host.h"
#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/defensive.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/txn/application_writes.h"
#include "sqlite_ext/txn/loan.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

// A new SQL function needs its name here, under the folder that defines it, and a row below.
using SqlFunction = void(sqlite3_context*, int, sqlite3_value**);
// shard/
SqlFunction shard_space_create, shard_of_key, shard_release, shard_rebalance, shard_depose,
    shard_revision, executor_register, executor_renew, executor_deregister, fence_shard;
// oplog/
SqlFunction fence_fingerprint, fence_check, fence_blobs, oplog_metadata_upsert,
    oplog_metadata_upsert_many, try_oplog_metadata_upsert, fenced_append, fenced_append_many,
    fenced_append_new, fenced_drop_prefix, fenced_delete, fenced_put, fenced_remove, fenced_publish,
    oplog_trimmed;
// delegation/
SqlFunction membership_install, membership_stage, membership_activate, membership_current,
    membership_drain_status, home_set_name, home_of_key, delegation_grant, delegation_renew,
    delegation_renew_all, delegation_recall, delegation_release, delegation_release_all,
    delegation_assert, delegation_accept, delegation_scope_set;
// lease/
SqlFunction fence_acquire, try_fence_acquire, fence_lock, try_fence_lock;
SqlFunction fence_renew, fence_release;
SqlFunction fence_campaign, fence_resign, fence_renew_many, fence_depose;
SqlFunction fence_once, fence_step, fence_finish;
// protect/
SqlFunction fence_key, fence_protect, fence_unprotect, fence_assert, fence_assert_many,
    fence_assert_shard;
SqlFunction fence_protect_columns, fence_protect_mode, fence_override;
// admin/
SqlFunction fence_install, fence_repair, fence_version, fence_capabilities, fence_config,
    fence_namespace_set, fence_policy_set, fence_purge, fence_sweep, fence_reset, fence_anchor,
    fence_test_reset;

namespace {

// SQLITE_RESULT_SUBTYPE of 3.45, which older versions ignore. A JSON result has a subtype, and a
// build with SQLITE_STRICT_SUBTYPE fails an undeclared one after the call has committed.
constexpr int result_subtype = 0x001000000;
// Not from triggers, views or any other part of a schema: a file from elsewhere
// must not be able to call them.
constexpr int direct =
    SQLITE_UTF8 | result_subtype | (layer(Layer::directonly) ? SQLITE_DIRECTONLY : 0);
// The same result for the same arguments, and no effect.
constexpr int pure = SQLITE_UTF8 | SQLITE_INNOCUOUS | SQLITE_DETERMINISTIC;

constexpr int any = -1;

// Each number of arguments is registered by itself, so that SQLite refuses the others when it
// prepares a statement.
constexpr struct {
  const char* name;
  int least_arguments;
  int most_arguments;
  int flags;
  SqlFunction* function;
} functions[] = {
    {"fence_install", 0, 0, direct, fence_install},
    {"fence_repair", 0, 0, direct, fence_repair},
    {"fence_version", 0, 0, pure, fence_version},
    {"fence_capabilities", 0, 0, direct, fence_capabilities},
    {"fence_config", 1, 2, direct, fence_config},
    {"fence_fingerprint", 1, 1, pure, fence_fingerprint},
    {"fence_key", any, any, pure, fence_key},
    {"fence_shard", 2, 2, pure, fence_shard},
    {"fence_check", 4, 4, direct, fence_check},
    {"fence_blobs", any, any, pure, fence_blobs},
    {"oplog_metadata_upsert", 4, 4, direct, oplog_metadata_upsert},
    {"oplog_metadata_upsert_many", 3, 3, direct, oplog_metadata_upsert_many},
    {"try_oplog_metadata_upsert", 4, 4, direct, try_oplog_metadata_upsert},
    {"fenced_append", 6, 6, direct, fenced_append},
    {"fenced_append_many", 6, 7, direct, fenced_append_many},
    {"fenced_append_new", 6, 7, direct, fenced_append_new},
    {"fenced_drop_prefix", 5, 5, direct, fenced_drop_prefix},
    {"oplog_trimmed", 2, 2, direct, oplog_trimmed},
    {"fenced_delete", 4, 4, direct, fenced_delete},
    {"fenced_put", 6, 6, direct, fenced_put},
    // These two store a TEXT as its UTF-8 bytes anyway.
    {"fenced_append_text", 6, 6, direct, fenced_append},
    {"fenced_put_text", 6, 6, direct, fenced_put},
    {"fenced_remove", 5, 5, direct, fenced_remove},
    {"fenced_publish", 7, 7, direct, fenced_publish},
    {"fence_namespace_set", 2, 4, direct, fence_namespace_set},
    {"fence_policy_set", 1, 1, direct, fence_policy_set},
    {"fence_purge", 2, 2, direct, fence_purge},
    {"fence_sweep", 3, 4, direct, fence_sweep},
    {"fence_reset", 3, 3, direct, fence_reset},
    {"fence_anchor", 0, 0, direct, fence_anchor},
    {"fence_test_reset", 0, 0, direct, fence_test_reset},
    {"fence_protect", 2, 6, direct, fence_protect},
    {"fence_unprotect", 1, 1, direct, fence_unprotect},
    {"fence_protect_columns", 2, 3, direct, fence_protect_columns},
    {"fence_protect_mode", 2, 2, direct, fence_protect_mode},
    {"fence_override", 1, 1, direct, fence_override},
    {"fence_assert", 4, 4, direct, fence_assert},
    {"fence_assert_many", 4, 4, direct, fence_assert_many},
    {"fence_assert_keys", 4, 4, direct, fence_assert_many},
    {"fence_assert_shard", 4, 4, direct, fence_assert_shard},
    {"shard_space_create", 2, 4, direct, shard_space_create},
    {"shard_of", 2, 2, direct, shard_of_key},
    {"shard_release", 3, 3, direct, shard_release},
    {"shard_rebalance", 1, 1, direct, shard_rebalance},
    {"shard_depose", 2, 2, direct, shard_depose},
    {"shard_revision", 1, 1, direct, shard_revision},
    {"executor_register", 4, 5, direct, executor_register},
    {"executor_renew", 2, 4, direct, executor_renew},
    {"executor_deregister", 2, 2, direct, executor_deregister},
    {"membership_install", 2, 3, direct, membership_install},
    {"membership_stage", 2, 3, direct, membership_stage},
    {"membership_activate", 1, 2, direct, membership_activate},
    {"membership_current", 0, 0, direct, membership_current},
    {"membership_drain_status", 0, 0, direct, membership_drain_status},
    {"home_set_name", 1, 1, direct, home_set_name},
    {"home_of", 2, 2, direct, home_of_key},
    {"delegation_grant", 5, 8, direct, delegation_grant},
    {"delegation_renew", 5, 5, direct, delegation_renew},
    {"delegation_renew_all", 2, 2, direct, delegation_renew_all},
    {"delegation_recall", 2, 2, direct, delegation_recall},
    {"delegation_release", 4, 4, direct, delegation_release},
    {"delegation_release_all", 1, 1, direct, delegation_release_all},
    {"delegation_assert", 4, 4, direct, delegation_assert},
    {"delegation_accept", 4, 4, direct, delegation_accept},
    {"delegation_scope_set", 1, 2, direct, delegation_scope_set},
    {"fence_acquire", 2, 4, direct, fence_acquire},
    {"try_fence_acquire", 2, 4, direct, try_fence_acquire},
    {"fence_lock", 2, 4, direct, fence_lock},
    {"try_fence_lock", 2, 3, direct, try_fence_lock},
    {"fence_renew", 4, 5, direct, fence_renew},
    {"fence_release", 4, 4, direct, fence_release},
    {"fence_campaign", 3, 5, direct, fence_campaign},
    {"fence_resign", 3, 3, direct, fence_resign},
    {"fence_renew_many", 1, 2, direct, fence_renew_many},
    {"fence_depose", 2, 3, direct, fence_depose},
    {"fence_once", 3, 8, direct, fence_once},
    {"fence_step", 4, 5, direct, fence_step},
    {"fence_finish", 5, 6, direct, fence_finish},
};

struct LaterParts {
  Transaction of_txn;
  ApplicationWrites of_writes;
  Loan of_loan;
  ProtectedTables of_protect;
};

struct WholeConnection : LaterParts, Connection {
  WholeConnection() : Connection(of_txn, of_writes, of_loan, of_protect) {}
};

}  // namespace

Connection* make_connection() {
  void* memory = sqlite3_malloc(sizeof(WholeConnection));
  return memory == nullptr ? nullptr : new (memory) WholeConnection;
}

void free_connection(Connection* connection) {
  auto* whole = static_cast<WholeConnection*>(connection);
  whole->~WholeConnection();
  sqlite3_free(whole);
}

namespace {

// sqlite3_txn_state, without which a stale caller could not be told from one
// whose transaction is already writing.
constexpr int oldest_sqlite = 3034000;

enum class Loaded : unsigned char { no, same, other };

// Is there a function of this name? Asked by a PRAGMA, for which SQLite does not
// read the schema: newer versions read it for any SELECT, and then do not know the
// marker's module yet. Builds without that PRAGMA list no function at all.
bool may_have_function(sqlite3* db, const char* name) noexcept {
  sqlite3_stmt* statement = nullptr;
  int listed = 0;
  bool found = false;
  if (sqlite3_prepare_v2(db, "PRAGMA function_list", -1, &statement, nullptr) == SQLITE_OK) {
    for (; !found && sqlite3_step(statement) == SQLITE_ROW; ++listed) {
      const auto* one = reinterpret_cast<const char*>(sqlite3_column_text(statement, 0));
      found = one != nullptr && sqlite3_stricmp(one, name) == 0;
    }
  }
  sqlite3_finalize(statement);
  return found || listed == 0;
}

// Has the connection loaded Fence before? Registering anew would give functions
// and tables two different states.
Loaded find_loaded(sqlite3* db) noexcept {
  if (!layer(Layer::idempotent_load) || !may_have_function(db, "fence_version")) {
    return Loaded::no;
  }
  sqlite3_stmt* statement = nullptr;
  Loaded loaded = Loaded::no;
  if (sqlite3_prepare_v2(db, "SELECT fence_version()", -1, &statement, nullptr) == SQLITE_OK &&
      sqlite3_step(statement) == SQLITE_ROW) {
    const auto* version = reinterpret_cast<const char*>(sqlite3_column_text(statement, 0));
    loaded = version != nullptr && std::strcmp(version, FENCE_VERSION) == 0 ? Loaded::same
                                                                            : Loaded::other;
  }
  sqlite3_finalize(statement);
  return loaded;
}

// Tables become shadow tables when SQLite reads the schema and knows the module. It
// may have read it before: an application that sets its journal mode first has.
bool read_schema_again(sqlite3* db) noexcept {
  return sqlite3_exec(db, "PRAGMA writable_schema = RESET", nullptr, nullptr, nullptr) == SQLITE_OK;
}

// On macOS only F_FULLFSYNC reaches the disk; other systems ignore the setting. It stays on,
// because a checkpoint that is not flushed can lose a claim that was.
void use_full_fsync(sqlite3* db) noexcept {
  sqlite3_exec(db, "PRAGMA fullfsync = ON", nullptr, nullptr, nullptr);
}

int register_functions(Connection* connection) noexcept {
  for (const auto& one : functions) {
    for (int arity = one.least_arguments; arity <= one.most_arguments; ++arity) {
      ++connection->references;
      const int rc =
          sqlite3_create_function_v2(connection->db, one.name, arity, one.flags, connection,
                                     one.function, nullptr, nullptr, release_connection);
      if (rc != SQLITE_OK) {
        return rc;
      }
    }
  }
  return SQLITE_OK;
}

// It stops at the first failure. What was registered before that goes with the connection.
int register_all(Connection* connection) noexcept {
  constexpr int (*steps[])(Connection*) = {register_statement_owner, register_transaction_table,
                                           register_marker_table,    register_append_table,
                                           register_read_table,      register_keys_table,
                                           register_verify_table,    register_evidence_tables,
                                           register_doctor_table,    register_pending_table,
                                           register_guard,           register_row_check,
                                           register_clock,           register_functions};
  for (const auto register_one : steps) {
    if (const int rc = register_one(connection); rc != SQLITE_OK) {
      return rc;
    }
  }
  return SQLITE_OK;
}

int fail(char** message, const char* text) noexcept {
  if (message != nullptr) {
    *message = sqlite3_mprintf("%s", text);
  }
  return SQLITE_ERROR;
}

int load_joined(sqlite3* db, char** message) noexcept {
  if (sqlite3_libversion_number() < oldest_sqlite) {
    return fail(message, "ZF012 configuration: Fence requires SQLite 3.34 or later");
  }
  switch (find_loaded(db)) {
    case Loaded::same:
      return SQLITE_OK_LOAD_PERMANENTLY;
    case Loaded::other:
      return fail(
          message,
          "ZF012 configuration: another version of Fence is already loaded on this connection");
    case Loaded::no:
      break;
  }
  Connection* connection = make_connection();
  if (connection == nullptr) {
    return SQLITE_NOMEM;
  }
  connection->db = db;
  rejoin_host();
  const int rc = register_all(connection);
  const bool read_again = rc == SQLITE_OK && read_schema_again(db);
  if (read_again) {
    use_full_fsync(db);
    begin_defensive(connection);
    note_main_file(connection);
    // Not in an empty file, whose PRAGMA encoding any CREATE would fix.
    if (connection->defensive != Defensive::pending) {
      prepare_transaction_table(connection);
      repair_at_load(connection);
    }
  }
  release_connection(connection);
  if (rc != SQLITE_OK) {
    return fail(message, sqlite3_errmsg(db));
  }
  if (!read_again) {
    return fail(message,
                "ZF012 configuration: the application's authorizer denied PRAGMA writable_schema, "
                "which Fence uses to reload the schema");
  }
  return SQLITE_OK_LOAD_PERMANENTLY;
}

int load(sqlite3* db, char** message, const sqlite3_api_routines* api) noexcept {
  if (!join_host(api, message)) {
    return SQLITE_ERROR;
  }
  const int rc = load_joined(db, message);
  leave_host();
  return rc;
}

}  // namespace

}  // namespace fence

extern "C" {

FENCE_EXPORT int sqlite3_fence_init(sqlite3* db, char** message, const sqlite3_api_routines* api) {
  return fence::load(db, message, api);
}

#ifndef SQLITE_CORE
// The name that SQLite tries first, whatever the file is called. It must not call
// the other entry: SQLite loads libraries globally, and where two builds of Fence
// are in one process that name may belong to the other one.
FENCE_EXPORT int sqlite3_extension_init(sqlite3* db, char** message,
                                        const sqlite3_api_routines* api) {
  return fence::load(db, message, api);
}
#endif

}  // extern "C"
