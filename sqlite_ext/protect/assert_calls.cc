// fence_assert, fence_assert_many and fence_assert_shard: under which ownership the statements that
// follow in the transaction write to protected tables.
//
// No lock is taken: SQLite lets a snapshot become a writer's only where nobody has committed
// since, so what holds in it holds for the write, too; and who stops between the two blocks nobody.
#include <new>

#include "core/base/argument.h"
#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "core/protect/protection.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/log_store.h"
#include "sqlite_ext/txn/transaction.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// A writing statement in autocommit is a transaction as well, but ends before another one begins.
// UPDATE ... WHERE fence_assert(...) is refused too. SQLite may skip the call when no row matches,
// and a stale writer would then see zero rows instead of a refusal.
bool check_in_block(Connection* connection, Failure* failure) noexcept {
  if (sqlite3_get_autocommit(connection->db) == 0 || !layer(Layer::assert_inside)) {
    return true;
  }
  failure->refuse(reasons::assert_outside);
  return false;
}

// With PRAGMA read_uncommitted a connection that shares its cache sees claims that may yet be
// undone; under the lock there are none.
bool lock_dirty_reads(Connection* connection, Failure* failure) noexcept {
  if (sqlite3_txn_state(connection->db, "main") == SQLITE_TXN_WRITE) {
    connection->storage.opened(connection->db);
    return true;
  }
  bool dirty = false;
  {
    Use use(connection, Sql::read_uncommitted);
    dirty = use.step() && sqlite3_column_int(use.get(), 0) != 0;
  }
  return !dirty || lock_main(connection, failure);
}

}  // namespace

bool enter_block(Connection* connection, Failure* failure) noexcept {
  return check_in_block(connection, failure) &&
         (connection->transaction.journal_settled || check_storage(connection, failure)) &&
         enlist(connection, failure) && lock_dirty_reads(connection, failure);
}

void fail_assertion(sqlite3_context* context, Connection* connection,
                    const Failure& failure) noexcept {
  if (failure.dooms() && failure.code() != Code::transaction_refused) {
    doom(connection, failure.refusal());
  }
  failure.raise(context);
}

namespace {

bool begin_in_block(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  return check_epoch_given(call, failure) && enter_block(connection, failure);
}

bool begin_assertion(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  return begin_in_block(connection, call, failure) &&
         check_mode(connection, call, judge_owner_mode, failure);
}

// Not remember_epoch: the caller has checked the namespace's tables, once for all keys.
bool assert_key(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  LogState log;
  if (judge_writer(connection, call, &log, failure, judge_owner_mode) &&
      !transaction.keys.add(call.name.ns, call.name.key, call.claimant.epoch, transaction.level)) {
    failure->out_of_memory();
  }
  return !failure->failed();
}

// Named by the call where no key is to blame.
bool assert_many(Connection* connection, OwnerCall* call, const TextList& keys,
                 Failure* failure) noexcept {
  if (!begin_assertion(connection, *call, failure)) {
    return false;
  }
  // First what is ZF012 of any of them, which comes before whose they are.
  for (int64_t i = 0; i < keys.count; ++i) {
    call->name.key = keys.items[i];
    if (!check_interrupt(connection, i, failure) || !check_epoch_used(connection, *call, failure)) {
      return false;
    }
  }
  call->name.key = {};
  if (!connection->protected_tables.check_namespace(connection, call->name.ns, failure)) {
    return false;
  }
  AssertedKeys* asserted = &connection->transaction.keys;
  const size_t before = asserted->size();
  for (int64_t i = 0; i < keys.count; ++i) {
    call->name.key = keys.items[i];
    if (!assert_key(connection, *call, failure)) {
      asserted->shrink_to(before);
      return false;
    }
  }
  return true;
}

// (space, shard, epoch, writer); the last two as those of a key.
struct ShardCall {
  std::string_view space;
  int64_t shard = 0;
  OwnerCall owner;
};

bool read_shard_call(sqlite3_value** values, ShardCall* call, Failure* failure) noexcept {
  return read_name(values[0], reasons::bad_space, &call->space, failure) &&
         read_number(values[1], reasons::bad_shard_number, &call->shard, failure) &&
         read_claimant(values + 2, &call->owner, failure);
}

// One epoch of a shard in a transaction.
bool check_shard_epoch(Connection* connection, const ShardCall& call, Failure* failure) noexcept {
  const int64_t asserted = call.owner.claimant.epoch;
  const int64_t* earlier =
      connection->transaction.shards.find(call.space, ShardText(call.shard).view());
  const Reason* reason = earlier == nullptr ? nullptr : judge_same_epoch(*earlier, asserted);
  if (reason == nullptr) {
    return true;
  }
  Refusal refusal;
  refusal.reason = reason;
  refusal.asserted_epoch = asserted;
  refusal.stored_epoch = *earlier;
  refusal.space = call.space;
  refusal.shard = static_cast<int>(call.shard);
  failure->refuse(refusal);
  return false;
}

bool assert_shard(Connection* connection, const ShardCall& call, Failure* failure) noexcept {
  Control control;
  StoredSpace space;
  if (!begin_in_block(connection, call.owner, failure) ||
      !look_at_control(connection, &control, failure) ||
      !read_space(connection, control.seal_key, call.space, &space, failure)) {
    return false;
  }
  if (call.shard >= space.shards) {
    failure->refuse(reasons::bad_shard, space.shards);
    return false;
  }
  Transaction& transaction = connection->transaction;
  if (!check_shard_epoch(connection, call, failure) ||
      !connection->protected_tables.check_space(connection, call.space, failure) ||
      !check_generation(connection, control.generation, failure) ||
      !judge_owner_of_shard(connection, control.seal_key, space, static_cast<int>(call.shard),
                            call.owner.claimant, failure)) {
    return false;
  }
  const bool kept = transaction.shards.add(call.space, ShardText(call.shard).view(),
                                           call.owner.claimant.epoch, transaction.level);
  if (!kept) {
    failure->out_of_memory();
  }
  return kept;
}

}  // namespace

// (space, shard, epoch, writer)
void fence_assert_shard(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  ShardCall call;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_shard_call(values, &call, &failure) ||
      !assert_shard(connection, call, &failure)) {
    fail_assertion(context, connection, failure);
  }
}

// (namespace, key, epoch, writer)
void fence_assert(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_owner_call(connection, values, &call, &failure) ||
      !begin_assertion(connection, call, &failure) ||
      !check_epoch_used(connection, call, &failure) ||
      !connection->protected_tables.check_namespace(connection, call.name.ns, &failure) ||
      !assert_key(connection, call, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    fail_assertion(context, connection, failure);
  }
}

// (namespace, keys, epoch, writer): all of them or none.
void fence_assert_many(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  TextList keys;
  OwnerCall call;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto take = [&](const JsonElement& element, std::string_view* key) {
    return take_key(element.value, new_key_digits(connection, &arena), key);
  };
  const auto read = [&] {
    return read_name(values[0], reasons::bad_namespace, &call.name.ns, &failure) &&
           read_list(connection, values[1], lists::keys, take, &arena, &keys, &failure) &&
           read_claimant(values + 2, &call, &failure);
  };
  if (!scope.entered() || !read() || !assert_many(connection, &call, keys, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    fail_assertion(context, connection, failure);
  }
}

// fence_key: the text of a key of several columns.

namespace {

// nullptr, or what is wrong with it.
const char* add_real(double real, CompositeKey* key) noexcept {
  const ParsedNumber number = integer_from_double(real);
  if (!number.ok) {
    return reasons::not_a_key_column;
  }
  key->add_integer(number.value);
  return nullptr;
}

const char* add_text(sqlite3_value* value, CompositeKey* key) noexcept {
  // nullptr where memory ran out while it was converted: SQLite fails the statement then,
  // whatever the call answers.
  const auto* bytes = reinterpret_cast<const char*>(sqlite3_value_text(value));
  const auto size = static_cast<size_t>(sqlite3_value_bytes(value));
  const std::string_view text =
      bytes == nullptr ? std::string_view() : std::string_view(bytes, size);
  const NameFault fault = check_name_prefix(text);  // a column may be empty, as a prefix may
  if (fault != NameFault::none) {
    return describe(fault);
  }
  key->add(text);
  return nullptr;
}

const char* add_column(sqlite3_value* value, CompositeKey* key) noexcept {
  switch (sqlite3_value_type(value)) {
    case SQLITE_INTEGER:
      key->add_integer(sqlite3_value_int64(value));
      return nullptr;
    case SQLITE_FLOAT:
      return add_real(sqlite3_value_double(value), key);
    case SQLITE_TEXT:
      return add_text(value, key);
    case SQLITE_NULL:
      return "is NULL";
    default:
      return reasons::not_a_key_column;
  }
}

void refuse(const Reason& reason, const char* fault, int64_t column, Failure* failure) noexcept {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.number = column;
  refusal.fault = fault;
  failure->refuse(refusal);
}

void make_key(int count, sqlite3_value** values, CompositeKey* key, Failure* failure) noexcept {
  for (int i = 0; i < count; ++i) {
    const char* fault = add_column(values[i], key);
    if (fault != nullptr) {
      refuse(reasons::bad_key_column, fault, i + 1, failure);
      return;
    }
  }
  if (count == 0) {
    failure->refuse(reasons::no_key_column);
  } else if (key->fault() != NameFault::none) {
    refuse(reasons::bad_composite_key, describe(key->fault()), 0, failure);
  }
}

bool return_key(sqlite3_context* context, int count, sqlite3_value** values,
                Failure* failure) noexcept {
  CompositeKey key;
  make_key(count, values, &key, failure);
  if (failure->failed()) {
    return false;
  }
  sqlite3_result_text(context, key.text().data(), static_cast<int>(key.text().size()),
                      SQLITE_TRANSIENT);
  return true;
}

}  // namespace

void fence_key(sqlite3_context* context, int count, sqlite3_value** values) {
  Failure failure;
  if (!return_key(context, count, values, &failure)) {
    failure.raise(context);
  }
}

void fence_row_key(sqlite3_context* context, int count, sqlite3_value** values) {
  Failure failure;
  if (return_key(context, count, values, &failure)) {
    return;
  }
  void* memory = sqlite3_malloc(sizeof(Refusal));
  if (memory == nullptr) {
    sqlite3_result_error_nomem(context);
    return;
  }
  sqlite3_result_pointer(context, new (memory) Refusal(failure.refusal()), key_refusal_type,
                         sqlite3_free);
}

}  // namespace fence
