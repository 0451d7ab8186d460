// What fence_protect makes of a table: the triggers that ask for an assertion of the key of each
// row that is changed, REPLACE's victims included.
#ifndef FENCE_SQLITE_EXT_PROTECTION_SQL_H
#define FENCE_SQLITE_EXT_PROTECTION_SQL_H

#include "core/base/text_sink.h"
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

// Returns how the name of that part ends, such as "insert".
const char* part_name(ProtectionPart part);

// Returns its whole name on that table, for sqlite3_free, or null if memory has run out.
char* print_part_name(std::string_view table, ProtectionPart part);

// Says which file a trigger belongs to. An attached file has triggers of its own, and what was
// asserted in main does not count there.
struct FileIdentity {
  char text[17] = {0};
};
FileIdentity identity_of(const SealKey& seal_key);

// The function that makes a key of several columns in a trigger.
enum class KeyFunction : unsigned char {
  raising,    // fence_key, as up to format 5: nothing can write a row with an invalid key
  deferring,  // fence_row_key_v1, which leaves that decision to the check
};

class ProtectionSql {
 public:
  // Makes the statements for a table of that shape. The arguments must outlive this object.
  void make(Call& call, const StoredProtection& protection, const TableShape& shape,
            const FileIdentity& file, KeyFunction key_function);

  // Says why the table cannot be protected, as the rest of a sentence, or returns null. It is ""
  // after a failure. With a fault, there are no statements and no names.
  const char* fault() const { return fault_; }
  // Returns a key column that the table does not have, which may be the fault, or an empty name.
  std::string_view lost_column() const { return lost_column_; }

  // Returns one of the owner's columns that is gone or is now generated, or an empty name.
  std::string_view missing_column() const { return missing_column_; }

  // Returns the unique index that is the fault, or null.
  const UniqueIndex* blind_unique() const { return blind_unique_; }

  // These return a part as the schema stores it and as it is made, or null if it is not needed.
  const char* stored(ProtectionPart part) const { return stored_[index(part)]; }
  const char* made(ProtectionPart part) const { return made_[index(part)]; }
  // Returns its name, whether the table needs it or not.
  const char* name(ProtectionPart part) const { return name_[index(part)]; }
  // Returns the columns as the schema spells them, as a JSON array.
  const char* key_columns() const { return key_columns_; }

  // These are for side_effects.h. An empty name asks whether any column is so.
  const char* table_name() const { return shape_->name(); }
  bool has_open_inserts() const { return protection_->settings.inserts == Inserts::anyone; }
  // With `locates`, only the rowid counts, or without one the primary key.
  bool is_unique_and_unlisted(std::string_view column, bool locates = false) const;
  bool is_unique_with_others(std::string_view column) const;

 private:
  static constexpr size_t index(ProtectionPart part) { return static_cast<size_t>(part); }

  void take_columns(Call& call);
  void take_owned_columns(Call& call);
  // Returns words for fault(), with a name in them.
  const char* put_words(const char* format, std::string_view name);
  void judge_shape();
  const char* judge_unique(const UniqueIndex& unique);
  bool holds_key(const UniqueIndex& unique) const;
  // Is the key, or a part of it, the number that SQLite gives to a row?
  bool numbers_key() const;
  bool looks_for_rowid() const;
  bool looks_for(const UniqueIndex& unique) const;
  bool has_victims() const;
  bool needs(ProtectionPart part) const;
  std::span<const int> key() const { return {key_, key_count_}; }
  std::span<const int> owned() const { return {owned_, owned_count_}; }

  // These are in trigger_text.cc.
  void put_key(sqlite3_str* sql, const char* row) const;
  // `row` is NEW, OLD or v. With a name of the rowid, the row's number is checked too.
  void put_check(sqlite3_str* sql, const char* row, const char* rowid,
                 bool is_open_insert = false) const;
  void put_victims(sqlite3_str* sql, bool of_update) const;
  void put_unique(sqlite3_str* sql, const UniqueIndex& unique) const;
  void put_other_row(sqlite3_str* sql) const;
  void put_column(sqlite3_str* sql, int column, const char** comma) const;
  void put_rowid_names(sqlite3_str* sql, const char** comma) const;
  void put_changed(sqlite3_str* sql, std::span<const int> columns) const;
  void put_unique_columns(sqlite3_str* sql) const;
  void put_event(sqlite3_str* sql, ProtectionPart part) const;
  void put_condition(sqlite3_str* sql, ProtectionPart part) const;
  void put_trigger(sqlite3_str* sql, ProtectionPart part) const;
  void make_part(ProtectionPart part);

  const StoredProtection* protection_ = nullptr;
  const TableShape* shape_ = nullptr;
  const char* file_ = nullptr;
  int key_[most_key_columns];  // These are numbers of columns.
  size_t key_count_ = 0;
  int* owned_ = nullptr;  // It has the columns of the key, and then the owner's other ones.
  size_t owned_count_ = 0;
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
