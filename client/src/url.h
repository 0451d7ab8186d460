// Parses database URLs.
#ifndef FENCE_CLIENT_URL_H
#define FENCE_CLIENT_URL_H

#include <string>

#include "fence/database.h"

namespace fence {
inline namespace client {

struct Place {
  Engine engine;
  std::string name;  // the URL of a server, or the absolute path of a file
  // SQLite's mode= can only take these away.
  bool may_write = true;
  bool may_create = true;
};

// Throws ProgrammingError, which never repeats the URL because that can hold a password.
Place locate(const std::string& url);

// Whether this parameter of a PostgreSQL URL belongs to another driver or its pool, and can be
// ignored. None of them affects security, or selects a server, a database or a schema.
bool only_tunes_a_driver(const std::string& name);

// Where the parameters of a PostgreSQL URL begin, behind its `?`. The URL's size if it has none.
size_t parameters_at(const std::string& url);

}  // namespace client
}  // namespace fence

#endif
