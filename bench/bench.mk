# The benchmarks, included by the Makefile. `bench/run.py --help` lists their parts.

PARTS :=
BENCH := $(BUILD)/bench

bench: SCALE := full
bench-quick: SCALE := quick
bench:  ## Fence beside plain SQL; PARTS="append batch" chooses parts
bench-quick:  ## the same in two minutes
bench bench-quick:
	@scripts/deps bench
	@$(MAKE) --no-print-directory -s -j$(JOBS) sqlite pg $(addprefix $(BENCH)/,load held_lock sqlite sqlite_protected)
	@$(PYTHON) bench/run.py --scale $(SCALE) $(PARTS)

# Copies the plots of the last `make bench` to docs/.
bench-plots:
	cp $(BENCH)/*.png docs/

$(BENCH)/load: bench/load.cc bench/load_client.h Makefile
	@mkdir -p $(@D)
	$(CXX) $(COMMON) -Wno-conversion $(CLIENT_INCLUDES) -o $@ $< -lpq -pthread

$(BENCH)/held_lock: bench/held_lock.cc $(CLIENT)/libfence_client.a
	@mkdir -p $(@D)
	$(CXX) $(COMMON) $(CLIENT_INCLUDES) -o $@ $^ $(CLIENT_LIBS)

$(BENCH)/%: bench/%.cc $(wildcard bench/*.h) Makefile
	@mkdir -p $(@D)
	$(CXX) $(COMMON) -Wno-conversion -o $@ $< -lsqlite3

.PHONY: bench bench-quick bench-plots
