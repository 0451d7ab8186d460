// The calls of executors: executor_register, shard_release, executor_deregister, shard_rebalance
// and shard_depose.
#include "core/shard/executor_calls.h"

#include "core/base/argument.h"
#include "core/base/failpoint.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/shard/executor_call.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

bool read_executor_call(sqlite3_value** values, ExecutorCall* call, Failure* failure) noexcept {
  std::string_view text;
  if (!read_name(values[0], reasons::bad_space, &call->space, failure)) {
    return false;
  }
  if (sqlite3_value_type(values[1]) == SQLITE_TEXT &&
      !read_bytes(values[1], reasons::bad_executor, &text, failure)) {
    return false;
  }
  if (!parse_writer(text, &call->id) || !spell_uuid(text, &call->spelled)) {
    failure->refuse(reasons::bad_executor);
    return false;
  }
  return true;
}

bool take_answer(const LoadedSpace& loaded, int self, Arena* arena, LeaseAnswer* answer,
                 Failure* failure) noexcept {
  const ShardSpace& space = loaded.space;
  answer->remaining_ms = remaining_ms(space.executors[self], loaded.now_ms);
  OwnedShards* holding = &answer->holding;
  *holding = {space.incarnation, space.revision,
              arena->make<OwnedShard>(static_cast<size_t>(space.shard_count)), 0};
  if (holding->shards == nullptr) {
    failure->out_of_memory();
    return false;
  }
  for (int i = 0; i < space.shard_count; ++i) {
    const Shard& shard = space.shards[i];
    if (shard.owner == self) {
      holding->shards[holding->count++] = {i, shard.epoch, shard.seen, shard.next != no_executor};
    }
  }
  return true;
}

namespace {

bool refuse(const Reason& reason, Failure* failure) noexcept {
  failure->refuse(reason);
  return false;
}

// Runs act(LoadedSpace*, Failure*) on the whole space, under the lock and in a transaction of its
// own, and stores what it has changed.
template <typename Act>
bool change_space(Connection* connection, std::string_view name, Arena* arena, Act act,
                  Failure* failure) noexcept {
  const auto write = [&](WriteProgress*, Failure* refused) {
    Control control;
    LoadedSpace loaded;
    const bool done = look_at_control(connection, &control, refused) &&
                      load_space(connection, control.seal_key, name, arena, &loaded, refused) &&
                      check_generation(connection, control.generation, refused) &&
                      act(&loaded, refused) && store_space(connection, &loaded, refused);
    FENCE_FAILPOINT("shards.before_commit");
    return done;
  };
  return run_alone(connection, write, failure);
}

// (space, executor, writer, address[, previous])
struct RegisterCall {
  ExecutorCall executor;
  Registration wanted;
  HeldList previous;
};

bool read_register(Connection* connection, int count, sqlite3_value** values, Arena* arena,
                   RegisterCall* call, Failure* failure) noexcept {
  if (!read_executor_call(values, &call->executor, failure) ||
      !read_writer(values[2], &call->wanted.writer, failure) ||
      !read_name(values[3], reasons::bad_address, &call->wanted.address, failure) ||
      (count > 4 && !read_report(connection, values[4], lists::previous, take_held, arena,
                                 &call->previous, failure))) {
    return false;
  }
  call->wanted.id = call->executor.id;
  call->wanted.previous = call->previous.items;
  call->wanted.previous_count = call->previous.count;
  return true;
}

}  // namespace

void executor_register(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  RegisterCall call;
  LeaseAnswer answer;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](LoadedSpace* loaded, Failure* refused) {
    int self = no_executor;
    const Reason* reason = register_executor(call.wanted, loaded->now_ms, &loaded->space, &self);
    return (reason == nullptr || refuse(*reason, refused)) &&
           take_answer(*loaded, self, &arena, &answer, refused);
  };
  if (!scope.entered() || !read_register(connection, count, values, &arena, &call, &failure) ||
      !change_space(connection, call.executor.space, &arena, act, &failure)) {
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_lease(call.executor.spelled, answer.remaining_ms, answer.holding, &json);
  json.finish();
}

// (space, executor, shards): how many of its own it gave up.
void shard_release(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  ExecutorCall call;
  ShardList list;
  int released = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto read = [&] {
    return read_executor_call(values, &call, &failure) &&
           read_list(connection, values[2], lists::shards, take_shard_number, &arena, &list,
                     &failure);
  };
  const auto act = [&](LoadedSpace* loaded, Failure* refused) {
    const Reason* reason = release_listed_shards(call.id, list.items, list.count, loaded->now_ms,
                                                 &loaded->space, &released);
    return reason == nullptr || refuse(*reason, refused);
  };
  if (!scope.entered() || !read() || !change_space(connection, call.space, &arena, act, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, released);
}

// (space, executor): did it hold a lease? Never fails a shutdown.
void executor_deregister(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  ExecutorCall call;
  bool held = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](LoadedSpace* loaded, Failure*) {
    held = end_executor_lease(call.id, loaded->now_ms, &loaded->space);
    return true;
  };
  if (!scope.entered() || !read_executor_call(values, &call, &failure)) {
    failure.raise(context);
    return;
  }
  if (!change_space(connection, call.space, &arena, act, &failure) &&
      failure.refusal().reason != &reasons::no_shard_space) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, held ? 1 : 0);
}

// (space): how many shards are on their way.
void shard_rebalance(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  std::string_view space;
  int pending = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](LoadedSpace* loaded, Failure*) {
    pending = rebalance(loaded->now_ms, &loaded->space);
    return true;
  };
  if (!scope.entered() || !read_name(values[0], reasons::bad_space, &space, &failure) ||
      !change_space(connection, space, &arena, act, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, pending);
}

// (space, shard): whether it had an owner.
void shard_depose(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  std::string_view space;
  int64_t shard = 0;
  bool owned = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](LoadedSpace* loaded, Failure* refused) {
    if (shard >= loaded->space.shard_count) {
      refused->refuse(reasons::bad_shard, loaded->space.shard_count);
      return false;
    }
    owned = depose_shard(static_cast<int>(shard), loaded->now_ms, &loaded->space);
    return true;
  };
  if (!scope.entered() || !read_name(values[0], reasons::bad_space, &space, &failure) ||
      !read_number(values[1], reasons::bad_shard_number, &shard, &failure) ||
      !change_space(connection, space, &arena, act, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, owned ? 1 : 0);
}

}  // namespace fence
