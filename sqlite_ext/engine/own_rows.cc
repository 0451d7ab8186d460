#include "sqlite_ext/engine/own_rows.h"

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

// While it lives the authorizer knows that Fence itself is at work.
class Armed {
 public:
  explicit Armed(Connection* connection) noexcept
      : connection_(connection), before_(connection->armed) {
    connection->armed = true;
  }
  ~Armed() { connection_->armed = before_; }
  Armed(const Armed&) = delete;
  Armed& operator=(const Armed&) = delete;

 private:
  Connection* connection_;
  bool before_;
};

}  // namespace

bool OwnRows::start(const char* format, std::string_view name, Failure* failure) noexcept {
  sqlite3_finalize(statement_);
  statement_ = nullptr;
  char* sql = sqlite3_mprintf(format, static_cast<int>(name.size()), name.data());
  if (sql == nullptr) {
    failure->out_of_memory();
    return false;
  }
  const Armed armed(connection_);
  const int rc = sqlite3_prepare_v2(connection_->db, sql, -1, &statement_, nullptr);
  sqlite3_free(sql);
  if (rc != SQLITE_OK) {
    failure->pass_on(connection_->db, rc);
  }
  return rc == SQLITE_OK;
}

bool OwnRows::bind(std::string_view text, Failure* failure) noexcept {
  const int rc = sqlite3_bind_text(statement_, 1, text.empty() ? "" : text.data(),
                                   static_cast<int>(text.size()), SQLITE_STATIC);
  if (rc != SQLITE_OK) {
    failure->pass_on(connection_->db, rc);
  }
  return rc == SQLITE_OK;
}

bool OwnRows::step(Failure* failure) noexcept {
  const Armed armed(connection_);
  const int rc = sqlite3_step(statement_);
  if (rc != SQLITE_ROW && rc != SQLITE_DONE) {
    failure->pass_on(connection_->db, rc);
  }
  return rc == SQLITE_ROW;
}

std::string_view OwnRows::text(int column) const noexcept {
  const auto* text = reinterpret_cast<const char*>(sqlite3_column_text(statement_, column));
  return text == nullptr ? std::string_view()
                         : std::string_view(
                               text, static_cast<size_t>(sqlite3_column_bytes(statement_, column)));
}

std::string_view OwnRows::blob(int column) const noexcept {
  const auto* bytes = static_cast<const char*>(sqlite3_column_blob(statement_, column));
  const auto size = static_cast<size_t>(sqlite3_column_bytes(statement_, column));
  return bytes == nullptr ? std::string_view() : std::string_view(bytes, size);
}

bool run_own(Connection* connection, const char* format, std::string_view name,
             Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start(format, name, failure)) {
    return false;
  }
  while (rows.step(failure)) {
  }
  return !failure->failed();
}

namespace {

const char* condition_of(const VerifyRange& range) noexcept {
  if (range.ns.empty()) {
    // The plus keeps the order that of the index.
    return range.key.empty() ? "1" : "+i.key = ?2";
  }
  return range.key.empty() ? "i.namespace = ?1" : "i.namespace = ?1 AND i.key = ?2";
}

}  // namespace

bool is_damage(int rc) noexcept {
  switch (rc & 0xff) {
    case SQLITE_ERROR:
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
    case SQLITE_TOOBIG:
      return true;
    default:
      return false;
  }
}

bool Walk::start(Connection* connection, const char* sql, const VerifyRange& range,
                 Failure* failure) noexcept {
  stop();
  connection_ = connection;
  readable_ = true;
  char* text = sqlite3_mprintf(sql, condition_of(range));
  if (text == nullptr) {
    failure->out_of_memory();
    return false;
  }
  const bool outer_armed = connection->armed;
  connection->armed = true;
  const int rc = sqlite3_prepare_v2(connection->db, text, -1, &statement_, nullptr);
  connection->armed = outer_armed;
  sqlite3_free(text);
  if (rc != SQLITE_OK) {
    return end(rc, failure);
  }
  // Borrowed: the arguments outlive the walk.
  if (!range.ns.empty()) {
    bind_field(statement_, 1, text_field(range.ns));
  }
  if (!range.key.empty()) {
    bind_field(statement_, 2, text_field(range.key));
  }
  return advance(failure);
}

bool Walk::advance(Failure* failure) noexcept {
  const int rc = sqlite3_step(statement_);
  at_row_ = rc == SQLITE_ROW;
  return at_row_ || rc == SQLITE_DONE || end(sqlite3_extended_errcode(connection_->db), failure);
}

bool Walk::end(int rc, Failure* failure) noexcept {
  at_row_ = false;
  readable_ = false;
  if (is_damage(rc)) {
    return true;
  }
  failure->pass_on(connection_->db, rc);
  return false;
}

void Walk::stop() noexcept {
  sqlite3_finalize(statement_);
  statement_ = nullptr;
  at_row_ = false;
}

}  // namespace fence
