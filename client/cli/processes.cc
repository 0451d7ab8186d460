#include "client/cli/processes.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <sstream>

namespace fence::cli {

namespace {

// A zombie stays in the result, because its children can still name it as their parent.
struct Member : Process {
  bool has_exited = false;
};

ptrdiff_t threads_of(const std::filesystem::path& process) {
  std::error_code ignored;
  ptrdiff_t count = 0;
  for (std::filesystem::directory_iterator one(process / "task", ignored), end; one != end;
       one.increment(ignored)) {
    ++count;
  }
  return count;
}

std::map<pid_t, Member> read_processes(const std::function<bool(pid_t)>& is_wanted) {
  std::map<pid_t, Member> members;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", ignored)) {
    Member one;
    std::istringstream(entry.path().filename()) >> one.id;
    if (one.id == 0 || !is_wanted(one.id)) {
      continue;
    }
    // The name stands in parentheses, and can hold any character.
    std::string line;
    std::getline(std::ifstream(entry.path() / "stat"), line, '\0');
    const size_t begin = line.find('(') + 1;
    const size_t end = line.rfind(')');
    char state = 0;
    if (end != std::string::npos &&
        std::istringstream(line.substr(end + 1)) >> state >> one.parent >> one.group) {
      one.name = line.substr(begin, end - begin);
      // A process whose first thread has ended also looks like a zombie.
      one.has_exited = (state == 'Z' || state == 'X') && threads_of(entry.path()) <= 1;
      members[one.id] = one;
    }
  }
  return members;
}

bool descends_from(pid_t ancestor, const Process& process, const std::map<pid_t, Member>& members) {
  const auto parent = members.find(process.parent);
  return process.parent == ancestor ||
         (parent != members.end() && descends_from(ancestor, parent->second, members));
}

}  // namespace

std::vector<Process> processes_in(pid_t session, pid_t ancestor) {
  const std::map<pid_t, Member> members =
      read_processes([&](pid_t id) { return getsid(id) == session; });
  std::vector<Process> found;
  for (const auto& [id, one] : members) {
    if (!one.has_exited && (ancestor == 0 || (one.group != getpgid(ancestor) &&
                                              descends_from(ancestor, one, members)))) {
      found.push_back(one);
    }
  }
  return found;
}

std::vector<Process> SuSessions::extend(std::vector<Process> job) {
  for (Slot& slot : slots_) {
    if (pid_t session = slot.session; session != 0) {
      const std::vector<Process> members = processes_in(session, 0);
      const bool has_leader = std::ranges::count(members, session, &Process::id) > 0;
      if (has_leader || (slot.is_kept && !members.empty())) {
        job.insert(job.end(), members.begin(), members.end());
      } else if (slot.session.compare_exchange_strong(session, 0)) {
        slot.is_kept = false;
      }
    }
  }
  std::map<pid_t, Member> leaders;
  // The list grows meanwhile, and what is added may call su again.
  for (size_t i = 0; i < job.size(); ++i) {
    if (job[i].name != "su" && job[i].name != "runuser") {
      continue;
    }
    if (leaders.empty()) {
      leaders = read_processes([](pid_t id) { return getsid(id) == id; });
    }
    for (const auto& [session, leader] : leaders) {
      if (leader.parent == job[i].id && note(session)) {
        std::ranges::copy(processes_in(session, 0), std::back_inserter(job));
      }
    }
  }
  return job;
}

void SuSessions::keep() {
  for (Slot& slot : slots_) {
    slot.is_kept = slot.session != 0;
  }
}

// False if it is noted already, or if no slot is free.
bool SuSessions::note(pid_t session) {
  const auto has_it = [&](const Slot& slot) { return slot.session == session; };
  const auto takes_it = [&](Slot& slot) {
    pid_t none = 0;
    return slot.session.compare_exchange_strong(none, session);
  };
  return std::ranges::none_of(slots_, has_it) && std::ranges::any_of(slots_, takes_it);
}

bool may_signal(pid_t target) { return kill(target, 0) == 0 || errno != EPERM; }

}  // namespace fence::cli
