# The tests, included by the Makefile. regress/README.md describes the suites, marks and parts.

# ---- test programs ---------------------------------------------------------

# A variant may link the objects of the ordinary build: see part-asan.
TEST_OBJ := $(BUILD)/obj/test
objects_in = $(patsubst %.cc,$(1)/%.o,$(shell find regress/$(2) -name '*.cc' -not -path '*/programs/*' | sort))

# The rules are linked in; the extension is loaded at run time, as an application does it.
$(BUILD)/regress/core: $(call objects_in,$(BUILD)/obj/test,core) $(CORE_OBJ)
# static_test.cc asks its compiler whether the library needs a sanitizer's run time.
STATIC_TEST := regress/sqlite/base/static_test.o
$(BUILD)/regress/sqlite: $(filter-out %/$(STATIC_TEST),$(call objects_in,$(TEST_OBJ),sqlite)) \
  $(BUILD)/obj/test/$(STATIC_TEST) $(CORE_OBJ) $(BUILD)/obj/library/sqlite_ext/oplog/batch_parsers.o
$(BUILD)/regress/core $(BUILD)/regress/sqlite:
	@mkdir -p $(@D)
	$(CXX) -o $@ $^ -lsqlite3 -lgtest_main -lgtest -lpthread $(LDFLAGS) $(EXTRA_LDFLAGS)
# Clocks (shard_calls.cc) and a file system (doctor_case.cc) that a test can set.
$(BUILD)/regress/sqlite: LDFLAGS += $(patsubst %,-Wl$(comma)--export-dynamic-symbol=%,timespec_get clock_gettime statfs)

# A program of its own, with the extension in it, which also loads it (part-threads).
threads: $(BUILD)/regress/threads
$(BUILD)/regress/threads: $(call objects_in,$(BUILD)/obj/test,stress/threads) $(BUILD)/sqlite/libfence.a
	@mkdir -p $(@D)
	$(CXX) -o $@ $^ -lsqlite3 -lpthread $(LDFLAGS) $(EXTRA_LDFLAGS)

# Those of the client library know its headers, and nothing of the extension's.
CLIENT_TEST_OBJ := $(call objects_in,$(BUILD)/obj/test,client) \
  $(addprefix $(BUILD)/obj/test/regress/stress/,actor.o fuzz/error_fuzz.o) \
  $(BUILD)/obj/test/regress/client/programs/scene_actor.o
$(CLIENT_TEST_OBJ): $(BUILD)/obj/test/%.o: %.cc Makefile
	@mkdir -p $(@D)
	$(TEST_CXX) $(TEST_FLAGS) $(CLIENT_INCLUDES) -c $< -o $@
CLIENT_TEST_INPUTS := $(call objects_in,$(TEST_OBJ),client) \
  $(patsubst %,$(BUILD)/obj/client/client/cli/%.o,text timeline) $(CLIENT)/libfence_client.a
$(BUILD)/regress/client: $(CLIENT_TEST_INPUTS)
	$(LINK_CLIENT) -lgtest_main -lgtest
$(BUILD)/regress/actor: $(BUILD)/obj/test/regress/stress/actor.o $(CLIENT)/libfence_client.a
	$(LINK_CLIENT) -Wl,--wrap=PQpipelineSync
$(BUILD)/regress/scene_actor: $(BUILD)/obj/test/regress/client/programs/scene_actor.o $(CLIENT)/libfence_client.a
	$(LINK_CLIENT)

# Only in the variant that part-fuzz builds.
FUZZERS := $(patsubst %.cc,$(BUILD)/%,$(call under,regress/stress/fuzz,*.cc))
fuzzers: $(FUZZERS)
$(FUZZERS): $(BUILD)/%: $(BUILD)/obj/test/%.o $(BUILD)/sqlite/libfence.a
	@mkdir -p $(@D)
	$(CXX) -o $@ $(filter %.o,$^) $(filter %.a,$^) -lsqlite3 -ljansson -fsanitize=fuzzer,address,undefined
$(BUILD)/regress/stress/fuzz/error_fuzz: $(patsubst %,$(BUILD)/obj/client/client/src/%.o,failure json error)

# ---- running them ----------------------------------------------------------

export FENCE_EXTENSION = $(abspath $(LOADABLE))
export FENCE_COMMAND = $(abspath $(BUILD))/client/fence
# Tests start Python thousands of times, so it keeps what it compiles, outside the sources.
export PYTHONPYCACHEPREFIX ?= $(CURDIR)/build/pycache
unexport PYTHONDONTWRITEBYTECODE

# Many tests wait for a lease or a process, so there are more workers than cores. The tests of a
# file stay with one worker (support/schedule.py), and each worker has one server that they share.
WORKERS := $(if $(filter 1,$(JOBS)),2,3)
WAITING_WORKERS := $(if $(filter 1,$(JOBS)),3,6)
# $(call pytest,NAME): its results count as NAME of the part that runs it.
pytest = mkdir -p $(BUILD)/pytest && $(PYTHON) -m pytest -c regress/pytest.ini -n $(WORKERS) --dist loadfile \
  --basetemp=$(BUILD)/pytest/$(THIS_PART) --junitxml=$(BUILD)/results/$(THIS_PART)/$(1).xml $(PYTEST_FLAGS)
THIS_PART = $(@:part-%=%)
# Runs the tests that support/marks.py gives to the part.
RUN_PART = $(call pytest,tests) --part=$(THIS_PART)

include regress/folders.mk

ifdef FOLDER_DEPS
built all-built:
	@status=0; for set in $(FOLDER_DEPS); do scripts/deps $$set || status=1; done; exit $$status
	@$(if $(FOLDER_TARGETS),$(QUIETLY) $(FOLDER_TARGETS))
else
# The longest compilations first, so that no core ends with one of them alone. The command's must
# not have to wait for the script that it embeds.
built:
	@scripts/deps check
	@$(QUIETLY) $(BUILD)/obj/fence.sql.inc node-pg
	@$(QUIETLY) client-built sqlite pg sql-edition clients $(addprefix $(BUILD)/regress/,core scene_actor)

all-built: built
	@$(QUIETLY) node-modules $(addprefix $(BUILD)/,regress/sqlite regress/client regress/actor bench/load) examples
endif

# 77: there is no Node or no registry, and the tests that need them are skipped.
node-modules node-pg:
	@regress/sqlite/node/build $(@:node-%=%) || [ $$? = 77 ]

# The longest files first, likewise. The matrix is last, because the workers share its cases and so
# end together.
FIRST_SUITES := $(addprefix regress/,support conformance stress client drivers pg portable docs)
ALL_SUITES := $(filter-out %/__pycache__,$(patsubst %/,%,$(filter %/,$(wildcard regress/*/))))
EVERY_SUITE := $(FIRST_SUITES) $(filter-out $(FIRST_SUITES) %/matrix,$(ALL_SUITES)) regress/matrix
# $(call suites,FOLDERS): where a part looks for its tests, unless check-FOLDER has named a folder.
suites = $(or $(FENCE_TEST_FOLDER),$(addprefix regress/,$(1)),$(EVERY_SUITE))

# ---- the commands ----------------------------------------------------------

# Each part can run alone, in a fresh clone. The hosted workflow runs them side by side.
GATE := quick tidy asserts asan pg18 main
COMBINATIONS := long-asserts long-main long-oldest long-pg18 long-scenes
# `make check-all` keeps this order. A new environment is likeliest to show a fault, so those come first.
BEYOND_THE_GATE := pg19 platforms packages majors threads fuzz ha races model long-tidy long-asan $(COMBINATIONS) mutants
TEST_PARTS := $(GATE) $(BEYOND_THE_GATE) valgrind
# support/check-all runs these itself. They need a server with Citus, or root and an empty Debian.
ELSEWHERE := citus fresh-sid fresh-trixie fresh-bookworm
PART :=
# $(call chosen,DEFAULT): the parts that PART names.
chosen = $(patsubst combinations,$(COMBINATIONS),$(or $(PART),$(1)))

TEST_TARGETS := $(TEST_PARTS:%=part-%) built all-built lint
# Huge pages spare the many short processes of the tests most of their page faults.
$(TEST_TARGETS): export GLIBC_TUNABLES := glibc.malloc.hugetlb=1
# Warnings are errors only for the compilers that the gate runs on.
ifeq ($(firstword $(subst ., ,$(shell $(CXX) -dumpversion 2>/dev/null))),16)
$(TEST_TARGETS): export FENCE_WERROR := -Werror
endif

check: part-quick  ## the tests marked quick; 5 min. make lint runs the linters

## .ci/run: the gate: every test that is not marked long; about an hour

check-all:  ## for a release: all tests, or PART=...; resumes; takes hours
	@regress/support/check-all '$(ELSEWHERE) $(GATE) $(BEYOND_THE_GATE)' $(call chosen,)

## check-FOLDER: the share of regress/FOLDER in the gate, or in PART=...

lint: all-built
	@$(call pytest,lint) --dist load -m 'lint and not long' regress/support regress/client

# ---- the parts -------------------------------------------------------------

part-quick: built
	@$(RUN_PART) $(call suites)

part-main: export STRESS_SECONDS ?= 5
part-main: all-built
	@$(RUN_PART) -n $(WAITING_WORKERS) $(call suites)

part-long-main: all-built
	@$(call client_deps,long)
	@$(RUN_PART) $(call suites)

# Scenes mostly wait, some for five minutes, so more of them run side by side.
part-long-scenes: all-built
	@PYTHONPATH=regress/support:scripts $(PYTHON) regress/client/scenes/compile_releases.py
	@$(RUN_PART) -n 8 --dist load $(call suites,client/scenes)

part-long-oldest: private PYTHON := $(CURDIR)/build/oldest-frameworks/bin/python3
part-long-oldest: built
	@scripts/deps oldest-frameworks
	@$(RUN_PART) $(call suites)

# Each major has a build folder of its own, and links the core objects of the ordinary build.
# FENCE_OLD_*: the build and the server from which pg_upgrade starts.
MAJORS ?= 16 17
part-pg18 part-long-pg18: override MAJORS := 18
part-pg19: override MAJORS := 19
# The parts whose tests each of these runs.
part-pg18: SELECTED := pg18
part-majors: SELECTED := majors pg18
part-long-pg18: SELECTED := long-pg18
part-pg19: SELECTED := pg19 pg18 long-pg18
part-pg18 part-long-pg18 part-majors part-pg19: built
	@scripts/deps majors $(MAJORS)
	@export FENCE_OLD_BUILD=$(BUILD) FENCE_OLD_PG_CONFIG='$(PG_CONFIG)'; status=0; \
	for major in $(MAJORS); do \
	  export BUILD=$(BUILD)/pg$$major PG_CONFIG=$(abspath $(BUILD))/pg$$major/postgresql/bin/pg_config; \
	  $(QUIETLY) BUILD=$$BUILD PG_CONFIG=$$PG_CONFIG CORE_OBJ='$(CORE_OBJ)' CXXFLAGS='-O1 -g0' pg sql-edition && \
	  $(call pytest,pg$$major) -n 4 $(addprefix --part=,$(SELECTED)) $(call suites) || status=1; \
	done; exit $$status

# The extension has UBSan here. A server that was not built for AddressSanitizer does not start under it.
part-asserts part-long-asserts: built
	@scripts/deps asserts
	@export PG_CONFIG=$$(scripts/pg-asserts); \
	  $(call clang_variant,asserts,$(UBSAN),$(SANITIZER_RUNTIME)) PG_CONFIG=$$PG_CONFIG pg sql-edition
	@export BUILD=$(BUILD)/asserts PG_CONFIG=$$(scripts/pg-asserts); $(RUN_PART) $(call suites)

part-mutants: all-built
	@$(call client_deps,ci)
	@$(RUN_PART) --dist load $(call suites)

# Each call has a time limit of its own. -rP shows the numbers of schedules.
part-races: built
	@$(RUN_PART) --timeout=0 --dist load -rfEsP regress/stress/races

# Where the packages cannot be installed, the tests are skipped.
part-ha: export FAILOVERS := $(or $(FAILOVERS),12)
part-ha: built
	@scripts/deps ha || :
	@$(QUIETLY) $(BUILD)/regress/actor
	@$(RUN_PART) -n 0 -s --timeout=0 regress/stress/ha

# Without spin, the searches are skipped.
part-model:
	@scripts/deps model || :
	@$(RUN_PART) --timeout=0 --dist load regress/model

TIDY_FLAGS = $(STANDARD) $(DEFINES) -I. -I$(BUILD)/obj $(CLIENT_INCLUDES) \
  -idirafter $(shell $(PG_CONFIG) --includedir-server)
TIDY_FLAGS_PG = $(STANDARD) -fno-exceptions -fno-rtti $(WARNINGS) $(DEFINES) -I. \
  -isystem $(shell $(PG_CONFIG) --includedir-server)
part-tidy part-long-tidy:
	@scripts/deps check
	@$(QUIETLY) $(SQL) $(BUILD)/obj/fence.sql.inc
	@$(RUN_PART) -n 0 --timeout=0 regress/support/test_tidy.py

# ---- build variants --------------------------------------------------------

# By clang++, so that these are the builds by the second compiler as well, warnings and all.
# $(call clang_variant,FOLDER,FLAGS,MORE FOR THE LINKER)
clang_variant = $(QUIETLY) BUILD=$(BUILD)/$(1) CC=$(CLANG) CXX=$(CLANGXX) CXXFLAGS='-O1 -g1' \
  EXTRA_CXXFLAGS='$(2)' EXTRA_LDFLAGS='$(2) $(3)'

# Its run time is linked as a library, which a host and what it loads share. Left out is the
# type of a function called by pointer: telling it takes the C++ run time.
SANITIZER_RUNTIME = -shared-libsan -Wl,-rpath,$(dir $(shell $(CLANG) -print-file-name=libclang_rt.asan-x86_64.so))
UBSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=undefined -fno-sanitize=function -fno-sanitize-recover=all
# -O0 halves the time of the build. The tests spend theirs in SQLite and in the allocator.
SANITIZE := $(UBSAN) -fsanitize=address -O0
ASAN := $(abspath $(BUILD))/asan
ASAN_TARGETS = $(or $(FOLDER_TARGETS), \
  $(addprefix $(BUILD)/,$(if $(findstring long,$@),client/fence) regress/core regress/sqlite regress/client) sqlite)
# The product is instrumented, and so are the tests of core/, whose buffers it writes to. The other
# tests are linked from their ordinary objects.
part-asan part-long-asan: all-built
	@$(call clang_variant,asan,$(SANITIZE),$(SANITIZER_RUNTIME)) TEST_OBJ=$(TEST_OBJ) \
	  $(ASAN_TARGETS:$(BUILD)/%=$(BUILD)/asan/%)
	@export FENCE_COMMAND=$(ASAN)/client/fence; \
	  $(RUN_PART) -n $(WAITING_WORKERS) --programs=$(ASAN) $(call suites,client sqlite core)

# Its run time is linked into the program and serves the library that this loads: clang 14's
# does not start as a library.
TSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=thread
# The same numbers again in every thread; what comes in between them is another matter.
part-threads: export FENCE_THREADS_SEED := $(or $(SEED),1)
part-threads: all-built
	@$(QUIETLY) threads
	@$(call clang_variant,tsan,$(TSAN),-Wl$(comma)-z$(comma)undefs) sqlite threads $(BUILD)/tsan/regress/client
	@$(RUN_PART) -n 0 regress/stress/threads
	@$(call pytest,client) --programs=$(BUILD)/tsan -m gtest regress/client

VALGRIND := valgrind --quiet --error-exitcode=1 --leak-check=full \
  --errors-for-leak-kinds=definite,indirect --show-leak-kinds=definite,indirect
part-valgrind: export GTEST_UNDER := $(VALGRIND)
part-valgrind: all-built
	@$(call pytest,valgrind) --timeout=0 -m 'gtest and not plain_build' regress/sqlite

# The libraries come out of the packages. Only Windows and Linux can be run here.
HOSTS := $(addprefix host-,$(LINUX_PLATFORMS) win32-x64)
part-platforms:
	@scripts/deps platforms
	@$(QUIETLY) sqlite package-clients $(HOSTS)
	@$(RUN_PART) -n 0 regress/conformance/test_platforms.py regress/client/test_platform_packages.py

$(HOSTS): host-%: $(AMALGAMATION)/sqlite3.c library-%
	+@$(call make_for,$*) conformance-host

# Linked by the C driver, or zig would first build libc++. On musl, its default is a static program,
# and without -fPIC all of libc's variables would get the same address.
HOST_PROGRAM := $(BUILD)/regress/host$(if $(filter dll,$(SO)),.exe)
conformance-host: $(HOST_PROGRAM)
$(HOST_PROGRAM): regress/conformance/host.cc $(BUILD)/obj/sqlite3.o
	@mkdir -p $(@D)
	$(CXX) $(STANDARD) $(CXXFLAGS) -fPIC -fno-exceptions $(WARNINGS) $(EXTRA_CXXFLAGS) -c $< -o $@.o
	$(CC) -o $@ $@.o $(filter %.o,$^) $(LDFLAGS) $(if $(filter dll,$(SO)),-static,-dynamic)
$(BUILD)/obj/sqlite3.o: $(AMALGAMATION)/sqlite3.c
	@mkdir -p $(@D)
	$(CC) -O0 -g0 -fPIC -fno-sanitize=undefined -c $< -o $@

export FUZZ_SECONDS ?= 15
part-fuzz:
	@scripts/deps check
	@$(QUIETLY) BUILD=$(BUILD)/fuzz CC=$(CLANG) CXX=$(CLANGXX) fuzzers \
	  EXTRA_CXXFLAGS='-fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all'
	@$(RUN_PART) --timeout=0 --dist load regress/stress/fuzz

# ---- by hand ---------------------------------------------------------------

MINUTES := 10
ENGINES := sqlite postgresql
soak: all-built
	@PYTHONPATH=$(CURDIR)/regress:$(CURDIR)/regress/support:$(CURDIR)/scripts \
	  $(PYTHON) regress/stress/soak.py --minutes $(MINUTES) $(SEED:%=--seed %) $(ENGINES)

.PHONY: threads fuzzers conformance-host $(HOSTS) built all-built node-modules node-pg soak \
  check check-all lint $(TEST_PARTS:%=part-%)
