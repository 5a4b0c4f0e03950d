"""One connection to one broker: docs/protocol/framing.md and flow-control.md."""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from struct import Struct
from typing import Any, cast

from pulsemq._protocol.credit import CreditPush
from pulsemq._protocol.fetch import FetchResponse
from pulsemq._protocol.hello import CommandRange, HelloRequest, HelloResponse
from pulsemq._protocol.metadata import MetadataRequest
from pulsemq._protocol.ping import PingRequest, PingResponse
from pulsemq._protocol.shared import Failure
from pulsemq._protocol.tables import SERVED, Code, Command
from pulsemq._tasks import fail
from pulsemq._wire import Data, Malformed, Message
from pulsemq.errors import Disconnected, Error, Refused

VERSION = "0.10.0"

_MAGIC = 0x504D5131
_HEADER = Struct(">IBBQ")
_LENGTH_MIN = 10
_ANSWER = 0x80
_READ_BYTES = 256 << 10
_WRITE_BYTES = 64 << 10  # beyond this, joining frames costs more than another system call
_FRAME_BYTES_MAX = 64 << 20  # no broker sends more in one frame
# How much traffic a request may wait behind. Without a limit, a request that the broker has lost
# would never time out on a busy connection.
_AHEAD_BYTES_MAX = 64 << 20

_ENDS_CONNECTION = {
    Code.FRAME_TOO_LARGE,
    Code.HANDSHAKE_REQUIRED,
    Code.WINDOW_EXCEEDED,
    Code.TOO_MANY_CONNECTIONS,
    Code.CONNECTION_IDLE,
    Code.SLOW_CONSUMER,
    Code.LOGIN_ENDED,
}


@dataclass(slots=True)
class _Call:
    answer: asyncio.Future[Any]
    kind: type[Message]
    size: int  # of the payload
    timeout: float
    on_done: Callable[[], None] | None = None
    is_watch: bool = False  # it leaves the window as soon as it is written
    waited: float = 0  # seconds since it was sent, or since a transfer last made progress
    traffic_start: int = 0  # the connection's traffic when it was sent
    chunks: list[Data] = field(default_factory=list)  # of an answer in several frames


class Connection(asyncio.BufferedProtocol):
    """Sends requests in the order of their asking. It ends once, and tells every request why."""

    hello: HelloResponse
    _transport: asyncio.Transport

    def __init__(self, peer: str, keepalive: float, request_timeout: float) -> None:
        self._peer, self._keepalive, self._request_timeout = peer, keepalive, request_timeout
        self._loop = asyncio.get_running_loop()
        self._calls: dict[int, _Call] = {}
        self._backlog: deque[tuple[int, bytearray, _Call]] = deque()  # waits for the window
        self._window_bytes, self._window_requests, self._unanswered_bytes = 0, 1, 0
        self._unanswered = 0  # the calls that are in the window
        self._request_bytes_max = _FRAME_BYTES_MAX
        self._read_buffer = memoryview(bytearray(_READ_BYTES))
        self._input: list[bytes] = []  # the pieces of an incomplete frame
        self._missing = 0  # bytes, until that frame is complete
        self._silence = 0.0
        self._uploading = False  # a CREDIT has arrived: that is how a broker reports a slow upload
        self._traffic = 0  # payload bytes of all received frames and completed requests
        self.reads = 0  # how often data has arrived
        self.last_id = 0
        self.failure: Error | None = None
        self.renewal: asyncio.Task[None] | None = None  # renews the token
        self.awaiting_token = False  # the callback has not returned the first token
        self.on_end: Callable[[], None] = lambda: None
        # Who takes the pushes of a subscription, and at last why the connection has ended.
        self.listeners: dict[int, Callable[[bytes | Error], None]] = {}

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    async def greet(self, name: str) -> None:
        commands = [CommandRange(*served) for served in SERVED]
        self.hello = await self.ask(HelloRequest(_MAGIC, name, VERSION, commands), HelloResponse)
        if self.hello.magic != _MAGIC:
            raise Malformed(f"not a PulseMQ broker: its magic number is {self.hello.magic:#x}")
        self._watch()  # until now, only the connect timeout applies

    def ask[M: Message](
        self,
        request: Message,
        kind: type[M],
        wait: float = 0,
        flush: bool = True,
        on_done: Callable[[], None] | None = None,
    ) -> asyncio.Future[M]:
        """Send a request as soon as the window has room, whether its answer is awaited or not.

        wait is what the broker may take on top of the request timeout, as a long poll does. Without
        flush, the request waits for the next flush, so that several share a system call.

        on_done is like a done callback of the future, but after a success it runs without waiting
        for the next iteration of the event loop.
        """
        answer: asyncio.Future[M] = self._loop.create_future()
        self.last_id += 1
        frame, most = _frame(self.last_id, request), self._request_bytes_max
        call = _Call(answer, kind, len(frame) - _HEADER.size, self._request_timeout + wait, on_done)
        call.is_watch = type(request) is MetadataRequest and bool(request.watch_epoch)
        if self.failure:
            self._fail(call, self.failure)
        elif len(frame) - 4 > most:
            code = Code.BATCH_TOO_LARGE if kind.COMMAND == Command.PRODUCE else Code.FRAME_TOO_LARGE
            text = f"request is {len(frame)} bytes; the limit is {most}"
            self._fail(call, Refused.of(code, text))
        else:
            self._backlog.append((self.last_id, frame, call))
            if flush:
                self.flush()
        return answer

    def tell(self, request: Message) -> None:
        """Send what is outside of the window, and ignore any answer."""
        if not self.failure:
            self.last_id += 1
            self._transport.write(_frame(self.last_id, request))

    def flush(self) -> None:
        """Write the waiting requests that fit in the window."""
        pending = bytearray()
        while self._backlog and not self._transport.is_closing():
            request_id, frame, call = self._backlog[0]
            full = self._unanswered_bytes + call.size > self._window_bytes
            if self._unanswered and (full or self._unanswered >= self._window_requests):
                break  # a request alone may be larger than the window
            self._backlog.popleft()
            self._calls[request_id] = call
            call.traffic_start = self._traffic
            if not call.is_watch:
                self._unanswered += 1
                self._unanswered_bytes += call.size
            if len(pending) >= _WRITE_BYTES:
                self._transport.write(pending)
                pending = frame
            elif pending:
                pending += frame
            else:
                pending = frame
        if pending:
            self._transport.write(pending)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Reuse one buffer. A plain Protocol would map and unmap memory for every read."""
        return self._read_buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.data_received(bytes(self._read_buffer[:nbytes]))

    def data_received(self, data: bytes) -> None:
        self._silence = 0
        self.reads += 1
        if self._input:
            self._input.append(data)
            self._missing -= len(data)
            if self._missing > 0:
                return
            data = b"".join(self._input)
        at, size = 0, len(data)
        try:
            while size - at >= _HEADER.size and not self.failure:
                length, _, command, request_id = _HEADER.unpack_from(data, at)
                if not _LENGTH_MIN <= length <= _FRAME_BYTES_MAX:
                    raise Malformed(f"invalid frame length {length}; is this a PulseMQ broker?")
                start, end = at + _HEADER.size, at + 4 + length
                if end > size:
                    self._missing = end - size
                    break
                # A small frame is copied, so that it does not retain a large buffer.
                source, at = data if length < size // 2 else memoryview(data), end
                self._receive(command, request_id, source[start:end])
        except (Malformed, Refused) as e:
            self.connection_lost(e)
        self._input = [data[at:]] if at < size else []
        if self._backlog:
            self.flush()

    def _receive(self, command: int, request_id: int, payload: Data) -> None:
        self._traffic += len(payload)
        if command == Command.PING:
            pong = PingResponse(PingRequest.decode(payload).opaque)
            self._transport.write(_frame(request_id, pong))
        elif command == Command.CREDIT:
            self._resize(CreditPush.decode(payload))
            self._uploading = True
        elif command in (Command.DELIVER | _ANSWER, Command.LEASED | _ANSWER):
            if listener := self.listeners.get(request_id):
                listener(bytes(payload))
        elif command == Command.ERROR | _ANSWER:
            refusal = Refused(Failure.decode(payload))
            if request_id == 0 or refusal.code in _ENDS_CONNECTION:
                raise refusal
            if request_id in self._calls:
                self._fail(self._finish(request_id), refusal)
        elif call := self._calls.get(request_id):
            if command != call.kind.COMMAND | _ANSWER:
                raise Malformed(f"command {call.kind.COMMAND} got a response for command {command}")
            self._answered(request_id, call, call.kind.decode(payload))

    def _answered(self, request_id: int, call: _Call, message: Message) -> None:
        if isinstance(message, HelloResponse):  # here, since a CREDIT may be the next frame
            self._resize(message)
            self._request_bytes_max = message.limits.frame_bytes_max
        elif isinstance(message, FetchResponse) and (message.more or call.chunks):
            call.chunks.append(message.batches)
            if message.more:
                return
            message.batches = b"".join(call.chunks)
        if not self._finish(request_id).answer.done():
            call.answer.set_result(message)
        if call.on_done:
            call.on_done()

    def _fail(self, call: _Call, error: Error) -> None:
        fail(call.answer, error)
        if call.on_done:
            self._loop.call_soon(call.on_done)

    def _resize(self, given: HelloResponse | CreditPush) -> None:
        self._window_bytes, self._window_requests = given.window_bytes, given.window_requests

    def _finish(self, request_id: int) -> _Call:
        call = self._calls.pop(request_id)
        if not call.is_watch:
            self._unanswered -= 1
            self._unanswered_bytes -= call.size
        self._traffic += call.size
        return call

    def set_keepalive(self, seconds: float) -> None:
        """Change the keepalive. The broker still gets two intervals to respond to a PING."""
        self._keepalive, self._silence = seconds, min(self._silence, seconds)

    def _note_progress(self) -> None:
        """Restart the timeouts during a slow transfer, because any request may be behind it."""
        if self._uploading or (self._input and not self._silence):
            for call in self._calls.values():
                if self._traffic - call.traffic_start < _AHEAD_BYTES_MAX:
                    call.waited = 0
        self._uploading = False

    def _watch(self) -> None:
        self._note_progress()
        # Time is counted in steps: an event loop that was blocked is not the broker's fault.
        step = min(self._keepalive, self._request_timeout) / 4
        if self._silence >= 3 * self._keepalive:
            self.end(Disconnected(f"no data received from {self._peer}"))
        elif any(call.waited > call.timeout for call in self._calls.values()):
            self.end(Disconnected(f"{self._peer} did not respond in time"))
        elif self._silence >= self._keepalive:
            self.tell(PingRequest(0))
        self._silence += step
        for call in self._calls.values():
            call.waited += step
        if not self.failure:
            self._loop.call_later(step, self._watch)

    def connection_lost(self, exc: Exception | None) -> None:
        failure = Disconnected(f"connection to {self._peer} lost: {exc or 'closed by the broker'}")
        failure.__cause__ = exc
        self.end(failure)

    def end(self, failure: Error) -> None:
        """End the connection; the first cause stays."""
        if self.failure:
            return
        self.failure = failure
        if self.renewal:
            self.renewal.cancel()
        self._transport.abort()
        self.on_end()
        for call in [*self._calls.values(), *(waiting[2] for waiting in self._backlog)]:
            self._fail(call, failure)
        self._calls.clear()
        self._backlog.clear()
        while self.listeners:
            self.listeners.popitem()[1](failure)


def _frame(request_id: int, message: Message) -> bytearray:
    frame = bytearray(_HEADER.size)
    message.write(frame)
    command = message.COMMAND | (_ANSWER if message.ANSWER else 0)
    _HEADER.pack_into(frame, 0, len(frame) - 4, message.VERSION, command, request_id)
    return frame
