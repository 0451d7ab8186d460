#include "client/src/oplog/entries.h"

#include "client/src/access.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t page_entries = 1000;
constexpr size_t page_bytes = 4 << 20;

void put_int32(size_t number, std::string* out) {
  for (int shift = 24; shift >= 0; shift -= 8) {
    out->push_back(static_cast<char>(number >> shift));
  }
}

Statement call_read(const Pool& pool, const std::string& ns, const std::string& key,
                    int64_t from_idx, int64_t to_idx, size_t max) {
  Statement statement =
      pool.rows_of("oplog_read", {ns, key, from_idx, to_idx, std::min<uint64_t>(max, INT64_MAX)});
  statement.binary_rows = true;
  return statement;
}

bool is_unknown_function(const Error& error) {
  return error.detail().state == "42883" ||
         std::string_view(error.what()).starts_with("no such function");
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

Value encode_snapshot(int64_t idx, const std::string& state) {
  return Value::bytes(std::to_string(idx) + "\n" + state);
}

int64_t decode_snapshot(std::string* value) {
  int64_t idx = -1;
  const char* end = std::from_chars(value->data(), value->data() + value->size(), idx).ptr;
  if (idx < 0 || *end != '\n') {
    throw DatabaseError(std::string("the value ") + snapshot_name +
                        " was not stored by Batch::snapshot");
  }
  value->erase(0, end + 1 - value->data());
  return idx;
}

Statement read_entries(const Pool& pool, const std::string& ns, const std::string& key,
                       int64_t from_idx, int64_t to_idx, size_t max) {
  return pool.on_primary(call_read(pool, ns, key, from_idx, to_idx, max));
}

Statement read_page(const Pool& pool, const std::string& ns, const std::string& key,
                    int64_t from_idx, int64_t to_idx) {
  Statement statement = call_read(pool, ns, key, from_idx, to_idx, page_entries);
  if (pool.engine == Engine::postgresql) {
    // The server knows the length of a large payload without fetching it.
    statement.sql =
        "SELECT idx, epoch, payload FROM (SELECT *, pg_catalog.sum(pg_catalog.length(payload))"
        " OVER (ROWS UNBOUNDED PRECEDING) AS total FROM fence.oplog_read($1, $2, $3, $4, $5)) AS "
        "page"
        " WHERE total - pg_catalog.length(payload) < " +
        std::to_string(page_bytes);
  } else {
    statement.after_row = [total = size_t{0}](std::vector<Values>* rows) mutable {
      // A repeated statement starts again.
      total = (rows->size() == 1 ? 0 : total) + rows->back().at(2).text().size();
      return total < page_bytes;
    };
  }
  return pool.on_primary(std::move(statement));
}

void require_none_skipped(const Pool& pool, const std::string& ns, const std::string& key,
                          int64_t from_idx, const std::vector<Entry>& entries,
                          const std::function<Result(const Statement&)>& read) try {
  if (from_idx < 1 || (!entries.empty() && entries.front().idx == from_idx)) {
    return;
  }
  const Value trimmed = read(pool.on_primary(pool.call("oplog_trimmed", {ns, key}))).value();
  if (!trimmed.is_null() && from_idx <= trimmed.integer()) {
    throw DatabaseError("the log of the key " + name_of(ns, key) + " was trimmed through idx " +
                        std::to_string(trimmed.integer()) + ", so it cannot be read from idx " +
                        std::to_string(from_idx) +
                        "; hint: read a newer snapshot, or pass no first idx to read what remains");
  }
} catch (const ProgrammingError& error) {
  if (!is_unknown_function(error)) {  // Fence has it from 0.11.0 on.
    throw;
  }
}

void replay_pages(const std::function<std::vector<Entry>(int64_t)>& page, int64_t from_idx,
                  const Visit& visit) {
  for (;;) {
    const std::vector<Entry> entries = page(from_idx);
    for (const Entry& entry : entries) {
      visit(entry);
    }
    if (entries.empty() || entries.back().idx == INT64_MAX) {
      return;
    }
    from_idx = entries.back().idx + 1;
  }
}

std::vector<Entry> decode_entries(Result result) {
  std::vector<Entry> entries;
  entries.reserve(result.rows.size());
  for (Values& row : result.rows) {
    const Value& epoch = row.at(1);
    entries.push_back({row.at(0).integer(),
                       epoch.is_null() ? std::nullopt : std::optional(epoch.integer()),
                       Access::take_text(row.at(2))});
  }
  return entries;
}

}  // namespace client
}  // namespace fence
