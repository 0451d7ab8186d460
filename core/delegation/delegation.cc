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

int64_t sections_end(int64_t left_ms, const Moment& moment) noexcept {
  constexpr int64_t longest_ms = 5000;
  return moment.now_ms + earlier(longest_ms, left_ms / 2);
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
  if (order == 0 && floor.outdated) {
    return &reasons::outdated_token;
  }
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
  if (floor.token == by.token && floor.outdated) {
    return &reasons::outdated_token;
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

const Reason bad_token = {Code::delegation_lost, "token is malformed",
                          "pass the token that delegation_grant or delegation_renew returned"};
const Reason earlier_membership = {
    Code::delegation_lost, "token for %k was granted under a different membership",
    "call delegation_grant again on the home that home_of now returns"};
const Reason earlier_life = {Code::delegation_lost,
                             "token for %k was granted before its home lost its lock state",
                             "call delegation_grant again (a crash, failover or copy of the home "
                             "ends all of its delegations)"};
const Reason not_held = {
    Code::delegation_lost, "delegation for %k is no longer held",
    "call delegation_grant again, then reread the data that the lock protects"};
const Reason held_by_other = {Code::delegation_lost,
                              "delegation for %k belongs to another holder (%w)",
                              "stop work on the key, and call delegation_grant to wait for it"};
const Reason later_tenure = {
    Code::delegation_lost,
    "token for %k is from an earlier delegation that this holder has since lost",
    "use the token of the latest grant, and reread the data that the lock protects"};
const Reason token_not_granted = {
    Code::delegation_lost, "token for %k was never granted",
    "pass the exact token that delegation_grant or delegation_renew returned"};
const Reason delegation_lapsed = {Code::delegation_lost, "delegation for %k has expired",
                                  "call delegation_grant again, and keep the new delegation by "
                                  "calling delegation_renew after each third of lease_ms"};
const Reason delegation_recalled = {
    Code::delegation_lost, "delegation for %k was recalled and not released in time",
    "call delegation_grant again, and check delegation_pending for recalls while you hold the key"};
const Reason contended = {Code::contended, "%k is locked by another holder (%w)",
                          "pass a wait_ms longer than recall_grace (at most 30000), or call "
                          "delegation_recall to make the holder release the key and retry"};
const Reason renewal_recalled = {
    Code::contended, "cannot renew the delegation for %k because it has been recalled",
    "finish the work in progress, call delegation_release, then call delegation_grant again"};
const Reason quarantined = {
    Code::quarantined,
    "lock state was lost, and earlier delegations may remain in use externally for %n ms",
    "retry after that time (only scopes with external effects have to wait)"};
const Reason counter_set_back = {
    Code::corrupt, "token counter has moved backwards, so a new grant could repeat a token",
    "run fence_doctor and follow its advice to advance the counter"};
const Reason below_token_floor = {Code::delegation_lost,
                                  "a newer token has already been accepted for %k in this database",
                                  "stop work on the key, and call delegation_grant again"};
const Reason outdated_token = {
    Code::delegation_lost,
    "token for %k was accepted before a failover, restore or copy of this database",
    "get a new token with delegation_grant, and pass it to delegation_accept"};
const Reason token_not_accepted = {
    Code::configuration,
    "token for %k comes from another home and has not been accepted in this database",
    "call delegation_accept(scope, key, holder, token) first, outside a transaction block"};
const Reason accepted_at_home = {
    Code::configuration, "delegation_accept does not apply because this database is the home of %k",
    "call delegation_assert without delegation_accept"};
const Reason too_many_delegations = {Code::capacity,
                                     "this database has reached its limit of %n delegations",
                                     "release some delegations, or raise max_delegations"};
const Reason too_many_of_holder = {Code::capacity,
                                   "this holder has reached its limit of %n delegations",
                                   "release some delegations, or raise max_delegations_per_holder"};
const Reason too_many_waiters = {Code::capacity, "%k has reached its limit of %n waiters",
                                 "retry later, or raise max_waiters"};
const Reason grant_in_transaction = {
    Code::configuration, "this delegation function must be called outside a transaction block",
    "call it in autocommit mode, or use fence_acquire to take a key inside a transaction"};
const Reason wait_ended = {Code::contended, "wait for %k was cancelled by fence_purge",
                           "retry the call"};

}  // namespace reasons

}  // namespace fence
