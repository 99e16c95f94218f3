"""Searches help articles by meaning, in an embedded store and on a cluster. See README.md."""

import contextlib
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


def load_and_search(db, label, articles):
    db.execute("""CREATE VIRTUAL TABLE articles USING ringlet(title TEXT PRIMARY KEY,
        embedding FLOAT[384] distance_metric=cosine)""")
    with db:
        db.executemany("INSERT INTO articles VALUES (?, ?)", articles)
    query = "SELECT title FROM articles WHERE embedding MATCH ? ORDER BY distance LIMIT 1"
    for question in sys.argv[1:]:
        for (title,) in db.execute(query, [embed(question)]):
            print(f"{label}: {question} -> {title}")


articles = []
for line in Path(__file__).with_name("articles.txt").read_text(encoding="utf-8").splitlines():
    articles.append((line.partition(":")[0], embed(line)))

with tempfile.TemporaryDirectory() as directory, contextlib.closing(ringlet.connect(directory + "/docs.db")) as db:
    load_and_search(db, "embedded", articles)

with ringlet.Cluster(3) as cluster, contextlib.closing(cluster.connect()) as db:
    cluster.execute("CREATE KEYSPACE public WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
    load_and_search(db, "cluster", articles)
