#include "sqlite_ext/engine/walk.h"

namespace fence {

namespace {

const char* condition_of(const VerifyRange& range) {
  if (range.ns.empty()) {
    // The plus sign keeps the order that of the index.
    return range.key.empty() ? "1" : "+i.key = ?2";
  }
  return range.key.empty() ? "i.namespace = ?1" : "i.namespace = ?1 AND i.key = ?2";
}

}  // namespace

bool is_damage(int rc) {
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

void Walk::start(Call& call, const char* sql, const VerifyRange& range) {
  stop();
  readable_ = true;
  char* text = call.ok() ? sqlite3_mprintf(sql, condition_of(range)) : nullptr;
  if (text == nullptr) {
    return call.require_memory(false);
  }
  int rc = SQLITE_OK;
  {
    const Armed armed(call.connection());
    rc = sqlite3_prepare_v2(call.db(), text, -1, &statement_, nullptr);
  }
  sqlite3_free(text);
  if (rc != SQLITE_OK) {
    return end(call, rc);
  }
  if (!range.ns.empty()) {
    bind_field(statement_, 1, range.ns);
  }
  if (!range.key.empty()) {
    bind_field(statement_, 2, range.key);
  }
  advance(call);
}

void Walk::advance(Call& call) {
  const int rc = call.ok() ? sqlite3_step(statement_) : SQLITE_DONE;
  at_row_ = rc == SQLITE_ROW;
  if (!at_row_ && rc != SQLITE_DONE) {
    end(call, sqlite3_extended_errcode(call.db()));
  }
}

void Walk::end(Call& call, int rc) {
  readable_ = false;
  if (!is_damage(rc)) {
    call.pass_on(rc);
  }
}

void Walk::stop() {
  sqlite3_finalize(statement_);
  statement_ = nullptr;
  at_row_ = false;
}

}  // namespace fence
