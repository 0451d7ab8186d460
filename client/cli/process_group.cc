#include "client/cli/process_group.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <atomic>
#include <csignal>
#include <set>

#include "client/src/doorbell.h"

namespace fence::cli {

struct ProcessGroup::Shared {
  std::atomic<Instant> deadline = Instant::max();
  std::atomic<pid_t> group = 0;  // which the command leads
  std::atomic<pid_t> session = 0;
  const pid_t runner = getpid();
  std::atomic<bool> missed_deadline = false;
  std::atomic<int> start_error = 0;
  std::atomic<bool> has_own_session = false;
  std::atomic<int> stopped_by = 0;  // The session's leader reports a stop of the command here.
  SuSessions su_sessions;
};

namespace {

constexpr int forwarded[] = {SIGHUP,  SIGINT,  SIGQUIT, SIGTERM, SIGUSR1,
                             SIGUSR2, SIGALRM, SIGTSTP, SIGCONT, SIGWINCH};
constexpr int ending[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};

std::atomic<bool> pending[NSIG];
std::atomic<int> last_ending = 0;  // of the signals that have come
std::atomic<Instant> impatient_from = Instant::max();
// Never freed: a signal can come at any time.
const Doorbell* doorbell = nullptr;
const Cancellation* waiting = nullptr;

bool is_ending(int number) { return std::ranges::count(ending, number) > 0; }

void note(int number) {
  const int saved = errno;
  if (is_ending(number)) {
    last_ending = number;
  }
  pending[number] = true;
  doorbell->ring();
  errno = saved;
}

// A signal that comes just before the command starts is noted, and so reaches the command.
void cancel_wait(int number) {
  note(number);
  waiting->cancel();
  // timeout(1) sends each signal twice, so a prompt second one shows no impatience.
  impatient_from = std::min(impatient_from.load(), now() + Duration(1000));
  if (now() >= impatient_from.load()) {
    ProcessGroup::end_by_signal();
  }
}

// An ignored signal stays ignored, and the command inherits that: nohup relies on it.
void handle_unless_ignored(int number, sighandler_t handler) {
  struct sigaction action {};
  sigaction(number, nullptr, &action);
  if (action.sa_handler != SIG_IGN) {
    std::signal(number, handler);
  }
}

// Blocks all signals in this thread for its lifetime.
struct SignalsBlocked {
  SignalsBlocked() {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
  }
  ~SignalsBlocked() { restore(); }
  void restore() const { pthread_sigmask(SIG_SETMASK, &before, nullptr); }
  sigset_t before{};
};

void check_call(bool done, const char* call) {
  if (!done) {
    throw std::system_error(errno, std::generic_category(), call);
  }
}

std::vector<char*> pointers_to(std::vector<std::string>& texts) {
  std::vector<char*> pointers(texts.size() + 1);
  std::ranges::transform(texts, pointers.begin(), [](std::string& text) { return text.data(); });
  return pointers;
}

void add_inherited(std::vector<std::string>* variables) {
  const std::vector<std::string> own = *variables;
  for (char** inherited = environ; *inherited != nullptr; ++inherited) {
    const std::string_view line = *inherited;
    const std::string_view name = line.substr(0, line.find('=') + 1);
    if (std::ranges::none_of(own, [&](const std::string& one) { return one.starts_with(name); })) {
      variables->emplace_back(line);
    }
  }
}

bool await_end_of_file(int file) {
  char unused = 0;
  return read(file, &unused, 1) == 0;
}

// Otherwise a connection or a lock would outlast its use in the parent. Each new descriptor is the
// lowest free one, and the parent has only a few of its own.
void close_files(int newest) {
  for (int file = newest + 256; file >= 0; --file) {
    close(file);
  }
}

}  // namespace

ProcessGroup::ProcessGroup(bool single_child) : single_child_(single_child) {
  void* memory =
      mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  check_call(memory != MAP_FAILED, "mmap");
  shared_ = new (memory) Shared;
  int ends[2];
  check_call(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) == 0,
             "socketpair");
  doorbell = new Doorbell;
  std::signal(SIGCHLD, note);
  // A warning that nobody reads must not end the run. The command would inherit SIG_IGN.
  handle_unless_ignored(SIGPIPE, [](int /*number*/) {});
  const SignalsBlocked blocked;  // for good in the watchdog
  watchdog_ = fork();
  check_call(watchdog_ >= 0, "fork");
  if (watchdog_ == 0) {
    setsid();  // Otherwise whoever kills our group or session would kill the watchdog too.
    close(ends[1]);
    watch(ends[0]);
  }
  close(ends[0]);
  lifeline_ = ends[1];
}

ProcessGroup::~ProcessGroup() {
  kill_all();
  if (watchdog_ != 0) {
    kill(watchdog_, SIGKILL);
    waitpid(watchdog_, nullptr, 0);
  }
  close(lifeline_);
  close(terminal_);
  munmap(shared_, sizeof(Shared));
}

void ProcessGroup::watch(int lifeline) const {
  prctl(PR_SET_NAME, "lease-watchdog");  // so that `killall -9 fence` leaves it to do its work
  Instant next_search;
  for (char nudges[256]; read(lifeline, nudges, sizeof nudges) != 0;) {
    if (now() >= next_search) {
      next_search = now() + Duration(1000);
      processes();  // If the runner is killed, su dies before it can show which session it made.
    }
    const Instant deadline = shared_->deadline;
    const pid_t group = shared_->group;
    if (group != 0 && now() >= deadline) {
      shared_->missed_deadline = true;
      break;
    }
    pollfd readable{lifeline, POLLIN, 0};
    const Duration nap = std::max(left_until(std::min(deadline, next_search)), Duration(1));
    poll(&readable, 1, static_cast<int>(nap.count()));
  }
  kill_all();
  _exit(0);
}

std::vector<Process> ProcessGroup::processes() const {
  if (shared_->group == 0) {
    return {};
  }
  const pid_t ancestor = shared_->has_own_session ? 0 : shared_->runner;
  return shared_->su_sessions.extend(processes_in(shared_->session, ancestor));
}

void ProcessGroup::signal_all(int number) const {
  std::set<pid_t> groups = {shared_->group};
  for (const Process& one : processes()) {
    groups.insert(one.group);
  }
  groups.erase(0);
  shared_->su_sessions.keep();
  for (const pid_t group : groups) {
    kill(-group, number);
  }
}

// A process can make a new group between the search and the signal, so this searches twice.
void ProcessGroup::kill_all() const {
  signal_all(SIGKILL);
  signal_all(SIGKILL);
}

void ProcessGroup::set_deadline(Instant deadline) {
  if (deadline < shared_->deadline.exchange(deadline)) {
    send(lifeline_, "", 1, MSG_NOSIGNAL);
  }
  if (now() >= deadline) {
    shared_->missed_deadline = true;
    kill_all();  // in case the watchdog was killed
  }
}

bool ProcessGroup::missed_deadline() const { return shared_->missed_deadline; }

int ProcessGroup::start_error() const { return shared_->start_error; }

void ProcessGroup::cancel_on_signal(const Cancellation& cancellation) {
  waiting = new Cancellation(cancellation);
  for (const int number : ending) {
    handle_unless_ignored(number, cancel_wait);
  }
}

bool ProcessGroup::has_ending_signal() { return last_ending != 0; }

void ProcessGroup::end_by_signal() {
  if (const int number = last_ending; number != 0) {
    std::signal(number, SIG_DFL);
    std::raise(number);
  }
}

void ProcessGroup::start(std::vector<std::string> command, std::vector<std::string> variables) {
  add_inherited(&variables);
  std::vector<char*> words = pointers_to(command);
  std::vector<char*> environment = pointers_to(variables);
  terminal_ = open("/dev/tty", O_RDWR | O_CLOEXEC);
  // In a pipeline another program may need the terminal: then the command gets it on first use.
  wants_terminal_ = isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0;
  // The command's orphans become our children, so that we can find them and wait for them.
  check_call(prctl(PR_SET_CHILD_SUBREAPER, 1) == 0, "prctl");
  int placed[2];  // It reads end-of-file once the command has its own group.
  check_call(pipe2(placed, O_CLOEXEC) == 0, "pipe");
  const SignalsBlocked blocked;
  for (const int number : forwarded) {
    handle_unless_ignored(number, note);
  }
  const pid_t child = fork();
  check_call(child >= 0, "fork");
  if (child == 0) {
    // A session also holds the groups that the command makes, as timeout(1) does. But a new session
    // would have no terminal.
    const pid_t parent = terminal_ < 0 ? fork_in_new_session(placed[1]) : shared_->runner;
    setpgid(0, 0);
    shared_->session = getsid(0);
    shared_->group = getpid();
    close(placed[1]);
    await_end_of_file(placed[0]);  // Otherwise it could stop a leader that still has the pipe.
    for (const int number : forwarded) {
      handle_unless_ignored(number, SIG_DFL);
    }
    blocked.restore();
    execute(parent, words.data(), environment.data());
  }
  close(placed[1]);
  check_call(await_end_of_file(placed[0]), "read");
  close(placed[0]);
  group_ = shared_->group;
  errno = shared_->start_error;
  check_call(group_ != 0, "fork");
}

// Returns only in the new process, with the ID of its parent, which leads the session. As the
// leader, the command could not call setpgid(), and TSTP would not stop its group.
pid_t ProcessGroup::fork_in_new_session(int newest_file) const {
  const pid_t leader = setsid();
  shared_->has_own_session = true;
  prctl(PR_SET_NAME, "lease-session");
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  const pid_t command = getppid() == shared_->runner ? fork() : -1;
  if (command < 0) {
    shared_->start_error = errno;
    _exit(126);
  }
  if (command > 0) {
    close_files(newest_file);
    lead_session(command);
  }
  return leader;
}

// Passes stops and signals on to the runner. It exits without reaping the command, so the runner
// inherits that with its status, and all other children.
void ProcessGroup::lead_session(pid_t command) const {
  sigset_t all;
  sigfillset(&all);
  for (;;) {
    siginfo_t event{};
    waitid(P_ALL, 0, &event, WEXITED | WNOHANG | WNOWAIT);
    if (event.si_pid == command) {
      kill(-command, SIGCONT);  // Our exit would send HUP to a group that has a stopped member.
      _exit(0);
    }
    if (event.si_pid != 0) {
      waitpid(event.si_pid, nullptr, 0);
    } else if (waitid(P_PID, command, &event, WSTOPPED | WCONTINUED | WNOHANG) == 0 &&
               event.si_pid != 0) {
      shared_->stopped_by = event.si_code == CLD_STOPPED ? event.si_status : 0;
      kill(shared_->runner, SIGCHLD);
    } else if (sigwaitinfo(&all, &event) > 0 && event.si_signo != SIGCHLD &&
               event.si_pid != shared_->runner) {
      kill(shared_->runner, event.si_signo);
    }
  }
}

// Runs between fork and exec of a process with threads, so it must not allocate or lock.
void ProcessGroup::execute(pid_t parent, char** command, char** variables) const {
  prctl(PR_SET_PDEATHSIG, SIGKILL);  // in case the watchdog is killed together with the parent
  if (getppid() != parent || now() >= shared_->deadline.load()) {
    shared_->missed_deadline = true;
    _exit(126);
  }
  if (wants_terminal_) {
    pass_terminal(getpgid(parent), getpid());
  }
  execvpe(command[0], command, variables);
  shared_->start_error = errno;
  _exit(errno == ENOENT ? 127 : 126);
}

bool ProcessGroup::supervise() {
  if (std::exchange(must_continue_, false) || pending[SIGCONT]) {
    pending[SIGCONT] = true;
    if (wants_terminal_) {
      pass_terminal(getpgrp(), group_);
    }
  }
  for (const int number : forwarded) {
    if (pending[number].exchange(false)) {
      forward(number);
    }
  }
  was_stopped_ = status_ ? was_stopped_ : last_ending != 0;
  reap();
  siginfo_t unused;
  const bool is_gone = status_ &&
                       waitid(P_PGID, group_, &unused, WEXITED | WNOHANG | WNOWAIT) != 0 &&
                       processes().empty();
  if (!is_gone && missed_deadline()) {
    not_stopped_ = beyond_reach();
  }
  if (is_gone || !not_stopped_.empty()) {
    pass_terminal(group_, getpgrp());
    was_asked_to_end_ = last_ending != 0;
    shared_->group = group_ = 0;
  }
  return group_ != 0;
}

// Returns all that is left if none of it may be killed, and otherwise nothing.
std::vector<Process> ProcessGroup::beyond_reach() const {
  std::vector<Process> left = processes();
  // The option hidepid of /proc hides the processes of other users.
  if (left.empty() && !may_signal(-group_)) {
    left.push_back({.id = group_, .name = "process group"});
  }
  const bool can_end = std::ranges::any_of(left, may_signal, &Process::id);
  return can_end ? std::vector<Process>() : left;
}

void ProcessGroup::reap() {
  int how = 0;
  for (pid_t child = 0; (child = waitpid(-1, &how, WNOHANG | WUNTRACED)) > 0;) {
    if (child == watchdog_ && !WIFSTOPPED(how)) {
      watchdog_ = 0;
    } else if (child == group_ && WIFSTOPPED(how)) {
      follow_stop(WSTOPSIG(how));
    } else if (child == group_) {
      wants_terminal_ = false;
      pass_terminal(group_, getpgrp());
      status_ = WIFEXITED(how) ? WEXITSTATUS(how) : 128 + WTERMSIG(how);
      if (WIFSIGNALED(how)) {
        shared_->su_sessions.keep();  // The terminal's Ctrl-C does not pass through this process.
      }
    } else if (child == shared_->session && WIFSTOPPED(how)) {
      kill(child, SIGCONT);  // A stopped leader would hide the command's end.
    }
  }
  if (const int number = shared_->stopped_by.exchange(0); number != 0 && !status_) {
    follow_stop(number);
  }
}

void ProcessGroup::forward(int number) const {
  if (is_ending(number)) {
    processes();
    shared_->su_sessions.keep();
  }
  const bool is_request =
      number == SIGTERM || number == SIGHUP || number == SIGUSR1 || number == SIGUSR2;
  if (single_child_ && is_request && !status_) {
    kill(group_, number);  // the command leads its group
  } else {
    signal(number);
  }
}

// The shell knows only our process group, so that must stop when the terminal stops the command.
void ProcessGroup::follow_stop(int number) {
  const bool had_terminal = pass_terminal(group_, getpgrp());
  if (number == SIGSTOP && !had_terminal) {
    return;  // whoever sent it will continue it
  }
  const bool needs_terminal = number == SIGTTIN || number == SIGTTOU;
  wants_terminal_ = wants_terminal_ || needs_terminal;
  if (needs_terminal && pass_terminal(getpgrp(), group_)) {
    signal(SIGCONT);
    return;
  }
  const sighandler_t handler = std::signal(SIGTSTP, SIG_DFL);
  kill(had_terminal ? 0 : getpid(), SIGTSTP);
  std::signal(SIGTSTP, handler);
  // Left to the next supervise(), so that the caller first checks its lease.
  must_continue_ = true;
}

// Returns whether `from` was in the foreground.
bool ProcessGroup::pass_terminal(pid_t from, pid_t to) const {
  const SignalsBlocked blocked;  // or a caller in the background would get SIGTTOU
  return tcgetpgrp(terminal_) == from && tcsetpgrp(terminal_, to) == 0;
}

void ProcessGroup::wait(Instant end) { doorbell->wait(-1, end); }
void ProcessGroup::wake() { doorbell->ring(); }

void ProcessGroup::signal(int number) const {
  if (group_ != 0) {
    kill(-group_, number);
  }
}

}  // namespace fence::cli
