# tests/soak: every feature under every fault, on real processes
EXTRA_DIST += tests/soak/README.md tests/soak/faults.py tests/soak/run tests/soak/workloads.py
