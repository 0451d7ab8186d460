# The command `fence` as one static file for Linux, on the architecture of this machine,
# and its packages for pip and npm.

STATIC := $(BUILD)/static
STATIC_COMMAND = $(PACKAGES)/fence-$(VERSION)-linux-$(shell uname -m)

# Debian's libpq.a needs Kerberos and LDAP, which have no static libraries. Sockets and
# pg_service.conf are looked for where Debian's libpq looks. The source is Debian 13's, because
# Debian 12's libpq does not know sslrootcert=system.
$(STATIC)/libpq.a: packaging/command.mk
	rm -rf $(STATIC)/postgresql && mkdir -p $(STATIC)/postgresql
	cd $(STATIC)/postgresql && { $(CURDIR)/scripts/apt-download source postgresql-17 trixie && \
	  tar -xf postgresql-17_*.orig.tar.* --strip-components=1 && \
	  sed -i '/define DEFAULT_PGSOCKET_DIR/s|"/tmp"|"/var/run/postgresql"|' \
	    src/include/pg_config_manual.h && \
	  ./configure --with-ssl=openssl --without-readline --without-zlib --without-icu \
	    --sysconfdir=/etc/postgresql-common CC=gcc CFLAGS='$(PLATFORM_CXXFLAGS)' && \
	  $(ALONE) make -s -j$(JOBS) -C src/interfaces/libpq all-static-lib; } >log 2>&1 || \
	  { tail -n 30 log; false; }
	rm -f $@
	cd $(STATIC)/postgresql/src && \
	  $(AR) qcs ../../libpq.a interfaces/libpq/*.o common/*_shlib.o port/*_shlib.o

$(STATIC)/sqlite3.o: $(AMALGAMATION)/sqlite3.c
	@mkdir -p $(@D)
	$(CC) $(PLATFORM_CXXFLAGS) -c $< -o $@

# The linker's warnings about name lookups in a static program are answered by static_nss.c.
$(STATIC)/fence: packaging/static_nss.c packaging/static_roots.c $(BUILD)/obj/folder/client/cli.o \
  $(CLIENT)/libfence_client.a $(STATIC)/sqlite3.o $(STATIC)/libpq.a
	$(CXX) -static-pie -s -o $@ $(patsubst %,-x c %,$(filter %.c,$^)) -x none $(filter-out %.c,$^) \
	  -Wl,--wrap=X509_get_default_cert_file -ljansson -lssl -lcrypto -pthread

# These licenses must go with every copy of the linked code. SQLite is in the public domain.
LICENSES = LICENSE $(STATIC)/postgresql/COPYRIGHT \
  $(patsubst %,/usr/share/doc/%/copyright,libjansson-dev libssl-dev libc6-dev libstdc++6) \
  $(addprefix /usr/share/common-licenses/,Apache-2.0 LGPL-2.1 GPL-3)

# Debian's compiler builds it, in a folder of its own. A C++ library that was built for an older
# glibc refers weakly to the functions of threads, and a static program would then crash.
package-command: $(AMALGAMATION)/sqlite3.c
	+PATH=$(DEBIANS_PATH) $(MAKE) --no-print-directory BUILD=$(STATIC) STATIC=$(STATIC) \
	  AMALGAMATION=$(AMALGAMATION) $(STATIC)/fence
	install -D $(STATIC)/fence $(STATIC_COMMAND)
	tail -n +1 $(LICENSES) > $(STATIC_COMMAND).licenses
	PYTHON=$(PYTHON) packaging/command-packages $(STATIC_COMMAND) $(VERSION) $(ADDRESS)

.PHONY: package-command
