// Does a protected table still have what fence_protect gave it?
#ifndef FENCE_SQLITE_EXT_TABLE_STATE_H
#define FENCE_SQLITE_EXT_TABLE_STATE_H

#include "sqlite_ext/protect/protection_sql.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

enum class PartState : unsigned char { fits, missing, changed };

class TableState {
 public:
  // Compares the table of a sound row with what the schema has of it. The row and the file must
  // outlive this object.
  void read(Call& call, const ProtectionRow& row, const FileIdentity& file,
            const SchemaRows& schema);

  bool exists() const { return shape_.exists(); }
  // See ProtectionSql::fault. If there is one, all parts count as fitting.
  const char* fault() const { return sql_.fault(); }
  PartState part(ProtectionPart part) const { return part_[static_cast<size_t>(part)]; }
  // Says what is wrong, or returns null if all is as fence_protect makes it. The words last as long
  // as both the call and this object.
  const char* describe(Call& call) const;
  // Whether its trigger for columns notices every change of the owner's columns. If not, the table
  // is still sound, and every UPDATE needs an assertion.
  bool compares_columns() const;

  const ProtectionSql& sql() const { return sql_; }
  const TableShape& shape() const { return shape_; }

 private:
  TableShape shape_;
  ProtectionSql sql_;
  PartState part_[protection_parts] = {};
  bool has_columns_ = false;
};

}  // namespace fence

#endif
