"""Finds the names that places in the United States share. Spark scans the table by token range. See README.md."""

from pathlib import Path

import ringlet
from pyspark.sql import SparkSession

ZIP_CODES = Path(__file__).resolve().parents[2] / "docs/data/zipcodes.csv"

SCHEMA = [
    "CREATE KEYSPACE atlas WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE atlas.places (city text, state text, zip_code text, county text, PRIMARY KEY (city, state, zip_code))",
    "CREATE TABLE atlas.names (city text PRIMARY KEY, states bigint)",
]

# Scans all places and stores the result in another table of the cluster.
# The connector matches columns by name, not by position.
COUNT_STATES = """
INSERT INTO ringlet.atlas.names
SELECT city, count(DISTINCT state) AS states FROM ringlet.atlas.places GROUP BY city
"""

# Finds presidents born in Virginia who share a name with a place there. The join on the partition key reads only those
# partitions.
PRESIDENTS = """
SELECT president, state, zip_code, county
FROM VALUES ('Washington'), ('Jefferson'), ('Madison'), ('Monroe'), ('Harrison'), ('Tyler'), ('Taylor'), ('Wilson')
    AS virginians(president)
JOIN ringlet.atlas.places ON city = president
WHERE state = 'VA'
"""


def start_spark(cluster):
    return (
        SparkSession.builder.master("local[2]")
        .config("spark.jars.packages", "com.datastax.spark:spark-cassandra-connector_2.12:3.5.1")
        .config("spark.sql.extensions", "com.datastax.spark.connector.CassandraSparkExtensions")
        .config("spark.sql.catalog.ringlet", "com.datastax.spark.connector.datasource.CassandraCatalog")
        .config("spark.cassandra.connection.host", ",".join(cluster.contact_points))
        .config("spark.cassandra.connection.port", cluster.port)
        .getOrCreate()
    )


with ringlet.Cluster(3) as cluster:
    for statement in SCHEMA:
        cluster.execute(statement)
    with start_spark(cluster) as spark:
        zip_codes = spark.read.csv(str(ZIP_CODES), header=True)
        zip_codes.select("city", "state", "zip_code", "county").writeTo("ringlet.atlas.places").append()

        places = spark.table("ringlet.atlas.places")
        print(places.count(), "postal codes, read in", places.rdd.getNumPartitions(), "splits")

        spark.sql(COUNT_STATES)
        spark.table("ringlet.atlas.names").orderBy("states", "city", ascending=[False, True]).show(5)

        presidents = spark.sql(PRESIDENTS)
        presidents.explain()
        presidents.orderBy("zip_code").show()
