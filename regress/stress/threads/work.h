// The kinds of work of which a thread does one after the other, at random.
#ifndef FENCE_REGRESS_THREADS_WORK_H
#define FENCE_REGRESS_THREADS_WORK_H

#include "regress/stress/threads/worker.h"

namespace fence::threads {

void do_something(Worker& worker);

// hot_log.cc: keys that all threads fight for.
void claim_hot_key(Worker& worker);
void append_to_hot_key(Worker& worker);
void append_in_transaction(Worker& worker);
void trim_hot_key(Worker& worker);

// hot_key.cc: the same keys as a whole.
void put_hot_value(Worker& worker);
void delete_hot_key(Worker& worker);
void check_hot_key(Worker& worker);

// own_log.cc: a key of the thread alone, of which every answer is known beforehand.
void begin_own_log(Worker& worker);
void use_own_log(Worker& worker);
void end_own_log(Worker& worker);

// publish_work.cc: staged logs, of which one becomes the log that all want to publish.
void publish_log(Worker& worker);

// protected_work.cc: rows of protected tables whose keys all threads fight for.
void count_up(Worker& worker);
void change_items(Worker& worker);
void write_unasserted(Worker& worker);

// own_rows.cc: rows of the thread alone.
void use_own_row(Worker& worker);
void use_moody_table(Worker& worker);
void change_protection(Worker& worker);

// other_work.cc
void write_unfenced(Worker& worker);
void administer(Worker& worker);
void look_around(Worker& worker);
void open_and_close(Worker& worker);
void interrupt_somebody(Worker& worker);

}  // namespace fence::threads

#endif
