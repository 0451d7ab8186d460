// From add() to the receipt.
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

int64_t LogState::add(std::string payload) {
  require_open();
  const Turn turn = take_turn();
  return buffer(std::move(payload));
}

int64_t LogState::commit() {
  require_open();
  const Turn turn = take_turn();
  flush();
  return committed_;
}

int64_t LogState::append(std::string payload) {
  require_open();
  const Turn turn = take_turn();
  const int64_t idx = buffer(std::move(payload));
  try {
    flush();
  } catch (...) {
    if (!in_doubt_) {
      buffered_bytes_ -= buffer_.back().payload.size();
      buffer_.pop_back();
    }
    throw;
  }
  return idx;
}

int64_t LogState::buffer(std::string payload) {
  if (in_doubt_ || buffer_.size() >= most_buffered || buffered_bytes_ >= most_buffered_bytes) {
    flush_earlier();
  }
  require_open();
  const int64_t last = buffer_.empty() ? std::max<int64_t>(committed_, 0) : buffer_.back().idx;
  if (last == INT64_MAX || payload.size() > largest_payload) {
    local_error(Code::out_of_range, last == INT64_MAX ? "the log has reached the maximum idx"
                                                      : "entry is larger than 256 MiB")
        .raise();
  }
  buffer_.push_back(
      {last + 1, is_fenced() ? std::optional(epoch) : std::nullopt, std::move(payload)});
  buffered_bytes_ += buffer_.back().payload.size();
  return last + 1;
}

// Ahead of new work, whose own outcome is known: it was not done.
void LogState::flush_earlier() {
  try {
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
    insist([this] {
      if (buffer_.empty() || (in_doubt_ && is_stored())) {
        settle();
      } else {
        send({this});
      }
    });
  } catch (const Error& error) {
    // What a later attempt has met says nothing about the one that went unanswered.
    if (in_doubt_ && error.kind() != ErrorKind::refused) {
      throw UnknownOutcome(std::string(error.what()) +
                               "; hint: call commit() to find out whether the entries were stored",
                           error.detail());
    }
    throw;
  }
}

// False is not final, since the lost statement may still be under way; sending it again is safe.
// A read shows entries that no standby has yet, whereas sending them again waits for the standbys.
bool LogState::is_stored() {
  end_frozen_transactions();
  const Statement has_standbys = {
      "SELECT pg_catalog.current_setting('synchronous_standby_names') <> ''", {}};
  if (pool->engine == Engine::postgresql &&
      run(pool->on_primary(has_standbys), Effect::none).value().integer() != 0) {
    return false;
  }
  const std::vector<Entry> stored = decode_entries(
      run(read_entries(*pool, ns, key, buffer_.front().idx, buffer_.back().idx, buffer_.size()),
          Effect::none));
  return std::equal(stored.begin(), stored.end(), buffer_.begin(), buffer_.end(),
                    [](const Entry& left, const Entry& right) {
                      return left.epoch == right.epoch && left.payload == right.payload;
                    });
}

// With expected_last, so that a database which has lost commits refuses instead of leaving a gap.
Statement LogState::batch() const {
  Values more(3);
  std::tie(more[0], more[1]) = encode_entries(pool->engine, buffer_);
  more[2] = committed();
  return call("fenced_append_many", std::move(more));
}

void LogState::send(const std::vector<LogState*>& logs) {
  std::vector<Statement> batches;
  std::vector<LogState*> sent_first;
  for (LogState* log : logs) {
    batches.push_back(log->batch());
    if (!log->in_doubt_.exchange(true)) {
      sent_first.push_back(log);
    }
  }
  try {
    // The loss of one key must not cut short the commit of others.
    logs.size() == 1 ? logs.front()->run_all(batches, Effect::commits)
                     : logs.front()->pool->run_all(batches, Effect::commits);
  } catch (const Error& error) {
    for (LogState* log : sent_first) {
      log->in_doubt_ = error.kind() == ErrorKind::unknown;
    }
    throw;
  }
  for (LogState* log : logs) {
    log->settle();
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
  std::vector<LogState*> ready;
  for (LogState* log : logs) {
    turns.push_back(log->take_turn());
    if (!log->buffer_.empty() && !log->in_doubt_ && !log->latch()) {
      ready.push_back(log);
    }
  }
  std::map<const LogState*, int64_t> done;
  try {
    if (!ready.empty()) {
      send(ready);
    }
    for (const LogState* log : ready) {
      done[log] = log->committed();
    }
  } catch (const Error& error) {
    for (LogState* log : ready) {
      if (log->ends_handle(error)) {
        log->set_latch(error);
      }
    }
  }
  return done;
}

}  // namespace client
}  // namespace fence
