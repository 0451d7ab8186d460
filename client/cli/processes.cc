#include "client/cli/processes.h"

#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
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

std::map<pid_t, Member> members_of(pid_t session) {
  std::map<pid_t, Member> members;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", ignored)) {
    Member one;
    std::istringstream(entry.path().filename()) >> one.id;
    if (one.id == 0 || getsid(one.id) != session) {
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
  const std::map<pid_t, Member> members = members_of(session);
  std::vector<Process> found;
  for (const auto& [id, one] : members) {
    if (!one.has_exited && (ancestor == 0 || (one.group != getpgid(ancestor) &&
                                              descends_from(ancestor, one, members)))) {
      found.push_back(one);
    }
  }
  return found;
}

bool may_signal(pid_t target) { return kill(target, 0) == 0 || errno != EPERM; }

}  // namespace fence::cli
