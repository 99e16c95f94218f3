# tests/linearizability/: a Go program and its scripts. The script `run` builds the program.
EXTRA_DIST += \
	tests/linearizability/README.md \
	tests/linearizability/bank.go \
	tests/linearizability/check.go \
	tests/linearizability/check_test.go \
	tests/linearizability/forked.py \
	tests/linearizability/go.mod \
	tests/linearizability/go.sum \
	tests/linearizability/history.go \
	tests/linearizability/kinds.go \
	tests/linearizability/load.go \
	tests/linearizability/main.go \
	tests/linearizability/models.go \
	tests/linearizability/plant.go \
	tests/linearizability/run \
	tests/linearizability/nemesis \
	tests/linearizability/set_test.go
