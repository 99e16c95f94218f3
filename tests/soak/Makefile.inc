# tests/soak: every feature under every fault, on real processes
EXTRA_DIST += \
	tests/soak/README.md \
	tests/soak/access_workloads.py \
	tests/soak/application_workloads.py \
	tests/soak/data_centres.py \
	tests/soak/feature_workloads.py \
	tests/soak/heap.py \
	tests/soak/ledger.py \
	tests/soak/levels.py \
	tests/soak/release.py \
	tests/soak/release_workloads.py \
	tests/soak/run \
	tests/soak/secure.py \
	tests/soak/soak.py \
	tests/soak/workloads.py
