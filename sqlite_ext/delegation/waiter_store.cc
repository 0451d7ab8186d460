#include "sqlite_ext/delegation/waiter_store.h"

#include <algorithm>

#include "core/base/name.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

void write_waiter(Call& call, Sql sql, const LockName& name, const Waiter& waiter,
                  const Field& seal) {
  write_row(call, sql, "waiter",
            {waiter.seq, name.scope, name.key, waiter.holder, waiter.since_ms, waiter.seen_ms,
             waiter.until_ms, seal});
}

// Returns false at the end of the rows, and after a failure.
bool next_waiter(Call& call, Query& rows, const SealKey& seal_key, LockName& name, Waiter& waiter) {
  if (!rows.next()) {
    return false;
  }
  call.require(take_waiter(rows, seal_key, name, waiter), reasons::corrupt_delegations);
  return call.ok();
}

// Removes the first waiter whose time is over at now_ms, among the first `most` rows of the
// statement. Returns whether it has removed one.
bool remove_first_over(Call& call, Sql sql, std::initializer_list<Field> parameters,
                       const SealKey& seal_key, int64_t now_ms, int most) {
  Waiter waiter;
  LockName name;
  char scope[longest_name];
  char key[longest_key];
  bool is_over = false;
  for (Query rows(call, sql, parameters);
       !is_over && most > 0 && next_waiter(call, rows, seal_key, name, waiter); --most) {
    is_over = waiter.until_ms < now_ms;
    name = {copy_bytes(name.scope, scope), copy_bytes(name.key, key)};
  }
  if (is_over) {
    leave_queue(call, name, waiter);
  }
  return is_over && call.ok();
}

}  // namespace

bool take_waiter(const Row& row, const SealKey& seal_key, LockName& name, Waiter& waiter) {
  Seal seal{};
  return read_columns(row, 0, waiter.seq, name.scope, name.key, waiter.holder, waiter.since_ms,
                      waiter.seen_ms, waiter.until_ms, seal) &&
         waiter.seq > 0 && is_sound(name) && is_sealed(seal, seal_waiter(seal_key, name, waiter));
}

void for_each_waiter(Call& call, const SealKey& seal_key, const LockName& name,
                     FunctionRef<bool(const Waiter&)> visit) {
  Query rows(call, Sql::waiters, {name.scope, name.key});
  Waiter waiter;
  LockName stored;
  while (next_waiter(call, rows, seal_key, stored, waiter) && visit(waiter)) {
  }
}

bool is_waiting(const Waiter& waiter, int64_t now_ms, int64_t free_from_ms) {
  return now_ms <= waiter.until_ms && now_ms < std::max(waiter.seen_ms, free_from_ms) + place_ms;
}

Queue read_queue(Call& call, const SealKey& seal_key, const LockName& name, int64_t own_seq,
                 int64_t now_ms, int64_t free_from_ms) {
  Queue queue;
  for_each_waiter(call, seal_key, name, [&](const Waiter& waiter) {
    if (waiter.seq == own_seq) {
      queue.own_there = true;
      queue.own = waiter;
    } else if (waiter.awaits() == Awaited::delegation && is_waiting(waiter, now_ms, free_from_ms)) {
      queue.first = queue.others == 0 ? waiter.holder : queue.first;
      ++queue.others;
      queue.ahead += own_seq == 0 || waiter.seq < own_seq ? 1 : 0;
    }
    return true;
  });
  return queue;
}

void join_queue(Call& call, const SealKey& seal_key, const LockName& name, const Waiter& waiter,
                int64_t now_ms) {
  constexpr int at_once = 2;  // It removes more than it adds, so that a backlog shrinks.
  const Field any_scope;
  for (int i = 0; i < at_once; ++i) {
    remove_first_over(call, Sql::waiters_of_scope, {any_scope}, seal_key, now_ms, at_once);
  }
  write_waiter(call, Sql::insert_waiter, name, waiter, seal_waiter(seal_key, name, waiter));
}

void update_waiter(Call& call, const SealKey& seal_key, const LockName& name,
                   const Waiter& waiter) {
  write_waiter(call, Sql::update_waiter, name, waiter, seal_waiter(seal_key, name, waiter));
}

void leave_queue(Call& call, const LockName& name, const Waiter& waiter) {
  write_waiter(call, Sql::update_waiter, name, waiter, empty_seal());
  write_row(call, Sql::delete_waiter, "waiter gone", {waiter.seq});
  if (waiter.is_campaign()) {
    write_row(call, Sql::delete_campaign, "campaign gone", {waiter.seq});
  }
}

void end_waits(Call& call, const SealKey& seal_key, std::string_view scope) {
  while (remove_first_over(call, Sql::waiters_of_scope, {text_or_null(scope)}, seal_key, INT64_MAX,
                           1)) {
  }
}

void remove_expired_waiters(Call& call, const SealKey& seal_key, std::string_view scope) {
  const int64_t now_ms = boot_ms();
  while (remove_first_over(call, Sql::expired_waiter, {scope, now_ms}, seal_key, now_ms, 1)) {
  }
}

}  // namespace fence
