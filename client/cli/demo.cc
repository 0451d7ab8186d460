// The paused writer, played by this process (B) and a child (A).
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "client/cli/report.h"
#include "client/src/failure.h"
#include "fence/log.h"

namespace fence::cli {

namespace {

constexpr const char* demo_ns = "fence-demo";

void require(bool done, const char* what) {
  if (!done) {
    throw std::system_error(errno, std::generic_category(), what);
  }
}

// Ctrl-C waits until the folder is removed again: the play takes a moment.
class TemporaryFolder {
 public:
  TemporaryFolder() {
    sigemptyset(&ending_);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGPIPE}) {
      sigaddset(&ending_, signal);
    }
    sigprocmask(SIG_BLOCK, &ending_, nullptr);
    require(mkdtemp(path_.data()) != nullptr, "could not create a temporary directory");
  }
  ~TemporaryFolder() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
    sigprocmask(SIG_UNBLOCK, &ending_, nullptr);
  }
  const std::string& path() const noexcept { return path_; }

 private:
  std::string path_ = std::filesystem::temp_directory_path() / "fence-demo-XXXXXX";
  sigset_t ending_{};
};

struct Play {
  const Arguments& arguments;
  std::string url;
  std::string key =
      "order-" + std::to_string(std::chrono::system_clock::now().time_since_epoch().count());

  void say(const std::string& who, const std::string& what) const {
    print((arguments.has("json") ? json_line({"who", "what"}, {who, what})
                                 : who + "  " + printable(what)) +
          "\n");
  }

  Database open() const {
    Options options;
    options.install = !arguments.has("url");
    return Database::open(url, Fencing::required, options);
  }

  void append(const std::string& who, const Log& log, const std::string& entry) const {
    say(who, "appends '" + entry + "' at epoch " + std::to_string(log.epoch()) +
                 ": stored at idx " + std::to_string(log.append(entry).idx()));
  }

  // True: it was refused, as it must be.
  bool act_as_a() const {
    const Log log = Log::open(open(), demo_ns, key, 1);
    append("A", log, "created");
    say("A", "is paused by SIGSTOP");
    raise(SIGSTOP);
    say("A", "resumes, unaware of the takeover, and tries to append 'cancelled'");
    try {
      append("A", log, "cancelled");
      return false;
    } catch (const Refused& refusal) {
      say("A", "is refused: " + problem_of(refusal));
      return refusal.code() == Code::stale_epoch;
    }
  }

  bool act_as_b(pid_t a) const {
    int status = 0;
    require(waitpid(a, &status, WUNTRACED) == a, "waitpid");
    const Database database = open();
    const Log log = Log::open(database, demo_ns, key, 2);
    say("B", "claims the key at epoch 2");
    append("B", log, "shipped");
    const bool woke = WIFSTOPPED(status) && kill(a, SIGCONT) == 0 && waitpid(a, &status, 0) == a;
    std::string stored;
    for (const Entry& entry : log.read()) {
      stored += " '" + entry.payload + "'";
    }
    say("B", "reads the log:" + stored);
    database.query("SELECT " + database.qualified("fenced_delete($1, $2, 2, $3)"),
                   {demo_ns, key, database.writer()});
    return woke && status == 0 && stored == " 'created' 'shipped'";
  }
};

}  // namespace

Exit demo(const Arguments& arguments) {
  std::optional<TemporaryFolder> folder;
  const Play play{arguments, arguments.has("url")
                                 ? arguments.url()
                                 : "sqlite:" + folder.emplace().path() + "/demo.db"};
  const pid_t a = fork();
  require(a >= 0, "fork");
  if (a == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    try {
      _exit(play.act_as_a() ? 0 : 1);
    } catch (const std::exception&) {
      _exit(1);  // B meets the same, and says it
    }
  }
  return play.act_as_b(a) ? Exit::done : Exit::found;
}

}  // namespace fence::cli
