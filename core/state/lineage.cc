#include "core/state/lineage.h"

#include <cstring>

namespace fence {

namespace reasons {
const Reason older_file = {
    Code::lineage_changed,
    "database file is at generation %n, which is below this connection's min_generation",
    "restore the newest copy of the file, because this older one may accept superseded owners; to "
    "keep this one, lower min_generation and claim the keys at higher epochs"};
const Reason foreign_database = {
    Code::lineage_changed,
    "Fence refuses writes because this database was restored, copied or upgraded and has not been "
    "adopted",
    "run SELECT fence.fence_adopt() if this database replaces the original"};
const Reason parent_unknown = {
    Code::configuration,
    "cannot determine the parent of timeline %n because its history file is not in pg_wal",
    "acquire the keys again, or claim each at a higher epoch"};
}  // namespace reasons

namespace {

const LineageRow* find_timeline(const Lineage& lineage, uint32_t timeline) noexcept {
  for (int i = 0; i < lineage.count; ++i) {
    if (lineage.rows[i].timeline == timeline) {
      return &lineage.rows[i];
    }
  }
  return nullptr;
}

}  // namespace

bool DatabaseIdentity::operator==(const DatabaseIdentity& other) const noexcept {
  return std::memcmp(install, other.install, sizeof install) == 0 &&
         system_identifier == other.system_identifier && database == other.database;
}

const Reason* judge_home(const Lineage& lineage, const DatabaseIdentity& own) noexcept {
  bool home = lineage.count > 0;
  for (int i = 0; i < lineage.count; ++i) {
    home = home && lineage.rows[i].identity == own;
  }
  return home ? nullptr : &reasons::foreign_database;
}

// Down the chain of what was accepted. Each link leads to a smaller number, so it ends.
bool is_in_force(const Lineage& lineage, uint32_t current, int64_t generation,
                 uint32_t timeline) noexcept {
  if (generation != lineage.generation) {
    return false;
  }
  while (current != timeline) {
    const LineageRow* row = find_timeline(lineage, current);
    if (row == nullptr || row->accepted_from == no_timeline || row->accepted_from >= current) {
      return false;
    }
    current = row->accepted_from;
  }
  return true;
}

bool is_unbroken(const Lineage& lineage, uint32_t current) noexcept {
  for (int i = 0; i < lineage.count; ++i) {
    if (lineage.rows[i].accepted_from == no_timeline) {
      return is_in_force(lineage, current, 1, lineage.rows[i].timeline);
    }
  }
  return false;
}

const Reason* judge_generation(int64_t generation, int64_t least) noexcept {
  return generation < least ? &reasons::older_file : nullptr;
}

bool knows_timeline(const Lineage& lineage, uint32_t timeline) noexcept {
  return find_timeline(lineage, timeline) != nullptr;
}

}  // namespace fence
