// Calls that read a key and change nothing.
#include "core/base/argument.h"
#include "core/base/layer.h"
#include "core/base/number.h"
#include "pg_ext/base/rows.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/log_view.h"
#include "pg_ext/table/node_rows.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/owned_write.h"

extern "C" {
#include "tcop/utility.h"
#include "utils/builtins.h"
}

namespace fence {

namespace {

const char* literal(std::string_view bytes) {
  return quote_literal_cstr(TextDatumGetCString(text_datum(bytes)));
}

// A node's answer lies in memory, so a read without max asks for so many rows at a time.
int64_t page_size(int64_t max) { return max == greatest_number ? 1000 : max; }

[[noreturn]] void raise_log_changed() {
  ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
                  errmsg("log was trimmed or deleted while it was read from another node"),
                  errhint("Retry the read.")));
  pg_unreachable();
}

// Citus forwards only the plainest form of a call, so the coordinator gets the others. False if the
// key is not to be read from another node.
bool read_elsewhere(const RecordName& name, int64_t from, int64_t to, int64_t max, Rows* rows) {
  Reach reach;
  add_reach(relations().record, &name, &reach);
  if (reach.nodes == NIL) {
    return false;
  }
  const int64_t page = page_size(max);
  // Each page has its own snapshot. So it begins with the last entry of the one before, and a trim
  // in between cannot leave a gap unnoticed.
  Maybe<int64_t> last_epoch;
  const auto read_page = [&] {
    NodeRows others;
    others.read(reach.nodes,
                psprintf("SELECT * FROM fence.oplog_read(%s, %s, " INT64_FORMAT ", " INT64_FORMAT
                         ", " INT64_FORMAT ")",
                         literal(name.ns), literal(name.key), from, to, page),
                rows->columns(), CurrentMemoryContext);
    Datum values[3];
    bool nulls[3];
    const auto epoch = [&] { return nulls[1] ? -1 : DatumGetInt64(values[1]); };
    int64_t count = last_epoch.known ? 1 : 0;
    const auto begins_with_last_entry = [&] {
      return others.next(values, nulls) && DatumGetInt64(values[0]) == from &&
             epoch() == last_epoch.value;
    };
    if (last_epoch.known && !begins_with_last_entry() && layer(Layer::unbroken_read)) {
      raise_log_changed();
    }
    for (; others.next(values, nulls); ++count) {
      rows->add(values, nulls);
      from = DatumGetInt64(values[0]);
      last_epoch = epoch();
    }
    return count == page && page < max;
  };
  RowMemory memory;
  while (memory.run(read_page)) {
  }
  memory.end();
  return true;
}

}  // namespace

// (namespace, key, from_idx, to_idx, max) -> (idx, epoch, payload)
FENCE_FUNCTION(fence_pg_read) {
  Arguments arguments(fcinfo);
  const RecordName name = arguments.record_name();
  const int64_t from = arguments.number_or(2, reasons::bad_range, 0);
  const int64_t to = arguments.number_or(3, reasons::bad_range, greatest_number);
  int64_t left = arguments.number_or(4, reasons::bad_range, greatest_number);
  check_may_read(name.ns);
  Rows rows(fcinfo);
  if (relations().record.spread == Spread::nodes && read_elsewhere(name, from, to, left, &rows)) {
    return 0;
  }
  if (left > 0) {
    view_log(name, read_record_in_snapshot(name)).scan(name, from, to, [&](TupleTableSlot* row) {
      add_entry(row, &rows);
      return --left > 0;
    });
  }
  return 0;
}

// oplog_trimmed: up to where a log is trimmed.

namespace {

// Returns -1 if the log is not trimmed. It reads where oplog_read does.
int64_t read_trimmed(const RecordName& name) {
  Reach reach;
  if (relations().record.spread == Spread::nodes) {
    add_reach(relations().record, &name, &reach);
  }
  if (reach.nodes == NIL) {
    return view_log(name, read_record_in_snapshot(name)).trimmed;
  }
  TupleDesc columns = CreateTemplateTupleDesc(1);
  TupleDescInitEntry(columns, 1, "trimmed", INT8OID, -1, 0);
  NodeRows others;
  others.read(reach.nodes,
              psprintf("SELECT fence.oplog_trimmed(%s, %s)", literal(name.ns), literal(name.key)),
              columns, CurrentMemoryContext);
  Datum trimmed = 0;
  bool is_null = false;
  return others.next(&trimmed, &is_null) && !is_null ? DatumGetInt64(trimmed) : -1;
}

}  // namespace

// (namespace, key)
FENCE_FUNCTION(fence_pg_trimmed) {
  const RecordName name = Arguments(fcinfo).record_name();
  check_may_read(name.ns);
  const int64_t trimmed = read_trimmed(name);
  if (trimmed < 0) {
    PG_RETURN_NULL();
  }
  PG_RETURN_INT64(trimmed);
}

// oplog_keys: the keys of a namespace, in byte order.

namespace {

bool begins_with(std::string_view text, std::string_view prefix) {
  return text.size() >= prefix.size() && text.substr(0, prefix.size()) == prefix;
}

// Keys that live, from the first one that can have the prefix and stands behind `after`.
class KeyScan {
 public:
  KeyScan(const OwnTable& table, std::string_view ns, std::string_view prefix,
          std::string_view after)
      : prefix_(prefix), scan_(table) {
    scan_.equal(ns);
    if (after.empty() || after < prefix) {
      scan_.at_least(prefix);
    } else {
      scan_.above(after);
    }
    scan_.begin(GetActiveSnapshot());
  }

  // False at the end.
  bool next(std::string_view* key) {
    while (scan_.next()) {
      *key = name_of(scan_.row()).key;
      if (!begins_with(*key, prefix_)) {
        return false;  // in byte order those with the prefix stand together
      }
      if (record_of(scan_.row()).lives) {
        return true;
      }
    }
    return false;
  }
  void end() { scan_.end(); }

 private:
  std::string_view prefix_;
  IndexScan scan_;
};

// The first `max` keys of each shard here and of each other node, in byte order.
List* gather_keys(std::string_view ns, std::string_view prefix, std::string_view after, int64_t max,
                  TupleDesc columns) {
  Reach reach;
  add_reach(relations().record, nullptr, &reach);
  List* keys = NIL;
  for (int i = 0; i < list_length(reach.shards); ++i) {
    const auto* placement = static_cast<Placement*>(list_nth(reach.shards, i));
    KeyScan scan(shard_table(relations().record, *placement), ns, prefix, after);
    std::string_view key;
    for (int64_t left = max; left > 0 && scan.next(&key); --left) {
      keys = lappend(keys, DatumGetPointer(text_datum(key)));
    }
    scan.end();
  }
  if (reach.nodes != NIL) {
    NodeRows others;
    others.read(reach.nodes,
                psprintf("SELECT * FROM fence.oplog_keys(%s, %s, %s, " INT64_FORMAT ")",
                         literal(ns), literal(prefix), literal(after), max),
                columns, CurrentMemoryContext);
    Datum key = 0;
    bool is_null = false;
    while (others.next(&key, &is_null)) {
      keys = lappend(keys, DatumGetPointer(key));
    }
  }
  list_sort(keys, [](const ListCell* left, const ListCell* right) {
    return bytes_of(PointerGetDatum(lfirst(left)))
        .compare(bytes_of(PointerGetDatum(lfirst(right))));
  });
  return keys;
}

void add_spread_keys(std::string_view ns, std::string_view prefix, std::string_view after,
                     int64_t max, Rows* rows) {
  const int64_t page = page_size(max);
  char last[longest_key];
  const auto add_page = [&] {
    const List* keys = gather_keys(ns, prefix, after, page, rows->columns());
    for (int i = 0; i < Min(list_length(keys), page); ++i) {
      Datum key = PointerGetDatum(list_nth(keys, i));
      bool is_null = false;
      rows->add(&key, &is_null);
      const std::string_view bytes = bytes_of(key);
      after = {static_cast<char*>(std::memcpy(last, bytes.data(), bytes.size())), bytes.size()};
    }
    return list_length(keys) >= page && page < max;
  };
  RowMemory memory;
  while (memory.run(add_page)) {
  }
  memory.end();
}

}  // namespace

// (namespace, prefix, after, max) -> (key)
FENCE_FUNCTION(fence_pg_keys) {
  Arguments arguments(fcinfo);
  const std::string_view ns = arguments.ns();
  const std::string_view prefix = arguments.name_prefix(1, reasons::bad_prefix);
  const std::string_view after = arguments.name_prefix(2, reasons::bad_after);
  int64_t left = arguments.number_or(3, reasons::bad_max, greatest_number);
  check_may_read(ns);
  Rows rows(fcinfo);
  if (relations().record.spread == Spread::nodes) {
    add_spread_keys(ns, prefix, after, left, &rows);
    return 0;
  }
  KeyScan scan(relations().record, ns, prefix, after);
  std::string_view key;
  for (; left > 0 && scan.next(&key); --left) {
    Datum values[1] = {text_datum(key)};
    bool nulls[1] = {};
    rows.add(values, nulls);
    pfree(DatumGetPointer(values[0]));
  }
  scan.end();
  return 0;
}

// Questions that change nothing: fence_check, fence_fingerprint, and what fence_verify asks.

// Raises as an append would, but asserts nothing and dooms nothing.
FENCE_FUNCTION(fence_pg_check) {
  check_not_doomed();
  const OwnerCall call = Arguments(fcinfo).owner_call();
  PreventCommandDuringRecovery("fence_check");  // a standby knows what was, not what is
  check_may_read(call.name.ns);
  check_owner_mode(call);
  check_home(call.name.ns);
  const StoredRecord record = read_record(call.name, Reading::unlocked);
  const Reason* reason = judge_owner(record.ownership(), call.claimant);
  if (reason != nullptr) {
    // Not written to the refusal log, which a polling caller would fill.
    raise_error(refusal_by(record, call.name, call.claimant, *reason));
  }
  PG_RETURN_BOOL(true);
}

// For fence_verify.
FENCE_FUNCTION(fence_pg_record_hash) {
  const RecordName name = Arguments(fcinfo).record_name();
  PG_RETURN_INT64(static_cast<int64_t>(name.hash));
}

// For fence_verify: why calls refuse one of Fence's tables; NULL: they do not.
FENCE_FUNCTION(fence_pg_table_fault) {
  const Oid oid = PG_GETARG_OID(0);
  const OwnTable* own = find_own_table(oid);
  if (own == nullptr || own->spread == Spread::nodes) {
    PG_RETURN_NULL();
  }
  Relation table = table_open(oid, AccessShareLock);
  const Refusal fault = find_fault(table, *own);
  table_close(table, AccessShareLock);
  if (!fault.refused()) {
    PG_RETURN_NULL();
  }
  char text[message_capacity];
  TextSink sink(text, sizeof text);
  render_text(fault, &sink);
  PG_RETURN_DATUM(text_datum({text, sink.size()}));
}

FENCE_FUNCTION(fence_pg_fingerprint) {
  const Fingerprint shown = fingerprint(Arguments(fcinfo).writer(0));
  PG_RETURN_DATUM(CStringGetTextDatum(shown.text));
}

}  // namespace fence
