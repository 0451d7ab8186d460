// The exclusive, time-bounded right of one holder to change what a key stands for: when it counts,
// and when another holder may have it (spec 2.4).
#ifndef FENCE_CORE_DELEGATION_H
#define FENCE_CORE_DELEGATION_H

#include <cstdint>
#include <string_view>

#include "core/base/refusal.h"
#include "core/base/token.h"
#include "core/hash/siphash.h"
#include "core/json/json_text.h"

namespace fence {

// How long a delegation may last, and a grant wait, in ms (spec 2.4).
constexpr int64_t least_delegation_ms = 100;
constexpr int64_t most_delegation_ms = 300000;
constexpr int64_t most_wait_ms = 30000;

// What the writes under a delegation change: this database alone, which refuses the tokens of an
// earlier life, or also something that does not ask it.
enum class Effects : unsigned char { database, external };

bool parse_effects(std::string_view name, Effects* effects) noexcept;
const char* effects_name(Effects effects) noexcept;

// Under what a home grants: a token of another reign does not count any more.
struct Reign {
  int64_t epoch = 0;  // of the membership
  int64_t incarnation = 0;
};

// What a home knows of a key: the newest delegation, also when it is over. All times are of one
// clock, in ms.
struct Delegation {
  bool exists = false;
  WriterHash holder{};
  Reign reign;
  int64_t first = 0;    // counter of the token that it began with
  int64_t counter = 0;  // of the newest one, after renewals
  int64_t deadline_ms = 0;
  int64_t recalled_ms = 0;  // when its holder was asked to give it back; 0: never
  bool released = false;
  bool recovery = false;  // what its holder was told, see GrantVerdict

  Token token() const noexcept { return {reign.epoch, reign.incarnation, counter}; }
};

// The settings that times are judged by.
struct Patience {
  int64_t grace_ms = 0;  // from a recall to its revocation
  int64_t skew_ms = 0;   // from a deadline to the next grant: clocks differ
};

// What is judged, under what and when.
struct Moment {
  Reign reign;
  Patience patience;
  Effects effects = Effects::database;
  int64_t now_ms = 0;
};

// When it ceases to count for its holder: at the deadline, or the grace time after a recall. What
// is external does not notice that, so a recall only asks for it.
int64_t end_of(const Delegation& delegation, const Moment& moment) noexcept;
// When another may have it. Later than that, but after a recall: this clock alone judges that.
int64_t free_from(const Delegation& delegation, const Moment& moment) noexcept;

// Does anybody hold it now?
bool is_held(const Delegation& delegation, const Moment& moment) noexcept;

// Who says that the delegation is his, and by which token. sound: the text was a token at all.
struct Holding {
  WriterHash holder{};
  Token token;
  bool sound = true;
};

// May the holder act by the token? Any of the tenure counts, from the first to the newest, so that
// a renewal refuses none of its work in flight. nullptr: he may.
const Reason* judge_holder(const Delegation& delegation, const Holding& by,
                           const Moment& moment) noexcept;

// Does the token belong to what he holds, also where the membership is another one by now?
bool is_his(const Delegation& delegation, const Holding& by, const Moment& moment) noexcept;
// May he give it back? Only by the newest token: a release that was overtaken has no effect. Under
// another membership, too: somebody may wait for just that.
bool may_release(const Delegation& delegation, const Holding& by, const Moment& moment) noexcept;

// May he renew it? nullptr: he may. contended: somebody waits for the key.
const Reason* judge_renewal(const Delegation& delegation, const Holding& by, bool contended,
                            const Moment& moment) noexcept;

// The answer to a grant. It is stored if the grant had a request_id, so that a duplicate is still
// recognized after later requests have replaced the delegation.
struct GrantReceipt {
  Token token;  // all zeros: there is none
  int64_t deadline_ms = 0;
  bool recovery = false;
};
GrantReceipt receipt_for(const Delegation& delegation) noexcept;
// Whether the lease that it granted could still run. After that it may be deleted.
bool is_valid(const GrantReceipt& receipt, const Moment& moment) noexcept;

// The key under which a receipt is stored: a hash of the lock, the holder and the request_id.
using RequestMark = Seal;
RequestMark mark_request(std::string_view scope, std::string_view key, const WriterHash& holder,
                         std::string_view id) noexcept;

struct GrantVerdict {
  enum class Action : unsigned char {
    take,    // there is no other holder, or it is time to revoke his right
    renew,   // it is the asking holder's own
    repeat,  // the very request was granted already
    wait,
  };
  Action action = Action::wait;
  int64_t look_again_ms = 0;  // to wait: until then at most, unless something changes
  // To take: the predecessor did not release in this reign, so what he left may be half done.
  bool recovery = false;
  GrantReceipt answer = {};  // to repeat
};

// What a grant asks for, beside its holder.
struct Asking {
  WriterHash holder{};
  // Since when the request waits for the delegation that stands there (its first counter). 0: not.
  int64_t since_ms = 0;
  int64_t since_first = 0;
  bool same_request = false;  // the delegation was granted to the same request
  bool contended = false;     // others wait for the key, and longer than this request
  GrantReceipt receipt;       // of an earlier request with the same mark
};

// Of several who wait for a key the caller judges the first only.
// absent_is_clean: no delegation that was not released is forgotten in this reign or before.
GrantVerdict judge_grant(const Delegation& delegation, const Asking& asking, bool absent_is_clean,
                         const Moment& moment) noexcept;

// Until when a waiter that may take the key lets the holder's open transactions finish. Without
// that, two holders whose sections outlast the grace would revoke each other for ever.
// left_ms: of the waiter's call. It keeps half, for the commit in progress and for its own work.
int64_t sections_end(int64_t left_ms, const Moment& moment) noexcept;

// Makes it the holder's, from counter on.
void take(const WriterHash& holder, const GrantVerdict& verdict, int64_t counter, int64_t lease_ms,
          const Moment& moment, Delegation* delegation) noexcept;
// A new token and a new deadline, never an earlier one.
void renew(int64_t counter, int64_t lease_ms, const Moment& moment,
           Delegation* delegation) noexcept;

// May the home give that counter out? It comes from outside the record, and somebody may have set
// it back: then a token would repeat. In a new life it may begin anew. highest: of all that are
// forgotten in this life. nullptr: it may.
const Reason* judge_counter(int64_t counter, const Delegation& delegation, int64_t highest,
                            const Moment& moment) noexcept;

// How long a scope whose effects are external gets no grant in a new life: what was granted in an
// earlier one may still count outside. longest_ms: the longest lease that was given; 0: none.
int64_t quarantine_left(int64_t began_ms, int64_t longest_ms, const Moment& moment) noexcept;

// Data whose home is another database: the highest token that wrote there. It is kept for good.
struct TokenFloor {
  bool exists = false;
  Token token;
  WriterHash holder{};
  bool outdated = false;  // by a failover, which may have lost a higher one
};
// May the floor be raised to the token? epoch: of the membership in force there. nullptr: it may,
// or is as high already, by the same holder.
const Reason* judge_accept(const TokenFloor& floor, const Holding& by, int64_t epoch) noexcept;
// May the holder write there by the token? By the very one that was accepted last only: of a newer
// one nobody knows whether others held the key in between. nullptr: he may.
const Reason* judge_accepted(const TokenFloor& floor, const Holding& by, int64_t epoch) noexcept;

// The result of delegation_grant and delegation_renew. A negative left_ms is reported as 0.
void put_grant(const Token& token, int64_t left_ms, bool recovery, std::string_view home,
               JsonText* json) noexcept;
// One element of the array that delegation_renew_all returns.
void put_renewed(std::string_view scope, std::string_view key, const Token& token, int64_t left_ms,
                 JsonText* json) noexcept;

namespace reasons {
extern const Reason bad_token;
extern const Reason earlier_membership;
extern const Reason earlier_life;
extern const Reason not_held;
extern const Reason held_by_other;
extern const Reason later_tenure;
extern const Reason token_not_granted;
extern const Reason delegation_lapsed;
extern const Reason delegation_recalled;
extern const Reason contended;
extern const Reason renewal_recalled;
extern const Reason quarantined;  // %n: ms left
extern const Reason counter_set_back;
extern const Reason below_token_floor;
extern const Reason outdated_token;
extern const Reason token_not_accepted;
extern const Reason accepted_at_home;
extern const Reason too_many_delegations;  // %n: the cap
extern const Reason too_many_of_holder;    // %n: the cap
extern const Reason too_many_waiters;      // %n: the cap
extern const Reason grant_in_transaction;
extern const Reason wait_ended;
}  // namespace reasons

}  // namespace fence

#endif
