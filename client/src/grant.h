// The statement that gives a role its missing grant, in a form that can be pasted.
#ifndef FENCE_CLIENT_GRANT_H
#define FENCE_CLIENT_GRANT_H

#include "client/src/failure.h"
#include "fence/value.h"

namespace fence {
inline namespace client {

// Behind a pooler, the role may differ from the login.
constexpr const char* find_role = "SELECT current_user::text";

// A string of SQL. Only the form with E understands escapes.
inline std::string literal(const Value& name) {
  const std::string quoted = in_quotes(name.text());
  std::string text = quoted.find('\\') == std::string::npos ? "'" : "E'";
  for (const char one : quoted.substr(1, quoted.size() - 2)) {
    text.append(one == '\'' ? 2 : 1, one);
  }
  return text + "'";
}

inline std::string how_to_grant(const Value& role, const Value& ns) {
  return "as an administrator, run SELECT fence.fence_grant_writer(" + literal(role) +
         (ns.is_null() ? ") for all namespaces, or add one as the second argument"
                       : ", " + literal(ns) + ")");
}

// Whether its hint is about a grant.
inline bool lacks_grant(const Error& error) {
  const std::string hint = error.what() + problem_of(error).size();
  return hint.find(error.detail().state == "42501" ? "fence_grant_writer"
                                                   : "fence_grant_writer(") != std::string::npos;
}

}  // namespace client
}  // namespace fence

#endif
