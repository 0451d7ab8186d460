#include "sqlite_ext/engine/query.h"

#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace {

void bind_all(Call& call, sqlite3_stmt* statement, std::initializer_list<Field> parameters) {
  int position = 0;
  for (const Field& parameter : parameters) {
    if (const int rc = bind_field(statement, ++position, parameter); rc != SQLITE_OK) {
      return call.pass_on(rc);
    }
  }
}

}  // namespace

Query::Query(Call& call, Sql sql, std::initializer_list<Field> parameters, bool explains)
    : call_(call), explains_(explains) {
  if (!call.ok()) {
    return;
  }
  statement_ = use_.emplace(call.connection(), sql).get();
  if (statement_ == nullptr) {
    fail(use_->rc());
  } else {
    bind_all(call, statement_, parameters);
  }
}

bool Query::next() {
  if (has_ended_ || !call_.ok()) {
    return false;
  }
  has_ended_ = !use_->step();
  if (has_ended_ && use_->rc() != SQLITE_OK) {
    fail(use_->rc());
  }
  return !has_ended_;
}

bool Query::expect_row() {
  if (next()) {
    return true;
  }
  if (explains_) {
    call_.refuse(reasons::partly_installed);
  } else {
    call_.pass_on(SQLITE_OK);
  }
  return false;
}

void Query::run() {
  while (next()) {
  }
}

void Query::fail(int rc) {
  if (explains_) {
    refuse_unreadable(call_, rc);
  } else {
    call_.pass_on(rc);
  }
}

int64_t ask_number(Call& call, Sql sql) {
  PlainQuery query(call, sql);
  return query.expect_row() ? query.integer(0) : 0;
}

OneOffQuery::OneOffQuery(Call& call, const char* format, std::string_view name,
                         std::initializer_list<Field> parameters)
    : call_(call) {
  if (!call.ok()) {
    return;
  }
  char* sql = sqlite3_mprintf(format, static_cast<int>(name.size()), name.data());
  if (sql == nullptr) {
    call.require_memory(false);
    return;
  }
  const Armed armed(call.connection());
  const int rc = sqlite3_prepare_v2(call.db(), sql, -1, &statement_, nullptr);
  sqlite3_free(sql);
  if (rc == SQLITE_OK) {
    bind_all(call, statement_, parameters);
  } else {
    call.pass_on(rc);
  }
}

bool OneOffQuery::next() {
  if (has_ended_ || !call_.ok()) {
    return false;
  }
  const Armed armed(call_.connection());
  const int rc = sqlite3_step(statement_);
  has_ended_ = rc != SQLITE_ROW;
  if (has_ended_ && rc != SQLITE_DONE) {
    call_.pass_on(rc);
  }
  return !has_ended_;
}

void OneOffQuery::run() {
  while (next()) {
  }
}

void run_script(Call& call, const char* sql) {
  const Armed armed(call.connection());
  const int rc = call.ok() ? sqlite3_exec(call.db(), sql, nullptr, nullptr, nullptr) : SQLITE_OK;
  if (rc != SQLITE_OK) {
    call.pass_on(rc);
  }
}

}  // namespace fence
