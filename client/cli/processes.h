// Finds the processes that a command of `fence run` has started.
#ifndef FENCE_CLI_PROCESSES_H
#define FENCE_CLI_PROCESSES_H

#include <sys/types.h>

#include <array>
#include <atomic>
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

// The sessions that `su -c` and `runuser -c` have made for a job. Each belongs to the job until its
// leader exits, as su then does. They are noted here, because su dies first when the job is
// stopped. Several processes may use one object in shared memory.
class SuSessions {
 public:
  // Notes the sessions that these processes are waiting for, and adds the members of all noted
  // ones.
  std::vector<Process> extend(std::vector<Process> job);
  // Call it before a signal that may kill their leaders. Those that are noted then belong to the
  // job until they are empty.
  void keep();

 private:
  struct Slot {
    std::atomic<pid_t> session = 0;
    std::atomic<bool> is_kept = false;
  };

  bool note(pid_t session);

  std::array<Slot, 1024> slots_;
};

// False if kill() would be refused for this process or group, as it is for another user's.
bool may_signal(pid_t target);

}  // namespace fence::cli

#endif
