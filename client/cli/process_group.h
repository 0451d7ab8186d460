// The command of `fence run`: its processes do not outlive this process or a deadline.
#ifndef FENCE_CLI_PROCESS_GROUP_H
#define FENCE_CLI_PROCESS_GROUP_H

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "client/cli/processes.h"
#include "client/src/clock.h"
#include "fence/session.h"

namespace fence::cli {

// "The group" is the command and all that it starts, apart from what moves to another session
// other than by su or runuser. A process can have one. Failed system calls throw std::system_error.
class ProcessGroup {
 public:
  // Forks the watchdog, a process that kills the group at the deadline or when this process dies.
  // So the deadline also holds while this process is stopped or hangs. Call it before opening the
  // database, whose sockets and file locks the watchdog must not inherit.
  // With single_child, the signals that ask a server to end or reload are forwarded only to the
  // command, which then decides what its own children get.
  explicit ProcessGroup(bool single_child);
  ProcessGroup(const ProcessGroup&) = delete;
  // Kills the group if it still runs, and ends the watchdog.
  ~ProcessGroup();

  // When the group is to get SIGKILL. Set it before start(), and move it as often as needed.
  void set_deadline(Instant deadline);
  // Whether the deadline passed before the group was seen to end.
  bool missed_deadline() const;

  // Until start(), a signal that would end this process cancels instead. Another one ends it, if it
  // comes at least a second later.
  static void cancel_on_signal(const Cancellation& cancellation);
  // Ends this process by the signal that has cancelled, if there was one.
  static void end_by_signal();

  // Starts the command, found in PATH. variables: NAME=VALUE, added to the environment. From now
  // on, signals to this process are forwarded by supervise(), to the command's own process group.
  void start(std::vector<std::string> command, std::vector<std::string> variables);
  // Forwards signals, follows job control and reaps. Returns false once the whole group is gone, or
  // if the deadline has passed and this process may not kill any of the rest.
  bool supervise();
  // Sleeps until supervise() has work, wake() is called, or `end`.
  static void wait(Instant end);
  static void wake();
  // Those of the group that still run. It also notes the sessions of su.
  std::vector<Process> processes() const;
  void signal_all(int number) const;
  // Those that supervise() has left running. If the command is among them, it has no status.
  const std::vector<Process>& not_stopped() const { return not_stopped_; }

  // Of the command, once it has ended: its exit status, 128 plus the number of the signal that
  // killed it, 127 if it was not found, or 126 if it could not be run.
  std::optional<int> status() const { return status_; }
  // Whether the group was still running when this process got a signal that ends a process by
  // default. Then even a status of 0 does not show that its work is done.
  bool was_asked_to_end() const { return was_asked_to_end_; }
  // Whether that signal came before the command itself had ended.
  bool was_stopped() const { return was_stopped_; }
  // Whether this process has got such a signal at any time.
  static bool has_ending_signal();
  // The errno with which the command could not be run, or 0.
  int start_error() const;

 private:
  struct Shared;

  [[noreturn]] void watch(int lifeline) const;
  [[noreturn]] void execute(pid_t parent, char** command, char** variables) const;
  pid_t fork_in_new_session(int newest_file) const;
  [[noreturn]] void lead_session(pid_t command) const;
  void reap();
  std::vector<Process> beyond_reach() const;
  void signal(int number) const;
  void kill_all() const;
  void forward(int number) const;
  void follow_stop(int number);
  bool pass_terminal(pid_t from, pid_t to) const;

  const bool single_child_;
  Shared* shared_;  // with the watchdog, the session's leader, and the command until its exec
  pid_t watchdog_ = 0;
  int lifeline_ = -1;  // the watchdog reads end-of-file from it when this process dies
  pid_t group_ = 0;    // 0 before the start and after the end
  int terminal_ = -1;
  bool wants_terminal_ = false;
  bool must_continue_ = false;
  bool was_asked_to_end_ = false;
  bool was_stopped_ = false;
  std::optional<int> status_;
  std::vector<Process> not_stopped_;
};

}  // namespace fence::cli

#endif
