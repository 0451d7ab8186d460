#include "regress/client/scene.h"

#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <filesystem>
#include <fstream>
#include <thread>

namespace fence::test {

void await(const std::function<bool()>& condition, const char* what) {
  for (const Instant end = now() + 30s; !condition(); std::this_thread::sleep_for(2ms)) {
    ASSERT_TRUE(now() < end) << "it did not come to pass: " << what;
  }
}

void let_pass(Duration time) {
  const Instant end = now() + time;
  AWAIT(now() > end);
}

std::string outcome(const Action& action) {
  try {
    action();
    return "ok";
  } catch (const Error& error) {
    return to_string(error.kind()) + (error.code() == Code::none ? "" : " " + error.detail().state);
  }
}

std::future<std::string> meanwhile(const Action& action) {
  return std::async(std::launch::async, outcome, action);
}

void Events::add(const std::string& event) {
  const std::lock_guard lock(mutex_);
  events_.push_back(event);
}

Texts Events::all() const {
  const std::lock_guard lock(mutex_);
  return events_;
}

int Events::count(const std::string& text) const {
  const std::lock_guard lock(mutex_);
  return std::count_if(events_.begin(), events_.end(), [&](const std::string& event) {
    return event.find(text) != std::string::npos;
  });
}

void Barrier::pass() {
  reached = true;
  AWAIT(open);
}

Proxy::Proxy() {
  int ends[2];
  EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, ends[1], STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
  const char* words[] = {
      "sh", "-c", "exec /usr/bin/python3 regress/support/proxy.py \"$PGHOST/.s.PGSQL.$PGPORT\"",
      nullptr};
  EXPECT_EQ(posix_spawnp(&process_, "sh", &files, nullptr, const_cast<char**>(words), environ), 0);
  posix_spawn_file_actions_destroy(&files);
  close(ends[1]);
  socket_ = ends[0];
  port = order("");
}

Proxy::~Proxy() {
  close(socket_);
  waitpid(process_, nullptr, 0);
}

int Proxy::order(const std::string& line) {
  if (!line.empty()) {
    dprintf(socket_, "%s\n", line.c_str());
  }
  std::string answer;
  for (char digit = 0; read(socket_, &digit, 1) == 1 && digit != '\n';) {
    answer += digit;
  }
  return std::stoi(answer);
}

namespace {

const char* sql_edition() { return getenv("FENCE_SQL_EDITION"); }

// On the SQL edition, PGUSER is the application's role.
std::string as_administrator(const std::string& url) {
  return sql_edition() == nullptr ? url : url + "?user=installer";
}

void install_sql_edition(const std::string& url) {
  std::string script;
  std::getline(std::ifstream(sql_edition()), script, '\0');
  const Database installer = Database::open(as_administrator(url), Fencing::unfenced);
  installer.query(script);
  installer.query("SELECT fence.fence_grant_writer('app')");
  installer.query("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO app");
}

const Database& server() {
  static const Database database = [] {
    if (Value(getenv("PGHOST")).text().find("/fence-p") == std::string::npos) {
      throw std::runtime_error("these tests need a throw-away server: make check-client");
    }
    Database opened = Database::open("postgresql://postgres@/postgres", Fencing::unfenced);
    opened.query("CREATE EXTENSION IF NOT EXISTS pg_stat_statements");
    return opened;
  }();
  return database;
}

std::string create_database(const std::string& name, const std::string& original) {
  server().query("CREATE DATABASE " + name + " TEMPLATE " + original + " STRATEGY file_copy" +
                 (sql_edition() == nullptr ? "" : " OWNER installer"));
  return "postgresql:///" + name;
}

void install(const std::string& url) {
  if (sql_edition() != nullptr) {
    install_sql_edition(url);  // which Options::install must then accept
  }
  Options options;
  options.install = true;
  Database::open(url, Fencing::required, options);
}

// A database with Fence, which all test programs on this server copy because that is faster than
// installing. A copy needs the original to have no session, and a pooler would keep one.
std::string installed_template() {
  const std::string name = "fence_client_template";
  if (server().query("SELECT 1 FROM pg_database WHERE datname = $1", {name}).rows.empty()) {
    install(create_database(name, "template1"));
    server().query(
        "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE datname = $1", {name});
  }
  return name;
}

}  // namespace

Scene::Scene() = default;

Scene::~Scene() {
  for (const std::string& name : made_) {
    if (on_sqlite()) {
      std::filesystem::remove_all(name);
    } else {
      server().query("DROP DATABASE " + name + " WITH (FORCE)");
    }
  }
}

std::string Scene::make_empty() { return make_copy("template1"); }

std::string Scene::make_copy(const std::string& original) {
  static int made = 0;
  const std::string name =
      "fence_client_test_" + std::to_string(getpid()) + "_" + std::to_string(++made);
  if (on_sqlite()) {
    std::filesystem::create_directory(made_.emplace_back(testing::TempDir() + name));
    std::fclose(std::fopen((made_.back() + "/db").c_str(), "w"));
    return "sqlite:" + made_.back() + "/db";
  }
  return create_database(made_.emplace_back(name), original);
}

std::string Scene::make_installed() {
  if (on_sqlite()) {
    std::string at = make_empty();
    install(at);
    return at;
  }
  std::string at = make_copy(installed_template());
  Database::open(as_administrator(at), Fencing::unfenced).query("SELECT fence.fence_test_reset()");
  return at;
}

Database Scene::other() const { return Database::open(as_administrator(url), Fencing::required); }

void Scene::Tap::see(Trace moment, std::string_view sql) {
  if (moment == Trace::sending) {
    sent.add(std::string(sql));
  }
  std::unique_lock lock(mutex);
  const auto hook = std::find_if(hooks.begin(), hooks.end(), [&](const Hook& one) {
    return one.moment == moment && sql.find(one.text) != std::string::npos;
  });
  if (hook != hooks.end()) {
    const Action action = hook->action;
    hooks.erase(hook);
    lock.unlock();
    EXPECT_EQ(outcome(action), "ok");
  }
}

Database Scene::watched(Options options, const std::string& at) {
  options.trace = [tap = tap_](Trace moment, std::string_view sql) { tap->see(moment, sql); };
  return Database::open(at.empty() ? url : at, Fencing::required, options);
}

std::string Scene::through(const Proxy& proxy) const {
  return url + "?port=" + std::to_string(proxy.port);
}

void Scene::when(Trace moment, const std::string& text, const Action& action) {
  const std::lock_guard lock(tap_->mutex);
  tap_->hooks.push_back({moment, text, action});
}

std::string Scene::ask(std::string sql, const Database* by) const {
  for (size_t at = 0; (at = sql.find('@')) != std::string::npos;) {
    sql.replace(at, 1, admin.qualified(""));
  }
  return (by == nullptr ? admin : *by).query(sql).value().text();
}

void Scene::set(const std::string& setting, int value) const {
  const std::string number = std::to_string(value);
  if (on_sqlite() || sql_edition() != nullptr) {
    ask("SELECT @fence_config('" + setting + "', " + number + ")");
  } else {
    ask("ALTER DATABASE " + made_[0] + " SET fence." + setting + " = " + number);
    ask("SET fence." + setting + " = " + number);
  }
}

void Scene::protect(const std::string& by, const Database* where) const {
  ask("CREATE TABLE item(id text PRIMARY KEY, n bigint NOT NULL)", where);
  ask("SELECT @fence_protect('item', 'n', '[\"id\"]', NULL, '" + by + "')", where);
}

Texts Scene::stored(const std::string& key) const {
  Texts payloads;
  for (const Entry& entry : read_log(admin, "n", key)) {
    payloads.push_back(entry.payload);
  }
  return payloads;
}

int64_t Scene::statements() const {
  int64_t count = 0;
  for (const std::string& sql : sent.all()) {
    count +=
        sql.find("executor_") == std::string::npos && sql.find("shard_re") == std::string::npos;
  }
  if (!on_sqlite() && sql_edition() == nullptr) {
    count += std::stoll(ask("SELECT sum(count) FROM @fence_stat WHERE code <> 'ZF021'"));
  }
  if (!on_sqlite()) {
    count += server()
                 .query(
                     "SELECT sum(calls) FROM pg_stat_statements JOIN pg_database d ON d.oid = dbid"
                     " WHERE datname = $1 AND query !~ 'fence_stat|executor_|shard_re'",
                     {made_[0]})
                 .value()
                 .integer();
  }
  return count;
}

void Scene::expect_latched(const Log& log, const std::string& as) {
  ASSERT_TRUE(log.latch());
  const Latch first = *log.latch();
  const int64_t before = statements();
  std::vector<Action> calls(100, [&] { log.add("late"); });
  calls.insert(
      calls.end(),
      {[&] { log.commit(); }, [&] { log.append("late"); }, [&] { log.read(INT64_MAX); },
       [&] { log.put("name", "late"); }, [&] { log.get("name"); }, [&] { log.remove("name"); },
       [&] { log.drop_prefix(1); }, [&] { log.check(); }, [&] { log.transact(nothing); },
       [&] { log.gate("late", [](const Receipt&) { ADD_FAILURE() << "the effect ran"; }); }});
  for (const Action& call : calls) {
    ASSERT_EQ(outcome(call), as);
  }
  EXPECT_FALSE(Log::commit_all({log})[0]);
  EXPECT_EQ(statements(), before);
  log.close();
  EXPECT_STREQ(log.latch()->why.what(), first.why.what());
  EXPECT_EQ(log.latch()->since, first.since);
}

Work increment(const std::string& key) {
  return [key](Transaction& transaction) {
    const Value before = transaction.query("SELECT n FROM item WHERE id = $1", {key}).value();
    transaction.query("INSERT INTO item VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET n = $2",
                      {key, before.is_null() ? 1 : before.integer() + 1});
  };
}

std::string engine_name(const testing::TestParamInfo<Engine>& info) {
  return info.param == Engine::sqlite ? "sqlite" : "postgresql";
}

}  // namespace fence::test
