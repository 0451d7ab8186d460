#include "sqlite_ext/engine/functions.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

// Not from triggers, views or any other part of a schema: a file from elsewhere
// must not be able to call them.
constexpr int direct = SQLITE_UTF8 | (layer(Layer::directonly) ? SQLITE_DIRECTONLY : 0);
// The same result for the same arguments, and no effect.
constexpr int pure = SQLITE_UTF8 | SQLITE_INNOCUOUS | SQLITE_DETERMINISTIC;

constexpr struct {
  const char* name;
  int arity;  // -1: any
  int flags;
  SqlFunction* function;
} functions[] = {
    {"fence_install", 0, direct, fence_install},
    {"fence_repair", 0, direct, fence_repair},
    {"fence_version", 0, pure, fence_version},
    {"fence_capabilities", 0, direct, fence_capabilities},
    {"fence_config", 1, direct, fence_config},
    {"fence_config", 2, direct, fence_config},
    {"fence_fingerprint", 1, pure, fence_fingerprint},
    {"fence_key", -1, pure, fence_key},
    {"fence_check", 4, direct, fence_check},
    {"fence_blobs", -1, pure, fence_blobs},
    {"oplog_metadata_upsert", 4, direct, oplog_metadata_upsert},
    {"oplog_metadata_upsert_many", 3, direct, oplog_metadata_upsert_many},
    {"try_oplog_metadata_upsert", 4, direct, try_oplog_metadata_upsert},
    {"fenced_append", 6, direct, fenced_append},
    {"fenced_append_many", 6, direct, fenced_append_many},
    {"fenced_append_many", 7, direct, fenced_append_many},
    {"fenced_drop_prefix", 5, direct, fenced_drop_prefix},
    {"fenced_delete", 4, direct, fenced_delete},
    {"fenced_put", 6, direct, fenced_put},
    {"fenced_remove", 5, direct, fenced_remove},
    {"fenced_publish", 7, direct, fenced_publish},
    {"fence_namespace_set", 2, direct, fence_namespace_set},
    {"fence_namespace_set", 3, direct, fence_namespace_set},
    {"fence_namespace_set", 4, direct, fence_namespace_set},
    {"fence_purge", 2, direct, fence_purge},
    {"fence_reset", 3, direct, fence_reset},
    {"fence_anchor", 0, direct, fence_anchor},
    {"fence_protect", 2, direct, fence_protect},
    {"fence_protect", 3, direct, fence_protect},
    {"fence_protect", 4, direct, fence_protect},
    {"fence_protect", 5, direct, fence_protect},
    {"fence_protect", 6, direct, fence_protect},
    {"fence_unprotect", 1, direct, fence_unprotect},
    {"fence_assert", 4, direct, fence_assert},
    {"fence_assert_many", 4, direct, fence_assert_many},
    {"fence_assert_shard", 4, direct, fence_assert_shard},
    {"shard_space_create", 2, direct, shard_space_create},
    {"shard_space_create", 3, direct, shard_space_create},
    {"shard_space_create", 4, direct, shard_space_create},
    {"shard_of", 2, direct, shard_of_key},
    {"shard_release", 3, direct, shard_release},
    {"shard_rebalance", 1, direct, shard_rebalance},
    {"executor_register", 4, direct, executor_register},
    {"executor_register", 5, direct, executor_register},
    {"executor_renew", 2, direct, executor_renew},
    {"executor_renew", 3, direct, executor_renew},
    {"executor_renew", 4, direct, executor_renew},
    {"executor_deregister", 2, direct, executor_deregister},
    {"membership_install", 2, direct, membership_install},
    {"membership_install", 3, direct, membership_install},
    {"membership_stage", 2, direct, membership_stage},
    {"membership_stage", 3, direct, membership_stage},
    {"membership_activate", 1, direct, membership_activate},
    {"membership_activate", 2, direct, membership_activate},
    {"membership_current", 0, direct, membership_current},
    {"membership_drain_status", 0, direct, membership_drain_status},
    {"home_set_name", 1, direct, home_set_name},
    {"home_of", 2, direct, home_of_key},
    {"delegation_grant", 5, direct, delegation_grant},
    {"delegation_grant", 6, direct, delegation_grant},
    {"delegation_grant", 7, direct, delegation_grant},
    {"delegation_grant", 8, direct, delegation_grant},
    {"delegation_renew", 5, direct, delegation_renew},
    {"delegation_renew_all", 2, direct, delegation_renew_all},
    {"delegation_recall", 2, direct, delegation_recall},
    {"delegation_release", 4, direct, delegation_release},
    {"delegation_release_all", 1, direct, delegation_release_all},
    {"delegation_assert", 4, direct, delegation_assert},
    {"delegation_accept", 4, direct, delegation_accept},
    {"delegation_scope_set", 1, direct, delegation_scope_set},
    {"delegation_scope_set", 2, direct, delegation_scope_set},
};

}  // namespace

int register_functions(Connection* connection) noexcept {
  for (const auto& one : functions) {
    ++connection->references;
    const int rc =
        sqlite3_create_function_v2(connection->db, one.name, one.arity, one.flags, connection,
                                   one.function, nullptr, nullptr, release_connection);
    if (rc != SQLITE_OK) {
      return rc;
    }
  }
  return SQLITE_OK;
}

}  // namespace fence
