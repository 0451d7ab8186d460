# The server extension alone, behind the targets that pg_buildext and PGXN clients call.
TOP := $(abspath $(dir $(lastword $(MAKEFILE_LIST)))../..)
PG_CONFIG ?= pg_config
FORWARD = $(MAKE) -C '$(TOP)' -f Makefile PG_CONFIG='$(PG_CONFIG)'

all:
	+$(FORWARD) pg

install uninstall:
	+$(FORWARD) $@-pg

installcheck:
	+$(FORWARD) $@

# The objects of core/ serve every major.
clean:
	rm -rf '$(TOP)/build/pg'

.PHONY: all install uninstall installcheck clean
