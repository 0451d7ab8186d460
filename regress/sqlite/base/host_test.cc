// Two copies of SQLite in one process, as where a package brings its own: calls of one must never
// go to the other.
// It needs RTLD_DEEPBIND, which AddressSanitizer forbids.
// marks: plain_build
#include <dlfcn.h>

#include <filesystem>
#include <utility>

#include "regress/sqlite/harness.h"

namespace fence::test {
namespace {

// The library that these tests are linked with, loaded once more from a file of its own.
class SecondSqlite {
 public:
  SecondSqlite() {
    Dl_info info{};
    if (dladdr(reinterpret_cast<void*>(sqlite3_open), &info) == 0) {
      return;
    }
    const std::string copy = directory_.file("second.so");
    std::filesystem::copy_file(std::filesystem::canonical(info.dli_fname), copy);
    library_ = dlopen(copy.c_str(), RTLD_NOW | RTLD_LOCAL | RTLD_DEEPBIND);
  }
  ~SecondSqlite() {
    if (db_ != nullptr) {
      close();
    }
  }
  SecondSqlite(const SecondSqlite&) = delete;
  SecondSqlite& operator=(const SecondSqlite&) = delete;

  bool there() const { return library_ != nullptr; }

  // The error of loading Fence on a new connection, or an empty text.
  std::string open() {
    char* message = nullptr;
    find<decltype(sqlite3_open)>("sqlite3_open")(":memory:", &db_);
    find<decltype(sqlite3_enable_load_extension)>("sqlite3_enable_load_extension")(db_, 1);
    const int rc = find<decltype(sqlite3_load_extension)>("sqlite3_load_extension")(
        db_, extension_path().c_str(), nullptr, &message);
    std::string text = message == nullptr ? "" : message;
    find<decltype(sqlite3_free)>("sqlite3_free")(message);
    return rc == SQLITE_OK || !text.empty() ? text : "no message";
  }
  int run(const char* sql) {
    return find<decltype(sqlite3_exec)>("sqlite3_exec")(db_, sql, nullptr, nullptr, nullptr);
  }
  int close() {
    return find<decltype(sqlite3_close)>("sqlite3_close")(std::exchange(db_, nullptr));
  }

 private:
  template <typename Function>
  Function* find(const char* name) const {
    return reinterpret_cast<Function*>(dlsym(library_, name));
  }

  TemporaryDirectory directory_;
  void* library_ = nullptr;
  sqlite3* db_ = nullptr;
};

const char refusal[] =
    "error during initialization: ZF012 configuration: Fence is already in use by another copy of "
    "SQLite in this process";

TEST(Host, another_copy_of_sqlite_is_refused_while_the_first_has_connections) {
  SecondSqlite second;
  ASSERT_TRUE(second.there()) << dlerror();
  {
    Database first;
    EXPECT_EQ(second.open(), refusal);
    EXPECT_NE(second.run("SELECT fence_version()"), SQLITE_OK);
    EXPECT_EQ(second.close(), SQLITE_OK);
    EXPECT_OK(first, claim("k", 1, w1) + ";" + append("k", 1, w1, 1, "a"));
    EXPECT_TRUE(succeeded(first.load())) << "it may load again";
  }

  ASSERT_EQ(second.open(), "") << "the first is gone";
  EXPECT_EQ(second.run("SELECT fence_install()"), SQLITE_OK);
  Database plain(":memory:", Setup::plain);
  EXPECT_EQ(plain.load().message, refusal);
  EXPECT_EQ(second.run("SELECT fence_install()"), SQLITE_OK);
  EXPECT_EQ(second.close(), SQLITE_OK);
  EXPECT_TRUE(succeeded(plain.load()));
  EXPECT_OK(plain, "SELECT fence_install()");
}

}  // namespace
}  // namespace fence::test
