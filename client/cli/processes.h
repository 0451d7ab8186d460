// Finds the processes that a command of `fence run` has started.
#ifndef FENCE_CLI_PROCESSES_H
#define FENCE_CLI_PROCESSES_H

#include <sys/types.h>

#include <string>
#include <vector>

namespace fence::cli {

struct Process {
  pid_t id = 0;
  pid_t parent = 0;
  pid_t group = 0;
  std::string name;
};

// The processes of a session that have not exited, as /proc shows them. Unless `ancestor` is 0,
// only those that descend from that process and have left its process group.
std::vector<Process> processes_in(pid_t session, pid_t ancestor);

// False if kill() would be refused for this process or group, as it is for another user's.
bool may_signal(pid_t target);

}  // namespace fence::cli

#endif
