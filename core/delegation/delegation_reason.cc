// What is said about refused delegations.
#include "core/delegation/delegation.h"

namespace fence {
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
    "call it in autocommit: frozen in here, this session would hold up the key for ever"};
const Reason wait_ended = {Code::contended, "the wait was ended by fence_purge", "try again"};

}  // namespace reasons
}  // namespace fence
