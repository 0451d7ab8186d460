#include "pg_ext/base/settings.h"

#include "core/base/setting.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "utils/guc.h"
}

namespace fence {

Settings settings;

namespace {

// name: with the prefix, as the server knows it; its default and range are core's.
void define_number(const char* name, const char* meaning, int flags, int* value) {
  const SettingRule* rule = find_setting(name + sizeof "fence." - 1);
  Assert(rule != nullptr);
  DefineCustomIntVariable(name, meaning, nullptr, value, static_cast<int>(rule->fallback),
                          static_cast<int>(rule->least), static_cast<int>(rule->most), PGC_SUSET,
                          flags, nullptr, nullptr, nullptr);
}

void define_duration(const char* name, const char* meaning, int* value) {
  define_number(name, meaning, GUC_UNIT_MS, value);
}

void define_count(const char* name, const char* meaning, int* value) {
  define_number(name, meaning, 0, value);
}

}  // namespace

void define_settings() {
  define_duration("fence.evict_after",
                  "How long a session may keep a claim waiting while it waits for its own client.",
                  &settings.evict_after);
  define_duration("fence.commit_wait",
                  "How long a commit waits for a claim of one of its keys that is under way.",
                  &settings.commit_wait);
  define_duration("fence.recall_grace",
                  "How long the holder of a delegation has to give it back once it is recalled.",
                  &settings.recall_grace);
  define_duration("fence.lease_skew",
                  "How long after its deadline a delegation is not granted to another holder.",
                  &settings.lease_skew);
  define_count("fence.max_delegations", "How many delegations the database grants at a time.",
               &settings.max_delegations);
  define_count("fence.max_delegations_per_holder", "How many delegations one holder has at a time.",
               &settings.max_delegations_per_holder);
  define_count("fence.max_waiters", "How many sessions wait for one key at a time.",
               &settings.max_waiters);
  DefineCustomBoolVariable(
      "fence.log_refusals", "Writes a line to the server's log for each refusal of ownership.",
      nullptr, &settings.log_refusals, true, PGC_SUSET, 0, nullptr, nullptr, nullptr);
  static int entry_partitions = 1;  // read by sql/pg/state/21-entry-partitions.sql alone
  DefineCustomIntVariable("fence.entry_partitions",
                          "Over how many tables CREATE EXTENSION spreads the entries of the logs.",
                          nullptr, &entry_partitions, 1, 1, 256, PGC_SUSET, 0, nullptr, nullptr,
                          nullptr);
  MarkGUCPrefixReserved("fence");
}

}  // namespace fence
