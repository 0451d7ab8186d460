#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "utils/inval.h"
}

namespace fence {

namespace {

// The columns of fence_internal.external_scope, in its order (sql/pg/state/homes.sql).
enum Column { column_scope, column_longest_ms, column_incarnation, column_count };
static_assert(column_count == external_scope_columns, "as many as the table has");

// Is there any at all? Most databases have none, and a grant there does not look for one.
bool has_scopes() {
  static uint64_t known_since = 0;
  static bool known = false;
  relations();
  if (!is_current(Layer::cache_scopes, known_since)) {
    const uint64_t before = settings_generation();
    known = find_current_row(
        relations().external_scope, [](IndexScan*) {}, [](TupleTableSlot*) {});
    known_since = before;
  }
  return known;
}

Scope scope_of(TupleTableSlot* row) {
  return {Effects::external, number_at(row, column_longest_ms), number_at(row, column_incarnation)};
}

ItemPointerData find_row(std::string_view name, Scope* scope) {
  ItemPointerData place{};
  find_current_row(
      relations().external_scope, [&](IndexScan* scan) { scan->equal(name); },
      [&](TupleTableSlot* row) {
        *scope = scope_of(row);
        place = row->tts_tid;
      });
  return place;
}

}  // namespace

Scope find_scope(std::string_view name) {
  Scope scope;
  if (has_scopes()) {
    find_row(name, &scope);
  }
  return scope;
}

int64_t quarantine_ms(const Scope& scope, const Moment& moment) {
  if (scope.effects != Effects::external) {
    return 0;
  }
  const int64_t longest_ms = scope.longest_before(find_life().incarnation);
  const int64_t recorded_ms =
      longest_ms == 0 ? 0 : quarantine_left(note_life_began(), longest_ms, moment);
  const int64_t missed_ms = missed_lease_ms(most_delegation_ms, moment.patience.skew_ms);
  return Max(recorded_ms, missed_ms);
}

int64_t longest_quarantine_ms(const Moment& moment) {
  int64_t longest = 0;
  FreshSnapshot fresh;
  IndexScan scan(relations().external_scope);
  scan.begin(SnapshotAny);
  while (scan.next()) {
    if (scan.is_seen_by(fresh.get())) {
      const int64_t left_ms = quarantine_ms(scope_of(scan.row()), moment);
      longest = Max(longest, left_ms);
    }
  }
  scan.end();
  fresh.end();
  return longest;
}

void note_lease(std::string_view name, int64_t lease_ms, int64_t life) {
  const Scope scope = find_scope(name);
  if (scope.effects != Effects::external || lease_ms <= scope.longest_ms) {
    return;
  }
  hold_lock_past_idle(leases_tag(), ExclusiveLock);
  if (lease_ms > find_scope(name).longest_ms) {
    write_scope(name, {Effects::external, lease_ms, life});
  }
}

void write_scope(std::string_view name, const Scope& scope) {
  Scope before;
  ItemPointerData place = find_row(name, &before);
  const bool news = before.effects != scope.effects;
  Relation table = open_table(relations().external_scope, RowExclusiveLock);
  if (scope.effects == Effects::external) {
    Datum values[column_count] = {text_datum(name), Int64GetDatum(scope.longest_ms),
                                  Int64GetDatum(scope.incarnation)};
    bool nulls[column_count] = {};
    store_row(table, place, values, nulls);
  } else if (ItemPointerIsValid(&place)) {
    remove_row(table, place);
  }
  if (news) {
    CacheInvalidateRelcache(table);
  }
  table_close(table, NoLock);
  flush_with_this_transaction();
}

}  // namespace fence
