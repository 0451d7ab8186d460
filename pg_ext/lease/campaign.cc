// fence_campaign. A poll takes no lock that outlasts it, and waits for no other session's client.
#include "core/base/layer.h"
#include "pg_ext/base/json.h"
#include "pg_ext/lease/lease_calls.h"
#include "pg_ext/lease/line.h"
#include "pg_ext/lease/takeover.h"
#include "pg_ext/oplog/claim.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

namespace {

bool is_acquirers_turn(const RecordName& name) {
  const Holders first = find_holders(turn_tag(name.hash), ShareLock);
  pfree(first.ids);
  return first.count > 0 && layer(Layer::acquirer_turn);
}

class Campaign {
 public:
  Campaign(FunctionCallInfo call, const RecordName& name, const WriterHash& writer,
           int64_t lease_ms, std::string_view label)
      : call_(call),
        name_(name),
        writer_(writer),
        lease_ms_(lease_ms),
        label_(label),
        mode_(admit_takeover(name).mode),
        takeover_(call, name, lease_ms) {}

  CampaignResult poll() {
    Poll found;
    bool free = takeover_.is_free();
    // The claim of a rival that has paused before its commit would keep the owner from renewing.
    if (is_owner() && has_open_claim(name_.hash)) {
      const auto still_owner = [&] {
        free = takeover_.is_free();
        return is_owner();
      };
      wait_for_open_claims(name_, eviction_deadline(), still_owner, Waiting::campaign);
      still_owner();
    }
    found.owns = is_owner();
    found.claim_is_open = found.owns && has_open_claim(name_.hash);
    if (judge_poll(found) == CampaignStep::renew) {  // which does not depend on the line
      return repeat();
    }
    takeover_.check_snapshot();  // even if the key is held: this transaction could never win
    found.remaining_ms = takeover_.remaining_ms();
    found.free_ms = takeover_.free_ms();
    const Standing standing = read_line(name_, writer_, DT_NOEND, found.free_ms);
    found.is_behind =
        !takeover_.blocks_the_line() && (standing.ahead > 0 || (free && is_acquirers_turn(name_)));
    if (ItemPointerIsValid(&standing.own.row)) {
      found.silent_ms = standing.own.silent_ms;
    }
    if (judge_poll(found) == CampaignStep::take &&
        takeover_.lock_if_free(Waiting::campaign, eviction_deadline(), {})) {
      if (!standing.empty) {
        leave_line(name_, writer_, takeover_.free_ms());
      }
      const LastIdx last = takeover_.take({takeover_.next_epoch(), writer_}, label_);
      return CampaignResult::won(takeover_.record().epoch, last, lease_ms_);
    }
    return wait(standing, judge_waiting(found));
  }

 private:
  bool is_owner() const {
    return is_repeated_campaign(takeover_.record().ownership(), writer_) &&
           !is_released_here(name_, takeover_.record().epoch);
  }

  // The answer to the campaign that won may have been lost before its commit was flushed.
  CampaignResult repeat() {
    const StoredRecord& record = takeover_.record();
    const Renewal renewal = renew_lease({name_, {record.epoch, writer_}}, mode_, lease_ms_);
    leave_line(name_, writer_);
    flush_with_this_transaction();
    return CampaignResult::won(record.epoch, last_of(find_log_end(name_, record)),
                               renewal.remaining_ms);
  }

  CampaignResult wait(const Standing& standing, CampaignStep step) {
    note_lost_poll(name_, writer_);
    if (step == CampaignStep::write_place) {
      // The place needs no WAL, but pruning a page on the way would make the commit wait.
      if (is_bare_call(call_)) {
        commit_asynchronously();
      }
      keep_place(name_, writer_, label_, standing);
    }
    CampaignResult result = CampaignResult::waiting(standing.ahead + 1, takeover_.remaining_ms(),
                                                    takeover_.owners_label());
    result.failover = takeover_.waits_after_failover();
    return result;
  }

  FunctionCallInfo call_;
  const RecordName& name_;
  WriterHash writer_;
  int64_t lease_ms_;
  std::string_view label_;
  Mode mode_;
  Takeover takeover_;
};

}  // namespace

CampaignResult poll_campaign(FunctionCallInfo call, const RecordName& name,
                             const WriterHash& writer, int64_t lease_ms, std::string_view label) {
  return Campaign(call, name, writer, lease_ms, label).poll();
}

// (namespace, key, writer, lease_ms, label)
FENCE_FUNCTION(fence_pg_campaign) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.record_name();
  const WriterHash writer = arguments.writer(2);
  const int64_t lease_ms = arguments.judged(3, judge_campaign_lease_ms);
  JsonResult json;
  put_campaign(poll_campaign(fcinfo, name, writer, lease_ms, arguments.label(4)), &json);
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence
