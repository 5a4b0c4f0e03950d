"""The recipes run under their real servers, process a job and exit cleanly on SIGTERM."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path

import pulsemq.sync
from pulsemq.testing import Broker

RECIPES = Path(__file__).parents[1] / "examples" / "recipes"


@contextmanager
def running(broker: Broker, command: str) -> Iterator[HTTPConnection]:
    """Start a program that may listen on {fd}. Afterward, expect one job and a clean exit."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        process = subprocess.Popen(
            [sys.executable, "-B", *command.format(fd=listener.fileno()).split()],
            cwd=RECIPES,
            env={**os.environ, "BROKERS": broker.address},
            pass_fds=[listener.fileno()],
            stdout=subprocess.PIPE,
            text=True,
        )
        http = HTTPConnection("127.0.0.1", listener.getsockname()[1], timeout=60)
    try:
        yield http
        http.close()
        assert process.stdout
        assert process.stdout.readline() == "sent to anna\n"
        process.terminate()
        assert process.wait(60) in (0, -signal.SIGTERM)  # uvicorn raises the signal again
    finally:
        process.terminate()
        process.communicate()
    with pulsemq.sync.connect(broker.address) as client:
        assert sum(p.low_offset for p in client.admin.describe_queue("emails").values()) == 1
        assert client.admin.describe_group("emails").members == []


def test_fastapi(broker: Broker) -> None:
    with running(broker, "-m uvicorn --fd {fd} --no-access-log fastapi_app:app") as http:
        http.request("POST", "/emails", '{"to": "anna"}', {"Content-Type": "application/json"})
        assert http.getresponse().read() == b'{"offset":0}'


def test_django_under_gunicorn_and_gevent(broker: Broker) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        client.admin.create_queue("emails")
    gunicorn = "-m gunicorn -b fd://{fd} -k gevent -c gunicorn_jobs.py --no-control-socket"
    with running(broker, f"{gunicorn} django_app:application") as http:
        http.request("POST", "/sign-up?to=anna")
        assert http.getresponse().status == 202


def test_django_worker_process(broker: Broker) -> None:
    with running(broker, "django_app.py"), pulsemq.sync.connect(broker.address) as client:
        client.admin.create_queue("emails")
        client.producer("emails").send({"to": "anna"})
