// The calls that say who arbitrates record locks: membership_install, membership_stage,
// membership_activate, membership_current, home_set_name and home_of.
#include "core/base/argument.h"
#include "core/base/failpoint.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

// Reads a JSON array of names.
NameList read_names(SqlCall& call, int argument, const ListRule& rule) {
  const std::span names = read_list<std::string_view>(call, argument, rule, take_name);
  const int count = static_cast<int>(names.size());
  const std::span<char> packed = call.make<char>(packed_room(count) + 1);
  return call.ok() ? pack_names(names.data(), count, packed.data()) : NameList();
}

// (epoch, homes[, participants])
Membership read_membership(SqlCall& call) {
  Membership wanted;
  wanted.epoch = read_membership_epoch(call, 0);
  wanted.homes = read_names(call, 1, lists::homes);
  wanted.any_node = call.is_null(2);
  if (!wanted.any_node) {
    wanted.participants = read_names(call, 2, lists::participants);
  }
  return wanted;
}

void answer_membership(SqlCall& call, const StoredHome& home) {
  if (call.ok()) {
    JsonResult json(call.context());
    put_membership(home.membership, home.name, &json);
    json.finish();
  }
}

// Runs `change` under the lock, in a flushed transaction of its own. It returns whether it has
// changed the home, which is then stored. The call's result is the membership.
void change_home(SqlCall& call, FunctionRef<bool(StoredHome&)> change) {
  Home home;
  run_alone(call, [&] {
    home = read_home(call);
    check_generation(call, home);
    const bool has_changed = call.ok() && change(home.stored);
    if (!call.ok()) {
      return;
    }
    FENCE_FAILPOINT("membership.before_store");
    if (has_changed) {
      // Other homes may have granted the keys that now come here, and this one knows nothing of it.
      home.life.clean = false;
      store_membership(call, home);
      store_life(call, home);
    }
  });
  answer_membership(call, home.stored);
}

// Keeps the names that both have.
void narrow(Call& call, const Membership& wanted, Membership& stored) {
  const std::span<char> homes = call.make<char>(stored.homes.packed().size() + 1);
  const std::span<char> nodes = call.make<char>(stored.participants.packed().size() + 1);
  if (call.ok()) {
    stored = common_membership(stored, wanted, homes.data(), nodes.data());
  }
}

using MembershipRule = MembershipVerdict(const Membership& stored, const Membership& wanted);

void take_membership(SqlCall& call, MembershipRule* judge, bool activates) {
  const Membership wanted = read_membership(call);
  change_home(call, [&](StoredHome& home) {
    Membership& stored = home.membership;
    const MembershipVerdict verdict = judge(stored, wanted);
    switch (verdict.action) {
      case MembershipVerdict::Action::refuse:
        call.refuse(*verdict.refusal, stored.epoch);
        return false;
      case MembershipVerdict::Action::nothing:
        return false;
      case MembershipVerdict::Action::narrow:
        narrow(call, wanted, stored);
        break;
      case MembershipVerdict::Action::replace:
        stored = wanted;
        stored.active = activates;
        break;
    }
    return true;
  });
}

}  // namespace

FENCE_FUNCTION(membership_install) { take_membership(call, judge_install, true); }

FENCE_FUNCTION(membership_stage) { take_membership(call, judge_stage, false); }

// (epoch[, digest])
FENCE_FUNCTION(membership_activate) {
  const int64_t epoch = read_membership_epoch(call, 0);
  const std::string_view digest = call.is_null(1) ? "" : call.name(1, reasons::bad_digest);
  change_home(call, [&](StoredHome& home) {
    Membership& stored = home.membership;
    call.check(judge_activate(stored, epoch, digest), stored.epoch);
    return !std::exchange(stored.active, true);
  });
}

// (name). Under another name the database would be the home of other keys. Only a higher epoch may
// say which, or two databases that swap their names would both grant one key.
FENCE_FUNCTION(home_set_name) {
  const std::string_view name = call.name(0, reasons::bad_home_name);
  change_home(call, [&](StoredHome& home) {
    if (home.name == name) {
      return false;
    }
    home.name = name;
    home.membership.homes = NameList();
    home.membership.active = false;
    return true;
  });
}

FENCE_FUNCTION(membership_current, .answers_when_doomed = true, .only_asks = true) {
  answer_membership(call, read_home(call).stored);
}

// (scope, key): the name of the key's home, or NULL if it has none.
FENCE_FUNCTION(home_of_key, .answers_when_doomed = true, .only_asks = true) {
  KeyDigits digits;
  const LockName name{call.name(0, reasons::bad_scope), call.key_or_number(1, digits)};
  const Home home = read_home(call);
  check_versions(call, home);
  call.result(text_or_null(home.home_of(name)));
}

}  // namespace fence
