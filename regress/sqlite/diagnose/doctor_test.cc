// fence_doctor on SQLite: a healthy file on a healthy connection gives no row; each weakness
// gives its rows, with a repair that takes them away.
#include <sys/stat.h>

#include <set>

#include "regress/sqlite/doctor_case.h"

namespace fence::test {
namespace {

// @: the path of the file, #: its inode.
Rows whole(Rows rows, const Patient& patient) {
  struct stat status {};
  stat(patient.path.c_str(), &status);
  for (std::string& row : rows) {
    row = filled(row, patient.path);
    const size_t number = row.find('#');
    if (number != std::string::npos) row.replace(number, 1, std::to_string(status.st_ino));
  }
  return rows;
}

std::string field(const std::string& row, int number) {
  size_t begin = 0;
  for (; number > 0; --number) begin = row.find('|', begin) + 1;
  return row.substr(begin, row.find('|', begin) - begin);
}

bool says(const std::string& row, const WeaknessRule& rule) {
  const std::string words = rule.problem;
  const std::string problem = field(row, 2);
  const size_t place = words.find("%s");
  const bool same = place == std::string::npos
                        ? problem == words
                        : problem.size() > words.size() - 2 &&
                              problem.compare(0, place, words, 0, place) == 0 &&
                              problem.substr(problem.size() - (words.size() - place - 2)) ==
                                  words.substr(place + 2);
  return same && field(row, 0) == rule.severity;
}

// Runs the repairs one after the other; what only a comment says is done once.
void repair(Patient& patient, const Rows& rows, const Treatment& heal) {
  bool healed = false;
  for (const std::string& row : rows) {
    const std::string repair = row.substr(row.rfind('|') + 1);
    if (repair.rfind("--", 0) != 0) {
      EXPECT_OK(patient.db(), repair) << repair;
    } else if (!healed) {
      healed = true;
      ASSERT_TRUE(heal) << repair;
      heal(patient);
    }
  }
}

class Doctor : public ::testing::TestWithParam<DoctorCase> {};

TEST_P(Doctor, names_the_weakness_and_its_repair_takes_it_away) {
  const DoctorCase& one = GetParam();
  Patient patient;
  ASSERT_EQ(patient.rows(), Rows{});
  one.harm(patient);
  const Rows found = patient.rows();
  EXPECT_EQ(found, whole(one.rows, patient));
  const WeaknessRule& rule = weakness_rules[static_cast<size_t>(one.kind)];
  EXPECT_TRUE(std::any_of(found.begin(), found.end(), [&](const std::string& row) {
    return says(row, rule);
  })) << rule.problem;
  EXPECT_EQ(patient.rows(), found) << "to look changes nothing";
  repair(patient, found, one.heal);
  EXPECT_EQ(patient.rows(), Rows{});
  EXPECT_EQ(errors(patient.db()), Rows{});
  EXPECT_OK(patient.db(), claim("k", 7, w1) + ";" + append("k", 7, w1, 2, "two"));
}

INSTANTIATE_TEST_SUITE_P(Case, Doctor, ::testing::ValuesIn(doctor_cases()),
                         [](const auto& tested) { return tested.param.name; });

// Fence's authorizer refuses what some repairs do, so these switch it off and on again.
class DoctorUnderAuthorizer : public Doctor {};

// marks: long
TEST_P(DoctorUnderAuthorizer, repairs_leave_it_on) {
  Patient patient;
  GetParam().harm(patient);
  ASSERT_OK(patient.db(), "SELECT fence_config('authorizer', 1)");
  const Rows found = patient.rows();
  EXPECT_EQ(found.size(), GetParam().rows.size());
  repair(patient, found, {});
  EXPECT_EQ(patient.rows(), Rows{});
  EXPECT_EQ(patient.db().value("SELECT fence_config('authorizer')"), "1");
}

std::vector<DoctorCase> repaired_by_ddl() {
  std::vector<DoctorCase> cases;
  for (const DoctorCase& one : doctor_cases()) {
    if (!one.heal && one.kind >= Weakness::own_table_missing &&
        one.kind < Weakness::mode_optional) {
      cases.push_back(one);
    }
  }
  return cases;
}

INSTANTIATE_TEST_SUITE_P(Case, DoctorUnderAuthorizer, ::testing::ValuesIn(repaired_by_ddl()),
                         [](const auto& tested) { return tested.param.name; });

TEST(DoctorCoverage, every_kind_has_a_case) {
  // These depend on the version of SQLite: see tools/test_builds.py.
  std::set<Weakness> met = {Weakness::wal_reset, Weakness::defensive_blind};
  met.insert(Weakness::keys_idle);  // see test_doctor_keys.py
  for (const DoctorCase& one : doctor_cases()) met.insert(one.kind);
  for (const WeaknessRule& rule : weakness_rules) {
    EXPECT_EQ(met.count(rule.kind), 1u) << rule.problem;
  }
}

}  // namespace
}  // namespace fence::test
