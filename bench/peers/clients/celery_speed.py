"""Measures Celery on one broker: celery_speed.py URL QUEUE COUNT DIRECTORY.

It prints "PHASE SECONDS" for publishing COUNT tasks, for working them off, and for doing both at
once with another COUNT. Each task appends one byte to a file, which counts the runs.
"""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from celery import Celery

WAIT = 120

if __name__ == "__main__":
    names = ("SPEED_URL", "SPEED_QUEUE", "SPEED_COUNT", "SPEED_DIR")
    os.environ.update(zip(names, sys.argv[1:], strict=True))
url, queue, count = (os.environ[f"SPEED_{name}"] for name in ("URL", "QUEUE", "COUNT"))
runs = Path(os.environ["SPEED_DIR"], queue)
runs_file = os.open(runs, os.O_WRONLY | os.O_APPEND | os.O_CREAT)

app = Celery(broker=url)
app.conf.task_default_queue = queue
if url.startswith("amqp"):
    app.conf.task_default_queue_type = "quorum"
    app.conf.broker_transport_options = {"confirm_publish": True}
else:
    app.conf.broker_transport = "pulsemq.kombu:Transport"


@app.task(name="run")  # type: ignore[untyped-decorator]
def run() -> None:
    os.write(runs_file, b".")


def publish(tasks: int) -> None:
    for _ in range(tasks):
        run.delay()


def await_runs(wanted: int) -> None:
    deadline = time.monotonic() + WAIT
    while (found := runs.stat().st_size) < wanted:
        if time.monotonic() > deadline:
            sys.exit(f"{found} tasks ran, expected {wanted}")
        time.sleep(0.005)


def timed(phase: str, *steps: Callable[[], None]) -> None:
    began = time.monotonic()
    for step in steps:
        step()
    print(phase, time.monotonic() - began)


def main(tasks: int) -> None:
    publish(1)  # which connects and declares the queue
    timed("publish", lambda: publish(tasks))
    command = [sys.executable, "-m", "celery", "-A", "celery_speed", "--quiet", "worker"]
    worker = subprocess.Popen(
        [*command, "--without-mingle"], cwd=Path(__file__).parent, stdout=sys.stderr
    )
    try:
        await_runs(1)
        timed("work", lambda: await_runs(1 + tasks))
        timed("both", lambda: publish(tasks), lambda: await_runs(1 + 2 * tasks))
    finally:
        worker.terminate()
        worker.wait()
    if runs.stat().st_size != 1 + 2 * tasks:
        sys.exit(f"{runs.stat().st_size} tasks ran, expected {1 + 2 * tasks}")


if __name__ == "__main__":
    main(int(count))
