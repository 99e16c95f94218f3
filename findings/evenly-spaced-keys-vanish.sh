#!/bin/bash
# Whether a pandas index is a column of the frame's Arrow stream depends on its values.
#
# set_index() turns evenly spaced integers into a RangeIndex, which the stream has only as pandas' metadata. A consumer
# that ignores the metadata therefore gets the column `id` for the keys 10, 20, 31, but not for 10, 20, 30. Likewise, a
# filter adds the column __index_level_0__ unless the remaining rows are evenly spaced.
# Seen with pandas 3.1.2 and pyarrow 27.0.0 (PyPI). Needs Python 3.11 or newer.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m pip -q --disable-pip-version-check install --no-compile --target "$dir" pandas==3.1.2 pyarrow==27.0.0 numpy==2.4.6 >&2
seen=$(PYTHONPATH=$dir python3 - <<'PYTHON'
import pandas, pyarrow
def columns(frame):
    return pyarrow.RecordBatchReader.from_stream(frame).schema.names
for keys in [10, 20, 31], [10, 20, 30]:
    print("index", keys, *columns(pandas.DataFrame({"id": keys, "v": 0}).set_index("id")))
frame = pandas.DataFrame({"v": [1, 2, 3, 4]})
for value in 1, 2:
    print("without", value, *columns(frame[frame.v != value]))
PYTHON
)
expected='index [10, 20, 31] v id
index [10, 20, 30] v
without 1 v
without 2 v __index_level_0__'
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
