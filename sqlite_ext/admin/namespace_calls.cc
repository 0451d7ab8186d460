// fence_namespace_set says how the writes to a namespace are fenced.
#include "core/state/mode.h"
#include "sqlite_ext/shard/shard_binding.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/namespace_store.h"
#include "sqlite_ext/state/protection_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

struct NamespaceCall {
  std::string_view ns;
  NamespaceRule rule;  // Only its mode and identical_repeat count.
  // Without this, the namespace stays where it is. An empty name takes it out of its space.
  std::optional<std::string_view> space;
};

// In the argument, it is NULL that leaves the space, and the empty text that keeps it.
std::optional<std::string_view> read_space_argument(SqlCall& call, int argument) {
  if (!call.is_given(argument) ||
      (call.type(argument) == SQLITE_TEXT && call.text(argument).empty())) {
    return std::nullopt;
  }
  return call.is_null(argument) ? "" : call.name(argument, reasons::bad_space);
}

// A protected table whose rows belong to shards would lose them with the space.
void check_space_unused(Call& call, const NamespaceState& state, std::string_view ns) {
  Control control;
  control.seal_key = state.seal_key;
  const ProtectionRow* row = read_protections(call, control, call.memory());
  for (; row != nullptr; row = row->next) {
    const Authority authority = row->stored.authority;
    const bool needs_shards = authority == Authority::shard || authority == Authority::any;
    call.require(row->stored.ns != ns || !needs_shards, reasons::space_in_use);
  }
}

void bind_space(Call& call, const NamespaceCall& wanted, NamespaceState& state) {
  const std::string_view space = wanted.space.value_or(state.space.name());
  call.require(space.empty() || wanted.rule.mode != Mode::unfenced, reasons::unfenced_in_space);
  if (space == state.space.name()) {
    return;
  }
  if (state.space.bound()) {
    check_space_unused(call, state, wanted.ns);
  }
  if (!space.empty()) {
    mint_past_records(call, state, wanted.ns, space);
  }
  state.space.bind(space);
}

void set_namespace(Call& call, const NamespaceCall& wanted) {
  NamespaceState state = read_namespace(call, wanted.ns);
  check_generation(call, state.generation);
  bind_space(call, wanted, state);
  state.rule.mode = wanted.rule.mode;
  state.rule.identical_repeat = wanted.rule.identical_repeat;
  state.rule.in_space = state.space.bound();
  store_namespace(call, wanted.ns, state);
}

}  // namespace

// (namespace, mode[, identical_repeat[, shard_space]])
FENCE_FUNCTION(fence_namespace_set) {
  NamespaceCall wanted;
  wanted.ns = call.ns();
  call.require(parse_mode(call.text(1), &wanted.rule.mode), reasons::bad_mode);
  if (call.is_given(2)) {
    wanted.rule.identical_repeat = call.bounded(2, 0, 1, reasons::bad_identical_repeat) == 1;
  }
  wanted.space = read_space_argument(call, 3);
  run_alone(call, [&] { set_namespace(call, wanted); });
  call.rename_refusal({wanted.ns, {}});  // A refusal of the space has named that instead.
}

}  // namespace fence
