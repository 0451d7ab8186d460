# The benchmarks, included by the Makefile. `bench/run.py --help` lists their parts.

PARTS :=
BENCH := $(BUILD)/bench

bench: SCALE := full
bench-quick: SCALE := quick
bench:  ## compare Fence with plain SQL; PARTS="append batch" selects parts
bench-quick:  ## measure only the performance targets
bench bench-quick:
	@scripts/deps bench
	@$(MAKE) --no-print-directory -s -j$(JOBS) sqlite pg sql-edition $(CLIENT)/fence clients node-modules node-pg $(addprefix $(BENCH)/,load held_lock trips cycles invocations runtime_calls sqlite sqlite_peer sqlite_protected)
	@$(PYTHON) bench/run.py --scale $(SCALE) $(PARTS)

$(BENCH)/load: bench/load.cc bench/load_client.h Makefile
	@mkdir -p $(@D)
	$(CXX) $(COMMON) -Wno-conversion $(CLIENT_INCLUDES) -o $@ $< -lpq -pthread

$(BENCH)/held_lock: bench/held_lock.cc $(CLIENT)/libfence_client.a
$(BENCH)/trips: bench/trips/calls.cc $(CLIENT)/libfence_client.a
$(BENCH)/cycles: bench/cycles/callers.cc $(CLIENT)/libfence_client.a
$(BENCH)/invocations: bench/invocations/agents.cc bench/invocations/peer.h $(CLIENT)/libfence_client.a
$(BENCH)/invocations: COUNT_TRIPS := -Wl,--wrap=PQpipelineSync
$(BENCH)/runtime_calls: bench/invocations/calls.cc $(CLIENT)/libfence_client.a
$(addprefix $(BENCH)/,held_lock trips cycles invocations runtime_calls):
	@mkdir -p $(@D)
	$(CXX) $(COMMON) $(CLIENT_INCLUDES) -o $@ $(filter-out %.h,$^) $(CLIENT_LIBS) $(COUNT_TRIPS)

$(BENCH)/%: bench/%.cc $(wildcard bench/*.h) Makefile
	@mkdir -p $(@D)
	$(CXX) $(COMMON) -Wno-conversion -o $@ $< -lsqlite3

.PHONY: bench bench-quick
