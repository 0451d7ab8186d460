#include "core/lease/job.h"

#include <algorithm>

#include "core/base/number.h"

namespace fence {

namespace reasons {
const Reason bad_tick = {Code::out_of_range, "tick must be a 64-bit integer or NULL",
                         "pass the scheduled time in Unix seconds, or the number of the run"};
const Reason bad_interval = {Code::out_of_range,
                             "min_interval_ms must be a non-negative integer or NULL",
                             "pass the least time between two runs in milliseconds"};
const Reason no_schedule = {Code::out_of_range, "a job needs a tick or a positive min_interval_ms",
                            "pass one of them, or use fence_campaign for a job that always runs"};
const Reason bad_waited_ms = {Code::out_of_range, "waited_ms must be a non-negative integer",
                              "pass the milliseconds since the first poll for this run"};
const Reason bad_run = {Code::out_of_range, "run is not valid",
                        "pass the member run of the result of fence_once"};
const Reason bad_steps = {
    Code::out_of_range, "steps is not valid",
    "pass an empty text to mark the run, or the word failed to ask whether it is marked"};
const Reason finished_beside_writes = {
    Code::index_conflict,
    "another transaction has already finished this run of %k, so this one cannot commit its writes",
    "treat an exact retry as done; otherwise call finish only in the job's last writing "
    "transaction"};
}  // namespace reasons

namespace {

const Reason mark_is_no_integer = {
    Code::configuration, "the value %f of %k is not a decimal integer",
    "acquire the key with fence_acquire, then correct the value with fenced_put_text"};
const Reason tick_far_ahead = {
    Code::configuration,
    "tick %f of %k would be skipped, because the stored tick %n is more than two days ahead",
    "if that tick was not in Unix seconds, acquire the key with fence_acquire, then correct the "
    "value fence.tick with fenced_put_text"};

constexpr int64_t day_s = 86400;
// A number of a step has at most 18 digits.
constexpr int64_t step_modulus = 1'000'000'000'000'000'000;

bool is_unreadable(const FoundValue& mark) noexcept { return mark.exists && !mark.integer.known; }

bool holds(const FoundValue& mark, const Maybe<int64_t>& wanted) noexcept {
  return !wanted.known || (mark.integer.known && mark.integer.value == wanted.value);
}

// A retry keeps the date of the first attempt. Dated by its own start, a late one would make the
// next period look too close.
int64_t date_of_run(const FoundValue& attempted, int64_t called_ms, int64_t interval_ms,
                    int64_t now_ms) noexcept {
  int64_t date_ms = now_ms;
  for (const Maybe<int64_t>& one : {Maybe<int64_t>(called_ms), attempted.integer}) {
    if (one.known && one.value > now_ms - interval_ms) {
      date_ms = std::min(date_ms, one.value);
    }
  }
  return date_ms;
}

// Removes the text up to the first separator, and returns it. Without one, it removes nothing.
Maybe<std::string_view> take_until(char separator, std::string_view* text) noexcept {
  const size_t size = text->find(separator);
  if (size == std::string_view::npos) {
    return {};
  }
  const std::string_view taken(text->data(), size);
  text->remove_prefix(size + 1);
  return taken;
}

bool parse_step_number(std::string_view text, int64_t* number) noexcept {
  const ParsedNumber parsed = parse_decimal(text);
  *number = parsed.value;
  return parsed.ok && parsed.value < step_modulus;
}

bool parse_optional(std::string_view text, Maybe<int64_t>* number) noexcept {
  *number = integer_in(text);
  return number->known || text.empty();
}

}  // namespace

void JobText::add(int64_t number) noexcept {
  TextSink sink(text_ + size_, sizeof text_ - size_);
  sink.put_number(number);
  size_ += sink.size();
}

Refusal JobVerdict::refusal() const noexcept {
  Refusal refusal;
  refusal.reason = reason;
  refusal.number = stored_tick.value;
  refusal.fault = bad_mark != nullptr ? bad_mark : tick.c_str();
  return refusal;
}

JobVerdict judge_job(const JobRequest& request, const JobMarks& marks, int64_t now_ms) noexcept {
  JobVerdict verdict;
  const Maybe<int64_t> stored = verdict.stored_tick = marks.tick.integer;
  const Maybe<int64_t> tick = verdict.run.tick = request.tick;
  const int64_t interval_ms = std::min(request.interval_ms, longest_interval_ms);
  verdict.bad_mark = tick.known && is_unreadable(marks.tick)           ? tick_mark.data()
                     : interval_ms > 0 && is_unreadable(marks.started) ? started_mark.data()
                                                                       : nullptr;
  if (verdict.bad_mark != nullptr) {
    verdict.reason = &mark_is_no_integer;
  } else if (tick.known && stored.known && stored.value >= tick.value) {
    verdict.state = stored.value == tick.value ? JobState::done : JobState::overtaken;
    // One tick in milliseconds would otherwise stop the job for good, without a word.
    const int64_t now_s = now_ms / 1000;
    if (tick.value >= least_time_tick && tick.value <= now_s + day_s &&
        stored.value > now_s + 2 * day_s) {
      verdict.reason = &tick_far_ahead;
      verdict.tick = JobText(tick.value);
    }
  } else if (interval_ms > 0) {
    // From the call, or those who waited for a run that outlasts the interval would all repeat it.
    const int64_t called_ms = now_ms - std::min(request.waited_ms, longest_interval_ms);
    const Maybe<int64_t> started = marks.started.integer;
    // One that is far ahead was written by a wrong clock.
    if (started.known && started.value > called_ms - interval_ms &&
        started.value <= now_ms + interval_ms) {
      verdict.state = JobState::done;
    }
    verdict.run.date_ms = date_of_run(marks.attempted, called_ms, interval_ms, now_ms);
  }
  return verdict;
}

bool has_failed(const FoundValue& finished, const FoundValue& skipped, int64_t epoch) noexcept {
  return epoch > std::max(finished.exists ? finished.epoch : 0,
                          skipped.integer.known ? skipped.integer.value : 0);
}

void put_job(const JobVerdict& verdict, const CampaignResult& campaign, JsonText* json) noexcept {
  if (verdict.state != JobState::due) {
    json->put(verdict.state == JobState::done ? R"({"state":"done")" : R"({"state":"overtaken")");
    json->put(R"(,"owned":false,"tick":)");
    json->put_number_or_null(verdict.stored_tick);
  } else if (campaign.owned) {
    JobText run = verdict.run.tick.known ? JobText(verdict.run.tick.value) : JobText();
    run.add('/');
    if (verdict.run.date_ms.known) {
      run.add(verdict.run.date_ms.value);
    }
    json->put(R"({"state":"yours",)");
    put_campaign_members(campaign, json);
    json->put(R"(,"run":)");
    json->put_name(run.view());
  } else {
    json->put(R"({"state":"busy",)");
    put_campaign_members(campaign, json);
  }
  json->put("}");
}

JobText text_of(const JobStep& step) noexcept {
  JobText text(step.server_run);
  for (const int64_t number : {step.transaction, step.subtransaction}) {
    text.add('.');
    text.add(number);
  }
  return text;
}

int64_t as_server_run(uint64_t bits) noexcept { return static_cast<int64_t>(bits % step_modulus); }

Maybe<JobStep> parse_step(std::string_view word) noexcept {
  JobStep step;
  const bool parsed = parse_step_number(take_until('.', &word).value, &step.server_run) &&
                      parse_step_number(take_until('.', &word).value, &step.transaction) &&
                      parse_step_number(word, &step.subtransaction);
  return parsed ? step : Maybe<JobStep>();
}

bool is_list_of_steps(std::string_view steps) noexcept {
  return all_words(
      steps, [](std::string_view word) { return word == "failed" || parse_step(word).known; });
}

Maybe<JobRun> parse_run(std::string_view text) noexcept {
  JobRun run;
  const Maybe<std::string_view> tick = take_until('/', &text);
  const bool parsed = tick.known && parse_optional(tick.value, &run.tick) &&
                      parse_optional(text, &run.date_ms) && (run.tick.known || run.date_ms.known);
  return parsed ? run : Maybe<JobRun>();
}

bool marks_tick(const JobMarks& marks, const JobRun& run) noexcept {
  const Maybe<int64_t> stored = marks.tick.integer;
  return run.tick.known && !(stored.known && stored.value > run.tick.value);
}

bool has_finished(const JobMarks& marks, int64_t epoch, const JobRun& run) noexcept {
  return marks.finished.exists && marks.finished.epoch == epoch && holds(marks.tick, run.tick) &&
         holds(marks.started, run.date_ms);
}

}  // namespace fence
