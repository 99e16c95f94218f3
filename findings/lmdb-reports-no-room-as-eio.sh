#!/bin/bash
# LMDB 0.9.31 (PyPI lmdb 1.6.2): a commit that runs out of room in the middle of a write fails with EIO, as if the disk were
# broken. The real cause is reported only if not even the first byte of a write fits.
#
# LMDB turns a short write into EIO and does not repeat the call to learn the reason. A program that waits for space after
# ENOSPC, and gives up after EIO, therefore gives up on a full disk. The example uses a file size limit (EFBIG), which needs no
# privileges; a full tmpfs gave EIO too. The output seen is in `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check lmdb==1.6.2 >&2
cat >"$dir/finding.py" <<'PYTHON'
import os
import resource
import sys

import lmdb

print('LMDB', lmdb.version())
for room in 0, 100000:
    path = f'{sys.argv[1]}/db{room}'
    env = lmdb.open(path, map_size=1 << 24)
    hard = resource.getrlimit(resource.RLIMIT_FSIZE)[1]
    resource.setrlimit(resource.RLIMIT_FSIZE, (os.path.getsize(path + '/data.mdb') + room, hard))
    try:
        with env.begin(write=True) as transaction:
            transaction.put(b'key', b'x' * 1000000)
    except lmdb.Error as error:
        print(f'room for {room} bytes: {error}')
    resource.setrlimit(resource.RLIMIT_FSIZE, (hard, hard))
PYTHON
expected='LMDB (0, 9, 31)
room for 0 bytes: mdb_txn_commit: File too large
room for 100000 bytes: mdb_txn_commit: Input/output error'
seen=$("$dir/venv/bin/python" "$dir/finding.py" "$dir")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
