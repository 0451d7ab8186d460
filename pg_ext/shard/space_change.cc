#include "pg_ext/shard/space_change.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/base/recent_answers.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/shard/space_store.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/quorum.h"

namespace fence {

namespace {

// Of fence_internal.namespace (sql/pg/state/tables.sql).
constexpr int column_namespace = 0;
constexpr int column_shard_space = 3;

// No namespace is called that: who may do something there may do it in all of them.
constexpr std::string_view every_namespace;

bool may_in_bound(std::string_view space, bool (*may)(std::string_view ns)) {
  Relation table = open_table(relations().ns, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = compat::begin_table_scan(table, SnapshotSelf);
  bool found = false;
  while (!found && table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    found = !is_null_at(row, column_shard_space) && bytes_at(row, column_shard_space) == space &&
            may(bytes_at(row, column_namespace));
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(table, AccessShareLock);
  return found;
}

// may_in_bound() reads all namespaces, and a view asks for each row.
struct Entrance {
  Oid role;
  bool (*may)(std::string_view ns);
  uint64_t generation;
  bool open;
};
RecentAnswers<Entrance, longest_name> entrances;

bool may_in_space(std::string_view space, bool (*may)(std::string_view ns)) {
  if (may(every_namespace)) {  // it also takes notice of other sessions' changes
    return true;
  }
  const Entrance* known = entrances.find(space, [&](const Entrance& one) {
    return one.role == GetUserId() && one.may == may &&
           is_current(Layer::cache_entrance, one.generation);
  });
  if (known != nullptr) {
    return known->open;
  }
  const uint64_t generation = settings_generation();
  return entrances.keep(space, {GetUserId(), may, generation, may_in_bound(space, may)}).open;
}

[[noreturn]] void deny(std::string_view space, const char* functions) {
  ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                  errmsg("permission denied for shard space %s", quoted_for_client(space)),
                  errhint("Ask an administrator to call %s for all namespaces, or for one that is "
                          "bound to this shard space.",
                          functions),
                  errhidestmt(true), errhidecontext(true)));  // the writer stands in both
  pg_unreachable();
}

}  // namespace

bool may_see_space(std::string_view space) { return may_in_space(space, may_read); }

void check_may_see_space(std::string_view space) {
  if (!may_see_space(space)) {
    deny(space, "fence_grant_reader or fence_grant_writer");
  }
}

void check_may_use_space(std::string_view space) {
  check_can_write();
  if (!may_in_space(space, may_write)) {
    deny(space, "fence_grant_writer");
  }
}

void begin_space_call(std::string_view space) {
  check_may_use_space(space);
  check_alone({});
  find_space(space);
  check_home({});
  begin_own_transaction();
  note_ownership_change();
}

void lock_lease(std::string_view space, const WriterHash& executor) {
  lock_key_for_claim(executor_name(space, executor));
}

void lock_space(std::string_view space) { lock_shared_key_for_claim(space_name(space)); }

bool try_lock_space(std::string_view space) { return try_lock_key_for_claim(space_hash(space)); }

bool is_out_of_date(const SpaceRow& row) { return !row.counts() || !(row.boot == current_boot()); }

void wait_for_leases(std::string_view space, std::string_view address, const WriterHash& executor) {
  const SpaceRow row = find_space(space);
  if (!(row.boot == current_boot())) {
    return;  // nobody renews before the clock is set
  }
  FreshSnapshot fresh;
  const LoadedSpace loaded = load_space(space, row, fresh.get());
  fresh.end();
  const int64_t now_ms = boottime_ms();
  for (int i = 0; i < loaded.space.executor_count; ++i) {
    const Executor& one = loaded.space.executors[i];
    const bool replaced =
        one.tenure == Tenure::live && one.address == address && one.id != executor;
    if (replaced) {
      lock_lease(space, one.id);
    } else if (has_lapsed(one, now_ms)) {
      lock_key_unless_at_work(executor_name(space, one.id));
    }
  }
}

namespace {

// Read again behind the lock: it may just have been renewed. Without it, it may be right now.
void look_at_lapsed(LoadedSpace* loaded, int executor) {
  Executor* one = &loaded->space.executors[executor];
  const RecordName name = executor_name(loaded->name, one->id);
  if (!try_lock_key_for_claim(name.hash)) {
    one->busy = true;
    end_lasting_holder(name);
    return;
  }
  const StoredExecutor stored = read_executor(loaded->name, one->id);
  if (stored.exists) {
    *one = stored.executor;
    loaded->executor_rows[executor] = stored.row;
  }
}

}  // namespace

LoadedSpace load_locked_space(std::string_view space, int64_t* now_ms) {
  lock_domain_for_claim();  // the last lock that is waited for
  const SpaceRow row = find_space(space);
  *now_ms = boottime_ms();
  FreshSnapshot fresh;
  LoadedSpace loaded = load_space(space, row, fresh.get());
  fresh.end();
  if (!(row.boot == current_boot()) || (!row.counts() && layer(Layer::missed_renewals))) {
    restart_clock(*now_ms, &loaded.space);
    loaded.row.boot = current_boot();
  }
  if (!row.counts()) {
    mint_all(lost_epoch_floor(), &loaded.space);
    loaded.row.lineage = 0;
  }
  loaded.space.withheld_until_ms = *now_ms + missed_lease_ms(row.lease_ms);
  for (int i = 0; i < loaded.space.executor_count; ++i) {
    if (has_lapsed(loaded.space.executors[i], *now_ms)) {
      look_at_lapsed(&loaded, i);
    }
  }
  return loaded;
}

void finish_space(int64_t now_ms, LoadedSpace* loaded) {
  if (store_space(now_ms, loaded) && layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
}

}  // namespace fence
