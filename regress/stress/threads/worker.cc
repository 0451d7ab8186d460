#include "regress/stress/threads/worker.h"

#include <unistd.h>

#include <algorithm>

#include "regress/stress/threads/work.h"

namespace fence::threads {

Process::Process(const Options& of_run)
    : options(of_run), begin(Clock::now()), slots(static_cast<size_t>(of_run.threads)) {}

bool Process::over() const {
  const auto spent = Clock::now() - begin;
  const auto wanted = std::chrono::seconds(options.seconds);
  return spent >= wanted && (has_done_enough() || spent >= 4 * wanted);
}

// Relaxed: counting must not put what the threads do in an order.
bool Process::has_done_enough() const {
  return done.load(std::memory_order_relaxed) >= options.threads * int64_t{30};
}

bool Process::late() const {
  return Clock::now() - begin >= std::chrono::seconds(5 * options.seconds + 10);
}

Worker::Worker(Process* process, int thread)
    : process_(process),
      thread_(thread),
      number_(process->options.process * process->options.threads + thread),
      random_(process->options.seed * 1000003 + static_cast<uint64_t>(number_)) {}

std::string Worker::new_writer() {
  static constexpr char digits[] = "0123456789abcdef";
  std::string writer = "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx";
  for (char& one : writer) {
    one = one == 'x' ? digits[below(16)] : one;
  }
  return writer;
}

std::string Worker::new_payload() {
  const std::string name = std::to_string(number_) + "." + std::to_string(next_number()) + ".";
  return name + std::string(one_in(20) ? below(5000) : below(100), 'x');
}

const Name* Worker::some_held(const std::vector<std::string>& namespaces) {
  std::vector<Name> names;
  for (const auto& [name, held] : held_) {
    if (held.epoch > 0 && std::count(namespaces.begin(), namespaces.end(), name.first) > 0) {
      names.push_back({name.first, name.second});
    }
  }
  if (names.empty()) {
    return nullptr;
  }
  chosen_ = names[below(names.size())];
  return &chosen_;
}

// Longer each time, since a hundred want the one lock.
void Worker::back_off(int tries) {
  journal_.count("tried again");
  const uint64_t most = uint64_t{8000} << std::min(tries, 5);
  usleep(static_cast<useconds_t>(most / 2 + below(most / 2)));
}

void Worker::unexpected(const std::string& what, const Answer& answer) {
  journal_.unexpected("thread " + std::to_string(number_) + ": " + what + ": " +
                      (answer.ok() ? answer.value() : answer.text()));
}

Answer Worker::attempt(const std::string& sql, const Values& values) {
  Answer answer = db_->run(sql, values);
  if (answer.old_snapshot()) {
    journal_.count("BUSY_SNAPSHOT");
  } else if (answer.cancelled()) {
    journal_.count("interrupted");
  } else if (!answer.code().empty()) {
    journal_.count(answer.code());
  }
  return answer;
}

Answer Worker::call(const std::string& sql, const Values& values) {
  Answer answer = attempt(sql, values);
  for (int tries = 0; answer.busy() && !late(); ++tries) {
    back_off(tries);
    answer = attempt(sql, values);
  }
  if (!db_->autocommit()) {
    unexpected("a call in autocommit left a transaction open: " + sql, answer);
    roll_back();
  }
  return answer;
}

Sent Worker::send(const std::string& sql, const Values& values) {
  Sent sent;
  sent.answer = call(sql, values);
  while (sent.answer.cancelled() && !late()) {
    sent.unknown = true;
    sent.answer = call(sql, values);
  }
  return sent;
}

std::vector<Row> Worker::read(const std::string& sql, const Values& values) {
  const Answer answer = send(sql, values).answer;
  if (!answer.ok() && !answer.busy() && !answer.cancelled()) {
    unexpected(sql, answer);
  }
  return answer.ok() ? answer.rows : std::vector<Row>{};
}

// A refused append says whether its entry is there all the same.
Fate Worker::fate_of(const Sent& sent, const Codes& allowed, const std::string& what) {
  const Answer& answer = sent.answer;
  if (answer.ok()) {
    return Fate::done;
  }
  const bool is_allowed = std::count(allowed.begin(), allowed.end(), answer.code()) > 0;
  if (!is_allowed && !answer.busy() && !answer.cancelled()) {
    unexpected(what, answer);
    return Fate::unknown;
  }
  if (answer.cancelled()) {
    return Fate::unknown;
  }
  if (!sent.unknown || answer.message.find("\"already_stored\":false") != std::string::npos) {
    return Fate::refused;
  }
  return answer.message.find("\"already_stored\":true") != std::string::npos ? Fate::done
                                                                             : Fate::unknown;
}

// ZF009 about itself: an interruption stopped a write of Fence half-way.
Step Worker::step_after(const Answer& answer, const Codes& allowed, const std::string& what) {
  if (answer.ok()) {
    return Step::commit;
  }
  const bool half_way = answer.code() == "ZF009" && answer.detail_code() == "ZF009";
  if (answer.busy() || answer.old_snapshot() || answer.cancelled() || half_way) {
    return Step::again;
  }
  if (std::count(allowed.begin(), allowed.end(), answer.code()) > 0) {
    return Step::doomed;
  }
  unexpected(what, answer);
  return Step::undo;
}

void Worker::roll_back() {
  for (int tries = 0; !db_->autocommit() && tries < 1000; ++tries) {
    attempt("ROLLBACK");
  }
  if (!db_->autocommit()) {
    unexpected("ROLLBACK", {});
  }
}

End Worker::finish(const std::string& commit, Step step) {
  if (step == Step::undo || (step == Step::doomed && one_in(3))) {
    roll_back();
    return step == Step::undo ? End::undone : End::doomed;
  }
  // A reader is in the way, and nobody else can write meanwhile.
  Answer answer = attempt(commit);
  while (answer.busy() && !late()) {
    usleep(500);
    answer = attempt(commit);
  }
  if (answer.ok() && step == Step::doomed) {
    unexpected("a doomed transaction was committed", answer);
  }
  const bool open = !db_->autocommit();
  roll_back();
  if (answer.ok()) {
    return End::committed;
  }
  const bool refused =
      answer.code() == "ZF009" && (step == Step::doomed || answer.detail_code() == "ZF009");
  if (!refused && !answer.busy() && !answer.cancelled()) {
    unexpected(commit, answer);
  }
  if (step == Step::doomed) {
    return End::doomed;
  }
  return answer.cancelled() && !open ? End::unknown : End::undone;
}

// Every second process loads the extension; linked and loaded ones write to one file.
std::unique_ptr<Connection> Worker::open() {
  static constexpr int timeouts[] = {0, 300, 1000, 3000};
  auto connection = std::make_unique<Connection>();
  const auto linkage = process_->options.process % 2 == 0 ? Connection::Linkage::linked
                                                          : Connection::Linkage::loaded;
  const std::string error =
      connection->open(process_->options, linkage, number_ == 0 ? 3000 : timeouts[below(4)]);
  if (!error.empty()) {
    unexpected(error, {});
  }
  // A claim waits for the disk all the same.
  if (!one_in(4)) {
    connection->run("PRAGMA synchronous = OFF");
  }
  return connection;
}

// Not of those that were interrupted: an error that did not come through was counted.
void Worker::check_counts(Connection* connection) {
  const std::string sql = "SELECT code, count FROM fence_stat WHERE count > 0";
  Answer answer = connection->run(sql);
  for (int tries = 0; answer.busy() && !late(); ++tries) {
    back_off(tries);
    answer = connection->run(sql);
  }
  std::map<std::string, int64_t> counts;
  for (const Row& row : answer.rows) {
    counts[row[0]] = std::stoll(row[1]);
  }
  if (!answer.busy() && (!answer.ok() || counts != connection->refusals())) {
    unexpected("fence_stat has counted other refusals than this connection was told", answer);
  }
}

void Worker::close(std::unique_ptr<Connection> connection) {
  if (!interruptible()) {
    check_counts(connection.get());
  }
  if (const int rc = connection->close(); rc != SQLITE_OK) {
    unexpected("sqlite3_close: " + std::to_string(rc), {});
  }
}

void Worker::offer_for_interrupts(sqlite3* db) {
  Slot& slot = process_->slots[static_cast<size_t>(thread_)];
  const std::lock_guard<std::mutex> lock(slot.mutex);
  slot.db = interruptible() ? db : nullptr;
}

void Worker::reopen() {
  offer_for_interrupts(nullptr);
  if (db_ != nullptr) {
    close(std::move(db_));
  }
  db_ = open();
  offer_for_interrupts(db_->get());
}

void Worker::run() {
  reopen();
  begin_own_log(*this);
  for (int done = 0; !process_->over(); ++done) {
    if (process_->options.operations > 0 && done >= process_->options.operations) {
      break;
    }
    do_something(*this);
    process_->done.fetch_add(1, std::memory_order_relaxed);
    // Often: SQLite's own mutexes put most of what threads do one after the other.
    for (int i = 0; process_->options.race && i < 100000; ++i) {
      ++process_->raced;
      std::atomic_signal_fence(std::memory_order_seq_cst);  // or the loop becomes one addition
    }
  }
  end_own_log(*this);
  offer_for_interrupts(nullptr);
  close(std::move(db_));
}

}  // namespace fence::threads
