// Feeds arbitrary bytes to what SQLite passes on of protected tables: the JSON of key columns and
// of keys to assert, and the key of a row. What must hold is asked of SQLite's own JSON and of
// core.

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>

#include "core/base/name.h"
#include "sqlite_ext/fence_sqlite.h"

namespace {

void require(bool holds, const char* what, const std::string& answer) {
  if (holds) return;
  std::fprintf(stderr, "does not hold: %s: %s\n", what, answer.c_str());
  std::abort();
}

sqlite3* open_fenced() {
  sqlite3* db = nullptr;
  sqlite3_open(":memory:", &db);
  sqlite3_fence_init(db, nullptr, nullptr);
  const int rc = sqlite3_exec(
      db,
      "SELECT fence_install(); CREATE TABLE plain(id, v); CREATE TABLE one(id); CREATE TABLE "
      "two(a, b);"
      "SELECT fence_protect('one', 'n', '[\"id\"]'), fence_protect('two', 'n', '[\"a\", \"b\"]')",
      nullptr, nullptr, nullptr);
  require(rc == SQLITE_OK, "the tables are there", sqlite3_errmsg(db));
  return db;
}

enum class Bound : unsigned char { text, blob };

// "" or the error; of a SELECT the first value.
std::string ask(sqlite3* db, const char* sql, std::string_view input, Bound bound = Bound::text) {
  sqlite3_stmt* statement = nullptr;
  sqlite3_prepare_v2(db, sql, -1, &statement, nullptr);
  if (bound == Bound::text) {
    sqlite3_bind_text64(statement, 1, input.data(), input.size(), SQLITE_STATIC, SQLITE_UTF8);
  } else {
    sqlite3_bind_blob64(statement, 1, input.data(), input.size(), SQLITE_STATIC);
  }
  std::string answer;
  const int rc = sqlite3_step(statement);
  if (rc == SQLITE_ROW && sqlite3_column_type(statement, 0) != SQLITE_NULL) {
    answer = reinterpret_cast<const char*>(sqlite3_column_text(statement, 0));
  } else if (rc != SQLITE_ROW && rc != SQLITE_DONE) {
    answer = sqlite3_errmsg(db);
  }
  sqlite3_finalize(statement);
  return answer;
}

bool has_code(const std::string& answer, const char* code) {
  return answer.compare(0, std::strlen(code), code) == 0;
}

// Does SQLite read an array of texts there, as many as there are?
bool is_array_of_texts(sqlite3* db, std::string_view json) {
  return json.find('\0') == std::string_view::npos &&
         ask(db, "SELECT json_valid(?1)", json) == "1" &&
         ask(db,
             "SELECT json_type(?1) = 'array' AND NOT EXISTS"
             " (SELECT 1 FROM json_each(?1) WHERE type <> 'text')",
             json) == "1";
}

void check_key_columns(sqlite3* db, std::string_view input) {
  sqlite3_exec(db, "BEGIN", nullptr, nullptr, nullptr);
  const std::string answer = ask(db, "SELECT fence_protect('plain', 'n', ?1)", input);
  require(answer.empty() || has_code(answer, "ZF010 ") || has_code(answer, "ZF012 "),
          "columns are taken, no columns, or not there", answer);
  if (answer.empty() || has_code(answer, "ZF012 ")) {
    require(is_array_of_texts(db, input), "what is taken is an array of texts", answer);
  }
  sqlite3_exec(db, "ROLLBACK", nullptr, nullptr, nullptr);
}

void check_keys(sqlite3* db, std::string_view input) {
  sqlite3_exec(db, "BEGIN", nullptr, nullptr, nullptr);
  const std::string answer = ask(
      db, "SELECT fence_assert_many('n', ?1, 1, '6f1c2f0e-4b7a-4d43-9d0e-2f5a8c1b7e90')", input);
  require(answer.empty() || has_code(answer, "ZF010 ") || has_code(answer, "ZF003 "),
          "keys are none, no keys, or nobody's", answer);
  if (!has_code(answer, "ZF010 ")) {
    require(is_array_of_texts(db, input), "what is asserted is an array of texts", answer);
  }
  sqlite3_exec(db, "ROLLBACK", nullptr, nullptr, nullptr);
}

void check_row_key(sqlite3* db, std::string_view input) {
  const std::string answer = ask(db, "INSERT INTO one VALUES (?1)", input);
  const bool is_key = fence::check_name(input) == fence::NameFault::none;
  require(has_code(answer, is_key ? "ZF005 " : "ZF010 "), "a row has a key or none", answer);
  require(has_code(ask(db, "INSERT INTO one VALUES (?1)", input, Bound::blob), "ZF010 "),
          "a BLOB is no key", answer);
  const std::string both = ask(db, "INSERT INTO two VALUES (?1, 7)", input);
  const bool may_be = input.empty() || is_key;
  require(has_code(both, "ZF010 ") || (may_be && has_code(both, "ZF005 ")), "of two columns, too",
          both);
}

}  // namespace

// The name is libFuzzer's: NOLINTNEXTLINE(readability-identifier-naming)
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static sqlite3* db = open_fenced();
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  check_key_columns(db, input);
  check_keys(db, input);
  check_row_key(db, input);
  return 0;
}
