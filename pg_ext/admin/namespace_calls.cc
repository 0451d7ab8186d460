// fence_namespace_set: how the writes to a namespace are fenced.
#include "core/base/argument.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/key_lock.h"
#include "pg_ext/engine/placement.h"
#include "pg_ext/shard/shard_binding.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/protection_store.h"
#include "pg_ext/state/shard_store.h"
#include "pg_ext/txn/own_transaction.h"
#include "pg_ext/txn/owned_write.h"

namespace fence {

namespace {

// What is to be set; space: empty where the namespace is to be bound to none.
struct WantedRule {
  NamespaceRule rule;
  std::string_view space;
};

WantedRule read_rule(const Arguments& arguments) {
  WantedRule wanted;
  if (arguments.is_null(1) || !parse_mode(bytes_of(arguments.datum(1)), &wanted.rule.mode)) {
    arguments.refuse(reasons::bad_mode);
  }
  if (arguments.is_null(2)) {
    arguments.refuse(reasons::bad_identical_repeat);
  }
  wanted.rule.identical_repeat = DatumGetBool(arguments.datum(2));
  if (!arguments.is_null(3)) {
    wanted.space = arguments.name(3, reasons::bad_space);
    wanted.rule.in_space = true;
  }
  if (wanted.rule.in_space && wanted.rule.mode == Mode::unfenced) {
    arguments.refuse(reasons::unfenced_in_space);
  }
  return wanted;
}

// Nobody claims, or protects a table, while this is held.
void bind(const RecordName& name, const WantedRule& wanted) {
  if (shard_space_of(name.ns) == wanted.space) {
    return;
  }
  if (!shard_space_of(name.ns).empty() && has_table_in_space(name.ns)) {
    raise_error(about(name, reasons::space_in_use));
  }
  if (wanted.rule.in_space) {
    mint_past_records(name.ns, wanted.space);
  }
}

}  // namespace

// (namespace, mode, identical_repeat, shard_space)
FENCE_FUNCTION(fence_pg_namespace_set) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  RecordName name;
  name.ns = arguments.ns();
  WantedRule wanted = read_rule(arguments);
  check_may_administer();
  check_alone(name);
  check_home(name.ns);
  SpaceRow space;
  if (wanted.rule.in_space && !read_space(wanted.space, &space)) {
    arguments.refuse(reasons::no_shard_space);
  }
  warn_of_other_nodes();
  begin_own_transaction();
  if (wanted.rule.in_space) {
    lock_shared_key_for_claim(space_hash(wanted.space));
    lock_domain_for_claim();
  }
  if (shard_space_of(name.ns) != wanted.space) {
    hold_table_for(relations().protected_table.table, ShareLock, settings.commit_wait);
  }
  lock_namespace_rules();
  bind(name, wanted);
  wanted.rule.floor = namespace_rule(name.ns).floor;
  write_namespace_rule(name.ns, wanted.rule, wanted.space);
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

}  // namespace fence
