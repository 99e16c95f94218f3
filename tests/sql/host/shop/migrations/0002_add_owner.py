"""Adds a column by rebuilding the table, because SQLite cannot alter a virtual table."""
from django.db import migrations


def rebuild(columns):
    return [f"CREATE VIRTUAL TABLE new_account USING ringlet(id CHAR(32) PRIMARY KEY, {columns})",
            "INSERT INTO new_account(id, balance) SELECT id, balance FROM shop_account WHERE allow_filtering = 1",
            "DROP TABLE shop_account",
            "ALTER TABLE new_account RENAME TO shop_account"]


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_initial")]
    operations = [migrations.RunSQL(rebuild("balance DECIMAL, owner TEXT DEFAULT 'nobody'"), rebuild("balance DECIMAL"))]
