// fence_version and fence_capabilities say what is loaded, and whether main is fenced.
#include "core/state/lineage.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

struct Capabilities {
  JournalMode journal;
  Maybe<int64_t> format;
  bool fencing = false;
  Refusal fault;  // It says why main is not fenced, or not wholly.
};

Capabilities read_capabilities(Call& call) {
  Capabilities found;
  found.journal = read_journal_mode(call);
  const Installed installed = find_installed(call);
  if (!call.ok()) {
    return found;
  }
  Refusal& fault = found.fault;
  fault.reason = storage_fault(call.connection(), found.journal);
  if (installed == Installed::yes) {
    found.format = fault.number = read_format(call);
  }
  if (fault.reason == nullptr) {
    fault.reason = installed == Installed::yes  ? judge_format(found.format.value)
                   : installed == Installed::no ? &reasons::not_installed
                                                : &reasons::partly_installed;
  }
  if (fault.reason == nullptr) {
    const int64_t generation = look_at_control(call).generation;
    fault.reason = judge_generation(generation, call.connection()->min_generation);
    fault.number = generation;
  }
  found.fencing = fault.reason == nullptr;
  if (found.fencing && !marker_stands(call)) {
    fault.reason = &reasons::marker_missing;
  }
  return found;
}

bool is_defensive(sqlite3* db) {
  int defensive = 0;
  sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, -1, &defensive);
  return defensive != 0 && has_shadow_tables();
}

void put_flag(JsonText& json, const char* member, bool value) {
  json.put(member);
  json.put(value ? "true" : "false");
}

void put_text_or_null(JsonText& json, const char* member, std::string_view text) {
  json.put(member);
  if (text.empty()) {
    json.put("null");
  } else {
    json.put_name(text);
  }
}

void put_reason(JsonText& json, const Refusal& fault) {
  char text[message_capacity];
  TextSink sink(text, sizeof text);
  if (fault.reason != nullptr) {
    render_text(fault, &sink);
  }
  put_text_or_null(json, ",\"reason\":", {text, sink.size()});
}

}  // namespace

void fence_version(sqlite3_context* context, int /*count*/, sqlite3_value** /*values*/) {
  sqlite3_result_text(context, FENCE_VERSION, -1, SQLITE_STATIC);
}

FENCE_FUNCTION(fence_capabilities, .answers_when_doomed = true) {
  const Capabilities found = read_capabilities(call);
  if (!call.ok()) {
    return;
  }
  JsonResult json(call.context());
  json.put("{\"engine\":\"sqlite\"");
  put_text_or_null(json, ",\"engine_version\":", sqlite3_libversion());
  put_text_or_null(json, ",\"fence_version\":", FENCE_VERSION);
  json.put(",\"format\":");
  json.put_number_or_null(found.format);
  put_flag(json, ",\"fencing\":", found.fencing);
  put_reason(json, found.fault);
  json.put(",\"policy\":\"local\"");
  put_text_or_null(json, ",\"journal_mode\":", found.journal.name);
  // A grant needs no flush only in WAL mode. There, a crash of the process loses nothing, and a
  // power cut loses the grant together with its holder.
  put_flag(json, ",\"grant_flushes\":", !found.journal.is("wal"));
  put_flag(json, ",\"authorizer\":", call.connection()->authorizer);
  put_flag(json, ",\"defensive\":", is_defensive(call.db()));
  json.put(",\"edition\":\"extension\",\"lacks\":[]}");
  json.finish();
}

}  // namespace fence
