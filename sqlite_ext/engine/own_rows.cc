#include "sqlite_ext/engine/own_rows.h"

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

}  // namespace fence
