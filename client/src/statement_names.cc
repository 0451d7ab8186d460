#include "client/src/statement_names.h"

namespace fence {
inline namespace client {

namespace {

// A call that is made only once or twice is not worth the server's memory.
constexpr int first_named_use = 3;
// A call that keeps failing must not fill the session with names.
constexpr int most_names = 4;

// So that pg_prepared_statements and the server's log show what the name stands for.
std::string function_of(const std::string& sql) {
  const std::string schema = "fence.";
  const size_t found = sql.find(schema);
  if (found == std::string::npos) {
    return "call";
  }
  const size_t begin = found + schema.size();
  return sql.substr(begin, sql.find('(', begin) - begin);
}

}  // namespace

bool StatementName::note_use(const std::string& sql) {
  if (is_prepared) {
    return true;
  }
  if (retired_ >= most_names || ++uses_ < first_named_use) {
    return false;
  }
  text_ = "fence " + std::to_string(std::hash<std::string>()(sql)) + "." +
          std::to_string(retired_) + " " + function_of(sql);
  return true;
}

void StatementName::retire() noexcept {
  is_prepared = false;
  uses_ = 0;
  ++retired_;
}

}  // namespace client
}  // namespace fence
