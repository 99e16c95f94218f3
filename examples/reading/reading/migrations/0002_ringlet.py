"""Creates Ringlet's tables in CQL. Each partition holds what one page needs: a reader's positions, a reader's events,
or the counters of one day."""

from django.db import migrations

SCHEMA = [
    "CREATE KEYSPACE reading WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE reading.places (reader_id bigint, story_id bigint, chapter int, PRIMARY KEY (reader_id, story_id))",
    """CREATE TABLE reading.events (reader_id bigint, at timestamp, story_id bigint, chapter int, PRIMARY KEY (reader_id, at))
        WITH CLUSTERING ORDER BY (at DESC) AND default_time_to_live = 31536000""",
    "CREATE TABLE reading.daily_reads (day date, story_id bigint, reads counter, PRIMARY KEY (day, story_id))",
]


class Migration(migrations.Migration):
    dependencies = [("reading", "0001_initial")]
    operations = [migrations.RunSQL([("SELECT ringlet_cql(%s)", [statement]) for statement in SCHEMA], migrations.RunSQL.noop)]
