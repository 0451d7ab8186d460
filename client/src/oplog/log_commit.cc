// From add() to the receipt.
#include "client/src/attempts.h"
#include "client/src/ending.h"
#include "client/src/oplog/entries.h"
#include "client/src/oplog/log_state.h"

namespace fence {
inline namespace client {

namespace {

// Larger batches gain nothing, and hold SQLite's write lock for longer.
constexpr size_t most_buffered = 1000;
constexpr size_t most_buffered_bytes = 4 << 20;
constexpr size_t largest_payload = 256 << 20;
static_assert(largest_payload + 2 * most_buffered_bytes < largest_value);

}  // namespace

LogState::Withdrawal::~Withdrawal() {
  if (log_->in_doubt_) {
    return;
  }
  for (; log_->buffer_.size() > kept_; log_->buffer_.pop_back()) {
    log_->buffered_bytes_ -= log_->buffer_.back().payload.size();
  }
  log_->changes_.clear();
  log_->trims_through_ = -1;
}

int64_t LogState::add(std::string payload) {
  require_open();
  const Turn turn = take_turn();
  make_room();
  buffer(std::move(payload));
  return last_buffered();
}

int64_t LogState::commit() {
  require_open();
  const Turn turn = take_turn();
  const Withdrawal withdrawal(this);
  flush();
  return committed_;
}

// Only an entry makes a late copy fail. Without one, the changes are made in a transaction, whose
// locks keep a later change from overtaking them.
LogState::Committed LogState::commit(Batch batch) {
  require_open();
  const Turn turn = take_turn();
  make_room();
  const Withdrawal withdrawal(this);
  stage(std::move(batch));
  last_answer_ = 0;
  if (changes_.empty() || can_guard_changes()) {
    flush();
  } else if (buffer_.empty()) {
    const Work take_answers = [this](Transaction& transaction) {
      take_first_answer(static_cast<OwnTransaction&>(transaction).first_results);
    };
    run_transaction(take_answers, changes_);
  } else {
    run_transaction([this](Transaction& /*transaction*/) { joins_transaction_ = true; });
  }
  return {committed_, last_answer_};
}

void LogState::add(const Transaction& transaction, Batch batch) {
  if (&transaction != transaction_) {
    throw ProgrammingError(
        "add() needs the Transaction of this log's own transact(); hint: call Log::transact or "
        "Owner::transact");
  }
  require_open();
  // The work may catch an error of stage(), and must not then commit half of the batch.
  const bool was_whole = std::exchange(has_whole_batches_, false);
  stage(std::move(batch));
  has_whole_batches_ = was_whole;
  joins_transaction_ = true;
}

void LogState::make_room() {
  if (in_doubt_ || buffer_.size() >= most_buffered || buffered_bytes_ >= most_buffered_bytes) {
    flush_earlier();
  }
  require_open();
}

int64_t LogState::last_buffered() const {
  return buffer_.empty() ? std::max<int64_t>(committed_, 0) : buffer_.back().idx;
}

void LogState::buffer(std::string payload) {
  const int64_t last = last_buffered();
  if (last == INT64_MAX || payload.size() > largest_payload) {
    local_error(Code::out_of_range, last == INT64_MAX ? "the log has reached the maximum idx"
                                                      : "entry is larger than 256 MiB")
        .raise();
  }
  buffer_.push_back(
      {last + 1, is_fenced() ? std::optional(epoch) : std::nullopt, std::move(payload)});
  buffered_bytes_ += buffer_.back().payload.size();
}

void LogState::stage(Batch batch) {
  const int64_t before = last_buffered();
  for (std::string& payload : batch.payloads_) {
    buffer(std::move(payload));
  }
  const auto trim = [this](int64_t through_idx) {
    changes_.push_back(call("fenced_drop_prefix", {through_idx}));
    trims_through_ = std::max(trims_through_, through_idx);
  };
  for (Batch::Change& change : batch.changes_) {
    switch (change.kind) {
      case Batch::Kind::put:
        changes_.push_back(call("fenced_put", std::move(change.values)));
        break;
      case Batch::Kind::remove:
        changes_.push_back(call("fenced_remove", std::move(change.values)));
        break;
      case Batch::Kind::trim:
        trim(change.values.at(0).integer());
        break;
      case Batch::Kind::snapshot: {
        const int64_t idx = before + static_cast<int64_t>(change.entries_before);
        changes_.push_back(call("fenced_put", {snapshot_name, encode_snapshot(idx, change.text)}));
        if (change.covered == Covered::drop) {
          trim(idx);
        }
        break;
      }
      case Batch::Kind::statement:
        if (ending_of(change.text) != Ending::none) {
          throw ProgrammingError("a statement of a batch must not end the transaction");
        }
        changes_.push_back({std::move(change.text), std::move(change.values)});
    }
  }
}

// Ahead of new work, whose own outcome is known: it was not done.
void LogState::flush_earlier() {
  try {
    const Withdrawal withdrawal(this);
    flush();
  } catch (const UnknownOutcome& error) {
    throw Busy(
        std::string(
            "the log cannot accept new work until the outcome of an earlier commit is known: ") +
        error.what());
  }
}

void LogState::flush() {
  try {
    if (!changes_.empty() && !in_doubt_) {
      evict_once();
    }
    insist([this] {
      if (buffer_.empty() || (in_doubt_ && is_stored())) {
        settle();
      } else {
        send();
      }
    });
  } catch (const Error& error) {
    if (!in_doubt_ || error.kind() == ErrorKind::refused) {
      throw;
    }
    // Such changes would fail at every resend, while their first copy may still arrive.
    if (!changes_.empty() && !is_unanswered(error)) {
      give_up(error);
    }
    // What a later attempt has met says nothing about the one that went unanswered.
    throw UnknownOutcome(std::string(error.what()) +
                             "; hint: call commit() to find out whether the entries were stored",
                         error.detail());
  }
}

void LogState::give_up(const Error& why) {
  set_latch(Refused("it is unknown whether the last batch was stored: " + problem_of(why)));
  latch().value().why.raise();
}

// False is not final, since the lost statement may still be under way; sending it again is safe.
bool LogState::is_stored() {
  end_frozen_transactions();
  const int64_t last = buffer_.back().idx;
  std::vector<Entry> kept;
  std::ranges::copy_if(buffer_, std::back_inserter(kept),
                       [this](const Entry& entry) { return entry.idx > trims_through_; });
  if (kept.empty() ? !ends_at(last) : !has_entries(kept)) {
    return false;
  }
  // A read shows what no standby has yet. A write that changes nothing waits for the standbys.
  const Statement has_standbys = {
      "SELECT pg_catalog.current_setting('synchronous_standby_names') <> ''", {}};
  if (pool->engine == Engine::postgresql &&
      run(pool->on_primary(has_standbys), Effect::none).value().as<bool>()) {
    run(kept.empty() ? call("fenced_drop_prefix", {last}) : append_call("fenced_append_many", kept),
        Effect::commits);
  }
  return true;
}

bool LogState::has_entries(const std::vector<Entry>& entries) {
  const std::vector<Entry> stored = decode_entries(
      run(read_entries(*pool, ns, key, entries.front().idx, entries.back().idx, entries.size()),
          Effect::none));
  return std::ranges::equal(stored, entries, [](const Entry& left, const Entry& right) {
    return left.epoch == right.epoch && left.payload == right.payload;
  });
}

bool LogState::ends_at(int64_t idx) {
  const Value last = std::move(run_all(as_owner(ask_last_idx()), Effect::none).at(0)).value();
  return last.as<std::optional<int64_t>>() == idx;
}

// With expected_last, so that a database which has lost commits refuses instead of leaving a gap.
Statement LogState::append_call(const char* function, const std::vector<Entry>& entries) const {
  Values more(3);
  std::tie(more[0], more[1]) = encode_entries(pool->engine, entries);
  more[2] = committed();
  return call(function, std::move(more));
}

// The entries come first, so that a repeat fails before it has made a change.
std::vector<Statement> LogState::pending() const {
  std::vector<Statement> statements;
  if (!buffer_.empty()) {
    const bool guards = (joins_transaction_ || !changes_.empty()) && can_guard_changes();
    statements.push_back(append_call(guards ? "fenced_append_new" : "fenced_append_many", buffer_));
  }
  statements.insert(statements.end(), changes_.begin(), changes_.end());
  return statements;
}

std::vector<Result> LogState::send_pending(bool is_resend) {
  if (!channel_ && !is_resend) {  // A resend may be what made its group fail.
    return pool->shared_commits.commit(pending());
  }
  if (!channel_ || std::ranges::all_of(changes_, &Statement::is_call)) {
    return run_all(pending(), Effect::commits);
  }
  // The application's statement may wait for a row, and must not hold up the session's calls.
  std::vector<Result> results;
  borrow({std::nullopt, [this] { return latch().has_value(); }},
         [&](const Terms& lent) { results = pool->run_all(pending(), Effect::commits, lent); });
  return results;
}

void LogState::send() {
  const bool is_resend = in_doubt_.exchange(true);
  std::vector<Result> results;
  try {
    results = send_pending(is_resend);
  } catch (const Error& error) {
    in_doubt_ = is_resend || error.kind() == ErrorKind::unknown;
    // The first copy may have arrived since is_stored() looked.
    if (is_resend && error.code() == Code::index_conflict && is_stored()) {
      return settle();
    }
    throw;
  }
  if (!is_resend) {
    take_first_answer(results);
  }
  settle();
}

// If a first send stores nothing, another appender has used this epoch and the same bytes.
void LogState::take_first_answer(const std::vector<Result>& results) {
  if (!buffer_.empty() && results.front().value().integer() == 0) {
    in_doubt_ = false;
    set_latch(local_error(Code::index_conflict,
                          "idx " + std::to_string(buffer_.front().idx) + " of the key " +
                              name_of(ns, key) +
                              " was stored by another appender of this epoch; hint: append only "
                              "through the Log, also inside transact()"));
    require_open();
  }
  if (!changes_.empty() && changes_.back().is_call) {
    last_answer_ = results.back().value().integer();
  }
}

void LogState::settle() {
  if (!buffer_.empty()) {
    committed_ = buffer_.back().idx;
    note_progress();
  }
  buffer_.clear();
  buffered_bytes_ = 0;
  in_doubt_ = false;
}

std::map<const LogState*, int64_t> LogState::commit_together(std::vector<LogState*> logs) {
  std::sort(logs.begin(), logs.end(), std::less<>());  // turns are taken in one order
  logs.erase(std::unique(logs.begin(), logs.end()), logs.end());
  std::vector<Turn> turns;
  std::map<LogState*, SharedCommits::Member> ready;
  std::vector<SharedCommits::Member*> members;
  for (LogState* log : logs) {
    turns.push_back(log->take_turn());
    if (!log->buffer_.empty() && !log->in_doubt_ && !log->latch()) {
      members.push_back(&(ready[log] = {log->pending()}));
      log->in_doubt_ = true;
    }
  }
  std::map<const LogState*, int64_t> done;
  try {
    if (!members.empty()) {
      logs.front()->pool->shared_commits.commit_together(members);
    }
  } catch (const Error& error) {
    for (const auto& [log, member] : ready) {
      log->in_doubt_ = error.kind() == ErrorKind::unknown;
      if (log->ends_handle(error)) {
        log->set_latch(error);
      }
    }
    return done;
  }
  for (const auto& [log, member] : ready) {
    try {
      log->take_first_answer(member.results);
      log->settle();
      done[log] = log->committed();
    } catch (const Refused&) {  // That log is latched, and its caller gets no receipt.
    }
  }
  return done;
}

}  // namespace client
}  // namespace fence
