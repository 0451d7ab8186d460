#include "sqlite_ext/delegation/home_store.h"

#include <algorithm>
#include <cstring>

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "core/base/name.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace reasons {
const Reason corrupt_delegations = {
    Code::corrupt, "record lock data is corrupt or was modified outside Fence",
    "find out what writes to the file without the extension, and restore the file from a backup"};
}  // namespace reasons

namespace {

// Columns of Sql::read_home; those of home and life are counted from their first.
enum Column : int { col_format, col_seal_key, col_generation, col_home, col_life = col_home + 8 };
enum HomeColumn : int {
  home_name,
  home_epoch,
  home_active,
  home_homes,
  home_participants,
  home_ring,
  home_protocol,
  home_seal,
};
enum LifeColumn : int {
  life_incarnation,
  life_counter,
  life_clean,
  life_began_ms,
  life_boot,
  life_file,
  life_seal,
};

bool read_flag(sqlite3_stmt* row, int column, bool* flag) noexcept {
  int64_t number = 0;
  const bool known = read_integer(row, column, &number) && number >= 0 && number <= 1;
  *flag = number == 1;
  return known;
}

bool read_version(sqlite3_stmt* row, int column, int* version) noexcept {
  int64_t number = 0;
  const bool known = read_integer(row, column, &number) && number >= 0 && number <= INT32_MAX;
  *version = static_cast<int>(number);
  return known;
}

bool read_names(sqlite3_stmt* row, int column, NameList* names) noexcept {
  std::string_view packed;
  if (!read_blob(row, column, &packed)) {
    return false;
  }
  *names = NameList(packed);
  return names->is_sound();
}

}  // namespace

bool take_home(sqlite3_stmt* row, int first, const SealKey& seal_key, StoredHome* home) noexcept {
  Membership* membership = &home->membership;
  Seal seal{};
  membership->any_node = sqlite3_column_type(row, first + home_participants) == SQLITE_NULL;
  return read_text(row, first + home_name, &home->name) &&
         check_name(home->name) == NameFault::none &&
         read_integer(row, first + home_epoch, &membership->epoch) && membership->epoch >= 1 &&
         read_flag(row, first + home_active, &membership->active) &&
         read_names(row, first + home_homes, &membership->homes) &&
         (membership->any_node ||
          read_names(row, first + home_participants, &membership->participants)) &&
         read_version(row, first + home_ring, &membership->ring) &&
         read_version(row, first + home_protocol, &membership->protocol) &&
         read_16_bytes(row, first + home_seal, seal.bytes) &&
         (seal == seal_home(seal_key, *home) || !layer(Layer::record_seal));
}

bool take_life(sqlite3_stmt* row, int first, const SealKey& seal_key, Life* life) noexcept {
  Seal seal{};
  return read_integer(row, first + life_incarnation, &life->incarnation) &&
         life->incarnation >= 0 && read_integer(row, first + life_counter, &life->counter) &&
         life->counter >= 0 && read_flag(row, first + life_clean, &life->clean) &&
         read_integer(row, first + life_began_ms, &life->began_ms) &&
         read_16_bytes(row, first + life_boot, life->boot.bytes) &&
         read_16_bytes(row, first + life_file, life->file.bytes) &&
         read_16_bytes(row, first + life_seal, seal.bytes) &&
         (seal == seal_life(seal_key, *life) || !layer(Layer::record_seal));
}

namespace {

bool copy_text(Arena* arena, std::string_view* text) noexcept {
  const char* copy = arena->copy(*text);
  *text = {copy, copy == nullptr ? 0 : text->size()};
  return copy != nullptr;
}

bool copy_names(Arena* arena, NameList* names) noexcept {
  std::string_view packed = names->packed();
  const bool copied = copy_text(arena, &packed);
  *names = NameList(packed);
  return copied;
}

}  // namespace

bool read_home(Connection* connection, Arena* arena, Home* home, Failure* failure) noexcept {
  Use use(connection, Sql::read_home);
  if (!use.step()) {
    refuse_missing_row(connection, use.rc(), failure);
    return false;
  }
  sqlite3_stmt* row = use.get();
  Control* control = &home->control;
  if (!check_format(sqlite3_column_int64(row, col_format), failure)) {
    return false;
  }
  if (!read_16_bytes(row, col_seal_key, control->seal_key.bytes) ||
      !read_integer(row, col_generation, &control->generation) || control->generation < 0) {
    failure->refuse(reasons::corrupt_control);
    return false;
  }
  if (!take_home(row, col_home, control->seal_key, &home->stored) ||
      !take_life(row, col_life, control->seal_key, &home->life)) {
    failure->refuse(reasons::corrupt_delegations);
    return false;
  }
  Membership* membership = &home->stored.membership;
  if (!copy_text(arena, &home->stored.name) || !copy_names(arena, &membership->homes) ||
      !copy_names(arena, &membership->participants)) {
    failure->out_of_memory();
    return false;
  }
  return true;
}

namespace {

bool write_home(Connection* connection, Sql sql, const SealKey& seal_key, const StoredHome& home,
                Failure* failure) noexcept {
  const Membership& membership = home.membership;
  const std::string_view homes = membership.homes.packed();
  const std::string_view participants = membership.participants.packed();
  const Seal seal = seal_home(seal_key, home);
  Row row;
  row.kind = "home";
  row.add(integer_field(1));
  row.add(text_field(home.name));
  row.add(integer_field(membership.epoch));
  row.add(integer_field(membership.active ? 1 : 0));
  row.add(blob_field(homes.data(), homes.size()));
  row.add(membership.any_node ? Field() : blob_field(participants.data(), participants.size()));
  row.add(integer_field(membership.ring));
  row.add(integer_field(membership.protocol));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, sql, row, failure);
}

bool write_life(Connection* connection, Sql sql, const SealKey& seal_key, const Life& life,
                Failure* failure) noexcept {
  const Seal seal = seal_life(seal_key, life);
  Row row;
  row.kind = "life";
  row.add(integer_field(1));
  row.add(integer_field(life.incarnation));
  row.add(integer_field(life.counter));
  row.add(integer_field(life.clean ? 1 : 0));
  row.add(integer_field(life.began_ms));
  row.add(blob_field(life.boot.bytes, sizeof life.boot.bytes));
  row.add(blob_field(life.file.bytes, sizeof life.file.bytes));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, sql, row, failure);
}

}  // namespace

bool insert_home(Connection* connection, const SealKey& seal_key, Failure* failure) noexcept {
  std::string_view local = "local";
  char packed[packed_room(1)];
  StoredHome home;
  home.name = local;
  home.membership.epoch = 1;
  home.membership.active = true;
  home.membership.homes = pack_names(&local, 1, packed);
  return write_home(connection, Sql::insert_home, seal_key, home, failure) &&
         write_life(connection, Sql::insert_life, seal_key, Life(), failure);
}

bool store_membership(Connection* connection, const Home& home, Failure* failure) noexcept {
  return write_home(connection, Sql::update_home, home.control.seal_key, home.stored, failure);
}

bool store_life(Connection* connection, const Home& home, Failure* failure) noexcept {
  return write_life(connection, Sql::update_life, home.control.seal_key, home.life, failure);
}

namespace {

// A backup may have been written into the very file that is open here.
bool is_restored(Connection* connection, const Life& life) noexcept {
  const bool behind =
      life.incarnation < connection->incarnation_seen ||
      (life.incarnation == connection->incarnation_seen && life.counter < connection->counter_seen);
  if (!behind && !connection->transaction.took_place) {  // a rollback is no restore
    note_life(connection, life);
  }
  return behind;
}

}  // namespace

void note_life(Connection* connection, const Life& life) noexcept {
  connection->incarnation_seen = life.incarnation;
  connection->counter_seen = life.counter;
}

bool is_current_life(Connection* connection, const Life& life, bool* current,
                     Failure* failure) noexcept {
  BootId here;
  if (!read_boot_id(connection, &here, failure) || !check_file_known(connection, failure)) {
    return false;
  }
  *current = !is_restored(connection, life) && life.incarnation > 0 && life.boot == here &&
             life.file == mark_of_main(connection);
  return true;
}

namespace {

// When the last grant of the life before can have been, on the clock of this life of the machine:
// the file may have come from another one, where grants were made until a moment ago.
int64_t begin_of_life(const Life& before) noexcept {
  constexpr int64_t long_ago = -1000000000000;
  return before.incarnation == 0 ? long_ago : boot_ms();  // 0: there was none
}

}  // namespace

// Above the wall clock, too: in an older copy of the file the last life may be missing.
bool take_next_life(Connection* connection, Life* life, Failure* failure) noexcept {
  BootId here;
  if (!read_boot_id(connection, &here, failure) || !check_file_known(connection, failure)) {
    return false;
  }
  const int64_t last = std::max(life->incarnation, connection->incarnation_seen);
  if (last == INT64_MAX) {
    failure->refuse(reasons::corrupt_delegations);
    return false;
  }
  life->clean = life->clean && last == 0;
  life->began_ms = begin_of_life(*life);
  life->incarnation = std::max(last + 1, now_ms());
  life->boot = here;
  life->file = mark_of_main(connection);
  return true;
}

namespace {

const Reason other_container = {
    Code::configuration,
    "record locks in this file are held by a container with a different boot ID",
    hints::other_boot_id};

// A new boot id normally means a reboot, which has ended every holder. But if the life began after
// this kernel started, and has deadlines that fit this kernel's clock, its holders are still there.
bool check_holders_gone(Connection* connection, const Home& home, Failure* failure) noexcept {
  BootId here;
  if (!read_boot_id(connection, &here, failure)) {
    return false;
  }
  const Life& life = home.life;
  const int64_t uptime_ms = boot_ms();
  if (life.boot == here || !(life.file == mark_of_main(connection)) ||
      life.incarnation < now_ms() - uptime_ms) {
    return true;
  }
  int64_t live = 0;
  int64_t too_far = 0;
  if (!count_live(connection, home, nullptr, uptime_ms, &live, failure) ||
      !count_live(connection, home, nullptr, uptime_ms + most_delegation_ms, &too_far, failure)) {
    return false;
  }
  if (live > 0 && too_far == 0) {
    failure->refuse(other_container);
    return false;
  }
  return true;
}

}  // namespace

bool begin_life(Connection* connection, Home* home, Failure* failure) noexcept {
  if (!check_holders_gone(connection, *home, failure) ||
      !take_next_life(connection, &home->life, failure)) {
    return false;
  }
  FENCE_FAILPOINT("life.before_store");
  return end_waits(connection, home->control.seal_key, {}, failure) &&
         store_life(connection, *home, failure);
}

}  // namespace fence
