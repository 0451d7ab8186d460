#include "sqlite_ext/delegation/waiter_store.h"

#include <algorithm>

#include "core/base/layer.h"
#include "core/base/name.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace {

enum Column : int {
  col_seq,
  col_scope,
  col_key,
  col_holder,
  col_since_ms,
  col_seen_ms,
  col_until_ms,
  col_seal,
};

bool refuse_corrupt(Failure* failure) noexcept {
  failure->refuse(reasons::corrupt_delegations);
  return false;
}

bool check_read(Connection* connection, const Use& use, Failure* failure) noexcept {
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

// sealed: false where it is about to go.
bool write_waiter(Connection* connection, Sql sql, const SealKey& seal_key, const LockName& name,
                  const Waiter& waiter, bool sealed, Failure* failure) noexcept {
  const Seal seal = seal_waiter(seal_key, name, waiter);
  Row row;
  row.kind = "waiter";
  row.add(integer_field(waiter.seq));
  row.add(text_field(name.scope));
  row.add(text_field(name.key));
  row.add(blob_field(waiter.holder.bytes, sizeof waiter.holder.bytes));
  row.add(integer_field(waiter.since_ms));
  row.add(integer_field(waiter.seen_ms));
  row.add(integer_field(waiter.until_ms));
  row.add(sealed ? blob_field(seal.bytes, sizeof seal.bytes) : blob_field("", 0));
  return write_row(connection, sql, row, failure);
}

// The first one of a scope, or anywhere, that is over at a time. Its names are copied.
struct NamedWaiter {
  Waiter waiter;
  LockName name;
  char scope[longest_name];
  char key[longest_key];
};
bool find_over(Connection* connection, Sql sql, const SealKey& seal_key, std::string_view scope,
               int64_t now_ms, int64_t most, NamedWaiter* found, bool* there,
               Failure* failure) noexcept {
  Use use(connection, sql);
  if (use.ready() && !scope.empty()) {
    bind_field(use.get(), 1, text_field(scope));
  }
  if (use.ready() && sql == Sql::expired_waiter) {
    bind_field(use.get(), 2, integer_field(now_ms));
  }
  *there = false;
  for (int64_t i = 0; i < most && !*there && use.step(); ++i) {
    if (!take_waiter(use.get(), seal_key, &found->name, &found->waiter)) {
      return refuse_corrupt(failure);
    }
    *there = found->waiter.until_ms < now_ms;
  }
  if (*there) {
    found->name.scope = copy_bytes(found->name.scope, found->scope);
    found->name.key = copy_bytes(found->name.key, found->key);
  }
  return check_read(connection, use, failure);
}

}  // namespace

bool take_waiter(sqlite3_stmt* row, const SealKey& seal_key, LockName* name,
                 Waiter* waiter) noexcept {
  Seal seal{};
  return read_integer(row, col_seq, &waiter->seq) && waiter->seq > 0 &&
         read_text(row, col_scope, &name->scope) && check_name(name->scope) == NameFault::none &&
         read_text(row, col_key, &name->key) && check_key(name->key) == NameFault::none &&
         read_16_bytes(row, col_holder, waiter->holder.bytes) &&
         read_integer(row, col_since_ms, &waiter->since_ms) &&
         read_integer(row, col_seen_ms, &waiter->seen_ms) &&
         read_integer(row, col_until_ms, &waiter->until_ms) &&
         read_16_bytes(row, col_seal, seal.bytes) &&
         (seal == seal_waiter(seal_key, *name, *waiter) || !layer(Layer::record_seal));
}

bool is_waiting(const Waiter& waiter, int64_t now_ms, int64_t free_from_ms) noexcept {
  return now_ms <= waiter.until_ms && now_ms < std::max(waiter.seen_ms, free_from_ms) + place_ms;
}

bool read_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                int64_t own_seq, int64_t now_ms, int64_t free_from_ms, Queue* queue,
                Failure* failure) noexcept {
  *queue = Queue();
  const auto count = [&](const Waiter& waiter) {
    if (waiter.seq == own_seq) {
      queue->own_there = true;
      queue->own = waiter;
    } else if (waiter.awaits() == Awaited::delegation && is_waiting(waiter, now_ms, free_from_ms)) {
      queue->first = queue->others == 0 ? waiter.holder : queue->first;
      ++queue->others;
      queue->ahead += own_seq == 0 || waiter.seq < own_seq ? 1 : 0;
    }
    return true;
  };
  return for_each_waiter(connection, seal_key, name, count, failure);
}

bool join_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                const Waiter& waiter, int64_t now_ms, Failure* failure) noexcept {
  constexpr int64_t at_once = 2;  // more than come at once
  for (int64_t i = 0; i < at_once; ++i) {
    NamedWaiter killed;
    bool there = false;
    if (!find_over(connection, Sql::waiters_of_scope, seal_key, {}, now_ms, at_once, &killed,
                   &there, failure) ||
        (there && !leave_queue(connection, seal_key, killed.name, killed.waiter, failure))) {
      return false;
    }
  }
  return write_waiter(connection, Sql::insert_waiter, seal_key, name, waiter, true, failure);
}

bool update_waiter(Connection* connection, const SealKey& seal_key, const LockName& name,
                   const Waiter& waiter, Failure* failure) noexcept {
  return write_waiter(connection, Sql::update_waiter, seal_key, name, waiter, true, failure);
}

bool leave_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                 const Waiter& waiter, Failure* failure) noexcept {
  Row row;
  row.kind = "waiter gone";
  row.add(integer_field(waiter.seq));
  if (!write_waiter(connection, Sql::update_waiter, seal_key, name, waiter, false, failure) ||
      !write_row(connection, Sql::delete_waiter, row, failure)) {
    return false;
  }
  row.kind = "campaign gone";
  return !waiter.is_campaign() || write_row(connection, Sql::delete_campaign, row, failure);
}

namespace {

bool remove_all_over(Connection* connection, Sql sql, const SealKey& seal_key,
                     std::string_view scope, int64_t now_ms, Failure* failure) noexcept {
  for (;;) {
    NamedWaiter one;
    bool there = false;
    if (!find_over(connection, sql, seal_key, scope, now_ms, 1, &one, &there, failure)) {
      return false;
    }
    if (!there) {
      return true;
    }
    if (!leave_queue(connection, seal_key, one.name, one.waiter, failure)) {
      return false;
    }
  }
}

}  // namespace

bool end_waits(Connection* connection, const SealKey& seal_key, std::string_view scope,
               Failure* failure) noexcept {
  return remove_all_over(connection, Sql::waiters_of_scope, seal_key, scope, INT64_MAX, failure);
}

bool remove_expired_waiters(Connection* connection, const SealKey& seal_key, std::string_view scope,
                            Failure* failure) noexcept {
  return remove_all_over(connection, Sql::expired_waiter, seal_key, scope, boot_ms(), failure);
}

}  // namespace fence
