"""Sending objects to one topic."""

from collections.abc import Iterable
from typing import Unpack

from pulsemq._handler_call import part_of_call
from pulsemq._tasks import Closing
from pulsemq.delivery import BatchDelivery, Delivery
from pulsemq.message import Message, _encode
from pulsemq.options import SendOptions
from pulsemq.producer import Producer
from pulsemq.record import Result
from pulsemq.serializer import Serializer


class TypedProducer[T](Closing):
    """Serializes objects and sends them to one topic. Create it with client.producer(topic)."""

    def __init__(self, producer: Producer, topic: str, serializer: Serializer[T]) -> None:
        self._producer, self._topic, self._serializer = producer, topic, serializer

    @part_of_call
    async def send(self, value: T, **options: Unpack[SendOptions]) -> Result:
        """Send an object and wait until it is stored."""
        return await (await self.submit(value, **options))

    async def submit(self, value: T, **options: Unpack[SendOptions]) -> Delivery:
        """Buffer an object for sending and return a Delivery to await later."""
        data = self._serializer.serialize(value)
        return await self._producer.submit(self._topic, data, **options)

    @part_of_call
    async def send_batch(self, messages: Iterable[T | Message[T]]) -> list[Result]:
        """Send many objects and wait for all of them, as Producer.send_batch does."""
        return await (await self.submit_batch(messages))

    async def submit_batch(self, messages: Iterable[T | Message[T]]) -> BatchDelivery:
        """Buffer many objects for sending. If one cannot be serialized, none is sent."""
        encoded = _encode(messages, self._serializer.serialize)
        return await self._producer._submit_encoded(self._topic, encoded)

    async def flush(self) -> int:
        """Wait for all pending results, and report failures as pulsemq.Producer.flush does."""
        return await self._producer.flush()

    async def close(self, timeout: float = 30.0) -> int:
        """Flush and close the producer. This reports failures as flush does."""
        return await self._producer.close(timeout)
