#include "sqlite_ext/shard/shard_binding.h"

#include "core/base/ring_hash.h"
#include "sqlite_ext/base/stored_row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

namespace {

// Raises the epoch of each shard to the greatest of its records.
bool find_recorded(Connection* connection, std::string_view ns, int shards, int64_t* greatest,
                   Failure* failure) noexcept {
  Use use(connection, Sql::epochs);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(ns));
  }
  while (use.step()) {
    std::string_view key;
    int64_t epoch = 0;
    if (!read_text(use.get(), 0, &key) || !read_integer(use.get(), 1, &epoch) || epoch < -1) {
      failure->refuse(reasons::corrupt_record);
      return false;
    }
    int64_t* known = &greatest[shard_of(key, shards)];
    *known = epoch > *known ? epoch : *known;
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

// ns: nullptr where the floor alone has changed.
bool mint_past(Connection* connection, const NamespaceState& state, std::string_view space,
               const std::string_view* ns, Failure* failure) noexcept {
  if (const Reason* reason = judge_floor_in_space(state.rule.floor)) {
    failure->refuse(*reason);
    return false;
  }
  Arena arena;
  LoadedSpace loaded;
  if (!load_space(connection, state.seal_key, space, &arena, &loaded, failure)) {
    return false;
  }
  const int shards = loaded.space.shard_count;
  auto* used = arena.make<int64_t>(static_cast<size_t>(shards));
  if (used == nullptr) {
    failure->out_of_memory();
    return false;
  }
  for (int i = 0; i < shards; ++i) {
    used[i] = state.rule.floor;
  }
  if (ns != nullptr && !find_recorded(connection, *ns, shards, used, failure)) {
    return false;
  }
  for (int i = 0; i < shards; ++i) {
    Shard* shard = &loaded.space.shards[i];
    const int64_t before = shard->seen;
    note_recorded(used[i], shard);
    loaded.space.revision += shard->seen != before ? 1 : 0;
  }
  return store_space(connection, &loaded, failure);
}

}  // namespace

bool mint_past_records(Connection* connection, const NamespaceState& state, std::string_view ns,
                       std::string_view space, Failure* failure) noexcept {
  return mint_past(connection, state, space, &ns, failure);
}

bool mint_past_floor(Connection* connection, const NamespaceState& state,
                     Failure* failure) noexcept {
  return mint_past(connection, state, state.space.name(), nullptr, failure);
}

}  // namespace fence
