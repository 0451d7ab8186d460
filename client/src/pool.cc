#include "client/src/pool.h"

#include <algorithm>
#include <utility>

#include "client/src/access.h"
#include "client/src/attempts.h"
#include "client/src/ending.h"
#include "client/src/grant.h"
#include "client/src/loan.h"

namespace fence {
inline namespace client {

namespace {

// Both together name a transaction, also behind a pooler and after a restart or failover.
constexpr const char* identify_transaction =
    ", pg_catalog.pg_backend_pid(), pg_catalog.transaction_timestamp()";

// Those in whose transact() this thread is.
thread_local std::vector<const Pool*> transacting;

std::string placeholders(size_t count) {
  std::string list;
  for (size_t place = 1; place <= count; ++place) {
    list += (place == 1 ? "$" : ", $") + std::to_string(place);
  }
  return "(" + list + ")";
}

// The SQL edition changes owners only at READ COMMITTED.
bool objects_to_isolation(const Error& error) {
  return error.code() == Code::configuration &&
         std::string_view(error.what()).find("REPEATABLE READ") != std::string_view::npos;
}

// In a pipeline without BEGIN, a procedure could commit half of it, and SET LOCAL has no effect.
bool needs_block(const Statement& statement) {
  return !statement.is_call && !changes_rows(statement.sql);
}

// The first value of another statement can be a secret.
bool begins_with_namespace(const Statement& statement) {
  const auto calls = {"fence_campaign($1,", "fence_once($1,", "fence_acquire($1,",
                      "oplog_metadata_upsert($1,", "delegation_grant($1,"};
  return std::any_of(calls.begin(), calls.end(), [&](const char* call) {
    return statement.sql.find(call) != std::string::npos;
  });
}

}  // namespace

class Pool::OpenTransaction final : public OwnTransaction {
 public:
  OpenTransaction(Pool* pool, const std::optional<Statement>& assertion, const Terms& terms)
      : pool_(pool),
        loan_(pool, terms),
        breaker_(terms.breaker),
        on_broken_off_(terms.on_broken_off) {
    // A transaction that begins by reading could be refused the write lock for good (517).
    std::vector<Statement> begin = {
        {pool->engine == Engine::sqlite ? "BEGIN IMMEDIATE" : "BEGIN", {}}};
    if (assertion) {
      begin.push_back(*assertion);
    }
    // Without an assertion, a query's snapshot would forbid the caller's SET TRANSACTION.
    const bool watch = assertion && pool->engine == Engine::postgresql;
    if (watch) {
      begin.back().sql += identify_transaction;
    }
    const size_t own = begin.size();
    begin.insert(begin.end(), terms.with_begin.begin(), terms.with_begin.end());
    first_results = loan_.run(begin, Effect::none,
                              terms.with_begin.empty() ? terms.timeout : pool->options.timeout);
    if (watch) {
      const Values& identity = first_results.at(own - 1).rows.at(0);
      loan_.watched = {identity.at(1).text(), identity.at(2).text()};
    }
    first_results.erase(first_results.begin(), first_results.begin() + own);
    transacting.push_back(pool);
    arm();
  }

  ~OpenTransaction() override {
    disarm();
    transacting.pop_back();
  }

  Result query(const std::string& sql, const Values& values) override {
    return std::move(run({{sql, values}}).at(0));
  }

  std::vector<Result> run(const std::vector<Statement>& statements) override {
    const std::shared_ptr<void> done(nullptr, [this](void* /*none*/) { arm(); });
    return send(statements, true);
  }

  void commit() {
    before_commit.push_back({"COMMIT", {}});
    send(before_commit, false);
  }

  // PostgreSQL answers the COMMIT of a failed transaction without an error.
  void require_unbroken() const {
    if (pool_->inherited()) {
      throw ProgrammingError(
          "this transaction belongs to the parent process and cannot be used after fork()");
    }
    if (failure_) {
      failure_->raise();
    }
  }

  bool was_refused() const noexcept { return failure_ && failure_->kind() == ErrorKind::refused; }

 private:
  // The child of a fork() must not touch the breaker's mutex.
  void arm() {
    if (breaker_ != nullptr && !pool_->inherited()) {
      breaker_->arm([this] {
        run_reported([this] { loan_.discard(); }, nullptr);
        if (on_broken_off_) {
          on_broken_off_();
        }
      });
    }
  }

  void disarm() {
    if (breaker_ != nullptr && !pool_->inherited()) {
      breaker_->disarm();
    }
  }

  std::vector<Result> send(const std::vector<Statement>& statements, bool is_of_work) {
    disarm();
    require_unbroken();
    const Ending ending = ending_of(statements.back().sql);
    const Effect effect = ending == Ending::commit ? Effect::commits : Effect::none;
    try {
      std::vector<Result> results = loan_.run(statements, effect, pool_->options.timeout);
      if (is_of_work && (ending != Ending::none || !loan_->in_transaction())) {
        throw ProgrammingError(
            "a statement ended the transaction inside transact(); hint: return from the callback "
            "to commit, or throw to roll back");
      }
      return results;
    } catch (const Error& error) {
      failure_ = error;
      for (const auto& listener : Access::listeners(*this)) {
        listener(error);
      }
      throw;
    }
  }

  Pool* pool_;
  Loan loan_;
  Breaker* breaker_;
  std::function<void()> on_broken_off_;
  Awaited holds_locks_;
  std::optional<Error> failure_;
};

Pool::Pool(Place place, Fencing with_fencing, Options with_options, Opening opening)
    : engine(place.engine),
      fencing(with_fencing),
      options(std::move(with_options)),
      place_(std::move(place)),
      opening_(opening) {}

void Pool::open(const Terms& terms) {
  if (is_open_) {
    return;
  }
  const std::lock_guard lock(opening_mutex_);
  if (const Opening opening = std::exchange(opening_, nullptr)) {
    try {
      opening(this, {terms.timeout, terms.abandoned});
    } catch (...) {
      opening_ = opening;
      throw;
    }
    is_open_ = true;
  }
}

std::string Pool::qualified(const std::string& name) const {
  return engine == Engine::postgresql ? "fence." + name : name;
}

Statement Pool::call(const char* function, Values values) const {
  std::string sql = "SELECT " + qualified(function) + placeholders(values.size());
  return {std::move(sql), std::move(values), true};
}

Statement Pool::rows_of(const char* function, Values values) const {
  std::string sql = "SELECT * FROM " + qualified(function) + placeholders(values.size());
  return {std::move(sql), std::move(values), true};
}

// A volatile function in FROM runs once, and only CASE fixes the order of evaluation.
Statement Pool::resigning_poll(const char* function, Values values) const {
  Statement poll = rows_of(function, std::move(values));
  poll.sql +=
      " AS answer WHERE CASE WHEN answer->'position' IS NULL THEN true"
      " ELSE fence.fence_resign($1, $2, $3) IS NOT NULL END";
  return poll;
}

// A router must give a locking clause to the primary. This one does not reach into the WITH query,
// so it locks nothing, needs no privilege, and runs in a read-only transaction and on a standby.
Statement Pool::on_primary(Statement query) const {
  if (engine == Engine::postgresql) {
    query.sql = "WITH on_primary AS (" + query.sql + ") SELECT * FROM on_primary FOR SHARE";
  }
  return query;
}

std::vector<Result> Pool::run_all(const std::vector<Statement>& statements, Effect effect,
                                  std::optional<Duration> timeout) {
  return run_all(statements, effect, Terms{timeout});
}

std::vector<Result> Pool::run_all(const std::vector<Statement>& statements, Effect effect,
                                  const Terms& terms) try {
  const bool is_own_change = effect == Effect::commits && statements.at(0).is_call;
  if (!is_own_change || !states_isolation_) {
    try {
      const bool is_in_block = is_own_change && engine == Engine::postgresql &&
                               std::ranges::any_of(statements, needs_block);
      return run_once(statements, effect, terms, is_in_block ? "BEGIN" : nullptr);
    } catch (const ProgrammingError& error) {
      if (!is_own_change || !objects_to_isolation(error)) {
        throw;
      }
      states_isolation_ = true;
    }
  }
  return run_once(statements, effect, terms, "BEGIN ISOLATION LEVEL READ COMMITTED");
} catch (const ProgrammingError& error) {
  Value role;
  const auto ask = [&] { role = run_all({{find_role, {}}}, Effect::none, terms)[0].value(); };
  if (is_open_ && lacks_grant(error) && begins_with_namespace(statements[0]) &&
      run_reported(ask, nullptr)) {
    const std::string hint = how_to_grant(role, statements[0].values.at(0));
    Error(error.kind(), problem_of(error) + "; hint: " + hint, error.detail()).raise();
  }
  throw;
}

// With a begin, it is still one round trip, and leaves no state in the session.
std::vector<Result> Pool::run_once(const std::vector<Statement>& statements, Effect effect,
                                   const Terms& terms, const char* begin) {
  // A call with a timeout of its own keeps a lease or waits for a lock, so it stands in no line.
  std::optional<Turnstile::Passage> passage;
  if (engine == Engine::postgresql && !terms.timeout) {
    passage.emplace(&turnstile_);
  }
  Loan loan(this, terms);
  if (begin != nullptr) {
    std::vector<Statement> block = {{begin, {}}};
    block.insert(block.end(), statements.begin(), statements.end());
    block.push_back({"COMMIT", {}});
    const std::vector<Result> results = loan.run(block, effect);
    return {results.begin() + 1, results.end() - 1};
  }
  std::vector<Result> results = loan.run(statements, effect);
  if (loan->in_transaction()) {
    throw ProgrammingError("a query must not leave a transaction open; hint: use transact()");
  }
  return results;
}

Result Pool::run(Statement statement, Effect effect, std::optional<Duration> timeout) {
  std::vector<Statement> one;
  one.push_back(std::move(statement));
  return std::move(run_all(one, effect, timeout).at(0));
}

Result Pool::insist(const Statement& statement, Effect effect) {
  return attempt(
      options.backoff, [&] { return run(statement, effect); }, is_unanswered);
}

void Pool::transact(const std::optional<Statement>& assertion, const Work& work,
                    const Terms& terms) {
  OpenTransaction transaction(this, assertion, terms);
  try {
    work(transaction);
  } catch (const std::exception&) {
    if (transaction.was_refused()) {  // whatever work has made of it
      transaction.require_unbroken();
    }
    throw;
  }
  transaction.commit();
}

void Pool::reserve(const Terms& terms) { const Loan loan(this, terms); }

std::unique_ptr<Connection> Pool::connect(Instant deadline) {
  const auto to_engine = engine == Engine::postgresql ? connect_postgresql : connect_sqlite;
  try {
    std::unique_ptr<Connection> connection = to_engine(place_, options, deadline);
    connection->may_prepare = &may_prepare;
    const std::lock_guard lock(mutex_);
    host_ = connection->host();
    return connection;
  } catch (const ConnectionError& error) {
    throw ConnectFailure(error.what(), error.detail());
  }
}

std::string Pool::host() {
  const std::lock_guard lock(mutex_);
  return host_;
}

bool Pool::has_stranded() {
  const std::lock_guard lock(mutex_);
  return !stranded_.empty();
}

Duration Pool::timeout_within(Duration lease) const {
  return std::min(options.timeout, std::max(lease / 3, Duration(1000)));
}

void Pool::require_no_transaction() const {
  if (std::count(transacting.begin(), transacting.end(), this) > 0) {
    throw ProgrammingError(
        "this call is not allowed inside transact(); hint: use the callback's Transaction, or make "
        "the call outside transact()");
  }
}

void Pool::require_fencing(const char* who) const {
  if (fencing != Fencing::required) {
    throw ProgrammingError(std::string(who) + " requires a Database opened with Fencing::required");
  }
}

}  // namespace client
}  // namespace fence
