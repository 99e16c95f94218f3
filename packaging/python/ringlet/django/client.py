"""`manage.py dbshell`: SQLite's shell with Ringlet loaded."""

import os

from django.db.backends.sqlite3 import client as sqlite

import ringlet
from ringlet.sqlite import split_url


class DatabaseClient(sqlite.DatabaseClient):
    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict, parameters):
        name = str(settings_dict["NAME"])
        commands = [f'.load "{ringlet.EXTENSION}"', ".timeout 30000"]
        if split_url(name):
            url = name.replace("'", "''")
            commands += [f".once {os.devnull}", f"SELECT ringlet_connect('{url}')"]
            name = ":memory:"

        options = [argument for command in commands for argument in ("-cmd", command)]
        return [cls.executable_name, *options, name, *parameters], None
