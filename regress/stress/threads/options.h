// What a run is told: by the command line, and by the parent to each of its processes.
#ifndef FENCE_REGRESS_THREADS_OPTIONS_H
#define FENCE_REGRESS_THREADS_OPTIONS_H

#include <cstdint>
#include <string>

namespace fence::threads {

struct Options {
  std::string directory;             // of the file and of what the processes report
  std::string journal_mode = "WAL";  // of the file
  std::string extension;             // fence.so, for the processes that load it
  uint64_t seed = 1;
  int processes = 4;
  int threads = 25;    // in each process
  int seconds = 20;    // at least; no operation begins after four times as long
  int operations = 0;  // of each thread at most; 0: until the time is over
  int process = -1;    // this is the process of that number; -1: the parent
  bool race = false;   // the threads also add to one plain number: it must be reported

  std::string file() const { return directory + "/fence.db"; }
  std::string report_of(int number) const {
    return directory + "/report." + std::to_string(number);
  }
};

}  // namespace fence::threads

#endif
