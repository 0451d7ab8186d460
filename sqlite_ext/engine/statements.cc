#include "sqlite_ext/engine/statements.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

// Every table is named with its schema: a TEMP table of the same name is not ours.

#define DELEGATION_ROWS                                                          \
  "SELECT scope, key, holder, epoch, incarnation, first, counter, deadline_ms, " \
  "recalled_ms, released, recovery, request, seal FROM main.fence_delegation_v1"

// Leads SQLite to the index by holder, the only one that leaves released delegations out.
#define WHERE_LIVE " WHERE +incarnation = ?1 AND +deadline_ms > ?2 AND released = 0"

#define RECEIPT_ROWS                                                            \
  "SELECT counter, mark, epoch, incarnation, deadline_ms, recovery, seal FROM " \
  "main.fence_request_v1"

#define LIST_KEYS(key)                                                                \
  "SELECT key, ?1, ?2, ?3, ?4 FROM main.fence_meta_v1 WHERE namespace = +?1 AND " key \
  " >= +?5 AND key IS NOT ?3 AND deleted_at IS NULL ORDER BY " key " LIMIT +?4"

#define READ_RECORD(more)                                                                      \
  "SELECT c.format, c.seal_key, c.generation, n.mode, n.identical_repeat, n.shard_space, "     \
  "n.floor, n.seal,"                                                                           \
  " m.epoch, m.writer, m.deleted_at, m.tail, m.tail_seal, m.trimmed, m.trim_seal, m.late_sum," \
  " m.reset_last, m.published, m.seal, o.idx, o.epoch, o.seal" more                            \
  " FROM main.fence_control_v1 c"                                                              \
  " LEFT JOIN main.fence_namespace_v1 n ON n.namespace = +?1"                                  \
  " LEFT JOIN main.fence_meta_v1 m ON m.namespace = +?1 AND m.key = +?2"                       \
  " LEFT JOIN main.fence_oplog_v1 o ON o.rowid = (SELECT rowid FROM main.fence_oplog_v1"       \
  " WHERE namespace = +?1 AND key = +?2 ORDER BY idx DESC LIMIT 1)"

#define FOUR(row) row "," row "," row "," row
static_assert(entry_group == 4 * 4 * 4, "the rows of Sql::insert_entries");

// "= +?1": newer versions of SQLite plan by the value of a bare parameter, and so prepare the
// statement anew whenever its bindings are cleared. "+column" keeps it from choosing an index for
// that column's sake.
constexpr const char* texts[] = {
    "BEGIN IMMEDIATE",
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
    "UPDATE main.fence_meta_v1 SET epoch = epoch WHERE 0",
    // Without blanks and with a semicolon: blanks and the end are where SQLite's
    // parser gives up on a connection that was cancelled.
    "UPDATE\"main\".\"fenced_append\"SET\"idx\"=0;",
    "INSERT INTO temp.fence_transaction SELECT 1 WHERE 0",
    "INSERT INTO main.fence_main_transaction SELECT 1 WHERE 0",
    "PRAGMA main.journal_mode",
    "PRAGMA main.encoding",
    "PRAGMA main.synchronous",
    "SELECT count(*), count(CASE WHEN name <> 'fence' THEN 1 END) FROM main.sqlite_schema"
    " WHERE type = 'table' AND name IN ('fence', 'fence_control_v1', 'fence_setting_v1', "
    "'fence_namespace_v1', 'fence_meta_v1',"
    " 'fence_oplog_v1', 'fence_value_v1')",
    "SELECT count(*) FROM main.sqlite_schema WHERE type = 'table' AND name = 'fence' AND rowid >"
    " (SELECT max(rowid) FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name IN"
    " ('fence_control_v1', 'fence_setting_v1', 'fence_namespace_v1', 'fence_meta_v1', "
    "'fence_oplog_v1',"
    " 'fence_value_v1', 'fence_protected_v1', 'fence_shard_space_v1', 'fence_shard_v1',"
    " 'fence_executor_v1', 'fence_home_v1', 'fence_life_v1', 'fence_scope_v1',"
    " 'fence_delegation_v1', 'fence_waiter_v1', 'fence_token_floor_v1', 'fence_request_v1',"
    " 'fence_lease_v1', 'fence_handover_v1', 'fence_campaign_v1', 'fence_protected_setting_v1',"
    " 'fence_history_v1'))",
    "SELECT format FROM main.fence_control_v1",
    "SELECT c.format, c.seal_key, c.generation, n.mode, n.identical_repeat, n.shard_space, "
    "n.floor, n.seal"
    " FROM main.fence_control_v1 c"
    " LEFT JOIN main.fence_namespace_v1 n ON n.namespace = +?1",
    READ_RECORD(""),
    READ_RECORD(
        ", CASE WHEN m.epoch IS NULL THEN 0"
        " WHEN m.deleted_at IS NULL AND m.writer <> x'00000000000000000000000000000000'"
        " THEN EXISTS (SELECT 1 FROM main.fence_lease_v1 WHERE namespace = +?1 AND key = +?2)"
        " ELSE EXISTS (SELECT 1 FROM main.fence_history_v1"
        " WHERE namespace = +?1 AND key = +?2 AND seq = 0) END"),
    "SELECT epoch, payload, writer FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx = +?3",
    "SELECT epoch, writer, value, seal FROM main.fence_value_v1"
    " WHERE namespace = +?1 AND key = +?2 AND name = +?3",
    "SELECT min(idx), max(idx), count(*) FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2",
    "SELECT idx, epoch, writer, payload, late, seal FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 ORDER BY idx",
    "SELECT late, seal FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx <= ?3 ORDER BY idx",
    "SELECT idx FROM main.fence_oplog_v1 WHERE namespace = +?1 AND key = +?2 AND idx <= ?3"
    " ORDER BY idx",
    "SELECT name FROM main.fence_value_v1 WHERE namespace = +?1 AND key = +?2 ORDER BY name",
    "SELECT key FROM main.fence_meta_v1 WHERE namespace = +?1 AND deleted_at <= ?2 ORDER BY "
    "deleted_at, key"
    " LIMIT ?3",
    "INSERT INTO main.fence_oplog_v1(namespace, key, idx, epoch, writer, payload, late, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    "INSERT INTO main.fence_oplog_v1(namespace, key, epoch, writer, late, idx, payload, seal)"
    " VALUES " FOUR(FOUR(FOUR("(?1,?2,?3,?4,?5,?,?,?)"))),
    "DELETE FROM main.fence_oplog_v1 WHERE namespace = +?1 AND key = +?2 AND idx = +?3",
    "INSERT INTO main.fence_meta_v1(namespace, key, epoch, writer, deleted_at, tail, tail_seal,"
    " trimmed, trim_seal, late_sum, reset_last, published, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)",
    "UPDATE main.fence_meta_v1 SET epoch = ?3, writer = ?4, deleted_at = ?5, tail = ?6,"
    " tail_seal = ?7, trimmed = ?8, trim_seal = ?9, late_sum = ?10, reset_last = ?11,"
    " published = ?12, seal = ?13 WHERE namespace = +?1 AND key = +?2",
    "DELETE FROM main.fence_meta_v1 WHERE namespace = +?1 AND key = +?2",
    "INSERT INTO main.fence_value_v1(namespace, key, name, epoch, writer, value, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    "UPDATE main.fence_value_v1 SET epoch = ?4, writer = ?5, value = ?6, seal = ?7"
    " WHERE namespace = +?1 AND key = +?2 AND name = +?3",
    "DELETE FROM main.fence_value_v1 WHERE namespace = +?1 AND key = +?2 AND name = +?3",
    "INSERT INTO main.fence_namespace_v1(namespace, mode, identical_repeat, shard_space, floor, "
    "seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    "UPDATE main.fence_namespace_v1 SET mode = ?2, identical_repeat = ?3, shard_space = ?4,"
    " floor = ?5, seal = ?6 WHERE namespace = +?1",
    "INSERT INTO main.fence_control_v1(id, format, seal_key, generation) VALUES (?1, ?2, ?3, ?4)",
    "SELECT id, format, seal_key, generation FROM main.fence_control_v1",
    "UPDATE main.fence_control_v1 SET format = ?2, seal_key = ?3, generation = ?4 WHERE id = +?1",
    "SELECT value FROM main.fence_setting_v1 WHERE name = +?1",
    "INSERT INTO main.fence_setting_v1(name, value) VALUES (?1, ?2)",
    "UPDATE main.fence_setting_v1 SET value = ?2 WHERE name = +?1",
    "SELECT relation, namespace, key_columns, key, authority, subscriber, seal"
    " FROM main.fence_protected_v1 ORDER BY relation",
    "INSERT INTO main.fence_protected_v1(relation, namespace, key_columns, key, authority,"
    " subscriber, seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    "UPDATE main.fence_protected_v1 SET namespace = ?2, key_columns = ?3, key = ?4,"
    " authority = ?5, subscriber = ?6, seal = ?7 WHERE relation = +?1",
    "DELETE FROM main.fence_protected_v1 WHERE relation = +?1",
    "SELECT columns, inserts, mode, warned_ms, seal FROM main.fence_protected_setting_v1"
    " WHERE relation = +?1",
    "INSERT INTO main.fence_protected_setting_v1(relation, columns, inserts, mode, warned_ms, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    "UPDATE main.fence_protected_setting_v1 SET columns = ?2, inserts = ?3, mode = ?4,"
    " warned_ms = ?5, seal = ?6 WHERE relation = +?1",
    "DELETE FROM main.fence_protected_setting_v1 WHERE relation = +?1",
    "SELECT space, shards, lease_ms, revoke_ms, incarnation, revision, due_ms, boot, seal"
    " FROM main.fence_shard_space_v1 WHERE space = +?1",
    "INSERT INTO main.fence_shard_space_v1(space, shards, lease_ms, revoke_ms, incarnation,"
    " revision, due_ms, boot, seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    "UPDATE main.fence_shard_space_v1 SET shards = ?2, lease_ms = ?3, revoke_ms = ?4,"
    " incarnation = ?5, revision = ?6, due_ms = ?7, boot = ?8, seal = ?9 WHERE space = +?1",
    "SELECT shard, epoch, seen, owner, writer, next, since_ms, seal FROM main.fence_shard_v1"
    " WHERE space = +?1 AND shard = +?2",
    "SELECT shard, epoch, seen, owner, writer, next, since_ms, seal FROM main.fence_shard_v1"
    " WHERE space = +?1 ORDER BY shard",
    "SELECT shard, epoch, seen, owner, writer, next, since_ms, seal FROM main.fence_shard_v1"
    " WHERE space = +?1 AND owner = +?2 ORDER BY +shard",
    "INSERT INTO main.fence_shard_v1(space, shard, epoch, seen, owner, writer, next, since_ms, "
    "seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    "UPDATE main.fence_shard_v1 SET epoch = ?3, seen = ?4, owner = ?5, writer = ?6, next = ?7,"
    " since_ms = ?8, seal = ?9 WHERE space = +?1 AND shard = +?2",
    "SELECT executor, writer, address, tenure, deadline_ms, replacements, replaced_ms, seal"
    " FROM main.fence_executor_v1 WHERE space = +?1 AND executor = +?2",
    "SELECT executor, writer, address, tenure, deadline_ms, replacements, replaced_ms, seal"
    // In PostgreSQL's order, which decides between executors with equally many shards.
    " FROM main.fence_executor_v1 WHERE space = +?1 ORDER BY executor",
    "INSERT INTO main.fence_executor_v1(space, executor, writer, address, tenure, deadline_ms,"
    " replacements, replaced_ms, seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    "UPDATE main.fence_executor_v1 SET writer = ?3, address = ?4, tenure = ?5, deadline_ms = ?6,"
    " replacements = ?7, replaced_ms = ?8, seal = ?9 WHERE space = +?1 AND executor = +?2",
    "DELETE FROM main.fence_executor_v1 WHERE space = +?1 AND executor = +?2",
    "SELECT key, epoch FROM main.fence_meta_v1 WHERE namespace = +?1",
    "SELECT c.format, c.seal_key, c.generation, h.name, h.epoch, h.active, h.homes, h.participants,"
    " h.ring, h.protocol, h.seal, l.incarnation, l.counter, l.clean, l.began_ms, l.boot, l.file,"
    " l.seal FROM main.fence_control_v1 c LEFT JOIN main.fence_home_v1 h"
    " LEFT JOIN main.fence_life_v1 l",
    "INSERT INTO main.fence_home_v1(id, name, epoch, active, homes, participants, ring, protocol,"
    " seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
    "UPDATE main.fence_home_v1 SET name = ?2, epoch = ?3, active = ?4, homes = ?5,"
    " participants = ?6, ring = ?7, protocol = ?8, seal = ?9 WHERE id = +?1",
    "INSERT INTO main.fence_life_v1(id, incarnation, counter, clean, began_ms, boot, file, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    "UPDATE main.fence_life_v1 SET incarnation = ?2, counter = ?3, clean = ?4, began_ms = ?5,"
    " boot = ?6, file = ?7, seal = ?8 WHERE id = +?1",
    "SELECT effects, longest_ms, before_ms, incarnation, seal FROM main.fence_scope_v1 WHERE scope "
    "= ?1",
    "SELECT effects, longest_ms, before_ms, incarnation, seal, scope FROM main.fence_scope_v1 "
    "WHERE effects = 'external'",
    "INSERT INTO main.fence_scope_v1(scope, effects, longest_ms, before_ms, incarnation, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    "UPDATE main.fence_scope_v1 SET effects = ?2, longest_ms = ?3, before_ms = ?4,"
    " incarnation = ?5, seal = ?6 WHERE scope = +?1",
    DELEGATION_ROWS " WHERE scope = +?1 AND key = +?2",
    "SELECT 1 FROM main.fence_delegation_v1 LIMIT 1 OFFSET ?1",
    "SELECT count(*) FROM main.fence_delegation_v1" WHERE_LIVE,
    "SELECT count(*) FROM main.fence_delegation_v1" WHERE_LIVE " AND holder = +?3",
    "SELECT max(deadline_ms) FROM main.fence_delegation_v1" WHERE_LIVE " AND +scope = ?3",
    DELEGATION_ROWS " WHERE holder = +?1 AND released = 0 ORDER BY scope, key",
    DELEGATION_ROWS WHERE_LIVE " ORDER BY holder",
    DELEGATION_ROWS
    " WHERE (incarnation, deadline_ms) < (?1, ?2)"
    " ORDER BY incarnation, deadline_ms LIMIT ?3",
    "INSERT INTO main.fence_delegation_v1(scope, key, holder, epoch, incarnation, first, counter,"
    " deadline_ms, recalled_ms, released, recovery, request, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)",
    "UPDATE main.fence_delegation_v1 SET holder = ?3, epoch = ?4, incarnation = ?5, first = ?6,"
    " counter = ?7, deadline_ms = ?8, recalled_ms = ?9, released = ?10, recovery = ?11,"
    " request = ?12, seal = ?13 WHERE scope = +?1 AND key = +?2",
    "UPDATE main.fence_delegation_v1 SET released = ?10, seal = ?13"
    " WHERE scope = +?1 AND key = +?2",
    "DELETE FROM main.fence_delegation_v1 WHERE scope = +?1 AND key = +?2",
    "SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal FROM main.fence_waiter_v1"
    " WHERE scope = +?1 AND key = +?2 ORDER BY seq",
    "SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal FROM main.fence_waiter_v1"
    " WHERE ?1 IS NULL OR scope = ?1 AND since_ms <= seen_ms ORDER BY seq",
    "INSERT INTO main.fence_waiter_v1(seq, scope, key, holder, since_ms, seen_ms, until_ms, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    "UPDATE main.fence_waiter_v1 SET scope = ?2, key = ?3, holder = ?4, since_ms = ?5,"
    " seen_ms = ?6, until_ms = ?7, seal = ?8 WHERE seq = +?1",
    "DELETE FROM main.fence_waiter_v1 WHERE seq = +?1",
    "SELECT epoch, incarnation, counter, holder, seal FROM main.fence_token_floor_v1"
    " WHERE scope = +?1 AND key = +?2",
    "INSERT INTO main.fence_token_floor_v1(scope, key, epoch, incarnation, counter, holder, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    "UPDATE main.fence_token_floor_v1 SET epoch = ?3, incarnation = ?4, counter = ?5, holder = ?6,"
    " seal = ?7 WHERE scope = +?1 AND key = +?2",
    RECEIPT_ROWS " WHERE mark = +?1 ORDER BY counter DESC LIMIT 1",
    RECEIPT_ROWS " ORDER BY counter LIMIT 1",
    "INSERT INTO main.fence_request_v1(counter, mark, epoch, incarnation, deadline_ms, recovery,"
    " seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
    "UPDATE main.fence_request_v1 SET mark = ?2, epoch = ?3, incarnation = ?4, deadline_ms = ?5,"
    " recovery = ?6, seal = ?7 WHERE counter = +?1",
    "DELETE FROM main.fence_request_v1 WHERE counter = +?1",
    "SELECT epoch, writer, run, deadline_ms, length_ms, seal FROM main.fence_lease_v1"
    " WHERE namespace = +?1 AND key = +?2",
    "INSERT INTO main.fence_lease_v1(namespace, key, epoch, writer, run, deadline_ms, length_ms,"
    " seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
    "UPDATE main.fence_lease_v1 SET epoch = ?3, writer = ?4, run = ?5, deadline_ms = ?6,"
    " length_ms = ?7, seal = ?8 WHERE namespace = +?1 AND key = +?2",
    "DELETE FROM main.fence_lease_v1 WHERE namespace = +?1 AND key = +?2",
    "SELECT epoch, at_ms, released, label FROM main.fence_handover_v1"
    " WHERE namespace = +?1 AND key = +?2",
    "SELECT key FROM main.fence_handover_v1 h WHERE namespace = +?1 AND released AND at_ms <= ?2"
    " AND NOT EXISTS (SELECT 1 FROM main.fence_value_v1 WHERE namespace = +?1 AND key = h.key)"
    " LIMIT ?3",
    "INSERT INTO main.fence_handover_v1(namespace, key, epoch, at_ms, released, label)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
    "UPDATE main.fence_handover_v1 SET epoch = ?3, at_ms = ?4, released = ?5, label = ?6"
    " WHERE namespace = +?1 AND key = +?2",
    "DELETE FROM main.fence_handover_v1 WHERE namespace = +?1 AND key = +?2",
    "SELECT rowid, epoch, cause IS 'released' FROM main.fence_history_v1"
    " WHERE namespace = +?1 AND key = +?2 AND seq = 0",
    "SELECT rowid, seq, cause IS 'released' FROM main.fence_history_v1"
    " WHERE namespace = +?1 AND key = +?2 ORDER BY seq DESC",
    "INSERT INTO main.fence_history_v1(namespace, key, seq, at_ms, next_epoch, next_label, cause,"
    " epoch, label, since_ms, held_ms, lease_ms, silent_ms)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)",
    "UPDATE main.fence_history_v1 SET seq = ?3, at_ms = ?4, next_epoch = ?5, next_label = ?6"
    " WHERE namespace = +?1 AND key = +?2 AND seq = 0",
    "DELETE FROM main.fence_history_v1 WHERE rowid = +?1",
    "INSERT INTO main.fence_campaign_v1(seq, at_ms, label) VALUES (?1, ?2, ?3)",
    "DELETE FROM main.fence_campaign_v1 WHERE seq = +?1",
    "SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal FROM main.fence_waiter_v1"
    " WHERE scope = +?1 AND until_ms < ?2 LIMIT 1",
    "SELECT idx, epoch, payload FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx BETWEEN +?3 AND +?4"
    " AND (+?6 OR fence_read_ahead_v1(?5, idx, epoch, payload) IS NULL) ORDER BY idx",
    LIST_KEYS("key"),
    LIST_KEYS("key COLLATE fence_bytes"),
    "SELECT scope, key, printf('%016x-%016x-%016x', epoch, incarnation, counter), ?1"
    " FROM main.fence_delegation_v1 d WHERE holder = +?2 AND released = 0 AND epoch = ?3"
    " AND +incarnation = ?4 AND deadline_ms > ?5 AND (recalled_ms > ?5 - ?6"
    " OR recalled_ms > 0 AND EXISTS (SELECT 1 FROM main.fence_scope_v1 s WHERE s.scope = d.scope"
    " AND effects = 'external')"
    " OR recalled_ms = 0 AND EXISTS (SELECT 1 FROM main.fence_waiter_v1 w WHERE w.scope = d.scope"
    " AND w.key = d.key AND until_ms >= ?5 AND seen_ms > ?5 - ?7 AND since_ms <= seen_ms))"
    " ORDER BY scope, key",
    "SELECT 1",
    "PRAGMA main.locking_mode",
    "PRAGMA main.user_version",
    "PRAGMA main.data_version",
    "PRAGMA main.wal_autocheckpoint",
    "PRAGMA main.schema_version",
    "PRAGMA temp.schema_version",
    "PRAGMA read_uncommitted",
    "PRAGMA database_list",
};
static_assert(sizeof texts / sizeof *texts == static_cast<size_t>(Sql::count_),
              "one text for each statement");

// Connects the owner once; without it nothing is cached, since a cached
// statement would keep sqlite3_close from working. SQLITE_OK, or why not: it may be
// the first statement of the connection, which has to read the schema.
int connect_owner(Connection* connection) noexcept {
  if (connection->statements_owned || !layer(Layer::statement_owner)) {
    return SQLITE_OK;
  }
  sqlite3_stmt* statement = nullptr;
  const int rc = sqlite3_prepare_v2(connection->db, "SELECT 1 FROM main.fence_statements LIMIT 0",
                                    -1, &statement, nullptr);
  sqlite3_finalize(statement);
  return rc != SQLITE_OK || connection->statements_owned ? rc : SQLITE_ERROR;
}

bool is_alive(sqlite3* db, sqlite3_stmt* wanted) noexcept {
  for (sqlite3_stmt* one = sqlite3_next_stmt(db, nullptr); one != nullptr;
       one = sqlite3_next_stmt(db, one)) {
    if (one == wanted) {
      return true;
    }
  }
  return false;
}

struct OwnerTable : VirtualTable {
  static constexpr const char* columns = "CREATE TABLE x(unused)";

  static void connected(Connection* connection) noexcept { connection->statements_owned = true; }
  static void disconnected(Connection* connection) noexcept {
    connection->statements_owned = false;
    drop_statements(connection);
    // Before the application's connection, whose settings then decide about the last checkpoint.
    close_side(connection);
  }
};

}  // namespace

Use::Use(Connection* connection, Sql sql) noexcept
    : connection_(connection), outer_armed_(connection->armed) {
  connection->armed = true;
  sqlite3_stmt*& cached = connection->statements[static_cast<size_t>(sql)];
  if (cached == nullptr) {
    rc_ = connect_owner(connection);
    if (rc_ != SQLITE_OK) {
      return;
    }
    sqlite3_prepare_v3(connection->db, texts[static_cast<size_t>(sql)], -1,
                       SQLITE_PREPARE_PERSISTENT, &cached, nullptr);
    rc_ = sqlite3_extended_errcode(connection->db);
  } else {
    // The application may have found it by sqlite3_next_stmt, and stepped it.
    sqlite3_reset(cached);
  }
  statement_ = cached;
}

Use::~Use() {
  if (statement_ != nullptr) {
    sqlite3_reset(statement_);
    sqlite3_clear_bindings(statement_);
  }
  connection_->armed = outer_armed_;
}

bool Use::step() noexcept {
  if (!ready()) {
    return false;
  }
  const int rc = sqlite3_step(statement_);
  if (rc == SQLITE_ROW || rc == SQLITE_DONE) {
    rc_ = SQLITE_OK;
    return rc == SQLITE_ROW;
  }
  rc_ = sqlite3_extended_errcode(connection_->db);
  return false;
}

bool Use::run() noexcept {
  while (step()) {
  }
  return ready() && rc_ == SQLITE_OK;
}

sqlite3_stmt* Use::lend(Sql sql) noexcept {
  connection_->statements[static_cast<size_t>(sql)] = nullptr;
  return statement_;
}

void take_back(Connection* connection, Sql sql, sqlite3_stmt* lent) noexcept {
  sqlite3_stmt*& cached = connection->statements[static_cast<size_t>(sql)];
  if (lent == nullptr || cached != nullptr || !connection->statements_owned) {
    sqlite3_finalize(lent);
    return;
  }
  sqlite3_reset(lent);
  sqlite3_clear_bindings(lent);
  cached = lent;
}

bool check_interrupt(Connection* connection, Failure* failure) noexcept {
  Use use(connection, Sql::nothing);
  if (use.step()) {
    return true;
  }
  failure->pass_on(connection->db, use.rc());
  return false;
}

void drop_statements(Connection* connection) noexcept {
  for (sqlite3_stmt*& statement : connection->statements) {
    // Some wrappers finalize every statement of a connection before they close it.
    if (statement != nullptr && is_alive(connection->db, statement)) {
      sqlite3_finalize(statement);
    }
    statement = nullptr;
  }
}

int register_statement_owner(Connection* connection) noexcept {
  return register_module<OwnerTable>(connection, "fence_statements");
}

namespace {

// More than is needed, and far below what SQLite itself allows.
constexpr struct {
  int id;
  int least;
} needs[] = {
    {SQLITE_LIMIT_VARIABLE_NUMBER, 200},  // 197: a group of entries
    {SQLITE_LIMIT_SQL_LENGTH, 4000},      // below 2000: likewise
    {SQLITE_LIMIT_VDBE_OP, 4000},         // below 1000: likewise
    {SQLITE_LIMIT_EXPR_DEPTH, 50},        // 25: the conditions of the triggers
    {SQLITE_LIMIT_COLUMN, 32},            // 22: a record with its namespace and newest entry
    {SQLITE_LIMIT_FUNCTION_ARG, 16},      // 14: the guard of a record
};

}  // namespace

LimitScope::LimitScope(sqlite3* db) noexcept : db_(db) {
  static_assert(sizeof needs / sizeof *needs == count, "one place for each limit");
  for (int i = 0; i < count; ++i) {
    const bool low = sqlite3_limit(db, needs[i].id, -1) < needs[i].least;
    before_[i] = low ? sqlite3_limit(db, needs[i].id, needs[i].least) : -1;
  }
}

LimitScope::~LimitScope() {
  for (int i = 0; i < count; ++i) {
    if (before_[i] >= 0) {
      sqlite3_limit(db_, needs[i].id, before_[i]);
    }
  }
}

}  // namespace fence
