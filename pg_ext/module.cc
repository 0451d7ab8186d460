// The library's entry: what happens when a backend loads it.
#include "pg_ext/base/server.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_commit.h"
#include "pg_ext/protect/unasserted.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/txn/feature_hooks.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
PG_MODULE_MAGIC;
// The server's name for it.
// NOLINTBEGIN(bugprone-reserved-identifier, readability-identifier-naming)
void _PG_init(void);
}

void _PG_init(void) {
  fence::feature_hooks = {fence::judge_stored_shard, fence::recheck_delegation,
                          fence::release_delegation, fence::note_unflushed_delegation};
  fence::define_settings();
  fence::watch_unasserted_writes();
  fence::watch_transactions();
}
// NOLINTEND(bugprone-reserved-identifier, readability-identifier-naming)
