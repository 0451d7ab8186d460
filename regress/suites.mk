# The tests, included by the Makefile. regress/README.md describes suites, groups and variants.

# ---- test programs ---------------------------------------------------------

# A variant may link the objects of the ordinary build: see check-sanitize.
TEST_OBJ := $(BUILD)/obj/test
objects_in = $(patsubst %.cc,$(1)/%.o,$(shell find regress/$(2) -name '*.cc' -not -path '*/programs/*' | sort))

# The rules are linked in; the extension is loaded at run time, as an application does it.
$(BUILD)/regress/core: $(call objects_in,$(BUILD)/obj/test,core) $(CORE_OBJ)
# static_test.cc asks its compiler whether the library needs a sanitizer's run time.
STATIC_TEST := regress/sqlite/base/static_test.o
$(BUILD)/regress/sqlite: $(filter-out %/$(STATIC_TEST),$(call objects_in,$(TEST_OBJ),sqlite)) \
  $(BUILD)/obj/test/$(STATIC_TEST) $(CORE_OBJ)
$(BUILD)/regress/core $(BUILD)/regress/sqlite:
	@mkdir -p $(@D)
	$(CXX) -o $@ $^ -lsqlite3 -lgtest_main -lgtest -lpthread $(LDFLAGS) $(EXTRA_LDFLAGS)
# Clocks (shard_calls.cc) and a file system (doctor_case.cc) that a test can set.
$(BUILD)/regress/sqlite: LDFLAGS += $(patsubst %,-Wl$(comma)--export-dynamic-symbol=%,timespec_get clock_gettime statfs)

# A program of its own, with the extension in it, which also loads it (check-threads).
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

# Only in the variant that check-fuzz builds.
FUZZERS := $(patsubst %.cc,$(BUILD)/%,$(call under,regress/stress/fuzz,*.cc))
fuzzers: $(FUZZERS)
$(FUZZERS): $(BUILD)/%: $(BUILD)/obj/test/%.o $(BUILD)/sqlite/libfence.a
	@mkdir -p $(@D)
	$(CXX) -o $@ $(filter %.o,$^) $(filter %.a,$^) -lsqlite3 -ljansson -fsanitize=fuzzer,address,undefined
$(BUILD)/regress/stress/fuzz/error_fuzz: $(patsubst %,$(BUILD)/obj/client/client/src/%.o,failure json error)

# ---- running them ----------------------------------------------------------

export FENCE_EXTENSION = $(abspath $(BUILD))/sqlite/fence.so
export FENCE_FUZZ_STEPS ?= $(or $(call with_cuts,4000),8000)
# Tests start Python thousands of times, so it keeps what it compiles, outside the sources.
export PYTHONPYCACHEPREFIX ?= $(CURDIR)/build/pycache
unexport PYTHONDONTWRITEBYTECODE
QUIETLY = $(MAKE) --no-print-directory -s -j$(JOBS)

# Many tests wait for a lease or a process, so there are more workers than cores. The tests of a
# file stay with one worker (support/schedule.py), and each worker has one server that they share.
WORKERS := $(if $(filter 1,$(JOBS)),2,3)
WAITING_WORKERS := $(if $(filter 1,$(JOBS)),3,6)
# .ci/run sets CUTS=yes, to leave out what support/cuts.py names and what another target repeats.
with_cuts = $(if $(filter yes,$(CUTS)),$(1))
# $(call pytest,NAME): its results count as NAME of the target that runs it.
pytest = mkdir -p $(BUILD)/pytest && $(PYTHON) -m pytest -c regress/pytest.ini -n $(WORKERS) --dist loadfile \
  --basetemp=$(BUILD)/pytest/$@ --junitxml=$(BUILD)/results/$@/$(1).xml $(call with_cuts,--cuts) $(PYTEST_FLAGS)

# The longest compilations first, so that no core ends with one of them alone. The command's must
# not have to wait for the script that it embeds.
built:
	@scripts/deps check
	@$(QUIETLY) $(BUILD)/obj/fence.sql.inc node-pg
	@$(QUIETLY) client-built sqlite pg sql-edition clients $(addprefix $(BUILD)/regress/,sqlite core scene_actor)

all-built: built
	@$(QUIETLY) node-modules $(addprefix $(BUILD)/,regress/client regress/actor bench/load) examples

# 77: there is no Node or no registry, and the tests that need them are skipped.
node-modules node-pg:
	@regress/sqlite/node/build $(@:node-%=%) || [ $$? = 77 ]

# The longest files first, likewise.
SUITES := support conformance stress client matrix drivers pg portable docs sqlite core
EVERY_SUITE := $(SUITES:%=regress/%)

check: built  ## while you work: every feature, each client; 5 min
	@$(call pytest,quick) -m quick $(EVERY_SUITE)

## .ci/run: for a pull request: adds slow tests and sanitizers; 75 min
CI_TARGETS := check check-tidy check-slow check-sanitize check-asserts check-newest-major check-newest-libraries \
  check-oldest-frameworks check-java

## check-SUITE: the quick and slow tests in regress/SUITE, or GROUP=long
GROUP := quick or slow
$(SUITES:%=check-%): check-%: all-built
	@$(call pytest,$*) -m '$(GROUP)' regress/$*

lint: built
	@$(call pytest,lint) --dist load regress/support/test_lint.py

# The slow GoogleTest cases run in check-sanitize.
UNDER_ASSERTS := with_asserts and not sql_edition
ON_ANOTHER_BUILD := with_asan or every_major or $(UNDER_ASSERTS)
SLOW = slow and (plain_build or not gtest) $(call with_cuts,and not ($(ON_ANOTHER_BUILD)))
STRESS_SECONDS ?= $(or $(call with_cuts,5),8)
check-slow: export STRESS_SECONDS := $(STRESS_SECONDS)
check-slow: all-built
	@$(call pytest,slow) -n $(WAITING_WORKERS) -m '$(SLOW) or examples' $(EVERY_SUITE)

check-examples: all-built
	@$(call pytest,examples) -m examples regress/docs

check-citus: all-built
	@$(call pytest,citus) regress/pg/citus

# Where the packages cannot be installed, the tests are skipped.
check-ha: export FAILOVERS := $(or $(FAILOVERS),12)
check-ha: built
	@scripts/deps ha || :
	@$(QUIETLY) $(BUILD)/regress/actor
	@$(call pytest,ha) -n 0 -s --timeout=0 regress/stress/ha

# Each major has a build folder of its own, and links the core objects of the ordinary build.
# FENCE_OLD_*: the build and the server from which pg_upgrade starts.
MAJORS ?= 16 17
check-newest-major: MAJORS := 18
check-majors check-newest-major: built
	@scripts/deps majors $(MAJORS)
	@export FENCE_OLD_BUILD=$(BUILD) FENCE_OLD_PG_CONFIG='$(PG_CONFIG)'; status=0; \
	for major in $(MAJORS); do \
	  export BUILD=$(BUILD)/pg$$major PG_CONFIG=$(abspath $(BUILD))/pg$$major/postgresql/bin/pg_config; \
	  $(QUIETLY) BUILD=$$BUILD PG_CONFIG=$$PG_CONFIG CORE_OBJ='$(CORE_OBJ)' CXXFLAGS='-O1 -g0' pg sql-edition && \
	  $(call pytest,pg$$major) -n $(WAITING_WORKERS) -m 'majors or every_major and ($(GROUP))' \
	    $(EVERY_SUITE) || status=1; \
	done; exit $$status

# The Python and JDBC libraries of regress/newest, instead of Debian's.
check-newest-libraries check-long-libraries: private PYTHON := $(BUILD)/python/bin/python3
check-newest-libraries: built
	@scripts/deps newest-python && scripts/deps newest-java && scripts/deps newest-node
	@$(call pytest,libraries) -m 'newest or with_newest and ($(GROUP) or examples)' $(EVERY_SUITE)

check-oldest-frameworks: private PYTHON := $(BUILD)/oldest-frameworks/bin/python3
check-oldest-frameworks: built
	@scripts/deps oldest-frameworks
	@$(call pytest,frameworks) -m with_oldest $(EVERY_SUITE)

check-java: built
	@scripts/deps java
	@$(call pytest,java) -m java --ignore-glob='*.cc' $(addprefix regress/,support docs client)

check-long-libraries: all-built
	@scripts/deps newest-python && scripts/deps newest-java
	@$(call pytest,libraries) -m '$(GROUP) or examples' regress/client/python $(patsubst %,regress/docs/test_%.py, \
	  readme guides tutorial sqlite_documents examples_actors examples_outside_store)
	@$(call pytest,scenes) -m '$(GROUP)' -k python regress/client/scenes

# The extension has UBSan here. A server that was not built for AddressSanitizer does not start under it.
# The matrix comes last, because the workers share its cases and so end together.
check-asserts: built
	@scripts/deps asserts
	@export PG_CONFIG=$$(scripts/pg-asserts); \
	  $(call clang_variant,asserts,$(UBSAN),$(SANITIZER_RUNTIME)) PG_CONFIG=$$PG_CONFIG pg sql-edition
	@export BUILD=$(BUILD)/asserts PG_CONFIG=$$(scripts/pg-asserts); \
	  $(call pytest,asserts) -m 'asserts or $(UNDER_ASSERTS) and ($(GROUP))' \
	    $(filter-out %/matrix,$(EVERY_SUITE)) regress/matrix

# Without spin, the searches are skipped and the other tests still run.
check-model:
	@scripts/deps model || :
	@$(call pytest,model) --timeout=0 --dist load regress/model

check-long: all-built
	@scripts/deps java
	@$(call pytest,long) -m 'long and not gtest' --ignore regress/client/scenes \
	  $(filter-out %/support,$(EVERY_SUITE))

# Scenes mostly wait, some for five minutes, so more of them run side by side.
check-long-scenes: SCENES := long
check-all-scenes: SCENES := slow or java or long or release
check-long-scenes check-all-scenes: all-built
	@scripts/deps java
	@$(call pytest,scenes) -m '$(SCENES)' -n 8 --dist load regress/client/scenes

check-mutations: all-built
	@scripts/deps newest-python && scripts/deps newest-node && scripts/deps java
	@$(call pytest,mutations) -m mutations --dist load $(EVERY_SUITE)

TIDY_FLAGS = -std=c++17 $(DEFINES) -I. -I$(BUILD)/obj $(CLIENT_INCLUDES)
TIDY_FLAGS_PG = -std=c++17 -fno-exceptions -fno-rtti $(WARNINGS) $(DEFINES) -I. \
  -isystem $(shell $(PG_CONFIG) --includedir-server)
check-tidy: GROUP := tidy
check-long-tidy: GROUP := long
check-tidy check-long-tidy:
	@scripts/deps check
	@$(QUIETLY) $(SQL) $(BUILD)/obj/fence.sql.inc
	@$(call pytest,tidy) -n 0 --timeout=0 -m $(GROUP) regress/support/test_tidy.py

# Tests ask for flags this way, so that each is written once.
print-%:
	@: $(info $($*))

# ---- build variants --------------------------------------------------------

# By clang++, so that these are the builds by the second compiler as well, warnings and all.
# $(call clang_variant,FOLDER,FLAGS,MORE FOR THE LINKER)
clang_variant = $(QUIETLY) BUILD=$(BUILD)/$(1) CC=clang CXX=clang++ CXXFLAGS='-O1 -g1' \
  EXTRA_CXXFLAGS='$(2)' EXTRA_LDFLAGS='$(2) $(3)'

# Its run time is linked as a library, which a host and what it loads share. Left out is the
# type of a function called by pointer: telling it takes the C++ run time.
SANITIZER_RUNTIME = -shared-libsan -Wl,-rpath,$(dir $(shell clang -print-file-name=libclang_rt.asan-x86_64.so))
UBSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=undefined -fno-sanitize=function -fno-sanitize-recover=all
# -O0 halves the time of the build. The tests spend theirs in SQLite and in the allocator.
SANITIZE := $(UBSAN) -fsanitize=address -O0
ASAN := $(abspath $(BUILD))/asan
# The product is instrumented, and so are the tests of core/, whose buffers it writes to. The other
# tests are linked from their ordinary objects.
check-long-sanitize: GROUP := long
check-sanitize check-long-sanitize: all-built
	@$(call clang_variant,asan,$(SANITIZE),$(SANITIZER_RUNTIME)) TEST_OBJ=$(TEST_OBJ) \
	  $(addprefix $(BUILD)/asan/,client/fence regress/core regress/sqlite regress/client) sqlite
	@export FENCE_COMMAND=$(ASAN)/client/fence; \
	  $(call pytest,asan) -n $(WAITING_WORKERS) --programs=$(ASAN) \
	    -m '(gtest and not plain_build or with_asan) and ($(GROUP))' regress/client regress/sqlite regress/core

# Its run time is linked into the program and serves the library that this loads: clang 14's
# does not start as a library.
TSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=thread
# The same numbers again in every thread; what comes in between them is another matter.
check-threads: export FENCE_THREADS_SEED := $(or $(SEED),1)
check-threads: all-built
	@$(QUIETLY) threads
	@$(call clang_variant,tsan,$(TSAN),-Wl$(comma)-z$(comma)undefs) sqlite threads $(BUILD)/tsan/regress/client
	@$(call pytest,threads) -n 0 regress/stress/threads
	@$(call pytest,client) --programs=$(BUILD)/tsan -m gtest regress/client

VALGRIND := valgrind --quiet --error-exitcode=1 --leak-check=full \
  --errors-for-leak-kinds=definite,indirect --show-leak-kinds=definite,indirect
check-valgrind: export GTEST_UNDER := $(VALGRIND)
check-valgrind: built
	@$(call pytest,valgrind) --timeout=0 -m 'gtest and not plain_build' regress/sqlite

# The libraries come out of the packages. Only Windows and Linux can be run here.
HOSTS := $(addprefix host-,$(LINUX_PLATFORMS) win32-x64)
check-platforms:
	@scripts/deps platforms
	@$(QUIETLY) sqlite package-clients $(HOSTS)
	@$(call pytest,platforms) -n 0 regress/conformance/test_platforms.py

$(HOSTS): host-%: $(AMALGAMATION)/sqlite3.c library-%
	+@$(call make_for,$*) conformance-host

# Linked by the C driver, or zig would first build libc++. On musl, its default is a static program,
# and without -fPIC all of libc's variables would get the same address.
HOST_PROGRAM := $(BUILD)/regress/host$(if $(filter dll,$(SO)),.exe)
conformance-host: $(HOST_PROGRAM)
$(HOST_PROGRAM): regress/conformance/host.cc $(BUILD)/obj/sqlite3.o
	@mkdir -p $(@D)
	$(CXX) -std=c++17 $(CXXFLAGS) -fPIC -fno-exceptions $(WARNINGS) $(EXTRA_CXXFLAGS) -c $< -o $@.o
	$(CC) -o $@ $@.o $(filter %.o,$^) $(LDFLAGS) $(if $(filter dll,$(SO)),-static,-dynamic)
$(BUILD)/obj/sqlite3.o: $(AMALGAMATION)/sqlite3.c
	@mkdir -p $(@D)
	$(CC) -O0 -g0 -fPIC -fno-sanitize=undefined -c $< -o $@

export FUZZ_SECONDS ?= 15
check-fuzz:
	@scripts/deps check
	@$(QUIETLY) BUILD=$(BUILD)/fuzz CC=clang CXX=clang++ fuzzers \
	  EXTRA_CXXFLAGS='-fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all'
	@$(call pytest,fuzz) --timeout=0 --dist load regress/stress/fuzz

# Each part can run alone, in a fresh clone. The hosted workflow runs them side by side.
PARTS_AFTER_CI := $(addprefix check-,mutations long-tidy long-scenes ha long long-sanitize long-libraries majors \
  platforms threads model fuzz packages)
check-all:  ## for a release: adds mutants, long tests, platforms, packages
	@.ci/run $(CI_TARGETS) $(PARTS_AFTER_CI)

# ---- by hand ---------------------------------------------------------------

MINUTES := 10
ENGINES := sqlite postgresql
soak: all-built
	@PYTHONPATH=$(CURDIR)/regress:$(CURDIR)/regress/support:$(CURDIR)/scripts \
	  $(PYTHON) regress/stress/soak.py --minutes $(MINUTES) $(SEED:%=--seed %) $(ENGINES)

check-fresh:
	@regress/support/check-fresh

.PHONY: threads fuzzers conformance-host $(HOSTS) built all-built lint node-modules node-pg soak $(CI_TARGETS) \
  $(filter-out check-packages,$(PARTS_AFTER_CI)) $(addprefix check-,$(SUITES) examples citus all-scenes valgrind all fresh)
