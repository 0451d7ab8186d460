// What must not compile: each line with a number, when SHORTCUT is that number
// (regress/client/test_client.py). Without one all of it does.
#include <fence/client.h>

void serve(const fence::Log& log, const fence::Invocation& invocation) {
  invocation.publish(log.append("finished"), "result");
#if SHORTCUT == 1
  invocation.accept(log.add("started"));
#elif SHORTCUT == 2
  invocation.publish({}, "result");
#elif SHORTCUT == 3
  invocation.acknowledge_cancel(fence::Receipt{1, 1});
#elif SHORTCUT == 4
  invocation.publish("result");
#elif SHORTCUT == 5
  fence::Database::open("sqlite:fencing-has-no-default");
#endif
}
