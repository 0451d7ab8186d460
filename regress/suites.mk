# The suites of tests, included by the Makefile. `make help` lists them.

# One program of GoogleTest a folder, linked with the rules themselves; the
# extension is loaded at run time, as an application does it.
TESTS := $(addprefix $(BUILD)/regress/,unit sqlite attack)
test_objects = $(patsubst %.cc,$(BUILD)/obj/test/%.o,$(filter-out %/forbidden.cc,$(call under,regress/$(1),*.cc)))

tests: $(TESTS)  ## the C++ test programs
$(BUILD)/regress/unit: $(call test_objects,unit)
$(BUILD)/regress/sqlite: $(call test_objects,sqlite)
# The attacks share the helpers of the other tests of the extension.
$(BUILD)/regress/attack: $(call test_objects,attack) $(filter-out %_test.o,$(call test_objects,sqlite))
$(TESTS): $(CORE_OBJ)
	@mkdir -p $(@D)
	$(CXX) -o $@ $^ -lsqlite3 -lgtest_main -lgtest -lpthread $(LDFLAGS) $(EXTRA_LDFLAGS)
# A program of its own, with the extension in it, which also loads it (check-threads).
threads: $(BUILD)/regress/threads
$(BUILD)/regress/threads: $(call test_objects,threads) $(BUILD)/sqlite/libfence.a
	@mkdir -p $(@D)
	$(CXX) -o $@ $^ -lsqlite3 -lpthread $(LDFLAGS) $(EXTRA_LDFLAGS)
# Those of the client library know its headers, and nothing of the extension's.
CLIENT_TEST_OBJ := $(call test_objects,client) $(call test_objects,e2e) $(BUILD)/obj/test/regress/fuzz/error_fuzz.o
$(CLIENT_TEST_OBJ): $(BUILD)/obj/test/%.o: %.cc Makefile
	@mkdir -p $(@D)
	$(CXX) $(TEST_FLAGS) $(CLIENT_INCLUDES) -c $< -o $@
$(BUILD)/regress/client: $(call test_objects,client) $(CLIENT)/libfence_client.a
	$(LINK_CLIENT) -lgtest_main -lgtest
$(BUILD)/regress/actor: $(call test_objects,e2e) $(CLIENT)/libfence_client.a
	$(LINK_CLIENT) -Wl,--wrap=PQpipelineSync
# Clocks (shard_calls.cc) and a file system (doctor_case.cc) that a test can set.
$(BUILD)/regress/sqlite: LDFLAGS += $(patsubst %,-Wl$(comma)--export-dynamic-symbol=%,timespec_get clock_gettime statfs)

# A suite is `check-SUITE`: steps, each of which runs one command and leaves a
# JUnit file in HERE, whatever became of the step before. It counts as one case,
# or (OWN) as the cases that the command itself writes to the file of that name.
# The summary says what passed, in its exit status too.
RESULTS := $(BUILD)/results
SUITE = $(@:check-%=%)
HERE = $(RESULTS)/$(SUITE)
BEGIN = @rm -rf $(HERE); mkdir -p $(BUILD)/pytest
STEP = @scripts/junit-step $(HERE)
OWN = $(STEP) --own
SUMMARY = @scripts/junit-summary.py $(RESULTS) $(SUITE)
PYTEST = $(PYTHON) -m pytest -q -p no:cacheprovider --basetemp=$(BUILD)/pytest/$(SUITE) --junitxml=$(HERE)/
variant = $(MAKE) --no-print-directory -s -k -j$(JOBS) BUILD=$(BUILD)/$(1)
export FENCE_EXTENSION = $(abspath $(BUILD))/sqlite/fence.so
export PYTHONDONTWRITEBYTECODE = 1

# In the order in which they begin, the longest first: two run side by side.
SUITES := sqlite pg client e2e lint differential isolation unit conformance
SLOW_SUITES := sanitize mutations-postgresql mutations-sqlite stress majors-sqlite tidy examples soak \
  protection lineage threads fuzz majors-headers citus
check:  ## all of the following, then one line that counts; starts servers of its own
	@scripts/run-checks $(RESULTS) $(SUITES)

check-all:  ## check and the slow suites (sanitizers, mutations, stress, soak, examples, majors and more), counted together
	@scripts/run-checks $(RESULTS) $(SUITES) $(SLOW_SUITES)

check-unit: $(BUILD)/regress/unit  ## the rules of core/
	$(BEGIN)
	$(OWN) gtest -- $< --gtest_brief=1 --gtest_output=xml:$(HERE)/gtest.xml
	$(SUMMARY)

check-sqlite: sqlite tests client-built  ## the extension: C++, attacks, Python, installed
	$(BEGIN)
	$(OWN) gtest -- $(BUILD)/regress/sqlite --gtest_brief=1 --gtest_output=xml:$(HERE)/gtest.xml
	$(OWN) attack -- $(BUILD)/regress/attack --gtest_brief=1 --gtest_output=xml:$(HERE)/attack.xml
	$(OWN) pytest -- $(PYTEST)pytest.xml regress/sqlite
	$(STEP) install -- scripts/check-install $(BUILD)
	$(SUMMARY)

# Both compile what they test against.
check-majors-sqlite: sqlite tests  ## the newest SQLite, an older Fence
	$(BEGIN)
	$(OWN) --timeout 2400 newest -- env BUILD=$(BUILD) $(PYTHON) regress/sqlite/newest/run.py $(HERE)
	$(OWN) versions -- env BUILD=$(BUILD) $(PYTEST)versions.xml regress/versions
	$(SUMMARY)

# So many servers at once. No test measures a time; a file of tests stays together.
WORKERS := $(if $(filter 1,$(JOBS)),1,2)
check-pg: pg  ## the PostgreSQL extension: pg_regress, Python
	$(BEGIN)
	$(OWN) regress -- scripts/pg run scripts/pg-regress sql $(HERE)/regress.xml
	$(OWN) pytest -- $(PYTEST)pytest.xml -n $(WORKERS) --dist loadfile $(PROTECTION:%=--ignore=%) $(LINEAGE:%=--ignore=%) regress/pg
	$(SUMMARY)

# Whole servers, processes and catalogs for each case.
PROTECTION := $(wildcard regress/pg/test_doctor*.py) regress/pg/test_ddl_guard.py \
  regress/pg/test_many_keys.py regress/pg/test_protect_copy.py regress/pg/test_replication.py \
  regress/e2e/test_demo_pg.py
check-protection: pg  ## fence_doctor, replication, 100,000 keys, the demo
	$(BEGIN)
	$(OWN) --timeout 2400 pytest -- $(PYTEST)pytest.xml -n $(WORKERS) --dist loadfile $(filter regress/pg/%,$(PROTECTION))
	$(OWN) --timeout 2400 programs -- $(PYTEST)programs.xml $(filter regress/e2e/%,$(PROTECTION))
	$(SUMMARY)

LINEAGE := regress/pg/test_restore.py regress/pg/test_copy.py regress/pg/test_lineage.py regress/pg/test_delegation_copies.py
check-lineage: pg  ## dumps, restores, copies, failovers, upgrades of whole servers
	$(BEGIN)
	$(OWN) --timeout 2400 pytest -- $(PYTEST)pytest.xml -n $(WORKERS) --dist loadfile $(LINEAGE)
	$(SUMMARY)

check-citus: pg  ## keys on the nodes of Citus, where the server of PG_CONFIG has it: Debian's has not
	$(BEGIN)
	$(OWN) pytest -- $(PYTEST)pytest.xml regress/citus
	$(SUMMARY)

check-isolation: pg  ## sessions interleaved in a given order
	$(BEGIN)
	$(OWN) isolation -- scripts/pg run scripts/pg-regress isolation $(HERE)/isolation.xml
	$(SUMMARY)

check-conformance: sqlite pg  ## SQL files with one expected output for every engine
	$(BEGIN)
	$(OWN) sqlite -- $(PYTHON) regress/conformance/run.py --engine sqlite --junit $(HERE)/sqlite.xml
	$(OWN) postgresql -- scripts/pg run $(PYTHON) regress/conformance/run.py --engine postgresql --junit $(HERE)/postgresql.xml
	$(OWN) partitioned -- scripts/pg -c fence.entry_partitions=3 run $(PYTHON) regress/conformance/run.py --engine postgresql \
	  --junit $(HERE)/partitioned.xml
	$(OWN) runner -- $(PYTEST)runner.xml regress/conformance
	$(SUMMARY)

# Tests that show that others can fail, by a wrong model or another build: for check-stress.
CAN_FAIL := notices_a_wrong_rule or without_the_check

# Random calls against every engine and a model of the contract in Python.
FENCE_FUZZ_STEPS := 20000
export FENCE_FUZZ_STEPS
check-differential: sqlite pg  ## FENCE_FUZZ_STEPS=20000 random calls: every engine as the model
	$(BEGIN)
	$(OWN) --timeout 3600 pytest -- scripts/pg run $(PYTEST)pytest.xml -k 'not ($(CAN_FAIL))' regress/differential
	$(SUMMARY)

STRESS := $(patsubst %,regress/e2e/test_%.py,stress pg_stress pg_content_stress)
EXAMPLES := $(wildcard regress/e2e/test_examples_*.py)
CLIENT_PROGRAMS := regress/e2e/test_cli.py regress/e2e/test_client.py
SOAK := regress/e2e/test_soak.py
E2E := $(filter-out $(STRESS) $(EXAMPLES) $(CLIENT_PROGRAMS) $(SOAK) $(PROTECTION),$(wildcard regress/e2e/test_*.py))
check-e2e: sqlite pg $(BUILD)/bench/load  ## real processes: the demo, fleets, record locks, kill -9
	$(BEGIN)
	$(OWN) pytest -- $(PYTEST)pytest.xml -k 'not ($(CAN_FAIL))' $(E2E)
	$(SUMMARY)

check-stress: sqlite pg  ## claims against writes, for minutes; tests that must fail without their checks
	$(BEGIN)
	$(OWN) --timeout 3600 pytest -- $(PYTEST)pytest.xml $(STRESS)
	$(OWN) --timeout 3600 unchecked -- $(PYTEST)unchecked.xml -k '$(CAN_FAIL)' $(E2E)
	$(OWN) --timeout 3600 models -- scripts/pg run $(PYTEST)models.xml -k '$(CAN_FAIL)' regress/differential
	$(OWN) turns -- env FENCE_LOCK_SECONDS=15 $(PYTEST)turns.xml regress/pg/test_delegation_turns.py
	$(SUMMARY)

COUNTING_SERVER := scripts/pg -c shared_preload_libraries=pg_stat_statements run
client-tests: client-built $(BUILD)/regress/client $(BUILD)/regress/actor
check-client: sqlite pg client-tests  ## the client library and the command, on both engines
	$(BEGIN)
	$(OWN) gtest -- $(COUNTING_SERVER) $(BUILD)/regress/client --gtest_brief=1 --gtest_output=xml:$(HERE)/gtest.xml
	$(OWN) pytest -- $(PYTEST)pytest.xml $(CLIENT_PROGRAMS)
	$(SUMMARY)

# Those for Node use the driver that its own tests have compiled.
check-examples: sqlite pg client-built examples  ## examples/ in Python, Node and C++; the programs of the guide
	$(BEGIN)
	$(OWN) node -- env BUILD=$(BUILD) regress/sqlite/node/run $(HERE)
	$(OWN) --timeout 2400 pytest -- $(PYTEST)pytest.xml $(EXAMPLES)
	$(SUMMARY)

check-soak: sqlite pg $(BUILD)/regress/actor  ## each fault of the soak once; without the checks it must fail
	$(BEGIN)
	$(OWN) --timeout 2400 pytest -- $(PYTEST)pytest.xml $(SOAK)
	$(SUMMARY)

MINUTES := 10
ENGINES := sqlite postgresql
soak:  ## random faults and the history checker, MINUTES=10 for each of ENGINES; SEED=n repeats
	@scripts/deps check
	@$(MAKE) --no-print-directory -s -j$(JOBS) sqlite pg $(BUILD)/regress/actor
	@$(PYTHON) regress/e2e/soak.py --minutes $(MINUTES) $(SEED:%=--seed %) $(ENGINES)

CXX_FILES := $(foreach ending,cc h,$(call under,core sqlite_ext pg_ext client examples bench regress,*.$(ending)))
TIDY_FLAGS = -std=c++17 $(DEFINES) -I. -I$(BUILD)/obj
# What a compiler must know to read pg_ext/; which server's headers is added to it.
PG_SYNTAX = -std=c++17 -fno-exceptions -fno-rtti $(WARNINGS) $(DEFINES) -I.
lint: check-lint
check-lint: sqlite pg  ## format, static analysis, symbols, scripts
	$(BEGIN)
	$(STEP) format -- clang-format --dry-run -Werror $(CXX_FILES)
	$(STEP) tidy -- scripts/run-tidy $(CORE) -- $(TIDY_FLAGS)
	$(STEP) symbols -- scripts/check-symbols sqlite $(BUILD)/sqlite
	$(STEP) symbols-pg -- scripts/check-symbols pg $(BUILD)/pg
	$(STEP) python -- scripts/check-text python
	$(STEP) shell -- scripts/check-text shell
	$(STEP) text -- scripts/check-text text
	$(SUMMARY)

# It takes minutes, and what it says of the rules is said by check-lint. The client is read as one
# file, which leaves out the analysis of paths: through the standard library that takes ten minutes.
check-tidy: sqlite pg  ## static analysis of sqlite_ext/, pg_ext/ and client/
	$(BEGIN)
	$(STEP) sqlite -- scripts/run-tidy $(EXT) -- $(TIDY_FLAGS)
	$(STEP) pg -- scripts/run-tidy $(call under,pg_ext,*.cc) -- $(PG_SYNTAX) -isystem $(shell $(PG_CONFIG) --includedir-server)
	@printf '#include "%s"  // NOLINT\n' $(CLIENT_SOURCES) $(CLI_SOURCES) > $(BUILD)/client.cc
	$(STEP) client -- scripts/run-tidy $(BUILD)/client.cc -- $(TIDY_FLAGS) $(CLIENT_INCLUDES)
	$(SUMMARY)

check-majors-headers:  ## pg_ext/ against the headers of PostgreSQL 17 and 18
	$(BEGIN)
	$(OWN) headers -- scripts/pg-headers $(HERE)/headers.xml $(PG_SYNTAX)
	$(SUMMARY)

# By clang++, so that these are the builds by the second compiler as well, warnings and all.
# Its run time is linked as a library, which a host and what it loads share. Left out is the
# type of a function called by pointer: telling it takes the C++ run time.
SANITIZER_RUNTIME = -shared-libsan -Wl,-rpath,$(dir $(shell clang -print-file-name=libclang_rt.asan-x86_64.so))
UBSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=undefined -fno-sanitize=function -fno-sanitize-recover=all
SANITIZE := $(UBSAN) -fsanitize=address
sanitized = env FENCE_EXTENSION=$(abspath $(BUILD))/asan/sqlite/fence.so $(BUILD)/asan/regress/$(1) --gtest_brief=1 --gtest_filter=-Scale.*
clang_variant = $(call variant,$(1)) CC=clang CXX=clang++ CXXFLAGS='-O1 -g1' EXTRA_CXXFLAGS='$(2)' \
  EXTRA_LDFLAGS='$(2) $(SANITIZER_RUNTIME)'
# A server that was not built for it does not start under AddressSanitizer: PostgreSQL's have UBSan alone.
check-sanitize: pg  ## built by clang: the tests under AddressSanitizer and UBSan; PostgreSQL's under UBSan
	$(BEGIN)
	$(STEP) build -- $(call clang_variant,asan,$(SANITIZE)) sqlite tests
	$(STEP) unit -- $(call sanitized,unit)
	$(STEP) --timeout 2400 sqlite -- $(call sanitized,sqlite)
	$(STEP) --timeout 2400 attack -- $(call sanitized,attack)
	$(STEP) build-client -- $(call clang_variant,asan,$(SANITIZE)) $(addprefix $(BUILD)/asan/,regress/client client/fence)
	$(STEP) client -- $(COUNTING_SERVER) $(call sanitized,client)
	$(OWN) cli -- env FENCE_COMMAND=$(abspath $(BUILD))/asan/client/fence $(PYTEST)cli.xml regress/e2e/test_cli.py
	$(STEP) build-pg -- $(call clang_variant,ubsan,$(UBSAN)) pg
	$(STEP) pg -- env BUILD=$(BUILD)/ubsan scripts/pg run scripts/pg-regress sql $(HERE)/pg/regress.xml
	$(SUMMARY)

# Its run time is linked into the program and serves the library that this loads: clang 14's
# does not start as a library.
TSAN := -U_FORTIFY_SOURCE -fno-omit-frame-pointer -fsanitize=thread
tsan_variant = $(call variant,tsan) CC=clang CXX=clang++ CXXFLAGS='-O1 -g1' EXTRA_CXXFLAGS='$(TSAN)' \
  EXTRA_LDFLAGS='$(TSAN) -Wl,-z,undefs'
# The same numbers again in every thread; what comes in between them is another matter.
check-threads: sqlite pg threads  ## under ThreadSanitizer: 100 threads in 4 processes (SEED=1), the client library
	$(BEGIN)
	$(STEP) build -- $(tsan_variant) sqlite threads $(BUILD)/tsan/regress/client
	$(OWN) --timeout 2400 threads -- env FENCE_THREADS_SEED=$(or $(SEED),1) $(PYTEST)threads.xml regress/threads
	$(STEP) client -- $(COUNTING_SERVER) $(BUILD)/tsan/regress/client --gtest_brief=1
	$(SUMMARY)

VALGRIND := valgrind --quiet --error-exitcode=1 --leak-check=full \
  --errors-for-leak-kinds=definite,indirect --show-leak-kinds=definite,indirect
check-valgrind: sqlite tests  ## the C++ tests of the extension under valgrind
	$(BEGIN)
	$(STEP) --timeout 2400 sqlite -- $(VALGRIND) $(BUILD)/regress/sqlite --gtest_brief=1 --gtest_filter=-Scale.*
	$(STEP) --timeout 2400 attack -- $(VALGRIND) $(BUILD)/regress/attack --gtest_brief=1
	$(SUMMARY)

FUZZERS := $(patsubst %.cc,%,$(wildcard regress/fuzz/*.cc))
FUZZ_SECONDS := 15
FUZZ := -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all
check-fuzz:  ## everything that parses, FUZZ_SECONDS=15 each, from a fixed seed
	$(BEGIN)
	$(STEP) build -- $(call variant,fuzz) CC=clang CXX=clang++ EXTRA_CXXFLAGS='$(FUZZ)' fuzzers
	@for fuzzer in $(FUZZERS); do scripts/junit-step $(HERE) $${fuzzer##*/} -- \
	  scripts/run-fuzzer $(BUILD)/fuzz/$$fuzzer $(FUZZ_SECONDS); done
	$(SUMMARY)

fuzz:  ## ten minutes each
	@$(MAKE) --no-print-directory check-fuzz FUZZ_SECONDS=600

# Only in the variant that check-fuzz builds.
fuzzers: $(FUZZERS:%=$(BUILD)/%)
$(FUZZERS:%=$(BUILD)/%): $(BUILD)/%: $(BUILD)/obj/test/%.o $(BUILD)/sqlite/libfence.a
	@mkdir -p $(@D)
	$(CXX) -o $@ $(filter %.o,$^) $(filter %.a,$^) -lsqlite3 -ljansson -fsanitize=fuzzer,address,undefined
$(BUILD)/regress/fuzz/error_fuzz: $(patsubst %,$(BUILD)/obj/client/client/src/%.o,failure json error)

# For how long each engine's layers are tried; 0: all of them.
MUTATION_MINUTES := 0
MUTATE = $(PYTHON) regress/mutations/run.py --minutes $(MUTATION_MINUTES)
check-mutations: check-mutations-sqlite check-mutations-postgresql check-mutations-client  ## one protective layer less at a time: some test must notice
check-mutations-sqlite check-mutations-postgresql: sqlite pg tests
	$(BEGIN)
	$(OWN) --timeout 3600 $(SUITE) -- $(MUTATE) --engine $(SUITE:mutations-%=%) --junit $(HERE)/$(SUITE).xml
	$(SUMMARY)

check-mutations-client: pg $(BUILD)/regress/client
	$(BEGIN)
	$(OWN) --timeout 3600 pytest -- env COMPILE='$(CXX) -std=c++17 -I. $(CLIENT_INCLUDES)' \
	  LINK='$(call test_objects,client) $(CLIENT)/libfence_client.a $(CLIENT_LIBS) -lgtest_main -lgtest' \
	  $(COUNTING_SERVER) $(PYTEST)pytest.xml regress/mutations/test_client_rules.py
	$(SUMMARY)

check-fresh:  ## demo and check from a fresh clone in an empty Debian (root)
	@scripts/check-fresh

