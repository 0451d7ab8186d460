#include "sqlite_ext/state/lease_store.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace {

const Reason corrupt_lease = {
    Code::corrupt, "lease of %k is corrupt or was modified outside Fence",
    "claim a higher epoch with oplog_metadata_upsert, which ends the lease"};

enum Column : int { col_epoch, col_writer, col_run, col_deadline_ms, col_length_ms, col_seal };

// Steps to the key's row, if it has one.
bool find_row(Connection* connection, Use* use, const LogName& name, bool* found,
              Failure* failure) noexcept {
  if (use->ready()) {
    bind_field(use->get(), 1, text_field(name.ns));
    bind_field(use->get(), 2, text_field(name.key));
  }
  *found = use->step();
  if (use->rc() != SQLITE_OK) {
    refuse_unreadable(connection, use->rc(), failure);
  }
  return use->rc() == SQLITE_OK;
}

}  // namespace

bool take_key_lease(sqlite3_stmt* row, const SealKey& seal_key, const LogName& name,
                    KeyLease* lease) noexcept {
  Seal seal{};
  return read_integer(row, col_epoch, &lease->owner.epoch) &&
         read_16_bytes(row, col_writer, lease->owner.writer.bytes) &&
         read_integer(row, col_run, &lease->run) &&
         read_integer(row, col_deadline_ms, &lease->deadline_ms) &&
         read_integer(row, col_length_ms, &lease->length_ms) &&
         read_16_bytes(row, col_seal, seal.bytes) &&
         (seal == seal_lease(seal_key, {name.ns, name.key}, *lease) || !layer(Layer::record_seal));
}

bool read_key_lease(Connection* connection, const LogName& name, const LogState& log,
                    Maybe<KeyLease>* lease, Failure* failure) noexcept {
  *lease = {};
  Use use(connection, Sql::read_lease);
  if (!find_row(connection, &use, name, &lease->known, failure)) {
    return false;
  }
  if (lease->known && !take_key_lease(use.get(), log.seal_key, name, &lease->value) &&
      lease->value.owner.epoch == log.record.epoch) {
    failure->refuse(corrupt_lease);
    return false;
  }
  return true;
}

bool store_key_lease(Connection* connection, const LogName& name, const SealKey& seal_key,
                     const KeyLease& lease, bool replaces, Failure* failure) noexcept {
  const Seal seal = seal_lease(seal_key, {name.ns, name.key}, lease);
  Row row;
  row.kind = "lease";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  row.add(integer_field(lease.owner.epoch));
  row.add(blob_field(lease.owner.writer.bytes, sizeof lease.owner.writer.bytes));
  row.add(integer_field(lease.run));
  row.add(integer_field(lease.deadline_ms));
  row.add(integer_field(lease.length_ms));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, replaces ? Sql::update_lease : Sql::insert_lease, row, failure);
}

bool drop_key_lease(Connection* connection, const LogName& name, Failure* failure) noexcept {
  bool found = false;
  if (Use use(connection, Sql::read_lease); !find_row(connection, &use, name, &found, failure)) {
    return false;
  }
  Row row;
  row.kind = "lease gone";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  return !found || write_row(connection, Sql::delete_lease, row, failure);
}

}  // namespace fence
