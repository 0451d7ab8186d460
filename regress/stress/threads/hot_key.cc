// Values, deletes and checks of the keys that all threads fight for.
#include "regress/stress/threads/hot.h"
#include "regress/stress/threads/work.h"

namespace fence::threads {

void put_hot_value(Worker& worker) {
  const Name name = hot_name(worker);
  const Held& held = worker.held(name.ns, name.key);
  if (held.epoch == 0) {
    return;
  }
  const std::string called = "v" + std::to_string(worker.below(2));
  if (worker.one_in(4)) {
    const Sent sent = worker.send("SELECT fenced_remove(?, ?, ?, ?, ?)",
                                  {name.ns, name.key, held.epoch, held.writer, called});
    worker.fate_of(sent, lost, "remove a value");
    return;
  }
  const std::string value = worker.new_payload();
  const Sent sent = worker.send("SELECT fenced_put(?, ?, ?, ?, ?, ?)",
                                {name.ns, name.key, held.epoch, held.writer, called, value});
  const Fate fate = worker.fate_of(sent, lost, "put a value");
  worker.journal().add({Event::Kind::value, fate, name.ns, name.key, held.epoch, 0, called, value});
}

void delete_hot_key(Worker& worker) {
  const Name* found = worker.some_held({"mortal"});
  if (found == nullptr) {
    return;
  }
  const std::string key = found->key;
  Held& held = worker.held("mortal", key);
  const Sent sent =
      worker.send("SELECT fenced_delete('mortal', ?, ?, ?)", {key, held.epoch, held.writer});
  const Fate fate = worker.fate_of(sent, lost, "delete");
  worker.journal().add({Event::Kind::removal, fate, "mortal", key, held.epoch, 0, "", ""});
  worker.journal().count(fate == Fate::done ? "deletes" : "deletes refused");
  held = {};
}

// It answers for now: true, and refused a moment later, is right.
void check_hot_key(Worker& worker) {
  const Name name = hot_name(worker);
  const Held& held = worker.held(name.ns, name.key);
  if (held.epoch == 0) {
    return;
  }
  const Sent sent =
      worker.send("SELECT fence_check(?, ?, ?, ?)", {name.ns, name.key, held.epoch, held.writer});
  worker.fate_of(sent, lost, "check");
  if (sent.answer.ok() && sent.answer.value() != "1") {
    worker.unexpected("check", sent.answer);
  }
}

}  // namespace fence::threads
