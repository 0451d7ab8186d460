// What the client library sends when it locks a key whose delegation it still has.
// usage: held_lock URL TIMES. Prints the messages up to the first lock, those of all the later
// ones, and the seconds that these took.
#include <fence/client.h>
#include <sys/socket.h>

#include <atomic>
#include <chrono>
#include <iostream>
#include <thread>

namespace {
std::atomic<long> messages{0};
}  // namespace

// libpq finds this one before that of the C library.
extern "C" ssize_t send(int socket, const void* bytes, size_t size, int flags) {
  ++messages;
  return sendto(socket, bytes, size, flags, nullptr, 0);
}

int main(int count, char** arguments) try {
  if (count != 3) {
    throw std::invalid_argument("usage: held_lock URL TIMES");
  }
  const auto database = fence::Database::open(arguments[1], fence::Fencing::required);
  const fence::Locks locks(database);
  const auto lock_and_unlock = [&] { const auto held = locks.lock("bench", "held"); };
  lock_and_unlock();
  // For a second after a grant the library asks for recalls, although it listens for them.
  std::this_thread::sleep_for(std::chrono::milliseconds(1500));
  const long first = messages.exchange(0);
  const auto begin = std::chrono::steady_clock::now();
  for (int left = std::stoi(arguments[2]); left > 0; --left) {
    lock_and_unlock();
  }
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
  std::cout << first << ' ' << messages << ' ' << took.count() << '\n';
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
