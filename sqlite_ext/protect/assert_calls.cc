// fence_assert, fence_assert_many and fence_assert_shard say under which ownership the statements
// that follow in the transaction write to protected tables.
//
// They take no lock. SQLite lets a snapshot become a writer's only if nobody has committed since,
// so what holds in it holds for the write too. A caller that stops between the two blocks nobody.
#include "core/base/argument.h"
#include "core/protect/protection.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/refuse.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/owner_write.h"

namespace fence {

namespace {

void begin_assertion(Call& call, const OwnerCall& caller) {
  check_epoch_given(call, caller);
  enter_block(call);
  check_mode(call, caller, judge_owner_mode);
}

// A key that is on the stack already stays as it is.
void note_asserted(Call& call, AssertedKeys& stack, const LogName& name, int64_t epoch) {
  if (call.ok()) {
    call.require_memory(stack.add(name.ns, name.key, epoch, call.transaction().level));
  }
}

// Unlike remember_epoch, it leaves the namespace's tables to the caller, who checks them once.
void assert_key(Call& call, const OwnerCall& caller) {
  read_owned_log(call, caller, judge_owner_mode);
  note_asserted(call, call.transaction().keys, caller.name, caller.claimant.epoch);
}

// After a failure, the caller has the name of the key that is to blame, if one is.
void assert_keys(Call& call, OwnerCall& caller, std::span<const std::string_view> keys) {
  // The ZF012 of any key comes before the question of whose they are.
  for (size_t i = 0; i < keys.size() && call.ok(); ++i) {
    caller.name.key = keys[i];
    if (may_go_on(call, static_cast<int64_t>(i))) {
      check_epoch_used(call, caller);
    }
  }
  if (!call.ok()) {
    return;
  }
  caller.name.key = {};
  call.connection()->protected_tables.check_namespace(call, caller.name.ns);
  AssertedKeys& asserted = call.transaction().keys;
  const size_t before = asserted.size();
  for (size_t i = 0; i < keys.size() && call.ok(); ++i) {
    caller.name.key = keys[i];
    assert_key(call, caller);
  }
  if (!call.ok()) {
    asserted.shrink_to(before);
  }
}

// A transaction uses only one epoch of a shard.
void check_shard_epoch(Call& call, std::string_view space, int shard, int64_t epoch) {
  const int64_t* earlier = call.transaction().shards.find(space, ShardText(shard).view());
  if (const Reason* reason = earlier == nullptr ? nullptr : judge_same_epoch(*earlier, epoch)) {
    Refusal refusal = refusal_of(*reason);
    refusal.asserted_epoch = epoch;
    refusal.stored_epoch = *earlier;
    refusal.space = space;
    refusal.shard = shard;
    call.refuse(refusal);
  }
}

void assert_shard(Call& call, std::string_view name, int64_t number, const Claimant& claimant) {
  const Control control = look_at_control(call);
  const StoredSpace space = read_space(call, control.seal_key, name);
  call.require(number < space.shards, reasons::bad_shard, space.shards);
  if (!call.ok()) {
    return;
  }
  const auto shard = static_cast<int>(number);
  check_shard_epoch(call, name, shard, claimant.epoch);
  call.connection()->protected_tables.check_space(call, name);
  check_generation(call, control.generation);
  check_owner_of_shard(call, control.seal_key, space, shard, claimant);
  note_asserted(call, call.transaction().shards, {name, ShardText(shard).view()}, claimant.epoch);
}

}  // namespace

// (namespace, key, epoch, writer)
FENCE_FUNCTION(fence_assert) {
  const OwnerCall caller = call.owner_call();
  begin_assertion(call, caller);
  check_epoch_used(call, caller);
  call.connection()->protected_tables.check_namespace(call, caller.name.ns);
  assert_key(call, caller);
  call.rename_refusal(caller.name);
  doom_if_refused(call);
}

// (namespace, keys, epoch, writer) asserts all of the keys, or none.
FENCE_FUNCTION(fence_assert_many) {
  const auto take = [&](const JsonElement& element, std::string_view* key) {
    return take_key(element.value, call.new_key_digits(), key);
  };
  const std::string_view ns = call.ns();
  const auto keys = read_list<std::string_view>(call, 1, lists::keys, take);
  OwnerCall caller = call.claimant_call({ns, {}});
  begin_assertion(call, caller);
  assert_keys(call, caller, keys);
  call.rename_refusal(caller.name);
  doom_if_refused(call);
}

// (space, shard, epoch, writer)
FENCE_FUNCTION(fence_assert_shard) {
  const std::string_view space = call.name(0, reasons::bad_space);
  const int64_t shard = call.number(1, reasons::bad_shard_number);
  const OwnerCall caller = call.claimant_call({});
  check_epoch_given(call, caller);
  enter_block(call);
  assert_shard(call, space, shard, caller.claimant);
  doom_if_refused(call);
}

}  // namespace fence
