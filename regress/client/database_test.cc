// Opening, values, kinds of errors, transactions, fork.
#include <sys/wait.h>

#include <filesystem>
#include <fstream>

#include "regress/client/scene.h"

namespace fence::test {
namespace {

using Databases = Scene;
ON_BOTH(Databases);
using Server = Scene;
ON(Server, Engine::postgresql);
using File = Scene;
ON(File, Engine::sqlite);

std::string message_of(const Action& action) {
  try {
    action();
  } catch (const ProgrammingError& error) {
    return error.what();
  }
  return "no error";
}

TEST(Url, ThatCannotBeIsRejectedAndNotRepeated) {
  for (const char* url : {"", "secret.db", "mysql://a:secret@b",
                          "sqlite:", "sqlite::memory:", "postgresql://a:secret@[b",
                          "postgresql://a:b/c?secret=d@e", "postgresql://?password=a&secret=b",
                          "postgresql://a:secret%@b", "postgresql://a:secret@b?c=secret"}) {
    const std::string message = message_of([&] { Database::open(url, Fencing::required); });
    EXPECT_NE(message, "no error");
    EXPECT_EQ(message.find("secret"), std::string::npos);
  }
  EXPECT_THROW(Database::open("sqlite:/nonexistent/db", Fencing::unfenced), ConnectionError);
  EXPECT_THROW(Database::open("postgresql://?host=/nonexistent", Fencing::unfenced),
               ConnectionError);
}

TEST(Errors, LostAnswerPassesButIsNotTransient) {
  EXPECT_TRUE(UnknownOutcome("no answer").passing());
  EXPECT_FALSE(UnknownOutcome("no answer").transient());
  EXPECT_FALSE(Refused("lost").passing());
}

TEST_P(Databases, RequiredFailsAtOpenAndNamesWhatToChange) {
  const std::string bare = make_empty();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "fence install",
                      message_of([&] { Database::open(bare, Fencing::required); }));
  EXPECT_EQ(OUTCOME(Database::open(bare, Fencing::unfenced)), "ok");
}

TEST_P(File, OldFormatIsRefusedUntilOptionsInstallUpgradesIt) {
  const std::string old = make_empty();
  std::filesystem::copy_file("regress/sqlite/fixtures/0.3.0.db", old.substr(old.find(':') + 1),
                             std::filesystem::copy_options::overwrite_existing);
  for (const Fencing fencing : {Fencing::required, Fencing::unfenced}) {
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "Fence in this database is older than 0.4.0;",
                        message_of([&] { Database::open(old, fencing); }));
  }
  Options installing;
  installing.install = true;
  EXPECT_EQ(OUTCOME(Database::open(old, Fencing::required, installing)), "ok");
}

TEST_P(Databases, UnfencedWritesOnlyWhereTheNamespaceAllowsIt) {
  const Database unfenced = Database::open(url, Fencing::unfenced);
  EXPECT_EQ(OUTCOME(Log::open(unfenced, "n", "k", 1).append("a")), "programming ZF012");
  ask("SELECT @fence_namespace_set('n', 'unfenced')");
  Log::open(unfenced, "n", "k", 1).append("a");
  const Log log = Log::open(unfenced, "n", "k", 1);
  EXPECT_EQ(log.append("b").idx(), 2);
  EXPECT_EQ(log.read().at(1).epoch, std::nullopt);
  EXPECT_THROW(Locks{unfenced}, ProgrammingError);
  EXPECT_THROW(Executor(unfenced, {}), ProgrammingError);
}

TEST_P(Databases, ValuesComeBackAsTheyWent) {
  const std::string bytes("\0\xff\\x00'", 7);
  const Result result =
      admin.query("SELECT $2 AS t, CAST($1 AS bigint), $3, CAST($4 AS text), 1 = 1, $5",
                  {INT64_MIN, "日本", Value::bytes(bytes), Value(), Value::bytes("")});
  const Values& row = result.rows.at(0);
  EXPECT_EQ(result.columns[0], "t");
  EXPECT_EQ(row[0].text(), "日本");
  EXPECT_EQ(row[1].integer(), INT64_MIN);
  EXPECT_EQ(row[2].text(), bytes);
  EXPECT_TRUE(row[3].is_null());
  EXPECT_EQ(row[4].integer(), 1);
  EXPECT_EQ(row[5].type(), Value::Type::bytes);
  EXPECT_THROW(row[3].integer(), ProgrammingError);
  EXPECT_EQ(Value(UINT64_MAX).text(), "18446744073709551615");
}

TEST_P(Server, TimesAreIsoWhateverTheDateStyle) {
  const Database german = watched({}, url + "?options=-cDateStyle%3DGerman");
  EXPECT_EQ(german.read("SELECT date '02.01.2026'").value().text(), "2026-01-02");
}

TEST_P(Databases, DetailIsFoundWhateverTheNames) {
  const std::string key = R"(a{b} {"code":"ZF002"})";
  take_over(2, key);
  const Detail detail = take_over(1, key).latch().value().why.detail();
  EXPECT_EQ(detail.key, key);
  EXPECT_EQ(detail.stored_epoch, 2);
}

TEST_P(Databases, MistakesAreProgrammingErrorsAndSpoilNoConnection) {
  for (const char* sql :
       {"SELEKT", "SELECT 1; SELECT 2", "SELECT $1", "BEGIN", "COPY (SELECT 1) TO STDOUT"}) {
    EXPECT_EQ(OUTCOME(admin.query(sql)), "programming") << sql;
  }
  EXPECT_EQ(OUTCOME(take_over(1, std::string("k\0x", 3))), "programming ZF010");
  EXPECT_EQ(OUTCOME(take_over(-1)), "programming ZF010");
  EXPECT_EQ(OUTCOME(take_over(1, "")), "programming ZF010");
  EXPECT_THROW(take_over(1, "\xff"), ProgrammingError);
  EXPECT_EQ(take_over(0).append("a").idx(), 1);
}

TEST_P(Databases, NothingIsCommittedBehindAnError) {
  ask("CREATE TABLE t(n int PRIMARY KEY)");
  const auto behind_insert = [&](const Work& more) {
    return OUTCOME(admin.transact([&](Transaction& transaction) {
      transaction.query("INSERT INTO t VALUES (1)");
      more(transaction);
    }));
  };
  EXPECT_EQ(behind_insert([](Transaction& t) { OUTCOME(t.query("INSERT INTO t VALUES (1)")); }),
            "database");
  for (const char* sql :
       {"ROLLBACK", "ROLLBACK AND CHAIN", "/* a /* b */ c */ -- d\n abort AND CHAIN"}) {
    EXPECT_EQ(behind_insert([&](Transaction& t) { OUTCOME(t.query(sql)); }), "programming") << sql;
  }
  EXPECT_EQ(behind_insert([&](Transaction&) { admin.query("SELECT 1"); }), "programming");
  EXPECT_THROW(behind_insert([](Transaction&) { throw 7; }), int);
  EXPECT_EQ(ask("SELECT count(*) FROM t"), "0");
  const auto undo_nothing = [](Transaction& t) {
    t.query("SAVEPOINT s");
    t.query("ROLLBACK TRANSACTION TO s");
  };
  EXPECT_EQ(behind_insert(undo_nothing), "ok");
}

TEST_P(Databases, BusyIsNoRefusalAndTheAppendMayBeRepeated) {  // pain 54
  Options options;
  options.timeout = on_sqlite() ? 50ms : 30s;
  options.backoff.attempts = 2;
  const Log log = Log::open(
      watched(options, on_sqlite() ? url : url + "?options=-clock_timeout%3D50"), "n", "k", 1);
  admin.transact([&](Transaction& transaction) {  // on SQLite BEGIN alone must take the lock
    if (!on_sqlite()) {
      transaction.query("LOCK fence_internal.entry");
    }
    EXPECT_THROW(log.append("a"), Busy);
  });
  EXPECT_EQ(sent.count("fenced_append"), 2);
  log.append("a");
  EXPECT_EQ(stored(), Texts{"a"});
}

// One that is inside the allocator of a sanitizer would leave it locked in the child.
bool other_threads_sleep() {
  int awake = 0;
  for (const auto& thread : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string stat;
    std::getline(std::ifstream(thread.path() / "stat"), stat);
    awake += stat.find(") S ") == std::string::npos;
  }
  return awake == 1;
}

TEST_P(Databases, ChildOfAForkSharesNothing) {
  ask("SELECT @shard_space_create('s', 1)");
  std::optional database = watched();
  std::optional log = Log::open(*database, "n", "k", 1);
  LockOptions quiet;
  quiet.listen = false;
  quiet.poll = 1h;
  std::optional<Locks> locks(std::in_place, *database, quiet);
  std::atomic<bool> polled = false;
  when(Trace::answered, "delegation_pending", [&] { polled = true; });
  std::optional lock = locks->lock("n", "k");
  ExecutorOptions options;
  options.space = options.address = "s";
  options.rebalance = false;
  std::optional<Executor> executor(std::in_place, *database, options);
  executor->start();
  const std::string writer = database->writer();
  AWAIT(polled && other_threads_sleep());
  const pid_t child = fork();
  if (child == 0) {
    alarm(30);
    bool apart = Texts{OUTCOME(log->append("child")), OUTCOME(database->writer()),
                       OUTCOME(locks->lock("n", "x")), OUTCOME(lock->transact(nothing)),
                       OUTCOME(executor->admit("k"))} == Texts(5, "programming");
    executor.reset();
    lock.reset();
    locks.reset();
    log.reset();
    database.reset();
    apart = apart && (on_sqlite() ? OUTCOME(other()) == "programming" : other().writer() != writer);
    _exit(apart ? 0 : 1);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
  EXPECT_EQ(log->append("parent").idx(), 1);
  EXPECT_EQ(OUTCOME(lock->transact(nothing), executor->renew()), "ok");
}

TEST_P(Server, SerializationFailureIsRetried) {
  ask("CREATE TABLE item(id text PRIMARY KEY, n bigint)");
  const Database database =
      watched({}, url + "?options=-cdefault_transaction_isolation%3Dserializable");
  const auto overtake = [&] { admin.transact(increment()); };
  when(Trace::sending, "INSERT", overtake);
  EXPECT_THROW(database.transact(increment()), SerializationFailure);
  when(Trace::sending, "INSERT", overtake);
  retry([&] { database.transact(increment()); });
  EXPECT_EQ(ask("SELECT n FROM item"), "3");
}

TEST_P(Server, ReadOnlyMeansConnectAgain) {  // pain 35
  const Database database = watched();
  const Log log = Log::open(database, "n", "k", 1);
  database.query("SET default_transaction_read_only = on");
  EXPECT_EQ(log.append("a").idx(), 1);
  EXPECT_EQ(sent.count("fenced_append"), 2);
}

TEST_P(Server, OwnershipIsNoMatterOfAConnection) {  // pains 13, 53
  const Database database = watched();
  const Log log = Log::open(database, "n", "k", 1);
  const auto end_session = [&] {
    ask("SELECT pg_terminate_backend(" + ask("SELECT pg_backend_pid()", &database) + ", 30000)");
  };
  end_session();
  EXPECT_EQ(OUTCOME(database.query("SELECT 1"), log.append("a")), "ok");
  end_session();
  take_over(2);
  EXPECT_EQ(OUTCOME(log.append("b")), "refused ZF001");
}

}  // namespace
}  // namespace fence::test
