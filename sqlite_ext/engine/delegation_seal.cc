#include "sqlite_ext/engine/delegation_seal.h"

#include <cstring>

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

namespace {

FileStatus status_of(sqlite3* db, const char* schema) noexcept {
  const char* name = sqlite3_db_filename(db, schema);
  return name == nullptr || *name == '\0' ? FileStatus() : status_of_file(name);
}

FileMark mark_of(const FileStatus& status) noexcept {
  FileMark mark;
  if (!status.known) {
    return mark;
  }
  constexpr unsigned char no_key[16] = {};
  SipHash128 hash(no_key);
  for (const uint64_t number : {uint64_t{status.device_major}, uint64_t{status.device_minor},
                                status.inode, status.generation}) {
    hash.add_u64(number);
  }
  const Seal sum = hash.finish();
  std::memcpy(mark.bytes, sum.bytes, sizeof mark.bytes);
  return mark;
}

}  // namespace

bool operator==(const FileMark& left, const FileMark& right) noexcept {
  return std::memcmp(left.bytes, right.bytes, sizeof left.bytes) == 0;
}

bool has_moved(sqlite3* db) noexcept {
  int moved = 0;
  sqlite3_file_control(db, "main", SQLITE_FCNTL_HAS_MOVED, &moved);
  return moved != 0;
}

void note_main_file(Connection* connection) noexcept {
  const FileStatus status = status_of(connection->db, "main");
  if (!has_moved(connection->db)) {
    connection->file_status = status;
    connection->file_noted = true;
  }
}

void check_file_known(Call& call) {
  static const Reason moved = {Code::configuration,
                               "database file was moved or deleted before Fence was loaded",
                               "open a new connection to the file"};
  mark_of_main(call.connection());
  call.require(call.connection()->file_known, moved);
}

// Asked once: a connection never changes its file.
const FileMark& mark_of_main(Connection* connection) noexcept {
  if (!connection->file_known) {
    note_main_file(connection);
    connection->file = mark_of(connection->file_status);
    connection->file_known = connection->file_noted;
  }
  return connection->file;
}

bool is_open_here(Connection* connection, const FileMark& mark) noexcept {
  constexpr int names_schemas = 3039000;  // the first SQLite that does
  if (mark_of_main(connection) == mark) {
    return true;
  }
  const char* schema = nullptr;
  for (int i = first_attached; sqlite3_libversion_number() >= names_schemas &&
                               (schema = sqlite3_db_name(connection->db, i)) != nullptr;
       ++i) {
    if (mark_of(status_of(connection->db, schema)) == mark) {
      return true;
    }
  }
  return false;
}

namespace {

// After those of seal.cc.
constexpr uint64_t home_kind = 9;
constexpr uint64_t life_kind = 10;
constexpr uint64_t scope_kind = 11;
constexpr uint64_t delegation_kind = 12;
constexpr uint64_t waiter_kind = 13;
constexpr uint64_t token_floor_kind = 14;
constexpr uint64_t request_kind = 15;
constexpr uint64_t receipt_kind = 16;
constexpr uint64_t lease_kind = 17;

class Sealing {
 public:
  Sealing(const SealKey& seal_key, uint64_t kind) noexcept : hash_(seal_key.bytes) {
    hash_.add_u64(kind);
  }

  Sealing& add(std::string_view text) noexcept {
    hash_.add_text(text);
    return *this;
  }
  Sealing& add(int64_t number) noexcept {
    hash_.add_u64(static_cast<uint64_t>(number));
    return *this;
  }
  Sealing& add(const unsigned char (&bytes)[16]) noexcept {
    hash_.add(bytes, sizeof bytes);
    return *this;
  }
  Sealing& add(const LockName& name) noexcept { return add(name.scope).add(name.key); }
  Seal finish() const noexcept { return hash_.finish(); }

 private:
  SipHash128 hash_;
};

int64_t number_of(bool value) noexcept { return value ? 1 : 0; }

}  // namespace

Seal seal_home(const SealKey& seal_key, const StoredHome& home) noexcept {
  const Membership& membership = home.membership;
  return Sealing(seal_key, home_kind)
      .add(home.name)
      .add(membership.epoch)
      .add(number_of(membership.active))
      .add(membership.homes.packed())
      .add(number_of(membership.any_node))
      .add(membership.participants.packed())
      .add(int64_t{membership.ring})
      .add(int64_t{membership.protocol})
      .finish();
}

Seal seal_life(const SealKey& seal_key, const Life& life) noexcept {
  return Sealing(seal_key, life_kind)
      .add(life.incarnation)
      .add(life.counter)
      .add(number_of(life.clean))
      .add(life.began_ms)
      .add(life.boot.bytes)
      .add(life.file.bytes)
      .finish();
}

Seal seal_scope(const SealKey& seal_key, std::string_view scope,
                const StoredScope& stored) noexcept {
  return Sealing(seal_key, scope_kind)
      .add(scope)
      .add(std::string_view(effects_name(stored.effects)))
      .add(stored.longest_ms)
      .add(stored.before_ms)
      .add(stored.incarnation)
      .finish();
}

Seal seal_delegation(const SealKey& seal_key, const LockName& name,
                     const StoredDelegation& delegation) noexcept {
  const Delegation& state = delegation.state;
  return Sealing(seal_key, delegation_kind)
      .add(name)
      .add(state.holder.bytes)
      .add(state.reign.epoch)
      .add(state.reign.incarnation)
      .add(state.first)
      .add(state.counter)
      .add(state.deadline_ms)
      .add(state.recalled_ms)
      .add(number_of(state.released))
      .add(number_of(state.recovery))
      .add(number_of(delegation.request.known))
      .add(delegation.request.value.bytes)
      .finish();
}

Seal seal_waiter(const SealKey& seal_key, const LockName& name, const Waiter& waiter) noexcept {
  return Sealing(seal_key, waiter_kind)
      .add(waiter.seq)
      .add(name)
      .add(waiter.holder.bytes)
      .add(waiter.since_ms)
      .add(waiter.seen_ms)
      .add(waiter.until_ms)
      .finish();
}

Seal seal_token_floor(const SealKey& seal_key, const LockName& name,
                      const TokenFloor& floor) noexcept {
  return Sealing(seal_key, token_floor_kind)
      .add(name)
      .add(floor.token.epoch)
      .add(floor.token.incarnation)
      .add(floor.token.counter)
      .add(floor.holder.bytes)
      .finish();
}

Seal seal_receipt(const SealKey& seal_key, const RequestMark& mark,
                  const GrantReceipt& receipt) noexcept {
  return Sealing(seal_key, receipt_kind)
      .add(mark.bytes)
      .add(receipt.token.epoch)
      .add(receipt.token.incarnation)
      .add(receipt.token.counter)
      .add(receipt.deadline_ms)
      .add(number_of(receipt.recovery))
      .finish();
}

Seal seal_lease(const SealKey& seal_key, const LockName& name, const KeyLease& lease) noexcept {
  return Sealing(seal_key, lease_kind)
      .add(name)
      .add(lease.owner.epoch)
      .add(lease.owner.writer.bytes)
      .add(lease.run)
      .add(lease.deadline_ms)
      .add(lease.length_ms)
      .finish();
}

Seal hash_request(const SealKey& seal_key, std::string_view request) noexcept {
  return Sealing(seal_key, request_kind).add(request).finish();
}

}  // namespace fence
