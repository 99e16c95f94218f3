"""`manage.py dbshell`: SQLite's shell with Ringlet loaded."""

import os

from django.db.backends.sqlite3 import client as sqlite

import ringlet
from ringlet.sqlite import connect_arguments, split_url


class DatabaseClient(sqlite.DatabaseClient):
    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict, parameters):
        name = str(settings_dict["NAME"])
        commands = [f'.load "{ringlet.EXTENSION}"', ".timeout 30000"]
        if url := split_url(name):
            arguments = ", ".join("'%s'" % each.replace("'", "''") for each in connect_arguments(url))
            commands += [f".output {os.devnull}", f"SELECT ringlet_connect({arguments})", ".output"]
            name = ":memory:"

        options = [argument for command in commands for argument in ("-cmd", command)]
        return [cls.executable_name, *options, name, *parameters], None
