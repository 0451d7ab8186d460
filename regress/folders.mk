# `make check-FOLDER`, included by suites.mk. It runs the parts that have tests in regress/FOLDER,
# and FENCE_TEST_FOLDER tells each of them to run only those.

FOLDERS := $(patsubst regress/%/,%,$(filter %/,$(wildcard regress/*/ regress/*/*/)))
# These are passed on to run-checks, which refuses them and lists the parts.
UNKNOWN_PARTS = $(filter-out $(TEST_PARTS),$(call chosen,$(GATE)))
$(FOLDERS:%=check-%): export FENCE_TEST_FOLDER = regress/$(@:check-%=%)
$(FOLDERS:%=check-%):
	@$(MAKE) --no-print-directory all-built
	@mkdir -p $(BUILD)
	@$(PYTHON) -m pytest -c regress/pytest.ini --collect-only --write-parts=$(BUILD)/parts.tsv $(PYTEST_FLAGS) \
	  $(FENCE_TEST_FOLDER) >$(BUILD)/parts.log || { cat $(BUILD)/parts.log; exit 1; }
	@found=$$(cut -f1 $(BUILD)/parts.tsv | sort -u); \
	parts=$$(printf '%s\n' $(call chosen,$(GATE)) | grep -xF "$$found") || \
	  { echo '$(FENCE_TEST_FOLDER) has no test in $(or $(PART),the gate); set PART to one of:' $$found >&2; exit 1; }; \
	regress/support/run-checks $$parts $(UNKNOWN_PARTS)
$(FOLDERS:%=check-%/): %/: %
.PHONY: $(FOLDERS:%=check-%) $(FOLDERS:%=check-%/)

# ---- what a server's tests use ---------------------------------------------

# For a folder of these suites, `built` and `all-built` install only the sets FOLDER_DEPS of
# scripts/deps, and make only FOLDER_TARGETS. For any other folder, both variables are empty.
SUITES_WITHOUT_CLIENTS := core sqlite pg portable conformance matrix model
FOLDER_DEPS :=
FOLDER_TARGETS :=

# $(call within,FOLDERS): whether the folder under test is one of these, or lies in one.
within = $(filter $(1:%=regress/%/%),$(FENCE_TEST_FOLDER)/)
# $(call runs,FOLDERS): whether the run has tests of one of these, which may also lie in that folder.
runs = $(call within,$(1))$(filter $(FENCE_TEST_FOLDER)/%,$(1:%=regress/%))
# $(call uses,FOLDERS,SETS,TARGETS)
uses = $(if $(call runs,$(1)),$(eval FOLDER_DEPS += $(2))$(eval FOLDER_TARGETS += $(3)))

ifneq ($(call within,$(SUITES_WITHOUT_CLIENTS)),)
$(call uses, core, gtest, $(BUILD)/regress/core)
$(call uses, sqlite, gtest, $(BUILD)/regress/sqlite)
$(call uses, sqlite conformance matrix, check-sqlite, sqlite)
$(call uses, pg portable conformance matrix, check-pg, pg sql-edition)
$(call uses, portable/neighbours, extensions)
$(call uses, model, python)
$(call uses, sqlite/node sqlite/newest, , node-modules)
# PGlite runs in Node, and its tests are long.
ifneq ($(filter long-main combinations,$(PART)),)
$(call uses, conformance, , node-modules)
endif
# The tests of the clients on Citus are the exception. Without Citus they are skipped.
ifneq ($(and $(call runs,pg/citus),$(wildcard $(shell $(PG_CONFIG) --sharedir 2>/dev/null)/extension/citus.control)),)
$(call uses, pg/citus, client, client-built clients node-modules)
endif
endif

# $(call client_deps,SET): a command that installs the set, unless the folder is a server's.
client_deps = $(if $(FOLDER_DEPS),,scripts/deps $(1))

# ---- parts that cannot run here --------------------------------------------

# The gate fails where it cannot get a part's server or libraries. A folder's run counts the part's
# tests as skipped instead, so that it also works on a machine that has only Debian's packages.
SKIP_pg18 = $(if $(shell command -v micromamba),,this part comes from conda-forge; put micromamba on PATH)
SKIP_asserts = $(if $(wildcard /usr/lib/postgresql/15/bin/postgres),,this part needs the PostgreSQL 15 of Debian 12)
folder-part-%: THIS_PART = $*
folder-part-%:
	@$(if $(SKIP_$*),$(RUN_PART) --skip='$(SKIP_$*)' $(FENCE_TEST_FOLDER),$(MAKE) --no-print-directory part-$*)
