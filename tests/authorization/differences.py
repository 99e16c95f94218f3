"""Where Ringlet differs from the recordings on purpose. The section "Permissions" of docs/reference/access.md lists those that matter
to applications."""
import re

from recording import OK


def adjust_step(text, lines):
    """Returns the statement and the result lines that stand for a recorded step of a scenario."""
    # Ringlet has no functions, so the creator of a keyspace gets no permissions on them.
    lines = [line for line in lines if "<all functions in" not in line]
    # Materialized views are not experimental.
    lines = [line for line in lines if "views are experimental" not in line]
    # These two tables serve only Cassandra's cleanup after a DROP, and stay empty.
    if re.search("role_members|resource_role_permissons_index", text):
        lines = lines[:1]
    # This table has additional columns, which bind a grant to the IDs of its role and its resource.
    return text.replace("* FROM system_auth.role_permissions", "role, resource, permissions FROM system_auth.role_permissions"), lines


def adjust_outcome(text, grants, recorded):
    """Returns Ringlet's outcome of a statement of the matrix, or None if it refuses one of the grants."""
    # A role that could change system_auth could make itself a superuser.
    if any(permission != "SELECT" and "system_auth" in resource for permission, resource in grants):
        return None
    # For the same reason, only a superuser can alter a superuser.
    if text.startswith("ALTER ROLE root") and recorded == OK:
        return "2100 Only superusers can alter a role with superuser status"
    # Traces contain the literals of other roles' statements.
    if text.startswith("SELECT * FROM system_traces"):
        table = text.split()[-1]
        if not grants & {("SELECT", "keyspace system_traces"), ("SELECT", "table " + table)}:
            return f"2100 User probe has no SELECT permission on <table {table}> or any of its parents"
    # A write that no permission could allow gets the error that says so.
    if text.startswith("INSERT INTO k.mv"):
        return "2200 Cannot directly modify a materialized view"
    if text.startswith("DELETE FROM system_schema"):
        return "2100 system_schema keyspace is not user-modifiable."
    # Of several permissions that a GRANT lacks, Ringlet names the first in the order of LIST PERMISSIONS.
    if text.startswith("GRANT SELECT, MODIFY") and not grants & {("SELECT", "all keyspaces"), ("SELECT", "keyspace k")}:
        return recorded.replace("MODIFY", "SELECT")
    # One of Cassandra's messages ends with a stray quote.
    return recorded.replace("doesn't exist'", "doesn't exist")
