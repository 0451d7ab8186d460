// What happens to the file as a whole: its schema number, other names, copies and older builds.
#include <filesystem>

#include "regress/sqlite/scene.h"

namespace fence::test {
namespace {

// Refused by DEFENSIVE or the authorizer, which leave it as it is, and harmless without both: the
// connections only read the schema again.
TEST_P(Loaded, S50_the_number_of_the_schema_is_no_way_in) {
  const std::string before = zombie.value("PRAGMA schema_version");
  const Result set = zombie.exec("PRAGMA schema_version = 1");
  EXPECT_EQ(set.rc, has_authorizer() ? SQLITE_AUTH : SQLITE_OK) << set.message;
  if (has_authorizer() || is_defensive()) {
    EXPECT_EQ(zombie.value("PRAGMA schema_version"), before);
  }
  expect_zombie_refused(zombie);
  EXPECT_FALSE(attempt(zombie, zombie_row).result.ok());
  expect_untouched();
  expect_owner_goes_on(zombie);
}

TEST_F(Attack, S50_the_number_of_the_schema_set_without_the_extension_is_harmless) {
  Database owner(path, Setup::loaded);
  expect_owner_goes_on(owner);
  for (const char* number : {"1", "0", "2147483647", "-1"}) {
    Database vandal(path, Setup::plain);
    ASSERT_OK(vandal, std::string("PRAGMA schema_version = ") + number);
    expect_no_guard(vandal, zombie_row);
    expect_zombie_refused(owner);
    expect_owner_goes_on(owner);
  }
}

TEST_F(Attack, S57_an_epoch_that_is_not_committed_is_seen_in_a_shared_cache_and_opens_nothing) {
  const std::string uri = "file:" + path + "?cache=shared";
  Database reader(uri, Setup::loaded);
  Database writer(uri, Setup::loaded);
  ASSERT_OK(reader, "PRAGMA read_uncommitted = 1");
  ASSERT_OK(writer, "BEGIN;" + append("own", 1, w1, 2, "held"));
  EXPECT_EQ(reader.value("SELECT last_idx FROM oplog_status WHERE key = 'own'"), "2");
  for (const std::string& call : {append("own", 1, w1, 3, "x"), insert("own", 1, w1, 3, "x")}) {
    EXPECT_EQ(reader.exec(call).rc & 0xff, SQLITE_LOCKED) << "at once, whatever busy_timeout says";
  }
  ASSERT_OK(writer, "ROLLBACK");
  expect_untouched();
  expect_zombie_refused(reader);
  expect_owner_goes_on(reader);
}

// A copy of the file alone leaves behind what is in its -wal: an older image, in which the zombie
// still is the owner. What the application has kept of fence_anchor() tells.
TEST_F(Attack, S59_a_copy_without_its_wal_is_an_older_image_and_known_by_its_generation) {
  const std::string copy = directory.file("copy.db");
  Database owner(path, Setup::loaded);
  ASSERT_OK(owner, "PRAGMA wal_autocheckpoint = 0; PRAGMA wal_checkpoint(TRUNCATE)");
  const std::string generation = owner.value("SELECT fence_anchor()");
  ASSERT_OK(owner, claim("own", 2, w2));
  std::filesystem::copy_file(path, copy);
  accept_changes();
  Database zombie(copy, Setup::loaded);
  EXPECT_EQ(zombie.value("SELECT epoch FROM oplog_metadata WHERE key = 'own'"), "1");
  ASSERT_OK(zombie, "SELECT fence_config('min_generation', " + generation + ")");
  EXPECT_REFUSED(zombie, append("own", 1, w1, 2, "late"), "ZF007", auth);
  EXPECT_REFUSED(zombie, claim("own", 3, w1), "ZF007", auth);
  expect_untouched();
}

// The triggers of a newer format ask a guard that this build lacks.
TEST_P(Loaded, S60_a_guard_of_a_later_version_shuts_the_file_for_this_build) {
  {
    Database newer(path, Setup::plain);
    ASSERT_OK(newer,
              "DROP TRIGGER fence_oplog_insert; CREATE TRIGGER fence_oplog_insert BEFORE INSERT ON"
              " fence_oplog_v1 WHEN fence_guard_v2(NEW.idx) IS NOT 1 BEGIN SELECT RAISE(ABORT, "
              "'ZF005'); END");
  }
  EXPECT_FALSE(zombie.exec(append("own", 1, w1, 2, "x")).ok());
  EXPECT_FALSE(zombie.exec(insert("own", 1, w1, 2, "x")).ok());
  EXPECT_FALSE(attempt(zombie, zombie_row).result.ok());
  expect_untouched();
}

}  // namespace
}  // namespace fence::test
