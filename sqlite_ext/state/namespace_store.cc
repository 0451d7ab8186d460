#include "sqlite_ext/state/namespace_store.h"

#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

namespace {

const Reason corrupt_namespace = {Code::corrupt, "settings of %N are corrupt",
                                  "restore the file from a backup"};
const Reason namespace_seal_broken = {
    Code::guard_broken, "settings of %N were modified outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};

// The format, the seal's key and the generation come from the control row.
constexpr int first_of_rule = 3;

// Any value will do, because an authorizer may hide some of them.
bool has_rule(const Row& row) {
  for (int column = first_of_rule; column < namespace_columns; ++column) {
    if (!row.is_null(column)) {
      return true;
    }
  }
  return false;
}

void take_rule(Call& call, const Row& row, std::string_view ns, NamespaceState& state) {
  NamespaceRule& rule = state.rule;
  std::string_view mode;
  Maybe<std::string_view> space;
  Seal seal{};
  if (!read_columns(row, first_of_rule, mode, rule.identical_repeat, space, rule.floor, seal) ||
      !parse_mode(mode, &rule.mode) || rule.floor < -1 ||
      (space.known && check_name(space.value) != NameFault::none)) {
    return call.refuse(corrupt_namespace);
  }
  rule.in_space = space.known;
  state.space.bind(space.value);
  call.require(is_sealed(seal, seal_namespace(state.seal_key, ns, rule, state.space.name())),
               namespace_seal_broken);
}

}  // namespace

NamespaceState take_namespace(Call& call, const Row& row, std::string_view ns) {
  NamespaceState state;
  check_format(call, row.integer(0));
  const bool is_whole = read_columns(row, 1, state.seal_key, state.generation);
  call.require(is_whole && state.generation >= 0, reasons::corrupt_control);
  state.stored = has_rule(row);
  if (state.stored) {
    take_rule(call, row, ns, state);
  }
  return state;
}

NamespaceState read_namespace(Call& call, std::string_view ns) {
  Query row(call, Sql::read_namespace, {ns});
  row.expect_row();
  return take_namespace(call, row, ns);
}

void store_namespace(Call& call, std::string_view ns, NamespaceState& state) {
  const NamespaceRule& rule = state.rule;
  const std::string_view space = state.space.name();
  write_row(call, state.stored ? Sql::update_namespace : Sql::insert_namespace, "namespace",
            {ns, mode_name(rule.mode), rule.identical_repeat, text_or_null(space), rule.floor,
             seal_namespace(state.seal_key, ns, rule, space)});
  state.stored = true;
}

void check_mode(Call& call, const OwnerCall& caller, ModeRule rule) {
  call.check(judge_mode_of(caller, rule, read_namespace(call, caller.name.ns).rule.mode));
}

void check_writer(Call& call, const OwnerCall& caller) {
  if (!caller.writer_sound) {
    check_mode(call, caller, judge_mode);
  }
}

}  // namespace fence
