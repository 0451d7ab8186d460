#include "sqlite_ext/diagnose/verify_key.h"

#include <algorithm>

#include "core/base/number.h"
#include "sqlite_ext/diagnose/columns.h"

namespace fence {

namespace {

enum RecordColumn : int {
  col_record_epoch = walk_columns,
  col_record_writer,
  col_record_marks,
  col_record_seal = col_record_marks + 8,
};
enum EntryColumn : int {
  col_entry_idx = walk_columns,
  col_entry_epoch,
  col_entry_writer,                       // The payload follows.
  col_entry_late = col_entry_writer + 2,  // The seal follows.
  col_entry_indexed_idx = col_entry_late + 2,
};
enum ValueColumn : int {
  col_value_name = walk_columns,
  col_value_epoch,
  col_value_writer,  // The value and the seal follow.
  col_value_indexed_name = col_value_writer + 3,
};

// A row has a writer exactly if it has an epoch.
bool writer_fits(int64_t epoch, const WriterHash& writer) {
  return is_nobody(writer) == (epoch == unfenced_epoch);
}

bool read_epoch(const Row& row, int column, int64_t& epoch) {
  return read_column(row, column, epoch) && epoch >= -1;
}

Maybe<int64_t> idx_after(int64_t idx) {
  return idx >= 0 && idx < greatest_number ? idx + 1 : Maybe<int64_t>();
}

}  // namespace

// Returns whether the row can be compared with the other rows of the key.
bool KeyCheck::take_names(const Row& row, const Problem& bad_name, const Problem& index_differs,
                          const Maybe<int64_t>& idx) {
  const std::string_view ns = name_at(row, walk_namespace);
  const std::string_view key = key_at(row, walk_key);
  if (!report_.expect(!ns.empty() && !key.empty(), bad_name, idx)) {
    return false;
  }
  const bool are_texts = read_columns(row, walk_table_namespace, ns_, key_);
  report_.expect(are_texts && ns_ == ns && key_ == key, index_differs, idx);
  return are_texts;
}

// Returns whether all of its values are possible.
bool KeyCheck::read_record(const Row& row, Seal& seal) {
  const bool has_epoch = read_epoch(row, col_record_epoch, record_.epoch);
  const bool has_writer = read_column(row, col_record_writer, record_.writer);
  const bool has_marks = read_columns(row, col_record_marks, record_.deleted_at, record_.tail,
                                      record_.tail_seal, record_.trimmed, record_.trim_seal,
                                      record_.late_sum, record_.reset_last, record_.published) &&
                         std::min({record_.tail, record_.trimmed, record_.reset_last}) >= -1;
  const bool has_seal = read_column(row, col_record_seal, seal);
  const bool lacks_epoch =
      has_writer && record_.epoch == unfenced_epoch && !is_nobody(record_.writer);
  report_.expect(has_epoch && !lacks_epoch, problems.record_epoch);
  report_.expect(has_writer, problems.record_writer);
  report_.expect(has_marks, problems.record_mark);
  report_.expect(has_seal, problems.record_seal);
  return has_epoch && has_writer && has_marks && has_seal;
}

void KeyCheck::take_record(const Row& row) {
  if (record_met_) {
    return report_.add(problems.record_repeated);
  }
  record_met_ = true;
  life_ = Life::unknown;
  Seal seal{};
  if (!take_names(row, problems.record_name, problems.record_index) || !read_record(row, seal)) {
    return;
  }
  if (seal_key_.known && seal != seal_record(seal_key_.value, ns_, key_, record_)) {
    report_.add(problems.record_seal);
  }
  life_ = record_.deleted_at.known ? Life::deleted : Life::lives;
  previous_seal_ = record_.trim_seal;
  gap_begins_ = idx_after(record_.trimmed);
}

// Reads as much as there is to read, and returns whether that was all of it.
bool KeyCheck::read_entry(const Row& row, Entry& entry, Seal& seal) {
  const bool has_numbers = read_column(row, col_entry_idx, entry.idx) && entry.idx >= 0 &&
                           read_epoch(row, col_entry_epoch, entry.epoch);
  const bool has_links = read_columns(row, col_entry_late, entry.late, seal);
  if (!has_numbers) {
    report_.add(problems.entry_number, integer_at(row, col_entry_idx));
  } else if (!has_links ||
             !read_columns(row, col_entry_writer, entry.writer, AsBlob{entry.payload}) ||
             !writer_fits(entry.epoch, entry.writer)) {
    report_.add(problems.entry_content, entry.idx);
  } else {
    return true;
  }
  // What follows is compared with the seal that is there, if there is one.
  if (!has_links) {
    previous_seal_.known = false;
    late_sum_.known = false;
  } else if (entry.late) {
    late_sum_.known = false;
  } else {
    previous_seal_ = seal;
  }
  return false;
}

void KeyCheck::take_entry(const Row& row) {
  const Maybe<int64_t> indexed_idx = integer_at(row, col_entry_indexed_idx);
  if (!take_names(row, problems.entry_name, problems.entry_index, indexed_idx)) {
    previous_seal_.known = false;
    late_sum_.known = false;
    return;
  }
  Entry entry;
  Seal seal{};
  const bool is_sound = read_entry(row, entry, seal);
  const Maybe<int64_t> idx = is_sound ? entry.idx : Maybe<int64_t>();
  if (life_ == Life::none) {
    report_.add(problems.entry_no_record, idx);
  }
  if (life_ == Life::deleted) {
    return report_.add(problems.entry_dead, idx);
  }
  if (!is_sound) {
    return;
  }
  report_.expect(indexed_idx.known && indexed_idx.value == entry.idx, problems.entry_index, idx);
  if (life_ == Life::lives && entry.idx <= record_.trimmed) {
    return report_.add(problems.entry_trimmed, idx);
  }
  check_entry_seal(entry, seal);
  check_entry_order(entry);
  // Any epoch may stand up to where the log ended when its epoch was last lowered.
  if (life_ == Life::lives && entry.epoch != unfenced_epoch && entry.idx > record_.reset_last) {
    check_entry_epoch(entry);
    check_entry_owner(entry);
  }
}

// An entry that was taken out shows at the next one, which was sealed behind it.
void KeyCheck::check_entry_seal(const Entry& entry, const Seal& seal) {
  if (life_ == Life::lives && entry.idx == record_.tail) {
    tail_met_ = true;
    report_.expect(seal == record_.tail_seal, problems.tail_other, entry.idx);
  }
  const Maybe<Seal> previous = entry.late ? Seal{} : previous_seal_;
  if (seal_key_.known && previous.known &&
      seal != seal_entry(seal_key_.value, previous.value, ns_, key_, entry)) {
    report_.add(problems.entry_seal, entry.idx);
  }
  if (entry.late) {
    late_sum_.value = add_seals(late_sum_.value, seal);
  } else {
    previous_seal_ = seal;
  }
}

void KeyCheck::check_entry_order(const Entry& entry) {
  if (last_idx_.known && entry.idx == last_idx_.value) {
    report_.add(problems.entry_repeated, entry.idx);
  }
  if (gap_begins_.known && entry.idx > gap_begins_.value) {
    report_.add(problems.entry_gap, gap_begins_);
  }
  last_idx_ = entry.idx;
  gap_begins_ = idx_after(entry.idx);
}

// Chained entries were stored in time order, so a falling epoch there is an error. A later owner
// may fill an earlier gap, so next to a late entry it is only information. Neither check relies on
// the checksum key, which anyone who edits the file can read.
void KeyCheck::check_entry_epoch(const Entry& entry) {
  if (!entry.late && entry.epoch < highest_in_chain_) {
    report_.add(problems.entry_epoch_falls, entry.idx);
  } else if (entry.epoch < highest_epoch_) {
    report_.add(problems.entry_epoch_below, entry.idx);
  }
  if (!entry.late) {
    highest_in_chain_ = std::max(highest_in_chain_, entry.epoch);
  }
  highest_epoch_ = std::max(highest_epoch_, entry.epoch);
}

void KeyCheck::check_entry_owner(const Entry& entry) {
  if (entry.epoch > record_.epoch) {
    return report_.add(problems.entry_above_record, entry.idx);
  }
  // A claim notes the newest entry, so what came behind that is the owner's. And an epoch has only
  // one writer.
  const bool is_owners = entry.epoch == record_.epoch && entry.writer == record_.writer;
  const bool must_be_owners =
      entry.idx > record_.tail || (entry.epoch == record_.epoch && !is_nobody(record_.writer));
  report_.expect(is_owners || !must_be_owners, problems.entry_foreign, entry.idx);
}

void KeyCheck::take_value(const Row& row) {
  if (!take_names(row, problems.value_name, problems.value_index)) {
    return;
  }
  if (life_ == Life::none) {
    report_.add(problems.value_no_record);
  }
  if (life_ == Life::deleted) {
    return report_.add(problems.value_dead);
  }
  const std::string_view name = name_at(row, col_value_name);
  if (name.empty()) {
    return report_.add(problems.value_name);
  }
  report_.expect(text_at(row, col_value_indexed_name) == name, problems.value_index);
  StoredValue value;
  Seal seal{};
  if (!read_epoch(row, col_value_epoch, value.epoch)) {
    report_.add(problems.value_epoch);
  } else if (!read_columns(row, col_value_writer, value.writer, AsBlob{value.value}, seal) ||
             !writer_fits(value.epoch, value.writer)) {
    report_.add(problems.value_content);
  } else if (seal_key_.known && seal != seal_value(seal_key_.value, ns_, key_, name, value)) {
    report_.add(problems.value_seal);
  }
}

void KeyCheck::check_log_complete() {
  if (life_ != Life::lives) {
    return;
  }
  if (record_.tail > record_.trimmed && !tail_met_) {
    const bool ends_before = !last_idx_.known || last_idx_.value < record_.tail;
    report_.add(ends_before ? problems.tail_short : problems.tail_gone, record_.tail);
  }
  if (late_sum_.known && late_sum_.value != record_.late_sum) {
    report_.add(problems.late_sum);
  }
}

}  // namespace fence
