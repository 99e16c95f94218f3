"""Searches Ringlet's documentation by meaning, in an embedded store and on a cluster. See README.md."""

import contextlib
import re
import sys
import tempfile
from pathlib import Path

import huggingface_hub
import onnxruntime
import ringlet
import tokenizers

MODEL = "Xenova/all-MiniLM-L6-v2"
tokenizer = tokenizers.Tokenizer.from_pretrained(MODEL).compile()
model = onnxruntime.InferenceSession(huggingface_hub.hf_hub_download(MODEL, "onnx/model.onnx"))


def embed(text):
    """Returns a numpy array of 384 float32 values for the first 128 tokens of the text."""
    ids = tokenizer.encode(text, padding=None).ids
    inputs = {"input_ids": [ids], "attention_mask": [[1] * len(ids)], "token_type_ids": [[0] * len(ids)]}
    return model.run(None, inputs)[0][0].mean(axis=0)


def load_and_search(db, label, sections):
    db.execute("""CREATE VIRTUAL TABLE sections USING ringlet(page TEXT, number INT, title TEXT,
        embedding FLOAT[384] distance_metric=cosine, PRIMARY KEY (page, number))""")
    with db:
        db.executemany("INSERT INTO sections VALUES (?, ?, ?, ?)", sections)
    query = "SELECT page, title FROM sections WHERE embedding MATCH ? ORDER BY distance LIMIT 1"
    for question in sys.argv[1:]:
        for page, title in db.execute(query, [embed(question)]):
            print(f"{label}: {question} -> {page}, {title}")


sections = []
for page in Path("docs").glob("*.md"):
    for number, text in enumerate(re.split(r"\n##+ ", page.read_text(encoding="utf-8"))):
        sections.append((page.stem, number, text.splitlines()[0].lstrip("# "), embed(text)))

with tempfile.TemporaryDirectory() as directory, contextlib.closing(ringlet.connect(directory + "/docs.db")) as db:
    load_and_search(db, "embedded", sections)

with ringlet.Cluster(3) as cluster, contextlib.closing(cluster.connect()) as db:
    cluster.execute("CREATE KEYSPACE public WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
    load_and_search(db, "cluster", sections)
