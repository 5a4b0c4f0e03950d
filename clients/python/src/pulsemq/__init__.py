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
from pulsemq.delivery import BatchDelivery, Delivery
from pulsemq.errors import (
    BatchFailed,
    BufferFull,
    Closed,
    Code,
    DeliveryTimeout,
    Disconnected,
    Error,
    OutcomeUnknown,
    PartitionError,
    Refused,
    ReplyError,
    SendsFailed,
    TransactionAborted,
    Undecodable,
    Unfinished,
    Unreachable,
)
from pulsemq.group import GroupConsumer
from pulsemq.interceptor import Interceptor
from pulsemq.job_status import JobStatus
from pulsemq.message import Message
from pulsemq.producer import Producer
from pulsemq.queue import QueueConsumer
from pulsemq.queue_message import QueueMessage
from pulsemq.record import Header, Record, Result
from pulsemq.requester import Requester
from pulsemq.scheduler import Scheduler
from pulsemq.serializer import Json, Serializer
from pulsemq.transaction import Transaction
from pulsemq.typed_producer import TypedProducer

__all__ = [
    "Admin",
    "BatchDelivery",
    "BatchFailed",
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
    "JobStatus",
    "Json",
    "Message",
    "OutcomeUnknown",
    "PartitionError",
    "Producer",
    "QueueConsumer",
    "QueueMessage",
    "Record",
    "Refused",
    "ReplyError",
    "Requester",
    "Result",
    "Scheduler",
    "SendsFailed",
    "Serializer",
    "Transaction",
    "TransactionAborted",
    "TypedProducer",
    "Undecodable",
    "Unfinished",
    "Unreachable",
    "connect",
]
