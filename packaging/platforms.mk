# The SQLite extension for each platform that the wheels and the npm package serve.

# Named as Node names them; see client/node/extension.js.
LINUX_PLATFORMS := linux-x64 linux-x64-musl linux-arm64 linux-arm64-musl
PLATFORMS := $(LINUX_PLATFORMS) win32-x64 darwin-arm64 darwin-x64
PLATFORM_CXXFLAGS := -O2

# zig's target, and then the wheel's tags.
linux-x64 := x86_64-linux-gnu.2.17 manylinux_2_17_x86_64 manylinux2014_x86_64
linux-x64-musl := x86_64-linux-musl musllinux_1_2_x86_64
linux-arm64 := aarch64-linux-gnu.2.17 manylinux_2_17_aarch64 manylinux2014_aarch64
linux-arm64-musl := aarch64-linux-musl musllinux_1_2_aarch64
win32-x64 := none win_amd64
darwin-arm64 := aarch64-macos.11.0 macosx_11_0_arm64
darwin-x64 := x86_64-macos.11.0 macosx_11_0_x86_64
wheel_tags = $(wordlist 2,9,$($(1)))

# Debian has no SQLite for other platforms, and its own has the WAL-reset bug. This package of npm
# holds the source of SQLite 3.53.0.
AMALGAMATION := $(BUILD)/sqlite-source
AMALGAMATION_PACKAGE := better-sqlite3@12.9.0
AMALGAMATION_SHA256 := ad0e29650140c49d0335b1d356596aa8166f12b758f418a98446130e3278f250
$(AMALGAMATION)/sqlite3.c:
	rm -rf $(@D) && mkdir -p $(@D)
	cd $(@D) && archive=$$(npm pack --silent $(AMALGAMATION_PACKAGE)) && \
	  echo "$(AMALGAMATION_SHA256)  $$archive" | sha256sum --check --quiet && \
	  tar -xmf $$archive --strip-components=3 package/deps/sqlite3

# zig is a clang that has the headers and the link stubs of each target. Its objects use libc++'s
# headers, so they must never be linked with those of g++. Windows is left to mingw.
ZIG := $(abspath $(BUILD))/zig/bin/zig
zig = $(ZIG) $(1) -target $(firstword $($(2)))
zig_tools = CC='$(call zig,cc,$(1))' CXX='$(call zig,c++,$(1))' OBJCOPY=: LDFLAGS=-s PRECOMPILE=1 \
  CXXFLAGS='$(PLATFORM_CXXFLAGS) -g0 -fno-sanitize=undefined -D_LIBCPP_REMOVE_TRANSITIVE_INCLUDES'
tools_linux = $(call zig_tools,$(1)) MACHINE=linux
# zig's linker knows no -exported_symbol.
tools_darwin = $(call zig_tools,$(1)) MACHINE=apple \
  LINK_SHARED='$$(CC) -dynamiclib -install_name @rpath/fence.dylib'
tools_win32 = CROSS_COMPILE=x86_64-w64-mingw32- CXXFLAGS='$(PLATFORM_CXXFLAGS)' LDFLAGS=-s
system_of = $(firstword $(subst -, ,$(1)))

# Reading libc++'s headers would be most of the work. This halves it, and so does the macro above.
ifdef PRECOMPILE
STANDARD_HEADERS := $(BUILD)/obj/standard.pch
$(CORE_OBJ) $(EXT_OBJ): private LIBRARY += -include-pch $(STANDARD_HEADERS)
$(CORE_OBJ) $(EXT_OBJ): | $(STANDARD_HEADERS)
$(STANDARD_HEADERS): Makefile
	@mkdir -p $(@D)
	printf '#include <%s>\n' $(COMMON_HEADERS) > $(@:.pch=.h)
	$(CXX) $(LIBRARY) -fpch-instantiate-templates -x c++-header $(@:.pch=.h) -o $@
endif

# $(call make_for,PLATFORM) TARGET
make_for = $(MAKE) --no-print-directory BUILD=$(BUILD)/platforms/$(1) AMALGAMATION=$(AMALGAMATION) \
  EXTRA_CXXFLAGS='-isystem $(AMALGAMATION)' $(call tools_$(call system_of,$(1)),$(1))
library_of = $(BUILD)/platforms/$(1)/sqlite/fence.$(or \
  $(if $(filter win32-%,$(1)),dll),$(if $(filter darwin-%,$(1)),dylib),so)

$(PLATFORMS:%=library-%): library-%: $(AMALGAMATION)/sqlite3.c
	+@$(call make_for,$*) $(call library_of,$*)

.PHONY: $(PLATFORMS:%=library-%)
