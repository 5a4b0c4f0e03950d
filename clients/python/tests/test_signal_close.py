"""Closing a blocking consumer from a signal handler on the thread that reads it."""

import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

import pulsemq.sync
from pulsemq.testing import Broker

# A close that waits for its own thread takes this long, and then logs a warning.
TIMEOUT = 20


@pytest.fixture
def blocking(shared_broker: Broker, topic: str) -> Iterator[pulsemq.sync.Client]:
    """Return a client whose topic has three messages."""
    with ExitStack() as stack:
        stack.callback(signal.signal, signal.SIGUSR1, signal.getsignal(signal.SIGUSR1))
        client = stack.enter_context(pulsemq.sync.connect(shared_broker.address))
        client.producer().send_batch(topic, ["0", "1", "2"])
        yield client


def run(program: str) -> None:
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)


@pytest.mark.parametrize("moment", ["read", "work"])
@pytest.mark.parametrize("style", ["loop", "poll", "commit"])
def test_a_group_commits_its_current_message(
    blocking: pulsemq.sync.Client,
    topic: str,
    style: str,
    moment: str,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    consumer = blocking.group_consumer(topic, topic)
    signal.signal(signal.SIGUSR1, lambda *_: consumer.close(TIMEOUT))
    wait = consumer._loop.wait

    def interrupt_the_first_read(begin: Any) -> Any:
        result = wait(begin)
        if result:
            monkeypatch.undo()
            signal.raise_signal(signal.SIGUSR1)
        return result

    if moment == "read":
        monkeypatch.setattr(consumer._loop, "wait", interrupt_the_first_read)
    for read in consumer if style == "loop" else iter(lambda: consumer.poll(1), []):
        if moment == "work":
            signal.raise_signal(signal.SIGUSR1)
        assert consumer.positions(), "expected the consumer to keep its partition until the ack"
        if style == "commit":
            consumer.commit()
        else:
            consumer.ack(read)
    assert blocking.admin.group_offsets(topic)[topic, 0].committed == 1
    assert not blocking.admin.describe_group(topic).members
    assert not caplog.messages


@pytest.mark.parametrize("batches", [False, True])
def test_a_polling_worker_acks_its_current_job(
    blocking: pulsemq.sync.Client, topic: str, batches: bool, caplog: pytest.LogCaptureFixture
) -> None:
    def on_signal(_number: int, _frame: object) -> None:
        worker.close(TIMEOUT)

    worker = blocking.queue_consumer(topic, topic)
    signal.signal(signal.SIGUSR1, on_signal)
    while job := (next(iter(worker.poll_batch(1)), None) if batches else worker.poll()):
        signal.raise_signal(signal.SIGUSR1)
        job.ack(wait=False)
    assert not caplog.messages
    assert not blocking.admin.describe_group(topic).members
    following = blocking.queue_consumer(topic, topic).poll()
    assert following
    assert (following.value, following.attempt) == (b"1", 1)


def test_a_signal_handler_that_exits_commits_the_earlier_acks(
    shared_broker: Broker, blocking: pulsemq.sync.Client, topic: str
) -> None:
    program = f"""
import signal, sys, pulsemq.sync
consumer = pulsemq.sync.connect({shared_broker.address!r}).group_consumer({topic!r}, {topic!r})
signal.signal(signal.SIGTERM, lambda *_: (consumer.close(3600), sys.exit()))
for record in consumer:
    if record.offset == 2:
        signal.raise_signal(signal.SIGTERM)
    consumer.ack(record)
"""
    run(program)
    assert blocking.admin.group_offsets(topic)[topic, 0].committed == 2
    assert not blocking.admin.describe_group(topic).members


@pytest.mark.parametrize("acked", [2, 3], ids=["working", "idle"])
def test_a_group_commits_its_acks_before_close_returns(
    shared_broker: Broker, blocking: pulsemq.sync.Client, topic: str, acked: int
) -> None:
    run(f"""
import os, signal, pulsemq.sync
client = pulsemq.sync.connect({shared_broker.address!r})
consumer = client.group_consumer({topic!r}, {topic!r}, commit_interval=3600)
signal.signal(signal.SIGTERM, lambda *_: (consumer.close(3600), os._exit(0)))
for record in consumer:
    if record.offset < {acked}:
        consumer.ack(record)
    if record.offset == 2:
        signal.raise_signal(signal.SIGTERM)
""")
    assert blocking.admin.group_offsets(topic)[topic, 0].committed == acked
    if acked == 3:
        assert not blocking.admin.describe_group(topic).members


def test_close_does_not_wait_for_a_callback_that_needs_the_interrupted_thread(
    blocking: pulsemq.sync.Client, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    resumed, waits = threading.Event(), list[bool]()
    consumer = blocking.group_consumer(
        topic, topic, commit_interval=3600, on_revoked=lambda _: waits.append(resumed.wait(TIMEOUT))
    )
    signal.signal(signal.SIGUSR1, lambda *_: consumer.close(3600))
    consumer.ack(consumer.poll(1))
    signal.raise_signal(signal.SIGUSR1)
    committed = blocking.admin.group_offsets(topic)[topic, 0].committed
    resumed.set()
    assert not consumer.poll()
    assert (committed, waits) == (1, [True])
    assert not caplog.messages


@pytest.mark.parametrize("acked", [2, 3], ids=["working", "idle"])
def test_a_worker_stores_its_acks_before_close_returns(
    shared_broker: Broker, blocking: pulsemq.sync.Client, topic: str, acked: int
) -> None:
    run(f"""
import os, signal, pulsemq.sync
client = pulsemq.sync.connect({shared_broker.address!r})
worker = client.queue_consumer({topic!r}, {topic!r}, prefetch=3)
signal.signal(signal.SIGTERM, lambda *_: (worker.close(3600), os._exit(0)))
jobs = [worker.poll() for _ in range(3)]
worker.ack_batch(jobs[:{acked}], wait=False)
signal.raise_signal(signal.SIGTERM)
""")
    assert blocking.admin.group_offsets(topic)[topic, 0].committed == acked
    if acked == 3:
        assert not blocking.admin.describe_group(topic).members


def test_a_worker_loop_stores_its_last_ack_before_close_returns(
    shared_broker: Broker, blocking: pulsemq.sync.Client, topic: str
) -> None:
    run(f"""
import os, signal, pulsemq.sync
worker = pulsemq.sync.connect({shared_broker.address!r}).queue_consumer({topic!r}, {topic!r})
signal.signal(signal.SIGTERM, lambda *_: (worker.close(3600), os._exit(0)))
for job in worker:
    job.ack(wait=False)
    signal.raise_signal(signal.SIGTERM)
""")
    assert not blocking.admin.describe_group(topic).members
    following = blocking.queue_consumer(topic, topic).poll()
    assert following
    assert (following.value, following.attempt) == (b"1", 1)


def test_a_worker_can_ack_the_jobs_that_it_has_collected(
    blocking: pulsemq.sync.Client, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    worker = blocking.queue_consumer(topic, topic, prefetch=3)
    signal.signal(signal.SIGUSR1, lambda *_: worker.close(TIMEOUT))
    jobs = []
    while job := worker.poll():
        jobs.append(job)
        if len(jobs) == 2:
            signal.raise_signal(signal.SIGUSR1)
    assert blocking.admin.describe_group(topic).members, "expected the close to wait for the acks"
    worker.ack_batch(jobs)
    assert not worker.poll()
    assert not blocking.admin.describe_group(topic).members
    assert not caplog.messages
    following = blocking.queue_consumer(topic, topic).poll()
    assert following
    assert (following.value, following.attempt) == (b"2", 1)


def test_the_exit_does_not_wait_for_an_unsettled_job(
    shared_broker: Broker, blocking: pulsemq.sync.Client, topic: str
) -> None:
    run(f"""
import signal, sys, pulsemq.sync
worker = pulsemq.sync.connect({shared_broker.address!r}).queue_consumer({topic!r}, {topic!r})
signal.signal(signal.SIGTERM, lambda *_: (worker.close(3600), sys.exit()))
worker.poll()
signal.raise_signal(signal.SIGTERM)
""")
    assert not blocking.admin.describe_group(topic).members


def test_a_multiprocessing_child_finishes_the_close_when_it_exits(
    shared_broker: Broker, blocking: pulsemq.sync.Client, topic: str
) -> None:
    run(f"""
import multiprocessing, signal, sys, pulsemq.sync
def consume():
    consumer = pulsemq.sync.connect({shared_broker.address!r}).group_consumer({topic!r}, {topic!r})
    signal.signal(signal.SIGTERM, lambda *_: (consumer.close(3600), sys.exit()))
    consumer.poll()
    signal.raise_signal(signal.SIGTERM)
child = multiprocessing.get_context("fork").Process(target=consume)
child.start()
child.join()
sys.exit(child.exitcode)
""")
    assert not blocking.admin.describe_group(topic).members
