// Turns libpq's answers into a Result.
#ifndef FENCE_CLIENT_POSTGRESQL_RESULTS_H
#define FENCE_CLIENT_POSTGRESQL_RESULTS_H

#include <libpq-fe.h>

#include "client/src/connection.h"

namespace fence {
inline namespace client {

// From pg_type.dat; they never change.
constexpr Oid bool_oid = 16;
constexpr Oid bytea_oid = 17;
constexpr Oid int8_oid = 20;
constexpr Oid int2_oid = 21;
constexpr Oid int4_oid = 23;

template <typename Memory>
using Allocated = std::unique_ptr<Memory, decltype(&PQfreemem)>;

// Adds the rows of one answer to the statement.
void add_rows(const PGresult* answer, const Statement& statement, Result* result);
// Adds what only the statement's last answer has: the columns' names, and the rows changed.
void add_summary(PGresult* answer, Result* result);

}  // namespace client
}  // namespace fence

#endif
