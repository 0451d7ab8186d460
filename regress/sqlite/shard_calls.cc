#include "regress/sqlite/shard_calls.h"

#include <sys/syscall.h>
#include <unistd.h>

#include <cstring>
#include <ctime>

#include "core/hash/siphash.h"

namespace fence::test {

int64_t clock_ahead_ms = 0;
int64_t wall_clock_ahead_s = 0;

namespace {

int64_t clock_stands_at_ms = 0;  // 0: it goes on

int64_t ms_of(const std::timespec& time) {
  return int64_t{time.tv_sec} * 1000 + time.tv_nsec / 1000000;
}

}  // namespace

void start_clock() { clock_stands_at_ms = 0; }
void stop_clock() {
  start_clock();
  std::timespec now{};
  syscall(SYS_clock_gettime, CLOCK_BOOTTIME, &now);
  clock_stands_at_ms = ms_of(now);
}

namespace {

std::string call(const std::string& function, const std::string& arguments) {
  return "SELECT " + function + "('s'" + arguments + ")";
}

std::string also(const std::string& text) { return ", " + quoted(text); }

}  // namespace

std::string executor_uuid(int number) {
  return "e0000000-0000-4000-8000-00000000000" + std::to_string(number);
}
std::string process_uuid(int number) {
  return "90000000-0000-4000-8000-00000000000" + std::to_string(number);
}

std::string register_at(int executor, const std::string& address, const std::string& previous) {
  return call("executor_register", also(executor_uuid(executor)) + also(process_uuid(executor)) +
                                       also(address) + also(previous));
}
std::string register_executor(int executor, const std::string& previous) {
  return register_at(executor, "h" + std::to_string(executor), previous);
}
std::string renew(int executor, const std::string& claimed, const std::string& fenced) {
  return call("executor_renew", also(executor_uuid(executor)) + also(claimed) + also(fenced));
}
std::string release(int executor, const std::string& shards) {
  return call("shard_release", also(executor_uuid(executor)) + also(shards));
}
std::string deregister(int executor) {
  return call("executor_deregister", also(executor_uuid(executor)));
}
std::string create_space(int shards, const std::string& more) {
  return call("shard_space_create", ", " + std::to_string(shards) + more);
}

std::string ShardSpaceTest::shards_in(const std::string& call, const std::string& list) {
  return db.value(
      "SELECT coalesce(group_concat(json_extract(value, '$.shard') || ':' ||"
      " json_extract(value, '$.epoch'), ' '), '') FROM json_each((" +
      call + "), '$." + list + "')");
}
std::string ShardSpaceTest::owners() {
  return db.value(
      "SELECT group_concat(shard || ':' || ifnull(epoch, '-') || '@' ||"
      " ifnull(address, ''), ' ') FROM (SELECT * FROM shard_assignments WHERE space ="
      " 's' ORDER BY shard)");
}

void ShardSpaceTest::put_into_another_life() {
  const std::string hex = db.value("SELECT hex(seal_key) FROM fence_control_v1");
  unsigned char key[16];
  for (size_t i = 0; i < sizeof key; ++i) {
    key[i] = static_cast<unsigned char>(std::stoi(hex.substr(2 * i, 2), nullptr, 16));
  }
  unsigned char boot[16];
  std::memset(boot, 0x11, sizeof boot);
  SipHash128 hash(key);
  hash.add_u64(6);
  hash.add_text("s");
  for (const char* column :
       {"shards", "lease_ms", "revoke_ms", "incarnation", "revision", "due_ms"}) {
    hash.add_u64(static_cast<uint64_t>(
        std::stoll(db.value(std::string("SELECT ") + column + " FROM fence_shard_space_v1"))));
  }
  hash.add(boot, sizeof boot);
  const Seal seal = hash.finish();
  std::string made;
  for (const unsigned char byte : seal.bytes) {
    const char* digits = "0123456789abcdef";
    made += {digits[byte >> 4], digits[byte & 15]};
  }
  edit(path, "UPDATE fence_shard_space_v1 SET boot = x'" + std::string(32, '1') + "', seal = x'" +
                 made + "'");
}

std::string ShardSpaceTest::member(const std::string& call, const std::string& name) {
  return db.value("SELECT json_extract((" + call + "), '$." + name + "')");
}

}  // namespace fence::test

// The extension asks this program for the time: the Makefile exports the functions.
extern "C" int timespec_get(std::timespec* time, int base) noexcept {
  clock_gettime(CLOCK_REALTIME, time);
  time->tv_sec += fence::test::wall_clock_ahead_s;
  return base;
}

extern "C" int clock_gettime(clockid_t clock, std::timespec* time) noexcept {
  const auto rc = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  if (clock == CLOCK_BOOTTIME) {
    const int64_t stands_at = fence::test::clock_stands_at_ms;
    const int64_t ms =
        (stands_at != 0 ? stands_at : fence::test::ms_of(*time)) + fence::test::clock_ahead_ms;
    time->tv_sec = ms / 1000;
    time->tv_nsec = ms % 1000 * 1000000 + time->tv_nsec % 1000000;
  }
  return rc;
}
