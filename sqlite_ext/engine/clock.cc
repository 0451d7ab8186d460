#include "sqlite_ext/engine/clock.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

namespace {

const Reason no_boot_id = {Code::configuration, "could not read the boot ID, which leases require",
                           hints::no_boot_id};

int digit_of(char c) noexcept {
  if (c >= '0' && c <= '9') {
    return c - '0';
  }
  if (c >= 'A' && c <= 'F') {
    return c - 'A' + 10;
  }
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

// A UUID in its usual spelling.
bool parse_boot_id(std::string_view text, BootId* boot) noexcept {
  size_t digits = 0;
  for (const char c : text) {
    const int digit = digit_of(c);
    if (digit >= 0 && digits < 2 * sizeof boot->bytes) {
      unsigned char* byte = &boot->bytes[digits / 2];
      *byte = static_cast<unsigned char>(*byte << 4 | digit);
      ++digits;
    } else if (c != '-') {
      break;
    }
  }
  return digits == 2 * sizeof boot->bytes;
}

}  // namespace

BootId read_boot_id(Call& call) {
  BootId& known = call.connection()->boot;
  if (known == BootId() && call.ok()) {
    BootText text;
    BootId found;
    call.require(parse_boot_id(read_boot_text(text), &found), no_boot_id);
    known = call.ok() ? found : BootId();
  }
  return known;
}

namespace {

// The value of a column that holds as many bytes as the mark.
bool read_mark(sqlite3_value* value, Mark auto* mark) noexcept {
  const void* bytes = sqlite3_value_blob(value);
  const bool whole =
      bytes != nullptr && sqlite3_value_bytes(value) == static_cast<int>(sizeof mark->bytes);
  if (whole) {
    std::memcpy(mark->bytes, bytes, sizeof mark->bytes);
  }
  return whole;
}

void clock_of_views(sqlite3_context* context, int count, sqlite3_value** values) noexcept {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;
  }
  BootId boot;
  FileMark file;
  Call call(connection);
  const BootId here = read_boot_id(call);
  if (call.ok() && read_mark(values[0], &boot) && boot == here &&
      (count == 1 || (read_mark(values[1], &file) && is_open_here(connection, file)))) {
    sqlite3_result_int64(context, boot_ms());
  }
}

}  // namespace

int register_clock(Connection* connection) noexcept {
  int rc = SQLITE_OK;
  for (int arguments = 1; arguments <= 2 && rc == SQLITE_OK; ++arguments) {
    ++connection->references;
    rc = sqlite3_create_function_v2(connection->db, clock_name, arguments,
                                    SQLITE_UTF8 | (layer(Layer::innocuous) ? SQLITE_INNOCUOUS : 0),
                                    connection, clock_of_views, nullptr, nullptr,
                                    release_connection);
  }
  return rc;
}

bool clock_reached(Connection* connection) noexcept {
  return functions_reached(connection, "SELECT fence_clock_v1(0), fence_clock_v1(0, 0)", 2);
}

}  // namespace fence
