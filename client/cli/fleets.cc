// Fleets as sections of a report. The database knows only their keys: shard 17 is the leased key
// "17", and a member holds "member/SHARDS/SLOT".
#include <algorithm>
#include <map>
#include <optional>

#include "client/cli/views.h"
#include "core/base/number.h"

namespace fence::cli {

namespace {

constexpr int64_t largest_fleet = 4096;
constexpr std::string_view member_prefix = "member/";
// Ranges, so that an index serves them.
constexpr const char* member_keys = "key >= 'member/' AND key < 'member0'";
constexpr const char* shard_keys = "key >= '0' AND key < ':'";

// The SHARDS of "member/SHARDS/SLOT", or 0 for any other key.
int64_t size_in(std::string_view key) {
  const size_t slash = key.find('/', member_prefix.size());
  if (key.substr(0, member_prefix.size()) != member_prefix || slash == std::string_view::npos) {
    return 0;
  }
  const ParsedNumber size =
      parse_decimal(key.substr(member_prefix.size(), slash - member_prefix.size()));
  const bool valid =
      size.ok && size.value <= largest_fleet && parse_decimal(key.substr(slash + 1)).ok;
  return valid ? size.value : 0;
}

// The sizes that members have had in each namespace. Their records outlast the leases, so this
// also finds a fleet that has no member left.
std::map<std::string, std::set<int64_t>> recorded_sizes(const Database& database,
                                                        const Values& only_namespace) {
  const std::string without_slot = "rtrim(key, '0123456789')";
  const std::string sql = "SELECT DISTINCT namespace, " + without_slot + " FROM " +
                          database.qualified("oplog_status") + " WHERE " + member_keys +
                          (only_namespace.empty() ? "" : " AND namespace = $1") + " AND " +
                          without_slot + " <> key AND length(" + without_slot + ") <= 12 AND " +
                          without_slot + " LIKE 'member/%/' AND last_idx IS NULL AND NOT deleted";
  std::map<std::string, std::set<int64_t>> sizes;
  for (const Values& row : read_primary(database, sql, only_namespace).rows) {
    if (const int64_t size = size_in(row[1].text() + "0")) {
      sizes[row[0].text()].insert(size);
    }
  }
  return sizes;
}

struct Held {
  int64_t members = 0;
  int64_t shards = 0;
};

struct Fleet {
  std::optional<int64_t> size;
  int64_t members = 0;
  std::set<int64_t> owned;
  // Each key has a writer of its own, so only the label connects a shard with its member.
  std::map<std::optional<std::string>, Held> by_label;
};

Fleet read_fleet(const Database& database, const std::string& ns, const std::set<int64_t>& sizes) {
  const Result leases =
      read_primary(database,
                   "SELECT key, label FROM " + database.qualified("fence_candidates") +
                       " WHERE namespace = $1 AND position = 0 AND (" + member_keys + " OR " +
                       shard_keys + " AND length(key) <= 4) ORDER BY since, key",
                   {ns});
  Fleet fleet;
  const auto oldest = std::find_if(leases.rows.begin(), leases.rows.end(),
                                   [](const Values& row) { return size_in(row[0].text()) > 0; });
  if (oldest != leases.rows.end()) {
    fleet.size = size_in((*oldest)[0].text());
  } else if (sizes.size() == 1) {
    // No view tells which of several records was used last.
    fleet.size = *sizes.begin();
  }
  for (const Values& row : leases.rows) {
    const auto label = row[1].is_null() ? std::nullopt : std::optional(row[1].text());
    const ParsedNumber shard = parse_decimal(row[0].text());
    if (fleet.size == size_in(row[0].text())) {
      ++fleet.members;
      ++fleet.by_label[label].members;
    } else if (shard.ok && shard.value < fleet.size.value_or(*sizes.rbegin())) {
      fleet.owned.insert(shard.value);
      ++fleet.by_label[label].shards;
    }
  }
  return fleet;
}

// Such as "0-3, 8". NULL if every shard has an owner.
Value ownerless(const Fleet& fleet) {
  if (!fleet.size) {
    return fleet.owned.empty() ? "all" : "all others";
  }
  std::string ranges;
  for (int64_t first = 0; first < *fleet.size;) {
    const auto next_owned = fleet.owned.lower_bound(first);
    const int64_t end = next_owned == fleet.owned.end() ? *fleet.size : *next_owned;
    if (end > first) {
      ranges += (ranges.empty() ? "" : ", ") + std::to_string(first);
      ranges += end > first + 1 ? "-" + std::to_string(end - 1) : "";
    }
    first = end + 1;
  }
  return ranges.empty() ? Value() : ranges;
}

}  // namespace

bool is_member_key(std::string_view key) { return size_in(key) > 0; }

Report fleet_sections(const Database& database, const Arguments& arguments) {
  Section fleets{"fleets", {{"namespace", "shards", "members", "owned", "ownerless"}, {}}};
  Section members{"members", {{"namespace", "members", "shards", "label"}, {}}};
  const Values operands(arguments.operands().begin(), arguments.operands().end());
  const auto limit = static_cast<size_t>(arguments.number("limit", INT64_MAX));
  if (operands.size() < 2) {
    for (const auto& [ns, sizes] : recorded_sizes(database, operands)) {
      if (fleets.result.rows.size() > limit) {
        break;
      }
      const Fleet fleet = read_fleet(database, ns, sizes);
      fleets.result.rows.push_back(
          {ns, fleet.size, fleet.members, fleet.owned.size(), ownerless(fleet)});
      for (const auto& [label, held] : fleet.by_label) {
        members.result.rows.push_back({ns, held.members, held.shards, label});
      }
    }
  }
  if (fleets.result.rows.empty() && !arguments.has("json")) {
    return {};
  }
  fleets.keep_rows(limit);
  members.keep_rows(limit);
  members.has_more = members.has_more || fleets.has_more;
  fleets.room = members.room = 80;
  fleets.wraps = true;
  return {fleets, members};
}

}  // namespace fence::cli
