#include "sqlite_ext/state/content.h"

#include "core/base/layer.h"
#include "core/base/number.h"
#include "core/lease/sweep.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/history_store.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

namespace {

bool remove_entry(Connection* connection, const LogName& name, int64_t idx,
                  Failure* failure) noexcept {
  Row row;
  row.kind = "entry gone";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  row.add(integer_field(idx));
  return write_row(connection, Sql::delete_entry, row, failure);
}

void bind_key(const Use& use, const LogName& name) noexcept {
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
  }
}

// Whether a walk over rows came to its end.
bool walked(Connection* connection, const Use& use, Failure* failure) noexcept {
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

bool remove_values(Connection* connection, const LogName& name, Failure* failure) noexcept {
  Use use(connection, Sql::value_names);
  bind_key(use, name);
  while (use.step()) {
    std::string_view value_name;
    if (!read_text(use.get(), 0, &value_name)) {
      failure->refuse(reasons::corrupt_record);
      return false;
    }
    if (!delete_value_row(connection, name, value_name, failure)) {
      return false;
    }
  }
  return walked(connection, use, failure);
}

}  // namespace

bool remove_entries(Connection* connection, const LogName& name, int64_t through, int64_t* removed,
                    Failure* failure) noexcept {
  *removed = 0;
  // Deleting a row that a walk has passed does not disturb it.
  Use use(connection, Sql::idxs);
  bind_key(use, name);
  if (use.ready()) {
    bind_field(use.get(), 3, integer_field(through));
  }
  for (; use.step(); ++*removed) {
    int64_t idx = 0;
    if (!read_integer(use.get(), 0, &idx)) {
      failure->refuse(reasons::corrupt_entry);
      return false;
    }
    if (!remove_entry(connection, name, idx, failure)) {
      return false;
    }
  }
  return walked(connection, use, failure);
}

bool end_life(Connection* connection, const LogName& name, const Maybe<Seal>& published,
              LogState* log, int64_t* removed, Failure* failure) noexcept {
  const WriterHash deleter = log->record.writer;
  begin_life(log);
  log->record.writer = deleter;
  log->record.deleted_at = now_ms();
  log->record.published = published;
  return store_record(connection, name, log, failure) &&
         remove_entries(connection, name, greatest_number, removed, failure) &&
         remove_values(connection, name, failure) && drop_key_lease(connection, name, failure);
}

bool forget_key(Connection* connection, const LogName& name, Failure* failure) noexcept {
  Row row;
  row.kind = "record gone";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  return write_row(connection, Sql::delete_record, row, failure) &&
         drop_handover(connection, name, failure) && drop_history(connection, name, failure);
}

namespace {

const Reason corrupt_value = {Code::corrupt, "a stored value of %k is corrupt",
                              "restore the value from a backup"};
const Reason value_seal_broken = {
    Code::guard_broken, "a value of %k was modified outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};

// Columns of Sql::read_value.
enum Column : int { col_epoch, col_writer, col_value, col_seal };

void bind_names(const Use& use, const LogName& name, std::string_view value_name) noexcept {
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
    bind_field(use.get(), 3, text_field(value_name));
  }
}

bool write_value(Connection* connection, Sql sql, const LogName& name, std::string_view value_name,
                 const StoredValue& value, const Field& seal, Failure* failure) noexcept {
  Row row;
  row.kind = "value";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  row.add(text_field(value_name));
  row.add(integer_field(value.epoch));
  row.add(blob_field(value.writer.bytes, sizeof value.writer.bytes));
  row.add(blob_field(value.value.data(), value.value.size()));
  row.add(seal);
  return write_row(connection, sql, row, failure);
}

}  // namespace

bool read_value(Connection* connection, const LogName& name, const SealKey& seal_key,
                std::string_view value_name, std::string_view wanted, FoundValue* found,
                Failure* failure) noexcept {
  Use use(connection, Sql::read_value);
  bind_names(use, name, value_name);
  if (!use.step()) {
    if (use.rc() != SQLITE_OK) {
      refuse_unreadable(connection, use.rc(), failure);
    }
    return use.rc() == SQLITE_OK;
  }
  StoredValue stored;
  Seal seal{};
  if (!read_integer(use.get(), col_epoch, &stored.epoch) || stored.epoch < unfenced_epoch ||
      !read_16_bytes(use.get(), col_writer, stored.writer.bytes) ||
      !read_blob(use.get(), col_value, &stored.value) ||
      !read_16_bytes(use.get(), col_seal, seal.bytes)) {
    failure->refuse(corrupt_value);
    return false;
  }
  if (layer(Layer::record_seal) &&
      seal != seal_value(seal_key, name.ns, name.key, value_name, stored)) {
    failure->refuse(value_seal_broken);
    return false;
  }
  *found = {true, stored.epoch, stored.value == wanted, integer_in(stored.value)};
  return true;
}

bool find_data_value(Connection* connection, const LogName& name, const Sweep& sweep, bool* found,
                     Failure* failure) noexcept {
  Use use(connection, Sql::value_names);
  bind_key(use, name);
  while (!*found && use.step()) {
    std::string_view value_name;
    *found = !read_text(use.get(), 0, &value_name) || sweep.is_data(value_name);
  }
  return walked(connection, use, failure);
}

bool store_value(Connection* connection, const LogName& name, const SealKey& seal_key,
                 std::string_view value_name, const StoredValue& value, bool taken,
                 Failure* failure) noexcept {
  const Seal seal = seal_value(seal_key, name.ns, name.key, value_name, value);
  return write_value(connection, taken ? Sql::update_value : Sql::insert_value, name, value_name,
                     value, blob_field(seal.bytes, sizeof seal.bytes), failure);
}

bool remove_value(Connection* connection, const LogName& name, const Claimant& owner,
                  std::string_view value_name, Failure* failure) noexcept {
  StoredValue going;
  going.epoch = owner.epoch;
  going.writer = owner.writer;
  return write_value(connection, Sql::update_value, name, value_name, going, blob_field("", 0),
                     failure) &&
         delete_value_row(connection, name, value_name, failure);
}

bool delete_value_row(Connection* connection, const LogName& name, std::string_view value_name,
                      Failure* failure) noexcept {
  Row row;
  row.kind = "value gone";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  row.add(text_field(value_name));
  return write_row(connection, Sql::delete_value, row, failure);
}

}  // namespace fence
