#include "pg_ext/call/evidence.h"

#include <cstring>

#include "core/hash/siphash.h"

extern "C" {
#include <dirent.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "mb/pg_wchar.h"
#include "pgstat.h"
#include "utils/guc.h"
}

namespace fence {

namespace {

constexpr char magic[16] = "fence evidence3";
constexpr char prefix[] = "fence_";

EvidenceFile* mapped = nullptr;
bool given_up = false;

// This life of the server: files of earlier ones are left over. The file's size is part of it, so
// that a library with another layout, installed without a restart, makes a file of its own.
uint64_t this_life() { return static_cast<uint64_t>(PgStartTime) + sizeof(EvidenceFile); }

struct Path {
  char text[MAXPGPATH];
};

Path path_of_file() {
  Path path;
  snprintf(path.text, sizeof path.text, "%s/%s%016llx_%u", PG_STAT_TMP_DIR, prefix,
           static_cast<unsigned long long>(this_life()), MyDatabaseId);
  return path;
}

// Where it is put together: nobody sees a file that is not finished.
Path path_of_draft() {
  Path path;
  snprintf(path.text, sizeof path.text, "%s/%s%016llx_%u.%d", PG_STAT_TMP_DIR, prefix,
           static_cast<unsigned long long>(this_life()), MyDatabaseId, MyProcPid);
  return path;
}

// Never an error, whatever the reason; and not sent to the client, who may not read.
void give_up(const char* what, const char* path) {
  const int error = errno;
  given_up = true;
  errno = error;
  ereport(LOG_SERVER_ONLY,
          (errmsg("fence disabled its refusal log: could not %s \"%s\": %m", what, path),
           errhidestmt(true), errhidecontext(true)));
}

// They would pile up, since the server does not clear that folder.
void remove_earlier_lives() {
  char current[64];
  snprintf(current, sizeof current, "%s%016llx_", prefix,
           static_cast<unsigned long long>(this_life()));
  DIR* folder = opendir(PG_STAT_TMP_DIR);
  if (folder == nullptr) {
    return;
  }
  const int descriptor = dirfd(folder);
  for (const dirent* entry = readdir(folder); entry != nullptr; entry = readdir(folder)) {
    if (descriptor >= 0 && strncmp(entry->d_name, prefix, sizeof prefix - 1) == 0 &&
        strncmp(entry->d_name, current, strlen(current)) != 0) {
      static_cast<void>(unlinkat(descriptor, entry->d_name, 0));
    }
  }
  closedir(folder);
}

EvidenceFile* map(int file) {
  void* memory = mmap(nullptr, sizeof(EvidenceFile), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  return memory == MAP_FAILED ? nullptr : static_cast<EvidenceFile*>(memory);
}

bool is_ours(const EvidenceFile& file) {
  return memcmp(file.magic, magic, sizeof magic) == 0 && file.size == sizeof(EvidenceFile);
}

// Its space is there before anybody maps it: a full disk must not become a SIGBUS.
bool allocate(int file) {
  int error = 0;
  do {
    error = posix_fallocate(file, 0, sizeof(EvidenceFile));
  } while (error == EINTR);
  errno = error;
  return error == 0;
}

// False with errno, and *what went wrong.
bool write_draft(const char* path, const char** what) {
  unlink(path);  // of a process of that number that was killed at it
  *what = "create";
  const int file = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW,
                        static_cast<mode_t>(pg_file_create_mode));
  if (file < 0) {
    return false;
  }
  *what = "allocate";
  EvidenceFile* draft = allocate(file) ? map(file) : nullptr;
  const int error = errno;
  close(file);
  errno = error;
  if (draft == nullptr) {
    return false;
  }
  draft->size = sizeof(EvidenceFile);  // the rest is zero, and that is right
  memcpy(draft->magic, magic, sizeof magic);
  munmap(draft, sizeof(EvidenceFile));
  return true;
}

// Of several who make it at once the first one's counts.
bool create(const char* path) {
  remove_earlier_lives();
  const Path draft = path_of_draft();
  const char* what = nullptr;
  if (!write_draft(draft.text, &what)) {
    give_up(what, draft.text);
    unlink(draft.text);
    return false;
  }
  const bool linked = link(draft.text, path) == 0 || errno == EEXIST;
  if (!linked) {
    give_up("link", path);
  }
  unlink(draft.text);
  return linked;
}

// nullptr with errno; ENOENT: there is none.
EvidenceFile* open_file(const char* path, const char** what) {
  *what = "open";
  const int file = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
  if (file < 0) {
    return nullptr;
  }
  struct stat found;
  EvidenceFile* opened = nullptr;
  *what = "read";
  if (fstat(file, &found) == 0) {
    errno = EINVAL;
    if (S_ISREG(found.st_mode) && found.st_size == static_cast<off_t>(sizeof(EvidenceFile))) {
      opened = map(file);
    }
  }
  if (opened != nullptr && !is_ours(*opened)) {
    munmap(opened, sizeof(EvidenceFile));
    opened = nullptr;
    errno = EINVAL;
  }
  const int error = errno;
  close(file);
  errno = error;
  return opened;
}

EvidenceFile* attach(bool make) {
  if (mapped != nullptr || given_up) {
    return mapped;
  }
  const Path path = path_of_file();
  const char* what = nullptr;
  mapped = open_file(path.text, &what);
  if (mapped == nullptr && errno == ENOENT) {
    if (!make || !create(path.text)) {
      return nullptr;
    }
    mapped = open_file(path.text, &what);
  }
  if (mapped == nullptr) {
    give_up(what, path.text);
  }
  return mapped;
}

}  // namespace

EvidenceFile* make_evidence_file() { return attach(true); }

EvidenceFile* find_evidence_file(bool* unusable) {
  EvidenceFile* found = attach(false);
  *unusable = given_up;
  return found;
}

namespace {

// It tells a slot that two sessions have written to, and guards nothing.
Seal checksum_of(const Evidence& evidence) {
  const unsigned char none[16] = {};
  SipHash128 sum(none);
  sum.add(&evidence, sizeof evidence);
  return sum.finish();
}

template <size_t capacity>
size_t copy_name(std::string_view from, char (&to)[capacity]) {
  const size_t size = from.size() <= capacity ? from.size() : 0;  // longer ones cannot be
  if (size > 0) {
    std::memcpy(to, from.data(), size);
  }
  return size;
}

void copy_fingerprint(const Maybe<WriterHash>& writer, char* to) {
  if (writer.known) {
    const Fingerprint shown = fingerprint(writer.value);
    std::memcpy(to, shown.text, sizeof shown.text);
  }
}

// Zeros first: the checksum goes over the gaps as well.
void fill(const Refusal& refusal, uint64_t ticket, Evidence* evidence) {
  std::memset(evidence, 0, sizeof *evidence);
  evidence->at = GetCurrentTimestamp();
  evidence->ticket = ticket;
  evidence->pid = MyProcPid;
  evidence->role = GetSessionUserId();
  evidence->code = static_cast<uint8_t>(refusal.code());
  evidence->asserted_epoch_known = refusal.asserted_epoch.known;
  evidence->asserted_epoch = refusal.asserted_epoch.value;
  evidence->stored_epoch_known = refusal.stored_epoch.known;
  evidence->stored_epoch = refusal.stored_epoch.value;
  copy_fingerprint(refusal.asserted_writer, evidence->asserted_writer);
  copy_fingerprint(refusal.stored_writer, evidence->stored_writer);
  evidence->namespace_size = static_cast<uint8_t>(copy_name(refusal.ns, evidence->ns));
  evidence->key_size = static_cast<uint16_t>(copy_name(refusal.key, evidence->key));
  if (application_name != nullptr) {
    std::memcpy(evidence->application_name, application_name,
                strnlen(application_name, sizeof evidence->application_name));
  }
}

uint64_t busy_state(uint64_t ticket) { return 2 * ticket + 1; }
uint64_t done_state(uint64_t ticket) { return 2 * ticket + 2; }

// Never waits for one that was stopped while it wrote there: it is overtaken.
bool take_slot(EvidenceSlot* slot, uint64_t ticket) {
  uint64_t seen = pg_atomic_read_u64(&slot->state);
  while (seen < busy_state(ticket)) {
    if (pg_atomic_compare_exchange_u64(&slot->state, &seen, busy_state(ticket))) {
      return true;
    }
  }
  return false;
}

EvidenceSlot* slot_of(EvidenceFile* file, const EvidenceRing& ring, uint64_t ticket) {
  return &file->slots[ring.first_slot + ticket % ring.slots];
}

bool is_text(const char* bytes, int size) { return pg_verify_mbstr(PG_UTF8, bytes, size, true); }

}  // namespace

void note_refusal(const Refusal& refusal) {
  EvidenceFile* file = make_evidence_file();
  if (file == nullptr) {
    return;
  }
  const EvidenceRing& ring =
      refusal.code() == Code::not_asserted ? unasserted_ring : ownership_ring;
  const uint64_t ticket = pg_atomic_fetch_add_u64(&file->next[ring.number], 1);
  Evidence evidence;
  fill(refusal, ticket, &evidence);
  evidence.order = ticket + pg_atomic_read_u64(&file->next[1 - ring.number]);
  const Seal checksum = checksum_of(evidence);
  EvidenceSlot* slot = slot_of(file, ring, ticket);
  if (!take_slot(slot, ticket)) {
    return;
  }
  std::memcpy(&slot->evidence, &evidence, sizeof evidence);  // the gaps as well
  std::memcpy(slot->checksum, checksum.bytes, sizeof slot->checksum);
  pg_write_barrier();
  uint64_t busy = busy_state(ticket);
  pg_atomic_compare_exchange_u64(&slot->state, &busy, done_state(ticket));
}

void count_error(Code code) {
  EvidenceFile* file = make_evidence_file();
  if (file != nullptr) {
    pg_atomic_fetch_add_u64(&file->counts[static_cast<size_t>(code)], 1);
  }
}

bool read_evidence(EvidenceFile* file, const EvidenceRing& ring, uint64_t ticket,
                   Evidence* evidence) {
  EvidenceSlot* slot = slot_of(file, ring, ticket);
  if (pg_atomic_read_u64(&slot->state) != done_state(ticket)) {
    return false;
  }
  pg_read_barrier();
  Seal checksum;
  std::memcpy(evidence, &slot->evidence, sizeof *evidence);
  std::memcpy(checksum.bytes, slot->checksum, sizeof checksum.bytes);
  pg_read_barrier();
  return pg_atomic_read_u64(&slot->state) == done_state(ticket) &&
         checksum == checksum_of(*evidence) && evidence->ticket == ticket && evidence->code > 0 &&
         evidence->code < evidence_codes && is_text(evidence->ns, evidence->namespace_size) &&
         evidence->key_size <= longest_key && is_text(evidence->key, evidence->key_size);
}

}  // namespace fence
