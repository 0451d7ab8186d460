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
  protected_warns,
  protected_column_missing,
  protected_key_constant,
  protected_replaces,
  protection_columns,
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
  keys_idle,  // doctor_keys.cc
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
    {Weakness::not_installed, "error", "Fence is not installed in this file"},
    {Weakness::control_row, "error",
     "control row is corrupt or was modified outside Fence, so all calls are refused"},
    {Weakness::format_older, "error",
     "has the older Fence format %s, so calls are refused until it is upgraded (first stop the "
     "programs that use the file, and back it up)"},
    {Weakness::format_newer, "error", "has the newer Fence format %s, so all calls are refused"},
    {Weakness::generation, "error", "is an outdated copy at generation %s"},
    {Weakness::own_table_missing, "error", "is missing"},
    {Weakness::own_table_changed, "error", "has been modified"},
    {Weakness::own_trigger_missing, "error",
     "is missing, so some writes are not checked (run fence_verify after the repair)"},
    {Weakness::own_trigger_changed, "error",
     "has been modified, so some writes are not checked (run fence_verify after the repair)"},
    {Weakness::own_trigger_foreign, "error", "was not created by Fence"},
    {Weakness::own_index_missing, "error", "is missing"},
    {Weakness::own_index_changed, "error", "has been modified"},
    {Weakness::own_index_foreign, "info", "was not created by Fence (keep it if you added it)"},
    {Weakness::own_view_missing, "warning", "is missing"},
    {Weakness::own_view_changed, "warning", "has been modified and may return wrong results"},
    {Weakness::own_name_hidden, "error", "hides the Fence object of the same name"},
    {Weakness::marker_missing, "error",
     "is missing, so DEFENSIVE mode does not protect Fence's tables"},
    {Weakness::marker_changed, "error",
     "has been modified, so DEFENSIVE mode does not protect Fence's tables"},
    {Weakness::marker_misplaced, "info",
     "precedes Fence's triggers in the schema, as it does after a dump is restored"},
    {Weakness::protection_row, "error",
     "protection settings were modified outside Fence, so all writes are refused (check "
     "fence_protected before the repair)"},
    {Weakness::protected_gone, "error", "is registered as protected but no longer exists"},
    {Weakness::protected_renamed, "error",
     "was named %s when it was protected, so all writes are refused"},
    {Weakness::protected_key_dropped, "error",
     "no longer has its key column %s, so all writes are refused (after the repair, protect it by "
     "another key)"},
    {Weakness::protected_shape, "error",
     "can no longer be protected, so all writes are refused: %s"},
    {Weakness::protected_unfenced, "error",
     "is protected under namespace %s, which is in mode unfenced, so its keys cannot be asserted"},
    {Weakness::protected_spaceless, "error",
     "is protected by shard under namespace %s, which is not bound to a shard space, so all writes "
     "are refused"},
    {Weakness::protected_warns, "warning",
     "is in mode warn, so writes without an assertion are accepted (repair once warned_at in "
     "fence_protected_settings stops moving)"},
    {Weakness::protected_column_missing, "error",
     "has lost the owner's column %s, so every UPDATE needs an assertion (the repair lists all "
     "columns; better, correct the list)"},
    {Weakness::protected_key_constant, "info",
     "has one constant key for all rows, which equals the name of its column %s (the repair takes "
     "each row's key from that column)"},
    {Weakness::protected_replaces, "warning",
     "has a REPLACE in its definition or in a trigger, and a BEFORE UPDATE trigger that changes a "
     "column of a multi-column unique index, so statements that can fire that trigger are refused"},
    {Weakness::protection_columns, "error",
     "is missing or out of date, so every UPDATE needs an assertion"},
    {Weakness::protection_elsewhere, "error",
     "belongs to protected table %s but is attached to another table"},
    {Weakness::protection_missing, "error",
     "is missing, so writes are not checked (review the rows written since)"},
    {Weakness::protection_changed, "error",
     "has been modified, so some writes are not checked (review the rows written since)"},
    {Weakness::protection_uncovered, "error",
     "does not cover every unique index of the table, so REPLACE can delete other owners' rows "
     "unchecked"},
    {Weakness::protection_blob_index, "error",
     "is missing or modified, so sqlite3_blob_open can bypass the triggers"},
    {Weakness::protection_unregistered, "warning",
     "is a leftover Fence object that belongs to no protected table (a leftover trigger refuses "
     "all writes)"},
    {Weakness::foreign_trigger, "info",
     "is a user trigger on a protected table and can change or skip writes (changed rows are still "
     "checked)"},
    {Weakness::namespace_changed, "error",
     "settings are corrupt or were modified outside Fence, so calls in this namespace are refused"},
    {Weakness::mode_optional, "info",
     "is in mode optional, so writes without an epoch are accepted, even from a superseded owner "
     "(repair once every program claims its keys)"},
    {Weakness::mode_unfenced, "info",
     "is in mode unfenced, so all writes are accepted, even from a superseded owner"},
    {Weakness::keys_idle, "info",
     "has about %s keys that hold no data and were not taken for a week"},
    {Weakness::space_missing, "error",
     "is bound to shard space %s, which does not exist, so its keys cannot be claimed"},
    {Weakness::space_changed, "error",
     "is corrupt or was modified outside Fence, so calls on it are refused"},
    {Weakness::address_shared, "warning",
     "was replaced twice within one lease period, so two processes may share its address"},
    {Weakness::space_abandoned, "warning",
     "has no live executor, and %s of its shards have no owner"},
    {Weakness::shards_ownerless, "warning",
     "has a live executor, but %s of its shards have had no owner for longer than one lease "
     "period"},
    {Weakness::shards_stuck, "warning",
     "has shards that have used up their epochs and cannot change owner: %s"},
    {Weakness::locks_changed, "error",
     "data is corrupt or was modified outside Fence, so record lock calls are refused"},
    {Weakness::membership_idle, "warning",
     "has no active membership, so it cannot grant record locks"},
    {Weakness::defensive_off, "warning",
     "DEFENSIVE mode is off, so only triggers protect Fence's tables"},
    {Weakness::defensive_blind, "warning",
     "DEFENSIVE mode does not cover Fence's tables before SQLite 3.37, so DROP TABLE can remove "
     "them"},
    {Weakness::authorizer_lost, "warning",
     "Fence's authorizer was enabled but has been replaced or removed (the repair displaces the "
     "application's authorizer)"},
    {Weakness::triggers_off, "error", "triggers are disabled, so writes are not checked"},
    {Weakness::writable_schema, "warning",
     "writable_schema is on, so an UPDATE of the schema can remove triggers"},
    {Weakness::ignore_check_constraints, "warning",
     "ignore_check_constraints is on, so rows that violate a CHECK constraint can be stored"},
    {Weakness::trusted_schema, "info",
     "trusted_schema is on (SQLite's default), so triggers and views in the file can call any "
     "application function"},
    {Weakness::read_uncommitted, "info",
     "read_uncommitted is on, so with a shared cache reads can return uncommitted data"},
    {Weakness::trigger_depth, "warning",
     "SQLITE_LIMIT_TRIGGER_DEPTH is %s, so writes fail on all tables with triggers, including "
     "Fence's"},
    {Weakness::function_replaced, "error",
     "has been replaced on this connection, so Fence's checks can be bypassed"},
    {Weakness::module_replaced, "error", "has been replaced on this connection"},
    {Weakness::no_locks, "error",
     "was opened without file locking, so concurrent writers can corrupt it"},
    {Weakness::immutable, "error",
     "was opened as immutable, so this connection takes no locks and misses changes by other "
     "connections"},
    {Weakness::journal_off, "error", "is OFF, so a refused write cannot be rolled back"},
    {Weakness::journal_memory, "error",
     "is MEMORY, so a crash during a commit can corrupt the file"},
    {Weakness::journal_rollback, "info",
     "is %s, so readers and committing writers block each other"},
    {Weakness::wal_reset, "info",
     "is WAL, and this SQLite version has the WAL-reset bug, which in rare cases loses commits "
     "when one connection writes during another's checkpoint"},
    {Weakness::synchronous_off, "error",
     "is OFF, so a power failure can corrupt the file, including its claims"},
    {Weakness::synchronous_normal, "info",
     "is NORMAL, so a power failure can lose acknowledged entries (but not claims)"},
    {Weakness::exclusive_locking, "warning",
     "is EXCLUSIVE, so this connection keeps its lock between transactions and blocks any takeover "
     "while it is paused"},
    {Weakness::network, "warning",
     "is on a file system of type %s, whose locks may not work across machines"},
    {Weakness::hard_links, "warning",
     "has %s hard links, and opening it under another name bypasses its journal and can corrupt "
     "it"},
    {Weakness::moved, "error",
     "was moved or deleted, so other connections no longer open the same file under this name"},
    {Weakness::writer_holds, "warning",
     "has held the write lock for a second without writing (%s)"},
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
