// The protected tables of main as they are: does each still have what fence_protect gave it?
#ifndef FENCE_SQLITE_EXT_PROTECTED_TABLES_H
#define FENCE_SQLITE_EXT_PROTECTED_TABLES_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/protect/protection_sql.h"
#include "sqlite_ext/protect/side_effects.h"
#include "sqlite_ext/state/namespace_store.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

// Copies of main's file that are attached beside it. Their triggers state the same file, so what
// was asserted in main would open their rows, too: another database, with other owners.

struct Connection;

class AttachedCopies {
 public:
  // Does the current transaction hold the write lock of one of them? BEGIN IMMEDIATE takes all.
  // Asked of each row: files are attached inside a transaction, too. False: failed.
  bool find_written(Connection* connection, const SealKey& seal_key, bool* found,
                    Failure* failure) noexcept;
  // False also where this SQLite cannot tell without a statement.
  static bool none_attached(sqlite3* db) noexcept;
  // Another transaction begins.
  void forget() noexcept;

 private:
  // A schema that was looked at while its write lock was held: until the transaction ends it can
  // be neither detached nor replaced.
  struct Name {
    Name* next;
    const char* text;
    bool copy;
  };

  bool is_copy(Connection* connection, const char* schema, const SealKey& seal_key) noexcept;
  bool judge(Connection* connection, const char* schema, const SealKey& seal_key, bool* copy,
             Failure* failure) noexcept;

  Arena arena_;
  Name* judged_ = nullptr;
};

enum class PartState : unsigned char { fits, missing, changed };

// One protected table beside what it should be.
class TableState {
 public:
  // Looks at the table of a row that is sound, and at what schema has of it. False: failed.
  bool read(Connection* connection, const ProtectionRow& row, const FileIdentity& file,
            const SchemaRows& schema, Failure* failure) noexcept;

  bool exists() const noexcept { return shape_.exists(); }
  // The rest of a sentence, or nullptr: why it could not be protected now.
  const char* fault() const noexcept { return sql_.fault(); }
  PartState part(ProtectionPart part) const noexcept { return part_[static_cast<size_t>(part)]; }
  // nullptr: all is as fence_protect makes it. Lives as long as this object.
  const char* describe() noexcept;
  // Whether its trigger for columns notices every change of the owner's columns. If not, the table
  // is still sound, and every UPDATE needs an assertion.
  bool compares_columns() const noexcept;

  const ProtectionSql& sql() const noexcept { return sql_; }
  const TableShape& shape() const noexcept { return shape_; }

 private:
  void compare(const SchemaRows& schema) noexcept;

  TableShape shape_;
  ProtectionSql sql_;
  PartState part_[protection_parts] = {};
  bool has_columns_ = false;
  Arena arena_;
};

// What opens the rows of a table.
struct TableRule {
  Authority authority = Authority::epoch;
  std::string_view space;     // of its namespace, where shards matter; empty: it is bound to none
  int shards = 0;             // of that space
  std::string_view relation;  // as it is stored; empty: the table is not protected
  Inserts inserts = Inserts::owner;
  ProtectMode mode = ProtectMode::refuse;
  bool compares_columns = false;
  LateConflicts late;
};

// What a connection remembers of them, for as long as the schema does not change.
class ProtectedTables {
 public:
  // Fails with ZF020 where a table of the namespace is not as fence_protect left it. Reads the
  // schema again where that has changed.
  bool check_namespace(Connection* connection, std::string_view ns, Failure* failure) noexcept;

  // The same for tables whose rows belong to shards of the space.
  bool check_space(Connection* connection, std::string_view space, Failure* failure) noexcept;

  // The same for one table, by the name and the file that its trigger states, once in a
  // transaction: ZF012 for a trigger of another file, and of a table that is not protected.
  // authority: by which it is protected.
  bool check_table(Connection* connection, std::string_view relation, std::string_view file,
                   Authority* authority, Failure* failure) noexcept;

  // Is it the table that was asked for last, sound and opened by epochs, of this file?
  bool is_last_and_plain(const char* relation, const char* file) const noexcept {
    return version_.known && last_ != nullptr && last_->fault == nullptr &&
           !last_->late.by_own_row && last_->authority == Authority::epoch &&
           last_->relation == relation && std::strcmp(file, file_.text) == 0;
  }

  // What a row's key belongs to. Without a rule where nothing is known of the table: check_table
  // says what is wrong then.
  bool find_rule(Connection* connection, std::string_view relation, TableRule* rule,
                 Failure* failure) noexcept;

  // Could a table of that name be protected, as far as is known? Reads nothing.
  bool may_protect(std::string_view relation) const noexcept;
  bool refresh(Connection* connection, Failure* failure) noexcept;

  // A transaction in which something was read ends.
  void end_transaction(bool rolled_back) noexcept;
  void forget() noexcept;

 private:
  struct Entry {
    Entry* next;
    std::string_view relation;
    std::string_view ns;
    const char* fault;  // nullptr: as fence_protect left it
    Authority authority;
    Inserts inserts;
    ProtectMode mode;
    bool compares_columns;
    LateConflicts late;
    Maybe<uint64_t> harmless_statement;  // see check_replace()
    // Read anew in each transaction: a namespace can be bound without any change of the schema.
    bool space_known;
    int shards;
    BoundSpace space;
  };

  bool read_all(Connection* connection, Failure* failure) noexcept;
  Entry* find(std::string_view relation) const noexcept;
  bool check_replace(Connection* connection, Entry* entry, Failure* failure) noexcept;
  const Entry* first_fault(std::string_view ns) const noexcept;
  bool find_fault_in(Connection* connection, std::string_view space, const Entry** found,
                     Failure* failure) noexcept;
  bool read_binding(Connection* connection, Entry* entry, Failure* failure) noexcept;

  Arena arena_;
  Entry* entries_ = nullptr;
  Entry* last_ = nullptr;  // that was asked for
  SideEffects effects_;
  FileIdentity file_;
  SealKey seal_key_;
  AttachedCopies copies_;        // that the transaction writes to
  Maybe<int64_t> version_;       // of the schema; unknown: nothing is remembered
  Maybe<int64_t> temp_version_;  // the same of temp, if its triggers matter to a table
  bool in_transaction_ = false;  // it was read in one that is still open
};

namespace reasons {
extern const Reason table_unsound;  // %f: the table and what is wrong with it
}  // namespace reasons

// The check of the rows of protected tables.

// fence_check_v1(table, namespace, key, file[, rowid]) -> 1: has the transaction asserted that key
// of the namespace? ZF005 where it has not, ZF010 for a value that is no key, ZF012 for a table
// of another file than main and for a row numbered -1, ZF020 where the table is not as
// fence_protect left it; ZF009 in a doomed transaction. Takes no lock. An override or the table's
// settings may let the row pass without an assertion, and a sixth argument says that it is
// inserted.
inline constexpr const char* row_check_name = "fence_check_v1";
int register_row_check(Connection* connection) noexcept;

// fence_row_key_v1(column, …): as fence_key, but for an invalid key it returns a pointer of this
// type to the Refusal.
inline constexpr const char* key_refusal_type = "fence_key_refusal";
void fence_row_key(sqlite3_context* context, int count, sqlite3_value** values);

// Is it what these calls find on this connection?
bool row_check_reached(Connection* connection) noexcept;

}  // namespace fence

#endif
