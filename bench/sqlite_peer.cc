// One kind of call on SQLite, through Fence or through the plain design that it replaces. That
// design runs BEGIN IMMEDIATE, reads the epoch from a table of owners, writes, and commits.
//
//     sqlite_peer fence|peer CALL TIMES
//
// Callgrind counts the instructions of measured(). The program prints the bytes written in there.
#include <fstream>
#include <functional>
#include <iostream>
#include <map>

#include "bench/measure.h"

namespace {

constexpr int key_count = 8;
using Action = std::function<void()>;

int64_t bytes_written() {
  std::ifstream counters("/proc/self/io");
  std::string name;
  int64_t count = 0;
  while (counters >> name >> count && name != "wchar:") {
  }
  return count;
}

[[gnu::noinline]] void measured(const Action& action) { action(); }

// In every statement, ?1 is the key, ?2 its epoch, ?3 an idx or a list of them, and ?4 the bytes.
class Store {
 public:
  explicit Store(bool is_fenced) : is_fenced_(is_fenced), file_(folder_, "f", "NORMAL", is_fenced) {
    if (!is_fenced) {
      file_.run(
          "CREATE TABLE owner(namespace, key, epoch, PRIMARY KEY (namespace, key));"
          "CREATE TABLE entry(namespace, key, idx, epoch, payload, PRIMARY KEY (namespace, key, "
          "idx));"
          "CREATE TABLE value(namespace, key, name, epoch, value, PRIMARY KEY (namespace, key, "
          "name))");
    }
    for (int i = 0; i < key_count; ++i) {
      next_key();
      claim();
    }
  }

  void next_key() { at_ = (at_ + 1) % key_count; }

  void claim() {
    ++key().epoch;
    write("oplog_metadata_upsert", "", [&] {
      run("INSERT INTO owner VALUES ('n', ?1, ?2) ON CONFLICT DO UPDATE SET epoch = ?2");
    });
  }

  void append(int count) {
    const Action insert = [&] {
      for (int i = 0; i < count; ++i) {
        ++key().last;
        run("INSERT INTO entry VALUES ('n', ?1, ?3, ?2, ?4)");
      }
    };
    if (is_fenced_ && count > 1) {
      return append_many(count);
    }
    key().last += is_fenced_ ? 1 : 0;
    write("fenced_append", ", ?3, ?4", insert);
  }

  void put() {
    ++payload_[0];
    write("fenced_put", ", 'status', ?4", [&] {
      run("INSERT INTO value VALUES ('n', ?1, 'status', ?2, ?4)"
          " ON CONFLICT DO UPDATE SET epoch = ?2, value = ?4");
    });
  }

  void trim() {
    write("fenced_drop_prefix", ", ?3",
          [&] { run("DELETE FROM entry WHERE namespace = 'n' AND key = ?1 AND idx <= +?3"); });
  }

  void erase() {
    write("fenced_delete", "", [&] {
      run("DELETE FROM entry WHERE namespace = 'n' AND key = ?1");
      run("DELETE FROM value WHERE namespace = 'n' AND key = ?1");
    });
  }

  void replay() {
    run(is_fenced_ ? "SELECT * FROM oplog_read('n', ?1)"
                   : "SELECT idx, epoch, payload FROM entry WHERE namespace = 'n' AND key = ?1"
                     " ORDER BY idx");
  }

 private:
  struct Key {
    int64_t epoch = 0;
    int64_t last = 0;
  };

  Key& key() { return keys_[at_]; }

  // The texts are literals, so their addresses name the statements.
  sqlite3_stmt* bound(const char* name, const std::function<std::string()>& make_sql) {
    sqlite3_stmt*& statement = statements_[name];
    if (statement == nullptr) {
      statement = file_.prepare(make_sql());
    }
    const int count = sqlite3_bind_parameter_count(statement);
    name_.back() = static_cast<char>('0' + at_);
    if (count >= 1) sqlite3_bind_text(statement, 1, name_.data(), 80, SQLITE_STATIC);
    if (count >= 2) sqlite3_bind_int64(statement, 2, key().epoch);
    if (count >= 3) sqlite3_bind_int64(statement, 3, key().last);
    if (count >= 4) sqlite3_bind_blob(statement, 4, payload_.data(), 128, SQLITE_STATIC);
    return statement;
  }

  void run(const char* sql) {
    file_.step(bound(sql, [sql] { return sql; }));
  }

  sqlite3_stmt* bound_call(const char* function, const char* rest) {
    return bound(function, [&] {
      return std::string("SELECT ") + function + "('n', ?1, ?2, '" + bench::writer + "'" + rest +
             ")";
    });
  }

  void write(const char* function, const char* rest, const Action& plain) {
    if (is_fenced_) {
      return file_.step(bound_call(function, rest));
    }
    run("BEGIN IMMEDIATE");
    run("SELECT epoch FROM owner WHERE namespace = 'n' AND key = ?1");
    plain();
    run("COMMIT");
  }

  // Packing the arguments is a part of the price.
  void append_many(int count) {
    std::string idxs = "[";
    std::string frames;
    for (int i = 0; i < count; ++i) {
      idxs.append(std::to_string(++key().last)).push_back(',');
      frames.append({0, 0, 0, '\x80'}).append(payload_);
    }
    idxs.back() = ']';
    sqlite3_stmt* call = bound_call("fenced_append_many", ", ?3, ?4");
    sqlite3_bind_text(call, 3, idxs.c_str(), -1, SQLITE_STATIC);
    sqlite3_bind_blob(call, 4, frames.data(), static_cast<int>(frames.size()), SQLITE_STATIC);
    file_.step(call);
  }

  bool is_fenced_;
  bench::Folder folder_;
  bench::Database file_;
  std::map<const char*, sqlite3_stmt*> statements_;
  Key keys_[key_count];
  int at_ = 0;
  std::string name_ = std::string(80, 'k');
  std::string payload_ = std::string(128, 'p');
};

struct Case {
  Action call;
  Action before = [] {};
};

}  // namespace

int main(int /*argc*/, char** argv) {
  Store store(std::string(argv[1]) == "fence");
  const Action fill = [&] {
    store.erase();
    store.claim();
    for (int batch = 0; batch < 10; ++batch) {
      store.append(100);
    }
  };
  const std::map<std::string, Case> cases = {
      {"append", {[&] { store.append(1); }}},
      {"batch10", {[&] { store.append(10); }}},
      {"batch1000", {[&] { store.append(1000); }}},
      {"append_put", {[&] { store.append(1), store.put(); }}},
      {"claim", {[&] { store.claim(); }}},
      {"trim", {[&] { store.trim(); }, fill}},
      {"delete", {[&] { store.erase(); }, [&] { store.claim(), fill(); }}},
      {"replay", {[&] { store.replay(); }, fill}}};
  const Case& chosen = cases.at(argv[2]);
  const int times = std::stoi(argv[3]);
  int64_t written = 0;
  // The first turns prepare the statements, and let the connection get to know its keys.
  for (int turn = -std::min(times, 2 * key_count); turn < times; ++turn) {
    store.next_key();
    chosen.before();
    const int64_t before = bytes_written();
    turn < 0 ? chosen.call() : measured(chosen.call);
    written += turn < 0 ? 0 : bytes_written() - before;
  }
  std::cout << written / times << '\n';
}
