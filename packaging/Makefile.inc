# packaging/: `make wheel` for pip, `make npm-package`, `make deb` and `make image` (a container image).
# The results are in packages/ of the build directory.
packaged_native = packages/native/ringlet.so
$(packaged_native): ringlet$(EXEEXT) ringlet.so packaging/native/build packaging/native/newer.c
	$(AM_V_GEN)CC='$(CC)' RUN='$(preload_flags)' PROGRAM='$(ringlet_OBJECTS)' ARCHIVES='.libs/libvtab.a .libs/libsql.a .libs/liboffline.a .libs/librepository.a $(NODE_LIBS:%.la=.libs/%.a)' \
	    $(srcdir)/packaging/native/build packages/native

packages/python/tools/.complete: $(srcdir)/bindings/python/build
	$(AM_V_GEN)$(srcdir)/bindings/python/build tools packages/python
wheel: $(packaged_native) packages/python/tools/.complete
	@$(srcdir)/bindings/python/build packages/native packages/python
npm-package: wheel
	@$(srcdir)/packaging/npm/build packages/python packages/npm $(VERSION)
debian_files = \
	packaging/debian/README.md \
	packaging/debian/build \
	packaging/debian/control \
	packaging/debian/copyright \
	packaging/debian/ringlet-cassandra-names.links \
	packaging/debian/ringlet-cassandra-names.lintian-overrides \
	packaging/debian/ringlet.lintian-overrides \
	packaging/debian/ringlet.postrm \
	packaging/debian/ringlet.prerm \
	packaging/debian/ringlet.ringlet-backup.service \
	packaging/debian/ringlet.service \
	packaging/debian/ringlet.sysusers \
	packaging/debian/ringlet.triggers \
	packaging/debian/ringlet.yaml \
	packaging/debian/rules
EXTRA_DIST += $(debian_files)
packages/debian/.complete: ringlet$(EXEEXT) ringlet.so ringlet.1 $(debian_files) $(if $(RINGLET_DBGSYM),with-symbols)
	@$(srcdir)/packaging/debian/build packages/debian $(VERSION)
deb: packages/debian/.complete
	@ls packages/debian/*.deb
image: deb
	@$(srcdir)/packaging/container/build packages/debian packages/container $(VERSION)
.PHONY: wheel npm-package deb image with-symbols
clean-local:
	rm -rf packages

EXTRA_DIST += \
	packaging/README.md \
	packaging/build-packages \
	packaging/container/Dockerfile \
	packaging/container/README.md \
	packaging/container/base \
	packaging/container/build \
	packaging/container/entrypoint \
	packaging/container/pack \
	packaging/monitoring/README.md \
	packaging/monitoring/alerts.yml \
	packaging/monitoring/grafana.json \
	packaging/native/README.md \
	packaging/native/build \
	packaging/native/newer.c \
	packaging/npm/README.md \
	packaging/npm/build \
	packaging/npm/cluster.js \
	packaging/npm/files.js \
	packaging/npm/index.d.ts \
	packaging/npm/index.js \
	packaging/npm/package.json \
	packaging/npm/program
