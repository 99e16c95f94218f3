"""A guestbook whose forked web workers share one data directory, without a database server.

    pip install flask gunicorn
    RINGLET=$PWD/build/ringlet gunicorn --chdir docs/examples --preload --workers 4 web_app:app
    curl -d name=Ada -d text=hello http://127.0.0.1:8000/book/2026
    curl http://127.0.0.1:8000/book/2026
"""
import os
import sqlite3
import time

from flask import Flask, jsonify, request

app = Flask(__name__)

# The connection is opened once, before gunicorn forks, and each worker inherits it.
db = sqlite3.connect(os.environ.get("BOOK", "book.db"), isolation_level=None)
db.enable_load_extension(True)
db.load_extension(os.environ["RINGLET"])
db.execute("SELECT ringlet_cql('CREATE KEYSPACE IF NOT EXISTS book WITH replication = "
           "{''class'': ''SimpleStrategy'', ''replication_factor'': 1}')")
db.execute("SELECT ringlet_cql('CREATE TABLE IF NOT EXISTS book.lines (year int, at timestamp, "
           "name text, text text, PRIMARY KEY (year, at, name)) WITH CLUSTERING ORDER BY (at DESC, name ASC)')")
# Imported tables do not lock the database file, so writers do not wait for each other.
db.execute("SELECT ringlet_import('book')")


@app.post("/book/<int:year>")
def write(year):
    entry = (year, int(time.time() * 1000), request.form["name"], request.form.get("text", ""))
    db.execute("INSERT INTO book.lines VALUES (?, ?, ?, ?)", entry)
    return jsonify(worker=os.getpid()), 201


@app.get("/book/<int:year>")
def read(year):
    rows = db.execute("SELECT at, name, text FROM book.lines WHERE year = ? LIMIT 50", (year,))
    return jsonify([dict(zip(("at", "name", "text"), row)) for row in rows])
