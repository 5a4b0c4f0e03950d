"""The threaded worker, and the parts of the blocking client that it is used with."""

import threading
from queue import SimpleQueue
from unittest.mock import create_autospec, patch

import pytest

import pulsemq
import pulsemq.sync
from pulsemq.sync import Client, QueueMessage
from pulsemq.worker import Worker


@pytest.fixture
def jobs(mq_client: Client) -> Client:
    mq_client.admin.create_queue("jobs", 1, config={"queue.backoff.ms": "1"})
    return mq_client


def test_threads_and_failures(jobs: Client) -> None:
    together, done = threading.Barrier(3, timeout=60), SimpleQueue[tuple[int, int]]()

    def handler(job: QueueMessage) -> None:
        if job.attempt == 1:
            together.wait()
            if job.decode(int) == 1:
                raise SystemExit
        done.put((job.decode(int), job.attempt))

    for n in range(3):
        jobs.producer("jobs", int).send(n)
    with Worker(jobs, "jobs", "jobs", handler=handler, concurrency=3):
        assert {done.get(timeout=60) for _ in range(3)} == {(0, 1), (1, 2), (2, 1)}
    assert jobs.admin.describe_queue("jobs")["jobs", 0].low_offset == 3


def test_a_job_that_outlasts_the_grace_is_released(jobs: Client) -> None:
    attempts, finish = SimpleQueue[int](), threading.Event()

    def handler(job: QueueMessage) -> None:
        attempts.put(job.attempt)
        finish.wait(60)

    jobs.producer("jobs").send("long")
    for _ in range(2):
        with Worker(jobs, "jobs", "jobs", handler=handler, grace=0):
            assert attempts.get(timeout=60) == 1
    finish.set()


def test_the_release_does_not_wait_for_the_thread_that_calls_stop(jobs: Client) -> None:
    finish = threading.Event()

    def handler(_: QueueMessage) -> None:
        worker.stop()  # from a handler, this only begins the shutdown
        finish.wait()

    jobs.producer("jobs").send("long")
    worker = Worker(jobs, "jobs", "jobs", handler=handler, grace=0)
    with worker:
        worker._wake.get(timeout=60)
        job = jobs.queue_consumer("jobs", "jobs").poll(60)
        finish.set()
    assert job
    assert job.attempt == 1


def test_an_unlimited_grace_waits_for_the_running_job(jobs: Client) -> None:
    started = threading.Event()

    def handler(_: QueueMessage) -> None:
        started.set()
        worker._wake.get(timeout=60)  # stop has been called

    jobs.producer("jobs").send("long")
    worker = Worker(jobs, "jobs", "jobs", handler=handler, grace=float("inf"))
    with worker:
        assert started.wait(60)
    assert jobs.admin.describe_queue("jobs")["jobs", 0].low_offset == 1


def test_run_raises_a_permanent_failure(jobs: Client) -> None:
    jobs.producer("jobs").send(1)
    assert jobs.group_consumer("readers", "jobs").poll()
    with pytest.raises(pulsemq.Refused, match="GROUP_KIND_MISMATCH"):
        Worker(jobs, "readers", "jobs", handler=print).run()
    with pytest.raises(pulsemq.Refused, match="is a consumer group"):
        jobs.admin.create_queue("other", group="readers")


def test_an_existing_queue_needs_no_permission_to_create_topics(jobs: Client) -> None:
    with patch.object(pulsemq.Admin, "_change_topic") as change:
        jobs.admin.create_queue("jobs")
    change.assert_not_called()


def test_request_and_reply(jobs: Client) -> None:
    jobs.admin.create_topic("replies")
    responder = jobs.producer().responder(lambda r: "x" * r.decode(int), "replies")
    with Worker(jobs, "jobs", "jobs", handler=responder), jobs.requester("replies") as requester:
        assert requester.request("jobs", "3").value == b"xxx"
        with pytest.raises(pulsemq.ReplyError, match="too large"):
            requester.request("jobs", "2000000")
    with pytest.raises(pulsemq.Closed):
        requester.request("jobs", "3")


def test_a_blocking_callback_does_not_stop_the_client(jobs: Client) -> None:
    producer, proceed, seen = jobs.producer("jobs"), threading.Event(), list[bool]()
    main = threading.current_thread()

    def block(_: object) -> None:
        if threading.current_thread() is not main:  # otherwise the send had already finished
            seen.append(proceed.wait(60))

    for n in range(10):
        producer.submit(n).add_done_callback(block)
    assert producer.send(10).offset == 10
    proceed.set()
    producer.flush()
    assert set(seen) == {True}


def test_a_blocked_callback_slows_submit_but_not_close(
    jobs: Client, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    producer, proceed, callbacks = jobs.producer("jobs"), threading.Event(), jobs._loop.callbacks
    callbacks.add(lambda: proceed.wait(60))
    callbacks.add(lambda: None)
    monkeypatch.setattr("pulsemq._threads.CALLBACKS_MAX", 1)
    with patch.object(callbacks, "wait") as wait:
        assert producer.submit(1).result().offset == 0
    wait.assert_called_once()
    producer.close(0)
    assert "a callback that is still running" in caplog.text
    proceed.set()


def test_attribute_header_is_not_dropped_silently(
    jobs: Client, caplog: pytest.LogCaptureFixture
) -> None:
    producer = jobs.producer()
    producer.send("jobs", "v", headers={"mq-priority": "1"}, priority=2)
    assert not caplog.messages
    for _ in range(2):
        producer.send("jobs", "v", headers={"mq-priority": "1"})
    dropped = "the reserved header 'mq-priority' is not sent; pass priority= instead"
    assert caplog.messages == [dropped]


@pytest.mark.parametrize("message_id", [None, "new"])
def test_an_id_header_is_rejected(jobs: Client, message_id: str | None) -> None:
    with pytest.raises(ValueError, match="'mq-id' is reserved; pass id= instead"):
        jobs.producer().send("jobs", "v", headers={"mq-id": "old"}, id=message_id)
    with pytest.raises(ValueError, match="pass id= instead"), jobs.transaction() as tx:
        tx.send("jobs", "v", headers={"mq-id": "old"}, id=message_id)


def test_autospec() -> None:
    producer = create_autospec(pulsemq.sync.Producer, instance=True)
    producer.send("orders", "v", key="k")
    producer.send.assert_called_once_with("orders", "v", key="k")
    with pytest.raises(TypeError):
        producer.send("orders")
    create_autospec(pulsemq.sync.Admin, instance=True).create_queue("jobs")
    create_autospec(QueueMessage, instance=True).snooze(1)
    create_autospec(Client, instance=True).admin.create_topic("orders")
