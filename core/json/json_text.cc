#include "core/json/json_text.h"

namespace fence {

void JsonText::put(std::string_view json) noexcept {
  if (!json.empty()) {
    append_(this, json);
    last_ = json.back();
  }
}

void JsonText::next_element() noexcept { put(last_ == '[' ? "" : ","); }

void JsonText::put_name(std::string_view name) noexcept {
  char buffer[message_capacity];
  TextSink sink(buffer, sizeof buffer);
  sink.put_json(name);
  put({buffer, sink.size()});
}

void JsonText::put_integer(int64_t number) noexcept {
  char digits[24];
  TextSink sink(digits, sizeof digits);
  sink.put_number(number);
  put({digits, sink.size()});
}

void JsonText::put_number_or_null(const Maybe<int64_t>& number) noexcept {
  if (!number.known) {
    put("null");
    return;
  }
  put("\"");
  put_integer(number.value);
  put("\"");
}

void JsonText::put_members(const Refusal& refusal) noexcept {
  char buffer[message_capacity];
  TextSink sink(buffer, sizeof buffer);
  render_detail_members(refusal, &sink);
  put({buffer, sink.size()});
}

}  // namespace fence
