#include "regress/sqlite/lock_calls.h"

#include "core/base/writer.h"

namespace fence::test {

std::string holder_uuid(char name) { return std::string(8, name) + "-0000-4000-8000-000000000001"; }

std::string holder_seen(char name) {
  WriterHash hash{};
  parse_writer(holder_uuid(name), &hash);
  return fingerprint(hash).text;
}

namespace {

std::string call(const std::string& function, const std::string& key, char holder,
                 const std::string& more) {
  return "SELECT delegation_" + function + "('s', " + quoted(key) + ", " +
         quoted(holder_uuid(holder)) + ", " + more + ")";
}

}  // namespace

std::string grant(char holder, const std::string& key, int64_t lease_ms, const std::string& more) {
  return call("grant", key, holder, std::to_string(lease_ms) + ", " + more);
}
std::string renew_lock(char holder, const std::string& token, int64_t lease_ms,
                       const std::string& key) {
  return call("renew", key, holder, quoted(token) + ", " + std::to_string(lease_ms));
}
std::string release_lock(char holder, const std::string& token, const std::string& key) {
  return call("release", key, holder, quoted(token));
}
std::string assert_lock(char holder, const std::string& token, const std::string& key) {
  return call("assert", key, holder, quoted(token));
}
std::string recall(const std::string& key) {
  return "SELECT delegation_recall('s', " + quoted(key) + ")";
}

std::string LockTest::outcome(Database& on, const std::string& call) {
  const std::string answer = on.value(call);
  const std::string error = "error: ";
  return answer.rfind(error + "ZF", 0) == 0 ? answer.substr(error.size(), 5) : answer;
}

std::string LockTest::member(const std::string& call, const std::string& name) {
  return outcome("SELECT json_extract((" + call + "), '$." + name + "')");
}

std::string LockTest::token(const std::string& call) { return member(call, "token"); }

std::string LockTest::held() {
  std::string all;
  for (const std::string& row : db.rows("SELECT key, holder FROM delegations ORDER BY key")) {
    const std::string key = row.substr(0, row.find('|'));
    for (const char name : {'a', 'b', 'c', 'd'}) {
      if (row == key + "|" + holder_seen(name)) {
        all += (all.empty() ? "" : " ") + key + "=" + name;
      }
    }
  }
  return all;
}

}  // namespace fence::test
