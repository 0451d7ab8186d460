// What fence_verify asks of one key: its record, its entries in the order of idx, and its values.
// It keeps nothing of an entry but what the next one is compared with.
#ifndef FENCE_SQLITE_EXT_VERIFY_KEY_H
#define FENCE_SQLITE_EXT_VERIFY_KEY_H

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/diagnose/verify_report.h"

namespace fence {

// Each walk in verify_walk.cc begins with these columns. The first two are compared as they are
// stored, whatever their type. Only the last two come from the table, and not from its index.
enum WalkColumn : int {
  walk_raw_namespace,
  walk_raw_key,
  walk_namespace,
  walk_key,
  walk_table_namespace,
  walk_table_key,
  walk_columns,
};

class KeyCheck {
 public:
  // No seal is looked at if `seal_key` is unknown. No record is missed unless `records_readable`.
  KeyCheck(const Maybe<SealKey>& seal_key, bool records_readable, VerifyReport& report)
      : seal_key_(seal_key),
        report_(report),
        life_(records_readable ? Life::none : Life::unknown) {}

  // These take the key's rows: first the record, then the entries, then the values.
  void take_record(const Row& row);
  void take_entry(const Row& row);
  void take_value(const Row& row);

  // Compares the log with what the record notes of it. Call this only if all entries were read.
  void check_log_complete();

 private:
  enum class Life : unsigned char { unknown, none, lives, deleted };

  bool take_names(const Row& row, const Problem& bad_name, const Problem& index_differs,
                  const Maybe<int64_t>& idx = {});
  bool read_record(const Row& row, Seal& seal);
  bool read_entry(const Row& row, Entry& entry, Seal& seal);
  void check_entry_seal(const Entry& entry, const Seal& seal);
  void check_entry_order(const Entry& entry);
  void check_entry_epoch(const Entry& entry);
  void check_entry_owner(const Entry& entry);

  const Maybe<SealKey>& seal_key_;
  VerifyReport& report_;

  // These are the table's names and not the index's, because seals are made of them.
  std::string_view ns_;
  std::string_view key_;

  bool record_met_ = false;
  Life life_;
  StoredRecord record_;  // It counts only if life_ is lives or deleted.

  // These are about the entries so far.
  Maybe<Seal> previous_seal_;  // It is that of the newest entry in the chain.
  Maybe<Seal> late_sum_ = Seal{};
  bool tail_met_ = false;
  Maybe<int64_t> last_idx_;
  Maybe<int64_t> gap_begins_;  // This idx follows what stands or was trimmed.
  int64_t highest_epoch_ = -1;
  int64_t highest_in_chain_ = -1;
};

}  // namespace fence

#endif
