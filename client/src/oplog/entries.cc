#include "client/src/oplog/entries.h"

namespace fence {
inline namespace client {

namespace {

void put_int32(size_t number, std::string* out) {
  for (int shift = 24; shift >= 0; shift -= 8) {
    out->push_back(static_cast<char>(number >> shift));
  }
}

}  // namespace

// Both engines take each payload behind its length. PostgreSQL's binary form of an array has a
// header before them: dimensions, whether there are NULLs, the type (bytea), size, lower bound.
std::pair<Value, Value> encode_entries(Engine engine, const std::vector<Entry>& entries) {
  std::string idxs;
  std::string payloads;
  if (engine == Engine::postgresql) {
    for (const size_t word : std::initializer_list<size_t>{1, 0, 17, entries.size(), 1}) {
      put_int32(word, &payloads);
    }
  }
  for (const Entry& entry : entries) {
    idxs += (idxs.empty() ? "" : ",") + std::to_string(entry.idx);
    put_int32(entry.payload.size(), &payloads);
    payloads += entry.payload;
  }
  return {engine == Engine::postgresql ? "{" + idxs + "}" : "[" + idxs + "]",
          Value::bytes(std::move(payloads))};
}

std::vector<Entry> decode_entries(const Result& result) {
  std::vector<Entry> entries;
  entries.reserve(result.rows.size());
  for (const Values& row : result.rows) {
    const Value& epoch = row.at(1);
    entries.push_back({row.at(0).integer(),
                       epoch.is_null() ? std::nullopt : std::optional(epoch.integer()),
                       row.at(2).text()});
  }
  return entries;
}

}  // namespace client
}  // namespace fence
