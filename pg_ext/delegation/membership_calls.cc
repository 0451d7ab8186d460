// membership_install, _stage, _activate, _current, home_set_name, home_of: who arbitrates record
// locks.
#include "core/base/argument.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "pg_ext/base/json.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/call/json_argument.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

namespace {

NameList read_names(const Arguments& arguments, int argument, const ListRule& rule) {
  int count = 0;
  auto* names = JsonList(arguments, argument, rule).read<std::string_view>(take_name, &count);
  return pack_names(names, count, static_cast<char*>(palloc(packed_room(count) + 1)));
}

int64_t read_epoch(const Arguments& arguments) {
  return arguments.bounded(0, 1, greatest_number, reasons::bad_membership_epoch);
}

// (epoch, homes, participants)
Membership read_membership(const Arguments& arguments) {
  Membership wanted;
  wanted.epoch = read_epoch(arguments);
  wanted.homes = read_names(arguments, 1, lists::homes);
  wanted.any_node = arguments.is_null(2);
  if (!wanted.any_node) {
    wanted.participants = read_names(arguments, 2, lists::participants);
  }
  return wanted;
}

Datum describe(const Home& home) {
  JsonResult json;
  put_membership(home.membership, home.name, &json);
  return json.as_jsonb();
}

// What comes after the ZF010 of a call that changes it, and the lock.
Home begin_change() {
  check_may_administer();
  check_alone({});
  check_home({});
  begin_own_transaction();
  note_ownership_change();
  lock_home();
  flush_with_this_transaction();
  return home_now();
}

Datum finish_change(const Home& home) {
  write_home(home);
  return describe(home);
}

void check_accepted(const Reason* reason, const Home& home) {
  if (reason != nullptr) {
    raise_error(*reason, home.membership.epoch);
  }
}

Datum apply(const MembershipVerdict& verdict, const Membership& wanted, bool active, Home* home) {
  check_accepted(verdict.refusal, *home);
  if (verdict.action == MembershipVerdict::Action::nothing) {
    return describe(*home);
  }
  if (verdict.action == MembershipVerdict::Action::narrow) {
    const Membership& stored = home->membership;
    char* homes = static_cast<char*>(palloc(stored.homes.packed().size() + 1));
    char* participants = static_cast<char*>(palloc(stored.participants.packed().size() + 1));
    home->membership = common_membership(stored, wanted, homes, participants);
  } else {
    home->membership = wanted;
    home->membership.active = active;
  }
  return finish_change(*home);
}

}  // namespace

// (epoch, homes, participants)
FENCE_FUNCTION(fence_pg_membership_stage) {
  check_not_doomed();
  const Membership wanted = read_membership(Arguments(fcinfo));
  Home home = begin_change();
  PG_RETURN_DATUM(apply(judge_stage(home.membership, wanted), wanted, false, &home));
}

// (epoch, homes, participants)
FENCE_FUNCTION(fence_pg_membership_install) {
  check_not_doomed();
  const Membership wanted = read_membership(Arguments(fcinfo));
  Home home = begin_change();
  PG_RETURN_DATUM(apply(judge_install(home.membership, wanted), wanted, true, &home));
}

// (epoch, digest)
FENCE_FUNCTION(fence_pg_membership_activate) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const int64_t epoch = read_epoch(arguments);
  const std::string_view digest =
      arguments.is_null(1) ? std::string_view() : arguments.name(1, reasons::bad_digest);
  Home home = begin_change();
  if (home.fault != nullptr) {
    raise_error(*home.fault);
  }
  check_accepted(judge_activate(home.membership, epoch, digest), home);
  home.membership.active = true;
  PG_RETURN_DATUM(finish_change(home));
}

// (name). Two databases that swapped their names within one epoch would both arbitrate for the same
// keys, so with another name the membership ends.
FENCE_FUNCTION(fence_pg_home_set_name) {
  check_not_doomed();
  const std::string_view name = Arguments(fcinfo).name(0, reasons::bad_home_name);
  Home home = begin_change();
  if (name == home.name) {
    PG_RETURN_DATUM(describe(home));
  }
  home.name = name;
  home.membership.active = false;
  home.membership.homes = NameList();
  PG_RETURN_DATUM(finish_change(home));
}

FENCE_FUNCTION(fence_pg_membership_current) {
  static_cast<void>(fcinfo);
  PG_RETURN_DATUM(describe(home_now()));
}

// (scope, key)
FENCE_FUNCTION(fence_pg_home_of) {
  const Arguments arguments(fcinfo);
  const std::string_view scope = arguments.name(0, reasons::bad_scope);
  const std::string_view key = arguments.key(1, reasons::bad_key);
  const Home& home = home_now();
  if (home.fault != nullptr) {
    raise_error(*home.fault);
  }
  const std::string_view found =
      home.membership.active ? home_of(home.membership.homes, scope, key) : std::string_view();
  if (found.empty()) {
    PG_RETURN_NULL();
  }
  PG_RETURN_DATUM(text_datum(found));
}

}  // namespace fence
