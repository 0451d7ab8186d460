// Opening, latching and reading. Commits are in log_commit.cc, and transactions in
// log_transaction.cc.
#include "client/src/oplog/log_state.h"

#include "client/src/attempts.h"
#include "client/src/oplog/entries.h"

namespace fence {
inline namespace client {

namespace {

std::atomic<uint64_t> handles = 0;

}  // namespace

LogState::LogState(std::shared_ptr<Pool> in_pool, std::string in_ns, std::string of_key,
                   int64_t at_epoch, std::string as_writer)
    : pool(std::move(in_pool)),
      ns(std::move(in_ns)),
      key(std::move(of_key)),
      epoch(at_epoch),
      writer(std::move(as_writer)),
      number(++handles) {}

LogState::~LogState() { pool->logs.forget(*this); }

std::shared_ptr<LogState> LogState::open(const std::shared_ptr<Pool>& pool, const std::string& ns,
                                         const std::string& key, int64_t epoch) {
  const auto fresh = make_local<LogState>(pool, ns, key, epoch, pool->writer);
  std::shared_ptr<LogState> log;
  for (;;) {
    log = pool->logs.share(fresh, log.get());
    // Of a latched one, too: its last commit must be over before the last idx is read again.
    const Turn turn = log->take_turn();
    if (log == fresh || !log->latch()) {
      log->claim();
      return log;
    }
  }
}

void LogState::claim() {
  if (claimed_) {
    return;
  }
  const Statement statement = is_fenced() ? call("oplog_metadata_upsert") : ask_last_idx();
  try {
    insist([&] {
      const Value last = pool->run(statement, Effect::commits).value();
      committed_ = last.is_null() ? -1 : last.integer();
    });
  } catch (const Refused& refusal) {
    set_latch(refusal);
  }
  claimed_ = true;
}

void LogState::set_acquired(int64_t last_idx, bool evicted, std::shared_ptr<Channel> channel) {
  committed_ = last_idx;
  claimed_ = true;
  evicted_ = evicted;
  channel_ = std::move(channel);
}

bool LogState::set_lapse(Instant time, const char* reason) {
  const std::lock_guard lock(mutex_);
  if (now() >= lapse_) {
    return false;
  }
  lapse_ = time;
  lapse_reason_ = reason;
  return true;
}

std::vector<Result> LogState::run_all(const std::vector<Statement>& statements, Effect effect) {
  return channel_ ? channel_->run_all(statements, effect, {series_of(writer, key)},
                                      [this] { return latch().has_value(); })
                  : pool->run_all(statements, effect);
}

Result LogState::run(const Statement& statement, Effect effect) {
  return std::move(run_all({statement}, effect).at(0));
}

LogState::Turn LogState::take_turn() {
  pool->require_no_transaction();
  return Turn(turn_);
}

Statement LogState::call(const char* function, Values more) const {
  more.insert(more.begin(), {ns, key, is_fenced() ? Value(epoch) : Value(), writer});
  return pool->call(function, std::move(more));
}

std::optional<Latch> LogState::latch() {
  std::unique_lock lock(mutex_);
  if (!latch_ && now() >= lapse_) {
    const Refused why(lapse_reason_);
    lock.unlock();
    set_latch(why);
    lock.lock();
  }
  return latch_ && in_doubt_ ? Latch{doubted(latch_->why), latch_->since} : latch_;
}

void LogState::require_open() {
  if (const std::optional<Latch> latched = latch()) {
    latched->why.raise();
  }
}

void LogState::set_latch(const Error& reason) {
  std::unique_lock lock(mutex_);
  if (latch_) {
    return;
  }
  std::string message = reason.what();
  // Once there is a successor, the refusal no longer mentions a depose.
  if (reason.code() == Code::stale_epoch && now() < lapse_ && lapse_ != Instant::max()) {
    message.insert(std::min(message.rfind("; hint: "), message.size()),
                   "; the lease had not expired, so the owner was deposed or superseded");
  }
  const Error why(reason.kind(), message, reason.detail());
  const std::string way_out =
      writer != pool->writer
          ? "acquire the key again"
          : "reopen the log at an epoch above " +
                std::to_string(std::max(epoch, why.detail().stored_epoch.value_or(0)));
  latch_ = Latch{Error(why.kind(), why.what() + (latch_mark + way_out), why.detail()),
                 std::chrono::system_clock::now()};
  const auto listener = std::exchange(on_latch_, nullptr);
  changed_.notify_all();
  lock.unlock();
  breaker_.trip();
  if (listener) {
    listener(why);
  }
}

void LogState::on_latch(std::function<void(const Error&)> listener) {
  std::unique_lock lock(mutex_);
  if (!latch_) {
    on_latch_ = std::move(listener);
    return;
  }
  lock.unlock();
  listener(latch_->why);
}

void LogState::wait(Instant end, const std::function<bool()>& holds) {
  std::unique_lock lock(mutex_);
  wait_until(changed_, lock, std::min(end, lapse_), [&] { return holds() || latch_; });
}

void LogState::change(const std::function<void()>& what) {
  const std::lock_guard lock(mutex_);
  what();
  changed_.notify_all();
}

// Where several keys share a transaction, a refusal is about one of them. The refused commit of a
// repeated transaction says nothing about the key.
bool LogState::ends_handle(const Error& error) const {
  const Detail& detail = error.detail();
  const bool is_repeat = error.code() == Code::index_conflict && detail.already_stored;
  return error.kind() == ErrorKind::refused && error.code() != Code::delegation_lost &&
         !is_repeat && detail.ns == ns && detail.key == key &&
         detail.asserted_epoch.value_or(epoch) == epoch;
}

// The way of all statements that are this log's alone, and do no harm twice.
void LogState::insist(const std::function<void()>& step) {
  const auto once = [&] {
    require_open();
    step();
  };
  try {
    attempt(pool->options.backoff, once, is_unanswered);
  } catch (const Refused& refusal) {
    set_latch(refusal);
    require_open();
  }
}

void LogState::check() {
  insist([&] {
    if (is_fenced()) {
      run(call("fence_check"), Effect::none);
    }
  });
}

// Of earlier owners, and of this one where a connection was cut unnoticed. Refused like a write.
void LogState::end_frozen_transactions() {
  if (is_fenced()) {
    run(call(pool->engine == Engine::postgresql ? "fence_evict" : "fence_check"), Effect::none);
  }
}

Statement LogState::ask_last_idx() const {
  return pool->on_primary({"SELECT last_idx FROM " + pool->qualified("oplog_status") +
                               " WHERE namespace = $1 AND key = $2",
                           {ns, key}});
}

std::vector<Statement> LogState::as_owner(Statement reading) const {
  std::vector<Statement> statements = {std::move(reading)};
  if (is_fenced()) {
    statements.push_back(call("fence_check"));
  }
  return statements;
}

Result LogState::read_as_owner(const Statement& reading) {
  Result result;
  insist([&] { result = std::move(run_all(as_owner(reading), Effect::none).at(0)); });
  return result;
}

// For a read that has ended before the last committed entry.
void LogState::require_trimmed() {
  const std::string sql = "SELECT key FROM " + pool->qualified("oplog_status") +
                          " WHERE namespace = $1 AND key = $2 AND last_idx >= $3"
                          " AND coalesce(first_idx > $3, true)";
  if (read_as_owner(pool->on_primary({sql, {ns, key, committed()}})).rows.empty()) {
    throw DatabaseError("the log of the key " + name_of(ns, key) + " was not read up to idx " +
                        std::to_string(committed()) +
                        ", which was stored; hint: send reads to the primary, and run `fence "
                        "doctor` there");
  }
}

std::vector<Entry> LogState::read(int64_t from_idx, std::optional<size_t> max) {
  const Turn turn = take_turn();
  std::vector<Entry> entries;
  if (from_idx <= committed_) {
    entries =
        decode_entries(read_as_owner(max ? read_entries(*pool, ns, key, from_idx, committed(), *max)
                                         : read_page(*pool, ns, key, from_idx, committed())));
    require_none_skipped(*pool, ns, key, from_idx, entries,
                         [this](const Statement& question) { return read_as_owner(question); });
    if (!max && !entries.empty()) {
      return entries;  // more committed ones may lie between these and the buffer
    }
    const bool ended_early = entries.size() < max.value_or(SIZE_MAX) &&
                             (entries.empty() || entries.back().idx < committed_);
    if (ended_early && is_fenced() && committed_ >= 0) {
      require_trimmed();
    }
  }
  for (const Entry& entry : buffer_) {
    if (entry.idx >= from_idx && entries.size() < max.value_or(SIZE_MAX)) {
      entries.push_back(entry);
    }
  }
  if (entries.empty()) {
    require_open();  // or a stale handle would pass for the end of the log
  }
  return entries;
}

void LogState::delete_key() {
  require_open();
  const Turn turn = take_turn();
  evict_once();
  insist([this] { run(call("fenced_delete"), Effect::commits); });
  buffer_.clear();
  in_doubt_ = false;
  set_latch(Refused("the key was deleted"));
}

}  // namespace client
}  // namespace fence
