// What fence_protect makes of a table: the triggers that ask for an assertion of the key of each
// row that is changed, REPLACE's victims included.
#ifndef FENCE_SQLITE_EXT_PROTECTION_SQL_H
#define FENCE_SQLITE_EXT_PROTECTION_SQL_H

#include "core/base/text_sink.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/protect/table_shape.h"
#include "sqlite_ext/state/protection_store.h"

namespace fence {

// All that can be is checked before the row changes: a trigger of the application may end a
// statement that has changed it, or skip what comes AFTER, and keep the change (RAISE(IGNORE),
// RAISE(FAIL), INSERT OR FAIL).
// A trigger cannot see the statement's conflict clause, so ON CONFLICT DO NOTHING needs the key of
// the conflicting row, just as REPLACE does.
enum class ProtectionPart : unsigned char {
  insert,    // BEFORE INSERT: the row that comes
  number,    // AFTER INSERT: the same, where SQLite may give it the number that its key is made of
  replace,   // BEFORE INSERT: rows that REPLACE would delete, for which no trigger fires
  update,    // BEFORE UPDATE: the row as it is
  columns,   // BEFORE UPDATE OF its key and the owner's columns: the same, if one changes
  move,      // BEFORE UPDATE OF its key: the row as it will be
  displace,  // BEFORE UPDATE OF what is unique: rows that UPDATE OR REPLACE would delete
  remove,    // BEFORE DELETE
  noblob,    // an empty index, with which sqlite3_blob_open does not write into the table
  count_
};
constexpr int protection_parts = static_cast<int>(ProtectionPart::count_);

constexpr const char* protection_prefix = "fence_p_";

// "insert", as the names of the triggers end.
const char* part_name(ProtectionPart part) noexcept;

// Which file a trigger belongs to: an attached one has triggers of its own, and what was asserted
// in main counts nothing there.
struct FileIdentity {
  char text[17] = {0};
};
FileIdentity identity_of(const SealKey& seal_key) noexcept;

// The function that makes a key of several columns in a trigger.
enum class KeyFunction : unsigned char {
  raising,    // fence_key, as up to format 5: nothing can write a row with an invalid key
  deferring,  // fence_row_key_v1, which leaves that decision to the check
};

class ProtectionSql {
 public:
  // Makes the statements for a table that shape describes. False: failed. Where the table cannot
  // be protected, fault() says why.
  bool make(Connection* connection, const StoredProtection& protection, const TableShape& shape,
            const FileIdentity& file, KeyFunction key_function, Failure* failure) noexcept;

  // The rest of a sentence, or nullptr.
  const char* fault() const noexcept { return fault_; }
  // A key column that the table does not have, which may be the fault; else empty.
  std::string_view lost_column() const noexcept { return lost_column_; }

  // One of the owner's columns that the table does not have, or that is now generated; else empty.
  std::string_view missing_column() const noexcept { return missing_column_; }

  // The unique index that is the fault, or nullptr.
  const UniqueIndex* blind_unique() const noexcept { return blind_unique_; }

  // As the schema stores it, and as it is made; nullptr: the table needs none.
  const char* stored(ProtectionPart part) const noexcept { return stored_[index(part)]; }
  const char* made(ProtectionPart part) const noexcept { return made_[index(part)]; }
  // Its name, whether the table needs it or not.
  const char* name(ProtectionPart part) const noexcept { return name_[index(part)]; }
  // The columns as the schema spells them, as a JSON array.
  const char* key_columns() const noexcept { return key_columns_; }

  // For side_effects.h. An empty name asks whether any column is so.
  const char* table_name() const noexcept { return shape_->name(); }
  bool has_open_inserts() const noexcept {
    return protection_->settings.inserts == Inserts::anyone;
  }
  // locates: only the rowid counts, or without one the primary key.
  bool is_unique_and_unlisted(std::string_view column, bool locates = false) const noexcept;
  bool is_unique_with_others(std::string_view column) const noexcept;

 private:
  static constexpr size_t index(ProtectionPart part) noexcept { return static_cast<size_t>(part); }

  bool take_columns(Connection* connection, Failure* failure) noexcept;
  bool take_owned_columns(Connection* connection, Failure* failure) noexcept;
  // One of the words of fault(), with a name in it.
  const char* put_words(const char* format, std::string_view name) noexcept;
  void judge_shape() noexcept;
  const char* judge_unique(const UniqueIndex& unique) noexcept;
  bool holds_key(const UniqueIndex& unique) const noexcept;
  bool rowid_is_key() const noexcept;
  // Is the key, or a part of it, the number that SQLite gives to a row?
  bool numbers_key() const noexcept;
  bool looks_for_rowid() const noexcept;
  bool looks_for(const UniqueIndex& unique) const noexcept;
  bool has_victims() const noexcept;
  bool needs(ProtectionPart part) const noexcept;

  // In trigger_text.cc.
  void put_key(sqlite3_str* sql, const char* row) const noexcept;
  // row: NEW, OLD or v. rowid: its name, where the row's number is to be looked at, too.
  void put_check(sqlite3_str* sql, const char* row, const char* rowid,
                 bool is_open_insert = false) const noexcept;
  void put_victims(sqlite3_str* sql, bool of_update) const noexcept;
  void put_unique(sqlite3_str* sql, const UniqueIndex& unique) const noexcept;
  void put_other_row(sqlite3_str* sql) const noexcept;
  void put_column(sqlite3_str* sql, int column, const char** comma) const noexcept;
  void put_rowid_names(sqlite3_str* sql, const char** comma) const noexcept;
  void put_columns(sqlite3_str* sql, int count) const noexcept;
  void put_changed(sqlite3_str* sql, int count) const noexcept;
  void put_unique_columns(sqlite3_str* sql) const noexcept;
  void put_event(sqlite3_str* sql, ProtectionPart part) const noexcept;
  void put_condition(sqlite3_str* sql, ProtectionPart part) const noexcept;
  void put_trigger(sqlite3_str* sql, ProtectionPart part) const noexcept;
  void make_part(ProtectionPart part) noexcept;

  const StoredProtection* protection_ = nullptr;
  const TableShape* shape_ = nullptr;
  const char* file_ = nullptr;
  int key_[most_key_columns];  // numbers of columns
  int key_count_ = 0;
  int* owned_ = nullptr;  // the columns of the key, and then the other ones of the owner
  int owned_count_ = 0;
  KeyFunction key_function_ = KeyFunction::raising;
  Arena arena_;
  const char* fault_ = nullptr;
  std::string_view lost_column_;
  std::string_view missing_column_;
  const UniqueIndex* blind_unique_ = nullptr;
  const char* key_columns_ = nullptr;
  const char* stored_[protection_parts] = {};
  const char* made_[protection_parts] = {};
  const char* name_[protection_parts] = {};
};

}  // namespace fence

#endif
