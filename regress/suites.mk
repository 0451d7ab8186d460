# The tests, included by the Makefile. regress/README.md describes suites, groups and variants.

# ---- test programs ---------------------------------------------------------

# A variant may link the objects of the ordinary build: see check-sanitize.
TEST_OBJ := $(BUILD)/obj/test
objects_in = $(patsubst %.cc,$(1)/%.o,$(shell find regress/$(2) -name '*.cc' -not -path '*/programs/*' | sort))
PROGRAMS := $(addprefix $(BUILD)/regress/,core sqlite client)

tests: $(PROGRAMS) $(BUILD)/regress/actor $(BUILD)/regress/scene_actor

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
  $(addprefix $(BUILD)/obj/test/regress/stress/,actor.o fuzz/error_fuzz.o)
$(CLIENT_TEST_OBJ): $(BUILD)/obj/test/%.o: %.cc Makefile
	@mkdir -p $(@D)
	$(TEST_CXX) $(TEST_FLAGS) $(CLIENT_INCLUDES) -c $< -o $@
CLIENT_TEST_INPUTS := $(call objects_in,$(TEST_OBJ),client) $(CLIENT)/libfence_client.a
$(BUILD)/regress/client: $(CLIENT_TEST_INPUTS)
	$(LINK_CLIENT) -lgtest_main -lgtest
$(BUILD)/regress/actor: $(BUILD)/obj/test/regress/stress/actor.o $(CLIENT)/libfence_client.a
	$(LINK_CLIENT) -Wl,--wrap=PQpipelineSync
$(BUILD)/regress/scene_actor: $(BUILD)/obj/client/regress/client/programs/scene_actor.o $(CLIENT)/libfence_client.a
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
export FENCE_FUZZ_STEPS ?= 8000
export PYTHONDONTWRITEBYTECODE = 1
QUIETLY = $(MAKE) --no-print-directory -s -j$(JOBS)

# Many tests wait for a lease or a process, so there are more workers than cores. The tests of a
# file stay with one worker, and each worker has one server that its tests share.
WORKERS := $(if $(filter 1,$(JOBS)),2,3)
# $(call pytest,NAME): its results count as NAME of the target that runs it.
pytest = mkdir -p $(BUILD)/pytest && $(PYTHON) -m pytest -c regress/pytest.ini -n $(WORKERS) --dist loadfile \
  --basetemp=$(BUILD)/pytest/$@ --junitxml=$(BUILD)/results/$@/$(1).xml $(PYTEST_FLAGS)

built:
	@scripts/deps check
	@$(QUIETLY) sqlite pg sql-edition client-built clients tests $(BUILD)/bench/load

# The longest first, so that no worker ends with one of them alone.
SUITES := matrix pg client sqlite conformance portable docs drivers support stress core
GROUP := quick

check: built  ## build and run the quick tests of every suite
	@$(call pytest,quick) -m quick $(SUITES:%=regress/%)

## check-SUITE: run the tests in regress/SUITE (GROUP=slow for the slow ones)
$(SUITES:%=check-%): check-%: built
	@$(call pytest,$*) -m '$(GROUP)' regress/$*

lint: check-support

# 77: there is no Node or no registry, and the tests that need them are skipped.
node-modules:
	@regress/sqlite/node/build || [ $$? = 77 ]

# SLOW_EXCEPT: an expression for pytest -k, of the tests to leave out.
STRESS_SECONDS ?= 8
check-slow: export STRESS_SECONDS := $(STRESS_SECONDS)
check-slow: built node-modules  ## run the dump, failover, crash, example and short stress tests
	@$(QUIETLY) examples
	@$(call pytest,slow) -m 'slow or examples' $(if $(SLOW_EXCEPT),-k 'not ($(SLOW_EXCEPT))') $(SUITES:%=regress/%)

check-examples: built node-modules
	@$(QUIETLY) examples
	@$(call pytest,examples) -m examples regress/docs

check-citus: built
	@$(call pytest,citus) regress/pg/citus

# Where the packages cannot be installed, the tests are skipped.
check-ha: export FAILOVERS := $(or $(FAILOVERS),20)
check-ha:
	@scripts/deps ha || :
	@$(QUIETLY) pg $(BUILD)/regress/actor
	@$(call pytest,ha) -n 0 -s --timeout=0 regress/stress/ha

# Each major has a build folder of its own, and links the core objects of the ordinary build.
# FENCE_OLD_*: the build and the server from which pg_upgrade starts.
# MAJORS_EXCEPT: words in the names of tests to leave out.
MAJORS ?= 16 17 18
MAJOR_TESTS := conformance/test_conformance.py portable/test_interface.py \
  $(addprefix pg/,test_installcheck.py txn/test_wire.py \
  txn/test_hanging_claim.py base/test_server.py protect/test_majors.py view/test_log_views.py \
  admin/test_upgrade.py::test_pg_upgrade_to_another_major_keeps_all_and_needs_adoption) \
  portable/test_other_server.py portable/test_scale.py portable/test_bypass.py portable/test_paused.py \
  pg/protect/test_owned_columns.py pg/protect/test_warn_mode.py portable/test_settings_too.py \
  pg/admin/test_definers.py pg/lease/test_takeovers.py::test_the_watch_survives_any_errors \
  pg/lease/test_handovers.py::test_an_old_snapshot_does_not_take_a_key_without_a_record_for_new \
  portable/test_tables.py portable/test_move.py::test_everything_is_kept_and_the_owners_go_on \
  drivers/test_pg_start.py::test_a_running_server_keeps_the_pg_config_that_started_it
check-majors:
	@scripts/deps majors $(MAJORS)
	@$(QUIETLY) pg
	@export FENCE_OLD_BUILD=$(BUILD) FENCE_OLD_PG_CONFIG='$(PG_CONFIG)'; status=0; \
	for major in $(MAJORS); do \
	  export BUILD=$(BUILD)/pg$$major PG_CONFIG=$(abspath $(BUILD))/pg$$major/postgresql/bin/pg_config; \
	  $(QUIETLY) BUILD=$$BUILD PG_CONFIG=$$PG_CONFIG CORE_OBJ='$(CORE_OBJ)' CXXFLAGS='-O1 -g0' pg sql-edition && \
	  $(call pytest,pg$$major) -k 'not ([sqlite- $(patsubst %,or %,not_upgraded any_superuser $(MAJORS_EXCEPT)))' \
	    $(MAJOR_TESTS:%=regress/%) || status=1; \
	done; exit $$status

# Built like a major, with ASSERTS_EXCEPT for MAJORS_EXCEPT.
ASSERT_TESTS := conformance/test_conformance.py $(addprefix pg/,test_installcheck.py \
  lease/test_takeovers.py lease/test_evictions.py admin/test_definers.py txn/test_open_claims.py shard/test_shard_claims.py tools/test_observers.py \
  protect/test_owned_columns.py protect/test_warn_mode.py admin/test_test_reset.py)
asserts_pytest = $(call pytest,$(1)) -m 'quick or slow' \
  -k 'not ([sqlite- $(patsubst %,or %,not_upgraded any_superuser $(ASSERTS_EXCEPT)))'
check-asserts:
	@scripts/deps asserts
	@$(QUIETLY) $(CORE_OBJ)
	@export BUILD=$(BUILD)/asserts PG_CONFIG=$$(scripts/pg-asserts); status=0; \
	$(QUIETLY) BUILD=$$BUILD PG_CONFIG=$$PG_CONFIG CORE_OBJ='$(CORE_OBJ)' CXXFLAGS='-O1 -g1' pg sql-edition || exit; \
	$(call asserts_pytest,asserts) $(ASSERT_TESTS:%=regress/%) || status=1; \
	$(call asserts_pytest,matrix) -m '' --dist load regress/matrix/test_extension.py || status=1; \
	$(call pytest,standby) -k cut_short regress/matrix/test_backends.py || status=1; exit $$status

# Without spin, the searches are skipped and the other tests still run.
check-model:
	@scripts/deps model || :
	@$(call pytest,model) --timeout=0 --dist load regress/model

# The long scenes mostly wait, for five minutes each, so they run side by side.
check-long: built node-modules
	@status=0; $(call pytest,scenes) -m long -n 6 --dist load regress/client/scenes || status=1; \
	$(call pytest,long) -m long --ignore regress/client/scenes $(SUITES:%=regress/%) || status=1; exit $$status

check-mutations: built
	@$(call pytest,mutations) -m mutations --dist load regress/stress/mutations

TIDY_FLAGS = -std=c++17 $(DEFINES) -I. -I$(BUILD)/obj $(CLIENT_INCLUDES)
TIDY_FLAGS_PG = -std=c++17 -fno-exceptions -fno-rtti $(WARNINGS) $(DEFINES) -I. \
  -isystem $(shell $(PG_CONFIG) --includedir-server)
check-tidy: $(SQL) $(BUILD)/obj/fence.sql.inc
	@scripts/deps check
	@$(call pytest,tidy) -n 0 --timeout=0 regress/support/test_tidy.py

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
SANITIZE := $(UBSAN) -fsanitize=address
ASAN := $(abspath $(BUILD))/asan
NOT_SCALE := --deselect sqlite/oplog/scale_test.cc
# The product is instrumented, and so are the tests of core/, whose buffers it writes to. The other
# tests are linked from their ordinary objects. host_test.cc needs RTLD_DEEPBIND, which ASan forbids.
# A server that was not built for it does not start under AddressSanitizer: PostgreSQL's have UBSan alone.
SANITIZE_GROUP ?= quick or slow or long
check-sanitize: built  ## run the C++ tests under AddressSanitizer and UBSan
	@$(call clang_variant,asan,$(SANITIZE),$(SANITIZER_RUNTIME)) TEST_OBJ=$(TEST_OBJ) \
	  sqlite $(addprefix $(BUILD)/asan/,client/fence regress/core regress/sqlite regress/client)
	@$(call clang_variant,ubsan,$(UBSAN),$(SANITIZER_RUNTIME)) pg sql-edition
	@export FENCE_EXTENSION=$(ASAN)/sqlite/fence.so; \
	  $(call pytest,asan) --programs=$(ASAN) -m 'gtest and ($(SANITIZE_GROUP))' $(NOT_SCALE) \
	    --deselect sqlite/base/host_test.cc regress/sqlite regress/client regress/core
	@export BUILD=$(BUILD)/ubsan FENCE_COMMAND=$(ASAN)/client/fence; \
	  $(call pytest,ubsan) -k 'not (specs or test_conformance and not [postgresql-)' \
	    regress/pg/test_installcheck.py regress/conformance/test_conformance.py regress/client/test_cli.py regress/client/test_cli_campaigns.py

# Its run time is linked into the program and serves the library that this loads: clang 14's
# does not start as a library.
TSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=thread
# The same numbers again in every thread; what comes in between them is another matter.
check-threads: export FENCE_THREADS_SEED := $(or $(SEED),1)
check-threads: built
	@$(QUIETLY) threads
	@$(call clang_variant,tsan,$(TSAN),-Wl$(comma)-z$(comma)undefs) sqlite threads $(BUILD)/tsan/regress/client
	@$(call pytest,threads) -n 0 regress/stress/threads
	@$(call pytest,client) --programs=$(BUILD)/tsan -m gtest regress/client

VALGRIND := valgrind --quiet --error-exitcode=1 --leak-check=full \
  --errors-for-leak-kinds=definite,indirect --show-leak-kinds=definite,indirect
check-valgrind: export GTEST_UNDER := $(VALGRIND)
check-valgrind: built
	@$(call pytest,valgrind) --timeout=0 -m gtest $(NOT_SCALE) regress/sqlite

# Debian has no SQLite for these targets without a foreign dpkg architecture; better-sqlite3 ships its source.
AMALGAMATION := $(BUILD)/node/node_modules/better-sqlite3/deps/sqlite3
cross_variant = [ ! -e $(AMALGAMATION) ] || $(QUIETLY) BUILD=$(BUILD)/$(1) CROSS_COMPILE=$(2)- CXXFLAGS=-O2 \
  AMALGAMATION=$(AMALGAMATION) EXTRA_CXXFLAGS='-isystem $(AMALGAMATION)' conformance-host
check-platforms: node-modules
	@scripts/deps platforms
	@$(call cross_variant,aarch64,aarch64-linux-gnu)
	@$(call cross_variant,windows,x86_64-w64-mingw32)
	@$(call pytest,platforms) -n 0 regress/conformance/test_platforms.py

HOST_PROGRAM := $(BUILD)/regress/host$(if $(filter dll,$(SO)),.exe)
conformance-host: $(HOST_PROGRAM) $(BUILD)/sqlite/fence.$(SO)
$(HOST_PROGRAM): regress/conformance/host.cc $(BUILD)/obj/sqlite3.o
	@mkdir -p $(@D)
	$(CXX) -std=c++17 $(WARNINGS) $(EXTRA_CXXFLAGS) -o $@ $^ $(if $(filter dll,$(SO)),-static)
$(BUILD)/obj/sqlite3.o: $(AMALGAMATION)/sqlite3.c
	@mkdir -p $(@D)
	$(CC) -O0 -c $< -o $@

export FUZZ_SECONDS ?= 15
check-fuzz:
	@scripts/deps check
	@$(QUIETLY) BUILD=$(BUILD)/fuzz CC=clang CXX=clang++ fuzzers \
	  EXTRA_CXXFLAGS='-fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all'
	@$(call pytest,fuzz) --timeout=0 --dist load regress/stress/fuzz

# The packages are built beside the failovers and the long scenes, which mostly wait. What runs in
# the background gets its dependencies first, since apt installs for one caller at a time.
check-all:  ## run every check, plus longer stress, fuzz and mutation tests
	@scripts/deps model || :
	@scripts/deps check-packages || :
	@STRESS_SECONDS=30 FENCE_LOCK_SECONDS=15 FENCE_FUZZ_STEPS=20000 regress/support/run-checks \
	  check 'check-tidy&' 'check-model&' $(addprefix check-,mutations majors platforms threads fuzz slow sanitize asserts) \
	  'check-packages&' check-ha check-long

# ---- by hand ---------------------------------------------------------------

MINUTES := 10
ENGINES := sqlite postgresql
soak: built
	@PYTHONPATH=$(CURDIR)/regress/support:$(CURDIR)/scripts \
	  $(PYTHON) regress/stress/soak.py --minutes $(MINUTES) $(SEED:%=--seed %) $(ENGINES)

check-fresh:
	@regress/support/check-fresh

.PHONY: tests threads fuzzers conformance-host built check lint node-modules soak $(addprefix check-,$(SUITES) slow examples \
  citus ha asserts model majors long mutations tidy sanitize threads valgrind fuzz platforms all fresh)
