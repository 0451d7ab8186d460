// The forms of an append: fenced_append as a function and as a table, fenced_append_many,
// fenced_append_new, and fence_blobs, which builds the payloads of a batch.
#include <algorithm>

#include "core/base/layer.h"
#include "core/base/limit.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/oplog/append.h"
#include "sqlite_ext/oplog/batch_parsers.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

// Takes (namespace, key, epoch, writer, idx, payload), and returns the idx.
int64_t append_one(SqlCall& call) {
  const OwnerCall caller = call.owner_call();
  NewEntry entry;
  entry.idx = call.number(4, reasons::bad_idx);
  entry.payload = call.payload(5);
  run_append(call, {.caller = caller, .entries = {&entry, 1}, .hides_resend = true});
  return entry.idx;
}

// Returns entries that have their idx. A sound array has at most one more than it has commas.
std::span<NewEntry> read_idxs(Call& call, std::string_view json) {
  const int64_t room = std::min<int64_t>(std::ranges::count(json, ',') + 1, most_batch_entries);
  const std::span<NewEntry> entries = call.make<NewEntry>(room);
  IdxArray array(json);
  int64_t count = 0;
  int64_t idx = 0;
  Step step = Step::end;
  while (may_go_on(call, count) && (step = array.next(&idx)) == Step::value) {
    if (count == room) {
      call.refuse(reasons::many_entries, most_batch_entries);
    } else {
      entries[count++].idx = idx;
    }
  }
  if (step == Step::fault) {
    // A fault of syntax, such as a trailing comma, is not that of an element.
    JsonShape shape;
    ListFault fault;
    check_list(call, check_json_list(json, lists::idxs, &shape, &fault));
    call.refuse(reasons::bad_idxs, count + 1);
  }
  return entries.first(count);
}

std::string_view read_frames(SqlCall& call, int argument) {
  const auto size = static_cast<size_t>(sqlite3_value_bytes(call.value(argument)));
  call.require(size <= longest_batch, reasons::long_batch, longest_batch);
  call.require(call.type(argument) == SQLITE_BLOB, reasons::bad_frames, 1);
  return call.payload(argument);
}

void add_payloads(Call& call, std::string_view frames, std::span<NewEntry> entries) {
  FramedPayloads payloads(frames);
  int64_t count = 0;
  std::string_view payload;
  Step step = Step::end;
  for (; may_go_on(call, count) && (step = payloads.next(&payload)) == Step::value; ++count) {
    if (count < std::ssize(entries)) {
      entries[count].payload = payload;
    }
  }
  call.require(step != Step::fault, reasons::bad_frames, count + 1);
  call.require(count == std::ssize(entries), reasons::different_lengths);
}

void sort_by_idx(Call& call, std::span<NewEntry> entries) {
  const auto find_disorder = [&] {
    return std::ranges::adjacent_find(entries, std::ranges::greater_equal(), &NewEntry::idx);
  };
  if (!call.ok() || find_disorder() == entries.end()) {
    return;
  }
  std::ranges::sort(entries, {}, &NewEntry::idx);
  if (const auto repeated = find_disorder(); repeated != entries.end()) {
    call.refuse(reasons::repeated_idx, repeated->idx);
  }
}

// NULL asks no question. -1 means an empty log, in whatever form a driver sends a number.
Maybe<int64_t> read_expected_last(SqlCall& call, int argument) {
  const int type = call.type(argument);
  if (type == SQLITE_NULL) {
    return {};
  }
  const bool is_minus_one = type == SQLITE_INTEGER || type == SQLITE_FLOAT
                                ? sqlite3_value_double(call.value(argument)) == -1
                                : call.text(argument) == "-1";
  return is_minus_one ? -1 : call.number(argument, reasons::bad_expected_last);
}

// Takes (namespace, key, epoch, writer, idxs, payloads[, expected_last]).
int64_t append_many(SqlCall& call, bool only_new) {
  Append append;
  append.only_new = only_new;
  append.caller = call.owner_call();
  const std::string_view idxs = read_json(call, 4);
  const std::string_view frames = read_frames(call, 5);
  append.entries = read_idxs(call, idxs);
  add_payloads(call, frames, append.entries);
  sort_by_idx(call, append.entries);
  append.expected_last = read_expected_last(call, 6);
  if (!append.entries.empty()) {
    return run_append(call, append);
  }
  // An empty batch succeeds, unless the call as such cannot be made.
  check_storage(call);
  check_mode(call, append.caller, judge_mode);
  return 0;
}

const Reason append_only = {Code::configuration, "table fenced_append supports only INSERT",
                            "read entries from oplog_entries or oplog_read"};

// INSERT INTO fenced_append(…) is a write statement for SQLite. So it has one commit, stores all or
// nothing, and is never optimised away. The table has no rows.
struct AppendTable : VirtualTable {
  // The columns have no types, because '007' must not arrive as 7.
  static constexpr const char* columns =
      "CREATE TABLE x(namespace, key, epoch, writer, idx, payload)";
  static constexpr bool direct_only = layer(Layer::directonly);

  // The values are the old rowid, the new rowid, and then the columns.
  static int update(sqlite3_vtab* table, int count, sqlite3_value** values, sqlite3_int64* rowid) {
    if (count != 8 || sqlite3_value_type(values[0]) != SQLITE_NULL) {
      Call call(connection_of(table));
      call.refuse(append_only);
      return result_code_of(call, table);
    }
    SqlCall call(connection_of(table), {values + 2, 6});
    const CallScope scope(call);
    if (call.ok()) {
      *rowid = append_one(call);
    }
    if (call.ok()) {
      call.transaction().logs.count_virtual();
      call.connection()->writes.count_virtual();
    }
    return result_code_of(call, table);
  }

  static constexpr void complete(sqlite3_module* module) { module->xUpdate = update; }
};

}  // namespace

int register_append_table(Connection* connection) {
  return register_module<AppendTable>(connection, "fenced_append");
}

FENCE_FUNCTION(fenced_append) { call.result(append_one(call)); }

FENCE_FUNCTION(fenced_append_many) { call.result(append_many(call, false)); }

FENCE_FUNCTION(fenced_append_new) { call.result(append_many(call, true)); }

// (payload, …): each behind its length, as FramedPayloads reads them.
FENCE_PURE_FUNCTION(fence_blobs) {
  size_t size = 0;
  for (int i = 0; i < call.count() && call.ok(); ++i) {
    size += payload_header_size + call.payload(i).size();
    call.require(size <= longest_batch, reasons::long_batch, longest_batch);
  }
  char* frames = call.ok() ? static_cast<char*>(sqlite3_malloc64(size + 1)) : nullptr;
  if (frames == nullptr) {
    return call.require_memory(false);
  }
  char* next = frames;
  for (int i = 0; i < call.count(); ++i) {
    const std::string_view payload = call.payload(i);
    for (const int shift : {24, 16, 8, 0}) {
      *next++ = static_cast<char>(payload.size() >> shift);
    }
    next += copy_bytes(payload, next).size();
  }
  sqlite3_result_blob64(call.context(), frames, size, sqlite3_free);
}

}  // namespace fence
