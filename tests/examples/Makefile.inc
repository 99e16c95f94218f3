# tests/examples/: checks the output of examples/ and the tutorial. runtests has a step for it.
EXTRA_DIST += tests/examples/run
