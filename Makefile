# Fence. `make help` lists what can be made; the README says what it is for.
#
# All that is built lies under $(BUILD). A variant is the same build in another
# folder, never the same folder with other switches:
#   make BUILD=build/x EXTRA_CXXFLAGS=-fsanitize=address EXTRA_LDFLAGS=-fsanitize=address sqlite
#   make BUILD=build/x WITHOUT=guard,doom sqlite   without these protective layers (core/base/layer.h)
#   make BUILD=build/x FAILPOINTS=1 sqlite         can be killed at named points
#   make BUILD=build/x CROSS_COMPILE=aarch64-linux-gnu- sqlite   for another platform

VERSION := 0.11.0
BUILD := build
WITHOUT :=
FAILPOINTS :=

# The environment that `scripts/deps python` makes.
PYTHON := $(CURDIR)/build/python/bin/python3
# The demos use no client, so they need only what apt installs. Another Python on PATH may lack
# sqlite3's extension loading, and so does Apple's.
DEMO_PYTHON := $(if $(shell command -v apt-get),/usr/bin/python3,python3)
JOBS := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
QUIETLY = $(MAKE) --no-print-directory -s -j$(JOBS)
comma := ,
# $(call under,FOLDERS,PATTERN): the files of that name at any depth.
under = $(sort $(shell find $(1) -name '$(2)'))

# ---- the platform ----------------------------------------------------------

# Only the SQLite extension is built for other systems than Linux; see sqlite_ext/base/platform.h.
OBJCOPY := $(CROSS_COMPILE)objcopy
ifdef CROSS_COMPILE
CC := $(CROSS_COMPILE)gcc
CXX := $(CROSS_COMPILE)g++
AR := $(CROSS_COMPILE)ar
endif
MACHINE := $(shell $(CXX) -dumpmachine 2>/dev/null)

ifneq ($(findstring mingw,$(MACHINE))$(findstring windows,$(MACHINE)),)
SO := dll
# -static: mingw's own run time, of which the stack protector is a part, goes into the DLL.
LINK_SHARED = $(CC) -shared -static -fstack-protector-strong
SYSTEM_LIBS := -lntdll
else ifneq ($(findstring apple,$(MACHINE)),)
SO := dylib
# By the C++ driver: libc++'s inline functions may call into it, and it is a part of the system.
LINK_SHARED = $(CXX) -dynamiclib -install_name @rpath/fence.dylib \
  -Wl,-exported_symbol,_sqlite3_fence_init -Wl,-exported_symbol,_sqlite3_extension_init
else
SO := so
NO_PLT := -fno-plt
# Never unloaded: SQLite lets go of a library whose entry point fails, and what it had
# registered by then would point nowhere.
LINK_SHARED = $(CC) -shared -Wl,-z,relro,-z,now -Wl,-z,noexecstack,-z,nodelete -Wl,--no-undefined \
  -Wl,--version-script=sqlite_ext/exports.map
endif

# ---- compiling -------------------------------------------------------------

# regress/suites.mk sets FENCE_WERROR for the tests. A newer compiler must not stop a user's build.
WARNINGS = -Wall -Wextra -Wshadow -Wconversion -Wno-sign-conversion -Wundef -Wformat=2 \
  -Wnon-virtual-dtor -Woverloaded-virtual $(FENCE_WERROR)
# -g1 is enough for a backtrace with line numbers. For a debugger, pass CXXFLAGS='-Og -g'.
CXXFLAGS ?= -O2 -g1
DEFINES := -DFENCE_VERSION='"$(VERSION)"' \
  $(if $(WITHOUT),-DFENCE_WITHOUT=Layer::$(subst $(comma),$(comma)Layer::,$(WITHOUT))) \
  $(if $(FAILPOINTS),-DFENCE_FAILPOINTS)
STANDARD := -std=c++23
COMMON = $(STANDARD) $(CXXFLAGS) -fPIC -fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 \
  -ffile-prefix-map=$(CURDIR)=. $(WARNINGS) $(DEFINES) -I. -I$(BUILD)/obj -MMD -MP
# What is loaded into somebody else's process uses no part of the C++ run time:
# no exceptions to cross a C boundary, nothing to clash with the host's own copy.
# From GCC 15 on, -O0 turns on the standard library's assertions, which call that run time.
LIBRARY = $(COMMON) $(NO_PLT) -fno-exceptions -fno-rtti -fno-threadsafe-statics -fvisibility=hidden \
  -D_GLIBCXX_NO_ASSERTIONS

CORE := $(call under,core,*.cc)
EXT := $(call under,sqlite_ext,*.cc)
SQL := $(patsubst %.sql,$(BUILD)/obj/%.inc,$(call under,sql/sqlite migrations/sqlite,*.sql))
CORE_OBJ := $(CORE:%.cc=$(BUILD)/obj/library/%.o)
EXT_OBJ := $(EXT:%.cc=$(BUILD)/obj/library/%.o)
STATIC_OBJ := $(EXT:%.cc=$(BUILD)/obj/static/%.o)

.DELETE_ON_ERROR:
.DEFAULT_GOAL := all

all: sqlite  ## build the extensions and the client, if their headers are found
	+@[ -z '$(HAVE_PG_HEADERS)' ] || $(MAKE) --no-print-directory pg
	+@[ -z '$(HAVE_CLIENT_LIBS)' ] || $(MAKE) --no-print-directory client-built

help:
	@sed -nE 's/^([a-z-]+):.*## /\1\t/p; s/^## ([^:]+): /\1\t/p' Makefile client/client.mk regress/suites.mk \
	  bench/bench.mk packaging/packages.mk docs/site/site.mk | expand -t 16

deps:
	@scripts/deps check

$(BUILD)/obj/library/%.o: %.cc Makefile | $(SQL)
	@mkdir -p $(@D)
	$(CXX) $(LIBRARY) $(PRECOMPILED_STANDARD:%=-include %) $(EXTRA_CXXFLAGS) -c $< -o $@

$(BUILD)/obj/static/%.o: %.cc Makefile | $(SQL)
	@mkdir -p $(@D)
	$(CXX) $(LIBRARY) $(PRECOMPILED_STANDARD:%=-include %) -DSQLITE_CORE $(EXTRA_CXXFLAGS) -c $< -o $@

# Reading these standard headers is over a third of the time that a file takes, so it is done once.
# A test build that compiles only a file or two leaves PRECOMPILED_STANDARD empty.
COMMON_HEADERS := algorithm cstdint cstring new string_view
PRECOMPILED_STANDARD := $(if $(filter g++ clang++%,$(CXX)),$(BUILD)/obj/standard.h)
$(CORE_OBJ) $(EXT_OBJ) $(STATIC_OBJ): | $(PRECOMPILED_STANDARD:%=%.gch)
$(BUILD)/obj/standard.h.gch: Makefile
	@mkdir -p $(@D)
	printf '#include <%s>\n' $(COMMON_HEADERS) > $(basename $@)
	$(CXX) $(LIBRARY) $(EXTRA_CXXFLAGS) -x c++-header $(basename $@) -o $@

# GoogleTest takes three times as long to compile with optimization, and twice as long with g++.
# Debian's valgrind cannot read the DWARF 5 that clang writes.
CLANG := clang-22
CLANGXX := clang++-22
TEST_CXX := $(CLANGXX)
TEST_FLAGS = $(COMMON) -O0 -gdwarf-4 -g1 -U_FORTIFY_SOURCE -fno-stack-protector -Wno-conversion $(EXTRA_CXXFLAGS) \
  -DSQLITE_ENABLE_SESSION -DSQLITE_ENABLE_PREUPDATE_HOOK
PRECOMPILED := $(BUILD)/obj/test/regress/support/precompiled.h
$(PRECOMPILED).gch: regress/support/precompiled.h Makefile
	@mkdir -p $(@D)
	$(TEST_CXX) $(TEST_FLAGS) -fpch-instantiate-templates -x c++-header $< -o $@

$(BUILD)/obj/test/%.o: %.cc $(PRECOMPILED).gch
	@mkdir -p $(@D)
	$(TEST_CXX) $(TEST_FLAGS) -include $(PRECOMPILED) -c $< -o $@

$(SQL): $(BUILD)/obj/%.inc: %.sql scripts/embed-sql.awk
	@mkdir -p $(@D)
	awk -v without='$(WITHOUT)' -f scripts/embed-sql.awk $< > $@

# ---- SQLite ----------------------------------------------------------------

LOADABLE := $(BUILD)/sqlite/fence.$(SO)
sqlite: $(LOADABLE) $(addprefix $(BUILD)/sqlite/,libfence.a fence_sqlite.h)  ## build the SQLite extension

# Linked by the C driver and without libsqlite3: SQLite hands its functions over
# when it loads the library. Debug information goes into a file beside it.
$(LOADABLE): $(CORE_OBJ) $(EXT_OBJ) sqlite_ext/exports.map
	@mkdir -p $(@D)
	$(LINK_SHARED) -o $@ $(CORE_OBJ) $(EXT_OBJ) $(SYSTEM_LIBS) $(LDFLAGS) $(EXTRA_LDFLAGS)
ifneq ($(SO),dylib)  # Apple's linker leaves it in the objects
	$(OBJCOPY) --only-keep-debug $@ $@.debug
	$(OBJCOPY) --strip-debug --add-gnu-debuglink=$@.debug $@
endif

$(BUILD)/sqlite/libfence.a: $(CORE_OBJ) $(STATIC_OBJ)
	@mkdir -p $(@D)
	rm -f $@
	$(AR) rcs $@ $^

$(BUILD)/sqlite/fence_sqlite.h: sqlite_ext/fence_sqlite.h
	@mkdir -p $(@D)
	cp $< $@

# The multiarch folder of /usr/lib is one of the few where dlopen looks for a
# library that is no lib*.so, so load_extension('fence') finds it there.
PREFIX := /usr
LIBDIR = $(PREFIX)/lib/$(shell gcc -print-multiarch)
INCLUDEDIR = $(PREFIX)/include

install: sqlite  ## install under PREFIX=/usr and into PG_CONFIG's server
	install -d $(DESTDIR)$(LIBDIR) $(DESTDIR)$(INCLUDEDIR)
	install -m 644 $(BUILD)/sqlite/fence.so $(BUILD)/sqlite/libfence.a $(DESTDIR)$(LIBDIR)
	install -m 644 $(BUILD)/sqlite/fence_sqlite.h $(DESTDIR)$(INCLUDEDIR)
	+@[ -z '$(HAVE_PG_HEADERS)' ] || $(MAKE) --no-print-directory install-pg
	+@if [ -n '$(HAVE_CLIENT_LIBS)' ]; then $(MAKE) --no-print-directory install-client; \
	  else echo 'install: skipped the client library; run `make client` to get its dependencies'; fi

uninstall: uninstall-client  ## remove the installed files
	rm -f $(addprefix $(DESTDIR)$(LIBDIR)/,fence.so libfence.a) $(DESTDIR)$(INCLUDEDIR)/fence_sqlite.h
	+@[ -z '$(HAVE_PG_HEADERS)' ] || $(MAKE) --no-print-directory uninstall-pg

FILE = $(BUILD)/fence.db
sqlite-shell:  ## open FILE=build/fence.db in the sqlite3 shell with Fence loaded
	@scripts/deps sqlite-shell
	@$(QUIETLY) $(LOADABLE)
	@sqlite3 -list -cmd '.load $(LOADABLE)' '$(FILE)' || :  # it fails where a statement did

demo:  ## show a paused owner's write being refused, on SQLite
	@scripts/deps demo
	@$(QUIETLY) $(LOADABLE)
	@$(DEMO_PYTHON) examples/demo/paused_writer.py

# ---- PostgreSQL ------------------------------------------------------------

# The server's build system makes it (pg_ext/Makefile), from the same core objects.
PG_CONFIG ?= pg_config
# PGXS runs in another folder.
override PG_CONFIG := $(if $(findstring /,$(PG_CONFIG)),$(abspath $(PG_CONFIG)),$(PG_CONFIG))
export PG_CONFIG BUILD
# PGXS itself proves nothing, because Debian installs it with psql.
HAVE_PG_HEADERS = $(wildcard $(shell $(PG_CONFIG) --includedir-server 2>/dev/null)/postgres.h)
# The compilers are ours: PGXS names those that built the server, which may not be installed.
PGXS_MAKE = $(MAKE) --no-print-directory -C $(BUILD)/pg -f $(CURDIR)/pg_ext/Makefile \
  PG_CONFIG='$(PG_CONFIG)' CC='$(CC)' CXX='$(CXX)' CFLAGS='$(CXXFLAGS)' CXXFLAGS='$(CXXFLAGS)'
pg install-pg uninstall-pg installcheck: export FENCE_ROOT = $(CURDIR)
pg install-pg uninstall-pg installcheck: export FENCE_VERSION = $(VERSION)
pg install-pg uninstall-pg installcheck: export FENCE_CORE = $(abspath $(CORE_OBJ))
pg install-pg uninstall-pg installcheck: export FENCE_DEFINES = $(DEFINES)
pg install-pg uninstall-pg installcheck: export FENCE_WARNINGS = $(WARNINGS)
pg install-pg uninstall-pg installcheck: export FENCE_WITHOUT = $(WITHOUT)
pg install-pg uninstall-pg installcheck: export FENCE_SQL_SOURCES = $(SQL_SOURCES)

pg-headers:
	@scripts/deps pg

pg: pg-headers $(CORE_OBJ)  ## build the PostgreSQL extension
	@mkdir -p $(BUILD)/pg
	+@$(PGXS_MAKE) all

install-pg: pg
	+@$(PGXS_MAKE) install

installcheck:  ## test the installed extension on the server that psql connects to
	@mkdir -p $(BUILD)/pg
	+@$(PGXS_MAKE) installcheck

uninstall-pg:
	@mkdir -p $(BUILD)/pg
	+@$(PGXS_MAKE) uninstall

pg-built:
	@scripts/deps demo-pg
	@$(QUIETLY) pg

# A throw-away server with the extension in database fence; nothing is written to
# the system. scripts/pg says more.
# PORT is set here so that a PORT in the environment, which many hosts export, opens nothing.
PORT :=
pg-start: pg-built  ## start a temporary PostgreSQL server (PORT=5544 enables TCP)
	@scripts/pg $(if $(PORT),--port='$(PORT)') start

pg-stop:  ## stop the temporary server and delete its data
	@scripts/pg stop

pg-env:  ## print its connection variables; use eval "$(make -s pg-env)"
	@scripts/pg env

sql-edition: $(BUILD)/fence.sql  ## build the SQL edition from sql/ as build/fence.sql

# What scripts/expand-sql reads.
SQL_SOURCES := $(wildcard scripts/expand-sql*) Makefile $(call under,core pg_ext,*.cc) $(call under,core,*.h) \
  migrations/portable/changed.txt $(call under,sql/portable sql/pg migrations/portable migrations/pg,*.sql)
$(BUILD)/fence.sql: $(SQL_SOURCES)
	@mkdir -p $(@D)
	scripts/expand-sql sql/portable/install.sql > $@

demo-pg: pg-built  ## show a refused COMMIT on PostgreSQL; see also demo-workers
	@scripts/pg run $(DEMO_PYTHON) examples/demo/paused_transaction.py

include client/client.mk
include packaging/packages.mk
# A source package may leave the tests out.
-include regress/suites.mk
include bench/bench.mk
include docs/site/site.mk

# ---- the rest --------------------------------------------------------------

CXX_FOLDERS := core sqlite_ext pg_ext client examples bench regress
# The SQL edition is committed, so that installing it needs no build. Go has a second copy, because
# go:embed neither leaves the module's folder nor follows a link.
format: $(BUILD)/fence.sql
	cp $< fence.sql
	cp $< client/go/fence.sql
	! command -v gofmt >/dev/null || gofmt -w $(call under,client bench examples regress,*.go)
	clang-format -i $(sort $(realpath $(foreach ending,cc h,$(call under,$(CXX_FOLDERS),*.$(ending)))))

# Scripts and tests ask for variables this way, so that each is written once.
print-%:
	@: $(info $($*))

dist:
	@mkdir -p $(BUILD)
	git archive --prefix=fence-$(VERSION)/ -o $(BUILD)/fence-$(VERSION).tar.gz HEAD

clean:  ## remove all build output and the temporary server
	@[ ! -e $(BUILD)/pg/server ] || scripts/pg stop
	rm -rf $(BUILD)

.PHONY: all help deps sqlite install uninstall sqlite-shell demo pg install-pg uninstall-pg pg-start pg-stop \
  pg-built pg-headers pg-env sql-edition demo-pg installcheck format dist clean

-include $(if $(wildcard $(BUILD)/obj),$(call under,$(BUILD)/obj,*.d))
