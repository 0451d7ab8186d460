#include "client/src/url.h"

#include <charconv>
#include <filesystem>
#include <set>
#include <sstream>

namespace fence {
inline namespace client {

namespace {

namespace fs = std::filesystem;

[[noreturn]] void reject_memory() {
  throw ProgrammingError(
      "sqlite: URL must contain a file path, because connections cannot share an in-memory "
      "database");
}

bool skip(std::string_view prefix, std::string* text) {
  const bool found = text->rfind(prefix, 0) == 0;
  text->erase(0, found ? prefix.size() : 0);
  return found;
}

// A % that begins no escape stands for itself. So does %00, which would cut the path short.
std::string decoded(const std::string& text) {
  std::string plain;
  for (size_t at = 0; at < text.size(); ++at) {
    unsigned char byte = 0;
    const char* digits = text.data() + at + 1;
    const bool escape = text[at] == '%' && at + 2 < text.size() &&
                        std::from_chars(digits, digits + 2, byte, 16).ptr == digits + 2 &&
                        byte != 0;
    plain += escape ? static_cast<char>(byte) : text[at];
    at += escape ? 2 : 0;
  }
  return plain;
}

// Other parameters are meant for the application's driver. They never reach SQLite, where nolock or
// immutable would switch off the locking that fencing depends on.
void apply_parameters(const std::string& query, Place* place) {
  std::istringstream parameters(query);
  for (std::string one; std::getline(parameters, one, '&');) {
    if (one == "mode=memory" || one == "vfs=memdb") {
      reject_memory();
    }
    if (skip("mode=", &one)) {
      if (one != "ro" && one != "rw" && one != "rwc") {
        throw ProgrammingError("mode in a sqlite: URL must be ro, rw or rwc");
      }
      place->may_write = one != "ro";
      place->may_create = one == "rwc";
    }
  }
}

// The length of the leading part that exists as it is written. An existing file can have ? or %
// in its name, and a second file would give each key a second owner.
size_t literal_length(const std::string& path) {
  std::error_code ignored;
  if (fs::exists(path, ignored)) {
    return path.size();
  }
  size_t length = 0;
  for (size_t slash = path.find('/');
       slash != std::string::npos && fs::is_directory(path.substr(0, slash + 1), ignored);
       slash = path.find('/', length)) {
    length = slash + 1;
  }
  return length;
}

// SQLAlchemy reads sqlite:///app.db as a relative path.
bool may_be_meant_as_relative(const std::string& absolute) {
  std::error_code ignored;
  return !fs::exists(absolute, ignored) &&
         (absolute.starts_with("/.") || fs::exists(absolute.substr(1), ignored));
}

bool has_space_around(const std::string& name) {
  const std::string_view spaces = " \t\r\n";
  return !name.empty() && (spaces.contains(name.front()) || spaces.contains(name.back()));
}

// rest: what follows the scheme.
Place locate_file(std::string rest) {
  if (literal_length(rest) == 0) {
    skip("file:", &rest);
  }
  // Drivers agree that sqlite://app.db is relative, since a file has no host.
  const bool has_three_slashes = rest.starts_with("///");
  if (skip("//", &rest)) {
    if (skip("localhost/", &rest)) {
      rest.insert(0, "/");
    } else if (rest.find('@') < rest.find_first_of("/?")) {
      throw ProgrammingError(
          "sqlite: URL must not contain a user or a host; hint: use sqlite:relative.db or "
          "sqlite:/absolute.db");
    }
  }
  Place place{Engine::sqlite, ""};
  const size_t literal = literal_length(rest);
  const size_t query = rest.find('?', literal);
  if (query != std::string::npos) {
    apply_parameters(rest.substr(query + 1), &place);
  }
  const std::string path = rest.substr(0, literal) + decoded(rest.substr(literal, query - literal));
  if (path.empty() || path == ":memory:" || path == "/:memory:") {
    reject_memory();
  }
  // In a second file, each key would have a second owner.
  if (has_space_around(rest.substr(0, query))) {
    throw ProgrammingError(
        "the path in a sqlite: URL must not begin or end with white space; hint: a file with "
        "Windows line endings adds a carriage return to each value");
  }
  if (has_three_slashes && may_be_meant_as_relative(path)) {
    throw ProgrammingError(
        "three slashes in a sqlite: URL begin an absolute path, unlike in SQLAlchemy, and that "
        "file "
        "does not exist; hint: use sqlite:relative.db or sqlite:/absolute.db");
  }
  // Later connections must find the same file, wherever the process has gone by then.
  place.name = fs::absolute(path);
  return place;
}

// Any other schema would change which tables the caller's statements mean, so libpq refuses it.
std::string without_foreign_parameters(const std::string& url) {
  const size_t query = parameters_at(url);
  std::istringstream parameters(url.substr(query));
  std::string kept = url.substr(0, query);
  for (std::string one; std::getline(parameters, one, '&');) {
    if (one != "schema=public" && !only_tunes_a_driver(one.substr(0, one.find('=')))) {
      kept += (kept.size() == query ? "" : "&") + one;
    }
  }
  return kept;
}

}  // namespace

bool only_tunes_a_driver(const std::string& name) {
  static const std::set<std::string> names = {
      // Prisma and pg
      "connection_limit", "pool_timeout", "pgbouncer", "statement_cache_size", "socket_timeout",
      "max_connection_lifetime", "max_idle_connection_lifetime", "uselibpqcompat",
      // SQLAlchemy
      "async_fallback", "prepared_statement_cache_size", "prepare_threshold",
      // pgx and lib/pq
      "binary_parameters", "default_query_exec_mode", "description_cache_capacity",
      "disable_prepared_binary_result", "min_read_buffer_size", "pool_health_check_period",
      "pool_max_conn_idle_time", "pool_max_conn_lifetime", "pool_max_conn_lifetime_jitter",
      "pool_max_conns", "pool_min_conns", "pool_min_idle_conns", "prefer_simple_protocol",
      "statement_cache_capacity", "statement_cache_mode",
      // JDBC
      "assumeMinServerVersion", "autosave", "binaryTransfer", "cancelSignalTimeout",
      "characterEncoding", "defaultRowFetchSize", "hostRecheckSeconds", "loadBalanceHosts",
      "loggerLevel", "loginTimeout", "preferQueryMode", "preparedStatementCacheQueries",
      "preparedStatementCacheSizeMiB", "prepareThreshold", "reWriteBatchedInserts", "socketTimeout",
      "stringtype", "tcpKeepAlive", "useUnicode",
      // Supabase
      "supa"};
  return names.count(name) > 0;
}

// As in libpq, a password can contain a `?`.
size_t parameters_at(const std::string& url) {
  const size_t user_end = url.find_first_of("@/", url.find("//") + 2);
  const size_t mark = url.find('?', user_end < url.size() && url[user_end] == '@' ? user_end : 0);
  return mark == std::string::npos ? url.size() : mark + 1;
}

Place locate(const std::string& url) {
  if (std::string rest = url; url.find('\0') == std::string::npos) {
    if (skip("postgresql://", &rest) || skip("postgres://", &rest)) {
      return {Engine::postgresql, without_foreign_parameters(url)};
    }
    if (skip("sqlite:", &rest) || skip("sqlite3:", &rest) || skip("file:", &rest)) {
      return locate_file(rest);
    }
  }
  throw ProgrammingError("database URL must begin with postgresql:// or sqlite:");
}

}  // namespace client
}  // namespace fence
