# The manual as a site, included by the Makefile. No other target needs its tools.

include docs/site/reference/reference.mk

# By python -m: the prefix's scripts name the place where it was installed, and the checkout may have moved.
MKDOCS = NO_MKDOCS_2_WARNING=1 $(abspath $(BUILD))/docs-tools/bin/python -m mkdocs

docs:  ## build the manual as a site with search, in build/site
	@scripts/deps docs
	@$(MAKE) --no-print-directory -s client-references
	@FENCE_REFERENCES=$(abspath $(BUILD))/docs/reference \
	  $(MKDOCS) build -f docs/site/mkdocs.yml -d $(abspath $(BUILD))/site
	@BUILD=$(BUILD) scripts/java javadoc $(BUILD)/site/javadoc
	@echo 'To read it, run: python3 -m http.server -b 127.0.0.1 -d $(BUILD)/site'

.PHONY: docs
