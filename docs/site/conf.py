"""The documentation as a site: `make site` in the build folder. Its pages are the tree's Markdown files, as they are.

PARTS is the navigation. Pages that are not in it are found by links, and by the search."""

import re
import shutil
from pathlib import Path

from pygments.lexers.special import TextLexer
from pygments.lexers.sql import SqlLexer

PARTS = {
    "Contents": ["docs/README"],
    "Tutorial": [
        "docs/tutorial",
        "docs/from-cassandra",
        "docs/from-sqlite",
        "docs/from-postgresql",
        "examples/README",
        "examples/weather/README",
        "examples/sensors/README",
        "examples/everyday/README",
        "examples/payments/README",
        "examples/chat/README",
        "examples/recommendations/README",
        "examples/search/README",
        "examples/semantic/README",
        "examples/flights/README",
        "examples/mirror/README",
        "examples/namesakes/README",
    ],
    "Write an application": [
        "docs/which-table",
        "docs/sql",
        "docs/queries",
        "docs/joins",
        "docs/transactions",
        "docs/migrations",
        "docs/isolation",
        "docs/connecting",
        "docs/ordinary-tables",
        "docs/applications",
        "docs/django",
        "docs/sqlalchemy",
        "docs/push",
        "docs/vectors",
        "docs/dataframes",
        "docs/cdc",
        "docs/cql",
        "docs/cql-queries",
    ],
    "Run a cluster": [
        "docs/production",
        "docs/operations",
        "docs/cluster",
        "docs/upgrade",
        "docs/live-migration",
        "docs/maintenance",
        "docs/backup",
        "docs/restore",
        "docs/history",
        "docs/secure-cluster",
        "docs/certificates",
        "docs/access",
        "docs/regions",
        "docs/tools",
        "docs/dashboard",
        "docs/troubleshooting",
        "packaging/debian/README",
        "packaging/container/README",
        "packaging/monitoring/README",
    ],
    "Reference": [
        "docs/guarantees",
        "docs/quirks",
        "docs/reference/sql",
        "docs/reference/transactions",
        "docs/reference/ordinary-tables",
        "docs/reference/connections",
        "docs/reference/python",
        "docs/reference/push",
        "docs/reference/cdc",
        "docs/reference/cql",
        "docs/reference/node",
        "docs/reference/cluster",
        "docs/reference/backups",
        "docs/reference/access",
        "docs/reference/tools",
        "docs/reference/commands",
        "docs/reference/cql-functions",
        "docs/reference/metrics",
        "docs/reference/options",
        "docs/reference/sql-functions",
        "bindings/python/README",
        "packaging/npm/README",
        "docs/security",
        "docs/performance",
        "docs/ecosystem",
        "docs/dependencies",
        "docs/glossary",
        "CHANGELOG",
    ],
    "Internals": ["docs/architecture", "docs/consensus/README", "docs/design/README",
                  *sorted(f"docs/design/{page.stem}" for page in Path(__file__).parent.parent.glob("design/[a-z]*.md")),
                  "docs/formats/README", "HACKING", "docs/testing"],
}

project = html_title = "Ringlet"
extensions = ["myst_parser"]
root_doc = "README"
exclude_patterns = ["build*", "_build", "try", "**/node_modules", "**/.*"]
suppress_warnings = ["toc.not_included", "misc.highlighting_failure"]
myst_heading_anchors = 4  # named as GitHub names them
html_theme = "furo"
html_static_path = ["."]
html_css_files = ["site.css"]
html_copy_source = False
html_show_copyright = False


def for_the_site(app, name, source):
    """What GitHub does by itself, or cannot do."""
    text = source[0]
    # A folder's page is its README.
    text = re.sub(r"(\]\([\w./-]+/)\)", r"\1README.md)", text)
    # The program of an example stands below its page.
    if name.startswith("examples/"):
        for program in dict.fromkeys(re.findall(r"\]\(([\w/]+\.(?:py|js))\)", text)):
            text += f"\n## {program}\n\n```{{literalinclude}} {program}\n```\n"
    if name == root_doc:
        for part, pages in PARTS.items():
            text += "\n".join(["", "```{toctree}", ":hidden:", f":caption: {part}", "", *pages, "```", ""])
    source[0] = text


def add_index(app, error):
    """The first page has the name that web servers look for, too."""
    if not error:
        shutil.copy(Path(app.outdir, "README.html"), Path(app.outdir, "index.html"))


def setup(app):
    app.add_lexer("error", TextLexer)
    app.add_lexer("cql", SqlLexer)
    app.add_lexer("sqlite", SqlLexer)
    app.connect("source-read", for_the_site)
    app.connect("build-finished", add_index)
