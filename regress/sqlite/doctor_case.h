// What the tests of fence_doctor are made of: for each kind of weakness, how it comes about
// in a healthy file on a healthy connection, the rows that say so, and where the repair is
// no SQL, what it says, done by hand. The repairs themselves are run as they are printed.
#ifndef FENCE_REGRESS_SQLITE_DOCTOR_CASE_H
#define FENCE_REGRESS_SQLITE_DOCTOR_CASE_H

#include <functional>
#include <memory>
#include <optional>

#include "regress/sqlite/verified_file.h"
#include "sqlite_ext/diagnose/doctor_kinds.h"

namespace fence::test {

// What statfs() says of the type of every file, for the extension too; 0: what is so.
extern int64_t file_system_type;

// A fenced file in WAL mode on a connection without a weakness: 'k' is w1's at epoch 7.
class Patient {
 public:
  Patient();
  ~Patient() { file_system_type = 0; }

  Database& db() { return *db_; }
  // The same connection again, as the application should have it.
  void reopen(const std::string& how = "", const char* vfs = nullptr);
  void close() { db_.reset(); }
  // On a connection without the extension.
  void plain(const std::string& sql);
  // The same with triggers off and the schema writable.
  void edit(const std::string& sql) { test::edit(path, sql); }
  // The whole file, as it was; and back, whatever became of it.
  void back_up();
  void restore();

  // "severity|object|problem|repair", in the order in which they come.
  // Without the row that only another version of SQLite takes away.
  Rows rows() {
    return db().rows("SELECT * FROM fence_doctor WHERE problem NOT LIKE '%WAL-reset%'");
  }

  TemporaryDirectory directory;
  std::string path = directory.file("fence.db");
  std::string backup = directory.file("backup.db");
  std::unique_ptr<Database> other;  // another connection

 private:
  std::unique_ptr<Database> db_;
};

using Treatment = std::function<void(Patient&)>;

struct DoctorCase {
  Weakness kind = Weakness::count_;
  std::string name;
  Treatment harm;
  Rows rows;       // @: the path of the file
  Treatment heal;  // what the comments among the repairs say
};

// Without this GoogleTest prints the bytes, and valgrind reports the padding among them.
inline void PrintTo(const DoctorCase& one, std::ostream* out) { *out << one.name; }

// All cases; they register themselves.
std::vector<DoctorCase>& doctor_cases();
struct DoctorCases {
  DoctorCases(std::initializer_list<DoctorCase> cases) {
    doctor_cases().insert(doctor_cases().end(), cases);
  }
};

inline Treatment sql(const std::string& text) {
  return [text](Patient& patient) { ASSERT_OK(patient.db(), text); };
}
inline Treatment plain(const std::string& text) {
  return [text](Patient& patient) { patient.plain(text); };
}
inline Treatment edited(const std::string& text) {
  return [text](Patient& patient) { patient.edit(text); };
}
// A backup is made before, and put back where a repair says so.
inline Treatment backed_up(const Treatment& harm) {
  return [harm](Patient& patient) {
    patient.back_up();
    harm(patient);
  };
}
inline void restore(Patient& patient) { patient.restore(); }
inline void reopen(Patient& patient) { patient.reopen(); }

}  // namespace fence::test

#endif
