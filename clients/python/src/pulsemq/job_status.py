"""Looking up what has happened to a job."""

from datetime import UTC, datetime
from functools import partial
from typing import Literal, NamedTuple, get_args

from pulsemq._arguments import require_position, to_bytes
from pulsemq._cluster import Cluster
from pulsemq._protocol.find_job import FindJobRequest, FindJobResponse

# The states are in the order of their numbers.
JobState = Literal[
    "unknown",
    "scheduled",
    "ready",
    "in_flight",
    "retrying",
    "done",
    "dead",
    "deleted",
    "replayed",
    "discarded",
    "outcome_unknown",
]


class JobStatus(NamedTuple):
    """The state of a job in a queue group.

    Attributes:
        offset: None if the job is scheduled or unknown. partition then has no meaning.
        attempts: The number of deliveries so far, or 0 if the job is done or deleted.
        worker: The member ID of the worker that holds the lease, if any.
        until: When the job is due or its lease ends.
        error: The last error, if any. stack is its stack trace.
        dead_letter: The topic, partition and offset of the job's dead letter.
    """

    state: JobState
    partition: int
    offset: int | None
    attempts: int
    worker: str
    until: datetime | None
    error: str
    stack: str
    dead_letter: tuple[str, int, int] | None


async def _find(
    cluster: Cluster, group: str, topic: str, partition: int | None, offset: int | None, id: str
) -> JobStatus:
    if (partition is None, offset is None) != (bool(id), bool(id)):
        raise ValueError("pass either a partition and an offset, or an id")
    partition, offset, cursor = partition or 0, offset or 0, b""
    require_position(partition, offset)
    request = partial(FindJobRequest, group, offset=offset, id=to_bytes("id", id), lease_only=False)
    while topic:
        step = partial(request, partition=partition, cursor=cursor)
        found = await cluster.ask_partition(topic, partition, step, FindJobResponse)
        topic, partition, cursor = found.next_topic, found.next_partition, bytes(found.cursor)
    job = found.job
    dead = job.dead_letter_topic, job.dead_letter_partition, job.dead_letter_offset
    return JobStatus(
        dict(enumerate(get_args(JobState))).get(job.state, "unknown"),
        job.partition,
        job.offset if job.offset >= 0 else None,
        job.attempts,
        job.member_id,
        datetime.fromtimestamp(job.until_ms / 1000, UTC) if job.until_ms >= 0 else None,
        job.reason,
        job.stack,
        dead if job.dead_letter_topic else None,
    )
