"""Sending objects to one topic."""

from __future__ import annotations

from typing import Generic, TypeVar, Unpack

from pulsemq._tasks import Closing
from pulsemq.delivery import Delivery
from pulsemq.options import SendOptions
from pulsemq.producer import Producer
from pulsemq.record import Result
from pulsemq.serializer import Serializer

T = TypeVar("T")


class TypedProducer(Closing, Generic[T]):
    """Serializes objects and sends them to one topic. Create it with client.producer(topic)."""

    def __init__(self, producer: Producer, topic: str, serializer: Serializer[T]) -> None:
        self._producer, self._topic, self._serializer = producer, topic, serializer

    async def send(self, value: T, **options: Unpack[SendOptions]) -> Result:
        """Send an object and wait until it is stored."""
        return await (await self.submit(value, **options))

    async def submit(self, value: T, **options: Unpack[SendOptions]) -> Delivery:
        """Buffer an object for sending and return a Delivery to await later."""
        data = self._serializer.serialize(value)
        return await self._producer.submit(self._topic, data, **options)

    async def flush(self) -> int:
        """Wait for all pending results and return the number of failures since the last flush."""
        return await self._producer.flush()

    async def close(self, timeout: float = 30.0) -> int:
        """Flush and close the producer. Return the number of failures since the last flush."""
        return await self._producer.close(timeout)
