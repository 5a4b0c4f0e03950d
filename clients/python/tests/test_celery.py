"""Real Celery workers with PulseMQ as their broker."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import celery_app
import pytest
from celery.exceptions import TaskRevokedError
from waiting import WAIT, assert_lease_is_renewed, eventually

import pulsemq.sync
from pulsemq.testing import Broker


class Deployment:
    """An application, and the Celery processes that a test starts for it."""

    def __init__(self, addresses: str, directory: Path) -> None:
        self._url, self._directory = f"mq://{addresses}", directory
        self._processes: list[subprocess.Popen[bytes]] = []
        self._client = pulsemq.sync.connect(addresses)
        self.admin = self._client.admin
        self.app = celery_app.create(self._url)
        (directory / "notes").touch()

    def start(self, *arguments: str) -> subprocess.Popen[bytes]:
        variables = {"TEST_BROKER_URL": self._url, "TEST_DIRECTORY": str(self._directory)}
        process = subprocess.Popen(
            [sys.executable, "-m", "celery", "-A", "celery_app", *arguments],
            cwd=Path(__file__).parent,
            env=os.environ | variables,
            start_new_session=True,
        )
        self._processes.append(process)
        return process

    def notes(self) -> list[str]:
        return (self._directory / "notes").read_text().splitlines()

    def await_note(self, text: str) -> None:
        eventually(lambda: text in self.notes(), f"a task to note {text!r}")

    def create_file(self, name: str) -> None:
        (self._directory / name).touch()

    def jobs(self, queue: str = "celery") -> Any:
        return self.admin.describe_queue(queue)[queue, 0]

    def await_acks(self) -> None:
        def finished() -> bool:
            jobs = self.jobs()
            return bool(jobs.low_offset == jobs.high_watermark)

        eventually(finished, "every task to be acked")

    def close(self) -> None:
        for process in self._processes:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        with contextlib.suppress(AttributeError):  # if no result was awaited
            self.app.backend.result_consumer.stop()
        self.app.close()
        self._client.close()


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    """Give a broker and a prefork worker with two processes, which the tests share."""
    directory = tmp_path_factory.mktemp("celery")
    with Broker() as broker, contextlib.closing(Deployment(broker.address, directory)) as site:
        site.start("worker", "--concurrency=2", "--hostname=main@test", "--task-events")
        assert site.app.send_task("note", ["ready"]).get(WAIT) == "ready"
        yield site


def test_a_task_that_outlasts_its_lease_runs_once(site: Deployment) -> None:
    result = site.app.send_task("hold", ["long"])
    site.await_note("long")
    assert_lease_is_renewed(site.jobs, celery_app.LEASE_SECONDS)
    site.create_file("long")
    assert result.get(WAIT) == "long"
    site.await_acks()
    assert site.notes().count("long") == 1


def test_forked_processes_publish_subtasks_and_retries(site: Deployment) -> None:
    site.app.send_task("spawn", ["subtask"])
    assert site.app.send_task("fail_once").get(WAIT) == 1
    site.await_note("subtask")


def test_a_busy_worker_leaves_tasks_in_the_queue_and_urgent_ones_overtake(site: Deployment) -> None:
    for name in ("first", "second"):
        site.app.send_task("hold", [name])
        site.await_note(name)
    for priority in (0, 2, 9, 5):
        site.app.send_task("note", [f"priority {priority}"], priority=priority)
    eventually(lambda: site.jobs().leased == 2, "the worker to hold only its running tasks")
    site.create_file("first")
    site.await_note("priority 0")
    site.create_file("second")
    assert site.notes()[-4:] == ["priority 9", "priority 5", "priority 2", "priority 0"]


def test_remote_control_and_broadcasts_leave_nothing_behind(site: Deployment) -> None:
    def ping() -> Any:
        return site.app.control.ping(["main@test"], timeout=WAIT)

    assert ping() == [{"main@test": {"ok": "pong"}}]
    topics, groups = site.admin.topics(), len(site.admin.groups())
    with ThreadPoolExecutor(3) as threads:  # each has its own reply queue
        assert all(threads.map(lambda _: ping(), range(6)))
    site.app.send_task("note", ["broadcast"], queue="everyone")
    site.await_note("broadcast")
    assert (site.admin.topics(), len(site.admin.groups())) == (topics, groups)


def test_a_monitor_receives_events(site: Deployment) -> None:
    seen: list[tuple[str, str | None]] = []
    with site.app.connection_for_read() as connection:
        handlers = {"*": lambda event: seen.append((event["type"], event.get("uuid")))}
        receiver = site.app.events.Receiver(connection, handlers)
        receiver.queue(connection.default_channel).declare()
        task = site.app.send_task("note", ["watched"])
        deadline = time.monotonic() + WAIT  # each heartbeat resets itercapture's timeout
        for _ in receiver.itercapture(timeout=WAIT):
            if ("task-succeeded", task.id) in seen:
                break
            assert time.monotonic() < deadline, "expected a task-succeeded event"
    stages = [kind for kind, uuid in seen if uuid == task.id]
    assert stages == ["task-received", "task-started", "task-succeeded"]


def test_revoked_and_expired_countdowns_do_not_run(site: Deployment) -> None:
    site.app.control.revoke("revoked-id", reply=True, destination=["main@test"], timeout=WAIT)
    revoked = site.app.send_task("note", ["revoked"], countdown=0.3, task_id="revoked-id")
    expired = site.app.send_task("note", ["expired"], countdown=0.4, expires=0.3)
    for result in (revoked, expired):
        with pytest.raises(TaskRevokedError):
            result.get(WAIT)
    assert not {"revoked", "expired"} & set(site.notes())


def test_a_rejected_task_can_be_replayed(site: Deployment) -> None:
    site.app.send_task("reject_until_fixed", ["fixed"])
    eventually(lambda: site.admin.offsets("celery.dead") == [1], "a dead letter")
    site.create_file("fixed")
    assert site.admin.replay_dead_letter("celery.dead", 0, 0)
    site.await_note("fixed")


def test_a_worker_is_listed_by_its_node_name(site: Deployment) -> None:
    assert [m.client_name for m in site.admin.describe_group("celery").members] == ["main@test"]


def test_remote_control_works_without_the_application(site: Deployment) -> None:
    options = ["--config", "pulsemq.kombu", "-b", site.app.conf.broker_url]
    ping = ["inspect", "ping", "--destination=main@test", f"--timeout={WAIT}"]
    assert b"pong" in subprocess.check_output([sys.executable, "-m", "celery", *options, *ping])


@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_a_failed_task_is_found_by_its_id_with_its_name_and_error(
    broker: Broker, tmp_path: Path, pulsectl: Callable[..., str], pool: str
) -> None:
    with contextlib.closing(Deployment(broker.address, tmp_path)) as site:
        site.start("worker", "-c", "1", "-P", pool, "--without-mingle")
        errors = {
            "decline": "ValueError('card declined for order 17')\n  decline (celery_app.py:",
            "reject_until_fixed": "not fixed yet",
            "missing": "NotRegistered('missing')",
        }
        ids = {name: site.app.send_task(name, ["17"]).id for name in errors}
        eventually(lambda: site.admin.offsets("celery.dead") == [3], "three dead letters")
        site.await_acks()
        for name, error in errors.items():
            job = pulsectl("--brokers", broker.address, "queue", "job", "celery", "--id", ids[name])
            assert f"state: dead\ntask: {name}\n" in job
            assert error in job


def test_a_task_that_stops_its_workers_with_a_memory_error_is_dead_lettered(
    broker: Broker, tmp_path: Path, pulsectl: Callable[..., str]
) -> None:
    with contextlib.closing(Deployment(broker.address, tmp_path)) as site:
        site.admin.create_queue("celery", config={"queue.max.deliveries": "1"})
        task = site.app.send_task("exhaust_memory")
        site.start("worker", "--pool=solo", "--without-mingle").wait(WAIT)
        eventually(lambda: site.admin.offsets("celery.dead") == [1], "a dead letter")
        job = pulsectl("--brokers", broker.address, "queue", "job", "celery", "--id", task.id)
        assert "MemoryError('no room for the report')" in job


def test_a_restored_queue_needs_no_optional_codec(
    broker: Broker, tmp_path: Path, pulsectl: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    backup = str(tmp_path / "backup")
    with contextlib.closing(Deployment(broker.address, tmp_path)) as site:
        site.app.send_task("note", ["restored" * 100], ignore_result=True)
    pulsectl("--brokers", broker.address, "backup", backup)
    for module in "zstandard", "_zstd":  # the second one is behind compression.zstd
        (tmp_path / f"{module}.py").write_text("raise ImportError")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with Broker() as new, contextlib.closing(Deployment(new.address, tmp_path)) as site:
        pulsectl("--brokers", new.address, "restore", backup)
        site.start("worker", "--pool=solo", "--without-mingle")
        site.await_note("restored" * 100)


def test_run_now_runs_a_task_whose_eta_has_no_time_zone(broker: Broker, tmp_path: Path) -> None:
    with contextlib.closing(Deployment(broker.address, tmp_path)) as site:
        site.start("worker", "--pool=solo", "--without-mingle")
        site.app.conf.timezone = "Asia/Tokyo"
        eta = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=1)
        result = site.app.send_task("note", ["early"], eta=eta.replace(tzinfo=None))
        assert [r.due for r in site.admin.scheduler("celery").describe().records] == [eta]
        request = urllib.request.Request(
            f"http://{broker.admin_address}/api/v1/topics/celery/scheduled/run",
            json.dumps({"key": result.id, "execute": True}).encode(),
            {"Content-Type": "application/json"},
        )
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
        assert result.get(WAIT) == "early"


def test_finished_greenlets_keep_no_descriptors_fetches_or_results(site: Deployment) -> None:
    program = subprocess.run(
        [sys.executable, Path(__file__).with_name("gevent_requests.py"), "60"],
        env=os.environ | {"TEST_BROKER_URL": site.app.conf.broker_url},
        capture_output=True,
        timeout=2 * WAIT,
    )
    assert program.stderr.decode() == ""
    found = json.loads(program.stdout)
    assert found["descriptors"] == 0
    assert found["fetches"] <= 16, "expected at most one fetch per partition"
    assert found["queues"] == 61, "expected each greenlet to have its own reply queue"


def test_beat_sends_tasks(site: Deployment, tmp_path: Path) -> None:
    beat = site.start("beat", f"--schedule={tmp_path / 'schedule'}")
    eventually(lambda: site.notes().count("beat") >= 2, "two periodic tasks")
    beat.terminate()
    assert beat.wait(WAIT) == 0


def test_a_new_worker_learns_of_revoked_tasks_and_stops_without_using_attempts(
    site: Deployment,
) -> None:
    site.app.control.revoke("old-id", reply=True, destination=["main@test"], timeout=WAIT)
    site.admin.create_queue("deploys", config={"queue.max.deliveries": "2"})
    for name in ("running", "prefetched"):
        site.app.send_task("hold", [name], queue="deploys")
    options = ("--concurrency=1", "--prefetch-multiplier=2", "--queues=deploys")
    worker = site.start("worker", "--hostname=new@test", *options)
    site.await_note("running")
    eventually(lambda: site.jobs("deploys").leased == 2, "the second task to be prefetched")
    assert "old-id" in site.app.control.inspect(["new@test"], timeout=WAIT).revoked()["new@test"]

    worker.terminate()
    site.create_file("running")
    site.create_file("prefetched")
    assert worker.wait(WAIT) == 0
    jobs = site.jobs("deploys")
    assert (jobs.leased, jobs.delayed, jobs.ready) == (0, 0, 1 - site.notes().count("prefetched"))
    assert all(job.attempt == 0 for job in jobs.blockers)


def test_the_example_in_the_manual(shared_broker: Broker, tmp_path: Path) -> None:
    page = (Path(__file__).parents[3] / "docs/celery.md").read_text()
    program = page.split("```python\n")[1].split("```")[0]
    call, printed = page.split('$ python -c "')[1].split("```")[0].split('"\n')
    (tmp_path / "tasks.py").write_text(program.replace("localhost:9090", shared_broker.address))
    command = [sys.executable, "-m", "celery", "-A", "tasks", "worker", "--pool=solo"]
    with subprocess.Popen(command, cwd=tmp_path) as worker:
        try:
            sent = subprocess.run(
                [sys.executable, "-c", call], cwd=tmp_path, capture_output=True, timeout=WAIT
            )
        finally:
            worker.kill()
    assert (sent.stdout.decode(), sent.stderr) == (printed, b"")
    settings = [sys.executable, "-c", "import tasks; print(tasks.app.conf.humanize())"]
    assert b"mq://" in subprocess.check_output(settings, cwd=tmp_path, timeout=WAIT)


class Node(Broker):
    """A cluster's node, which has to know its client port before it starts."""

    def __init__(self, node: int, address: str, seeds: list[str]) -> None:
        self._listen = address
        cluster = (f"cluster.listen={seeds[node - 1]}", f"cluster.seeds={','.join(seeds)}")
        super().__init__(f"broker.node-id={node}", *cluster)

    def start(self) -> None:
        self.address = self._listen
        super().start()


@contextlib.contextmanager
def three_nodes() -> Iterator[dict[int, Broker]]:
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(6)]
        free = [f"127.0.0.1:{s.getsockname()[1]}" for s in sockets]

    def start(node: int) -> Broker:
        return stack.enter_context(Node(node, free[2 + node], free[:3]))

    with contextlib.ExitStack() as stack:
        with ThreadPoolExecutor(3) as threads:
            nodes = dict(enumerate(threads.map(start, (1, 2, 3)), 1))
        yield nodes


def test_a_countdown_and_a_running_task_run_once_through_a_leader_kill(tmp_path: Path) -> None:
    with three_nodes() as nodes:
        addresses = ",".join(node.address for node in nodes.values())
        with contextlib.closing(Deployment(addresses, tmp_path)) as site:
            # The idle worker would take any task that the broker delivered a second time.
            for pool in ("prefork", "gevent"):
                site.start("worker", "-c", "1", "-P", pool, "-n", pool, "--without-mingle")
            running = site.app.send_task("hold", ["running"])
            site.await_note("running")
            eventually(lambda: len(site.admin.describe_group("celery").members) == 2, "two workers")
            countdown = 3 * celery_app.LEASE_SECONDS
            due = time.time() + countdown
            delayed = site.app.send_task("now", ["delayed"], countdown=countdown)

            def leader() -> int:
                return site.admin.describe_topic("celery").partitions[0].leader

            killed = leader()
            nodes[killed].kill()
            assert time.time() < due, "expected the leader to die before the task was due"
            assert delayed.get(WAIT) >= due
            assert leader() != killed
            assert_lease_is_renewed(site.jobs, celery_app.LEASE_SECONDS)
            site.create_file("running")
            assert running.get(WAIT) == "running"
            site.await_acks()
            assert site.notes() == ["running", "delayed"]
