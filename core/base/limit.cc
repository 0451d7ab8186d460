#include "core/base/limit.h"

namespace fence {
namespace reasons {

const Reason long_payload = {Code::out_of_range, "payload or value is longer than %n bytes",
                             "split it, or store it elsewhere and keep a reference to it"};
const Reason long_batch = {Code::out_of_range,
                           "payloads of the batch are longer than %n bytes in total",
                           "append smaller batches, in one transaction if they belong together"};
const Reason many_entries = {Code::out_of_range, "batch has more than %n entries",
                             "append smaller batches, in one transaction if they belong together"};

}  // namespace reasons
}  // namespace fence
