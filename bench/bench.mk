# The benchmarks, included by the Makefile. `bench/run.py --help` lists their parts.

PARTS :=
BENCH := $(BUILD)/bench

bench: SCALE := full
bench-quick: SCALE := quick
bench:  ## Fence beside plain SQL, and its targets; PARTS="append batch" chooses
bench-quick:  ## the same in two minutes, with fewer rounds and smaller tables
bench bench-quick:
	@scripts/deps bench
	@$(MAKE) --no-print-directory -s -j$(JOBS) sqlite pg $(addprefix $(BENCH)/,load held_lock sqlite sqlite_protected)
	@$(PYTHON) bench/run.py --scale $(SCALE) $(PARTS)

bench-plots:  ## copies the plots of the last `make bench` to docs/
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
