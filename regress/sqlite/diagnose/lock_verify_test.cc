// fence_verify and fence_doctor name what was changed of record locks, and calls refuse to work
// with it.
#include "regress/sqlite/doctor_case.h"
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

const std::string changed = "|is corrupt or was modified outside Fence|";

class LockVerify : public LockTest {
 protected:
  void SetUp() override {
    ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
    ASSERT_OK(db, grant('a') + ";" + grant('b', "l"));
  }
  void expect(const std::string& change, const Rows& rows) {
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy, std::filesystem::copy_options::overwrite_existing);
    edit(copy, change);
    Database tampered(copy, Setup::loaded);
    EXPECT_EQ(errors(tampered), sorted(rows)) << change;
    EXPECT_EQ(outcome(tampered, grant('a')), "ZF019") << change;
  }
};

TEST_F(LockVerify, names_a_changed_delegation) {
  for (const char* change :
       {"deadline_ms = deadline_ms + 1", "holder = randomblob(16)", "released = 1", "first = 'x'",
        "recalled_ms = 7", "request = x'00'", "seal = x''", "epoch = -1"}) {
    expect(std::string("UPDATE fence_delegation_v1 SET ") + change + " WHERE key = 'k'",
           {"error|delegation" + changed + "s|k|NULL"});
  }
}

TEST_F(LockVerify, names_a_changed_home_life_and_scope) {
  for (const char* change : {"name = 'x'", "epoch = 7", "active = 2", "homes = x'0161'",
                             "homes = x'61'", "participants = x''", "ring = 2"}) {
    expect(std::string("UPDATE fence_home_v1 SET ") + change,
           {"error|home" + changed + "NULL|NULL|NULL"});
  }
  for (const char* change : {"incarnation = incarnation + 1", "counter = counter + 1", "clean = 0",
                             "boot = randomblob(16)", "file = x'00'"}) {
    expect(std::string("UPDATE fence_life_v1 SET ") + change,
           {"error|life of the home" + changed + "NULL|NULL|NULL"});
  }
  for (const char* change : {"longest_ms = 1", "effects = 'x'", "before_ms = 1"}) {
    expect(std::string("UPDATE fence_scope_v1 SET ") + change,
           {"error|scope" + changed + "s|NULL|NULL"});
  }
  expect("DELETE FROM fence_home_v1", {"error|home" + changed + "NULL|NULL|NULL"});
}

TEST_F(LockVerify, names_a_counter_that_was_set_back) {
  const std::string life = db.value("SELECT quote(seal) || ' ' || counter FROM fence_life_v1");
  ASSERT_OK(db, grant('a'));
  const size_t blank = life.find(' ');
  edit(path, "UPDATE fence_life_v1 SET counter = " + life.substr(blank + 1) +
                 ", seal = " + life.substr(0, blank));
  EXPECT_EQ(errors(db), Rows{"error|delegation|token is above the home's counter, so the counter "
                             "has moved backwards|s|k|NULL"});
  Database other(path, Setup::loaded);  // which has not seen the higher one
  EXPECT_EQ(outcome(other, grant('a')), "ZF019") << "or a token would repeat";
  EXPECT_OK(other, grant('b', "l")) << "which has a lower one, and now the counter is past both";
  EXPECT_OK(other, grant('a'));
}

const DoctorCases locks = {
    {Weakness::locks_changed,
     "locks_changed",
     backed_up([](Patient& patient) {
       ASSERT_OK(patient.db(), grant('a'));
       patient.edit("UPDATE fence_delegation_v1 SET deadline_ms = 0");
     }),
     {"error|record locks|data is corrupt or was modified outside Fence, so record lock calls are "
      "refused|-- restore the file from a backup"},
     restore},
    {Weakness::membership_idle,
     "membership_staged",
     sql("SELECT membership_stage(2, '[\"local\"]')"),
     {"warning|home local|has no active membership, so it cannot grant record locks|SELECT "
      "membership_activate(2)"},
     {}},
    {Weakness::membership_idle,
     "home_named_anew",
     sql("SELECT home_set_name('it''s')"),
     {"warning|home it's|has no active membership, so it cannot grant record locks|SELECT "
      "membership_install(2, json_array('it''s'))"},
     {}},
};

}  // namespace
}  // namespace fence::test
