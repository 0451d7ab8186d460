#include "regress/stress/threads/journal.h"

#include <algorithm>
#include <fstream>
#include <sstream>

namespace fence::threads {

namespace {

// More of them say nothing new.
constexpr size_t most_faults = 50;

const char end_mark[] = "end";

std::vector<std::string> fields_of(const std::string& line) {
  std::vector<std::string> fields;
  std::istringstream stream(line);
  for (std::string field; std::getline(stream, field, '\t');) {
    fields.push_back(field);
  }
  fields.resize(std::max<size_t>(fields.size(), 9));  // the last ones may be empty
  return fields;
}

}  // namespace

void Journal::unexpected(const std::string& text) {
  if (faults_.size() < most_faults) {
    std::string line = text;
    std::replace(line.begin(), line.end(), '\n', ' ');
    std::replace(line.begin(), line.end(), '\t', ' ');
    faults_.push_back(line);
  }
}

void Journal::append(const Journal& other) {
  events_.insert(events_.end(), other.events_.begin(), other.events_.end());
  for (const auto& [what, count] : other.counts_) {
    counts_[what] += count;
  }
  for (const std::string& fault : other.faults_) {
    unexpected(fault);
  }
}

int64_t Journal::counted(const std::string& what) const {
  const auto found = counts_.find(what);
  return found == counts_.end() ? 0 : found->second;
}

bool Journal::write(const std::string& path) const {
  std::ofstream file(path);
  for (const Event& one : events_) {
    file << "event\t" << static_cast<int>(one.kind) << '\t' << static_cast<int>(one.fate) << '\t'
         << one.ns << '\t' << one.key << '\t' << one.epoch << '\t' << one.number << '\t' << one.name
         << '\t' << one.value << '\n';
  }
  for (const auto& [what, count] : counts_) {
    file << "count\t" << what << '\t' << count << '\n';
  }
  for (const std::string& fault : faults_) {
    file << "fault\t" << fault << '\n';
  }
  file << end_mark << '\n';
  file.close();
  return file.good();
}

bool Journal::read(const std::string& path) {
  std::ifstream file(path);
  std::string line;
  bool whole = false;
  while (std::getline(file, line)) {
    const std::vector<std::string> fields = fields_of(line);
    whole = fields[0] == end_mark;
    if (fields[0] == "event") {
      add({static_cast<Event::Kind>(std::stoi(fields[1])), static_cast<Fate>(std::stoi(fields[2])),
           fields[3], fields[4], std::stoll(fields[5]), std::stoll(fields[6]), fields[7],
           fields[8]});
    } else if (fields[0] == "count") {
      count(fields[1], std::stoll(fields[2]));
    } else if (fields[0] == "fault") {
      unexpected(fields[1]);
    }
  }
  return whole;
}

}  // namespace fence::threads
