// The calls about shards as SQL, the space 's' of most tests, and a clock that a test can set.
#ifndef FENCE_REGRESS_SQLITE_SHARD_CALLS_H
#define FENCE_REGRESS_SQLITE_SHARD_CALLS_H

#include "regress/sqlite/verified_file.h"

namespace fence::test {

// How far the clock of leases is ahead of what it is.
extern int64_t clock_ahead_ms;
// Makes it stand still there, so that no test depends on how fast it runs; or go on.
void stop_clock();
void start_clock();
// How far the wall clock is ahead.
extern int64_t wall_clock_ahead_s;

// The UUID of an executor, or of its process, by a number below 10.
std::string executor_uuid(int number);
std::string process_uuid(int number);

// In the space 's'. previous, claimed, fenced: JSON arrays.
std::string register_at(int executor, const std::string& address,
                        const std::string& previous = "[]");
std::string register_executor(int executor, const std::string& previous = "[]");
std::string renew(int executor, const std::string& claimed = "[]",
                  const std::string& fenced = "[]");
std::string release(int executor, const std::string& shards);
std::string deregister(int executor);
std::string create_space(int shards, const std::string& more = "");

// A file with the space 's' of 8 shards, whose leases last 60 s, and a clock that stands as it is.
class ShardSpaceTest : public FileTest {
 protected:
  ShardSpaceTest() { clock_ahead_ms = 0; }
  ~ShardSpaceTest() override { clock_ahead_ms = 0; }
  void SetUp() override { ASSERT_OK(db, create_space(8)); }

  // "0:1 3:2", the shards of an answer with their epochs; of all shards with their owners where
  // nobody is asked: "0:1@h1 3:2@". The space 's'.
  std::string shards_in(const std::string& call, const std::string& list = "shards");
  std::string owners();
  // A member of the answer of a call.
  std::string member(const std::string& call, const std::string& name);

  // As if the file had been written before the machine was started.
  void put_into_another_life();

  Database db{path};
};

}  // namespace fence::test

#endif
