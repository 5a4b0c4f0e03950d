"""Signals, interpreter exit, event loops and logging."""

import asyncio
import logging
import subprocess
import sys
from collections.abc import Iterator
from logging.handlers import QueueHandler
from queue import SimpleQueue

import pytest
from simulation import Nodes, simulate
from test_readme import run

import pulsemq
import pulsemq.sync
from pulsemq._loop import Loop
from pulsemq._protocol.produce import ProduceRequest
from pulsemq.testing import Broker

Logged = SimpleQueue[logging.LogRecord]


@pytest.fixture
def logged() -> Iterator[Logged]:
    records: Logged = SimpleQueue()
    handler = QueueHandler(records)
    logging.getLogger("pulsemq").addHandler(handler)
    yield records
    logging.getLogger("pulsemq").removeHandler(handler)


def script(broker: Broker, topic: str, body: str) -> str:
    connect = f"client, topic = pulsemq.sync.connect({broker.address!r}), {topic!r}"
    return run("-c", f"import signal, threading, pulsemq.sync\n{connect}\n{body}")


async def test_exit_flushes(shared_broker: Broker, client: pulsemq.Client, topic: str) -> None:
    body = "p = client.producer(linger=0.05)\nfor _ in range(100): p.submit(topic, 'v')"
    script(shared_broker, topic, body)
    assert (await client.producer().send(topic, "next")).offset == 100


async def test_close_in_signal_handler(
    shared_broker: Broker, client: pulsemq.Client, topic: str
) -> None:
    await client.producer().send(topic, "v")
    body = """
worker = client.queue_consumer(topic, topic)
signal.signal(signal.SIGTERM, lambda *_: worker.close(3600))
for job in worker:
    signal.raise_signal(signal.SIGTERM)
    print("finished")
    job.ack(wait=False)
"""
    assert script(shared_broker, topic, body) == "finished\n"
    assert (await client.admin.describe_queue(topic))[topic, 0].low_offset == 1


async def test_a_handler_can_terminate_its_child(
    shared_broker: Broker, client: pulsemq.Client, topic: str
) -> None:
    await client.producer().send(topic, "v")
    body = """
import multiprocessing
from pulsemq.worker import Worker
def convert(job):
    child = multiprocessing.get_context("fork").Process(target=threading.Event().wait)
    child.start()
    child.terminate()
    child.join(30)
    print(child.exitcode)
    child.kill()
    signal.raise_signal(signal.SIGTERM)
Worker(client, topic, topic, handler=convert).run()
"""
    assert script(shared_broker, topic, body) == "-15\n"


def test_name_lookup_after_main_thread_returns(shared_broker: Broker) -> None:
    body = f"""
def work():
    threading.main_thread().join()
    pulsemq.sync.connect({shared_broker.address.replace("127.0.0.1", "localhost")!r}).close()
    print("connected")
threading.Thread(target=work).start()
"""
    assert script(shared_broker, "", body) == "connected\n"


def test_call_while_the_lock_is_held() -> None:
    """A signal handler runs on a thread that may be in the middle of another call."""
    loop = Loop()
    with loop._lock:
        assert loop.call(lambda: 1) == 1
        loop.end()


def test_gevent_with_real_threads(shared_broker: Broker, topic: str) -> None:
    program = f"""
from gevent import monkey; monkey.patch_all(thread=False)
import pulsemq.sync
print(pulsemq.sync.connect({shared_broker.address!r}).producer({topic!r}).submit(1).result().offset)
"""
    assert run("-c", program) == "0\n"


def test_gevent(shared_broker: Broker, topic: str) -> None:
    program = f"""
from gevent import monkey; monkey.patch_all()
import asyncio, gevent, pulsemq.sync
first, second = (pulsemq.sync.connect({shared_broker.address!r}) for _ in range(2))
reader = gevent.spawn(second.consumer({topic!r}).poll)
gevent.sleep(0)  # the reader is now waiting, and must not block this greenlet
print(first.producer().submit({topic!r}, "v").result().offset, reader.get()[0].value)
print(asyncio._get_running_loop())
second.close()
"""
    assert run("-c", program) == "0 b'v'\nNone\n"


def test_event_loop_ends(shared_broker: Broker, topic: str) -> None:
    async def first() -> tuple[pulsemq.Producer, pulsemq.Delivery]:
        producer = (await pulsemq.connect(shared_broker.address)).producer()
        return producer, await producer.submit(topic, "v")

    producer, delivery = asyncio.run(first())
    assert asyncio.run(asyncio.wait_for(delivery, 60)).offset == 0
    with pytest.raises(pulsemq.Closed, match="event loop that connected it"):
        asyncio.run(asyncio.wait_for(producer.send(topic, "v", key="k"), 60))


@pytest.mark.parametrize("turns", range(8))
def test_the_end_of_the_event_loop_flushes_at_any_stage_of_a_send(turns: int) -> None:
    deliveries: list[pulsemq.Delivery] = []

    async def test(client: pulsemq.Client, _: Nodes) -> None:
        producer = client.producer()
        deliveries.extend([await producer.submit("t", "v", partition=n) for n in range(8)])
        client._cluster.topics["t"].fresh_until = 0
        for _turn in range(turns):
            await asyncio.sleep(0)

    simulate(test)
    assert all(isinstance(d._outcome.get(0), pulsemq.Result) for d in deliveries)


def test_a_delivery_fails_30_seconds_after_its_event_loop_ends(
    caplog: pytest.LogCaptureFixture,
) -> None:
    deliveries = []

    async def test(client: pulsemq.Client, nodes: Nodes) -> None:
        nodes.handlers[ProduceRequest] = lambda *_: None
        deliveries.append(await client.producer(delivery_timeout=3600).submit("t", "v"))

    simulate(test)
    assert "SendsFailed: failed to send 1 message: the client stopped" in caplog.text
    with pytest.raises(pulsemq.Closed, match="the client stopped"):
        asyncio.run(asyncio.wait_for(deliveries[0], 60))


SEND = """
import asyncio, pulsemq.sync, sys
address, topic = sys.argv[1:]
async def main():
    producer = (await pulsemq.connect(address)).producer()
    for _ in range(1000): await producer.submit(topic, "v")
loop = asyncio.new_event_loop()
"""


@pytest.mark.parametrize("ending", ["asyncio.run(main())", "loop.run_until_complete(main())"])
async def test_exit_flushes_an_asyncio_client(
    shared_broker: Broker, client: pulsemq.Client, topic: str, ending: str
) -> None:
    run_to_exit(ending, shared_broker, topic)
    assert await client.admin.offsets(topic) == [1000]


@pytest.mark.parametrize(
    "ending",
    [
        "loop.run_until_complete(main()); loop.close()",
        "pulsemq.sync.connect(address).producer().submit(topic, bytes(2 << 20))",
    ],
)
def test_exit_reports_lost_messages(shared_broker: Broker, topic: str, ending: str) -> None:
    assert "SendsFailed: failed to send" in run_to_exit(ending, shared_broker, topic)


def run_to_exit(ending: str, broker: Broker, topic: str) -> str:
    command = [sys.executable, "-c", SEND + ending, broker.address, topic]
    return subprocess.run(command, capture_output=True, text=True, timeout=120).stderr


def test_missing_topic_and_lost_broker_are_logged(broker: Broker, logged: Logged) -> None:
    with pulsemq.sync.connect(broker.address) as client:
        client.group_consumer("g", "odrers").begin()
        assert "topic 'odrers' does not exist" in logged.get(timeout=60).getMessage()
        broker.kill()
        assert "lost the connection" in logged.get(timeout=60).getMessage()
