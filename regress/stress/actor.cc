// A process of the soak, which works through the client library and writes down what it believes
// (history.py):
//
//     actor writer|holder|owner|claimer URL NAME ADDRESS HISTORY [ORDER]
//
// An order, also a line on its input, is `STOP|KILL before|inside|after TEXT`: it sends itself that
// signal at its next statement with TEXT. After `HANG`, an owner's work hangs until `WAKE`. It ends
// with its input.
#include <fcntl.h>
#include <libpq-fe.h>
#include <sqlite3.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>
#include <iostream>
#include <mutex>
#include <sstream>
#include <thread>
#include <utility>

#include "fence/client.h"

namespace {

using namespace std::chrono_literals;
using std::to_string;

std::string name;
int history = -1;

std::mutex mutex;  // guards the two below
struct Order {
  std::string signal, moment, text;
} order;
std::string log_in_work = "none";

thread_local std::string statement;

void note(const std::string& event) {
  const std::chrono::duration<double> time = std::chrono::system_clock::now().time_since_epoch();
  const std::string line = to_string(time.count()) + " " + event + "\n";
  if (write(history, line.data(), line.size()) != static_cast<ssize_t>(line.size()) ||
      fdatasync(history) != 0) {
    std::abort();
  }
}

void note_error(const std::exception& failure) {
  const auto* error = dynamic_cast<const fence::Error*>(&failure);
  note(std::string("error ") +
       (error == nullptr ? "programming" : fence::to_string(error->kind())) + " " + failure.what());
}

void take_order(const std::string& line) {
  const std::lock_guard lock(mutex);
  std::istringstream(line) >> order.signal >> order.moment >> order.text;
}

void reach(
    const char* moment, const std::function<void()>& first = [] {}) {
  const std::lock_guard lock(mutex);
  if (order.moment == moment && statement.find(order.text) != std::string::npos) {
    first();
    note("signal " + log_in_work);
    raise(std::exchange(order, {}).signal == "STOP" ? SIGSTOP : SIGKILL);
  }
}

void hang_if_ordered() {
  const auto is_ordered = [] {
    const std::lock_guard lock(mutex);
    return order.signal == "HANG";
  };
  if (is_ordered()) {
    note("signal rows/leased");
  }
  while (is_ordered()) {
    std::this_thread::sleep_for(10ms);
  }
}

// Inside a statement on SQLite: it has the write lock, and is about to commit.
int watch_commits(sqlite3* db, char** /*message*/, const void* /*api*/) {
  sqlite3_commit_hook(
      db, [](void*) { return reach("inside"), 0; }, nullptr);
  return SQLITE_OK;
}

void work_on(const std::string& log) {
  const std::lock_guard lock(mutex);
  log_in_work = log;
}

std::string announce(const std::string& log, const std::string& epoch) {
  static int written = 0;
  const std::string payload = name + "-" + to_string(++written);
  note("try " + payload + " " + log + " " + epoch);
  return payload;
}

void append(const fence::Log& log, int count) {
  std::vector<std::pair<std::string, int64_t>> entries;
  while (count-- > 0) {
    const std::string payload = announce("oplog/" + log.key(), to_string(log.epoch()));
    entries.emplace_back(payload, log.add(payload));
  }
  std::optional<fence::Receipt> receipt;
  while (!receipt && !log.latch()) {
    try {
      receipt = log.commit();
    } catch (const fence::Error& error) {
      note_error(error);
      std::this_thread::sleep_for(20ms);
    }
  }
  for (const auto& [payload, idx] : entries) {
    if (receipt || !log.latch()->why.detail().in_doubt) {
      note(receipt && receipt->idx() >= idx ? "ack " + payload + " " + to_string(idx)
                                            : "refused " + payload);
    }
  }
}

// write returns the idx.
void note_outcome(const std::string& payload, const std::function<std::string()>& write) {
  try {
    note("ack " + payload + " " + write());
  } catch (const fence::Error& error) {
    if (error.kind() != fence::ErrorKind::unknown) {
      note("refused " + payload);
    }
    throw;
  }
}

// sql takes the key, the epoch and the payload, and returns the idx.
template <typename Authority>
void insert(const Authority& authority, const std::string& log, const std::string& epoch,
            const std::string& sql) {
  const std::string payload = announce(log, epoch);
  note_outcome(payload, [&] {
    std::string idx;
    authority.transact([&](fence::Transaction& transaction) {
      idx = transaction.query(sql, {log.substr(log.find('/') + 1), epoch, payload}).value().text();
    });
    return idx;
  });
}

[[noreturn]] void repeat(const std::function<void(int)>& step) {
  for (int round = 0;; ++round) {
    try {
      step(round);
    } catch (const fence::Error& error) {
      note_error(error);
    }
    std::this_thread::sleep_for(10ms);
  }
}

void write_logs(const fence::Database& database, const std::string& address) {
  fence::ExecutorOptions options;
  options.space = "soak";
  options.address = address;
  options.on_error = note_error;
  fence::Executor executor(database, options);
  executor.start();
  repeat([&](int round) {
    const std::string key = "k" + to_string(round % 12);
    if (!executor.owns(key)) {
      return;
    }
    const fence::Admission admission = executor.admit(key);
    work_on("rows/" + key);
    const fence::Log log = admission.open("soak");
    log.require_open();
    append(log, 1 + round / 12 % 3);
    insert(log, "rows/" + key, to_string(log.epoch()),
           "INSERT INTO journal(key, epoch, payload) VALUES ($1, $2, $3) RETURNING idx");
  });
}

// Reads and writes in two transactions, so that nothing but the lock keeps others out.
void hold_locks(const fence::Database& database) {
  fence::LockOptions options;
  const char* lease = getenv("ACTOR_LOCK_MS");
  options.lease = lease == nullptr ? 2s : fence::Duration(fence::Value(lease).integer());
  options.on_error = note_error;
  const fence::Locks locks(database, options);
  repeat([&](int round) {
    const std::string key = "k" + to_string(round % 2);
    work_on("lock/" + key);
    const fence::Lock lock = locks.lock("locks", key, 1s);
    const int64_t last =
        database.query("SELECT coalesce(max(idx), 0) FROM section WHERE key = $1", {key})
            .value()
            .integer();
    insert(lock, "lock/" + key, lock.token(),
           "INSERT INTO section VALUES (" + to_string(last + 1) + ", $1, $2, $3) RETURNING idx");
  });
}

// The same under the lease on a key. Every fourth turn lasts long enough for a renewal.
void own_key(const fence::Database& database) {
  fence::OwnerOptions options;
  options.lease = 1s;
  options.on_error = note_error;
  work_on("rows/leased");
  repeat([&](int round) {
    const auto owner = fence::Owner::acquire(database, "leases", "leased", options, 1s, 2s);
    const auto end = std::chrono::steady_clock::now() + (round % 4 == 3 ? 500ms : 0ms);
    do {
      const int64_t last =
          database.query("SELECT coalesce(max(idx), 0) FROM turn").value().integer();
      hang_if_ordered();
      insert(owner, "rows/leased", to_string(owner.epoch()),
             "INSERT INTO turn VALUES (" + to_string(last + 1) + ", $1, $2, $3) RETURNING idx");
      append(owner.log(), 1);
    } while (!owner.wait_for_loss(10ms) && std::chrono::steady_clock::now() < end);
  });
}

// Each change of ownership has a key of its own, so that no later one hides its loss. PostgreSQL
// only.
void change_owners(const fence::Database& database) {
  const std::string changes[] = {"claim", "acquire", "release", "delete"};
  repeat([&](int round) {
    const std::string& change = changes[round % 4];
    const std::string key = announce("ownership/" + change, "0");
    const auto call = [&](const std::string& function) {
      database.query("SELECT fence." + function + "($1, $2, 1, $3)",
                     {change, key, database.writer()});
    };
    note_outcome(key, [&] {
      if (change == "acquire") {
        database.query("SELECT fence.fence_acquire($1, $2)", {change, key});
      } else {
        call("oplog_metadata_upsert");
      }
      if (change == "release" || change == "delete") {
        call(change == "release" ? "fence_release" : "fenced_delete");
      }
      return "0";
    });
  });
}

}  // namespace

// Inside a statement on PostgreSQL: the server has it, and waits for the Sync.
extern "C" int __real_PQpipelineSync(PGconn* connection);
extern "C" int __wrap_PQpipelineSync(PGconn* connection) {
  reach("inside", [&] { PQflush(connection); });
  return __real_PQpipelineSync(connection);
}

int main(int count, char** words) {
  const std::vector<std::string> arguments(words, words + count);
  prctl(PR_SET_PDEATHSIG, SIGKILL);  // frozen, it would not see its input end
  name = arguments.at(3);
  history = open(arguments.at(5).c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  take_order(count > 6 ? arguments[6] : "");
  std::thread([] {
    for (std::string line; std::getline(std::cin, line);) {
      take_order(line);
    }
    _exit(0);
  }).detach();
  sqlite3_auto_extension(reinterpret_cast<void (*)()>(watch_commits));

  fence::Options options;
  options.timeout = 2s;
  options.backoff.attempts = 1;  // so that each failure stands in the history
  options.sqlite_extension = fence::Value(getenv("FENCE_EXTENSION")).text();
  options.trace = [](fence::Trace moment, std::string_view sql) {
    statement = sql;
    reach(moment == fence::Trace::sending ? "before" : "after");
  };
  repeat([&](int) {
    const auto database = fence::Database::open(arguments[2], fence::Fencing::required, options);
    if (arguments[1] == "writer") {
      write_logs(database, arguments[4]);
    } else if (arguments[1] == "claimer") {
      change_owners(database);
    } else {
      arguments[1] == "holder" ? hold_locks(database) : own_key(database);
    }
  });
}
