// The SQL functions of the shim, one declaration each; entry.cc registers them.
// What the arguments are is written in docs/reference/.
#ifndef FENCE_SQLITE_EXT_FUNCTIONS_H
#define FENCE_SQLITE_EXT_FUNCTIONS_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;

using SqlFunction = void(sqlite3_context*, int, sqlite3_value**);

SqlFunction fence_install;
SqlFunction fence_repair;
SqlFunction fence_version;
SqlFunction fence_capabilities;
SqlFunction fence_config;
SqlFunction fence_fingerprint;
SqlFunction fence_key;
SqlFunction fence_check;
SqlFunction fence_blobs;
SqlFunction oplog_metadata_upsert;
SqlFunction oplog_metadata_upsert_many;
SqlFunction try_oplog_metadata_upsert;
SqlFunction fenced_append;
SqlFunction fenced_append_many;
SqlFunction fenced_drop_prefix;
SqlFunction fenced_delete;
SqlFunction fenced_put;
SqlFunction fenced_remove;
SqlFunction fenced_publish;
SqlFunction fence_namespace_set;
SqlFunction fence_policy_set;
SqlFunction fence_purge;
SqlFunction fence_reset;
SqlFunction fence_anchor;
SqlFunction fence_protect;
SqlFunction fence_unprotect;
SqlFunction fence_assert;
SqlFunction fence_assert_many;
SqlFunction fence_assert_keys;
SqlFunction fence_assert_shard;
SqlFunction shard_space_create;
SqlFunction shard_of_key;
SqlFunction shard_release;
SqlFunction shard_rebalance;
SqlFunction executor_register;
SqlFunction executor_renew;
SqlFunction executor_deregister;
SqlFunction membership_install;
SqlFunction membership_stage;
SqlFunction membership_activate;
SqlFunction membership_current;
SqlFunction membership_drain_status;
SqlFunction home_set_name;
SqlFunction home_of_key;
SqlFunction delegation_grant;
SqlFunction delegation_renew;
SqlFunction delegation_renew_all;
SqlFunction delegation_recall;
SqlFunction delegation_release;
SqlFunction delegation_release_all;
SqlFunction delegation_assert;
SqlFunction delegation_accept;
SqlFunction delegation_scope_set;
SqlFunction fence_acquire;
SqlFunction try_fence_acquire;
SqlFunction fence_renew;
SqlFunction fence_release;

// The connection whose function is running.
inline Connection* connection_of(sqlite3_context* context) noexcept {
  return static_cast<Connection*>(sqlite3_user_data(context));
}

int register_functions(Connection* connection) noexcept;

// The virtual tables: INSERT INTO fenced_append, oplog_read(…), oplog_keys(…), fence_verify(…),
// delegation_pending(…), fence_doctor, fence_refusals, fence_stat, and the marker that makes
// Fence's own tables shadow tables. Their names on the connection, which a table of the same name
// would hide.
constexpr const char* module_names[] = {
    "fenced_append", "oplog_read",       "oplog_keys",        "fence_verify", "fence_refusals",
    "fence_stat",    "fence_statements", "fence_transaction", "fence_doctor", "delegation_pending"};

int register_append_table(Connection* connection) noexcept;
int register_read_table(Connection* connection) noexcept;
int register_keys_table(Connection* connection) noexcept;
int register_marker_table(Connection* connection) noexcept;
int register_verify_table(Connection* connection) noexcept;
int register_evidence_tables(Connection* connection) noexcept;
int register_doctor_table(Connection* connection) noexcept;
int register_pending_table(Connection* connection) noexcept;

}  // namespace fence

#endif
