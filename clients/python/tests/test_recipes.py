"""The recipes run under their real servers, process a job and exit cleanly on SIGTERM."""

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


def test_the_django_example_for_celery(broker: Broker, tmp_path: Path) -> None:
    page = (Path(__file__).parents[3] / "docs/celery.md").read_text()
    (tmp_path / "shop").mkdir()
    for name, text in {
        "__init__": "from .celery import app",
        "celery": page.split("```python\n")[2].split("```")[0],
        "settings": f"""INSTALLED_APPS = ["shop"]
CELERY_BROKER_URL = "mq://{broker.address}"
CELERY_RESULT_BACKEND = 'rpc://'""",
        "tasks": "import celery\n@celery.shared_task\ndef add(x, y): return x + y",
    }.items():
        (tmp_path / "shop" / f"{name}.py").write_text(text)
    call = "from shop.tasks import add; print(add.delay(2, 3).get(60))"
    command = [sys.executable, "-m", "celery", "-A", "shop", "worker", "--pool=solo"]
    with subprocess.Popen(command, cwd=tmp_path) as worker:
        try:
            assert subprocess.check_output([sys.executable, "-c", call], cwd=tmp_path) == b"5\n"
        finally:
            worker.kill()
