# tests/applications/: unmodified applications from PyPI. runtests has steps for them.
EXTRA_DIST += \
	tests/applications/compare.py \
	tests/applications/kit.py \
	tests/applications/run \
	tests/applications/scenarios/allauth.py \
	tests/applications/scenarios/appbuilder.py \
	tests/applications/scenarios/apscheduler.py \
	tests/applications/scenarios/buildbot.py \
	tests/applications/scenarios/celery.py \
	tests/applications/scenarios/dataset.py \
	tests/applications/scenarios/fastapi-users.py \
	tests/applications/scenarios/helpdesk.py \
	tests/applications/scenarios/history.py \
	tests/applications/scenarios/langchain.py \
	tests/applications/scenarios/oscar.py \
	tests/applications/scenarios/sqlmodel.py \
	tests/applications/scenarios/taggit-guardian.py \
	tests/applications/scenarios/tasks-db.py \
	tests/applications/scenarios/trees.py \
	tests/applications/scenarios/wagtail.py \
	tests/applications/scenarios/wiki.py
