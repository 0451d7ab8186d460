#include "sqlite_ext/delegation/delegation_store.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

bool none_negative(auto... numbers) { return ((numbers >= 0) && ...); }

void write_delegation(Call& call, Sql sql, const LockName& name, const StoredDelegation& delegation,
                      const Field& seal) {
  const Delegation& state = delegation.state;
  write_row(call, sql, "delegation",
            {name.scope, name.key, state.holder, state.reign.epoch, state.reign.incarnation,
             state.first, state.counter, state.deadline_ms, state.recalled_ms, state.released,
             state.recovery, delegation.request, seal});
}

// Returns the rows as a list in `memory`.
NamedDelegation* read_all(Call& call, Query&& rows, const SealKey& seal_key, Arena& memory) {
  NamedDelegation* first = nullptr;
  NamedDelegation** end = &first;
  while (rows.next()) {
    NamedDelegation one;
    if (!take_delegation(rows, seal_key, one.name, one.stored)) {
      call.refuse(reasons::corrupt_delegations);
      break;
    }
    one.name = {copy_text(call, one.name.scope, memory), copy_text(call, one.name.key, memory)};
    *end = memory.make<NamedDelegation>();
    call.require_memory(*end != nullptr);
    if (call.ok()) {
      **end = one;
      end = &(*end)->next;
    }
  }
  return call.ok() ? first : nullptr;
}

}  // namespace

bool take_delegation(const Row& row, const SealKey& seal_key, LockName& name,
                     StoredDelegation& delegation) {
  Delegation& state = delegation.state;
  Seal seal{};
  state.exists = true;
  return read_columns(row, 0, name.scope, name.key, state.holder, state.reign.epoch,
                      state.reign.incarnation, state.first, state.counter, state.deadline_ms,
                      state.recalled_ms, state.released, state.recovery, delegation.request,
                      seal) &&
         is_sound(name) && state.counter >= state.first &&
         none_negative(state.reign.epoch, state.reign.incarnation, state.first,
                       state.recalled_ms) &&
         is_sealed(seal, seal_delegation(seal_key, name, delegation));
}

StoredDelegation read_delegation(Call& call, const SealKey& seal_key, const LockName& name) {
  StoredDelegation delegation;
  if (Query row(call, Sql::read_delegation, {name.scope, name.key}); row.next()) {
    LockName stored;
    if (!take_delegation(row, seal_key, stored, delegation) || stored.scope != name.scope ||
        stored.key != name.key) {
      call.refuse(reasons::corrupt_delegations);
      delegation = {};
    }
  }
  return delegation;
}

void store_delegation(Call& call, const SealKey& seal_key, const LockName& name,
                      const StoredDelegation& delegation, bool replaces) {
  write_delegation(call, replaces ? Sql::update_delegation : Sql::insert_delegation, name,
                   delegation, seal_delegation(seal_key, name, delegation));
}

void store_released(Call& call, const SealKey& seal_key, const LockName& name,
                    const StoredDelegation& delegation) {
  write_delegation(call, Sql::release_delegation, name, delegation,
                   seal_delegation(seal_key, name, delegation));
}

NamedDelegation* read_delegations_of(Call& call, const SealKey& seal_key,
                                     const WriterHash& holder) {
  return read_all(call, Query(call, Sql::delegations_of_holder, {holder}), seal_key, call.memory());
}

NamedDelegation* read_outstanding(Call& call, const Home& home, int64_t after_ms) {
  return read_all(call, Query(call, Sql::delegations_of_life, {home.life.incarnation, after_ms}),
                  home.control.seal_key, call.memory());
}

void forget_oldest(Call& call, Home& home, int64_t now_ms) {
  constexpr int64_t most_kept = 1000;
  constexpr int64_t at_once = 2;  // A grant deletes more than it adds, so that a backlog shrinks.
  // No lease and no difference between clocks can still matter after so long.
  const int64_t ended_ms = now_ms - most_delegation_ms;
  Arena memory;
  const NamedDelegation* gone = read_all(
      call, Query(call, Sql::oldest_delegations, {home.life.incarnation, ended_ms, at_once}),
      home.control.seal_key, memory);
  if (gone == nullptr || !Query(call, Sql::more_delegations, {most_kept - 1}).next()) {
    return;
  }
  for (; gone != nullptr && call.ok(); gone = gone->next) {
    home.life.clean &= gone->stored.state.released;
    write_delegation(call, Sql::update_delegation, gone->name, gone->stored, empty_seal());
    write_row(call, Sql::delete_delegation, "delegation gone", {gone->name.scope, gone->name.key});
  }
}

int64_t count_live(Call& call, const Home& home, const WriterHash* holder, int64_t now_ms) {
  const int64_t life = home.life.incarnation;
  Query row = holder == nullptr ? Query(call, Sql::count_live_delegations, {life, now_ms})
                                : Query(call, Sql::count_of_holder, {life, now_ms, *holder});
  return row.expect_row() ? row.integer(0) : 0;
}

// A delegation becomes live only with a new token. So there are at most as many as at the last
// count plus the tokens issued since, whichever connection issued them.
bool has_room(Call& call, const Home& home, const WriterHash* holder, int64_t now_ms,
              int64_t most) {
  constexpr size_t most_counts = 4096;
  const Life& life = home.life;
  const std::string_view in(reinterpret_cast<const char*>(&life.incarnation), sizeof(int64_t));
  const std::string_view of = holder == nullptr ? "" : Field(*holder).bytes;
  const int64_t tokens = layer(Layer::cache_room) ? life.counter : 0;
  AssertedKeys& counts = call.connection()->live_counts;
  if (const int64_t* counted = counts.find(in, of);
      counted != nullptr && *counted + tokens < most) {
    return true;
  }
  const int64_t live = count_live(call, home, holder, now_ms);
  if (!call.ok()) {
    return false;
  }
  if (counts.size() >= most_counts) {
    counts.clear();
  }
  counts.push(in, of, live - tokens, 0);  // Without memory, the next grant counts again.
  return live < most;
}

bool take_scope(const Row& row, const SealKey& seal_key, std::string_view name,
                StoredScope& scope) {
  std::string_view effects;
  Seal seal{};
  return read_columns(row, 0, effects, scope.longest_ms, scope.before_ms, scope.incarnation,
                      seal) &&
         parse_effects(effects, &scope.effects) &&
         none_negative(scope.longest_ms, scope.before_ms, scope.incarnation) &&
         is_sealed(seal, seal_scope(seal_key, name, scope));
}

std::optional<StoredScope> read_scope(Call& call, const SealKey& seal_key, std::string_view name) {
  Query row(call, Sql::read_scope, {name});
  if (!row.next()) {
    return std::nullopt;
  }
  StoredScope scope;
  call.require(take_scope(row, seal_key, name, scope), reasons::corrupt_delegations);
  return call.ok() ? scope : StoredScope();
}

void store_scope(Call& call, const SealKey& seal_key, std::string_view name,
                 const StoredScope& scope, bool replaces) {
  write_row(call, replaces ? Sql::update_scope : Sql::insert_scope, "scope",
            {name, effects_name(scope.effects), scope.longest_ms, scope.before_ms,
             scope.incarnation, seal_scope(seal_key, name, scope)});
}

bool take_token_floor(const Row& row, const SealKey& seal_key, const LockName& name,
                      TokenFloor& floor) {
  Token& token = floor.token;
  Seal seal{};
  floor.exists = true;
  return read_columns(row, 0, token.epoch, token.incarnation, token.counter, floor.holder, seal) &&
         none_negative(token.epoch, token.incarnation, token.counter) &&
         is_sealed(seal, seal_token_floor(seal_key, name, floor));
}

TokenFloor read_token_floor(Call& call, const SealKey& seal_key, const LockName& name) {
  TokenFloor floor;
  if (Query row(call, Sql::read_token_floor, {name.scope, name.key}); row.next()) {
    call.require(take_token_floor(row, seal_key, name, floor), reasons::corrupt_delegations);
  }
  return call.ok() ? floor : TokenFloor();
}

void store_token_floor(Call& call, const SealKey& seal_key, const LockName& name,
                       const TokenFloor& floor, bool replaces) {
  write_row(call, replaces ? Sql::update_token_floor : Sql::insert_token_floor, "token floor",
            {name.scope, name.key, floor.token.epoch, floor.token.incarnation, floor.token.counter,
             floor.holder, seal_token_floor(seal_key, name, floor)});
}

}  // namespace fence
