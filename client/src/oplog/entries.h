// Entries as the engines take them and give them.
#ifndef FENCE_CLIENT_ENTRIES_H
#define FENCE_CLIENT_ENTRIES_H

#include <utility>
#include <vector>

#include "fence/log.h"

namespace fence {
inline namespace client {

// The arguments idxs and payloads of fenced_append_many.
std::pair<Value, Value> encode_entries(Engine engine, const std::vector<Entry>& entries);

// From the rows of oplog_read.
std::vector<Entry> decode_entries(const Result& result);

}  // namespace client
}  // namespace fence

#endif
