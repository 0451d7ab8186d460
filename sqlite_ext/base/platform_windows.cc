#ifdef _WIN32

#include <windows.h>
#include <winternl.h>

#include <cinttypes>
#include <cstdio>
#include <cstdlib>

#include "sqlite_ext/base/platform.h"

namespace fence {

namespace {

SRWLOCK mutex = SRWLOCK_INIT;

// Windows counts in ticks of 100 ns, from 1601.
constexpr int64_t ticks_per_s = 10000000;
constexpr int64_t ticks_before_1970 = 11644473600 * ticks_per_s;

uint64_t whole(DWORD high, DWORD low) noexcept { return uint64_t{high} << 32 | low; }

int64_t ticks_since_1970(const FILETIME& time) noexcept {
  return static_cast<int64_t>(whole(time.dwHighDateTime, time.dwLowDateTime) - ticks_before_1970);
}

// SQLite's file names are UTF-8, which the narrow API would read in the system's code page.
class WideName {
 public:
  explicit WideName(const char* name) noexcept
      : size_(MultiByteToWideChar(CP_UTF8, 0, name, -1, nullptr, 0)),
        text_(static_cast<wchar_t*>(std::calloc(size_ + 1, sizeof(wchar_t)))) {
    if (text_ != nullptr) {
      MultiByteToWideChar(CP_UTF8, 0, name, -1, text_, size_);
    }
  }
  ~WideName() { std::free(text_); }
  WideName(const WideName&) = delete;
  WideName& operator=(const WideName&) = delete;

  const wchar_t* get() const noexcept { return text_ == nullptr ? L"" : text_; }

 private:
  int size_;
  wchar_t* text_;
};

// SYSTEM_TIMEOFDAY_INFORMATION, whose members Microsoft's header does not name.
struct TimeOfDay {
  uint64_t boot_time;
  uint64_t others[3];
  uint64_t boot_time_bias;
  uint64_t sleep_time_bias;
};

// What the wall clock said when the kernel started; 0: unknown. Setting the clock adds the same
// amount to boot_time and to its bias.
uint64_t first_boot_time() noexcept {
  TimeOfDay time{};
  const NTSTATUS status =
      NtQuerySystemInformation(SystemTimeOfDayInformation, &time, sizeof time, nullptr);
  return status < 0 ? 0 : time.boot_time - time.boot_time_bias;
}

}  // namespace

int64_t now_ms() noexcept {
  FILETIME now{};
  GetSystemTimeAsFileTime(&now);
  return ticks_since_1970(now) / (ticks_per_s / 1000);
}

bool utc_of(std::time_t seconds, std::tm* utc) noexcept { return gmtime_s(utc, &seconds) == 0; }

// GetTickCount64 counts sleep too, but in steps of 16 ms, by which a lease could end early.
int64_t boot_ms() noexcept {
  LARGE_INTEGER count{};
  LARGE_INTEGER per_s{};
  QueryPerformanceCounter(&count);
  QueryPerformanceFrequency(&per_s);
  return count.QuadPart / per_s.QuadPart * 1000 +
         count.QuadPart % per_s.QuadPart * 1000 / per_s.QuadPart;
}

// Windows has no random boot ID. The time of the boot is the kernel's own state, so it lasts
// exactly as long as boot_ms() runs on, through hibernation and Fast Startup. The wall clock minus
// the uptime would differ between processes, and the registry's BootId may be missing or edited.
std::string_view read_boot_text(BootText& text) noexcept {
  uint64_t time = first_boot_time();
  // The clock may have been set between the kernel's readings of the two members.
  for (uint64_t before = 0; time != before; time = first_boot_time()) {
    before = time;
  }
  if (time == 0) {
    return {};
  }
  return {text, static_cast<size_t>(std::snprintf(text, sizeof text, "%032" PRIx64, time))};
}

void sleep_ms(int64_t ms) noexcept { Sleep(static_cast<DWORD>(ms)); }

// A lock belongs to its handle here, so a second one does no harm. NTFS puts a count of reuses into
// the file index, and programs can set a creation time: it is no part of the identity.
FileStatus status_of_file(const char* name) noexcept {
  FileStatus status;
  HANDLE file = CreateFileW(WideName(name).get(), FILE_READ_ATTRIBUTES,
                            FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE, nullptr,
                            OPEN_EXISTING, 0, nullptr);
  if (file == INVALID_HANDLE_VALUE) {
    return status;
  }
  BY_HANDLE_FILE_INFORMATION found{};
  status.known = GetFileInformationByHandle(file, &found) != 0;
  CloseHandle(file);
  if (!status.known) {
    return status;
  }
  status.device_minor = found.dwVolumeSerialNumber;
  status.inode = whole(found.nFileIndexHigh, found.nFileIndexLow);
  status.links = found.nNumberOfLinks;
  status.size = static_cast<int64_t>(whole(found.nFileSizeHigh, found.nFileSizeLow));
  const int64_t changed = ticks_since_1970(found.ftLastWriteTime);
  status.changed_s = changed / ticks_per_s;
  status.changed_ns = changed % ticks_per_s * 100;
  const int64_t born = ticks_since_1970(found.ftCreationTime);
  status.born_ns = born > 0 && born < INT64_MAX / 100 ? born * 100 : 0;
  return status;
}

const char* network_of_file(const char* name) noexcept {
  wchar_t volume[MAX_PATH + 1];
  const bool remote = GetVolumePathNameW(WideName(name).get(), volume, MAX_PATH + 1) != 0 &&
                      GetDriveTypeW(volume) == DRIVE_REMOTE;
  return remote ? "network share" : nullptr;
}

// Windows does not tell who holds a lock.
FileLock lock_of_file(const FileStatus&, uint64_t) noexcept { return {}; }
char state_of_process(int64_t) noexcept { return 0; }

// Windows keeps a lock until its own handle is closed, so no process loses its WAL.
uint64_t inode_of_shm(const char*) noexcept { return 0; }
bool maps_deleted_shm(const MappingFilter&) noexcept { return false; }

int64_t own_process() noexcept { return GetCurrentProcessId(); }

void lock_library() noexcept { AcquireSRWLockExclusive(&mutex); }
void unlock_library() noexcept { ReleaseSRWLockExclusive(&mutex); }

void keep_library_loaded() noexcept {
  HMODULE library = nullptr;
  GetModuleHandleExW(GET_MODULE_HANDLE_EX_FLAG_PIN | GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS,
                     reinterpret_cast<const wchar_t*>(&mutex), &library);
}

}  // namespace fence

#endif
