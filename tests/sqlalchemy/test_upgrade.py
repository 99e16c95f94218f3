"""A database of release 0.5.0 is refused with the advice to convert it, instead of being used with other rules."""
import contextlib

import pytest
import ringlet
import sqlalchemy as sa


def test_old_database_is_refused(make_url):
    old = sa.create_engine(make_url())
    url = str(old.url).removeprefix("ringlet:///").replace("ringlet://", "http://").removeprefix("ringlet+")
    with contextlib.closing(ringlet.connect(url)) as db:
        db.execute("CREATE VIRTUAL TABLE Users USING ringlet(id INTEGER PRIMARY KEY, allow_filtering='1', short_names='no')")

    for use in sa.MetaData().create_all, sa.inspect, sa.Engine.connect:
        with pytest.raises(sa.exc.InvalidRequestError, match="from Ringlet 0.5.0.*convert of Ringlet 0.6.0"):
            use(old)
