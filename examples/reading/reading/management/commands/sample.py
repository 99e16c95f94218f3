"""manage.py sample: loads five serials and creates the named readers, all with the password in $READERS_PASSWORD."""

import os

from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import User
from django.core.management import BaseCommand, call_command


class Command(BaseCommand):
    help = __doc__

    def add_arguments(self, parser):
        parser.add_argument("names", nargs="+")

    def handle(self, names, **options):
        call_command("loaddata", "serials", verbosity=0)
        password = make_password(os.environ["READERS_PASSWORD"])
        User.objects.bulk_create(User(username=name, password=password) for name in names)
