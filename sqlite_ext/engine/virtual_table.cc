#include "sqlite_ext/engine/virtual_table.h"

#include "sqlite_ext/engine/file_format.h"

namespace fence {

void put_column(sqlite3_context* context, const Field& field) {
  if (field.type == Field::Type::integer) {
    sqlite3_result_int64(context, field.integer);
  } else if (field.type == Field::Type::text) {
    sqlite3_result_text(context, field.bytes.data(), static_cast<int>(field.bytes.size()),
                        SQLITE_TRANSIENT);
  }
}

int plan_arguments(sqlite3_index_info* info, int visible_columns, int argument_count) {
  int position = 0;
  for (int argument = 0; argument < argument_count; ++argument) {
    int given = -1;
    for (int i = 0; i < info->nConstraint; ++i) {
      const auto& constraint = info->aConstraint[i];
      if (constraint.iColumn == visible_columns + argument &&
          constraint.op == SQLITE_INDEX_CONSTRAINT_EQ) {
        if (constraint.usable == 0) {
          return SQLITE_CONSTRAINT;  // Its value comes from a table that is not read yet.
        }
        given = i;
      }
    }
    if (given >= 0) {
      info->aConstraintUsage[given] = {.argvIndex = ++position, .omit = 1};
      info->idxNum |= 1 << argument;
    }
  }
  return SQLITE_OK;
}

void open_rows(Call& call, Sql sql, RowsCursor* cursor) {
  if (!call.ok()) {
    return;
  }
  Use use(call.connection(), sql);
  if (!use.ready()) {
    refuse_unreadable(call, use.rc());
  }
  cursor->sql = sql;
  cursor->rows = use.lend(sql);
}

void bind_copies(Call& call, RowsCursor* cursor, std::initializer_list<Field> parameters) {
  if (!call.ok()) {
    return;
  }
  int position = 0;
  for (const Field& field : parameters) {
    const char* data = field.bytes.empty() ? "" : field.bytes.data();
    const auto size = static_cast<int>(field.bytes.size());
    ++position;
    if (field.type == Field::Type::text) {
      sqlite3_bind_text(cursor->rows, position, data, size, SQLITE_TRANSIENT);
    } else if (field.type == Field::Type::blob) {
      sqlite3_bind_blob(cursor->rows, position, data, size, SQLITE_TRANSIENT);
    } else {
      bind_field(cursor->rows, position, field);
    }
  }
}

}  // namespace fence
