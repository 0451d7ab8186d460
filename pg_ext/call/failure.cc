#include "pg_ext/call/failure.h"

#include "core/base/escape.h"
#include "core/lease/handover.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/evidence.h"

extern "C" {
#include "mb/pg_wchar.h"
#include "utils/guc.h"
}

namespace fence {

namespace {

int sqlstate_of(Code code) {
  const char* s = rule_of(code).sqlstate;
  return MAKE_SQLSTATE(s[0], s[1], s[2], s[3], s[4]);
}

// The four texts of an error, each rendered by core/.
struct Texts {
  char message[message_capacity];
  char detail[message_capacity];
  char hint[message_capacity];
};

// For the texts that contain the user's names.
void render_for_client(void (*render)(const Refusal&, TextSink*), const Refusal& refusal,
                       TextSink* out) {
  char utf8[message_capacity];
  TextSink whole(utf8, sizeof utf8);
  render(refusal, &whole);
  put_for_client({utf8, whole.size()}, out);
}

// Which table an error is about.
struct TableName {
  const char* schema = "fence";
  const char* table = "oplog_metadata";
};

// The server copies what it is given, so the texts may lie on the stack.
[[noreturn]] void raise(Code code, const Texts& texts, const TableName& name = {}) {
  count_error(code);
  ereport(ERROR, (errcode(sqlstate_of(code)), errmsg_internal("%s", texts.message),
                  errdetail_internal("%s", texts.detail), errhint("%s", texts.hint),
                  // The statement holds the writer, which is a secret: not in the log.
                  errhidestmt(true), errhidecontext(true),
                  err_generic_string(PG_DIAG_SCHEMA_NAME, name.schema),
                  err_generic_string(PG_DIAG_TABLE_NAME, name.table)));
  pg_unreachable();
}

void put_escape(pg_wchar letter, TextSink* out) {
  char escape[16];
  if (letter > 0xffff) {
    letter -= 0x10000;
    snprintf(escape, sizeof escape, "\\u%04x\\u%04x", 0xd800 + (letter >> 10),
             0xdc00 + (letter & 0x3ff));
  } else {
    snprintf(escape, sizeof escape, "\\u%04x", letter);
  }
  out->put(std::string_view(escape));
}

}  // namespace

// It would get an error about the letter instead of the refusal.
void put_for_client(std::string_view text, TextSink* out) {
  if (pg_get_client_encoding() == PG_UTF8) {
    out->put(text);
    return;
  }
  size_t at = 0;
  while (at < text.size()) {
    const auto* letter = reinterpret_cast<const unsigned char*>(text.data() + at);
    if (*letter < 0x80) {
      out->put(text[at]);
      ++at;
      continue;
    }
    put_escape(utf8_to_unicode(letter), out);
    at += static_cast<size_t>(pg_utf_mblen(letter));
  }
}

namespace {

void render(const Refusal& refusal, Texts* texts) {
  TextSink message(texts->message, sizeof texts->message);
  TextSink detail(texts->detail, sizeof texts->detail);
  TextSink hint(texts->hint, sizeof texts->hint);
  message.put(rule_of(refusal.code()).name);
  message.put(": ");
  render_for_client(render_text, refusal, &message);
  render_for_client(render_detail, refusal, &detail);
  render_hint(refusal, &hint);
}

[[noreturn]] void raise_refusal(const Refusal& refusal, const TableName& name) {
  Texts texts;
  render(refusal, &texts);
  raise(refusal.code(), texts, name);
}

}  // namespace

void raise_error(const Refusal& refusal) { raise_refusal(refusal, {}); }

void raise_warning(const Refusal& refusal) {
  Texts texts;
  render(refusal, &texts);
  ereport(WARNING, (errcode(sqlstate_of(refusal.code())),
                    errmsg_internal("%s (role %s, application %s)", texts.message,
                                    quoted_for_client(GetUserNameFromId(GetOuterUserId(), false)),
                                    quoted_for_client(application_name)),
                    errdetail_internal("%s", texts.detail), errhint("%s", texts.hint),
                    errhidestmt(true), errhidecontext(true)));
}

void amend_error(const Refusal& refusal) {
  Texts texts;
  render(refusal, &texts);
  count_error(refusal.code());
  errcode(sqlstate_of(refusal.code()));
  errmsg_internal("%s", texts.message);
  errdetail_internal("%s", texts.detail);
  errhint("%s", texts.hint);
  errhidestmt(true);
  errhidecontext(true);
}

void raise_error(const Refusal& refusal, Relation table) {
  raise_refusal(refusal,
                {get_namespace_name(RelationGetNamespace(table)), RelationGetRelationName(table)});
}

void raise_error(const Reason& reason, int64_t number) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.number = number;
  raise_error(refusal);
}

void raise_doomed(const Refusal& first) {
  Texts texts;
  TextSink message(texts.message, sizeof texts.message);
  TextSink detail(texts.detail, sizeof texts.detail);
  TextSink hint(texts.hint, sizeof texts.hint);
  message.put(rule_of(Code::transaction_refused).name);
  message.put(": ");
  render_for_client(render_doomed_text, first, &message);
  render_for_client(render_detail, first, &detail);
  render_doomed_hint(first, &hint);
  raise(Code::transaction_refused, texts);
}

namespace {

// put_call continues the line after the role.
template <typename PutCall>
void log_call(PutCall put_call) {
  char text[message_capacity];
  TextSink sink(text, sizeof text);
  sink.put("role ");
  put_quoted(GetUserNameFromId(GetUserId(), false), &sink);
  sink.put(' ');
  put_call(&sink);
  // The statement may have a writer in it.
  ereport(LOG_SERVER_ONLY, (errmsg_internal("%s", text), errhidestmt(true), errhidecontext(true)));
}

}  // namespace

void log_depose(std::string_view ns, std::string_view key, const Maybe<int64_t>& ended_epoch) {
  log_call([&](TextSink* out) { put_deposed(ns, key, ended_epoch, out); });
}

void log_override(const char* table) {
  log_call([&](TextSink* out) {
    out->put("called fence_override for table ");
    put_quoted(table, out);
  });
}

void log_reset(std::string_view ns, std::string_view key, int64_t before, int64_t epoch) {
  char detail[message_capacity];
  TextSink sink(detail, sizeof detail);
  sink.put("{\"namespace\":");
  put_quoted(ns, &sink);
  sink.put(",\"key\":");
  put_quoted(key, &sink);
  sink.put('}');
  ereport(LOG,
          (errmsg("fence_reset lowered the epoch of a key from " INT64_FORMAT " to " INT64_FORMAT,
                  before, epoch),
           errdetail_internal("%s", detail)));
}

const char* quoted_for_client(std::string_view name) {
  char utf8[6 * longest_name + 3];
  TextSink quoted(utf8, sizeof utf8);
  put_quoted(name, &quoted);
  char shown[sizeof utf8];
  TextSink sink(shown, sizeof shown);
  put_for_client({utf8, quoted.size()}, &sink);
  return pstrdup(shown);
}

void raise_busy() {
  ereport(ERROR,
          (errcode(ERRCODE_LOCK_NOT_AVAILABLE), errmsg("key is in use by another open transaction"),
           errhint("Retry after that transaction ends. Find it in fence_holders, or call "
                   "fence_evict to terminate it if it is idle."),
           errhidestmt(true), errhidecontext(true)));
  pg_unreachable();
}

void log_refusal(const Refusal& refusal) {
  note_refusal(refusal);
  if (!settings.log_refusals) {
    return;
  }
  char text[message_capacity];
  char detail[message_capacity];
  TextSink text_sink(text, sizeof text);
  TextSink detail_sink(detail, sizeof detail);
  render_text(refusal, &text_sink);
  render_detail(refusal, &detail_sink);
  ereport(LOG, (errmsg_internal("fence refused: %s %s: %s", rule_of(refusal.code()).sqlstate,
                                rule_of(refusal.code()).name, text),
                errdetail_internal("%s", detail), errhidestmt(true), errhidecontext(true)));
}

}  // namespace fence
