"""A view that numbers invoices without gaps, and the leader's work."""

import atexit
import os
import threading
from contextlib import suppress

import bellwether
from django.db import connection, connections, transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path


# ATOMIC_REQUESTS commits after the view has returned, so after the lock's release. The next holder would then read old
# data. Turn it off for this view, and put the transaction inside the lock.
@transaction.non_atomic_requests
def new_invoice(request: HttpRequest) -> HttpResponse:
    with bellwether.lock("invoices") as hold, transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("CREATE TABLE IF NOT EXISTS invoices (number INTEGER)")  # In place of your models.
        (number,) = cursor.execute("SELECT count(*) + 1 FROM invoices").fetchone()
        cursor.execute("INSERT INTO invoices VALUES (%s)", [number])
        transaction.set_rollback(not hold.valid())  # The block then raises Lost.
    return HttpResponse(str(number))


urlpatterns = [path("invoices", new_invoice)]
stopping = threading.Event()


def work() -> None:
    pass  # In place of one piece of your work.


@bellwether.leadership(stop=stopping)
def lead() -> None:
    hold = bellwether.current()
    print(f"leading {os.getpid()} {hold.term}", flush=True)
    try:
        while not hold.wait(1):
            work()
    finally:
        connections.close_all()  # Django closes only those of requests.


def keep_leading() -> None:
    while not stopping.is_set():
        # The package logs the error. It would end the thread, and this process would never lead again.
        with suppress(Exception):
            lead()
        stopping.wait(30)  # Meanwhile another worker leads, or another replica.


def start_leading() -> None:
    leader = threading.Thread(target=keep_leading, daemon=True)
    leader.start()

    # Django has no hook for a shutdown, and the exit of the process would cut the running piece short.
    @atexit.register
    def stop() -> None:
        stopping.set()
        leader.join()
