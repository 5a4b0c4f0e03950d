"""The adapter for the conformance kit: clients/conformance/README.md."""

import asyncio
import contextlib
import gc
import logging
import os
import ssl
import sys
import tracemalloc
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from datetime import UTC, datetime
from functools import partial
from typing import Any

import pulsemq

Fields = dict[str, Any]

TIMES = ("timeout", "interval", "keepalive", "delay", "ttl", "linger", "wait", "give_up_after")
NUMBERS = (
    "bytes",
    "records",
    "partition",
    "partitions",
    "offset",
    "timestamp",
    "before",
    "fetch",
    "priority",
    "limit",
    "count",
)
CODES = {number: name for name, number in vars(pulsemq.Code).items() if name.isupper()}
ERRORS: dict[type[Exception], str] = {
    NotImplementedError: "UNSUPPORTED",
    StopAsyncIteration: "CLOSED",
    pulsemq.Closed: "CLOSED",
    pulsemq.Unfinished: "UNFINISHED",
    pulsemq.BufferFull: "BUFFER_FULL",
    pulsemq.DeliveryTimeout: "DELIVERY_TIMEOUT",
    pulsemq.Unreachable: "UNREACHABLE",
}

objects: dict[str, Any] = {}


def parse(name: str, text: str) -> Any:
    if name.endswith(TIMES):
        return int(text) / 1000
    if name == "start" and text.startswith("time:"):
        return datetime.fromtimestamp(int(text[5:]) / 1000, UTC)
    if name.endswith("_at"):
        return datetime.fromtimestamp(int(text) / 1000, UTC)
    if name in ("allow_data_loss", "update"):
        return text == "true"
    if name in ("config", "headers"):
        return [pair.split(":") for pair in text.split(",")]
    return int(text) if name.endswith(NUMBERS) else text


def decode(text: str) -> bytes | None:
    return None if text == "null" else bytes.fromhex(text[1:])


def encode(data: bytes | None) -> str:
    return "null" if data is None else "x" + data.hex()


def join(items: Iterable[object]) -> str:
    return ",".join(map(str, items))


def error_name(e: Any) -> str:
    return ERRORS.get(type(e)) or CODES.get(getattr(e, "code", None), "OTHER")


def record(r: pulsemq.Record) -> Fields:
    headers = join(f"{encode(name.encode())}:{encode(value)}" for name, value in r.headers)
    return r._asdict() | {"key": encode(r.key), "value": encode(r.value), "headers": headers}


def decode_message(f: Fields) -> None:
    f["key"] = decode(f.get("key", "null"))
    f["headers"] = [((decode(k) or b"").decode(), decode(v)) for k, v in f.get("headers", ())]


class Producer:
    def __init__(self, client: pulsemq.Client, f: Fields) -> None:
        self.sdk = client.producer(when_full=f.pop("full", "wait"), **f)
        self.results: list[asyncio.Future[pulsemq.Result | Exception]] = []

    async def call(self, verb: str, topic: str, _: str, f: Fields) -> Fields | None:
        if verb == "results":
            results, self.results = await asyncio.gather(*self.results), []
            return {"results": join(map(self.show, results))}
        if verb == "flush":
            await self.sdk.flush()
            return None
        decode_message(f)
        reuse, unobserved = f.pop("reuse", False), f.pop("unobserved", False)
        for text in f.pop("values").split(","):
            if unobserved:
                await self.sdk.submit(topic, decode(text), **f)
                continue
            value: Any = bytearray(decode(text) or b"") if reuse else decode(text)
            self.results.append(result := asyncio.Future[pulsemq.Result | Exception]())
            try:
                (await self.sdk.submit(topic, value, **f)).when_done(result.set_result)
                if reuse:
                    value[:] = bytes(len(value))
            except (pulsemq.Error, ValueError) as e:
                result.set_result(e)
        return None

    @staticmethod
    def show(r: pulsemq.Result | Exception) -> str:
        if isinstance(r, Exception):
            return error_name(r)
        offset = -1 if r.offset is None else r.offset
        return f"{r.partition}:{offset}:{r.durability}:{r.duplicate}:{r.scheduled}"


class Summary:
    """Describes messages without keeping them."""

    def __init__(self) -> None:
        self.size = 0
        self.runs: list[tuple[int, range]] = []  # a partition and its consecutive offsets

    def add(self, r: pulsemq.Record) -> None:
        self.size += len(r.value or b"")
        first = r.offset
        if self.runs and self.runs[-1][0] == r.partition and self.runs[-1][1].stop == r.offset:
            first = self.runs.pop()[1].start
        self.runs.append((r.partition, range(first, r.offset + 1)))

    def fields(self) -> Fields:
        runs = join(f"{partition}:{run.start}:{len(run)}" for partition, run in self.runs)
        return {"count": sum(len(run) for _, run in self.runs), "bytes": self.size, "runs": runs}


class Reader:
    """What the adapter keeps for a consumer or a worker."""

    sdk: Any
    last: Any

    def __init__(self) -> None:
        self.returned: list[Any] = []  # the adapter acks these before the next read
        self.held: dict[tuple[int, int], Any] = {}  # by partition and offset

    def keep(self, message: Any, r: pulsemq.Record, f: Fields) -> None:
        if f.get("hold") == "true":
            self.held[r.partition, r.offset] = message
        else:
            self.returned.append(message)

    def hand_over(self, f: Fields) -> Any:
        """Return the message that a verb names, and leave its ack to that verb."""
        message = self.held[f.get("partition", 0), f["offset"]] if "offset" in f else self.last
        self.returned = [m for m in self.returned if m is not message]
        return message

    def forward(self, f: Fields) -> None:
        """Start a handler that sends each message to another topic."""
        producer: pulsemq.Producer = objects[f["via"]].sdk

        async def send(message: Any) -> None:
            if f.get("observe") == "true":
                with contextlib.suppress(pulsemq.Error, TimeoutError):
                    await asyncio.wait_for(
                        producer.send(f["to"], message.value), f.get("give_up_after")
                    )
            else:
                await producer.submit(f["to"], message.value)
            if f.get("ack") == "true":
                self.sdk.ack(message)

        async def send_each(messages: list[Any]) -> None:
            for message in messages:
                await send(message)

        batches = f.get("batches") == "true"
        loop = self.sdk.handle_batches(send_each, 100) if batches else self.sdk.handle(send)
        self.handling = asyncio.create_task(loop)

    def describe_handling(self) -> Fields:
        if not self.handling.done():
            return {"running": "true"}
        error = self.handling.exception()
        return {"running": "false", "ended": error_name(error) if error else "NONE"}


class Consumer(Reader):
    def __init__(self, sdk: pulsemq.Consumer | pulsemq.GroupConsumer, told: Counter[str]) -> None:
        super().__init__()
        self.sdk, self.told = sdk, told
        self.decodes = self.acks_reads = False
        self.loop: AsyncIterator[pulsemq.Record] | None = None

    def ack_returned(self) -> None:
        returned, self.returned = self.returned, []
        if returned:
            self.sdk.ack(returned[0] if len(returned) == 1 else returned)

    def keep(self, message: Any, r: pulsemq.Record, f: Fields) -> None:
        if isinstance(self.sdk, pulsemq.GroupConsumer):
            super().keep(message, r, f)

    async def next(self, f: Fields) -> pulsemq.Record:
        if self.acks_reads:
            self.ack_returned()
        if self.loop is None:
            self.loop = aiter(self.sdk)
        found = await anext(self.loop)
        self.last = found
        try:
            if self.decodes:
                found.decode(int)
        except pulsemq.Undecodable:
            self.loop = None  # the exception has ended the loop
            raise
        self.keep(found, found, f)
        return found

    async def call(self, verb: str, topic: str, _: str, f: Fields) -> Fields | None:
        if verb == "next":
            return record(await self.next(f))
        if verb == "leave":
            self.loop = None
            return None
        summary = Summary()
        if verb == "poll":
            if self.acks_reads:
                self.ack_returned()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(f.get("wait")):
                    for polled in await self.sdk.poll():
                        summary.add(polled)
                        self.keep(polled, polled, f)
            return summary.fields()
        if verb == "take":
            for _index in range(f["count"]):
                summary.add(await self.next(f))
            return summary.fields()
        if verb == "ack":
            held = [self.held[f.get("partition", 0), int(n)] for n in f["offsets"].split(",")]
            self.sdk.ack(held[0] if len(held) == 1 else held)
            return None
        if verb == "commit":
            if "offset" in f:
                raise NotImplementedError("a commit of one message")
            self.ack_returned()
        if verb == "handle":
            self.forward(f)
            return None
        if verb == "handling":
            return self.describe_handling()
        if verb == "assignment":
            revoked, lost = self.told["on_revoked"], self.told["on_lost"]
            owned = self.told["on_assigned"] - revoked - lost
            return {"owned": owned, "revoked": revoked, "lost": lost}
        await getattr(self.sdk, verb)(*([] if verb == "commit" else [topic]), **f)
        return None


async def work(job: pulsemq.QueueMessage) -> None:
    if job.decode(int) == 0:
        await asyncio.Future()
    if job.decode(int) < 0:
        raise RuntimeError("refused")


def echo(request: pulsemq.Record) -> bytes | None:
    if request.value == b"throw":
        raise RuntimeError("refused")
    return request.value


class Queue(Reader):
    def __init__(self, client: pulsemq.Client, sdk: pulsemq.QueueConsumer) -> None:
        super().__init__()
        self.client, self.sdk, self.loop = client, sdk, aiter(sdk)

    async def call(self, verb: str, _topic: str, _group: str, f: Fields) -> Fields | None:
        if verb == "handle" and "via" in f:
            self.forward(f)
            return None
        if verb == "handle":
            handler = self.client.producer().responder(echo, f["reply_to"]) if f else work
            self.handling = asyncio.create_task(self.sdk.handle(handler))
            return None
        if verb == "handling":
            return self.describe_handling()
        if verb == "next":
            while self.returned:
                self.returned.pop().ack(wait=False)
            try:
                self.last = await anext(self.loop)
            except pulsemq.Error:
                self.loop = aiter(self.sdk)  # the exception has ended the loop
                raise
            self.keep(self.last, self.last.record, f)
            return record(self.last.record) | {"attempt": self.last.attempt}
        if (how := f.pop("as")) != "extend":
            self.hand_over({})
        await (self.last.extend(f["delay"]) if how == "extend" else getattr(self.last, how)(**f))
        return None


class Transaction:
    def __init__(self, sdk: pulsemq.Transaction) -> None:
        self.sdk = sdk

    async def call(self, verb: str, topic: str, _: str, f: Fields) -> Fields | None:
        if verb in ("commit", "abort"):
            return await self.end(RuntimeError("refused") if verb == "abort" else None)
        try:
            if verb == "submit":
                decode_message(f)
                for text in f.pop("values").split(","):
                    await self.sdk.send(topic, decode(text), **f)
            elif isinstance(source := objects[f["from"]], Queue):
                self.sdk.ack(source.hand_over(f))
            else:
                self.sdk.ack(source.hand_over(f), source.sdk)
        except pulsemq.Error, ValueError:
            return {"accepted": "false"}
        return {"accepted": "true"}

    async def end(self, raised: Exception | None) -> Fields:
        try:
            await self.sdk.__aexit__(raised and type(raised), raised, None)
        except pulsemq.OutcomeUnknown as e:
            return {"outcome": "unknown", "text": repr(e)}
        except pulsemq.TransactionAborted as e:
            return {"outcome": "aborted", "cause": error_name(e.__cause__), "text": repr(e)}
        return {"outcome": "aborted", "cause": "OTHER"} if raised else {"outcome": "committed"}


class Client:
    def __init__(self, sdk: pulsemq.Client) -> None:
        self.sdk = sdk

    async def call(self, verb: str, topic: str, group: str, f: Fields) -> Fields | None:
        admin = self.sdk.admin
        match verb:
            case "create_topic" | "alter_topic":
                await getattr(admin, verb)(topic, config=dict(f.pop("config", ())), **f)
            case "create_queue":
                await admin.create_queue(topic, group=group, config=dict(f.pop("config", ())), **f)
            case "request":
                async with self.sdk.requester(f.pop("reply_to")) as requester:
                    try:
                        reply = await requester.request(topic, **f)
                    except pulsemq.ReplyError as e:
                        return {"refused": str("refused" in str(e)).lower()}
                return {"value": (reply.value or b"").decode()}
            case "delete_topic" | "delete_records":
                await getattr(admin, verb)(topic, **f)
            case "describe_topic":
                found = await admin.describe_topic(topic)
                setting = join(c.value for c in found.configs if c.key == f["setting"])
                return {"partitions": len(found.partitions), "setting": setting}
            case "topics":
                return {"names": join(await admin.topics())}
            case "groups":
                return {"names": join(g.group for g in await admin.groups())}
            case "offsets":
                return {"offsets": join(await admin.offsets(topic, f["at"]))}
            case "describe_group":
                return {"members": len((await admin.describe_group(group)).members)}
            case "group_offsets":
                offsets = await admin.group_offsets(group)
                return {"offsets": join(offsets[key].committed for key in sorted(offsets))}
            case "seek_group":
                await admin.seek_group(group, topic, {f["partition"]: f["offset"]})
            case "delete_group":
                await admin.delete_group(group)
            case "describe_queue":
                parts = (await admin.describe_queue(group)).values()
                names = ("available", "leased", "hold")
                return {n: sum(getattr(p, n) for p in parts) for n in names}
            case "alter_queue":
                await admin.alter_queue(group, {k: v or None for k, v in f.pop("config")}, **f)
            case "pause_queue" | "resume_queue":
                await getattr(admin, verb)(group)
            case "queue_config":
                return {"setting": (await admin.queue_config(group))[f["setting"]]}
            case _:
                return await schedule(admin.scheduler(topic), verb, f)
        return None


async def schedule(scheduler: pulsemq.Scheduler, verb: str, f: Fields) -> Fields | None:
    match verb:
        case "cancel_by_key" | "cancel_by_id":
            await getattr(scheduler, verb)(*f["values"].split(","))
        case "set_schedule":
            due = await scheduler.set_schedule(cron=f.pop("cron").replace("_", " "), **f)
            return {"minute": due.minute}
        case "delete_schedule":
            return {"existed": str(await scheduler.delete_schedule(**f)).lower()}
        case "scheduled":
            pages = [await scheduler.describe(f["limit"])]
            while pages[-1].cursor:
                pages.append(await scheduler.describe(f["limit"], pages[-1].cursor))
            records = [record for page in pages for record in page.records]
            return {
                "waiting": pages[0].waiting,
                "values": join(r.value.decode() for r in records),
                "schedules": join(
                    f"{s.name}:{s.time_zone}:{s.catch_up}" for s in pages[0].schedules
                ),
            }
        case _:
            raise NotImplementedError(verb)
    return None


async def connect(f: Fields) -> Client:
    f.pop("heartbeat_connection", None)  # this SDK always has one
    if "ca" in f:
        f["tls"] = ssl.create_default_context(cafile=f.pop("ca"))
    if "cert" in f:
        f["tls"].load_cert_chain(f.pop("cert"), f.pop("cert_key"))
    if "user" in f:
        f["credentials"] = (f.pop("user"), f.pop("secret"))
    if token := f.get("token"):
        f["token"] = lambda: token
    return Client(await pulsemq.connect(**f))


async def call(name: str, verb: str, f: Fields) -> Fields | None:
    topic, group = f.pop("topic", ""), f.pop("group", "")
    owner = objects.get(f.pop("client", ""))
    client: Any = owner.sdk if owner else None
    told: Counter[str] = Counter()
    match verb:
        case "connect":
            objects[name] = await connect(f)
        case "producer":
            objects[name] = Producer(client, f)
        case "consumer":
            objects[name] = Consumer(client.consumer(topic, **f), told)
            await objects[name].sdk.begin()
        case "group":
            throws, decodes = f.pop("callbacks", False), f.pop("decode", False)
            delay = f.pop("assign_delay", 0)
            if f.pop("auto_commit", None) == "false":
                f["commit_interval"] = None

            async def count(event: str, places: list[tuple[str, int]]) -> None:
                told[event] += len(places)
                if event == "on_assigned" and delay:
                    await asyncio.sleep(delay)
                if throws == "throw" or (throws and event != "on_assigned"):
                    raise RuntimeError("refused")

            for event in ("on_assigned", "on_revoked", "on_lost"):
                f[event] = partial(count, event)
            objects[name] = Consumer(client.group_consumer(group, topic, **f), told)
            objects[name].decodes = decodes
            objects[name].acks_reads = f.get("commit_interval", 1) is not None
        case "queue":
            objects[name] = Queue(client, client.queue_consumer(group, topic, **f))
        case "transaction":
            transaction = client.transaction(timeout=f.get("transaction_timeout"))
            objects[name] = Transaction(await transaction.__aenter__())
        case "mark_memory":
            gc.collect()
            tracemalloc.start()
        case "retained_memory":
            gc.collect()
            retained, _ = tracemalloc.get_traced_memory()
            tracemalloc.stop()
            return {"bytes": retained}
        case "close":
            await objects[name].sdk.close(**f)
        case _:
            answer: Fields | None = await objects[name].call(verb, topic, group, f)
            return answer
    return None


async def serve(line: str) -> None:
    number, name, verb, *pairs = line.split()
    try:
        fields = {k: parse(k, v) for k, v in (pair.split("=", 1) for pair in pairs)}
        answer = await call(name, verb, fields) or {}
    except Exception as e:
        names = ("retriable", "stopped", "maybe_settled")
        flags = {n: str(getattr(e, n)).lower() for n in names if hasattr(e, n)}
        answer = {"error": error_name(e), **flags, "text": repr(e)}
    print(number, *(f"{k}={v}" for k, v in answer.items()), flush=True)


async def main() -> None:
    logging.getLogger("pulsemq").setLevel(logging.ERROR)  # scenarios make records fail
    async with asyncio.TaskGroup() as requests:
        while line := await asyncio.to_thread(sys.stdin.readline):
            requests.create_task(serve(line))
        os._exit(0)


if __name__ == "__main__":
    asyncio.run(main())
