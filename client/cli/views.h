// Fence's views as sections of a report, narrowed by the operands and by --limit.
#ifndef FENCE_CLI_VIEWS_H
#define FENCE_CLI_VIEWS_H

#include <functional>

#include "client/cli/report.h"

namespace fence::cli {

// Database::read for a query that a router must not send to a standby, as is every one here.
Result read_primary(const Database& database, const std::string& sql, const Values& values = {});
// For a read that only explains an answer. False if the role lacks the privilege for it, because
// the answer itself may need fewer privileges.
bool is_known_empty(const std::function<Result()>& read);

// fence_capabilities(). ProgrammingError where Fence is not installed.
Json capabilities(const Database& database);
Section describe(const Database& database);

// A time of PostgreSQL in ISO 8601 and UTC. A SET would not last behind a pooler.
std::string in_utc(const std::string& column);
// A time, and the database's present one, in milliseconds since 1970.
std::string in_ms(const Database& database, const std::string& time);
std::string now_in_ms(const Database& database);
int64_t read_now_ms(const Database& database);
// The milliseconds from the column `since` until now. Never negative, although a clock can be set
// back, and a standby's can be behind its primary's.
std::string ms_since(const Database& database);

class Views {
 public:
  // limit: where none is given.
  explicit Views(const Arguments& arguments, int64_t limit = INT64_MAX);

  const Database& database() const noexcept { return database_; }
  const Section& description() const noexcept { return description_; }

  // The SQL edition has no shards, record locks or record of refusals.
  bool is_sql_edition() const { return description_.result.rows[0].back().text() == "sql"; }

  // A single operand is NAMESPACE/KEY if it matches one key, and is not that key's namespace.
  bool names_one_key() const;
  // An empty section then says if the operands match no key, as after a typing error.
  Section noting_unknown_key(Section section) const;

  Section keys() const;
  // The first `most` keys that have an owner, with or without a running lease.
  Section owned_keys(int64_t most) const;
  // The number of the other keys in each namespace.
  Section ownerless_counts() const;
  // Adds the columns shard and address to a section of keys, if any of them is in a shard space.
  Section with_shards(Section section) const;
  Section owners() const;
  Section leases() const;
  // Those that wait.
  Section campaigns(const std::string& order) const;
  Section holders() const;
  Section executors() const;
  Section shards() const;
  Section delegations() const;
  Section waiters() const;
  Section refusals() const;
  Section counts() const;

  // The operands stand for the columns `by`. view: a name, or a query in parentheses. most:
  // replaces the limit.
  Section select(const char* name, const std::string& columns, const std::string& view,
                 const std::vector<std::string>& by, const std::string& rest,
                 std::optional<int64_t> most = {}) const;

 private:
  // Whether the role may not read the namespace, space or scope that the operands name.
  bool asks_for_hidden() const;

  std::vector<std::string> operands_;
  int64_t limit_;
  Database database_;
  Section description_;
  mutable std::optional<bool> hidden_;
};

// jobs.cc. At most `limit` jobs, first those that need attention. Without jobs, only JSON has the
// section.
Report job_sections(const Views& views, const Arguments& arguments, int64_t limit);
// fleets.cc. The sections "fleets" and "members", narrowed by a namespace and by --limit. They are
// empty if the operands name a key. Without a fleet, only JSON has them.
Report fleet_sections(const Database& database, const Arguments& arguments);
bool is_member_key(std::string_view key);

}  // namespace fence::cli

#endif
