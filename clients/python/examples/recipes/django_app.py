"""A one-file Django project whose view enqueues a job after its transaction commits.

Serve it with:       gunicorn django_app:application
Run a worker with:   python django_app.py
"""

import os
from dataclasses import dataclass
from functools import cache

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import close_old_connections, transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path

import pulsemq.sync
from pulsemq.worker import Worker

settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["127.0.0.1", "localhost"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
)
application = get_wsgi_application()


@dataclass
class Email:
    to: str


@cache
def client() -> pulsemq.sync.Client:
    """Connect on first use. A client that is created at import would not survive a fork."""
    return pulsemq.sync.connect(os.environ.get("BROKERS", "mq://localhost:9090"))


@cache
def emails() -> pulsemq.sync.TypedProducer[Email]:
    return client().producer("emails", Email)


def sign_up(request: HttpRequest) -> HttpResponse:
    with transaction.atomic():
        # Save the user here. If the transaction rolls back, no job is sent.
        transaction.on_commit(lambda: emails().send(Email(request.GET["to"])))
    return HttpResponse(status=202)


urlpatterns = [path("sign-up", sign_up)]


def send_email(job: pulsemq.sync.QueueMessage) -> None:
    close_old_connections()  # as Django does before each request
    with transaction.atomic():
        print("sent to", job.decode(Email).to, flush=True)


def worker() -> Worker:
    return Worker(client(), "emails", "emails", handler=send_email, concurrency=4)


if __name__ == "__main__":  # in a real project, this is the body of a management command
    worker().run()
