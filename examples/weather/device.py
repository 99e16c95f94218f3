"""A weather station. It records to a database file of its own, and pushes its changes whenever it reaches the cluster."""

import ringlet

# A pushed row keeps the TTL that it has on the device.
TABLE = """CREATE VIRTUAL TABLE IF NOT EXISTS weather_reading USING ringlet(
    sensor_id TEXT, day DATE, low REAL NOT NULL, high REAL NOT NULL, PRIMARY KEY (sensor_id, day), ttl='365d')"""


class Device:
    def __init__(self, serial, file, hosts, password_file):
        self.serial = serial
        self.target = f"cassandra://{serial}@{hosts}/weather", f"secret_file={password_file}"
        self.db = ringlet.connect(file, isolation_level=None)
        self.db.execute(TABLE)

    def record(self, day, low, high):
        """Store a reading. This needs no network."""
        self.db.execute("INSERT INTO weather_reading VALUES (?, ?, ?, ?)", (self.serial, day, low, high))

    def push(self):
        """Send the readings that the cluster lacks. After an OperationalError, the next call continues."""
        self.db.execute("SELECT ringlet_push(?, 'weather_reading', ?)", self.target).fetchall()
