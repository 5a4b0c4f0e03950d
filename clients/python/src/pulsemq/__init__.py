"""Python client for the PulseMQ message broker.

async with await pulsemq.connect("mq://localhost:9090") as client:
    async with client.producer() as producer:
        await producer.send("orders", "two chairs", key="anna")
    async for record in client.consumer("orders"):
        print(record.value)
"""

from pulsemq._codec import Compression
from pulsemq.admin import Admin, GroupOffset
from pulsemq.client import Client, connect
from pulsemq.consumer import Consumer
from pulsemq.delivery import Delivery
from pulsemq.errors import (
    BufferFull,
    Closed,
    Code,
    DeliveryTimeout,
    Disconnected,
    Error,
    PartitionError,
    Refused,
    Unreachable,
)
from pulsemq.group import GroupConsumer
from pulsemq.interceptor import Interceptor
from pulsemq.producer import Producer
from pulsemq.queue import QueueConsumer
from pulsemq.queue_message import QueueMessage
from pulsemq.record import Header, Record, Result
from pulsemq.scheduler import Scheduler

__all__ = [
    "Admin",
    "BufferFull",
    "Client",
    "Closed",
    "Code",
    "Compression",
    "Consumer",
    "Delivery",
    "DeliveryTimeout",
    "Disconnected",
    "Error",
    "GroupConsumer",
    "GroupOffset",
    "Header",
    "Interceptor",
    "PartitionError",
    "Producer",
    "QueueConsumer",
    "QueueMessage",
    "Record",
    "Refused",
    "Result",
    "Scheduler",
    "Unreachable",
    "connect",
]
