// What the measurements of SQLite share: clocks, one file with or without Fence, medians.
#ifndef FENCE_BENCH_MEASURE_H
#define FENCE_BENCH_MEASURE_H

#include <sqlite3.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

namespace bench {

constexpr const char* writer = "6f9619ff-8b86-4011-b42d-00c04fc964ff";

struct Times {
  double wall = 0;
  double cpu = 0;  // of this process, in user and system mode

  Times& operator+=(const Times& more) {
    wall += more.wall;
    cpu += more.cpu;
    return *this;
  }
};

inline Times operator-(const Times& end, const Times& start) {
  return {end.wall - start.wall, end.cpu - start.cpu};
}

inline Times now() {
  timespec wall{};
  timespec cpu{};
  clock_gettime(CLOCK_MONOTONIC, &wall);
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
  const auto seconds = [](const timespec& t) {
    return static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_nsec) * 1e-9;
  };
  return {seconds(wall), seconds(cpu)};
}

inline double median(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return values[values.size() / 2];
}

inline double least(const std::vector<double>& values) {
  return *std::min_element(values.begin(), values.end());
}

inline double greatest(const std::vector<double>& values) {
  return *std::max_element(values.begin(), values.end());
}

// "median (least..greatest)"
inline std::string spread(const std::vector<double>& values) {
  char text[64];
  std::snprintf(text, sizeof text, "%.2f (%.2f..%.2f)", median(values), least(values),
                greatest(values));
  return text;
}

// One of each a round.
struct Ratios {
  std::vector<double> wall;
  std::vector<double> cpu;

  void add(const Times& spent, const Times& floor) {
    wall.push_back(spent.wall / floor.wall);
    cpu.push_back(spent.cpu / floor.cpu);
  }
};

// A flat JSON object: each median under its name, with name.min and name.max.
class Figures {
 public:
  void put(const std::string& name, const std::vector<double>& values) {
    put_number(name, median(values));
    put_number(name + ".min", least(values));
    put_number(name + ".max", greatest(values));
  }
  void put(const std::string& name, const Ratios& ratios) {
    put(name + "_ratio", ratios.wall);
    put(name + "_cpu_ratio", ratios.cpu);
  }
  void write(const char* path) const {
    FILE* file = std::fopen(path, "w");
    if (file == nullptr || std::fprintf(file, "{%s\n}\n", members_.c_str()) < 0 ||
        std::fclose(file) != 0) {
      std::perror(path);
      std::exit(1);
    }
  }

 private:
  void put_number(const std::string& name, double value) {
    members_ += (members_.empty() ? "\n  \"" : ",\n  \"") + name + "\": " + std::to_string(value);
  }

  std::string members_;
};

[[noreturn]] inline void give_up(sqlite3* db, const char* what) {
  std::fprintf(stderr, "bench: %s: %s\n", what, sqlite3_errmsg(db));
  std::exit(1);
}

// A folder for the files of one run.
class Folder {
 public:
  Folder() {
    const char* base = std::getenv("TMPDIR");
    path_ = std::string(base == nullptr ? "/tmp" : base) + "/fence-bench-XXXXXX";
    if (mkdtemp(path_.data()) == nullptr) {
      std::perror("mkdtemp");
      std::exit(1);
    }
  }
  ~Folder() { rmdir(path_.c_str()); }
  Folder(const Folder&) = delete;
  Folder& operator=(const Folder&) = delete;

  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

// A file in WAL mode that goes away with the object. Fenced: the extension is loaded and installed.
class Database {
 public:
  Database(const Folder& folder, const std::string& name, const char* synchronous, bool fenced)
      : path_(folder.path() + "/" + name) {
    if (sqlite3_open(path_.c_str(), &db_) != SQLITE_OK) {
      give_up(db_, "open");
    }
    run("PRAGMA journal_mode = WAL");
    run(std::string("PRAGMA synchronous = ") + synchronous);
    if (fenced) {
      sqlite3_enable_load_extension(db_, 1);
      const char* extension = std::getenv("FENCE_EXTENSION");
      if (sqlite3_load_extension(db_, extension == nullptr ? "build/sqlite/fence" : extension,
                                 nullptr, nullptr) != SQLITE_OK) {
        give_up(db_, "load_extension");
      }
      run("SELECT fence_install()");
    }
  }
  ~Database() {
    for (sqlite3_stmt* statement : statements_) {
      sqlite3_finalize(statement);
    }
    sqlite3_close(db_);
    for (const char* suffix : {"", "-wal", "-shm"}) {
      unlink((path_ + suffix).c_str());
    }
  }
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;

  void run(const std::string& sql) {
    if (sqlite3_exec(db_, sql.c_str(), nullptr, nullptr, nullptr) != SQLITE_OK) {
      give_up(db_, sql.c_str());
    }
  }
  sqlite3_stmt* prepare(const std::string& sql) {
    sqlite3_stmt* statement = nullptr;
    if (sqlite3_prepare_v3(db_, sql.c_str(), -1, SQLITE_PREPARE_PERSISTENT, &statement, nullptr) !=
        SQLITE_OK) {
      give_up(db_, sql.c_str());
    }
    statements_.push_back(statement);
    return statement;
  }
  void step(sqlite3_stmt* statement) {
    while (sqlite3_step(statement) == SQLITE_ROW) {
    }
    if (sqlite3_reset(statement) != SQLITE_OK) {
      give_up(db_, sqlite3_sql(statement));
    }
  }

 private:
  std::string path_;
  sqlite3* db_ = nullptr;
  std::vector<sqlite3_stmt*> statements_;
};

// The table keys(key): prefix0, prefix1, …
inline std::string with_keys(const std::string& prefix, int count) {
  return "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT " +
         std::to_string(count) + "), keys(key) AS (SELECT '" + prefix + "' || i FROM n) ";
}

inline void claim_keys(Database& file, const std::string& prefix, int count) {
  file.run(with_keys(prefix, count) +
           "SELECT oplog_metadata_upsert_many('bench', (SELECT json_group_array("
           "json_object('key', key, 'epoch', 1)) FROM keys), '" +
           writer + "')");
}

// The same for those who check by hand.
inline void make_records(Database& file, const std::string& prefix, int count) {
  file.run(
      "CREATE TABLE record(namespace TEXT, key TEXT, epoch INTEGER, writer TEXT,"
      " PRIMARY KEY (namespace, key))");
  file.run(with_keys(prefix, count) + "INSERT INTO record SELECT 'bench', key, 1, '" + writer +
           "' FROM keys");
}

constexpr const char* look_at_record =
    "SELECT epoch, writer FROM record WHERE namespace = 'bench' AND key = ?1";

}  // namespace bench

#endif
