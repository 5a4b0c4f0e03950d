"""The Kombu transport without Celery workers."""

import asyncio
import contextlib
import gc
import os
import re
import select
import signal
import ssl
import subprocess
import sys
import threading
import time
import traceback
import uuid
import weakref
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from amqp.exceptions import ChannelError, NotFound
from celery import Celery
from kombu import Connection, Exchange, Queue
from kombu.common import Broadcast
from kombu.exceptions import OperationalError
from waiting import WAIT, assert_lease_is_renewed, eventually

import pulsemq.sync
from pulsemq._backoff import retry
from pulsemq._member import Member
from pulsemq.kombu._channel import Channel
from pulsemq.kombu._cursor import Cursor
from pulsemq.kombu._envelope import Envelope
from pulsemq.kombu._inbox import Inbox
from pulsemq.kombu._names import Names
from pulsemq.kombu._routing import matches
from pulsemq.kombu._settings import Settings
from pulsemq.kombu._shared_reader import SharedReader
from pulsemq.kombu._work_queue import WorkSubscription
from pulsemq.testing import Broker


@pytest.fixture
def url(shared_broker: Broker) -> str:
    """Give the URL of a new virtual host."""
    return f"mq://{shared_broker.address}/{uuid.uuid4().hex}"


@pytest.fixture
def connection(url: str) -> Iterator[Any]:
    with Connection(url) as opened:
        yield opened


@pytest.fixture
def native(shared_broker: Broker) -> Iterator[pulsemq.sync.Client]:
    with pulsemq.sync.connect(shared_broker.address) as client:
        yield client


def declare(connection: Any, name: str, *arguments: object, **options: object) -> Any:
    queue = Queue(name, *arguments, **options)(connection.default_channel)
    queue.declare()
    return queue


def topic_of(queue: Any) -> str:
    return Names(queue.channel.connection.client.virtual_host).queue(queue.name)


def receive(connection: Any, queues: list[Any], count: int, **options: object) -> list[Any]:
    messages: list[Any] = []
    with connection.Consumer(queues, on_message=messages.append, **options):
        while len(messages) < count:
            connection.drain_events(timeout=WAIT)
    return messages


def test_the_sdk_does_not_import_kombu() -> None:
    program = "import sys, pulsemq.sync, pulsemq.worker; sys.exit('kombu' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program], timeout=WAIT).returncode == 0


def test_names_are_valid_and_never_collide() -> None:
    queues = ["a", "a b", "a_b", "a.dead", "v--a", "kombu.bindings", "__groups", "é", "x" * 999]
    queues += [Names("/").queue(name) for name in queues]
    topics = []
    for names in (Names("/"), Names("v"), Names("v" * 999)):
        topics += [names.registry, names.exchange("")]
        for name in set(queues):
            topics += [names.queue(name), f"{names.queue(name)}.dead", names.exchange(name)]
    assert len(set(topics)) == len(topics)
    assert all(re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,228}", topic) for topic in topics)
    assert Names("/").queue("high_priority.v2") == "high_priority.v2"


@pytest.mark.parametrize(
    ("binding", "matching", "other"),
    [
        ("a.*", ["a.b", "a."], ["a", "a.b.c"]),
        ("a.#", ["a", "a.b.c"], ["ab", "b.a"]),
        ("#.b.#.d", ["b.d", "a.b.b.c.d"], ["b.d.e", "d"]),
        ("#", ["", "a.b"], []),
        ("*", ["a"], ["", "a.b"]),
    ],
)
def test_topic_wildcards(binding: str, matching: list[str], other: list[str]) -> None:
    assert [key for key in matching + other if matches("topic", binding, key)] == matching


def test_priorities_are_spread_over_the_levels() -> None:
    def levels(highest: int, reverse: bool) -> list[int]:
        messages = [Envelope(b"", None, None, {}, {"priority": p}) for p in range(highest + 2)]
        return [message.level(highest, reverse) for message in messages]

    assert levels(9, False) == [0, 1, 1, 1, 2, 2, 2, 3, 3, 3, 3]
    assert levels(3, False) == [0, 1, 2, 3, 3]
    assert levels(3, True) == [3, 2, 1, 0, 0]


def test_the_url_selects_tls_and_its_password_stays_hidden() -> None:
    given = Connection("mqs://ann:p%40ss@a:1,b:2/prod", transport="pulsemq.kombu:Transport")
    assert given.as_uri() == "mqs://ann:**@a:1,b:2/prod"
    settings = Settings.of(given.clone())
    assert (settings.hosts, settings.credentials) == ("a:1,b:2", ("ann", "p@ss"))
    context = settings.for_dialer().tls
    assert context
    assert context.verify_mode == ssl.CERT_REQUIRED
    assert "p@ss" not in repr(settings) + given.info()["hostname"]


@pytest.mark.parametrize(
    "rest", ["ann:s3cret/x@host", "ann:123/s3cret@host", "ann:s3cret", "ann:[s3cret]@host"]
)
def test_a_malformed_url_is_refused_without_showing_its_password(rest: str) -> None:
    with pytest.raises(ValueError, match="percent-encode") as raised:
        Connection(f"mq://{rest}", transport="pulsemq.kombu:Transport").as_uri()
    assert "s3cret" not in "".join(traceback.format_exception(raised.value))


def test_settings_for_other_brokers_are_reported(
    url: str, caplog: pytest.LogCaptureFixture
) -> None:
    with pytest.raises(ValueError, match="use mq:// or mqs://"):
        Connection("redis://localhost", transport="pulsemq.kombu:Transport").connect()
    with Connection(url, transport_options={"visibility_timeout": 1}) as connection:
        declare(connection, "q", max_length=5)
        with pytest.raises(ChannelError, match="must be one of direct, fanout, topic"):
            Exchange("e", "headers")(connection).declare()
    assert "'visibility_timeout'" in caplog.text
    assert "'x-max-length'" in caplog.text


def test_durable_event_and_control_queues_are_refused(
    url: str, native: pulsemq.sync.Client
) -> None:
    topics = native.admin.topics()
    with Celery(broker=url, set_as_current=False) as app, app.connection() as connection:
        app.conf.update(event_queue_durable=True, event_queue_exclusive=False)
        app.conf.update(control_queue_durable=True, control_queue_exclusive=False)
        mailbox, events = app.control.mailbox, partial(app.events.Receiver, connection)
        for setting, queue in [
            ("event_queue_durable", events(node_id="monitor").queue),
            ("event_queue_durable", events(queue_prefix="custom").queue),
            ("control_queue_durable", mailbox.get_queue("worker@host")),
            ("control_queue_durable", mailbox.get_reply_queue()),
        ]:
            with pytest.raises(ChannelError, match=setting):
                queue(connection.default_channel).queue_declare()
    assert native.admin.topics() == topics


def test_an_unreachable_broker_raises_an_error_that_celery_retries(nobody: str) -> None:
    retries: list[Exception] = []
    with pytest.raises(OperationalError, match="connection refused"):
        Connection(f"mq://{nobody}").ensure_connection(
            lambda error, _: retries.append(error), max_retries=1, interval_start=0
        )
    assert len(retries) == 1


def test_a_consumer_keeps_its_message_through_a_restart(broker: Broker) -> None:
    options = {"queue_config": {"queue.ack.timeout.ms": "1s"}}
    with Connection(f"mq://{broker.address}", transport_options=options) as connection:
        queue, events = declare(connection, "q"), Exchange("events", delivery_mode=1)
        producer = connection.Producer()
        messages: list[Any] = []
        with connection.Consumer([queue], on_message=messages.append):
            producer.publish("before", routing_key="q")
            connection.drain_events(timeout=WAIT)
            broker.kill()
            with pytest.raises(connection.recoverable_connection_errors):
                producer.publish("event", exchange=events, mandatory=True)
            broker.start()
            producer.publish("after", routing_key="q")
            connection.drain_events(timeout=WAIT)
            messages[-1].ack()
            with pulsemq.sync.connect(broker.address) as native:
                assert_lease_is_renewed(lambda: native.admin.describe_queue("q")["q", 0], 1)
        assert [m.payload for m in messages] == ["before", "after"]


def test_leases_and_acks_outlast_a_long_outage(
    broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    heartbeats: list[object] = []

    def impatient(attempt: Any, seconds: float | None = None, **options: Any) -> Any:
        return retry(attempt, seconds and 0.01, **options)

    def heartbeat_timeout(seconds: float | None) -> asyncio.Timeout:
        heartbeats.append(seconds)
        return asyncio.timeout(seconds and 0.01)

    with Connection(f"mq://{broker.address}") as connection:
        queue = declare(connection, "q")
        messages: list[Any] = []
        with connection.Consumer([queue], on_message=messages.append):
            for body in ("acked in the outage", "still running"):
                connection.Producer().publish(body, routing_key="q")
                connection.drain_events(timeout=WAIT)
            with pulsemq.sync.connect(broker.address) as native:
                member = native.admin.describe_group("q").members[0].member_id
            patched = SimpleNamespace(shield=asyncio.shield, timeout=heartbeat_timeout)
            monkeypatch.setattr("pulsemq._member.asyncio", patched)
            monkeypatch.setattr("pulsemq._settler.retry", impatient)
            eventually(lambda: heartbeats, "a heartbeat under the shorter limit")
            broker.kill()
            messages[0].ack()
            time.sleep(0.5)  # longer than any limit on retries
            broker.start()
            with pulsemq.sync.connect(broker.address) as native:

                def jobs() -> list[tuple[int, int, str]]:
                    found = native.admin.describe_queue("q")["q", 0].blockers
                    assert all(job.attempt == 1 for job in found), "expected no second attempt"
                    return [(job.offset, job.attempt, job.member_id) for job in found]

                eventually(lambda: jobs() == [(1, 1, member)], "the ack, and the same lease")


@pytest.mark.parametrize("collected", [False, True])
def test_a_finished_thread_does_not_take_the_replies_of_one_with_its_id(
    url: str, connection: Any, monkeypatch: pytest.MonkeyPatch, collected: bool
) -> None:
    same_id = SimpleNamespace(get_ident=lambda: 1, current_thread=threading.current_thread)
    monkeypatch.setattr("pulsemq.kombu._caller.threading", same_id)
    with Connection(url) as abandoned:
        consumer = partial(abandoned.Consumer, on_message=lambda _: None, no_ack=True)
        with ThreadPoolExecutor(1) as thread:
            thread.submit(lambda: consumer([Queue("replies", auto_delete=True)]).consume()).result()
        queue = declare(connection, "replies", auto_delete=True)
        connection.Producer().publish("early", routing_key="replies")
        abandoned.drain_events(timeout=WAIT)  # its thread may have passed a result on
        if collected:
            abandoned.close()
        connection.Producer().publish("late", routing_key="replies")
        assert [m.payload for m in receive(connection, [queue], 2)] == ["early", "late"]


def test_a_thread_gets_its_reply_after_it_has_waited_for_a_finished_threads_reply(
    url: str, connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    same_id = SimpleNamespace(get_ident=lambda: 1, current_thread=threading.current_thread)
    monkeypatch.setattr("pulsemq.kombu._caller.threading", same_id)
    with Connection(url) as abandoned:
        with ThreadPoolExecutor(1) as thread:
            queue = thread.submit(declare, abandoned, "replies", auto_delete=True).result()
        abandoned.Consumer([queue], on_message=lambda _: None, no_ack=True).consume()
        received: list[Any] = []
        connection.Consumer([queue], on_message=received.append, no_ack=True).consume()
        connection.Producer().publish("result", routing_key="replies")
        connection.drain_events(timeout=WAIT)
        assert received[0].payload == "result"


def test_a_message_can_be_drained_before_consume_returns(
    connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    queue, run = declare(connection, "replies", auto_delete=True), Channel._run
    connection.Producer().publish("result", routing_key="replies")
    messages: list[Any] = []
    consumer = connection.Consumer([queue], on_message=messages.append)

    def run_and_drain(channel: Channel, work: Any, consuming: bool) -> None:
        run(channel, work, consuming=consuming)
        connection.drain_events(timeout=WAIT)  # as Celery's drainer greenlet does

    with monkeypatch.context() as patch:
        patch.setattr(Channel, "_run", run_and_drain)
        consumer.consume()
    assert [m.payload for m in messages] == ["result"]


async def test_followers_of_a_shared_reader_get_their_own_records_once(
    client: pulsemq.Client, topic: str
) -> None:
    producer, reader = client.producer(), SharedReader()
    cursors = {key: await Cursor.open(client._cluster, topic, "latest") for key in (b"a", b"b")}
    received: dict[bytes, asyncio.Queue[bytes | None]] = {key: asyncio.Queue() for key in cursors}

    def follow(key: bytes) -> asyncio.Task[None]:
        def accept(records: list[pulsemq.Record]) -> bool:
            for record in records:
                received[key].put_nowait(record.value)
            return all(record.value != b"full" for record in records)

        return asyncio.create_task(reader.follow(cursors[key], key, accept))

    async def send(key: bytes, value: bytes) -> None:
        await producer.send(topic, value, key=key)
        assert await received[key].get() == value

    async with asyncio.timeout(WAIT):
        first = follow(b"a")
        for _ in range(2):  # "b" joins late, and again after its buffer was full
            await producer.send(topic, "missed", key="b")
            await send(b"a", b"passed it")
            second = follow(b"b")
            assert await received[b"b"].get() == b"missed"
            await send(b"b", b"full")
            await second
        await client.admin.delete_topic(topic)
        with pytest.raises(pulsemq.Refused, match="UNKNOWN_TOPIC"):
            await first
    assert all(queue.empty() for queue in received.values())


def test_an_outage_drops_events_but_fails_commands(
    broker: Broker, caplog: pytest.LogCaptureFixture
) -> None:
    with Connection(f"mq://{broker.address}") as connection:
        producer = connection.Producer(connection.default_channel)
        broker.kill()
        producer.publish("heartbeat", exchange="celeryev", delivery_mode=1)
        assert "dropped a transient message for exchange 'celeryev'" in caplog.text
        with pytest.raises(connection.recoverable_connection_errors):
            producer.publish("revoke", exchange="celery.pidbox", timeout=0.1)


@pytest.mark.parametrize(
    ("settings", "options"),
    [
        ({}, {"retry": False}),
        ({}, {"retry": False, "queue": "undeclared"}),
        ({}, {"retry_policy": {"max_retries": 1}}),
        ({"task_publish_retry": False}, {}),
        ({"task_publish_retry_policy": {"max_retries": 1, "interval_start": 0}}, {}),
    ],
)
def test_retry_settings_end_a_publish_during_an_outage(
    broker: Broker, settings: dict[str, Any], options: dict[str, Any]
) -> None:
    with Celery(broker=f"mq://{broker.address}", set_as_current=False) as app:
        app.conf.update(settings)
        with app.connection() as connection:
            app.send_task("before", connection=connection)
            kill_and_await_disconnect(broker, connection)
            with pytest.raises(OperationalError, match="no broker could be reached") as failure:
                app.send_task("refused", connection=connection, **options)
    assert "timed out" not in str(failure.value)


def kill_and_await_disconnect(broker: Broker, connection: Any) -> None:
    dialer = connection.connection.session()._host.client._cluster.dialer
    broker.kill()
    eventually(lambda: not dialer.connections(), "the client to notice the outage")


@pytest.mark.parametrize(
    "settings",
    [
        {},
        {"task_publish_retry_policy": {"max_retries": 10}},
        {"task_publish_retry_policy": {"max_retries": None}},
        {"task_publish_retry": False, "broker_transport_options": {"delivery_timeout": WAIT}},
    ],
)
def test_a_publish_waits_for_a_restart_with_enough_retries_or_a_delivery_timeout(
    broker: Broker, settings: dict[str, Any]
) -> None:
    with Celery(broker=f"mq://{broker.address}", set_as_current=False) as app:
        app.conf.update(settings)
        with app.connection() as connection, ThreadPoolExecutor(1) as thread:
            app.send_task("before", connection=connection)
            producer = connection.connection.session()._host._producer
            kill_and_await_disconnect(broker, connection)
            sent = thread.submit(app.send_task, "during", connection=connection)
            eventually(lambda: producer._held > 0, "the task to be buffered")
            broker.start()
            sent.result(WAIT)
            assert connection.default_channel.queue_purge("celery") == 2


def test_an_unroutable_mandatory_message_goes_to_on_return(connection: Any) -> None:
    returned: list[Any] = []
    producer = connection.Producer(on_return=lambda *arguments: returned.append(arguments))
    producer.publish("lost", routing_key="nowhere", mandatory=True)
    ((error, exchange, key, message),) = returned
    assert (type(error), exchange, key, message.payload) == (NotFound, "", "nowhere", "lost")


def test_a_private_queues_ttl_does_not_depend_on_the_senders_clock(
    connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    events = Exchange("events", "fanout")
    prompt, late = [declare(connection, n, events, exclusive=True, message_ttl=600) for n in "ab"]
    monkeypatch.setattr("pulsemq.producer.time_ns", lambda: time.time_ns() - 3600 * 10**9)
    connection.Producer().publish("heartbeat", exchange=events)
    assert [m.payload for m in receive(connection, [prompt], 1)] == ["heartbeat"]
    monkeypatch.setattr("pulsemq.kombu._private_queue.time", lambda: time.time() + 601)
    assert late.get() is None


def test_a_message_that_outlives_its_queues_ttl_is_dead_lettered(
    connection: Any, native: pulsemq.sync.Client
) -> None:
    queue = declare(connection, "q", message_ttl=0.001)
    connection.Producer().publish("stale", routing_key="q")
    (letter,) = native.consumer(f"{topic_of(queue)}.dead").poll(timeout=WAIT)
    assert dict(letter.headers)["mq-reason"] == b"expired"


@pytest.mark.parametrize(
    ("times", "kept"),
    [
        ({"eta": "2030-01-01T14:00:00+00:00"}, False),
        ({"eta": "2030-01-01T00:00:00+00:00"}, True),
        ({"eta": "2030-01-01T14:00:00+00:00", "expires": "2030-01-01T00:00:00+00:00"}, True),
        ({"eta": "2030-01-01T14:00:00"}, True),  # from release 0.4
    ],
)
def test_only_an_early_delivery_removes_the_eta(times: dict[str, str], kept: bool) -> None:
    headers = Envelope(b"", None, None, {"task": "t", **times}, {}).record_headers()
    delivered = datetime(2030, 1, 1, tzinfo=UTC).timestamp() * 1000
    record: Any = SimpleNamespace(key=b"id", value=b"", headers=headers, timestamp=delivered)
    assert Envelope.of(record, "q").headers["eta"] == (times["eta"] if kept else None)


def test_a_large_task_can_be_delayed(url: str) -> None:
    options = {"queue_config": {"max.message.bytes": "4MiB"}}
    with Celery(broker=url, broker_transport_options=options, set_as_current=False) as app:
        app.send_task("upload", ["x" * 3_000_000], countdown=1)
        with app.connection() as connection:
            (message,) = receive(connection, [Queue("celery")], 1)
    assert len(message.payload[0][0]) == 3_000_000


def test_a_token_file_is_read_for_each_login(tmp_path: Path) -> None:
    file = tmp_path / "token"
    given = Connection("mq://a", transport_options={"token_file": str(file)})
    read = Settings.of(given.clone()).for_dialer().token
    assert callable(read)
    for token in ("old", "new"):
        file.write_text(f"{token}\n")
        assert read() == token


def test_another_process_publishes_to_bindings_that_it_never_declared(
    url: str, connection: Any
) -> None:
    queues = [
        declare(connection, "direct queue", Exchange("d", "direct"), "eu.paid"),
        declare(connection, "topic queue", Exchange("t", "topic"), "*.paid"),
        declare(connection, "fanout queue", Exchange("f", "fanout")),
        declare(connection, "private queue", Exchange("t", "topic"), "us.#", exclusive=True),
    ]
    program = """if True:
        import sys, kombu
        with kombu.Connection(sys.argv[1], transport="pulsemq.kombu:Transport") as connection:
            producer = connection.Producer()
            for exchange in "dtf":
                for key in ("eu.paid", "us.sent"):
                    producer.publish(exchange + key, exchange=exchange, routing_key=key)
    """
    subprocess.run([sys.executable, "-c", program, url], check=True, timeout=WAIT)
    assert [[m.payload for m in iter(q.get, None)] for q in queues] == [
        ["deu.paid"],
        ["teu.paid"],
        ["feu.paid", "fus.sent"],
        ["tus.sent"],
    ]
    queues[0].unbind_from(Exchange("d"), "eu.paid")
    with pytest.raises(NotFound, match="no queue for the routing key"):
        connection.Producer().publish("x", exchange="d", routing_key="eu.paid", mandatory=True)


def test_a_private_queue_starts_at_its_declaration(connection: Any) -> None:
    news = Exchange("news", "fanout")
    early = declare(connection, "early", news, auto_delete=True)
    connection.Producer().publish("one", exchange=news)
    late = declare(connection, "late", news, auto_delete=True)
    connection.Producer().publish("two", exchange=news)
    assert [m.payload for m in receive(connection, [early], 2)] == ["one", "two"]
    assert [m.payload for m in receive(connection, [late], 1)] == ["two"]


async def test_a_cursor_outside_its_partition_moves_to_the_nearest_end(
    client: pulsemq.Client, topic: str
) -> None:
    producer = client.producer()
    behind, beyond = [await Cursor.open(client._cluster, topic, "latest") for _ in range(2)]
    beyond.position = 100  # as if the partition had lost its last records
    for command in ("deleted", "shutdown"):
        await producer.send(topic, command)
    await client.admin.delete_records(topic, 0, 1)
    assert (await behind.read(), await beyond.read()) == ([], [])
    await producer.send(topic, "ping")
    assert [r.value for r in await behind.read()] == [b"shutdown", b"ping"]
    assert [r.value for r in await beyond.read()] == [b"ping"]


def test_a_task_for_an_auto_delete_queue_is_refused(connection: Any) -> None:
    queue = declare(connection, "q", auto_delete=True)
    with pytest.raises(ChannelError, match="each of its workers would run this task"):
        connection.Producer().publish("", routing_key="q", headers={"task": "t"})
    queue.delete()


@pytest.mark.parametrize("kind", ["direct", "topic"])
def test_a_task_for_an_auto_delete_queue_on_a_named_exchange_is_refused(
    connection: Any, kind: str
) -> None:
    exchange, task = Exchange("e", kind), {"headers": {"task": "t"}, "exchange": "e"}
    refused = declare(connection, "q", exchange, "refused", auto_delete=True)
    with pytest.raises(ChannelError, match="each of its workers would run this task"):
        connection.Producer().publish("", routing_key="refused", **task)
    broadcast = Broadcast(exchange=exchange, routing_key="allowed")(connection.default_channel)
    broadcast.declare()
    connection.Producer().publish("broadcast", routing_key="allowed", **task)
    assert receive(connection, [broadcast], 1)[0].payload == "broadcast"
    refused.delete()


def test_queues_take_turns_within_one_prefetch_count(
    connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pulsemq.kombu._work_queue._TURN_WAIT", WAIT)  # for slow machines
    queues = [declare(connection, name) for name in "ab"]
    for name in "aaabbb":
        connection.Producer().publish(name, routing_key=name)
    messages: list[Any] = []
    with connection.Consumer(queues, on_message=messages.append, prefetch_count=1):
        for count in range(1, 7):
            connection.drain_events(timeout=WAIT)
            with pytest.raises(TimeoutError):
                connection.drain_events(timeout=0.05)
            assert len(messages) == count
            messages[-1].ack()
    assert "".join(m.payload for m in messages) in ("ababab", "bababa")


def test_get_waits_for_a_ready_message_if_joining_is_slow(
    connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    queue, start = declare(connection, "q"), Member.start
    connection.Producer().publish("ready", routing_key="q")
    monkeypatch.setattr(
        Member, "start", lambda *args: asyncio.get_running_loop().call_later(1.2, start, *args)
    )
    message = queue.get()
    assert message, "expected the ready message"
    assert message.payload == "ready"


def test_a_slow_delivery_returns_control_to_the_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    ran: list[None] = []
    monkeypatch.setattr("pulsemq.kombu._inbox.monotonic", lambda: len(ran))  # a second per task

    def run_task() -> bool:
        ran.append(None)
        return True

    with contextlib.closing(Inbox()) as inbox:
        for _ in range(3):
            inbox.put(run_task)
        for count in (1, 2, 3):
            assert select.select([inbox], [], [], WAIT)[0], "expected the event loop to be woken"
            inbox.run_waiting()
            assert len(ran) == count


def test_garbage_collection_closes_an_abandoned_connection(url: str, connection: Any) -> None:
    queue = declare(connection, "q")
    connection.Producer().publish("held", routing_key="q")
    abandoned = Connection(url)
    queues = [Queue("q"), Queue("replies", auto_delete=True), Queue("own", exclusive=True)]
    abandoned.Consumer(queues, on_message=lambda _: None).consume()
    abandoned.drain_events(timeout=WAIT)
    inbox, session = abandoned.connection.inbox, abandoned.connection.session()
    assert inbox.fileno() >= 0
    reference = weakref.ref(abandoned)
    del abandoned

    def collected() -> bool:
        gc.collect()
        return reference() is None

    eventually(collected, "the connection to be collected")
    eventually(lambda: session._users == 1, "the session to be released")
    assert (inbox.fileno(), session._host.private) == (-1, {})
    assert queue.get().payload == "held"


def test_a_failed_background_task_reaches_the_consumer(
    connection: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def crash(_: WorkSubscription) -> None:
        raise ZeroDivisionError("a bug")

    monkeypatch.setattr(WorkSubscription, "_tick", crash)
    declare(connection, "jobs").consume(callback=print)
    with pytest.raises(ChannelError, match=r"background task .*a bug"):
        connection.drain_events(timeout=WAIT)


def test_an_empty_queue_passes_its_turn(connection: Any) -> None:
    queues = [declare(connection, name) for name in ("busy", "empty")]
    for _ in range(3):
        connection.Producer().publish("", routing_key="busy")
    with connection.Consumer(queues, on_message=lambda m: m.ack(), prefetch_count=1):
        for _ in range(3):
            connection.drain_events(timeout=WAIT)


def test_closing_uses_no_attempts(url: str, native: pulsemq.sync.Client) -> None:
    options = {"queue_config": {"queue.max.deliveries": 1}}
    for turn in range(3):
        with Connection(url, transport_options=options) as connection:
            queue = declare(connection, "q")
            if turn == 0:
                connection.Producer().publish(b"\xff\x00", routing_key="q")
            assert receive(connection, [queue], 1)[0].body == b"\xff\x00"
            dead = f"{topic_of(queue)}.dead"
    assert native.admin.offsets(dead) == [0]


def test_a_requeued_message_is_marked_and_cannot_loop_forever(
    connection: Any, native: pulsemq.sync.Client
) -> None:
    queue = declare(connection, "q", queue_arguments={"x-delivery-limit": 1})
    connection.Producer().publish("poison", routing_key="q")
    for redelivered in (False, True):
        message = queue.get()
        assert message.delivery_info["redelivered"] is redelivered
        message.requeue()
    (letter,) = native.consumer(f"{topic_of(queue)}.dead").poll(timeout=WAIT)
    assert dict(letter.headers)["mq-reason"] == b"nacked: requeued by the worker"


def test_dead_letters_can_be_replayed_by_task_name_and_id(
    url: str, connection: Any, shared_broker: Broker, pulsectl: Callable[..., str]
) -> None:
    queue = declare(connection, "celery")
    with Celery(broker=url, set_as_current=False) as app:
        ids = [app.send_task(name).id for name in ("shop.email", "shop.bill") * 2]
    for message in receive(connection, [queue], 4):
        message.reject()
    dead, brokers = f"{topic_of(queue)}.dead", f"--brokers={shared_broker.address}"
    eventually(
        lambda: len(pulsectl(brokers, "dlq", "peek", dead, "-o", "json").splitlines()) == 4,
        "four dead letters",
    )
    for selected, expected in [("task=shop.bill", ids[1::2]), (f"task_id={ids[2]}", [ids[2]])]:
        pulsectl(brokers, "dlq", "replay", dead, f"--filter=header.{selected}", "--execute")
        # A replay is a transaction, so its jobs can become visible after the command has ended.
        replayed = receive(connection, [queue], len(expected), no_ack=True)
        assert sorted(m.headers["id"] for m in replayed) == sorted(expected)
    assert len(pulsectl(brokers, "consume", topic_of(queue), "-o", "json").splitlines()) == 4 + 3


def test_an_eta_is_scheduled_and_purge_drops_it(
    connection: Any, native: pulsemq.sync.Client
) -> None:
    queue, eta = declare(connection, "q"), datetime.now(UTC).replace(microsecond=0) + timedelta(30)
    headers = {"task": "t", "id": "id-1", "eta": eta.isoformat()}
    connection.Producer().publish("later", routing_key="q", headers=headers)
    for priority in (0, 9):
        connection.Producer().publish("now", routing_key="q", priority=priority)
    scheduler = native.admin.scheduler(topic_of(queue))
    assert [(r.due, r.key) for r in scheduler.describe().records] == [(eta, b"id-1")]
    assert queue.queue_declare(passive=True).message_count == 2
    assert queue.purge() == 3
    assert (queue.get(), scheduler.describe().records) == (None, [])


def test_a_publisher_recreates_a_deleted_topic(
    connection: Any, native: pulsemq.sync.Client
) -> None:
    queue = Queue("q")
    options = {"routing_key": "q", "declare": [queue], "retry": True}
    connection.Producer().publish("deleted", **options)
    native.admin.delete_topic(topic_of(queue(connection.default_channel)))
    connection.Producer().publish("kept", **options)
    assert receive(connection, [queue], 1)[0].payload == "kept"


def test_a_message_from_another_sdk_has_a_binary_body(
    connection: Any, native: pulsemq.sync.Client
) -> None:
    queue = declare(connection, "q")
    native.producer().send(topic_of(queue), "plain", headers={"kombu": "[1]", "task": "t"})
    message = receive(connection, [queue], 1)[0]
    assert (message.payload, message.headers) == (b"plain", {})
    assert message.properties["record_headers"]["task"] == b"t"


def test_a_task_reaches_a_queue_that_only_an_operator_created(
    connection: Any, native: pulsemq.sync.Client, caplog: pytest.LogCaptureFixture
) -> None:
    queue = Queue("q")(connection.default_channel)
    with pytest.raises(NotFound, match="no queue for the routing key 'q'; declare"):
        connection.Producer().publish("early", routing_key="q", headers={"task": "t"})
    native.admin.create_queue(topic_of(queue))
    connection.Producer().publish("late", routing_key="q", headers={"task": "t"}, option=object())
    assert receive(connection, [queue], 1)[0].payload == "late"
    assert "property 'option'" in caplog.text


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_publishes_on_an_inherited_producer(connection: Any) -> None:
    queue, producer = declare(connection, "q"), connection.Producer()
    producer.publish("before", routing_key="q")
    if not (child := os.fork()):
        with contextlib.suppress(BaseException):
            producer.publish("child", routing_key="q")
            connection.close()
            os._exit(0)
        os._exit(1)
    with ThreadPoolExecutor(1) as thread:
        exited = thread.submit(os.waitpid, child, 0)
        try:
            assert exited.result(WAIT)[1] == 0
        finally:
            if not exited.done():
                os.kill(child, signal.SIGKILL)
    producer.publish("after", routing_key="q")
    assert [m.payload for m in receive(connection, [queue], 3)] == ["before", "child", "after"]
