#include "sqlite_ext/state/content.h"

#include "core/base/number.h"
#include "core/lease/sweep.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/history_store.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

namespace {

const Reason corrupt_value = {Code::corrupt, "a stored value of %k is corrupt",
                              "restore the value from a backup"};
const Reason value_seal_broken = {
    Code::guard_broken, "a value of %k was modified outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};

// Entries that lie side by side in the file, and so can go by one statement. A statement that
// changes many pages moves its journal from memory to a file, which would double the bytes written.
struct Neighbours {
  static constexpr int64_t most_bytes = 4500;

  int64_t first_idx = 0;
  int64_t last_idx = 0;
  int64_t last_rowid = 0;
  int64_t bytes = 0;
  int count = 0;

  bool has_room_for(int64_t rowid, int64_t size) const {
    return rowid > last_rowid && rowid - 1 == last_rowid && bytes + size <= most_bytes;
  }
};

void remove_neighbours(Call& call, const LogName& name, const Neighbours& group) {
  if (group.count == 1) {
    write_row(call, Sql::delete_entry, "entry gone", {name.ns, name.key, group.first_idx});
  } else if (group.count > 1) {
    delete_range(call, Sql::delete_entries, "entry gone", name, group.first_idx, group.last_idx,
                 group.count);
  }
}

void delete_value_row(Call& call, const LogName& name, std::string_view value_name) {
  write_row(call, Sql::delete_value, "value gone", {name.ns, name.key, value_name});
}

void remove_values(Call& call, const LogName& name) {
  for (Query rows(call, Sql::value_names, {name.ns, name.key}); rows.next();) {
    std::string_view value_name;
    call.require(read_column(rows, 0, value_name), reasons::corrupt_record);
    delete_value_row(call, name, value_name);
  }
}

void write_value(Call& call, Sql sql, const LogName& name, std::string_view value_name,
                 const StoredValue& value, const Field& seal) {
  write_row(call, sql, "value",
            {name.ns, name.key, value_name, value.epoch, value.writer, blob(value.value), seal});
}

}  // namespace

int64_t remove_entries(Call& call, const LogName& name, int64_t through) {
  // Besides its payload, a row has the names, the writer, the seal and a few numbers.
  const auto size_without_payload = static_cast<int64_t>(name.ns.size() + name.key.size()) + 48;
  int64_t removed = 0;
  Neighbours group;
  // Deleting rows that a query has passed does not disturb it.
  for (Query rows(call, Sql::entry_sizes, {name.ns, name.key, through}); rows.next(); ++removed) {
    int64_t idx = 0;
    int64_t rowid = 0;
    call.require(read_columns(rows, 0, idx, rowid), reasons::corrupt_entry);
    const int64_t size = size_without_payload + rows.integer(2);
    if (group.count == 0 || !group.has_room_for(rowid, size)) {
      remove_neighbours(call, name, group);
      group = {.first_idx = idx};
    }
    group.last_idx = idx;
    group.last_rowid = rowid;
    group.bytes += size;
    ++group.count;
  }
  remove_neighbours(call, name, group);
  return removed;
}

int64_t end_life(Call& call, const LogName& name, const Maybe<Seal>& published, LogState& log) {
  const WriterHash deleter = log.record.writer;
  begin_life(log);
  log.record.writer = deleter;
  log.record.deleted_at = now_ms();
  log.record.published = published;
  store_record(call, name, log);
  const int64_t removed = remove_entries(call, name, greatest_number);
  remove_values(call, name);
  drop_key_lease(call, name);
  return removed;
}

void forget_key(Call& call, const LogName& name) {
  write_row(call, Sql::delete_record, "record gone", {name.ns, name.key});
  drop_handover(call, name);
  drop_history(call, name);
}

FoundValue read_value(Call& call, const LogName& name, const SealKey& seal_key,
                      std::string_view value_name, std::string_view wanted) {
  Query row(call, Sql::read_value, {name.ns, name.key, value_name});
  if (!row.next()) {
    return {};
  }
  StoredValue stored;
  Seal seal{};
  const bool is_whole =
      read_columns(row, 0, stored.epoch, stored.writer, AsBlob{stored.value}, seal);
  call.require(is_whole && stored.epoch >= unfenced_epoch, corrupt_value);
  call.require(is_sealed(seal, seal_value(seal_key, name.ns, name.key, value_name, stored)),
               value_seal_broken);
  return {true, stored.epoch, stored.value == wanted, integer_in(stored.value)};
}

bool has_data_value(Call& call, const LogName& name, const Sweep& sweep) {
  for (Query rows(call, Sql::value_names, {name.ns, name.key}); rows.next();) {
    std::string_view value_name;
    if (!read_column(rows, 0, value_name) || sweep.is_data(value_name)) {
      return true;
    }
  }
  return false;
}

void store_value(Call& call, const LogName& name, const SealKey& seal_key,
                 std::string_view value_name, const StoredValue& value, bool replaces) {
  write_value(call, replaces ? Sql::update_value : Sql::insert_value, name, value_name, value,
              seal_value(seal_key, name.ns, name.key, value_name, value));
}

void remove_value(Call& call, const OwnerCall& caller, std::string_view value_name) {
  const StoredValue going{caller.claimant.epoch, caller.claimant.writer, {}};
  write_value(call, Sql::update_value, caller.name, value_name, going, blob({}));
  delete_value_row(call, caller.name, value_name);
}

}  // namespace fence
