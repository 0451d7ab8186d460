// What must hold of the file when all threads have ended, given what they were told.
#ifndef FENCE_REGRESS_THREADS_JUDGE_H
#define FENCE_REGRESS_THREADS_JUDGE_H

#include "regress/stress/threads/journal.h"
#include "regress/stress/threads/options.h"

namespace fence::threads {

// Every fault that was found, in words; empty: all is as it must be.
std::vector<std::string> judge(const Options& options, const Journal& journal);

}  // namespace fence::threads

#endif
