// Entries as the engines take them and give them.
#ifndef FENCE_CLIENT_ENTRIES_H
#define FENCE_CLIENT_ENTRIES_H

#include <utility>
#include <vector>

#include "client/src/pool.h"
#include "fence/log.h"

namespace fence {
inline namespace client {

// The arguments idxs and payloads of fenced_append_many.
std::pair<Value, Value> encode_entries(Engine engine, const std::vector<Entry>& entries);

// The value that holds a log's snapshot: the last idx that it covers in decimal, a newline, and the
// application's state.
constexpr const char* snapshot_name = "fence.snapshot";
Value encode_snapshot(int64_t idx, const std::string& state);
// Leaves only the state in the value, and returns the idx. DatabaseError if it has another form.
int64_t decode_snapshot(std::string* value);

// oplog_read.
Statement read_entries(const Pool& pool, const std::string& ns, const std::string& key,
                       int64_t from_idx, int64_t to_idx, size_t max);
// The same for one page of a replay: up to 1000 entries, and none after the one that reaches 4 MiB.
Statement read_page(const Pool& pool, const std::string& ns, const std::string& key,
                    int64_t from_idx, int64_t to_idx);

// From the rows of either.
std::vector<Entry> decode_entries(Result result);

// Throws DatabaseError if a trim is why these entries, which were read from from_idx, do not begin
// there. A from_idx of 0 asks for whatever remains. `read` runs the question in autocommit.
void require_none_skipped(const Pool& pool, const std::string& ns, const std::string& key,
                          int64_t from_idx, const std::vector<Entry>& entries,
                          const std::function<Result(const Statement&)>& read);

// Visits the entries of page(from_idx), then of the page after them, until one is empty.
void replay_pages(const std::function<std::vector<Entry>(int64_t)>& page, int64_t from_idx,
                  const Visit& visit);

}  // namespace client
}  // namespace fence

#endif
