#include "client/cli/spool.h"

#include <unistd.h>

#include <system_error>

#include "client/cli/arguments.h"
#include "client/src/access.h"

namespace fence::cli {

namespace {

constexpr size_t rows_in_memory = 1000;

// Precedes the bytes of each value.
struct Header {
  uint32_t type;
  uint32_t size;
};

void require(bool done) {
  if (!done) {
    throw std::system_error(errno, std::generic_category(),
                            "could not keep the listing in a temporary file (see TMPDIR)");
  }
}

std::shared_ptr<FILE> temporary_file() {
  const std::string folder = environment("TMPDIR");
  std::string path = (folder.empty() ? "/tmp" : folder) + "/fence-XXXXXX";
  const int descriptor = mkstemp(path.data());
  if (descriptor < 0) {
    return nullptr;
  }
  unlink(path.c_str());
  FILE* file = fdopen(descriptor, "w+");
  require(file != nullptr);
  return {file, std::fclose};
}

}  // namespace

Result Spool::read(const Database& database, const std::string& sql, const Values& values) {
  Pool& pool = *Access::pool(database);
  Statement statement = pool.on_primary({sql, values});
  statement.after_row = [this](std::vector<Values>* rows) {
    if (!file_ && rows->size() == rows_in_memory + 1) {
      file_ = temporary_file();
    }
    if (file_) {
      add(rows->back());
      rows->pop_back();
    }
    return true;
  };
  Result first = pool.run(statement, Effect::none);
  require(!file_ || std::fflush(file_.get()) == 0);
  return first;
}

void Spool::add(const Values& row) {
  for (const Value& value : row) {
    const Header header{static_cast<uint32_t>(value.type()),
                        static_cast<uint32_t>(value.text().size())};
    require(std::fwrite(&header, sizeof header, 1, file_.get()) == 1 &&
            std::fwrite(value.text().data(), 1, header.size, file_.get()) == header.size);
  }
  columns_ = row.size();
  ++size_;
}

void Spool::each(const std::function<void(const Values&)>& visit) const {
  require(!file_ || std::fseek(file_.get(), 0, SEEK_SET) == 0);
  Values row(columns_);
  for (size_t done = 0; done < size_; ++done) {
    for (Value& value : row) {
      Header header{};
      require(std::fread(&header, sizeof header, 1, file_.get()) == 1);
      std::string text(header.size, '\0');
      require(std::fread(text.data(), 1, text.size(), file_.get()) == text.size());
      const auto type = static_cast<Value::Type>(header.type);
      value = type == Value::Type::null ? Value() : Value(std::move(text));
      if (type == Value::Type::integer) {
        value = value.integer();
      }
    }
    visit(row);
  }
}

}  // namespace fence::cli
