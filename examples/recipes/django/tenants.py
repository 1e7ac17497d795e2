"""Work for each tenant with Django's database, in a process of its own on each replica: python tenants.py"""

import os
import signal
import threading

import bellwether
import django
from django.db import connection, connections

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "settings")
django.setup()

stopping = threading.Event()


# Each call that runs has a connection. Without the limit, 256 calls would exceed PostgreSQL's default of 100.
@bellwether.shards("tenants", of=256, max_concurrent=4, stop=stopping)
def serve_tenants() -> None:
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT %s", [bellwether.current().index])  # In place of one round with your models.
    finally:
        # Each call has a new thread. Its connection would stay open after it, and would never return to Django's pool.
        connections.close_all()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    serve_tenants()
