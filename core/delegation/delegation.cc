#include "core/delegation/delegation.h"

#include "core/base/layer.h"

namespace fence {

namespace {

bool is_of(const Delegation& delegation, const Reign& reign) noexcept {
  return delegation.reign.epoch == reign.epoch &&
         (delegation.reign.incarnation == reign.incarnation || !layer(Layer::life_check));
}

bool is_of_life(const Delegation& delegation, const Moment& moment) noexcept {
  return delegation.reign.incarnation == moment.reign.incarnation;
}

// What was granted before the membership changed may still count outside the database.
bool binds_others(const Delegation& delegation, const Moment& moment) noexcept {
  return is_of(delegation, moment.reign) ||
         (moment.effects == Effects::external && is_of_life(delegation, moment));
}

int64_t earlier(int64_t left, int64_t right) noexcept { return left < right ? left : right; }
int64_t later(int64_t left, int64_t right) noexcept { return left > right ? left : right; }

// Never wraps: an impossible time that somebody stored frees no key.
int64_t sum(int64_t time_ms, int64_t more_ms) noexcept {
  int64_t total = 0;
  return __builtin_add_overflow(time_ms, more_ms, &total) ? INT64_MAX : total;
}

// From when a recall takes the right away. What does not ask this database is not stopped by one:
// there only the deadline ends it, which the holder knows without being told.
int64_t revoked_from(int64_t recalled_ms, const Moment& moment) noexcept {
  const bool revokes = recalled_ms != 0 && moment.effects == Effects::database;
  return revokes ? sum(recalled_ms, moment.patience.grace_ms) : INT64_MAX;
}

constexpr const char* effects_names[] = {"database", "external"};

}  // namespace

bool parse_effects(std::string_view name, Effects* effects) noexcept {
  for (const Effects one : {Effects::database, Effects::external}) {
    if (name == effects_name(one)) {
      *effects = one;
      return true;
    }
  }
  return false;
}

const char* effects_name(Effects effects) noexcept {
  return effects_names[static_cast<size_t>(effects)];
}

int64_t end_of(const Delegation& delegation, const Moment& moment) noexcept {
  return earlier(delegation.deadline_ms, revoked_from(delegation.recalled_ms, moment));
}

int64_t free_from(const Delegation& delegation, const Moment& moment) noexcept {
  return earlier(sum(delegation.deadline_ms, moment.patience.skew_ms),
                 revoked_from(delegation.recalled_ms, moment));
}

bool is_held(const Delegation& delegation, const Moment& moment) noexcept {
  return delegation.exists && !delegation.released && is_of(delegation, moment.reign) &&
         (moment.now_ms < end_of(delegation, moment) || !layer(Layer::deadline_check));
}

namespace {

const Reason* judge_tenure(const Delegation& delegation, const Holding& by) noexcept {
  if (delegation.holder != by.holder && layer(Layer::holder_check)) {
    return &reasons::held_by_other;
  }
  if (by.token.counter < delegation.first && layer(Layer::token_check)) {
    return &reasons::later_tenure;
  }
  return by.token.counter <= delegation.counter ? nullptr : &reasons::token_not_granted;
}

}  // namespace

const Reason* judge_holder(const Delegation& delegation, const Holding& by,
                           const Moment& moment) noexcept {
  if (!by.sound) {
    return &reasons::bad_token;
  }
  if (by.token.epoch != moment.reign.epoch) {
    return &reasons::earlier_membership;
  }
  if (by.token.incarnation != moment.reign.incarnation && layer(Layer::life_check)) {
    return &reasons::earlier_life;
  }
  if (!delegation.exists || delegation.released || !is_of(delegation, moment.reign)) {
    return &reasons::not_held;
  }
  const Reason* reason = judge_tenure(delegation, by);
  if (reason != nullptr) {
    return reason;
  }
  if (is_held(delegation, moment)) {
    return nullptr;
  }
  return moment.now_ms < delegation.deadline_ms ? &reasons::delegation_recalled
                                                : &reasons::delegation_lapsed;
}

bool is_his(const Delegation& delegation, const Holding& by, const Moment& moment) noexcept {
  Moment then = moment;
  then.reign.epoch = delegation.reign.epoch;
  return judge_holder(delegation, by, then) == nullptr;
}

bool may_release(const Delegation& delegation, const Holding& by, const Moment& moment) noexcept {
  return is_his(delegation, by, moment) && by.token.counter == delegation.counter;
}

const Reason* judge_renewal(const Delegation& delegation, const Holding& by, bool contended,
                            const Moment& moment) noexcept {
  const Reason* reason = judge_holder(delegation, by, moment);
  if (reason != nullptr) {
    return reason;
  }
  return contended || delegation.recalled_ms != 0 ? &reasons::renewal_recalled : nullptr;
}

GrantReceipt receipt_for(const Delegation& delegation) noexcept {
  return {delegation.token(), delegation.deadline_ms, delegation.recovery};
}

bool is_valid(const GrantReceipt& receipt, const Moment& moment) noexcept {
  return receipt.token.epoch == moment.reign.epoch &&
         receipt.token.incarnation == moment.reign.incarnation &&
         moment.now_ms < receipt.deadline_ms;
}

RequestMark mark_request(std::string_view scope, std::string_view key, const WriterHash& holder,
                         std::string_view id) noexcept {
  SipHash128 hash(holder.bytes);
  hash.add_text(scope);
  hash.add_text(key);
  hash.add_text(id);
  return hash.finish();
}

namespace {

// The original answer, with no time left if its tenure has ended since.
GrantVerdict repeat_late(const Delegation& delegation, const Asking& asking,
                         const Moment& moment) noexcept {
  GrantReceipt answer = asking.receipt;
  if (judge_holder(delegation, {asking.holder, answer.token}, moment) != nullptr) {
    answer.deadline_ms = moment.now_ms;
  }
  return {GrantVerdict::Action::repeat, 0, answer.recovery, answer};
}

// What binds others until it has lapsed for every clock does not bind the holder himself.
GrantVerdict judge_own(const Delegation& delegation, const Asking& asking,
                       const Moment& moment) noexcept {
  using Action = GrantVerdict::Action;
  if (!is_held(delegation, moment)) {
    return {Action::take, 0, true};
  }
  if (delegation.recalled_ms == 0 && !asking.contended) {
    return {Action::renew, 0, delegation.recovery};
  }
  return {Action::wait, end_of(delegation, moment), false};
}

// When the delegation can be taken from its holder for who waits for it.
int64_t due_for(const Delegation& delegation, const Asking& asking, const Moment& moment) noexcept {
  const bool watched = asking.since_first == delegation.first;
  return earlier(free_from(delegation, moment),
                 revoked_from(watched ? asking.since_ms : 0, moment));
}

}  // namespace

GrantVerdict judge_grant(const Delegation& delegation, const Asking& asking, bool absent_is_clean,
                         const Moment& moment) noexcept {
  using Action = GrantVerdict::Action;
  const bool of_reign = delegation.exists && is_of(delegation, moment.reign);
  const bool own = of_reign && delegation.holder == asking.holder;
  if (own && asking.same_request && moment.now_ms < delegation.deadline_ms) {
    return {Action::repeat, 0, delegation.recovery, receipt_for(delegation)};
  }
  if (is_valid(asking.receipt, moment) && layer(Layer::late_duplicate)) {
    return repeat_late(delegation, asking, moment);
  }
  if (!delegation.exists) {
    return {Action::take, 0, !absent_is_clean};
  }
  if (delegation.released) {
    return {Action::take, 0, !of_reign};
  }
  // What a holder had under another membership keeps others waiting, and not himself.
  const bool his_before = delegation.holder == asking.holder && !own;
  if (!binds_others(delegation, moment) || his_before) {
    return {Action::take, 0, true};
  }
  if (own) {
    return judge_own(delegation, asking, moment);
  }
  const int64_t due = due_for(delegation, asking, moment);
  if (moment.now_ms >= due || !layer(Layer::exclusion)) {
    return {Action::take, 0, true};
  }
  return {Action::wait, due, false};
}

void take(const WriterHash& holder, const GrantVerdict& verdict, int64_t counter, int64_t lease_ms,
          const Moment& moment, Delegation* delegation) noexcept {
  *delegation = Delegation();
  delegation->exists = true;
  delegation->holder = holder;
  delegation->reign = moment.reign;
  delegation->first = counter;
  delegation->counter = counter;
  delegation->deadline_ms = sum(moment.now_ms, lease_ms);
  delegation->recovery = verdict.recovery;
}

void renew(int64_t counter, int64_t lease_ms, const Moment& moment,
           Delegation* delegation) noexcept {
  delegation->counter = counter;
  delegation->deadline_ms = later(delegation->deadline_ms, sum(moment.now_ms, lease_ms));
}

const Reason* judge_counter(int64_t counter, const Delegation& delegation, int64_t highest,
                            const Moment& moment) noexcept {
  const bool counts = delegation.exists && is_of_life(delegation, moment);
  const bool above = counter > highest && (!counts || counter > delegation.counter);
  return above || !layer(Layer::counter_check) ? nullptr : &reasons::counter_set_back;
}

int64_t quarantine_left(int64_t began_ms, int64_t longest_ms, const Moment& moment) noexcept {
  if (longest_ms == 0 || !layer(Layer::quarantine)) {
    return 0;
  }
  return later(0, sum(sum(began_ms, longest_ms), moment.patience.skew_ms) - moment.now_ms);
}

namespace {

const Reason* judge_origin(const Holding& by, int64_t epoch) noexcept {
  if (!by.sound) {
    return &reasons::bad_token;
  }
  return by.token.epoch == epoch ? nullptr : &reasons::earlier_membership;
}

}  // namespace

const Reason* judge_accept(const TokenFloor& floor, const Holding& by, int64_t epoch) noexcept {
  const Reason* reason = judge_origin(by, epoch);
  if (reason != nullptr || !floor.exists || !layer(Layer::token_floor)) {
    return reason;
  }
  const int order = compare(by.token, floor.token);
  const bool may = order > 0 || (order == 0 && floor.holder == by.holder);
  return may ? nullptr : &reasons::below_token_floor;
}

const Reason* judge_accepted(const TokenFloor& floor, const Holding& by, int64_t epoch) noexcept {
  const Reason* reason = judge_origin(by, epoch);
  if (reason != nullptr) {
    return reason;
  }
  if (!floor.exists || floor.token < by.token) {
    return &reasons::token_not_accepted;
  }
  const bool same = floor.token == by.token && floor.holder == by.holder;
  return same || !layer(Layer::token_floor) ? nullptr : &reasons::below_token_floor;
}

namespace {

void put_token(const Token& token, int64_t left_ms, JsonText* json) noexcept {
  json->put("\"token\":");
  json->put_name(spell_token(token).view());
  json->put(",\"remaining_ms\":");
  json->put_number_or_null(left_ms > 0 ? left_ms : 0);
}

}  // namespace

void put_grant(const Token& token, int64_t left_ms, bool recovery, std::string_view home,
               JsonText* json) noexcept {
  json->put("{");
  put_token(token, left_ms, json);
  json->put(recovery ? ",\"recovery\":true,\"home\":" : ",\"recovery\":false,\"home\":");
  json->put_name(home);
  json->put("}");
}

void put_renewed(std::string_view scope, std::string_view key, const Token& token, int64_t left_ms,
                 JsonText* json) noexcept {
  json->next_element();
  json->put("{\"scope\":");
  json->put_name(scope);
  json->put(",\"key\":");
  json->put_name(key);
  json->put(",");
  put_token(token, left_ms, json);
  json->put("}");
}

// What is said about refused delegations.

namespace reasons {

const Reason bad_token = {Code::delegation_lost, "what was passed is not a token",
                          "pass the token that delegation_grant or delegation_renew answered"};
const Reason earlier_membership = {
    Code::delegation_lost, "the token was granted under another membership",
    "call delegation_grant again, at the home that home_of names now"};
const Reason earlier_life = {
    Code::delegation_lost, "the token was granted before the home of this key lost its memory",
    "call delegation_grant again: a restart after a crash, a failover or a copy ends every "
    "delegation"};
const Reason not_held = {Code::delegation_lost, "nobody holds the delegation any more",
                         "call delegation_grant again, and read again what it protects"};
const Reason held_by_other = {
    Code::delegation_lost, "the delegation is held by another holder, %w",
    "stop what this process does for the key; delegation_grant waits for its turn"};
const Reason later_tenure = {Code::delegation_lost,
                             "the token is of an earlier tenure: this holder lost the key since",
                             "use the token of the last grant, and read again what it protects"};
const Reason token_not_granted = {Code::delegation_lost, "this token was never granted",
                                  "pass the token that delegation_grant or delegation_renew "
                                  "answered, unchanged"};
const Reason delegation_lapsed = {
    Code::delegation_lost, "the delegation has lapsed",
    "call delegation_grant again; delegation_renew in time keeps it, at a third of its duration"};
const Reason delegation_recalled = {
    Code::delegation_lost, "the delegation was recalled, and its holder did not release it in time",
    "call delegation_grant again; delegation_pending shows what is asked back"};
const Reason contended = {
    Code::contended, "another holder, %w, has the key",
    "wait longer than recall_grace (wait_ms up to 30000), or call delegation_recall and "
    "try again: then the holder has to give it back"};
const Reason renewal_recalled = {
    Code::contended, "the key is asked back, so the delegation is not renewed",
    "finish what is under way and call delegation_release, then delegation_grant again"};
const Reason quarantined = {
    Code::quarantined,
    "this home lost its memory, and what it granted before may count outside for %n ms yet",
    "try again then; scopes whose effects are in this database alone do not wait"};
const Reason counter_set_back = {
    Code::corrupt, "the counter of tokens was set back",
    "nothing is granted, or a token would repeat; fence_doctor says how to set it forward"};
const Reason below_token_floor = {
    Code::delegation_lost, "a newer token has written to this key here",
    "stop what this process does for the key, and call delegation_grant again"};
const Reason token_not_accepted = {
    Code::configuration, "another database is the home of this key, and the token is new here",
    "call delegation_accept(scope, key, holder, token) first, in autocommit"};
const Reason accepted_at_home = {
    Code::configuration, "this database is the home of the key, and knows its delegations itself",
    "leave delegation_accept out here, and call delegation_assert"};
const Reason too_many_delegations = {Code::capacity,
                                     "this database has granted %n delegations already",
                                     "release some, or raise max_delegations"};
const Reason too_many_of_holder = {Code::capacity, "this holder has %n delegations already",
                                   "release some, or raise max_delegations_per_holder"};
const Reason too_many_waiters = {Code::capacity, "%n others wait for this key already",
                                 "try again later, or raise max_waiters"};
const Reason grant_in_transaction = {
    Code::configuration, "a call about delegations is a transaction of its own, and one is open",
    "call it in autocommit; to own a key from inside a transaction, use fence_acquire"};
const Reason wait_ended = {Code::contended, "the wait was ended by fence_purge", "try again"};

}  // namespace reasons

}  // namespace fence
