#include "regress/stress/threads/sql.h"

#include "sqlite_ext/fence_sqlite.h"

namespace fence::threads {

namespace {

int bind(sqlite3_stmt* statement, int place, const Value& value) {
  if (const auto* number = std::get_if<int64_t>(&value)) {
    return sqlite3_bind_int64(statement, place, *number);
  }
  if (const auto* text = std::get_if<std::string>(&value)) {
    return sqlite3_bind_text(statement, place, text->data(), static_cast<int>(text->size()),
                             SQLITE_TRANSIENT);
  }
  if (const auto* blob = std::get_if<Blob>(&value)) {
    return sqlite3_bind_blob(statement, place, blob->bytes.data(),
                             static_cast<int>(blob->bytes.size()), SQLITE_TRANSIENT);
  }
  return sqlite3_bind_null(statement, place);
}

Row row_of(sqlite3_stmt* statement) {
  Row row;
  for (int i = 0; i < sqlite3_column_count(statement); ++i) {
    if (sqlite3_column_type(statement, i) == SQLITE_NULL) {
      row.emplace_back("NULL");
      continue;
    }
    const auto* bytes = static_cast<const char*>(sqlite3_column_blob(statement, i));
    const int size = sqlite3_column_bytes(statement, i);
    row.emplace_back(bytes == nullptr ? "" : std::string(bytes, static_cast<size_t>(size)));
  }
  return row;
}

}  // namespace

// The WAL-index changed too often while it was read: SQLITE_PROTOCOL.
bool Answer::busy() const {
  const int primary = rc & 0xff;
  return (primary == SQLITE_BUSY && !old_snapshot()) || primary == SQLITE_PROTOCOL;
}

// SQLite has another message where it was about to connect a virtual table.
bool Answer::cancelled() const {
  const int primary = rc & 0xff;
  return primary == SQLITE_INTERRUPT || primary == SQLITE_ABORT ||
         message.rfind("vtable constructor failed", 0) == 0;
}

std::string Answer::detail_code() const {
  const std::string member = "{\"code\":\"";
  const size_t at = message.find(member);
  return at == std::string::npos ? "" : message.substr(at + member.size(), 5);
}

std::string Answer::value() const {
  return rows.empty() || rows[0].empty() ? "no row" : rows[0][0];
}

Connection::~Connection() {
  if (db_ != nullptr) {
    sqlite3_close_v2(db_);
  }
}

std::string Connection::open(const Options& options, Linkage linkage, int busy_ms) {
  constexpr int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
  if (sqlite3_open_v2(options.file().c_str(), &db_, flags, nullptr) != SQLITE_OK) {
    return std::string("open: ") + sqlite3_errmsg(db_);
  }
  sqlite3_extended_result_codes(db_, 1);
  sqlite3_busy_timeout(db_, busy_ms);
  char* message = nullptr;
  int rc = SQLITE_OK;
  if (linkage == Linkage::linked) {
    rc = sqlite3_fence_init(db_, &message, nullptr);
    rc = rc == SQLITE_OK_LOAD_PERMANENTLY ? SQLITE_OK : rc;
  } else {
    sqlite3_db_config(db_, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1, nullptr);
    rc = sqlite3_load_extension(db_, options.extension.c_str(), nullptr, &message);
  }
  const std::string text = message == nullptr ? sqlite3_errmsg(db_) : message;
  sqlite3_free(message);
  return rc == SQLITE_OK ? "" : "load: " + text;
}

int Connection::close() {
  const int rc = sqlite3_close(db_);
  if (rc == SQLITE_OK) {
    db_ = nullptr;
    refusals_.clear();
  }
  return rc;
}

Answer Connection::run(const std::string& sql, const Values& values) {
  Answer answer;
  sqlite3_stmt* statement = nullptr;
  answer.rc = sqlite3_prepare_v2(db_, sql.c_str(), -1, &statement, nullptr);
  for (size_t i = 0; answer.ok() && i < values.size(); ++i) {
    answer.rc = bind(statement, static_cast<int>(i + 1), values[i]);
  }
  if (answer.ok()) {
    int rc = SQLITE_OK;
    while ((rc = sqlite3_step(statement)) == SQLITE_ROW) {
      answer.rows.push_back(row_of(statement));
    }
    answer.rc = rc == SQLITE_DONE ? SQLITE_OK : rc;
  }
  if (!answer.ok()) {
    answer.message = sqlite3_errmsg(db_);
    if (!answer.code().empty()) {
      ++refusals_[answer.code()];
    }
  }
  sqlite3_finalize(statement);
  return answer;
}

}  // namespace fence::threads
