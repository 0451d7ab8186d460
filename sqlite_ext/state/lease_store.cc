#include "sqlite_ext/state/lease_store.h"

#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

const Reason corrupt_lease = {
    Code::corrupt, "lease of %k is corrupt or was modified outside Fence",
    "claim a higher epoch with oplog_metadata_upsert, which ends the lease"};

}  // namespace

bool take_key_lease(const Row& row, const SealKey& seal_key, const LogName& name, KeyLease& lease) {
  Seal seal{};
  return read_columns(row, 0, lease.owner.epoch, lease.owner.writer, lease.run, lease.deadline_ms,
                      lease.length_ms, seal) &&
         is_sealed(seal, seal_lease(seal_key, {name.ns, name.key}, lease));
}

Maybe<KeyLease> read_key_lease(Call& call, const LogName& name, const LogState& log) {
  Query row(call, Sql::read_lease, {name.ns, name.key});
  if (!row.next()) {
    return {};
  }
  KeyLease lease;
  const bool is_sound = take_key_lease(row, log.seal_key, name, lease);
  call.require(is_sound || lease.owner.epoch != log.record.epoch, corrupt_lease);
  return lease;
}

void store_key_lease(Call& call, const LogName& name, const SealKey& seal_key,
                     const KeyLease& lease, bool replaces) {
  write_row(call, replaces ? Sql::update_lease : Sql::insert_lease, "lease",
            {name.ns, name.key, lease.owner.epoch, lease.owner.writer, lease.run, lease.deadline_ms,
             lease.length_ms, seal_lease(seal_key, {name.ns, name.key}, lease)});
}

void drop_key_lease(Call& call, const LogName& name) {
  const bool has_row = Query(call, Sql::read_lease, {name.ns, name.key}).next();
  if (has_row) {
    write_row(call, Sql::delete_lease, "lease gone", {name.ns, name.key});
  }
}

}  // namespace fence
