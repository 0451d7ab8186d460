# The PostgreSQL extension, by the server's own build system (PGXS).
#
# Not called by hand: `make pg` in the folder above runs it inside $(BUILD)/pg, and
# hands over what both engines share by the variables FENCE_*. All that it makes
# lies in the folder that it runs in.
$(if $(FENCE_ROOT),,$(error run `make pg` in the top-level directory))

PG_CONFIG = pg_config
PGXS := $(shell $(PG_CONFIG) --pgxs)
$(if $(wildcard $(PGXS)),,$(error could not find PGXS with $(PG_CONFIG); set PG_CONFIG to your server's pg_config))

SELF := $(lastword $(MAKEFILE_LIST))
HERE := $(dir $(SELF))
# The PGXS of a server that was built inside its sources does not set it.
VPATH = $(HERE)
STORED := $(notdir $(wildcard $(FENCE_ROOT)/migrations/pg/*.sql))
STEPS := $(shell printf '%s\n' $(STORED) | grep -e '--.*--')
# The steps are not installed. Each release gets one script, which leads directly to this version.
UPDATES := $(shell printf '%s\n' $(STEPS) | sed 's/--[^-]*$$/--$(FENCE_VERSION).sql/')
# The last release's script, and the move from the SQL edition.
MIGRATIONS := $(filter-out $(STEPS),$(STORED))
SCRIPT := fence--$(FENCE_VERSION).sql

$(if $(shell grep -Fx "default_version = '$(FENCE_VERSION)'" $(HERE)fence.control),,\
  $(error the version in fence.control is not $(FENCE_VERSION)))

MODULE_big = fence
EXTENSION = fence
DATA_built = $(SCRIPT) $(MIGRATIONS) $(UPDATES)
OWN_OBJS := $(patsubst $(HERE)%.cc,%.o,$(sort $(shell find $(HERE) -name '*.cc')))
OBJS = $(OWN_OBJS) $(FENCE_CORE)

TESTS := $(FENCE_ROOT)/regress/pg
REGRESS = $(basename $(notdir $(sort $(wildcard $(TESTS)/sql/*.sql))))
REGRESS_OPTS = --inputdir=$(TESTS) --load-extension=fence
ISOLATION = $(basename $(notdir $(sort $(wildcard $(TESTS)/specs/*.spec))))
ISOLATION_OPTS = $(REGRESS_OPTS)

# No bitcode: its rule knows nothing of our flags.
override with_llvm = no

# The server's headers are C, and warn: for us they are system headers. Named before
# the -I of PGXS for the same folder, which thereby does not count.
# -idirafter: for base/xlocale.h.
PG_CPPFLAGS = -isystem $(shell $(PG_CONFIG) --includedir-server) -I$(FENCE_ROOT) $(FENCE_DEFINES) -MMD -MP \
  -idirafter $(HERE)base
# -fno-strict-aliasing, -fwrapv: the inline functions of those headers rely on both,
#   as the server itself does.
# No -fvisibility=hidden: before 16 the server's macros do not mark what must be
#   found; exports.map says what is shown. The compiler does not read that, and inlines
#   only where it is told that nobody replaces a function.
# -fno-plt: the server binds every name when it loads a library.
PG_CXXFLAGS = -std=c++23 -fno-exceptions -fno-rtti -fno-threadsafe-statics -fno-strict-aliasing -fwrapv \
  -fno-semantic-interposition -fno-plt -D_GLIBCXX_NO_ASSERTIONS \
  -fstack-protector-strong -ffile-prefix-map=$(FENCE_ROOT)=. $(FENCE_WARNINGS) $(EXTRA_CXXFLAGS)
SHLIB_LINK = -Wl,-z,noexecstack -Wl,--version-script=$(HERE)exports.map $(EXTRA_LDFLAGS)

.DELETE_ON_ERROR:
include $(PGXS)

# The specs begin with fence_test_reset(), which wants the word test in the database's name.
ISOLATION_TESTDB = fence_isolation_test

# conda-forge's server has an -O2 here, which would override the one in CXXFLAGS.
override CPPFLAGS := $(filter-out -O%,$(CPPFLAGS))

# Objects fit one server only, and -MMD does not list its headers. So they depend on a file that
# is rewritten when PG_CONFIG leads to another server, or Fence's version changes.
BUILT_FOR := $(shell $(PG_CONFIG) --version --includedir-server) $(FENCE_VERSION)
ifneq ($(BUILT_FOR),$(file <built-for))
.PHONY: built-for
endif
built-for:
	@echo '$(BUILT_FOR)' >$@

# Reading the server's headers is half of the time that a file takes, so that is done once. A
# test build that compiles only a file or two leaves this variable empty.
PRECOMPILED_PG = precompiled.h
precompiled.h.gch: $(HERE)base/server.h $(HERE)base/compat.h $(SELF) built-for
	echo '#include "pg_ext/base/compat.h"' >precompiled.h
	$(COMPILE.cc) -x c++-header precompiled.h -o $@

# The build folder is no place to compile against: only what stands in the sources.
%.o: %.cc $(HERE)base/server.h $(HERE)base/compat.h $(SELF) built-for | $(PRECOMPILED_PG:%=%.gch)
	@mkdir -p $(@D)
	$(COMPILE.cc) $(PRECOMPILED_PG:%=-include %) $(OUTPUT_OPTION) $<

$(shlib): $(HERE)exports.map

SQL_SOURCES := $(addprefix $(FENCE_ROOT)/,$(FENCE_SQL_SOURCES)) $(SELF)
$(SCRIPT): $(SQL_SOURCES)
	$(FENCE_ROOT)/scripts/expand-sql sql/pg/install.sql $(FENCE_WITHOUT) >$@

$(MIGRATIONS): $(SQL_SOURCES)
	$(FENCE_ROOT)/scripts/expand-sql migrations/pg/$@ $(FENCE_WITHOUT) >$@

$(UPDATES): fence--%--$(FENCE_VERSION).sql: $(SQL_SOURCES)
	$(FENCE_ROOT)/scripts/expand-sql sql/pg/update.sql '$(FENCE_WITHOUT)' $* >$@

# The scripts that an earlier release has installed would go on offering its older versions.
install: remove-earlier-scripts
remove-earlier-scripts: installdirs
	find '$(DESTDIR)$(datadir)/extension' -name 'fence--*.sql' $(DATA_built:%=! -name %) -delete
.PHONY: remove-earlier-scripts

# Beside the rest, for those who copy the extension by hand.
all: $(CURDIR)/fence.control
$(CURDIR)/fence.control: $(HERE)fence.control
	cp $< $@

-include $(OWN_OBJS:.o=.d)
