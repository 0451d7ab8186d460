#include "client/src/failure.h"

#include <sqlite3.h>

#include <algorithm>
#include <ctime>

#include "client/src/json.h"
#include "core/base/escape.h"
#include "core/base/refusal.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t state_size = 5;

Code code_of(std::string_view state) {
  for (int number = 1; number <= static_cast<int>(Code::lease_not_found); ++number) {
    if (state == rule_of(static_cast<Code>(number)).sqlstate) {
      return static_cast<Code>(number);
    }
  }
  return Code::none;
}

ErrorKind kind_of(Code code) {
  switch (code) {
    case Code::none:  // of a later release. As a refusal, it would have a leader campaign for ever
      return ErrorKind::database;
    case Code::not_asserted:
    case Code::cannot_prepare:
    case Code::out_of_range:
    case Code::configuration:
      return ErrorKind::programming;
    case Code::capacity:
    case Code::contended:
    case Code::quarantined:
      return ErrorKind::contended;
    default:
      return ErrorKind::refused;
  }
}

bool begins_with_any(std::string_view text, std::initializer_list<std::string_view> starts) {
  return std::any_of(starts.begin(), starts.end(),
                     [&](std::string_view start) { return text.substr(0, start.size()) == start; });
}

Error fence_error(const std::string& state, const std::string& message, std::string_view text) {
  const Json json = Json::parse(text);
  Detail detail;
  detail.code = code_of(state);
  detail.state = state;
  detail.ns = json["namespace"].text();
  detail.key = json["key"].text();
  detail.asserted_epoch = json["asserted_epoch"].number();
  detail.stored_epoch = json["stored_epoch"].number();
  detail.stored_writer =
      json[json["stored_holder"].is_null() ? "stored_writer" : "stored_holder"].text();
  detail.stored_token = json["stored_token"].text();
  detail.already_stored = json["already_stored"].is_true();
  detail.deleted = json["deleted"].is_true();
  detail.shard = json["shard"].number();
  detail.address = json["address"].text();
  detail.home = json["home"].text();
  return {kind_of(detail.code), escaped(message), detail};
}

// The classes are those of PostgreSQL's manual, appendix A.
ErrorKind kind_of_sqlstate(std::string_view state) {
  if (begins_with_any(state, {"40001", "40P01"})) {
    return ErrorKind::serialization;
  }
  if (begins_with_any(state, {"55P03", "57014"})) {
    return ErrorKind::busy;
  }
  if (state == "25006") {  // a former primary: the next connection seeks the present one
    return ErrorKind::connection;
  }
  return begins_with_any(state, {"08P01", "0A", "22", "25", "3F", "42"}) ? ErrorKind::programming
                                                                         : ErrorKind::database;
}

ErrorKind kind_of_result(int result_code, bool commits) {
  switch (result_code & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
    case SQLITE_PROTOCOL:
      return result_code == SQLITE_BUSY_SNAPSHOT ? ErrorKind::serialization : ErrorKind::busy;
    case SQLITE_IOERR:  // a commit whose flush has failed can be found by the next recovery
      return commits ? ErrorKind::unknown : ErrorKind::database;
    case SQLITE_CANTOPEN:
      return ErrorKind::connection;
    case SQLITE_ERROR:
    case SQLITE_AUTH:
    case SQLITE_READONLY:
    case SQLITE_NOTADB:
    case SQLITE_MISUSE:
    case SQLITE_MISMATCH:
    case SQLITE_RANGE:
    case SQLITE_TOOBIG:
      return ErrorKind::programming;
    default:
      return ErrorKind::database;
  }
}

Error engine_error(ErrorKind kind, const std::string& state, const std::string& message) {
  Detail detail;
  detail.state = state;
  return {kind, escaped(message), detail};
}

std::string written_by(void (*put)(std::string_view, TextSink*), std::string_view text) {
  std::string out(6 * text.size() + 3, '\0');  // each byte as \u0000, two quotes and a NUL
  TextSink sink(out.data(), out.size());
  put(text, &sink);
  return out.substr(0, sink.size());
}

void report(const std::function<void(const std::exception&)>& on_error,
            const std::exception& error) noexcept {
  try {
    if (on_error) {
      on_error(error);
    }
  } catch (...) {  // there is nobody left to tell
  }
}

}  // namespace

Error postgresql_error(const std::string& state, const std::string& message,
                       std::string_view detail) {
  const std::string line = state + " " + message;
  return begins_with_any(state, {"ZF"}) ? fence_error(state, line, detail)
                                        : engine_error(kind_of_sqlstate(state), state, line);
}

Error sqlite_error(int result_code, const std::string& message, bool commits) {
  if (!begins_with_any(message, {"ZF0"})) {
    return engine_error(kind_of_result(result_code, commits), std::to_string(result_code), message);
  }
  // Names before the detail can hold anything. Inside it, their quotes are escaped.
  const size_t detail = std::min(message.rfind(R"( {"code":"ZF)"), message.size());
  return fence_error(message.substr(0, state_size), message.substr(0, detail),
                     message.substr(detail));
}

Error connection_error(const std::string& state, const std::string& message) {
  return engine_error(ErrorKind::connection, state, message);
}

bool Error::passing() const noexcept {
  if (kind_ == ErrorKind::busy || kind_ == ErrorKind::serialization) {
    return true;
  }
  if (detail_.state.empty()) {
    return kind_ == ErrorKind::connection || kind_ == ErrorKind::unknown;
  }
  if (kind_ == ErrorKind::connection && detail_.state == "XX000") {
    return true;  // a provider's proxy refuses the login with it while the server is away
  }
  return kind_ != ErrorKind::programming &&
         begins_with_any(detail_.state,
                         {"08", "25006", "25P03", "25P04", "53300", "55P03", "57014", "57P0"});
}

std::string escaped(std::string_view text) { return written_by(put_escaped, text); }
std::string in_quotes(std::string_view text) { return written_by(put_quoted, text); }

std::string name_of(const std::string& ns, const std::string& key) {
  return in_quotes(key) + " of namespace " + in_quotes(ns);
}

std::string tick_text(int64_t tick) {
  constexpr int64_t seconds_a_day = 86'400;
  constexpr int64_t least_unix_time = 1'000'000'000;  // a lower tick is probably a counter
  constexpr int64_t year_10000 = 253'402'300'800;
  char date[sizeof " (YYYY-MM-DD)"] = "";
  if (tick >= least_unix_time && tick < year_10000 && tick % seconds_a_day == 0) {
    const std::time_t midnight = tick;
    std::tm parts{};
    std::strftime(date, sizeof date, " (%F)", gmtime_r(&midnight, &parts));
  }
  return std::to_string(tick) + date;
}

Error local_error(Code code, const std::string& message) {
  const CodeRule& rule = rule_of(code);
  return fence_error(rule.sqlstate, std::string(rule.sqlstate) + " " + rule.name + ": " + message,
                     "");
}

// The engines never let a name spell the hint's mark, and the latch's advice comes after all names.
std::string problem_of(const Error& error) {
  const std::string message = error.what();
  return message.substr(0, std::min(message.find("; hint: "), message.rfind(latch_mark)));
}

Error doubted(const Error& error) {
  Detail detail = error.detail();
  detail.in_doubt = true;
  return {error.kind(), error.what(), detail};
}

bool run_reported(const std::function<void()>& step,
                  const std::function<void(const std::exception&)>& on_error) noexcept {
  try {
    step();
    return true;
  } catch (const std::exception& error) {
    report(on_error, error);
  } catch (...) {
    report(on_error, std::bad_exception());
  }
  return false;
}

}  // namespace client
}  // namespace fence
