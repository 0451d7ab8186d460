// What a thread has done, for the judge: one event a line in the report of its process.
#ifndef FENCE_REGRESS_THREADS_JOURNAL_H
#define FENCE_REGRESS_THREADS_JOURNAL_H

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace fence::threads {

// What became of a call.
enum class Fate : unsigned char {
  done,     // acknowledged
  refused,  // or not even tried: nothing of it may be there
  unknown,  // interrupted: all of it may be there, or nothing
};

struct Event {
  enum class Kind : unsigned char {
    entry,      // value: the payload; name: the code with which it was refused
    claim,      // number: the answer, -1 for NULL; value: the writer
    trim,       // number: up to where
    removal,    // of the whole key
    value,      // name in text; value
    own_entry,  // an entry that must be there in the end, and no other of the key
    own_key,    // in the end: number of its entries; value: its epoch
    increment,  // ns: the table; number: by how much a row was counted up
    row,        // ns: the table; number: the id; value: its text
    row_gone,   // number: the id
  };

  Kind kind = Kind::entry;
  Fate fate = Fate::done;
  std::string ns;
  std::string key;
  int64_t epoch = 0;
  int64_t number = 0;  // idx, or as said above
  std::string name;
  std::string value;
};

class Journal {
 public:
  void add(Event event) { events_.push_back(std::move(event)); }
  void count(const std::string& what, int64_t by = 1) { counts_[what] += by; }
  // Something that no call may answer.
  void unexpected(const std::string& text);
  void append(const Journal& other);

  const std::vector<Event>& events() const { return events_; }
  const std::map<std::string, int64_t>& counts() const { return counts_; }
  int64_t counted(const std::string& what) const;
  const std::vector<std::string>& faults() const { return faults_; }

  bool write(const std::string& path) const;
  // Adds what stands in a report; false: it is not whole.
  bool read(const std::string& path);

 private:
  std::vector<Event> events_;
  std::map<std::string, int64_t> counts_;
  std::vector<std::string> faults_;
};

}  // namespace fence::threads

#endif
