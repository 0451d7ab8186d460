// libpq, always in pipeline mode: a batch is one Sync.
#include <libpq-fe.h>
#include <poll.h>

#include <cerrno>
#include <future>
#include <sstream>
#include <thread>
#include <utility>

#include "client/src/connection.h"
#include "client/src/login.h"
#include "client/src/postgresql_results.h"
#include "client/src/statement_names.h"

namespace fence {
inline namespace client {

namespace {

using Answer = std::unique_ptr<PGresult, decltype(&PQclear)>;

std::string one_line(const std::string& text) {
  std::istringstream words(text);
  std::string line;
  for (std::string word; words >> word;) {
    line += (line.empty() ? "" : " ") + word;
  }
  return escaped(line);
}

std::string field(const PGresult* answer, int which) {
  const char* text = PQresultErrorField(answer, which);
  return text == nullptr ? "" : text;
}

// One request of a pipeline, which gets one answer.
struct Request {
  const Statement* statement;
  StatementName* name = nullptr;  // if it goes by one
  bool prepares = false;
};

// A named call has failed, and may succeed without its name. Nothing was committed.
struct NameFailure : std::exception {};

class Postgresql final : public Connection {
 public:
  Postgresql(PGconn* connection, Instant deadline) : connection_(connection, PQfinish) {
    if (PQstatus(pq()) != CONNECTION_OK) {
      const std::string why = one_line(PQerrorMessage(pq()));
      const std::string state = state_of_failed_login(pq());
      if (PQstatus(pq()) != CONNECTION_OK) {
        connection_error(state, why).raise();
      }
    }
    if (PQsetnonblocking(pq(), 1) != 0 || PQenterPipelineMode(pq()) != 1) {
      throw ConnectionError(one_line(PQerrorMessage(pq())));
    }
    PQsetNoticeReceiver(pq(), take_notice, this);
    // Times are returned as text. Poolers keep track of this setting for each client, and the order
    // of day and month in input stays as it is.
    if (Value(PQparameterStatus(pq(), "DateStyle")).text().rfind("ISO", 0) != 0) {
      Postgresql::run({{"SET DateStyle = ISO", {}}}, Effect::none, deadline);
    }
  }

  std::vector<Result> run(const std::vector<Statement>& statements, Effect effect,
                          Instant deadline) override {
    effect_ = effect;
    deadline_ = deadline;
    cancel_wait_ = std::clamp(left_until(deadline) / 4, Duration(250), Duration(1000));
    // Inside a transaction, a call whose name has failed could not be sent again.
    if (may_prepare != nullptr && *may_prepare && !in_transaction()) {
      try {
        return exchange(requests_for(statements, true));
      } catch (const NameFailure&) {
        if (in_transaction()) {
          const Statement rollback = {"ROLLBACK", {}};
          exchange({{&rollback}});
        }
      }
    }
    return exchange(requests_for(statements, false));
  }

  bool is_sound() override {
    if (!in_step_ || PQconsumeInput(pq()) != 1) {
      return false;
    }
    PQisBusy(pq());  // parses what has come: the farewell of a session that was ended
    return !ended_ && PQstatus(pq()) == CONNECTION_OK;
  }

  bool in_transaction() const override { return PQtransactionStatus(pq()) != PQTRANS_IDLE; }

  std::string host() const override {
    const std::string name = Value(PQhost(pq())).text();
    const std::string port = Value(PQport(pq())).text();  // empty for a list of hosts without ports
    return (name.find(':') == std::string::npos ? name : "[" + name + "]") +
           (port.empty() ? "" : ":" + port);
  }

  int listen(Instant deadline) override {
    // A pooler greets with a process number of its own making.
    const Value backend =
        run({{"SELECT pg_catalog.pg_backend_pid()", {}}}, Effect::none, deadline)[0].value();
    if (backend.integer() != PQbackendPID(pq())) {
      return -1;
    }
    run({{"LISTEN fence_recall", {}}}, Effect::none, deadline);
    return PQsocket(pq());
  }

  std::vector<std::string> take_recalls() override {
    std::vector<std::string> holders;
    while (const Allocated<PGnotify> recall{PQnotifies(pq()), PQfreemem}) {
      holders.emplace_back(recall->extra);
    }
    return holders;
  }

 private:
  PGconn* pq() const noexcept { return connection_.get(); }

  // An error that comes between two statements reaches a client as a notice. So does a cancelled
  // wait for standbys, which has no SQLSTATE and a translated text.
  static void take_notice(void* self, const PGresult* notice) noexcept {
    const char* severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);
    if (severity != nullptr &&
        (std::string_view(severity) == "FATAL" || std::string_view(severity) == "PANIC")) {
      static_cast<Postgresql*>(self)->ended_ = true;
    }
    const char* source = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);
    if (source != nullptr && std::string_view(source) == "SyncRepWaitForLSN") {
      static_cast<Postgresql*>(self)->unconfirmed_ = true;
    }
    run_reported(
        [&] {
          if (field(notice, PG_DIAG_SQLSTATE) == "01Z01") {
            log_cannot_evict(field(notice, PG_DIAG_MESSAGE_PRIMARY),
                             field(notice, PG_DIAG_MESSAGE_HINT),
                             static_cast<Postgresql*>(self)->log);
          }
        },
        nullptr);
  }

  [[noreturn]] void lose(const std::string& why) const {
    if (effect_ == Effect::commits) {
      throw UnknownOutcome("the outcome of the commit is unknown: " + one_line(why));
    }
    throw ConnectionError(one_line(why));
  }

  void require(bool done) const {
    if (!done) {
      lose(PQerrorMessage(pq()));
    }
  }

  // The application's statements are never prepared: PostgreSQL would keep their parameters' types,
  // and silently round values after a column has become wider.
  std::vector<Request> requests_for(const std::vector<Statement>& statements, bool by_name) {
    std::vector<Request> requests;
    for (const Statement& statement : statements) {
      StatementName* name =
          by_name && statement.is_call && !statement.after_row ? &names_[statement.sql] : nullptr;
      if (name != nullptr && !name->note_use(statement.sql)) {
        name = nullptr;
      }
      if (name != nullptr && !std::exchange(name->is_prepared, true)) {
        requests.push_back({&statement, name, true});
      }
      requests.push_back({&statement, name});
    }
    return requests;
  }

  std::vector<Result> exchange(const std::vector<Request>& requests) {
    in_step_ = false;
    for (const Request& request : requests) {
      send(request);
    }
    require(PQpipelineSync(pq()) == 1);
    return receive(requests);
  }

  void send(const Request& request) {
    const Statement& statement = *request.statement;
    const auto count = static_cast<int>(statement.values.size());
    if (request.prepares) {
      const char* name = request.name->text().c_str();
      return require(PQsendPrepare(pq(), name, statement.sql.c_str(), count, nullptr) == 1);
    }
    std::vector<Oid> types;
    std::vector<const char*> values;
    std::vector<int> sizes;
    std::vector<int> formats;
    for (const Value& value : statement.values) {
      const bool binary = value.type() == Value::Type::bytes;
      types.push_back(binary && !statement.is_call ? bytea_oid : 0);
      values.push_back(value.is_null() ? nullptr : value.text().c_str());
      sizes.push_back(static_cast<int>(value.text().size()));
      formats.push_back(binary ? 1 : 0);
    }
    const int row_format = statement.binary_rows ? 1 : 0;
    require((request.name != nullptr
                 ? PQsendQueryPrepared(pq(), request.name->text().c_str(), count, values.data(),
                                       sizes.data(), formats.data(), row_format)
                 : PQsendQueryParams(pq(), statement.sql.c_str(), count, types.data(),
                                     values.data(), sizes.data(), formats.data(), row_format)) ==
            1);
    if (statement.after_row) {
      PQsetSingleRowMode(pq());
    }
  }

  // Closing the socket does not stop a statement that waits for a lock: it would commit later.
  // PQcancel has no timeout and the server may be unreachable, so it gets a thread of its own.
  void cancel() const noexcept {
    run_reported(
        [&] {
          const std::shared_ptr<PGcancel> target(PQgetCancel(pq()), PQfreeCancel);
          std::packaged_task<void()> request([target] {
            char unused[256];
            PQcancel(target.get(), unused, sizeof unused);
          });
          const std::future<void> delivered = request.get_future();
          std::thread(std::move(request)).detach();
          delivered.wait_for(cancel_wait_);
        },
        nullptr);
  }

  // The socket is looked at before the clock: a process that was paused finds its answer there.
  Answer next_answer() {
    while (PQisBusy(pq()) != 0) {
      const int unsent = PQflush(pq());
      require(unsent >= 0);
      if (PQisBusy(pq()) == 0) {  // flushing reads, too
        break;
      }
      pollfd socket{PQsocket(pq()), static_cast<short>(unsent == 0 ? POLLIN : POLLIN | POLLOUT), 0};
      deadline_ = shortened(deadline_);
      const bool overdue = now() >= deadline_;
      const Duration nap = std::min(left_until(deadline_), Duration(250));
      if (poll(&socket, 1, static_cast<int>(nap.count())) > 0) {
        require(PQconsumeInput(pq()) == 1);
      } else if (overdue) {
        cancel();
        lose("timed out waiting for the server");
      }
    }
    return {PQgetResult(pq()), PQclear};
  }

  // Only a plain ERROR of the server says that the transaction is rolled back.
  Error error_of(const PGresult* answer) const {
    const std::string state = field(answer, PG_DIAG_SQLSTATE);
    const bool cancelled = state == "57014" && effect_ == Effect::commits;
    if (field(answer, PG_DIAG_SEVERITY_NONLOCALIZED) != "ERROR" || cancelled) {
      lose(PQresultErrorMessage(answer));
    }
    const std::string hint = field(answer, PG_DIAG_MESSAGE_HINT);
    return postgresql_error(
        state, field(answer, PG_DIAG_MESSAGE_PRIMARY) + (hint.empty() ? "" : "; hint: " + hint),
        field(answer, PG_DIAG_MESSAGE_DETAIL));
  }

  // A pooler that does not track names gives the first two states. The others can mean that an
  // upgrade has changed the function since it was prepared.
  bool blames_name(const Error& error) const {
    const std::string& state = error.detail().state;
    if (state == "26000" || state == "42P05") {
      *may_prepare = false;
    }
    return state == "26000" || state == "0A000" || state.starts_with("42");
  }

  // Rows prove nothing: the refusal of a pipeline can come behind them, at the Sync.
  std::vector<Result> receive(const std::vector<Request>& requests) {
    std::vector<Result> results;
    Result current;
    std::optional<Error> failure;
    bool is_name_failure = false;
    for (size_t answered = 0; !in_step_;) {
      const Answer answer = next_answer();
      if (!answer) {
        require(PQstatus(pq()) == CONNECTION_OK);
        continue;
      }
      const Request request = answered < requests.size() ? requests[answered] : Request{};
      switch (PQresultStatus(answer.get())) {
        case PGRES_PIPELINE_SYNC:
          in_step_ = true;
          break;
        case PGRES_FATAL_ERROR:
          if (!failure) {
            failure = error_of(answer.get());
            is_name_failure = request.name != nullptr && blames_name(*failure);
          }
          [[fallthrough]];
        case PGRES_PIPELINE_ABORTED:
          if (request.name != nullptr && request.name->is_prepared &&
              (request.prepares || is_name_failure)) {
            request.name->retire();
          }
          ++answered;
          break;
        case PGRES_COPY_IN:
        case PGRES_COPY_OUT:
          throw ProgrammingError(
              "COPY to or from the client is not supported; hint: use a separate libpq connection");
        case PGRES_SINGLE_TUPLE:
          add_rows(answer.get(), *requests.at(answered).statement, &current);
          break;
        default:
          if (!requests.at(answered++).prepares) {
            add_rows(answer.get(), *request.statement, &current);
            add_summary(answer.get(), &current);
            results.push_back(std::exchange(current, {}));
          }
      }
    }
    if (std::exchange(unconfirmed_, false)) {
      lose("the wait for the synchronous standbys was cancelled");
    }
    if (is_name_failure) {
      throw NameFailure();
    }
    if (failure) {
      ended_ = ended_ || failure->kind() == ErrorKind::connection;
      failure->raise();
    }
    return results;
  }

  std::unique_ptr<PGconn, decltype(&PQfinish)> connection_;
  StatementNames names_;
  Effect effect_ = Effect::none;  // of the batch under way
  Instant deadline_;
  Duration cancel_wait_{};
  bool in_step_ = true;  // all that was sent is answered
  bool ended_ = false;
  bool unconfirmed_ = false;  // no standby may have the commit of the batch under way
};

bool is_valid(const std::string& url) {
  PQconninfoOption* parsed = PQconninfoParse(url.c_str(), nullptr);
  const bool valid = parsed != nullptr;
  PQconninfoFree(parsed);
  return valid;
}

// libpq's own message would repeat the URL, password and all.
std::string fault_of(const std::string& url) {
  const size_t query = parameters_at(url);
  // What looks like a parameter can be the rest of a password with a / or & in it.
  const bool may_quote = url.find('@', query) == std::string::npos;
  std::istringstream parameters(url.substr(query));
  for (std::string one; may_quote && std::getline(parameters, one, '&') &&
                        one.find("password") == std::string::npos;) {
    const std::string name = one.substr(0, one.find('='));
    if (name != one && !is_valid("postgresql://?" + name + "=true")) {
      return ": libpq has no parameter \"" + name + "\"; hint: remove it" +
             (name == "schema" ? ", because Fence finds its own schema" : "");
    }
  }
  return "; hint: use the form postgresql://USER@HOST:PORT,HOST:PORT/DATABASE?NAME=VALUE with "
         "libpq's parameters, and percent-encode any %, /, @ or & in a password";
}

}  // namespace

std::unique_ptr<Connection> connect_postgresql(const Place& place, const Options& options,
                                               Instant deadline) {
  const std::string& url = place.name;
  if (!is_valid(url)) {
    throw ProgrammingError("invalid PostgreSQL URL" + fault_of(url));
  }
  // For each host, so that one which is silent leaves time for the next. libpq's least is 2.
  const std::string seconds =
      std::to_string(std::clamp<int64_t>(left_until(deadline).count() / 1000, 2, 5));
  // The URL overrides what stands before it.
  const char* names[] = {"connect_timeout", "target_session_attrs", "fallback_application_name",
                         "dbname",          "client_encoding",      nullptr};
  const char* values[] = {seconds.c_str(),
                          options.any_host ? "any" : "read-write",
                          program_invocation_short_name,
                          url.c_str(),
                          "UTF8",
                          nullptr};
  return std::make_unique<Postgresql>(PQconnectdbParams(names, values, 1), deadline);
}

}  // namespace client
}  // namespace fence
