// What a connection knows of main's protected tables, and the check of their rows.
#ifndef FENCE_SQLITE_EXT_PROTECTED_TABLES_H
#define FENCE_SQLITE_EXT_PROTECTED_TABLES_H

#include "sqlite_ext/protect/attached_copies.h"
#include "sqlite_ext/protect/side_effects.h"
#include "sqlite_ext/protect/table_state.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

// What opens the rows of a table.
struct TableRule {
  Authority authority = Authority::epoch;
  std::string_view space;     // It is empty unless shards matter and the namespace has a space.
  int shards = 0;             // That space has so many.
  std::string_view relation;  // It is the stored name, or empty if the table is not protected.
  Inserts inserts = Inserts::owner;
  ProtectMode mode = ProtectMode::refuse;
  bool compares_columns = false;
  LateConflicts late;
};

// Remembers the tables for as long as the schema does not change. It keeps nothing that was read in
// part, and a call that has failed before changes nothing here.
class ProtectedTables {
 public:
  // Fails with ZF020 if a table of the namespace is not as fence_protect left it.
  void check_namespace(Call& call, std::string_view ns);

  // The same for tables whose rows belong to shards of the space.
  void check_space(Call& call, std::string_view space);

  // The same for the table and the file that a trigger states. The schema is compared once in a
  // transaction. It fails with ZF012 for another file, and for a table that is not protected.
  // Returns the authority by which the table is protected.
  Authority check_table(Call& call, std::string_view relation, std::string_view file);

  // Whether it is the table that was asked for last, sound, opened by epochs, and of this file.
  bool is_last_and_plain(const char* relation, const char* file) const {
    return version_.known && last_ != nullptr && last_->fault == nullptr &&
           !last_->rule.late.by_own_row && last_->rule.authority == Authority::epoch &&
           last_->rule.relation == relation && std::strcmp(file, file_.text) == 0;
  }

  // Returns the default rule if nothing is known of the table. check_table then says what is wrong.
  TableRule find_rule(Call& call, std::string_view relation);

  // Whether a table of that name could be protected, as far as is known. It reads nothing.
  bool may_protect(std::string_view relation) const;

  // Reads the tables again if the schema has changed.
  void refresh(Call& call);

  void end_transaction(bool rolled_back);
  void forget();

 private:
  struct Entry {
    Entry* next;
    TableRule rule;  // find_rule adds the space and its shards.
    std::string_view ns;
    const char* fault;                   // It is null if the table is as fence_protect left it.
    Maybe<uint64_t> harmless_statement;  // See check_replace.
    // Each transaction reads these again, because binding a namespace does not change the schema.
    bool space_known;
    int shards;
    BoundSpace space;
  };

  void read_all(Call& call);
  void add_entry(Call& call, const ProtectionRow& row, const SchemaRows& schema);
  void read_binding(Call& call, Entry& entry);
  void check_replace(Call& call, Entry& entry);
  void check_sound(Call& call, auto concerns);
  Entry* find(std::string_view relation) const;
  Entry* find_as_last(std::string_view relation);

  Arena arena_;
  Entry* entries_ = nullptr;
  Entry* last_ = nullptr;  // It was asked for last.
  SideEffects effects_;
  FileIdentity file_;
  SealKey seal_key_;
  AttachedCopies copies_;
  Maybe<int64_t> version_;       // It is that of the schema. Without it, nothing is remembered.
  Maybe<int64_t> temp_version_;  // It is only known if the triggers of temp matter to a table.
  bool in_transaction_ = false;  // The tables were read in one that is still open.
};

namespace reasons {
extern const Reason table_unsound;  // Its %f is the table and what is wrong with it.
}  // namespace reasons

// fence_check_v1(table, namespace, key, file[, rowid]) returns 1 if the transaction has asserted
// that key of the namespace. It takes no lock, and fails with:
//   ZF005  if the key is not asserted;
//   ZF009  in a doomed transaction;
//   ZF010  for a value that is no key;
//   ZF012  for a table of another file than main, and for a row numbered -1;
//   ZF020  if the table is not as fence_protect left it.
// An override or the table's settings may let the row pass without an assertion. A sixth argument
// says that the row is inserted.
inline constexpr const char* row_check_name = "fence_check_v1";
int register_row_check(Connection* connection);

// Whether the calls in the triggers reach Fence's own functions on this connection.
bool row_check_reached(Connection* connection);

// Returns the text of a value. It is empty if memory runs out while the text is converted. SQLite
// then fails the statement, whatever the function answers.
inline std::string_view text_of(sqlite3_value* value) {
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(value));
  return {text, text == nullptr ? 0 : static_cast<size_t>(sqlite3_value_bytes(value))};
}

// fence_row_key_v1(column, …) is like fence_key, but for an invalid key it returns a pointer of
// this type to the Refusal.
inline constexpr const char* key_refusal_type = "fence_key_refusal";
void fence_row_key(sqlite3_context* context, int count, sqlite3_value** values);

}  // namespace fence

#endif
