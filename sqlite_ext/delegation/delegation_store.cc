#include "sqlite_ext/delegation/delegation_store.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace {

enum DelegationColumn : int {
  col_scope,
  col_key,
  col_holder,
  col_epoch,
  col_incarnation,
  col_first,
  col_counter,
  col_deadline_ms,
  col_recalled_ms,
  col_released,
  col_recovery,
  col_request,
  col_seal,
};
enum ScopeColumn : int {
  scope_effects,
  scope_longest_ms,
  scope_before_ms,
  scope_incarnation,
  scope_seal,
};
enum FloorColumn : int {
  floor_epoch,
  floor_incarnation,
  floor_counter,
  floor_holder,
  floor_seal,
};

bool is_sealed(const Seal& stored, const Seal& computed) noexcept {
  return stored == computed || !layer(Layer::record_seal);
}

bool read_count(sqlite3_stmt* row, int column, int64_t* number) noexcept {
  return read_integer(row, column, number) && *number >= 0;
}

bool read_flag(sqlite3_stmt* row, int column, bool* flag) noexcept {
  int64_t number = 0;
  const bool known = read_count(row, column, &number) && number <= 1;
  *flag = number == 1;
  return known;
}

bool refuse_corrupt(Failure* failure) noexcept {
  failure->refuse(reasons::corrupt_delegations);
  return false;
}

// After the last row of a statement.
bool check_read(Connection* connection, const Use& use, Failure* failure) noexcept {
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

void bind_name(const Use& use, const LockName& name) noexcept {
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.scope));
    bind_field(use.get(), 2, text_field(name.key));
  }
}

}  // namespace

bool take_delegation(sqlite3_stmt* row, const SealKey& seal_key, LockName* name,
                     StoredDelegation* delegation) noexcept {
  Delegation* state = &delegation->state;
  Seal seal{};
  state->exists = true;
  delegation->request.known = sqlite3_column_type(row, col_request) != SQLITE_NULL;
  return read_text(row, col_scope, &name->scope) && check_name(name->scope) == NameFault::none &&
         read_text(row, col_key, &name->key) && check_key(name->key) == NameFault::none &&
         read_16_bytes(row, col_holder, state->holder.bytes) &&
         read_count(row, col_epoch, &state->reign.epoch) &&
         read_count(row, col_incarnation, &state->reign.incarnation) &&
         read_count(row, col_first, &state->first) &&
         read_count(row, col_counter, &state->counter) && state->counter >= state->first &&
         read_integer(row, col_deadline_ms, &state->deadline_ms) &&
         read_count(row, col_recalled_ms, &state->recalled_ms) &&
         read_flag(row, col_released, &state->released) &&
         read_flag(row, col_recovery, &state->recovery) &&
         (!delegation->request.known ||
          read_16_bytes(row, col_request, delegation->request.value.bytes)) &&
         read_16_bytes(row, col_seal, seal.bytes) &&
         is_sealed(seal, seal_delegation(seal_key, *name, *delegation));
}

bool take_scope(sqlite3_stmt* row, const SealKey& seal_key, std::string_view scope,
                StoredScope* stored) noexcept {
  std::string_view effects;
  Seal seal{};
  return read_text(row, scope_effects, &effects) && parse_effects(effects, &stored->effects) &&
         read_count(row, scope_longest_ms, &stored->longest_ms) &&
         read_count(row, scope_before_ms, &stored->before_ms) &&
         read_count(row, scope_incarnation, &stored->incarnation) &&
         read_16_bytes(row, scope_seal, seal.bytes) &&
         is_sealed(seal, seal_scope(seal_key, scope, *stored));
}

bool take_token_floor(sqlite3_stmt* row, const SealKey& seal_key, const LockName& name,
                      TokenFloor* floor) noexcept {
  Seal seal{};
  floor->exists = true;
  return read_count(row, floor_epoch, &floor->token.epoch) &&
         read_count(row, floor_incarnation, &floor->token.incarnation) &&
         read_count(row, floor_counter, &floor->token.counter) &&
         read_16_bytes(row, floor_holder, floor->holder.bytes) &&
         read_16_bytes(row, floor_seal, seal.bytes) &&
         is_sealed(seal, seal_token_floor(seal_key, name, *floor));
}

bool read_delegation(Connection* connection, const SealKey& seal_key, const LockName& name,
                     StoredDelegation* delegation, Failure* failure) noexcept {
  Use use(connection, Sql::read_delegation);
  bind_name(use, name);
  *delegation = StoredDelegation();
  if (!use.step()) {
    return check_read(connection, use, failure);
  }
  LockName stored;
  return (take_delegation(use.get(), seal_key, &stored, delegation) && stored.scope == name.scope &&
          stored.key == name.key) ||
         refuse_corrupt(failure);
}

namespace {

// sealed: false where it is about to go.
bool write_delegation(Connection* connection, Sql sql, const SealKey& seal_key,
                      const LockName& name, const StoredDelegation& delegation, bool sealed,
                      Failure* failure) noexcept {
  const Delegation& state = delegation.state;
  const Seal seal = seal_delegation(seal_key, name, delegation);
  Row row;
  row.kind = "delegation";
  row.add(text_field(name.scope));
  row.add(text_field(name.key));
  row.add(blob_field(state.holder.bytes, sizeof state.holder.bytes));
  row.add(integer_field(state.reign.epoch));
  row.add(integer_field(state.reign.incarnation));
  row.add(integer_field(state.first));
  row.add(integer_field(state.counter));
  row.add(integer_field(state.deadline_ms));
  row.add(integer_field(state.recalled_ms));
  row.add(integer_field(state.released ? 1 : 0));
  row.add(integer_field(state.recovery ? 1 : 0));
  row.add(delegation.request.known
              ? blob_field(delegation.request.value.bytes, sizeof delegation.request.value.bytes)
              : Field());
  row.add(sealed ? blob_field(seal.bytes, sizeof seal.bytes) : blob_field("", 0));
  return write_row(connection, sql, row, failure);
}

bool copy_name(const LockName& name, Arena* arena, LockName* copy) noexcept {
  const char* scope = arena->copy(name.scope);
  const char* key = arena->copy(name.key);
  if (scope == nullptr || key == nullptr) {
    return false;
  }
  *copy = {{scope, name.scope.size()}, {key, name.key.size()}};
  return true;
}

// What is left of a statement whose parameters are bound.
bool take_all(Connection* connection, Use* use, const SealKey& seal_key, Arena* arena,
              NamedDelegation** first, Failure* failure) noexcept {
  NamedDelegation** end = first;
  *end = nullptr;
  while (use->step()) {
    auto* one = arena->make<NamedDelegation>();
    LockName name;
    if (one == nullptr) {
      break;
    }
    *one = NamedDelegation();
    if (!take_delegation(use->get(), seal_key, &name, &one->stored)) {
      return refuse_corrupt(failure);
    }
    if (!copy_name(name, arena, &one->name)) {
      break;
    }
    *end = one;
    end = &one->next;
  }
  if (arena->failed()) {
    failure->out_of_memory();
    return false;
  }
  return check_read(connection, *use, failure);
}

}  // namespace

bool store_delegation(Connection* connection, const SealKey& seal_key, const LockName& name,
                      const StoredDelegation& delegation, bool there, Failure* failure) noexcept {
  return write_delegation(connection, there ? Sql::update_delegation : Sql::insert_delegation,
                          seal_key, name, delegation, true, failure);
}

bool store_released(Connection* connection, const SealKey& seal_key, const LockName& name,
                    const StoredDelegation& delegation, Failure* failure) noexcept {
  return write_delegation(connection, Sql::release_delegation, seal_key, name, delegation, true,
                          failure);
}

bool read_delegations_of(Connection* connection, const SealKey& seal_key, const WriterHash& holder,
                         Arena* arena, NamedDelegation** first, Failure* failure) noexcept {
  Use use(connection, Sql::delegations_of_holder);
  if (use.ready()) {
    bind_field(use.get(), 1, blob_field(holder.bytes, sizeof holder.bytes));
  }
  return take_all(connection, &use, seal_key, arena, first, failure);
}

bool read_outstanding(Connection* connection, const Home& home, int64_t after_ms, Arena* arena,
                      NamedDelegation** first, Failure* failure) noexcept {
  Use use(connection, Sql::delegations_of_life);
  if (use.ready()) {
    bind_field(use.get(), 1, integer_field(home.life.incarnation));
    bind_field(use.get(), 2, integer_field(after_ms));
  }
  return take_all(connection, &use, home.control.seal_key, arena, first, failure);
}

bool forget_oldest(Connection* connection, Home* home, int64_t now_ms, Arena* arena,
                   Failure* failure) noexcept {
  constexpr int64_t most_kept = 1000;
  constexpr int64_t at_once = 2;  // more than come at once
  NamedDelegation* gone = nullptr;
  const SealKey& seal_key = home->control.seal_key;
  {
    Use use(connection, Sql::oldest_delegations);
    if (use.ready()) {
      bind_field(use.get(), 1, integer_field(home->life.incarnation));
      // Later than any lease and any difference between clocks could still matter.
      bind_field(use.get(), 2, integer_field(now_ms - most_delegation_ms));
      bind_field(use.get(), 3, integer_field(at_once));
    }
    if (!take_all(connection, &use, seal_key, arena, &gone, failure)) {
      return false;
    }
  }
  if (gone != nullptr) {
    Use many(connection, Sql::more_delegations);
    if (many.ready()) {
      bind_field(many.get(), 1, integer_field(most_kept - 1));
    }
    if (!many.step()) {
      return check_read(connection, many, failure);
    }
  }
  for (; gone != nullptr; gone = gone->next) {
    Row row;
    row.kind = "delegation gone";
    row.add(text_field(gone->name.scope));
    row.add(text_field(gone->name.key));
    home->life.clean &= gone->stored.state.released;
    if (!write_delegation(connection, Sql::update_delegation, seal_key, gone->name, gone->stored,
                          false, failure) ||
        !write_row(connection, Sql::delete_delegation, row, failure)) {
      return false;
    }
  }
  return true;
}

bool count_live(Connection* connection, const Home& home, const WriterHash* holder, int64_t now_ms,
                int64_t* count, Failure* failure) noexcept {
  Use use(connection, holder == nullptr ? Sql::count_live_delegations : Sql::count_of_holder);
  if (use.ready()) {
    bind_field(use.get(), 1, integer_field(home.life.incarnation));
    bind_field(use.get(), 2, integer_field(now_ms));
    if (holder != nullptr) {
      bind_field(use.get(), 3, blob_field(holder->bytes, sizeof holder->bytes));
    }
  }
  if (!use.step()) {
    refuse_missing_row(connection, use.rc(), failure);
    return false;
  }
  *count = sqlite3_column_int64(use.get(), 0);
  return true;
}

// A delegation becomes live only with a new token. So there are at most as many as at the last
// count plus the tokens issued since, whichever connection issued them.
bool has_room(Connection* connection, const Home& home, const WriterHash* holder, int64_t now_ms,
              int64_t most, bool* room, Failure* failure) noexcept {
  constexpr size_t most_counts = 4096;
  const Life& life = home.life;
  const std::string_view in(reinterpret_cast<const char*>(&life.incarnation), sizeof(int64_t));
  const std::string_view of(holder == nullptr ? "" : reinterpret_cast<const char*>(holder->bytes),
                            holder == nullptr ? 0 : sizeof holder->bytes);
  const int64_t tokens = layer(Layer::cache_room) ? life.counter : 0;
  AssertedKeys& counts = connection->live_counts;
  const int64_t* counted = counts.find(in, of);
  *room = counted != nullptr && *counted + tokens < most;
  if (*room) {
    return true;
  }
  int64_t live = 0;
  if (!count_live(connection, home, holder, now_ms, &live, failure)) {
    return false;
  }
  if (counts.size() >= most_counts) {
    counts.clear();
  }
  counts.push(in, of, live - tokens, 0);  // without memory the next grant counts again
  *room = live < most;
  return true;
}

bool read_scope(Connection* connection, const SealKey& seal_key, std::string_view scope,
                StoredScope* stored, bool* found, Failure* failure) noexcept {
  Use use(connection, Sql::read_scope);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(scope));
  }
  *stored = StoredScope();
  *found = use.step();
  if (!*found) {
    return check_read(connection, use, failure);
  }
  return take_scope(use.get(), seal_key, scope, stored) || refuse_corrupt(failure);
}

bool store_scope(Connection* connection, const SealKey& seal_key, std::string_view scope,
                 const StoredScope& stored, bool there, Failure* failure) noexcept {
  const Seal seal = seal_scope(seal_key, scope, stored);
  Row row;
  row.kind = "scope";
  row.add(text_field(scope));
  row.add(text_field(effects_name(stored.effects)));
  row.add(integer_field(stored.longest_ms));
  row.add(integer_field(stored.before_ms));
  row.add(integer_field(stored.incarnation));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, there ? Sql::update_scope : Sql::insert_scope, row, failure);
}

bool read_token_floor(Connection* connection, const SealKey& seal_key, const LockName& name,
                      TokenFloor* floor, Failure* failure) noexcept {
  Use use(connection, Sql::read_token_floor);
  bind_name(use, name);
  *floor = TokenFloor();
  if (!use.step()) {
    return check_read(connection, use, failure);
  }
  return take_token_floor(use.get(), seal_key, name, floor) || refuse_corrupt(failure);
}

bool store_token_floor(Connection* connection, const SealKey& seal_key, const LockName& name,
                       const TokenFloor& floor, bool there, Failure* failure) noexcept {
  const Seal seal = seal_token_floor(seal_key, name, floor);
  Row row;
  row.kind = "token floor";
  row.add(text_field(name.scope));
  row.add(text_field(name.key));
  row.add(integer_field(floor.token.epoch));
  row.add(integer_field(floor.token.incarnation));
  row.add(integer_field(floor.token.counter));
  row.add(blob_field(floor.holder.bytes, sizeof floor.holder.bytes));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, there ? Sql::update_token_floor : Sql::insert_token_floor, row,
                   failure);
}

}  // namespace fence
