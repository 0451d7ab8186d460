// Reads tables that may be damaged, for fence_verify, fence_doctor and the checks of the schema.
#ifndef FENCE_SQLITE_EXT_WALK_H
#define FENCE_SQLITE_EXT_WALK_H

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

// The keys that are asked about. A part that is empty stands for all.
struct VerifyRange {
  std::string_view ns;
  std::string_view key;
};

// Whether the error says that the file is damaged, and not that this was a bad moment to read.
bool is_damage(int rc);

// The rows of one statement. It can outlive a call, as a cursor of a virtual table does.
class Walk : public Row {
 public:
  Walk() = default;
  ~Walk() { stop(); }
  Walk(const Walk&) = delete;
  Walk& operator=(const Walk&) = delete;

  // Goes to the first row. A %s in `sql` stands for the range, whose texts must outlive the walk.
  // If the table cannot be read, there are no rows and readable() is false. The call fails only
  // for an error that says nothing about the file, such as an interrupt or a lack of memory.
  void start(Call& call, const char* sql, const VerifyRange& range = {});
  void advance(Call& call);
  void stop();

  // It is false after a start or an advance in a call that has failed.
  bool at_row() const { return at_row_; }
  bool readable() const { return readable_; }

 private:
  void end(Call& call, int rc);

  bool at_row_ = false;
  bool readable_ = true;
};

}  // namespace fence

#endif
