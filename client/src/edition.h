// Which edition of Fence a PostgreSQL database has.
#ifndef FENCE_CLIENT_EDITION_H
#define FENCE_CLIENT_EDITION_H

namespace fence {
inline namespace client {

// Gives "extension", "sql" or NULL. It reads only catalogs, so it needs no privilege and runs no
// code that another role may have put into a schema named fence.
constexpr const char* find_edition =
    "SELECT CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'fence')"
    " THEN 'extension' WHEN EXISTS (SELECT FROM pg_catalog.pg_tables"
    " WHERE schemaname = 'fence_internal' AND tablename = 'assertion') THEN 'sql' END";

constexpr const char* how_to_install =
    "check the database's name; to add Fence, run CREATE EXTENSION fence or `fence install` as a "
    "superuser; on a managed server, run `fence install --edition sql`";

}  // namespace client
}  // namespace fence

#endif
