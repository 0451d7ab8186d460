// A connection of one thread, and what its statements answer.
#ifndef FENCE_REGRESS_THREADS_SQL_H
#define FENCE_REGRESS_THREADS_SQL_H

#include <sqlite3.h>

#include <cstdint>
#include <map>
#include <string>
#include <variant>
#include <vector>

#include "regress/stress/threads/options.h"

namespace fence::threads {

struct Blob {
  std::string bytes;
};

// An argument as a program binds it.
using Value = std::variant<std::nullptr_t, int64_t, std::string, Blob>;
using Values = std::vector<Value>;
using Row = std::vector<std::string>;  // NULL is "NULL", a BLOB its bytes

struct Answer {
  int rc = SQLITE_OK;   // the extended result code
  std::string message;  // empty when it succeeded
  std::vector<Row> rows;

  bool ok() const { return rc == SQLITE_OK; }
  // Somebody else is writing: nothing was done, and trying again helps.
  bool busy() const;
  // The transaction reads an old state: only starting it over helps.
  bool old_snapshot() const { return rc == SQLITE_BUSY_SNAPSHOT; }
  // Interrupted by another thread, before or after it took effect.
  bool cancelled() const;
  // "ZF001" of a refusal, else empty.
  std::string code() const { return message.rfind("ZF", 0) == 0 ? message.substr(0, 5) : ""; }
  // The code in the detail: of ZF009 that of the first refusal.
  std::string detail_code() const;
  // The first column of the first row, or "no row".
  std::string value() const;
  std::string text() const { return "(" + std::to_string(rc) + ") " + message; }
};

class Connection {
 public:
  // Linked into the program, or loaded as an application does it.
  enum class Linkage : unsigned char { linked, loaded };

  Connection() = default;
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // The error, or an empty text.
  std::string open(const Options& options, Linkage linkage, int busy_ms);
  // The result code of sqlite3_close; the connection is gone if it is SQLITE_OK.
  int close();

  Answer run(const std::string& sql, const Values& values = {});

  sqlite3* get() const { return db_; }
  bool autocommit() const { return sqlite3_get_autocommit(db_) != 0; }
  // How often each refusal came, as the thread counts them.
  const std::map<std::string, int64_t>& refusals() const { return refusals_; }

 private:
  sqlite3* db_ = nullptr;
  std::map<std::string, int64_t> refusals_;
};

}  // namespace fence::threads

#endif
