#include "core/lease/sweep.h"

#include "core/base/layer.h"
#include "core/lease/job.h"

namespace fence {

namespace reasons {
const Reason bad_sweep_age = {Code::out_of_range,
                              "older_than_ms must be an integer from 0 to 9223372036854775807",
                              "pass the time for which a key must have been free, in milliseconds"};
const Reason bad_sweep_after = {
    Code::out_of_range, "argument \"after\" %f",
    "pass \"next\" of the previous result, or NULL to start at the first key"};
const Reason bad_jobs = {Code::out_of_range, "jobs is not a boolean",
                         "pass true or false (1 or 0 on SQLite)"};
}  // namespace reasons

namespace {

const Reason sweep_in_space = {Code::configuration,
                               "cannot sweep %N because it is bound to a shard space",
                               "delete its keys with fenced_delete, then call fence_purge"};

}  // namespace

bool Sweep::is_old(const Handover& handover) const noexcept {
  return handover.at_ms <= purge_cutoff(now_ms, older_than_ms) || !layer(Layer::sweep_handover_age);
}

bool Sweep::is_due(const SweptKey& key) const noexcept {
  if (key.record.state == RecordState::none || !is_old(key.handover)) {
    return false;
  }
  // Nothing says when a chosen epoch was claimed, or that its owner has gone.
  if (key.record.epoch != key.handover.epoch && layer(Layer::sweep_acquired)) {
    return false;
  }
  // After a failover, epochs start at the time. Above such a floor they would repeat lost ones.
  if (key.record.epoch > unix_us && layer(Layer::sweep_epoch_bound)) {
    return false;
  }
  if (key.record.state == RecordState::deleted) {
    return key.deleted_at_ms <= purge_cutoff(now_ms, older_than_ms) ||
           !layer(Layer::sweep_deletion_age);
  }
  const Maybe<int64_t> end_ms = lease_end_ms(key.record, key.lease, lease_clock);
  if (end_ms.known && end_ms.value > lease_clock.now_ms - older_than_ms &&
      layer(Layer::sweep_lease_age)) {
    return false;
  }
  return key.last_idx < 0 || !layer(Layer::sweep_keeps_logs);
}

bool Sweep::is_data(std::string_view value_name) const noexcept {
  if (jobs && value_name == started_mark) {
    return layer(Layer::sweep_keeps_intervals);  // without it the job would run early
  }
  const bool is_mark = value_name == tick_mark || value_name == attempted_mark ||
                       value_name == finished_mark || value_name == skipped_mark ||
                       value_name == step_mark;
  return !(jobs && is_mark) && layer(Layer::sweep_keeps_values);
}

const Reason* judge_sweep_rule(const NamespaceRule& rule) noexcept {
  return rule.in_space ? &sweep_in_space : judge_owner_mode(rule.mode, true);
}

bool raises_floor(const NamespaceRule& rule, int64_t epoch) noexcept {
  return epoch > rule.floor && layer(Layer::sweep_floor);
}

void put_swept(int64_t removed, std::string_view next, JsonText* json) noexcept {
  json->put("{\"removed\":");
  json->put_integer(removed);
  json->put(",\"next\":");
  if (next.empty()) {
    json->put("null");
  } else {
    json->put_name(next);
  }
  json->put("}");
}

}  // namespace fence
