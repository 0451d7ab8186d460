#include "sqlite_ext/shard/shard_binding.h"

#include <algorithm>

#include "core/hash/ring_hash.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

namespace {

// Raises the number for each shard to the greatest epoch among the records of its keys.
void raise_to_records(Call& call, std::string_view ns, std::span<int64_t> used) {
  for (Query row(call, Sql::epochs, {ns}); row.next();) {
    std::string_view key;
    int64_t epoch = 0;
    if (!read_columns(row, 0, key, epoch) || epoch < -1) {
      return call.refuse(reasons::corrupt_record);
    }
    int64_t& greatest = used[shard_of(key, static_cast<int>(used.size()))];
    greatest = std::max(greatest, epoch);
  }
}

// Without `ns`, only the floor has changed.
void mint_past(Call& call, const NamespaceState& state, std::string_view space,
               std::optional<std::string_view> ns) {
  call.check(judge_floor_in_space(state.rule.floor));
  Arena memory;  // One call may come here for many namespaces.
  LoadedSpace loaded = load_space(call, state.seal_key, space, memory);
  const auto count = static_cast<size_t>(loaded.space.shard_count);
  int64_t* used = memory.make<int64_t>(count);
  call.require_memory(used != nullptr);
  if (!call.ok()) {
    return;
  }
  std::fill_n(used, count, state.rule.floor);
  if (ns) {
    raise_to_records(call, *ns, {used, count});
  }
  for (size_t i = 0; i < count; ++i) {
    Shard& shard = loaded.space.shards[i];
    const int64_t before = shard.seen;
    note_recorded(used[i], &shard);
    loaded.space.revision += shard.seen != before ? 1 : 0;
  }
  loaded.is_settled = false;
  store_space(call, loaded);
}

}  // namespace

void mint_past_records(Call& call, const NamespaceState& state, std::string_view ns,
                       std::string_view space) {
  mint_past(call, state, space, ns);
}

void mint_past_floor(Call& call, const NamespaceState& state) {
  mint_past(call, state, state.space.name(), std::nullopt);
}

}  // namespace fence
