// Scheduled jobs: whether one is due, and which values of its key say that it has run.
// sql/portable/jobs.sql has the same rules.
#ifndef FENCE_CORE_JOB_H
#define FENCE_CORE_JOB_H

#include "core/lease/campaign.h"
#include "core/oplog/value.h"

namespace fence {

// A longer interval or wait counts as this long, so that no sum of times overflows.
constexpr int64_t longest_interval_ms = 1'000'000'000'000'000;
// A tick from here to a day ahead is taken for a Unix time in seconds.
constexpr int64_t least_time_tick = 1'000'000'000;

// The values that a job's key has.
struct JobMarks {
  FoundValue tick;       // the last one that is done
  FoundValue started;    // the date of the last success with an interval
  FoundValue attempted;  // the date of the last attempt with one, or 0
  FoundValue finished;   // when the last success was marked
};

constexpr std::string_view tick_mark = "fence.tick";
constexpr std::string_view started_mark = "fence.started";
constexpr std::string_view attempted_mark = "fence.attempted";
constexpr std::string_view finished_mark = "fence.finished";
// An epoch. Those after the last success, up to this one, were no attempts.
constexpr std::string_view skipped_mark = "fence.skipped";
// The latest step on SQLite. On PostgreSQL, only the data of 0.3.0 has it.
constexpr std::string_view step_mark = "fence.step";

// read(name, FoundValue*) returns false if it has failed.
template <typename Read>
bool read_marks(JobMarks* marks, Read read) {
  return read(tick_mark, &marks->tick) && read(started_mark, &marks->started) &&
         read(attempted_mark, &marks->attempted) && read(finished_mark, &marks->finished);
}

// Up to three numbers as text.
class JobText {
 public:
  JobText() = default;
  explicit JobText(int64_t number) noexcept { add(number); }
  void add(int64_t number) noexcept;
  void add(char separator) noexcept { text_[size_++] = separator; }
  std::string_view view() const noexcept { return {text_, size_}; }
  const char* c_str() const noexcept { return text_; }

 private:
  char text_[64] = {};
  size_t size_ = 0;
};

// fence_once

struct JobRequest {
  Maybe<int64_t> tick;
  int64_t interval_ms = 0;  // 0: none
  int64_t waited_ms = 0;

  bool has_schedule() const noexcept { return tick.known || interval_ms > 0; }
};

// What fence_finish will store. It travels with the caller, because a stored one would be hidden
// from a transaction with an older snapshot.
struct JobRun {
  Maybe<int64_t> tick;
  Maybe<int64_t> date_ms;
};

enum class JobState : unsigned char { due, done, overtaken };

struct JobVerdict {
  JobState state = JobState::due;
  Maybe<int64_t> stored_tick;
  JobRun run;
  const Reason* reason = nullptr;  // why the marks cannot be used
  const char* bad_mark = nullptr;
  JobText tick;

  // It points into this object.
  Refusal refusal() const noexcept;
};

// now_ms: Unix time.
JobVerdict judge_job(const JobRequest& request, const JobMarks& marks, int64_t now_ms) noexcept;

// Whether an ownership up to that epoch has ended since the last success.
bool has_failed(const FoundValue& finished, const FoundValue& skipped, int64_t epoch) noexcept;

// Call when fence_once has won the key at `epoch`. epoch_before is the key's previous one, or 0.
// These values let `fence status` list a job that never succeeded, and tell a failed attempt from
// a jump of the epochs, as after a failover. read and put return false if they have failed.
template <typename Read, typename Put>
bool write_attempt(const JobMarks& marks, const JobVerdict& verdict, int64_t epoch_before,
                   int64_t epoch, Read read, Put put) {
  if (verdict.state != JobState::due) {  // the previous owner has finished just now
    return put(skipped_mark, JobText(epoch).view());
  }
  if (epoch > 1 && epoch - 1 > epoch_before) {  // A key that had only unfenced writes has epoch -1.
    FoundValue skipped;
    if (!read(skipped_mark, &skipped) || (!has_failed(marks.finished, skipped, epoch_before) &&
                                          !put(skipped_mark, JobText(epoch - 1).view()))) {
      return false;
    }
  }
  const Maybe<int64_t> date_ms = verdict.run.date_ms;
  return (!date_ms.known && marks.attempted.exists) ||
         put(attempted_mark, JobText(date_ms.known ? date_ms.value : 0).view());
}

// The result of fence_once. The campaign counts only if the job is due.
void put_job(const JobVerdict& verdict, const CampaignResult& campaign, JsonText* json) noexcept;

// fence_step and fence_finish

// SQLite has no transaction IDs, and only sets the first member, at random.
struct JobStep {
  int64_t server_run = 0;  // changes with a crash, after which IDs may be used again
  int64_t transaction = 0;
  int64_t subtransaction = 0;
};

// Any bits as a number that a step can hold.
int64_t as_server_run(uint64_t bits) noexcept;
JobText text_of(const JobStep& step) noexcept;
// None for the word "failed", and for one that is no step.
Maybe<JobStep> parse_step(std::string_view word) noexcept;

// Whether test(word) holds for each word of a list of steps.
template <typename Test>
bool all_words(std::string_view steps, Test test) {
  for (size_t begin = 0, end = 0; end < steps.size(); begin = ++end) {
    while (end < steps.size() && steps[end] != ' ') {
      ++end;
    }
    if (end > begin && !test(std::string_view(steps.data() + begin, end - begin))) {
      return false;
    }
  }
  return true;
}

bool is_list_of_steps(std::string_view steps) noexcept;
Maybe<JobRun> parse_run(std::string_view text) noexcept;

// Whether this epoch has marked this run. One owner may run several ticks.
bool has_finished(const JobMarks& marks, int64_t epoch, const JobRun& run) noexcept;

// Whether the run has a tick, and no later one is done.
bool marks_tick(const JobMarks& marks, const JobRun& run) noexcept;

// put(name, text) returns false if it has failed.
template <typename Put>
bool write_marks(const JobMarks& marks, const JobRun& run, int64_t now_ms, Put put) {
  return (!marks_tick(marks, run) || put(tick_mark, JobText(run.tick.value).view())) &&
         (!run.date_ms.known || put(started_mark, JobText(run.date_ms.value).view())) &&
         put(finished_mark, JobText(now_ms).view());
}

namespace reasons {
extern const Reason bad_tick;
extern const Reason bad_interval;
extern const Reason no_schedule;
extern const Reason bad_waited_ms;
extern const Reason bad_run;
extern const Reason bad_steps;
extern const Reason finished_beside_writes;
}  // namespace reasons

}  // namespace fence

#endif
