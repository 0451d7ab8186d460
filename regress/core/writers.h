// Two writers, and the greatest epoch, for the tests of who owns what.
#ifndef FENCE_REGRESS_UNIT_WRITERS_H
#define FENCE_REGRESS_UNIT_WRITERS_H

#include <cstdint>
#include <cstring>

#include "core/base/writer.h"

// Unnamed: the tests of the extension have writers of these names as text.
namespace fence::test {
namespace {

constexpr int64_t greatest = INT64_MAX;

WriterHash writer(unsigned char byte) {
  WriterHash hash = {};
  std::memset(hash.bytes, byte, sizeof hash.bytes);
  return hash;
}

const WriterHash w1 = writer(0x11);
const WriterHash w2 = writer(0x22);

}  // namespace
}  // namespace fence::test

#endif
