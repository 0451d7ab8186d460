// What fence_doctor can say, each kind once, with its severity and its words.
#ifndef FENCE_SQLITE_EXT_DOCTOR_KINDS_H
#define FENCE_SQLITE_EXT_DOCTOR_KINDS_H

#include <cstddef>

namespace fence {

enum class Weakness : unsigned char {
  // The file as a whole (doctor_schema.cc).
  not_installed,
  control_row,
  format_older,
  format_newer,
  generation,
  // Fence's own objects in it, which fence_verify looks at, too.
  own_table_missing,
  own_table_changed,
  own_trigger_missing,
  own_trigger_changed,
  own_trigger_foreign,
  own_index_missing,
  own_index_changed,
  own_index_foreign,
  own_view_missing,
  own_view_changed,
  own_name_hidden,
  marker_missing,
  marker_changed,
  marker_misplaced,
  // Tables of the application that are protected (doctor_protection.cc).
  protection_row,
  protected_gone,
  protected_renamed,
  protected_key_dropped,
  protected_shape,
  protected_unfenced,
  protected_spaceless,
  protection_elsewhere,
  protection_missing,
  protection_changed,
  protection_uncovered,
  protection_blob_index,
  protection_unregistered,
  foreign_trigger,
  // Namespaces (doctor_state.cc).
  namespace_changed,
  mode_optional,
  mode_unfenced,
  // Shard spaces (doctor_state.cc).
  space_missing,
  space_changed,
  address_shared,
  space_abandoned,
  shards_ownerless,
  shards_stuck,
  // Record locks (doctor_state.cc).
  locks_changed,
  membership_idle,
  // The connection (doctor_connection.cc).
  defensive_off,
  defensive_blind,
  authorizer_lost,
  triggers_off,
  writable_schema,
  ignore_check_constraints,
  trusted_schema,
  read_uncommitted,
  trigger_depth,
  function_replaced,
  module_replaced,
  // Where the file is and how it is written (doctor_file.cc).
  no_locks,
  immutable,
  journal_off,
  journal_memory,
  journal_rollback,
  wal_reset,
  synchronous_off,
  synchronous_normal,
  exclusive_locking,
  network,
  hard_links,
  moved,
  // Who holds it (doctor_file.cc).
  writer_holds,
  count_
};

struct WeaknessRule {
  Weakness kind;
  const char* severity;
  const char* problem;  // %s: what a finder says beside the kind
};

// error: the protection does not hold, or what is stored can be lost; warning: somebody
// could undo it, or a failure that is to be expected costs something; info: perhaps it is
// meant so. Where PostgreSQL finds the same, the words are the same.
inline constexpr WeaknessRule weakness_rules[] = {
    {Weakness::not_installed, "error", "Fence is not installed in it"},
    {Weakness::control_row, "error", "its control row is not as Fence wrote it: no call is served"},
    {Weakness::format_older, "info",
     "has Fence's format %s, an older one: newer calls are refused, and some fixes need the "
     "upgrade"},
    {Weakness::format_newer, "error", "has Fence's format %s, a newer one: no call is served"},
    {Weakness::generation, "error", "is an older copy: its generation is %s"},
    {Weakness::own_table_missing, "error", "is missing"},
    {Weakness::own_table_changed, "error", "is not as Fence made it"},
    {Weakness::own_trigger_missing, "error", "is missing"},
    {Weakness::own_trigger_changed, "error", "is not as Fence made it, so some writes pass"},
    {Weakness::own_trigger_foreign, "error", "is not Fence's own"},
    {Weakness::own_index_missing, "error", "is missing"},
    {Weakness::own_index_changed, "error", "is not as Fence made it"},
    {Weakness::own_index_foreign, "info", "is not Fence's own"},
    {Weakness::own_view_missing, "warning", "is missing"},
    {Weakness::own_view_changed, "warning", "is not as Fence made it: it may show what is not so"},
    {Weakness::own_name_hidden, "error", "hides what Fence has under that name"},
    {Weakness::marker_missing, "error",
     "is missing: DEFENSIVE does not keep writes away from Fence's tables"},
    {Weakness::marker_changed, "error",
     "is not as Fence made it: DEFENSIVE does not keep writes away from Fence's tables"},
    {Weakness::marker_misplaced, "info", "stands before Fence's triggers"},
    {Weakness::protection_row, "error",
     "what is stored of its protection was changed by somebody else than Fence: no write passes"},
    {Weakness::protected_gone, "error", "is protected and does not exist any more"},
    {Weakness::protected_renamed, "error", "was %s when it was protected: no write passes"},
    {Weakness::protected_key_dropped, "error", "has lost its key column %s"},
    {Weakness::protected_shape, "error", "could not be protected as it is now: %s"},
    {Weakness::protected_unfenced, "error",
     "is protected under the namespace %s, whose mode is unfenced: nobody can assert its rows"},
    {Weakness::protected_spaceless, "error",
     "is protected by shard under the namespace %s, which is bound to no shard space: no write "
     "passes"},
    {Weakness::protection_elsewhere, "error",
     "belongs to the protected table %s and stands on another one"},
    {Weakness::protection_missing, "error", "is missing, so writes pass"},
    {Weakness::protection_changed, "error", "is not as Fence made it, so some writes pass"},
    {Weakness::protection_uncovered, "error",
     "does not know every unique index of the table: REPLACE can delete rows of others unseen"},
    {Weakness::protection_blob_index, "error",
     "is missing or not as Fence made it: sqlite3_blob_open can write past the triggers"},
    {Weakness::protection_unregistered, "warning",
     "is Fence's and belongs to no protected table: no write passes where it is a trigger"},
    {Weakness::foreign_trigger, "info",
     "is a trigger on a protected table that is not Fence's: it can change or swallow writes"},
    {Weakness::namespace_changed, "error",
     "what is stored of it was changed by somebody else than Fence: its calls are refused"},
    {Weakness::mode_optional, "info",
     "is optional: a write that states no epoch is taken, also a late one"},
    {Weakness::mode_unfenced, "info", "is unfenced: every write is taken, also a late one"},
    {Weakness::space_missing, "error",
     "is bound to the shard space %s, which does not exist: no key can be claimed"},
    {Weakness::space_changed, "error",
     "what is stored of it was changed by somebody else than Fence: its calls are refused"},
    {Weakness::address_shared, "warning",
     "was replaced twice within a lease: two processes may share its address"},
    {Weakness::space_abandoned, "warning",
     "has no live executor, and %s of its shards have no owner"},
    {Weakness::shards_ownerless, "warning",
     "%s of its shards have had no owner for longer than a lease, while an executor lives"},
    {Weakness::shards_stuck, "warning",
     "has shards whose epoch cannot rise, so that they stay with their owner: %s"},
    {Weakness::locks_changed, "error",
     "what is stored of them was changed by somebody else than Fence: calls about them are "
     "refused"},
    {Weakness::membership_idle, "warning",
     "no membership is in force, so that nobody is granted a record lock"},
    {Weakness::defensive_off, "warning",
     "DEFENSIVE is off: only the triggers keep writes away from Fence's tables"},
    {Weakness::defensive_blind, "warning",
     "DEFENSIVE does not cover Fence's tables before SQLite 3.37: DROP TABLE can remove them"},
    {Weakness::authorizer_lost, "warning",
     "Fence's authorizer was switched on, and another one or none has its place now"},
    {Weakness::triggers_off, "error", "triggers are switched off, so writes pass unchecked"},
    {Weakness::writable_schema, "warning",
     "writable_schema is on: an UPDATE can take triggers away"},
    {Weakness::ignore_check_constraints, "warning",
     "ignore_check_constraints is on: what a CHECK forbids is stored"},
    {Weakness::trusted_schema, "info",
     "trusted_schema is on: triggers and views in the file can call every function of the "
     "application"},
    {Weakness::read_uncommitted, "info",
     "read_uncommitted is on: with a shared cache reads see what may never be committed"},
    {Weakness::trigger_depth, "warning",
     "SQLITE_LIMIT_TRIGGER_DEPTH is %s: no write to a table with triggers works, Fence's own "
     "included"},
    {Weakness::function_replaced, "error",
     "is not Fence's own on this connection: what it should check passes"},
    {Weakness::module_replaced, "error", "is not Fence's own on this connection"},
    {Weakness::no_locks, "error",
     "was opened without file locks: two writers can write at once and destroy it"},
    {Weakness::immutable, "error",
     "was opened as immutable: changes of others are not seen, and no lock is taken"},
    {Weakness::journal_off, "error", "is OFF: a refused write cannot be undone"},
    {Weakness::journal_memory, "error", "is MEMORY: a crash in a commit can destroy the file"},
    {Weakness::journal_rollback, "info",
     "is %s: whoever reads holds up who commits, and the reverse"},
    {Weakness::wal_reset, "info",
     "is WAL, and this SQLite has the WAL-reset bug: if one connection writes while another "
     "checkpoints, commits can rarely be lost"},
    {Weakness::synchronous_off, "error",
     "is OFF: a power cut can destroy the file, claims and all"},
    {Weakness::synchronous_normal, "info",
     "is NORMAL: a power cut can take back acknowledged entries, not claims"},
    {Weakness::exclusive_locking, "warning",
     "is EXCLUSIVE: this connection keeps the file between its transactions, so that nobody can "
     "take over while it is frozen"},
    {Weakness::network, "warning",
     "lies on a file system of the kind %s, whose locks may not hold between machines"},
    {Weakness::hard_links, "warning",
     "has %s names: who opens it by another one does not find its journal, and can destroy it"},
    {Weakness::moved, "error",
     "was moved or deleted: others find another file, or none, under its name"},
    {Weakness::writer_holds, "warning",
     "has held the write lock for a second and written nothing meanwhile: %s"},
};

static_assert(sizeof weakness_rules / sizeof *weakness_rules ==
                  static_cast<size_t>(Weakness::count_),
              "each kind once");

constexpr bool weaknesses_in_order() noexcept {
  for (size_t i = 0; i < sizeof weakness_rules / sizeof *weakness_rules; ++i) {
    if (static_cast<size_t>(weakness_rules[i].kind) != i) {
      return false;
    }
  }
  return true;
}
static_assert(weaknesses_in_order(), "each at its number");

}  // namespace fence

#endif
