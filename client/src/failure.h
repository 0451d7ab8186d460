// Makes an Error of what an engine has said, or of what the library finds by itself.
#ifndef FENCE_CLIENT_FAILURE_H
#define FENCE_CLIENT_FAILURE_H

#include <functional>
#include <string>
#include <string_view>

#include "fence/error.h"

namespace fence {
inline namespace client {

// From SQLSTATE, primary message with hint, and DETAIL.
Error postgresql_error(const std::string& state, const std::string& message,
                       std::string_view detail);

// From the extended result code and the message. commits: the statement ends its transaction.
Error sqlite_error(int result_code, const std::string& message, bool commits);

// A ConnectionError. state: why the connection was refused, if that is known.
Error connection_error(const std::string& state, const std::string& message);

// For messages: with control characters and marks of direction as \u001b. The second adds quotes.
std::string escaped(std::string_view text);
std::string in_quotes(std::string_view text);
std::string name_of(const std::string& ns, const std::string& key);
// A job's tick, with its date if it looks like one: 1799452800 (2027-01-09).
std::string tick_text(int64_t tick);

// What the database would say with that code, said without asking it.
Error local_error(Code code, const std::string& message);

// Begins the advice that a latched handle adds to a message.
constexpr const char* latch_mark = "; this handle is latched (permanently stopped): to continue, ";

// The message of a refusal without its advice.
std::string problem_of(const Error& error);

// The same error, with Detail::in_doubt.
Error doubted(const Error& error);

// Calls step where nothing may be thrown. False: it has failed, which on_error is told if there is
// one.
bool run_reported(const std::function<void()>& step,
                  const std::function<void(const std::exception&)>& on_error) noexcept;

}  // namespace client
}  // namespace fence

#endif
