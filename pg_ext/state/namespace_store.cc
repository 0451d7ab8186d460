#include "pg_ext/state/namespace_store.h"

#include <cstring>

#include "core/base/name.h"
#include "core/base/recent_answers.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "storage/lmgr.h"
#include "utils/inval.h"
}

namespace fence {

namespace {

// The columns of fence_internal.namespace, in its order (sql/pg/state/tables.sql).
enum Column {
  column_namespace,
  column_mode,
  column_identical_repeat,
  column_shard_space,
  column_floor,
  column_count
};
static_assert(column_count == namespace_columns, "as many as the table has");

const Reason unknown_mode = {Code::corrupt, "stored mode of %N is invalid",
                             "set the mode again with fence_namespace_set"};

struct StoredRule {
  NamespaceRule rule;
  char space[longest_name];
  size_t space_size = 0;
  ItemPointerData row{};
};

StoredRule read_rule(std::string_view ns) {
  StoredRule stored;
  IndexScan scan(relations().ns);
  scan.equal(ns);
  scan.begin(SnapshotSelf);
  if (scan.next()) {
    stored.row = scan.row()->tts_tid;
    if (!parse_mode(bytes_at(scan.row(), column_mode), &stored.rule.mode)) {
      raise_error(unknown_mode);
    }
    slot_getallattrs(scan.row());
    stored.rule.identical_repeat = DatumGetBool(scan.row()->tts_values[column_identical_repeat]);
    stored.rule.floor = number_at(scan.row(), column_floor);
    stored.rule.in_space = !scan.row()->tts_isnull[column_shard_space];
    if (stored.rule.in_space) {
      const std::string_view space = bytes_at(scan.row(), column_shard_space);
      stored.space_size = space.size() < sizeof stored.space ? space.size() : sizeof stored.space;
      std::memcpy(stored.space, space.data(), stored.space_size);
    }
  }
  scan.end();
  return stored;
}

struct Answer {
  uint64_t generation = 0;
  StoredRule stored;
};
RecentAnswers<Answer, longest_name> answers;

// Good until the next call.
const StoredRule& stored_rule(std::string_view ns) {
  relations();
  const Answer* known = answers.find(
      ns, [](const Answer& one) { return is_current(Layer::cache_rules, one.generation); });
  if (known != nullptr) {
    return known->stored;
  }
  const uint64_t generation = settings_generation();
  return answers.keep(ns, {generation, read_rule(ns)}).stored;
}

}  // namespace

NamespaceRule namespace_rule(std::string_view ns) { return stored_rule(ns).rule; }

std::string_view shard_space_of(std::string_view ns) {
  const StoredRule& stored = stored_rule(ns);
  return {pnstrdup(stored.space, stored.space_size), stored.space_size};
}

NamespaceRule settle_namespace_rule(std::string_view ns) {
  // A weak lock of a table: it needs no entry of the shared lock table.
  hold_table_for(relations().ns.table, RowShareLock, settings.commit_wait);
  return namespace_rule(ns);
}

void lock_namespace_rules() {
  LOCKTAG tag;
  SET_LOCKTAG_RELATION(tag, MyDatabaseId, relations().ns.table);
  hold_exclusive_in_attempts(tag);
  AcceptInvalidationMessages();  // Another change may have committed during the wait.
}

void write_namespace_rule(std::string_view ns, const NamespaceRule& rule, std::string_view space) {
  Relation table = open_table(relations().ns, RowExclusiveLock);
  const StoredRule stored = read_rule(ns);
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_namespace] = text_datum(ns);
  values[column_mode] = text_datum(mode_name(rule.mode));
  values[column_identical_repeat] = BoolGetDatum(rule.identical_repeat);
  values[column_shard_space] = text_datum(space);
  nulls[column_shard_space] = space.empty();
  values[column_floor] = Int64GetDatum(rule.floor);
  // On the same page as far as there is room: who reads meanwhile without a lock comes to the old
  // version first, and never finds none.
  store_row(table, stored.row, values, nulls);
  CacheInvalidateRelcache(table);
  table_close(table, NoLock);
}

}  // namespace fence
