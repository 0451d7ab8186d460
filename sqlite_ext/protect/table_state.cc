#include "sqlite_ext/protect/table_state.h"

#include "core/base/layer.h"
#include "sqlite_ext/state/sql_words.h"

namespace fence {

namespace {

// An upgrade leaves the triggers of a release in place, so both functions are right.
KeyFunction find_key_function(Call& call, std::string_view table, const SchemaRows& schema) {
  const char* name = call.keep(print_part_name(table, ProtectionPart::remove));
  const SchemaObject* trigger = schema.find(name, false);
  const bool raises = trigger != nullptr && trigger->sql.contains(", fence_key(OLD.");
  return raises ? KeyFunction::raising : KeyFunction::deferring;
}

PartState compare(const SchemaObject* found, const char* wanted) {
  if (found == nullptr) {
    return wanted == nullptr ? PartState::fits : PartState::missing;
  }
  const bool fits = wanted != nullptr && SqlWords::same(found->sql, wanted);
  return fits ? PartState::fits : PartState::changed;
}

}  // namespace

void TableState::read(Call& call, const ProtectionRow& row, const FileIdentity& file,
                      const SchemaRows& schema) {
  has_columns_ = row.stored.settings.columns.known;
  shape_.read(call, row.stored.relation, &schema);
  const char* table = shape_.exists() ? shape_.name() : "";
  sql_.make(call, row.stored, shape_, file, find_key_function(call, table, schema));
  for (int i = 0; i < protection_parts && sql_.fault() == nullptr; ++i) {
    const auto part = static_cast<ProtectionPart>(i);
    part_[i] = compare(schema.find(sql_.name(part), false), sql_.stored(part));
  }
}

const char* TableState::describe(Call& call) const {
  for (int i = 0; i < protection_parts; ++i) {
    const auto part = static_cast<ProtectionPart>(i);
    if (part_[i] != PartState::fits && (part != ProtectionPart::columns || !has_columns_)) {
      const std::string_view name = shortened_name(sql_.name(part));
      return call.keep(sqlite3_mprintf(
          "its %s %.*s %s", part == ProtectionPart::noblob ? "index" : "trigger",
          static_cast<int>(name.size()), name.data(),
          part_[i] == PartState::missing ? "is missing" : "is modified or out of date"));
    }
  }
  return sql_.fault();
}

bool TableState::compares_columns() const {
  return has_columns_ &&
         (!layer(Layer::missing_column) ||
          (sql_.missing_column().empty() && part(ProtectionPart::columns) == PartState::fits));
}

}  // namespace fence
