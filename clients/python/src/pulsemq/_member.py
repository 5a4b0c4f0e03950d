"""Belonging to a group of either kind: "The member's loop" in docs/protocol/behaviour.md."""

import asyncio
import contextlib
import uuid
from collections.abc import Awaitable, Callable
from time import monotonic
from typing import Protocol

from pulsemq._arguments import require_string, require_topics
from pulsemq._backoff import Backoff, follow_redirects
from pulsemq._cluster import Cluster, Place
from pulsemq._known_topics import KnownTopics
from pulsemq._protocol.heartbeat import HeartbeatRequest, HeartbeatResponse
from pulsemq._protocol.join_group import JoinGroupRequest, JoinGroupResponse
from pulsemq._protocol.leave_group import LeaveGroupRequest, LeaveGroupResponse
from pulsemq._protocol.shared import GroupAssignment
from pulsemq._recovery import Recovery
from pulsemq._tasks import Signal, log, shared, spawn, supervise, within
from pulsemq._wire import Message
from pulsemq.errors import Code, Error
from pulsemq.options import Start, require_positive

# A member that does not leave keeps its partitions from others for a session time-out: it has so
# many seconds for its last outcomes, and again for leaving, whatever its deadline is.
CLOSE_LEAST = 1.0


def time_to_close(deadline: float) -> float:
    return max(deadline - monotonic(), CLOSE_LEAST)


def _has_failed(task: asyncio.Task[JoinGroupResponse]) -> bool:
    """Return whether a join has raised an exception, has been canceled, or is being canceled."""
    if task.done():
        return task.cancelled() or task.exception() is not None
    return task.cancelling() > 0


class Owner(Protocol):
    """The consumer for which a member belongs to the group."""

    async def _apply(self, given: dict[Place, int]) -> None:
        """Give up all but these partitions, and take them with their owner epochs."""

    async def _lose_all(self, failure: Exception | None) -> None:
        """Stop at once; with a failure, for good."""

    def _interrupted(self, error: Error) -> None:
        """Report a temporary error. The member keeps trying."""

    def _stuck(self) -> str | None:
        """Return why the member has to stay out of its group, if the application is stuck."""


class Member:
    def __init__(
        self,
        cluster: Cluster,
        owner: Owner,
        group: str,
        kind: int,
        topics: tuple[str, ...],
        pattern: str,
        instance: str,
        session: float,
        rebalance: float,
    ) -> None:
        require_string("group", group, "pass the group's name before the topics")
        require_topics(topics)
        require_string("pattern", pattern, "pass the text of a regular expression, or omit it")
        require_string("instance", instance, "pass a name for this member, or omit it")
        if not topics and not pattern:
            raise ValueError("no topic or pattern was given")
        require_positive(session_timeout=session, rebalance_timeout=rebalance)
        # Heartbeats need METADATA, on the produce connection, to find their coordinator.
        cluster.dialer.expect_responses_within(session, "coordinate", "produce")
        self._cluster, self._owner, self._session = cluster, owner, session
        # How long heartbeats may fail before the member gives up its ID. None leaves that to the
        # coordinator, which is safe only for a queue group, because the broker checks each lease.
        self.outage_max: float | None = session
        self.group, self._instance, self.id = group, instance, ""
        timeouts = round(session * 1000), round(rebalance * 1000)
        self._join = JoinGroupRequest(
            group, kind, "", instance, cluster.settings.name, *timeouts, list(topics), pattern
        )
        self._joining: asyncio.Task[JoinGroupResponse] | None = None  # until it is removed
        self._former: LeaveGroupRequest | None = None  # the last one, if it has failed
        self._task: asyncio.Task[None] | None = None
        self._newest, self._applied = GroupAssignment(-1, False, []), -1
        self._known = KnownTopics(cluster, group)
        self._changed = Signal()
        self._recovery = Recovery(cluster, f"group {group!r}", Backoff(0.05, 2.0))
        self.keeps_trying = False  # after a temporary error; the first join sets it
        self.in_background = False  # no caller could end the process after a rejected login
        self._ending = False
        self._doubted = self._reapply = False  # see doubt_assignment
        self.expires_at = 0.0  # the earliest time at which the coordinator may end the session
        self.on_renewed: Callable[[], None] = lambda: None

    def start(self, at: Start) -> None:
        if not self._task:
            self._task = supervise(self._belong(at), self.fail)

    def start_of(self, place: Place, start: Start) -> Start:
        """Return where to start. A partition created after this member has only new records."""
        return "earliest" if start == "latest" and self._known.is_new(place) else start

    def can_resume_after(self, e: Error) -> bool:
        return e.temporary or (self.in_background and e.code == Code.UNAUTHENTICATED)

    async def _ask[M: Message](self, request: Message, kind: type[M], wait: float = 0) -> M:
        return await self._cluster.ask_coordinator(self.group, request, kind, wait)

    async def _renew[M: Message](self, request: Message, kind: type[M], wait: float = 0) -> M:
        """Send a join or a heartbeat."""
        sent = monotonic()
        response = await self._ask(request, kind, wait)
        self.expires_at = sent + self._session
        self.keeps_trying = True
        self._recovery.succeeded()
        self.on_renewed()
        return response

    async def _persist[M: Message](self, attempt: Callable[[], Awaitable[M]]) -> M:
        """Repeat a join or a heartbeat until it succeeds or fails permanently."""
        while True:
            try:
                return await attempt()
            except Error as e:
                if not e.retriable:
                    resumes = self.keeps_trying and self.can_resume_after(e)
                    if self._ending or not (resumes or self._cluster.is_outage(e)):
                        raise
                    if self._recovery.stop(e):
                        self._owner._interrupted(e)
                await self._recovery.wait(e)

    def doubt_assignment(self) -> None:
        """Apply the assignment again after the next heartbeat, even if it has not changed."""
        self._doubted = True

    def fail(self, failure: Exception) -> None:
        """End the membership permanently, and leave the group."""
        if self._task and not self._ending:
            log.warning("%s; leaving group %r", failure, self.group)
            self._ending = True
            self._task.cancel()
            self._task = spawn(self._withdraw(failure))

    async def _withdraw(self, failure: Exception | None) -> None:
        await self._owner._lose_all(failure)
        await within(self._session, self._leave(returning=False))

    async def _belong(self, at: Start) -> None:
        if at == "latest":
            await self._known.load(self._join.topics, self._join.pattern)
        else:
            spawn(self._known.warn_of_missing(self._join.topics))
        while True:
            # A join that nobody answered may have been heard: it is repeated under the same id.
            self.id = self._join.member_id = uuid.uuid4().hex
            self._joining = shared(
                self._persist(lambda: self._renew(self._join, JoinGroupResponse))
            )
            try:
                await self._live(await asyncio.shield(self._joining))
            except TimeoutError:
                log.warning("the session in group %r has timed out; rejoining", self.group)
            except Error as e:
                if e.code not in (Code.UNKNOWN_MEMBER, Code.UNKNOWN_GROUP):
                    self.fail(e)
                    return
                log.warning(
                    "the consumer is no longer in its group, and is rejoining (group %r): %s",
                    self.group,
                    e,
                )
                self._joining = None
            await self._withdraw(None)
            backoff = Backoff(0.05, 2.0)
            await backoff.wait()
            while self._owner._stuck():
                await backoff.wait()

    async def _live(self, joined: JoinGroupResponse) -> None:
        """Send signs of life, and have assignments applied, until the membership is over."""
        self._newest, self._applied = joined.assignment, -1
        applier = supervise(self._apply_all(), self.fail)
        # A coordinator that was down would reserve the old ID's partitions for another session.
        if self._former:
            spawn(self._leave_former(self._former))
        try:
            while not (reason := self._owner._stuck()):
                await self._beat(joined.member_epoch)
            log.warning("leaving the consumer group because %s (group %r)", reason, self.group)
        finally:
            applier.cancel()

    async def _beat(self, epoch: int) -> None:
        usual = min(self._session / 4, 5.0)
        # Until the newest assignment is applied the broker would answer at once.
        await within(usual, self._changed.until(lambda: self._applied == self._newest.version))
        expiring = monotonic() + usual >= self.expires_at
        waits = iter([0 if expiring else round(usual * 1000)])  # and 0 after one that had no answer

        async def attempt() -> HeartbeatResponse:
            who = (self.group, self.id, self._instance, epoch)
            request = HeartbeatRequest(*who, self._applied, next(waits, 0))
            return await self._renew(request, HeartbeatResponse, usual)

        doubted, self._doubted = self._doubted, False
        # After a session without an answer others may have everything.
        async with asyncio.timeout(self.outage_max):
            self._newest = (await self._persist(attempt)).assignment or self._newest
        self._reapply |= doubted
        self._changed.notify()

    async def _apply_all(self) -> None:
        while True:
            await self._changed.until(
                lambda: self._applied != self._newest.version or self._reapply
            )
            assignment, self._reapply = self._newest, False
            await self._owner._apply(
                {
                    Place(topic.name, bytes(topic.topic_id), p.partition): p.owner_epoch
                    for topic in assignment.topics
                    for p in topic.partitions
                }
            )
            self._applied = assignment.version
            self._changed.notify()

    async def _leave(self, returning: bool) -> None:
        with contextlib.suppress(Error):  # its session ends by itself
            if self._joining and not _has_failed(self._joining):
                epoch = (await self._joining).member_epoch
                request = LeaveGroupRequest(self.group, self.id, self._instance, epoch, returning)
                self._former = request
                await follow_redirects(lambda: self._ask(request, LeaveGroupResponse))
                self._former = None
        self._joining = None

    async def _leave_former(self, request: LeaveGroupRequest) -> None:
        self._former = None
        with contextlib.suppress(Error):
            await follow_redirects(lambda: self._ask(request, LeaveGroupResponse))

    async def close(self, deadline: float) -> None:
        self._ending = True
        if self._task:
            self._task.cancel()
        await within(time_to_close(deadline), self._leave(returning=True))
