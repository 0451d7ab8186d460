# `make packages`, included by the Makefile. Each tool works in a copy of the source, because
# each writes beside its manifest and some want that manifest at the top.

PACKAGES := $(abspath $(BUILD))/packages
STAGE := $(abspath $(BUILD))/packaging
DEBIANS_PATH := /usr/sbin:/usr/bin:/sbin:/bin

include packaging/address.mk
include packaging/platforms.mk
include packaging/command.mk

# The majors whose headers Debian's packages have installed.
DEB_MAJORS = $(patsubst /usr/include/postgresql/%/server/postgres.h,%, \
  $(wildcard /usr/include/postgresql/*/server/postgres.h))

# $(call stage,FOLDER). Without git, which the source archive does not have.
stage = rm -rf $(1) && mkdir -p $(1) $(PACKAGES) && \
  tar -c --mode=u+w,go=rX --exclude=node_modules --exclude=__pycache__ --exclude='*.egg-info' --exclude=target \
    $(addprefix --exclude=fence.,so dylib dll) $(SOURCE_TREE) | tar -xp -C $(1) \
  $(if $(ADDRESS),&& packaging/absolute-links $(1)/README.md $(ADDRESS) v$(VERSION))
SOURCE_TREE := CHANGELOG.md CONTRIBUTING.md LICENSE MANIFEST.in Makefile README.md SECURITY.md package.json \
  pyproject.toml setup.py fence.sql bench client core docs examples migrations packaging pg_ext regress scripts \
  sql sqlite_ext
describe = sed -e "s|@VERSION@|$(VERSION)|; s|@MAINTAINER@|$(MAINTAINER)|" \
  -e "s|@DATE@|$$(date -uR -r $(CURDIR)/CHANGELOG.md)|"
# The tools run make themselves, which must not inherit this one's variables.
ALONE := env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL -u BUILD -u PG_CONFIG

packages:  ## build all packages and a static fence in build/packages
	@scripts/deps packages
	rm -rf $(PACKAGES)
	@$(QUIETLY) package-clients package-command package-jars
	@$(MAKE) --no-print-directory -j1 package-pgxn package-debs
	@ls $(PACKAGES)

# Another compiler on PATH would link a C++ library that no Debian package provides.
package-debs: export PATH := $(DEBIANS_PATH)
package-debs: export PG_SUPPORTED_VERSIONS = $(DEB_MAJORS)
package-debs:
	rm -rf $(STAGE)/debian
	@$(call stage,$(STAGE)/debian/fence)
	cd $(STAGE)/debian/fence && cp -r packaging/debian . && cp LICENSE debian/copyright && \
	  $(describe) -i debian/control.in debian/changelog.in && mv debian/changelog.in debian/changelog && \
	  pg_buildext updatecontrol && $(ALONE) dpkg-buildpackage --build=binary --no-sign --jobs=$(JOBS)
	cp $(STAGE)/debian/*.deb $(PACKAGES)

# The wheel without a library, a copy of it with each platform's, and one npm package with them all.
PURE_WHEEL := $(PACKAGES)/fencedb-$(VERSION)-py3-none-any.whl
package-clients: export FENCE_SQLITE = no
package-clients: $(PLATFORMS:%=library-%)
	rm -f $(PACKAGES)/fencedb-[0-9]*
	@$(call stage,$(STAGE)/clients)
	cd $(STAGE)/clients && $(ALONE) $(PYTHON) -m pip wheel --quiet --no-build-isolation --no-index \
	  --no-deps --wheel-dir $(PACKAGES) .
	$(foreach platform,$(PLATFORMS), \
	  PYTHON=$(PYTHON) packaging/platform-wheel $(PURE_WHEEL) $(call library_of,$(platform)) \
	    $(call wheel_tags,$(platform)) && \
	  install -D -t $(STAGE)/clients/client/node/prebuilt/$(platform) $(call library_of,$(platform)) &&) :
	cd $(STAGE)/clients && $(ALONE) npm pack --loglevel=warn --no-update-notifier --pack-destination $(PACKAGES)

# With the poms, which a Maven repository needs beside the jars.
package-jars: JAVA := $(STAGE)/jars/client/java
package-jars:
	@$(call stage,$(STAGE)/jars)
	cd $(JAVA) && mvn -q -B package source:jar-no-fork javadoc:jar
	cp $(JAVA)/*/target/*.jar $(PACKAGES)
	cp $(JAVA)/pom.xml $(PACKAGES)/fence-parent-$(VERSION).pom
	for module in core spring-boot; do cp $(JAVA)/$$module/pom.xml $(PACKAGES)/fence-$$module-$(VERSION).pom; done

# GNU make reads a GNUmakefile in preference to the Makefile.
package-pgxn:
	@$(call stage,$(STAGE)/fence-$(VERSION))
	$(describe) packaging/pgxs/META.json.in > $(STAGE)/fence-$(VERSION)/META.json
	echo 'include packaging/pgxs/Makefile' > $(STAGE)/fence-$(VERSION)/GNUmakefile
	rm -f $(PACKAGES)/fence-$(VERSION).zip
	cd $(STAGE) && zip -qrX $(PACKAGES)/fence-$(VERSION).zip fence-$(VERSION)

part-packages:
	@scripts/deps check-packages
	@$(QUIETLY) node-modules sql-edition
	@$(RUN_PART) -n 0 --timeout=3600 regress/packages

.PHONY: packages package-debs package-clients package-jars package-pgxn
