// Processes and threads on one file, a connection for each thread, all calls that there are.
//
//   threads [--seed N] [--journal WAL|DELETE] [--processes N] [--threads N] [--seconds N]
//           [--operations N] [--race]
//
// The parent starts itself once for each process, waits for them and judges the file by what the
// threads were told. Exits with 0 if all was as it must be. Built with -fsanitize=thread, a race in
// any process fails it as well. --race: the threads add to one plain number, which must be
// reported.
#include <spawn.h>
#include <sys/wait.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iterator>
#include <thread>

#include "regress/stress/threads/judge.h"
#include "regress/stress/threads/worker.h"

extern char** environ;

namespace fence::threads {

namespace {

constexpr size_t most_shown = 12;

// Of what a run must have met to be worth anything.
constexpr const char* must_have_come[] = {"claims",
                                          "entries stored",
                                          "entries not stored",
                                          "transactions",
                                          "doomed transactions",
                                          "published",
                                          "deletes",
                                          "verified",
                                          "connections",
                                          "asserted transactions",
                                          "asserted in vain",
                                          "stale assertions",
                                          "changes of protection",
                                          "tried again",
                                          "interrupted",
                                          "BUSY_SNAPSHOT",
                                          "ZF001",
                                          "ZF002",
                                          "ZF003",
                                          "ZF004",
                                          "ZF005",
                                          "ZF009",
                                          "ZF012",
                                          "ZF013",
                                          "ZF020"};

bool read_options(int count, char** arguments, Options* options) {
  for (int i = 1; i < count; ++i) {
    const std::string name = arguments[i];
    if (name == "--race") {
      options->race = true;
      continue;
    }
    if (++i >= count) {
      return false;
    }
    const char* value = arguments[i];
    if (name == "--seed") {
      options->seed = std::strtoull(value, nullptr, 10);
    } else if (name == "--journal") {
      options->journal_mode = value;
    } else if (name == "--processes") {
      options->processes = std::atoi(value);
    } else if (name == "--threads") {
      options->threads = std::atoi(value);
    } else if (name == "--seconds") {
      options->seconds = std::atoi(value);
    } else if (name == "--operations") {
      options->operations = std::atoi(value);
    } else if (name == "--process") {
      options->process = std::atoi(value);
    } else if (name == "--directory") {
      options->directory = value;
    } else {
      return false;
    }
  }
  return true;
}

// Whoever takes a mutex after another thread comes after it, for ThreadSanitizer too, whatever else
// they do. So half of the processes go without the one that SQLite takes for each piece of memory.
void take_fewer_mutexes() { sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0); }

int run_process(const Options& options) {
  if (options.process % 4 >= 2) {
    take_fewer_mutexes();
  }
  Process process(options);
  std::vector<std::unique_ptr<Worker>> workers;
  std::vector<std::thread> threads;
  for (int i = 0; i < options.threads; ++i) {
    workers.push_back(std::make_unique<Worker>(&process, i));
  }
  for (const auto& worker : workers) {
    threads.emplace_back([&worker] { worker->run(); });
  }
  Journal journal;
  for (size_t i = 0; i < threads.size(); ++i) {
    threads[i].join();
    journal.append(workers[i]->journal());
  }
  journal.count("processes that did enough", process.has_done_enough() ? 1 : 0);
  return journal.write(options.report_of(options.process)) ? 0 : 1;
}

const char* const file_sql[] = {
    "SELECT fence_install()",
    "CREATE TABLE doomed(text)",
    "CREATE TABLE counter(key TEXT PRIMARY KEY, n INTEGER NOT NULL)",
    "CREATE TABLE item(id INTEGER PRIMARY KEY, key TEXT NOT NULL, code TEXT UNIQUE, text TEXT)",
    "CREATE TABLE mine(key TEXT PRIMARY KEY, n INTEGER) WITHOUT ROWID",
    "CREATE TABLE moody(key TEXT PRIMARY KEY, n INTEGER, text TEXT)",
    "INSERT INTO counter VALUES ('k0', 0), ('k1', 0), ('k2', 0), ('k3', 0), ('k4', 0), ('k5', 0)",
    "SELECT fence_protect('counter', 'job', '[\"key\"]')",
    "SELECT fence_protect('item', 'job', '[\"key\"]')",
    "SELECT fence_protect('mine', 'own', '[\"key\"]')"};

// After the threads: the last change of its protection may have been half of two.
const char* const mend_sql[] = {"DROP INDEX IF EXISTS moody_unique",
                                "SELECT fence_protect('moody', 'moody', '[\"key\"]')"};

template <size_t count>
bool run_sql(const Options& options, const char* const (&statements)[count]) {
  Connection db;
  std::string error = db.open(options, Connection::Linkage::linked, 10000);
  for (const std::string sql : statements) {
    const Answer answer = db.run(sql);
    error += answer.ok() ? "" : sql + ": " + answer.text();
  }
  if (!error.empty()) {
    std::fprintf(stderr, "threads: %s\n", error.c_str());
  }
  return error.empty();
}

bool make_file(const Options& options) {
  const std::string mode = "PRAGMA journal_mode = " + options.journal_mode;
  const char* const mode_sql[] = {mode.c_str()};
  return run_sql(options, mode_sql) && run_sql(options, file_sql);
}

pid_t start_process(const Options& options, int number) {
  std::vector<std::string> texts = {"/proc/self/exe",
                                    "--process",
                                    std::to_string(number),
                                    "--directory",
                                    options.directory,
                                    "--seed",
                                    std::to_string(options.seed),
                                    "--threads",
                                    std::to_string(options.threads),
                                    "--seconds",
                                    std::to_string(options.seconds),
                                    "--operations",
                                    std::to_string(options.operations)};
  if (options.race) {
    texts.emplace_back("--race");
  }
  std::vector<char*> arguments;
  for (std::string& text : texts) {
    arguments.push_back(text.data());
  }
  arguments.push_back(nullptr);
  pid_t pid = -1;
  const int rc = posix_spawn(&pid, "/proc/self/exe", nullptr, nullptr, arguments.data(), environ);
  return rc == 0 ? pid : -1;
}

// How the process ended, in words; empty: well.
std::string end_of(pid_t pid) {
  int status = 0;
  if (pid < 0 || waitpid(pid, &status, 0) != pid) {
    return "was not started";
  }
  if (WIFSIGNALED(status)) {
    return "was ended by signal " + std::to_string(WTERMSIG(status));
  }
  const int code = WEXITSTATUS(status);
  return code == 0 ? "" : "has exited with " + std::to_string(code);
}

void show(const char* what, const std::vector<std::string>& faults) {
  std::printf("  %s: %zu\n", what, faults.size());
  for (size_t i = 0; i < faults.size() && i < most_shown; ++i) {
    std::printf("    %s\n", faults[i].c_str());
  }
}

// Waits for the processes and reads what they report; what is wrong with them themselves.
std::vector<std::string> collect(const Options& options, const std::vector<pid_t>& processes,
                                 Journal* journal) {
  std::vector<std::string> faults;
  for (int i = 0; i < options.processes; ++i) {
    const std::string end = end_of(processes[static_cast<size_t>(i)]);
    if (!end.empty()) {
      faults.push_back("process " + std::to_string(i) + " " + end);
    }
    if (!journal->read(options.report_of(i))) {
      faults.push_back("process " + std::to_string(i) + " has left no whole report");
    }
  }
  // On a machine that is too busy for it less will do.
  const bool enough = journal->counted("processes that did enough") == options.processes;
  for (const char* one : must_have_come) {
    // Without WAL no snapshot grows old: a reader holds the writer up instead.
    const bool possible = std::strcmp(one, "BUSY_SNAPSHOT") != 0 || options.journal_mode == "WAL";
    if (enough && possible && journal->counted(one) == 0) {
      faults.push_back(std::string("never came: ") + one);
    }
  }
  if (options.operations == 0 && journal->counted("entries stored") == 0) {
    faults.emplace_back("nothing was stored");
  }
  return faults;
}

int run_parent(Options options) {
  std::string folder = (std::filesystem::temp_directory_path() / "fence-threads-XXXXXX").string();
  if (mkdtemp(folder.data()) == nullptr) {
    return 2;
  }
  options.directory = folder;
  if (!make_file(options)) {
    return 2;
  }
  std::vector<pid_t> processes;
  for (int i = 0; i < options.processes; ++i) {
    processes.push_back(start_process(options, i));
  }
  Journal journal;
  auto ended = collect(options, processes, &journal);
  if (!run_sql(options, mend_sql)) {
    ended.emplace_back("the table moody cannot be protected again");
  }
  const auto stored = judge(options, journal);
  std::printf("seed %llu, %s:", static_cast<unsigned long long>(options.seed),
              options.journal_mode.c_str());
  for (const auto& [what, count] : journal.counts()) {
    std::printf(" %lld %s,", static_cast<long long>(count), what.c_str());
  }
  std::printf(" %d processes of %d threads\n", options.processes, options.threads);
  if (ended.empty() && stored.empty() && journal.faults().empty()) {
    std::filesystem::remove_all(options.directory);
    return 0;
  }
  show("faults of the run", ended);
  show("faults of the file", stored);
  show("faults of answers", journal.faults());
  std::printf("  the file is kept: %s\n", options.file().c_str());
  return 1;
}

}  // namespace

int main(int count, char** arguments) {
  Options options;
  const char* extension = std::getenv("FENCE_EXTENSION");
  options.extension = extension == nullptr ? "build/sqlite/fence.so" : extension;
  if (!read_options(count, arguments, &options)) {
    std::fprintf(stderr, "usage: see the head of regress/stress/threads/main.cc\n");
    return 2;
  }
  return options.process < 0 ? run_parent(options) : run_process(options);
}

}  // namespace fence::threads

int main(int count, char** arguments) { return fence::threads::main(count, arguments); }
