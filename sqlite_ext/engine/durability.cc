#include "sqlite_ext/engine/durability.h"

#include <cstring>

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/own_rows.h"

namespace fence {

namespace {

const Reason not_flushed = {
    Code::configuration, "could not raise PRAGMA synchronous to %f, which this call requires",
    "allow that PRAGMA in the application's authorizer, or set it before the call"};

// PRAGMA synchronous: 0 OFF, 1 NORMAL, 2 FULL, 3 EXTRA.
constexpr int normal = 1;
constexpr int full = 2;
constexpr int extra = 3;

bool read_number(Connection* connection, Sql sql, int* number, Failure* failure) noexcept {
  Use use(connection, sql);
  if (!use.step()) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  *number = sqlite3_column_int(use.get(), 0);
  return true;
}

// An authorizer, or memory that runs out, may prevent it.
void try_synchronous(Connection* connection, int level) noexcept {
  const bool outer_armed = connection->armed;
  connection->armed = true;
  // It takes effect when it is prepared. Without blanks and with a semicolon: blanks
  // and the end are where SQLite's parser gives up on a connection that was cancelled.
  static const char* const texts[] = {
      "PRAGMA\"main\".synchronous=0;", "PRAGMA\"main\".synchronous=1;",
      "PRAGMA\"main\".synchronous=2;", "PRAGMA\"main\".synchronous=3;"};
  sqlite3_exec(connection->db, texts[level], nullptr, nullptr, nullptr);
  connection->armed = outer_armed;
}

// What SQLite answers does not tell whether it took effect.
bool set_synchronous(Connection* connection, int level) noexcept {
  int now = 0;
  Failure unread;
  try_synchronous(connection, level);
  return read_number(connection, Sql::synchronous, &now, &unread) && now == level;
}

void owe(Connection* connection, int level, int set) noexcept {
  OwedSynchronous* owed = &connection->owed_synchronous;
  owed->level = owed->level < 0 ? level : owed->level;
  owed->instead = set;
}

// At the end of a scope that has set another level.
void give_back(Connection* connection, int level, int set) noexcept {
  if (!set_synchronous(connection, level)) {
    owe(connection, level, set);
  }
}

// Raises the level to *needed. Sets *before only if it was lower.
bool raise_synchronous(Connection* connection, int* before, int* needed,
                       Failure* failure) noexcept {
  int level = 0;
  JournalMode mode;
  if (!layer(Layer::durable_claim)) {
    return true;
  }
  if (!read_number(connection, Sql::synchronous, &level, failure) ||
      !read_journal_mode(connection, &mode, failure)) {
    return false;
  }
  // In mode DELETE the unlink of the journal is the commit, and only EXTRA syncs its directory.
  *needed = std::strcmp(mode.name, "delete") == 0 && layer(Layer::directory_sync) ? extra : full;
  if (level >= *needed) {
    return true;
  }
  *before = level;
  try_synchronous(connection, *needed);
  if (!read_number(connection, Sql::synchronous, &level, failure)) {
    return false;
  }
  if (level < *needed) {
    Refusal refusal;
    refusal.reason = &not_flushed;
    refusal.fault = *needed == extra ? "EXTRA" : "FULL";
    failure->refuse(refusal);
  }
  return level >= *needed;
}

}  // namespace

DurableCommit::DurableCommit(Connection* connection, Failure* failure) noexcept
    : connection_(connection),
      ready_(sqlite3_get_autocommit(connection->db) == 0 ||
             raise_synchronous(connection, &restore_, &needed_, failure)) {}

DurableCommit::~DurableCommit() {
  if (restore_ >= 0) {
    give_back(connection_, restore_, needed_);
  }
}

bool flush_this_commit(Connection* connection, Failure* failure) noexcept {
  int before = -1;
  int needed = 0;
  const bool raised = raise_synchronous(connection, &before, &needed, failure);
  if (before >= 0) {
    owe(connection, before, needed);
  }
  return raised;
}

bool force_flush(Connection* connection, Failure* failure) noexcept {
  int version = 0;
  Failure refused;
  if (layer(Layer::repeat_waits) &&
      read_number(connection, Sql::user_version, &version, &refused)) {
    char number[sizeof "-2147483648"];
    sqlite3_snprintf(sizeof number, number, "%d", version);
    run_own(connection, "PRAGMA main.user_version = %.*s", number, &refused);
  }
  // A repeated call still works under an authorizer that forbids the pragma.
  if (!refused.failed() || refused.rc() == SQLITE_AUTH) {
    return true;
  }
  *failure = refused;
  return false;
}

QuickCommit::QuickCommit(Connection* connection) noexcept : connection_(connection) {
  // A commit that also cleans up is flushed after all; but others may never commit anything.
  constexpr int seldom = 8;
  JournalMode mode;
  Failure unused;
  int level = 0;
  // The level is read first, because at NORMAL it saves reading the journal mode.
  if (sqlite3_get_autocommit(connection->db) == 0 ||
      !read_number(connection, Sql::synchronous, &level, &unused) || level <= normal ||
      !read_journal_mode(connection, &mode, &unused) || std::strcmp(mode.name, "wal") != 0) {
    return;
  }
  restore_ = level;
  try_synchronous(connection, normal);
  // 0: it is off, or the application has a hook of its own in that place, which must stay.
  if (read_number(connection, Sql::wal_autocheckpoint, &checkpoints_, &unused) &&
      checkpoints_ > 0 && checkpoints_ < INT32_MAX / seldom) {
    sqlite3_wal_autocheckpoint(connection->db, checkpoints_ * seldom);
  } else {
    checkpoints_ = 0;
  }
}

QuickCommit::~QuickCommit() {
  if (restore_ >= 0) {
    give_back(connection_, restore_, normal);
  }
  if (checkpoints_ > 0) {
    sqlite3_wal_autocheckpoint(connection_->db, checkpoints_);
  }
}

void return_synchronous(Connection* connection) noexcept {
  OwedSynchronous* owed = &connection->owed_synchronous;
  int now = 0;
  Failure unread;
  if (owed->level < 0 || sqlite3_get_autocommit(connection->db) == 0 ||
      !read_number(connection, Sql::synchronous, &now, &unread)) {
    return;
  }
  // Another level: it came back after all, or the application has set it since.
  if (now != owed->instead || set_synchronous(connection, owed->level)) {
    *owed = OwedSynchronous();
  }
}

}  // namespace fence
