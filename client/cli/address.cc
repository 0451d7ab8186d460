#include "client/cli/address.h"

#include <libpq-fe.h>

#include <algorithm>
#include <map>
#include <memory>
#include <sstream>

#include "client/cli/arguments.h"
#include "client/cli/text.h"
#include "client/src/url.h"

namespace fence::cli {

namespace {

// Prisma and pg use libpq's scheme.
enum class Dialect { libpq, sqlalchemy, jdbc };
using Settings = std::map<std::string, std::string>;

bool begins(const std::string& text, const char* prefix) { return text.rfind(prefix, 0) == 0; }

// Empty if libpq cannot parse the address.
Settings settings_of(const std::string& address) {
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> parsed(
      PQconninfoParse(address.c_str(), nullptr), PQconninfoFree);
  Settings settings;
  for (const auto* one = parsed.get(); one != nullptr && one->keyword != nullptr; ++one) {
    if (one->val != nullptr) {
      settings[one->keyword] = one->val;
    }
  }
  return settings;
}

std::string percent_encoded(const std::string& text, std::string_view special) {
  std::string encoded;
  for (const char byte : text) {
    encoded += special.find(byte) == std::string_view::npos ? std::string{byte} : "%" + hex({byte});
  }
  return encoded;
}

void add_parameter(const std::string& parameter, std::string* query) {
  if (!parameter.empty()) {
    query->append(query->empty() ? "?" : "&").append(parameter);
  }
}

std::string from_keywords(const std::string& address) {
  std::string query;
  for (const auto& [name, value] : settings_of(address)) {
    add_parameter(name + "=" + percent_encoded(value, "%&=?#@+ "), &query);
  }
  if (query.empty()) {
    throw ProgrammingError(
        "invalid connection string; hint: use libpq's keywords, as in host=HOST dbname=DATABASE, "
        "and put a value with spaces in single quotes");
  }
  return "postgresql:///" + query;
}

// The command qualifies all its names, and finds the primary itself.
bool is_ignored(const std::string& name) {
  return only_tunes_a_driver(name) || name == "schema" || name == "currentSchema" ||
         name == "search_path" || name == "targetServerType";
}

// NAME=VALUE for libpq, or empty to omit it. An unknown one stays, so that connecting refuses it.
std::string for_libpq(const std::string& parameter) {
  static const Settings replaced = {{"targetServerType=primary", "target_session_attrs=read-write"},
                                    {"targetServerType=master", "target_session_attrs=read-write"},
                                    {"sslmode=no-verify", "sslmode=require"},
                                    {"sslaccept=accept_invalid_certs", ""},
                                    {"ssl=false", ""}};
  static const Settings renamed = {{"ApplicationName", "application_name"},
                                   {"channelBinding", "channel_binding"},
                                   {"connectTimeout", "connect_timeout"},
                                   {"gssEncMode", "gssencmode"}};
  const std::string name = parameter.substr(0, parameter.find('='));
  if (replaced.count(parameter) > 0) {
    return replaced.at(parameter);
  }
  if (renamed.count(name) > 0) {
    return renamed.at(name) + parameter.substr(name.size());
  }
  if (name == "sslaccept" || name == "sslidentity" || name == "sslfactory" ||
      name == "sslhostnameverifier") {
    throw ProgrammingError("invalid PostgreSQL URL: libpq has no parameter \"" + name +
                           "\"; hint: replace it with libpq's parameters for TLS, such as "
                           "sslmode=verify-full&sslrootcert=FILE");
  }
  return is_ignored(name) ? "" : parameter;
}

// SQLAlchemy repeats host=HOST:PORT, of which libpq would use only the last.
void add_hosts(const std::vector<std::string>& hosts, std::string* query) {
  std::string names;
  std::string ports;
  for (const std::string& host : hosts) {
    const size_t colon = host.find(':');
    const bool has_port = colon != std::string::npos && colon == host.rfind(':');
    names += "," + (has_port ? host.substr(0, colon) : host);
    ports += "," + (has_port ? host.substr(colon + 1) : "");
  }
  add_parameter(hosts.empty() ? "" : "host=" + names.substr(1), query);
  add_parameter(ports.size() == hosts.size() ? "" : "port=" + ports.substr(1), query);
}

std::string translated(const std::string& url, Dialect dialect) {
  const size_t start = parameters_at(url);
  if (start == url.size()) {
    return url;
  }
  std::string query;
  std::string ssl_mode;
  bool has_ssl_mode = false;
  std::vector<std::string> hosts;
  std::istringstream parameters(url.substr(start));
  for (std::string one; std::getline(parameters, one, '&');) {
    if (dialect == Dialect::libpq || one.empty()) {
      add_parameter(for_libpq(one), &query);
      continue;
    }
    const std::string name = one.substr(0, one.find('='));
    std::string value = one.substr(std::min(name.size() + 1, one.size()));
    std::replace(value.begin(), value.end(), '+', ' ');
    value = percent_encoded(value, "= ");
    has_ssl_mode = has_ssl_mode || name == "sslmode";
    if (name == "ssl") {
      // JDBC's ssl=true checks the certificate, and libpq's does not. asyncpg's value is a mode.
      ssl_mode = value.empty() || lowercase(value) == "true" ? "verify-full" : lowercase(value);
    } else if (name == "host" && dialect == Dialect::sqlalchemy) {
      hosts.push_back(value);
    } else {
      add_parameter(for_libpq(one.substr(0, name.size() + 1) + value), &query);
    }
  }
  add_hosts(hosts, &query);
  if (!has_ssl_mode && !ssl_mode.empty() && ssl_mode != "false") {
    add_parameter("sslmode=" + ssl_mode, &query);
  }
  return url.substr(0, start - 1) + query;
}

// None if the address is not one of PostgreSQL.
std::optional<std::string> postgresql_url(const std::string& address) {
  const size_t mark = address.find_first_of(":=");
  if (mark == std::string::npos) {
    return std::nullopt;
  }
  if (address[mark] == '=') {
    return from_keywords(address);
  }
  if (begins(address, "postgresql://") || begins(address, "postgres://")) {
    return translated(address, Dialect::libpq);
  }
  const std::string rest = address.substr(mark + 1);
  if (begins(address, "postgresql+") && begins(rest, "//")) {
    return translated("postgresql:" + rest, Dialect::sqlalchemy);
  }
  if (begins(address, "jdbc:postgresql://")) {
    return translated(rest, Dialect::jdbc);
  }
  return std::nullopt;
}

// With a wrong separator, a password becomes part of another setting, which errors would quote.
std::string checked_for_stray_password(const std::string& url) {
  Settings settings = settings_of(url);
  const std::string& host = settings["host"];
  const auto has = [](const std::string& text, const char* part) {
    return lowercase(text).find(part) != std::string::npos;
  };
  // The name of a socket can contain an @.
  bool stray = (has(host, "@") && host[0] != '@' && !has(host, ",@") && !has(host, "/")) ||
               settings["port"].find_first_not_of("0123456789, ") != std::string::npos;
  for (const auto& [name, value] : settings) {
    stray = stray || (!has(name, "password") && name != "options" && has(value, "password="));
  }
  if (stray) {
    throw ProgrammingError(
        "invalid PostgreSQL address; hint: write a URL as "
        "postgresql://USER:PASSWORD@HOST:PORT/DATABASE, percent-encode any %, /, @ or & in the "
        "password, and write parameters as ?NAME=VALUE&NAME=VALUE; separate keywords with spaces");
  }
  return url;
}

// Every source but DATABASE_URL, which belongs to the application and so comes last.
std::string address_in_environment() {
  if (std::string url = environment("FENCE_URL"); !url.empty()) {
    return url;
  }
  // libpq reads the variables itself. Without one of these it would guess a local server.
  const bool names_server =
      !(environment("PGHOST") + environment("PGHOSTADDR") + environment("PGSERVICE")).empty();
  return names_server ? "postgresql://" : environment(run_url_variable);
}

}  // namespace

std::string find_url(const std::optional<std::string>& option) {
  const std::string address = option.value_or(address_in_environment());
  const std::string fallback = option ? "" : environment("DATABASE_URL");
  if (const auto url = postgresql_url(address.empty() ? fallback : address)) {
    return checked_for_stray_password(*url);
  }
  // Frameworks differ on which file a SQLite URL names, and in a second file each key would have a
  // second owner.
  if (address.empty()) {
    throw ProgrammingError(
        std::string("no database specified") +
        (fallback.empty() ? "" : ", and DATABASE_URL is not an address of PostgreSQL") +
        "; hint: pass --url sqlite:PATH or --url postgresql://HOST/DATABASE, or set FENCE_URL, "
        "PGHOST or DATABASE_URL");
  }
  return begins(address, "jdbc:sqlite:") ? address.substr(address.find(':') + 1) : address;
}

std::string url_for_child(const std::string& url) {
  const Place place = locate(url);
  return (place.engine == Engine::sqlite ? "sqlite://" : "") + place.name;
}

}  // namespace fence::cli
