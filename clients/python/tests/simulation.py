"""Runs the client against scripted nodes in simulated time."""

import asyncio
import selectors
import sys
from collections.abc import Callable, Coroutine
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest

import pulsemq
from pulsemq._address import Address
from pulsemq._dialer import Dialer
from pulsemq._protocol.init_producer import InitProducerRequest, InitProducerResponse
from pulsemq._protocol.metadata import MetadataBroker, MetadataRequest, TopicSelection
from pulsemq._protocol.produce import ProduceRequest
from pulsemq._protocol.shared import Failure
from pulsemq._tasks import fail
from pulsemq.errors import Error

OK = Failure(0, "")
STORED = SimpleNamespace(base_offset=0, durability=2, duplicate=False, dropped=None)


class _Clock(selectors.SelectSelector):
    """Skips the time that the event loop would sleep."""

    now = 1.0

    def select(self, timeout: float | None = None) -> list[Any]:
        assert timeout is not None, "expected the test to wait for a timer"
        assert self.now < 600, "expected the test to finish in ten simulated minutes"
        self.now += timeout + 1e-9
        return []


class Sent(NamedTuple):
    ms: int
    node: int
    request: Any


class Nodes:
    """Three nodes that respond in 1 ms. Every topic has the partitions in leaders."""

    def __init__(self) -> None:
        self.leaders, self._epoch = [1] * 128, 1
        self._waiting: list[Callable[[], None]] = []  # each responds to a watch
        self.holds_watches = True  # a 0.9 broker responds immediately
        self.down: set[int] = set()  # these nodes refuse connections
        self.gone: set[int] = set()  # attempts to connect to these nodes hang
        self.silent: set[int] = set()  # these nodes respond to nothing
        self.lags: dict[int, float] = {}  # by node, how much later its responses arrive
        self._names: dict[str, None] = {}  # of the topics that were looked up
        self.routes: dict[int, int] = {}  # the ports that lead to another node
        self.connections: list[_Connection] = []
        # Each handler returns a response, an Error, or None to never respond.
        self.handlers: dict[type, Callable[[int, Any], object]] = {
            MetadataRequest: self._metadata,
            InitProducerRequest: lambda *_: InitProducerResponse(1, 0),
            ProduceRequest: lambda *_: STORED,
        }
        self.delays: dict[type, float] = {}  # of the responses that take longer than 1 ms
        self.on_tell: Callable[[object], None] = lambda _: None
        self._clock = _Clock()
        self.reset_log()

    def reset_log(self) -> None:
        """Forget the requests so far, and count milliseconds from now."""
        self.log: list[Sent] = []
        self.watch_log: list[Sent] = []  # the leader watch's METADATA requests are only here
        self._began = self._clock.now

    @property
    def ms(self) -> int:
        return round((self._clock.now - self._began) * 1000)

    @property
    def epoch(self) -> int:
        """The metadata epoch, and the leader epoch of every partition."""
        return self._epoch

    @epoch.setter
    def epoch(self, epoch: int) -> None:
        self._epoch = epoch
        while self._waiting:
            self._waiting.pop()()

    def hold(self, respond: Callable[[], None]) -> None:
        """Respond to a watch after a second, or when the epoch changes."""

        def expire() -> None:
            if respond in self._waiting:
                self._waiting.remove(respond)
                respond()

        self._waiting.append(respond)
        asyncio.get_running_loop().call_later(1, expire)

    def sent(self, kind: type) -> list[Sent]:
        return [sent for sent in self.log if isinstance(sent.request, kind)]

    def _metadata(self, _: int, request: MetadataRequest) -> object:
        partitions = [
            SimpleNamespace(leader=n, leader_epoch=self.epoch, replicas=[1, 2, 3])
            for n in self.leaders
        ]
        self._names |= dict.fromkeys(request.names)
        topics = [
            SimpleNamespace(error=OK, name=name, topic_id=bytes(16), partitions=partitions)
            for name in (self._names if request.ids else request.names)
        ]
        brokers = [MetadataBroker(node, "127.0.0.1", node) for node in (1, 2, 3)]
        return SimpleNamespace(
            metadata_epoch=self.epoch,
            brokers=brokers,
            topics=topics,
            cursor=b"",
            cluster_id="c",
            silent_nodes=list(self.silent) if self.holds_watches else None,
            same_leaders=self.holds_watches and request.watch_epoch == self.epoch,
        )

    async def _open(self, _: str, address: Address) -> _Connection:
        await asyncio.sleep(3600 if address[1] in self.gone else 0.001)
        if address[1] in self.down:
            raise ConnectionRefusedError
        self.connections.append(_Connection(self, self.routes.get(address[1], address[1])))
        return self.connections[-1]


class _Connection:
    def __init__(self, nodes: Nodes, node: int) -> None:
        limits = SimpleNamespace(
            batch_bytes_max=1 << 20, batch_records_max=8192, producer_batches_in_flight_max=5
        )
        self._nodes = nodes
        self.hello = SimpleNamespace(node_id=node, limits=limits)
        self._answers: dict[asyncio.Future[object], None] = {}  # the pending ones
        self.failure: Error | None = None
        self.listeners: dict[int, Callable[[bytes | Error], None]] = {}
        self.on_end: Callable[[], None] = lambda: None
        self.last_id = self.reads = 0

    def ask(
        self, request: object, *_: object, on_done: Callable[[], None] | None = None
    ) -> asyncio.Future[object]:
        nodes, node, loop = self._nodes, self.hello.node_id, asyncio.get_running_loop()
        self.last_id += 1
        answer = loop.create_future()
        self._answers[answer] = None
        answer.add_done_callback(self._answers.pop)
        if on_done:
            answer.add_done_callback(lambda _: on_done())
        by_id = isinstance(request, MetadataRequest) and request.selection == TopicSelection.IDS
        (nodes.watch_log if by_id else nodes.log).append(Sent(nodes.ms, node, request))
        if nodes.holds_watches and getattr(request, "watch_epoch", 0) >= nodes.epoch:
            nodes.hold(lambda: self._serve(request, answer))
        else:
            self._serve(request, answer)
        return answer

    def _serve(self, request: object, answer: asyncio.Future[object]) -> None:
        nodes, node, loop = self._nodes, self.hello.node_id, asyncio.get_running_loop()
        response = self.failure or nodes.handlers[type(request)](node, request)

        def respond() -> None:
            if node in nodes.silent and not self.failure:
                return
            if response:
                self._hear()
            if isinstance(response, Error):
                fail(answer, response)
            elif response and not answer.done():
                answer.set_result(response)

        loop.call_later(nodes.delays.get(type(request), 0.001) + nodes.lags.get(node, 0), respond)

    def _hear(self) -> None:
        self.reads += 1

    def flush(self) -> None:
        pass

    def set_keepalive(self, seconds: float) -> None:
        self.keepalive = seconds

    def tell(self, request: object) -> None:
        nodes, node, loop = self._nodes, self.hello.node_id, asyncio.get_running_loop()
        nodes.log.append(Sent(nodes.ms, node, request))
        if node not in nodes.silent:
            loop.call_later(nodes.lags.get(node, 0), self._hear)
        loop.call_later(0.001, nodes.on_tell, request)

    def end(self, failure: Error) -> None:
        self.failure = failure
        self.on_end()
        for answer in self._answers:
            fail(answer, failure)
        while self.listeners:
            self.listeners.popitem()[1](failure)


def simulate(test: Callable[[pulsemq.Client, Nodes], Coroutine[Any, Any, None]]) -> None:
    nodes = Nodes()
    loop = asyncio.SelectorEventLoop(nodes._clock)

    async def run() -> None:
        await test(await pulsemq.connect("127.0.0.1:1"), nodes)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loop, "time", lambda: nodes._clock.now)
        patch.setattr(Dialer, "_open", nodes._open)
        for name, module in list(sys.modules.items()):
            if name.startswith("pulsemq.") and hasattr(module, "monotonic"):
                patch.setattr(module, "monotonic", loop.time)
        with asyncio.Runner(loop_factory=lambda: loop) as runner:
            runner.run(run())
