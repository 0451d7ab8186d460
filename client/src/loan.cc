#include "client/src/loan.h"

#include "client/src/attempts.h"

namespace fence {
inline namespace client {

namespace {

// Returns a row while that transaction is open. One that is at work is spared: it may be
// committing.
constexpr const char* terminate_transaction =
    "SELECT CASE WHEN wait_event_type = 'Client' THEN pg_catalog.pg_terminate_backend(pid) END"
    " FROM pg_catalog.pg_stat_activity WHERE pid = $1 AND xact_start = $2";

// libpq would cut a text at its NUL, and so write to another key.
void require_sendable(const Statement& statement) {
  bool has_nul = statement.sql.find('\0') != std::string::npos;
  for (const Value& value : statement.values) {
    has_nul = has_nul ||
              (value.type() == Value::Type::text && value.text().find('\0') != std::string::npos);
    if (value.text().size() > largest_value) {
      local_error(Code::out_of_range, "parameter value is larger than 500 MB").raise();
    }
  }
  if (has_nul) {
    local_error(Code::out_of_range,
                "text parameter contains a NUL byte; hint: pass binary data as Value::bytes")
        .raise();
  }
}

}  // namespace

Pool::Loan::Loan(Pool* pool, const Terms& terms)
    : pool_(pool),
      timeout_(terms.timeout.value_or(pool->options.timeout)),
      reserved_(terms.reserved),
      renews_(terms.renews) {
  pool->require_no_transaction();
  pool->open(terms);
  if (reserved_ != nullptr) {
    connection_ = std::move(*reserved_);
  }
  if (!connection_ || !connection_->is_sound()) {
    connection_ = pool->idle.take();
  }
  if (!connection_) {
    connection_ = pool->connect(now() + terms.connect_timeout.value_or(timeout_));
  }
  connection_->abandoned = terms.abandoned;
  connection_->log = terms.log;
}

Pool::Loan::~Loan() {
  run_reported([this] { give_back(); }, nullptr);
}

std::vector<Result> Pool::Loan::run(const std::vector<Statement>& statements, Effect effect,
                                    std::optional<Duration> timeout) {
  std::for_each(statements.begin(), statements.end(), require_sendable);
  if (!connection_) {
    throw ConnectionError("the transaction was rolled back, because its key is no longer owned");
  }
  if (!renews_ && !connection_->in_transaction()) {
    end_stranded();
  }
  return send(statements, effect, timeout);
}

void Pool::Loan::discard() {
  connection_.reset();
  if (watched) {
    const std::lock_guard lock(pool_->mutex_);
    pool_->stranded_.insert(*watched);
  }
}

std::vector<Result> Pool::Loan::send(const std::vector<Statement>& statements, Effect effect,
                                     std::optional<Duration> timeout) {
  trace(Trace::sending, statements);
  // Found before COMMIT is sent, it leaves nothing unknown.
  if (connection_->in_transaction() && !connection_->is_sound()) {
    throw ConnectionError("the server closed the session and rolled back its transaction");
  }
  const Instant deadline = now() + timeout.value_or(timeout_);
  std::vector<Result> results = pool_->engine == Engine::sqlite
                                    ? run_renewals_first(statements, effect, deadline)
                                    : connection_->run(statements, effect, deadline);
  trace(Trace::answered, statements);
  return results;
}

// SQLite's write lock has no queue: a writer that comes back at once would always get it.
std::vector<Result> Pool::Loan::run_renewals_first(const std::vector<Statement>& statements,
                                                   Effect effect, Instant deadline) {
  if (renews_) {
    ++pool_->renewing_;
    const std::shared_ptr<void> done(nullptr, [this](void* /*none*/) { --pool_->renewing_; });
    return connection_->run(statements, effect, deadline);
  }
  const Instant end = std::min(deadline, now() + Duration(100));
  while (pool_->renewing_ > 0 && !connection_->in_transaction() && now() < end) {
    std::this_thread::sleep_for(Duration(1));
  }
  return connection_->run(statements, effect, deadline);
}

// A server that never hears of a connection's end keeps its transaction, and so its row locks.
void Pool::Loan::end_stranded() {
  std::unique_lock lock(pool_->mutex_);
  for (const ServerTransaction& one : std::set(pool_->stranded_)) {
    lock.unlock();
    const bool ended = terminate(one);
    lock.lock();
    if (ended) {
      pool_->stranded_.erase(one);
    }
  }
}

// False if it is worth another attempt.
bool Pool::Loan::terminate(const ServerTransaction& transaction) {
  try {
    const Values identity = {transaction.first, transaction.second};
    const Result found =
        send({pool_->on_primary({terminate_transaction, identity})}, Effect::none)[0];
    return found.rows.empty() || !found.value().is_null();
  } catch (const ConnectionError&) {
    throw;
  } catch (const Error&) {
    return true;  // a missing privilege, for one, must not fail every later call
  }
}

void Pool::Loan::give_back() {
  if (pool_->inherited()) {
    [[maybe_unused]] const Connection* the_parents = connection_.release();
    return;
  }
  if (!connection_) {
    return;
  }
  const auto roll_back = [this] {
    connection_->run({{"ROLLBACK", {}}}, Effect::none, now() + timeout_);
  };
  const bool sound = connection_->is_sound() &&
                     (!connection_->in_transaction() || run_reported(roll_back, nullptr));
  if (!sound) {
    pool_->idle.drop();
  }
  connection_->abandoned = nullptr;
  connection_->log = nullptr;
  connection_->used_at = now();
  if (sound && reserved_ != nullptr) {
    *reserved_ = std::move(connection_);
  } else if (sound) {
    pool_->idle.add(std::move(connection_));
  } else {
    discard();
  }
}

void Pool::Loan::trace(Trace when, const std::vector<Statement>& statements) const {
  if (pool_->options.trace) {
    const Awaited in_callback;
    for (const Statement& statement : statements) {
      run_reported([&] { pool_->options.trace(when, statement.sql); }, nullptr);
    }
  }
}

}  // namespace client
}  // namespace fence
