#include "sqlite_ext/delegation/home_store.h"

#include <algorithm>

#include "core/base/failpoint.h"
#include "core/base/name.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace reasons {
const Reason corrupt_delegations = {
    Code::corrupt, "record lock data is corrupt or was modified outside Fence",
    "find out what writes to the file without the extension, and restore the file from a backup"};
}  // namespace reasons

namespace {

const Reason other_container = {
    Code::configuration,
    "record locks in this file are held by a container with a different boot ID",
    hints::other_boot_id};

// The parts of Sql::read_home begin at these columns.
enum Column : int { col_format, col_control, col_home = col_control + 2, col_life = col_home + 8 };

bool is_version(int64_t number) { return number >= 0 && number <= INT32_MAX; }

void write_home(Call& call, Sql sql, const SealKey& seal_key, const StoredHome& home) {
  const Membership& membership = home.membership;
  write_row(call, sql, "home",
            {1, home.name, membership.epoch, membership.active, blob(membership.homes.packed()),
             membership.any_node ? Field() : blob(membership.participants.packed()),
             membership.ring, membership.protocol, seal_home(seal_key, home)});
}

void write_life(Call& call, Sql sql, const SealKey& seal_key, const Life& life) {
  write_row(call, sql, "life",
            {1, life.incarnation, life.counter, life.clean, life.began_ms, life.boot, life.file,
             seal_life(seal_key, life)});
}

// A backup may have been written into the very file that is open here.
bool is_restored(const Connection& connection, const Life& life) {
  return life.incarnation < connection.incarnation_seen ||
         (life.incarnation == connection.incarnation_seen &&
          life.counter < connection.counter_seen);
}

// Returns when the last grant of the life before can have been, on the clock of this boot. The file
// may have come from another machine, which granted until a moment ago.
int64_t begin_of_life(const Life& before) {
  constexpr int64_t long_ago = -1000000000000;
  const bool is_first = before.incarnation == 0;
  return is_first ? long_ago : boot_ms();
}

// A new boot id normally means a reboot, which has ended every holder. But if the life began after
// this kernel started, and has deadlines that fit this kernel's clock, its holders are still there.
void check_holders_gone(Call& call, const Home& home) {
  const BootId boot = read_boot_id(call);
  const Life& life = home.life;
  const int64_t uptime_ms = boot_ms();
  if (!call.ok() || life.boot == boot || life.file != mark_of_main(call.connection()) ||
      life.incarnation < now_ms() - uptime_ms) {
    return;
  }
  const int64_t live = count_live(call, home, nullptr, uptime_ms);
  const int64_t too_far = count_live(call, home, nullptr, uptime_ms + most_delegation_ms);
  call.require(live == 0 || too_far > 0, other_container);
}

}  // namespace

std::string_view copy_text(Call& call, std::string_view text, Arena& memory) {
  const char* copy = call.ok() ? memory.copy(text) : nullptr;
  call.require_memory(copy != nullptr);
  return {copy, copy == nullptr ? 0 : text.size()};
}

bool take_home(const Row& row, int first, const SealKey& seal_key, StoredHome& home) {
  Membership& membership = home.membership;
  std::string_view homes;
  std::string_view participants;
  int64_t ring = 0;
  int64_t protocol = 0;
  Seal seal{};
  const int col_participants = first + 4;
  membership.any_node = row.is_null(col_participants);
  if (!read_columns(row, first, home.name, membership.epoch, membership.active, AsBlob{homes}) ||
      (!membership.any_node && !read_column(row, col_participants, AsBlob{participants})) ||
      !read_columns(row, col_participants + 1, ring, protocol, seal)) {
    return false;
  }
  membership.homes = NameList(homes);
  membership.participants = NameList(participants);
  membership.ring = static_cast<int>(ring);
  membership.protocol = static_cast<int>(protocol);
  return check_name(home.name) == NameFault::none && membership.epoch >= 1 &&
         membership.homes.is_sound() && membership.participants.is_sound() && is_version(ring) &&
         is_version(protocol) && is_sealed(seal, seal_home(seal_key, home));
}

bool take_life(const Row& row, int first, const SealKey& seal_key, Life& life) {
  Seal seal{};
  return read_columns(row, first, life.incarnation, life.counter, life.clean, life.began_ms,
                      life.boot, life.file, seal) &&
         life.incarnation >= 0 && life.counter >= 0 && is_sealed(seal, seal_life(seal_key, life));
}

Home read_home(Call& call, Arena& texts) {
  Home home;
  Query row(call, Sql::read_home);
  if (!row.expect_row()) {
    return home;
  }
  Control& control = home.control;
  check_format(call, row.integer(col_format));
  call.require(read_columns(row, col_control, control.seal_key, control.generation) &&
                   control.generation >= 0,
               reasons::corrupt_control);
  call.require(take_home(row, col_home, control.seal_key, home.stored) &&
                   take_life(row, col_life, control.seal_key, home.life),
               reasons::corrupt_delegations);

  Membership& membership = home.stored.membership;
  home.stored.name = copy_text(call, home.stored.name, texts);
  membership.homes = NameList(copy_text(call, membership.homes.packed(), texts));
  membership.participants = NameList(copy_text(call, membership.participants.packed(), texts));
  if (!call.ok()) {
    home = {};
  }
  return home;
}

void insert_home(Call& call, const SealKey& seal_key) {
  std::string_view local = "local";
  char packed[packed_room(1)];
  StoredHome home;
  home.name = local;
  home.membership.epoch = 1;
  home.membership.active = true;
  home.membership.homes = pack_names(&local, 1, packed);
  write_home(call, Sql::insert_home, seal_key, home);
  write_life(call, Sql::insert_life, seal_key, Life());
}

void store_membership(Call& call, const Home& home) {
  write_home(call, Sql::update_home, home.control.seal_key, home.stored);
}

void store_life(Call& call, const Home& home) {
  write_life(call, Sql::update_life, home.control.seal_key, home.life);
}

void note_life(Call& call, const Life& life) {
  if (call.ok()) {
    call.connection()->incarnation_seen = life.incarnation;
    call.connection()->counter_seen = life.counter;
  }
}

bool is_current_life(Call& call, const Life& life) {
  const BootId boot = read_boot_id(call);
  check_file_known(call);
  if (!call.ok() || is_restored(*call.connection(), life)) {
    return false;
  }
  if (!call.transaction().took_place) {  // Its rollback must not be taken for a restore.
    note_life(call, life);
  }
  return life.incarnation > 0 && life.boot == boot && life.file == mark_of_main(call.connection());
}

void take_next_life(Call& call, Life& life) {
  const BootId boot = read_boot_id(call);
  check_file_known(call);
  const int64_t last = std::max(life.incarnation, call.connection()->incarnation_seen);
  call.require(last < INT64_MAX, reasons::corrupt_delegations);
  if (!call.ok()) {
    return;
  }
  life.clean = life.clean && last == 0;
  life.began_ms = begin_of_life(life);
  // It is also above the wall clock, because an older copy of the file may lack the last life.
  life.incarnation = std::max(last + 1, now_ms());
  life.boot = boot;
  life.file = mark_of_main(call.connection());
}

void begin_life(Call& call, Home& home) {
  check_holders_gone(call, home);
  take_next_life(call, home.life);
  if (!call.ok()) {
    return;
  }
  FENCE_FAILPOINT("life.before_store");
  end_waits(call, home.control.seal_key, {});
  store_life(call, home);
}

}  // namespace fence
