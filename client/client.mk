# The client library and the command `fence`, included by the Makefile.

CLIENT := $(BUILD)/client
CLIENT_FOLDERS := $(sort $(dir $(call under,client/src,*.cc)))
CLIENT_HEADERS := $(wildcard client/include/fence/*.h)
CLIENT_PACKAGES := libpq sqlite3 jansson
CLIENT_LIBS := -lpq -lsqlite3 -ljansson -pthread
CLIENT_INCLUDES = -Iclient/include -isystem $(shell pkg-config --variable=includedir libpq)
# --exists would also ask for libcurl, which libpq 19 needs only in a static link.
HAVE_CLIENT_LIBS = $(shell pkg-config --modversion $(CLIENT_PACKAGES) >/dev/null 2>&1 && echo yes)
# It names the release that last changed the binary interface, and so does the Debian package.
SONAME := libfence_client.so.0.11
# With the extension for SQLite in it, so that a program needs no second file.
CLIENT_OBJ := $(CLIENT_FOLDERS:%/=$(BUILD)/obj/folder/%.o) $(CORE_OBJ) $(STATIC_OBJ)

client:  ## build the C++ library and the command build/client/fence
	@scripts/deps client
	@$(MAKE) --no-print-directory -s -j$(JOBS) client-built

client-built: $(addprefix $(CLIENT)/,libfence_client.a libfence_client.so fence fence.1 fence.bash fence-client.pc)

$(BUILD)/obj/client/%.o: %.cc Makefile
	@mkdir -p $(@D)
	$(CXX) $(COMMON) $(CLIENT_INCLUDES) $(EXTRA_CXXFLAGS) -c $< -o $@

# The files of a folder are compiled as one. Apart they take twice as long, since each instantiates
# the same templates of the standard library. The folder is a prerequisite for when a file is added.
$(BUILD)/obj/folder/%.o: % Makefile
	@mkdir -p $(@D)
	printf '#include "%s"\n' $(sort $(wildcard $</*.cc)) > $(@:.o=.cc)
	$(CXX) $(COMMON) $(CLIENT_INCLUDES) $(EXTRA_CXXFLAGS) -c $(@:.o=.cc) -o $@

# The command spends its time waiting for the database, and is the longest compilation.
$(BUILD)/obj/folder/client/cli.o: CXXFLAGS := $(CXXFLAGS:-O2=-O1)
$(BUILD)/obj/folder/client/cli.o: $(BUILD)/obj/fence.sql.inc
$(BUILD)/obj/fence.sql.inc: $(BUILD)/fence.sql
	@mkdir -p $(@D)
	{ printf 'R"fence.sql('; cat $<; echo ')fence.sql"'; } > $@

$(CLIENT)/libfence_client.a: $(CLIENT_OBJ)
	@mkdir -p $(@D)
	rm -f $@
	$(AR) qcs $@ $^

$(CLIENT)/libfence_client.so: $(CLIENT_OBJ) client/exports.map
	@mkdir -p $(@D)
	$(CXX) -shared -Wl,-z,relro,-z,now,--no-undefined,-soname,$(SONAME),--version-script=client/exports.map \
	  -o $(@D)/$(SONAME) $(CLIENT_OBJ) $(CLIENT_LIBS) $(LDFLAGS) $(EXTRA_LDFLAGS)
	ln -sf $(SONAME) $@

LINK_CLIENT = mkdir -p $(@D) && $(CXX) -o $@ $^ $(CLIENT_LIBS) $(LDFLAGS) $(EXTRA_LDFLAGS)
$(CLIENT)/fence: $(BUILD)/obj/folder/client/cli.o $(CLIENT)/libfence_client.a
	$(LINK_CLIENT)

$(CLIENT)/fence.1: $(CLIENT)/fence
	$< manual > $@

$(CLIENT)/fence.bash: $(CLIENT)/fence
	$< completion bash > $@

# $(call fill,TEMPLATE,INCLUDEDIR,LIBDIR,MORE FOR THE LINKER)
fill = sed -e 's|@VERSION@|$(VERSION)|; s|@SONAME@|$(SONAME)|; s|@LIBS@|$(CLIENT_LIBS)|' \
  -e 's|@INCLUDEDIR@|$(2)|; s|@LIBDIR@|$(3)|; s|@MORE@|$(4)|' client/$(1).in

# For programs that use the library where it was built: PKG_CONFIG_PATH=build/client.
$(CLIENT)/fence-client.pc: client/fence-client.pc.in Makefile
	@mkdir -p $(@D)
	$(call fill,fence-client.pc,$(CURDIR)/client/include,$(abspath $(CLIENT)), -Wl$(comma)-rpath$(comma)$${libdir}) > $@

CXX_EXAMPLES := $(patsubst examples/cpp/%.cc,$(BUILD)/examples/%,$(wildcard examples/cpp/*.cc))
examples: $(CXX_EXAMPLES)
$(CXX_EXAMPLES): $(BUILD)/examples/%: $(BUILD)/obj/client/examples/cpp/%.o $(CLIENT)/libfence_client.a
	$(LINK_CLIENT)

demo-workers: pg-built
	@scripts/deps client
	@$(QUIETLY) $(BUILD)/examples/worker
	@scripts/pg run examples/cpp/three-workers $(BUILD)/examples/worker

CMAKE_DIR = $(DESTDIR)$(LIBDIR)/cmake/Fence
MONITORING := packaging/monitoring/queries.yml packaging/monitoring/alerts.yml
install-client: client-built
	install -D -m 644 -t $(DESTDIR)$(INCLUDEDIR)/fence $(CLIENT_HEADERS)
	install -D -m 644 -t $(DESTDIR)$(LIBDIR) $(CLIENT)/libfence_client.a $(CLIENT)/$(SONAME)
	ln -sf $(SONAME) $(DESTDIR)$(LIBDIR)/libfence_client.so
	install -D $(CLIENT)/fence $(DESTDIR)$(PREFIX)/bin/fence
	install -D -m 644 $(CLIENT)/fence.1 $(DESTDIR)$(PREFIX)/share/man/man1/fence.1
	install -D -m 644 $(CLIENT)/fence.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/fence
	install -D -m 644 $(BUILD)/fence.sql $(DESTDIR)$(PREFIX)/share/fence/fence.sql
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/fence/monitoring $(MONITORING)
	install -d $(DESTDIR)$(LIBDIR)/pkgconfig $(CMAKE_DIR)
	$(call fill,fence-client.pc,$(INCLUDEDIR),$(LIBDIR)) > $(DESTDIR)$(LIBDIR)/pkgconfig/fence-client.pc
	$(call fill,FenceConfig.cmake,$(INCLUDEDIR),$(LIBDIR)) > $(CMAKE_DIR)/FenceConfig.cmake
	$(call fill,FenceConfigVersion.cmake) > $(CMAKE_DIR)/FenceConfigVersion.cmake

uninstall-client:
	rm -f $(CLIENT_HEADERS:client/include/%=$(DESTDIR)$(INCLUDEDIR)/%) \
	  $(addprefix $(DESTDIR)$(LIBDIR)/,libfence_client.a libfence_client.so $(SONAME) pkgconfig/fence-client.pc) \
	  $(addprefix $(DESTDIR)$(PREFIX)/,bin/fence share/man/man1/fence.1 share/bash-completion/completions/fence \
	    share/fence/fence.sql $(MONITORING:packaging/%=share/fence/%)) \
	  $(CMAKE_DIR)/FenceConfig.cmake $(CMAKE_DIR)/FenceConfigVersion.cmake

# The Python and Node packages as they are once installed, for the tests and the benchmark.
clients: $(BUILD)/python-package/fencedb $(if $(wildcard client/node),$(BUILD)/node-package/fencedb)
# $(call package_parts,FOLDER): its files, and its folders, whose times change when a file is removed.
package_parts = $(shell find $(1) \( -name __pycache__ -o -name node_modules -o -name 'fence.*' \) -prune -o -print 2>/dev/null)
$(BUILD)/python-package/fencedb: SOURCE := client/python/fencedb
$(BUILD)/python-package/fencedb: $(call package_parts,client/python/fencedb)
# Node's reads the SQL edition two folders up, which is $(BUILD)/fence.sql here.
$(BUILD)/node-package/fencedb: SOURCE := client/node
$(BUILD)/node-package/fencedb: $(call package_parts,client/node)
$(BUILD)/python-package/fencedb $(BUILD)/node-package/fencedb: $(BUILD)/sqlite/fence.so $(BUILD)/fence.sql
	rm -rf $@ && mkdir -p $@
	tar -C $(SOURCE) -cf - --exclude=__pycache__ --exclude=node_modules --exclude='fence.*' . | tar -C $@ -xmf -
	cp $(BUILD)/sqlite/fence.so $(BUILD)/fence.sql $@

# 77: the formatter is not installed, which the script has said. Without a JDK, nobody edits Java.
format: format-java
format-java:
	! command -v javac >/dev/null || BUILD=$(BUILD) scripts/java format || [ $$? = 77 ]

.PHONY: format-java client client-built clients examples demo-workers install-client uninstall-client
