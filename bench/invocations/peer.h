// The design that Fence replaces: plain tables, prepared statements, and a locked owner's row.
#ifndef FENCE_BENCH_INVOCATIONS_PEER_H
#define FENCE_BENCH_INVOCATIONS_PEER_H

#include <libpq-fe.h>
#include <sqlite3.h>

#include <array>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace bench {

enum Step { begin, lock_owner, insert_entry, put_status, insert_row, commit, count_ };
using Texts = std::vector<std::string>;

// One connection, for one thread at a time.
class Peer {
 public:
  virtual ~Peer() = default;
  // Returns the first value of the result, if there is one. The last of three values is bytes,
  // except for insert_row.
  virtual std::string run(Step step, const Texts& values = {}) = 0;
  virtual void execute(const std::string& /*sql*/) {}

 protected:
  static std::string text_of(int step, bool is_sqlite) {
    const std::array<std::string, count_> texts = {
        is_sqlite ? "BEGIN IMMEDIATE" : "BEGIN",
        std::string("SELECT epoch FROM plain_owner WHERE namespace = 'n' AND key = $1") +
            (is_sqlite ? "" : " FOR UPDATE"),
        "INSERT INTO plain_entry VALUES ('n', $1, $2, 1, $3)",
        "INSERT INTO plain_value VALUES ('n', $1, $2, $3)"
        " ON CONFLICT (namespace, key, name) DO UPDATE SET value = excluded.value",
        "INSERT INTO plain_ledger VALUES ($1, $2, $3)",
        "COMMIT"};
    return texts.at(step);
  }
};

class PostgresqlPeer final : public Peer {
 public:
  explicit PostgresqlPeer(const std::string& url) : pq_(PQconnectdb(url.c_str()), PQfinish) {
    for (int step = 0; step < count_; ++step) {
      first_of(PQprepare(pq_.get(), std::to_string(step).c_str(), text_of(step, false).c_str(), 0,
                         nullptr));
    }
  }
  std::string run(Step step, const Texts& values) override {
    const char* data[3] = {};
    int sizes[3] = {};
    const int formats[3] = {0, 0, step == insert_row ? 0 : 1};
    for (size_t i = 0; i < values.size(); ++i) {
      data[i] = values[i].c_str();
      sizes[i] = static_cast<int>(values[i].size());
    }
    return first_of(PQexecPrepared(pq_.get(), std::to_string(step).c_str(),
                                   static_cast<int>(values.size()), data, sizes, formats, 0));
  }
  void execute(const std::string& sql) override { first_of(PQexec(pq_.get(), sql.c_str())); }

 private:
  std::string first_of(PGresult* answer) const {
    const std::unique_ptr<PGresult, decltype(&PQclear)> owned(answer, PQclear);
    if (PQresultStatus(answer) != PGRES_COMMAND_OK && PQresultStatus(answer) != PGRES_TUPLES_OK) {
      throw std::runtime_error(PQerrorMessage(pq_.get()));
    }
    return PQntuples(answer) > 0 ? PQgetvalue(answer, 0, 0) : "";
  }

  std::unique_ptr<PGconn, decltype(&PQfinish)> pq_;
};

class SqlitePeer final : public Peer {
 public:
  explicit SqlitePeer(const std::string& path) {
    require(sqlite3_open(path.c_str(), &db_) == SQLITE_OK &&
            sqlite3_busy_timeout(db_, 30000) == SQLITE_OK &&
            sqlite3_exec(db_, "PRAGMA synchronous = EXTRA", nullptr, nullptr, nullptr) ==
                SQLITE_OK);
    for (int step = 0; step < count_; ++step) {
      require(sqlite3_prepare_v2(db_, text_of(step, true).c_str(), -1, &prepared_.at(step),
                                 nullptr) == SQLITE_OK);
    }
  }
  SqlitePeer(const SqlitePeer&) = delete;
  ~SqlitePeer() override {
    for (sqlite3_stmt* statement : prepared_) {
      sqlite3_finalize(statement);
    }
    sqlite3_close(db_);
  }
  std::string run(Step step, const Texts& values) override {
    sqlite3_stmt* statement = prepared_.at(step);
    for (int place = 0; const std::string& value : values) {
      sqlite3_bind_text(statement, ++place, value.data(), static_cast<int>(value.size()), nullptr);
    }
    const int rc = sqlite3_step(statement);
    require(rc == SQLITE_ROW || rc == SQLITE_DONE);
    std::string first = rc == SQLITE_ROW ? std::to_string(sqlite3_column_int64(statement, 0)) : "";
    sqlite3_reset(statement);
    return first;
  }

 private:
  void require(bool done) const {
    if (!done) {
      throw std::runtime_error(sqlite3_errmsg(db_));
    }
  }

  sqlite3* db_ = nullptr;
  std::array<sqlite3_stmt*, count_> prepared_{};
};

}  // namespace bench

#endif
