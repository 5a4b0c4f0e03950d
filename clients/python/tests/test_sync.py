"""The client without an event loop, against a real broker's process."""

import threading
from itertools import islice

import pytest

import pulsemq
import pulsemq.sync
from pulsemq.testing import Broker


def test_send_and_read(broker: Broker) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        assert client.admin.create_topic("orders", 2) == 2
        with client.producer(compression="gzip") as producer:
            stored = [producer.submit("orders", str(i), partition=1) for i in range(100)]
            assert [s.result().offset for s in stored] == list(range(100))
            assert producer.send("orders", b"last", partition=1).offset == 100
            with pytest.raises(pulsemq.Refused):
                producer.send("nowhere", b"")
        with client.consumer("orders") as consumer:
            assert [next(consumer).value for _ in range(3)] == [b"0", b"1", b"2"]
            assert consumer.positions() == {("orders", 0): 0, ("orders", 1): 3}
            consumer.seek("orders", 1, 99)
            assert [next(consumer).value for _ in range(2)] == [b"99", b"last"]
            rest: list[pulsemq.Record] = []
            reader = threading.Thread(target=lambda: rest.extend(consumer))
            reader.start()
            consumer.close()
            reader.join()
            assert rest == []
    client.close()
    with pytest.raises(pulsemq.Closed):
        client.admin.create_topic("late", 1)


def test_unreachable_broker(nobody: str) -> None:
    with pytest.raises(pulsemq.Unreachable, match=nobody):
        pulsemq.sync.connect(nobody, timeout=0.1)


def test_group_and_queue(broker: Broker) -> None:
    """The record at which a loop is left comes again, and a callback may call the consumer."""
    with pulsemq.sync.connect(broker.address) as client:
        client.admin.create_topic("jobs", 1, config={"queue.backoff.ms": "1"})
        client.producer().send_all("jobs", [(None, str(i)) for i in range(3)])

        def skip(_: object) -> None:
            group.seek("jobs", 0, 1)

        with client.group_consumer("g", "jobs", on_assigned=skip) as group:
            group.ack(first := next(group))
            assert [first.value, next(group).value] == [b"1", b"2"]
        assert client.admin.group_offsets("g") == {("jobs", 0): (2, 1)}
        with client.queue_consumer("q", "jobs") as queue:
            for message in queue:
                if message.value == b"2":
                    break
                message.ack(wait=False)
            again = queue.poll(60)
            assert again
            assert (again.value, again.attempt) == (b"2", 2)
            again.ack()
            assert queue.poll(0.1) is None


def test_close_counts_failures(broker: Broker) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        client.admin.create_topic("small", 1, config={"max.message.bytes": "2000"})
        producer = client.producer()
        producer.send("small", "fits", headers={"kind": "text"})
        producer.submit("small", bytes(3000))
        with pytest.raises(
            pulsemq.SendsFailed, match=r"1 message: BATCH_TOO_LARGE.*smaller message"
        ):
            producer.close()
        assert next(client.consumer("small")).headers == (("kind", b"text"),)


def test_record_is_redelivered_after_a_break_from_the_loop(broker: Broker) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        client.admin.create_topic("left", 1)
        client.producer().send_all("left", [(None, "v")] * 6)
        group = client.group_consumer("left", "left")
        for first in (0, 1):
            for record in group:
                if record.offset > first:
                    break
                assert record.offset == first
                group.ack(record)
        with pytest.raises(pulsemq.Unfinished, match="offset 2"):
            group.commit()
        assert [r.offset for r in islice(group, 1)] == [2]


def test_poll_without_waiting(shared_broker: Broker, topic: str) -> None:
    with pulsemq.sync.connect(shared_broker.address) as client:
        client.producer().send(topic, "v")
        group, queue = client.group_consumer(topic, topic), client.queue_consumer("q", topic)
        for consumer in (client.consumer(topic), group):
            assert any(consumer.poll(timeout=0) for _ in range(200_000))
        assert any(queue.poll(timeout=0) for _ in range(200_000))


def test_close_releases_the_job_of_a_running_loop(broker: Broker) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        client.admin.create_topic("exports", 1, config={"queue.backoff.ms": "1"})
        client.producer().send_all("exports", [(None, "december")])
        attempts = []
        for _ in range(2):
            worker = client.queue_consumer("exporters", "exports")
            for job in worker:
                attempts.append(job.attempt)
                closer = threading.Thread(target=worker.close, args=(0,))
                closer.start()
                closer.join()
                job.ack(wait=False)
        assert attempts == [1, 1]
