// What the kinds of work on keys have in common for which all threads fight.
#ifndef FENCE_REGRESS_THREADS_HOT_H
#define FENCE_REGRESS_THREADS_HOT_H

#include "regress/stress/threads/worker.h"

namespace fence::threads {

// What somebody hears who has lost the key.
inline const Codes lost = {"ZF001", "ZF002", "ZF003"};

inline std::string hot_key(Worker& worker) { return "k" + std::to_string(worker.below(6)); }

// In "log" nothing is ever taken away, entries of "trim" are trimmed, keys of "mortal" are
// deleted and purged as well, those of "job" are keys of rows, too.
inline Name any_hot_name(Worker& worker) {
  static const char* const namespaces[] = {"log", "log", "trim", "mortal", "job"};
  return {namespaces[worker.below(5)], hot_key(worker)};
}

// One that the thread believes to own, if there is one.
inline Name hot_name(Worker& worker) {
  const Name* held = worker.some_held({"log", "trim", "mortal", "job"});
  return held == nullptr ? any_hot_name(worker) : *held;
}

// Claims the key, now and then: who has lost one does not take it back at once.
void come_back(Worker& worker, const Name& name);

}  // namespace fence::threads

#endif
