#include "client/src/postgresql_results.h"

#include <endian.h>

#include <cstring>

#include "client/src/ending.h"

namespace fence {
inline namespace client {

namespace {

Value value_of(const PGresult* answer, int row, int column) {
  if (PQgetisnull(answer, row, column) != 0) {
    return {};
  }
  const char* text = PQgetvalue(answer, row, column);
  if (PQfformat(answer, column) == 1) {
    if (PQftype(answer, column) != int8_oid) {
      return Value::bytes({text, text + PQgetlength(answer, row, column)});
    }
    uint64_t number = 0;
    std::memcpy(&number, text, sizeof number);
    return static_cast<int64_t>(be64toh(number));
  }
  switch (PQftype(answer, column)) {
    case bool_oid:
      return text[0] == 't' ? 1 : 0;
    case int2_oid:
    case int4_oid:
    case int8_oid:
      return Value(text).integer();
    case bytea_oid: {
      size_t size = 0;
      const Allocated<unsigned char> bytes(
          PQunescapeBytea(reinterpret_cast<const unsigned char*>(text), &size), PQfreemem);
      if (!bytes) {
        throw std::bad_alloc();
      }
      return Value::bytes({bytes.get(), bytes.get() + size});
    }
    default:
      return text;
  }
}

}  // namespace

void add_rows(const PGresult* answer, const Statement& statement, Result* result) {
  for (int row = 0; row < PQntuples(answer); ++row) {
    Values& values = result->rows.emplace_back();
    values.reserve(PQnfields(answer));
    for (int column = 0; column < PQnfields(answer); ++column) {
      values.push_back(value_of(answer, row, column));
    }
    if (statement.after_row) {
      statement.after_row(&result->rows);
    }
  }
}

void add_summary(PGresult* answer, Result* result) {
  for (int column = 0; column < PQnfields(answer); ++column) {
    result->columns.emplace_back(PQfname(answer, column));
  }
  if (changes_rows(PQcmdStatus(answer))) {
    result->changed = Value(PQcmdTuples(answer)).integer();
  }
}

}  // namespace client
}  // namespace fence
