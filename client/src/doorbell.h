// Wakes a thread that also waits for a socket.
#ifndef FENCE_CLIENT_DOORBELL_H
#define FENCE_CLIENT_DOORBELL_H

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <system_error>

#include "client/src/clock.h"

namespace fence {
inline namespace client {

class Doorbell {
 public:
  Doorbell() {
    if (event_ < 0) {
      throw std::system_error(errno, std::generic_category(), "eventfd");
    }
  }
  Doorbell(const Doorbell&) = delete;
  ~Doorbell() { ::close(event_); }

  void ring() const noexcept { eventfd_write(event_, 1); }

  // Until it rings or has rung, the socket (-1: none) can be read, or the time has come; or sooner.
  void wait(int socket, Instant end) const noexcept {
    pollfd both[] = {{event_, POLLIN, 0}, {socket, POLLIN, 0}};
    poll(both, 2, static_cast<int>(nap_until(end).count()));
    eventfd_t rings = 0;
    eventfd_read(event_, &rings);
  }

 private:
  int event_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
};

}  // namespace client
}  // namespace fence

#endif
