// What is stored for record locks, without its seals, and these.
#ifndef FENCE_SQLITE_EXT_DELEGATION_SEAL_H
#define FENCE_SQLITE_EXT_DELEGATION_SEAL_H

#include "core/delegation/delegation.h"
#include "core/delegation/membership.h"
#include "core/lease/lease.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/base/sqlite.h"

namespace fence {

// Which file a database lies in, as far as the system can tell.

class Call;
struct Connection;

// Of its device, its inode and the time at which it came into being: a copy has another one, also
// where it takes the place of the file. Zeros for a database without a file.
struct FileMark {
  unsigned char bytes[16] = {};
};

bool operator==(const FileMark& left, const FileMark& right) noexcept;

// Was main's file or one of its folders renamed or deleted since it was opened?
bool has_moved(sqlite3* db) noexcept;

// Reads main's identity while its name still leads to it. SQLite does not reveal the open file.
void note_main_file(Connection* connection) noexcept;

// ZF012 if that was too late. The file would pass for a copy, whose leases may have ended.
void check_file_known(Call& call);

const FileMark& mark_of_main(Connection* connection) noexcept;

// Is it main's, or that of an attached database?
bool is_open_here(Connection* connection, const FileMark& mark) noexcept;

// The home that this database is, as fence_home_v1 has it.
struct StoredHome {
  std::string_view name;
  Membership membership;
};

// Its life, as fence_life_v1 has it.
struct Life {
  int64_t incarnation = 0;  // 0: it has not granted anything yet
  int64_t counter = 0;
  bool clean = true;  // a key without a row was never left half done
  int64_t began_ms = 0;
  BootId boot;
  FileMark file;
};

// A scope for which delegation_scope_set was called, as fence_scope_v1 has it.
struct StoredScope {
  Effects effects = Effects::database;
  int64_t longest_ms = 0;   // lease that was given while its effects were external
  int64_t before_ms = 0;    // the same, before that life of the home
  int64_t incarnation = 0;  // in which the longest one was given

  // What a life has to wait out. Its own leases are no reason to wait.
  int64_t longest_before(int64_t life) const noexcept {
    return life == incarnation ? before_ms : longest_ms;
  }
  void note_lease(int64_t lease_ms, int64_t life) noexcept {
    before_ms = longest_before(life);
    incarnation = life;
    longest_ms = lease_ms > longest_ms ? lease_ms : longest_ms;
  }
};

struct StoredDelegation {
  Delegation state;
  Maybe<Seal> request;  // a hash of what it was granted to
};

// A lease and a delegation of the same names have separate queues.
enum class Awaited : unsigned char { delegation, lease };

// The since_ms of a campaign or a waiter in fence_acquire. It keeps the row out of the view
// delegation_waiters, which an upgrade cannot replace: the application may own that name.
constexpr int64_t lease_waiter = INT64_MAX;

struct Waiter {
  int64_t seq = 0;
  WriterHash holder{};
  int64_t since_ms = 0;
  int64_t seen_ms = 0;   // when its process last said that it lives
  int64_t until_ms = 0;  // when it gives up

  // A campaign's holder is its writer. It gives no sign of life while the key is held, so its
  // seen_ms is its until_ms, which is place_lasts_ms after it was written.
  bool is_campaign() const noexcept { return awaits() == Awaited::lease && !is_nobody(holder); }
  // A caller of fence_acquire that is far back in the line writes its place in the same way.
  bool is_quiet() const noexcept { return seen_ms == until_ms; }

  Awaited awaits() const noexcept {
    return since_ms == lease_waiter ? Awaited::lease : Awaited::delegation;
  }
};

// What a record lock is named by.
struct LockName {
  std::string_view scope;
  std::string_view key;
};

Seal seal_home(const SealKey& seal_key, const StoredHome& home) noexcept;
Seal seal_life(const SealKey& seal_key, const Life& life) noexcept;
Seal seal_scope(const SealKey& seal_key, std::string_view scope,
                const StoredScope& stored) noexcept;
Seal seal_delegation(const SealKey& seal_key, const LockName& name,
                     const StoredDelegation& delegation) noexcept;
Seal seal_waiter(const SealKey& seal_key, const LockName& name, const Waiter& waiter) noexcept;
Seal seal_token_floor(const SealKey& seal_key, const LockName& name,
                      const TokenFloor& floor) noexcept;
Seal seal_receipt(const SealKey& seal_key, const RequestMark& mark,
                  const GrantReceipt& receipt) noexcept;
Seal seal_lease(const SealKey& seal_key, const LockName& name, const KeyLease& lease) noexcept;

// Stands for the text of a request.
Seal hash_request(const SealKey& seal_key, std::string_view request) noexcept;

}  // namespace fence

#endif
