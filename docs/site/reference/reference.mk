# The clients' references, from their own comments and types. The site appends each to the page of
# the same name in docs/reference. `scripts/deps docs` has the tools.

REFERENCE := docs/site/reference
REFERENCE_OUTPUT := $(BUILD)/docs/reference
REFERENCE_NODE := $(BUILD)/docs-node

client-references: $(REFERENCE_NODE)/installed
	PATH="$$PATH:$(abspath $(BUILD))/docs-tools/bin" NODE_PATH=$(abspath $(REFERENCE_NODE))/node_modules \
	  $(BUILD)/docs-tools/bin/python3 $(REFERENCE)/generate.py $(REFERENCE_OUTPUT)

$(REFERENCE_NODE)/installed: $(REFERENCE)/package.json $(REFERENCE)/package-lock.json
	@mkdir -p $(@D)
	cp $^ $(@D)
	cd $(@D) && npm ci --ignore-scripts --no-audit --no-fund --prefer-offline
	@touch $@

.PHONY: client-references
