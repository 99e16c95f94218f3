# docs/: the installed and distributed documentation
man1_MANS = ringlet.1
# The options and commands in the man page are generated from the program's help.
ringlet.1: docs/ringlet.1.in ringlet$(EXEEXT)
	$(AM_V_GEN)./ringlet$(EXEEXT) help --man >$@.part && \
	sed -e 's/@VERSION@/$(VERSION)/' -e '/^@COMMANDS@$$/{' -e 'r $@.part' -e 'd' -e '}' $(srcdir)/docs/ringlet.1.in >$@ && rm $@.part
CLEANFILES += ringlet.1 ringlet.1.part
EXTRA_DIST += docs/ringlet.1.in docs/examples/web_app.py
dist_doc_DATA = \
	CHANGELOG.md \
	README.md \
	docs/access.md \
	docs/applications.md \
	docs/architecture.md \
	docs/backup.md \
	docs/cdc.md \
	docs/certificates.md \
	docs/cluster.md \
	docs/connecting.md \
	docs/cql-queries.md \
	docs/cql.md \
	docs/dashboard.md \
	docs/dataframes.md \
	docs/dependencies.md \
	docs/django.md \
	docs/ecosystem.md \
	docs/from-cassandra.md \
	docs/from-postgresql.md \
	docs/from-sqlite.md \
	docs/glossary.md \
	docs/guarantees.md \
	docs/isolation.md \
	docs/joins.md \
	docs/live-migration.md \
	docs/maintenance.md \
	docs/migrations.md \
	docs/operations.md \
	docs/history.md \
	docs/ordinary-tables.md \
	docs/performance.md \
	docs/performance.svg \
	docs/production.md \
	docs/push.md \
	docs/queries.md \
	docs/quirks.md \
	docs/regions.md \
	docs/restore.md \
	docs/secure-cluster.md \
	docs/security.md \
	docs/sql.md \
	docs/sqlalchemy.md \
	docs/testing.md \
	docs/tools.md \
	docs/transactions.md \
	docs/troubleshooting.md \
	docs/tutorial.md \
	docs/upgrade.md \
	docs/vectors.md \
	docs/which-table.md
docreferencedir = $(docdir)/reference
dist_docreference_DATA = \
	docs/reference/access.md \
	docs/reference/backups.md \
	docs/reference/cdc.md \
	docs/reference/cluster.md \
	docs/reference/commands.md \
	docs/reference/connections.md \
	docs/reference/cql-functions.md \
	docs/reference/cql.md \
	docs/reference/metrics.md \
	docs/reference/node.md \
	docs/reference/options.md \
	docs/reference/ordinary-tables.md \
	docs/reference/push.md \
	docs/reference/python.md \
	docs/reference/sql-functions.md \
	docs/reference/sql.md \
	docs/reference/tools.md \
	docs/reference/transactions.md
docexamplesdir = $(docdir)/examples
dist_docexamples_SCRIPTS = \
	docs/examples/add-node \
	docs/examples/repair-from-cron \
	docs/examples/rolling-restart \
	docs/examples/swap-node
bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = docs/completion/ringlet
# docs/README.md is not installed, because it would replace the top README.md in $(docdir).
EXTRA_DIST += \
	docs/README.md \
	docs/data/README.md \
	docs/dashboard/cluster.png \
	docs/dashboard/console.png \
	docs/dashboard/node-dark.png \
	docs/dashboard/phone.png \
	docs/data/seattle-weather-hourly-normals.csv \
	docs/data/weather.csv \
	docs/data/zipcodes.csv \
	docs/consensus \
	docs/design \
	docs/formats \
	docs/reference/generate
# Builds the documentation as a static site in site/ of the build directory. Open site/index.html, or serve the directory.
site-tools/.complete: $(srcdir)/docs/site/requirements.txt
	$(AM_V_GEN)rm -rf site-tools && python3 -m venv site-tools && \
	    site-tools/bin/python -m pip --disable-pip-version-check -q install --no-compile -r $(srcdir)/docs/site/requirements.txt && touch $@
site: site-tools/.complete
	$(AM_V_at)site-tools/bin/sphinx-build -q -W --keep-going -c $(srcdir)/docs/site -d site-tools/pages $(srcdir) site
	@echo "$$(pwd)/site/index.html"
.PHONY: site
clean-local: clean-site
clean-site:
	rm -rf site site-tools
.PHONY: clean-site
EXTRA_DIST += docs/site/conf.py docs/site/requirements.txt docs/site/site.css
