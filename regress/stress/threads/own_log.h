// A key that belongs to one thread, and what must be stored of it.
#ifndef FENCE_REGRESS_THREADS_OWN_LOG_H
#define FENCE_REGRESS_THREADS_OWN_LOG_H

#include <cstdint>
#include <map>
#include <string>
#include <tuple>

namespace fence::threads {

// The log as its reader sees it.
struct OwnContent {
  std::map<int64_t, std::pair<int64_t, std::string>> entries;  // idx: epoch, payload
  std::map<std::string, std::string> values;
  int64_t epoch = 0;

  bool operator==(const OwnContent& other) const {
    return std::tie(entries, values, epoch) == std::tie(other.entries, other.values, other.epoch);
  }
};

struct OwnLog {
  OwnContent content;
  std::string writer;
  int64_t last = -1;     // greatest idx ever stored in this life
  int64_t trimmed = -1;  // nothing is stored up to here
  bool has_row = false;  // in the table "mine"
  int64_t row = 0;       // what it holds
  bool known = false;    // no call was left without an answer when the time was over
};

}  // namespace fence::threads

#endif
