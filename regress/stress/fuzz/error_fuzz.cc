// Feeds arbitrary bytes to the client library as what an engine has said of an error.
#include <cstdint>
#include <cstdlib>

#include "client/src/failure.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string said(data, data + size);
  fence::sqlite_error(static_cast<int>(size), said, true);
  fence::postgresql_error(said.substr(0, 5), said, said);
  // Whatever follows its code, a refusal stays one.
  for (const fence::Error& error :
       {fence::sqlite_error(5, "ZF001" + said, true),
        fence::postgresql_error("ZF001", "", "{\"stored_epoch\":" + said + "}")}) {
    if (error.kind() != fence::ErrorKind::refused || error.code() != fence::Code::stale_epoch) {
      std::abort();
    }
  }
  return 0;
}
