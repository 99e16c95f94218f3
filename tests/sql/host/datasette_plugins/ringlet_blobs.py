from datasette import hookimpl


@hookimpl
async def render_cell(row, value, table, database, datasette):
    """Shows a BLOB without a download link if the row lacks the key that the link needs."""
    if isinstance(value, bytes) and table:
        keys = await datasette.get_database(database).primary_keys(table) or ["rowid"]
        if not set(keys) <= set(row.keys()):
            return f"<Binary: {len(value)} bytes>"
