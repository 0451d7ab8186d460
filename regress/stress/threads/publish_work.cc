// Every thread stages a log of its own for the same final key, one key after the other: one thread
// publishes it, the others find it published.
#include "regress/stress/threads/work.h"

namespace fence::threads {

namespace {

struct Stage {
  std::string target;
  std::string key;
  std::string writer;
  int64_t epoch = 0;
  std::vector<std::string> payloads;
};

bool claim_both(Worker& worker, Stage* stage) {
  const auto rows = worker.read(
      "SELECT epoch FROM oplog_status WHERE namespace = 'publish' AND key = ?", {stage->target});
  stage->epoch = rows.empty() ? 1 : std::stoll(rows[0][0]) + 1;
  stage->writer = worker.new_writer();
  const std::string epoch = std::to_string(stage->epoch);
  const Sent sent = worker.send(
      "SELECT oplog_metadata_upsert_many('publish', json_array(json_object('key', ?1, 'epoch', ?3),"
      " json_object('key', ?2, 'epoch', ?3)), ?4)",
      {stage->target, stage->key, epoch, stage->writer});
  return worker.fate_of(sent, {"ZF001", "ZF002"}, "claim to publish") == Fate::done;
}

bool fill(Worker& worker, Stage* stage) {
  const auto count = static_cast<int64_t>(1 + worker.below(4));
  for (int64_t idx = 1; idx <= count; ++idx) {
    stage->payloads.push_back(worker.new_payload());
    const Sent sent =
        worker.send("SELECT fenced_append('publish', ?, ?, ?, ?, ?)",
                    {stage->key, stage->epoch, stage->writer, idx, Blob{stage->payloads.back()}});
    if (worker.fate_of(sent, {}, "append to a stage") != Fate::done) {
      return false;
    }
  }
  return true;
}

void note(Worker& worker, const Stage& stage, Fate fate) {
  int64_t idx = 0;
  for (const std::string& payload : stage.payloads) {
    worker.journal().add(
        {Event::Kind::entry, fate, "publish", stage.target, stage.epoch, ++idx, "", payload});
  }
  worker.journal().count(fate == Fate::done ? "published" : "not published");
}

}  // namespace

void publish_log(Worker& worker) {
  Stage stage;
  const std::string number = std::to_string(worker.next_publication());
  stage.target = "log" + number;
  stage.key = worker.own_name("stage") + "." + number;
  if (!claim_both(worker, &stage) || !fill(worker, &stage)) {
    return;
  }
  const auto count = static_cast<int64_t>(stage.payloads.size());
  const Sent sent = worker.send("SELECT fenced_publish('publish', ?, ?, ?, 'publish', ?, ?)",
                                {stage.target, stage.epoch, stage.writer, stage.key, count});
  Fate fate = worker.fate_of(sent, {"ZF001", "ZF002"}, "publish");
  const bool published = fate == Fate::done && sent.answer.value() == "1";
  note(worker, stage, published || fate == Fate::unknown ? fate : Fate::refused);
  if (!published && fate != Fate::unknown) {
    const Sent deleted = worker.send("SELECT fenced_delete('publish', ?, ?, ?)",
                                     {stage.key, stage.epoch, stage.writer});
    worker.fate_of(deleted, {}, "delete of a stage");
  }
}

}  // namespace fence::threads
