// fence_campaign.
#include "sqlite_ext/lease/campaign.h"

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/functions.h"

namespace fence {

namespace {

bool read_label(sqlite3_value* value, std::string_view* label, Failure* failure) noexcept {
  const int type = sqlite3_value_type(value);
  return type == SQLITE_NULL || (type == SQLITE_TEXT && sqlite3_value_bytes(value) == 0) ||
         read_name(value, reasons::bad_label, label, failure);
}

}  // namespace

bool Campaign::read_candidate(sqlite3_value** values, Failure* failure) noexcept {
  return read_log_name(connection_, values, &name_, failure) &&
         read_writer(values[2], &writer_, failure);
}

bool Campaign::read_terms(int count, sqlite3_value** values, Failure* failure) noexcept {
  return (count < 1 ||
          (read_number(values[0], reasons::bad_campaign_lease_ms, &lease_ms_, failure) &&
           passes(judge_campaign_lease_ms(lease_ms_), failure))) &&
         (count < 2 || read_label(values[1], &label_, failure));
}

CampaignStep Campaign::choose_step() const noexcept {
  if (!is_candidate_) {
    return CampaignStep::wait;
  }
  Poll found;
  found.owns = is_repeated_campaign(key_.log.ownership(), writer_) && !key_.released_here;
  found.remaining_ms = key_.remaining_ms;
  found.free_ms = key_.free_ms;
  found.is_behind = key_.ahead > 0;
  if (key_.has_place()) {
    found.silent_ms = silent_ms(key_.own, key_.state.now_ms());
  }
  return judge_poll(found);
}

// The answer to the campaign that won may have been lost before its commit was flushed.
bool Campaign::repeat(Failure* failure) noexcept {
  return key_.state.begin_run(connection_, failure) && key_.leave_line(connection_, failure) &&
         key_.state.extend(connection_, name_, key_.log, lease_ms_, failure) &&
         remember_epoch(connection_, owner(), failure) &&
         (connection_->transaction.enlisted() || force_flush(connection_, failure));
}

bool Campaign::keep_place(Failure* failure) noexcept {
  const bool joins = !key_.has_place();
  key_.own.holder = writer_;
  key_.own.seen_ms = key_.own.until_ms = key_.state.now_ms() + place_lasts_ms;
  if (!key_.state.begin_run(connection_, failure) || !key_.write_place(connection_, failure)) {
    return false;
  }
  Row row;
  row.kind = "campaign";
  row.add(integer_field(key_.own.seq));
  row.add(integer_field(now_ms()));
  row.add(optional_text_field(label_));
  return !joins || write_row(connection_, Sql::insert_campaign, row, failure);
}

bool Campaign::write(bool can_flush, WriteProgress* progress, Failure* failure) noexcept {
  if (must_flush() && !can_flush) {
    return false;
  }
  connection_->transaction.durable |= must_flush() && connection_->transaction.enlisted();
  if (step_ == CampaignStep::wait) {
    return true;
  }
  progress->partial = step_ != CampaignStep::take;
  if (step_ == CampaignStep::write_place) {
    return keep_place(failure);
  }
  if (step_ != CampaignStep::take) {
    return repeat(failure);
  }
  int64_t epoch = 0;
  return key_.next_epoch(&epoch, failure) &&
         key_.take(connection_, {epoch, writer_}, lease_ms_, label_, progress, failure);
}

bool Campaign::withdraw(Failure* failure) noexcept {
  bool resigned = false;
  return !(key_.has_place() || is_repeated_campaign(key_.log.ownership(), writer_)) ||
         resign(connection_, {name_, {0, writer_}}, &resigned, failure);
}

CampaignResult Campaign::result() const noexcept {
  return wins() ? CampaignResult::won(key_.log.record.epoch, key_.log.last_idx(),
                                      key_.state.remaining_ms(key_.log))
                : CampaignResult::waiting(key_.campaigns_ahead + 1, key_.remaining_ms, key_.label);
}

// (namespace, key, writer[, lease_ms[, label]])
void fence_campaign(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Campaign campaign(connection);
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto admit = [](bool* is_candidate, Failure*) {
    *is_candidate = true;
    return true;
  };
  const auto won = [](Failure*) { return true; };
  if (!scope.entered() || !campaign.read_candidate(values, &failure) ||
      !campaign.read_terms(count - 3, values + 3, &failure) ||
      !campaign.poll(admit, won, &failure)) {
    failure.name_key(campaign.name().ns, campaign.name().key);
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_campaign(campaign.result(), &json);
  json.finish();
}

}  // namespace fence
