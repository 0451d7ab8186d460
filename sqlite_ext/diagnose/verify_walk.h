// Goes through the keys for fence_verify, with three walks side by side: over records, entries and
// values. The order comes from the tables' indexes and the values from the tables themselves,
// because a damaged file may say two things.
#ifndef FENCE_SQLITE_EXT_VERIFY_WALK_H
#define FENCE_SQLITE_EXT_VERIFY_WALK_H

#include "sqlite_ext/diagnose/verify_report.h"
#include "sqlite_ext/engine/walk.h"

namespace fence {

// A name as it is stored, which in a damaged file may have any type and length.
class RawName {
 public:
  RawName() = default;
  ~RawName() { sqlite3_free(bytes_); }
  RawName(const RawName&) = delete;
  RawName& operator=(const RawName&) = delete;

  // It fails without memory.
  void copy(Call& call, const Row& row, int column);
  bool is(const Row& row, int column) const;

 private:
  int type_ = SQLITE_NULL;
  double number_ = 0;
  size_t size_ = 0;
  size_t capacity_ = 0;
  char* bytes_ = nullptr;
};

// The walks are merged here and not by a UNION, which would fail if one table were missing and
// would compare by collations that the application can replace.
class KeyWalk {
 public:
  void start(Call& call, const VerifyRange& range);
  // Fills the report with the problems of the next key. If there is none, it reports the tables
  // that could not be read, and returns false. The report means nothing after a failure.
  bool next(Call& call, const Maybe<SealKey>& seal_key, VerifyReport& report);

 private:
  const Walk* first_walk() const;
  bool is_at_key(const Walk& walk) const;

  Walk records_;
  Walk entries_;
  Walk values_;
  RawName ns_;
  RawName key_;
};

}  // namespace fence

#endif
